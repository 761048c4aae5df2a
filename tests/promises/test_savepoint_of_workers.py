"""Today's code goes back to a savepoint that workers of an earlier version have made."""

import asyncio
import csv
import json
import sqlite3
from contextlib import closing
from pathlib import Path

import pytest

import streamweave_lab as sw
from tests.promises.stored import unpack, versions_with
from tests.promises.write_savepoint_of_workers import ALL, SAVED, graph_of, until_seen

WITHOUT_A_JOURNAL = "b868339"


@pytest.mark.parametrize("version", versions_with("savepoint_of_workers.tar.xz"))
def test_later_rows_are_removed_as_far_as_that_version_has_noted_them(version, tmp_path, monkeypatch):
    async def go_back():
        with closing(sw.SqliteStore("state.db")) as store:
            run = graph_of("today").start(store=store, resume="before")
            await until_seen(run, ALL)
            await run.drain()
        return [event.node for event in run.events if event.event == "sink.rows_kept"]

    monkeypatch.chdir(tmp_path)
    unpack(version, "savepoint_of_workers")
    keeping = asyncio.run(go_back())
    right = [(n, "earlier" if n < SAVED else "today") for n in range(ALL)]
    lines = [json.loads(line) for file in Path().glob("rows*.jsonl") for line in file.read_text().splitlines()]
    cells = [row for file in Path().glob("rows*.csv") for row in csv.DictReader(file.read_text().splitlines())]
    assert sorted((row["n"], row["writer"]) for row in lines) == right
    assert sorted((int(row["n"]), row["writer"]) for row in cells) == right
    kept = [(n, "earlier") for n in range(SAVED, ALL)] if version == WITHOUT_A_JOURNAL else []
    with closing(sqlite3.connect("rows.db")) as db:
        assert sorted(db.execute("SELECT n, writer FROM rows")) == sorted(right + kept)
    assert keeping == (["sqlite"] if kept else [])
