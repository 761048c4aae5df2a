"""A date format from which strptime would get wrong times is refused, wherever it is given."""

import re
from datetime import datetime
from functools import partial

import pytest

import streamweave_lab as sw
from streamweave_lab.connectors import CSV, XLSX, JSONArray, JSONLines
from streamweave_lab.errors import GraphError
from streamweave_lab.graph.items.date_formats import format_advice

SOURCES = [partial(kind, "rows", __file__) for kind in (CSV, XLSX, JSONArray, JSONLines)]
TAKERS = [partial(make, time="at") for make in (partial(sw.SetTime, "timed"), *SOURCES)]
MOMENT = datetime(2024, 3, 7, 17, 45)


@pytest.mark.parametrize(
    ("wrong", "right"),
    [
        ("%Y-%m-%d %H:%M %p", "%Y-%m-%d %I:%M %p"),
        ("%p %H:%M %d.%m.%Y", "%p %I:%M %d.%m.%Y"),
        ("%Y-%m-%d %I:%M", "%Y-%m-%d %H:%M"),
        ("%Y-%M-%d", "%Y-%m-%d"),
        ("%M/%d/%Y", "%m/%d/%Y"),
        ("%Y%M", "%Y%m"),
        ("%d.%M.%Y %H", "%d.%m.%Y %H"),
        ("%Y-%M-%d %H:%M:%S", "%Y-%m-%d %H:%M:%S"),
        ("%H:%M %d/%M/%y", "%H:%M %d/%m/%y"),
        ("%Y-%m-%d %H:%m", "%Y-%m-%d %H:%M"),
        ("%d %b %Y %H:%m:%S", "%d %b %Y %H:%M:%S"),
        ("%Y%M%d%H%m", "%Y%m%d%H%M"),
        ("%Y-%M-%d %H:%m %p %%H", "%Y-%m-%d %I:%M %p %%H"),
    ],
)
def test_a_slip_is_refused_with_the_right_format(wrong, right):
    for make in TAKERS:
        with pytest.raises(GraphError, match=f"write {re.escape(repr(right))}$"):
            make(date_format=wrong)
        make(date_format=right)


@pytest.mark.parametrize(
    ("wrong", "words"),
    [
        ("%Y-%m-%m", "%m twice"),
        ("%Y-%m-%d %H:%M:%M", "%M twice"),
        ("%Y-%m-%d %M:%S", "minutes but no hour"),
        ("%Y-%m-%d %H:%S", "seconds but no minutes"),
        ("%Y-%m-%d %H:%M.%f", "a fraction but no seconds"),
        ("%Y-%m-%d %p", "AM or PM but no hour"),
        ("%Y-%d", "a day but no month"),
        ("%Y-W%W", "a week but no weekday"),
        ("YYYY-MM-DD", "must be like"),
        ("%H:%M %p", "write '%I:%M %p'"),
    ],
)
def test_a_format_with_a_gap_or_a_repeat_is_refused(wrong, words):
    for make in (*TAKERS, *SOURCES):
        with pytest.raises(GraphError, match=words):
            make(date_format=wrong)


@pytest.mark.parametrize(
    "right", ["%c", "%x %X", "%Y-%j %H%M", "%H %m/%d/%Y", "%G-W%V-%u", "%Y-%W-%w", "%b %Y", "%Y", "%Y-%m-%d %I%p %%M"]
)
def test_an_unusual_format_that_gives_right_times_is_taken(right):
    text = format(MOMENT, right)
    assert format(datetime.strptime(text, right), right) == text
    for make in TAKERS:
        make(date_format=right)


def test_the_format_for_a_log_of_go_fits_summer_and_winter():
    assert format_advice("2024-01-05 10:00:00 -0500 EST") == "date_format='%Y-%m-%d %H:%M:%S %z %Z'"


def test_only_event_times_need_a_year():
    for make in TAKERS:
        with pytest.raises(GraphError, match="has no year"):
            make(date_format="%d/%m %H:%M")
    for make in SOURCES:
        make(date_format="%d/%m %H:%M %Z")
