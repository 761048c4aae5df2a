"""Reroute the items that were on their way between two shards when a state was saved, if their edge changes.

A shard is a copy of the graph that handles some of the keys. Items travel between shards in stored blocks, from a
hidden sending node to a hidden receiving one. When a run resumes with another graph or on other shards (a *move*),
these blocks have no reader any more. Their items then go into the snapshot of their next node, in the entry UNREAD of
its `marks` (what the engine saves beside a node's state). The node reads them before all else on that channel (its
name for an incoming edge).

A watermark is the promise that no item with an earlier event time follows. Each item is put behind the watermark that
it followed when it was sent, so the move does not change which items are late.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from itertools import groupby, repeat
from math import inf
from operator import attrgetter
from typing import Any, NamedTuple, cast

from streamweave_lab.cluster.exchange.blocks import ExchangeBlock, carried_by
from streamweave_lab.cluster.plan.keys import ShardFinder
from streamweave_lab.cluster.resuming.moving.marks import edge_of_channel
from streamweave_lab.cluster.resuming.moving.next_run import NextRun
from streamweave_lab.cluster.resuming.moving.saved import SavedRun
from streamweave_lab.cluster.resuming.moving.some_fields import edges_for
from streamweave_lab.engine.core.interfaces import NodeSnapshot
from streamweave_lab.engine.core.snapshots.unread import OWN_INPUT, UNREAD, from_entry
from streamweave_lab.engine.resuming.edits.next_edges import next_edges, node_of, ports_of
from streamweave_lab.errors import StateError
from streamweave_lab.graph.batch import Batch, Watermark
from streamweave_lab.graph.graph import Graph
from streamweave_lab.graph.on_columns import InColumns
from streamweave_lab.graph.port import Edge
from streamweave_lab.helpers.grouping import grouped
from streamweave_lab.helpers.showing import how_many
from streamweave_lab.status.shards.combined import RECEIVE, SEND

_MAX_BATCH_ITEMS = 4096
"""Batches are limited, because an edge copies the rest of a batch each time it has room for a part."""

UnreadEntry = list[Any]
"""The stored form of a batch, `[items, event times or None]`, or of a watermark, `[time]`."""
UnreadByNode = dict[tuple[str, int], dict[str, list[UnreadEntry]]]
"""By node and shard, and then by channel."""


class UnsettledError(StateError):
    """Items were on their way between shards, and cannot move without changing their order."""


class _Item(NamedTuple):
    value: Any
    time: float | None
    watermark: float
    """The last watermark before it."""
    sender: int
    """The shard that it came from."""
    is_whole: bool
    """False for a row that has travelled as columns of some of its fields."""


class _ReadPosition(NamedTuple):
    """How far a receiving node has read the blocks of one sender, as its snapshot has it."""

    finished_block: int = 0
    """The number of the last block that was read to its end."""
    entries: int = 0
    """The batches and watermarks that were read after that block."""
    items: int = 0
    """The items that were read of the next batch."""
    has_ended: bool = False
    watermark: float = -inf
    is_idle: bool = False


def dropped_items(saved: SavedRun, graph: Graph) -> dict[str, int]:
    """Return by edge how many unread items are dropped, because `graph` lacks their branch."""
    old_edges = _saved_edges(saved)
    removed = [edge for edge in old_edges if not next_edges(edge, old_edges, graph)]
    counts = {edge: sum(1 for _ in _unread_items(saved, edge)) for edge in removed}
    return {edge: count for edge, count in counts.items() if count}


def lacking_fields(saved: SavedRun, graph: Graph) -> Iterator[tuple[str, str, bool]]:
    """Yield where it matters that unread rows have only some fields: a node, a sentence, and whether it needs more."""
    old_edges = _saved_edges(saved)
    for old, fields in _fields_by_edge(saved, old_edges).items():
        node = node_of(ports_of(old)[1])
        rows = f"rows wait between shards on {old} with only the fields {sorted(fields)}"
        edges = edges_for(fields, old, old_edges, graph)
        if edges is None:
            yield node, f"{rows}, and the graph now needs more", True
        elif edges != next_edges(old, old_edges, graph):
            yield node, f"{rows}, so they go straight to {node}, like those that it has taken already", False
        elif any(repr(edge.source) == f"{node}.error" for edge in graph.edges):
            yield node, f"{rows}; if {node} refuses one of those, its failure lacks the others", False


def reroute_unread(saved: SavedRun, next_run: NextRun, kept_edges: Collection[str]) -> UnreadByNode:
    """Return where the unread items of all edges but the kept ones go. Raises: UnsettledError."""
    old_edges = _saved_edges(saved)
    fields = _fields_by_edge(saved, old_edges)
    items_by_place: dict[tuple[str, int, str], list[_Item]] = {}  # by node, shard and channel
    # By channel: the items that the next run sends may be as early as this, so no watermark may go further.
    watermark_limits: dict[str, float] = {}
    for old in reversed(old_edges):  # if edges become one, the items that had come further are first
        if old in kept_edges:
            continue
        items = list(_unread_items(saved, old))
        if not items:
            continue
        source, _ = ports_of(old)
        senders = saved.snapshots_of(node_of(source))
        if not senders:  # the node was removed, but its hidden sending node knows its last watermark too
            senders = saved.snapshots_of(_exchange_name(old) + SEND)
        usual = next_edges(old, old_edges, next_run.graph)
        ways = [(edge, items) for edge in usual]
        straight = old in fields and edges_for(fields[old], old, old_edges, next_run.graph)
        if straight and straight != usual:
            ways = [(edge, [item for item in items if item.is_whole]) for edge in usual]
            # They are on time, and their watermarks must not overtake the whole rows.
            ways.append((straight[0], [item._replace(watermark=-inf) for item in items if not item.is_whole]))
        for edge, its_items in ways:
            channel = next_run.channel(edge)
            watermark_limits[channel] = min(
                watermark_limits.get(channel, inf),
                _earliest_watermark(senders),
                _first_watermark_of(edge.source.node.name, saved, next_run),
            )
            for shard, item in zip(_next_shards(its_items, edge, saved, next_run), its_items, strict=True):
                items_by_place.setdefault((edge.target.node.name, shard, channel), []).append(item)
    unread: UnreadByNode = {}
    for (node, shard, channel), items in items_by_place.items():
        unread.setdefault((node, shard), {})[channel] = list(_as_entries(items, watermark_limits[channel]))
    return unread


# --- Collecting the items ---


def _saved_edges(saved: SavedRun) -> list[str]:
    """Return the edges of the saved run as the user has drawn them, such as "a.out -> b.in"."""
    edges = [entry for entry in saved.layout or () if " -> " in entry]  # the layout also names nodes
    for by_node in saved.snapshots.values():
        for snapshot in by_node.values():
            if OWN_INPUT in snapshot.marks.get(UNREAD, ()):
                raise StateError(
                    "the run has failed at the event time of an item, which its source has kept; correct that, and "
                    "resume once on one event loop before you move the run to workers"
                )
            channels = [*snapshot.marks["inputs"], *snapshot.marks.get(UNREAD, ())]
            edges += map(edge_of_channel, channels)
    return list(dict.fromkeys(edges))


def _fields_by_edge(saved: SavedRun, edges: list[str]) -> dict[str, set[str]]:
    """Return the fields of the waiting columns, by edge."""
    edge_by_exchange = {_exchange_name(edge): edge for edge in edges}
    fields: dict[str, set[str]] = {}
    for unread in saved.blocks:
        for entry in unread.block.entries:
            if isinstance(rows := getattr(entry, "items", None), InColumns):
                names = cast(Any, rows).block.names
                fields.setdefault(edge_by_exchange[unread.edge], set(names)).intersection_update(names)
    return fields


def _exchange_name(edge: str) -> str:
    """Return the name under which the blocks and the hidden nodes of an edge are stored."""
    source, target = ports_of(edge)
    return f"{source}.to.{target}"


def _unread_items(saved: SavedRun, edge: str) -> Iterator[_Item]:
    """Yield the unread items of an edge: first those that an earlier move has left, then those in blocks."""
    _, target = ports_of(edge)
    watermark_by_shard: dict[int, float] = {}
    for shard, snapshot in saved.snapshots_of(node_of(target)).items():
        for channel, entries in snapshot.marks.get(UNREAD, {}).items():
            if edge_of_channel(channel) != edge:
                continue
            for entry in entries:
                if isinstance(batch := from_entry(entry), Batch):
                    before = repeat(watermark_by_shard.get(shard, -inf))
                    yield from _items_of_batch(batch, map(max, before, entry[2]) if entry[2:] else before, shard)
                else:
                    watermark_by_shard[shard] = entry[0]

    exchange = _exchange_name(edge)
    blocks_by_pair = grouped(
        ((each.sender, each.receiver), each.block) for each in saved.blocks if each.edge == exchange
    )
    receivers = saved.snapshots_of(exchange + RECEIVE)
    for (sender, receiver), blocks in sorted(blocks_by_pair.items()):
        position = _ReadPosition()
        if receiver in receivers:
            position = _ReadPosition(*receivers[receiver].state["senders"][sender])
        watermark = max(position.watermark, watermark_by_shard.get(receiver, -inf))
        yield from _items_of_blocks(blocks, position, watermark, sender)


def _items_of_blocks(
    blocks: list[ExchangeBlock], position: _ReadPosition, watermark: float, sender: int
) -> Iterator[_Item]:
    """Yield the items of one sender's blocks from `position` on, where `watermark` holds."""
    unfinished = [block for block in sorted(blocks, key=attrgetter("number")) if block.number > position.finished_block]
    entries = [entry for block in unfinished for entry in block.entries]
    items_read = position.items
    for index, entry in enumerate(entries[position.entries :], position.entries):
        if isinstance(entry, Batch):
            times = entry.times[items_read:] if entry.times else None
            watermarks = carried_by(entries, index)[items_read:] or repeat(watermark)
            yield from _items_of_batch(Batch(entry.items[items_read:], times), watermarks, sender)
        elif isinstance(entry, Watermark) and entry.time is not None:
            watermark = max(watermark, entry.time)
        items_read = 0  # only the first entry can be partly read


def _items_of_batch(batch: Batch, watermarks: Iterable[float], sender: int) -> Iterator[_Item]:
    times = batch.times or repeat(None)
    return map(_Item, batch.items, times, watermarks, repeat(sender), repeat(type(batch.items) is list))


# --- Giving them to their next node ---


def _first_watermark_of(node: str, saved: SavedRun, next_run: NextRun) -> float:
    """Return the watermark with which a node of the next run begins. A new node has that of the nodes before it."""
    if snapshots := saved.snapshots_of(node):
        return _earliest_watermark(snapshots)
    senders = {edge.source.node.name for edge in next_run.graph.edges if edge.target.node.name == node}
    return min((_first_watermark_of(name, saved, next_run) for name in senders), default=-inf)


def _earliest_watermark(snapshots: Mapping[int, NodeSnapshot]) -> float:
    """Return the watermark that a node has sent on all of its shards."""
    return min((float(snapshot.marks["promised"]) for snapshot in snapshots.values()), default=-inf)


def _next_shards(items: list[_Item], edge: Edge, saved: SavedRun, next_run: NextRun) -> Sequence[int]:
    """Return for each item the shard on which the target of `edge` gets it. Raises: UnsettledError.

    That must be the shard which also gets the later items of its key, or these could overtake it.
    """
    key_of = next_run.item_key(edge)
    if key_of is not None:  # the edge divides its items among the shards by this key
        return ShardFinder(key_of, next_run.shards).shards_of([item.value for item in items])
    sender = edge.source.node.name
    sender_shards = next_run.shards_of(sender)
    target_shards = next_run.shards_of(edge.target.node.name)
    if len(sender_shards) == 1:
        shard = sender_shards[0] if sender_shards[0] in target_shards else target_shards[0]
        return [shard] * len(items)
    is_sender_new = not saved.shards_of(sender)
    if len(target_shards) == 1 or is_sender_new:
        return [target_shards[0]] * len(items)
    # A sender that keeps its shards sends the later items of a key from the same shard as before.
    if saved.shards_of(sender) == sender_shards:
        return [item.sender if item.sender in target_shards else target_shards[0] for item in items]
    raise UnsettledError(
        f"{next_run.graph.name}: {how_many(len(items), 'item')} from {sender} were on their way between shards, and "
        f"cannot both pass {edge.target.node.name} and move to other shards; first resume on "
        f"{how_many(saved.shards, 'shard')} and suspend that run, then change the number of shards"
    )


def _as_entries(items: list[_Item], watermark_limit: float) -> Iterator[UnreadEntry]:
    """Yield the items in batches, each after its watermark. No watermark is later than the limit."""

    def group_of(item: _Item) -> tuple[float, bool]:
        return min(item.watermark, watermark_limit), item.time is not None

    for (watermark, has_times), members in groupby(sorted(items, key=attrgetter("watermark")), group_of):
        if watermark > -inf:
            yield [watermark]
        group = list(members)
        for start in range(0, len(group), _MAX_BATCH_ITEMS):
            batch = group[start : start + _MAX_BATCH_ITEMS]
            times = [item.time for item in batch] if has_times else None
            yield [[item.value for item in batch], times]
