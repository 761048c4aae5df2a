"""Graphs that read folders in every format, which an earlier version left at many places.

`write_folders` runs them with that version's code, `test_folders` with today's. So this file uses public names only,
and the graphs must stay as they are. All paths are relative to the working directory.
"""

from __future__ import annotations

import asyncio
import re
from collections.abc import Callable
from contextlib import closing
from dataclasses import dataclass
from functools import partial
from itertools import cycle, product
from typing import Any, NamedTuple

import streamweave_lab as sw
from streamweave_lab import connectors

FILES, ROWS_IN_A_FILE, SHARDS = 5, 4, 3
LEFTOVER = 900
"""The rows of files that only earlier versions read have numbers from here on."""


@dataclass
class Row:
    tag: str
    value: float
    note: str


FOLDERS: dict[str, tuple[str, dict[str, Any]]] = {
    "lines": ("Lines", {}),
    "json-lines": ("JSONLines", {}),
    "csv": ("CSV", {}),
    "csv-typed": ("CSV", {"types": Row}),
    "csv-packed": ("CSV", {"types": "guess"}),
    "syslog": ("Syslog", {"year": 2025}),
    "parquet": ("Parquet", {}),
    "arrow": ("Arrow", {}),
    "xlsx": ("XLSX", {"types": Row}),
    "json-array": ("JSONArray", {"types": Row}),
    "lines-and-leftovers": ("Lines", {}),
    "json-array-and-leftovers": ("JSONArray", {}),
}
"""The class and the options of the sources of each folder."""

CUTS, CUTS_OF_PARTS = (0, 2, 4, 7, 18, 20), (3, 4, 3, 4, 0)
"""After how many rows, refused ones included, the source or each of its parts was suspended."""


class Case(NamedTuple):
    folder: str
    is_timed: bool
    follows: bool
    cut: int

    @property
    def name(self) -> str:
        return f"{self.folder}{'-timed' * self.is_timed}{'-followed' * self.follows}-{self.cut}"


def cases(where: str) -> list[Case]:
    """Return all combinations for one folder on one loop; or for "workers" all folders, whose options take turns."""
    if where in FOLDERS:
        return [Case(*each) for each in product([where], (False, True), (False, True), CUTS)]
    others = cycle([(False, False), (True, False), (False, True)])
    kinds = [(name, *each) for name in FOLDERS if "leftovers" not in name for each in ((True, True), next(others))]
    return [Case(*kind, cut) for kind, cut in zip(kinds, cycle(CUTS_OF_PARTS))]


def number(row: Any) -> int:
    """Return the number of a row of any format, or of its text."""
    return int(re.findall(r"row-(\d+)", repr(row))[0])


def time(row: Any) -> float:
    """Return an event time by which each file overlaps with the next ones."""
    file, index = divmod(number(row) % LEFTOVER, ROWS_IN_A_FILE)
    return 10.0 * file + 7.0 * index


def noted(turn: int, item: Any) -> tuple[int, int, str]:
    """Return which run has sent a row, its number, and the row as text."""
    if isinstance(item, sw.Failure):
        return turn, number(item.item), "refused"
    return turn, number(item), repr(item)


def held(kind: Any, position: int) -> type:
    """Return a subclass with the same name and state that sends nothing after this position."""

    def poll(self: Any, limit: int) -> Any:
        left = position - self.position
        return kind.poll(self, min(limit, left)) if left > 0 else sw.Wait(1.0)

    return type(kind.__name__, (kind,), {"poll": poll})


def graph(where: str, turn: int, beyond: int | None) -> sw.Graph:
    """Return the graph of the run number `turn`, whose sources stop `beyond` rows after their cuts; None for never."""
    lines = []
    for case in cases(where):
        name, options = FOLDERS[case.folder]
        kind = getattr(connectors, name) if beyond is None else held(getattr(connectors, name), case.cut + beyond)
        timing = {"time": time, "lag": 50.0} if case.is_timed else {}
        source = kind(f"read-{case.name}", f"in/{case.folder}", follow=case.follows, **timing, **options)
        note = sw.Map(f"note-{case.name}", partial(noted, turn))
        lines += [source >> note >> sw.Collect(case.name), source.error >> note]
    return sw.Graph(where, *lines)


def positions(run: Any) -> dict[str, int]:
    """Return how many rows the source of each case has read."""
    sources = (node for node in run.status().nodes if node.role == "source")
    return {node.name.removeprefix("read-"): node.position or 0 for node in sources}


async def run_until(where: str, drawn: sw.Graph, has_come: Callable[[Any], Any], *, drains: bool = False) -> Any:
    """Resume from the store, await `has_come(run)`, and suspend or drain the run. Return it."""
    workers = {"workers": 2, "shards": SHARDS} if where == "workers" else {}
    with closing(sw.SqliteStore("state.db", keep=1)) as store:
        run = drawn.start(store=store, resume=True, checkpoint_every=1e6, **workers)
        try:
            async with asyncio.timeout(120):
                if workers:
                    await run.started()
                await has_come(run)
                await (run.drain(120) if drains else run.suspend())
                await run.done()
        finally:
            if not run.settled:
                await run.stop()
    return run
