"""Check and convert the arguments of a Window when it is constructed, and recognise its size in a checkpoint.

Each `checked_…` function returns the argument in the form that the Window works with. `node` is that Window, which
error messages name.
"""

from __future__ import annotations

import math
import re
from collections.abc import Mapping
from typing import Any

from streamweave_lab.errors import GraphError
from streamweave_lab.graph.checks.user_functions import check_function
from streamweave_lab.graph.node import Node
from streamweave_lab.helpers.durations import DAY, Duration, as_seconds, seconds_above_zero
from streamweave_lab.helpers.showing import show
from streamweave_lab.operators.exact_time import DailyMarks, granularity
from streamweave_lab.operators.windows.folds.folds import Fold
from streamweave_lab.operators.windows.folds.several import combined, refuse_previous, refuse_uncalled
from streamweave_lab.operators.windows.sizes import Counting, ProcessingTime, Session, Size, Sliding, Tumbling


def checked_how(node: Node, how: Any) -> Any:
    """Return the argument `how`, which makes the results, as one Fold or as a function of a Pane.

    A Fold aggregates item by item, and a dict of them becomes one. A Pane has all items of one key in one window.

    Raises: GraphError.
    """
    refuse_uncalled(node, how)  # such as sw.count for sw.count()
    refuse_previous(node, how)
    if isinstance(how, Mapping) and not callable(how):
        return combined(node, how)
    if not isinstance(how, Fold):
        if not callable(how):
            raise GraphError(f"{node!r} needs a function of a Pane, or a fold such as sw.count(), not {how!r}")
        check_function(node, "how", how, needed=True)
    return how


def checked_lateness(node: Node, size: Size, allowed_lateness: Duration) -> float:
    """Return `allowed_lateness` in seconds. Raises: GraphError."""
    seconds = as_seconds(node, "allowed_lateness", allowed_lateness)
    if not 0 <= seconds < math.inf:
        raise GraphError(f"{node!r}: allowed_lateness must be 0 or more seconds, not {seconds}")
    if seconds and isinstance(size, Counting | ProcessingTime):
        raise GraphError(
            f"{node!r}: no item is late for {size!r}, which does not go by event time; leave out allowed_lateness"
        )
    return seconds


def checked_early(node: Node, early: Duration | None, final: bool | None) -> float | None:
    """Return `early`, the seconds between preliminary results. Raises: GraphError, also if `final` does not fit."""
    if final is not None and not isinstance(final, bool):
        raise GraphError(f"{node!r}: final must be True or False, not {show(final, 80)}")
    if early is None:
        return None
    seconds = as_seconds(node, "early", early)
    if not 0 < seconds < math.inf:
        raise GraphError(f"{node!r}: early must be more than 0 seconds between early results, not {seconds}")
    if final:
        raise GraphError(
            f"{node!r}: early results are not final; leave out early= or final=, or draw a Window for each"
        )
    return seconds


def checked_empty_for(node: Node, size: Size, empty_for: Duration | None) -> float | None:
    """Return `empty_for`, for how long a key still gets results for empty windows, in seconds. Raises: GraphError."""
    if empty_for is None:
        return None
    if not isinstance(size, Tumbling | Sliding):
        raise GraphError(f"{node!r}: empty_for= needs a Tumbling, Calendar or Sliding size, not {size!r}")
    return seconds_above_zero(node, "empty_for", empty_for)


def granularity_of(size: Size, allowed_lateness: float) -> float | None:
    """Return the spacing, in seconds, of the event times at which a window ends or stops accepting late items.

    Sources send a watermark (a promise that no earlier item follows) exactly at each such time, so that results do not
    depend on the size of batches. The result is None for sizes that do not go by event time.
    """
    if not isinstance(size, Tumbling | Sliding):
        return size.gap if isinstance(size, Session) else None
    grain = size.grain  # all starts and ends of windows are multiples of this
    # Windows of whole days with a lateness of 10 s need two watermarks a day, but the common divisor would ask for one
    # every 10 s. DailyMarks is a float that also lists the times of day, in whole seconds, that matter.
    if allowed_lateness and allowed_lateness % 1 == 0:
        if isinstance(grain, DailyMarks):
            return grain.and_later(int(allowed_lateness))  # adds the times of day that are so much later
        if grain % DAY == 0 and allowed_lateness % DAY:
            return DailyMarks(grain).and_later(int(allowed_lateness))
    return granularity(grain, allowed_lateness)  # their greatest common divisor


def is_same_size(one: str, other: str) -> bool:
    """Return whether the `repr`s of two sizes mean the same windows: 60 equals 60.0, and no zone equals UTC."""
    return _normalized(one) == _normalized(other)


def _normalized(size: str) -> str:
    """Return the `repr` of a size without a UTC zone, and with all numbers as floats."""
    size = size.replace(", zone='UTC'", "")
    return re.sub(r"\d[\d.]*(e[+-]?\d+)?", lambda number: repr(float(number[0])), size)
