"""Retry: calls a function for every item, and again after a delay if it fails.

A failed item waits in the heap of the base class `PostponingStep`, together with its number of attempts so far. An
attempt takes one of two paths:

- A plain function is called by `_release`: from `on_batch` for the first attempt, and from `woken` for later ones.
- A coroutine function is awaited by the engine, which gets the coroutine from `work` and reports the outcome to
  `_end_attempt`. The engine begins first attempts itself, and `woken` asks it to begin later ones.

Both paths pass failures to `_try_later`.

From the base classes come `_logic` (the user's function, with the configuration bound), `_checked_logic` (the same, but
it raises NotAwaitedError for a coroutine), and `_alarm`, which has `woken` called when the next item is due.
"""

from __future__ import annotations

from collections.abc import Callable, Coroutine
from itertools import islice
from types import CoroutineType
from typing import Any

from streamweave_lab.config.model import Config
from streamweave_lab.graph.batch import Batch
from streamweave_lab.graph.copying.value_shapes import SCALARS
from streamweave_lab.graph.facts import Facts, StateFacts
from streamweave_lab.graph.items.stopping import item_failure, stopper_of, with_times
from streamweave_lab.graph.port import I_contra, O_co
from streamweave_lab.helpers.durations import Duration
from streamweave_lab.operators.calls.attempts import Attempting, ErrorTypes
from streamweave_lab.operators.clocked.delay import PostponingStep
from streamweave_lab.operators.deep_copies.originals import Original
from streamweave_lab.operators.function_base import is_async


class Retry(PostponingStep[I_contra, O_co], Attempting):
    """Sends `f(item)` for every item, with the item's event time, and tries again later if `f` raises.

        sw.Retry("numbers", int, attempts=5, delay=0.5, errors=OSError)  # "1", "2" → 1, 2

    `f` is called at most `attempts` times for an item. The first wait is `delay` seconds of the run's clock, and each
    further one is `backoff` times as long, up to `max_delay` (by default 60 seconds, or `delay` if that is longer).
    The item leaves by `error` with its last failure, or at once with one that is not among `errors`. A coroutine
    function is awaited, for at most `concurrency` items at a time, and an attempt that takes more than `timeout`
    seconds is cancelled and fails with a CallTimeoutError. With `config=FlightsConfig` the node calls
    `f(item, config)` with the current configuration. Each attempt gets the item as it came, as in a `Call`.

    Other items pass those that wait, so the order may change. Waiting items hold the frontier back, and checkpoints
    save them. The end of the input and a drain wait for their attempts. Once `hold` items wait, the sender waits, as
    for a `Delay`. The event `node.retrying` reports retries, at most once a minute. A `Call` keeps the order,
    and also has threads, a rate and Retry-After.

    Raises: GraphError if a number is out of range, or `errors` is not an exception class, a tuple of them, or a
    function such as `sw.transient`.
    """

    ordered = False
    spread = "anywhere"  # on workers, any shard may take any item

    def __init__(
        self,
        name: str,
        f: Callable[..., Coroutine[Any, Any, O_co]] | Callable[..., O_co],
        *,
        attempts: int = 3,
        delay: Duration = 1.0,
        backoff: float = 2.0,
        max_delay: Duration | None = None,
        errors: ErrorTypes = Exception,
        concurrency: int = 1,
        hold: int = 10_000,
        config: type[Config] | None = None,
        timeout: Duration | None = None,
    ) -> None:
        super().__init__(name, hold, timeout=timeout)
        self.awaits = is_async(f)
        self._set_function(f, config)
        self._set_attempts(attempts, delay, backoff, max_delay, errors)
        self._set_concurrency(concurrency)

    def __streamweave_facts__(self) -> Facts:
        return Facts(
            reads=self._function_reads(),
            multiplies=False,
            depends_on_order=False,
            lineage="kept items",
            waits_for="clock",
            postpones=True,
            sends_held=True,
            counters={"failed_attempts": lambda: self._failed_attempts},
            state=StateFacts(lambda: self.holds, "item"),
        )

    def opened(self) -> None:
        """Start without items."""
        super().opened()
        self._in_flight: dict[object, int] = {}
        """For each retry that is being awaited, by the engine's handle: how often its item was tried before."""

    def on_batch(self, port: str, batch: Batch) -> None:
        """Make the first attempt for each item."""
        for item, time in with_times(self, batch.items, batch.times):
            self._release(item, time, 0)

    def work(self, item: Any) -> CoroutineType[Any, Any, Any]:
        """Return the coroutine of one attempt."""
        coroutine: CoroutineType[Any, Any, Any] = self._logic(item)
        return coroutine

    def woken(self, now: float) -> None:
        """Try the items that are due. Awaited attempts are handed to the engine, as far as it has room."""
        if not self.awaits:
            super().woken(now)
            return
        runner: Any = self._outbox  # the part of the engine that awaits this node's calls
        due_items = self._take_due(self._alarm.woken(now))  # lazy, so items without room stay in the heap
        for item, time, attempts_made in islice(due_items, runner.room()):
            self._earliest.add(time)  # its event time holds later nodes back until the attempt has ended
            attempt = runner.begin_attempt(item, time)
            self._in_flight[attempt] = attempts_made
        self._set_alarm()

    def _end_attempt(self, attempt: object, item: Any, time: float | None, error: BaseException | None) -> bool:
        """Note the outcome of an awaited attempt, and return whether the item stays for another."""
        if attempts_made := self._in_flight.pop(attempt, 0):
            self._earliest.remove(time)  # `woken` has added it; first attempts are not in `_in_flight`
        return error is not None and self._try_later(item, time, attempts_made + 1, error)

    def _release(self, item: Any, time: float | None, attempts_made: int) -> None:
        """Make one attempt with a plain function, and send the result, keep the item for later, or reject it."""
        original = Original(item) if type(item) not in SCALARS and self._attempts > 1 else None
        try:
            result = self._checked_logic(item)
        except item_failure() as error:
            given, item = item, self._item_again(original) if original else item
            if self._try_later(item, time, attempts_made + 1, error) or stopper_of(self).stops_at(given, error):
                return
            if stopper_of(self).stops_for(item, error, time):
                self._postpone(self._alarm.now(), item, time)  # a resume gives it all attempts again
            else:
                self.reject(item, error, time)
        else:
            self._put_out(result, time)

    def _try_later(self, item: Any, time: float | None, attempts_made: int, error: BaseException) -> bool:
        """Keep a failed item if it gets another attempt, and return whether it does."""
        if (wait := self._wait_after(error, attempts_made)) is None:
            return False
        self._postpone(self._alarm.now() + wait, item, time, attempts_made)
        self._set_alarm()
        return True
