"""Values become the text that COPY reads, and are fitted to their columns. No server is needed for that."""

import math
from collections import namedtuple
from datetime import UTC, date, datetime, time, timedelta, timezone
from decimal import Decimal
from enum import Enum
from itertools import product
from uuid import UUID
from zoneinfo import ZoneInfo

import pytest

from streamweave_lab.connectors.sql.postgres import cells
from streamweave_lab.connectors.sql.postgres.fitting import fitted, loss_in
from tests.messages import wording

ZONE = ZoneInfo("America/New_York")
NAIVE = datetime(2013, 1, 1, 1, 30)
EAST = NAIVE.replace(tzinfo=timezone(timedelta(hours=5)))
Point = namedtuple("Point", "x")
Odd = Enum("Odd", {"number": 1.5, "nothing": None, "pair": (1, 2)})


def stored(value, type_name):
    """Return the text that a column of this type gets."""
    rows = fitted([(cells.to_cell(value),)], [type_name])
    return cells.copy_text(rows, [cells.kind_of(type_name)], ZONE).decode().removesuffix("\n")


def test_a_new_column_has_the_type_of_its_value():
    types = [
        (None, ""), (True, "BOOLEAN"), (1, "BIGINT"), (0.5, "DOUBLE PRECISION"), ("a", "TEXT"), (Decimal(1), "NUMERIC"),
        (NAIVE, "TIMESTAMP"), (EAST, "TIMESTAMPTZ"), (NAIVE.date(), "DATE"), (UUID(int=1), "UUID"), (b"", "BYTEA"),
        ({}, "JSONB"), ([], "JSONB"), (time(1), "TEXT"), (Odd.number, "DOUBLE PRECISION"), (Odd.nothing, ""),
    ]  # fmt: skip
    assert [(value, cells.type_of(value)) for value, _ in types] == types


TEXTS = {
    "times": [
        (NAIVE, "timestamp", "2013-01-01T01:30:00"),
        (EAST, "timestamptz", "2013-01-01T01:30:00+05:00"),
        (NAIVE.replace(tzinfo=UTC), "text", "2013-01-01T01:30:00Z"),
        (EAST, "timestamp", "2012-12-31 15:30:00"),
        (EAST, "array timestamp", "2013-01-01T01:30:00+05:00"),  # for the server to refuse
        (timedelta(seconds=-1.5), "interval", "-1 days +86398.500000 seconds"),
        (timedelta(days=2), "text", "P2D"),
    ],
    "lists": [
        ([1, "A", True, None], "array text", '{"1","A","true",NULL}'),
        ([1, "A", True, None], "jsonb", '[1,"A",true,null]'),
        ([[1], [2]], "array int4", '{{"1"},{"2"}}'),
        ([[1], [2]], "array jsonb", '{"[1]","[2]"}'),
        ([EAST], "array timestamp", '{"2012-12-31 15:30:00"}'),
        (['"\\'], "array text", r'{"\\"\\\\"}'),
        ([math.nan], "array float8", '{"nan"}'),
        ({3}, "array int4", '{"3"}'),
    ],
    "other objects": [
        (b"\0\xff", "bytea", r"\\x00ff"),
        ([Point(1)], "array text", r'{"{\\"x\\":1}"}'),
        ({"x": math.inf}, "text", '{"x":Infinity}'),
        (Odd.pair, "array int4", '{"1","2"}'),
        (UUID(int=1), "uuid", "00000000-0000-0000-0000-000000000001"),
    ],
    "whole numbers": [
        (3.0, "int4", "3"),
        (1.0, "bool", "1"),
        (Decimal("-3.00"), "int2", "-3"),
        (Decimal("3E+2"), "int8", "300"),
        ([1.0, 2.5, math.nan], "array int4", '{"1","2.5",NULL}'),
        (math.nan, "int4", r"\N"),
        (math.nan, "date", r"\N"),
    ],
    "what is left to the server": [
        (3.5, "int4", "3.5"),
        (math.inf, "int4", "inf"),
        (Decimal("3.5"), "int4", "3.5"),
        (EAST, "int4", "2013-01-01T01:30:00+05:00"),
        (3.0, "date", "3.0"),
        (3.0, "text", "3.0"),
        (math.nan, "float8", "nan"),
    ],
}


@pytest.mark.parametrize("cases", TEXTS.values(), ids=TEXTS)
def test_the_text_of_a_value_depends_on_the_type_of_its_column(cases):
    assert [(value, kind, stored(value, kind)) for value, kind, _ in cases] == cases


def test_a_value_of_numpy_is_written_as_that_of_python():
    import numpy as np

    assert stored(np.timedelta64(400, "D"), "interval") == "400 days +0.000000 seconds"
    assert stored(np.array([[1], [2]]), "array int4") == '{{"1"},{"2"}}'


def test_each_column_is_fitted_by_its_own_type():
    rows = [(1.0, 2.0, 3.0, math.nan, 5.0), (1, 2, None, "2013-01-01", 5)]
    result = fitted(rows, ["int4", "text", "int4", "date", "float8"])
    assert repr(result) == "[(1, 2.0, 3, None, 5.0), (1, 2, None, '2013-01-01', 5)]"


COPIED = {
    None: r"\N", 1: "1", 2**70: str(2**70), 0.5: "0.5", math.nan: "nan", -math.inf: "-inf", "": "", "null": "null",
    "a,b": "a,b", ",,": ",,", ",null": ",null", "[": "[", "]": "]", '"': '"', "\\": r"\\", '\\"': r'\\"',
    "\\N": r"\\N", "\t\n": r"\t\n", "\1\2": r"\x01\x02", "\\u0000": r"\\u0000", cells.to_cell([1]): "[1]",
}  # fmt: skip


@pytest.mark.parametrize("shape", ["one row", "one column", "among numbers"])
def test_any_two_cells_are_copied_as_each_is_alone(shape):
    for a, b in product(COPIED, repeat=2):
        rows = {"one row": [(a, b)], "one column": [(a,), (b,)], "among numbers": [(1, a, 1), (b, 1, 0.5)]}[shape]
        expected = "".join("\t".join(COPIED[cell] for cell in row) + "\n" for row in rows)
        assert cells.copy_text(rows, [""] * len(rows[0]), ZONE).decode() == expected, rows


def test_a_float_has_the_same_text_beside_nan_as_alone():
    alone, with_nan = (cells.copy_text([(1e-7,), (other,)], [""], ZONE).split()[0] for other in (0.5, math.nan))
    assert alone == with_nan  # or a column of text would have two spellings of one key


def test_a_row_that_copy_cannot_carry_is_refused():
    with pytest.raises(ValueError, match=wording("PostgreSQL cannot store NUL")):
        cells.copy_text([("a\0",)], [""], ZONE)
    with pytest.raises(ValueError, match=wording("a row has no text for COPY")):
        cells.copy_text([([1],)], [""], ZONE)


def test_lines_of_copy_become_the_values_of_an_insert():
    assert cells.values_text([b"1\tit's", b"\\N\t\\\\N"]) == rb"(E'1',E'it''s'),(NULL,E'\\N')"


def test_a_text_that_an_earlier_release_saved_as_json_is_quoted_only_for_a_json_column():
    row = [cells.from_json(value) for value in ("a", "a", [1], None)]
    assert cells.copy_text([row], [*map(cells.kind_of, ["text", "jsonb", "array int4", "jsonb"])], ZONE) == (
        b'a\t"a"\t{"1"}\t\\N\n'
    )


def test_a_refused_row_shows_its_lists_as_lists_and_its_times_as_text():
    assert [cells.shown(cells.to_cell(value)) for value in (5, "abc", [1, None], EAST)] == [
        5, "abc", [1, None], "2013-01-01T01:30:00+05:00"
    ]  # fmt: skip


def loss(type_name, *values, is_key=False):
    return loss_in(map(cells.to_cell, values), type_name, ZONE, is_key=is_key)


def test_a_date_column_loses_any_time_but_midnight_in_the_zone_of_the_session():
    midnight = datetime(2013, 1, 1, 5, tzinfo=UTC)
    harmless = [midnight, datetime(2013, 1, 1), date(2013, 1, 1), None, 5, [1], timedelta(1), "2013-13-01T01:00:00"]
    assert loss("date", *harmless, "2013-01-01+05:00") is None  # Python would read this date's zone as a time
    for value in (NAIVE, midnight.replace(hour=0)):
        assert loss("date", midnight, value) == wording("a date column drops the time of day")
        assert loss("timestamptz", value) is None


def test_only_a_key_without_a_zone_loses_the_second_pass_of_the_repeated_hour():
    first, second = (datetime(2024, 11, 3, hour, 30, tzinfo=UTC) for hour in (5, 6))
    assert loss("timestamp", first, second, is_key=True) == wording("a timestamp key joins two instants")
    assert loss("timestamp", first, is_key=True) is None
    assert loss("timestamp", first, second) is None
    assert loss("timestamptz", first, second, is_key=True) is None
