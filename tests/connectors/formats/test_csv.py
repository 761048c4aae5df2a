import csv
import io
import json
from dataclasses import dataclass
from datetime import UTC, date, datetime
from decimal import Decimal
from typing import Annotated, Literal, NotRequired, TypedDict

import msgspec
import pydantic
import pytest
from hypothesis import given
from hypothesis import strategies as st

from streamweave_lab import Collect, Graph, Map
from streamweave_lab.connectors import CSV, JSONLines
from streamweave_lab.connectors.formats.column_types import RowTypes, Spelling
from streamweave_lab.connectors.formats.csv.records import CSVRecords, Dialect
from streamweave_lab.connectors.formats.encodings import detect_encoding
from streamweave_lab.errors import GraphError

PEOPLE = [{"id": "1", "name": "Zoë"}, {"id": "2", "name": "Bob"}]


@pytest.fixture
def read(tmp_path, polled):
    """Return the items of a file with this content, and the reasons for its refusals."""

    def read(content, kind=CSV, **options):
        path = tmp_path / "rows"
        path.write_bytes(content.encode() if isinstance(content, str) else content)
        drive = polled(kind("rows", path, **options))
        try:
            return drive.to_end(), [str(failure.error).removeprefix(f"{path}, ") for failure in drive.failures]
        finally:
            drive.node.closed()

    return read


def parser_for(sample=None, **options):
    parser = CSV("rows", __file__, **options)._new_parser()
    if sample:
        parser.begin(sample, complete=False)
    return parser


def comparable(items):
    return [item if isinstance(item, dict) else (item.raw, str(item.error)) for item in items]


@pytest.mark.parametrize(
    "content",
    [
        "id;name\r\n1;Zoë\r\n2;Bob\r\n",
        "id|name\n1|Zoë\n2|Bob",
        "id,name\r1,Zoë\r2,Bob\r",
        "sep=:\nid:name\n1:Zoë\n2:Bob\n",
        "Sales 2026,\n,\nid,name\n1,Zoë\n2,Bob\n",
        "Sales, by name\nid;name\n1;Zoë\n2;Bob\n",
        "# one, two, three\nid,name\n1,Zoë\n2,Bob\n",
        "id,name,,\n1,Zoë,,\n2,Bob,,\n",
        "id,name\n1,Zoë,\n2,Bob,\n",
        "\nid,name\n1,Zoë\n,\n \n2,Bob\n,\n",
        "'id','name'\n'1','Zoë'\n'2','Bob'\n",
        *("id\tname\n1\tZoë\n2\tBob\n".encode(code) for code in ("cp1252", "utf-16", "utf-16-be", "utf-32")),
    ],
)
def test_a_table_is_the_same_however_it_was_saved(read, content):
    assert read(content) == (PEOPLE, [])


@pytest.mark.parametrize(
    "content",
    [
        "country,2019,2020\nFR,1.5,2\nDE,3,4\n",
        ",a\n0,x\n1,y\n",
        "0,1,2\n5,3,9\n7,7,1\n",
        "id,tags\n1,a;b;c\n2,d;e;f\n",
        "id,a|b|c\n1,x|y|z\n",
        "full name\nAnn Lee\nBob Ray\n",
        'path,n\n"C:\\",1\n"D:\\",2\n',
        "a,b,c\nx,,\ny,,\n",
        "name,note\n'Ann',5\" disk\n",
    ],
)
def test_a_clean_file_is_read_as_dictreader_reads_it(read, content):
    assert read(content) == (list(csv.DictReader(io.StringIO(content))), [])


@pytest.mark.parametrize(
    ("content", "options", "first"),
    [
        ("a,b;c\nd,e;f\n", {"delimiter": ";"}, {"a,b": "d,e", "c": "f"}),
        ("Staff\nname,city\nAnn,Lyon\n", {"skip_rows": 1}, {"name": "Ann", "city": "Lyon"}),
        ("Ann,34\nBob,28\n", {"header": False}, {"column_1": "Ann", "column_2": "34"}),
        ('id,"size" in\n1,2\n', {"quote": ""}, {"id": "1", '"size" in': "2"}),
        ('id,"size\n1,2\n', {"columns": ["a", "b"], "header": True}, {"a": "1", "b": "2"}),
        ("id,имя\n1,Аня\n".encode("cp1251"), {"encoding": "cp1251"}, {"id": "1", "имя": "Аня"}),
    ],
)
def test_an_unclear_file_is_refused_with_the_option_that_reads_it(read, content, options, first):
    with pytest.raises(GraphError, match=f"{next(iter(options))}="):
        read(content)
    assert read(content, **options)[0][0] == first


def test_columns_without_names_are_numbered(read):
    assert read("1;2,5\n3;4,5\n")[0][0] == {"column_1": "1", "column_2": "2,5"}
    assert read("a,,,d\n1,2,3,4\n")[0] == [{"a": "1", "column_2": "2", "column_3": "3", "d": "4"}]


def test_backslashes_and_spaces_before_quotes_are_detected(read):
    assert read('id,note\n1,"a \\"b\\", c"\n')[0] == [{"id": "1", "note": 'a "b", c'}]
    assert read('id, name\n1, "Lyon, FR"\n')[0] == [{"id": "1", "name": "Lyon, FR"}]
    assert read("id, name\n1, Ann\n", types="guess")[0] == [{"id": 1, "name": "Ann"}]


def test_cp1252_may_begin_late_and_does_not_spoil_utf8(read):
    items, refused = read(b"id,name\n" + b"0,x\n" * 40_000 + b"1,Zo\xeb\n" + "2,Zoë\n".encode())
    assert ([row["name"] for row in items[-2:]], refused) == (["Zoë", "Zoë"], [])


@pytest.mark.parametrize(
    "sample", ["Zoë".encode()[:-1], "Białystok\n".encode("cp1250"), "prénom\n".encode("cp850"), b"\xc3\xa9\nZo\xeb\n"]
)
def test_other_text_is_not_taken_for_cp1252(sample):
    assert detect_encoding(sample) == "utf-8"


@pytest.mark.parametrize("after", ['4,"ok"\n', '4,"two\nlines"\n', "4," + "x" * 100 + "\n"], ids=len)
def test_an_unclosed_quote_costs_one_row(read, after):
    items, [reason] = read('id,size\n1,"19 rack\n2,x\n' + after * 3000)
    assert len(items) == 3001
    assert reason.startswith("line 2: a quote is not closed")


def test_a_quiet_file_gives_up_a_quote_only_if_rows_follow_it():
    parser = parser_for("a,b\n")
    assert parser.parse('a,b\n1,"slow\nwriter\n', 1) + parser.quiet() == []
    assert parser.parse('"\n2,"open\n3,x\n', 4) == [{"a": "1", "b": "slow\nwriter\n"}]
    refused, row = parser.quiet()
    assert (refused.raw, row) == ('2,"open', {"a": "3", "b": "x"})


def test_lines_that_all_open_a_quote_are_parsed_at_most_twice(monkeypatch):
    calls, reader = [], Dialect.reader
    monkeypatch.setattr(Dialect, "reader", lambda self, lines: calls.append(1) or reader(self, lines))
    records = CSVRecords(Dialect(), 2)
    assert len(records.feed(['a","b'] * 500, 1) + records.give_up()) == 500
    assert len(calls) <= 1000


def test_a_header_may_come_after_the_sample():
    parser = parser_for("title\n", skip_rows=1, types="guess")
    assert parser.parse('title\n\n"a\nb",c\n1,2.5\n', 1) == [{"a\nb": 1, "c": 2.5}]


CELLS = st.sampled_from(
    ["", "1", "x", '"x"', '""', '"1"', '"a,b"', '"', 'a"b"', '"a"b', '"a""b"', " ", "\r", "NA", "\\"]
)


@given(st.lists(st.lists(CELLS, min_size=1, max_size=3).map(",".join), min_size=1), st.sampled_from([None, "guess"]))
def test_items_do_not_depend_on_blocks_or_on_the_fast_path(lines, types):
    whole, single = (parser_for("a,b\n1,x\n", types=types) for _ in range(2))
    slow = parser_for("a,b\n1,x\n", types=types)
    expected = comparable(slow._items(slow._records.feed(lines, 3)) + slow.end())
    assert comparable(whole.parse("\n".join([*lines, ""]), 3) + whole.end()) == expected
    items = [item for number, line in enumerate(lines, 3) for item in single.parse(line + "\n", number)]
    assert comparable(items + single.end()) == expected


def test_a_resumed_parser_knows_all_that_was_detected():
    first, again = parser_for("Title\nday;sum\n13/01/2024;1,5\n", types="guess"), parser_for(types="guess")
    again.restore(json.loads(json.dumps(first.snapshot())))
    assert again.parse("01/02/2024;1.234\n", 4) == [{"day": date(2024, 2, 1), "sum": 1234}]
    assert again.detected_format == first.detected_format
    assert first.detected_format.items() >= {"delimiter": ";", "header": "line 2", "decimal": ","}.items()


def test_a_checkpoint_with_only_the_columns_is_continued():
    parser = parser_for(delimiter=";")
    parser.restore({"columns": ["id", "name"]})
    assert parser.parse("1;Zoë\n2;Bob\n", 9) == PEOPLE


@dataclass
class Sale:
    zip_code: str
    amount: float | None
    count: int = 1


class SaleStruct(msgspec.Struct, kw_only=True):
    zip_code: str
    amount: float | None
    count: int = 1


class SaleModel(pydantic.BaseModel):
    zip_code: str
    amount: float | None
    count: int = 1


class SaleDict(TypedDict):
    zip_code: str
    amount: float | None
    count: NotRequired[int]


@pytest.mark.parametrize("types", [Sale, SaleStruct, SaleModel, SaleDict])
def test_each_kind_of_class_gives_typed_items(read, types):
    first, second = types(zip_code="007", amount=1234.5, count=2), types(zip_code="NA", amount=None)
    content = "Amount;ZIP code;other;count\n1.234,5;007;x;2\n"
    assert read(content, types=types) == ([first], [])
    refusal = (
        "line 4: column 'Amount': 'much' is not a number; correct the cell, or give missing=['much'] "
        "if it stands for no value"
    )
    assert read(content + "NA;NA;x;\nmuch;1;x;1\n", types=types) == ([first, second], [refusal])
    items, [reason] = read('{"zip_code": "NA", "amount": null}\n{"amount": 1}\n', JSONLines, types=types)
    assert items == [second]
    assert "zip_code" in reason
    with pytest.raises(GraphError, match="'zip_code'"):
        read("amount,count\n1,2\n", types=types)


@pytest.mark.parametrize(
    ("cells", "options", "expected"),
    [
        (["1", "NA", ""], {}, [1, None, None]),
        (["007", "12"], {}, ["007", "12"]),
        (["1,234.5", "1,234", "1 000"], {}, [1234.5, 1234, 1000]),
        (["1.234"], {"decimal": ","}, [1234]),
        (["-999", "5"], {"missing": ["-999"]}, [None, 5]),
        (["TRUE", "false"], {}, [True, False]),
        (["1/13/2024", "1/2/2024"], {}, [date(2024, 1, 13), date(2024, 1, 2)]),
        (["01/02/24"], {"date_format": "%d/%m/%y"}, [date(2024, 2, 1)]),
        (["2024-01-02T03:04:00Z"], {}, [datetime(2024, 1, 2, 3, 4, tzinfo=UTC)]),
        (["1/13/2024 5:00 PM"], {}, [datetime(2024, 1, 13, 17)]),
    ],
)
def test_guessed_columns_have_the_values_that_were_meant(read, cells, options, expected):
    items, refused = read("k;v\n" + "".join(f"x;{cell}\n" for cell in cells), types="guess", **options)
    assert ([row["v"] for row in items], refused) == (expected, [])


@pytest.mark.parametrize(
    ("kind", "cell", "said"),
    [
        (float, "1.234", "decimal="),
        (Decimal, "1,234", "decimal="),
        (date, "01/02/2024", "date_format="),
        (date, "2024-01-02 10:00", "time of day"),
        (int, "1.5", "whole number"),
        (int, "", "allow None"),
        (bool, "maybe", "true or false"),
        (Literal["a"], "b", "does not fit"),
        (Annotated[int, msgspec.Meta(gt=0)], "0", "does not fit"),
    ],
)
def test_a_value_that_is_unclear_or_wrong_is_refused(read, kind, cell, said):
    items, [reason] = read(f"k;v\nx;{cell}\n", types=msgspec.defstruct("Row", [("v", kind)]))
    assert items == []
    assert said in reason


def test_a_guess_that_turns_out_wrong_changes_no_value(read):
    items, refused = read("n\n" + "1\n" * 2000 + "2.5\n007\nx\n", types="guess")
    assert (items[-1], len(refused)) == ({"n": 2.5}, 2)


@given(
    st.lists(
        st.text("019.,-e; ", max_size=6) | st.sampled_from(["NA", "null", "1.234", "9" * 30]), min_size=1, max_size=3
    ),
    st.sampled_from([int, float, int | None, float | None]),
    st.builds(Spelling, st.sampled_from([None, ".", ","]), st.none(), st.sampled_from([None, ["9"]]), st.booleans()),
)
def test_whole_columns_are_converted_as_their_cells_are(cells, kind, spelling):
    types = RowTypes(msgspec.defstruct("Row", [("v", kind)]), ["v"], spelling)
    for _ in range(3):  # a column changes its method after each failure
        items = types.convert_columns([cells])
        assert items is None or items == [types.convert([cell]) for cell in cells]


@pytest.mark.parametrize(
    "options",
    [
        {"delimiter": ":\n"},
        {"delimiter": ':"'},
        {"delimiter": ""},
        {"quote": "<>"},
        {"delimiter": '"'},
        {"header": 0},
        {"skip_rows": -1},
        {"types": int},
        {"columns": "ab"},
        {"decimal": ",", "types": "text"},
    ],
)
def test_a_wrong_option_is_named_when_the_source_is_drawn(options):
    with pytest.raises(GraphError, match=next(iter(options))):
        CSV("rows", __file__, **options)


def test_a_graph_knows_the_class_of_the_rows():
    def amount(sale: Sale) -> float | None:
        return sale.amount

    Graph("fits", CSV("rows", __file__, types=Sale) >> Map("amount", amount) >> Collect("all"))
    with pytest.raises(GraphError, match=r"dict\[str, str\]"):
        Graph("wrong", CSV("rows", __file__) >> Map("amount", amount) >> Collect("all"))


def test_json_lines_have_the_values_that_json_gives(read):
    lines = ["NaN", "-Infinity", "9" * 40, str(2**64 + 1), str(-(2**63) - 1), '"\\ud800"', "-0.0", "1.0"]
    assert repr(read("\n".join(lines), JSONLines)[0]) == repr([json.loads(line) for line in lines])


@pytest.mark.parametrize("lines", [b"{} {}\n", b'{"a":\n1}\n', b'{"a":\n{}}\n{} {}\n', b'"Zo\xeb"\n'])
def test_a_line_must_be_exactly_one_json_value(read, lines):
    items, refused = read(b"{}\n" + lines, JSONLines)
    assert (items, len(refused)) == ([{}], lines.count(b"\n"))


@pytest.mark.parametrize("content", ['[{"a":1},{"a":2}]', '[\n {"a": 1}\n]\n'])
def test_a_json_array_is_sent_to_its_own_source(read, content):
    with pytest.raises(GraphError, match="JSONArray"):
        read(content, JSONLines)
