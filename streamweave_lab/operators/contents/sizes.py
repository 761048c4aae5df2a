"""Estimate how much memory values take, so that users can find the keys with the largest state.

A value may be huge and may be in use by a running node. So only a sample of its parts is measured, and the result is
scaled up to their full number. Scalars are immutable values such as numbers and texts.
"""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from sys import getsizeof
from typing import Any, cast

from streamweave_lab.graph.copying.value_shapes import SCALARS
from streamweave_lab.operators.contents.layouts import Samples, layout_of
from streamweave_lab.operators.deep_copies.copies import only_scalars

_SAMPLE_SIZE = 32
"""How many parts of a container are measured."""
_MAX_VISITS = 12
"""About how many nested containers are inspected on each level of a value."""
_MAX_DEPTH = 6
_SHORT_TUPLE = 8
"""Tuples with at most so many parts are measured column by column, which is faster."""


def sizes_of(values: Sequence[Any], depth: int = _MAX_DEPTH) -> list[int]:
    """Return about how many bytes each value takes. Values of one simple shape are measured together."""
    kinds = set(map(type, values))
    if kinds <= SCALARS:
        return [*map(getsizeof, values)]
    if depth and kinds == {tuple} and _are_equally_short(values):
        sizes_by_column = [sizes_of(column, depth // 2) for column in zip(*values, strict=True)]
        # For each tuple, add its own size and the sizes of its parts.
        return [*map(sum, zip(map(getsizeof, values), *sizes_by_column, strict=True))]
    return [*map(size_of, values)]


def _are_equally_short(tuples: Sequence[Any]) -> bool:
    lengths = set(map(len, tuples))
    return len(lengths) == 1 and lengths.pop() <= _SHORT_TUPLE


def size_of(value: Any, visits: int = _MAX_VISITS, depth: int = _MAX_DEPTH) -> int:
    """Return about how many bytes a value takes with its parts. A part that several values share counts for each.

    At most `visits` of its nested parts are inspected, and these divide that budget. `depth` limits the levels.
    """
    if type(value) in SCALARS:
        return getsizeof(value)
    layout = layout_of(cast("Any", type(value)))
    if layout is None:
        return 0
    total = layout.allocated(value)
    if layout.sample and depth:
        with suppress(RuntimeError):  # another thread changes it
            is_record = type(value) is dict and len(value) <= _SAMPLE_SIZE  # it shares its field names with others
            samples: Samples = [([*value.values()], len(value))] if is_record else layout.sample(value, _SAMPLE_SIZE)
            for parts, count in samples:
                total += _size_of_all(parts, visits, depth - 1) * count // (len(parts) or 1)
    return total


def _size_of_all(parts: Sequence[Any], visits: int, depth: int) -> int:
    if only_scalars(map(type, parts)):
        return sum(map(getsizeof, parts))
    nested = [part for part in parts if type(part) not in SCALARS]
    visited = nested[:visits]
    visited_bytes = sum([size_of(part, visits // len(visited), depth) for part in visited])
    return visited_bytes * len(nested) // len(visited) + sum(
        [getsizeof(part) for part in parts if type(part) in SCALARS]
    )
