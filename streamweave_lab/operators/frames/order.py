"""Find out whether the function of a MapBatches returns its rows in another order, which would mix up event times."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress
from typing import Any

import pyarrow as pa
import pyarrow.compute as pc

from streamweave_lab.columns.arrays import is_plain
from streamweave_lab.errors import user_failure
from streamweave_lab.operators.calls.attempts import WrongResultsError

Arrays = dict[str, Any]
_FEWEST_TO_TELL = 16
"""Fewer rows may turn into each other by chance, as when a function swaps two columns."""
_REMEDY = "leave out the sorting, or undo it before you return the table"


class OrderCheck:
    """Judges the answers of one node's function. `has_times` says whether its items have event times."""

    def __init__(self, node: str, *, has_times: bool) -> None:
        self._node = node
        self._may_try = has_times
        self._sorts = False

    def check(self, given: Arrays, returned: Arrays, backwards: Callable[[], Arrays]) -> str | None:
        """Raise WrongResultsError if the rows have come back in another order. Return a warning if they may have.

        `backwards()` returns the answer for the same rows in the opposite order. It is called only if the values
        leave a doubt.
        """
        names = [name for name, array in returned.items() if name in given and array.type == given[name].type]
        names = [name for name in names if is_plain(given[name].type)]
        changed = [name for name in names if not given[name].equals(returned[name])]
        is_of_use = len(changed) > (0 if self._may_try or self._sorts else 1)
        is_shuffled = is_of_use and _have_same_rows(given, returned, names)
        is_certain = is_shuffled and len(changed) > 1 and len(given[names[0]]) >= _FEWEST_TO_TELL
        if self._may_try and not is_certain and (is_shuffled or given.keys() - returned.keys()):
            kept = (given[name] for name in names if name not in changed and not pa.types.is_null(given[name].type))
            if not any(len(pc.unique(each)) == len(each) for each in kept):  # such a column proves the order
                self._try(returned, backwards)
                if self._sorts and not is_shuffled:
                    return f"its function seems to sort its rows, so they may get each other's event times; {_REMEDY}"
        if is_certain or (is_shuffled and self._sorts):
            raise WrongResultsError(
                f"the function of {self._node} returned its rows in another order, so they would get each other's "
                f"event times; {_REMEDY}"
            )
        return None

    def _try(self, returned: Arrays, backwards: Callable[[], Arrays]) -> None:
        """Learn whether the function sorts, unless its answer reads the same from both ends."""
        names = [name for name, array in returned.items() if is_plain(array.type)]
        if all(returned[name].equals(returned[name][::-1]) for name in names):
            return
        self._may_try = False
        returned |= {name: pa.concat_arrays([returned[name]]) for name in names}  # the function may reuse its arrays
        with suppress(*user_failure()):  # it has succeeded for the real order
            other = backwards()
            follows_rows = all(returned[name].equals(other[name][::-1]) for name in names)
            self._sorts = not follows_rows and _have_same_rows(returned, other, names)


def _have_same_rows(one: Arrays, other: Arrays, names: list[str]) -> bool:
    """Return whether two tables have the same rows in these columns, in any order."""
    if any(pc.min_max(one[name]) != pc.min_max(other[name]) for name in names if not one[name].equals(other[name])):
        return False
    numbers = [*map(str, range(len(names)))]
    first, second = (pa.table([each[name] for name in names], names=numbers) for each in (one, other))
    order = [(number, "ascending") for number in numbers]
    return bool(first.sort_by(order).equals(second.sort_by(order)))
