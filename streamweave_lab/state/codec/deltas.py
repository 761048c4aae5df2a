"""The encoding "tables": a node's state as a sequence of frames, so that a checkpoint can add only what has changed.

Each frame has a header and encoded data. Most set or remove some keys of one table. The last is the snapshot, with a
mark in the place of each table. Frames of tables that it does not mention are out of date, and are not decoded.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from struct import Struct
from struct import error as struct_error
from typing import Any, NamedTuple

from streamweave_lab.errors import StateError
from streamweave_lab.graph.table_form import Form, in_form
from streamweave_lab.state.codec.codec import decode, encode

ENCODING = "tables"

_HEADER = Struct("<BIQ")
"""The kind of a frame, the number of its table, and the length of its data."""
_KINDS = ("snapshot", "append", "update", "remove")


class TableMark(NamedTuple):
    """Stands for a table in a snapshot."""

    number: int
    form: Form


class Frame(NamedTuple):
    """What has happened to some keys of a table. `content` is their list and that of their values, maybe encoded."""

    kind: str
    table: int
    content: bytes | memoryview | Sequence[Any]

    def encoded(self) -> bytes:
        """Return the frame as it is stored. Raises: StateError."""
        data = self.content if isinstance(self.content, bytes | memoryview) else encode(self.content)
        return _HEADER.pack(_KINDS.index(self.kind), self.table, len(data)) + data


def last_frame(snapshot: Any) -> bytes:
    """Return the frame that ends a state. Raises: StateError."""
    return Frame("snapshot", 0, encode(snapshot)).encoded()


def decode_tables(data: bytes) -> Any:
    """Return the snapshot that is encoded in frames. Raises: StateError."""
    frames = [*_frames_in(memoryview(data))]
    if not frames or frames[-1].kind != "snapshot":
        raise StateError("this state is damaged: its end is missing")
    return with_tables(_decoded(frames.pop()), frames)


def with_tables(snapshot: Any, frames: Iterable[Frame]) -> Any:
    """Return a snapshot with its tables in the places of their marks. Raises: StateError."""
    by_table: dict[int, list[Frame]] = {}
    for frame in frames:
        by_table.setdefault(frame.table, []).append(frame)

    def filled(value: Any) -> Any:
        kind = type(value)
        if kind is TableMark:
            return in_form(value.form, _entries(by_table.get(value.number, ())))
        if kind is dict:
            return {key: filled(part) for key, part in value.items()}
        return kind(map(filled, value)) if kind in (list, tuple) else value

    return filled(snapshot)


def _entries(frames: Iterable[Frame]) -> dict[Any, Any]:
    entries: dict[Any, Any] = {}
    for frame in frames:
        keys, values = _decoded(frame)
        if frame.kind != "update":
            for key in entries.keys() & keys:
                del entries[key]
        entries.update(zip(keys, values, strict=False))  # a frame that removes keys has no values
    return entries


def _decoded(frame: Frame) -> Any:
    content = frame.content
    return decode(bytes(content)) if isinstance(content, bytes | memoryview) else content


def _frames_in(data: memoryview) -> Iterator[Frame]:
    at = 0
    while at < len(data):
        try:
            kind, table, size = _HEADER.unpack_from(data, at)
            name = _KINDS[kind]
        except (struct_error, IndexError):
            raise StateError(f"this state is damaged at byte {at}") from None
        at += _HEADER.size + size
        yield Frame(name, table, data[at - size : at])
