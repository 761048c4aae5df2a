"""Merge the event time and the counts that the engine has saved for a node that moves."""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from math import inf
from typing import Any

from streamweave_lab.engine.core.event_time.downtime import AWAKE
from streamweave_lab.engine.core.snapshots.capture import UNREAD
from streamweave_lab.engine.core.snapshots.code_marks import CODE
from streamweave_lab.engine.core.snapshots.made_with import MARK
from streamweave_lab.status.shards.combined import RECEIVE

Marks = dict[str, Any]


def merged_marks(parts: Sequence[Marks], shards: int) -> Marks:
    """Return the marks with which a node begins on each of its next shards. It ran on so many `shards`.

    Event time is that of the shard that was furthest behind, so that the move makes no item late.
    """
    is_whole = len(parts) == shards
    merged = {name: parts[0][name] for name in ("kind", MARK, CODE) if parts and name in parts[0]}
    if awake := [each[AWAKE] for each in parts if AWAKE in each]:  # a shard at rest has not saved for a while
        merged[AWAKE] = max(awake)
    times, counting = ["frontier", "promised"], parts
    if parts and "newest" in parts[0]:  # the parts of a source that were idle or had ended held nothing back
        times.append("newest")
        counting = [each for each in parts if not each["idle"] and "ended_in" not in each] or parts
    merged |= {name: min(each[name] for each in counting) if is_whole else -inf for name in times}
    return merged | {"idle": is_whole and all(each["idle"] for each in parts), "inputs": {}}


def edge_in(channel: str) -> str:
    """Return the edge, as it was drawn, that a node knows under this name."""
    source, _, target = channel.partition(" -> ")
    return f"{source.removesuffix(f'.to.{target}{RECEIVE}.out')} -> {target}"


def without_inputs(marks: Marks, staying: Collection[str], delayed: Collection[str]) -> Marks:
    """Return marks that know only the `staying` inputs. The `delayed` ones get items from before their watermark."""
    inputs = {name: each for name, each in marks["inputs"].items() if name in staying and name not in delayed}
    unread = {name: each for name, each in marks.get(UNREAD, {}).items() if name in staying}
    others = {name: value for name, value in marks.items() if name != UNREAD}
    return others | {"inputs": inputs} | ({UNREAD: unread} if unread else {})


def with_counts_renamed(marks: Marks, channels: Mapping[str, str]) -> Marks:
    """Return marks that count the items of each edge under its name in `channels`."""
    if "counts" not in marks:
        return marks
    edges = {channels[edge_in(name)]: n for name, n in marks["counts"]["edges"].items() if edge_in(name) in channels}
    return marks | {"counts": marks["counts"] | {"edges": edges}}
