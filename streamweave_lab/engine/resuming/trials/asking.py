"""Ask the sources whether they can send their items since a saved state again, before a sink removes any row.

A source that never can, such as a Queue, says so by `_goes_back` and `_goes_far_back`. All others are asked by
`why_not_again`, and look at their files or server. An *answer* is a clause that says what is missing, or "".

- A rollback, and a move to or from workers, ask while they are planned, by `ask_sources`. So a rollback can be refused
  before anything is changed, and a rehearsal knows the same.
- Any other resume asks its open sources at its start, where it can wait for a server. It keeps the later rows.

The *later* state is the newest that is known. It shows what was read after the state to which the run goes back.
"""

from __future__ import annotations

import asyncio
from collections.abc import Collection, Mapping, Sequence
from concurrent.futures import wait
from contextlib import suppress
from dataclasses import replace
from functools import partial
from types import MappingProxyType
from typing import Any, cast

from streamweave_lab.config.model import Config
from streamweave_lab.connector_base.destination_sink import destination_sinks
from streamweave_lab.connector_base.splits.source import SplitSource
from streamweave_lab.engine.core.interfaces import NodeSnapshot
from streamweave_lab.engine.core.snapshots.capture import migrated
from streamweave_lab.engine.resuming.stored_state import WholeState, decoded_snapshot
from streamweave_lab.engine.resuming.trials.restore_trial import opened_copy
from streamweave_lab.errors import StateError, user_failure
from streamweave_lab.graph.facts import declared_facts
from streamweave_lab.graph.graph import Graph
from streamweave_lab.graph.node import configure_node
from streamweave_lab.graph.placement import Placement, placed
from streamweave_lab.graph.source import Since, Source
from streamweave_lab.graph.walks import sources_before
from streamweave_lab.helpers.clock import SYSTEM_CLOCK
from streamweave_lab.helpers.threads import in_thread
from streamweave_lab.operators.deep_copies.copies import copy_state
from streamweave_lab.state.outages import may_pass
from streamweave_lab.state.savepoints import RESTORED, read_note, write_note
from streamweave_lab.state.store import Store

FORGOTTEN = "forgotten"
"""The mark of a source's answer in the first checkpoint of a run that keeps rows for it.

That checkpoint does not count those rows yet. Without the mark, a resume from it would remove them after all. It is
also the topic of a note in the store, {source: [answer, wall time]}, which protects the rows from later rollbacks.
"""
SERVER_SECONDS = 15.0
"""How long to wait for the server of a source, where the run cannot show that it waits."""

Answers = Mapping[str, str]
"""By the name of each source that was asked."""
NOT_ASKED: Answers = MappingProxyType({})


def why_not_again(source: Source[Any], saved: Sequence[NodeSnapshot], later: Sequence[NodeSnapshot] | None) -> str:
    """Return the answer of a source about its snapshots on all shards. This blocks, and lets its errors through.

    `later` is None if nothing was committed after `saved`, and empty if something was that is not known.
    """
    for snapshot in saved:
        if FORGOTTEN in snapshot.marks:
            return str(snapshot.marks[FORGOTTEN])
    position, later_position = (sum(each.position or 0 for each in snapshots) for snapshots in (saved, later or saved))
    was_committed = later is not None and (not later or later_position != position)
    since = Since(_states(source, saved), _states(source, later or ()), position, later_position, was_committed)
    return source._why_not_again(since)


def _states(source: Source[Any], snapshots: Sequence[NodeSnapshot]) -> list[Any]:
    """Return the states that a source can read. Newer code may have saved others."""
    states = []
    for snapshot in snapshots:
        if snapshot.state is not None:
            is_current = snapshot.version == source.state_version  # `migrate` may change the state that it gets
            with suppress(StateError):
                states.append(snapshot.state if is_current else migrated(source, _copied(snapshot)))
    return states


def _copied(snapshot: NodeSnapshot) -> NodeSnapshot:
    return replace(snapshot, state=copy_state(snapshot.state))


def ask_sources(
    store: Store | None,
    graph: Graph,
    state: WholeState,
    later: WholeState | None,
    config: Config | None,
    *,
    is_rollback: bool,
    on_workers: bool = False,
) -> Answers:
    """Ask copies of the sources before the sinks that would remove their rows since `state`. This blocks.

    `later` is None if it is not known. A source that cannot be asked has shown nothing, and that is its answer.
    """
    noted = {} if store is None else read_note(store, graph.name, FORGOTTEN)
    answers = {}
    for name in dict.fromkeys(name for names in _cut_by(graph, state.head.nodes).values() for name in names):
        earlier_answer, given_at = noted.get(name, ("", 0.0))
        if given_at > state.head.taken_at:  # no state counts the items of the rows that were kept then
            answers[name] = earlier_answer
            continue
        source = cast("Source[Any]", graph[name])
        saved, of_later = _snapshots_of(source, state), _snapshots_of(source, later)
        if on_workers:  # relative paths begin elsewhere there
            source = cast("Source[Any]", placed(source, Placement(0, frozenset({0}), epoch=0)))
        answers[name] = _answer_of(graph, source, saved, of_later if is_rollback else None, config)
    return answers


def _answer_of(
    graph: Graph,
    source: Source[Any],
    saved: list[NodeSnapshot],
    later: list[NodeSnapshot] | None,
    config: Config | None,
) -> str:
    try:
        return _ask_copy(source, saved, later, config)
    except user_failure() as error:
        problem = "it cannot be reached" if may_pass(error) else "it fails when it is asked"
        return f"{problem}: {graph.error_shown(error)}"


def failing_at_gaps(graph: Graph) -> list[Source[Any]]:
    """Return the sources that cannot go on from a state whose items do not come again."""
    return [node for node in graph if isinstance(node, Source) and declared_facts(node).remedy_for_gap]


def check_no_gaps(graph: Graph, state: WholeState, config: Config | None) -> None:
    """Raise StateError if a source would fail after a rollback to `state`, which gives up the newer state for good."""
    for source in failing_at_gaps(graph):
        saved = _snapshots_of(source, state)
        if saved and (why := _answer_of(graph, source, saved, None, config)):
            raise StateError(
                f"{graph.name}: {source.name} cannot go back to {state.label}, because {why}; nothing was changed: "
                f"resume the newest checkpoint, or {declared_facts(source).remedy_for_gap}"
            )


def note_forgotten(store: Store, graph: str, answers: Answers) -> None:
    """Remember that a run keeps rows whose items cannot come again. Raises: StateError."""
    if new := {name: [why, SYSTEM_CLOCK.wall()] for name, why in _noes(answers)}:
        write_note(store, graph, FORGOTTEN, {**read_note(store, graph, FORGOTTEN), **new})


def _cut_by(graph: Graph, saved_nodes: Collection[str]) -> dict[str, list[str]]:
    """Return the sinks that remove their later rows if the sources before them agree, each with those sources."""
    sources_by_sink = {}
    for sink in destination_sinks(graph):
        sources = sources_before(graph, sink.name)
        may_come_again = all(each.name in saved_nodes and each._goes_far_back() for each in sources)
        if sink.name in saved_nodes and sink._removes_rows() and may_come_again:
            sources_by_sink[sink.name] = [each.name for each in sources]
    return sources_by_sink


def _snapshots_of(source: Source[Any], state: WholeState | None) -> list[NodeSnapshot]:
    """Return the snapshots of a source on all shards; none unless all can be read."""
    with suppress(StateError, KeyError):  # damaged, or never committed
        if state is not None:
            shards = state.head.layout[source.name]
            return [decoded_snapshot(state.parts[shard], source.name, source) for shard in shards]
    return []


def _ask_copy(
    source: Source[Any], saved: list[NodeSnapshot], later: list[NodeSnapshot] | None, config: Config | None
) -> str:
    if not isinstance(source, SplitSource):  # only that kind must be open to answer
        return why_not_again(source, saved, later)

    async def ask() -> str:  # a coroutine, because `opened` may expect an event loop
        with opened_copy(source, SYSTEM_CLOCK.wall()) as trial:
            configure_node(trial, config)
            return why_not_again(cast("Source[Any]", trial), saved, later)

    answer = in_thread(partial(asyncio.run, ask()), f"question to {source.name}")
    if not wait([answer], SERVER_SECONDS).done:
        raise TimeoutError(f"no answer within {SERVER_SECONDS:g} s")
    return answer.result()


def check_rollback(graph: Graph, state: WholeState, answers: Answers) -> None:
    """Raise StateError if a rollback to `state` would remove rows that cannot come again."""
    cut_by = _cut_by(graph, state.head.nodes)
    sinks = [sink for sink, sources in cut_by.items() if any(map(answers.get, sources))]
    if sinks:
        missing = "; ".join(f"{name} cannot send its items since then again ({why})" for name, why in _noes(answers))
        raise StateError(
            f"{graph.name}: going back to {state.label} would remove rows of {', '.join(sinks)} for good, because "
            f"{missing}; nothing was changed: bring that input back, or start without resume= to write all anew from "
            f"today's input, or pass allow_changed=True to go back and keep the rows, so that those which come again "
            f"are there twice"
        )


def _noes(answers: Answers) -> list[tuple[str, str]]:
    return [(name, why) for name, why in answers.items() if why]


def with_answer(source: str, answers: Answers) -> str:
    """Return the name of a source for a sentence, with what it lacks."""
    return f"{source} ({answers[source]})" if answers.get(source) else source


def ask_rollback_in_place(
    store: Store, graph: Graph, state: WholeState, config: Config | None, *, allow_changed: bool
) -> Answers:
    """Ask about a chosen state of one loop, unless it is simply the newest checkpoint. Raises: StateError."""
    # Damage is no choice, and refuses nothing.
    if state.passed_over or not (_cut_by(graph, state.head.nodes) or failing_at_gaps(graph)):
        return {}
    later = _later_than(store, state)
    if later is state and state.savepoint is None:
        return {}
    check_no_gaps(graph, state, config)
    answers = ask_sources(store, graph, state, later, config, is_rollback=True)
    if not allow_changed:
        check_rollback(graph, state, answers)
    return answers


def _later_than(store: Store, state: WholeState) -> WholeState | None:
    """Return the newest state of one loop, which may be `state` itself; None if it cannot be read."""
    checkpoint = state.first
    with suppress(StateError):  # damage may be why the run goes back
        # The command `checkpoints restore` only copies an old state.
        written = [info for info in store.list(checkpoint.graph) if info.reason != RESTORED]
        newest = max(written, key=lambda info: info.id, default=None)
        if newest is not None and newest.taken_at > checkpoint.taken_at:
            return WholeState.of_one_loop(store.read(checkpoint.graph, newest.id))
        return state
    return None
