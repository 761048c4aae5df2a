"""Go back to a savepoint: find it, refuse what would lose rows, and say beforehand what happens to input and output."""

from __future__ import annotations

from collections.abc import Collection, Iterator
from contextlib import suppress
from dataclasses import dataclass
from typing import NamedTuple

from streamweave_lab.connector_base.destination_sink import DestinationSink
from streamweave_lab.errors import StateError
from streamweave_lab.graph.graph import Graph
from streamweave_lab.graph.node import Node, Sink
from streamweave_lab.graph.source import Source
from streamweave_lab.operators.sinks import Collect, Count, Latest
from streamweave_lab.state.savepoint_returns import given_up_by, returns_of
from streamweave_lab.state.savepoints import RESTORED, has_savepoint
from streamweave_lab.state.store import Checkpoint, Store


class Effect(NamedTuple):
    """What going back means for a source or sink."""

    node: str
    event: str
    sentence: str
    is_harmless: bool = False


@dataclass(frozen=True)
class WayBack:
    """A run's return to a savepoint."""

    name: str
    savepoint: Checkpoint
    effects: tuple[Effect, ...]
    is_noted: bool = False
    """Whether the store knows of the return already, because `checkpoints restore` has begun it."""
    times_before: int = 0

    def events(self) -> Iterator[tuple[str, str, str, str | None]]:
        """Yield the name, message, level and node of each event that must come before anything is changed."""
        again = " again" if self.times_before else ""
        said = f"going back{again} to savepoint {self.name!r}: all work since then is given up"
        yield "run.going_back", said, "warning", None
        for each in self.effects:
            yield each.event, each.sentence, "info" if each.is_harmless else "warning", each.node


def way_back(
    store: Store,
    graph: Graph,
    name: str,
    savepoint: Checkpoint,
    *,
    allow_changed: bool,
    had: Collection[str] | None = None,
) -> WayBack:
    """Return what it means to resume from a savepoint. This changes nothing.

    If shards are involved, `had` names the nodes of the savepoint. Raises: StateError.
    """
    on_workers = had is not None
    returns, newer = returns_of(store, graph.name), None
    with suppress(StateError):  # a savepoint is also the remedy for damaged checkpoints
        newer = None if on_workers else store.latest(graph.name)
    is_restored = savepoint.reason == RESTORED
    if not allow_changed and not is_restored:
        check_not_given_up(store, graph, savepoint, f"savepoint {name!r}")
    gone = [node for node in (newer.nodes if newer else ()) if node not in graph.nodes]
    had = savepoint.nodes if had is None else had
    effects = (*effects_on(graph, had, on_workers=on_workers), *map(_of_gone, gone))
    return WayBack(name, savepoint, effects, is_restored, sum(each.name == name for each in returns) - is_restored)


def restored_name(store: Store, checkpoint: Checkpoint) -> str | None:
    """Return the savepoint of which `checkpoints restore` has made a checkpoint; None for any other checkpoint."""
    if checkpoint.reason != RESTORED:
        return None
    returns = reversed(returns_of(store, checkpoint.graph))
    return next((each.name for each in returns if each.to == checkpoint.taken_at), "?")


def check_not_given_up(store: Store, graph: Graph, state: Checkpoint, what: str) -> None:
    """Raise StateError if a state counts on rows that a return to an earlier savepoint may have removed."""
    sinks = [node.name for node in graph if isinstance(node, DestinationSink) and node._removes_rows()]
    if sinks and (undone := given_up_by(returns_of(store, graph.name), state)):
        remedy = f"resume={undone.name!r}" if has_savepoint(store, graph.name, undone.name) else "a later state"
        raise StateError(
            f"{what} of {graph.name!r} belongs to work that was given up by going back to savepoint {undone.name!r}, "
            f"so rows of {', '.join(sinks)} would be missing or there twice; use {remedy}, or pass allow_changed=True "
            f"to accept that"
        )


def effects_on(graph: Graph, had: Collection[str], *, on_workers: bool = False) -> Iterator[Effect]:
    """Yield an effect for each source and sink, if a savepoint `had` the nodes with these names."""
    sources = [node for node in graph if isinstance(node, Source)]
    for source in sources:
        yield _of_source(source, is_new=source.name not in had)
    for sink in graph:
        if isinstance(sink, Sink) and sink.name not in had:
            yield Effect(sink.name, "sink.going_back", f"{sink.name} is not in the savepoint, and begins anew")
        elif isinstance(sink, Sink):
            said, is_harmless = _of_sink(sink, stuck_before(graph, sink, had), on_workers=on_workers)
            yield Effect(sink.name, "sink.going_back", f"{sink.name} {said}", is_harmless)


def stuck_before(graph: Graph, sink: Node, had: Collection[str]) -> list[str]:
    """Return the sources before a sink whose items since a savepoint do not come again."""
    sources = [node for name in _upstream(graph, sink) if isinstance(node := graph[name], Source)]
    return sorted(source.name for source in sources if source.name not in had or not source._goes_far_back())


def _of_source(source: Source[object], *, is_new: bool) -> Effect:
    is_harmless = not is_new and source._goes_far_back()
    if is_new:
        said = "is not in the savepoint, and begins anew"
    elif is_harmless:
        said = "goes back, and reads its items since the savepoint again; they must still be there"
    else:
        said = "cannot go back: its items since the savepoint do not come again, and the state forgets them"
    return Effect(source.name, "source.going_back", f"{source.name} {said}", is_harmless)


def _of_sink(sink: Node, stuck: list[str], *, on_workers: bool) -> tuple[str, bool]:
    since = "the rows that it has written since the savepoint"
    if isinstance(sink, Collect | Latest | Count):
        return "holds what it held at the savepoint", True
    if not isinstance(sink, DestinationSink):
        return "cannot take back what it has done since the savepoint, and gets those items again", False
    if key := sink._replaces_by():
        return f"keeps {since}, and replaces each when its key ({', '.join(key)}) comes again; the others stay", False
    if sink._can_undo and not on_workers and not stuck:
        return f"removes {since}, and writes them again; copies that others have taken stay", False
    if not sink._can_undo and not sink._can_write_anew():
        return f"keeps {since}, and skips as many of the next ones, whatever they are", False
    why = f", because {', '.join(stuck)} cannot go back" if stuck and sink._can_undo and not on_workers else ""
    return f"keeps {since}{why}; those that come again are there twice", False


def _of_gone(node: str) -> Effect:
    said = f"{node} exists only in the newer version; if it is a sink, what it has written stays"
    return Effect(node, "sink.going_back", said)


def _upstream(graph: Graph, sink: Node) -> set[str]:
    before = {sink.name}
    for node in reversed(graph.nodes):
        if node in before:
            before.update(edge.source.node.name for edge in graph.edges if edge.target.node.name == node)
    return before
