"""The service. The test installs a copy of this file, and an upgrade is a copy with another VERSION.

Each version has other keys and another unit in the state of `Totals`, and writes its number into all rows.
"""

from __future__ import annotations

from bisect import bisect_right
from pathlib import Path
from typing import Any

import streamweave_lab as sw
from streamweave_lab.connectors import JSONLines, JSONLinesFile, SQLiteTable

VERSION = 1

Row = dict[str, Any]


class Settings(sw.Config):
    folder: Path = Path("/var/lib/streamweave/shop")
    rises: list[int] = sw.live([])
    """The price rises by 1 at each of these sales."""


def priced(sale: Row, config: Settings) -> Row:
    return {**sale, "paid": sale["pieces"] * (1 + bisect_right(config.rises, sale["n"]))}


def row(kind: str, who: str, at: float, count: int, paid: int) -> Row:
    return {"kind": kind, "who": who, "at": int(at), "count": count, "paid": paid, "version": VERSION}


def account(sale: Row) -> str:
    return f"{VERSION}/{sale['customer']}"


class Totals(sw.KeyedStep):
    """Sends what a customer has bought so far. Customers are never idle for long, so none may expire."""

    state_version = VERSION
    bought = sw.PerKey((0, 0))

    def on_item(self, sale: Row) -> None:
        count, paid = self.bought
        count, paid = count + 1, paid // VERSION + sale["paid"]
        self.bought = count, paid * VERSION
        self.emit(self.out, row("total", sale["customer"], sale["n"], count, paid))

    def migrate(self, state: Any, version: int) -> Any:
        bought = {
            f"{VERSION}/{key.partition('/')[2]}": (count, paid // version * VERSION)
            for key, (count, paid) in state["values"]["bought"].items()
        }
        return {**state, "values": {"bought": bought}}


class Pauses(sw.KeyedStep):
    """Sends what a till has sold, when it has then sold nothing for 20 seconds."""

    in_order = True
    sold = sw.PerKey((0, 0))

    def on_item(self, sale: Row) -> None:
        count, paid = self.sold
        self.sold = count + 1, paid + sale["paid"]
        self.cancel()
        self.at(self.time + 20)

    def on_timer(self, time: float) -> None:
        self.emit(self.out, row("pause", self.key, time, *self.sold))
        self.forget()


class Baskets(sw.KeyedStep):
    """Sends a basket when it expires. Each has one sale, so the rows do not depend on when that is."""

    sale = sw.PerKey(None)

    def on_item(self, sale: Row) -> None:
        self.sale = sale

    def on_key_expired(self) -> None:
        self.emit(self.out, row("basket", self.sale["customer"], self.key, 1, self.sale["paid"]))


def minute_row(window: Row) -> Row:
    return row("minute", window["till"], window["start"].timestamp(), window["count"], window["paid"])


def period_row(window: Row) -> Row:
    return row("period", window["key"], window["start"].timestamp(), window["count"], window["paid"])


def store_of(minute: Row) -> str:
    return minute["who"][0]


def graph(config: Settings) -> sw.Graph:
    sales = JSONLines("sales", config.folder / "sales.jsonl", follow=True, time="at", lag=10)
    prices = sw.Map("prices", priced, config=Settings)
    sums = {"count": sw.count(), "paid": sw.sum("paid")}
    minutes = sw.Window("minutes", sums, sw.Tumbling("1min"), key="till")
    minute_rows = sw.Map("minute_rows", minute_row)
    periods = sw.Window("periods", sums, sw.Sliding("6min", every="3min"), key=store_of)
    table = SQLiteTable("table", config.folder / "shop.db", "minutes", key=["who", "at"])
    file = JSONLinesFile("file", config.folder / "rows.jsonl")
    return sw.Graph(
        "shop",
        sales >> prices >> minutes >> minute_rows >> table,
        minute_rows >> periods >> sw.Map("period_rows", period_row) >> file,
        prices >> Totals("totals", key=account, expire_after=60) >> file,
        prices >> Pauses("pauses", key="till") >> file,
        prices >> Baskets("baskets", key="n", expire_after=0.5) >> file,
    )
