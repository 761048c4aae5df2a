"""A graph says when its sources may be quiet, and the Status gives the limit that follows."""

import asyncio
import re
from datetime import datetime
from random import Random
from zoneinfo import ZoneInfo

import pytest

import streamweave_lab as sw
from streamweave_lab.errors import GraphError

BERLIN = ZoneInfo("Europe/Berlin")


def counted_by_minutes(now, is_quiet, minutes):
    """Walk back minute by minute until so many were not quiet."""
    back = 0
    while minutes:
        back += 60
        minutes -= not is_quiet(datetime.fromtimestamp(now - back, BERLIN))
    return back


@pytest.mark.parametrize(
    ("hours", "days", "is_quiet"),
    [
        ("22:00-06:00", (), lambda at: not 6 <= at.hour < 22),
        ("12:00 to 13:30", (), lambda at: (12, 0) <= (at.hour, at.minute) < (13, 30)),
        ("18:00-24:00", "sunday", lambda at: at.hour >= 18 or at.weekday() == 6),
        ("20:00-7:00", ["Sat", "Sun"], lambda at: not 7 <= at.hour < 20 or at.weekday() >= 5),
        (None, ["Mon"], lambda at: at.weekday() == 0),
    ],
)
def test_only_silence_outside_the_quiet_times_counts_also_when_the_clocks_change(hours, days, is_quiet):
    dice = Random(1)
    for month, day in ((3, 29), (10, 25)):
        for _ in range(25):
            now = datetime(2024, month, day, tzinfo=BERLIN).timestamp() + 60 * dice.randrange(4 * 24 * 60)
            minutes = dice.choice([1, 30, 700])
            quiet = sw.Quiet(hours, days=days, zone="Europe/Berlin", longest=60 * minutes)
            assert quiet.seconds_at(now) == counted_by_minutes(now, is_quiet, minutes)


@pytest.mark.parametrize(
    ("source", "quiet", "limit"),
    [
        (lambda: sw.Queue("sales"), {}, 1800),
        (lambda: sw.Queue("sales"), {"sales": "2h"}, 7200),
        (lambda: sw.Queue("sales"), {"sales": "always"}, None),
        (lambda: sw.Replay("sales", range(9), every="1h"), {}, 3 * 3600),
    ],
)
def test_the_status_has_the_limit_of_each_source(source, quiet, limit):
    async def limits():
        run = sw.Graph("shop", source() >> sw.Count("all"), quiet=quiet).start()
        await asyncio.sleep(0)
        status = run.status()
        await run.stop()
        return [node.quiet_limit for node in status.nodes]

    assert asyncio.run(limits()) == [limit, None]


@pytest.mark.parametrize(
    ("make", "said"),
    [
        (lambda: {"all": "2h"}, "quiet= names all, but its sources are sales"),
        (lambda: "2h", "quiet= needs the names of sources"),
        (lambda: {"sales": "22:00-06:00"}, 'or sw.Quiet("22:00-06:00", zone='),
        (lambda: {"sales": 0}, "quiet= has 0 for sales"),
        (lambda: sw.Quiet("22:00-06:00"), "need a time zone"),
        (lambda: sw.Quiet("22-6", zone="UTC"), "hours must be two different times of day"),
        (lambda: sw.Quiet("25:00-06:00", zone="UTC"), "hours must be two different times of day"),
        (lambda: sw.Quiet("00:00-24:00", zone="UTC"), "hours must be two different times of day"),
        (lambda: sw.Quiet(days=["Sonntag"], zone="UTC"), "not 'Sonntag'"),
        (lambda: sw.Quiet(days="Sun", zone="Europe/Berln"), 'did you mean "Europe/Berlin"'),
    ],
)
def test_what_cannot_be_read_is_refused_with_an_example(make, said):
    with pytest.raises(GraphError, match=re.escape(said)):
        sw.Graph("shop", sw.Queue("sales") >> sw.Count("all"), quiet=make())
