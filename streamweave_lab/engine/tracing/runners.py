"""The runners of a trace: those of an ordinary run, which also record what their nodes take and send.

A trace gives a node one item at a time, and edges keep their order. So the count of items that an edge has delivered
says which step has come. A watermark is sent on with the `Move` that has caused it, so that a window can name the item
that closed it, however many nodes lie in between.
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections.abc import Sequence
from dataclasses import replace
from math import inf
from operator import itemgetter
from typing import TYPE_CHECKING, Any

from streamweave_lab.engine.core.channel import Channel
from streamweave_lab.engine.core.event_time.stamping import StampingRunner
from streamweave_lab.engine.core.interfaces import NodeSnapshot
from streamweave_lab.engine.core.runners.node import NodeRunner
from streamweave_lab.engine.core.runners.source import SourceRunner
from streamweave_lab.engine.tracing.lateness import record_late
from streamweave_lab.engine.tracing.lineage import Made, lineage_of
from streamweave_lab.engine.tracing.steps import Move, TraceStep
from streamweave_lab.graph.batch import Barrier, Batch, Watermark
from streamweave_lab.graph.node import Sink
from streamweave_lab.graph.source import END, Wait
from streamweave_lab.helpers.showing import printable_line
from streamweave_lab.operators.deep_copies.originals import copy_for_trial
from streamweave_lab.operators.windows.late_rule import late_rule_of

if TYPE_CHECKING:
    from streamweave_lab.engine.tracing.running import TracedCore

_MOST_WAITS = 1000
"""A source is cut short when it has asked to wait so many times in a row; 100 times as often if it is sure to end."""


class RecordedRunner(NodeRunner):
    """Records a step or a sink."""

    core: TracedCore

    def __init__(self, core: TracedCore, index: int, node: Any) -> None:
        super().__init__(core, index, node)
        self.recording = core.recording
        self.lineage = lineage_of(node, core.recording)
        self.use_logic(self._process)
        self.sent: dict[str, list[TraceStep]] = {f"{node.name}.{port}": [] for port in node.outputs}
        self.cause: Move | None = None
        """The move behind the watermark or barrier that the node is acting on."""
        self.ending: Move | None = None
        """The move that has ended the node's input. If a source was cut short, it is that one."""
        self._frontiers = core.recording.frontiers[node.name] = []
        self._refused: Made | None = None
        self._last_watermark = -inf

    def sent_to(self, channel: Channel) -> list[TraceStep]:
        """Return all steps that were sent on an input of this node."""
        return self.core.recorded[channel.sender].sent[channel.source]

    def watch(self) -> None:
        """Begin to record the node, which has just been opened."""
        self.lineage.opened()
        if rule := late_rule_of(self.node):
            self.recording.rules[self.node.name] = rule

    def _seek_after_restart(self, kept: NodeSnapshot | None) -> None:
        super()._seek_after_restart(kept)
        self.watch()

    # Items

    def _process(self, port: str, batch: Batch) -> None:
        step = self.sent_to(self.reading)[self.reading.received - 1]
        name = self.node.name
        self.cause = None
        if isinstance(self.node, Sink):
            self.recording.results.append(self.recording.end(step, name, "sink", f"it reached the sink {name}"))
        else:
            self.node.on_batch(port, Batch([self.lineage.take(step, batch.items[0])], batch.times))

    def send(self, port: str, items: list[Any], times: list[float] | None = None, may_defer: bool = True) -> None:
        """Record the items, and send them without their wrappers."""
        if port == "error" and self._refused is not None:
            origins = [Made(items[0], self._refused.parents)]  # the item is inside a Failure
        else:
            origins = [self.lineage.origin(item) for item in items]
        if self.defers_sends and may_defer:
            super().send(port, origins, times)  # they come here again when they leave
            return
        name, place = self.node.name, f"{self.node.name}.{port}"
        is_unpaired = port in ("left_only", "right_only")
        # A Zip gives up on a partner only because the other input has ended.
        cause = self.ending if is_unpaired and self.facts.waits_for == "partner" else self.cause
        for index, made in enumerate(origins):
            time = times[index] if times else None
            step = TraceStep(name, place, made.item, time, made.parents, span=made.span, sent_at=cause)
            self.sent[place].append(self.recording.add(step))
            if not self.outs[port]:
                why = f"{name} found no partner for it, and " if is_unpaired else ""
                self.recording.end(step, name, "dropped", f"{why}{place} leads to no node")
        super().send(port, [made.item for made in origins], times, may_defer=False)

    def reject(self, item: Any, error: BaseException, time: float | None = None) -> None:
        """Record why an item is refused, and refuse it."""
        self._refused = made = self.lineage.left_out(item)
        name = self.node.name
        text = printable_line(f"{name} refused it: {self.recording.texts.error(error)}")
        for step in made.parents:
            self.recording.end(step, name, "refused", text)
        try:
            super().reject(made.item, error, time)
        finally:
            self._refused = None

    def late(self, items: list[Any], times: list[float]) -> None:
        """Record why items are late, and send them by the port `late`."""
        origins = [self.lineage.left_out(item) for item in items]
        for made, time in zip(origins, times, strict=True):
            record_late(self.lineage, "late", made, time)
        super().late([Made(made.item, made.parents) for made in origins], times)  # they are in no window

    def partly_late(self, items: Sequence[Any], times: Sequence[float]) -> None:
        """Record items that the node has used, but not for all their results."""
        for item, time in zip(items, times, strict=True):
            record_late(self.lineage, "partly late", self.lineage.accepted(item), time)

    # Watermarks and barriers

    def mark(self, channel: Channel, mark: Watermark | Barrier) -> None:
        """Note the move behind a mark, and take the mark."""
        self.lineage.present = ()
        if isinstance(mark, Barrier):
            self.cause = self.core.recorded[channel.sender].ending
            if not self._is_cut():
                self.ending = self.cause
        else:
            self.cause = self.core.causes[mark]
        if self._is_cut():  # from now on the frontier moves without an input that would have held it back
            self.cause = self.ending
        super().mark(channel, mark)

    def advance(self) -> None:
        """Record a new frontier, and act on it."""
        frontier = self.progress.time
        if frontier is not None and frontier > self.frontier and self.cause is not None:
            self._frontiers.append((frontier, self.cause))
        super().advance()

    def _handle_wakeup(self) -> None:
        if not self.long_work:  # a timer, and not the rest of the work for a mark
            self.cause, self.lineage.present = None, ()
        super()._handle_wakeup()

    def _mark_all(self, mark: Watermark | Barrier) -> None:
        if isinstance(mark, Watermark):
            self.core.causes[mark] = self._cause_of(mark)
            self._last_watermark = self.promised
        super()._mark_all(mark)

    def _cause_of(self, mark: Watermark) -> Move | None:
        """Return the move behind a watermark. If the node has held several back, as a Delay does, send the others."""
        rises = self._frontiers
        if self.cause is not None or not rises:
            return self.cause
        if mark.time is None:
            return rises[-1][1]
        first = bisect_right(rises, self._last_watermark, key=itemgetter(0))
        last = min(bisect_left(rises, mark.time, key=itemgetter(0)), len(rises) - 1)
        for time, move in rises[first:last]:
            self.core.causes[earlier := Watermark(time)] = move
            super()._mark_all(earlier)
        return rises[last][1]

    def _is_cut(self) -> bool:
        return self.ending is not None and self.ending.kind == "cut"


class _RecordedMoves(RecordedRunner, StampingRunner):
    """Records why the watermark of a source or a SetTime moves."""

    def __init__(self, core: TracedCore, index: int, node: Any) -> None:
        super().__init__(core, index, node)
        self._moves = core.recording.watermarks[node.name] = []
        self._arriving: TraceStep | None = None
        self._last_mark: float | None = None

    def _mark_all(self, mark: Watermark | Barrier) -> None:
        before = self._last_mark
        self._last_mark = mark.time if isinstance(mark, Watermark) else None
        if before is None or before != self._last_mark:  # a repeated watermark says nothing, and costs a turn
            super()._mark_all(mark)

    def _cause_of(self, mark: Watermark) -> Move:
        if mark.time is None:
            return self._move("idle", self.promised)
        if self.ending is not None and all(channel.ended for channel in self.ins):
            move = replace(self.ending, lag=self.source.lag)  # that of a SetTime has come from a source
        else:
            move = self._move("item" if self._arriving else "no item", mark.time)
        if not self.is_superseded and mark.time > (self._moves[-1].watermark if self._moves else -inf):
            self._moves.append(move)
        return move

    def _move(self, kind: Any, watermark: float) -> Move:
        return Move(kind, self.node.name, len(self.recording.items), watermark, self._arriving, self.source.lag)


class _RecordedSetTime(_RecordedMoves):
    """Names each move by the number of the source's item that has led to it."""

    def _deliver_stamped(self, items: list[Any], times: list[float] | None = None) -> None:
        step = origin = self.sent[f"{self.node.name}.out"][-1]
        while origin.parents:
            origin = origin.parents[-1]
        self._arriving = replace(step, n=origin.n)
        super()._deliver_stamped(items, times)
        self._arriving = None
        self.recording.new_times[origin] = self.latest


class RecordedSource(_RecordedMoves, SourceRunner):
    """Numbers the items of a source, and ends it when the trace has enough."""

    def __init__(self, core: TracedCore, index: int, node: Any) -> None:
        super().__init__(core, index, node)
        self.poller = self
        core.recording.source_count += 1
        self._waits = 0
        self.cut_reason = ""
        """Why the trace has cut the source short, if it has."""

    def watch(self) -> None:
        """Do nothing: a source has no lineage, and no item is late for it."""

    def poll(self, limit: int) -> Any:
        """Return the source's answer, or END. A full trace polls once more, to learn whether there are more items."""
        answer = self.source.poll(limit)
        is_waiting = isinstance(answer, Wait) or (answer == [] and self.empty_seconds > 0)
        self._waits = self._waits + 1 if is_waiting else 0
        if self._waits > _MOST_WAITS and (self._waits > 100 * _MOST_WAITS or not self.source._is_known_to_end()):
            self.cut_reason = "may get more items"
        elif isinstance(answer, list) and answer and self.core.is_full:
            self.cut_reason = "has more items"
        return END if self.cut_reason else answer

    def deliver(self, items: list[Any]) -> None:
        """Number the items, and send each by itself. A user's source may return more than it was asked for."""
        place = f"{self.node.name}.out"
        for item in items:
            if (step := self._arrive(item)) is None:
                return
            self._arriving = step
            sent_before = self.items_out["out"]
            try:
                super().deliver([copy_for_trial(item)])
            finally:
                self._arriving = None
            if self.items_out["out"] > sent_before:
                step.port = place
                step.time = None if self.source.time is None else self.latest
                self.sent[place].append(step)

    def send(self, port: str, items: list[Any], times: list[float] | None = None, may_defer: bool = True) -> None:
        """Send what the source emits besides its answers to `poll`. Each such item is an arrival too."""
        if self._refused is None:
            arrivals = [(item, self._arrive(item)) for item in items]
            items = [Made(item, (step,)) for item, step in arrivals if step is not None]
        super().send(port, items, times and times[: len(items)], may_defer)

    def reject(self, item: Any, error: BaseException, time: float | None = None) -> None:
        """Refuse an item that has no event time, or input that could not be read as an item."""
        if step := self._arriving or self._arrive(item):
            super().reject(Made(item, (step,)), error, time)

    def inject(self, barrier: Barrier) -> None:
        """End the source; a trace has no other barriers."""
        if not self.finished:
            self.ending = self._move("cut" if self.cut_reason else "end", max(self.newest, self.promised))
        super().inject(barrier)

    def _arrive(self, item: Any) -> TraceStep | None:
        """Return the step of the next item; None if the trace has enough."""
        if self.core.is_full:
            self.cut_reason = "has more items"
            return None
        items = self.recording.items
        items.append(self.recording.add(TraceStep(self.node.name, "", item, None, (), n=len(items) + 1)))
        return items[-1]


def with_recording(kind: type[NodeRunner]) -> type[RecordedRunner]:
    """Return a subclass of a kind of runner that also records."""
    of_step = _RecordedSetTime if issubclass(kind, StampingRunner) else RecordedRunner
    recorded = RecordedSource if issubclass(kind, SourceRunner) else of_step
    return type(f"Recorded{kind.__name__}", (recorded, kind), {})
