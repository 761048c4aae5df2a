"""Today's code continues the rotated files of an earlier version, behind a Call and a Rolling."""

import asyncio
from pathlib import Path

import duckdb
import pytest

from tests.promises.stored import unpack, versions_with
from tests.promises.write_rotated import ALL_ROWS, KEYS, OVER, STORED_ROWS, run_until
from tests.promises.write_savepoint_of_workers import add


@pytest.mark.parametrize("place", ["loop", pytest.param("shards", marks=pytest.mark.systems)])
@pytest.mark.parametrize("version", versions_with("rotated.tar.xz"))
def test_a_resume_keeps_the_earlier_parts_and_adds_each_new_row_once(version, place, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    unpack(version, "rotated", place)
    earlier = {file: file.read_bytes() for file in Path("out").glob("rows*")}
    earlier.pop(Path("out/rows.jsonl"), None)  # the open part gets a number when it is full
    assert len(earlier) > 12
    add(range(STORED_ROWS, ALL_ROWS))
    run = asyncio.run(run_until(place, ALL_ROWS, "drain"))
    assert run.status().checkpoint.resumed_from is not None
    assert [each.message for each in run.events if each.event.startswith("sink.") and each.level != "info"] == []
    assert [file for file, content in earlier.items() if not file.read_bytes().startswith(content)] == []
    right = [(n, sum(range(n % KEYS, n + 1, KEYS)[-OVER:])) for n in range(ALL_ROWS)]
    with duckdb.connect() as database:
        for suffix in ("jsonl", "csv", "parquet"):
            assert database.sql(f"SELECT n, total FROM 'out/rows*.{suffix}' ORDER BY n").fetchall() == right, suffix
