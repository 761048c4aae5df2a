"""A join says when items or rows came too late for its results, and the advised lag gives the right ones."""

from __future__ import annotations

import warnings
from random import Random
from typing import Any

import pytest

import streamweave_lab as sw
from streamweave_lab.errors import RunFailedError
from streamweave_lab.operators.combining.matching import answered
from tests.operators.combining.matching.tables import CONDITIONS, Rows, counted, graph_of, in_duckdb, join_of

AS_OF = 'SELECT l.*, r.at AS "at_right", fee FROM l ASOF LEFT JOIN r ON l.id = r.id AND l.at >= r.at'


def rates(*keys: str) -> Rows:
    """Return a table that is sorted by key, and not by time."""
    return [{"at": at, "id": key, "fee": at + ord(key)} for key in keys for at in range(0, 500, 100)]


def sales(key: str) -> Rows:
    return [{"at": at, "id": key, "amount": 1} for at in range(50, 500, 100)]


def priced(left: Rows, right: Rows, lags: Any = None, **way: Any) -> Any:
    return graph_of(join_of("enrich", "id", "id", flat=True), left, right, lags=lags, every=1).run_to_end(**way)


@pytest.mark.parametrize("way", [{}, {"shards": 2}], ids=str)
def test_late_rows_of_a_table_are_reported_and_the_advised_lag_keeps_them(way: Any) -> None:
    left, right = sales("b"), rates("a", "b")
    with pytest.warns(RuntimeWarning, match="too late for some results of join.*lag=") as caught:
        run = priced(left, right, **way)
    assert len(caught) == 1
    assert run.status().node("join").partly_late == 4
    assert counted(run["out"].items) != in_duckdb(AS_OF, left, right)
    assert counted(priced(left, right, run.lateness().lags, **way)["out"].items) == in_duckdb(AS_OF, left, right)


def test_late_rows_that_no_item_has_missed_give_no_warning() -> None:
    left, right = sales("a"), rates("a", "b")
    run = priced(left, right)
    assert (counted(run["out"].items), run.status().node("join").partly_late) == (in_duckdb(AS_OF, left, right), 0)


def test_with_too_many_keys_to_remember_a_late_row_is_still_reported(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(answered, "_MOST_KEYS", 0)
    with pytest.warns(RuntimeWarning, match="too late for some results of join"):
        priced(sales("b"), rates("a", "b"))


def disordered(dice: Random, column: str) -> Rows:
    most = dice.choice([0, 3, 30])
    times = dict.fromkeys(100 + 2 * n - dice.randint(0, most) for n in range(dice.choice([10, 40])))
    return [{"at": at, "id": dice.choice("abc"), column: n} for n, at in enumerate(times)]


@pytest.mark.one_case_in(21)
@pytest.mark.parametrize("seed", range(20))
@pytest.mark.parametrize("kind", [*CONDITIONS, "enrich"])
def test_a_result_is_right_unless_the_run_warns_and_the_advised_lags_make_it_right(kind: str, seed: int) -> None:
    dice = Random(seed)
    left, right, lags = disordered(dice, "amount"), disordered(dice, "fee"), {}
    columns = 'l.at, coalesce(l.id, r.id) AS id, amount, r.at AS "at_right", fee'
    query = AS_OF if kind == "enrich" else f"SELECT {columns} FROM l FULL JOIN r ON l.id = r.id AND {CONDITIONS[kind]}"

    def run_with(lags: Any) -> Any:
        graph = graph_of(join_of(kind, "id", "id", flat=True), left, right, outer=kind != "enrich", lags=lags)
        return graph.run_to_end()

    with warnings.catch_warnings(record=True) as caught:
        warnings.simplefilter("always")
        run = run_with(lags)
    if caught:
        run = run_with(run.lateness().lags)
    assert counted(run["out"].items) == in_duckdb(query, left, right)


def without_times(*, rows_first: bool = False, **options: Any) -> Any:
    named = sw.Enrich("named", lambda _, row: row["name"], key="id", table_key="id", **options)
    items = sw.Replay("sales", [{"at": 1, "id": "x"}] * rows_first + sales("a"), time="at", every=1)
    products = [{"id": key, "name": key.upper()} for key in ("ab" if rows_first else "bca")]
    table = sw.Replay("products", products, every=0.1 if rows_first else 2)
    return sw.Graph("shop", items >> named >> sw.Collect("out"), table >> named.table).run_to_end()


@pytest.mark.parametrize("as_of", [True, False])
def test_a_failure_because_of_a_table_without_times_points_to_lookup(as_of: bool) -> None:
    with pytest.raises(RunFailedError, match=r"for a table without times, use sw\.Lookup"):
        without_times(as_of=as_of)


def test_by_arrival_one_warning_says_that_items_came_before_their_row() -> None:
    with pytest.warns(RuntimeWarning, match=r"found no row because they came before it.*sw\.Lookup") as caught:
        run = without_times(as_of=False, otherwise=lambda _: "?")
    assert (len(caught), run["out"].items[0]) == (1, "?")


def test_by_arrival_a_table_that_comes_in_time_gives_no_warning() -> None:
    assert without_times(as_of=False, otherwise=lambda _: "?", rows_first=True)["out"].items == ["?", *"AAAAA"]
