"""A graph that numbers the orders of each customer and writes a row for each order, and the check of these rows.

Files in a folder steer it, so that they work whichever process is alive: `last` has the number of orders at which the
source ends. The orders of one customer kill their worker while `poison` exists, and wait while `hold` exists.
"""

from __future__ import annotations

import asyncio
import os
import signal
import sqlite3
from collections import Counter
from contextlib import closing
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from time import monotonic
from typing import Any

import psycopg

import streamweave_lab as sw
from streamweave_lab.connectors import PostgresTable, SQLiteTable

PARTS = 3
CUSTOMERS = 20 * PARTS
"""A multiple of PARTS, so that the orders of a customer come from one part and stay in order."""
BATCH, BATCH_SECONDS = 5, 0.2
COLUMNS = {"id": "BIGINT", "number": "BIGINT", "total": "BIGINT"}


class Settings(sw.Config):
    note: str = sw.live("")


class Orders(sw.Source[int]):
    """Brings in 0, 1, 2, … slowly, and the rest at once when it knows the last one."""

    def __init__(self, name: str, last: Path, part: int = 0, of: int = 1) -> None:
        super().__init__(name)
        self.last, self.part, self.of = last, part, of

    def parts(self, number: int) -> list[Orders]:
        return [Orders(self.name, self.last, part, PARTS) for part in range(PARTS)] if number >= PARTS else [self]

    def configure(self, config: Settings) -> None:
        self.note = config.note

    def opened(self) -> None:
        self.next_at = monotonic() + BATCH_SECONDS

    def poll(self, limit: int) -> Any:
        first = self.position * self.of + self.part
        if self.last.exists():
            end = int(self.last.read_text())
        elif monotonic() < self.next_at:
            return sw.Wait(BATCH_SECONDS)
        else:
            self.next_at, end = monotonic() + BATCH_SECONDS, first + BATCH * self.of
        orders = list(range(first, end, self.of)[:limit])
        self.position += len(orders)
        return orders or sw.END

    def seek(self, position: int) -> None:
        self.position = position


def customer(order: int) -> int:
    return order % CUSTOMERS


def add(poison: Path, before: dict[str, int], order: int) -> dict[str, int]:
    if customer(order) == 0 and poison.exists():
        os.kill(os.getpid(), signal.SIGKILL)
    return {"id": order, "number": before["number"] + 1, "total": before["total"] + order}


async def approve(folder: Path, row: dict[str, int]) -> None:
    while customer(row["id"]) == 0 and (folder / "hold").exists():  # not a wait: it is the node's own code
        (folder / "held").touch()
        await asyncio.sleep(0.1)


def graph() -> sw.Graph:
    """Return the graph for `Shop.environment`. Its tables have no key, so a repeated row shows."""
    folder = Path(os.environ["SHOP_FOLDER"])
    count = sw.Reduce("count", partial(add, folder / "poison"), initial={"number": 0, "total": 0}, key=customer)
    sinks: list[Any] = [SQLiteTable("sqlite", os.environ["SHOP_SQLITE"], "orders", COLUMNS)]
    sinks.append(sw.ForEach("approve", partial(approve, folder)))
    if url := os.environ["SHOP_POSTGRES"]:
        sinks.append(PostgresTable("postgres", url, "orders", COLUMNS))
    return sw.Graph("shop", Orders("orders", folder / "last") >> count, *(count >> sink for sink in sinks))


@dataclass(frozen=True)
class Damage:
    """How many rows differ from those of a run without faults."""

    lost: int = 0
    doubled: int = 0
    wrong: int = 0


def damage(rows: list[tuple[int, int, int]], orders: int) -> Damage:
    """Compare rows with what `orders` orders must give, which is computed without the package."""
    so_far = (range(customer(order), order + 1, CUSTOMERS) for order in range(orders))
    right = {(each[-1], len(each), sum(each)) for each in so_far}
    seen = Counter(row[0] for row in rows)
    lost = sum(order not in seen for order in range(orders))
    return Damage(lost, len(rows) - len(seen), sum(row not in right for row in rows))


class Shop:
    """The files and tables of one run of the graph."""

    def __init__(self, folder: Path, postgres: str = "", sqlite: Path | None = None) -> None:
        self.folder, self.postgres, self.sqlite = folder, postgres, sqlite or folder / "shop.db"
        self.environment = {"SHOP_FOLDER": str(folder), "SHOP_SQLITE": str(self.sqlite), "SHOP_POSTGRES": postgres}
        self.orders = 0
        self._opened_at = monotonic()

    def close(self) -> None:
        """Let the source end, at an order that no part can have reached yet."""
        self.orders = int((monotonic() - self._opened_at + 10) / BATCH_SECONDS) * BATCH * PARTS
        (self.folder / "last.new").write_text(str(self.orders))
        (self.folder / "last.new").rename(self.folder / "last")

    def rows(self) -> dict[str, list[tuple[int, int, int]]]:
        """Return the rows of each table."""
        query = "SELECT id, number, total FROM orders"
        with closing(sqlite3.connect(self.sqlite, timeout=60)) as db:
            found = {"SQLite": db.execute(query).fetchall()}
        if self.postgres:
            with psycopg.connect(self.postgres) as server:
                found["PostgreSQL"] = server.execute(query).fetchall()
        return found

    def damage(self) -> dict[str, Damage]:
        """Return what is wrong in each table, after the run has ended."""
        return {table: damage(rows, self.orders) for table, rows in self.rows().items()}
