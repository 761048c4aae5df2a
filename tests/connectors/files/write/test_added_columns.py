"""A resumed run may give a table file further columns."""

import polars as pl
import pytest

from streamweave_lab.connectors import CSVFile, ParquetFile
from streamweave_lab.errors import StateError
from streamweave_lab.testing import Drive
from tests.connectors.driven import kill
from tests.connectors.files.write.test_starting_and_resuming_files import saved

ROWS = [
    {"n": 0, "text": 'a,"\r\n,'},
    {"n": 1, "text": None},
    {"n": 2, "coupon": "spring,"},
    {"n": 3},
    {"n": 4, "rate": 0.5},
]


def resumed(sink, state):
    drive = Drive(sink)
    drive.node.restore(state)
    return drive


@pytest.mark.parametrize("end", [kill, Drive.finish])
@pytest.mark.parametrize(
    ("kind", "name", "read"),
    [(CSVFile, "a.csv", pl.read_csv), (CSVFile, "a.csv.gz", pl.read_csv), (ParquetFile, "a", pl.read_parquet)],
)
def test_added_columns_come_last_and_are_empty_in_earlier_rows(tmp_path, kind, name, read, end):
    path, wider = tmp_path / name, {"n": int, "coupon": str, "text": str}
    drive = Drive(kind("out", path)).batch(ROWS[:2])
    for columns, rows in ((wider, ROWS[2:3]), (wider, ROWS[3:4]), (wider | {"rate": float}, ROWS[4:])):
        state = saved(drive)
        for _ in range(2):  # the first attempt ends before its checkpoint
            end(drive)
            drive = resumed(kind("out", path, columns), state).batch(rows)
    drive.finish()
    names = ["n", "text", "coupon", "rate"]
    assert read(path).columns == names
    assert read(path).to_dicts() == [dict.fromkeys(names) | row for row in ROWS]


@pytest.mark.parametrize(
    ("kind", "columns"),
    [
        (CSVFile, ["text", "n"]),
        (CSVFile, ["n", "coupon", "rate"]),
        (ParquetFile, {"n": int, "coupon": str}),
        (ParquetFile, {"n": float, "text": str, "coupon": str}),
    ],
)
def test_a_resume_cannot_drop_move_or_convert_a_column(tmp_path, kind, columns):
    state = saved(Drive(kind("out", tmp_path / "a")).batch(ROWS[:2]).finish())
    with pytest.raises(StateError):
        resumed(kind("out", tmp_path / "a", columns), state)
