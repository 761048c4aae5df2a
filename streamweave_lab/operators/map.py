"""Map, Filter, FlatMap and MapAsync: nodes that call a function for every item.

The engine gives each node its items in batches, with or without a parallel list of event times. An item on which the
function raises leaves by the port `error`, and is not tried again.

`FunctionNode._set_picker` stores the user's function, field name or expression as `_logic`, a function of one item. Its
slower twin `_checked_logic` also notices a function that should have been awaited. Filter and FlatMap call the twin
until one item of a batch has passed. For speed, each has two loops: with and without event times.

The class attributes are flags for the engine and the base classes:

- `one_value`: the function's result is a single value, so a generator function is refused.
- `keeps_times`: each item leaves at once or not at all, and with its own event time.
- `spread = "anywhere"`: the node has no state, so in a cluster any copy of it may take any item.
- `awaits`: the engine awaits `work` for each item, instead of calling `on_batch`.
"""

from __future__ import annotations

from collections.abc import Callable, Coroutine, Iterable, Iterator
from copy import copy
from importlib import import_module
from itertools import islice
from threading import Thread
from types import CoroutineType
from typing import Any, Literal, overload

from streamweave_lab.config.model import Config
from streamweave_lab.errors import GraphError, MissingExtraError, user_failure
from streamweave_lab.graph.batch import Batch
from streamweave_lab.graph.checks.user_functions import not_awaited_error
from streamweave_lab.graph.code.definitions import Definitions
from streamweave_lab.graph.code.notebook_models import detach_notebook_models
from streamweave_lab.graph.facts import Facts
from streamweave_lab.graph.fields.picking import Names, expression_of, predicate_of
from streamweave_lab.graph.fields.uses import Use
from streamweave_lab.graph.items.iterators import MOST_COLLECTED, too_many
from streamweave_lab.graph.items.stopping import each_item, item_failure, stopper_of, with_times
from streamweave_lab.graph.node import Node, Step
from streamweave_lab.graph.on_columns import TakesColumns
from streamweave_lab.graph.port import I_contra, O_co, T
from streamweave_lab.helpers.durations import Duration
from streamweave_lab.helpers.extras import needing
from streamweave_lab.helpers.platforms import refuse_in_browser
from streamweave_lab.helpers.showing import show, show_text
from streamweave_lab.operators.changes.halves import LEFT_OUT, AppliesToHalves, RowOutcome
from streamweave_lab.operators.combining.holding import do_in_turns
from streamweave_lab.operators.function_base import C, Failed, FunctionNode
from streamweave_lab.operators.map_process import Outcome, call_each

# The loops below spell out `out.append(…)`, because CPython 3.11 calls a method of a list faster than a bound method
# that is kept in a variable. They cost 3 % more than a comprehension, which could not say which item failed.

Where = Literal["processes", "threads"]


class Map(Step[I_contra, O_co], FunctionNode, AppliesToHalves):
    """Sends `f(item)` for every item, with the item's event time.

        sw.Map("squares", lambda n: n * n)  # 1, 2, 3 → 1, 4, 9
        sw.Map("kelvin", sw.col("temp") + 273.15)  # or a field name, or a list of names for a tuple

    Branches of a graph share their items: return a new item, such as `{**row, "price": 0}`, and do not change the old
    one. With `config=FlightsConfig` the node calls `f(item, config)` with the current configuration.

    `workers=2` calls `f` in two other processes, for work that keeps a processor busy. Results leave in the order of
    their items, and at most a few thousand items are in flight. `f`, the items and the results are sent as pickles,
    which also works for functions and classes of a notebook. If a worker process dies, a new one takes its place and
    its items are tried once more, so `f` may be called twice for an item; an item that ends its worker again leaves by
    `error` with a WorkerLostError. `on="threads"` uses threads instead, for functions that release the GIL.
    `run_to_end()` is deterministic: it uses no workers and calls `f` in this process.

    `timeout` needs `workers`. A worker then gets one item at a time, which slows quick functions down. If a call takes
    more than `timeout` seconds, the item leaves by `error` with a CallTimeoutError, and a new worker takes over. A
    process is killed; a thread cannot be, and is abandoned. A node abandons at most 100 calls; the next one hangs.

    Raises: GraphError if `workers` is less than 1, or `f` cannot be sent to a process; MissingExtraError if processes
    need cloudpickle and it is not installed.
    """

    one_value = True

    workers: int | None = None
    """How many workers call the function; None if the run's own loop calls it."""
    on: Where = "processes"
    """Whether the workers are processes or threads."""
    workers_lost: int = 0
    """How many worker processes have died in this run and were replaced."""

    spread = "anywhere"

    @property
    def keeps_times(self) -> bool:  # type: ignore[override]  # a constant in other nodes
        """Whether each item leaves at once; workers hold items back."""
        return not self.workers

    @overload
    def __init__(
        self,
        name: str,
        f: Callable[[I_contra], O_co] | Names,
        *,
        workers: int | None = None,
        on: Where = "processes",
        timeout: Duration | None = None,
    ) -> None: ...
    @overload
    def __init__(
        self,
        name: str,
        f: Callable[[I_contra, C], O_co],
        *,
        config: type[C],
        workers: int | None = None,
        on: Where = "processes",
        timeout: Duration | None = None,
    ) -> None: ...
    def __init__(
        self,
        name: str,
        f: Callable[..., Any] | Names,
        *,
        config: type[Config] | None = None,
        workers: int | None = None,
        on: Where = "processes",
        timeout: Duration | None = None,
    ) -> None:
        super().__init__(name, timeout=timeout)
        self._set_picker(f, config)
        _check_workers(self, self._f, workers, on)
        self.workers = workers
        self.on = on

    def __streamweave_facts__(self) -> Facts:
        facts = Facts(
            reads=self._function_reads(),
            sends="values",
            multiplies=False,
            depends_on_order=False,
            lineage="item",
            counters={"workers_lost": lambda: self.workers_lost if self.workers else None},
        )
        return self._passing_changes(facts)

    def _for_changes(self) -> Node:
        if self.workers:
            raise GraphError(f"{self!r} cannot have workers= on changes; leave that out, or move it before the Table")
        return super()._for_changes()

    def _outcome_of(self, row: Any) -> RowOutcome:
        if (result := self._checked_logic(copy(row))) is None:  # it may change the row, which its Table needs again
            raise TypeError(f"{self.name} gave None, which cannot be a row of a table; to leave rows out, use a Filter")
        return "out", result

    @property
    def logic(self) -> Callable[[Any], Any]:
        """The function called for an item, with the current configuration bound to it."""
        return self._logic

    def on_batch(self, port: str, batch: Batch) -> None:
        """Call the function for each item, and send the results. With workers, the engine calls `logic` instead."""
        if self._incoming_changes:
            self._take_changes(batch)
            return
        f = self._logic if self._call_timeout is None else self._call_in_time
        # The results, and the (index, error) of each item that has none.
        out, failed = call_each(f, each_item(self, batch.items, batch.times), stopper_of(self).stops_at)
        if out and type(out[0]) is CoroutineType:  # the function should have been awaited
            out, failed = self._without_coroutines(out, dict(failed))
        self._send_outcome(batch, out, failed)

    @property
    def _can_time_out(self) -> bool:
        """Whether `timeout` is allowed. Only a call in a worker can be given up."""
        return bool(self.workers)

    def _call_in_time(self, item: Any) -> Any:
        """Call the function in a thread, and raise if it takes longer than `timeout` in real seconds.

        This serves `run_to_end()`, which has no workers to enforce the timeout.
        """
        outcomes: list[Outcome] = []
        thread = Thread(target=lambda: outcomes.append(call_each(self._logic, [item])), daemon=True)
        thread.start()
        thread.join(self._call_timeout)
        if not outcomes:
            raise self._timeout_error()
        out, failed = outcomes[0]
        if failed:
            _, error = failed[0]
            raise error
        return out[0]

    def _without_coroutines(self, out: list[Any], failed: dict[int, Exception]) -> tuple[list[Any], Failed]:
        """Turn each result that is a coroutine into a failure of its item. `failed` has the errors by index."""
        results = iter(out)
        values = []
        for index in range(len(out) + len(failed)):
            if index not in failed:
                result = next(results)
                if type(result) is CoroutineType:
                    failed[index] = not_awaited_error(self.kind, result)
                else:
                    values.append(result)
        return values, sorted(failed.items())


def _check_workers(node: object, f: Callable[..., Any], workers: int | None, on: str) -> None:
    """Raise GraphError if `workers` or `on` is invalid, or if `f` cannot be pickled for a worker process."""
    if on not in ("processes", "threads"):
        raise GraphError(f'{node!r}: on must be "processes" or "threads", not {on!r}')
    if workers is None:
        return
    refuse_in_browser(f"{node!r} with workers", "threads or processes", "leave `workers` out")
    if isinstance(workers, bool) or not isinstance(workers, int) or workers < 1:
        raise GraphError(f"{node!r}: workers must be a whole number of at least 1, not {show(workers)}")
    if on == "processes":
        detach_notebook_models()
        Definitions().reachable_from(f)  # does the lazy imports that it uses
        try:
            as_bytes(f)
        except MissingExtraError:
            raise
        except user_failure() as error:
            raise GraphError(
                f"{node!r}: its function cannot be sent to a worker process: {show_text(error)}; use only plain data "
                f'and importable objects in it (create everything else inside the function), or on="threads"'
            ) from error


def as_bytes(content: object) -> bytes:
    """Pickle anything for a worker process. Functions and classes of a notebook are sent whole, others by name.

    Raises: MissingExtraError without cloudpickle; whatever pickling raises.
    """
    with needing("Map(workers=…) on processes", "workers"):
        cloudpickle = import_module("cloudpickle")
    dumped: bytes = cloudpickle.dumps(content, protocol=5)
    return dumped


class Filter(Step[T, T], FunctionNode, TakesColumns, AppliesToHalves):
    """Sends the items for which `f(item)` is true, with their event times.

        sw.Filter("even", lambda n: n % 2 == 0)  # 1, 2, 3, 4 → 2, 4
        sw.Filter("warm", sw.col("temp") > 20)  # drops items whose temp is missing, too

    With `config=FlightsConfig` the node calls `f(item, config)` with the current configuration. To use the other items
    as well, take a `Route`.
    """

    keeps_times = True
    one_value = True
    spread = "anywhere"

    @overload
    def __init__(self, name: str, f: Callable[[T], object] | str) -> None: ...
    @overload
    def __init__(self, name: str, f: Callable[[T, C], object], *, config: type[C]) -> None: ...
    def __init__(self, name: str, f: Callable[..., Any] | str, *, config: type[Config] | None = None) -> None:
        super().__init__(name)
        self._set_picker(f, config, read=predicate_of)  # a name or an expression is read as a condition

    def __streamweave_facts__(self) -> Facts:
        facts = Facts(
            reads=self._function_reads(Use.TRUTH),
            sends="items",
            multiplies=False,
            depends_on_order=False,
            drops="filtered it out",
            lineage="item",
            traits=("filters",),
            tally=lambda taken, sent: (taken, sent),
        )
        return self._passing_changes(facts)

    def _outcome_of(self, row: Any) -> RowOutcome:
        return ("out", row) if self._checked_logic(row) else LEFT_OUT

    def _take_columns(self, columns: Any, times: Any) -> None:
        """Filter a batch that has arrived as columns, without making rows of it."""
        from streamweave_lab.columns.evaluation import rows_where

        expression: Any = expression_of(self._logic)
        passing = rows_where(expression, columns)
        if len(passing) < len(columns):
            columns = columns.at(passing)
            if times:
                times = times.at(passing)
        self.send("out", columns, times)

    def on_batch(self, port: str, batch: Batch) -> None:
        """Call the function for each item, and send those for which it is true."""
        if self._incoming_changes:
            self._take_changes(batch)
            return
        if batch.times is not None:
            self._with_times(batch.items, batch.times)
            return
        f, unchecked = self._checked_logic, self._logic
        out: list[Any] = []
        for item in each_item(self, batch.items, None):
            try:
                if f(item):
                    out.append(item)
                f = unchecked
            except item_failure() as error:
                self.reject(item, error)
        self.send("out", out, None)

    def _with_times(self, items: list[Any], times: list[float]) -> None:
        f, unchecked = self._checked_logic, self._logic
        out: list[Any] = []
        out_times: list[float] = []
        for item, time in with_times(self, items, times):
            try:
                if f(item):
                    out.append(item)
                    out_times.append(time)
                f = unchecked
            except item_failure() as error:
                self.reject(item, error, time)
        self.send("out", out, out_times)


class FlatMap(Step[I_contra, O_co], FunctionNode):
    """Sends every item of the list `f(item)`, in order, each with the event time of the item it was made of.

        sw.FlatMap("words", lambda line: line.split())  # "so long", "bye" → "so", "long", "bye"

    `f` may return any iterable, or be a generator function. If the iterable raises halfway, none of its items are sent
    and the item leaves by `error`. A string, bytes or a dict is rejected: return `[text]` to send it whole, or
    `list(text)` to send its letters. With `config=FlightsConfig` the node calls `f(item, config)` with the current
    configuration.

    By default the node collects all results of an item before it sends them. It rejects an item with more than
    10,000,000 results, unless they are a list or tuple.

    `stream=True` removes this limit. It costs more for each item, so use it for long iterables:

    - Results leave as they are produced, and the generator waits while downstream nodes are busy.
    - If the generator raises, its earlier results stay sent, and the item leaves by `error`.
    - The next item, event time, checkpoints and changes of settings wait until the generator ends. So read an endless
      feed with a source, such as `Replay`.
    - `stop()` and the timeout of a drain close the generator. In a single-process run, a `Take` that has all its items
      also closes it.
    """

    keeps_times = True
    _streams = False

    spread = "anywhere"

    @overload
    def __init__(self, name: str, f: Callable[[I_contra], Iterable[O_co]] | str, *, stream: bool = False) -> None: ...
    @overload
    def __init__(
        self, name: str, f: Callable[[I_contra, C], Iterable[O_co]], *, config: type[C], stream: bool = False
    ) -> None: ...
    def __init__(
        self, name: str, f: Callable[..., Any] | str, *, config: type[Config] | None = None, stream: bool = False
    ) -> None:
        super().__init__(name)
        self._set_picker(f, config)
        self._streams = stream

    def __streamweave_facts__(self) -> Facts:
        return Facts(reads=self._function_reads(), depends_on_order=False, drops="made no item of it", lineage="item")

    def on_batch(self, port: str, batch: Batch) -> None:
        """Call the function for each item, and send everything that it returns."""
        if self._streams:
            do_in_turns(self, self._streaming(batch))
            return
        if batch.times is not None:
            self._with_times(batch.items, batch.times)
            return
        f, unchecked = self._checked_logic, self._logic
        out: list[Any] = []
        for item in each_item(self, batch.items, None):
            try:
                results = f(item)
                if type(results) is not list and type(results) is not tuple:
                    if type(results) in _NOT_LISTS:
                        raise _not_a_list(results)
                    # Before any is added to `out`, because it may raise halfway. A call of `collected` would be slower.
                    results = [*islice(results, MOST_COLLECTED + 1)]
                    if len(results) > MOST_COLLECTED:
                        raise _too_many_results(self.name, results)
                out += results
                f = unchecked
            except item_failure() as error:
                self.reject(item, error)
        self.send("out", out, None)

    def _with_times(self, items: list[Any], times: list[float]) -> None:
        f, unchecked = self._checked_logic, self._logic
        out: list[Any] = []
        out_times: list[float] = []
        for item, time in with_times(self, items, times):
            try:
                results = f(item)
                if type(results) is not list and type(results) is not tuple:
                    if type(results) in _NOT_LISTS:
                        raise _not_a_list(results)
                    results = [*islice(results, MOST_COLLECTED + 1)]
                    if len(results) > MOST_COLLECTED:
                        raise _too_many_results(self.name, results)
                out += results
                out_times += [time] * len(results)
                f = unchecked
            except item_failure() as error:
                self.reject(item, error, time)
        self.send("out", out, out_times)

    def _streaming(self, batch: Batch) -> Iterator[None]:
        """Send the results of each item, and yield after each result for a possible pause."""
        self.holds = len(batch)
        for item, time in with_times(self, batch.items, batch.times):
            self._item_time = time
            is_paused = False
            result = _NO_RESULT
            try:
                results = self._checked_logic(item)
                if type(results) in _NOT_LISTS:
                    raise _not_a_list(results)
                for result in results:
                    self.emit(self.out, result)
                    is_paused = True
                    yield
                    is_paused = False
            except item_failure() as error:
                if is_paused:  # the run has closed this work, which is no fault of the item
                    raise
                if result is not _NO_RESULT:
                    stopper_of(self).loop = None  # to continue at this item would send its first results again
                self.reject(item, error, time)
            self.holds -= 1


_NO_RESULT = object()
_NOT_LISTS = frozenset((str, bytes, bytearray, dict, type(None)))
"""Types that nearly always mean one item, though most of them can be iterated."""


def _too_many_results(node: str, results: list[Any]) -> ValueError:
    """Return the error for results that have passed the limit. Free them, as its traceback would keep them alive."""
    results.clear()
    return too_many(f"the function of {node}", "give the FlatMap stream=True to send them as they come")


def _not_a_list(result: Any) -> TypeError:
    """Return the error for a result of one of the `_NOT_LISTS` types."""
    if result is None:
        return TypeError("the function of a FlatMap returned None, not a list of items: return [] to send nothing")
    kind = type(result).__name__
    parts = "f(item).items()" if kind == "dict" else "list(f(item))"
    return TypeError(
        f"the function of a FlatMap returned a {kind}, not a list of items: return [it] to send it whole, or "
        f"{parts} to send its parts"
    )


class MapAsync(Step[I_contra, O_co], FunctionNode):
    """Sends `await f(item)` for every item, with the item's event time. At most `concurrency` items are in flight.

        async def fetch(url: str) -> bytes: ...

        sw.MapAsync("pages", fetch, concurrency=20)

    Results leave in the order of their items, or with `ordered=False` as soon as they are ready. An item whose
    coroutine raises leaves by `error`. With `config=FlightsConfig` the node calls `f(item, config)` with the current
    configuration.

    A call that takes more than `timeout` seconds is cancelled and has a second to clean up; its item leaves by `error`
    with a CallTimeoutError. A node abandons at most 100 calls that do not end; the next one hangs. Without `timeout`, a
    call that hangs makes the run not ready. A `Call` also has a rate, further attempts, batches and threads.

    Raises: GraphError if `concurrency` is less than 1.
    """

    awaits = True

    spread = "anywhere"

    @overload
    def __init__(
        self,
        name: str,
        f: Callable[[I_contra], Coroutine[Any, Any, O_co]],
        *,
        concurrency: int,
        ordered: bool = True,
        timeout: Duration | None = None,
    ) -> None: ...
    @overload
    def __init__(
        self,
        name: str,
        f: Callable[[I_contra, C], Coroutine[Any, Any, O_co]],
        *,
        concurrency: int,
        ordered: bool = True,
        config: type[C],
        timeout: Duration | None = None,
    ) -> None: ...
    def __init__(
        self,
        name: str,
        f: Callable[..., Any],
        *,
        concurrency: int,
        ordered: bool = True,
        config: type[Config] | None = None,
        timeout: Duration | None = None,
    ) -> None:
        super().__init__(name, timeout=timeout)
        self._set_function(f, config)
        self._set_concurrency(concurrency)
        self.ordered = ordered

    def __streamweave_facts__(self) -> Facts:
        return Facts(reads=self._function_reads(), multiplies=False, depends_on_order=False)

    def work(self, item: Any) -> CoroutineType[Any, Any, Any]:
        """Return the coroutine of one item, for the engine to await. An `async def` would cost a second coroutine."""
        coroutine: CoroutineType[Any, Any, Any] = self._logic(item)
        return coroutine
