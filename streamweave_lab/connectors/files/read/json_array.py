"""JSONArray: a source for the elements of a JSON array, however large the file is.

`_Document` is a streaming scanner that holds only the text around its position. It takes elements in two ways. The fast
way lets the json module decode all the valid elements that are in the buffer. The slow way finds the end of one element
by counting brackets; it is used for the last element, for one that crosses the end of the buffer, and for invalid JSON,
which then costs only that element.

Each element gets a running checksum, by which a resumed run notices that the file has changed.
"""

from __future__ import annotations

import codecs
import json
import re
import zlib
from collections.abc import Callable, Collection, Generator, Iterator, Mapping, Sequence
from contextlib import closing, suppress
from datetime import datetime
from itertools import chain
from threading import Event
from typing import Any, Literal

from streamweave_lab.connectors.files.compression import CutOffError
from streamweave_lab.connectors.files.file_kinds import wrong_format
from streamweave_lab.connectors.files.file_set import Paths
from streamweave_lab.connectors.files.places import Content
from streamweave_lab.connectors.files.read.records.batches import Records, bad_record
from streamweave_lab.connectors.files.read.records.source import RecordSource
from streamweave_lab.connectors.formats.columns import Spelling
from streamweave_lab.connectors.formats.json_rows import ERRORS, JSONRows
from streamweave_lab.connectors.formats.json_texts import GivesJSON
from streamweave_lab.connectors.formats.record_types import check_types
from streamweave_lab.connectors.formats.typed_rows import has_defaults
from streamweave_lab.errors import GraphError
from streamweave_lab.graph.fields.picking import Names
from streamweave_lab.graph.fields.times import Zone
from streamweave_lab.helpers.durations import Duration

LONGEST_ELEMENT = 16 * 2**20
"""How many characters of one element are kept while its end has not come."""

_BATCH_SIZE = 512
_FIRST_BATCH = 20
"""How many elements the first batch has. They are also the sample in which the fields are inspected."""
_MAX_SUGGESTED_KEYS = 12
_SPACE = re.compile(r"[ \t\r\n]*")
_COMMA = re.compile(r"[ \t\r\n]*,[ \t\r\n]*")
_TOKEN = re.compile(r'"(?:[^"\\\n]++|\\.)*+(?:["\n]|(\\?\Z))|[\[\]{},:]', re.DOTALL)
"""Punctuation, or a string. Its group matches if the rest of the string has not been read yet."""
_UNTYPED = JSONRows(None, {})
_decode = json.JSONDecoder().scan_once  # type: ignore[attr-defined]  # typeshed lacks it
"""Like `raw_decode`, but faster. `_decode(text, index)` gives the value and its end, or raises StopIteration."""


class JSONArray(RecordSource, GivesJSON):
    """Reads the elements of a JSON array one by one, without loading the file.

    - `path` is a file, folder, pattern or URL. With `follow`, new files are read as they arrive.
    - `key` says where the array is inside an object: "items", "data.items", or a list of keys if one has a dot.
    - `types` is a dataclass, TypedDict, Struct or pydantic model for the elements, or a mapping as for `JSONLines`.
    - Lists of paths, `time`, `file_column` and `partitions` are as for `Lines`, and dates and numbers in
      quotes as for `JSONLines`.

    An element that does not fit `types` leaves by `error`. So does one that is not JSON, if its quotes and brackets are
    closed; otherwise the run usually fails. An element may have 16 million characters. If it repeats a key, the last
    value counts.
    """

    def __init__(
        self,
        name: str,
        path: Paths,
        *,
        key: str | Sequence[str] | None = None,
        types: type | Mapping[str, type] | None = None,
        decimal: Literal[".", ","] | None = None,
        date_format: str | None = None,
        missing: Collection[str] | None = None,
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
        types = self._take_options(types, Spelling(decimal, missing=missing))
        check_types(self, types)
        self.key = key
        self.types = types
        self.encoding = encoding
        self._set_date_format(date_format, zone)
        # A default could hide a missing field, so the reader then samples the first files before it reads any.
        self._samples_first_files = has_defaults(types)

    def _records(self, content: Content, name: str, start: int, stop: Event) -> Generator[Records, None, None]:
        """Yield the elements of one file in batches, always from its beginning. `name` and `start` are not used."""
        keys = self.key.split(".") if isinstance(self.key, str) else list(self.key or ())
        rows = JSONRows(self.types, content.added_columns, *self._converters(self.types))
        with closing(content.chunks(stop)) as chunks:
            document = _Document(chunks, content.name, self.encoding, rows)
            document.enter(keys)
            # `_findings` holds what the source has learned about the format, and its warnings, for all files.
            rows.learn(document.texts_ahead(), self._findings, content.name)
            for records in document.elements():
                # For the run's progress: so many records were in so many bytes.
                content.estimate_records(records.first + len(records.items), document.offset)
                if document.first_texts:
                    sample = "\n".join(text.replace("\n", " ") for text in document.first_texts)
                    rows.inspect(sample, self._findings, content.name)  # warns of repeated or renamed keys
                    document.first_texts.clear()
                yield records
                document.batch_size = min(_BATCH_SIZE, content.max_records_at_once)
            document.leave(keys)


class _Document:
    """A position in a JSON text that arrives in chunks. Call `enter`, then `elements`, then `leave`.

    `name` names the file in errors, and `rows` turns the JSON of an element into an item.
    """

    def __init__(self, chunks: Iterator[bytes], name: str, encoding: str | None, rows: JSONRows) -> None:
        self._name = name
        self._rows = rows
        self.batch_size = _BATCH_SIZE
        self.first_texts: list[str] = []
        """The texts of the first elements."""
        self._head = b""
        """The first bytes of the file, which show its encoding, or its real format if it is not JSON."""
        # `detect_encoding` needs four bytes. Without "-sig", a byte order mark stays in the text for `enter` to skip.
        while len(self._head) < 4 and (chunk := next(chunks, b"")):
            self._head += chunk
        self._encoding = encoding or json.detect_encoding(self._head).removesuffix("-sig")
        self._text_chunks = codecs.iterdecode(
            self._counted(chain([self._head], chunks)), self._encoding, "surrogateescape"
        )
        self._buffer = ""
        """The decoded text around the position."""
        self._index = 0
        """The position, as an index into the buffer."""
        self._elements_read = 0
        self._checksum = 0
        self._bytes_read = 0
        self._characters_read = 0

    @property
    def offset(self) -> int:
        """About how many bytes are before the position."""
        characters_ahead = len(self._buffer) - self._index
        return self._bytes_read - characters_ahead * self._bytes_read // max(1, self._characters_read)

    def _counted(self, chunks: Iterator[bytes]) -> Iterator[bytes]:
        for chunk in chunks:
            self._bytes_read += len(chunk)
            yield chunk

    def enter(self, keys: list[str]) -> None:
        """Move to the first element of the array under `keys`."""
        self._accept("\ufeff")  # a byte order mark
        if self._peek() not in ("[", "{"):
            raise wrong_format(self._name, self._head, "a JSON array", "JSONArray")
        for depth, wanted in enumerate(keys):
            if not self._accept("{"):
                raise ValueError(f"{self._name} has no object that could have {wanted!r}; shorten key= or leave it out")
            self._find_key(wanted, keys[:depth])
        if self._accept("{"):
            self._find_key(None, keys)  # raises, because this is an object and not an array
        if not self._accept("["):
            raise ValueError(f"{self._name}: the value of {'.'.join(keys)!r} is not an array; give another key=")

    def _find_key(self, wanted: str | None, above: list[str]) -> None:
        """Move to the value of the key `wanted` in the current object, which lies under the keys `above`.

        If the key is missing, or `wanted` is None, raise a ValueError that suggests the keys of arrays and objects.
        """
        suggested_keys: list[str] = []
        while not self._accept("}"):
            key = self._read_key()
            if key is None or not self._accept(":"):
                raise ValueError(f"{self._name} is not JSON: a key must be in double quotes, with a colon after it")
            if not (first := self._peek()):
                raise self._cut_off_error()
            if key == wanted:
                return
            if first in "[{" and len(suggested_keys) < _MAX_SUGGESTED_KEYS:
                suggested_keys.append(repr(".".join([*above, key])))
            self._skip_value(keep=False)
            self._accept(",")
        if not above:
            self.leave([])  # raises a better error if more values follow, as in JSON Lines
        problem = "has an object where an array is expected" if wanted is None else f"has no key {wanted!r}"
        remedy = f"give key= one of {', '.join(suggested_keys)}" if suggested_keys else "try connectors.JSONLines"
        raise ValueError(f"{self._name} {problem}; {remedy}")

    def _read_key(self) -> str | None:
        """Move past the key of an object and return it; None if something else is there."""
        text = self._skip_value(ends=",:")
        with suppress(ValueError):
            if text.startswith('"'):
                return str(json.loads(text))
        return None

    def texts_ahead(self) -> Iterator[str]:
        """Yield the texts of the next elements, as far as they have been read. The position stays."""
        self._peek()
        at = self._index
        with suppress(ValueError, RecursionError, StopIteration):
            while True:
                end = _decode(self._buffer, at)[1]
                yield self._buffer[at:end]
                if not (comma := _COMMA.match(self._buffer, end)):
                    return
                at = comma.end()

    def elements(self) -> Iterator[Records]:
        """Yield the elements of the array that has begun, and move past its end."""
        while not self._accept("]"):
            records = self._whole_elements()
            if not records.items:
                records = records._replace(items=[self._next_element()], checksums=[self._checksum])
            self._elements_read += len(records.items)
            yield records

    def _whole_elements(self) -> Records:
        """Take the valid elements that have been read together with their commas. This is the fast way."""
        values, raws, checksums = [], [], []
        text, at, checksum = self._buffer, self._index, self._checksum
        decode, crc32 = _decode, zlib.crc32  # local names, because the loop runs for each element
        with suppress(ValueError, RecursionError, StopIteration):  # `_next_element` finds out why
            for _ in range(self.batch_size if self._elements_read else _FIRST_BATCH):
                value, end = decode(text, at)
                if not (comma := _COMMA.match(text, end)):
                    break
                raw = text[at:end]
                checksum = crc32(raw.encode(), checksum)
                at = comma.end()
                values.append(value)
                raws.append(raw)
                checksums.append(checksum)
        self._index, self._checksum = at, checksum
        self.first_texts += raws[: max(0, _FIRST_BATCH - self._elements_read)]
        return Records(self._elements_read, self._items(values, raws), checksums, {"encoding": self._encoding})

    def _items(self, values: list[Any], texts: list[str]) -> list[Any]:
        """Turn decoded elements into items: all at once if possible, or else one by one, to find the bad ones."""
        joined = ",".join(texts)
        with suppress(*ERRORS):
            items = self._rows.from_values(values, joined) or list(map(self._rows.fast_decoder(joined), texts))
            return self._rows.finish(items)
        return [self._item(text, number) for number, text in enumerate(texts, self._elements_read + 1)]

    def _item(self, text: str, number: int) -> Any:
        """Return the item for the text of one element, or a bad record."""
        try:
            return self._rows.item(text)
        except json.JSONDecodeError as error:
            return bad_record(text, f"{self._name}, element {number}: this is not JSON ({error})")
        except ValueError as error:
            refused = text
            with suppress(ValueError):
                refused = _UNTYPED.item(text)  # valid JSON that does not fit `types` leaves as plain values
            return bad_record(refused, f"{self._name}, element {number}: {error}")

    def _next_element(self) -> Any:
        """Take one element, reading more of the file if need be. This is the slow way."""
        text = self._skip_value().rstrip(" \t\r\n")
        place = f"{self._name}, element {self._elements_read + 1}"
        if not self._accept(",") and self._peek() != "]":
            raise ValueError(f'{place}: a "}}" closes nothing, so the rest cannot be read; repair the file')
        raw = text.encode("utf-8", "surrogateescape")  # bytes that could not be decoded come back, and fail below
        self._checksum = zlib.crc32(raw, self._checksum)
        try:
            text = raw.decode()
        except UnicodeError:
            return bad_record(raw, f"{place}: this is not {self._encoding}; give the file's encoding=")
        if self._elements_read < _FIRST_BATCH:
            self.first_texts.append(text)
        return self._item(text, self._elements_read + 1)

    def leave(self, keys: list[str]) -> None:
        """Move past the ends of the objects that have `keys`, and check that nothing follows."""
        for key in reversed(keys):
            self._skip_value(keep=False)
            while self._accept(","):
                if self._peek() == '"' and self._read_key() == key:
                    raise ValueError(f"{self._name} has the key {key!r} twice, and only the first was read; rename one")
                self._skip_value(keep=False)
            self._index += 1  # the closing brace
        if self._peek():
            raise ValueError(f"{self._name} goes on after its first value; try connectors.JSONLines")

    def _skip_value(self, *, ends: str = ",", keep: bool = True) -> str:
        """Move to the next character of `ends`, or closing bracket, that is outside nested values and strings.

        Return the text up to there. Without `keep`, the text is dropped as it is read, and the result has no meaning.
        """
        ends += "]}"
        at = self._index
        depth = 0
        length = 0  # of all `parts`
        parts: list[str] = []
        while True:
            token = _TOKEN.search(self._buffer, at)
            if token is None or token[1] is not None:
                # The buffer is used up. If it ends inside a string, the next buffer begins with a quote that stands
                # for the string so far, so that no part of a long string is searched twice.
                if token is None:
                    end, opening = len(self._buffer), ""
                else:
                    end, opening = token.start(1), '"'
                if keep:
                    parts.append(self._buffer[self._index : end])
                    length += end - self._index
                    self._check_length(length)
                self._buffer = opening + self._buffer[end:]
                self._index = at = 0
                if not self._read_more():
                    raise self._cut_off_error()
                self._index = len(opening)
            elif depth == 0 and token[0] in ends:
                begin, self._index = self._index, token.start()
                return "".join([*parts, self._buffer[begin : self._index]])
            else:
                at = token.end()
                if token[0] in "[{":
                    depth += 1
                elif token[0] in "]}":
                    depth -= 1

    def _accept(self, character: str) -> bool:
        """Move past the next character if it is this one, and return whether it was."""
        if self._peek() != character:
            return False
        self._index += 1
        return True

    def _peek(self) -> str:
        """Move past white space, and return the next character, or "" at the end."""
        while True:
            if space := _SPACE.match(self._buffer, self._index):
                self._index = space.end()
            if self._index < len(self._buffer) or not self._read_more():
                return self._buffer[self._index : self._index + 1]

    def _check_length(self, length: int) -> None:
        if length > LONGEST_ELEMENT:
            raise ValueError(
                f"{self._name}, element {self._elements_read + 1}: it has more than {LONGEST_ELEMENT:,} characters; "
                f"check it for a quote or bracket that is not closed"
            )

    def _read_more(self) -> bool:
        """Drop the text before the position and append the next chunk. Return False at the end of the file."""
        try:
            more = next(self._text_chunks, "")
        except UnicodeError as error:
            raise wrong_format(self._name, self._head, f"JSON in {self._encoding}", "JSONArray") from error
        self._buffer = self._buffer[self._index :] + more
        self._index = 0
        self._characters_read += len(more)
        return bool(more)

    def _cut_off_error(self) -> CutOffError:
        return CutOffError(
            f"{self._name} is cut off after {self._elements_read:,} elements, or a quote or bracket there is not "
            f"closed; wait until it is written, or repair it"
        )
