"""Folds: the aggregates of Window and Reduce, which are updated with each item so that the items need not be kept.

A `Fold` starts with an accumulator, updates it in a `step` for each item, and makes the `result` of it. For a mean, the
items 3 and 5 take it from (0, 0.0) to (2, 8.0), which gives 4.0. There is one accumulator for each pane, that is, for
each key in each window. The public functions here (`sw.count`, `sw.mean`, …) build the folds.

Most take a field name, a `sw.col` expression or a function. `_as_function` turns each into a function of an item, and
`expression_of` returns None if that is the user's own. A fold of a field or an expression skips missing values, as
pandas does, and its calculation is in `arithmetic.py`. A fold of a function refuses them: it raises, and the item
leaves its node by the port `error`.

`sum`, `min` and `max` hide Python's own functions in this file.
"""

from __future__ import annotations

import builtins
import warnings
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field, fields, replace
from datetime import date, timedelta
from decimal import Decimal
from functools import partial, reduce, wraps
from numbers import Integral, Number
from operator import add, gt, lt
from typing import Any, Generic, NamedTuple, TypeVar, overload

from streamweave_lab.errors import GraphError
from streamweave_lab.graph.checks.user_functions import check_function
from streamweave_lab.graph.copying.value_shapes import can_change
from streamweave_lab.graph.fields.expressions import Expression
from streamweave_lab.graph.fields.no_values import AGGREGATE_MAKERS, Aggregate, Compared
from streamweave_lab.graph.fields.on_rows import is_condition
from streamweave_lab.graph.fields.picking import (
    Names,
    expression_of,
    is_named,
    live_picker,
    may_be_mistaken_text,
    names_of,
    picker,
)
from streamweave_lab.graph.values.missing import is_missing
from streamweave_lab.graph.values.ordering import NotANumberError, check_order, check_orders, is_nan
from streamweave_lab.helpers.showing import show
from streamweave_lab.operators.windows.folds import arithmetic
from streamweave_lab.operators.windows.folds.arithmetic import Arithmetic

I = TypeVar("I", contravariant=True, bound=Any)  # noqa: E741 - the item, as in Step[I, O]
V = TypeVar("V", bound=Any)
K = TypeVar("K", bound=Any)
A = TypeVar("A", bound=Any)
S = TypeVar("S", bound=Any)


class WindowResult(NamedTuple, Generic[K, V]):
    """The result of a fold for one key in one window; `start` and `end` are event times in seconds.

    They count from 1970-01-01 UTC, even if the window has a zone. To get a local time, call
    `datetime.fromtimestamp(result.start, ZoneInfo("Europe/Berlin"))`.
    """

    key: K
    start: float
    end: float
    value: V


class AtOnce(NamedTuple):
    """A faster way to do many steps of a fold at once. `value(item)` is called once for each item."""

    value: Callable[[Any], Any]
    take: Callable[[Any, list[Any]], Any]
    """Returns the accumulator after a step for each of these values, in order. If it raises, nothing has changed."""
    add: Callable[[Any, Any], Any] | None = None
    """Returns the accumulator after one value, for a fold that skips None. Aggregates can then share a `value`."""


@dataclass(frozen=True, slots=True)
class Fold(Aggregate, Generic[I, V]):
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
    """For a fold of this package: the function that the user gave, or that was made of a field name."""
    parts: Mapping[str, Fold[Any, Any]] | None = None
    """The folds by name, if this one stands for several. Its accumulator is a tuple of theirs, in this order."""
    check: Callable[[list[Any]], object] | None = None
    """Raises if `at_once.take` would for these values, but changes nothing.

    A fold whose accumulator changes in place has this, so that an item can be refused before any aggregate changes.
    """
    columns: tuple[str, ...] | None = None
    """How the result is spread over columns if a window has several named aggregates. None gives one column.

    `("p50", "p99")` gives `name_p50` and `name_p99` for a result with two members. `()` means that the result is an
    item, with a column for each of its fields.
    """
    with_of: Callable[[Any], Fold[Any, Any]] | None = field(default=None, repr=False, compare=False)
    """For a fold of this package: returns the same fold for another `of`. It is used when a `sw.setting` changes."""
    places: int = 0
    """For `sw.top` and `sw.bottom`: how many items they keep."""

    @property
    def changes_in_place(self) -> bool:
        """Whether a user's function gets an accumulator that it can change before it raises."""
        if self.parts:
            return any(part.changes_in_place for part in self.parts.values())
        return is_users_fold(self) and can_change(self.initial)

    @property
    def _counts_each_item(self) -> bool:
        """Whether it may count, add up or rank its items. One that picks a value, such as the last, does not."""
        if self.parts:
            return any(part._counts_each_item for part in self.parts.values())
        return is_users_fold(self) or self.name in ("count", "sum", "mean", "std", "quantiles", "top", "bottom")

    def __eq__(self, other: object) -> Any:
        if isinstance(other, str | Number | date | timedelta):  # as in sw.previous("door") == "open"
            self._refuse()
        names = [each.name for each in fields(self) if each.compare]
        is_equal = type(other) is type(self) and [getattr(self, n) for n in names] == [getattr(other, n) for n in names]
        return Compared(self, is_true=is_equal) if other is None or isinstance(other, Fold) else NotImplemented

    def __ne__(self, other: object) -> Any:
        equal = self.__eq__(other)
        return equal if equal is NotImplemented else Compared(self, is_true=not equal)

    def _as_written(self) -> str:
        if self.name == "count" and self.of is None:
            return "sw.count()"
        has_more_arguments = self.places or self.name in ("quantiles", "max_by", "min_by")
        if self.of is None or expression_of(self.of) is None or has_more_arguments:
            return f"sw.{self.name or 'Fold'}(…)"
        return written(self.name, self.of)


def is_users_fold(how: Fold[Any, Any]) -> bool:
    """Return whether a single aggregate has the user's own function, from `sw.Fold(…)` or `sw.fold(…)`."""
    return how.name in ("", "fold")


def fold(initial: V, f: Callable[[V, S], V], *, merge: Callable[[V, V], V] | None = None) -> Fold[S, V]:
    """Fold items with a function of your own: `value = f(value, item)`, beginning with a copy of `initial`.

        sw.fold(1, lambda product, item: product * item)

    Items come in the order in which they arrived. `f` may change the value in place and return it, as with
    `seen.append(item)` before `return seen`; but if it raises after that, the change stays. If a pane may be sent
    again, as with `early` or `allowed_lateness`, a copy is sent, so a result does not change after it was sent.

    `merge(first, second)` combines the values of two sessions that become one. Without it, sessions keep their items,
    and go through them again in the order in which they arrived. If `initial` is a number or a tuple of numbers that
    changes nothing in a merge, sliding windows use it too: they fold each item once, and merge slices in time order.
    """
    check_function("sw.fold()", "f", f, needed=True)
    check_function("sw.fold()", "merge", merge)
    return Fold(initial, f, merge=merge, name="fold", of=f)


def count(f: Callable[[Any], Any] | str | None = None) -> Fold[Any, int]:
    """Count the items of a pane. `sw.count("temp")` counts those in which that field is not missing.

    As in SQL, False is not missing, and the run warns if a condition gives it. `sw.sum(sw.col("temp") > 30)` counts the
    items for which a condition is true.
    """
    if f is not None:
        value_of = _as_function("count", f)
        expression = expression_of(value_of)
        if expression is None or is_condition(expression):
            return _skipping_fold("count", value_of, arithmetic.counting_conditions(written("count", value_of)))
        return _skipping_fold("count", value_of, arithmetic.COUNT)
    # Only the number of values matters, and `type` is a fast function that accepts any item.
    at_once = AtOnce(type, lambda n, kinds: n + len(kinds))
    return Fold(0, lambda n, _item: n + 1, merge=add, plain=True, at_once=at_once, name="count")


def sum(f: Callable[[S], float] | str) -> Fold[S, float]:  # noqa: A001 - read as sw.sum
    """Add up a field, or `f(item)`.

    Missing values of a field are skipped, and the sum of none is 0. An item for which a function gives NaN or None
    leaves by `error`.
    """
    value_of = _as_function("sum", f)
    if expression_of(value_of) is not None:
        return _skipping_fold("sum", value_of, arithmetic.summing(written("sum", value_of)))
    return Fold(
        0,
        lambda total, item: _plus(total, value_of(item)),
        merge=add,
        plain=True,
        at_once=AtOnce(value_of, _add_all),
        name="sum",
        of=value_of,
    )


@overload
def mean(f: Callable[[S], float]) -> Fold[S, float]: ...
@overload
def mean(f: str) -> Fold[Any, float | None]: ...
def mean(f: Any) -> Fold[Any, Any]:
    """Calculate the arithmetic mean of a field, or of `f(item)`.

    Missing values of a field are skipped, and the mean of none is None. An item for which a function gives NaN or None
    leaves by `error`.
    """
    f = _as_function("mean", f)
    if expression_of(f) is not None:
        return _skipping_fold("mean", f, arithmetic.averaging(written("mean", f)))

    # The accumulator is (count, total).
    def merge(one: tuple[int, float], other: tuple[int, float]) -> tuple[int, float]:
        return one[0] + other[0], one[1] + other[1]

    def step(accumulator: tuple[int, float], item: Any) -> tuple[int, float]:
        value: Any = f(item)
        return accumulator[0] + 1, _plus(accumulator[1], float(value) if type(value) is Decimal else value)

    def take(accumulator: tuple[int, float], values: list[Any]) -> tuple[int, float]:
        try:
            return accumulator[0] + len(values), _add_all(accumulator[1], values)
        except TypeError:  # perhaps a Decimal, which cannot be added to a float
            return accumulator[0] + len(values), _add_all(
                accumulator[1], [float(v) if type(v) is Decimal else v for v in values]
            )

    return Fold(
        (0, 0.0),
        step,
        lambda accumulator: accumulator[1] / accumulator[0] if accumulator[0] else None,
        merge=merge,
        plain=True,
        at_once=AtOnce(f, take),
        name="mean",
        of=f,
    )


def min(f: Callable[[S], V] | Names) -> Fold[S, V]:  # noqa: A001 - read as sw.min
    """Find the smallest value of a field, or the smallest `f(item)`.

    Missing values of a field are skipped, and the smallest of none is None. An item leaves by `error` if its value
    cannot be ordered: None or NaN from a function, or a value that cannot be compared with those before it. So the
    result does not depend on the order of the items.
    """
    return _extreme("min", f, greatest=False)


def max(f: Callable[[S], V] | Names) -> Fold[S, V]:  # noqa: A001 - read as sw.max
    """Find the greatest value of a field, or the greatest `f(item)`. The rules are those of `sw.min`."""
    return _extreme("max", f, greatest=True)


def _extreme(name: str, f: Callable[[S], V] | Names, *, greatest: bool) -> Fold[S, V]:
    """Return the fold for the smallest or the `greatest` value. Of equal values it keeps the first."""
    value_of = _as_function(name, f)
    if expression_of(value_of) is not None:
        owner = _name_for_text_warning(name, value_of)
        return _skipping_fold(name, value_of, arithmetic.extreme(owner, greatest=greatest))
    beats, best_of = (gt, builtins.max) if greatest else (lt, builtins.min)

    def step(best: Any, item: S) -> Any:
        value: Any = check_order(value_of(item))
        return value if best is None or beats(value, best) else best

    def take(known: Any, values: list[Any]) -> Any:
        check_orders(values)
        return best_of(values if known is None else [known, *values])

    def merge(one: Any, other: Any) -> Any:
        return other if one is None or (other is not None and beats(other, one)) else one

    return Fold(None, step, None, merge, plain=True, at_once=AtOnce(value_of, take), name=name, of=value_of)


def std(f: Callable[[S], float] | str) -> Fold[S, float | None]:
    """Calculate the standard deviation of a sample, as pandas does: None for fewer than two values.

    Missing values of a field are skipped. An item for which a function gives NaN or None leaves by `error`.
    """
    value_of = _as_function("std", f)
    return _skipping_fold("std", value_of, arithmetic.deviating(written("std", value_of)))


def first(f: Callable[[S], V] | Names, *, by: Callable[[S], Any] | str | None = None) -> Fold[S, V]:
    """Keep the value of a field, or `f(item)`, that arrived first; with `by`, that of the item with the least `by`.

        sw.first("price", by="at")  # the opening price, in whichever order the trades arrive

    Of items with equal `by`, the earlier one stays; in sliding windows and sessions, that is only sure for items that
    arrive in time order. Items whose `by` is missing are skipped.
    Missing values of a field are skipped, and the first of none is None. An item for which a function gives NaN or None
    leaves by `error`. Without `by`, sessions keep their items, to know the order when two of them become one.

    Without `by`, the source's lag does not change which item is the first, and a window warns once if the items of a
    pane arrive out of time order.
    """
    if by is not None:
        return _in_order("first", f, by)
    return _skipping_fold("first", _as_function("first", f), arithmetic.FIRST)


def last(f: Callable[[S], V] | Names, *, by: Callable[[S], Any] | str | None = None) -> Fold[S, V]:
    """Keep the value of a field, or `f(item)`, that arrived last; with `by`, that of the item with the greatest `by`.

    Of items with equal `by`, the later one stays. Without `by`, the source's lag does not change which item is the
    last, and a window warns once if the items of a pane arrive out of time order. The other rules are those of
    `sw.first`.
    """
    if by is not None:
        return _in_order("last", f, by)
    return _skipping_fold("last", _as_function("last", f), arithmetic.LAST)


def count_distinct(f: Callable[[S], Any] | Names) -> Fold[S, int]:
    """Count the different values of a field, or of `f(item)`. The count is exact, so each of them is kept.

    Missing values of a field are skipped. An item leaves by `error` if a function gives NaN or None for it, or if its
    value cannot be hashed.
    """
    return _skipping_fold("count_distinct", _as_function("count_distinct", f), arithmetic.DISTINCT)


def _asking_for_keywords(make: Callable[..., Fold[Any, Any]]) -> Callable[..., Fold[Any, Any]]:
    """Add a warning to `max_by` or `min_by` for two positional arguments, because SQL has the opposite order."""

    @wraps(make)
    def checked(*args: Any, **kwargs: Any) -> Fold[Any, Any]:
        made = make(*args, **kwargs)
        if len(args) == 2 and args[1] is not None and repr(args[0]) != repr(args[1]):
            by, pick = (show(each, 80) if is_named(each) else getattr(each, "__name__", "…") for each in args)
            warnings.warn(
                f"sw.{made.name}({by}, {pick}) compares by its first argument, but SQL's {made.name} by its second; "
                f"write sw.{made.name}(by={by}, pick={pick}) to keep this meaning, or swap the two",
                stacklevel=2,
            )
        return made

    return checked


@overload
def max_by(by: Callable[[S], Any] | Names) -> Fold[S, S]: ...
@overload
def max_by(by: Callable[[S], Any] | Names, pick: Callable[[S], V] | Names) -> Fold[S, V]: ...
@_asking_for_keywords
def max_by(by: Any, pick: Any = None) -> Fold[Any, Any]:
    """Find the item with the greatest value of a field, or of `by(item)`; of equal ones, the one that arrived first.

        sw.max_by("temp")                 # the item
        sw.max_by("temp", pick="sensor")  # its field "sensor"

    SQL has the two arguments in the opposite order, so a second one without its name gets a warning.
    Among several aggregates, a whole item or a list of fields gives a column for each field, such as `hottest_sensor`.
    Missing and unordered values are treated as by `sw.max`. Sessions keep their items for this fold.
    """
    return _item_with("max_by", by, pick)


@overload
def min_by(by: Callable[[S], Any] | Names) -> Fold[S, S]: ...
@overload
def min_by(by: Callable[[S], Any] | Names, pick: Callable[[S], V] | Names) -> Fold[S, V]: ...
@_asking_for_keywords
def min_by(by: Any, pick: Any = None) -> Fold[Any, Any]:
    """Find the item with the least value of a field, or of `by(item)`. The rules are those of `sw.max_by`."""
    return _item_with("min_by", by, pick)


@overload
def top(n: int, by: Callable[[S], Any] | Names) -> Fold[S, list[S]]: ...
@overload
def top(n: int, by: Callable[[S], Any] | Names, *, pick: Callable[[S], V] | Names) -> Fold[S, list[V]]: ...
def top(n: int, by: Any, *, pick: Any = None) -> Fold[Any, Any]:
    """List the `n` items with the greatest `by`, the best first; of equal ones, the one that arrived first.

        sw.top(2, by="qty")              # two items
        sw.top(2, by="qty", pick="sku")  # ["tea", "jam"]

    The result is one list, also among several aggregates. It is shorter if fewer items have a value, and may be empty.
    `sw.FlatMap("rows", "best")` sends the items in the column `best` one by one. With a list of names, `pick` gives a
    tuple for each item. Missing and unordered values are treated as by `sw.max`. Sessions keep their items for this
    fold, and a run cannot resume with another `n`.

    To rank totals, draw two windows of one size: the first adds up by key, and the second has this fold and no key.

    Raises: GraphError unless `n` is a whole number and at least 1.
    """
    return _best_items("top", n, by, pick)


@overload
def bottom(n: int, by: Callable[[S], Any] | Names) -> Fold[S, list[S]]: ...
@overload
def bottom(n: int, by: Callable[[S], Any] | Names, *, pick: Callable[[S], V] | Names) -> Fold[S, list[V]]: ...
def bottom(n: int, by: Any, *, pick: Any = None) -> Fold[Any, Any]:
    """List the `n` items with the least `by`, the least first. The rules are those of `sw.top`."""
    return _best_items("bottom", n, by, pick)


def written(name: str, f: Callable[..., Any]) -> str:
    """Return a fold as a program writes it, for messages."""
    expression = expression_of(f)
    if expression is None:
        return f"sw.{name}()"
    return f"sw.{name}({show(expression.operands[0], 80) if expression._is_field else expression})"


def _as_function(name: str, f: Any, argument: str = "f") -> Callable[[Any], Any]:
    """Return a function of an item for an argument of `sw.<name>()`: a name, an expression or a function."""
    return live_picker(f"sw.{name}()", argument, f)


def _skipping_fold(
    name: str, f: Callable[[Any], Any], how: Arithmetic, read: Callable[[Any], Any] | None = None
) -> Fold[Any, Any]:
    """Return a fold that calculates with `read(item)`, and skips the items for which that is None.

    The default `read` is `f`, with missing values treated as in `_reader`.
    """
    value_of = read or _reader(name, f)
    plus = how.add
    take_all = how.take

    def step(accumulator: Any, item: Any) -> Any:
        return accumulator if (value := value_of(item)) is None else plus(accumulator, value)

    def take(accumulator: Any, values: list[Any]) -> Any:
        present = [value for value in values if value is not None]
        return take_all(accumulator, present) if present else accumulator

    at_once = AtOnce(value_of, take, plus)
    plain = how.check is None  # only accumulators that change in place have a check
    skipping = Fold(
        how.initial, step, how.result, how.merge, plain=plain, at_once=at_once, name=name, of=f, check=how.check
    )
    return skipping if read else replace(skipping, with_of=lambda of: _skipping_fold(name, of, how))


def _reader(name: str, f: Callable[[Any], Any]) -> Callable[[Any], Any]:
    """Return a function that reads an item's value, and gives None only for a value that is to be skipped.

    For a field or an expression, that is `f` itself. A user's function is wrapped, so that a missing value raises.
    """
    if expression_of(f) is not None:
        return f

    def read(item: Any) -> Any:
        value = f(item)
        # This runs for each item, so floats take a shortcut: only NaN differs from itself.
        if value != value if type(value) is float else is_missing(value):
            raise ValueError(
                f"sw.{name}() got the missing value {show(value, 80)} from its function; give the name of a field "
                f"instead to skip such values, or connect the port error"
            )
        return value

    return read


def _item_with(name: str, by: Any, pick: Any) -> Fold[Any, Any]:
    """Return the fold `max_by` or `min_by`."""
    f = _as_function(name, by, argument="by")
    picked = picker(f"sw.{name}()", "pick", pick)
    how = arithmetic.item_with(_name_for_text_warning(name, f), picked, greatest=name == "max_by")
    item_fold = replace(_ranking_fold(name, f, how), with_of=lambda of: _item_with(name, of, pick))
    if pick is None:  # the result is the whole item
        return replace(item_fold, columns=())
    if isinstance(pick, list | tuple):
        return replace(item_fold, columns=names_of(picked))
    return item_fold


def _best_items(name: str, n: Any, by: Any, pick: Any) -> Fold[Any, Any]:
    """Return the fold `top` or `bottom`."""
    if type(n) is bool or not isinstance(n, Integral) or n < 1:
        raise GraphError(
            f'sw.{name}() needs a number of items first, 1 or more, as in sw.{name}(3, by="qty"), not {show(n, 80)}'
        )
    f = _as_function(name, by, argument="by")
    owner = f"by={f.__name__} of sw.{name}()" if may_be_mistaken_text(f) else None
    how = arithmetic.best_items(owner, int(n), picker(f"sw.{name}()", "pick", pick), greatest=name == "top")
    return replace(_ranking_fold(name, f, how), places=int(n), with_of=lambda of: _best_items(name, n, of, pick))


def _ranking_fold(name: str, f: Callable[[Any], Any], how: Arithmetic) -> Fold[Any, Any]:
    """Return a fold that calculates with the pairs `(f(item), item)`."""
    value_of = _reader(name, f)

    def read(item: Any) -> tuple[Any, Any] | None:
        value = value_of(item)
        return None if value is None else (value, item)

    return _skipping_fold(name, f, how, read)


def _in_order(name: str, f: Any, by: Any) -> Fold[Any, Any]:
    """Return the fold `first` or `last` with `by=`. It folds pairs of an item's `by` (its place) and its value."""
    picks = _as_function(name, by, argument="by"), _as_function(name, f)
    place_of, value_of = (_reader(name, each) for each in picks)

    def read(item: Any) -> tuple[Any, Any] | None:
        place, value = place_of(item), value_of(item)
        return None if place is None or value is None else (place, value)

    expressions = [each for each in map(expression_of, picks) if each is not None]
    if len(expressions) == 1 and expressions[0]._settings:
        raise GraphError(f"sw.{name}() cannot mix a function and a setting; give a name or sw.col for both")
    # If both are fields, the pair is an expression too, and the fold can work on whole NumPy columns.
    both = Expression("tuple", *expressions).function if len(expressions) == 2 else partial(_both, *picks)
    # The name for a warning that numbers are ordered as text, or None for no warning.
    owner = f"by={picks[0].__name__} of sw.{name}()" if may_be_mistaken_text(picks[0]) else None
    how = arithmetic.in_order(owner, last=name == "last")

    def with_of(pair: Any) -> Fold[Any, Any]:
        new_by, new_f = pair.expression.operands
        return _in_order(name, new_f, new_by)

    return replace(_skipping_fold(f"{name}_by", both, how, read), with_of=with_of)


def _both(one: Callable[[Any], Any], other: Callable[[Any], Any], item: Any) -> tuple[Any, Any]:
    return one(item), other(item)


def _name_for_text_warning(name: str, f: Callable[[Any], Any]) -> str | None:
    """Return the fold's name for a warning that it orders numbers as text, where "10" comes before "9".

    Return None, for no warning, if the user has chosen text, with a function or a cast.
    """
    return written(name, f) if may_be_mistaken_text(f) else None


def _plus(total: Any, value: Any) -> Any:
    """Return `total + value`. Raises: NotANumberError if the value is NaN."""
    if type(value) is not int and is_nan(value):
        raise NotANumberError
    return total + value


def _add_all(total: Any, values: list[Any]) -> Any:
    """Add values one by one. `sum` rounds floats differently since Python 3.12, so results would depend on batches."""
    result = reduce(add, values, total)
    if is_nan(result):  # raise if a value was NaN; otherwise it comes from inf - inf, and is the right result
        for value in values:
            _plus(0, value)
    return result


AGGREGATE_MAKERS.update(
    (fold, count, sum, mean, min, max, std, first, last, count_distinct, max_by, min_by, top, bottom)
)
