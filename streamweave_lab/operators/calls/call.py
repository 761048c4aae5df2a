"""Call: calls a service or a model for each item, or for each batch of items.

The node has the arguments, and knows what its function takes and returns. `engine/core/runners/calls/` makes the calls.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sized
from inspect import isawaitable
from itertools import islice
from typing import Any

from streamweave_lab.config.model import Config
from streamweave_lab.durations import Duration, parse_rate, seconds_above_zero
from streamweave_lab.errors import GraphError
from streamweave_lab.graph.facts import Facts
from streamweave_lab.graph.node import Step
from streamweave_lab.graph.port import I_contra, O_co
from streamweave_lab.operators.calls.attempts import Attempting, ErrorTypes, WrongResultsError
from streamweave_lab.operators.combining.holding import check_at_least_one
from streamweave_lab.showing import how_many, show


class Call(Step[I_contra, O_co], Attempting):
    """Sends `f(item)` for every item, in the order of the items and with their event times. `f` may be slow.

        sw.Call("lengths", len, concurrency=16, rate="300/min", attempts=5, timeout="30s")  # "so", "long" → 2, 4

    An async function is awaited, and a plain one runs in threads. At most `concurrency` calls are under way. With
    `config=FlightsConfig` the node calls `f(item, config)` with the current configuration.

    With `batch=64`, `f` takes a list of up to 64 items, and returns as many results, as a list or an array. A batch
    that is not full leaves after `wait`. If its call fails, all its items fail.

    `rate` is text such as "300/min" or "20/10s", or the calls of a second. Items wait for it, and none is dropped.
    Each attempt counts, and a batch is one call. Calls are spread evenly, at 98 % of the rate. On workers, a node with
    a rate runs on one shard.

    `f` is called at most `attempts` times for an item. The first wait is `delay`, and each further one is `backoff`
    times as long, up to `max_delay` (by default 60 seconds, or `delay` if that is longer). The item leaves by `error`
    with its last failure, or at once with one that is not among `errors`. If an exception has `retry_after`, or the
    header Retry-After in its `headers` or `response.headers`, the node begins no call for that long,
    and that wait takes the place of `delay`.

    With `attempts` above 1, each attempt and the port `error` get the item as it came: a copy, if a failed attempt has
    changed it. Connections and locks in it are not copied, nor is an item with over 32 MB of arrays or 4 MB of other
    data. If such a large item is seen to change, `data.item_half_done` warns.

    An attempt that takes more than `timeout` fails with a CallTimeoutError. A coroutine is cancelled; a thread cannot
    be, so it is abandoned, and no longer counts for `concurrency`. A node abandons at most 100 calls; the next hangs.

    `run.tune` changes `concurrency`, `rate`, `timeout` and the size of a `batch`. A resume repeats the calls whose
    results had not left the node.

    Raises: GraphError if an argument is out of range.
    """

    awaits = True
    spread = "anywhere"

    def __init__(
        self,
        name: str,
        f: Callable[..., Any],
        *,
        concurrency: int = 1,
        rate: str | float | None = None,
        batch: int | None = None,
        wait: Duration = 0.05,
        attempts: int = 1,
        delay: Duration = 1.0,
        backoff: float = 2.0,
        max_delay: Duration | None = None,
        errors: ErrorTypes = Exception,
        timeout: Duration | None = None,
        config: type[Config] | None = None,
    ) -> None:
        super().__init__(name, timeout=timeout)
        self._set_function(f, config)
        self._set_concurrency(concurrency)
        self._set_attempts(attempts, delay, backoff, max_delay, errors)
        if batch is not None:
            check_at_least_one(self, "batch", batch)
        self.batch = batch
        """The most items of a call; None if the function takes single items."""
        self._wait = seconds_above_zero(self, "wait", wait)
        try:
            self.rate = None if rate is None else parse_rate(rate)
            """The most calls in a second; None if there is no limit."""
        except ValueError as rule:
            raise GraphError(f"{self!r}: rate {rule}, not {show(rate, 80)}") from None

    def __streamweave_facts__(self) -> Facts:
        return Facts(
            reads=self._function_reads(),
            sends="values",
            multiplies=False,
            depends_on_order=False,
            lineage="item",
            makes_calls=True,
            limits_rate=self.rate is not None,
            counters={"failed_attempts": lambda: self._failed_attempts},
        )

    async def work(self, item: Any) -> Any:
        """Return the result of one attempt for one item, in this thread. For tests; a run does not call this."""
        answer = self._logic(self._argument([item]))
        return self._results(await answer if isawaitable(answer) else answer, 1)[0]

    def _tunable_arguments(self) -> dict[str, float | None]:
        arguments = super()._tunable_arguments() | {"rate": self.rate}
        return arguments | {"batch": self.batch} if self.batch else arguments

    def _argument(self, items: list[Any]) -> Any:
        """Return what the function gets for the items of one call."""
        return items.copy() if self.batch else items[0]

    def _results(self, answer: Any, items: int) -> list[Any]:
        """Return the result of each item from the function's answer. Raises: WrongResultsError."""
        if not self.batch:
            return [answer]
        # These can be iterated, but give letters, names or columns, or have no order.
        is_misleading = isinstance(answer, str | bytes | Mapping | set | frozenset) or hasattr(answer, "columns")
        if is_misleading or not isinstance(answer, Iterable):
            returned = "None" if answer is None else f"a {type(answer).__name__}"
        elif len(results := list(islice(answer, items + 1))) == items:
            return results
        elif isinstance(answer, Sized):
            returned = how_many(len(answer), "result")
        else:
            returned = "too many results" if len(results) > items else how_many(len(results), "result")
        raise WrongResultsError(
            f"the function of {self.name} got a batch of {how_many(items, 'item')} and returned {returned}; "
            f"return a list with one result for each item, in the same order"
        )
