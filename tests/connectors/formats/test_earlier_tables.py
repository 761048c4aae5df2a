"""Tables that 0.1.0 read rightly are still read, and its checkpoints resume with each row once."""

import csv
import json
from datetime import datetime

import pytest

from streamweave_lab.connectors import CSV, XLSX
from streamweave_lab.connectors.files.read.text_file import TextFile
from streamweave_lab.connectors.formats.text_parser import BadText
from tests.connectors.formats.test_csv_and_xlsx import parsed, parser_for, workbook

EARLIER = {"ascii": False, "start": 2, "columns": ["id", "note"], "dialect": {}, "dotted_dates": False}
"""The state of a parser of 0.1.0."""


def resumed(polled, source, state):
    drive = polled(source)
    drive.node.restore(json.loads(json.dumps(state)))
    return drive


def some(drive, count):
    items = []
    while len(items) < count:
        if isinstance(answer := drive.node.poll(count - len(items)), list):
            items += answer
    return items


@pytest.fixture
def small_field_limit():
    before = csv.field_size_limit(20)
    yield
    csv.field_size_limit(before)


# Each count is the one that 0.1.0 gives with this limit.
ODD_ROWS = {
    "bad byte in the first line": (b'0,"a\xff\nb"\n', 2),
    "bad byte in the last line": (b'0,"a\nb\nc\xff"\n', 3),
    "long cell": (b'0,"' + b"words\n" * 5 + b'"\n', 1),
    "long cell like rows": (b'0,"' + b"a,b\n" * 7 + b'"\n', 8),
    "very long cell": (b'0,"' + b"words\n" * 9 + b'end"\n', 10),
    "long first line": (b'0,"' + b"w" * 30 + b'\nend"\n', 2),
}


@pytest.mark.usefixtures("small_field_limit")
@pytest.mark.parametrize("name", ODD_ROWS)
def test_a_file_that_an_earlier_release_began_is_counted_as_it_did(name):
    data, count = ODD_ROWS[name]
    state = EARLIER
    for _ in range(2):  # also after a checkpoint of today
        parser = CSV("rows", __file__)._new_parser()
        parser.restore(state)
        items = parser.parse_bytes(data + b"1,good\n", 2) + parser.end()
        assert items[count:] == [{"id": "1", "note": "good"}]
        state = parser.snapshot()


def test_a_file_that_began_today_refuses_a_row_with_a_bad_byte_once_after_a_resume():
    parser = CSV("rows", __file__, encoding="utf-8")._new_parser()
    parser.restore(parser_for("id,note\n1,a\n").snapshot())
    assert list(map(type, parser.parse_bytes(b'0,"a\xff\nb"\n1,good\n', 3))) == [BadText, dict]


def test_an_earlier_checkpoint_after_a_bad_byte_in_a_cell_of_two_lines_loses_no_row(tmp_path, polled):
    data = b'id,note\n0,"a\xff\nb"\n1,x\n2,x\n3,x\n4,x\n'
    (path := tmp_path / "a.csv").write_bytes(data)
    text = TextFile(str(path), CSV("rows", path)._new_parser(), "utf-8")
    place = {"offset": 0, "line": 0, "format": ["utf-8", False], "encoding": "utf-8", "parser": EARLIER}
    state = text.snapshot() | place | {"taken": 3, "position": 3}  # two refusals and one row
    first = resumed(polled, CSV("rows", path, encoding="utf-8"), state)
    rows = some(first, 1)
    rows += resumed(polled, CSV("rows", path, encoding="utf-8"), first.node.snapshot()).to_end()
    assert [row["id"] for row in rows] == [*"234"]


@pytest.mark.parametrize("taken", range(1, 5))
def test_a_checkpoint_that_has_counted_titles_of_a_workbook_as_items_loses_no_row(tmp_path, polled, taken):
    people = [["Ann", "Lyon", "red"], ["Bob", "Nice", "blue"], ["Cy", "Bonn", "green"]]
    (path := tmp_path / "a.xlsx").write_bytes(
        workbook([["Staff", "March"], ["Draft"], [], ["name", "city", "team"], *people])
    )
    some(first := polled(XLSX("rows", path)), 1)
    state = first.node.snapshot()
    assert [row["name"] for row in resumed(polled, XLSX("rows", path), state).to_end()] == ["Bob", "Cy"]
    state["files"][0][1] = taken  # 0.1.0 took the first row for the header, and sent the next two
    names = [row["name"] for row in resumed(polled, XLSX("rows", path), state).to_end()]
    assert names == ["Ann", "Bob", "Cy"][max(0, taken - 2) :]


@pytest.mark.parametrize(
    "rows",
    [
        [["tag", "value"], ["a", 1], [], ["b", "much"], ["c", 3], ["d", 4]],
        [["tag", "value", "size"], [], ["b", "much", "big"], ["c", 3, 1], ["d", 4, 2]],
    ],
)
def test_words_after_an_empty_row_inside_the_table_of_a_workbook_are_data_with_a_warning(tmp_path, polled, rows):
    (path := tmp_path / "a.xlsx").write_bytes(workbook(rows))
    drive = polled(XLSX("rows", path))
    assert drive.to_end() == [dict(zip(rows[0], row, strict=True)) for row in rows[1:] if row]
    [text] = [text for event, text, _ in drive.events if event == "source.header_unclear"]
    assert f"skip_rows={rows.index([]) + 1} for the other" in text


def test_what_may_be_a_title_as_wide_as_the_table_of_a_workbook_is_refused(tmp_path, polled):
    rows = [["Sales", "May"], ["Region", "North"], [], ["shop", "amount"], ["a", 1], ["b", 2]]
    (path := tmp_path / "a.xlsx").write_bytes(workbook(rows))
    with pytest.raises(ValueError, match="skip_rows=3 for the other"):
        polled(XLSX("rows", path)).to_end()


def test_text_in_a_workbook_has_a_decimal_point_unless_something_speaks_against_it(tmp_path, polled):
    (tmp_path / "a.xlsx").write_bytes(workbook([["day", "size"], ["2024-01-31", "1.125"]]))
    (tmp_path / "b.xlsx").write_bytes(workbook([["day", "size"], ["31.01.2024", "1.125"]]))
    assert polled(XLSX("rows", tmp_path / "a.xlsx", types="guess")).to_end()[0]["size"] == 1.125
    drive = polled(XLSX("rows", tmp_path / "b.xlsx", types="guess"))
    assert not drive.to_end()
    assert "give decimal=" in str(drive.failures[0].error)


@pytest.mark.parametrize("cell", ["09.5", "008.5432", "012.50"])
def test_a_fraction_that_is_padded_with_zeros_is_guessed_to_be_a_number(cell):
    assert parsed(f"k,v\nx,{cell}\n", types="guess") == [{"k": "x", "v": float(cell)}]


@pytest.mark.parametrize("delimiter", ",;\t")
def test_a_bar_in_the_cell_after_a_time_is_not_the_delimiter(delimiter):
    items = parsed(f"2024-01-02 10:00:00{delimiter}a|b\n2024-01-02 10:00:00{delimiter}c|d\n", types="guess")
    assert items[0] == {"column_1": datetime(2024, 1, 2, 10), "column_2": "a|b"}


def test_a_bar_loses_a_tie_to_a_delimiter_that_gives_more_numbers():
    assert list(parsed("1,2.5,7|9\n2,3.5,8|4\n", header=False)[0].values()) == ["1", "2.5", "7|9"]


def test_a_file_is_read_alike_whether_the_one_that_settles_its_header_comes_before_or_after_it(tmp_path, polled):
    (tmp_path / "a.csv").write_text("Staff\nname,city\nBob,Nice\n")
    (tmp_path / "b.csv").write_text("name,city\nAnn,Lyon\n")
    assert [row["name"] for row in polled(CSV("rows", tmp_path)).to_end()] == ["Bob", "Ann"]
