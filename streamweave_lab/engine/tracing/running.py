"""Run a graph for a trace: on copies of its nodes, in virtual time, one item at a time, and without its sinks."""

from __future__ import annotations

import asyncio
from collections.abc import Mapping, Sequence
from contextlib import ExitStack
from functools import cache, partial
from math import inf
from typing import Any, cast, get_args

from streamweave_lab.config.model import Config
from streamweave_lab.config.secrets import Secrets
from streamweave_lab.engine.core.channel import Channel
from streamweave_lab.engine.core.columns.plan import ColumnPlan
from streamweave_lab.engine.core.interfaces import Fact, Reported, RunFailed
from streamweave_lab.engine.core.opening import open_nodes, runner_class
from streamweave_lab.engine.core.runners.node import NodeRunner
from streamweave_lab.engine.core.snapshots.outer_state import watching_trial
from streamweave_lab.engine.core.turns import Core
from streamweave_lab.engine.core.watchers.attach import attach_watchers
from streamweave_lab.engine.events.item_texts import ItemTexts
from streamweave_lab.engine.readings.node_counts import read_count
from streamweave_lab.engine.starting.calling_thread import _real_loop, interruptible, running_loop_set_aside
from streamweave_lab.engine.starting.virtual_time import VirtualHost
from streamweave_lab.engine.tracing.calls import RecordedCall, say
from streamweave_lab.engine.tracing.copies import copy_of_node
from streamweave_lab.engine.tracing.forecast import forecast
from streamweave_lab.engine.tracing.lineage import unused_text
from streamweave_lab.engine.tracing.refusals import MOST_ITEMS, check_traceable
from streamweave_lab.engine.tracing.runners import RecordedRunner, RecordedSource, with_recording
from streamweave_lab.engine.tracing.steps import Move, TraceFull, TraceRecording, TraceStep
from streamweave_lab.errors import ConfigError, RunFailedError, user_failure
from streamweave_lab.graph.batch import Barrier, Batch, Watermark
from streamweave_lab.graph.facts import facts_of, has_own_code
from streamweave_lab.graph.fields.times import named_time_of
from streamweave_lab.graph.graph import Graph
from streamweave_lab.graph.items.gc_pacing import collecting_less_often
from streamweave_lab.graph.node import Node
from streamweave_lab.graph.port import Edge
from streamweave_lab.helpers.clock import SYSTEM_CLOCK, VirtualClock
from streamweave_lab.helpers.showing import how_many, printable_line
from streamweave_lab.helpers.tracebacks.masked_cause import masked_cause
from streamweave_lab.operators.sinks import Count

_MOST_JUMPS = 100_000
"""A graph whose timers go off so often without a new step, and not for a source that waits, is taken to be stuck."""
_USUAL_ITEMS = 1000
_CALLING_SECONDS = 10.0
"""Real calls cost time and money, so a trace of the usual number of items takes items only for so long."""
_TOLD_BY_ENDS = ("node.late_dropped", "node.items_dropped")


class _EveryMark(Channel):
    """An edge that does not merge the watermarks that wait on it, because each has its own cause."""

    __slots__ = ()

    def _push_mark(self, mark: Batch | Watermark | Barrier) -> None:
        self.queue.append(mark)


class _RowsOnly(ColumnPlan):
    def channel_class(self, edge: Edge) -> type[Channel]:
        return _EveryMark


class TracedCore(Core):
    """The scheduler of a trace. Its runners record, and it uses neither columns nor fused chains."""

    measures = False

    def __init__(self, graph: Graph, nodes: Sequence[Node], config: Config | None, most_items: int) -> None:
        secrets = Secrets()
        secrets.learn(config, graph)
        self.recording = TraceRecording(graph.name, ItemTexts(graph.redact, secrets))
        self.causes: dict[Watermark, Move | None] = {}
        self.most_items = most_items
        self.cleanup = ExitStack()
        self.loop_for_calls = asyncio.Runner(loop_factory=_real_loop)  # one for all, so that connections stay usable
        self.cleanup.callback(self.loop_for_calls.close)
        self._full_at = inf
        clock = VirtualClock()
        self.timers = VirtualHost(clock)
        super().__init__(graph, nodes, clock, self.timers, 1, config)
        self.recorded = cast("list[RecordedRunner]", self.runners)
        self.calling = [cast("RecordedCall", runner) for runner in self.runners if runner.facts.makes_calls]
        self.recording.sinks = [runner.node.name for runner in self.runners if runner.index in self.sinks]

    @property
    def is_full(self) -> bool:
        """Whether enough items have arrived."""
        return len(self.recording.items) >= self.most_items or SYSTEM_CLOCK.now() > self._full_at

    def announce_calls(self) -> None:
        """Say which real calls will be made, and begin to measure their time. The nodes are open."""
        length_of = cache(partial(_length_of, self))
        for runner in self.calling:
            runner.prepare_calls()
            say(self.graph.name, forecast(self, runner, length_of))
        if self.calling and self.most_items == _USUAL_ITEMS:
            say(self.graph.name, f"it stops taking items after {_CALLING_SECONDS:g} s, unless you change items=.")
            self._full_at = SYSTEM_CLOCK.now() + _CALLING_SECONDS

    def _create_runner(self, index: int, node: Node) -> NodeRunner:
        if facts_of(node).makes_calls:
            return RecordedCall(self, index, node)
        return with_recording(runner_class(self, node))(self, index, node)

    def _plan_columns(self, nodes: Sequence[Node]) -> ColumnPlan:
        return _RowsOnly((), ())

    def _finish_wiring(self) -> None:
        for runner in self.runners:
            runner.wired()
        attach_watchers(self)

    def _next_source(self, runnable: int) -> NodeRunner:
        """Choose the source with the earliest event time, so that all sources cover the same period."""
        ready = [runner for runner in self.sources if runner.bit & runnable]
        if any(runner.source.time is None for runner in ready):
            return super()._next_source(runnable)
        return min(ready, key=lambda runner: runner.newest)

    def _handle_error(self, error: BaseException) -> None:
        if isinstance(error, TraceFull | KeyboardInterrupt):
            raise error
        super()._handle_error(error)


def record(graph: Graph, config: Config | None, items: int, inputs: Mapping[str, Any]) -> TraceRecording:
    """Run the first `items` items, and return what happened. The arguments and errors are those of `Graph.trace`."""
    check_traceable(graph, items, inputs)
    nodes = [copy_of_node(node, inputs) for node in graph]
    core = TracedCore(graph, nodes, config, items)
    core.recording.has_given_inputs = bool(inputs)
    try:
        with interruptible(), collecting_less_often(), watching_trial(nodes) as outer_state:
            core.recording.notes += [printable_line(message) for _, message in outer_state.inherited()]
            _open(core, config)
            core.announce_calls()
            facts = _run(core)
        _end_unused_steps(core)
        _add_notes(core, facts)
    except TraceFull as full:
        count = len(core.recording.items)
        raise ValueError(
            f"the trace of graph {graph.name!r} is too large: after {how_many(count, 'item')}, {full}; "
            f"give a smaller items=, or other items with inputs="
        ) from None
    finally:
        core.halt()  # closes the nodes
        with running_loop_set_aside():
            core.cleanup.close()
    return core.recording


def _length_of(core: TracedCore, name: str) -> int | None:
    """Return how many items a source has for the trace; None if only the user's code could find that out."""
    runner = core.by_name[name]
    drawn: Any = core.graph[name]
    has_time_function = drawn.time is not None and named_time_of(drawn.time) is None
    item_types = getattr(drawn, "types", None), *get_args(getattr(drawn, "__orig_class__", None))
    makes_objects = any(isinstance(each, type) for each in item_types)
    if not runner.facts.inputs() or has_own_code(drawn) or has_time_function or makes_objects:
        return read_count(runner.node, "total")
    alone = record(Graph(core.graph.name, drawn >> Count(f"{name}_count")), None, core.most_items, {})
    return None if alone.failure else len(alone.items)


def _open(core: TracedCore, config: Config | None) -> None:
    try:
        open_nodes(core, config)
    except ConfigError:
        raise
    except user_failure() as error:
        shown = core.recording.texts.error(error)
        cause = masked_cause(error, core.recording.texts.secrets.hide)
        raise RunFailedError(core.graph.name, core.opening or "", None, error, error_shown=shown) from cause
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


def _add_notes(core: TracedCore, facts: list[Fact]) -> None:
    """Note the failure, and all else that a reader must know."""
    recording, texts = core.recording, core.recording.texts
    for call in core.calling:
        if call.calls.made:
            recording.notes.append(
                f"{call.node.name} has really called its function {how_many(call.calls.made, 'time')}."
            )
    for fact in facts:
        if isinstance(fact, RunFailed):
            recording.failure = printable_line(f"{fact.node} failed with {texts.error(fact.error)}")
        elif isinstance(fact, Reported) and fact.level != "info" and fact.event not in _TOLD_BY_ENDS:
            recording.notes.append(printable_line(texts.secrets.hide(fact.message)))
    for runner in core.recorded:
        if isinstance(runner, RecordedSource) and runner.cut_reason:
            recording.is_cut = True
            recording.notes.append(f"{runner.node.name} {runner.cut_reason}, so the last results may be incomplete.")
    if recording.is_cut and core.is_full and len(recording.items) < MOST_ITEMS:
        recording.notes.append(f"To see more, give items=, up to {MOST_ITEMS:,}.")
    for source in core.sources:
        if not source._is_needed:
            recording.notes.append(f"{source.node.name} was stopped, because no node needs more of its items.")
    if len(core.sources) > 1:
        recording.notes.append("In a run, the sources may take turns in another order.")
    recording.notes[:] = dict.fromkeys(recording.notes)


def _end_unused_steps(core: TracedCore) -> None:
    """Give every step an end at each node that has made nothing of it."""
    recording = core.recording
    settled: dict[str, set[TraceStep]] = {name: set() for name in core.by_name}  # by node: what it has sent on or ended
    for step in reversed(recording.steps):
        for end in step.ends:
            settled[end.node].add(step)
        if step.port or step in settled[step.node]:  # a memory counts only if something has become of it
            settled[step.node].update(step.parents)
    for runner in core.recorded:
        name = runner.node.name
        kind, text = unused_text(runner.node)
        may_hold_items = not runner.ended and kind == "unused"
        for channel in runner.ins:
            finished = 0 if may_hold_items else channel.received
            if runner.taken and channel is runner.reading:  # it is still working on the last one
                finished -= 1
            for position, step in enumerate(runner.sent_to(channel)):
                if step in settled[name]:
                    continue
                settled[name].add(step)  # it may have come by a second edge too
                if position < finished:
                    recording.end(step, name, kind, text)
                else:
                    recording.end(step, name, "unfinished", f"it was at {name} when the trace ended")
