"""The recent rows of one key, which SQL calls a frame, and how aggregates (folds) follow them as rows come and go.

Of each row a frame keeps its `values`, one for each fold. There are two kinds of folds:

- Most *merge*. Their value is the accumulator of that row alone. A frame has two stacks. A
  row enters `newer`, whose merge is `back`. It leaves from `older`, where each row has the merge of itself and the
  later rows there. When `older` is empty, `newer` is turned over into it. So a row costs three merges in a frame of any
  size. Nothing is subtracted, so a row that has left leaves no rounding error behind.
- The others keep a *bag*, such as a sorted list, into which each value is put, and from which it is removed again.

The functions for a row are generated as source, with variables for each fold, because a loop is much slower.
"""

from __future__ import annotations

from bisect import bisect_left, insort
from collections.abc import Callable
from copy import deepcopy
from dataclasses import dataclass, replace
from functools import partial, reduce
from typing import Any, NamedTuple

from streamweave_lab.graph.fields.picking import expression_of
from streamweave_lab.operators.windows.folds.folds import Fold, is_users_fold
from streamweave_lab.operators.windows.folds.quantiles import SortedValues
from streamweave_lab.operators.windows.folds.several import Aggregates, compiled, listed
from streamweave_lab.operators.windows.slices.merging import merge_source, merges_slices

Values = tuple[Any, ...]
"""One member for each fold."""

# The bodies of the generated functions. {v} is the values of a row, and {s} what the frame has seen. {a} and {b} are an
# earlier and a later accumulator of each fold that merges, and {merged} is their merge.
_ADD = """
older, newer = frame.older, frame.newer
if frame.back is None and newer:
    return None
if older and older[-1][0] < start:
    {v} = older.pop()[1]
    {remove}
if older[-1][0] < start if older else newer and newer[0][0] < start:
    return None
{v} = values
{b} = {own}
if newer:
    {a} = frame.back
    {b} = {merged}
back = {b}
if older:
    {a} = older[-1][2]
    {b} = {merged}
{s} = frame.seen
frame.seen = seen = {seen}
frame.back = back
newer.append((place, values))
frame.place = place
return seen
"""
_TURN_OVER = """
older, newer = frame.older, frame.newer
frame.back = None
for place, values in newer[: -most - 1 : -1]:
    {v} = values
    {a} = {own}
    if older:
        {b} = older[-1][2]
        {a} = {merged}
    older.append((place, values, {a}))
    newer.pop()
"""

_OF_FLOAT = {"mean": "(1, v)", "sum": "v", "min": "v", "max": "v", "std": "(1, v, v - v, v - v)"}
"""Source for the accumulator of one float `v`, which saves two calls."""


@dataclass(slots=True)
class Frame:
    """The recent rows of one key. The *place* of a row is its number, or its event time in microseconds."""

    seen: Values
    """The accumulator or the bag of each fold, for all rows."""
    older: list[tuple[int, Values, Values]]
    """The place, the values and the merge of each row. The oldest is last."""
    newer: list[tuple[int, Values]]
    """The place and the values of each row. The newest is last."""
    back: Values | None = None
    """The merge of `newer`; None while that is being turned over."""
    place: int = 0
    """The place of the newest row."""

    @property
    def size(self) -> int:
        """The number of rows."""
        return len(self.older) + len(self.newer)

    def saved(self) -> tuple[Any, ...]:
        """Return the arguments that make this frame again."""
        return self.seen, self.older, self.newer, self.back, self.place


class FrameFunctions:
    """What some folds do with frames."""

    def __init__(self, folds: Aggregates) -> None:
        self.folds = dict(folds)
        """The folds, each with a `result` that takes its member of `Frame.seen`."""
        names: dict[str, Any] = {}
        merges: dict[int, str] = {}
        sources: list[_Sources] = []
        for n, (name, fold) in enumerate(folds.items()):
            if (merge := _merge_of(fold)) is not None:
                names |= {f"fold{n}": fold, f"of{n}": fold.of, f"merge{n}": merge}
                merges[n] = merge_source(n, fold)
                sources.append(_Sources("None", _accumulator_source(n, fold), f"b{n}"))
            elif fold.name == "previous":  # it looks beyond the frame, so nothing is removed
                names |= {f"fold{n}": fold, f"of{n}": fold.of}
                sources.append(_Sources(f"fold{n}.initial", f"of{n}(item)", f"s{n}[1:] + (v{n},)"))
            else:
                bag = names[f"bag{n}"] = _bag_of(fold)
                self.folds[name] = replace(fold, result=bag.result)
                put, remove = f"bag{n}.put(s{n}, v{n}) or s{n}", f"bag{n}.remove(frame.seen[{n}], v{n})"
                sources.append(_Sources(f"bag{n}.kind()", f"bag{n}.read(item)", put, remove))
        blanks = {
            "v": listed("v", len(folds)),
            "s": listed("s", len(folds)),
            "a": _tuple_source([f"a{n}" for n in merges]),
            "b": _tuple_source([f"b{n}" for n in merges]),
            "own": _tuple_source([f"v{n}" for n in merges]),
            "merged": _tuple_source([*merges.values()]),
            "seen": _tuple_source([each.seen for each in sources]),
            "remove": "; ".join(each.remove for each in sources if each.remove),
        }
        self.nothing_seen = compiled("", [f"return {_tuple_source([each.empty for each in sources])}"], names)
        """Returns the `seen` of a new frame."""
        self.read = compiled("item", [f"return {_tuple_source([each.value for each in sources])}"], names)
        """Returns the values of an item. It raises if a fold refuses the item."""
        self.add = compiled("frame, start, place, values", _ADD.format_map(blanks).splitlines(), names)
        """Removes a row before the place `start`, adds one, and returns `seen`. If it raises, it has added nothing.

        If more rows have to leave first, it adds nothing and returns None. Call it again then, after `turn_over` if
        `older` is empty.
        """
        self.turn_over = compiled("frame, most", _TURN_OVER.format_map(blanks).splitlines(), names)
        """Moves at `most` so many rows from `newer` to `older`. Call it until `newer` is empty."""


class _Sources(NamedTuple):
    """The source for one fold: its `seen` in a new frame, its value of an item, and its `seen` with that value."""

    empty: str
    value: str
    seen: str
    remove: str = ""


def _tuple_source(members: list[str]) -> str:
    return f"({''.join(f'{member}, ' for member in members)})"


def _accumulator_source(n: int, fold: Fold[Any, Any]) -> str:
    """Return the source for the accumulator of `item` alone."""
    step = f"fold{n}.step(fold{n}.initial, item)"
    if fold.name in _OF_FLOAT and expression_of(fold.of) is not None:
        return f"{_OF_FLOAT[fold.name]} if type(v := of{n}(item)) is float else {step}"
    return step


def _merge_of(fold: Any) -> Callable[[Any, Any], Any] | None:
    """Return a function that merges an earlier and a later accumulator, and changes neither; None if there is none."""
    if fold.name in ("first", "last", "min_by", "max_by"):  # the accumulator is one of the values
        return lambda earlier, later: fold.at_once.take(earlier, [later])
    if fold.check or fold.save or not merges_slices(fold):
        return None
    if is_users_fold(fold):  # it begins with numbers, but adding an array to those gives an array
        return lambda earlier, later: fold.merge(deepcopy(earlier), deepcopy(later))
    merge: Callable[[Any, Any], Any] = fold.merge
    return merge


class _Bag(NamedTuple):
    """How a fold keeps the values of a frame in a container. Only `read` and `result` may raise."""

    kind: type
    read: Callable[[Any], Any]
    put: Callable[[Any, Any], None]
    remove: Callable[[Any, Any], object]
    result: Callable[[Any], Any]


def _bag_of(fold: Any) -> _Bag:
    if fold.name == "count_distinct":
        return _Bag(dict, partial(_checked_value, fold), partial(_count, 1), partial(_count, -1), len)
    if fold.name == "quantiles":
        return _Bag(list, partial(_checked_value, fold), _insert, _delete, lambda bag: fold.result(SortedValues(bag)))
    return _Bag(list, partial(_checked_item, fold), list.append, lambda bag, _: bag.pop(0), partial(_folded, fold))


def _checked_value(fold: Any, item: Any) -> Any:
    value = fold.at_once.value(item)
    fold.check([value])
    return value


def _count(change: int, counts: dict[Any, int], value: Any) -> None:
    if value is not None and (count := counts.pop(value, 0) + change):
        counts[value] = count


def _insert(ordered: list[float], value: Any) -> None:
    if value is not None:
        insort(ordered, float(value))


def _delete(ordered: list[float], value: Any) -> None:
    if value is not None:
        del ordered[bisect_left(ordered, float(value))]


def _checked_item(fold: Fold[Any, Any], item: Any) -> Any:
    """Try the fold on an item alone. In a frame, a bad item would also fail the rows after it."""
    fold.step(deepcopy(fold.initial), item)
    return item


def _folded(fold: Fold[Any, Any], items: list[Any]) -> Any:
    accumulator = reduce(fold.step, items, deepcopy(fold.initial))
    return accumulator if fold.result is None else fold.result(accumulator)
