"""Make the calls of a Call for a trace, which has no event loop and takes one item at a time.

The calls are real. So they keep the node's rate, timeout and waits by the real clock, while the trace's clock stands.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from functools import partial
from itertools import count
from typing import Any

from streamweave_lab.clock import SYSTEM_CLOCK
from streamweave_lab.engine.core.runners.calls.caller import Caller
from streamweave_lab.engine.starting.calling_thread import _real_loop, running_loop_set_aside
from streamweave_lab.engine.timers import sleep_until
from streamweave_lab.errors import CallTimeoutError, user_failure
from streamweave_lab.operators.calls.failures import wait_asked_by
from streamweave_lab.operators.calls.pace import Pace
from streamweave_lab.operators.values.originals import Original


class BlockingCalls:
    """Turns the trace's copy of a Call into an ordinary step."""

    def __init__(self, node: Any) -> None:
        self._node = node
        self._caller = Caller(node)
        self._runner = asyncio.Runner(loop_factory=_real_loop)  # one for all calls, so that connections stay usable
        self._interval = Pace(SYSTEM_CLOCK, node.rate, None).interval if node.rate else 0.0
        self._next = 0.0
        vars(node).update(awaits=False, on_item=self._on_item, closed=partial(self._close, node.closed))

    def _on_item(self, item: Any) -> None:
        node = self._node
        node.tell("trace.called", f"{node.name} has really called its function, for one item at a time.", "warning")
        for number in count(1):
            original = Original(item) if node._attempts > 1 else None
            try:
                with running_loop_set_aside():
                    node.emit(node.out, self._runner.run(self._attempt(item)))
                return
            except user_failure() as error:
                wait = node._wait_after(error, number)
                self._next = max(self._next, SYSTEM_CLOCK.now() + (wait_asked_by(error) or wait or 0.0))
                if original:
                    item = node._item_again(original, is_in_use=isinstance(error, CallTimeoutError))
                if wait is None:
                    raise

    async def _attempt(self, item: Any) -> Any:
        await sleep_until(self._next, SYSTEM_CLOCK)
        self._next = SYSTEM_CLOCK.now() + self._interval
        call = asyncio.create_task(self._caller.attempt([item]))
        await asyncio.wait([call], timeout=self._node._call_timeout)
        if call.cancel():  # it had not ended
            raise self._node._timeout_error()
        return call.result()[0]

    def _close(self, closed: Callable[[], None]) -> None:
        self._caller.close()
        with running_loop_set_aside():
            self._runner.close()
        closed()
