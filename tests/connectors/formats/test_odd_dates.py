"""CSV and JSON read the same dates, and the format that an error advises reads the others."""

import json
import re
from dataclasses import make_dataclass
from datetime import UTC, date, datetime, time
from decimal import Decimal

import pandas as pd
import pydantic
import pytest

import streamweave_lab as sw
from streamweave_lab.connectors import CSV, JSONArray, JSONLines
from streamweave_lab.errors import GraphError, RunFailedError
from streamweave_lab.graph.items.date_formats import format_advice
from tests.connectors.formats.test_text_as_values import saved, through

__all__ = ["saved"]

AT = {"time": "at", "zone": "UTC"}


@pytest.fixture(params=[CSV, JSONLines, JSONArray])
def source(request, saved):
    def source(cells, other=1, **options):
        rows = [{"at": cell, "other": other} for cell in cells]
        texts = {
            CSV: pd.DataFrame(rows).to_csv(index=False),
            JSONLines: "".join(json.dumps(row) + "\n" for row in rows),
            JSONArray: json.dumps(rows),
        }
        return request.param("rows", saved(texts[request.param], "rows.txt"), **options)

    return source


def advised(*nodes):
    with pytest.raises(RunFailedError) as caught:
        through(*nodes)
    return re.search(r"(?:give|needs) date_format='(.*?)'", str(caught.value))[1]


@pytest.mark.parametrize(
    "cell",
    ["01/03/24 17:05", "01/03/2024 5:05 PM", "2024-03-01 17.05.00", "Fri Mar  1 17:05:00 2024", "1.3.24 12:05 -0500"],
)
def test_the_advised_format_reads_the_time_also_beside_iso_text(source, cell):
    date_format = advised(source([cell] * 3, **AT))
    rows = through(source([cell, cell, "2024-03-01T17:05"], date_format=date_format, **AT))
    assert [pd.to_datetime(row["at"], utc=True) for row in rows] == [datetime(2024, 3, 1, 17, 5, tzinfo=UTC)] * 3


def test_the_format_is_also_advised_for_a_wrong_format_a_class_and_a_set_time(source):
    cells, right = ["13/03/24 17h05"] * 3, "%d/%m/%y %Hh%M"
    assert advised(source(cells, date_format="%d/%m/%y", **AT)) == right
    assert advised(source(cells, types=make_dataclass("Row", [("at", datetime)]))) == right
    assert advised(source(cells), sw.SetTime("timed", **AT)) == right
    assert len(through(source(cells), sw.SetTime("timed", date_format=right, **AT))) == 3


def test_the_advice_leaves_the_order_and_the_zone_to_the_user():
    assert format_advice("01/03/2024") == "date_format='%d/%m/%Y' or '%m/%d/%Y'"
    assert "zone= that CET stands for" in format_advice("2024-03-01 10:00 CET")


@pytest.mark.parametrize(
    "text", ["", "%", "10:11:12", "31/02/2024", "1/3/24 5:05 p.m.", "1/3/24 10:00 -05", "Ada 1/3/24", "1/" * 40]
)
def test_no_format_is_advised_that_would_misread_a_text(text):
    assert "%" not in format_advice(text)


def test_the_advice_for_seconds_in_a_text_works(saved):
    path = saved('{"at": "1709287200"}\n')
    with pytest.raises(RunFailedError, match=r"cast\(float\)"):
        through(JSONLines("rows", path, time="at"))
    assert through(JSONLines("rows", path, time=sw.col("at").cast(float)))


def test_the_advice_for_a_second_column_with_another_format_works(saved):
    path, options = saved("at,born\n13/03/24,1 Mar 1990\n"), AT | {"date_format": "%d/%m/%y"}
    with pytest.raises(RunFailedError, match=r"types=\{'born': str\}"):
        through(CSV("rows", path, **options))
    assert through(CSV("rows", path, types={"born": str}, **options))[0]["at"] == date(2024, 3, 13)


@pytest.mark.parametrize(
    ("cell", "value", "date_format"),
    [
        ("20240301T1030", datetime(2024, 3, 1, 10, 30), None),
        ("13/03/2024", date(2024, 3, 13), None),
        ("2024-01-03", date(2024, 3, 1), "%Y-%d-%m"),
        ("9:05 PM", time(21, 5), None),
    ],
)
def test_declared_dates_and_missing_ones_are_the_same_in_all_formats(source, cell, value, date_format):
    kind, cells = type(value), [cell, "", "N/A", None]
    classes = make_dataclass("Row", [("at", kind | None)]), pydantic.create_model("Row", at=(kind | None, ...))
    takes_mapping = kind is not time or not isinstance(source(cells), CSV)
    for types in ({"at": kind}, *classes) if takes_mapping else classes:
        rows = source(cells, types=types, date_format=date_format)
        assert through(rows, sw.Map("at", lambda row: [getattr(row, "__dict__", row)["at"]])) == [
            [value],
            *[[None]] * 3,
        ]


def test_a_declared_date_is_an_event_time_and_is_compared(source):
    rows = source(["13/03/2024 10:00", "01/04/2024 10:00"], types={"at": datetime}, **AT)
    kept = through(rows, sw.Filter("later", sw.col("at") > datetime(2024, 3, 20)))
    assert kept == [{"at": datetime(2024, 4, 1, 10), "other": 1}]


def test_another_field_proves_the_order_of_day_and_month(source):
    assert str(through(source(["01/03/2024"], other="03/13/2024", **AT))[0]["at"]) == "2024-01-03"


@pytest.mark.parametrize("cell", ["soon", "2024-03-01 10:00", 5, [1]])
def test_what_is_no_date_is_refused_with_its_field(source, cell):
    with pytest.raises(RunFailedError, match=r"(field|column) 'at'"):
        through(source([cell], types={"at": date}))


@pytest.mark.parametrize("kind", [JSONLines, JSONArray])
@pytest.mark.parametrize("options", [{"types": {"n": list}}, {"types": {"n": Decimal}}, {"decimal": ";"}])
def test_json_refuses_types_and_options_that_it_cannot_follow(kind, options):
    with pytest.raises(GraphError, match=next(iter(options))):
        kind("rows", __file__, **options)
