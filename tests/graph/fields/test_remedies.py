"""Ordinary mistakes get a message, and the remedy in that message works."""

import sqlite3
from contextlib import closing
from datetime import timedelta
from decimal import Decimal

import openpyxl
import pandas as pd
import pytest

import streamweave_lab as sw
from streamweave_lab.connectors import CSV, XLSX, Message, SQLiteTable
from streamweave_lab.errors import RunFailedError


def items_of(path, *others, **options):
    return sw.Graph("job", path >> sw.Collect("out"), *others).run_to_end(**options)["out"].items


def amounts(folder, cells, kind):
    (file := folder / "sales.csv").write_text("shop,price\n" + "".join(f'a,"{cell}"\n' for cell in cells))
    return CSV("sales", file, types={"price": kind}) >> sw.Reduce("total", sw.sum("price"))


@pytest.mark.parametrize("kind", [float, Decimal])
@pytest.mark.parametrize(
    ("cells", "total"),
    [(["$1,200.50", "$1,000", "-$3", "($2.50)"], 2195), (["45%", "5.5 %"], 50.5), (["1.200 €", "3,50 €"], 1203.5)],
)
def test_a_column_that_is_declared_as_numbers_may_have_amounts(tmp_path, cells, total, kind):
    assert items_of(amounts(tmp_path, cells, kind))[-1] == {"value": total}


@pytest.mark.parametrize("cell", ["$", "1$2", "5%%", "1,200 €"])
def test_an_unclear_amount_is_refused(tmp_path, cell):
    with pytest.raises(RunFailedError, match="column 'price'"):
        items_of(amounts(tmp_path, ["1", cell], float))
    with pytest.raises(ValueError, match="cannot be read as float"):
        sw.col("price").cast(float)({"price": cell})


@pytest.mark.parametrize("given", [list, pd.DataFrame])
@pytest.mark.parametrize("kind", [float, int, Decimal])
@pytest.mark.parametrize(("value", "number"), [("$1,200.00", 1200), ("45%", 45), (timedelta(minutes=2), 120)])
def test_amounts_and_durations_can_be_cast_to_numbers(given, kind, value, number):
    [row] = items_of(sw.Replay("rows", given([{"x": value}])) >> sw.Assign("cast", x=sw.col("x").cast(kind)))
    assert (row["x"], type(row["x"])) == (number, kind)


@pytest.mark.parametrize(
    "use",
    [lambda text: sw.Assign("it", id=text), lambda text: sw.col("id") == text, lambda text: sw.Latest("it", text)],
)
def test_an_expression_in_an_f_string_gets_a_warning(use):
    with pytest.warns(RuntimeWarning, match="f-string"):
        use(f"{sw.col('page')}-x")
    assert (sw.col("page").cast(str) + "-x")({"page": 1}) == "1-x"


@pytest.mark.parametrize("options", [{}, {"shards": 2}])
def test_a_throttle_warns_once_if_it_drops_items(options):
    rows, limit = sw.Replay("rows", range(5000)), sw.Throttle("limit", 3, "1h")
    with pytest.warns(RuntimeWarning, match=r"limit\.excess.*sw\.Call") as caught:
        assert items_of(rows >> limit, **options) == [0, 1, 2]
    assert len(caught) == 1
    for paths in ([rows >> limit, limit.excess >> sw.Count("rest")], [sw.Replay("few", range(3)) >> limit]):
        run = sw.Graph("job", *paths, limit >> sw.Count("out")).run_to_end(**options)
        assert "data.excess_dropped" not in [each.event for each in run.events]


def test_a_table_with_a_key_says_how_to_write_messages(tmp_path):
    changes = sw.Replay("changes", [Message({"sku": "a", "qty": qty}, "stock") for qty in (1, 2)])
    table = SQLiteTable("table", tmp_path / "stock.db", "stock", key="sku")
    with pytest.raises(RunFailedError, match=r"it is a Message.*sw\.Select"):
        sw.Graph("job", changes >> table).run_to_end()
    sw.Graph("job", changes >> sw.Select("row", "sku", "qty") >> table).run_to_end()
    with closing(sqlite3.connect(tmp_path / "stock.db")) as db:
        assert db.execute("SELECT * FROM stock").fetchall() == [("a", 2)]


@pytest.fixture
def report(tmp_path):
    book = openpyxl.Workbook()
    for sheet, rows in {book.active: [["Report"], ["by Ann"]], book.create_sheet("Data"): [["at"], [1]]}.items():
        for row in rows:
            sheet.append(row)
    book.save(tmp_path / "report.xlsx")
    return tmp_path / "report.xlsx"


@pytest.mark.parametrize("options", [{"time": "at"}, {"types": {"at": int}}])
def test_the_refusal_of_a_cover_sheet_names_the_other_sheets(report, options):
    with pytest.raises(RunFailedError, match="give sheet= one of 'Data'"):
        items_of(XLSX("rows", report, **options))
    assert items_of(XLSX("rows", report, sheet="Data", **options)) == [{"at": 1}]


def test_a_cover_sheet_without_the_named_columns_is_refused(report):
    with pytest.raises(RunFailedError, match="give sheet= one of 'Data'"):
        items_of(XLSX("rows", report) >> sw.Reduce("total", sw.sum("at")))
