"""The stored form of the record, which is the history of a graph's runs: entries in append-only files called segments.

An entry is laid out as follows, with numbers in little-endian:

    "SWR1" | CRC-32 of the rest | kind (one letter) | wall time (double) | length | content (JSON, zlib)

Each entry has its own checksum, so damage costs only the entries that it hits: the reader skips to the next "SWR1". The
name of a segment says to which graph and run it belongs.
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
from streamweave_lab.state.record_storage import RecordStorage
from streamweave_lab.status.incidents.memory import Memory
from streamweave_lab.status.older import completed
from streamweave_lab.status.run_end import RunEnd

T = TypeVar("T")

VERSION = 1
"""The version of the format. It is in the name of each segment."""

# The kinds of entries:
MOMENT = b"m"
"""A snapshot of the run's Status, without its events."""
EVENT = b"e"
ROUTINE = b"r"
"""An event of a sort that may come every second, such as a checkpoint. Only some of these are recorded."""
MEMORY = b"i"
"""The judge's Memory, with the incidents of this run and those before it. Only the newest counts."""
POINT = b"c"
"""A Point of the timeline. Its content is not JSON, but the numbers that `points.py` packs."""
PIN = b"k"
"""It has no content, and keeps the moment and the events of its time from being thinned away."""
HEARTBEAT = b"p"
"""A RunEnd, which says how the run stands or has ended. Every write ends with one, in case it is the last."""

_MAGIC = b"SWR1"
_CHECKSUM = struct.Struct("<I")
_HEADER = struct.Struct("<cdI")  # kind, wall time, length of the content
_MAX_CONTENT_BYTES = 200_000_000
"""Decompression stops here, so that a bad entry cannot fill the memory."""
_SEGMENT_NAME = re.compile(r"(.+)\.(\d{1,12})-(\d{1,12})-(\d{1,4})\.v(\d{1,4})")  # key.run-number-level.vVERSION


class RecordEntry(NamedTuple):
    """One snapshot, event or heartbeat. `at` is its wall time, and `content` is compressed JSON."""

    kind: bytes
    at: float
    content: bytes

    @classmethod
    def of(cls, kind: bytes, at: float, value: object) -> RecordEntry:
        """Return an entry with `value` as its content."""
        try:
            text = msgspec.json.encode(value, enc_hook=_to_json_value)
        except UnicodeEncodeError:  # half of a surrogate pair, as in the name of a file that is not UTF-8
            text = json.dumps(value, default=_to_json_value).encode()
        return cls(kind, at, zlib.compress(text, 3))

    def value(self, kind: type[T]) -> T | None:
        """Decode the content as an object of the class `kind`. Return None if this release cannot read it."""
        try:
            found: T = _adapter(cast(type, kind)).validate_python(json.loads(self.text()))
        except (ValueError, RecursionError):
            return None
        return completed(found)

    def text(self) -> bytes:
        """Return the content as JSON; nothing if it is not compressed as it should be."""
        try:
            return zlib.decompressobj().decompress(self.content, _MAX_CONTENT_BYTES)
        except zlib.error:
            return b""


def _to_json_value(value: Any) -> Any:
    """Convert a value that the JSON encoder does not know, such as a user's NumPy number or a dataclass."""
    if isinstance(value, str):
        return str.__str__(value)  # a plain str, whatever the subclass overrides
    if isinstance(value, SupportsFloat):
        return int(value) if isinstance(value, Integral) else float(value)
    if hasattr(value, "__dict__"):
        return vars(value)
    return {field.name: getattr(value, field.name) for field in fields(value)}


_adapter = cache(TypeAdapter[Any])


def pack_entries(entries: Iterable[RecordEntry]) -> bytes:
    """Return entries as they are stored."""
    bodies = (_HEADER.pack(kind, at, len(content)) + content for kind, at, content in entries)
    return b"".join(_MAGIC + _CHECKSUM.pack(zlib.crc32(body)) + body for body in bodies)


def unpack_entries(data: bytes) -> tuple[list[RecordEntry], int]:
    """Return the intact entries in the content of a segment, and the number of damaged bytes around them."""
    entries = []
    intact_bytes = 0
    last_possible_start = len(data) - len(_MAGIC) - _CHECKSUM.size - _HEADER.size
    start = data.find(_MAGIC)
    while 0 <= start <= last_possible_start:
        (checksum,) = _CHECKSUM.unpack_from(data, start + len(_MAGIC))
        body = start + len(_MAGIC) + _CHECKSUM.size
        kind, at, length = _HEADER.unpack_from(data, body)
        end = body + _HEADER.size + length
        if end <= len(data) and checksum == zlib.crc32(data[body:end]):
            entries.append(RecordEntry(kind, at, data[body + _HEADER.size : end]))
            intact_bytes += end - start
            start = data.find(_MAGIC, end)
        else:
            start = data.find(_MAGIC, start + 1)  # the length cannot be trusted either
    return entries, len(data) - intact_bytes


def read_entries(storage: RecordStorage, name: str) -> list[RecordEntry]:
    """Return the intact entries in a file of the record; none if it is gone."""
    entries, _damaged_bytes = unpack_entries(storage.read(name) or b"")
    return entries


def last_heartbeat(entries: Sequence[RecordEntry]) -> RunEnd | None:
    """Return the content of the newest heartbeat that can be read; None if there is none."""
    for entry in reversed(entries):
        if entry.kind == HEARTBEAT and (heartbeat := entry.value(RunEnd)):
            return heartbeat
    return None


def last_memory(entries: Sequence[RecordEntry]) -> Memory | None:
    """Return the newest Memory that can be read; None if there is none."""
    return next(filter(None, (each.value(Memory) for each in reversed(entries) if each.kind == MEMORY)), None)


class Segment(NamedTuple):
    """Identifies one file of the record. The segments of a graph sort by time."""

    key: str
    """The graph, as a file name."""
    run: int
    number: int
    """Its position among the segments of its run, from 1."""
    level: int = 0
    """How often half of its entries were dropped to save room."""
    version: int = VERSION

    @property
    def name(self) -> str:
        """Its file name."""
        return f"{self.key}.{self.run:06}-{self.number:06}-{self.level}.v{self.version}"


def segments_in(sizes: Mapping[str, int], graph: str | None = None) -> dict[Segment, int]:
    """Return the size of each segment (of `graph`, if given), oldest first. `sizes` has those of all files by name."""
    segments = {}
    for name, size in sizes.items():
        if match := _SEGMENT_NAME.fullmatch(name):
            key, *numbers = match.groups()
            segment = Segment(key, *map(int, numbers))
            is_wanted = graph is None or key == file_name_for(graph)
            if is_wanted and segment.name in sizes:  # a name with other padding is not ours
                segments[segment] = size
    return dict(sorted(segments.items()))
