"""Run a graph for a trace: on copies of its nodes, in virtual time, one item at a time, and without its sinks."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from math import inf
from typing import Any, cast

from streamweave_lab.clock import VirtualClock
from streamweave_lab.config.model import Config
from streamweave_lab.config.secrets import Secrets
from streamweave_lab.connector_base.splits.source import SplitSource
from streamweave_lab.engine.core.channel import Channel
from streamweave_lab.engine.core.columns.plan import ColumnPlan
from streamweave_lab.engine.core.interfaces import Fact, Reported, RunFailed
from streamweave_lab.engine.core.opening import open_nodes, runner_class
from streamweave_lab.engine.core.runners.node import NodeRunner
from streamweave_lab.engine.core.snapshots.own_state import note_first_values, throwaway_copy
from streamweave_lab.engine.core.turns import Core
from streamweave_lab.engine.events.item_texts import ItemTexts
from streamweave_lab.engine.resuming.shadow import sink_stand_in
from streamweave_lab.engine.starting.calling_thread import interruptible
from streamweave_lab.engine.starting.virtual_time import VirtualHost
from streamweave_lab.engine.tracing.lineage import unused_text
from streamweave_lab.engine.tracing.runners import RECORDED, EveryMark, Recorded, RecordedSource
from streamweave_lab.engine.tracing.steps import Move, Recording, TraceFull
from streamweave_lab.errors import ConfigError, GraphError, RunFailedError, user_failure
from streamweave_lab.graph.batch import Watermark
from streamweave_lab.graph.fields.picking import names_of
from streamweave_lab.graph.fields.times import named_time_of
from streamweave_lab.graph.graph import Graph
from streamweave_lab.graph.items.gc_pacing import collecting_less_often
from streamweave_lab.graph.node import Node, Sink
from streamweave_lab.graph.port import Edge, Out
from streamweave_lab.graph.source import AsyncSource, Source, ahead_of, written_options
from streamweave_lab.operators.replay.replay import Replay
from streamweave_lab.showing import how_many, printable_line, show

MOST_ITEMS = 10_000
_MOST_JUMPS = 100_000
"""A graph whose timers go off so often without a new step, and not for a source that waits, is taken to be stuck."""
_TOLD_BY_ENDS = ("node.late_dropped", "node.items_dropped")


class _RowsOnly(ColumnPlan):
    def channel_class(self, edge: Edge) -> type[Channel]:
        return EveryMark


class TracedCore(Core):
    """The scheduler of a trace. Its runners record, and it uses neither columns nor fused chains."""

    def __init__(self, graph: Graph, nodes: Sequence[Node], config: Config | None, most_items: int) -> None:
        secrets = Secrets()
        secrets.learn(config, graph)
        self.recording = Recording(graph.name, ItemTexts(graph.redact, secrets))
        self.causes: dict[Watermark, Move | None] = {}
        self._most_items = most_items
        clock = VirtualClock()
        self.timers = VirtualHost(clock)
        super().__init__(graph, nodes, clock, self.timers, 1, config)
        self.recorded = cast("list[Recorded]", self.runners)

    @property
    def is_full(self) -> bool:
        """Whether enough items have arrived."""
        return len(self.recording.items) >= self._most_items

    def _create_runner(self, index: int, node: Node) -> NodeRunner:
        return RECORDED[runner_class(self, node)](self, index, node)

    def _plan_columns(self, nodes: Sequence[Node]) -> ColumnPlan:
        return _RowsOnly((), ())

    def _finish_wiring(self) -> None:
        for runner in self.runners:
            runner.wired()

    def _next_source(self, runnable: int) -> NodeRunner:
        """Let the source go on that is furthest back in event time, so that a trace of several covers one stretch."""
        ready = [runner for runner in self.sources if runner.bit & runnable]
        if any(runner.source.time is None for runner in ready):
            return super()._next_source(runnable)
        return min(ready, key=lambda runner: runner.newest)

    def _handle_error(self, error: BaseException) -> None:
        if isinstance(error, TraceFull | KeyboardInterrupt):
            raise error
        super()._handle_error(error)


def record(graph: Graph, config: Config | None, items: int, inputs: Mapping[str, Any]) -> Recording:
    """Run the first `items` items, and return what happened. The arguments and errors are those of `Graph.trace`."""
    _check(graph, items, inputs)
    core = TracedCore(graph, [_copy(node, inputs) for node in graph], config, items)
    recording = core.recording
    recording.sinks = [runner.node.name for runner in core.runners if runner.index in core.sinks]
    try:
        with interruptible(), collecting_less_often():
            _open(core, config)
            facts = _run(core)
        _conclude(core, facts)
    except TraceFull as full:
        count = len(recording.items)
        raise ValueError(
            f"the trace of graph {graph.name!r} is too large: after {how_many(count, 'item')}, {full}; "
            f"give a smaller items=, or other items with inputs="
        ) from None
    finally:
        core.halt()  # closes the nodes
    return recording


def _check(graph: Graph, items: int, inputs: Mapping[str, Any]) -> None:
    """Raise an error that has the way out, if this cannot be traced."""
    sources = [node.name for node in graph if isinstance(node, Source)]
    if type(items) is not int or not 1 <= items <= MOST_ITEMS:
        given = f"{items:,}" if type(items) is int else f"a {type(items).__name__}"  # items must not be shown
        raise ValueError(
            f"graph {graph.name!r}: items= must be a whole number from 1 to {MOST_ITEMS:,}, not {given}; "
            f"to trace other items than the first, give them as in inputs={{{sources[0]!r}: [...]}}"
        )
    if not isinstance(inputs, Mapping) or any(name not in sources for name in inputs):
        given = show(list(inputs), 80) if isinstance(inputs, Mapping) else f"a {type(inputs).__name__}"
        raise ValueError(
            f"graph {graph.name!r}: inputs= needs items by the names of sources ({', '.join(sources)}), as in "
            f"inputs={{{sources[0]!r}: [...]}}, not {given}"
        )
    for name, each in inputs.items():
        if isinstance(each, str | bytes | Mapping) or not (isinstance(each, Iterable) or hasattr(each, "num_rows")):
            raise ValueError(
                f"graph {graph.name!r}: inputs= needs a list or a table of items for {name!r}, not a "
                f"{type(each).__name__}"
            )
    problems = [problem for node in graph if node.name not in inputs and (problem := _why_not(node))]
    if problems:
        raise GraphError(f"graph {graph.name!r} cannot be traced:\n" + "\n".join(f"- {each}" for each in problems))


def _why_not(node: Node) -> str:
    """Return why a node cannot be traced, and the way out; "" if it can."""
    if isinstance(node, Source):
        way_out = f"give some items for it: inputs={{{node.name!r}: [...]}}"
        # Reading a broker or a server would take items from a run, or throw it out.
        if isinstance(node, AsyncSource | SplitSource) or not node._goes_back() or _has_empty_seek(node):
            return f"{node!r} is live or can be read only once; {way_out}"
        if not getattr(getattr(node, "_files", None), "is_local", True):  # its thread would race with virtual time
            return f"{node!r} reads a URL; read a local copy, or {way_out}"
    elif node.awaits and not _is_sink(node):
        return (
            f"{node!r} is async, so it may change something outside; for the trace, draw a plain function in its "
            f"place, as in sw.Map({node.name!r}, lambda item: item)"
        )
    return ""


def _has_empty_seek(source: Source[Any]) -> bool:
    """Return whether the user's `seek` does nothing, which is how a source of theirs says that it is live."""
    code = getattr(type(source).seek, "__code__", None)
    return code is not None and not code.co_names


def _is_sink(node: Node) -> bool:
    return isinstance(node, Sink) or set(node.outputs) <= {"error"}


def _copy(node: Node, inputs: Mapping[str, Any]) -> Node:
    """Return the node that runs in the place of a drawn one."""
    if isinstance(node, Source) and node.name in inputs:
        return _replay_for(node, inputs[node.name])
    if _is_sink(node):
        return sink_stand_in(node)
    note_first_values(node)  # so that the copy gets its own of what `__init__` has made
    return throwaway_copy(node)


def _replay_for(source: Source[Any], items: Any) -> Node:
    """Return a source of `items` with the ports, the event times and the pace of `source`."""
    pace = source._pace_argument if isinstance(source, Replay) else {}
    named = named_time_of(source.time)
    is_by_index = named is not None and names_of(named.expression) == ("index",)
    replay: Replay[Any] = Replay(source.name, items, time="index" if is_by_index else None)  # pandas' index
    timing = {name: getattr(source, name) for name in ("time", "lag", "idle_after", "_advances_after")}
    vars(replay).update(timing | written_options(source), ahead=ahead_of(source))
    replay._set_pace(pace.get("speed"), pace.get("every"))
    replay.outputs = {port: Out(replay, port) for port in source.outputs}
    return replay


def _open(core: TracedCore, config: Config | None) -> None:
    try:
        open_nodes(core, config)
    except ConfigError:
        raise
    except user_failure() as error:
        shown = core.recording.texts.error(error)
        raise RunFailedError(core.graph.name, core.opening or "", None, error, error_shown=shown) from error
    for runner in core.recorded:
        runner.watch()
    core.open_sources()


def _run(core: TracedCore) -> list[Fact]:
    """Give turns until all nodes have ended, one has failed, or nothing moves any more."""
    facts: list[Fact] = []
    steps, jumps = 0, 0
    while True:
        facts += core.take_turns(core.clock.now(), inf)
        if core.halted or all(runner.ended for runner in core.runners):
            return facts
        has_hope = len(core.recording.steps) > steps or any(source.wait_until for source in core.sources)
        jumps = 0 if has_hope else jumps + 1
        steps = len(core.recording.steps)
        if not core.runnable and (jumps > _MOST_JUMPS or not core.timers.jump()):
            waiting = ", ".join(channel.name for channel in core.channels if channel.queued)
            remedy = "give that more capacity, as (a >> b).capacity(n) does"
            core.recording.failure = f"its nodes wait for each other, with items on {waiting}; {remedy}"
            return facts


def _conclude(core: TracedCore, facts: list[Fact]) -> None:
    """Give every step an end at each node that has made nothing of it, and note what a reader must know."""
    recording, texts = core.recording, core.recording.texts
    for fact in facts:
        if isinstance(fact, RunFailed):
            recording.failure = printable_line(f"{fact.node} failed with {texts.error(fact.error)}")
        elif isinstance(fact, Reported) and fact.level != "info" and fact.event not in _TOLD_BY_ENDS:
            recording.notes.append(printable_line(texts.secrets.hide(fact.message)))
    _end_unused_steps(core)
    for missed in recording.missed.values():
        missed.sort(key=lambda entry: entry[1:])
    cut = [runner for runner in core.recorded if isinstance(runner, RecordedSource) and runner.cut_reason]
    recording.is_cut = bool(cut)
    for runner in cut:
        reason = "has more items" if runner.cut_reason == "full" else "may get more items"
        recording.notes.append(f"{runner.node.name} {reason}, so the last results may be incomplete.")
    for source in core.sources:
        if not source._is_needed:
            recording.notes.append(f"{source.node.name} was stopped, because no node needs more of its items.")
    if len(core.sources) > 1:
        recording.notes.append("In a run, the sources may take turns in another order.")
    recording.notes[:] = dict.fromkeys(recording.notes)


def _end_unused_steps(core: TracedCore) -> None:
    recording = core.recording
    is_used: dict[int, bool] = {}  # by index: whether a step is an item, or a memory of which one was made
    for step in reversed(recording.steps):
        is_used[step.index] = bool(step.port or step.ends) or any(is_used[child.index] for child in step.children)
    for runner in core.recorded:
        name = runner.node.name
        unused = unused_text(runner.node)
        unfinished = "unfinished", f"it was at {name} when the trace ended"
        has_held_items = not runner.ended and unused[0] == "unused"
        for channel in runner.ins:
            finished = channel.received - bool(runner.taken and channel is runner.reading)
            for position, step in enumerate(runner.sent_to(channel)):
                was_sent_on = any(child.node == name and is_used[child.index] for child in step.children)
                if not was_sent_on and not any(end.node == name for end in step.ends):
                    recording.end(step, name, *(unfinished if position >= finished or has_held_items else unused))
