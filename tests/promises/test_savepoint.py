"""Today's code goes back to a savepoint of an earlier version, and takes back what that version has written since."""

import csv
import json
import sqlite3
from contextlib import closing
from pathlib import Path

import pytest

import streamweave_lab as sw
from tests.promises.stored import unpack, versions_with
from tests.promises.write_savepoint import ALL, SAVED, SUSPENDED, graph_of


@pytest.mark.parametrize("version", versions_with("savepoint.tar.xz"))
@pytest.mark.parametrize(("resume", "kept"), [(True, SUSPENDED), ("before", SAVED)])
def test_files_and_tables_keep_the_earlier_rows_up_to_where_a_run_resumes(version, resume, kept, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    unpack(version, "savepoint")
    graph_of("today").run_to_end(store=sw.FolderStore("state"), resume=resume)
    right = [(n, "earlier" if n < kept else "today") for n in range(ALL)]
    jsonl, table = (Path(file).read_text().splitlines() for file in ("rows.jsonl", "rows.csv"))
    assert [(row["n"], row["writer"]) for row in map(json.loads, jsonl)] == right
    assert [(int(row["n"]), row["writer"]) for row in csv.DictReader(table)] == right
    with closing(sqlite3.connect("rows.db")) as db:
        assert db.execute("SELECT n, writer FROM rows ORDER BY n").fetchall() == right
