"""The encoding "tables": a node's state as a sequence of frames, so that a checkpoint can add only what has changed.

A table is a large dict in a node's state, such as a total for each key. The engine numbers the tables, and writes their
changes as frames. Each frame is a header and encoded data, and is of one of these kinds:

    append    set keys, and move them to the end of the table's order
    update    set keys, and leave them where they are
    remove    delete keys
    snapshot  always the last: the node's state, with a TableMark in the place of each table

Reading replays the frames of each marked table. Frames of other tables are out of date, and are not decoded.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from struct import Struct
from struct import error as struct_error
from typing import Any, NamedTuple

from streamweave_lab.errors import StateError
from streamweave_lab.graph.table_form import Form, in_form
from streamweave_lab.helpers.grouping import grouped
from streamweave_lab.state.codec.codec import decode, encode
from streamweave_lab.state.codec.sharing import SharedKeys, with_shared_parts
from streamweave_lab.state.spool import SpoolSpan

ENCODING = "tables"

_HEADER = Struct("<BIQ")
"""The kind of a frame, the number of its table, and the length of its data."""
_KINDS = ("snapshot", "append", "update", "remove")


class TableMark(NamedTuple):
    """Stands for a table in a snapshot. `form` says how the node wants it back: as a dict, a list of pairs, etc."""

    number: int
    form: Form


class DeltaFrame(NamedTuple):
    """One change of a table, or the snapshot. The `content` of a change is [keys, values], encoded or not yet."""

    kind: str
    table: int
    content: bytes | memoryview | SpoolSpan | Sequence[Any]

    def encoded(self) -> bytes:
        """Return the frame as it is stored. Raises: StateError."""
        data = self.content if isinstance(self.content, bytes | memoryview) else encode(self.content)
        return _HEADER.pack(_KINDS.index(self.kind), self.table, len(data)) + data


def last_frame(snapshot: Any) -> bytes:
    """Return the frame that ends a state. Raises: StateError."""
    return DeltaFrame("snapshot", 0, encode(snapshot)).encoded()


def decode_tables(data: bytes | SpoolSpan) -> Any:
    """Return the snapshot that is encoded in frames. Raises: StateError."""
    frames = [*frames_in(data if isinstance(data, SpoolSpan) else memoryview(data))]
    if not frames or frames[-1].kind != "snapshot":
        raise StateError("this state is damaged: its end is missing", code="damaged")
    return with_tables(_decoded(frames.pop()), frames)


def with_tables(snapshot: Any, frames: Iterable[DeltaFrame]) -> Any:
    """Return a snapshot with its tables in the places of their marks. Raises: StateError."""
    return _fill_marks(snapshot, grouped((frame.table, frame) for frame in frames), SharedKeys())


def _fill_marks(value: Any, by_table: Mapping[int, Sequence[DeltaFrame]], known: SharedKeys) -> Any:
    kind = type(value)
    if kind is TableMark:
        entries = _replay(by_table.get(value.number, ()), known)
        if value.form == "items":  # the pairs take more memory than the dict, so first free all else
            known.forget_texts()
            keys, values = [*entries], [*entries.values()]
            del entries
            return [*zip(keys, values, strict=True)]
        known.note(entries)
        return in_form(value.form, entries)
    if kind is dict:
        return {key: _fill_marks(part, by_table, known) for key, part in value.items()}
    return kind(_fill_marks(part, by_table, known) for part in value) if kind in (list, tuple) else value


def _replay(frames: Iterable[DeltaFrame], known: SharedKeys) -> dict[Any, Any]:
    """Apply the frames of one table in their order, and return its entries."""
    entries: dict[Any, Any] = {}
    for frame in frames:
        keys, values = _decoded(frame)
        keys = known.shared(keys)
        if isinstance(frame.content, bytes | memoryview | SpoolSpan):
            values = with_shared_parts(keys, values)
        if frame.kind != "update":  # "append" deletes too, so that its keys go to the end
            for key in entries.keys() & keys:
                del entries[key]
        entries.update(zip(keys, values, strict=False))  # a frame that removes keys has no values
    return entries


def _decoded(frame: DeltaFrame) -> Any:
    content = frame.content
    return decode(bytes(content)) if isinstance(content, bytes | memoryview | SpoolSpan) else content


def frames_in(data: memoryview | SpoolSpan) -> Iterator[DeltaFrame]:
    """Yield stored frames, without reading their content. Raises: StateError."""
    offset = 0
    while offset < len(data):
        try:
            kind, table, size = _HEADER.unpack(bytes(data[offset : offset + _HEADER.size]))
            name = _KINDS[kind]
        except (struct_error, IndexError):
            raise StateError(f"this state is damaged at byte {offset}", code="damaged") from None
        start = offset + _HEADER.size
        offset = start + size
        yield DeltaFrame(name, table, data[start:offset])
