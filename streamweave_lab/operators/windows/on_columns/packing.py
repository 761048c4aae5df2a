"""Accumulators of numbers as the rows of a matrix, so that a pane or a session needs no Python objects.

With many keys, most of the time goes into making and freeing tuples and floats. *Packed*, the accumulator
`((2, 8.0), None, 3)` of a mean, a maximum and a count is the row `[2, 8, 0, 0, 3]`. Unpacking gives it back exactly. A
sum or an extreme has two cells: the *kind* of its value, which is an index into `_TYPES`, and the value.

Packed accumulators are only a quicker form of the usual ones. Whatever is not made for them, such as a batch of rows, a
checkpoint or a view, first unpacks those that it needs.
"""

from __future__ import annotations

from array import array
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from functools import partial
from itertools import accumulate, pairwise
from types import NoneType
from typing import Any, NamedTuple

import numpy as np

from streamweave_lab.columns.batch import Columns
from streamweave_lab.columns.groups import Groups
from streamweave_lab.columns.vector import EXACT, NUMBER_KINDS, Array, largest
from streamweave_lab.graph.fields.picking import expression_of
from streamweave_lab.graph.on_columns import AllNeedRows, NeedsRows
from streamweave_lab.operators.windows.folds.folds import Fold
from streamweave_lab.operators.windows.on_columns.folding import Values, members_of, shared_values

_TYPES = (NoneType, int, float)
_NONE, _INT, _FLOAT = range(3)
_NO_NUMBERS = "an aggregate has values that no float holds exactly"


class Packing:
    """Packs, unpacks and updates the accumulators of a fold whose aggregates are all in `PACKED_KERNELS`."""

    def __init__(self, fold: Fold[Any, Any]) -> None:
        self._is_single = fold.parts is None
        self._parts = [fold] if fold.parts is None else list(fold.parts.values())
        self._kernels = [_KERNELS[part.name] for part in self._parts]
        limits = accumulate((kernel.width for kernel in self._kernels), initial=0)
        self._cells = [slice(*each) for each in pairwise(limits)]
        self.initial = self.packed([fold.initial])[0]

    def packed(self, accumulators: Sequence[Any]) -> Array:
        """Return a row for each accumulator. Raises: NeedsRows."""
        if not accumulators:
            return np.empty((0, self._cells[-1].stop))
        members = [accumulators] if self._is_single else members_of(accumulators, len(self._parts))
        cells = [cell for kernel, each in zip(self._kernels, members, strict=True) for cell in kernel.pack(each)]
        return np.array(cells, float).T

    def member(self, index: int, matrix: Array) -> list[Any]:
        """Return the accumulators of one of the aggregates."""
        return self._kernels[index].unpack(*matrix.T[self._cells[index]])

    def unpacked(self, matrix: Array) -> list[Any]:
        """Return the accumulator of each row."""
        members = [self.member(index, matrix) for index in range(len(self._parts))]
        return members[0] if self._is_single else list(zip(*members, strict=True))

    def folded(self, before: Array, groups: Groups, columns: Columns) -> Array:
        """Do what `folding.folded` does. Raises: NeedsRows; AllNeedRows if a column has no numbers."""
        after = before.T.copy()
        known: dict[str, Values] = {}
        for part, kernel, cells in zip(self._parts, self._kernels, self._cells, strict=True):
            if (expression := expression_of(part.of)) is None:  # sw.count(), which reads no field
                after[cells] += groups.sizes
                continue
            values = shared_values(known, expression, groups, columns)
            if part.name != "count" and values.vector.kind not in NUMBER_KINDS:
                raise AllNeedRows(_NO_NUMBERS)
            with np.errstate(all="ignore"):
                kernel.add(values, *after[cells])
        return after.T

    def merged(self, earlier: Array, later: Array) -> Array:
        """Return the fold's `merge` of each pair of rows. Raises: NeedsRows."""
        one, other = earlier.T, later.T
        with np.errstate(all="ignore"):
            pairs = zip(self._kernels, self._cells, strict=True)
            return np.vstack([kernel.merge(one[cells], other[cells]) for kernel, cells in pairs]).T


class Packed(Sequence[Any]):
    """Packed accumulators in the place of a list."""

    def __init__(self, packing: Packing, matrix: Array) -> None:
        self.packing = packing
        self.matrix = matrix

    def __len__(self) -> int:
        return len(self.matrix)

    def __getitem__(self, index: Any) -> Any:
        return list(self)[index]

    def __iter__(self) -> Iterator[Any]:
        return iter(self.packing.unpacked(self.matrix))


def split_stored(stored: list[Any]) -> tuple[Array, dict[int, Any]]:
    """Return the values of a dictionary with packed keys as numbers. Others become -1, and are returned by index."""
    with suppress(TypeError):
        return np.frombuffer(array("q", stored), np.int64), {}
    usual = {index: each for index, each in enumerate(stored) if type(each) is not int}
    return np.array([each if type(each) is int else -1 for each in stored]), usual


def make_room(length: int, *arrays: Array) -> None:
    """Enlarge arrays in place to at least so many rows. No view of them may exist.

    The system moves a large one without copying it, which would block the loop.
    """
    for each in arrays:
        if length > len(each):
            each.resize((length + length // 8, *each.shape[1:]), refcheck=False)


def _add_count(values: Values, counts: Array) -> None:
    counts += values.counted()


def _add_mean(values: Values, counts: Array, totals: Array) -> None:
    counts += values.counted()
    np.add.at(totals, values.of_row, values.floats)


def _add_std(values: Values, counts: Array, shifts: Array, totals: Array, squares: Array) -> None:
    differences = values.differences(counts, shifts)
    counts += values.counted()
    np.add.at(totals, values.of_row, differences)
    np.add.at(squares, values.of_row, differences * differences)


def _add_sum(values: Values, kinds: Array, totals: Array) -> None:
    if values.vector.kind == "float":
        kinds[values.filled] = _FLOAT
    elif largest(values.vector.values) * len(values.of_row) + largest(totals[kinds == _INT]) > EXACT:
        raise NeedsRows(_NO_NUMBERS)
    np.add.at(totals, values.of_row, values.floats)


def _add_extreme(keep: np.ufunc, values: Values, kinds: Array, extremes: Array) -> None:
    if values.vector.kind == "bool":
        raise AllNeedRows(_NO_NUMBERS)
    kind = _FLOAT if values.vector.kind == "float" else _INT
    filled, old_kinds = values.filled, kinds[values.filled]
    if ((old_kinds != _NONE) & (old_kinds != kind)).any() or (kind == _INT and largest(values.vector.values) > EXACT):
        raise NeedsRows(_NO_NUMBERS)
    new, old = values.extremes(keep), extremes[filled]
    extremes[filled] = np.where((old_kinds == _NONE) | (keep(new, old) != old), new, old)  # an equal one stays
    kinds[filled] = kind


def _merge_sums(one: Array, other: Array) -> Array:
    kinds, totals = np.maximum(one[0], other[0]), one[1] + other[1]
    if largest(totals[kinds == _INT]) >= EXACT:
        raise NeedsRows(_NO_NUMBERS)
    return np.array((kinds, totals))


def _merge_extremes(beats: np.ufunc, one: Array, other: Array) -> Array:
    is_other = (one[0] == _NONE) | ((other[0] != _NONE) & beats(other[1], one[1]))
    return np.where(is_other, other, one)


def _merge_moments(one: Array, other: Array) -> Array:
    one_counts, one_shifts, one_totals, one_squares = one
    counts, shifts, totals, squares = other
    deltas = shifts - one_shifts
    moved = counts * deltas
    both = one_counts + counts, one_shifts, one_totals + totals + moved
    merged = np.array((*both, one_squares + squares + deltas * (2 * totals + moved)))
    return np.where(one_counts == 0, other, np.where(counts == 0, one, merged))


def _pack_numbers(numbers: Sequence[Any]) -> list[Sequence[Any]]:
    if not set(map(type, numbers)).issubset(_TYPES) or any(type(each) is int and abs(each) > EXACT for each in numbers):
        raise AllNeedRows(_NO_NUMBERS)
    return [list(map(_TYPES.index, map(type, numbers))), [0 if each is None else each for each in numbers]]


def _unpack_numbers(kinds: Array, values: Array) -> list[Any]:
    numbers = values.astype(object)
    numbers[kinds == _INT] = values[kinds == _INT].astype(int)
    numbers[kinds == _NONE] = None
    return list(numbers.tolist())


def _pack_moments(width: int, accumulators: Sequence[Any]) -> list[Sequence[Any]]:
    """Return the cells of accumulators that have a count and then floats."""
    members = members_of(accumulators, width)
    if not {float}.issuperset(map(type, members[1])):
        raise AllNeedRows(_NO_NUMBERS)
    return members


def _unpack_moments(counts: Array, *floats: Array) -> list[Any]:
    return list(zip(counts.astype(int).tolist(), *(each.tolist() for each in floats), strict=True))


class _Kernel(NamedTuple):
    """How one kind of aggregate uses its `width` cells. `add` and `unpack` get an array for each of them."""

    width: int
    add: Callable[..., None]
    """Adds the values to the cells, in place."""
    merge: Callable[[Array, Array], Array]
    """Takes the cells of earlier and of later accumulators, each as the rows of a matrix."""
    pack: Callable[[Sequence[Any]], list[Sequence[Any]]]
    unpack: Callable[..., list[Any]]


def _extreme_kernel(keep: np.ufunc, beats: np.ufunc) -> _Kernel:
    return _Kernel(2, partial(_add_extreme, keep), partial(_merge_extremes, beats), _pack_numbers, _unpack_numbers)


_KERNELS = {
    "count": _Kernel(1, _add_count, np.add, lambda counts: [counts], lambda counts: list(counts.astype(int).tolist())),
    "sum": _Kernel(2, _add_sum, _merge_sums, _pack_numbers, _unpack_numbers),
    "min": _extreme_kernel(np.minimum, np.less),
    "max": _extreme_kernel(np.maximum, np.greater),
    "mean": _Kernel(2, _add_mean, np.add, partial(_pack_moments, 2), _unpack_moments),
    "std": _Kernel(4, _add_std, _merge_moments, partial(_pack_moments, 4), _unpack_moments),
}
