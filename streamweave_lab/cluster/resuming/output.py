"""Decide what happens to the rows that sinks have written after the state from which a run resumes.

Shards send rows in another order each time, so a sink must not skip as many as it has written. It removes them if it
can. Otherwise it continues after them, and the run says that they may be there twice.
"""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import suppress
from dataclasses import replace
from typing import Any

from streamweave_lab.cluster.moving import SavedRun
from streamweave_lab.cluster.plan.spread import SpreadPlan
from streamweave_lab.cluster.resuming.finding import newest_of
from streamweave_lab.cluster.resuming.whole_state import WholeState, snapshots_in
from streamweave_lab.connector_base.destination_sink import DestinationSink
from streamweave_lab.connector_base.driver.handover import cut_back_to, handed_over, taken_back, writers_in
from streamweave_lab.connector_base.lineage import root_of
from streamweave_lab.engine.resuming.going_back import Effect, stuck_before
from streamweave_lab.errors import StateError
from streamweave_lab.graph.graph import Graph
from streamweave_lab.graph.own_names import users_hook
from streamweave_lab.state.store import Store
from streamweave_lab.state.stores.database import TransactionalStore

_States = Mapping[int, Any]


def with_later_output(
    store: Store | None, state: WholeState, graph: Graph, plan: SpreadPlan | None, moved: SavedRun
) -> tuple[SavedRun, tuple[Effect, ...]]:
    """Return `moved`, which was made of `state`, with sinks that deal with later rows, and what each of them does."""
    sinks = [node for node in graph if isinstance(node, DestinationSink) and node.name in state.head.layout]
    newest = newest_of(store, graph.name, [sink.name for sink in sinks]) if sinks else None
    if newest is None or not _is_later(newest, state):
        return moved, ()
    is_journaled = not (state.head.shards or newest.head.shards or _shards_ran_after(store, graph.name, state.first.id))
    snapshots = {shard: dict(each) for shard, each in moved.snapshots.items()}
    effects = []
    for sink in sinks:
        after = sorted(plan.places[sink.name]) if plan else []
        stuck = stuck_before(graph, sink, state.head.layout)
        since = f"the rows that it has written since {state.told}"
        removes = f"removes {since}, and writes them again; copies that others have taken stay"
        states: _States
        saved, last = _states_in(state, sink, graph), _states_in(newest, sink, graph)
        if is_journaled and sink._removes_rows() and not stuck:
            states, said = {}, removes
        elif sink.name in state.head.output and sink._can_undo and not stuck:
            states = cut_back_to(state.head.output[sink.name], after)
            said = removes
        elif sink._removes_rows() and not stuck and _can_take_back(sink, saved, state):
            states = taken_back(saved, _shards_in(state, sink), after, last.values())
            roots = set(map(root_of, writers_in(saved.values())))
            is_other_run = not roots.issuperset(map(root_of, writers_in(last.values())))
            said = removes + ("; so do the rows of a run that began anew, which may be there twice" * is_other_run)
        else:
            states = _continued(sink, newest, last, after)
            said = f"keeps {since}{_fate_of_next_rows(sink, skips=not states)}"
        for shard, each in states.items():
            if (part := snapshots.get(shard, {}).get(sink.name)) is not None:
                snapshots[shard][sink.name] = replace(part, state=each, version=sink.state_version)
        effects.append(Effect(sink.name, "sink.going_back", f"{sink.name} {said}"))
    return replace(moved, snapshots=snapshots), tuple(effects)


def _is_later(newest: WholeState, state: WholeState) -> bool:
    if state.savepoint is not None:
        return True
    if state.head.shards:
        return newest.head.commits != state.head.commits
    return any(part.taken_at > state.head.taken_at for part in newest.parts.values())  # it may be from another store


def _shards_ran_after(store: Store | None, graph: str, checkpoint: int) -> bool:
    """Return whether shards have committed since the store got the checkpoint with this id."""
    return isinstance(store, TransactionalStore) and store._newest_ids(graph)[1] > checkpoint


def _states_in(state: WholeState, sink: DestinationSink, graph: Graph) -> dict[int, Any]:
    """Return by shard the states of a sink that it can read."""
    states = {}
    if not users_hook(sink, ("snapshot", "restore")):  # else it has state of its own, which must go back
        for shard in state.head.layout.get(sink.name, ()):
            with suppress(StateError, KeyError):
                part = snapshots_in(state.parts[shard], graph, [sink.name])[sink.name]
                if part.state is not None and (part.marks.get("kind"), part.version) == (sink.kind, sink.state_version):
                    states[shard] = part.state
    return states


def _shards_in(state: WholeState, sink: DestinationSink) -> list[int]:
    """Return the shards on which a sink ran; none for one loop."""
    return list(state.head.layout.get(sink.name, ())) if state.head.shards else []


def _can_take_back(sink: DestinationSink, saved: _States, state: WholeState) -> bool:
    is_whole = len(saved) == len(state.head.layout[sink.name])
    return is_whole and bool(writers_in(saved.values())) and not users_hook(sink, ("on_shard", "on_epoch"))


def _continued(sink: DestinationSink, newest: WholeState, states: _States, after: list[int]) -> _States:
    """Return the states with which a sink goes on after all its rows; none if they are not known."""
    if len(states) < len(newest.head.layout.get(sink.name, ())) or not states:
        return {}
    shards = _shards_in(newest, sink)
    return states if shards == after else handed_over(sink, states, shards, after, ())


def _fate_of_next_rows(sink: DestinationSink, *, skips: bool) -> str:
    if skips:
        return ", and skips as many of the next ones, whatever they are"
    if key := sink._replaces_by():
        return f", and replaces each when its key ({', '.join(key)}) comes again; the others stay"
    return "; those that come again are there twice"
