"""Ordinary services of different shapes. They know nothing of the troubles that are planted in them."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

import streamweave_lab as sw
from tests.troubles.systems import Feed, Publish, Table, Topic

Row = dict[str, Any]


class Settings(sw.Config):
    limit: int = sw.live(100)
    region: str = "north"


def parse(row: Row) -> Row:
    return {**row, "amount": float(row["amount"])}


async def locate(row: Row) -> Row:
    await asyncio.sleep(0.02)
    return {**row, "city": row["key"].upper()}


class Watchdog(sw.KeyedStep):
    """Reports a sensor that has sent nothing for five minutes."""

    in_order = True  # both plants send the same keys, so their merged rows are out of order

    def on_item(self, _: Row) -> None:
        self.cancel()
        self.at(self.time + 300)

    def on_timer(self, time: float) -> None:
        self.emit(self.out, {"key": self.key, "silent_since": time - 300})


def shop() -> list[Any]:
    """Sums of each minute."""
    minutes = sw.Window("minutes", {"sum": sw.sum("amount")}, sw.Tumbling("1min"), key="key")
    return [Topic("sales", time="at", lag=5) >> sw.Map("parse", parse) >> minutes >> Table("sums")]


def payments() -> list[Any]:
    """A join of two sources."""
    paid = sw.IntervalJoin("paid", "id", "id", within=(30, 60), flat=True)
    income = sw.Window("income", {"n": sw.count()}, sw.Tumbling("2min"))
    return [
        Topic("orders", time="at", lag=5) >> sw.Map("check", parse) >> paid.left,
        Topic("payments", time="at", lag=5) >> paid.right,
        paid >> income >> Table("books"),
    ]


def clicks() -> list[Any]:
    """Enrichment by another system. Its source has one timeline, and does not know its backlog."""
    recent = sw.Window("recent", {"n": sw.count()}, sw.Sliding("5min", every="1min"), key="city")
    located = sw.MapAsync("locate", locate, concurrency=8)
    return [Feed("clicks", time="at", lag=5) >> sw.Map("clean", parse) >> located >> recent >> Publish("visits")]


def sensors() -> list[Any]:
    """Keyed state with timers, for two plants."""
    calibrate, watchdog, table = sw.Map("calibrate", parse), Watchdog("watchdog", key="key"), Table("plant")
    means = sw.Window("means", {"mean": sw.mean("amount")}, sw.Sliding("4min", every="2min"), key="key")
    return [
        Topic("boilers", time="at", lag=5) >> calibrate,
        Topic("pumps", time="at", lag=5) >> calibrate,
        calibrate >> watchdog >> table,
        watchdog.late >> sw.Count("stale"),
        calibrate >> means >> table,
    ]


def rides() -> list[Any]:
    """Two sources that meet in a window, one of them after a call."""
    demand = sw.Window("demand", {"n": sw.count()}, sw.Sliding("6min", every="2min"), key="key")
    route = sw.MapAsync("route", locate, concurrency=4, ordered=False)
    return [
        Topic("taxis", time="at", lag=5) >> sw.Map("fare", parse) >> route >> demand,
        Feed("bikes", time="at", lag=5) >> demand,
        demand >> Publish("prices"),
    ]


def logs() -> list[Any]:
    """No event time at all."""
    decode = sw.Map("decode", parse)
    severe = sw.Filter("severe", sw.col("amount") > 6)
    return [
        Topic("lines") >> decode >> sw.Batches("lists", items=50, seconds=60) >> Publish("archive"),
        decode >> severe >> sw.ForEach("page", locate, concurrency=2),
    ]


def billing() -> list[Any]:
    """Windows of an hour."""
    hours = sw.Window("hours", {"sum": sw.sum("amount")}, sw.Tumbling("1h"), key="key")
    daily = sw.Window("days", {"sum": sw.sum("sum")}, sw.Tumbling("24h"))
    return [Topic("usage", time="at", lag=60) >> sw.Map("rate", parse) >> hours >> daily >> Table("bills")]


@dataclass(frozen=True)
class Service:
    """A service, and where things can go wrong in it."""

    draw: Callable[[], list[Any]]
    sources: tuple[str, ...]
    """The first one feeds `step`."""
    step: str
    """The node that calls `parse`."""
    sink: str
    traits: set[str]
    call: str | None = None
    """The node that awaits `locate`."""

    @property
    def name(self) -> str:
        return self.draw.__name__


_TIME = {"event time", "short windows"}
_TOPIC = _TIME | {"partitions", "timed partitions"}

SERVICES = {
    each.name: each
    for each in (
        Service(shop, ("sales",), "parse", "sums", _TOPIC | {"table"}),
        Service(clicks, ("clicks",), "clean", "visits", _TIME | {"call", "sliding", "publishes"}, "locate"),
        Service(payments, ("orders", "payments"), "check", "books", _TOPIC | {"table", "two sources"}),
        Service(logs, ("lines",), "decode", "archive", {"partitions", "call", "publishes"}, "page"),
        Service(sensors, ("boilers", "pumps"), "calibrate", "plant", _TOPIC | {"table", "two sources", "sliding"}),
        Service(
            rides,
            ("taxis", "bikes"),
            "fare",
            "prices",
            _TOPIC | {"call", "two sources", "sliding", "publishes"},
            "route",
        ),
        Service(billing, ("usage",), "rate", "bills", {"partitions", "event time", "long windows"}),
    )
}
