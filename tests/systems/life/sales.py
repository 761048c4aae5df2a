"""The input of the service, what plain Python makes of it, and how the output differs from that.

This file does not use the package.
"""

from __future__ import annotations

import json
import math
import sqlite3
from bisect import bisect_right
from collections import Counter, defaultdict
from collections.abc import Collection, Iterable, Iterator
from contextlib import closing
from functools import lru_cache
from itertools import pairwise
from pathlib import Path
from random import Random
from typing import NamedTuple

BEGIN = 1_700_000_000
LAG, PAUSE, MINUTE, PERIOD, PERIOD_EVERY = 10, 20, 60, 360, 180
CUSTOMERS = 7
TILLS = [store + number for store in "abc" for number in "12"]


class Sale(NamedTuple):
    n: int
    at: int
    till: str
    customer: str
    pieces: int


class Row(NamedTuple):
    """A result. The first three fields say which one."""

    kind: str
    who: str
    at: int
    count: int
    paid: int


class Sales:
    """Appends sales to the file that the service follows. The seed decides what they are."""

    def __init__(self, path: Path, seed: int) -> None:
        self._path, self._random = path, Random(seed)
        self._rest = ""
        self.all: list[Sale] = []
        self.rises: list[int] = []
        """The price rises by 1 at each of these sales."""
        self.limit = math.inf
        """No sale has this number or a higher one."""
        path.touch()

    def sell(self, count: int = 1) -> None:
        """Append sales, which are up to LAG out of order. The last line stays unfinished, as a writer's buffer does."""
        random, lines = self._random, []
        for n in range(len(self.all), min(len(self.all) + count, self.limit)):
            at = BEGIN + 3 * n - random.randrange(LAG)
            sale = Sale(n, at, random.choice(TILLS), f"customer {n % CUSTOMERS}", random.randint(1, 9))
            self.all.append(sale)
            lines.append(json.dumps(sale._asdict()) + "\n")
        if lines:
            text = self._rest + "".join(lines)
            self._append(text[:-20], rest=text[-20:])

    def finish_line(self) -> None:
        self._append(self._rest, rest="")

    def _append(self, text: str, rest: str) -> None:
        with self._path.open("a") as file:
            file.write(text)
        self._rest = rest


# --- The plain computation ---


def results(sales: list[Sale], rises: list[int]) -> set[Row]:
    """Return all results that these sales have completed."""
    paid = [sale.pieces * (1 + bisect_right(rises, sale.n)) for sale in sales]
    complete = max(sale.at for sale in sales) - LAG
    minutes = _windows("minute", ((sale.till, sale.at, paid[sale.n]) for sale in sales), MINUTE, MINUTE, complete)
    periods = _windows("period", ((row.who[0], row.at, row.paid) for row in minutes), PERIOD, PERIOD_EVERY, complete)
    baskets = (Row("basket", sale.customer, sale.n, 1, paid[sale.n]) for sale in sales)
    pauses = (row for row in _pauses(sales, paid) if row.at <= complete)
    return {*minutes, *periods, *baskets, *pauses, *_totals(sales, paid)}


def _windows(kind: str, payments: Iterable[tuple[str, int, int]], size: int, every: int, complete: int) -> list[Row]:
    windows = defaultdict(list)
    for who, at, paid in payments:
        for start in range(at - at % every, at - size, -every):
            windows[who, start].append(paid)
    return [Row(kind, who, at, len(paid), sum(paid)) for (who, at), paid in windows.items() if at + size <= complete]


def _totals(sales: list[Sale], paid: list[int]) -> Iterator[Row]:
    counts, sums = Counter(), Counter()
    for sale in sales:
        counts[sale.customer] += 1
        sums[sale.customer] += paid[sale.n]
        yield Row("total", sale.customer, sale.n, counts[sale.customer], sums[sale.customer])


def _pauses(sales: list[Sale], paid: list[int]) -> Iterator[Row]:
    for till in TILLS:
        of_till = sorted((sale.at, paid[sale.n]) for sale in sales if sale.till == till)
        since_pause = []
        for (at, amount), (next_at, _) in pairwise([*of_till, (math.inf, 0)]):
            since_pause.append(amount)
            if next_at >= at + PAUSE:
                yield Row("pause", till, at + PAUSE, len(since_pause), sum(since_pause))
                since_pause = []


# --- The output ---

Written = tuple[Row, int]
"""A row, and the version of the service that wrote it."""


def read_output(folder: Path) -> list[Written]:
    """Return the rows of the table, and the whole lines of the files."""
    lines = [line for path in folder.glob("rows*.jsonl") for line in _whole_lines(path)]
    return [*map(_parsed, lines), *_table(folder / "shop.db")]


def _whole_lines(path: Path) -> list[str]:
    try:
        return path.read_text().split("\n")[:-1]
    except FileNotFoundError:  # a return to a savepoint has just removed it
        return []


@lru_cache(maxsize=200_000)
def _parsed(line: str) -> Written:
    fields = json.loads(line)
    version = fields.pop("version")
    return Row(**fields), version


def _table(path: Path) -> list[Written]:
    if not path.exists():
        return []
    with closing(sqlite3.connect(path, timeout=60)) as db:
        if not db.execute("SELECT 1 FROM sqlite_master WHERE name = 'minutes'").fetchone():
            return []
        rows = db.execute("SELECT kind, who, at, count, paid, version FROM minutes").fetchall()
    return [(Row(*fields), version) for *fields, version in rows]


def damage(written: list[Written], expected: set[Row], given_up: Collection[int] = ()) -> dict[str, list[Row]]:
    """Return the rows that are not as expected, by what is wrong. The versions `given_up` may have left no row."""
    times = Counter(row for row, _ in written)
    found = defaultdict(list)
    found["lost"] = [*(expected - times.keys())]
    found["doubled"] = [row for row, count in times.items() if count > 1]
    found["not taken back"] = [row for row, version in written if version in given_up]
    if unexpected := times.keys() - expected:
        right = {row[:3]: row for row in expected}
        for row in unexpected:
            found[_what_is_wrong(row, right.get(row[:3]))].append(row)
    return {what: sorted(rows) for what, rows in found.items() if rows}


def _what_is_wrong(row: Row, right: Row | None) -> str:
    if right is None:
        return "invented"
    return "cut" if row.count < right.count else "wrong"
