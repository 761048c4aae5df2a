"""Going back leaves each row once in every file and table, wherever the run has worked since the savepoint."""

from __future__ import annotations

import csv
import gzip
import json
import os
import random
import sqlite3
import threading
from contextlib import closing
from itertools import count

import psycopg
import pyarrow.parquet as pq
import pytest

import streamweave_lab as sw
from streamweave_lab.connector_base.driver.handover import SinkHandover
from streamweave_lab.connectors import CSVFile, JSONLinesFile, Lines, ParquetFile, PostgresTable, SQLiteTable
from streamweave_lab.errors import RunFailedError
from tests.cluster.resuming.words import as_row, ask, one_more, said
from tests.waiting import wait_until

LONG = pytest.mark.long


class Outputs:
    """The graph of a site with one sink of each kind, and what readers find in them."""

    def __init__(self, site, url=None, only=None):
        self.site, self.url, self.only = site, url, only

    def sinks(self, **mode):
        folder = self.site.folder
        sinks = [
            JSONLinesFile("lines-out", folder / "lines.jsonl", **mode),
            JSONLinesFile("rotated", folder / "rotated.jsonl", max_bytes=80, **mode),
            CSVFile("csv", folder / "csv.csv.gz", **mode),
            ParquetFile("parquet", folder / "parquet.parquet", max_rows=4, **mode),
            JSONLinesFile("words", folder / "words-{word}.jsonl", partition_by="word", **mode),
            SQLiteTable("sqlite", folder / "out.db", "plain", **mode),
            SQLiteTable("keyed", folder / "out.db", "keyed", key=("word", "count")),
        ]
        if self.url:
            sinks.append(PostgresTable("postgres", self.url, "plain", **mode))
        return [sink for sink in sinks if self.only is None or sink.name in self.only]

    def graph(self, *, is_wrong=False, key=str, **mode):
        lines = Lines("lines", self.site.folder / "in.txt", follow=True)
        row = sw.Map("row", as_wrong_row if is_wrong else as_row)
        path = lines >> sw.Reduce("count", one_more, initial=("", 0), key=key) >> row
        return sw.Graph("site", path >> sw.Count("seen"), *(row >> sink for sink in self.sinks(**mode)))

    def start(self, shards, **options):
        return self.site.start(self.graph(), shards, allow_changed=True, **options)

    def save(self, shards, name="before"):
        run = self.site.work(self.start(shards))
        ask(run, "savepoint", name)
        ask(self.site.work(run, 5), "suspend")

    def go_wrong(self, *sizes):
        for shards in sizes:
            self.site.shift(self.graph(is_wrong=True), shards, allow_changed=True)

    def finish(self, shards, resume="before"):
        """Let a last run end, and return its warnings about rows that stay."""
        run = self.site.work(self.start(shards, resume=resume))
        assert ask(run, "drain").complete
        return said(run, "sink.rows_kept") + said(run, "sink.file_changed") + said(run, "sink.rows_lost")

    def rows(self, name):
        files = [*self.site.folder.glob(f"{name.removesuffix('-out')}*")]
        if name in ("lines-out", "rotated", "words"):
            rows = [json.loads(line) for file in files for line in file.read_text().splitlines()]
        elif name == "csv":
            rows = [row for f in files for row in csv.DictReader(gzip.decompress(f.read_bytes()).decode().splitlines())]
        elif name == "parquet":
            rows = [row for file in files for row in pq.ParquetFile(file).read(use_threads=False).to_pylist()]
        else:
            db = psycopg.connect(self.url) if name == "postgres" else sqlite3.connect(self.site.folder / "out.db")
            # A row with a key stays until that key comes again.
            table = "keyed WHERE count > 0" if name == "keyed" else "plain"
            with closing(db):
                return sorted(db.execute(f"SELECT word, count FROM {table}").fetchall())
        return sorted((row["word"], int(row["count"])) for row in rows)

    def check(self, also=()):
        for sink in self.sinks():
            assert self.rows(sink.name) == sorted([*self.site.expected(), *also]), sink.name


def as_wrong_row(change):
    return {"word": change[0], "count": -change[1]}


@pytest.mark.parametrize(
    ("saved", "since", "back"),
    [
        pytest.param(2, [0], 3, marks=pytest.mark.systems),
        pytest.param(0, [2, 0], 0, marks=LONG),
        pytest.param(2, [2], 2, marks=LONG),
        pytest.param(3, [1, 0, 4], 0, marks=LONG),
        pytest.param(1, [0, 1], 1, marks=LONG),
        pytest.param(0, [1], 2, marks=LONG),
    ],
)
def test_each_row_is_there_once_after_going_back_across_resizes(site, saved, since, back):
    outputs = Outputs(site)
    outputs.save(saved)
    outputs.go_wrong(*since)
    assert outputs.finish(back) == []
    outputs.check()


@LONG
@pytest.mark.parametrize(("saved", "since", "back"), [(2, [0, 3], 2), (0, [2, 0], 0)])
def test_postgres_has_each_row_once_after_going_back_twice(site, postgres, saved, since, back):
    outputs = Outputs(site, postgres, only=["postgres"])
    outputs.save(saved)
    outputs.go_wrong(*since)
    ask(site.work(outputs.start(back, resume="before")), "suspend")
    assert outputs.finish(back) == []
    outputs.check()


@LONG
def test_rows_of_shards_that_ended_before_the_savepoint_stay(site):
    outputs = Outputs(site)
    for shards in (2, 4):
        site.shift(outputs.graph(), shards)
    outputs.save(2)
    outputs.go_wrong(4)
    assert outputs.finish(2) == []
    outputs.check()


@LONG
@pytest.mark.parametrize("seed", range(6))
def test_each_row_is_there_once_after_any_order_of_savepoints_returns_resizes_and_stops(site, seed):
    outputs, draw, names = Outputs(site), random.Random(seed), []
    for step in range(9):
        options = {}
        if names and draw.random() < 0.4:
            del names[draw.randrange(len(names)) + 1 :]
            options["resume"] = names[-1]
        run = site.work(outputs.start(draw.choice([0, 1, 2, 3]), **options), draw.choice([0, 3, 10]))
        if draw.random() < 0.5:
            ask(run, "savepoint", name := f"s{step}")
            names.append(name)
        site.add(6)
        ask(run, draw.choice(["suspend", "stop"]))
    assert outputs.finish(2, resume=names[0] if names else True) == []
    outputs.check()


@LONG
@pytest.mark.parametrize(("saved", "back", "then"), [(2, 0, 3), (0, 2, 0), (1, 1, 1)])
def test_a_run_that_dies_at_any_step_of_going_back_leaves_the_rest_to_the_next(site, monkeypatch, saved, back, then):
    outputs = Outputs(site, only=["lines-out", "rotated", "parquet", "csv", "sqlite"])
    outputs.save(saved)
    outputs.go_wrong(3, 0, 1)
    take_back, fsync, resume = SinkHandover._take_back, os.fsync, "before"
    for allowed in count(1, 3):
        syncs = count()

        def dying_fsync(file, syncs=syncs, allowed=allowed):
            if next(syncs) >= allowed:
                raise SystemError("killed")
            fsync(file)

        def dying(handover, given_up, dying_fsync=dying_fsync):
            monkeypatch.setattr(os, "fsync", dying_fsync)
            take_back(handover, given_up)

        monkeypatch.setattr(SinkHandover, "_take_back", dying)
        try:
            run = outputs.start(back if allowed % 2 else then, resume=resume)
        except RunFailedError:
            run = site.runs[-1]
        wait_until(lambda run=run: run.settled or run.status().ready)
        ask(run, "stop")
        # A kill would also end the threads in which other shards still take rows back.
        wait_until(lambda: not any(each.name.startswith("commit of ") for each in threading.enumerate()))
        monkeypatch.setattr(os, "fsync", fsync)
        resume = True
        if next(syncs) <= allowed or allowed > 40:
            break
    assert allowed > 4, "several runs have died"
    monkeypatch.setattr(SinkHandover, "_take_back", take_back)
    outputs.finish(then, resume=True)
    outputs.check()


@LONG
def test_rows_of_a_run_that_began_anew_stay_and_the_run_says_so(site):
    outputs = Outputs(site, only=["lines-out", "parquet", "sqlite"])
    ask(run := site.work(outputs.start(2)), "savepoint", "before")
    ask(run, "drain")
    other = site.work(site.start(outputs.graph(is_wrong=True, mode="append"), 2, resume=False), 0)
    ask(other, "drain")
    theirs = [(word, -n) for word, n in site.expected()]
    outputs.finish(2)
    assert all("began anew" in each for each in said(site.runs[-1], "sink.going_back") if "removes" in each)
    outputs.check(theirs)


@LONG
def test_lines_are_removed_from_a_file_that_logrotate_has_renamed(site):
    outputs = Outputs(site, only=["lines-out"])
    outputs.save(1)
    (site.folder / "lines.jsonl").rename(site.folder / "lines.jsonl.1")
    outputs.go_wrong(1)
    assert outputs.finish(1) == []
    outputs.check()


@LONG
def test_a_file_that_was_taken_away_is_named(site):
    outputs = Outputs(site, only=["lines-out"])
    outputs.save(1)
    (site.folder / "lines.jsonl").unlink()
    (warning,) = outputs.finish(1)
    assert "has lost 10 rows of earlier runs" in warning
    assert "lines.jsonl was deleted, shortened or moved elsewhere" in warning
