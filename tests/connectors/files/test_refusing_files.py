"""A file or database that refuses is named, with the cause and what helps."""

from __future__ import annotations

import errno
import sqlite3
from contextlib import closing
from pathlib import Path

import pytest

from streamweave_lab import Collect, Graph, Replay
from streamweave_lab.connectors import JSONLinesFile, Lines, SQLiteTable
from streamweave_lab.errors import RunFailedError
from streamweave_lab.state.file_errors import error_text, explained
from tests.messages import mentions, wording


def failure(graph: Graph) -> str:
    with pytest.raises(RunFailedError) as caught:
        graph.run_to_end()
    return str(caught.value)


def test_a_database_in_the_place_of_a_folder_or_without_one(tmp_path: Path) -> None:
    rows, folder = Replay("rows", [{"n": 1}]), tmp_path / "gone"
    folder.mkdir()
    graph = Graph("g", rows >> SQLiteTable("table", folder / "rows.db", "t"))
    folder.rmdir()
    said = failure(graph)
    assert mentions(said, "the sink's folder does not exist", folder=folder / "rows.db", folder_=folder)
    folder.mkdir()
    (folder / "rows.db").mkdir()
    assert mentions(failure(graph), "rows.db is a folder")


def test_a_file_that_may_not_be_written_or_read(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    path = tmp_path / "rows.jsonl"
    path.write_text("1\n")
    sink = Graph("g", Replay("rows", [1]) >> JSONLinesFile("file", path, mode="append"))
    source = Graph("g", Lines("lines", path) >> Collect("all"))

    def denied(*_: object, **__: object) -> None:
        raise PermissionError(errno.EACCES, "Permission denied", str(path))

    monkeypatch.setattr("streamweave_lab.connectors.files.write.growing_file.os.open", denied)
    remedy = "Permission denied; give this process's user access to it and its folder, or choose another path"
    assert mentions(failure(sink), "the file cannot be written", path=path, remedy=remedy)
    monkeypatch.undo()
    monkeypatch.setattr(Path, "open", denied)
    assert mentions(failure(source), "the file cannot be read", path=path, remedy=remedy)


def test_a_file_that_is_no_database(tmp_path: Path) -> None:
    path = tmp_path / "rows.db"
    path.write_text("no database at all, but a letter" * 40)
    said = failure(Graph("g", Replay("rows", [{"n": 1}]) >> SQLiteTable("table", path, "t")))
    assert mentions(said, "the file is not a database", path=path)


def test_a_named_error_is_still_of_its_class_and_has_its_number(tmp_path: Path) -> None:
    error = explained("rows", "written", OSError(errno.EROFS, "Read-only file system"))
    assert (type(error), error.errno) == (OSError, errno.EROFS)
    assert str(error) == wording("a read-only file system")
    with closing(sqlite3.connect(":memory:")) as db, pytest.raises(sqlite3.OperationalError) as caught:
        db.execute("SELECT * FROM t")
    assert explained("rows", "read", caught.value).sqlite_errorcode == sqlite3.SQLITE_ERROR
    assert error_text("rows", "read", FileNotFoundError(errno.ENOENT, "No such file")) == wording(
        "rows cannot be read: No such file"
    )
