"""Files of pandas, banks and spreadsheets, from a source to a sink."""

from dataclasses import dataclass
from datetime import date
from decimal import Decimal

import pandas as pd
import pytest

import streamweave_lab as sw
from streamweave_lab.connectors import CSV, XLSX, Arrow, CSVFile, JSONLinesFile, Parquet, ParquetFile
from streamweave_lab.errors import GraphError


def read(source):
    run = sw.Graph("g", source >> sw.Collect("good"), source.error >> sw.Collect("bad")).run_to_end()
    return list(run["good"].items), [str(failure.error) for failure in run["bad"].items]


@pytest.mark.parametrize("how", [{}, {"shards": 2}])
@pytest.mark.parametrize("sink", [CSVFile, JSONLinesFile])
def test_a_graph_that_would_replace_its_own_input_does_not_start(tmp_path, sink, how):
    (path := tmp_path / "rows").write_text("n\n1\n")
    with pytest.raises(GraphError, match="another path"):
        sw.Graph("g", CSV("rows", tmp_path) >> sink("out", path, mode="replace")).run_to_end(**how)
    assert path.read_text() == "n\n1\n"


@pytest.mark.parametrize(("source", "save"), [(Parquet, "to_parquet"), (Arrow, "to_feather")])
@pytest.mark.parametrize("columns", [None, ["n", "month"]])
def test_the_index_and_the_periods_of_pandas_are_kept(tmp_path, source, save, columns):
    frame = pd.DataFrame({"month": pd.Period("2026-01")}, pd.RangeIndex(10, 5000, 2, name="n"))
    getattr(frame, save)(tmp_path / "rows")
    rows, _ = read(source("rows", tmp_path / "rows", columns=columns))
    assert rows == [{"n": n, "month": "2026-01"} for n in frame.index]


@dataclass
class Yearly:
    year: int
    n: int | None


def test_partitions_and_whole_floats_fit_integer_fields_and_fractions_do_not(tmp_path):
    pd.DataFrame({"year": 2024, "n": [1, None, 2.5]}).to_parquet(tmp_path, partition_cols=["year"])
    rows, refused = read(Parquet("rows", tmp_path, types=Yearly))
    assert (rows, len(refused)) == ([Yearly(2024, 1), Yearly(2024, None)], 1)


def test_a_data_frame_with_missing_values_is_written_as_parquet(tmp_path):
    frame = pd.DataFrame({"text": ["a", None], "x": [0.5, None]})
    sw.Graph("g", sw.Replay("rows", frame) >> ParquetFile("out", tmp_path / "a.parquet")).run_to_end()
    pd.testing.assert_frame_equal(pd.read_parquet(tmp_path / "a.parquet"), frame)


@dataclass
class Booking:
    day: date
    amount: Decimal


def test_a_point_that_may_divide_thousands_is_not_guessed_next_to_dotted_dates(tmp_path):
    (path := tmp_path / "rows").write_text("day\tamount\n02.01.2026\t1.234\n03.01.2026\t950\n", "utf-16")
    assert "decimal=" in read(CSV("rows", path, types=Booking))[1][0]
    assert read(CSV("rows", path, types=Booking, decimal=","))[0][0].amount == 1234


def test_a_statement_whose_titles_are_as_wide_as_its_table_is_read_as_the_error_says(tmp_path):
    (path := tmp_path / "rows").write_text("Account,Main\nCurrency,EUR\n\nDay,Amount\n2026-01-01,3.5\n2026-01-02,4.5\n")
    with pytest.raises(sw.errors.RunFailedError, match="skip_rows=3"):
        read(CSV("rows", path))
    mean = sw.Window("mean", sw.mean(lambda row: row.amount), sw.Counting(2))
    run = sw.Graph("g", CSV("rows", path, skip_rows=3, types=Booking) >> mean >> sw.Collect("all")).run_to_end()
    assert run["all"].items[0].value == 4


def test_dates_that_were_typed_into_a_workbook_as_text_are_read_by_their_format(tmp_path):
    pd.DataFrame({"day": ["01/02/2026"], "amount": [1]}).to_excel(path := tmp_path / "a.xlsx", index=False)
    assert read(XLSX("rows", path, types=Booking, date_format="%d/%m/%Y"))[0][0].day == date(2026, 2, 1)


def test_the_number_of_a_column_is_refused_as_time():
    with pytest.raises(GraphError, match="time= needs a function"):
        read(CSV("rows", __file__, time=0))
