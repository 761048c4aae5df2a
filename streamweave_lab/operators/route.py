"""Route, which sends items to several ports, and Iterate, which repeats a function until its result has converged.

Neither keeps anything between items. An item on which a user's function raises leaves by the port `error`. Both also
reject a coroutine as a result, because it would count as true although nobody has awaited it.
"""

from __future__ import annotations

import re
from collections.abc import Callable
from inspect import Parameter
from types import CoroutineType
from typing import TYPE_CHECKING, Any, Generic, overload

from streamweave_lab.errors import GraphError
from streamweave_lab.graph.batch import Batch, Failure
from streamweave_lab.graph.facts import Facts, Read
from streamweave_lab.graph.fields.picking import expression_of, is_named, predicate_of
from streamweave_lab.graph.fields.settings import Bind, TakesSettings, bound_function
from streamweave_lab.graph.fields.uses import Use
from streamweave_lab.graph.items.stopping import each_item, item_failure, with_times
from streamweave_lab.graph.node import Step
from streamweave_lab.graph.on_columns import TakesColumns
from streamweave_lab.graph.port import In, Inlet, Out, T, named_outputs
from streamweave_lab.helpers.typehints import signature_of
from streamweave_lab.operators.changes.halves import AppliesToHalves, RowOutcome
from streamweave_lab.operators.function_base import NOT_VALUES, FunctionNode, check_value, refusing_coroutines


class Route(AppliesToHalves, Inlet[T], TakesSettings, TakesColumns, Generic[T]):
    """Sends each item, with its event time, by the port of the first predicate that is true for it.

        parity = sw.Route("parity", even=lambda n: n % 2 == 0)
        parity["even"] >> sw.Collect("evens")
        parity.rest >> sw.Collect("odds")

    Each predicate has a port of its name. Items for which no predicate is true leave by `rest`; there is no port `out`.
    An item on which a predicate raises leaves by `error`.

    Raises: GraphError without predicates, or if a predicate has the name of another port.
    """

    keeps_times = True  # each item leaves at once, with its own event time

    in_: In[T]
    rest: Out[T]
    error: Out[Failure[Any]]

    spread = "anywhere"  # any shard may process any item

    def __init__(self, name: str, /, **predicates: Callable[[T], object] | str) -> None:
        super().__init__(name)
        if not predicates:
            raise GraphError(f"{self!r} has no predicates; give it some, such as even=is_even")
        for port in predicates:
            if port in ("in", "in_", "out", "late", *self.outputs) or not re.fullmatch(r"\w+", port):
                raise GraphError(f"{self!r} cannot have a port {port!r}; choose another name")
        # `predicate_of` also turns a field name or a `sw.col` condition into a function.
        self._predicates = {port: predicate_of(self, port, predicate) for port, predicate in predicates.items()}
        # Ports are drawn in this order, so `rest` and `error` are last.
        routes = {port: Out[Any](self, port) for port in predicates}
        self.outputs = {**routes, **self.outputs}

    def __streamweave_facts__(self) -> Facts:
        facts = Facts(
            reads=tuple(Read(predicate, Use.TRUTH) for predicate in self._predicates.values()),
            sends="items",
            multiplies=False,
            depends_on_order=False,
            drops="sent it by another port",
            lineage="item",
        )
        return self._passing_changes(facts)

    def _outcome_of(self, row: Any) -> RowOutcome:
        for port, predicate in self._predicates.items():
            if type(answer := predicate(row)) is CoroutineType:
                check_value(self, port, answer)  # raises
            if answer:
                return port, row
        return "rest", row

    def __getitem__(self, port: str) -> Out[T]:
        """Return the output port of a predicate, or `rest`. Raises: GraphError if there is no such port."""
        if port not in self.outputs or port == "error":
            routes = ", ".join(map(repr, [*self._predicates, "rest"]))
            raise GraphError(f"{self!r} has no route {port!r}; it has {routes}")
        return self.outputs[port]

    @property
    def functions(self) -> tuple[Callable[[Any], Any], ...]:
        """The predicates, in the order in which they are called."""
        return tuple(self._predicates.values())

    def _bind_expressions(self, bind: Bind) -> None:
        self._predicates = {port: bound_function(predicate, bind) for port, predicate in self._predicates.items()}

    if not TYPE_CHECKING:  # these only explain mistakes, which type checkers should still find

        def __rshift__(self, target: object) -> object:
            raise GraphError(f"{self!r} >> {target!r}: it has no port out; {named_outputs(self)}")

        def __getattr__(self, name: str) -> Any:
            if name in self.__dict__.get("_predicates", ()):
                raise AttributeError(f'a route is not an attribute; write {self.name}["{name}"]')
            return super().__getattr__(name)

    def on_batch(self, port: str, batch: Batch) -> None:
        """Split the batch by the first predicate, the rest of it by the second, and so on."""
        if self._incoming_changes:
            self._take_changes(batch)
            return
        for name, predicate in self._predicates.items():
            accepted, batch = self._split(predicate, batch)
            if accepted.items:
                self.send(name, accepted.items, accepted.times)
            if not batch.items:
                return
        self.send("rest", batch.items, batch.times)

    def _ports_with_columns(self) -> tuple[str, ...]:
        return (*self._predicates, "rest")

    def _take_columns(self, columns: Any, times: Any) -> None:
        import numpy as np

        from streamweave_lab.columns.evaluation import rows_where

        rest = np.arange(len(columns))
        rows_by_port: dict[str, Any] = {}
        for port, predicate in self._predicates.items():
            if len(rest):
                expression: Any = expression_of(predicate)
                passing = rows_where(expression, columns.at(rest) if rows_by_port else columns)
                rows_by_port[port] = rest.take(passing)
                rest = np.delete(rest, passing)
        for port, rows in (rows_by_port | {"rest": rest}).items():  # only now, because a predicate may need rows
            self.send(port, columns.at(rows), times and times.at(rows))

    def _split(self, predicate: Callable[[Any], object], batch: Batch) -> tuple[Batch, Batch]:
        """Return the items for which `predicate` is true, and the others. Reject those on which it raises."""
        if batch.times is not None:
            return self._split_with_times(predicate, batch.items, batch.times)
        f = refusing_coroutines(self.kind, predicate)
        accepted: list[Any] = []
        others: list[Any] = []
        for item in each_item(self, batch.items, None):
            try:
                if f(item):
                    accepted.append(item)
                else:
                    others.append(item)
                f = predicate  # one item has passed the check for coroutines, and the others skip it
            except item_failure() as error:
                self.reject(item, error)
        return Batch(accepted), Batch(others)

    def _split_with_times(
        self, predicate: Callable[[Any], object], items: list[Any], times: list[float]
    ) -> tuple[Batch, Batch]:
        """Do the same for items with event times. This loop runs for every item, so it is not shared with `_split`."""
        f = refusing_coroutines(self.kind, predicate)
        accepted: list[Any] = []
        others: list[Any] = []
        accepted_times: list[float] = []
        other_times: list[float] = []
        for item, time in with_times(self, items, times):
            try:
                if f(item):
                    accepted.append(item)
                    accepted_times.append(time)
                else:
                    others.append(item)
                    other_times.append(time)
                f = predicate  # one item has passed the check for coroutines, and the others skip it
            except item_failure() as error:
                self.reject(item, error, time)
        return Batch(accepted, accepted_times), Batch(others, other_times)


class Iterate(Step[T, T], FunctionNode):
    """Repeats `value = f(value)`, beginning with the item, until the value has converged, and sends that value.

        sw.Iterate("halved", lambda n: n // 2, until=lambda n: n < 10, limit=20)  # 100, 7 → 6, 7

    `until(value)` says whether a value has converged; the item itself is tested first. If `until` takes two arguments,
    `until(before, after)` compares the values before and after a round. Without `until` the value has converged when a
    round does not change it: `after == before`.

    If the value has not converged after `limit` rounds, it leaves by the port `unconverged`; draw an edge from there to
    another Iterate or to a sink. An item on which `f` or `until` raises leaves by `error`. Items keep their order and
    their event times.

    `f` must return a new value and not change the old one. All rounds of an item are made in one turn, and nothing else
    runs on the loop meanwhile, so choose `limit` with that in mind too.

    Raises: GraphError if `limit` is less than 1, or `f` or `until` is not a function.
    """

    unconverged: Out[T]
    one_value = True  # so `f` may not be a generator function

    spread = "anywhere"  # any shard may process any item

    @overload
    def __init__(
        self, name: str, f: Callable[[T], T], *, until: Callable[[T], object] | str | None = None, limit: int
    ): ...
    @overload
    def __init__(self, name: str, f: Callable[[T], T], *, until: Callable[[T, T], object], limit: int): ...
    def __init__(
        self, name: str, f: Callable[[T], T], *, until: Callable[..., object] | str | None = None, limit: int
    ) -> None:
        super().__init__(name)
        self._set_function(f, config=None)  # checks `f`, and keeps it as `_logic`
        if until is not None and not callable(until) and not is_named(until):
            raise GraphError(f"{self!r}: until= needs a function of one value, or of two, not {until!r}")
        until = None if until is None else predicate_of(self, "until", until)
        if not isinstance(limit, int) or limit < 1:
            raise GraphError(f"{self!r}: limit= needs a number of rounds, at least 1, not {limit!r}")
        self._until = until
        self._limit = limit
        self._rounds = _loop_for(until)
        """The function that makes all rounds of one item."""

    def __streamweave_facts__(self) -> Facts:
        return Facts(
            reads=(Read(self._logic), Read(self._until)), multiplies=False, depends_on_order=False, lineage="item"
        )

    def _bind_expressions(self, bind: Bind) -> None:
        super()._bind_expressions(bind)
        if self._until is not None:
            self._until = bound_function(self._until, bind)

    def on_batch(self, port: str, batch: Batch) -> None:
        """Repeat the function for each item."""
        repeat = self._rounds
        f = self._logic
        until = self._until
        limit = self._limit
        # The values and their event times, by whether they have converged.
        results: dict[bool, tuple[list[Any], list[Any]]] = {True: ([], []), False: ([], [])}
        for item, time in with_times(self, batch.items, batch.times):
            try:
                converged, value = repeat(item, f, until, limit)
                if type(converged) in NOT_VALUES:  # a coroutine counts as true
                    check_value(self, "until", converged)  # raises
                if type(value) is CoroutineType:
                    check_value(self, "f", value)
            except item_failure() as error:
                self.reject(item, error, time)
            else:
                values, value_times = results[bool(converged)]
                values.append(value)
                value_times.append(time)
        for converged, (values, value_times) in results.items():
            if values:
                output = "out" if converged else "unconverged"
                self.send(output, values, None if batch.times is None else value_times)


def _loop_for(until: Callable[..., object] | None) -> Callable[..., tuple[object, Any]]:
    """Return the one of the three loops below that fits `until`.

    Each loop returns whether the value has converged, and the last value. It stops early if `f` returns a coroutine,
    which `Iterate.on_batch` then rejects.
    """
    if until is None:
        return _until_settled
    return _until_pair if _takes_two(until) else _until_value


def _until_value(value: Any, f: Callable[..., Any], until: Any, limit: int) -> tuple[object, Any]:
    """Repeat `f` until `until(value)` is true."""
    for _ in range(limit):
        if converged := until(value):
            return converged, value
        value = f(value)
        if type(value) is CoroutineType:
            return True, value
    return until(value), value


def _until_pair(value: Any, f: Callable[..., Any], until: Any, limit: int) -> tuple[object, Any]:
    """Repeat `f` until `until(before, after)` is true."""
    for _ in range(limit):
        before = value
        value = f(value)
        if type(value) is CoroutineType:
            return True, value
        if converged := until(before, value):
            return converged, value
    return False, value


def _until_settled(value: Any, f: Callable[..., Any], _until: Any, limit: int) -> tuple[object, Any]:
    """Repeat `f` until it no longer changes the value."""
    return _until_pair(value, f, lambda before, after: bool(before == after), limit)


def _takes_two(until: Callable[..., object]) -> bool:
    """Return whether `until` has exactly two required positional parameters."""
    try:
        parameters = signature_of(until).parameters.values()
    except (TypeError, ValueError):  # some built-in functions have no signature
        return False
    positional = (Parameter.POSITIONAL_ONLY, Parameter.POSITIONAL_OR_KEYWORD)
    required = [each for each in parameters if each.kind in positional and each.default is Parameter.empty]
    return len(required) == 2
