"""The recent rows of one key, which SQL calls a frame, and how aggregates (folds) follow them as rows come and go.

Of each row a frame keeps its `values`, one for each fold. There are two kinds of folds:

- Most *merge*. Their value is the accumulator of that row alone. A frame has two stacks. A
  row enters `newer`, whose merge is `back`. It leaves from `older`, where each row has the merge of itself and the
  later rows there. When `older` is empty, `newer` is turned over into it. So a row costs three merges in a frame of any
  size. Nothing is subtracted, so a row that has left leaves no rounding error behind.
- The others keep a *bag*, such as a sorted list, into which each value is put, and from which it is removed again.

If a row's own time is left out (`closed="left"` or "none"), the row enters the stacks as usual. But `seen` stays that
of the earlier rows, and the bags get its values only when a later row comes.

The functions for a row are generated as source, with variables for each fold, because a loop is much slower.
"""

from __future__ import annotations

from bisect import bisect_left, insort
from collections.abc import Callable, Iterable
from copy import deepcopy
from dataclasses import dataclass, replace
from functools import partial, reduce
from itertools import repeat
from math import isnan
from typing import Any, NamedTuple

from streamweave_lab.graph.fields.picking import expression_of
from streamweave_lab.operators.rolling.extent import Extent
from streamweave_lab.operators.windows.folds.folds import Fold, is_users_fold
from streamweave_lab.operators.windows.folds.quantiles import SortedValues
from streamweave_lab.operators.windows.folds.several import Aggregates, compiled, identity, listed
from streamweave_lab.operators.windows.slices.merging import merge_source, merges_slices

Values = tuple[Any, ...]
"""One member for each fold."""

# The bodies of the generated functions. {v} is the values of a row, and {s} what the frame has seen. {a} and {b} are an
# earlier and a later accumulator of each fold that merges. The stacks have {width} members for each row.
_ADD = """
older, newer, back = frame.older, frame.newer, frame.back
if back is None and newer:
    return None
{fill_bags}
while older:
    if older[-1] >= start:
        {note_edge_of_older}
        break
    if not most:
        return None
    most -= 1
    {remove}
    {pop}
else:
    if newer and newer[{width} - 1] < start:
        return None
    {note_edge_of_newer}
{v} = values
({b}) = ({own})
if newer:
    ({a}) = back
    ({b}) = ({merged})
back = ({b})
if older:
    ({a}) = ({on_top})
    ({b}) = ({merged})
{s} = frame.seen
{merge_earlier}
frame.seen = seen = {seen}
frame.back = back
frame.place = place
{push_own}
return seen
"""
_FILL_BAGS = """
if place != frame.place:
    first = len(newer)
    while first and newer[first - 1] == frame.place:
        first -= {width}
    for at in range(first, len(newer), {width}):
        {put}
    frame.place = place
"""
_MERGE_EARLIER = """
if not newer:
    ({b}) = ({on_top}) if older else ({nothing})
elif newer[-1] == place:
    ({b}) = ({seen_by_peer})
else:
    ({b}) = frame.back
    if older:
        ({a}) = ({on_top})
        ({b}) = ({merged})
"""
_TURN_OVER = """
older, newer, moved = frame.older, frame.newer, []
if older and frame.back is not None:
    return
if older:
    ({b}) = ({on_top})
members = reversed(newer[-most * {width} :])
for {backwards} in zip({members}):
    if moved or older:
        ({a}) = ({merged})
    ({b}) = ({a})
    {push_merged}
older += moved
del newer[-len(moved) :]
frame.back = None
"""

_MERGE_OF_MEANS = "a{n} + b{n} if type(a{n}) is type(b{n}) is complex else merge{n}(a{n}, b{n})"
_OF_FLOAT = {"mean": "1j + x", "sum": "x", "min": "x", "max": "x", "std": "(1, x, x - x, x - x)"}
"""Source for the accumulator of one float `x`, which saves two calls."""
QUICK_RESULTS = {
    "mean": "a{n}.real / a{n}.imag if type(a{n}) is complex and a{n} else result{n}(a{n})",
    "previous": "a{n}[0]",
}
"""Source for the result of what a frame has seen, which saves a call."""


@dataclass(slots=True)
class RollingRows:
    """The recent rows of one key. The *place* of a row is its number, or its event time in microseconds.

    For each row, a stack has its values for the bags, its accumulators, and its place. They follow each other in one
    flat list, because a tuple for each row would take much more memory and time.
    """

    seen: Values
    """The accumulator or the bag of each fold, for the window of the newest row."""
    older: list[Any]
    """The oldest row is last."""
    newer: list[Any]
    """The newest row is last."""
    back: Values | None = None
    """The merge of `newer`; None while that is being turned over."""
    place: int = 0
    """The place of the newest row."""

    def saved(self) -> tuple[Any, ...]:
        """Return the arguments that make this frame again."""
        return self.seen, self.older, self.newer, self.back, self.place


class FrameFunctions:
    """The generated functions that keep the frames of some folds up to date."""

    def __init__(self, folds: Aggregates, extent: Extent) -> None:
        self.folds = {name: _packed_mean(fold) if fold.name == "mean" else fold for name, fold in folds.items()}
        """The folds, each with a `result` that takes its member of `RollingRows.seen`."""
        self.watches_edge = extent.is_edge_unstated and any(fold.name != "previous" for fold in folds.values())
        self.has_met_edge = False
        """With `watches_edge`: whether a frame has had a row exactly at its start."""
        names: dict[str, Any] = {"column_of": column_of, "functions": self}
        inputs: dict[object, int] = {}  # for each different value that is read: the first fold that reads it
        merges: dict[int, str] = {}
        bags: list[int] = []
        sources: list[_Sources] = []
        for n, (name, fold) in enumerate(self.folds.items()):
            merge = _merge_of(fold)
            names |= {f"fold{n}": fold, f"of{n}": fold.of, f"merge{n}": merge}
            value = f"x{inputs.setdefault(identity(fold.of), n)}" if _is_read_first(fold) else ""
            if merge is not None:
                merges[n] = _MERGE_OF_MEANS.format(n=n) if fold.name == "mean" else merge_source(n, fold)
                empty = "None" if fold.name in ("min", "max") else f"fold{n}.initial"  # a checkpoint can save None
                sources.append(_Sources(empty, _accumulator_source(n, fold, value), f"b{n}"))
            elif fold.name == "previous":  # it looks beyond the frame, so nothing is removed
                shifted = f"(s{n}[1], v{n})" if len(fold.initial) == 2 else f"s{n}[1:] + (v{n},)"
                sources.append(_Sources(f"fold{n}.initial", value, shifted))
            else:
                bags.append(n)
                bag = names[f"bag{n}"] = _bag_of(fold)
                self.folds[name] = replace(fold, result=bag.result)
                seen = f"s{n}" if extent.omits_own_time else f"bag{n}.put(s{n}, v{n}) or s{n}"
                sources.append(_Sources(f"bag{n}.kind()", f"bag{n}.read(item)", seen))
        self.merging = [name for n, name in enumerate(folds) if n in merges]
        """The names of the folds that merge."""
        self._width = len(bags) + len(merges) + 1
        on_top = {n: f"older[{index - self._width}]" for index, n in enumerate([*bags, *merges])}
        turned = [*(f"v{n}" for n in bags), *(f"a{n}" for n in merges), "place"]
        blanks = {
            "width": self._width,
            "v": listed("v", len(folds)),
            "s": listed("s", len(folds)),
            "a": _with_commas(f"a{n}" for n in merges),
            "b": _with_commas(f"b{n}" for n in merges),
            "own": _with_commas(f"v{n}" for n in merges),
            "push_own": "; ".join(f"newer.append({each})" for each in (*(f"v{n}" for n in on_top), "place")),
            "push_merged": "; ".join(f"moved.append({each})" for each in turned),
            "backwards": _with_commas(reversed(turned)),
            "on_top": _with_commas(on_top[n] for n in merges),
            "merged": _with_commas(merges.values()),
            "seen": _with_commas(each.seen for each in sources),
            "members": "members, " * self._width,
            "pop": "; ".join(["older.pop()"] * self._width),
            "remove": "; ".join(f"bag{n}.remove(frame.seen[{n}], {on_top[n]})" for n in bags),
            "put": "; ".join(f"bag{n}.put(frame.seen[{n}], newer[at + {index}])" for index, n in enumerate(bags)),
            "nothing": _with_commas(sources[n].empty for n in merges),
            "seen_by_peer": _with_commas(f"s{n}" for n in merges),
            "note_edge_of_older": self._noting_edge("older[-1] == start"),
            "note_edge_of_newer": self._noting_edge(f"newer and newer[{self._width - 1}] == start"),
        }
        blanks["fill_bags"] = _FILL_BAGS.format_map(blanks) if extent.omits_own_time and bags else ""
        blanks["merge_earlier"] = _MERGE_EARLIER.format_map(blanks) if extent.omits_own_time else ""
        self.nothing_seen = compiled("", [f"return {_with_commas(each.empty for each in sources)}"], names)
        """Returns the `seen` of a new frame."""
        values = _with_commas(each.value for each in sources)
        reading = [f"x{n} = of{n}(item)" for n in inputs.values()]
        self.read = compiled("item", [*reading, f"return {values}"], names)
        """Returns the values of an item. It raises if a fold refuses the item."""
        variables = _with_commas(f"x{n}" for n in inputs.values())
        columns = _with_commas(f"column_of(of{n}, items)" for n in inputs.values())
        self.read_all = compiled(
            "items", [f"return [({values}) for item, {variables} in zip(items, {columns})]"], names
        )
        """Does the same for a list of dicts."""
        self.add = compiled("frame, start, place, values, most", _ADD.format_map(blanks).splitlines(), names)
        """Removes the rows before the place `start`, adds one, and returns `seen`. If it raises, it has added nothing.

        It adds nothing and returns None if the frame needs `turn_over`, or after it has removed `most` rows.
        """
        self.turn_over = compiled("frame, most", _TURN_OVER.format_map(blanks).splitlines(), names)
        """Moves at `most` so many rows from `newer` to `older`, if that is empty or this has begun."""

    def _noting_edge(self, condition: str) -> str:
        return f"if {condition}: functions.has_met_edge = True" if self.watches_edge else ""

    def size(self, frame: RollingRows, *, newer_only: bool = False) -> int:
        """Return how many rows a frame has."""
        return (len(frame.newer) + (0 if newer_only else len(frame.older))) // self._width


class _Sources(NamedTuple):
    """The source for one fold: its `seen` in a new frame, its value of an item, and its `seen` with that value."""

    empty: str
    value: str
    seen: str


def _with_commas(members: Iterable[str]) -> str:
    return "".join(f"{member}, " for member in members)


def _packed_mean(mean: Any) -> Fold[Any, Any]:
    """Return a mean that keeps a float total and its count as `complex(total, count)`, which one addition merges."""

    def packed(pair: tuple[int, Any]) -> Any:
        return complex(pair[1], pair[0]) if type(pair[1]) is float else pair

    def unpacked(kept: Any) -> Any:
        return (int(kept.imag), kept.real) if type(kept) is complex else kept

    packing: Fold[Any, Any] = replace(
        mean,
        step=lambda initial, item: packed(mean.step(initial, item)),
        merge=lambda one, other: packed(mean.merge(unpacked(one), unpacked(other))),
        result=lambda kept: mean.result(unpacked(kept)),
    )
    return packing


def column_of(read: Callable[[Any], Any], rows: list[dict[str, Any]]) -> list[Any]:
    """Return `read(row)` for each row. A field with only numbers or only plain texts needs no calls."""
    expression = expression_of(read)
    if expression is not None and expression._is_field:
        values: list[Any] = list(map(dict.get, rows, repeat(expression.operands[0])))
        kinds = set(map(type, values))
        are_numbers = kinds <= {float, int} and not isnan(sum(values))
        if are_numbers or (kinds == {str} and expression._meaning is None):  # a cell of a CSV file may mean a number
            read(rows[0])  # it notes that the field exists
            return values
    return [read(row) for row in rows]


def _is_read_first(fold: Fold[Any, Any]) -> bool:
    """Return whether the generated source calls `fold.of` itself."""
    return fold.name == "previous" or (fold.name in _OF_FLOAT and expression_of(fold.of) is not None)


def _accumulator_source(n: int, fold: Fold[Any, Any], value: str) -> str:
    """Return the source for the accumulator of `item` alone. `value` is the variable with its value, if any."""
    step = f"fold{n}.step(fold{n}.initial, item)"
    return f"{_OF_FLOAT[fold.name].replace('x', value)} if type({value}) is float else {step}" if value else step


def _merge_of(fold: Any) -> Callable[[Any, Any], Any] | None:
    """Return a function that merges an earlier and a later accumulator, and changes neither; None if there is none."""
    if fold.name in ("first", "last", "min_by", "max_by"):  # the accumulator is one of the values
        return lambda earlier, later: fold.at_once.take(earlier, [later])
    if fold.places:  # the accumulator is a tuple of some of the values
        return lambda earlier, later: fold.at_once.take(earlier, later)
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
