"""A field that a row lacks is NULL in a table, and a wrong name is still noticed."""

import json
from random import Random

import pytest

import streamweave_lab as sw
from streamweave_lab.connectors import CSV, JSONLines, SQLiteTable
from streamweave_lab.errors import RunFailedError
from tests.connectors.tables import table_for

pytestmark = pytest.mark.filterwarnings("error::RuntimeWarning")


@pytest.fixture(params=["sqlite", "postgres"])
def table(request, tmp_path):
    return table_for(request, tmp_path)


def lines(folder, rows):
    (folder / "rows.jsonl").write_text("".join(json.dumps(row) + "\n" for row in rows))
    return JSONLines("rows", folder / "rows.jsonl")


@pytest.mark.parametrize("columns", [None, ["n", "note"], {"n": "INTEGER", "note": "TEXT"}])
def test_an_absent_field_is_null(table, tmp_path, columns):
    random = Random(1)
    rows = [{"n": 0} if columns else {"n": 0, "note": "first"}]
    rows += [random.choice([{"n": n}, {"note": "x", "n": n}]) for n in range(1, 2000)]
    sw.Graph("g", lines(tmp_path, rows) >> table.sink(columns)).run_to_end()
    assert table.execute("SELECT n, note FROM t ORDER BY n") == [(row["n"], row.get("note")) for row in rows]


def test_an_upsert_replaces_the_whole_row_and_required_fields_stay_required(table, tmp_path):
    bad = [{"a": 1}, {"n": 2}, {"other": 1}]
    sink = table.sink({"n": "INTEGER", "a": "INTEGER NOT NULL", "b": "INTEGER"}, key="n")
    rows = lines(tmp_path, [{"n": 1, "a": 1, "b": 1}, {"n": 1, "a": 2}, *bad])
    run = sw.Graph("g", rows >> sink, sink.error >> sw.Collect("bad")).run_to_end()
    assert table.execute("SELECT * FROM t") == [(1, 2, None)]
    assert sorted((each.item for each in run["bad"].items), key=str) == bad


def test_a_batch_with_absent_fields_is_converted_at_once_unless_a_row_is_wrong(tmp_path):
    destination = SQLiteTable("sink", tmp_path / "rows.db", "t").destination()
    destination.row({"a": 1, "b": 2})
    assert destination.rows([{"a": 1}, {"b": 2}]) == [(1, None), (None, 2)]
    for wrong in ({}, {"a": 1, "c": 3}):
        assert destination.rows([{"a": 1}, wrong]) is None
        with pytest.raises(ValueError, match="field"):
            destination.row(wrong)


def test_a_misspelt_column_is_an_error_behind_a_table_and_a_warning_behind_json(table, tmp_path):
    columns = {"n": "INTEGER", "notes": "TEXT"}
    (tmp_path / "rows.csv").write_text("n,note\n1,x\n")
    with pytest.raises(RunFailedError, match="did you mean 'note'"):
        sw.Graph("g", CSV("rows", tmp_path / "rows.csv") >> table.sink(columns)).run_to_end()
    with pytest.warns(RuntimeWarning, match="'notes' was found in no item.*did you mean 'note'"):
        sw.Graph("g", lines(tmp_path, [{"n": 1, "note": "x"}]) >> table.sink(columns)).run_to_end()


def test_the_advice_for_a_field_that_the_first_row_lacked_works_in_a_resume(table, tmp_path):
    rows = lines(tmp_path, [{"n": 1}, {"n": 2, "note": "x"}, {"n": 3}])
    store = sw.SqliteStore(tmp_path / "state.db")
    with pytest.raises(RunFailedError, match=r"'note' has no column.*columns=.*ALTER TABLE"):
        sw.Graph("g", rows >> table.sink()).run_to_end(store=store)
    if "t" in table.all_tables():
        table.execute("ALTER TABLE t ADD note TEXT")
    sw.Graph("g", rows >> table.sink(["n", "note"])).run_to_end(store=store, resume=True)
    assert table.execute("SELECT n, note FROM t ORDER BY n") == [(1, None), (2, "x"), (3, None)]
