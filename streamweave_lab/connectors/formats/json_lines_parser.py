"""The parser of the source JSONLines: it turns each line of a file into an item.

The source calls `begin` with a sample of the file (or `restore` after a restart), and then `parse_bytes` with each
block of whole lines. It has set the inherited `path`, `encoding`, `added` (extra columns for each row) and `findings`
(facts and warnings that all its files share). A block is decoded in one fast pass. If that fails, it is read again
line by line, so that only the bad lines are refused.
"""

from __future__ import annotations

from contextlib import suppress
from functools import cached_property
from io import BytesIO
from json import JSONDecodeError
from typing import Any

from streamweave_lab.connectors.formats.json_dates import JSONDates
from streamweave_lab.connectors.formats.json_rows import ERRORS, JSONRows
from streamweave_lab.connectors.formats.json_texts import JSONTexts
from streamweave_lab.connectors.formats.text_parser import TextParser
from streamweave_lab.errors import GraphError


class JSONLinesParser(TextParser[Any]):
    """Parses one file. `types` is the class of the items, if any. `guess` says that the user gave no encoding.

    `dates` rewrites dates in other formats as ISO 8601, for the fields of `types` that need a date. `texts`
    reads numbers in quotes.
    """

    sample_size = 64 * 1024

    def __init__(self, types: Any, dates: JSONDates, texts: JSONTexts, *, guess: bool) -> None:
        self._guesses_encoding = guess
        self._types = types
        self._dates = dates
        self._texts = texts

    @cached_property
    def _rows(self) -> JSONRows:
        """The converter from JSON to items. It is made late, because the source sets `added` after `__init__`."""
        return JSONRows(self._types, self.added, self._dates, self._texts)

    def begin(self, sample: str, *, complete: bool) -> None:
        """Learn from the sample how the file writes its values. Raises: GraphError if it is one JSON array."""
        if self._guesses_encoding:
            self.encoding = "utf-8"  # JSON is always Unicode, so other bytes are damage
        first_line, _, rest = sample.strip().partition("\n")
        first = "".join(first_line.split())  # without any white space
        opens_array_of_objects = first.startswith('[{"')
        spans_lines = first == "[" or (opens_array_of_objects and not first.endswith("]"))
        is_only_line = opens_array_of_objects and not rest and self._types is not list
        # One line such as `[{"a": 1}]` is ambiguous. `json.dump` writes a whole array so, without a line end.
        # With a line end it may be a single item that is a list, as our sink JSONLinesFile writes it.
        if spans_lines or (is_only_line and not self.sample_has_line_end):
            raise GraphError(
                f"{self.path} has one JSON array; read it with JSONArray, or give types=list if each line is an array"
            )
        if is_only_line:
            self.detected_format = {"first line": "an array, read as one item (JSONArray reads its elements)"}
        self._rows.inspect(sample, self.findings, self.path)  # warns of repeated and renamed keys
        self._rows.learn(sample.split("\n"), self.findings, self.path)

    def snapshot(self) -> dict[str, Any]:
        """Return what the sample has shown: whether and how dates must be rewritten, and which fields are numbers."""
        return {"dates": [self._dates.is_needed, self._dates.day_first], "numbers": self._texts.marks}

    def restore(self, state: dict[str, Any]) -> None:
        """Continue from a snapshot."""
        is_needed, self._dates.day_first = state.get("dates", (False, None))
        self._dates.is_needed |= is_needed
        self._texts.restore(state.get("numbers", {}), self.findings)

    def parse_bytes(self, data: bytes, line: int) -> list[Any]:
        """Return the items of a block whose first line has the number `line`. A good block is parsed as bytes."""
        if self.encoding == "utf-8":
            with suppress(*ERRORS):
                if not data.isascii():
                    data.decode()  # only to check the UTF-8: the decoder skips fields that the class lacks
                # `fast_decoder` returns a function that decodes one line. BytesIO yields the lines.
                return self._rows.finish(list(map(self._rows.fast_decoder(data), BytesIO(data))))
        return super().parse_bytes(data, line)  # decodes the bytes, and calls `parse`

    def parse(self, text: str, line: int) -> list[Any]:
        """Return the values of the lines that are not blank."""
        lines = text.split("\n")
        try:
            # Line by line, because msgspec's `decode_lines` accepts two values in a line, or one over several.
            return self._rows.finish(list(map(self._rows.fast_decoder(text), filter(None, lines))))
        except ERRORS:
            return [self._item_or_refusal(each, number) for number, each in enumerate(lines, line) if each.strip()]

    def _item_or_refusal(self, text: str, line: int) -> Any:
        """Return the item of a line, or a placeholder that the source sends to its port `error`."""
        try:
            return self._rows.item(text)
        except JSONDecodeError as error:
            problem = f"this is not JSON ({error.msg} at column {error.colno}); correct or remove the line"
            return self.refuse(text, line, problem)
        except ValueError as error:
            return self.refuse(text, line, error)
