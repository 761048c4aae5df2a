"""Joins with flat=True send the rows that DuckDB and pandas give."""

from __future__ import annotations

from dataclasses import dataclass
from random import Random
from typing import Any, NamedTuple

import pandas as pd
import pytest

import streamweave_lab as sw
from streamweave_lab.errors import GraphError, RunFailedError
from streamweave_lab.testing import Drive
from tests.operators.combining.matching.tables import CONDITIONS, Rows, counted, graph_of, in_duckdb, join_of

KINDS = [*CONDITIONS, "enrich", "latest"]


def table(column: str, keys: list[Any], count: int = 30) -> Rows:
    dice = Random(column)
    return [{"at": 2 * n, "id": dice.choice(keys), column: n} for n in range(count)]


@pytest.mark.parametrize("kind", CONDITIONS)
def test_all_three_ports_together_are_a_full_outer_join(kind: str) -> None:
    left, right = table("amount", [1, 2, 3, None]), table("fee", [2, 3, 4, None])
    run = graph_of(join_of(kind, "id", "id", flat=True), left, right, outer=True).run_to_end()
    columns = 'l.at, coalesce(l.id, r.id) AS id, amount, r.at AS "at_right", fee'
    query = f"SELECT {columns} FROM l FULL JOIN r ON l.id = r.id AND {CONDITIONS[kind]}"
    assert counted(run["out"].items) == in_duckdb(query, left, right)


def test_an_enrich_is_a_left_as_of_join() -> None:
    left, right = table("amount", [1, 2, 3, None]), table("fee", [2, 3, 4, None])
    run = graph_of(join_of("enrich", "id", "id", flat=True), left, right).run_to_end()
    query = 'SELECT l.*, r.at AS "at_right", fee FROM l ASOF LEFT JOIN r ON l.id = r.id AND l.at >= r.at'
    assert counted(run["out"].items) == in_duckdb(query, left, right)


def test_an_enrich_still_sends_what_otherwise_returns() -> None:
    drive = Drive(join_of("enrich", "id", "id", flat=True, otherwise=lambda item: {**item, "fee": 0}))
    assert drive.batch([{"id": 1}], [1.0]).finish().out["out"] == [{"id": 1, "fee": 0}]


def test_an_enrich_needs_either_a_function_or_flat() -> None:
    with pytest.raises(GraphError, match="leave out either that or the function"):
        sw.Enrich("priced", max, key="id", table_key="id", flat=True)
    with pytest.raises(GraphError, match="give flat=True"):
        sw.Enrich("priced", key="id", table_key="id")


def test_keys_with_different_names_are_both_kept_as_in_pandas() -> None:
    left, right = [{"at": 1, "id": 7, "day": 1, "n": 2}], [{"at": 2, "order": 7, "day": 1, "id": 9}]
    run = graph_of(join_of("window", ["id", "day"], ["order", "day"], flat=True), left, right).run_to_end()
    on = {"left_on": ["id", "day"], "right_on": ["order", "day"]}
    expected = pd.DataFrame(left).merge(pd.DataFrame(right), suffixes=("", "_right"), **on)
    pd.testing.assert_frame_equal(run["out"].to_pandas(), expected)


def test_a_suffix_never_overwrites_a_column() -> None:
    drive = Drive(sw.Zip("both", flat=True)).batch([{"a": 1, "a_right": 2, "b": 3}], port="left")
    drive.batch([{"a": 4, "b": 5, "b_right": 6}], port="right")
    assert drive.out["out"] == [{"a": 1, "a_right": 2, "b": 3, "a_right_right": 4, "b_right_right": 5, "b_right": 6}]


class Order(NamedTuple):
    id: int


@dataclass
class Payment:
    id: int
    fee: int


def test_a_zip_takes_named_tuples_and_dataclasses_and_fills_the_shorter_side() -> None:
    drive = Drive(sw.Zip("both", flat=True)).batch([Order(1), 5, Order(2)], port="left")
    drive.batch([Payment(7, 3)], port="right").finish()
    assert drive.out["out"] == [{"id": 1, "id_right": 7, "fee": 3}]
    assert drive.out["left_only"] == [{"id": 2, "id_right": None, "fee": None}]
    assert [failure.item for failure in drive.failures] == [5]


def test_combine_latest_takes_its_suffixes_from_its_inputs() -> None:
    drive = Drive(sw.CombineLatest("climate", "heat", "damp", "wind", key="room", flat=True))
    for value, port in enumerate(("wind", "heat", "damp")):
        drive.batch([{"room": "a", "value": value}], port=port)
    assert drive.out["out"] == [{"room": "a", "value": 1, "value_damp": 2, "value_wind": 0}]


@pytest.mark.parametrize("kind", KINDS)
def test_an_item_without_fields_is_refused_with_its_input_and_the_remedy(kind: str) -> None:
    join = join_of(kind, len, len, flat=True)
    edges = [sw.Replay(f"to_{name}", ["abc"], time=len) >> port for name, port in join.inputs.items()]
    with pytest.raises(RunFailedError, match=r"flat=True needs items with named fields, and the str on join\..* dict"):
        sw.Graph("words", *edges, join.out >> sw.Collect("out")).run_to_end()


def test_a_field_that_only_some_items_have_is_missing_in_the_other_rows() -> None:
    drive = Drive(sw.Zip("both", flat=True)).batch([{"a": 1}, {"a": 2, "note": "x"}], port="left")
    assert drive.batch([{"note": "y"}, {}], port="right").out["out"] == [
        {"a": 1, "note": None, "note_right": "y"},
        {"a": 2, "note": "x", "note_right": None},
    ]
    assert drive.events == []


def test_a_column_that_changes_its_name_gives_one_warning() -> None:
    drive = Drive(sw.Zip("both", flat=True)).batch([{"note": "y"}] * 3, port="right")
    for row in ({"a": 1}, {"note": "x"}, {"b": 2}):
        drive.batch([row], port="left")
    [(_, message, level)] = drive.events
    assert (level, "later rows have it in 'note_right'" in message) == ("warning", True)


def test_the_columns_of_items_that_have_left_survive_a_checkpoint() -> None:
    first = Drive(join_of("interval", "id", "id", flat=True)).batch([{"id": 1, "n": 1}], [0.0], port="left").advance(50)
    again = Drive(join_of("interval", "id", "id", flat=True))
    again.node.restore(first.node.snapshot())
    again.batch([{"id": 2, "n": 5}], [60.0], port="right").finish()
    assert again.out["right_only"] == [{"id": 2, "n": None, "n_right": 5}]


@pytest.mark.parametrize("kind", KINDS)
def test_flat_can_be_added_between_runs(kind: str) -> None:
    first, again = Drive(join_of(kind, "id", "id")), Drive(join_of(kind, "id", "id", flat=True))
    left, right = first.node.inputs
    again.node.restore(first.batch([{"id": 1, "n": 5}], [1.0], port=right).node.snapshot())
    assert again.batch([{"id": 1, "n": 1}], [2.0], port=left).finish().out["out"] == [{"id": 1, "n": 1, "n_right": 5}]


def test_a_window_join_by_months_resumes() -> None:
    first, again = (Drive(sw.WindowJoin("join", "id", "id", sw.Calendar("month"), flat=True)) for _ in range(2))
    again.node.restore(first.batch([{"id": 1, "a": 1}], [0.0], port="left").node.snapshot())
    again.batch([{"id": 1, "b": day} for day in (31, 32)], [30 * 86_400.0, 31 * 86_400.0], port="right").finish()
    assert again.out["out"] == [{"id": 1, "a": 1, "b": 31}]


def test_the_check_of_types_knows_whether_a_join_sends_pairs_or_rows() -> None:
    def of_row(row: dict[str, Any]) -> int:
        return len(row)

    def drawn(*, flat: bool) -> sw.Graph:
        join = join_of("window", "id", "id", flat=flat)
        sides = [sw.Replay(name, [{"at": 1, "id": 1}], time="at") >> port for name, port in join.inputs.items()]
        return sw.Graph("typed", *sides, join >> sw.Map("size", of_row) >> sw.Collect("out"))

    assert drawn(flat=True).run_to_end()["out"].items == [3]
    with pytest.raises(GraphError, match="sends tuple"):
        drawn(flat=False).run_to_end()
