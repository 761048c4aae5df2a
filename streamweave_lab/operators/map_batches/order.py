"""Find out whether the function of a MapBatches returns its rows in another order, which would mix up event times."""

from __future__ import annotations

from typing import Any

import pyarrow as pa
import pyarrow.compute as pc

from streamweave_lab.columns.arrays import is_plain
from streamweave_lab.operators.calls.attempts import WrongResultsError

Arrays = dict[str, Any]
_FEWEST_TO_TELL = 16
"""Fewer rows may turn into each other by chance, as when a function swaps two columns."""
_FEWEST_VALUES = 3
"""Two values often do, as when a function negates a flag."""
_REMEDY = "leave out the sorting, or undo it before you return the table"


def doubt_about_order(given: Arrays, returned: Arrays, node: str, *, has_times: bool) -> str | None:
    """Return a warning if rows with event times seem to have come back in another order.

    Raises: WrongResultsError if several columns prove that.
    """
    pairs = [(given[name], array) for name, array in returned.items() if name in given]
    pairs = [(old, new) for old, new in pairs if old.type == new.type and is_plain(old.type)]
    changed = [old for old, new in pairs if not old.equals(new)]
    if len(changed) > 1 and len(changed[0]) >= _FEWEST_TO_TELL and _have_same_rows(pairs):
        raise WrongResultsError(
            f"the function of {node} returned its rows in another order, so they would get each other's event times; "
            f"{_REMEDY}"
        )
    if not has_times:
        return None
    # The function may have sorted by a column that it has calculated, and may have renamed the others.
    kept = [(old, new) for old, new in pairs if old.equals(new)]
    dropped = [array for name, array in given.items() if name not in returned and is_plain(array.type)]
    added = [array for name, array in returned.items() if name not in given]
    renamed = [(old, new) for new in added for old in dropped if old.type == new.type]
    for old, new in (*pairs, *renamed):
        if not old.equals(new) and _have_same_rows([(old, new), *kept]) and not _may_be_calculated(old, new):
            return f"its function seems to sort its rows, so they may get each other's event times; {_REMEDY}"
    return None


def _may_be_calculated(old: Any, new: Any) -> bool:
    """Return whether values are few, or repeat and always become the same ones, as with `(day + 1) % 7`."""
    values = len(pc.unique(old))
    pairs = pa.table({"old": old, "new": new}).group_by(["old", "new"]).aggregate([])
    return values < _FEWEST_VALUES or values == len(pairs) <= len(old) / 2


def _have_same_rows(pairs: list[tuple[Any, Any]]) -> bool:
    """Return whether the first columns of some pairs have the same rows as the second ones, in any order."""
    if any(pc.min_max(old) != pc.min_max(new) for old, new in pairs if not old.equals(new)):
        return False
    numbers = [*map(str, range(len(pairs)))]
    first, second = (pa.table(columns, names=numbers) for columns in map(list, zip(*pairs, strict=True)))
    order = [(number, "ascending") for number in numbers]
    return bool(first.sort_by(order).equals(second.sort_by(order)))
