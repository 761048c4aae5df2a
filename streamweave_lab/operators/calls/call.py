"""Call: calls a service or a model for each item, or for each batch of items.

The node has the arguments, and knows what its function takes and returns. `engine/core/runners/calls/` makes the calls.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence, Sized
from inspect import isawaitable
from itertools import islice
from typing import Any, Generic, NamedTuple, TypeVar

from pydantic import BaseModel

from streamweave_lab.config.model import Config
from streamweave_lab.errors import GraphError, NotAwaitedError, SetAsideError
from streamweave_lab.graph.facts import Facts, Read
from streamweave_lab.graph.fields.uses import Use
from streamweave_lab.graph.node import Step
from streamweave_lab.graph.port import I_contra, O_co
from streamweave_lab.helpers.durations import Duration, parse_rate, seconds_above_zero
from streamweave_lab.helpers.platforms import refuse_in_browser
from streamweave_lab.helpers.showing import how_many, show
from streamweave_lab.operators.calls.attempts import Attempting, ErrorTypes, WrongResultsError
from streamweave_lab.operators.calls.failures import status_of, transient, verdict_of_client
from streamweave_lab.operators.calls.rate import Rate
from streamweave_lab.operators.combining.holding import check_at_least_one
from streamweave_lab.operators.function_base import is_async

M = TypeVar("M")

_NOT_ABOUT_ITEMS = (401, 402, 407, 429, 503, 529)
"""HTTP statuses for which no item is to blame: the key or the account is wrong, or the server is overloaded."""


class FurtherAttempt(NamedTuple, Generic[M]):
    """A call that follows a failed one."""

    members: list[M]
    number: int = 1
    """Which attempt it is for these items."""
    wait: float = 0.0
    """The seconds until it is due."""


class Call(Step[I_contra, O_co], Attempting):
    """Sends `f(item)` for every item, in the order of the items and with their event times. `f` may be slow.

        sw.Call("lengths", len, concurrency=16, rate="300/min", attempts=5, timeout="30s")  # "so", "long" → 2, 4

    **Arguments**

    - `f`: an async function is awaited, and a plain function runs in threads.
    - `concurrency`: the most calls that run at once.
    - `rate`: text such as "300/min" or "20/10s", or a number of calls per second. Items wait, and none is dropped. Each
      attempt counts, and a batch is one call. Calls are spread evenly at 98 % of the rate, because requests arrive less
      evenly than they leave. Such a rate applies to one node in one run. A `Rate` can count tokens, and several nodes
      can share it. A list applies all its limits. On workers, a node with a rate runs on one shard. If the node gets
      its rate only through tuning, each of its shards gets an equal share.
    - `batch`, `wait`: with `batch=64`, `f` takes a list of up to 64 items and returns as many results, as a list, an
      array, a Series or a generator. One record, such as a dict, a named tuple or a pydantic model, is refused. A batch
      that is not full is sent after `wait`. If its call fails, all its items fail.
    - `split`: a batch that fails is halved, until only its bad items are refused. One bad item in 64 takes 12 further
      calls. A batch first uses its `attempts` if `errors` selects the error, or without `errors` if it is transient.
      Each half has all attempts again. The HTTP statuses 401, 402, 407, 429, 503 and 529 never halve a batch.
    - `attempts`: the most calls for one item. The item then leaves by `error` with its last failure. While an item
      waits for a retry, calls continue for about 1,000 later items, whose results wait.
    - `delay`, `backoff`, `max_delay`: the first wait is `delay`, and each further one is `backoff` times as long, up to
      `max_delay` (by default 60 seconds, or `delay` if that is longer).
    - `errors`: the exceptions to retry, or a function that says so of each, such as `sw.transient`. After any other
      exception, the item leaves by `error` at once. The default retries all, and warns once of a status such as 401.
    - `timeout`: a slower attempt fails with a CallTimeoutError. A coroutine is cancelled. A thread cannot be cancelled,
      so it is abandoned and no longer counts for `concurrency`. A node abandons at most 100 calls; the next one hangs.
    - `config`: with `config=FlightsConfig` the node calls `f(item, config)` with the current configuration.

    **Retry-After.** An exception may have `retry_after`, or the header Retry-After or Retry-After-Ms, as the HTTP
    errors of httpx, requests, aiohttp, urllib and botocore do. The node then starts no call for that long, and this
    wait replaces `delay`. It warns of a wait over 5 seconds. Afterwards it starts with one call, and doubles the number
    each round.

    **Changed items.** With `attempts` above 1, each attempt and the port `error` get the item as it arrived: a copy, if
    a failed attempt has changed it. Connections and locks in it are not copied, nor is an item with over 32 MB of
    arrays or 4 MB of other data. If such a large item is seen to change, `data.item_half_done` warns.

    **Kept results.** A resume does not repeat a call that has succeeded, after a failure, a suspend or an edit. A kept
    result serves one unchanged item. A run that fails waits up to 10 seconds for the calls under way. A kill repeats
    the calls since the last checkpoint. The manual's resume reference has the details.

    **Checkpoints.** A checkpoint or suspend waits for the items ahead of it. If a call is not due within 5 seconds, it
    saves those items and their results instead, and a suspend does so for any retry. With a store, this requires that
    the items are plain data. A checkpoint saves about 1,000 items in this way, and a suspend 100,000. A drain or a
    change of settings always waits. A resume forgets a Retry-After, and gives each item all its attempts again.

    **Monitoring and tuning.** The console counts failed attempts, says when the rate is the bottleneck, and lists the
    waiting items under State. `run.tune` changes `concurrency`, `rate`, `timeout` and the size of a `batch`. A new
    `timeout` also applies to the calls under way. `run.set_aside` ends the calls that hang, without further attempts.

    **Tests.** `run_to_end()` waits in real time for the rate and for retries. Once a socket has been used, it also
    waits for the sleeps in `f`. Only `run_virtual` skips these waits.

    Raises: GraphError if an argument is out of range.
    """

    awaits = True
    spread = "anywhere"

    _reused_results = 0
    _repeated_calls = 0

    def __init__(
        self,
        name: str,
        f: Callable[..., Any],
        *,
        concurrency: int = 1,
        rate: str | float | Rate | Sequence[str | float | Rate] | None = None,
        batch: int | None = None,
        split: bool = False,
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
        if not is_async(self._f):
            refuse_in_browser(f"{self!r} with a plain function", "threads", "write the function with `async def`")
        self._set_concurrency(concurrency)
        self._set_attempts(attempts, delay, backoff, max_delay, errors)
        if batch is not None:
            check_at_least_one(self, "batch", batch)
        self.batch = batch
        """The most items of a call; None if the function takes single items."""
        self._wait = seconds_above_zero(self, "wait", wait)
        if split and batch is None:
            raise GraphError(f"{self!r}: split=True halves a batch that fails, so it needs batch=")
        self._splits_batches = split
        given = rate if isinstance(rate, list | tuple) else [rate]
        limits = [each for each in given if each is not None]
        self._shared_rates = tuple(dict.fromkeys(each for each in limits if isinstance(each, Rate)))
        try:
            self.rate = min((parse_rate(each) for each in limits if not isinstance(each, Rate)), default=None)
            """The most calls in a second, apart from any `Rate`; None if there is no such limit."""
        except ValueError as rule:
            raise GraphError(f"{self!r}: rate {rule}, not {show(rate, 80)}") from None

    def __streamweave_facts__(self) -> Facts:
        costs = (Read(rate._cost, Use.VALUE) for rate in self._shared_rates if rate._cost is not None)
        return Facts(
            reads=(*self._function_reads(), *costs),
            sends="values",
            multiplies=False,
            depends_on_order=False,
            lineage="item",
            makes_calls=True,
            limits_rate=self.rate is not None or bool(self._shared_rates),
            shared_limits=frozenset(rate._identity for rate in self._shared_rates),
            traits=("paced",) if self._shared_rates else (),
            counters={
                "failed_attempts": lambda: self._failed_attempts,
                "reused_results": lambda: self._reused_results,
                "repeated_calls": lambda: self._repeated_calls,
            },
        )

    async def work(self, item: Any) -> Any:
        """Return the result of one attempt for one item, in this thread. For tests; a run does not call this."""
        answer = self._logic(self._argument([item]))
        return self._results(await answer if isawaitable(answer) else answer, 1)[0]

    def _tunable_arguments(self) -> dict[str, float | None]:
        arguments = super()._tunable_arguments() | {"rate": self.rate}
        return arguments | {"batch": self.batch} if self.batch else arguments

    def _further_attempts(
        self, error: BaseException, number: int, members: list[M], asked: float
    ) -> list[FurtherAttempt[M]]:
        """Count a failed attempt, and return those that follow it: one, two halves, or none if its items are refused.

        `members` stand for its items, and `asked` are the seconds of its Retry-After, if any.
        """
        may_halve = self._splits_batches and len(members) > 1 and _may_be_about_items(error)
        if may_halve and self._errors == (Exception,) and not transient(error):  # the halves are its further attempts
            number = self._attempts
        if (wait := self._wait_after(error, number)) is not None:
            return [FurtherAttempt(members, number + 1, asked or wait)]
        half = len(members) // 2
        return [FurtherAttempt(members[:half]), FurtherAttempt(members[half:])] if may_halve else []

    def _argument(self, items: list[Any]) -> Any:
        """Return what the function gets for the items of one call."""
        return items.copy() if self.batch else items[0]

    def _results(self, answer: Any, items: int) -> list[Any]:
        """Return the result of each item from the function's answer. Raises: WrongResultsError."""
        if not self.batch:
            return [answer]
        if not _is_like_a_list(answer):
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


def _may_be_about_items(error: BaseException) -> bool:
    """Return whether an item of the batch may be to blame for an error."""
    status = status_of(error) or 0
    is_throttled = verdict_of_client(error) and status < 500  # as a 429 in another form
    return not (is_throttled or status in _NOT_ABOUT_ITEMS or isinstance(error, NotAwaitedError | SetAsideError))


def _is_like_a_list(answer: Any) -> bool:
    """Return whether iterating over an answer gives results, and not letters, names, fields, columns or chunks."""
    if not isinstance(answer, Iterable) or isinstance(answer, str | bytes | bytearray | Mapping | set | frozenset):
        return False
    kind: Any = type(answer)
    is_record = kind.__iter__ is BaseModel.__iter__ or hasattr(kind, "_fields")  # the latter is a named tuple
    return not (is_record or hasattr(answer, "columns") or hasattr(answer, "status_code"))
