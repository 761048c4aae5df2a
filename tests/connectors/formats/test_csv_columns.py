"""A CSV file gives the same items as columns and as rows."""

import random
import re
from dataclasses import InitVar, dataclass, field
from datetime import date, datetime, timedelta
from decimal import Decimal
from typing import Annotated, Any, NotRequired, TypedDict

import msgspec
import pandas as pd
import pydantic
import pytest

import streamweave_lab as sw
from streamweave_lab.columns.batch import Columns
from streamweave_lab.connector_base.splits.split import UndecodedInput
from streamweave_lab.connectors import CSV
from streamweave_lab.connectors.files.byte_input import LocalInput
from streamweave_lab.connectors.files.read import text_file
from streamweave_lab.connectors.formats.csv import blocks
from streamweave_lab.errors import GraphError
from streamweave_lab.graph.on_columns import NeedsRows, WantedColumns
from tests.connectors.following import Following, append
from tests.examples import few_or_many

NAMES = ["at", "name", "temp", "n", "ok", "day"]


@dataclass
class Reading:
    at: datetime
    name: str | None
    temp: float | None
    n: int = 7
    ok: bool | None = None


class Packed(msgspec.Struct, rename={"degrees": "temp"}):
    at: datetime | None
    name: str
    degrees: float
    day: date | None


class Keyed(TypedDict):
    name: Any
    n: int | None
    temp: NotRequired[float]


class Reader:
    """Reads a file as a source's reader does."""

    def __init__(self, path, wanted=None, state=None, added=None, **options):
        self.source = source = CSV("rows", path, **options)
        if wanted is not None:
            source._columns_wanted = WantedColumns(frozenset(wanted), False)
            assert source._why_rows(source._columns_wanted) is None
        parser = source._new_parser()
        parser.added = added or {}
        self.text, self.path, self.reasons = text_file.TextFile("rows.csv", parser, source.encoding), path, []
        self.text.on_row_fallback = self.reasons.append
        if state is not None:
            self.text.restore(state)

    def chunks(self):
        """Yield the state before each list or Columns, and that."""
        text, file = self.text, LocalInput(self.path)
        try:
            list(text.continue_in(file))
            while True:
                if text.ready:
                    yield text.snapshot(), text.take()
                if text.has_lines_left:
                    text.parse_whole_lines()
                elif piece := file.read(text.next_size):
                    text.feed(piece, file)
                else:
                    break
            text.flush(ended=True)
            yield text.snapshot(), text.take()
        finally:
            file.close()

    def batches(self):
        return [items for _, items in self.chunks() if items]


def shown(batches):
    """Return texts that tell 1 from 1.0, and one zone from another."""
    return [
        repr((each.raw, each.error) if type(each) is UndecodedInput else each) for items in batches for each in items
    ]


def check_columns(columns, names):
    """Check that each column that a block gives has the values of its rows."""
    rows = columns.tolist()
    for name in names:
        try:
            found = columns.block._column(name).to_pylist()
        except NeedsRows:
            continue
        expected = [row[name] if isinstance(row, dict) else getattr(row, name) for row in rows]
        for ours, theirs in zip(found[-len(rows) :], expected, strict=True):
            assert ours == theirs if isinstance(theirs, datetime) else repr(ours) == repr(theirs), name


@pytest.fixture
def small_blocks(monkeypatch):
    monkeypatch.setattr(text_file, "CHUNK_BYTES", 100)
    monkeypatch.setattr(text_file, "_GRACE", 0)
    monkeypatch.setattr(text_file, "_SAMPLE", 600)
    monkeypatch.setattr(text_file, "_LONGEST_PAUSE", 0)
    monkeypatch.setattr("streamweave_lab.connectors.formats.csv.parser.CSVParser.sample_size", 600)
    monkeypatch.setattr(blocks, "FEWEST_ROWS", 1)


ODD = {
    "at": "2024-02-29T00:00:00|2023-02-29T00:00:00|1900-02-29 00:00|2000-02-29 00:00|2024-04-31 10:00|2024-03-01|"
    "2024-03-01T24:00:00|2024-03-01T23:59:60|2024-03-01T12|0000-01-01T00:00:00|0001-01-01T00:00:00|20240301|"
    "2024-03-01T12:00:00Z|2024-03-01T12:00+0530|2024-03-01T12:00-03|2024-03-01T12:00:00+24:00|2024-03-01Z|"
    "2024-03-01T12:00:00.1234567|2024-03-01T12:00:00.5|2024-03-01t12:00:00|01.03.2024 12:00|2024-03-01T10:00-11:00",
    "name": 'Zoë|日本|\ufeffa|"a,b"|"a;b"|"say ""hi"""|5" disk|"open|"a"b|"a" | "a"|"two\nlines"|a\rb|a\0b|a\\"b|007|'
    "\udce9t\udce9|\udcff|a\u2028b|'a'|\"\r\"",
    "temp": "0|-0|-0.0|1|007|01.10|+1.5|.5|5.|1e5|0e5|1e-05|1.5E10|1e999|1e+99|nan|NaN|NAN|inf|-inf|Infinity|1.234|1,5|"
    '"1,234"|"1,5"|1 234|0x10|1_0|−1|１|9007199254740993|0.1000000000000000055511151|-999|-999.0|true|' + "9" * 400,
    "n": "-0|00|007|+5|1.0|1.5|1,5|1.234|1e3|0x1F|9223372036854775807|9223372036854775808|-9223372036854775808|"
    "123456789012345678901234|-999|nan|true",
    "ok": "TRUE|tRuE|yes|N|t|1|0|2|on",
    "day": "2024-02-30|2024-2-3|2024-03-01T00:00:00|2024-03-01T01:00:00|9999-12-31|03/04/2024|2024-W01-1",
}
ANYWHERE = ["", '""', " ", "NA", '"NA"', "null", "None", "\\N", "n/a", "-", " 1", "1 ", "x"]


def odd_file(chance):
    """Return the bytes of a file in which a few things are unusual, and options for it."""
    between, end = chance.choice(",,;\t|"), chance.choice(["\n", "\n", "\r\n", "\r"])
    mark = chance.choice(".,") if between != "," else "."
    form = chance.choice(["%Y-%m-%d %H:%M:%S", "%Y-%m-%dT%H:%M:%S.%f", "%Y-%m-%dT%H:%M:%SZ", "%Y-%m-%d %H:%M+02:00"])
    quoted, digits = chance.choice([(), (), ("name",), NAMES]), chance.choice([0, 2, 3, 12])
    lines = [*chance.choice([[], [], ["Readings", ""]]), between.join(NAMES)]
    for number in range(80):
        at = datetime(2024, 2, 27) + timedelta(seconds=number * 9000.25)
        temp = f"{chance.uniform(1, 99):.{digits}f}".replace(".", mark)
        cells = [f"{at:{form}}", chance.choice("abc"), temp, str(number), str(number % 3 == 0), str(at.date())]
        cells = [f'"{cell}"' if name in quoted else cell for name, cell in zip(NAMES, cells, strict=True)]
        if number > 15 and chance.random() < 0.15:
            index = chance.randrange(len(NAMES))
            cells[index] = chance.choice(ODD[NAMES[index]].split("|") if chance.random() < 0.7 else ANYWHERE)
        if number > 15 and chance.random() < 0.02:
            cells = chance.choice([[], [""] * 6, ['""'] * 6, [" "], cells[:-1], [*cells, ""], [*cells, "x"], NAMES])
        lines.append(between.join(cells) + ("\r" if chance.random() < 0.01 else ""))
    options = {"types": chance.choice(["guess", "guess", "guess", None, Reading, Packed, Keyed])}
    extras = [{}, {}, {}, {"pad_rows": True}, {"quote": ""}, {"escape": "\\"}, {"encoding": "latin-1"}]
    if options["types"]:
        extras += [{"missing": ["-999", "-", " 1"]}, {"missing": []}, {"decimal": mark}]
    text = end.join(lines) + chance.choice([end, ""])
    return text.encode("utf-8", "surrogateescape"), options | chance.choice(extras)


def fields_for(types):
    return list(types.__annotations__) if isinstance(types, type) else NAMES


@pytest.mark.parametrize("seeds", [range(30), pytest.param(range(30, 300), marks=pytest.mark.long)])
def test_odd_files_give_the_same_items_as_columns_and_as_rows(tmp_path, small_blocks, seeds):
    path, as_columns, in_all = tmp_path / "rows.csv", 0, 0
    for seed in seeds:
        chance = random.Random(seed)
        data, options = odd_file(chance)
        path.write_bytes(data)
        try:
            expected = shown(Reader(path, **options).batches())
        except GraphError:
            continue
        names = fields_for(options["types"])
        batches = Reader(path, chance.sample(names, chance.randrange(4)), **options).batches()
        assert shown(batches) == expected, seed
        for columns in (each for each in batches if isinstance(each, Columns)):
            check_columns(columns, names)
            some = chance.choices(range(len(columns)), k=3)
            assert shown([columns.block.rows(some)]) == shown([[columns[index] for index in some]]), seed
            as_columns += len(columns)
        in_all += len(expected)
    assert in_all / 4 < as_columns < in_all


@pytest.mark.parametrize("is_first_on_columns", [True, False])
def test_a_checkpoint_of_one_way_resumes_in_the_other_with_each_row_once(tmp_path, small_blocks, is_first_on_columns):
    path = tmp_path / "rows.csv"
    for seed in range(4):
        chance = random.Random(seed)
        path.write_bytes(odd_file(chance)[0])
        first, second = (["temp"], None) if is_first_on_columns else (None, ["temp"])
        chunks = list(Reader(path, first, types="guess", header=True).chunks())
        expected = shown(items for _, items in chunks)
        for index in chance.sample(range(len(chunks)), 3):
            state, items = chunks[index]
            taken = chance.randint(0, len(items))
            resumed = Reader(path, second, state | {"taken": state["taken"] + taken}, types="guess", header=True)
            sent = sum(len(items) for _, items in chunks[:index]) + taken
            assert shown(resumed.batches()) == expected[sent:], seed


def frame(rows=3000):
    return pd.DataFrame(
        {
            "at": pd.date_range("2024-02-29 23:30", periods=rows, freq="1s"),
            "name": [["a", 'the "b"', "c, d; e", "Zoë", None][n % 5] for n in range(rows)],
            "temp": [None if n % 7 == 0 else (n - 50) / 3e5 for n in range(rows)],
            "n": range(rows),
            "ok": [n % 2 == 0 for n in range(rows)],
            "day": date(2024, 3, 1),
        }
    )


@pytest.mark.one_case_in(3)
@pytest.mark.parametrize(
    "written",
    [
        {},
        {"index": True},
        {"lineterminator": "\r\n", "encoding": "utf-8-sig"},
        {"sep": ";", "decimal": ",", "encoding": "cp1252"},
        {"sep": "\t", "encoding": "utf-16"},
        {"sep": ";", "date_format": "%Y-%m-%dT%H:%M:%S"},
        {"date_format": "%Y-%m-%dT%H:%M:%S.%fZ", "na_rep": "NA"},
        {"date_format": "%Y-%m-%d %H:%M:%S-05:00", "quoting": 1},
    ],
    ids=str,
)
def test_ordinary_files_stay_on_columns(tmp_path, written):
    frame().to_csv(path := tmp_path / "rows.csv", **{"index": False} | written)
    reader = Reader(path, NAMES, types="guess")
    batches = reader.batches()
    assert reader.reasons == []
    assert sum(len(each) for each in batches if isinstance(each, Columns)) > 3000 - blocks.FEWEST_ROWS
    assert shown(batches) == shown(Reader(path, types="guess").batches())
    check_columns(batches[0], NAMES)


def test_columns_of_folders_and_file_names_are_columns_too(tmp_path):
    frame(300).to_csv(path := tmp_path / "rows.csv", index=False)
    [columns] = Reader(path, ["month"], added={"month": "7", "file": "a.csv", "part": None}, types="guess").batches()
    check_columns(columns, ["month", "file", "part"])
    assert columns[0]["month"] == 7


@pytest.mark.parametrize(
    ("line", "reason"),
    [
        ("secret,1", "line 1,502 has an unusual cell in the column 'a'"),
        ("1,secret", "line 1,502 has an unusual cell in the column 'b'"),
        ("1,2,secret", "line 1,502 does not have 2 fields"),
        (",", "line 1,502 is empty"),
        ("1.5,2", "the column 'a' has values that no single Arrow type holds exactly"),
    ],
)
def test_the_reason_for_rows_names_the_place_and_no_value(tmp_path, line, reason):
    (path := tmp_path / "rows.csv").write_text("a,b\n" + "1,2\n" * 1500 + line + "\n")
    reader = Reader(path, ["a"], types="guess")
    assert [type(each) for each in reader.batches()] == [list]
    assert reader.reasons == [reason]


def test_a_file_that_keeps_failing_is_tried_less_often_and_comes_back_to_columns(tmp_path, monkeypatch):
    monkeypatch.setattr(text_file, "CHUNK_BYTES", 1024)
    monkeypatch.setattr(text_file, "CHUNKS_AS_COLUMNS", 4)  # so that a block has enough lines for columns
    monkeypatch.setattr(text_file, "_GRACE", 0)
    (path := tmp_path / "rows.csv").write_text("a,b\n" + "1234567, 1234567\n" * 20_000 + "1234567,1234567\n" * 20_000)
    reader = Reader(path, ["a"], types="guess", skip_spaces=False)
    batches = reader.batches()
    assert len(reader.reasons) < 8
    assert max(len(each) for each in batches if isinstance(each, list)) < 1024 / 16 + 2
    assert sum(len(each) for each in batches if isinstance(each, Columns)) > 10_000


@dataclass
class Checked:
    n: int

    def __post_init__(self):
        self.n += 1


@dataclass
class OwnInit:
    n: int

    def __init__(self, n):
        self.n = -n


@dataclass
class Needy:
    n: int
    unit: InitVar[int]


@dataclass
class Described:
    n: int = field(default=property(lambda self: 1, lambda self, value: None))


class Model(pydantic.BaseModel):
    n: int


class Positive(msgspec.Struct):
    n: Annotated[int, msgspec.Meta(gt=0)]


class Money(TypedDict):
    n: Decimal


@pytest.mark.parametrize("types", [Checked, OwnInit, Needy, Described, Model, Positive, Money])
def test_a_class_that_may_check_or_change_values_gives_rows(tmp_path, types):
    (path := tmp_path / "rows.csv").write_text("n\n1\n")
    assert types.__name__ in CSV("rows", path, types=types)._why_rows(WantedColumns(frozenset("n"), False))


class OnRows(CSV):
    """The engine gives a subclass no columns."""


def write_folder(folder):
    """Write three files of the same period. One has a bad row, and one is compressed."""
    for name in ("a.csv", "b.csv", "c.csv.gz"):
        table = frame(2500).assign(name=name).astype({"n": object})
        table.loc[2400, "n"] = "many" if name == "b.csv" else 1
        table.to_csv(folder / name, index=False)


def results_of(source):
    stats = sw.Window("stats", {"max": sw.max("temp"), "n": sw.count()}, sw.Tumbling("5min"), key=["name", "file"])
    path = source >> sw.Filter("valid", sw.col("ok")) >> stats >> sw.Collect("out")
    run = sw.Graph("g", path, source.error >> sw.Collect("bad"), stats.late >> sw.Collect("late")).run_to_end()
    return run.status().node("rows"), (run["out"].items, [each.item for each in run["bad"].items], run["late"].items)


def test_a_folder_gives_the_same_windows_and_refusals_on_columns_and_the_status_names_the_line(tmp_path):
    write_folder(tmp_path)
    options = {"time": "at", "zone": "UTC", "file_column": "file"}
    status, found = results_of(CSV("rows", tmp_path, **options))
    assert status.on_columns
    assert found == results_of(OnRows("rows", tmp_path, **options))[1]
    assert [len(each) for each in found] == [27, 1, 0]
    status, _ = results_of(CSV("rows", tmp_path / "b.csv", **options))
    assert "line 2,402 has an unusual cell in the column 'n'" in status.columns_note


def test_a_followed_file_gives_columns_when_much_has_come_and_resumes_with_each_row_once(tmp_path):
    (path := tmp_path / "rows.csv").write_text("n,text\n" + "".join(f"{n},a\n" for n in range(500)))
    source = CSV("rows", path, types="guess", follow=True)
    source._columns_wanted = WantedColumns(frozenset("n"), False)
    following = Following(source)
    following.read()
    append(path, "".join(f"{n},b\n" for n in range(500, 40_000)) + '40000,"two\n')
    while not isinstance(polled := following.drive.node.poll(7), Columns):
        following.drive.sleep(0.1)
    following.items += polled
    following.suspend()
    following.resume()
    following.read()
    append(path, 'lines"\n')
    assert [row["n"] for row in following.read(1)] == list(range(40_001))
    following.close()


def mutated(chance, text):
    for _ in range(chance.randrange(4)):
        at = chance.randrange(len(text) + 1)
        text = text[:at] + chance.choice(["", *"0011223456789-+.,:eEZT "]) + text[at + chance.randrange(2) :]
    return text


@few_or_many("tries", 1500, 100_000)
@pytest.mark.parametrize(
    "usual", ["12", "-10.25", "1.5e-07", "0,25", "2000-02-29", "1999-12-31 23:59:59.25", "2024-02-29T00:10:00-03:30"]
)
def test_every_cell_that_fits_a_pattern_has_the_value_that_the_row_parser_gives(tmp_path, usual, tries):
    (path := tmp_path / "rows.csv").write_text(head := "a;b\n" + f"{usual};x\n" * 300)
    reader, chance = Reader(path, ["a"], types="guess"), random.Random(usual)
    reader.batches()
    fits = re.compile(reader.text.parser._blocks._cells[False, False][0], re.ASCII).fullmatch
    column = reader.text.parser._types.columns[0]
    cells = sorted(filter(fits, {mutated(chance, usual) for _ in range(tries)} - {""}))
    values = list(map(column.read, cells))  # none is refused
    assert list(map(repr, column.read_all(cells))) == list(map(repr, values))

    def form(value):
        return type(value), getattr(value, "tzinfo", None) is None

    # Arrow takes no mixture, and no nanoseconds.
    alike = [cell for cell, value in zip(cells, values, strict=True) if form(value) == form(column.read(usual))]
    path.write_text(head + "".join(f"{cell};x\n" for cell in alike if not re.search(r":.*\.\d{7}", cell)))
    reader = Reader(path, ["a"], types="guess", decimal=column.spelling.decimal)
    for columns in (each for each in reader.batches() if isinstance(each, Columns)):
        check_columns(columns, ["a"])
    assert len(alike) > 20
    assert reader.reasons == []
