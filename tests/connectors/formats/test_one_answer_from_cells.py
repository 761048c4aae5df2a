"""What a node makes of a cell does not depend on later nodes or other branches. Where it must, the run warns."""

import re

import duckdb
import pytest

import streamweave_lab as sw
from streamweave_lab.cluster.virtual import run_shards_to_end
from streamweave_lab.connectors import CSV, Logfmt
from streamweave_lab.errors import RunFailedError
from tests.connectors.formats.test_text_as_values import saved, through  # noqa: F401 - a fixture

# ruff: noqa: F811 - tests name that fixture

pytestmark = pytest.mark.filterwarnings("error::RuntimeWarning")

col = sw.col
STATES = ["", "cancelled", "sent", ""]


def orders(rows=8):
    return "id,status,n\n" + "".join(f"{n},{STATES[n % 4]},{n % 12}\n" for n in range(rows))


def warning_of(*paths):
    with pytest.warns(RuntimeWarning) as caught:
        run = sw.Graph("g", *paths).run_to_end()
    [warning] = caught
    return run, str(warning.message)


@pytest.mark.parametrize("types", [None, {}, "guess"])
@pytest.mark.parametrize("later", [(), (sw.Select("brief", "id"),)], ids=["alone", "before a Select"])
def test_an_empty_cell_is_missing_for_every_expression(saved, types, later):
    conditions = {
        "status != 'cancelled'": col("status") != "cancelled",
        "status != 'sent'": col("status") != sw.setting("unwanted", "sent"),
        "status < 'd'": col("status") < "d",
        "status not in ('sent')": ~col("status").is_in(["sent"]),
        "status is null": col("status") == "",
        "status is not null": col("status") != "",
    }
    path, sql = saved(orders()), duckdb.connect().sql
    for text, condition in conditions.items():
        rows = through(CSV("rows", path, types=types), sw.Filter("kept", condition), *later)
        assert [(int(row["id"]),) for row in rows] == sql(f"select id from '{path}' where {text}").fetchall(), text


@pytest.mark.parametrize("types", [{}, "guess"])
def test_columns_and_shards_give_an_empty_cell_the_same_meaning(saved, types):
    folds = {"known": sw.count("status"), "open": sw.sum(col("status") != "sent"), "none": sw.sum(col("status") == "")}
    source = CSV("rows", saved(orders(12_000)), time="id", types=types)
    graph = sw.Graph("g", source >> sw.Window("all", folds, sw.Tumbling("1d")) >> sw.Collect("out"))
    run = graph.run_to_end()
    assert run.status().node("all").columns_note == "It works on columns."
    for [row] in (run["out"].items, run_shards_to_end(graph, None, 2)["out"].items):
        assert (row["known"], row["open"], row["none"]) == (6000, 3000, 6000)


def test_a_function_still_gets_the_empty_text_that_an_expression_takes_for_missing(saved):
    steps = sw.Filter("kept", (col("status") == "sent") | (col("id") == "0")), sw.Map("s", lambda row: row["status"])
    assert through(CSV("rows", saved(orders(4))), *steps) == ["", "sent"]


def test_an_aggregate_of_a_function_may_stand_beside_one_of_cells(saved):
    folds = {"known": sw.count("status"), "last": sw.last(lambda row: row["n"], by="id")}
    assert through(CSV("rows", saved(orders()), types="guess"), sw.Reduce("all", folds))[-1] == {"known": 4, "last": 7}


def test_a_cell_becomes_a_number_where_a_node_behind_a_function_calculates(saved):
    steps = sw.Map("same", lambda row: row), sw.Filter("big", col("n") > 5), sw.Reduce("all", {"n": sw.sum("n")})
    assert through(CSV("rows", saved("k;n\na;9,5\nb;NA\nc;10\nd;1\n")), *steps)[-1] == {"n": 19.5}
    with pytest.raises(RunFailedError, match="types="):  # only the source knows whether this is above a thousand
        through(CSV("rows", saved("k;n\na;1.250\nb;2\n")), *steps)


def test_an_empty_text_behind_a_function_stays_a_value_with_a_warning(saved):
    same = CSV("rows", saved(orders())) >> sw.Map("same", lambda row: row)
    run, said = warning_of(same >> sw.Filter("kept", col("status") != "sent") >> sw.Count("out"))
    assert run["out"].count == 6
    assert re.search("kept: an empty text in 'status'.* through same; give rows types=", said)


def field(row, name):
    return row[name]


@pytest.mark.parametrize("function", [lambda row: row["n"] > 5, lambda row: field(row, "N".lower()) > 5])
def test_a_function_that_relies_on_a_later_node_keeps_its_numbers_with_a_warning(saved, function):
    big, total = sw.Filter("big", function), sw.Reduce("total", {"n": sw.sum("n")})
    with pytest.warns(RuntimeWarning, match="big gets the cells of 'n' .* without the node total.*types="):
        assert through(CSV("rows", saved(orders())), big, total)[-1] == {"n": 13}
    assert through(CSV("rows", saved(orders()), types={"n": float}), big, total)[-1] == {"n": 13}


@pytest.mark.parametrize(("kind", "text"), [(CSV, "k,n\na,7\n"), (Logfmt, "k=a n=7\n")])
def test_a_sink_in_another_branch_is_named_but_a_count_is_not(saved, kind, text):
    source = kind("rows", saved(text))
    doubling = source >> sw.Map("twice", col("n") * 2) >> sw.Collect("out")
    assert sw.Graph("g", doubling, source >> sw.Count("all")).run_to_end()["all"].count == 1
    _, said = warning_of(doubling, source >> sw.Collect("raw"))
    assert re.search("raw gets the cells of 'n' .* without the node twice", said)


def test_the_warning_about_empty_cells_waits_for_the_first_one(saved):
    text = "name,note\n" + "Ann,fine\n" * 3000
    steps = sw.Filter("noted", lambda row: row["note"] != ""), sw.Select("brief", "name")
    assert len(through(CSV("rows", saved(text)), *steps)) == 3000
    with pytest.warns(RuntimeWarning, match="noted gets the cells of 'note'"):
        through(CSV("rows", saved(text + "Bo,\n")), *steps)


def test_a_row_that_is_refused_for_another_branch_is_reported(saved):
    source = CSV("rows", saved(orders() + "8,sent,oops\n"))
    total = source >> sw.Reduce("total", sw.sum("n")) >> sw.Count("out")
    _, said = warning_of(total, source >> sw.Count("all"), source.error >> sw.Count("bad"))
    assert re.search("all gets the cells of 'n' .* without the node total", said)


def test_a_filter_of_iso_dates_cannot_tell_that_a_later_node_converts_them(saved):
    source = CSV("rows", saved("day,n\n2024-03-01,1\n2024-03-09,2\n"))
    assert through(source, sw.Filter("new", col("day") > "2024-03-05"), sw.Select("brief", "n")) == [{"n": 2}]


@pytest.mark.parametrize("types", [None, {}, "guess"])
def test_versions_stay_apart_unless_the_graph_calculates_with_them(saved, types):
    source = CSV("rows", saved("k,v,price\na,1.1,0\nb,1.10,0.00\nc,1.9,2.50\n"), types=types)
    with pytest.warns(RuntimeWarning, match="the column 'v' stays text.*types="):
        rows = through(source, sw.Select("brief", "v", "price"))
    assert [tuple(row.values()) for row in rows] == [("1.1", 0), ("1.10", 0), ("1.9", 2.5)]
    assert through(source, sw.Map("twice", col("v") * 2)) == [2.2, 2.2, 3.8]


def test_a_function_may_calculate_so_it_keeps_its_numbers_with_a_warning(saved):
    source = CSV("rows", saved("k,v\na,1.1\nb,1.10\n"), types={})
    with pytest.warns(RuntimeWarning, match="the column 'v' is read as numbers.*types="):
        assert through(source, sw.Map("twice", lambda row: row["v"] * 2)) == [2.2, 2.2]


def test_a_version_that_is_merged_after_the_first_rows_is_reported_also_on_columns(saved):
    path = saved("at,v\n" + "".join(f"{n},{'1.10' if n == 15_000 else '1.1'}\n" for n in range(20_000)))
    by_version = sw.Window("all", sw.count(), sw.Tumbling("1d"), key="v")
    run, said = warning_of(CSV("rows", path, time="at") >> by_version >> sw.Collect("out"))
    assert run.status().node("all").on_columns
    assert "the column 'v' is read as numbers" in said


def merged_in_a_filter(*sources):
    kept = sw.Filter("kept", col("status") != "cancelled")
    return [*(source >> kept for source in sources), kept >> sw.Collect("all")]


@pytest.mark.parametrize("types", [(None, {}), ({}, None)])
def test_the_order_in_which_two_files_are_drawn_does_not_change_their_empty_cells(saved, types):
    path = saved(orders(4))
    paths = merged_in_a_filter(CSV("a", path, types=types[0]), CSV("b", path, types=types[1]))
    assert [row["status"] for row in sw.Graph("g", *paths).run_to_end()["all"].items] == ["sent", "sent"]


def test_a_merge_with_a_file_does_not_make_the_empty_texts_of_another_source_missing(saved):
    path, other = saved(orders(4)), sw.Replay("other", [{"id": 9, "status": ""}])
    run, warning = warning_of(*merged_in_a_filter(CSV("rows", path), other))
    assert sorted(int(row["id"]) for row in run["all"].items) == [0, 2, 3, 9]
    assert "through a merge with other; give rows types={}" in warning
    run = sw.Graph("g", *merged_in_a_filter(CSV("rows", path, types={}), other)).run_to_end()
    assert sorted(row["id"] for row in run["all"].items) == [2, 9]


def test_prices_with_a_decimal_comma_or_a_given_mark_are_no_versions(saved):
    for text, decimal in (("k;p\na;2,5\nb;2,50\n", None), ("k,p\na,2.5\nb,2.50\n", ".")):
        assert [row["p"] for row in through(CSV("rows", saved(text), types={}, decimal=decimal))] == [2.5, 2.5]


def test_a_join_that_merges_versions_warns(saved):
    used = CSV("used", saved("at,v\n1,1.1\n2,1.10\n"), time="at")
    known = CSV("known", saved("at,v\n0,1.10\n", "known.csv"), time="at")
    named = sw.Enrich("named", on="v", flat=True)
    _, said = warning_of(used >> named >> sw.Count("out"), known >> named.table)
    assert "the column 'v' is read as numbers" in said


def test_an_empty_text_finds_empty_cells_also_behind_a_function(saved):
    steps = sw.Map("same", lambda row: row), sw.Filter("empty", col("status") == "")
    assert [row["id"] for row in through(CSV("rows", saved(orders(4)), types={}), *steps)] == [0, 3]


SAME = sw.Map("same", lambda row: row)
BILLS = "id,billed,paid\na,2.50,2.5\nb,10,10.00\nc,3,4\n"


@pytest.mark.parametrize("rows", [3, 3000], ids=["few rows", "enough rows to fuse the nodes"])
@pytest.mark.parametrize("shards", [None, 2])
def test_a_number_that_is_made_behind_a_function_travels_on_but_not_to_another_branch(saved, rows, shards):
    same = CSV("rows", saved("n\n" + "9\n10\n1\n" * rows)) >> SAME
    twice = same >> sw.Filter("big", col("n") > 5) >> sw.Map("twice", lambda row: row["n"] * 2) >> sw.Collect("out")
    assert sw.Graph("g", twice).run_to_end(shards=shards)["out"].items == [18, 20] * rows
    run = sw.Graph("g", twice, same >> sw.Collect("raw")).run_to_end(shards=shards)
    assert run["raw"].items[:2] == [{"n": "9"}, {"n": "10"}]


@pytest.mark.parametrize(
    "step",
    [
        sw.Filter("next", col("billed") == col("paid")),
        sw.Select("next", "id", "billed"),
        sw.Assign("next", twice=lambda row: row["billed"] * 2),
    ],
    ids=lambda step: step.kind,
)
def test_cells_that_stay_text_only_because_of_a_function_give_a_warning_whose_remedies_work(saved, step):
    path = saved(BILLS)
    _, said = warning_of(CSV("rows", path) >> SAME >> step >> sw.Collect("out"))
    assert re.search("next: the cells of 'billed' stay text.* through same;.* rows types={}", said)
    assert through(CSV("rows", path, types={}), SAME, step)[0]["billed"] == 2.5
    assert all(type(row["billed"]) is str for row in through(CSV("rows", path, types="text"), SAME, step))


def test_a_greatest_cell_that_stays_text_because_of_a_filter_gives_a_warning(saved):
    kept = CSV("rows", saved("n\n1\n2\n")) >> sw.Filter("all", bool)
    run, said = warning_of(kept >> sw.Reduce("most", {"n": sw.max("n")}) >> sw.Collect("out"))
    assert run["out"].items[-1] == {"n": "2"}
    assert re.search("most: the cells of 'n' stay text.* through all;", said)


def test_cells_behind_a_function_give_no_warning_if_it_converts_some_or_they_would_stay_text(saved):
    parse = sw.Map("parse", lambda row: row | {"paid": float(row["paid"])})
    assert through(CSV("rows", saved(BILLS)), parse, sw.Select("brief", "billed"))[0] == {"billed": "2.50"}
    assert through(CSV("rows", saved(BILLS)), SAME, sw.Select("brief", "id"))[0] == {"id": "a"}
    assert through(CSV("rows", saved("k,zip\na,01067\n")), SAME, sw.Select("brief", "zip")) == [{"zip": "01067"}]


@pytest.mark.parametrize(
    ("later", "versions"),
    [
        ([sw.Select("brief", "v", "n")], ["1.1", "1.10"]),
        ([sw.Filter("some", col("n") > 0)], ["1.1", "1.10"]),
        ([sw.Filter("new", col("v") > 1)], [1.1]),
        ([sw.Select("brief", "v", number="v"), sw.Filter("new", col("number") > 1)], [1.1]),
        ([sw.Filter("new", lambda row: row["v"] > 1)], [1.1]),
    ],
)
def test_the_keys_of_a_window_stay_apart_unless_a_later_step_may_calculate_with_them(saved, later, versions):
    source = CSV("rows", saved("at,v\n1,1.1\n2,1.10\n"), time="at")
    by_version = sw.Window("all", {"n": sw.count()}, sw.Tumbling("1d"), key="v")
    with pytest.warns(RuntimeWarning, match="the column 'v'"):
        assert [row["v"] for row in through(source, by_version, *later)] == versions


def test_the_remedy_for_shared_types_shows_a_column_that_the_function_names(saved):
    found = CSV("rows", saved("day,status\n2024-03-01,200\n")) >> sw.Filter("ok", lambda row: row["status"] == "200")
    _, said = warning_of(found >> sw.Select("brief", "day") >> sw.Collect("out"))
    assert "types={'status': str}" in said


def test_two_columns_of_words_that_are_joined_give_no_warning_beside_a_later_test(saved):
    steps = sw.Filter("same", col("k") != col("k") + col("word")), sw.Filter("known", ~col("word").is_null())
    assert len(through(CSV("rows", saved("at,k,word\n1,b,a\n"), time="at"), *steps)) == 1


def test_a_column_of_empty_cells_that_are_missing_either_way_gives_no_warning(saved):
    flagged = sw.Filter("flagged", ~col("flag").is_null() & col("flag"))
    assert through(CSV("rows", saved("k,flag\na,\n")), flagged, SAME) == []
