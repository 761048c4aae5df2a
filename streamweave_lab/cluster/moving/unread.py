"""Find the next node for items that were on their way between two shards, if their edge does not stay as it was.

They wait in that node's snapshot, and come before all else on their edge. Each comes after the watermark after which it
was sent, so the move does not change which items are late.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping
from itertools import groupby, repeat
from math import inf
from operator import attrgetter
from typing import Any, NamedTuple

from streamweave_lab.cluster.exchange.blocks import Block
from streamweave_lab.cluster.moving.marks import edge_in
from streamweave_lab.cluster.moving.next_edges import next_edges
from streamweave_lab.cluster.moving.next_run import NextRun
from streamweave_lab.cluster.moving.saved import SavedRun
from streamweave_lab.cluster.plan.keys import shard_finder
from streamweave_lab.engine.core.interfaces import NodeSnapshot
from streamweave_lab.engine.core.snapshots.capture import UNREAD
from streamweave_lab.errors import StateError
from streamweave_lab.graph.batch import Batch, Watermark
from streamweave_lab.graph.graph import Graph
from streamweave_lab.graph.port import Edge
from streamweave_lab.showing import how_many
from streamweave_lab.status.shards.combined import RECEIVE, SEND

_BATCH = 4096
"""Items. An edge copies the rest of a batch each time it has room for a part."""

Unread = dict[tuple[str, int], dict[str, list[list[Any]]]]
"""By node and shard, and then by the name of an input: entries as the mark `UNREAD` has them."""


class UnsettledError(StateError):
    """Items were on their way between shards, and cannot move without changing their order."""


class _Item(NamedTuple):
    item: Any
    time: float | None
    after: float
    """The last watermark before it."""
    sender: int


def is_settled(saved: SavedRun) -> bool:
    """Return whether no item is on its way between two shards. Then `moved` raises no UnsettledError."""
    return not any(next(_items_on(saved, edge), None) for edge in _edges_of(saved))


def without_a_way(saved: SavedRun, graph: Graph) -> dict[str, int]:
    """Return by edge how many unread items are dropped, because `graph` lacks their branch."""
    edges = _edges_of(saved)
    counts = {old: sum(1 for _ in _items_on(saved, old)) for old in edges if not next_edges(old, edges, graph)}
    return {old: count for old, count in counts.items() if count}


def unread_of(saved: SavedRun, to: NextRun, kept: Collection[str]) -> Unread:
    """Return where the unread items of all edges but the `kept` ones go. Raises: UnsettledError."""
    old_edges = _edges_of(saved)
    found: dict[tuple[str, int, str], list[_Item]] = {}
    most: dict[str, float] = {}
    """By input: its later items may be as early as this, so its watermarks must not go further."""
    for old in reversed(old_edges):  # if edges become one, the items that had come further are first
        if old in kept or not (items := list(_items_on(saved, old))):
            continue
        source, _, target = old.partition(" -> ")
        senders = saved.parts(source.rpartition(".")[0]) or saved.parts(f"{source}.to.{target}{SEND}")
        for edge in next_edges(old, old_edges, to.graph):
            channel = to.channel(edge)
            promised = _promised_by(edge.source.node.name, saved, to)
            most[channel] = min(most.get(channel, inf), _least_promised(senders), promised)
            for shard, some in _by_shard(items, edge, saved, to).items():
                found.setdefault((edge.target.node.name, shard, channel), []).extend(some)
    unread: Unread = {}
    for (node, shard, channel), some in found.items():
        unread.setdefault((node, shard), {})[channel] = list(_entries(some, most[channel]))
    return unread


def _promised_by(node: str, saved: SavedRun, to: NextRun) -> float:
    """Return the watermark with which a node of the next run begins. A new one has that of the nodes before it."""
    if parts := saved.parts(node):
        return _least_promised(parts)
    before = {edge.source.node.name for edge in to.graph.edges if edge.target.node.name == node}
    return min((_promised_by(name, saved, to) for name in before), default=-inf)


def _least_promised(parts: Mapping[int, NodeSnapshot]) -> float:
    return min((float(part.marks["promised"]) for part in parts.values()), default=-inf)


def _edges_of(saved: SavedRun) -> dict[str, None]:
    """Return the edges of the saved run, as they were drawn."""
    marks = [part.marks for each in saved.snapshots.values() for part in each.values()]
    channels = (name for each in marks for name in (*each["inputs"], *each.get(UNREAD, ())))
    return dict.fromkeys((*(name for name in saved.layout or () if " -> " in name), *map(edge_in, channels)))


def _items_on(saved: SavedRun, edge: str) -> Iterator[_Item]:
    """Yield the unread items of an edge: first those that an earlier move has left, then those in blocks."""
    source, _, target = edge.partition(" -> ")
    reached: dict[int, float] = {}
    for shard, part in saved.parts(target.rpartition(".")[0]).items():
        for entry in (e for name, each in part.marks.get(UNREAD, {}).items() if edge_in(name) == edge for e in each):
            if entry[1:]:
                yield from _items_in(Batch(*entry), reached.get(shard, -inf), shard)
            else:
                reached[shard] = entry[0]
    name, streams = f"{source}.to.{target}", dict[tuple[int, int], list[Block]]()
    for _, sender, receiver, block in (each for each in saved.blocks if each[0] == name):
        streams.setdefault((sender, receiver), []).append(block)
    receives = saved.parts(name + RECEIVE)
    for (sender, receiver), blocks in sorted(streams.items()):
        position = receives[receiver].state["senders"][sender] if receiver in receives else (0, 0, 0, False, -inf)
        yield from _items_of_blocks(blocks, position, reached.get(receiver, -inf), sender)


def _items_of_blocks(blocks: list[Block], position: Any, reached: float, sender: int) -> Iterator[_Item]:
    number, entries, items, _, after, *_ = position
    rest = [e for block in sorted(blocks, key=attrgetter("number")) if block.number > number for e in block.entries]
    for entry in rest[entries:]:
        if isinstance(entry, Batch):
            part = Batch(entry.items[items:], entry.times and entry.times[items:])
            yield from _items_in(part, max(after, reached), sender)
        elif isinstance(entry, Watermark) and entry.time is not None:
            after = max(after, entry.time)
        items = 0


def _items_in(batch: Batch, after: float, sender: int) -> Iterator[_Item]:
    return map(_Item, batch.items, batch.times or repeat(None), repeat(after), repeat(sender))


def _by_shard(items: list[_Item], edge: Edge, saved: SavedRun, to: NextRun) -> dict[int, list[_Item]]:
    sender, places = edge.source.node.name, to.places(edge.target.node.name)
    if (key := to.item_key(edge)) is not None:
        shards = shard_finder(key, to.shards)([each.item for each in items])
    elif len(senders := to.places(sender)) == 1:
        shards = [senders[0] if senders[0] in places else places[0]] * len(items)
    elif len(places) == 1 or not saved.places(sender):
        shards = [places[0]] * len(items)
    elif saved.places(sender) == senders:
        shards = [each.sender if each.sender in places else places[0] for each in items]
    else:  # later items of the same key could overtake them on another shard
        raise UnsettledError(
            f"{to.graph.name}: {how_many(len(items), 'item')} from {sender} were on their way between shards, and "
            f"cannot both pass {edge.target.node.name} and move to other shards; first resume on "
            f"{how_many(saved.shards, 'shard')} and suspend that run, then change the number of shards"
        )
    found: dict[int, list[_Item]] = {}
    for shard, each in zip(shards, items, strict=True):
        found.setdefault(shard, []).append(each)
    return found


def _entries(items: list[_Item], most: float) -> Iterator[list[Any]]:
    """Yield batches, each after its watermark. No watermark is later than `most`."""
    in_order = sorted(items, key=attrgetter("after"))
    for (after, has_times), some in groupby(in_order, lambda each: (min(each.after, most), each.time is not None)):
        values, times, *_ = zip(*some, strict=True)
        if after > -inf:
            yield [after]
        for part in (slice(start, start + _BATCH) for start in range(0, len(values), _BATCH)):
            yield [list(values[part]), list(times[part]) if has_times else None]
