"""Folds: results of a window that are updated with each item, so that the items need not be kept.

`sum`, `min` and `max` hide Python's own functions in this file.
"""

from __future__ import annotations

import builtins
from collections.abc import Callable
from dataclasses import dataclass
from decimal import Decimal
from functools import reduce
from operator import add
from typing import Any, Generic, NamedTuple, TypeVar

from streamweave_lab.graph.functions import check_function
from streamweave_lab.operators.windows.ordering import NotANumberError, check_order, check_orders, is_nan

I = TypeVar("I", contravariant=True, bound=Any)  # noqa: E741 - the item, as in Step[I, O]
V = TypeVar("V", bound=Any)
K = TypeVar("K", bound=Any)
A = TypeVar("A", bound=Any)
S = TypeVar("S", bound=Any)


class WindowResult(NamedTuple, Generic[K, V]):
    """The result of a fold for one key in one window; `start` and `end` are event times in seconds."""

    key: K
    start: float
    end: float
    value: V


class AtOnce(NamedTuple):
    """A faster way to do many steps of a fold at once. `value(item)` is called once for each item."""

    value: Callable[[Any], Any]
    take: Callable[[Any, list[Any]], Any]
    """Returns the accumulator after a step for each of these values, in order. If it raises, nothing has changed."""


@dataclass(frozen=True, slots=True)
class Fold(Generic[I, V]):
    """Takes items one at a time: `accumulator = step(accumulator, item)`, and at the end `result(accumulator)`.

    The functions `sw.count`, `sw.sum`, `sw.fold` and so on make folds; you can also make your own. Each pane begins
    with a copy of `initial`. Without `result`, the accumulator itself is the result. `merge(first, second)` returns the
    accumulator of the items of both, and may change `first`; without it, sessions keep their items. `save` turns an
    accumulator into plain data, and `load` reverses that.
    """

    initial: Any
    step: Callable[[Any, I], Any]
    result: Callable[[Any], V] | None = None
    merge: Callable[[Any, Any], Any] | None = None
    save: Callable[[Any], Any] | None = None
    load: Callable[[Any], Any] | None = None
    plain: bool = False
    """Whether accumulators are plain data that never change in place, so that early results need no copy."""
    at_once: AtOnce | None = None
    """How to take many items of a key at once; None to take them one by one."""
    name: str = ""
    """The name of a fold of this package, such as "sum". Checkpoints save it, to know what the accumulators mean."""
    of: Callable[[Any], Any] | Callable[[Any, Any], Any] | None = None
    """The user's function in such a fold."""


def fold(initial: V, f: Callable[[V, S], V], *, merge: Callable[[V, V], V] | None = None) -> Fold[S, V]:
    """Fold items with a function of your own: `value = f(value, item)`, beginning with a copy of `initial`.

        sw.fold(1, lambda product, item: product * item)

    Items come in the order in which they arrived. `f` may change the value in place and return it, as with
    `seen.append(item)` before `return seen`; but if it raises after that, the change stays. If a pane may be sent
    again, as with `early` or `allowed_lateness`, a copy is sent, so a result does not change after it was sent.

    `merge(first, second)` combines the values of two sessions that become one. Without it, sessions keep their items,
    and go through them again in the order in which they arrived. Other windows do not need it.
    """
    check_function("sw.fold()", "f", f, needed=True)
    check_function("sw.fold()", "merge", merge)
    return Fold(initial, f, merge=merge, name="fold", of=f)


def count() -> Fold[Any, int]:
    """Count the items of a pane."""
    at_once = AtOnce(type, lambda n, kinds: n + len(kinds))
    return Fold(0, lambda n, _item: n + 1, merge=add, plain=True, at_once=at_once, name="count")


def sum(f: Callable[[S], float]) -> Fold[S, float]:  # noqa: A001 - read as sw.sum
    """Add up `f(item)`. An item for which that is NaN or None leaves by `error`."""
    check_function("sw.sum()", "f", f, needed=True)
    return Fold(
        0,
        lambda total, item: _plus(total, f(item)),
        merge=add,
        plain=True,
        at_once=AtOnce(f, _added),
        name="sum",
        of=f,
    )


def mean(f: Callable[[S], float]) -> Fold[S, float]:
    """Calculate the arithmetic mean of `f(item)`. An item for which that is NaN or None leaves by `error`."""
    check_function("sw.mean()", "f", f, needed=True)

    def merge(one: tuple[int, float], other: tuple[int, float]) -> tuple[int, float]:
        return one[0] + other[0], one[1] + other[1]

    def step(seen: tuple[int, float], item: S) -> tuple[int, float]:
        value: Any = f(item)
        return seen[0] + 1, _plus(seen[1], float(value) if type(value) is Decimal else value)

    return Fold(
        (0, 0.0),
        step,
        lambda seen: seen[1] / seen[0],
        merge=merge,
        plain=True,
        at_once=AtOnce(f, lambda seen, values: (seen[0] + len(values), _added(seen[1], values))),
        name="mean",
        of=f,
    )


def min(f: Callable[[S], V]) -> Fold[S, V]:  # noqa: A001 - read as sw.min
    """Find the smallest `f(item)`.

    An item leaves by `error` if its value cannot be ordered: None, NaN, or a value that cannot be compared with those
    before it. So the result does not depend on the order of the items.
    """
    check_function("sw.min()", "f", f, needed=True)

    def step(smallest: Any, item: S) -> Any:
        value: Any = check_order(f(item))
        return value if smallest is _NOTHING or value < smallest else smallest

    def take(known: Any, values: list[Any]) -> Any:
        check_orders(values)
        return builtins.min(values if known is _NOTHING else [known, *values])

    def merge(one: Any, other: Any) -> Any:
        return other if other < one else one

    return Fold(_NOTHING, step, merge=merge, plain=True, at_once=AtOnce(f, take), name="min", of=f)


def max(f: Callable[[S], V]) -> Fold[S, V]:  # noqa: A001 - read as sw.max
    """Find the greatest `f(item)`. An item whose value cannot be ordered leaves by `error`, as for `sw.min`."""
    check_function("sw.max()", "f", f, needed=True)

    def step(greatest: Any, item: S) -> Any:
        value: Any = check_order(f(item))
        return value if greatest is _NOTHING or value > greatest else greatest

    def take(known: Any, values: list[Any]) -> Any:
        check_orders(values)
        return builtins.max(values if known is _NOTHING else [known, *values])

    def merge(one: Any, other: Any) -> Any:
        return other if other > one else one

    return Fold(_NOTHING, step, merge=merge, plain=True, at_once=AtOnce(f, take), name="max", of=f)


def _plus(total: Any, value: Any) -> Any:
    if type(value) is not int and is_nan(value):
        raise NotANumberError
    return total + value


def _added(total: Any, values: list[Any]) -> Any:
    """Add values one by one. `sum` rounds floats differently since Python 3.12, so results would depend on batches."""
    result = reduce(add, values, total)
    if is_nan(result):  # which is right if it comes from infinities
        for value in values:
            _plus(0, value)
    return result


class _Nothing:
    """The value of no items. There is one instance, which copies share."""

    def __deepcopy__(self, _memo: object) -> _Nothing:
        return self


_NOTHING = _Nothing()

FOLDS: tuple[Callable[..., Any], ...] = (fold, count, sum, mean, min, max)
"""The functions that make folds, to recognise one that was given as `how` without calling it."""
