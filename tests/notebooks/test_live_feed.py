"""The feed that lessons and drills start, as a bare client sees it."""

import json
from contextlib import contextmanager
from itertools import islice

import httpx
import pytest

from streamweave_lab.examples import LiveFeed
from streamweave_lab.helpers.clock import VirtualClock


@contextmanager
def listening(feed, after=None):
    headers = {} if after is None else {"Last-Event-ID": str(after)}
    with httpx.stream("GET", feed.url, headers=headers, trust_env=False, verify=False, timeout=30) as answer:
        yield (json.loads(line[5:]) for line in answer.iter_lines() if line.startswith("data:"))


def first(count, feed, after=None):
    with listening(feed, after) as readings:
        return list(islice(readings, count))


def test_readings_come_at_the_rate_which_can_change_and_are_the_same_for_one_seed():
    clock = VirtualClock()
    with LiveFeed(2, clock=clock) as feed, LiveFeed(2, clock=clock) as twin:
        clock.move_to(1)
        feed.rate = twin.rate = 4
        clock.move_to(1.5)
        readings = first(4, feed)
        assert [(each["number"], each["at"]) for each in readings] == [(1, 0.5), (2, 1), (3, 1.25), (4, 1.5)]
        assert (readings, feed.made) == (first(4, twin), 4)


def test_a_stopped_feed_cuts_its_listeners_goes_on_measuring_and_comes_back_at_the_same_address():
    clock = VirtualClock()
    with LiveFeed(1000, clock=clock) as feed:
        url = feed.url
        with listening(feed) as readings:
            feed.stop()
            assert list(readings) == []
        with pytest.raises(httpx.ConnectError):
            first(1, feed)
        clock.move_to(3)
        feed.start()
        assert (feed.url, [each["number"] for each in first(2500, feed, after=500)]) == (url, list(range(501, 3001)))
    with pytest.raises(RuntimeError, match="closed; make a new one"):
        feed.start()


def test_a_listener_that_falls_behind_the_history_is_cut_off_and_then_gets_what_is_left():
    clock = VirtualClock()
    with LiveFeed(1, history=5, clock=clock) as feed:
        clock.move_to(1)
        with listening(feed) as readings:
            assert next(readings)["number"] == 1
            clock.move_to(1e9)
            assert list(readings) == []
        assert first(1, feed, after=1)[0]["number"] == 10**9 - 4


@pytest.mark.parametrize("options", [{"rate": -1}, {"rate": "fast"}, {"history": 0}])
def test_a_bad_option_is_named(options):
    with pytest.raises(ValueError, match=f"LiveFeed: {next(iter(options))} must be"):
        LiveFeed(**options)
