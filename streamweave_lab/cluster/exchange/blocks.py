"""Blocks: what one shard sends to another, and their form in a store."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any, NamedTuple

from streamweave_lab.errors import StateError
from streamweave_lab.graph.batch import Batch, Watermark
from streamweave_lab.state.codec.codec import decode, encode
from streamweave_lab.state.codec.objects import REMEDY, NotStorableError, path_to
from streamweave_lab.state.codec.values import Writer


class End(NamedTuple):
    """Nothing more comes from the sender in this run. A later run that continues it may send again."""

    run: int


class Example(NamedTuple):
    """An item that every shard of a join must know of, although only one gets it. See `JoiningNode`."""

    item: Any


Entry = Batch | Watermark | End | Example
"""A part of a block."""


class Block(NamedTuple):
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


def encode_entries(entries: Sequence[Entry], *, any_class: bool = False) -> bytes:
    """Return the entries of a block as bytes; `any_class` is as for `encode`. Raises: StateError."""
    try:
        return encode([_plain(entry) for entry in entries], any_class=any_class)
    except StateError as error:
        raise StateError(
            f"an item cannot be sent to another shard: {_problem(entries, any_class) or error}; send int, float, str, "
            f"bytes, lists, tuples, dicts, sets, dates, enums, dataclasses, named tuples or pydantic models"
        ) from None


def decode_entries(data: bytes) -> tuple[Entry, ...]:
    """Return the entries of a block. Raises: StateError."""
    return tuple(_entry(*each) for each in decode(data))


def _problem(entries: Sequence[Entry], any_class: bool) -> str | None:
    """Return what is wrong with the first item that cannot be encoded."""
    writer = Writer(any_class=any_class)
    examples = [entry.item for entry in entries if isinstance(entry, Example)]
    for item in examples + [item for entry in entries if isinstance(entry, Batch) for item in entry.items]:
        try:
            writer.packable(item)
        except NotStorableError as error:
            return f"item{path_to(error.value, item).removeprefix('state')}: {error.why.removesuffix(f'; {REMEDY}')}"
        except RecursionError:
            return "it contains itself, or is nested too deeply"
    return None


def _plain(entry: Entry) -> list[Any]:
    # Event times may be NumPy's numbers, which cannot be encoded.
    if isinstance(entry, Batch):
        times = entry.times
        return [entry.items, times if times is None or {int, float} >= set(map(type, times)) else [*map(float, times)]]
    if isinstance(entry, End):
        return [entry.run, "end", None]
    if isinstance(entry, Example):  # earlier releases take it for the End of another run, and so ignore it
        return [None, "example", entry.item]
    return [None if entry.time is None else float(entry.time)]


def _entry(*parts: Any) -> Entry:
    if len(parts) == 1:
        return Watermark(parts[0])
    if len(parts) == 2:
        return Batch(*parts)
    return Example(parts[2]) if parts[1] == "example" else End(parts[0])
