"""JSONLinesParser: turns each line of a file into a JSON value."""

from __future__ import annotations

from contextlib import suppress
from functools import cached_property
from io import BytesIO
from typing import Any

from streamweave_lab.connectors.formats.json_dates import JSONDates
from streamweave_lab.connectors.formats.json_rows import ERRORS, JSONRows
from streamweave_lab.connectors.formats.text_parser import TextParser
from streamweave_lab.errors import GraphError


class JSONLinesParser(TextParser[Any]):
    """Reads with msgspec, and leaves to `json` the lines that only it reads, such as those with NaN."""

    sample_size = 64 * 1024

    def __init__(self, types: Any, dates: JSONDates, *, guess: bool) -> None:
        self._guess, self._types, self._dates = guess, types, dates

    @cached_property
    def _rows(self) -> JSONRows:
        return JSONRows(self._types, self.added, self._dates)

    def begin(self, sample: str, *, complete: bool) -> None:
        """Check that the file is not one JSON array. Raises: GraphError."""
        if self._guess:
            self.encoding = "utf-8"  # JSON is always Unicode, so other bytes are damage
        first, _, rest = sample.strip().partition("\n")
        first = "".join(first.split())
        has_objects = first.startswith('[{"')
        spans_lines = first == "[" or (has_objects and not first.endswith("]"))
        alone = has_objects and not rest and self._types is not list
        # With its line end, one array is also what JSONLinesFile writes for one batch. `json.dump` writes none.
        if spans_lines or (alone and not self.sample_has_line_end):
            raise GraphError(
                f"{self.path} has one JSON array; read it with JSONArray, or give types=list if each line is an array"
            )
        if alone:
            self.detected_format = {"first line": "an array, read as one item (JSONArray reads its elements)"}
        self._rows.inspect(sample, self.findings, self.path)
        self._rows.learn_dates(sample.split("\n"), self.findings, self.path)

    def snapshot(self) -> dict[str, Any]:
        """Return what the sample has shown about dates."""
        return {"dates": [self._dates.is_needed, self._dates.day_first]}

    def restore(self, state: dict[str, Any]) -> None:
        """Continue from a snapshot."""
        is_needed, self._dates.day_first = state.get("dates", (False, None))
        self._dates.is_needed |= is_needed

    def parse_bytes(self, data: bytes, line: int) -> list[Any]:
        """Return the values of a block, without making text of it if every line is good."""
        if self.encoding == "utf-8":
            with suppress(*ERRORS):
                if not data.isascii():
                    data.decode()  # msgspec does not check the fields that a class leaves out
                return list(map(self._rows.fast_decoder(data), BytesIO(data)))
        return super().parse_bytes(data, line)

    def parse(self, text: str, line: int) -> list[Any]:
        """Return the values of the lines that are not blank."""
        lines = text.split("\n")
        try:
            # decode_lines would accept two values in a line, and a value over several lines.
            return list(map(self._rows.fast_decoder(text), filter(None, lines)))
        except ERRORS:
            return [self._value(each, number) for number, each in enumerate(lines, line) if each.strip()]

    def _value(self, text: str, line: int) -> Any:
        try:
            return self._rows.item(text)
        except ValueError as error:
            return self.refuse(text, line, error)
