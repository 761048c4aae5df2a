"""Graphs for the fire drills in which a service stays up, but is slow, fills up, loses items or gets no input.

A fire drill runs one of these graphs as a throwaway service, so that a runbook can be practised on it. The drill turns
the fault on from outside: it creates a file in the service's working directory, changes a setting, or stops a feed.

An order is just its number. `Orders` sends these, and `numbered_rows` writes a row for each to a file, in which the
drill finally checks that none was lost or doubled.
"""

from __future__ import annotations

import asyncio
from math import inf
from pathlib import Path

from streamweave_lab.config.model import live
from streamweave_lab.graph.fields.expressions import col
from streamweave_lab.graph.graph import Graph
from streamweave_lab.graph.source import END, Poll, Source, Wait
from streamweave_lab.helpers.clock import SYSTEM_CLOCK
from streamweave_lab.operators import Count, DeadLetters, Deduplicate, Expect, Lookup, Map, MapAsync, Route, count
from streamweave_lab.operators.windows.sizes import Tumbling
from streamweave_lab.operators.windows.window import Window
from streamweave_lab.runbooks.orders import TOTAL, Orders, OrdersConfig, numbered_rows


class ShopConfig(OrdersConfig):
    """The settings that the drills change."""

    # `live` declares a setting that can change while the graph runs.
    audit_every: int = live(1, ge=1)  # audit only every n-th order
    highest_price: int = live(100, ge=0)


def _audit_seconds() -> float:
    is_slow = Path("audits-are-slow").exists() and not Path(TOTAL).exists()  # the drill's last orders need not wait
    return 0.25 if is_slow else 0.0


async def _audit(order: int, config: ShopConfig) -> int:
    if order % config.audit_every == 0:
        await asyncio.sleep(_audit_seconds())
    return order


def audit(concurrency: int = 4) -> MapAsync[int, int]:
    """Return a step that awaits an audit of each order. Audits are slow while the file `audits-are-slow` exists."""
    return MapAsync("audit", _audit, config=ShopConfig, concurrency=concurrency)


def audited() -> Graph:
    """Return a shop that audits its orders."""
    return Graph("shop", numbered_rows(Orders("orders") >> audit(concurrency=16)))


def _price(order: int) -> int:
    return order % 10 * 10  # made up: 0, 10, … 90


def _check_price(order: int, config: ShopConfig) -> int:
    if (price := _price(order)) > config.highest_price:
        raise ValueError(f"the price {price} is above {config.highest_price}")
    return order


def priced() -> Graph:
    """Return a shop that refuses orders above `highest_price`, and keeps them. Prices go up to 90."""
    check = Map("check", _check_price, config=ShopConfig)
    return Graph("shop", numbered_rows(Orders("orders") >> check), check.error >> DeadLetters("refused"))


async def _pay(order: int) -> int:
    if _has_lost_an_answer():
        await asyncio.Event().wait()
    return order


def _has_lost_an_answer() -> bool:
    if is_lost := Path("lost-answer").exists():
        Path("lost-answer").unlink()
    return is_lost


def paying() -> Graph:
    """Return a shop that asks for each payment. One call never returns when the file `lost-answer` appears."""
    pay = MapAsync("pay", _pay, concurrency=1)
    return Graph("shop", numbered_rows(Orders("orders") >> pay), pay.error >> DeadLetters("unpaid"))


def _excess(order: int, config: ShopConfig) -> int:
    return _price(order) - config.highest_price


def screened() -> Graph:
    """Return a shop that sends orders above `highest_price` to a review. Prices go up to 90."""
    orders = Orders("orders")
    screen = Route("screen", review=lambda excess: excess > 0)
    priced = orders >> Map("excess", _excess, config=ShopConfig) >> screen
    branches = screen["review"] >> Count("reviewed"), screen.rest >> Count("shipped")
    return Graph("shop", numbered_rows(orders), priced, *branches)


class Payments(Source[float]):
    """A source of payment times, which another program appends to the file `payments`. It ends when the drill does."""

    time = float  # the function that gives an item's event time: here the item is that time
    lag = 0.5  # seconds by which items may be out of order

    def poll(self, limit: int) -> Poll[float]:
        """Return the new complete lines."""
        if Path(TOTAL).exists():  # the drill creates this file to end its service
            return END
        # `position` counts the lines that were sent. The last part of the split is empty, or an unfinished line.
        lines = Path("payments").read_text().split("\n")[self.position : -1][:limit]
        self.position += len(lines)
        if not lines:
            return Wait(0.2)
        return [*map(float, lines)]

    def seek(self, position: int) -> None:
        """Continue with this line."""
        self.position = position


def paid() -> Graph:
    """Return a shop that counts the orders and payments of each second, and so waits for both sources."""
    orders = Orders("orders")
    orders.time = lambda _: SYSTEM_CLOCK.wall()  # the event time of an order is when it is sent
    seconds = Window("seconds", count(), Tumbling(seconds=1))
    return Graph("shop", numbered_rows(orders), orders >> seconds, Payments("payments") >> seconds >> Count("closed"))


def expecting_payments() -> Graph:
    """Return a shop that expects a payment at least every 3 s. No window waits for the payments."""
    payments = Payments("payments") >> Count("paid")
    return Graph("shop", numbered_rows(Orders("orders")), payments, quiet={"payments": 3})


def _time_of_sale(order: int) -> float:
    """Return the event time of an order: now, or 3 s ago for every other order while the fault is on."""
    is_delayed = order % 2 and Path("slow-till").exists()
    return SYSTEM_CLOCK.wall() - (3 if is_delayed else 0)


def counted() -> Graph:
    """Return a shop that counts the orders of each second. Half come 3 s late while the file `slow-till` exists."""
    orders = Orders("orders")
    orders.time = _time_of_sale
    orders.lag = 0.5
    seconds = Window("seconds", count(), Tumbling(seconds=1))
    return Graph("shop", numbered_rows(orders), orders >> seconds >> Count("closed"))


def _receipt(order: int) -> str:
    """Return a key. The first are long, so that memory grows within seconds, but a forgotten drill does not fill it."""
    return str(order).zfill(10_000 if order < 8000 else 0)


def remembering(expire_after: float | None = None) -> Graph:
    """Return a shop that drops repeated receipts. By default it remembers each one for ever."""
    unique = Deduplicate("unique", _receipt, inf, expire_after=expire_after)
    return Graph("shop", numbered_rows(Orders("orders") >> unique))


def forgetting() -> Graph:
    """Return that shop after its repair: it forgets a receipt after 2 s."""
    return remembering(expire_after=2)


def _voucher(order: int) -> int:
    return order % 950


def with_vouchers(hold: int = 1000) -> Graph:
    """Return a shop that mails each order, and each new voucher. There are 950, and it has room for `hold`."""
    orders = Orders("orders")
    vouchers = Deduplicate("vouchers", _voucher, inf, hold=hold)
    mail = Count("mail")  # it gets each order too, or it would run dry when no voucher is new
    return Graph("shop", numbered_rows(orders), orders >> vouchers >> mail, orders >> mail)


def with_room_for_vouchers() -> Graph:
    """Return that shop after its repair."""
    return with_vouchers(hold=1_000_000)


def _time_before_relay(_order: int) -> float:
    return SYSTEM_CLOCK.wall() - (3600 if Path("slow-relay").exists() else 0)


def relayed() -> Graph:
    """Return a shop whose rows may be a minute old. Orders arrive after an hour while the file `slow-relay` exists."""
    orders = Orders("orders")
    orders.time = _time_before_relay
    return Graph("shop", numbered_rows(orders), max_age={"rows": "1min"})


def _article(_order: int) -> dict[str, str]:
    return {"article": "TEA" if Path("capitals").exists() else "tea"}


def with_prices() -> Graph:
    """Return a shop that looks up the price of each order. It finds none while the file `capitals` exists."""
    orders = Orders("orders")
    prices = Lookup("prices", [{"article": "tea", "price": 3}], on="article")
    return Graph("shop", numbered_rows(orders), orders >> Map("article", _article) >> prices >> Count("priced"))


def with_rules() -> Graph:
    """Return a shop that expects known articles. It gets none while the file `capitals` exists."""
    orders = Orders("orders")
    checks = Expect("checks", known=col("article") == "tea")
    return Graph("shop", numbered_rows(orders), orders >> Map("article", _article) >> checks >> Count("checked"))
