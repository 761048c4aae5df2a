"""The argument `min_rows` of a Rolling: an aggregate has no result while too few rows have a value for it.

Each aggregate gets a *counter*, a further fold without a column. In a frame, the counters follow all aggregates.
"""

from __future__ import annotations

from dataclasses import replace
from typing import Any

from streamweave_lab.errors import GraphError
from streamweave_lab.graph.fields.picking import expression_of
from streamweave_lab.helpers.showing import show
from streamweave_lab.operators.rolling.extent import Extent, is_whole_number
from streamweave_lab.operators.rolling.recent_rows import QUICK_RESULTS
from streamweave_lab.operators.windows.folds.folds import Fold, count
from streamweave_lab.operators.windows.folds.result_rows import RowLayout, RowMaker
from streamweave_lab.operators.windows.folds.several import Aggregates, compiled

_ANY_RESULT = "a{n} if result{n} is None else result{n}(a{n})"


def checked_min_rows(owner: object, min_rows: Any, extent: Extent) -> int:
    """Return the argument as an int. Raises: GraphError unless it is a whole number that a frame can reach."""
    if not is_whole_number(min_rows) or min_rows < 0:
        raise GraphError(f"{owner!r}: min_rows= needs a whole number of rows, such as 7, not {show(min_rows, 80)}")
    if not extent.is_by_time and min_rows > extent.length:
        raise GraphError(f"{owner!r}: no window has min_rows={min_rows}; give at most {extent.length}, or raise over=")
    return int(min_rows)


def counter_name(name: str) -> str:
    """Return the name of an aggregate's counter among the folds."""
    return f"\0{name}"


def counters_of(folds: Aggregates) -> dict[str, Fold[Any, Any]]:
    """Return the counters by their names. `sw.previous` has none, because it does not depend on the frame."""
    return {counter_name(name): _counter(fold) for name, fold in folds.items() if fold.name != "previous"}


def _counter(fold: Any) -> Fold[Any, Any]:
    if expression_of(fold.of) is None:  # such a fold skips no row
        return count()
    value_of = fold.at_once.value
    return replace(count(), of=fold.of, step=lambda n, item: n + (value_of(item) is not None))


def row_maker(layout: RowLayout, folds: Aggregates, min_rows: int) -> RowMaker:
    """Return what fills a row with the results of `folds`, from what a frame has seen for them and their counters."""
    if not min_rows:
        return layout.maker(copy=None, fills=QUICK_RESULTS)
    # An accumulator of too few values is replaced by `...`, so that a user's `result` does not get it.
    kinds = {fold.name for fold in folds.values()}
    fills = {kind: f"(None if a{{n}} is ... else {QUICK_RESULTS.get(kind, _ANY_RESULT)})" for kind in kinds}
    maker = layout.maker(copy=None, fills=fills)
    tests = {name: f" if seen[{n}] >= {min_rows} else ..." for n, name in enumerate(counters_of(folds), len(folds))}
    members = "".join(f"seen[{n}]{tests.get(counter_name(name), '')}, " for n, name in enumerate(folds))
    maker.make = compiled("row, seen", [f"fill(row, ({members}))"], {"fill": maker.make})
    return maker
