"""Small columns with one edge each give the bytes of their rows, come back from a spool, or ask for rows."""

import struct
from array import array
from datetime import UTC, date, datetime
from decimal import Decimal
from itertools import accumulate, product

import pyarrow as pa
import pytest
from msgspec import msgpack

from streamweave_lab.columns.batch import Columns
from streamweave_lab.columns.copied import ArrowBlock
from streamweave_lab.connectors import CSVFile, JSONLinesFile, ParquetFile
from streamweave_lab.connectors.files.write.formulas import escaped
from streamweave_lab.connectors.files.write.on_columns import packed
from streamweave_lab.connectors.files.write.on_columns.keys import spans_by_key
from streamweave_lab.connectors.files.write.partitioned.open_parts import rows_by_key
from streamweave_lab.graph.on_columns import AllNeedRows, NeedsRows
from streamweave_lab.testing import Drive

NAN, INF = float("nan"), float("inf")
NOON, LATER = datetime(2024, 7, 1, 12, 0, 1, tzinfo=UTC), datetime(2050, 7, 1, 12, 0, 0, 1, tzinfo=UTC)
BORDERS = [-(2**31), -(2**15), -(2**7), -32, 0, 2**7, 2**8, 2**16, 2**32]
"""At each of these, MessagePack changes the form of an integer."""
VALUES = {
    "integers": [-(2**63), *(border + step for border in BORDERS for step in (-1, 0)), 2**63 - 1],
    "floats": [0.0, -0.0, 1.0, 1.5, 1e-4, 9.9e-5, 1e-7, 1e10 - 1, 1e10, 1e10 + 0.5, 1e16, INF, -INF, -NAN],
    "truths": [True, False],
    "short texts": ["", "a", "b", "cd", "ef", "é", "x" * 31, "x" * 32, "y" * 64],
    "long texts": ["", "x" * 65, "x" * 255, "x" * 256, "x" * 65_535, "x" * 65_536],
    "odd texts": ["a,b", "a", 'a"b', "a\\", "a\n", "a\r", "a\x1f", "a b", "a;b"],
    "dates": [date(1969, 12, 31), date(1970, 1, 1), date(2024, 7, 1)],
    "local times": [NOON.replace(tzinfo=None), LATER.replace(tzinfo=None)],
    "times in UTC": [NOON, LATER],
    "times in a zone": pa.array([NOON, LATER], pa.timestamp("us", "Europe/London")),
    "nothing": [None],
}


@pytest.fixture
def path(tmp_path):
    return tmp_path / "rows"


def columns_of(**arrays):
    table = pa.table(arrays)
    return Columns(ArrowBlock(len(table), dict(zip(table.column_names, table.columns, strict=True)), {}))


def selections(name):
    """Yield all values, and each alone, twice, with its neighbour and with a gap. Each has shortcuts of its own."""
    values = pa.array(VALUES[name])
    with_gap = pa.concat_arrays([values, pa.nulls(1, values.type)])
    yield from (values, with_gap, with_gap[1:])
    for index in range(len(values)):
        yield from (values.take([index, index]), with_gap[index : index + 2])


def assert_same_as_rows(sink, columns):
    by_columns, by_rows = sink.destination(), sink.destination()
    assert list(by_columns.rows_of_columns(columns)) == list(map(by_rows.row, columns))


def reason_for_rows(sink, **arrays):
    with pytest.raises(NeedsRows) as caught:
        sink.destination().rows_of_columns(columns_of(**arrays))
    return caught.type, str(caught.value)


@pytest.mark.parametrize(
    ("kind", "name"),
    [(ParquetFile, "long texts"), *product([CSVFile, JSONLinesFile, ParquetFile], sorted({*VALUES} - {"long texts"}))],
)
def test_each_kind_of_column_gives_the_bytes_of_its_rows(path, kind, name):
    sink = kind("out", path)
    assert_same_as_rows(sink, columns_of(a=VALUES[name]))
    for values in selections(name):
        assert_same_as_rows(sink, columns_of(a=values, b=values))


def test_a_sink_writes_columns_whether_they_have_few_rows_or_many(path):
    drive = Drive(JSONLinesFile("out", path))
    drive.node._take_columns(columns_of(n=[Decimal(1)]), None)  # as rows, so the type does not matter
    drive.node._take_columns(columns_of(n=range(100)), None)
    with pytest.raises(AllNeedRows):
        drive.node._take_columns(columns_of(n=[Decimal(1)] * 100), None)
    drive.finish()
    assert path.read_text().split() == ['{"n":"1"}', *(f'{{"n":{n}}}' for n in range(100))]


# --- Lines ---


@pytest.mark.parametrize("settings", [{}, {"delimiter": ";"}, {"columns": ["b", "a"]}])
def test_a_csv_line_is_never_blank_and_quotes_its_own_delimiter(path, settings):
    assert_same_as_rows(CSVFile("out", path, **settings), columns_of(a=["", "a", None, "a,b", "a;b"]))


def test_a_delimiter_that_a_number_may_contain_needs_rows(path):
    assert reason_for_rows(CSVFile("out", path, delimiter="."), a=[1.5])[0] is AllNeedRows


@pytest.mark.parametrize("formula", ["=1", " =1", "\uff1d1"])
def test_a_formula_needs_rows_unless_formulas_are_wanted(path, formula):
    texts = pa.array(["=0", "ab", "-5", "", None, formula, ""])
    assert_same_as_rows(CSVFile("out", path), columns_of(a=texts[1:5]))
    assert_same_as_rows(CSVFile("out", path, escape_formulas=False), columns_of(a=texts))
    for some in (texts[1:], texts[5:6]):
        assert reason_for_rows(CSVFile("out", path), a=some)[0] is NeedsRows


def test_only_the_formulas_of_a_row_are_escaped():
    assert escaped(["", None, 5, " a", "-5", "=1"]) == ["", None, 5, " a", "-5", "'=1"]


@pytest.mark.parametrize("odd", [NAN, INF])
def test_strict_json_needs_rows_only_for_numbers_that_it_forbids(path, odd):
    sink = JSONLinesFile("out", path, allow_nan=False)
    assert_same_as_rows(sink, columns_of(a=[1.5, None], b=["x", "y"]))
    assert reason_for_rows(sink, a=[1.5, odd]) == (NeedsRows, "'a' has NaN or Infinity")


@pytest.mark.parametrize("kind", [CSVFile, JSONLinesFile, ParquetFile])
def test_a_column_of_another_type_needs_rows(path, kind):
    assert reason_for_rows(kind("out", path), a=[b"x"]) == (AllNeedRows, "'a' has the type binary")


# --- The spool of a Parquet or Arrow file ---


@pytest.mark.parametrize(
    ("kind", "values"),
    [
        (pa.int8(), [-128, 127]),
        (pa.uint32(), [0, 2**32 - 1]),
        (pa.int64(), [1.0, None]),
        (pa.float64(), [1, 2**53]),
        (pa.float32(), [0.5, 1.0]),
        (pa.large_string(), ["a", "bc"]),
        (pa.timestamp("ms", "Asia/Tokyo"), [NOON, None]),
        (pa.binary(), pa.nulls(2, pa.string())),
    ],
    ids=str,
)
def test_values_are_converted_to_the_given_type_as_rows_are(path, kind, values):
    assert_same_as_rows(ParquetFile("out", path, pa.schema({"a": kind, "absent": pa.int8()})), columns_of(a=values))


@pytest.mark.parametrize(
    ("field", "values", "needs"),
    [
        (pa.field("a", pa.int64(), nullable=False), [1, None], NeedsRows),
        (pa.field("a", pa.int8()), [1, 128], NeedsRows),
        (pa.field("a", pa.float32()), [0.5, 0.1], NeedsRows),
        (pa.field("a", pa.uint64()), [1], AllNeedRows),
        (pa.field("a", pa.string()), [1], AllNeedRows),
        (pa.field("a", pa.int64()), [True], AllNeedRows),
        (pa.field("a", pa.timestamp("us")), [NOON], AllNeedRows),
        (pa.field("a", pa.timestamp("us", "UTC")), VALUES["local times"], AllNeedRows),
    ],
    ids=str,
)
def test_values_that_may_not_fit_their_column_need_rows(path, field, values, needs):
    assert reason_for_rows(ParquetFile("out", path, pa.schema([field])), a=values)[0] is needs


def test_a_column_that_forbids_gaps_takes_values_without_one(path):
    assert_same_as_rows(ParquetFile("out", path, pa.schema([pa.field("a", pa.int64(), False)])), columns_of(a=[1]))


@pytest.mark.parametrize(
    ("known", "values", "kind"),
    [
        (pa.null(), None, pa.null()),
        (pa.null(), pa.nulls(2, pa.string()), pa.null()),
        (pa.null(), pa.array([None, 1]), pa.int64()),
        (pa.null(), pa.array(VALUES["local times"]), pa.timestamp("us")),
        (pa.null(), VALUES["times in a zone"], pa.timestamp("us", "UTC")),
        (pa.int8(), pa.array([1]), pa.int8()),
    ],
)
def test_a_column_gets_its_type_from_its_first_value(known, values, kind):
    assert packed.learned(pa.field("a", known), values) == pa.field("a", kind)


def spool_of(rows):
    staged = [struct.pack(">I", len(cells)) + cells for cells in map(msgpack.encode, rows)]
    return b"".join(staged), array("q", accumulate(map(len, staged), initial=0))


def test_wide_rows_from_several_blocks_are_joined_in_order(monkeypatch):
    monkeypatch.setattr(packed, "BLOCK_ROWS", 2)
    rows = [[n, "x" * 70, *[n] * 15, "y" * n] for n in range(5)]
    table = pa.table([*map(list, zip(*rows, strict=True))], names=[*"abcdefghijklmnopqr"])
    staged = packed.packed_rows({name: table[name].chunk(0) for name in table.column_names}, table.schema, 5)
    data, bounds = spool_of(rows)
    assert (staged.joined, len(staged), b"".join(staged)) == (data, 5, data)
    assert pa.table(packed.unpacked(data, bounds[:-1], table.schema), schema=table.schema) == table


@pytest.mark.parametrize("name", VALUES)
def test_each_kind_of_column_comes_back_from_a_spool(name):
    for values in selections(name):
        cells = values.view(f"int{values.type.bit_width}") if pa.types.is_temporal(values.type) else values
        data, bounds = spool_of(zip(cells.to_pylist(), cells.to_pylist(), strict=True))
        for column in packed.unpacked(data, bounds[:-1], pa.schema({"a": values.type, "b": values.type})):
            column.validate(full=True)
            assert (column.type, repr(column.to_pylist())) == (values.type, repr(values.to_pylist()))


def test_cells_come_back_in_the_given_types():
    schema = pa.schema({"a": pa.int8(), "b": pa.float32(), "c": pa.large_string()})
    data, bounds = spool_of([[-100, 0.5, "x"]])
    assert packed.unpacked(data, bounds[:-1], schema) == [*map(pa.array, ([-100], [0.5], ["x"]), schema.types)]
    assert [packed.stored_type(kind) for kind in (pa.uint64(), pa.binary())] == [None, None]


FALSE_START = b"\0\0\0\x01\x91"
"""The length and the tag of a row, here inside a cell."""


@pytest.mark.parametrize(
    ("cells", "found"),
    [
        ([1], 1),
        ([1, "ab", 300, None], 4),
        ([b"\x91" * 9, FALSE_START, FALSE_START + b"x", 1], 4),
        ([1, FALSE_START * 2 + b"x", 2], 2),  # the second false start follows a false row
        ([1, "x" * (2**16 - 5), 2], 3),
        ([1, "x" * (2**16 - 4), 2], 1),
        (["x" * 2**16, 1], 0),
    ],
)
def test_the_bounds_of_rows_are_found_at_once_until_one_is_long_or_doubtful(cells, found):
    data, bounds = spool_of([cell] for cell in cells)
    assert packed.first_bounds(data) == bounds[: found + 1]


def test_the_last_row_of_a_block_may_end_far_behind_it():
    data, bounds = spool_of([[1], ["x" * (2**16 - 5)]])
    assert packed.first_bounds(data[: bounds[1] + 5]) == bounds


# --- Partitions ---


@pytest.mark.parametrize(
    "keys",
    [
        {"k": ["a"] * 3},
        {"k": ["b", "a", "b"]},
        {"k": [None] * 3},
        {"k": [2.0, None, NAN, 0.0, -0.0, 2.0]},
        {"k": ["b", "a", "a", "b", "b", "c"], "j": [1, 2, 1, 2, 1, None], "none": [None] * 6},
        {"k": ["a", "a", "b", "c"], "j": [1, 2, 1, 1]},
        {"k": [n % 257 for n in range(300)]},
    ],
)
def test_rows_get_the_keys_the_groups_and_the_time_spans_that_they_would_get_one_by_one(path, keys):
    count = len(keys["k"])
    columns, times = columns_of(n=range(count), **keys), [float(n * 7 % 11) for n in range(count)]
    destination = JSONLinesFile("out", path, partition_by=[*keys]).destination()
    rows, expected = list(map(destination.row, columns)), {}
    for index, (key, _) in enumerate(rows):
        expected.setdefault(key, []).append(index)
    keyed = destination.rows_of_columns(columns)
    by_key = rows_by_key(keyed)
    assert [(key, list(indexes), list(lines)) for key, (indexes, lines) in by_key.items()] == [
        (key, indexes, [rows[index][1] for index in indexes]) for key, indexes in expected.items()
    ]
    spans = {key: [times[index] for index in indexes] for key, indexes in expected.items()}
    assert spans_by_key(by_key, times) == [(key, min(own), max(own)) for key, own in spans.items()]
    assert (len(keyed), list(keyed), keyed[-1]) == (count, rows, rows[-1])


@pytest.mark.parametrize(("key", "needs"), [(Decimal(1), AllNeedRows), ("x" * 300, NeedsRows)], ids=["type", "length"])
def test_a_key_of_another_type_or_too_long_for_a_path_needs_rows(path, key, needs):
    assert reason_for_rows(ParquetFile("out", path, partition_by="k"), k=[key], n=[1])[0] is needs
