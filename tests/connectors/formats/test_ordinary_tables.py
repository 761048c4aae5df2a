"""Files as people write them give the same items as clean ones."""

import json
from dataclasses import dataclass
from datetime import date, datetime

import pandas as pd
import pydantic
import pytest

import streamweave_lab as sw
from streamweave_lab.connectors import CSV, XLSX, JSONArray, JSONLines
from streamweave_lab.connectors.formats.text_parser import BadText
from streamweave_lab.errors import GraphError
from tests.connectors.formats.test_csv_and_xlsx import parsed, parser_for
from tests.connectors.formats.test_csv_columns import Reader, shown
from tests.connectors.formats.test_text_as_values import saved, through

__all__ = ["saved"]

pytestmark = pytest.mark.filterwarnings("error::RuntimeWarning")


def items_and_warnings(text, **options):
    parser = parser_for(text, **options)
    items = [str(each.error) if isinstance(each, BadText) else each for each in parser.parse(text, 1) + parser.end()]
    return items, [message for _, message in parser.findings.take_warnings()]


def test_a_name_is_found_with_and_without_its_spaces(saved):
    path = saved("at , temp\n1,2\n")
    assert through(CSV("rows", path, time="at")) == [{"at": 1, "temp": 2}]
    assert through(CSV("rows", path), sw.Map("twice", sw.col("temp") * 2)) == [4]
    assert through(CSV("rows", path, time="at "))[0]["at "] == 1
    assert through(CSV("rows", path)) == [{"at ": "1", "temp": "2"}]
    assert through(XLSX("rows", saved([["at ", "n"], [1, 2]], "rows.xlsx"), time="at")) == [{"at": 1, "n": 2}]


@pytest.mark.parametrize(
    "cell",
    [
        *("1 Mar 2024", "Mar 1, 2024", "01-Mar-24", "01-MAR-2024", "1 March 2024", "March 1st, 2024", "3 Sept 1999"),
        *("1 Mar 2024 17:05", "Mar 1, 2024, 5:05:30 PM", "Fri, 01 Mar 2024 17:05:30 GMT", "1 Mar 2024 17:05:30 +0100"),
    ],
)
def test_a_month_may_be_given_by_its_name(cell):
    [row] = parsed(f"k;v\nx;{cell}\n", types="guess")
    assert pd.Timestamp(row["v"]) == pd.Timestamp(cell)


def test_a_day_that_the_month_lacks_is_refused():
    assert "'30 Feb 2024' is not a date" in parsed("k,v\nx,1 Feb 2024\ny,30 Feb 2024\n", types="guess")[1]


@pytest.mark.parametrize(
    ("cells", "expected"),
    [
        (["(3.5)", "3.5-", "2"], [-3.5, -3.5, 2.0]),
        (["(1.234,5)", "7,25-"], [-1234.5, -7.25]),
        (["(3)", "4-"], [-3, -4]),
        (["(030)", "(089)"], ["(030)", "(089)"]),
        (["(-3)", "-3-"], ["(-3)", "-3-"]),
    ],
)
def test_negative_numbers_may_be_written_as_accountants_do(cells, expected):
    rows = parsed("k;v\n" + "".join(f"x;{cell}\n" for cell in cells), types="guess")
    assert repr([row["v"] for row in rows]) == repr(expected)


def test_a_table_with_too_many_columns_is_refused():
    with pytest.raises(GraphError, match="a row has 250,001 fields, and a table may have 250,000 columns"):
        parser_for("a," * 250_000 + "a\n")


# --- Units and totals ---

HEADER, BODY = "shop,day,weight\n", "a,2024-03-01,1.5\nb,2024-03-02,2\n"


@pytest.mark.parametrize(
    ("above", "below", "said"),
    [
        (",,kg\n", "", "line 2 is left out, because it has units"),
        ("-,yyyy-mm-dd,[°C]\n", "", "line 2 is left out, because it has units"),
        ("", "Total,,3.5\n\n,,\n", "line 4 is left out, because it has totals"),
        ("", ",Sum:,99\n", "line 4 is left out, because it has totals"),
    ],
)
def test_units_and_totals_are_left_out_and_named(above, below, said):
    clean, text = parsed(HEADER + BODY, types="guess"), HEADER + above + BODY + below
    items, [warning] = items_and_warnings(text, types="guess")
    assert (items, said in warning) == (clean, True)
    option = "units_row" if above else "totals_row"
    assert items_and_warnings(text, types="guess", **{option: True}) == (clean, [])
    assert len(parsed(text, types="guess", **{option: False})) == len(parsed(text)) == 3


@pytest.mark.parametrize(
    "rows",
    [BODY + "Total,,7\n", BODY + "Total,2024-03-03,3.5\n", "Total,,1\n" + BODY, "c,,kg\n" + BODY, ",,#N/A\n" + BODY],
)
def test_a_row_of_data_is_not_taken_for_units_or_totals(rows):
    items, warnings = items_and_warnings(HEADER + rows, types="guess")
    assert (len(items), warnings) == (3, [])


def test_a_row_that_may_have_totals_is_kept_with_a_warning():
    items, [warning] = items_and_warnings("shop,n\n" + "a,5\n" * 1200 + "Total,6\n", types="guess")
    assert (items[-1]["n"], "may have totals; give totals_row=True" in warning) == (6, True)


def test_a_line_that_begins_like_totals_waits_only_for_the_next():
    parser = parser_for("shop,n\na,1\nb,2\n", types="guess")
    assert (parser.parse("Total,3\n", 4), parser.parse("\n", 5), parser.in_record) == ([], [], True)
    assert [row["n"] for row in parser.parse("c,4\n", 6) + parser.end()] == [3, 4]


def test_a_long_file_loses_units_and_totals_also_on_columns_and_after_a_resume(saved):
    rows = "".join(f"shop {n % 7},{n % 10}.5\n" for n in range(30_000))
    expected = shown(Reader(saved(f"shop,n\n{rows}", "clean.csv"), types="guess").batches())
    path = saved(f"shop,n\n,EUR\n{rows}Total,150000\n")
    chunks = [chunk for chunk in Reader(path, ["n"], types="guess").chunks() if chunk[1]]
    assert any(type(items) is not list for _, items in chunks)
    assert shown(items for _, items in chunks) == expected
    rest = shown(Reader(path, state=json.loads(json.dumps(chunks[-1][0])), types="guess").batches())
    assert rest == expected[-len(chunks[-1][1]) :]


def test_a_workbook_loses_units_and_totals(saved):
    path = saved([["shop", "n"], [None, "kg"], ["a", 1], ["b", 2], ["Total", 3]], "rows.xlsx")
    with pytest.warns(RuntimeWarning, match="row [25] is left out") as seen:
        assert through(XLSX("rows", path), sw.Map("twice", sw.col("n") * 2)) == [2, 4]
    assert len(seen) == 2


def test_a_wrong_option_for_such_rows_is_named():
    with pytest.raises(GraphError, match="totals_row must be True or False, not 2"):
        CSV("rows", __file__, totals_row=2)


# --- Dates in JSON ---


@dataclass
class Visit:
    at: datetime
    day: date | None = None


class VisitModel(pydantic.BaseModel):
    at: datetime
    day: date | None = None


@pytest.mark.parametrize("kind", [JSONLines, JSONArray])
def test_json_has_the_dates_that_csv_reads(saved, kind):
    rows = [{"at": "01/03/2024 10:00", "day": "1 Mar 2024"}, {"at": "13/03/2024 11:00", "day": None}]
    path = saved(json.dumps(rows) if kind is JSONArray else "".join(json.dumps(row) + "\n" for row in rows))
    expected = list(pd.to_datetime([row["at"] for row in rows], dayfirst=True))
    assert [pd.Timestamp(row["at"]) for row in through(kind("rows", path, time="at", zone="UTC"))] == expected
    for types in (Visit, VisitModel):
        visits = through(kind("rows", path, types=types))
        assert [(each.at, each.day) for each in visits] == [(expected[0], date(2024, 3, 1)), (expected[1], None)]


def test_a_date_in_json_with_two_meanings_is_refused_with_the_option_that_reads_it(saved):
    path = saved('{"at": "01/03/2024"}\n')
    with pytest.raises(sw.errors.RunFailedError, match=r"line 1: field 'at': '01/03/2024' may begin .* date_format="):
        through(JSONLines("rows", path, time="at", zone="UTC"))
    assert through(JSONLines("rows", path, time="at", zone="UTC", date_format="%m/%d/%Y")) == [{"at": "2024-01-03"}]


def test_resumed_json_lines_know_the_order_of_day_and_month():
    first, again = (JSONLines("rows", __file__, time="at", zone="UTC")._new_parser() for _ in range(2))
    first.findings = again.findings = parser_for("a\n").findings
    first.begin('{"at": "13/03/2024"}\n', complete=False)
    again.restore(first.snapshot())
    assert again.parse('{"at": "01/04/2024"}\n', 2) == [{"at": "2024-04-01"}]
