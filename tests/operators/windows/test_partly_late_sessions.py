"""An item that belongs to a session which was sent is never silent."""

import warnings
from random import Random

import pytest

import streamweave_lab as sw
from streamweave_lab.testing import Drive
from tests.examples import examples

VISITS = sw.Window("visits", sw.count(), sw.Session(gap=30), key="user")
CLICKS = [{"at": at, "user": user} for at, user in [(0, "a"), (20, "a"), (61, "b"), (40, "a"), (62, "a")]]


def graph(clicks, lag=0):
    return sw.Graph("site", sw.Replay("clicks", clicks, time="at", lag=lag) >> VISITS >> sw.Collect("out"))


def sessions_of(clicks):
    found = []
    for user, at in sorted((click["user"], click["at"]) for click in clicks):
        if found and found[-1][0] == user and at < found[-1][2]:
            found[-1] = (user, found[-1][1], at + 30, found[-1][3] + 1)
        else:
            found.append((user, at, at + 30, 1))
    return found


@pytest.mark.parametrize("where", [{}, {"shards": 2}], ids=str)
def test_a_click_in_a_sent_visit_is_warned_of_and_the_advised_lag_makes_the_visit_whole(where):
    with pytest.warns(RuntimeWarning, match="late"):
        run = graph(CLICKS).run_to_end(**where)

    assert sorted(graph(CLICKS, run.lateness().lag).run_to_end(**where)["out"].items) == sessions_of(CLICKS)


def test_a_resumed_run_knows_the_visits_that_were_sent(tmp_path):
    graph(CLICKS[:3]).run_to_end(store=tmp_path, at_end="suspend")

    with pytest.warns(RuntimeWarning, match="late"):
        assert graph(CLICKS).run_to_end(store=tmp_path, resume=True)["visits"].partly_late == 1


def test_a_click_behind_the_watermark_that_touches_no_sent_visit_is_not_late():
    clicks = [*CLICKS[:3], {"at": 50, "user": "a"}, {"at": 40, "user": "b"}]

    assert graph(clicks).run_to_end()["visits"].partly_late == 0


def test_sessions_are_right_or_some_item_was_reported():
    for seed in range(examples(8)):
        draw = Random(seed)
        clicks = [{"at": 14 * n - draw.choice([0, 0, 0, 25, 40]), "user": draw.choice("abc")} for n in range(12)]
        with warnings.catch_warnings(record=True) as said:
            warnings.simplefilter("always")
            run = graph(clicks).run_to_end()
        assert (sorted(run["out"].items) != sessions_of(clicks)) == bool(said), seed


def test_sent_sessions_are_forgotten_but_an_item_that_reaches_back_to_one_is_still_counted():
    drive = Drive(VISITS).batch([{"user": "a"}], [0.0]).advance(60)
    assert drive.node.snapshot()["closed"][1] == {}

    assert drive.batch([{"user": "a"}], [45.0]).node.partly_late == 0
    assert drive.batch([{"user": "a"}], [20.0]).node.partly_late == 1
