"""Merge the slices of a sliding window with many keys in NumPy, and give the window packed panes.

The slices themselves keep their usual entries. Each is packed once, and the copy serves all its windows. The merges
have the same order as in `slices/stacks.py`, so floats are rounded alike.
"""

from __future__ import annotations

from collections.abc import Generator, Iterator
from itertools import islice, repeat
from typing import Any, NamedTuple

import numpy as np

from streamweave_lab.columns.vector import Array
from streamweave_lab.operators.combining.holding import PAUSE
from streamweave_lab.operators.windows.folds.folds import Fold
from streamweave_lab.operators.windows.on_columns.folding import members_of, picked
from streamweave_lab.operators.windows.on_columns.packed_panes import PackedPanes
from streamweave_lab.operators.windows.on_columns.packing import Packing
from streamweave_lab.operators.windows.slices.slice import Slice
from streamweave_lab.operators.windows.window_state import free

_KEYS_AT_ONCE = 1024


class _SlicePart(NamedTuple):
    """Some entries of a slice."""

    keys: list[Any]
    codes: Array
    arrivals: Array
    matrix: Array


def merging_packed(
    fold: Fold[Any, Any], codes: dict[Any, int], front: list[Slice], back: list[Slice]
) -> Generator[None, None, PackedPanes]:
    """Return the panes of a window with these slices before and after the border of a block. Raises: NeedsRows.

    `codes` numbers the keys of the packed slices. The caller keeps it from one window to the next.
    """
    packing = Packing(fold)
    most_keys = sum(len(each.panes) for each in (*front, *back))
    earlier, later = np.empty((2, most_keys, len(packing.initial)))
    arrivals = np.empty(most_keys, int)
    if len(codes) > 2 * most_keys:  # most of these keys have gone
        for time_slice in (*front, *back):
            time_slice.packed = None
        yield from free(codes)
        codes.clear()
    row_of_code = np.full(len(codes) + most_keys, -1)
    keys: list[Any] = []
    for time_slice, is_front in (*zip(reversed(front), repeat(True)), *zip(back, repeat(False))):
        for part in _parts_of(time_slice, packing, codes):
            unseen = np.flatnonzero(row_of_code.take(part.codes) < 0)
            new = slice(len(keys), len(keys) + len(unseen))
            row_of_code[part.codes[unseen]] = np.arange(new.start, new.stop)
            keys += picked(part.keys, unseen)
            earlier[new] = later[new] = packing.initial
            arrivals[new] = part.arrivals[unseen]
            rows = row_of_code.take(part.codes)
            arrivals[rows] = np.minimum(arrivals.take(rows), part.arrivals)
            if is_front:
                earlier[rows] = packing.merged(part.matrix, earlier.take(rows, 0))
            else:
                later[rows] = packing.merged(later.take(rows, 0), part.matrix)
            yield from PAUSE
    order = arrivals[: len(keys)].argsort(kind="stable")
    panes = PackedPanes({}, packing)
    for start in range(0, len(keys), _KEYS_AT_ONCE):
        rows = order[start : start + _KEYS_AT_ONCE]
        merged = packing.merged(earlier.take(rows, 0), later.take(rows, 0))
        panes.write(picked(keys, rows), np.full(len(rows), -1), merged)
        yield from PAUSE
    return panes


def _parts_of(time_slice: Slice, packing: Packing, codes: dict[Any, int]) -> Iterator[_SlicePart]:
    """Yield the entries of a slice in parts, which it keeps until it changes. Raises: NeedsRows."""
    if time_slice.packed is not None:
        yield from time_slice.packed
        return
    keys, entries = iter(time_slice.panes), iter(time_slice.panes.values())
    parts = []
    while own_keys := [*islice(keys, _KEYS_AT_ONCE)]:
        arrivals, accumulators = members_of([*islice(entries, len(own_keys))], 2)
        own_codes = np.fromiter(map(codes.setdefault, own_keys, map(len, repeat(codes))), int, len(own_keys))
        parts.append(_SlicePart(own_keys, own_codes, np.array(arrivals), packing.packed(accumulators)))
        yield parts[-1]
    time_slice.packed = parts
