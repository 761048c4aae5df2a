"""A value of Parquet, Arrow or JSON is right or refused, and the files of a source are judged together."""

import json
from dataclasses import dataclass
from datetime import date, datetime, time
from decimal import Decimal
from threading import Event

import msgspec
import pandas as pd
import pyarrow as pa
import pyarrow.feather
import pyarrow.parquet as pq
import pydantic
import pytest

from streamweave_lab.connectors import AccessLog, Arrow, JSONArray, JSONLines, Lines, Logfmt, Parquet, Syslog
from streamweave_lab.connectors.files import places
from streamweave_lab.connectors.files.places import Content
from streamweave_lab.connectors.files.read import json_array
from streamweave_lab.connectors.files.read.columnar import files as columnar_files
from streamweave_lab.connectors.formats.findings import Findings

columnar = pytest.mark.parametrize("kind", [Parquet, Arrow])
each_json = pytest.mark.parametrize("kind", [JSONLines, JSONArray])
each_kind = pytest.mark.parametrize("kind", [Parquet, Arrow, JSONLines, JSONArray])


def write(kind, path, rows, **options):
    """Write a table or a list of dicts. For JSON, a text in the list is written as it is."""
    path.parent.mkdir(exist_ok=True)
    if kind in (Parquet, Arrow):
        table = pa.Table.from_pylist(rows) if isinstance(rows, list) else rows
        (pq.write_table if kind is Parquet else pyarrow.feather.write_feather)(table, path, **options)
    else:
        texts = [each if isinstance(each, str) else json.dumps(each) for each in rows]
        path.write_text(f"[{','.join(texts)}]" if kind is JSONArray else "\n".join(texts) + "\n")
    return path


@pytest.fixture
def read(polled, tmp_path):
    """Returns the items, the reasons of the refusals, and the texts of the events."""

    def read(kind, *files, **options):
        for number, rows in enumerate(files):
            write(kind, tmp_path / str(number), rows)
        drive = polled(kind("rows", tmp_path, **options))
        return drive.to_end(), [str(each.error) for each in drive.failures], [each[1] for each in drive.events]

    return read


# --- Values ---


@pytest.mark.parametrize("columns", [None, ["nested", "at"]])
def test_int96_times_of_any_year_are_exact_also_nested(read, tmp_path, columns):
    times = [datetime.max, None, datetime.min, datetime(2026, 5, 1), datetime(1969, 12, 31, 1, 2, 3, 4)] * 9
    rows = [{"n": 1, "at": at, "nested": {"list": [at, None], "map": [("a", at)]}} for at in times]
    stamp = pa.timestamp("us")
    nested = pa.struct({"list": pa.list_(stamp), "map": pa.map_(pa.string(), stamp)})
    table = pa.Table.from_pylist(rows, pa.schema({"n": pa.int8(), "at": stamp, "nested": nested}))
    write(Parquet, tmp_path / "a", table, use_deprecated_int96_timestamps=True, row_group_size=40)
    assert read(Parquet, columns=columns) == ([{name: row[name] for name in columns or row} for row in rows], [], [])


def test_int96_times_keep_their_nanoseconds_or_are_refused(read, tmp_path):
    options = {"use_deprecated_int96_timestamps": True, "compression": "none", "use_dictionary": False}
    table = pa.table({"at": pa.array([1001, 86_400 * 10**9, 86_400 * 10**9 * 2 + 1], pa.timestamp("ns"))})
    data = (path := write(Parquet, tmp_path / "a", table, **options)).read_bytes()
    for day in (2_440_589, 2_440_590):  # Julian days, which become 9999-12-31
        data = data.replace(day.to_bytes(4, "little"), (5_373_484).to_bytes(4, "little"))
    path.write_bytes(data)
    items, [refusal], _ = read(Parquet)
    assert items == [{"at": pd.Timestamp(1001)}, {"at": datetime(9999, 12, 31)}]
    assert "1677 to 2262" in refusal


@columnar
@pytest.mark.parametrize("zone", [None, "UTC", "Europe/Paris", "-03:30"])
@pytest.mark.parametrize(("unit", "ticks"), [("ms", 10**3), ("us", 10**6), ("ns", 10**9)])
def test_times_are_those_that_pyarrow_gives(read, kind, zone, unit, ticks):
    repeated_hour = [1_729_989_000 * ticks, 1_729_992_600 * ticks]
    table = pa.table({"at": pa.array([None, -1000, *repeated_hour] * 9, pa.timestamp(unit, zone))})
    expected = [each and each.isoformat() for each in table["at"].to_pylist()]
    assert [row["at"] and row["at"].isoformat() for row in read(kind, table)[0]] == expected


@pytest.mark.parametrize("odd", [1001, 86_400 * 10**9])
def test_a_time_of_day_that_python_cannot_hold_is_refused(read, odd):
    items, [refusal], _ = read(Parquet, pa.table({"at": pa.array([[1000], [odd]], pa.list_(pa.time64("ns")))}))
    assert items == [{"at": [time(0, 0, 0, 1)]}]
    assert "row 2: the value of 'at'" in refusal


@columnar
def test_the_index_of_a_table_that_was_filtered_later_is_not_invented(read, kind):
    table = pa.Table.from_pandas(pd.DataFrame({"n": [5, 6, 7]}).rename_axis("id"))
    assert read(kind, table)[0][1] == {"n": 6, "id": 1}
    assert read(kind, table.slice(1))[0] == [{"n": 6}, {"n": 7}]


@dataclass
class Counts:
    id: int
    counts: dict[str, int]


def test_a_whole_decimal_is_an_int_and_a_map_with_a_key_twice_is_no_dict(read):
    maps = pa.array([[("a", 1)], [("a", 1), ("a", 2)], []], pa.map_(pa.string(), pa.int8()))
    items, refusals, _ = read(Parquet, pa.table({"id": [Decimal(1), 2, Decimal("2.5")], "counts": maps}), types=Counts)
    assert (repr(items), len(refusals)) == (repr([Counts(1, {"a": 1})]), 2)
    assert "a key twice" in refusals[0]


@each_json
def test_a_number_is_exact_or_refused(read, kind):
    texts = [str(-(10**30) - 1), "1e400", '{"a": [-1.5E+999]}', "9" * 400 + ".0", "1" * 5000, '"1e400 "', "1e-5"]
    items, refusals, _ = read(kind, [*texts, "Infinity"])
    assert items == [-(10**30) - 1, "1e400 ", 1e-5, float("inf")]
    assert ["limit" in each for each in refusals] == [True] * 4


@dataclass
class Price:
    price: Decimal
    rate: float


class PriceModel(pydantic.BaseModel):
    price: Decimal
    rate: float


@each_json
@pytest.mark.parametrize("types", [Price, PriceModel])
def test_a_decimal_keeps_all_digits_of_a_number(read, kind, types):
    digits = "1234567890.12345678901234567891"
    items, _, _ = read(kind, [f'{{"price": {digits}, "rate": {rate}}}' for rate in ("0.5", "Infinity")], types=types)
    assert [(each.price, each.rate) for each in items] == [(Decimal(digits), 0.5), (Decimal(digits), float("inf"))]


@each_json
@pytest.mark.parametrize("types", [Price, PriceModel])
def test_a_number_that_is_too_large_for_its_field_is_refused(read, kind, types):
    items, refusals, _ = read(kind, ['{"price": 1, "rate": 1e400}'] * 2, types=types)
    assert (items, ["too large" in each for each in refusals]) == ([], [True] * 2)


@each_json
def test_a_repeated_key_is_reported_once(read, kind):
    items, _, [event] = read(kind, ['{"a": {"b": 1, "b": 2}}'], ['{"c": 1, "c": 2}'])
    assert items == [{"a": {"b": 2}}, {"c": 2}]
    assert "'b' more than once" in event


def test_a_second_array_under_the_same_key_is_not_passed_over(read, tmp_path):
    (tmp_path / "a").write_text('{"rows": [1], "other": {"rows": 1}, "rows": [2]}')
    with pytest.raises(ValueError, match="'rows' twice"):
        read(JSONArray, key="rows")


# --- Large input ---


@each_json
def test_deep_nesting_costs_one_value_and_names_the_limit(read, kind):
    depth = 150_000  # Python 3.14 reads as deep as the stack allows, which is some 50,000 levels
    items, [refusal], _ = read(kind, ["1", "[" * depth + "]" * depth, "2"])
    assert items == [1, 2]
    assert "levels" in refusal


def test_each_part_of_a_long_text_is_searched_once(read, monkeypatch):
    class Counting:
        pattern, characters = json_array._TOKEN, 0

        def search(self, text, at):
            found = self.pattern.search(text, at)
            self.characters += (found.end() if found else len(text)) - at
            return found

    monkeypatch.setattr(json_array, "_TOKEN", tokens := Counting())
    monkeypatch.setattr(places, "CHUNK_BYTES", 999)
    rows = [{"data": 'x"\\' * 40_000}, 1]
    assert read(JSONArray, rows)[0] == rows
    assert tokens.characters < 250_000


@columnar
def test_many_columns_of_one_name_are_numbered(read, kind):
    table = pa.table([pa.array([n]) for n in range(3000)], names=[*["a"] * 2999, "a_2"])
    assert read(kind, table, columns=["a_2", "a_3", "a_3000"])[0] == [{"a_2": 2999, "a_3": 1, "a_3000": 2998}]


@columnar
@pytest.mark.parametrize("start", [0, 2500, 4999])
def test_the_first_rows_of_any_start_come_in_a_small_batch(tmp_path, kind, start):
    options = {"row_group_size" if kind is Parquet else "chunksize": 2000}
    source = kind("rows", path := write(kind, tmp_path / "a", [{"n": n} for n in range(5000)], **options))
    source._findings = Findings()
    first, *rest = source._records(Content(path), "", start, Event())
    assert (first.first, len(first.items) <= 16) == (start, True)
    assert [row["n"] for each in (first, *rest) for row in each.items] == list(range(start, 5000))


def test_parquet_files_beyond_the_budget_hold_no_decoder_and_give_the_same_rows(tmp_path, monkeypatch):
    monkeypatch.setattr(columnar_files, "_DECODER_BUDGET", 1)
    monkeypatch.setattr(columnar_files, "_COLUMN_BYTES", 1)
    path = write(Parquet, tmp_path / "a", pa.table(dict.fromkeys("nm", range(200_000))), row_group_size=150_000)
    with columnar_files.open_parquet(Content(path), Event()) as file:
        readers, held = [file.batches(None, 0), file.batches(None, 5000)], []
        for reader in readers:
            before = pa.total_allocated_bytes()
            batch = next(reader)
            held.append(pa.total_allocated_bytes() - before)
        numbers = [n for each in (batch, *readers[1]) for n in each.rows["n"].to_pylist()]
        readers[0].close()
    assert numbers == list(range(batch.first, 200_000))
    assert held[1] < held[0] / 10


# --- Files with other columns ---

OLD, NEW = [{"id": 1}], [{"id": 2, "tag": "a"}]


@dataclass
class Tagged:
    id: int
    tag: str | None


@columnar
@pytest.mark.parametrize("files", [(OLD, OLD, NEW), (NEW, OLD)])
def test_a_column_that_only_other_files_have_is_none(read, kind, files):
    rows = [{"tag": None, **row} for [row] in files]
    items, _, [event] = read(kind, *files, columns=["id", "tag"])
    assert (items, "'tag'" in event) == (rows, True)
    assert read(kind, columns=["tag"])[0] == [{"tag": row["tag"]} for row in rows]
    assert read(kind, types=Tagged)[0] == read(kind, types=Tagged, columns=["id", "tag"])[0]
    assert read(kind, types=Tagged)[0] == [Tagged(**row) for row in rows]
    assert read(kind)[0] == [row for [row] in files]


@columnar
def test_a_column_that_no_file_has_is_refused(read, kind):
    with pytest.raises(ValueError, match="no column 'tagg', nor has any other file"):
        read(kind, OLD, NEW, columns=["id", "tagg"])
    items, refusals, _ = read(kind, OLD, OLD, types=Tagged)
    assert (items, ["`tag`" in each for each in refusals]) == ([], [True] * 2)


@dataclass
class Sale:
    id: int
    amount: float = 0.0


@each_kind
@pytest.mark.parametrize("names", [("amount", "total"), ("total", "amount"), ("Amount",)])
def test_a_renamed_column_does_not_become_the_default_silently(read, kind, names):
    _, _, events = read(kind, *([{"id": 1, "shop": "a", name: 2.5}] for name in names), types=Sale)
    [other] = set(names) - {"amount"}
    assert any("no column 'amount'" in each and repr(other) in each for each in events)


@each_kind
def test_a_default_for_a_column_that_no_file_has_is_no_event(read, kind):
    assert read(kind, [{"id": 1, "shop": "a"}], [{"id": 2, "shop": "a"}], types=Sale) == ([Sale(1), Sale(2)], [], [])


# --- Added columns ---

ADDED = {"month": "07", "day": "20240705", "id": "9", "shop": None, "file": "a"}


def adding(kind):
    class Adding(kind):
        def _new_reader(self, files, splits):
            object.__setattr__(files, "columns_of", lambda _: ADDED)
            return super()._new_reader(files, splits)

    return Adding


class Dated(msgspec.Struct, forbid_unknown_fields=True):
    id: int
    month: int
    day: date
    shop: str | None


class DatedModel(pydantic.BaseModel, strict=True, extra="forbid"):
    id: int
    month: int
    day: date
    shop: str | None


@each_kind
def test_added_columns_come_before_the_conversion_and_replace_nothing(read, tmp_path, kind):
    write(kind, tmp_path / "a", OLD * 2)
    assert read(adding(kind))[0] == [ADDED | OLD[0]] * 2
    for types in (Dated, DatedModel):
        assert read(adding(kind), types=types)[0] == [types(id=1, month=7, day=date(2024, 7, 5), shop=None)] * 2


@columnar
def test_the_name_of_the_file_comes_also_if_columns_leaves_it_out(polled, tmp_path, kind):
    source = adding(kind)("rows", write(kind, tmp_path / "a", NEW), columns=["tag", "month"])
    source.file_column = "file"
    assert polled(source).to_end() == [{"tag": "a", "month": "07", "file": "a"}]


@each_json
def test_a_value_that_is_no_object_cannot_get_columns(read, tmp_path, kind):
    write(kind, tmp_path / "a", ["1", "{}", "[2]"])
    items, refusals, _ = read(adding(kind))
    assert (items, ["not a JSON object" in each for each in refusals]) == ([ADDED], [True] * 2)


@pytest.mark.parametrize(
    ("kind", "line"),
    [
        (Lines, "text"),
        (Logfmt, "id=1"),
        (Syslog, "2024-03-05T13:00:00Z web a: b"),
        (AccessLog, '::1 - - [05/Mar/2024:05:00:00 -0700] "GET / HTTP/1.1" 200 5'),
    ],
)
def test_the_lines_of_logs_get_added_columns(read, tmp_path, kind, line):
    (tmp_path / "a").write_text(line)
    [plain], [added] = read(kind)[0], read(adding(kind))[0]
    assert added == ADDED | ({"line": plain} if kind is Lines else plain)
