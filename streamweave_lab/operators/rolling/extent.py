"""Which rows are in the frame of a row: the arguments `over`, `closed` and `zone` of a Rolling.

The *place* of a row is its number, or its event time in microseconds. Places are whole numbers, so a frame that leaves
out its left edge just begins one place later.
"""

from __future__ import annotations

from collections.abc import Callable
from datetime import tzinfo
from functools import lru_cache
from typing import Any, Literal, SupportsIndex, get_args

from streamweave_lab.errors import GraphError
from streamweave_lab.helpers.durations import seconds_above_zero, seconds_if_duration
from streamweave_lab.helpers.showing import show

Closed = Literal["right", "left", "both", "none"]

_SECOND = 1_000_000
_DAY = 86_400 * _SECOND


class Extent:
    """How far the frames of a node reach. Raises: GraphError if an argument is wrong."""

    def __init__(self, owner: object, over: Any, closed: Closed | None, zone: str | tzinfo | None) -> None:
        self.is_by_time = seconds_if_duration(owner, "over", over) is not over
        if self.is_by_time:
            self.length = round(seconds_above_zero(owner, "over", over) * 1e6)
        elif is_whole_number(over) and int(over) >= 1:
            self.length = int(over)
        else:
            raise GraphError(
                f'{owner!r}: over= needs a whole number of rows, such as 20, or a duration, such as "10min", not '
                f"{show(over, 80)}; for all rows so far, use sw.Reduce"
            )
        if closed not in (None, *get_args(Closed)):
            raise GraphError(f'{owner!r}: closed= must be "right", "left", "both" or "none", not {show(closed, 80)}')
        if closed and not self.is_by_time:
            raise GraphError(f'{owner!r}: closed= needs a duration for over=, such as "7d"; or leave closed= out')
        self.is_edge_unstated = self.is_by_time and closed is None
        self.omits_own_time = closed in ("left", "none")
        has_left_edge = self.is_by_time and closed not in ("right", "none")
        self.reach = self.length if has_left_edge else max(self.length - 1, 0)
        """By how many places the first row of a frame may be before the last, unless the clocks change."""
        self._has_whole_days = self.is_by_time and self.length % _DAY == 0
        self._zone = None if zone is None else self._checked_zone(owner, zone)
        is_in_hours = isinstance(over, str) and "h" in over
        self.has_unzoned_days = self._has_whole_days and zone is None and not is_in_hours
        self.longest_reach = self.reach + (_DAY if self._zone else 0)

    def _checked_zone(self, owner: object, zone: str | tzinfo) -> str | None:
        """Return the name of a zone; None for UTC."""
        from streamweave_lab.graph.checks.zones import zone_name  # few programs need zoneinfo

        if not self._has_whole_days:
            raise GraphError(f'{owner!r}: zone= needs whole days for over=, such as "7d"; or leave zone= out')
        try:
            name = zone_name(zone)
        except ValueError as error:
            raise GraphError(f"{owner!r}: {error}") from None
        return None if name == "UTC" else name

    def local_starts(self) -> Callable[[int], int] | None:
        """Return a function of a row's place that gives the first place of its frame; None without a zone.

        If the clock showed that time twice or never, the frame begins on the side of the change that has the row's own
        offset from UTC, as in Polars.
        """
        if self._zone is None:
            return None
        from streamweave_lab.operators.windows.local_time import LocalWindows  # it imports zoneinfo

        offset_at = LocalWindows(self._zone, _DAY // _SECOND, 0)._utc_offset
        reach, seconds = self.reach, self.length // _SECOND

        def reach_at(second: int) -> int:
            change = offset_at(second) - offset_at(second - seconds)
            return max(reach - change * _SECOND, 0)  # Samoa once skipped a whole day

        @lru_cache(maxsize=4096)
        def reach_on(day: int) -> int | None:
            """Return the reach for a whole day of UTC, which is quicker; None if the clocks change at either end."""
            midnight = day * 86_400
            is_steady = all(offset_at(each) == offset_at(each + 86_400) for each in (midnight, midnight - seconds))
            return reach_at(midnight) if is_steady else None

        return lambda place: place - (reach_on(place // _DAY) or reach_at(place // _SECOND))

    def described(self) -> str:
        """Return what gives a saved frame its meaning. Its left edge does not: no later row reaches that far."""
        text = f"{self.length / 1e6:.15g}s" if self.is_by_time else f"{self.length:.15g}"
        if self._zone:
            text += f" with zone={self._zone!r}"
        return f"{text} with closed='left' or 'none'" if self.omits_own_time else text

    def edge_warning(self) -> str:
        """Return the warning for a row that is exactly on the left edge."""
        warning = (
            'a row is exactly on the edge of a later row\'s window, and counts, so "7d" covers 8 daily rows; pass '
            'closed="right" to leave it out, as pandas and Polars do, or closed="both" to keep it, as SQL does'
        )
        return f"{warning}; for local days, also pass zone=" if self.has_unzoned_days else warning


def is_whole_number(value: object) -> bool:
    """Return whether a value is an integer, also of NumPy, and not True or False."""
    return isinstance(value, SupportsIndex) and not isinstance(value, bool)
