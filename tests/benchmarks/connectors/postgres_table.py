"""PostgresTable in a run in real time, against a bare loop that gives the same items to psycopg's COPY.

The loop takes the fields from each dict and calls `write_row`, all in one transaction. Times are wall time, with the
server on the same machine.
"""

from __future__ import annotations

import asyncio
import gc
import sys
from collections.abc import Callable
from functools import partial
from operator import itemgetter
from pathlib import Path
from tempfile import TemporaryDirectory
from time import perf_counter
from typing import Any

import psycopg

import streamweave_lab as sw
from streamweave_lab.connectors import PostgresTable
from tests.benchmarks.connectors.files import flights
from tests.benchmarks.report import Result, alone, answer, median, sized, told
from tests.postgres import Server

ROWS = sized(500_000, quick=200_000)
GROUP = f"PostgresTable, {ROWS:,} rows of 8 columns: speed of a whole run / speed of a bare COPY loop"
BAR = 0.6
COLUMNS = "id bigint, time float8, carrier text, origin text, tailnum text, delay bigint, distance bigint, price float8"

Items = list[dict[str, Any]]


def _bare(url: str, items: Items) -> None:
    values = itemgetter(*items[0])
    with psycopg.connect(url) as db, db.cursor().copy("COPY flights FROM STDIN") as copy:
        for item in items:
            copy.write_row(values(item))


def _run(url: str, items: Items, *, has_store: bool) -> None:
    async def main(store: sw.SqliteStore | None) -> None:
        await (
            sw.Graph("load", sw.Replay("items", items) >> PostgresTable("rows", url, "flights"))
            .start(store=store)
            .done()
        )

    with TemporaryDirectory() as folder:
        asyncio.run(main(sw.SqliteStore(Path(folder, "state.db")) if has_store else None))


CASES = {
    "PostgresTable / COPY": partial(_run, has_store=False),
    "PostgresTable with a store / COPY": partial(_run, has_store=True),
}


def _seconds(server: Server, write: Callable[[str, Items], None], items: Items) -> float:
    with psycopg.connect(url := server.new_schema(), autocommit=True) as db:
        db.execute(f"CREATE TABLE flights ({COLUMNS})")
        db.execute("CHECKPOINT")
        gc.collect()
        began = perf_counter()
        write(url, items)
        seconds = perf_counter() - began
        assert db.execute("SELECT count(*) FROM flights").fetchone() == (ROWS,)
        db.execute("DROP TABLE flights")
    return seconds


def measured(rounds: int) -> dict[str, float]:
    """Return the median ratio of each case. Sink and baseline take turns, so that both meet the same noise."""
    items = list(flights(ROWS))
    ratios: dict[str, list[float]] = {name: [] for name in CASES}
    with Server() as server:
        for _ in range(rounds):
            for name, run in CASES.items():
                ratios[name].append(_seconds(server, _bare, items) / _seconds(server, run, items))
    return {name: median(each) for name, each in ratios.items()}


def measure(rounds: int) -> list[Result]:
    """Measure all cases in a process of their own."""
    told("postgres_table")
    ratios = alone("postgres_table", rounds)
    return [Result(GROUP, name, ratio, "×", BAR, at_least=True) for name, ratio in ratios.items()]


if __name__ == "__main__":
    answer(measured(int(sys.argv[1])))
