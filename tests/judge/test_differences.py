"""Where we differ from DuckDB on purpose. The manual has the same list, and the judge's SQL allows for nothing else."""

from __future__ import annotations

from datetime import date, datetime, timedelta
from decimal import Decimal
from math import inf, nan
from pathlib import Path
from typing import Any

import duckdb
import pyarrow as pa
import pytest

import streamweave_lab as sw
from streamweave_lab import col
from streamweave_lab.errors import RunFailedError
from tests.judge.ways import database

TABLE = pa.table(
    {
        "n": [-7],
        "small": pa.array([100], pa.int8()),
        "zero": [0],
        "nothing": pa.array([None], pa.int64()),
        "nan": [nan],
        "share": pa.array([0.1], pa.float32()),
        "price": [Decimal("1.00")],
        "time": [datetime(2024, 3, 1, microsecond=500_000)],
        "word": ["a"],
        "day": [date(2024, 3, 1)],
    }
)
REFUSED = "refused"


def in_duckdb(sql: str, table: pa.Table = TABLE) -> Any:
    database().register("given", table)
    try:
        return database().sql(f"SELECT {sql} FROM given").fetchall()[0][0]
    except duckdb.Error:
        return REFUSED


def in_a_graph(node: Any, table: pa.Table = TABLE) -> Any:
    try:
        run = sw.Graph("g", sw.Replay("rows", table) >> node >> sw.Collect("out")).run_to_end()
    except RunFailedError:
        return REFUSED
    return run["out"].items[-1]["value"]


EXPRESSIONS = {
    "NaN is missing": (col("nan").is_null(), True, "nan IS NULL", False),
    "the root of a negative number is missing": (col("n") ** 0.5, None, "pow(n, 0.5)::VARCHAR LIKE '%nan'", True),
    "// rounds down": (col("n") // 2, -4, "n // 2", -3),
    "% has the sign of the divisor": (col("n") % 2, 1, "n % 2", -1),
    "division by zero is refused": (col("n") / col("zero"), REFUSED, "n / zero", -inf),
    "whole numbers do not overflow": (col("small") + col("small"), 200, "small + small", REFUSED),
    "float32 is calculated as float64": (col("share") * 3, 0.30000000447034836, "share * 3", 0.30000001192092896),
    "a widened float32 equals its constant": (col("share") - 0 > 0.1, False, "share::DOUBLE - 0 > 0.1", True),
    "a quotient of decimals is a decimal": (col("price") / 4, Decimal("0.25"), "price / 4", 0.25),
    "a constant such as 0.1 is a float": (col("n") * 0.1, -0.7000000000000001, "n * 0.1", Decimal("-0.7")),
    "fill_null keeps the type of its value": (col("nothing").fill_null("7"), "7", "coalesce(\"nothing\", '7')", 7),
    "no match is missing": (col("word").str.extract("(x)"), None, "regexp_extract(word, '(x)', 1)", ""),
    "a capital may be two letters": ((col("word") + "ß").str.to_uppercase(), "ASS", "upper(word || 'ß')", "Aẞ"),
    "+ joins texts": (col("word") + col("word"), "aa", "word + word", REFUSED),
    "dates differ by a duration": (col("day") - col("day"), timedelta(), "day - day", 0),
    "a fraction of a second has six digits": (
        col("time").cast(str),
        "2024-03-01 00:00:00.500000",
        '"time"::VARCHAR',
        "2024-03-01 00:00:00.5",
    ),
    "~ means not": (~col("zero"), True, "~zero", -1),
    "columns of 0 and 1 are conditions too": (col("zero") & col("nothing"), 0, 'zero & "nothing"', None),
}


@pytest.mark.filterwarnings("ignore:.*inverts no bits")
@pytest.mark.parametrize(("expression", "ours", "sql", "theirs"), EXPRESSIONS.values(), ids=EXPRESSIONS)
def test_an_expression_differs_on_purpose(expression: Any, ours: Any, sql: str, theirs: Any) -> None:
    assert repr(in_a_graph(sw.Assign("assign", value=expression))) == repr(ours)
    assert repr(in_duckdb(sql)) == repr(theirs)


def test_the_sum_of_no_values_is_0_and_a_float_until_a_value_has_shown_its_type() -> None:
    assert repr(in_a_graph(sw.Reduce("total", sw.sum("nothing")))) == "0.0"
    assert in_duckdb('sum("nothing")') is None


def test_first_and_last_skip_missing_values() -> None:
    table = pa.table({"n": [None, 1, None]})
    assert [in_a_graph(sw.Reduce("one", pick("n")), table) for pick in (sw.first, sw.last)] == [1, 1]
    assert [in_duckdb(f"{pick}(n)", table) for pick in ("first", "last")] == [None, None]


def test_an_empty_cell_of_a_column_that_stays_text_is_empty_text(tmp_path: Path) -> None:
    (path := tmp_path / "rows.csv").write_text("n,word\n1,a\n2,\n")
    run = sw.Graph("g", sw.connectors.CSV("rows", path) >> sw.Collect("out")).run_to_end()
    assert [row["word"] for row in run["out"].items] == ["a", ""]
    assert database().sql(f"SELECT word FROM read_csv('{path}')").fetchall() == [("a",), (None,)]


def test_a_window_behind_a_session_goes_by_its_end_and_not_by_a_column() -> None:
    visits = sw.Window("visits", {"n": sw.count()}, sw.Session("10s"))
    minutes = sw.Window("minutes", sw.count(), sw.Tumbling("1min"))
    path = sw.Replay("rows", [{"at": 55}], time="at") >> visits >> minutes >> sw.Collect("out")
    assert [result.start for result in sw.Graph("g", path).run_to_end()["out"].items] == [60]
