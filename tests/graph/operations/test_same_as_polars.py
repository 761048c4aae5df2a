"""Methods give the values of Polars, and exactly the same on rows and on columns."""

import re
from contextlib import suppress
from datetime import UTC, datetime, timedelta
from random import Random

import polars as pl
import pyarrow as pa
import pytest

import streamweave_lab as sw
from streamweave_lab.columns.operations.parsing import quickly_parsed
from streamweave_lab.columns.vector import microseconds_of
from streamweave_lab.errors import GraphError
from streamweave_lab.graph.on_columns import NeedsRows
from tests.examples import examples
from tests.graph.operations.samples import AS_IN_POLARS, TABLE, exactly, on_columns, written_with

a = sw.col("a")
ROWS = TABLE.to_pylist()


def check_same(expression, values):
    table = pa.table({"a": values})
    assert exactly(on_columns(expression, table)) == exactly([*map(expression, table.to_pylist())]), expression


@pytest.mark.parametrize("name", AS_IN_POLARS)
def test_an_expression_has_the_values_of_polars_on_rows_and_on_columns(name):
    for text in AS_IN_POLARS[name]:
        expression, theirs = written_with(sw, text), pl.from_arrow(TABLE).select(written_with(pl, text)).to_series()
        ours = list(map(expression, ROWS))
        if theirs.dtype.is_float():
            assert ours == [each and pytest.approx(each, rel=1e-14) for each in theirs.fill_nan(None)], text
            assert int not in map(type, ours), text
        else:
            assert exactly(ours) == exactly(theirs.to_list()), text
        for rows in slice(None), slice(3, 20), slice(7, 8):
            assert exactly(on_columns(expression, TABLE, rows)) == exactly(ours[rows]), text


def test_a_column_without_any_value_stays_on_columns():
    for table in TABLE.take(pa.nulls(2, pa.int64())), pa.table(dict.fromkeys(TABLE.column_names, pa.nulls(2))):
        for texts in AS_IN_POLARS.values():
            expression = written_with(sw, texts[-1])
            assert on_columns(expression, table) == [*map(expression, table.to_pylist())]


def test_powers_and_logarithms_have_the_last_digits_of_python():
    dice = Random(1)
    values = [dice.uniform(-5, 50) for _ in range(5000)]
    for expression in a**2, a**-0.3, 2**a, a.exp(), a.log(), a.log(3), a.log10(), a.log1p():
        check_same(expression, values)
    check_same(a**-2, [1, -3, None])


@pytest.mark.parametrize(("expression", "value"), [(a**64, 2), (a**-1, 0), (a**2, 1e200), (2**a, -1), (a.log(), "1")])
def test_what_arrays_cannot_hold_is_left_to_rows(expression, value):
    with pytest.raises(NeedsRows):
        on_columns(expression, pa.table({"a": [value, type(value)(1)]}))


@pytest.mark.filterwarnings("ignore::FutureWarning")
def test_random_patterns_mean_on_columns_what_they_mean_to_python():
    dice = Random(2)
    pieces = (
        r"a b B 1 - . . ^ $ * + + ? | ( ) (a+) (.) (\d*) (?:b|) [ab] [^a] []a] [a-] \d \w \W \s \b \. {2} {,2} {1,}"
    )
    for _ in range(examples(500)):
        pattern = dice.choice(("", "", "(?i)")) + "".join(dice.choices(pieces.split(), k=dice.randint(1, 4)))
        letters = dice.choice(("aabB1-. ", "aabB1-. ", "ab\n\v", "aé٣"))
        texts = ["".join(dice.choices(letters, k=dice.randrange(7))) for _ in range(12)]
        with suppress(GraphError):
            check_same(a.str.contains(pattern), texts)
            check_same(a.str.replace_all(pattern, "_"), texts)
            check_same(a.str.extract(pattern, re.compile(pattern).groups), texts)


def test_every_slice_is_the_same_on_columns():
    for offset in range(-6, 7):
        for length in None, 0, 1, 2, 5, 10**20:
            check_same(a.str.slice(offset, length), ["", "é", "a🙂c", "日本語ab", None])


@pytest.mark.parametrize("date_format", [None, "%d/%m/%Y %H:%M:%S", "%Y%m%d", "%Y年%m月%d日", "%Y-%m-%dT%H:%M:%S.%fZ"])
def test_arrow_reads_only_those_times_that_python_reads_alike(date_format):
    dice, read = Random(3), 0
    for _ in range(examples(300)):
        moment = datetime(2024, 2, 20, 20, tzinfo=dice.choice((None, UTC))) + timedelta(seconds=dice.uniform(0, 1e6))
        right = moment.strftime(date_format) if date_format else moment.isoformat()
        place = dice.randrange(len(right))
        slip = right[:place] + dice.choice(("", *"0012346 9+-:.Z")) + right[place + 1 :]
        texts = dice.choice(([right, slip], [slip]))
        if times := quickly_parsed(pa.array(texts), date_format):
            expected = datetime.strptime(slip, date_format) if date_format else datetime.fromisoformat(slip)
            assert (times.values[-1], times.kind == "instant") == (microseconds_of(expected), bool(expected.tzinfo))
            read += 1
    assert read


@pytest.mark.parametrize("every", ["40m", "7h", "1d", timedelta(minutes=90)])
def test_a_truncated_time_is_never_later_even_where_the_clocks_jump_oddly(every):
    for zone, day in ("Australia/Lord_Howe", "2024-10-05"), ("America/Havana", "2024-11-03"), ("CET", "2050-03-27"):
        instants = [datetime.fromisoformat(f"{day}T00:00Z") + timedelta(minutes=13 * n) for n in range(110)]
        start = a.dt.convert_time_zone(zone).dt.truncate(every)
        check_same(start, instants)
        assert all(start({"a": each}) <= each for each in instants)
