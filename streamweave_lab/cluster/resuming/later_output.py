"""Decide what happens to the rows that sinks have written after the state from which a run resumes.

This matters when a run resumes from a savepoint or a backup, and the earlier or the new run has shards: copies of the
graph that each handle some of the keys. Shards send rows in another order each time. So a sink must not simply skip as
many rows as it has written, as it may on "one loop" (in a run without shards). It removes the later rows if it can.
Otherwise it continues after them, and the run warns that they may be there twice.

Nothing is removed here. The decision goes into the state that the sink gets, and the sink acts on it at its start.
`taken_back` and `cut_back_to` make states that tell it to remove rows; `handed_over` makes states that keep them all.

A sink's state names its "writers": the ids under which its copies have written. A sink may keep a journal of the rows
of each writer (`_can_undo`). It then removes later rows (`_removes_rows`), unless rows replace each other by a key.

A saved state is a `WholeState`. Its `parts` are the checkpoints by shard. Its `head` has the number of `shards` (0 for
one loop), the `layout` (the shards of each node), and the `commits` (the id of each shard's checkpoint).
"""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import suppress
from dataclasses import replace
from typing import Any

from streamweave_lab.cluster.plan.spread import SpreadPlan
from streamweave_lab.cluster.resuming.finding import shards_saved_after
from streamweave_lab.cluster.resuming.moving import SavedRun
from streamweave_lab.cluster.resuming.shard_state import newest_state_of_nodes
from streamweave_lab.config.model import Config
from streamweave_lab.connector_base.destination_sink import DestinationSink, destination_sinks
from streamweave_lab.connector_base.driver.handover import cut_back_to, handed_over, taken_back, writers_in
from streamweave_lab.connector_base.lineage import root_of
from streamweave_lab.engine.resuming.going_back import ResumeEffect, fate_of_keyed_rows, sources_without_replay
from streamweave_lab.engine.resuming.stored_state import WholeState, decoded_snapshot
from streamweave_lab.engine.resuming.trials.asking import (
    NOT_ASKED,
    Answers,
    ask_sources,
    check_no_gaps,
    check_rollback,
    failing_at_gaps,
)
from streamweave_lab.errors import StateError
from streamweave_lab.graph.changes.edges import changes_into
from streamweave_lab.graph.facts import facts_of
from streamweave_lab.graph.graph import Graph
from streamweave_lab.graph.own_names import users_hook
from streamweave_lab.state.store import Store

_StateByShard = Mapping[int, Any]
"""The states of one sink."""


def ask_before_move(
    store: Store | None,
    resumed: WholeState,
    graph: Graph,
    plan: SpreadPlan | None,
    config: Config | None,
    *,
    allow_changed: bool,
) -> Answers:
    """Ask the sources if rows from after the `resumed` state may be removed. Raises: StateError."""
    if not (any(sink._removes_rows() for sink in destination_sinks(graph)) or failing_at_gaps(graph)):
        return NOT_ASKED
    newest = newest_state_of_nodes(store, graph.name, [node.name for node in graph if not node.inputs])
    goes_back = (
        resumed.savepoint is not None
        or bool(resumed.passed_over)
        or (newest is not None and _may_be_later(newest, resumed))
    )
    if resumed.head.shards and not goes_back:  # shards write a row only after its commit
        return NOT_ASKED
    if goes_back and not resumed.passed_over:
        check_no_gaps(graph, resumed, config)
    later = None if resumed.passed_over else newest
    answers = ask_sources(store, graph, resumed, later, config, is_rollback=goes_back, on_workers=plan is not None)
    if goes_back and not resumed.passed_over and not allow_changed:  # damage is no choice, and refuses nothing
        check_rollback(graph, resumed, answers)
    return answers


def ask_after_lost_commits(store: Store, graph: Graph, config: Config | None) -> Answers:
    """Ask the sources for their items since the last commits that the store still has, on whichever shard."""
    left = newest_state_of_nodes(store, graph.name, [node.name for node in graph if not node.inputs])
    return (
        NOT_ASKED if left is None else ask_sources(store, graph, left, None, config, is_rollback=True, on_workers=True)
    )


def settle_later_output(
    store: Store | None, resumed: WholeState, graph: Graph, plan: SpreadPlan | None, moved: SavedRun, answers: Answers
) -> tuple[SavedRun, tuple[ResumeEffect, ...]]:
    """Return `moved` with states that make the sinks deal with their later rows, and a sentence for each sink.

    `moved` is the `resumed` state after it was converted for the shards of `plan`, or for one loop if that is None.
    """
    sinks = [node for node in destination_sinks(graph) if node.name in resumed.head.layout]
    if not sinks:
        return moved, ()
    newest = newest_state_of_nodes(store, graph.name, [sink.name for sink in sinks])
    if newest is None or not _may_be_later(newest, resumed):
        return moved, ()
    either_state_has_shards = resumed.head.shards > 0 or newest.head.shards > 0
    shards_wrote = either_state_has_shards or shards_saved_after(store, graph.name, resumed.first.id)

    snapshots = {shard: dict(by_node) for shard, by_node in moved.snapshots.items()}
    effects = []
    for sink in sinks:
        next_shards = sorted(plan.places[sink.name]) if plan else []
        stuck_sources = sources_without_replay(graph, sink, resumed.head.layout, answers)
        states, fate = _decide_for_sink(sink, stuck_sources, resumed, newest, next_shards, shards_wrote=shards_wrote)
        for shard, state in states.items():
            snapshot = snapshots.get(shard, {}).get(sink.name)
            if snapshot is not None:
                snapshots[shard][sink.name] = replace(snapshot, state=state, version=sink.state_version)
        effects.append(ResumeEffect(sink.name, "sink.going_back", f"{sink.name} {fate}"))
    return replace(moved, snapshots=snapshots), tuple(effects)


def _may_be_later(newest: WholeState, resumed: WholeState) -> bool:
    """Return whether rows may have been written between the resumed state and the newest one."""
    if resumed.savepoint is not None:
        return True
    if resumed.head.shards:
        return newest.head.commits != resumed.head.commits
    # By time and not by id, because a checkpoint that the user has passed may be from another store.
    return any(part.taken_at > resumed.head.taken_at for part in newest.parts.values())


def _decide_for_sink(
    sink: DestinationSink,
    stuck_sources: list[str],
    resumed: WholeState,
    newest: WholeState,
    next_shards: list[int],
    *,
    shards_wrote: bool,
) -> tuple[_StateByShard, str]:
    """Return the states that replace a sink's moved ones, if any, and a sentence on the fate of its later rows.

    `next_shards` are those on which the sink will run; none for one loop. `shards_wrote` says whether shards may have
    written any of the rows. `stuck_sources` cannot send their items again.
    """
    rows = f"the rows that it has written since {resumed.label}"
    removes = f"removes {rows}, and writes them again; copies that others have taken stay"
    if has_key := bool(facts_of(sink).replaces_by or changes_into(sink)):
        removes = fate_of_keyed_rows(sink, rows, takes_times_back=True)
    rows_come_again = not stuck_sources
    resumed_states = _readable_states(sink, resumed)
    newest_states = _readable_states(sink, newest)
    states: _StateByShard

    if rows_come_again and not shards_wrote and sink._removes_rows():
        return {}, removes  # the sink's own journal, which it keeps on one loop, says which rows to remove
    if rows_come_again and sink.name in resumed.head.output and sink._can_undo:
        file_lengths = resumed.head.output[sink.name]  # from a savepoint of an earlier release
        return cut_back_to(file_lengths, next_shards), removes
    if rows_come_again and sink._removes_rows() and _can_take_back(sink, resumed_states, resumed):
        old_shards = _shards_of_sink(sink, resumed)
        states = taken_back(resumed_states, before=old_shards, after=next_shards, newest=newest_states.values())
        # Only the rows of these writers and their successors are removed, so those of unrelated writers stay.
        if not _first_writers(newest_states) <= _first_writers(resumed_states):
            removes += "; so do the rows of a run that began anew, which may be there twice"
        return states, removes

    states = _states_after_all_rows(sink, newest, newest_states, next_shards, stuck_sources)
    if not states:
        return {}, f"keeps {rows}, and skips as many of the next ones, whatever they are"
    if has_key:
        return states, fate_of_keyed_rows(sink, rows, takes_times_back=False)
    return states, f"keeps {rows}; those that come again are there twice"


def _readable_states(sink: DestinationSink, whole: WholeState) -> dict[int, Any]:
    """Return a sink's states as far as they are intact, and of today's class and version."""
    if users_hook(sink, ("snapshot", "restore")):  # a user's subclass has its own state, which must go back too
        return {}
    states = {}
    for shard in whole.head.layout.get(sink.name, ()):
        with suppress(StateError, KeyError):  # damaged, or never committed
            snapshot = decoded_snapshot(whole.parts[shard], sink.name, sink)
            is_same_format = snapshot.marks.get("kind") == sink.kind and snapshot.version == sink.state_version
            if snapshot.state is not None and is_same_format:
                states[shard] = snapshot.state
    return states


def _shards_of_sink(sink: DestinationSink, whole: WholeState) -> list[int]:
    """Return the shards on which a sink ran; none for one loop."""
    return list(whole.head.layout.get(sink.name, ())) if whole.head.shards else []


def _first_writers(states: _StateByShard) -> set[str]:
    """Return the ids of the writers from which those in these states descend. A run that begins anew has new ones."""
    return {root_of(writer) for writer in writers_in(states.values())}


def _can_take_back(sink: DestinationSink, states: _StateByShard, resumed: WholeState) -> bool:
    """Return whether the resumed states name all writers of the sink, so that it can tell their later rows."""
    is_complete = len(states) == len(resumed.head.layout[sink.name])
    user_handles_shards = users_hook(sink, ("on_shard", "on_epoch")) is not None  # the user has defined one of these
    return is_complete and bool(writers_in(states.values())) and not user_handles_shards


def _states_after_all_rows(
    sink: DestinationSink,
    newest: WholeState,
    newest_states: _StateByShard,
    next_shards: list[int],
    stuck_sources: list[str],
) -> _StateByShard:
    """Return the states with which a sink goes on after all its rows; none if some of them are not known."""
    if not newest_states or len(newest_states) < len(newest.head.layout.get(sink.name, ())):
        return {}
    last_shards = _shards_of_sink(sink, newest)
    if last_shards == next_shards:
        return newest_states
    return handed_over(sink, newest_states, before=last_shards, after=next_shards, unreplayable_sources=stuck_sources)
