"""Say beforehand what it means for sources and sinks when a run goes back to a savepoint.

A savepoint is a named state that is never pruned. To resume from it gives up all work since: sources read their items
again if they can, and sinks remove, replace or keep the rows that they have written meanwhile. A start reports one
sentence for each source and sink before it changes anything, and a rehearsal shows the same sentences.

The store notes each such return. So this module can also refuse a state from the work that a return has given up,
whose rows the sinks may have removed. Nothing here changes the store.

A source `_goes_far_back` if it may be able to send even old items again; `answers` say why one cannot after all. A
`DestinationSink` (one that writes to a file, table or server) `_can_undo` if it keeps a journal of its writes,
`replaces_by` the columns of its key if it has one, and `_removes_rows` at a resume if it can undo and has no key.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator
from contextlib import suppress
from dataclasses import dataclass
from typing import NamedTuple

from streamweave_lab.connector_base.destination_sink import DestinationSink, destination_sinks
from streamweave_lab.engine.resuming.trials.asking import NOT_ASKED, Answers, with_answer
from streamweave_lab.errors import StateError
from streamweave_lab.graph.changes.edges import changes_into
from streamweave_lab.graph.facts import facts_of
from streamweave_lab.graph.graph import Graph
from streamweave_lab.graph.node import Node, Sink
from streamweave_lab.graph.source import Source
from streamweave_lab.graph.walks import sources_before
from streamweave_lab.state.savepoint_returns import given_up_by, returns_of
from streamweave_lab.state.savepoints import KEPT_PREFIX, RESTORED, has_savepoint
from streamweave_lab.state.store import Checkpoint, Store


class ResumeEffect(NamedTuple):
    """What a resume means for one node, as an event for the run's log. It is a warning unless it is harmless."""

    node: str
    event: str
    sentence: str
    is_harmless: bool = False


@dataclass(frozen=True)
class WayBack:
    """A run's planned return to the savepoint `name`."""

    name: str
    savepoint: Checkpoint
    effects: tuple[ResumeEffect, ...]
    is_noted: bool = False
    """Whether the store has noted this return already, because the command `checkpoints restore` has begun it."""
    earlier_returns: int = 0
    """How often runs have gone back to this savepoint before."""

    def events(self) -> Iterator[tuple[str, str, str, str | None]]:
        """Yield the name, message, level and node of each event that must come before anything is changed."""
        again = " again" if self.earlier_returns else ""
        place = "the checkpoint before an edit" if self.name.startswith(KEPT_PREFIX) else f"savepoint {self.name!r}"
        message = f"going back{again} to {place}: all work since then is given up"
        yield "run.going_back", message, "warning", None
        for effect in self.effects:
            level = "info" if effect.is_harmless else "warning"
            yield effect.event, effect.sentence, level, effect.node


def plan_way_back(
    store: Store,
    graph: Graph,
    name: str,
    savepoint: Checkpoint,
    *,
    allow_changed: bool,
    moved_nodes: Collection[str] | None = None,
    answers: Answers = NOT_ASKED,
) -> WayBack:
    """Return what it means to resume from the savepoint `name`. Raises: StateError.

    `moved_nodes` is None unless the run is on workers, or the savepoint was made there. It then names the nodes that
    have a state in the savepoint. `allow_changed` accepts a savepoint from work that was given up.
    """
    on_workers = moved_nodes is not None
    returns = sum(1 for each in returns_of(store, graph.name) if each.name == name)
    newest = None
    if not on_workers:
        with suppress(StateError):  # a savepoint is also the remedy for damaged checkpoints
            newest = store.latest(graph.name)
    is_restored = savepoint.reason == RESTORED  # it is the copy that the command `checkpoints restore` has made
    if not allow_changed and not is_restored:
        check_not_given_up(store, graph, savepoint, f"savepoint {name!r}")

    saved_nodes = savepoint.nodes if moved_nodes is None else moved_nodes
    effects = list(effects_on_sources_and_sinks(graph, saved_nodes, "the savepoint", answers, on_workers=on_workers))
    if newest is not None:
        effects += [_effect_on_removed_node(node) for node in newest.nodes if node not in graph.nodes]
    earlier_returns = returns - 1 if is_restored else returns  # the command has noted this very return
    return WayBack(name, savepoint, tuple(effects), is_restored, earlier_returns)


def restored_savepoint_name(store: Store, checkpoint: Checkpoint) -> str | None:
    """Return the name of the savepoint that `checkpoints restore` has copied to this checkpoint.

    Return "?" if the store has not noted that name, and None for a checkpoint that is no such copy.
    """
    if checkpoint.reason != RESTORED:
        return None
    for noted in reversed(returns_of(store, checkpoint.graph)):
        if noted.to == checkpoint.taken_at:  # a return is noted with the time of its savepoint, which a copy keeps
            return noted.name
    return "?"


def check_not_given_up(store: Store, graph: Graph, state: Checkpoint, label: str) -> None:
    """Raise StateError if a state counts on rows that a return to an earlier savepoint may have removed."""
    sinks = [node.name for node in destination_sinks(graph) if node._removes_rows()]
    if not sinks:
        return
    undone = given_up_by(returns_of(store, graph.name), state)
    if undone is None:
        return
    remedy = f"resume={undone.name!r}" if has_savepoint(store, graph.name, undone.name) else "a later state"
    raise StateError(
        f"{label} of {graph.name!r} belongs to work that was given up by going back to savepoint {undone.name!r}, "
        f"so rows of {', '.join(sinks)} would be missing or there twice; use {remedy}, or pass allow_changed=True "
        f"to accept that"
    )


def sources_without_replay(
    graph: Graph, sink: Node, saved_nodes: Collection[str], answers: Answers = NOT_ASKED
) -> list[str]:
    """Return the sources before a sink that will not send their items since an older state again, and why."""
    sources = sources_before(graph, sink.name)
    stuck = [each.name for each in sources if each.name not in saved_nodes or not _sends_again(each, answers)]
    return [with_answer(name, answers) for name in sorted(stuck)]


def _sends_again(source: Source[object], answers: Answers) -> bool:
    return source._goes_far_back() and not answers.get(source.name)


def effects_on_sources_and_sinks(
    graph: Graph, saved_nodes: Collection[str], state: str, answers: Answers = NOT_ASKED, *, on_workers: bool = False
) -> Iterator[ResumeEffect]:
    """Yield what it means for each source and sink to go back to an older state, which the sentences call `state`."""
    for source in graph:
        if isinstance(source, Source):
            yield _effect_on_source(source, state, answers, is_new=source.name not in saved_nodes)
    for sink in graph:
        if not isinstance(sink, Sink):
            continue
        if sink.name not in saved_nodes:
            yield ResumeEffect(sink.name, "sink.going_back", f"{sink.name} is not in {state}, and begins anew")
        elif facts_of(sink).keeps:
            yield ResumeEffect(
                sink.name, "sink.going_back", f"{sink.name} holds what it held at {state}", is_harmless=True
            )
        else:
            stuck_sources = sources_without_replay(graph, sink, saved_nodes, answers)
            fate = _fate_of_output(sink, stuck_sources, state, on_workers=on_workers)
            yield ResumeEffect(sink.name, "sink.going_back", f"{sink.name} {fate}")


def _effect_on_source(source: Source[object], state: str, answers: Answers, *, is_new: bool) -> ResumeEffect:
    is_harmless = not is_new and _sends_again(source, answers)
    if is_new:
        fate = f"is not in {state}, and begins anew"
    elif is_harmless:
        fate = f"goes back, and reads its items since {state} again; they must still be there"
    elif why := answers.get(source.name):
        fate = f"cannot send all its items since {state} again, because {why}"
    else:
        fate = f"cannot go back: its items since {state} do not come again, and the state forgets them"
    return ResumeEffect(source.name, "source.going_back", f"{source.name} {fate}", is_harmless)


def _fate_of_output(sink: Node, stuck_sources: list[str], state: str, *, on_workers: bool) -> str:
    """Say what a sink does with its output since `state`. `stuck_sources` cannot send their items again."""
    rows = f"the rows that it has written since {state}"
    if not isinstance(sink, DestinationSink):
        return f"cannot take back what it has done since {state}, and gets those items again"
    if facts_of(sink).replaces_by or changes_into(sink):
        return fate_of_keyed_rows(sink, rows, takes_times_back=not stuck_sources)
    could_remove = sink._can_undo and not on_workers  # for workers, the caller decides that and replaces this sentence
    if could_remove and not stuck_sources:
        return f"removes {rows}, and writes them again; copies that others have taken stay"
    if not sink._can_undo and not sink._can_write_anew():  # it places rows by their number, and cannot count anew
        return f"keeps {rows}, and skips as many of the next ones, whatever they are"
    why = f", because {', '.join(stuck_sources)} cannot go back" if could_remove else ""
    return f"keeps {rows}{why}; those that come again are there twice"


def fate_of_keyed_rows(sink: DestinationSink, rows: str, *, takes_times_back: bool) -> str:
    """Say what becomes of the later `rows` of a table with a key. One that `_removes_rows` goes by event time."""
    when = f"when its key ({', '.join(facts_of(sink).replaces_by) or 'that of its source'}) comes again"
    if sink._removes_rows():
        when += ", whatever its event time" if takes_times_back else " with an event time that is not earlier"
    return f"keeps {rows}, and replaces each {when}; the others stay, even if they are wrong"


def _effect_on_removed_node(node: str) -> ResumeEffect:
    sentence = f"{node} exists only in the newer version; if it is a sink, what it has written stays"
    return ResumeEffect(node, "sink.going_back", sentence)
