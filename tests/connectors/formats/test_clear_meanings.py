"""Upper-case headers, serial dates, numbers in quotes and long delimiters are read where their meaning is clear."""

import io
import json
from dataclasses import dataclass
from datetime import date, datetime

import pandas as pd
import pydantic
import pytest

import streamweave_lab as sw
from streamweave_lab.connectors import CSV, XLSX, JSONArray, JSONLines
from streamweave_lab.connectors.formats.headers import as_named
from streamweave_lab.errors import RunFailedError
from tests.connectors.following import Following, append
from tests.connectors.formats.test_text_as_values import good_and_refused, saved, through

__all__ = ["saved"]

pytestmark = pytest.mark.filterwarnings("error::RuntimeWarning")

col = sw.col


def source_of(saved, kind, rows, **options):
    if kind is XLSX:
        return XLSX("rows", saved([list(rows[0]), *(list(row.values()) for row in rows)], "a.xlsx"), **options)
    texts = {
        CSV: lambda: pd.DataFrame(rows, dtype=object).to_csv(index=False),
        JSONLines: lambda: "\n".join(map(json.dumps, rows)),
        JSONArray: lambda: json.dumps(rows),
    }
    return kind("rows", saved(texts[kind](), "rows"), **options)


@pytest.fixture(params=[CSV, XLSX])
def table(request, saved):
    return lambda rows, **options: source_of(saved, request.param, rows, **options)


@pytest.fixture(params=[JSONLines, JSONArray])
def objects(request, saved):
    return lambda rows, **options: source_of(saved, request.param, rows, **options)


@pytest.fixture(params=[CSV, XLSX, JSONLines, JSONArray])
def any_file(request, saved):
    return lambda rows, **options: source_of(saved, request.param, rows, **options)


def total(source, fold):
    return through(source, sw.Reduce("all", {"it": fold}))[-1]["it"]


# --- Headers ---


def test_a_column_gets_the_case_in_which_the_graph_names_it(table):
    rows = [{"AT": 1, "Price ": 2, "NOTE": "x"}]
    assert through(table(rows, time="at"), sw.Filter("f", col("price") > 1)) == [{"at": 1, "price": 2, "NOTE": "x"}]
    assert through(table(rows), sw.Select("s", "note")) == [{"note": "x"}]
    assert through(table(rows, types={"at": float}))[0]["at"] == 1


@pytest.mark.parametrize(
    ("names", "named", "texts"),
    [
        (["AT", "At"], ["at"], []),
        (["AT"], ["at", "At"], []),
        (["AT"], ["at", "AT"], []),
        (["AT"], ["at"], ["AT"]),
        (["AT", "at"], ["at"], []),
    ],
)
def test_a_column_keeps_its_case_if_the_graph_knows_it_so_or_two_would_fit(names, named, texts):
    assert as_named(names, named, texts) == names


# --- Serial dates ---


@dataclass
class Visit:
    at: datetime
    day: date


class VisitModel(pydantic.BaseModel):
    at: datetime
    day: date


@pytest.mark.parametrize("types", [Visit, VisitModel, {"at": datetime, "day": date}])
def test_a_declared_date_may_be_a_serial_date(any_file, types):
    serials = [29221, 45352, 54788]
    rows = through(any_file([{"at": day + 0.75, "day": day} for day in serials], types=types))
    days = pd.to_datetime(serials, unit="D", origin="1899-12-30")
    expected = [{"at": day + pd.Timedelta("18h"), "day": day.date()} for day in days]
    assert [row if isinstance(row, dict) else vars(row) for row in rows] == expected


@pytest.mark.parametrize("number", [29220, 54789, 60370])
def test_another_number_needs_the_format(any_file, number):
    with pytest.raises(RunFailedError, match="date_format='excel'"):
        through(any_file([{"day": number, "n": 1}], types={"day": date}))


@pytest.mark.parametrize(("at", "start"), [(45352.75, "2024-03-01 18:00+01:00"), (7200, "1970-01-01 02:00Z")])
def test_a_time_with_a_zone_may_be_a_serial_date(any_file, at, start):
    source = any_file([{"at": at, "n": 1}], time="at", zone="Europe/Berlin")
    [window] = through(source, sw.Window("w", {"n": sw.count()}, sw.Tumbling("1h")))
    assert window["start"] == pd.Timestamp(start)


def test_a_time_without_a_zone_counts_as_seconds(any_file):
    assert through(any_file([{"seconds": 45352, "n": 1}], time="seconds"))[0]["seconds"] == 45352


# --- Units ---


@pytest.mark.parametrize("fold", [sw.max, sw.sum])
def test_amounts_with_units_are_refused_until_their_type_is_given(table, fold):
    rows = [{"n": 1, "price": "$9"}, {"n": 2, "price": "$10.50"}]
    with pytest.raises(RunFailedError, match=r"types=\{'\w+': float\}"):
        total(table(rows), fold("price"))
    assert total(table(rows), fold(col("price").cast(float))) in (10.5, 19.5)
    assert total(table(rows, types={"price": float}), fold("price")) in (10.5, 19.5)
    assert through(table(rows, types={}))[0]["price"] == "$9"


def test_a_name_that_is_read_behind_a_join_changes_no_header(saved):
    left, right = (
        CSV(name, saved(f"t,id,{header}\n1,1,{amount}\n", f"{name}.csv"), time="t")
        for name, header, amount in (("l", "Amount", 10), ("r", "amount", 99))
    )
    join = sw.IntervalJoin("j", on="id", within=(0, 5), flat=True)
    paths = left >> join.left, right >> join.right, join >> sw.Filter("f", col("amount") > 0) >> sw.Collect("out")
    [row] = sw.Graph("g", *paths).run_to_end()["out"].items
    assert (row["Amount"], row["amount"]) == (10, 99)


# --- JSON ---


def test_texts_that_work_as_they_are_stay_texts(objects):
    rows = [{"id": "007", "day": "20240301"}, {"id": "12", "day": "20240302"}]
    assert through(objects(rows), sw.Assign("a", n=col("id").cast(int)))[0] == rows[0] | {"n": 7}
    assert total(objects(rows), sw.max("day")) == "20240302"


def test_a_word_that_is_given_as_missing_is_none_in_every_field(objects):
    assert through(objects([{"a": "n/a", "b": "-", "c": 1}], missing=["n/a"])) == [{"a": None, "b": "-", "c": 1}]


@dataclass
class Sale:
    units: int
    price: float | None
    paid: bool = True
    zip: str = ""


class SaleModel(pydantic.BaseModel):
    units: int
    price: float | None
    paid: bool = True
    zip: str = ""


@pytest.mark.parametrize("types", [Sale, SaleModel])
def test_a_class_reads_numbers_in_quotes_and_missing_words(objects, types):
    rows = [{"units": "3", "price": "2.5", "paid": "false", "zip": "007"}, {"units": 4.0, "price": "n/a", "paid": ""}]
    assert through(objects(rows, types=types)) == [
        types(units=3, price=2.5, paid=False, zip="007"),
        types(units=4, price=None),
    ]


@pytest.mark.parametrize("units", ["n/a", "many", 2.5, "1,234", True])
def test_a_class_refuses_what_is_no_whole_number(objects, units):
    good, [error] = good_and_refused(objects([{"units": units, "price": 1}], types=Sale), sw.Map("m", str))
    assert (good, "units" in error) == ([], True)


def test_a_strict_model_still_refuses_numbers_in_quotes(objects):
    class Strict(pydantic.BaseModel, strict=True):
        units: int

    assert good_and_refused(objects([{"units": "3"}], types=Strict), sw.Map("m", str))[0] == []


def test_a_mapping_gives_a_field_one_type(objects):
    rows = [{"zip": 10115, "price": "1,250"}, {"zip": "01067", "price": "-"}, {"price": 3}, 5]
    source = objects(rows, types={"zip": str, "price": float}, decimal=",", missing=["-"])
    expected = [{"zip": "10115", "price": 1.25}, {"zip": "01067", "price": None}, {"price": 3.0}, 5]
    assert repr(through(source)) == repr(expected)


@pytest.mark.parametrize("prices", [["9", "n/a", "10.5"], [9, "10.5", ""], ["9,000", "10,5"]])
def test_aggregates_of_numbers_in_quotes_equal_those_of_the_numbers(objects, prices):
    rows = [{"price": price} for price in prices]
    assert [total(objects(rows), fold("price")) for fold in (sw.sum, sw.max, sw.min)] == [19.5, 10.5, 9]


def test_numbers_without_quotes_prove_no_decimal_mark(objects):
    with pytest.raises(RunFailedError, match="give decimal="):
        total(objects([{"price": 2.5}, {"price": "1,250"}]), sw.sum("price"))


def test_a_field_that_begins_empty_is_a_number_only_for_a_calculation(objects):
    empty = [{"x": None}] * 1100
    assert total(objects([*empty, {"x": "9"}, {"x": "n/a"}]), sw.sum("x")) == 9
    assert total(objects([*empty, {"x": "n/a"}]), sw.max("x")) == "n/a"


def test_other_fields_stay_as_the_file_has_them(objects):
    row = {"n": "7", "id": "12", "note": "n/a", "at": "2024-03-01", "zip": "01067"}
    assert through(objects([row]), sw.Filter("f", (col("n") > 1) & (col("id") == "12"))) == [row | {"n": 7}]
    assert [total(objects([row]), sw.max(name)) for name in ("at", "zip")] == ["2024-03-01", "01067"]


def test_a_word_among_numbers_is_refused_by_the_node_that_calculates(objects):
    add = sw.Map("add", col("n") + 1)
    rows = objects([{"n": 1}, {"n": 2}, {"n": "true"}])
    run = sw.Graph("g", rows >> add >> sw.Collect("out"), add.error >> sw.Collect("bad")).run_to_end()
    assert (run["out"].items, run["bad"].items[0].item) == ([2, 3], {"n": "true"})


@pytest.mark.parametrize(("a", "b", "result"), [("1.5", "2", 3.5), ("1", 2, 3), ("A", "7", "A7")])
def test_two_fields_are_added_if_they_are_numbers(objects, a, b, result):
    assert through(objects([{"a": a, "b": b}]), sw.Map("m", col("a") + col("b"))) == [result]


def test_whole_numbers_in_quotes_are_joined_with_a_warning_but_compared_as_numbers(objects):
    rows = [{"a": "20", "b": "3"}]
    with pytest.warns(RuntimeWarning, match="text"):
        assert through(objects(rows), sw.Map("m", col("a") + col("b"))) == ["203"]
    assert through(objects(rows), sw.Map("m", col("a") > col("b"))) == [True]


def test_resumed_json_lines_know_their_decimal_mark(saved):
    path = saved('{"price": "2,5"}\n')
    following = Following(JSONLines("rows", path, types={"price": float}, follow=True))
    following.read()
    following.suspend()
    append(path, '{"price": "1.250"}\n')
    following.resume()
    assert following.read()[-1] == {"price": 1250}
    following.close()


# --- Delimiters ---


@pytest.mark.parametrize(
    "text",
    [
        "user::rating\n1::5\n2::4\n",
        "id::title::genres\r\n1::Toy Story::Comedy|Kids\r\n2::Heat, The::Crime\r\n3::Up: Again::\r\n",
        "id::name::n\n1::Doe, John|x::2\n2::Roe, Jane|y::3\n",
        "id::note::n\n1::a:::2\n",
    ],
)
def test_two_colons_are_detected_as_the_delimiter(saved, text):
    expected = pd.read_csv(io.StringIO(text), sep="::", engine="python", dtype=str, keep_default_na=False)
    assert through(CSV("rows", saved(text))) == expected.to_dict("records")


@pytest.mark.parametrize("delimiter", ["::", "~|~", "→→"])
def test_a_long_delimiter_may_be_in_quotes_and_a_filter_reads_its_rows(saved, delimiter):
    text = 'n;note\n1;"a;b\nc"\n'.replace(";", delimiter) + f"2{delimiter}x\n" * 300
    rows = through(CSV("rows", saved(text), delimiter=delimiter), sw.Filter("f", col("n") < 2))
    assert rows == [{"n": 1, "note": f"a{delimiter}b\nc"}]


@pytest.mark.parametrize("text", ["ip\nfe80::1\nfe80::2\n", "a::b::c\nstd::io::Read\n", "a::x,b\n1::2,3\n"])
def test_two_colons_in_names_and_addresses_are_no_delimiter(saved, text):
    assert list(through(CSV("rows", saved(text)))[0]) == text.split("\n")[0].split(",")
