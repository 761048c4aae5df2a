"""The stored form of a record: pages of entries, each with its own checksum, so that damage costs only those it hits.

An entry is `SWR1`, a CRC-32 of the rest, a letter for its kind, its wall time as a double, the length of its content,
and the content: JSON, compressed with zlib. Numbers are little-endian. A page's name says whose it is; see `Page`.
"""

from __future__ import annotations

import json
import re
import struct
import zlib
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import fields
from functools import cache
from numbers import Integral
from typing import Any, NamedTuple, SupportsFloat, TypeVar, cast

import msgspec
from pydantic import TypeAdapter

from streamweave_lab.state.lease import file_name_for
from streamweave_lab.status.run_end import RunEnd

T = TypeVar("T")

VERSION = 1
"""The version of the format. It is in the name of each page."""

MOMENT, EVENT, ROUTINE, PULSE = b"m", b"e", b"r", b"p"
"""The kinds of entries: a Status without its events; an event; an event that may come every second; and a RunEnd,
which ends every write and says what to tell if nothing follows."""

_MARK = b"SWR1"
_CHECKSUM = struct.Struct("<I")
_HEAD = struct.Struct("<cdI")
_LARGEST_CONTENT = 200_000_000
_PAGE = re.compile(r"(.+)\.(\d{1,12})-(\d{1,12})-(\d{1,4})\.v(\d{1,4})")


class Entry(NamedTuple):
    """One thing in a record."""

    kind: bytes
    at: float
    content: bytes

    @classmethod
    def of(cls, kind: bytes, at: float, value: object) -> Entry:
        """Return an entry for a document."""
        try:
            text = msgspec.json.encode(value, enc_hook=_plain)
        except UnicodeEncodeError:  # half of a surrogate pair, as in the name of a file that is not UTF-8
            text = json.dumps(value, default=_plain).encode()
        return cls(kind, at, zlib.compress(text, 3))

    def value(self, kind: type[T]) -> T | None:
        """Return the document; None if this release cannot read it."""
        try:
            text = zlib.decompressobj().decompress(self.content, _LARGEST_CONTENT)
            found: T = _adapter(cast(type, kind)).validate_python(json.loads(text))
        except (zlib.error, ValueError, RecursionError):
            return None
        return found


def _plain(value: Any) -> Any:
    """Return what JSON has for a value. Times, counts and names come from users, so they may be those of NumPy."""
    if isinstance(value, str):
        return str.__str__(value)
    if isinstance(value, SupportsFloat):
        return int(value) if isinstance(value, Integral) else float(value)
    return vars(value) if hasattr(value, "__dict__") else {f.name: getattr(value, f.name) for f in fields(value)}


@cache
def _adapter(kind: type) -> TypeAdapter[Any]:
    return TypeAdapter(kind)


def packed(entries: Iterable[Entry]) -> bytes:
    """Return entries as they are stored."""
    bodies = (_HEAD.pack(kind, at, len(content)) + content for kind, at, content in entries)
    return b"".join(_MARK + _CHECKSUM.pack(zlib.crc32(body)) + body for body in bodies)


def unpacked(page: bytes) -> tuple[list[Entry], int]:
    """Return the intact entries of a page, and how many of its bytes belong to none."""
    entries, intact, start = [], 0, page.find(_MARK)
    while 0 <= start <= len(page) - len(_MARK) - _CHECKSUM.size - _HEAD.size:
        body = start + len(_MARK) + _CHECKSUM.size
        kind, at, length = _HEAD.unpack_from(page, body)
        end = body + _HEAD.size + length
        if end <= len(page) and _CHECKSUM.unpack_from(page, start + len(_MARK))[0] == zlib.crc32(page[body:end]):
            entries.append(Entry(kind, at, page[body + _HEAD.size : end]))
            intact += end - start
        else:
            end = start + 1
        start = page.find(_MARK, end)
    return entries, len(page) - intact


def last_pulse(entries: Sequence[Entry]) -> RunEnd | None:
    """Return the newest pulse that can be read."""
    return next(filter(None, (entry.value(RunEnd) for entry in reversed(entries) if entry.kind == PULSE)), None)


class Page(NamedTuple):
    """A page of a record. Pages sort by time."""

    key: str
    """The graph, as a file name."""
    run: int
    number: int
    level: int = 0
    """How often its moments were thinned."""
    version: int = VERSION

    @property
    def name(self) -> str:
        """Its name on the shelf."""
        return f"{self.key}.{self.run:06}-{self.number:06}-{self.level}.v{self.version}"


def pages_in(sizes: Mapping[str, int], graph: str | None = None) -> dict[Page, int]:
    """Return the sizes of the pages among these names, oldest first; with `graph`, only of its pages."""
    found = ((_PAGE.fullmatch(name), size) for name, size in sizes.items())
    pages = {Page(match[1], *map(int, match.groups()[1:])): size for match, size in found if match}
    key = None if graph is None else file_name_for(graph)
    return {page: pages[page] for page in sorted(pages) if key in (None, page.key) and page.name in sizes}
