"""Merge the accumulators of two slices of time without changing them, because each slice is in many sliding windows.

A fold is an aggregate, such as `sw.mean`, with an accumulator that each item updates. `merges_slices` says whether
sliding windows can be merged from slices for a fold, and `merging_of` makes the functions for that. They work on an
Entry, `(arrival number of the key, accumulator)`. A merge keeps the smaller number, that of the key's first arrival.

The functions are generated as source, with one variable for each aggregate, because a loop over the aggregates is much
slower. For `{"n": sw.count(), "d": sw.std("x")}`, the core of `merge(one, other)` is:

    m, (a0, a1) = one
    n, (b0, b1) = other
    return m if m < n else n, (merge0(a0, b0), merge1(a1, b1))
"""

from __future__ import annotations

from collections.abc import Callable
from copy import deepcopy
from typing import Any, NamedTuple

from streamweave_lab.errors import user_failure
from streamweave_lab.operators.windows.folds.folds import Fold, is_users_fold
from streamweave_lab.operators.windows.folds.several import compiled
from streamweave_lab.operators.windows.slices.slice import Entry
from streamweave_lab.operators.windows.slices.unions import as_set, union

FAILED = -1
"""If a merge raises, its Entry is `(FAILED, error)`. Later merges pass that on, and the key's result fails."""

# The bodies of the generated functions. {a} and {b} unpack two accumulators into a0, a1, … and b0, b1, …
_MERGE = """
if one[0] == {FAILED}:
    return one
if other[0] == {FAILED}:
    return other
m, {a} = one
n, {b} = other
try:
    return m if m < n else n, {merged}
except user_failure() as error:
    return {FAILED}, error
"""
_COPY = """
{a} = one
return {copied}
"""
_CHECK = """
{a} = one
{b} = other
{trials}
"""

_MAY_CLASH = ("min", "max", "sum", "mean", "first_by", "last_by")
"""The folds that take values of several kinds, but not together: numbers and text, or floats and decimals."""

_INLINE = {
    "mean": "({a}[0] + {b}[0], {a}[1] + {b}[1]) if type({a}[1]) is type({b}[1]) is float else {call}",
    "max": "({b} if {b} > {a} else {a}) if type({a}) is type({b}) is float else {call}",
    "min": "({b} if {b} < {a} else {a}) if type({a}) is type({b}) is float else {call}",
    "sum": "{a} + {b} if type({a}) is type({b}) is float else {call}",
}
"""Source for what the `merge` of these folds does with floats. Other types take the call.

Without the calls, a job with many results is a tenth faster.
"""


def merges_slices(how: object) -> bool:
    """Return whether sliding windows are merged from slices, given `how`, the aggregate argument of their Window.

    The `initial` value of a user's fold must be numbers. A collection would be copied for each window, which saves
    nothing, and would no longer have its items in the order in which they arrived.
    """
    if not isinstance(how, Fold) or how.merge is None:
        return False
    return all(map(_can_be_sliced, _parts(how)))


def _can_be_sliced(part: Fold[Any, Any]) -> bool:
    """Return whether one aggregate, which has a `merge`, gains from slices and gives the same results with them."""
    if not is_users_fold(part):
        # A `plain` accumulator never changes in place. Of the others, sets and sketches gain from slices, and are
        # recognised by having a `check`.
        return part.plain or part.check is not None or _are_numbers(part.initial)
    if part.merge is None or not _are_numbers(part.initial):
        return False
    try:  # each slice begins with `initial`, so a total that begins with 100 would get that many times
        return bool(part.merge(part.initial, part.initial) == part.initial)
    except user_failure():
        return False


class Merging(NamedTuple):
    """How the slices of one fold are merged."""

    merge: Callable[[Entry, Entry], Entry]
    """Returns the Entry for the items of an earlier and a later one. It does not raise: see `FAILED`."""
    copy: Callable[[Any], Any] | None
    """Returns an accumulator that may be changed, for that of an Entry. None if accumulators never change."""
    check: Callable[[Any, Any], object] | None
    """Raises if two accumulators have values that do not go together. None if all values do."""


def merging_of(fold: Fold[Any, Any]) -> Merging:
    """Return the Merging of a fold for which `merges_slices` is true."""
    parts = _parts(fold)
    names: dict[str, Any] = {"user_failure": user_failure}
    for n, part in enumerate(parts):
        names[f"merge{n}"], names[f"copy{n}"] = _without_changes(part)
    numbers = range(len(parts))
    blanks = {
        "FAILED": FAILED,
        "a": _accumulator_source(fold, [f"a{n}" for n in numbers]),
        "b": _accumulator_source(fold, [f"b{n}" for n in numbers]),
        "merged": _accumulator_source(fold, [merge_source(n, parts[n]) for n in numbers]),
        "copied": _accumulator_source(fold, [f"copy{n}(a{n})" for n in numbers]),
        "trials": "\n".join(f"merge{n}(a{n}, b{n})" for n in numbers if parts[n].name in _MAY_CLASH),
    }

    def function(parameters: str, body: str) -> Callable[..., Any]:
        return compiled(parameters, body.format_map(blanks).splitlines(), names)

    return Merging(
        merge=function("one, other", _MERGE),
        copy=None if fold.plain else function("one", _COPY),
        check=function("one, other", _CHECK) if blanks["trials"] else None,
    )


def _accumulator_source(fold: Fold[Any, Any], members: list[str]) -> str:
    """Return the source of an accumulator: a tuple for several aggregates, or else the one member."""
    return members[0] if fold.parts is None else f"({', '.join(members)},)"


def _parts(fold: Fold[Any, Any]) -> list[Fold[Any, Any]]:
    """Return the aggregates of a fold that stands for several, or else the fold itself."""
    return [fold] if fold.parts is None else list(fold.parts.values())


def merge_source(n: int, part: Fold[Any, Any]) -> str:
    """Return the source of an expression that merges the accumulators of aggregate number `n`."""
    call = f"merge{n}(a{n}, b{n})"
    return _INLINE.get(part.name, "{call}").format(a=f"a{n}", b=f"b{n}", call=call)


def _are_numbers(value: object) -> bool:
    if isinstance(value, tuple):
        return bool(value) and all(map(_are_numbers, value))
    return isinstance(value, int | float)


def _without_changes(part: Fold[Any, Any]) -> tuple[Callable[[Any, Any], Any], Callable[[Any], Any]]:
    """Return a merge that changes neither accumulator, and a function that copies one."""
    merge = part.merge
    assert merge is not None  # noqa: S101 - `merges_slices` has checked it
    if part.plain:
        return merge, lambda accumulator: accumulator
    if part.name == "count_distinct":
        return union, as_set
    return lambda one, other: merge(deepcopy(one), deepcopy(other)), deepcopy
