"""A graph that counts words in a file that grows, and ways to run it whose workers are threads of this process."""

from __future__ import annotations

import asyncio
import json
import sqlite3
from collections import Counter
from contextlib import closing
from pathlib import Path

import streamweave_lab as sw
from streamweave_lab.cluster.shard.tables import ShardLog
from streamweave_lab.connectors import JSONLinesFile, Lines
from tests.waiting import wait_until

PATIENCE = 120.0


def ask(run, verb, *arguments):
    return run.ask(verb, *arguments).result(PATIENCE)


def said(run, event):
    return [each.message for each in reversed(run.events) if each.event == event]


def one_more(count, word):
    return word, count[1] + 1


def as_row(change):
    word, count = change
    return {"word": word, "count": count}


class Site:
    def __init__(self, folder: Path, store=None) -> None:
        self.folder, self.words, self.runs = folder, [], []
        self.store = store or sw.SqliteStore(folder / "state.db")
        self.log = ShardLog(self.store, "site")
        self.add(0)

    def add(self, lines: int) -> None:
        new = [f"w{n % 7}" for n in range(len(self.words), len(self.words) + lines)]
        self.words += new
        with (self.folder / "in.txt").open("a") as file:
            file.writelines(f"{word}\n" for word in new)

    def graph(self, *before, after=(), sink=None):
        """Return the graph, with more nodes `before` and `after` the one that counts."""
        path = Lines("lines", self.folder / "in.txt", follow=True)
        for node in (*before, sw.Reduce("count", one_more, initial=("", 0), key=str), *after):
            path = path >> node
        row = sw.Map("row", as_row)
        sink = sink or JSONLinesFile("out", self.folder / "out.jsonl")
        return sw.Graph("site", path >> row >> sink, row >> sw.Count("seen"))

    def start(self, graph=None, shards=None, **options):
        """Start a run that resumes, with `shards=0` on one loop, and wait for its start."""
        where = {"host": "thread"} if shards == 0 else {"workers": 1, "shards": shards}
        self.runs.append(
            run := (graph or self.graph()).start(**{"store": self.store, "resume": True} | where | options)
        )
        if shards != 0:
            asyncio.run(run.started())
        return run

    def work(self, run, lines: int = 10):
        """Add lines, and wait until the run has counted all."""
        self.add(lines)
        wait_until(lambda: run.settled or run["seen"].count == len(self.words))
        assert run.failure is None
        return run

    def shift(self, graph=None, shards=None, **options):
        """Start a run, let it count more lines, and suspend it."""
        run = self.work(self.start(graph, shards, **options))
        assert ask(run, "suspend").committed
        return run

    def rows(self):
        lines = (line for file in self.folder.glob("out*.jsonl") for line in file.read_text().splitlines())
        return sorted((row["word"], row["count"]) for row in map(json.loads, lines))

    def expected(self):
        """Return the rows of an uninterrupted run."""
        return sorted((word, n + 1) for word, count in Counter(self.words).items() for n in range(count))

    def stored(self):
        """Return all that a later resume depends on."""
        with self.store.reading() as db:
            checkpoints = db.execute("SELECT id, graph FROM streamweave_checkpoints ORDER BY id").fetchall()
        return checkpoints, self.log.commits(), self.log.record().layout

    def damage(self, checkpoint: int, node: str = "count") -> None:
        with closing(sqlite3.connect(self.store.path)) as db, db:
            db.execute(
                "UPDATE streamweave_states SET data = x'00' WHERE checkpoint = ? AND node = ?", (checkpoint, node)
            )

    def close(self) -> None:
        for run in self.runs:
            if not run.settled:
                ask(run, "stop")
        self.store.close()
