"""Convert the marks of a node whose state moves to other shards (copies of the graph that each have some of the keys).

Marks are what the engine saves in a snapshot beside the node's own state. They are a dict with these entries, in which
a channel is the name under which the node knows one of its incoming edges:

- "frontier", "promised": the event time up to which the node expects no more items, and the last one it has sent on.
- "newest", "idle", "ended_in": of a source, its newest event time, and whether it was silent or had ended.
- "inputs": the event time of each channel. "counts": items so far, under "edges" for each channel.
- UNREAD: by channel, the items that were on their way at a move. AWAKE: the time until which the node ran.
- FINISHED: the node has sent its last results.
- "kind", MARK, CODE: the node's class, and fingerprints of its arguments and its code.
- INITIALS: the first values of its state. LOSSES, HELD, KEEPS: what its results lack, and what would be lost with it.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from math import inf
from typing import Any

from streamweave_lab.connector_base.destination_sink import OUTPUT
from streamweave_lab.engine.core.event_time.downtime import AWAKE
from streamweave_lab.engine.core.snapshots.capture import FINISHED
from streamweave_lab.engine.core.snapshots.carried import KEEPS
from streamweave_lab.engine.core.snapshots.marks.code_marks import CODE
from streamweave_lab.engine.core.snapshots.marks.initials import INITIALS
from streamweave_lab.engine.core.snapshots.marks.made_with import MARK
from streamweave_lab.engine.core.snapshots.marks.views import VIEW
from streamweave_lab.engine.core.snapshots.unread import UNREAD
from streamweave_lab.status.shards.combined import RECEIVE

Marks = dict[str, Any]


def merged_marks(saved: Sequence[Marks], shards: int) -> Marks:
    """Return the marks with which a node begins on each of its next shards.

    `shards` is the number of its old shards, and `saved` has the marks of those that have saved a snapshot. Event time
    is that of the shard that was furthest behind, so that the move makes no item late. It is unknown (-inf) if a shard
    has saved nothing.
    """
    is_complete = len(saved) == shards
    first = saved[0] if saved else {}
    merged = {name: first[name] for name in ("kind", CODE, KEEPS, OUTPUT, VIEW) if name in first}
    if arguments := [marks[MARK] for marks in saved if MARK in marks]:  # a shard without keys has none
        merged[MARK] = arguments[0]
    if initials := [marks[INITIALS] for marks in saved if INITIALS in marks]:  # a shard without items has none
        merged[INITIALS] = initials[0]
    awake_times = [marks[AWAKE] for marks in saved if AWAKE in marks]
    if awake_times:
        merged[AWAKE] = max(awake_times)  # an idle shard has not saved for a while

    time_names = ["frontier", "promised"]
    deciding = saved  # the marks whose event times count
    is_source = "newest" in first
    if is_source:
        time_names.append("newest")
        active = [marks for marks in saved if not marks["idle"] and "ended_in" not in marks]
        if active:  # the parts of a source that were idle or had ended did not hold event time back
            deciding = active
    for name in time_names:
        merged[name] = min(marks[name] for marks in deciding) if is_complete else -inf
    merged["idle"] = is_complete and all(marks["idle"] for marks in saved)
    if is_complete and all(FINISHED in marks for marks in saved):
        merged[FINISHED] = True
    merged["inputs"] = {}
    return merged


def empty_marks() -> Marks:
    """Return the marks of a node that has seen nothing yet."""
    return merged_marks([], shards=1)


def edge_of_channel(channel: str) -> str:
    """Return the edge, as the user has drawn it, that a node knows under this name.

    An edge "a.out -> b.in" between shards arrives as the channel "a.out.to.b.in.receive.out -> b.in".
    """
    source, _, target = channel.partition(" -> ")
    drawn_source = source.removesuffix(f".to.{target}{RECEIVE}.out")
    return f"{drawn_source} -> {target}"


def without_inputs(marks: Marks, kept: Collection[str], refilled: Collection[str]) -> Marks:
    """Return marks that know only the `kept` channels.

    The event time of the `refilled` channels is forgotten too, because the move gives them items that are older.
    """
    result = {name: value for name, value in marks.items() if name != UNREAD}
    result["inputs"] = {name: time for name, time in marks["inputs"].items() if name in kept and name not in refilled}
    unread = {name: entries for name, entries in marks.get(UNREAD, {}).items() if name in kept}
    if unread:
        result[UNREAD] = unread
    return result


def with_unread(marks: Marks, entries_by_channel: Mapping[str, Sequence[Any]]) -> Marks:
    """Return marks with these entries (items on their way) appended to the UNREAD ones of each channel."""
    if not entries_by_channel:
        return marks
    unread = dict(marks.get(UNREAD, {}))
    for channel, entries in entries_by_channel.items():
        unread[channel] = [*unread.get(channel, ()), *entries]
    return marks | {UNREAD: unread}


def with_counts_renamed(marks: Marks, channel_by_edge: Mapping[str, str]) -> Marks:
    """Return marks that count the items of each edge under its new channel. Counts of other edges are dropped."""
    if "counts" not in marks:
        return marks
    renamed = {}
    for old_channel, count in marks["counts"]["edges"].items():
        edge = edge_of_channel(old_channel)
        if edge in channel_by_edge:
            renamed[channel_by_edge[edge]] = count
    return marks | {"counts": marks["counts"] | {"edges": renamed}}
