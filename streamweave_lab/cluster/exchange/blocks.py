"""Blocks, in which one shard sends items and watermarks to another, and their encoded form in a store.

Each entry of a block is stored as a list, whose length or second part tells its kind. Stores keep blocks across
releases, so this form must not change:

    Watermark  [time]
    Batch      [items, times]
    End        [run, "end", None]
    Example    [None, "example", item]
    Carried    [None, "watermarks", watermarks]
    ReadAt     [None, "read at", [run, sent, items, watermarks]]
    Batch      [None, "columns", length, fields, times]    of some fields of rows; see `on_columns.py`
    Batch      [None, "table", names, cells, times]        of dicts with the same keys; see `tables.py`
    Batch      [None, "texts", joined, times]              of texts; see `texts.py`

Earlier releases would ignore the last three. So a block with one of them has a newer format, which they refuse.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any, NamedTuple

from streamweave_lab.cluster.exchange.tables import rows_from, stored_table
from streamweave_lab.cluster.exchange.texts import JoinedTexts
from streamweave_lab.errors import StateError
from streamweave_lab.graph.batch import Batch, Watermark
from streamweave_lab.graph.on_columns import InColumns
from streamweave_lab.graph.port import Edge
from streamweave_lab.state.codec.codec import decode, encode
from streamweave_lab.state.codec.objects import REMEDY, NotStorableError, path_to
from streamweave_lab.state.codec.values import ValueWriter

_READERS_OF_ITEMS: dict[str, Any] = {"table": rows_from, "texts": JoinedTexts}


class SenderEnd(NamedTuple):
    """Nothing more comes from the sender in this run. A later run that continues it may send again."""

    run: int


class Example(NamedTuple):
    """A copy of an item for every shard of a join, so that all learn the shape of that input. It is not joined."""

    item: Any


class CarriedWatermarks(NamedTuple):
    """The watermark before each item of the batch that is the next entry. They never go back."""

    watermarks: list[float]


class ReadAt(NamedTuple):
    """Says when the items of a block were read. It comes first, and uses wall time, which all hosts share."""

    run: int
    sent: float
    """When the items came to the Send, on average."""
    items: list[float]
    """When they were read: a sample in their order."""
    watermarks: list[float]
    """When the item was read that has caused the first watermark; empty if none has."""


Entry = Batch | Watermark | SenderEnd | Example | CarriedWatermarks | ReadAt
"""A part of a block."""


class ExchangeBlock(NamedTuple):
    """Items and watermarks from one shard for another, which are published together."""

    number: int
    """Increases from 1 for each edge and sender. A receiver may see gaps."""
    entries: tuple[Entry, ...]
    data: bytes = b""
    """The encoded entries, in a block that is ready to be published."""

    @property
    def items(self) -> int:
        """How many items it has."""
        return sum(len(entry) for entry in self.entries if isinstance(entry, Batch))


def exchange_name(edge: Edge) -> str:
    """Return the name of an edge between shards, as the store has it."""
    return f"{edge.source!r}.to.{edge.target!r}"


def carried_by(entries: Sequence[Entry], index: int) -> list[float]:
    """Return the watermarks before the items of an entry; none unless it is a batch that has them."""
    before = entries[index - 1] if index else None
    return before.watermarks if isinstance(before, CarriedWatermarks) else []


def encode_entries(entries: Sequence[Entry], *, any_class: bool = False) -> bytes:
    """Return the entries of a block as bytes. Raises: StateError.

    With `any_class`, objects are accepted even if another process could not find their class by its name.
    """
    try:
        lists = [_entry_as_list(entry) for entry in entries]
        return encode(lists, any_class=any_class, since=3 if any(len(each) > 3 for each in lists) else 1)
    except StateError as error:
        problem = _describe_unsendable_item(entries, any_class) or error
        raise StateError(
            f"an item cannot be sent to another shard: {problem}; send int, float, str, "
            f"bytes, lists, tuples, dicts, sets, dates, enums, dataclasses, named tuples or pydantic models"
        ) from None


def decode_entries(data: bytes) -> tuple[Entry, ...]:
    """Return the entries of a block. Raises: StateError."""
    return tuple(_entry_from_list(*each) for each in decode(data))


def _describe_unsendable_item(entries: Sequence[Entry], any_class: bool) -> str | None:
    """Return what is wrong with the first item that cannot be encoded."""
    writer = ValueWriter(any_class=any_class)
    examples = [entry.item for entry in entries if isinstance(entry, Example)]
    for item in examples + [item for entry in entries if isinstance(entry, Batch) for item in entry.items]:
        try:
            writer.packable(item)  # only called to see whether it raises
        except NotStorableError as error:
            # The codec words its errors for a node's state, so its word "state" and its remedy are taken out.
            path = path_to(error.value, item).removeprefix("state")
            why = error.why.removesuffix(f"; {REMEDY}")
            return f"item{path}: {why}"
        except RecursionError:
            return "it contains itself, or is nested too deeply"
    return None


def _storable(times: list[float]) -> list[float]:
    """Return event times without NumPy's numbers, which cannot be encoded."""
    return times if set(map(type, times)) <= {int, float} else [*map(float, times)]


def _batch_as_list(items: Any, times: Any) -> list[Any]:
    if isinstance(items, InColumns):
        from streamweave_lab.cluster.exchange.on_columns import stored_columns  # it imports NumPy

        return [None, "columns", *stored_columns(items, times)]
    times = None if times is None else _storable(times)
    if isinstance(items, JoinedTexts):
        return [None, "texts", items.joined, times]
    table = stored_table(items)
    return [items, times] if table is None else [None, "table", *table, times]


def _entry_as_list(entry: Entry) -> list[Any]:
    if isinstance(entry, Batch):
        return _batch_as_list(entry.items, entry.times)
    if isinstance(entry, SenderEnd):
        return [entry.run, "end", None]
    if isinstance(entry, Example):  # earlier releases take it for the SenderEnd of another run, and so ignore it
        return [None, "example", entry.item]
    if isinstance(entry, CarriedWatermarks):  # they ignore this one too
        return [None, "watermarks", _storable(entry.watermarks)]
    if isinstance(entry, ReadAt):  # and this one
        return [None, "read at", [*entry]]
    return [None if entry.time is None else float(entry.time)]


def _entry_from_list(*parts: Any) -> Entry:
    if len(parts) == 1:
        return Watermark(parts[0])
    if len(parts) == 2:
        return Batch(*parts)
    if parts[1] == "columns":
        from streamweave_lab.cluster.exchange.on_columns import columns_from  # it imports NumPy

        return columns_from(*parts[2:])
    if parts[1] in _READERS_OF_ITEMS:
        return Batch(_READERS_OF_ITEMS[parts[1]](*parts[2:-1]), parts[-1])
    if parts[1] == "read at":
        return ReadAt(*parts[2])
    if parts[1] == "watermarks":
        return CarriedWatermarks(parts[2])
    return Example(parts[2]) if parts[1] == "example" else SenderEnd(parts[0])
