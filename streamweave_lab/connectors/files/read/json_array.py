"""JSONArray: a source for the elements of a JSON array, however large the file is."""

from __future__ import annotations

import codecs
import json
import re
import zlib
from collections.abc import Callable, Generator, Iterator, Mapping, Sequence
from contextlib import closing, suppress
from datetime import datetime
from itertools import chain
from threading import Event
from typing import Any

from streamweave_lab.connectors.files.compression import CutOffError
from streamweave_lab.connectors.files.file_kinds import wrong_format
from streamweave_lab.connectors.files.file_set import Paths
from streamweave_lab.connectors.files.places import Content
from streamweave_lab.connectors.files.read.records.batches import Records, bad_record
from streamweave_lab.connectors.files.read.records.source import RecordSource
from streamweave_lab.connectors.formats.json_dates import JSONDates
from streamweave_lab.connectors.formats.json_rows import ERRORS, JSONRows
from streamweave_lab.connectors.formats.record_types import check_types
from streamweave_lab.connectors.formats.typed_rows import has_defaults
from streamweave_lab.durations import Duration
from streamweave_lab.errors import GraphError
from streamweave_lab.graph.fields.picking import Names
from streamweave_lab.graph.fields.times import Zone

LONGEST_ELEMENT = 16 * 2**20
"""How many characters of one element are kept while its end has not come."""

_BATCH = 512
_FIRST_BATCH = 20
_MOST_NAMED_KEYS = 12
_SPACE = re.compile(r"[ \t\r\n]*")
_COMMA = re.compile(r"[ \t\r\n]*,[ \t\r\n]*")
_TOKEN = re.compile(r'"(?:[^"\\\n]++|\\.)*+(?:["\n]|(\\?\Z))|[\[\]{},:]', re.DOTALL)
"""Punctuation, or a string. Its group matches if the rest of the string has not been read yet."""
_UNTYPED = JSONRows(None, {})
_decode = json.JSONDecoder().scan_once  # type: ignore[attr-defined]  # `raw_decode` without a call in Python


class JSONArray(RecordSource):
    """Reads the elements of a JSON array one by one, without loading the file.

    `path` is a file, folder, pattern or URL. `key` says where the array is inside an object: "items", "data.items", or
    a list of keys if one has a dot. `types` is a dataclass, TypedDict, Struct or pydantic model for the elements. An
    element that is not JSON, or does not fit, leaves by `error`. With `follow`, new files are read as they arrive.

    Lists of paths, `time`, `file_column` and `partitions` are as for `Lines`, and dates as for `JSONLines`.
    """

    def __init__(
        self,
        name: str,
        path: Paths,
        *,
        key: str | Sequence[str] | None = None,
        types: type | None = None,
        date_format: str | None = None,
        encoding: str | None = None,
        follow: bool = False,
        time: Callable[[Any], float | datetime] | Names | None = None,
        zone: Zone | None = None,
        lag: Duration = 0.0,
        idle_after: Duration | None = None,
        ahead: Duration | None = None,
        file_column: str | None = None,
        partitions: bool | None = None,
        storage_options: Mapping[str, Any] | None = None,
    ) -> None:
        super().__init__(
            name,
            path,
            follow=follow,
            time=time,
            zone=zone,
            lag=lag,
            idle_after=idle_after,
            ahead=ahead,
            file_column=file_column,
            partitions=partitions,
            storage_options=storage_options,
        )
        if key is not None and not (isinstance(key, Sequence) and key and all(isinstance(each, str) for each in key)):
            raise GraphError(f'{self!r}: key must be a text such as "data.items", or a list of keys, not {key!r}')
        try:
            "a".encode(encoding or "utf-8")
        except LookupError:
            raise GraphError(f'{self!r}: the encoding {encoding!r} is unknown; give one such as "cp1252"') from None
        check_types(self, types)
        self.key, self.types, self.encoding, self.date_format = key, types, encoding, date_format
        self._judges_together = has_defaults(types)

    def _records(self, content: Content, name: str, start: int, stop: Event) -> Generator[Records, None, None]:
        keys = self.key.split(".") if isinstance(self.key, str) else list(self.key or ())
        rows = JSONRows(self.types, content.added, JSONDates(self.types, self.time, self.date_format))
        with closing(content.pieces(stop)) as pieces:
            document = _Document(pieces, content.name, self.encoding, rows)
            document.enter(keys)
            rows.learn_dates(document.texts_ahead(), self._findings, content.name)
            for records in document.elements():
                content.estimate_records(records.first + len(records.items), document.offset)
                if document.first_texts:
                    sample = "\n".join(text.replace("\n", " ") for text in document.first_texts)
                    rows.inspect(sample, self._findings, content.name)
                    document.first_texts.clear()
                yield records
                document.batch = min(_BATCH, content.room)
            document.leave(keys)


class _Document:
    """A position in a JSON text that comes in pieces. Only the value at the position is held."""

    def __init__(self, pieces: Iterator[bytes], name: str, encoding: str | None, rows: JSONRows) -> None:
        self._name, self._head, self._rows = name, b"", rows
        self.batch = _BATCH
        self.first_texts: list[str] = []
        """The texts of the first elements."""
        while len(self._head) < 4 and (piece := next(pieces, b"")):
            self._head += piece
        self._encoding = encoding or json.detect_encoding(self._head).removesuffix("-sig")
        self._texts = codecs.iterdecode(self._counted(chain([self._head], pieces)), self._encoding, "surrogateescape")
        self._text, self._at = "", 0
        self._count = self._checksum = self._bytes = self._characters = 0

    @property
    def offset(self) -> int:
        """About how many bytes are before the position."""
        return self._bytes - (len(self._text) - self._at) * self._bytes // max(1, self._characters)

    def _counted(self, pieces: Iterator[bytes]) -> Iterator[bytes]:
        for piece in pieces:
            self._bytes += len(piece)
            yield piece

    def enter(self, keys: list[str]) -> None:
        """Move to the first element of the array under `keys`."""
        self._accept("\ufeff")
        if self._peek() not in ("[", "{"):
            raise wrong_format(self._name, self._head, "a JSON array", "JSONArray")
        for depth, wanted in enumerate(keys):
            if not self._accept("{"):
                raise ValueError(f"{self._name} has no object that could have {wanted!r}; shorten key= or leave it out")
            self._find(wanted, keys[:depth])
        if self._accept("{"):
            self._find(None, keys)
        if not self._accept("["):
            raise ValueError(f"{self._name}: the value of {'.'.join(keys)!r} is not an array; give another key=")

    def _find(self, wanted: str | None, above: list[str]) -> None:
        """Move to the value of a key of the object that has begun, or raise an error that names the useful keys."""
        useful: list[str] = []
        while not self._accept("}"):
            key = self._key()
            if key is None or not self._accept(":"):
                raise ValueError(f"{self._name} is not JSON: a key must be in double quotes, with a colon after it")
            if not (first := self._peek()):
                raise self._cut_off()
            if key == wanted:
                return
            if first in "[{" and len(useful) < _MOST_NAMED_KEYS:
                useful.append(repr(".".join([*above, key])))
            self._pass_value(keep=False)
            self._accept(",")
        if not above:
            self.leave([])
        problem = "has an object where an array is expected" if wanted is None else f"has no key {wanted!r}"
        remedy = f"give key= one of {', '.join(useful)}" if useful else "try connectors.JSONLines"
        raise ValueError(f"{self._name} {problem}; {remedy}")

    def _key(self) -> str | None:
        """Move past the key of an object and return it; None if something else is there."""
        text = self._pass_value(ends=",:")
        with suppress(ValueError):
            if text.startswith('"'):
                return str(json.loads(text))
        return None

    def texts_ahead(self) -> Iterator[str]:
        """Yield the texts of the next elements, as far as they have been read. The position stays."""
        self._peek()
        at = self._at
        with suppress(ValueError, RecursionError, StopIteration):
            while True:
                end = _decode(self._text, at)[1]
                yield self._text[at:end]
                if not (comma := _COMMA.match(self._text, end)):
                    return
                at = comma.end()

    def elements(self) -> Iterator[Records]:
        """Yield the elements of the array that has begun, and move past its end."""
        while not self._accept("]"):
            if not (records := self._whole_elements()).items:
                records = records._replace(items=[self._next_element()], checksums=[self._checksum])
            self._count += len(records.items)
            yield records

    def _whole_elements(self) -> Records:
        """Take the valid elements that have been read together with their commas. This is the fast way."""
        values, raws, checksums = [], [], []
        text, at, checksum, decode, crc32 = self._text, self._at, self._checksum, _decode, zlib.crc32
        with suppress(ValueError, RecursionError, StopIteration):  # `_next_element` finds out why
            for _ in range(self.batch if self._count else _FIRST_BATCH):
                value, end = decode(text, at)
                if not (comma := _COMMA.match(text, end)):
                    break
                checksum = crc32((raw := text[at:end]).encode(), checksum)
                at = comma.end()
                values.append(value)
                raws.append(raw)
                checksums.append(checksum)
        self._at, self._checksum = at, checksum
        self.first_texts += raws[: max(0, _FIRST_BATCH - self._count)]
        return Records(self._count, self._items(values, raws), checksums, {"encoding": self._encoding})

    def _items(self, values: list[Any], texts: list[str]) -> list[Any]:
        if (items := self._rows.from_values(values, joined := ",".join(texts))) is not None:
            return items
        with suppress(*ERRORS):
            return list(map(self._rows.fast_decoder(joined), texts))
        return [self._item(text, number) for number, text in enumerate(texts, self._count + 1)]

    def _item(self, text: str, number: int) -> Any:
        try:
            return self._rows.item(text)
        except json.JSONDecodeError as error:
            return bad_record(text, f"{self._name}, element {number}: this is not JSON ({error})")
        except ValueError as error:
            refused = text
            with suppress(ValueError):
                refused = _UNTYPED.item(text)
            return bad_record(refused, f"{self._name}, element {number}: {error}")

    def _next_element(self) -> Any:
        text, place = self._pass_value().rstrip(" \t\r\n"), f"{self._name}, element {self._count + 1}"
        if not self._accept(",") and self._peek() != "]":
            raise ValueError(f'{place}: a "}}" closes nothing, so the rest cannot be read; repair the file')
        raw = text.encode("utf-8", "surrogateescape")
        self._checksum = zlib.crc32(raw, self._checksum)
        try:
            text = raw.decode()
        except UnicodeError:
            return bad_record(raw, f"{place}: this is not {self._encoding}; give the file's encoding=")
        if self._count < _FIRST_BATCH:
            self.first_texts.append(text)
        return self._item(text, self._count + 1)

    def leave(self, keys: list[str]) -> None:
        """Move past the ends of the objects that have `keys`, and check that nothing follows."""
        for key in reversed(keys):
            self._pass_value(keep=False)
            while self._accept(","):
                if self._peek() == '"' and self._key() == key:
                    raise ValueError(f"{self._name} has the key {key!r} twice, and only the first was read; rename one")
                self._pass_value(keep=False)
            self._at += 1
        if self._peek():
            raise ValueError(f"{self._name} goes on after its first value; try connectors.JSONLines")

    def _pass_value(self, *, ends: str = ",", keep: bool = True) -> str:
        """Move to the next of `ends` or closing bracket on this level. With `keep`, return the text up to there."""
        depth, at, length, ends = 0, self._at, 0, f"{ends}]}}"
        parts: list[str] = []
        while True:
            token = _TOKEN.search(self._text, at)
            if token is None or token[1] is not None:
                # A quote stands for the beginning of an open string, so that no part of it is searched again.
                end, opening = (len(self._text), "") if token is None else (token.start(1), '"')
                if keep:
                    parts.append(self._text[self._at : end])
                    self._check_length(length := length + end - self._at)
                self._text, self._at, at = opening + self._text[end:], 0, 0
                if not self._read_more():
                    raise self._cut_off()
                self._at = len(opening)
            elif depth == 0 and token[0] in ends:
                begin, self._at = self._at, token.start()
                return "".join([*parts, self._text[begin : self._at]])
            else:
                depth, at = depth + (token[0] in "[{") - (token[0] in "]}"), token.end()

    def _accept(self, character: str) -> bool:
        found = self._peek() == character
        self._at += found
        return found

    def _peek(self) -> str:
        """Move past white space, and return the next character, or "" at the end."""
        while True:
            if space := _SPACE.match(self._text, self._at):
                self._at = space.end()
            if self._at < len(self._text) or not self._read_more():
                return self._text[self._at : self._at + 1]

    def _check_length(self, length: int) -> None:
        if length > LONGEST_ELEMENT:
            raise ValueError(
                f"{self._name}, element {self._count + 1}: it has more than {LONGEST_ELEMENT:,} characters; "
                f"check it for a quote or bracket that is not closed"
            )

    def _read_more(self) -> bool:
        try:
            more = next(self._texts, "")
        except UnicodeError as error:
            raise wrong_format(self._name, self._head, f"JSON in {self._encoding}", "JSONArray") from error
        self._text, self._at = self._text[self._at :] + more, 0
        self._characters += len(more)
        return bool(more)

    def _cut_off(self) -> CutOffError:
        return CutOffError(
            f"{self._name} is cut off after {self._count:,} elements, or a quote or bracket there is not closed; "
            f"wait until it is written, or repair it"
        )


__all__ = ["JSONArray"]
