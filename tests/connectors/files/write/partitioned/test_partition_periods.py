"""The frontier at which the partition of an hour, a day, a month or a year is over."""

import time
from pathlib import Path

import pytest

from streamweave_lab.connectors.files.write.partitioned.paths import Partitioning
from streamweave_lab.connectors.files.write.partitioned.periods import Periods
from tests.connectors.files.write.partitioned.parts import HOUR, MARCH

FIRST, SECOND, THIRD, FOURTH = (f"2024-03-0{day}" for day in range(1, 5))
WEEK = 7 * 24 + 14
"""The hours after its start in UTC at which a week is over in any zone."""


class Calendar:
    """Periods whose times are hours since 1 March 2024. If it `resumes`, it does so after each row."""

    def __init__(self, names=("k",), *, resumes=False):
        self.paths, self.resumes = Partitioning("out", Path("sales"), [*names], ".csv"), resumes
        self.periods, self.open = Periods(self.paths), {}

    def row(self, hour, *values):
        key = self.paths.key_of(*values)
        self.open[key] = values[0]
        self.periods.note([(key, MARCH + hour * HOUR, MARCH + hour * HOUR)])
        if self.resumes:
            self.periods = Periods(self.paths, self.periods.state())
        return self

    def ended_at(self, hour, seconds=0.0):
        self.periods.frontier = MARCH + hour * HOUR + seconds
        return [self.open.pop(key) for key in self.periods.take_ended([*self.open])]

    def ends_at(self, hour):
        """Return the values whose periods end at this very moment."""
        assert self.ended_at(hour, -0.5) == []
        return self.ended_at(hour)


@pytest.fixture(params=[False, True], ids=["one run", "resumed"])
def days(request):
    return Calendar(resumes=request.param)


@pytest.mark.parametrize(
    ("fields", "row", "end"),
    [
        ({"k": FIRST}, 0, 24),
        ({"k": "2024-02"}, -1, 0),
        ({"k": "2024-03"}, 0, 31 * 24),
        ({"k": "2024-03-01 05:00:00"}, 5, 6),
        ({"k": "2024-03-01T00"}, 0, 1),
        ({"k": "2024-03-01T09:00:00+02:00"}, 7, 8),
        ({"Year": 2024}, 200 * 24, 306 * 24),
        ({"year": 2024, "month": 3}, 0, 31 * 24),
        ({"year": 2024, "month": 3, "day": 2}, 24, 48),
        ({"year": 2024, "month": 3, "day": 2, "hour": 0}, 24, 25),
        ({"year": 2024, "day": 3}, 0, 306 * 24),
        ({"k": "2024-13", "shop": "a", "j": FIRST}, 0, 24),
    ],
    ids=str,
)
def test_the_shortest_period_in_a_key_ends_in_utc(fields, row, end):
    assert Calendar(fields).row(row, *fields.values()).ends_at(end)


@pytest.mark.skipif(not hasattr(time, "tzset"), reason="it changes the zone of the process")
def test_the_zone_of_the_machine_does_not_matter():
    try:
        with pytest.MonkeyPatch.context() as patch:
            patch.setenv("TZ", "JST-9")
            time.tzset()
            assert Calendar().row(0, FIRST).ends_at(24)
    finally:
        time.tzset()


@pytest.mark.parametrize(
    ("value", "row"), [("shop", 0), (2024, 0), ("20240301", 0), ("1980-05-17", 0), (FIRST, -366 * 24 - 14)]
)
def test_a_value_that_is_no_date_near_its_rows_never_ends(value, row):
    assert Calendar().row(row, value).ended_at(10**7) == []


def test_all_keys_of_a_period_end_together_and_each_period_at_its_own_time():
    days = Calendar(["shop", "day"]).row(48, "c", THIRD).row(0, "a", FIRST).row(1, "b", FIRST).row(24, "d", SECOND)
    assert [days.ends_at(hour) for hour in (24, 48, 72)] == [["a", "b"], ["d"], ["c"]]


@pytest.mark.parametrize(
    ("rows", "end"),
    [
        ([(0, FIRST), (15, SECOND)], 15),
        ([(15, SECOND), (0, FIRST)], 15),
        ([(0, FIRST), (15, SECOND), (17, SECOND)], 15),
        ([(0, FIRST), (17, SECOND), (15, SECOND)], 15),
        ([(0, FIRST), (30, SECOND)], 24),
        ([(0, FIRST), (10, SECOND)], 24),  # no zone begins its day so early
        ([(15, FIRST), (0, FIRST), (15, SECOND)], 24),  # the days overlap
        ([(0, FIRST), (30, FIRST), (32, SECOND)], 32),
    ],
    ids=str,
)
def test_a_period_ends_with_the_first_row_of_the_next_if_that_follows_all_its_own(days, rows, end):
    for row in rows:
        days.row(*row)
    assert days.ends_at(end) == [FIRST]


@pytest.mark.parametrize(("last", "end"), [(23.9, 24), (24, 38), (38, WEEK), (WEEK, 31 * 24 + 14)])
def test_rows_after_the_end_of_a_day_show_that_it_stands_for_a_longer_period(days, last, end):
    assert days.row(0, FIRST).row(last, FIRST).row(1, FIRST).ends_at(end) == [FIRST]


def test_later_periods_are_expected_to_be_as_long_as_the_longest_before(days):
    assert days.row(30, FIRST).ends_at(38) == [FIRST]
    assert days.row(48, THIRD).ends_at(48 + 38) == [THIRD]
    assert days.row(90, FOURTH).ends_at(72 + 38) == [FOURTH]


@pytest.mark.parametrize(("value", "length", "wait"), [(FIRST, 24, 24), ("2024-03-01T00", 1, 1), ("2024-03", 744, 24)])
def test_late_rows_are_gathered_for_the_length_of_their_period_but_at_most_for_a_day(value, length, wait):
    days = Calendar().row(0, value)
    assert days.ended_at(length + 5) == [value]
    assert days.row(0, value).ends_at(length + 5 + wait) == [value]


def test_rows_are_late_if_any_newer_period_is_over_also_after_a_resume():
    days = Calendar().row(48, THIRD)
    assert days.ends_at(72) == [THIRD]
    assert days.row(0, FIRST).ends_at(96) == [FIRST]
    days.periods = Periods(days.paths, days.periods.state())
    days.ended_at(100)
    assert days.row(24, SECOND).ends_at(124) == [SECOND]


@pytest.mark.parametrize(("first_row", "ended"), [(37.9, [FIRST]), (38, [])])
def test_a_day_is_late_if_it_is_over_in_every_zone_at_its_first_row(days, first_row, ended):
    assert days.row(first_row, FIRST).row(39, SECOND).ended_at(40) == ended
