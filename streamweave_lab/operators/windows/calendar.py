"""Calendar: the size of a Window whose windows are the days, weeks, months, quarters or years of a time zone.

It is a `Tumbling` (windows without gap or overlap) that derives its `seconds` and `offset` from a unit. Tumbling asks
`_local` for the start and the end of each window, so overriding that property gives months their true lengths.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from functools import cached_property
from typing import TYPE_CHECKING, Any, Literal, Self

from streamweave_lab.helpers.durations import DAY
from streamweave_lab.helpers.showing import show
from streamweave_lab.operators.windows.sizes import Tumbling

if TYPE_CHECKING:
    from datetime import tzinfo

    from streamweave_lab.operators.windows.local_time import LocalWindows

Unit = Literal["day", "week", "month", "quarter", "year"]

WEEK = 7 * DAY
FIRST_MONDAY = 4 * DAY
"""The offset in seconds that makes weeks begin on Monday: 1970 began on a Thursday."""

_DAYS = {"day": 1, "week": 7, "month": 30, "quarter": 91, "year": 365}
"""The usual length of each unit."""
_MONTHS = {"month": 1, "quarter": 3, "year": 12}


@dataclass(frozen=True, repr=False)
class Calendar(Tumbling):
    """Windows of event time that are each a "day", "week", "month", "quarter" or "year" of the calendar.

        sw.Window("months", {"total": sw.sum("price")}, sw.Calendar("month", zone="Europe/Berlin"))

    They begin at midnight in `zone`, or in UTC without it, and weeks begin on Monday, as with SQL's `date_trunc`. If
    the clocks skip midnight, the day begins when they jump. If they repeat it, the day begins with the first one.

    A Calendar goes wherever a `Tumbling` does. Its `seconds` are only the usual length of a window.

    Raises: ValueError if the unit or the zone is unknown.
    """

    unit: Unit
    seconds: float = field(init=False)
    offset: float = field(init=False, default=0)

    if TYPE_CHECKING:

        def __init__(self, unit: Unit, *, zone: str | tzinfo | None = None) -> None: ...

    def __new__(cls, *_unnamed: Any, **_named: Any) -> Self:
        """Bypass Tumbling's `__new__`, whose error for a bare number advises keywords that a Calendar lacks."""
        return object.__new__(cls)

    def __post_init__(self) -> None:
        if not isinstance(self.unit, str) or self.unit not in _DAYS:
            raise ValueError(
                f'the unit of a Calendar must be "day", "week", "month", "quarter" or "year", not '
                f'{show(self.unit, 80)}; for windows of a fixed length, use a size such as Tumbling("6h")'
            )
        object.__setattr__(self, "seconds", _DAYS[self.unit] * DAY)
        object.__setattr__(self, "offset", FIRST_MONDAY if self.unit == "week" else 0)
        super().__post_init__()

    def __repr__(self) -> str:
        # Checkpoints recognise the size by this text, so it must not change.
        return f"Calendar({self.unit!r}, zone={self.zone!r})" if self.zone else f"Calendar({self.unit!r})"

    @cached_property
    def grain(self) -> float:
        """A length in seconds of which the start and the end of every window are multiples."""
        return DAY if self.zone in (None, "UTC") else super().grain

    @cached_property
    def _local(self) -> LocalWindows | None:
        """The object that calculates the bounds of windows by the local clock. Its slow import waits for this."""
        from streamweave_lab.operators.windows.local_time import LocalMonths, LocalWindows

        if self.unit in _MONTHS:
            return LocalMonths(self.zone, _MONTHS[self.unit])
        return LocalWindows(self.zone, int(self.seconds), int(self.offset))


def tumbling_from(saved: Mapping[str, Any]) -> Tumbling:
    """Rebuild a Tumbling or a Calendar from its `dataclasses.asdict`, as the checkpoint of a join has it."""
    return Calendar(saved["unit"], zone=saved["zone"]) if "unit" in saved else Tumbling(**saved)
