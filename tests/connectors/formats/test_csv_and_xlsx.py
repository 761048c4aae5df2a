"""CSV and XLSX give each cell its true value or refuse it, and judge the files of a folder together."""

import csv
import enum
import io
import json
import zipfile
from dataclasses import dataclass, field, make_dataclass
from datetime import UTC, date, datetime, time, timedelta
from decimal import Decimal
from itertools import permutations
from pathlib import Path
from typing import Literal, NamedTuple, NewType
from uuid import UUID

import msgspec
import openpyxl
import pydantic
import pytest

import streamweave_lab as sw
from streamweave_lab.connectors import CSV, XLSX, CSVFile
from streamweave_lab.connectors.formats.csv import records
from streamweave_lab.connectors.formats.findings import Findings
from streamweave_lab.connectors.formats.headers import unique_names
from streamweave_lab.connectors.formats.text_parser import BadText
from streamweave_lab.errors import GraphError


@dataclass
class Sale:
    shop: str
    amount: float


def one_field(kind):
    return make_dataclass("Row", [("v", kind)])


def workbook(rows):
    book = openpyxl.Workbook()
    for row in rows:
        book.active.append(row)
    book.save(file := io.BytesIO())
    return file.getvalue()


class Read(NamedTuple):
    items: list
    refused: list
    warnings: dict


@pytest.fixture
def read(tmp_path_factory, polled):
    """Read a folder with these files. A list of rows is a workbook."""

    def read(*files, kind=None, **options):
        folder = tmp_path_factory.mktemp("tables")
        for number, content in enumerate(files):
            data = workbook(content) if isinstance(content, list) else content
            (folder / f"file{number}").write_bytes(data.encode() if isinstance(data, str) else data)
        drive = polled((kind or (XLSX if isinstance(files[0], list) else CSV))("rows", folder, **options))
        try:
            items = drive.to_end()
        finally:
            drive.node.closed()
        warnings = {}
        for event, text, level in drive.events:
            if level == "warning":
                warnings[event] = warnings.get(event, "") + text
        return Read(items, [str(failure.error) for failure in drive.failures], warnings)

    return read


def parser_for(text, findings=None, added=None, **options):
    parser = CSV("rows", __file__, **options)._new_parser()
    parser.findings, parser.added = findings or Findings(), added or {}
    parser.begin(text, complete=True)
    return parser


def parsed(text, findings=None, added=None, **options):
    parser = parser_for(text, findings, added, **options)
    return [str(each.error) if isinstance(each, BadText) else each for each in parser.parse(text, 1) + parser.end()]


def together(*texts, **options):
    """Return the items of files that were all looked at first. Their order must not matter."""
    results = []
    for order in permutations(texts):
        findings = Findings()
        for text in order:
            parser_for(text, findings, **options)
        findings = Findings(json.loads(json.dumps(findings.known)))
        results.append([item for text in texts for item in parsed(text, findings, **options)])
    assert len(set(map(repr, results))) == 1
    return results[0]


# --- Files of one folder ---


def test_a_decimal_mark_that_one_file_proves_holds_in_the_others():
    items = together("shop\tamount\na\t1.250\n", "shop\tamount\nb\t1.234,5\n", "shop\tamount\nc\t1,250\n", types=Sale)
    assert [each.amount for each in items] == [1250, 1234.5, 1.25]


def test_files_from_different_programs_keep_their_own_spelling():
    files = ("shop,amount\na,1.250\n", "shop;amount\nb;1,5\n", "shop;amount\nc;1.250\n", "shop,amount\nd,2.5\n")
    assert [each.amount for each in together(*files, types=Sale)] == [1.25, 1.5, 1250, 2.5]


def test_a_number_is_refused_if_other_files_prove_both_marks():
    *clear, unclear = together(*(f"shop\tamount\na\t{n}\n" for n in ("1,5", "2.5", "1.250")), types=Sale)
    assert [each.amount for each in clear] == [1.5, 2.5]
    assert "give decimal=" in unclear


def test_the_order_of_day_and_month_holds_in_other_files_and_columns():
    items = together("a,b\n01/02/2024,03/04/2024\n", "a,b\n13/02/2024,03/04/2024\n", types="guess")
    assert items[0] == {"a": date(2024, 2, 1), "b": date(2024, 4, 3)}
    items = together("a,n\n01.02.2024,1\n", "a,n\n12/31/2024,1\n", types="guess")
    assert items[0]["a"] == date(2024, 2, 1)


def test_a_column_is_guessed_from_all_files():
    items = together("zip,n,late\n80331,1,\n", "zip,n,late\n01067,2.5,7\n", types="guess")
    assert repr(items) == repr([{"zip": "80331", "n": 1.0, "late": None}, {"zip": "01067", "n": 2.5, "late": 7}])


def test_a_backslash_that_escapes_in_one_file_does_so_in_its_like():
    items = together('id,note\n1,"a \\"b\\", c"\n', 'id,note\n2,"a\\\\b"\n', "id,note\n3,\\\\host\\share\n")
    assert [each["note"] for each in items] == ['a "b", c', "a\\b", "\\\\host\\share"]


def test_the_header_of_one_file_settles_that_of_the_next(read):
    assert read("name,city\nAnn,Lyon\n", "Staff\nname,city\nBob,Nice\n").items[1] == {"name": "Bob", "city": "Nice"}


def test_proof_that_comes_after_a_number_was_read_is_a_warning(read):
    late = "shop\tamount\n" + "a\t1.250\n" * 2000 + "b\t1.234,5\n"
    assert "decimal=','" in read(late, types=Sale).warnings["source.decimal_changed"]


def test_a_guessed_type_that_changes_is_a_warning(read):
    assert "'zip'" in read("zip,n\n80331,1\n", "zip,n\n01067,1\n", types="guess").warnings["source.type_changed"]


@pytest.mark.parametrize("as_file", [list, lambda rows: "".join(f"{a},{b}\n" for a, b in rows)], ids=["xlsx", "csv"])
def test_a_renamed_column_is_a_warning(read, as_file):
    row = make_dataclass("Row", [("shop", str), ("amount", float, field(default=0.0))])
    old, new, slip = (as_file([["shop", name], ["a", 1]]) for name in ("amount", "total", "amont"))
    for files in ([old, new], [new, old], [slip]):
        assert "no column 'amount'" in read(*files, types=row).warnings["source.columns_changed"]
    assert "adds 'total'" in read(old, new).warnings["source.columns_changed"]
    assert not read(old, old, types=row).warnings


def test_moved_columns_are_a_warning_only_if_they_are_named_by_position(read):
    files = ("a,b\n1,2\n", "b,a\n2,1\n")
    assert not read(*files).warnings
    assert "another order" in read(*files, columns=["x", "y"], header=True).warnings["source.columns_changed"]


def test_workbooks_are_judged_together(read):
    items = read([["shop", "amount"], ["a", "0,750"]], [["shop", "amount"], ["b", "1.250"]], types=Sale).items
    assert items == [Sale("a", 0.75), Sale("b", 1250)]


# --- Cells ---


@pytest.mark.parametrize(
    ("kind", "cell"),
    [
        (datetime, "2024-01-02+01:00"),
        (datetime, "2024-01-02-03"),
        (datetime, "2024-01-02T10.5"),
        (datetime, "2024-01-02 10:30.5"),
        (datetime, "2024-01-02 10:00-11:00"),
        (datetime, "2024-01-02T10:00:00+01:75"),
        (datetime, "1704067200"),
        (date, "2024-W01"),
        (time, "10.30"),
        (time, "10:00-11:00"),
        (float, "1e999"),
        (float, "1.23,456"),
        (float, "1_000"),
        (int, "9" * 5000),
        (int | float, "1.250"),
        (NewType("Price", float), "1.250"),
        (list[int], "[1,"),
    ],
    ids=lambda each: str(each)[:30],
)
def test_a_spelling_that_would_become_another_value_is_refused(kind, cell):
    [reason] = parsed(f"k;v\nx;{cell}\n", types=one_field(kind))
    assert "column 'v'" in reason


@pytest.mark.parametrize(
    "cell", ["20240102T0304", "2024-01-02 03:04:00 +0000", "2024-01-02T03:04-00:00", "2024-W01-2T03:04:00,0Z"]
)
def test_the_usual_forms_of_iso_8601_are_read(cell):
    [row] = parsed(f"k;v\nx;{cell}\n", types=one_field(datetime))
    assert row.v.replace(tzinfo=None) == datetime(2024, 1, 2, 3, 4)


@pytest.mark.parametrize("cell", ["01.10", "+49 171 234"])
def test_a_code_is_not_guessed_to_be_a_number(cell):
    assert parsed(f"k,v\nx,{cell}\n", types="guess") == [{"k": "x", "v": cell}]


def test_a_backslash_stays_where_it_escapes_nothing():
    items = parsed('id,note\n1,"a \\"b\\", c"\n2,C:\\temp\n3,\\N\n')
    assert [each["note"] for each in items[1:]] == ["C:\\temp", "\\N"]


def test_text_in_a_workbook_is_spelled_as_in_csv_and_numbers_are_not(read):
    head = ["shop", "amount"]
    items = read([head, ["a", "1,250"], ["b", "0,750"], ["c", 1.125], ["d", "1.125"]], types=Sale).items
    assert [each.amount for each in items] == [1.25, 0.75, 1.125, 1125]
    unclear = [head, ["a", "1,250"], ["b", 2.5]]
    assert "give decimal=" in read(unclear, types=Sale).refused[0]
    assert read(unclear, types=Sale, decimal=",").items == [Sale("a", 1.25), Sale("b", 2.5)]


def test_a_date_in_a_workbook_does_not_follow_date_format(read):
    items = read([["v"], [date(2024, 1, 2)], ["2024-02-01"]], types=one_field(date), date_format="%Y-%d-%m").items
    assert [each.v for each in items] == [date(2024, 1, 2)] * 2


@pytest.mark.parametrize("shared", [False, True])
def test_the_escapes_of_a_workbook_become_their_characters(read, shared):
    spelled = "a_x000D_b _x005F_x000D_ x005F_ _xD83D__xDE00_"
    with zipfile.ZipFile(io.BytesIO(workbook([["v"], ["TEXT"]]))) as book:
        parts = {name: book.read(name).decode() for name in book.namelist()}
    space, sheet = "http://schemas.openxmlformats.org/spreadsheetml/2006/main", "xl/worksheets/sheet1.xml"
    cell = 't="s"><v>0</v>' if shared else f't="inlineStr"><is><t>{spelled}</t></is>'
    rows = f'<row><c t="inlineStr"><is><t>v</t></is></c></row><row><c {cell}</c></row>'
    parts[sheet] = f'<worksheet xmlns="{space}"><sheetData>{rows}</sheetData></worksheet>'
    parts["xl/sharedStrings.xml"] = f'<sst xmlns="{space}"><si><t>{spelled}</t></si></sst>'
    kind = "application/vnd.openxmlformats-officedocument.spreadsheetml.sharedStrings+xml"
    entry = f'<Override PartName="/xl/sharedStrings.xml" ContentType="{kind}"/></Types>'
    parts["[Content_Types].xml"] = parts["[Content_Types].xml"].replace("</Types>", entry)
    with zipfile.ZipFile(file := io.BytesIO(), "w") as book:
        for name, text in parts.items():
            book.writestr(name, text)
    assert read(file.getvalue(), kind=XLSX).items == [{"v": "a\rb _x000D_ x005F_ 😀"}]


# --- Header and dialect ---

STAFF = [["name", "city", "team"], ["Ann", "Lyon", "red"], ["Bob", "Nice", "blue"]]


@pytest.mark.parametrize("top", [[["Staff", "March"], []], [[], ["Staff"], [], [], ["March"], []]])
def test_a_workbook_has_titles_as_a_csv_file_has(read, top):
    assert read(top + STAFF).items == [dict(zip(STAFF[0], row, strict=True)) for row in STAFF[1:]]


def test_advice_on_a_title_counts_lines_and_names_options_of_the_source(read):
    with pytest.raises(ValueError, match=r"skip_rows=3 if it is a title, or skip_rows=2 if it is the header$"):
        read([[], [], ["Staff"], *STAFF])
    with pytest.raises(GraphError, match="skip_rows=2 if it is a title"):
        read("sep=;\nStaff\nname;city\nAnn;Lyon\n")
    assert len(read([[], [], ["Staff"], *STAFF], skip_rows=3).items) == 2


@pytest.mark.parametrize(
    "text", ['"id", "name"\n1, "Ann"\n', 'id; name\n1; "Ann"\n', "'id', 'name'\n'1', 'Ann'\n", '"id", "name"\n1, Ann\n']
)
def test_spaces_before_quotes_are_dropped(text):
    assert parsed(text) == [{"id": "1", "name": "Ann"}]


@pytest.mark.parametrize(
    "text", ["name|city, land\nAnn|Lyon, FR\n", "a|b,c\n1|2,3\n", "id,a;b\n1,2;3\n", "a\tb;c\n1,5\t2;3,5\n"]
)
def test_a_tie_between_delimiters_is_refused(text):
    with pytest.raises(GraphError, match="give delimiter="):
        parsed(text)


def test_a_tie_is_settled_by_quotes_or_by_the_class():
    assert parsed('id,"a;b"\nx,"c;d"\n') == [{"id": "x", "a;b": "c;d"}]
    assert parsed("v|city, land\nAnn|Lyon, FR\n", types=one_field(str))[0].v == "Ann"
    assert parsed("name;price, EUR\ntea;1,5\n") == [{"name": "tea", "price, EUR": "1,5"}]


def test_commas_in_a_title_and_a_header_do_not_outvote_the_delimiter():
    assert parsed("Prices, May\n\nname;price, EUR\ntea;1,5\n") == [{"name": "tea", "price, EUR": "1,5"}]


def test_a_header_below_names_for_groups_of_columns_is_not_taken_for_data():
    text = "Who,,,Sums\nid,name,day,amount\n1,a,2024-01-02,3\n2,b,2024-01-03,4\n"
    with pytest.raises(GraphError, match="skip_rows=1 for the other"):
        parsed(text)
    assert parsed(text, skip_rows=1)[0]["id"] == "1"


def test_spaces_after_delimiters_are_dropped_although_a_quote_has_none():
    assert parsed('id, name\n1, Ann\n2,"Lee, Bob"\n', types="guess")[0] == {"id": 1, "name": "Ann"}


def test_repeated_names_are_numbered(read):
    expected = [{"a": "1", "a_3": "2", "a_2": "3", "a_4": "4"}]
    assert read("a,a,a_2,a\n1,2,3,4\n").items == read([["a", "a", "a_2", "a"], list("1234")]).items == expected
    assert unique_names(["a"] * 100_000)[-1] == "a_100000"


def test_short_rows_are_padded_if_the_user_says_so(read):
    text = 'a,b,c\n1,2\n3\n\n4,5,6\n7,"x,y,z\n,,"\n'
    assert "pad_rows=True" in read(text).refused[0]
    assert [list(row.values()) for row in read(text, pad_rows=True, types="guess").items] == [
        [1, "2", None],
        [3, "", None],
        [4, "5", 6],
        [7, "x,y,z\n,,", None],
    ]


# --- Large input ---


@pytest.mark.parametrize("delimiter", [",", ";"])
@pytest.mark.parametrize("line", ["Dear reader, " + "word " * 200 + "\n", "1,2\n", "a, b, c, d\n", 'a ""b"" '], ids=len)
def test_a_long_cell_is_one_value(read, line, delimiter):
    top = "Letters\n\n" if "\n" in line else ""
    cell, limit = line * (300_000 // len(line)), csv.field_size_limit()
    found = read(f'{top}id{delimiter}text\n1{delimiter}"{cell}"\n2{delimiter}x\n', types="guess")
    assert found.items == [{"id": 1, "text": cell.replace('""', '"')}, {"id": 2, "text": "x"}]
    assert csv.field_size_limit() == limit


def test_a_row_past_the_limit_is_refused_as_one_but_a_stray_quote_costs_one_row(read, monkeypatch):
    monkeypatch.setattr(records, "_LONGEST_RECORD", 1000)
    items, [reason], _ = read('id,text\n1,a\n2,"' + "Dear reader, hello\n" * 500 + '"\n3,b\n')
    assert ([row["id"] for row in items], "more than 1,000 characters" in reason) == (["1", "3"], True)
    items, [reason], _ = read('id,text\n1,a\n2,"19 rack\n' + "3,b\n" * 500)
    assert (len(items), "not closed" in reason) == (501, True)


@pytest.mark.parametrize("cell", [b"a\xff,b\nc,d\ne,f", b"a,b\nc\xff,d\ne,f", b"a,b\nc,d\ne\xff,f"])
def test_a_bad_byte_in_a_cell_of_several_lines_costs_that_row(read, cell):
    items, [reason], _ = read(b'id,text\n1,"' + cell + b'"\n2,x\n', encoding="utf-8")
    assert (items, "give encoding=" in reason) == ([{"id": "2", "text": "x"}], True)


@pytest.mark.parametrize("types", [None, "guess"])
def test_a_very_wide_table_is_read(read, types):
    [row] = read(",".join(f"c{n}" for n in range(20_000)) + "\n" + ",".join(["1"] * 20_000), types=types).items
    assert len(row) == 20_000


# --- What we write ---


class Colour(enum.Enum):
    NONE = "None"
    ONE = 1
    HALF = 0.5


@dataclass
class Part:
    name: str
    data: bytes
    since: date


class Renamed(msgspec.Struct, rename={"n": "other"}):
    n: int = 0


class Model(pydantic.BaseModel):
    n: int = pydantic.Field(0, alias="other")


class Point(NamedTuple):
    x: int
    y: float


WRITTEN = [
    (dict[str, int], {"a;b": 1, 'c"': 2}),
    (dict[int, Decimal], {1: Decimal("1.10")}),
    (list[float] | None, [1.5, float("inf")]),
    (list[int] | None, None),
    (tuple[int, str], (1, "a")),
    (set[int], {1, 2}),
    (list[Part], [Part("é", b"abcd", date(2024, 1, 2))]),
    (timedelta, timedelta(days=400, microseconds=1)),
    (list[timedelta], [timedelta(days=-400)]),
    (Path, Path("a/b")),
    (dict[str, bytes], {"a": b"abcd"}),
    (list[Colour], list(Colour)),
    (Renamed, Renamed(3)),
    (Model, Model(other=3)),
    (Point, Point(1, 2.5)),
    (dict, {"a": [None, 2**70]}),
    (Part, Part("a", b"", date(2024, 1, 2))),
    *((Colour | None, each) for each in Colour),
    (Literal["NA", 2] | None, "NA"),
    (Literal["NA", 2], 2),
    (Decimal, Decimal("1.250")),
    (datetime, datetime(2024, 1, 2, 3, 4, 5, 6, UTC)),
    (time, time(1, 2, tzinfo=UTC)),
    (bytes, b"abcd"),
    (bytes | None, b"NA"),
    (UUID, UUID(int=5)),
    (int | float, 1.25),
    (str, "a;b"),
    (str, "[1]"),
    (bool | None, None),
]


@pytest.mark.parametrize("make", ["dataclass", "struct", "model"])
@pytest.mark.parametrize(("kind", "value"), WRITTEN, ids=lambda each: str(each)[:30])
def test_what_csvfile_writes_from_a_class_is_read_with_it(tmp_path, polled, kind, value, make):
    if make == "model" and kind is Renamed:
        pytest.skip("a pydantic model cannot have a Struct")
    if make == "model":
        item = (row := pydantic.create_model("Row", v=(kind, ...)))(v=value)
    else:
        row = one_field(kind) if make == "dataclass" else msgspec.defstruct("Row", [("v", kind)])
        item = row(value)
    sw.Graph("write", sw.Replay("items", [item] * 3) >> CSVFile("file", tmp_path / "a.csv")).run_to_end()
    drive = polled(CSV("rows", tmp_path / "a.csv", types=row))
    assert (drive.to_end(), drive.failures) == ([item] * 3, [])


def test_a_field_with_another_name_in_files_also_finds_the_name_that_sinks_write():
    struct = msgspec.defstruct("Row", [("n", int)], rename={"n": "count"})
    model = pydantic.create_model("Row", n=(int, pydantic.Field(alias="count")))
    assert [parsed(f"{name}\n1\n", types=row)[0].n for row in (struct, model) for name in ("n", "count")] == [1] * 4


def test_a_model_that_decodes_a_text_itself_gets_the_text():
    class Own(pydantic.BaseModel):
        v: list[int]

        @pydantic.model_validator(mode="before")
        @classmethod
        def decode(cls, row):
            return {"v": json.loads(row["v"])}

    for row in (Own, pydantic.create_model("Row", v=(pydantic.Json[list[int]], ...))):
        assert parsed("k,v\na,[1]\n", types=row)[0].v == [1]


def test_rows_do_not_share_a_list():
    first, second = parsed("k,v\na,[1]\nb,[1]\n", types=one_field(list[int]))
    assert first.v is not second.v


# --- Added columns ---


@dataclass
class Monthly:
    amount: float
    month: int
    rate: float
    region: str | None


ADDED = {"month": "07", "rate": "1.250", "region": None, "amount": "0", "file": "a.csv"}


class AddingXLSX(XLSX):
    def _records(self, content, *rest):
        content.added_columns = ADDED
        return super()._records(content, *rest)


@pytest.mark.parametrize(
    ("types", "expected"),
    [
        (None, ADDED | {"shop": "a", "amount": "1,5"}),
        ("guess", ADDED | {"shop": "a", "amount": 1.5, "rate": 1.25}),
        (Monthly, Monthly(1.5, 7, 1.25, None)),
    ],
)
def test_added_columns_are_converted_and_do_not_replace_those_of_the_file(read, types, expected):
    assert parsed("shop;amount\na;1,5\n", added=ADDED, types=types) == [expected]
    assert read([["shop", "amount"], ["a", "1,5"]], kind=AddingXLSX, types=types).items == [expected]


def test_an_added_value_that_does_not_fit_is_named():
    [reason] = parsed("amount\n1.5\n", added=ADDED | {"month": "July"}, types=Monthly)
    assert "column 'month': 'July' is not a number" in reason


def test_fields_find_their_columns_by_position_next_to_added_ones():
    assert parsed("a\n", added={"amount": "2"}, types=Sale, header=False) == [Sale("a", 2)]
