"""Make the calls of a Call for a trace, which has no event loop and gives a node one item at a time.

Items wait on their edges until a batch is due. The turn of the first one makes the call for all, and the others find
their outcomes ready. So items and watermarks keep their order, and are recorded as at any other node.

The calls are real. So they keep the node's rate, timeout and waits by the real clock, while the trace's clock stands.
As in a run, `Caller` makes an attempt, `Pacing` admits it, and the node's `_further_attempts` says what follows it.
"""

from __future__ import annotations

import asyncio
import sys
from collections.abc import Iterator
from dataclasses import dataclass
from itertools import islice, zip_longest
from math import inf
from typing import TYPE_CHECKING, Any

from streamweave_lab.engine.core.channel import Channel
from streamweave_lab.engine.core.runners.calls.caller import Caller, wait_asked_by
from streamweave_lab.engine.core.runners.calls.runner import _LONG_WAIT_SECONDS
from streamweave_lab.engine.starting.calling_thread import running_loop_set_aside
from streamweave_lab.engine.timers import sleep_until
from streamweave_lab.engine.tracing.runners import RecordedRunner
from streamweave_lab.errors import CallTimeoutError, user_failure
from streamweave_lab.graph.batch import Barrier, Batch
from streamweave_lab.helpers.clock import SYSTEM_CLOCK
from streamweave_lab.helpers.showing import duration, printable_line
from streamweave_lab.operators.calls.call import FurtherAttempt
from streamweave_lab.operators.calls.pacing import Costs, pacing_of
from streamweave_lab.operators.deep_copies.originals import Original

if TYPE_CHECKING:
    from streamweave_lab.engine.tracing.running import TracedCore

_Position = tuple[Channel, int]
"""An edge, and how many items it carries before a certain one."""


def say(graph: str, sentence: str) -> None:
    """Show a sentence at once. A warning could be filtered out, or be shown only for the first trace."""
    print(printable_line(f"trace of {graph!r}: {sentence}"), file=sys.stderr, flush=True)  # noqa: T201 - see above


@dataclass
class _Outcome:
    """An item with its result or its last error."""

    item: Any
    costs: Costs = ()
    result: Any = None
    error: BaseException | None = None


class RecordedCall(RecordedRunner):
    """Runs the trace's copy of a Call as an ordinary step."""

    node: Any

    def __init__(self, core: TracedCore, index: int, node: Any) -> None:
        vars(node).update(awaits=False, on_item=self._on_item)
        super().__init__(core, index, node)
        self._outcomes: dict[_Position, _Outcome] = {}
        self._batch_due = inf

    def prepare_calls(self) -> None:
        """Get ready for calls, now that the node has its tuning."""
        self.calls = _RealCalls(self.core, self.node)
        self._size = self.node.batch or 1
        for channel in self.ins:
            channel.capacity += self._size - 1  # in a run, these items wait inside the node

    def has_input(self) -> bool:
        """Return whether the node can go on without a call, or a batch is full, is the last or has waited enough."""
        queued = sum(channel.queued for channel in self.ins)
        if not queued or queued >= self._size or self.wakeup_due or self.discard or self._input_without_call():
            return super().has_input()
        now = self.core.clock.now()
        if self._batch_due == inf:
            self._batch_due = now + self.node._wait
            self.core.host.call_at(self._batch_due, lambda: self.core.mark_changed(self.bit))
        is_last = all(each.ended or (each.queue and isinstance(each.queue[-1], Barrier)) for each in self.ins)
        return is_last or now >= self._batch_due

    def _input_without_call(self) -> Channel | None:
        """Return an input whose next entry is a mark, or an item that has its outcome."""
        for channel in self.ins:
            if channel.queue and not isinstance(channel.queue[0], Batch):
                return channel
            if channel.queue and (channel, channel.received) in self._outcomes:
                return channel
        return None

    def _choose_input(self) -> Channel:
        return self._input_without_call() or super()._choose_input()

    def _queued_items(self) -> Iterator[tuple[_Position, _Outcome]]:
        for channel in self.ins:
            items = (item for entry in channel.queue if isinstance(entry, Batch) for item in entry.items)
            yield from (((channel, n), _Outcome(item)) for n, item in enumerate(items, channel.received))

    def _on_item(self, item: Any) -> None:
        position = self.reading, self.reading.received - 1
        if position not in self._outcomes:
            self._batch_due = inf
            self._outcomes = {position: _Outcome(item)} | dict(islice(self._queued_items(), self._size - 1))
            with running_loop_set_aside():
                self.calls.settle([*self._outcomes.values()])
        outcome = self._outcomes.pop(position)
        if outcome.error is not None:
            raise outcome.error
        self.node.emit(self.node.out, outcome.result)


class _RealCalls:
    """Makes the calls of one node, one after the other, and blocks meanwhile."""

    def __init__(self, core: TracedCore, node: Any) -> None:
        self._node = node
        self._graph = core.graph.name
        self._run = core.loop_for_calls.run
        self._caller = Caller(node)
        core.cleanup.callback(self._caller.close)
        self._pacing = pacing_of(SYSTEM_CLOCK, node)
        if self._pacing:
            core.cleanup.callback(self._pacing.close)
        self._away_until = -inf
        self.made = 0

    def settle(self, batch: list[_Outcome]) -> None:
        """Give each item its result or its last error."""
        for each in batch:
            try:
                each.costs = self._pacing.costs_of(each.item) if self._pacing else ()
            except user_failure() as error:
                each.error = error
        left = [each for each in batch if each.error is None]
        while left:
            size = self._admitted(left, least=1)
            further = self._call(left[:size], number=1)
            while further:
                members, number, _ = further.pop(0)
                self._admitted(members, least=len(members))
                further[:0] = self._call(members, number)
            del left[:size]

    def _call(self, batch: list[_Outcome], number: int) -> list[FurtherAttempt[_Outcome]]:
        """Make one attempt. Give each item its result or its error, and return the attempts that follow."""
        node = self._node
        originals = [Original(each.item) for each in batch if node._attempts > 1 or node._splits_batches]
        try:
            for each, result in zip(batch, self._run(self._attempt(batch)), strict=True):
                each.result, each.error = result, None
            return []
        except user_failure() as failure:
            error = failure  # outside this block, it does not become the context of later errors
        for each, original in zip_longest(batch, originals):
            each.error = error
            if original is not None:
                each.item = node._item_again(original, is_in_use=isinstance(error, CallTimeoutError))
        asked = wait_asked_by(error)
        further: list[FurtherAttempt[_Outcome]] = node._further_attempts(error, number, batch, asked)
        self._away_until = SYSTEM_CLOCK.now() + max([asked, *(each.wait for each in further)])
        return further

    def _admitted(self, batch: list[_Outcome], least: int) -> int:
        """Wait until a call may begin, and return how many items it may have."""
        size, due = 0, self._away_until
        while not size:
            if (seconds := due - SYSTEM_CLOCK.now()) > _LONG_WAIT_SECONDS:
                say(self._graph, f"{self._node.name} waits {duration(round(seconds))} before its next call.")
            if seconds > 0:
                self._run(sleep_until(due, SYSTEM_CLOCK))
            if self._pacing is None:
                return len(batch)
            size, due = self._pacing.admit(SYSTEM_CLOCK.now(), [each.costs for each in batch], least)
        return size

    async def _attempt(self, batch: list[_Outcome]) -> list[Any]:
        self.made += 1
        call = asyncio.create_task(self._caller.attempt([each.item for each in batch]))
        await asyncio.wait([call], timeout=self._node._call_timeout)
        if call.cancel():  # it had not ended
            raise self._node._timeout_error()
        return call.result()
