"""The sizes that a Window can have: Tumbling, Sliding, Session, Counting and ProcessingTime.

A size is an immutable value that the user passes to `sw.Window`. It checks its arguments and keeps no items. Tumbling
and Sliding also calculate which windows an instant belongs to. An instant is an event time in seconds since 1970, and
the frontier is the event time before which a node expects no more items.

Rounding must not decide the window of an item. So lengths are turned into fractions (`exact`), and bounds are points of
a grid: `grid.at(n)` is point number n, and `grid.passed(instant)` the number of the last point up to the instant.

The constructors under `TYPE_CHECKING` tell type checkers that a duration may also be text or a timedelta.
"""

from __future__ import annotations

import math
from collections.abc import Iterator
from dataclasses import KW_ONLY, MISSING, dataclass, fields
from fractions import Fraction
from functools import cached_property
from numbers import Real
from typing import TYPE_CHECKING, Any, Self, get_args, overload

from streamweave_lab.graph.fields.no_values import NoValue
from streamweave_lab.helpers.durations import DAY, Duration, as_seconds
from streamweave_lab.helpers.showing import show
from streamweave_lab.operators.exact_time import DailyMarks, Grid, common, exact
from streamweave_lab.operators.windows.shifted_grid import ShiftedGrid

if TYPE_CHECKING:
    from datetime import timedelta, tzinfo

    from streamweave_lab.operators.windows.local_time import LocalWindows

ZONE_GRAIN = 900
"""Today's zones differ from UTC by whole quarters of an hour, and change their clocks at such instants."""


class _WithUnits:
    """A size whose numbers must be named, because `Tumbling(10)` would not say 10 of what. `"10s"` does."""

    has_chosen_offset = False
    """Whether `offset=` was given, even as 0. Then nobody is warned of where the windows begin."""

    if not TYPE_CHECKING:  # type checkers refuse unnamed numbers already

        def __new__(cls, *unnamed: Any, **named: Any) -> Self:
            # NumPy's timedelta64 counts as a Real, but it has a unit.
            if any(isinstance(each, Real) and type(each).__name__ != "timedelta64" for each in unnamed):
                # Show the call as it should be written, such as Sliding(seconds=60, every=…).
                names = [field.name for field in fields(cls) if field.default is MISSING]
                given = dict(zip(names, map(repr, unnamed), strict=False))
                given |= {name: repr(value) for name, value in named.items()}
                suggestion = ", ".join(f"{name}={given.get(name, '…')}" for name in dict.fromkeys([*names, *named]))
                raise TypeError(f'{cls.__name__} takes keywords: {cls.__name__}({suggestion}), or text such as "5min"')
            size = super().__new__(cls)
            if "offset" in named:
                object.__setattr__(size, "has_chosen_offset", True)  # the dataclass is frozen
            return size

    def __repr__(self: Any) -> str:
        """Return the size without its defaults. Checkpoints recognise the size by this text, so it must not change."""
        given = (f"{field.name}={value!r}" for field in fields(self) if (value := getattr(self, field.name)))
        return f"{type(self).__name__}({', '.join(given)})"

    def _convert_to_seconds(self, argument: str) -> None:
        """Make this argument an int or a float. Raises: NotSecondsError if it is not a duration."""
        object.__setattr__(self, argument, as_seconds(type(self).__name__, argument, getattr(self, argument)))


@dataclass(frozen=True, repr=False)
class Tumbling(_WithUnits):
    """Windows of event time that follow each other without gap or overlap, each `seconds` long.

        sw.Window("hourly", sw.count(), sw.Tumbling("1h"))  # or seconds=3600, or a timedelta

    They begin at the multiples of `seconds`, counted from event time 0. An instant belongs to the window with
    `start <= instant < end`. Starts are exact decimals: windows of 0.1 seconds start at 0.1, 0.2 and 0.3.

    `offset` moves all starts by so many seconds. With `zone`, windows follow the clocks of that time zone:
    `Tumbling(seconds=86400, zone="Europe/Berlin")` gives local days, which may have 23 or 25 hours, and with
    `offset=6 * 3600` they begin at 06:00. When the clocks go back, windows of an hour or less are repeated, and longer
    ones grow. `start` and `end` are still seconds since 1970-01-01 UTC. For weeks from Monday, months and years, see
    `Calendar`.

    Without `zone`, windows follow UTC, and `Tumbling("1w")` begins on Thursday, as 1970 did. The run warns once about
    such weeks. It also warns if the windows would contain different items in the zone of the source or of its times.
    Pass `zone="UTC"` to confirm that you mean UTC. Any `offset`, even 0, turns off both warnings.

    When the clocks jump over the start of a window, it begins at the jump. Where a historic zone was not a multiple of
    15 minutes from UTC, the instant from which items are late may depend on the size of batches. A resume with another
    zone or offset is refused; by a `WindowJoin` only if that moves an open window.

    Raises: ValueError unless `seconds` is a finite number and more than 0, and `offset` is finite; if the zone is
    unknown, or is given with fractions of a second.
    """

    seconds: float
    _: KW_ONLY
    offset: float = 0
    zone: str | tzinfo | None = None

    if TYPE_CHECKING:

        @overload
        def __init__(self, *, seconds: Duration, offset: Duration = 0, zone: str | tzinfo | None = None) -> None: ...
        @overload
        def __init__(
            self, seconds: str | timedelta, *, offset: Duration = 0, zone: str | tzinfo | None = None
        ) -> None: ...
        def __init__(self, *unnamed: Any, **named: Any) -> None: ...

    def __post_init__(self) -> None:
        self._convert_to_seconds("seconds")
        self._convert_to_seconds("offset")
        _check_length(self.seconds)
        _check_offset(self.offset)
        if self.zone is not None:
            from streamweave_lab.graph.checks.zones import zone_name  # only these windows need zoneinfo

            object.__setattr__(self, "zone", zone_name(self.zone))
            if self.seconds % 1 or self.offset % 1:
                raise ValueError(f"{self!r}: with a zone, seconds and offset must be whole numbers")

    @cached_property
    def grain(self) -> float:
        """A length in seconds of which the start and the end of every window are multiples."""
        if self._local is None or self.zone == "UTC":
            return _grain(self.seconds, self.offset)
        if self.seconds % DAY or self.offset % DAY:
            return _grain(self.seconds, self.offset, ZONE_GRAIN)
        # Whole local days. A DailyMarks is a float that also lists the few times of a UTC day at which they can begin.
        return DailyMarks(ZONE_GRAIN, self._local.midnights(ZONE_GRAIN))

    def bounds(self, instant: float) -> tuple[float, float]:
        """Return the start and the end, in seconds, of the window that `instant` belongs to.

        Raises: ValueError if `instant` is not finite.
        """
        if not math.isfinite(instant):
            raise _not_finite_error(instant)
        if self._local is not None:
            return self._local.bounds(instant)
        grid = self._grid
        n = grid.passed(instant)
        return grid.at(n), grid.at(n + 1)

    def ends_around(self, instant: float) -> tuple[float, float]:
        """Return the last end of a window that is not after `instant`, and the first end after it."""
        return self.bounds(instant)

    @cached_property
    def _grid(self) -> Grid | ShiftedGrid:
        return _grid_of(exact(self.seconds), self.offset)

    @cached_property
    def _local(self) -> LocalWindows | None:
        """The calculator of bounds in the time zone; None without a zone."""
        if self.zone is None:
            return None
        from streamweave_lab.operators.windows.local_time import LocalWindows

        return LocalWindows(self.zone, int(self.seconds), int(self.offset))


@dataclass(frozen=True, repr=False)
class Sliding(_WithUnits):
    """Windows of event time that overlap: a window of `seconds` begins `every` so many seconds.

        sw.Window("last_hour", sw.count(), sw.Sliding("1h", every="1min"))

    They begin at the multiples of `every`, counted from event time 0. An instant belongs to each window with
    `start <= instant < end`, which are `seconds / every` windows. Lengths are exact: calculated ones such as `0.1 * 3`
    and `1 / 3` are taken as 3/10 and a third. `offset` moves all starts by so many seconds.

    An item costs the same however much the windows overlap. The exceptions work once for each window: `first` and
    `last` without `by=`, `min_by`, `max_by`, `top`, `bottom`, most folds of your own, and functions of a pane.

    Raises: ValueError unless all are finite, both lengths are more than 0, and `every` is at most `seconds`.
    """

    seconds: float
    every: float
    _: KW_ONLY
    offset: float = 0

    if TYPE_CHECKING:

        @overload
        def __init__(self, *, seconds: Duration, every: Duration, offset: Duration = 0) -> None: ...
        @overload
        def __init__(self, seconds: str | timedelta, every: Duration, *, offset: Duration = 0) -> None: ...
        def __init__(self, *unnamed: Any, **named: Any) -> None: ...

    def __post_init__(self) -> None:
        self._convert_to_seconds("seconds")
        self._convert_to_seconds("every")
        self._convert_to_seconds("offset")
        _check_offset(self.offset)
        _check_length(self.seconds)
        if not 0 < self.every < math.inf or exact(self.every) > exact(self.seconds):
            raise ValueError(
                f"windows of {self.seconds} seconds must begin every {self.seconds} seconds or more often, "
                f"not every {self.every}; items between two windows would be in none"
            )

    @cached_property
    def grain(self) -> float:
        """A length in seconds of which the start and the end of every window are multiples."""
        return _grain(self.cell_seconds, self.offset)

    @cached_property
    def cell_seconds(self) -> float:
        """The length of a cell, an interval whose instants all belong to the same windows."""
        return float(self._cell_length)

    @property
    def overlap(self) -> int:
        """How many windows an instant belongs to, at most."""
        length, step = self._in_cells
        return -(-length // step)  # rounded up

    def cell(self, instant: float) -> tuple[float, float]:
        """Return the longest interval around `instant` whose instants all belong to the same windows.

        Raises: ValueError if `instant` is not finite.
        """
        n = self._cell_number(instant)
        return self._grid.at(n), self._grid.at(n + 1)

    def windows(self, instant: float) -> list[tuple[float, float]]:
        """Return the start and the end, in seconds, of every window that `instant` belongs to, the earliest first.

        Raises: ValueError if `instant` is not finite.
        """
        return list(self.each_window(instant))

    def each_window(self, instant: float) -> Iterator[tuple[float, float]]:
        """Yield what `windows` returns one by one, because there may be a hundred thousand windows."""
        length, step = self._in_cells
        at = self._grid.at
        cell = self._cell_number(instant)
        numbers = range((cell - length) // step + 1, cell // step + 1)  # window n begins with cell n * step
        return ((at(n * step), at(n * step + length)) for n in numbers)

    def bounds(self, instant: float) -> tuple[float, float]:
        """Return the start and the end, in seconds, of the last window that `instant` belongs to."""
        cell = self._cell_number(instant)
        length, step = self._in_cells
        at = self._grid.at
        start = cell // step * step
        return at(start), at(start + length)

    def ends_around(self, instant: float) -> tuple[float, float]:
        """Return the last end of a window that is not after `instant`, and the first end after it."""
        cell = self._cell_number(instant)
        length, step = self._in_cells
        at = self._grid.at
        last_end = (cell - length) // step * step + length  # in cells; window n ends at n * step + length
        return at(last_end), at(last_end + step)

    @cached_property
    def _cell_length(self) -> Fraction:
        """The length of a cell: the greatest common divisor of `seconds` and `every`.

        Windows of 60 s every 40 s have cells of 20 s. Each window is 3 cells long, and one begins every 2 cells.
        """
        length = common(self.seconds, self.every)
        assert length is not None  # noqa: S101 - neither is 0
        return length

    @cached_property
    def _grid(self) -> Grid | ShiftedGrid:
        return _grid_of(self._cell_length, self.offset)

    @cached_property
    def _in_cells(self) -> tuple[int, int]:
        """`seconds` and `every` as numbers of cells."""
        return int(exact(self.seconds) / self._cell_length), int(exact(self.every) / self._cell_length)

    def _cell_number(self, instant: float) -> int:
        if not math.isfinite(instant):
            raise _not_finite_error(instant)
        return self._grid.passed(instant)


@dataclass(frozen=True)
class Session(_WithUnits):
    """Windows that end when a key pauses for `gap` seconds of event time or longer.

        sw.Window("visits", sw.count(), sw.Session("30min"), key="user")

    A session begins with its earliest item and ends `gap` seconds after its latest. An item between two sessions of its
    key, less than `gap` from both, joins them into one. Times and gap are exact decimals, down to microseconds: from
    0.2 to 0.3 there is a gap of 0.1.

    When the frontier passes a multiple of `gap`, the sessions that have ended by that multiple are sent. So a session
    is sent at most `gap` seconds of event time after its end, an item can be late only for these sessions, and the size
    of batches does not change which items a session has. An item that belongs to a session that was sent, but is not
    late, goes into a new one that overlaps it. It counts as `partly_late`, and the run warns of it.

    Raises: ValueError unless `gap` is finite and more than 0.
    """

    gap: float

    if TYPE_CHECKING:

        @overload
        def __init__(self, *, gap: Duration) -> None: ...
        @overload
        def __init__(self, gap: str | timedelta) -> None: ...
        def __init__(self, *unnamed: Any, **named: Any) -> None: ...

    def __post_init__(self) -> None:
        self._convert_to_seconds("gap")
        if not 0 < self.gap < math.inf:
            raise ValueError(f"the gap between sessions must be longer than 0 seconds and finite, not {self.gap}")


@dataclass(frozen=True)
class Counting:
    """Windows of `items` items of a key each, in the order in which they arrive. The last window may have fewer.

        sw.Window("hundreds", sw.mean(lambda n: n), sw.Counting(100))

    Items need no event times. `start` and `end` are the event times of the earliest and the latest item, or NaN if
    items have none. A result has the event time of its latest item. Items that wait for others hold the frontier back,
    which takes long for a key with few items. A result can be late only if all of its items arrived behind the
    frontier.

    Raises: ValueError unless `items` is a whole number and at least 1.
    """

    items: int

    def __post_init__(self) -> None:
        if not isinstance(self.items, int) or isinstance(self.items, bool) or self.items < 1:
            raise ValueError(f"a window must have a whole number of items, at least 1, not {show(self.items, 80)}")


@dataclass(frozen=True)
class ProcessingTime:
    """Windows of the time at which items arrive, without gap or overlap, each `seconds` long.

        sw.Window("load", sw.count(), sw.ProcessingTime(5))

    Items need no event times. `start` and `end` are seconds since 1970-01-01 UTC, and multiples of `seconds`. A result
    has the event time of the latest item in its window, if items have one. The results depend on when items arrive, so
    they differ from run to run, except in `run_to_end()`, where time is virtual. If the clock is set back, even between
    suspend and resume, no window is repeated.

    Raises: ValueError unless `seconds` is a finite number and more than 0.
    """

    seconds: float

    if TYPE_CHECKING:

        def __init__(self, seconds: Duration) -> None: ...

    def __post_init__(self) -> None:
        object.__setattr__(self, "seconds", as_seconds("ProcessingTime", "seconds", self.seconds))
        _check_length(self.seconds)


Size = Tumbling | Sliding | Session | Counting | ProcessingTime
"""How a stream may be cut into windows."""


def _check_length(seconds: float) -> None:
    if not 0 < seconds < math.inf:
        raise ValueError(f"a window must be longer than 0 seconds and finite, not {seconds}")


def _check_offset(offset: float) -> None:
    if not math.isfinite(offset):
        raise ValueError(f"the offset of a window must be a finite number of seconds, not {offset}")


def _grain(length: float, *shifts: float) -> float:
    """Return the greatest common divisor of a length and the shifts that are not 0."""
    if not any(shifts):
        return length
    return float(common(length, *shifts) or length)


def _grid_of(length: Fraction, offset: float) -> Grid | ShiftedGrid:
    return ShiftedGrid(length, exact(offset)) if offset else Grid(length)


def _not_finite_error(instant: float) -> ValueError:
    return ValueError(f"the event time {instant} belongs to no window; it must be finite")


for _kind in get_args(Size):
    NoValue.register(_kind)
