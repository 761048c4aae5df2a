"""Guessed columns that are empty at first, and the types that a mapping gives."""

from datetime import date

import pytest

import streamweave_lab as sw
from streamweave_lab.connectors import CSV
from streamweave_lab.connectors.files.read import text_reader
from streamweave_lab.errors import GraphError
from tests.connectors.formats.test_csv_columns import Reader, shown

EMPTY_ROWS = 1100


def late_values(folder, cells):
    path = folder / "late.csv"
    path.write_text("n,hum\n" + "".join(f"{n},{cell}\n" for n, cell in enumerate([""] * EMPTY_ROWS + cells)))
    return path


def collected(source):
    return sw.Graph("g", source >> sw.Collect("out")).run_to_end()["out"].items


def summary(source, name="hum"):
    folds = {"max": sw.max(name), "min": sw.min(name), "n": sw.count(name)}
    return sw.Graph("g", source >> sw.Reduce("all", folds) >> sw.Collect("out")).run_to_end()["out"].items[-1]


@pytest.mark.parametrize("types", ["guess", {"hum": float}])
def test_a_column_that_is_empty_at_first_gives_none_and_then_numbers(tmp_path, types):
    path = late_values(tmp_path, ["9.5", "100.5", "NA", "20"])
    assert summary(CSV("rows", path, types=types)) == {"max": 100.5, "min": 9.5, "n": 3}
    empty = CSV("rows", path, types=types) >> sw.Filter("empty", sw.col("hum").is_null()) >> sw.Count("out")
    assert sw.Graph("g", empty).run_to_end()["out"].count == EMPTY_ROWS + 1


@pytest.mark.filterwarnings("ignore:.*has both")
def test_each_cell_is_guessed_by_itself_if_the_values_begin_too_late(tmp_path, monkeypatch):
    monkeypatch.setattr(text_reader, "_BYTES_AHEAD", 0)
    cells = {"7": 7, "007": "007", "true": True, "2026-05-02": date(2026, 5, 2), "2026-05-02 10:00 call": None}
    source = CSV("rows", late_values(tmp_path, [*cells, '"1,234"', "01/02/2026"]), types="guess")
    run = sw.Graph("g", source >> sw.Collect("out"), source.error >> sw.Count("refused")).run_to_end()
    assert [row["hum"] for row in run["out"].items[-len(cells) :]] == [value or cell for cell, value in cells.items()]
    assert run["refused"].count == 2


def test_a_mapping_gives_some_types_and_the_others_are_guessed(tmp_path):
    path = tmp_path / "a.csv"
    path.write_text("zip,n,temp,day\n80331,007,1,2026-05-02\n10115,,2,2026-05-03\n")
    rows = collected(CSV("rows", path, types={"zip": str, "n": int, "temp": float | None}))
    assert repr(rows[0]) == repr({"zip": "80331", "n": 7, "temp": 1.0, "day": date(2026, 5, 2)})
    assert rows[1]["n"] is None


def test_a_bad_mapping_is_refused(tmp_path):
    path = late_values(tmp_path, [])
    with pytest.raises(GraphError, match="types= has 'float' for 'hum'; give one of the types str, int"):
        CSV("rows", path, types={"hum": "float"})
    with pytest.raises(GraphError, match="must be the names of columns, not 1"):
        CSV("rows", path, types={1: float})
    with pytest.raises(Exception, match="did you mean 'hum'"):
        collected(CSV("rows", path, types={"humm": float}))


@pytest.mark.parametrize("wanted", [["n"], ["hum"]])
def test_such_a_column_is_the_same_on_columns_and_after_a_resume(tmp_path, wanted):
    cells = ["9.5", "", "7", "dry", "NA"] * 6000
    path = late_values(tmp_path, [*cells, '"1,234"', "007", *cells])
    expected, reader = shown(Reader(path, types="guess").batches()), Reader(path, wanted, types="guess")
    chunks = list(reader.chunks())
    assert shown(items for _, items in chunks) == expected
    assert any(type(items) is not list for _, items in chunks) == (wanted == ["n"])
    rest = shown(Reader(path, wanted, state=chunks[-2][0], types="guess").batches())
    assert 0 < len(rest) < len(expected)
    assert rest == expected[-len(rest) :]
