"""TopK: the best items of each key, and values that cannot be ordered."""

import math
import random
from decimal import Decimal
from itertools import permutations

import pytest
from hypothesis import given
from hypothesis import strategies as st

import streamweave_lab as sw
from streamweave_lab import TopK
from streamweave_lab.errors import GraphError, RunFailedError, StateError
from streamweave_lab.operators.keyed import standings
from streamweave_lab.operators.keyed.standings import Ranking
from streamweave_lab.testing import Drive
from tests.messages import wording


def test_a_ranking_is_sent_when_an_item_enters_it():
    drive = Drive(TopK("best", 2, lambda item: int(item[1:]), key=lambda item: item[0]))
    drive.batch(["a3", "a1", "b9", "a1", "a5", "a4"], [1.0, 2.0, 3.0, 4.0, 5.0, 6.0])
    assert drive.out["out"] == [
        Ranking("a", ("a3",)),
        Ranking("a", ("a3", "a1")),
        Ranking("b", ("b9",)),
        Ranking("a", ("a5", "a3")),
        Ranking("a", ("a5", "a4")),
    ]
    assert drive.times["out"] == [1.0, 2.0, 3.0, 5.0, 6.0]


@given(st.lists(st.integers(0, 9)), st.integers(1, 5))
def test_the_last_ranking_is_the_greatest_items_the_earlier_first(numbers, k):
    rows = list(enumerate(numbers))
    drive = Drive(TopK("best", k, lambda row: row[1])).batch(rows)
    assert [r.items for r in drive.out["out"][-1:]] == [tuple(sorted(rows, key=lambda row: -row[1])[:k])][: len(rows)]


def test_an_item_that_cannot_be_ranked_leaves_by_error():
    drive = Drive(TopK("best", 2, lambda item: item)).batch([1, "x", 3])
    assert ([f.item for f in drive.failures], drive.out["out"][-1].items) == (["x"], (3, 1))


ODD = [None, math.nan, Decimal("nan"), (1.0, math.nan), {1}, object()]


def itself(item):
    return item


@pytest.mark.parametrize("odd", ODD, ids=lambda odd: type(odd).__name__ + str(odd)[:4])
@pytest.mark.parametrize("place", [0, 2, 4])
def test_a_value_that_cannot_be_ordered_does_not_change_a_ranking(odd, place):
    sound = [(2.0, 1.0), (5.0, 1.0), (1.0, 1.0), (9.0, 1.0)] if isinstance(odd, tuple) else [2.0, 5.0, 1.0, 9.0]
    drive = Drive(sw.TopK("best", 2, by=itself)).batch([*sound[:place], odd, *sound[place:]])
    assert drive.out["out"][-1].items == (sound[3], sound[1])
    assert [failure.item for failure in drive.failures] == [odd]


def test_the_best_do_not_depend_on_the_order_of_the_items():
    ends = {
        Drive(sw.TopK("best", 3, by=itself)).batch(list(items)).out["out"][-1].items
        for items in permutations([1.0, math.nan, 3.0, 2.0, math.nan])
    }
    assert ends == {(3.0, 2.0, 1.0)}


def test_a_value_of_another_kind_than_those_before_it_leaves_by_error():
    drive = Drive(sw.TopK("best", 2, by=itself)).batch([1, "two", 3])
    assert drive.out["out"][-1].items == (3, 1)
    assert [(failure.item, type(failure.error)) for failure in drive.failures] == [("two", TypeError)]


def test_a_ranking_saved_with_nan_by_an_earlier_version_works_again():
    drive = Drive(sw.TopK("best", 3, by=itself))
    drive.node.restore({None: ((math.nan, 4.0, 2.0), (math.nan, 4.0, 2.0))})
    assert drive.batch([3.0, 5.0]).out["out"][-1].items == (5.0, 4.0, 3.0)


@pytest.mark.parametrize(
    ("draw", "message"),
    [
        (lambda: TopK("n", 1.5, str), wording("k of 1.5")),
    ],
)
def test_arguments_out_of_range_are_refused_when_drawn(draw, message):
    with pytest.raises(GraphError, match=message):
        draw()


def games(count, players):
    dice = random.Random(1)
    points = [None, *range(12)]
    return [
        {"n": n, "league": dice.choice("ab"), "player": dice.randrange(players), "points": dice.choice(points)}
        for n in range(count)
    ]


def rankings_by_sorting(rows):
    newest, last, rankings = {}, {}, []
    for row in rows:
        league = row["league"]
        newest[league, row["player"]] = row
        ranked = [each for each in newest.values() if each["league"] == league and each["points"] is not None]
        best = tuple(sorted(ranked, key=lambda each: (-each["points"], each["n"]))[:3])
        if best != last.get(league, ()):
            rankings.append(Ranking(league, best))
        last[league] = best
    return rankings


def leaderboard(rows, unique="player"):
    best = TopK("best", 3, "points", key="league", unique=unique)
    return sw.Graph("board", sw.Replay("games", rows) >> best >> sw.Collect("out"))


@pytest.mark.parametrize("players", [1, 4, 60])
def test_a_players_newer_row_replaces_the_older_also_with_fewer_or_no_points(players, monkeypatch):
    monkeypatch.setattr(standings, "_HALF_PIECE", 2)
    rows = games(800, players)
    run = leaderboard(rows).run_to_end()
    expected = rankings_by_sorting(rows)
    assert run["out"].items == expected
    assert list(run["best"].to_pandas()["n"]) == [row["n"] for best in dict(expected).values() for row in best]


@pytest.mark.parametrize("bad", [("ann", "many"), ("ann", math.nan), (["ann"], 9)])
def test_a_refused_row_replaces_nothing(bad):
    best = TopK("best", 2, lambda row: row[1], unique=lambda row: row[0])
    drive = Drive(best).batch([("ann", 5), bad, ("bo", 3)])
    assert [failure.item for failure in drive.failures] == [bad]
    assert drive.out["out"][-1].items == (("ann", 5), ("bo", 3))


def test_the_players_outside_the_ranking_outlast_a_failure(tmp_path):
    rows, store = games(200, 10), sw.SqliteStore(tmp_path / "state.db")
    with pytest.raises(RunFailedError):
        leaderboard(rows, lambda row: row["player"] + 0 // (row["n"] - 100)).run_to_end(store=store)
    run = leaderboard(rows).run_to_end(store=store, resume=True)
    assert run["out"].items == rankings_by_sorting(rows)


@pytest.mark.parametrize(("before", "now"), [(None, "player"), ("player", None)])
def test_a_resume_that_adds_or_removes_unique_is_refused(tmp_path, before, now):
    store = sw.SqliteStore(tmp_path / "state.db")
    leaderboard(games(9, 3), before).run_to_end(store=store)
    with pytest.raises(StateError, match="made with unique="):
        leaderboard(games(9, 3), now).run_to_end(store=store, resume=True, allow_changed=True)


def test_unique_refuses_the_state_of_an_earlier_version():
    with pytest.raises(StateError, match="made without unique="):
        Drive(TopK("best", 3, itself, unique=itself)).node.restore({None: ((1,), (1,))})


def test_a_trace_and_shards_give_the_same_rankings_also_empty_ones():
    rows = games(80, 1)
    expected = rankings_by_sorting(rows)
    assert any(not ranking.items for ranking in expected)
    assert leaderboard(rows).trace().results["out"] == expected
    run = leaderboard(rows).run_to_end(shards=3)
    assert dict(run["out"].items) == dict(expected)
    assert set(run["best"].to_pandas()["n"]) == {row["n"] for best in dict(expected).values() for row in best}
