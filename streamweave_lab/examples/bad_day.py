"""The world around the shop of lesson 12, and the checks of its exercises. Reading this file spoils the lesson.

Each feed is seeded and endless. Its trouble begins within a minute and stays, so a late look finds it too.
Each check runs one part of the shop in virtual time, and compares what leaves it with plain Python's answer.
A check's message repeats the complaint, and never names its cause.
"""

from __future__ import annotations

import asyncio
import warnings
from collections import Counter
from collections.abc import Callable, Iterable, Iterator
from contextlib import redirect_stderr
from datetime import UTC, datetime, timedelta
from functools import cache, partial
from io import StringIO
from itertools import count, islice
from random import Random
from tempfile import TemporaryDirectory
from typing import Any
from zlib import crc32

import streamweave_lab as sw
from streamweave_lab.helpers.clock import SYSTEM_CLOCK

Row = dict[str, Any]

CATALOGUE = [
    {"product": "tea", "category": "food"},
    {"product": "cake", "category": "food"},
    {"product": "spoon", "category": "kitchen"},
    {"product": "teapot", "category": "kitchen"},
]
_CENTS = {"tea": 450, "cake": 1250, "spoon": 75, "teapot": 8950}
"""A spoon in cents is less than a teapot in euros, so the size of a price does not tell its unit."""
_DEMAND = ("tea", "tea", "tea", "cake", "spoon", "teapot")
_TOWNS = {"10115": "Berlin", "20095": "Hamburg", "50667": "Cologne"}

_GAP = timedelta(seconds=0.1)
_TIME_TO_PAY = timedelta(seconds=1)
_BANK_CHANGES_AT = 250
"""The number of an order. A finding needs 200 good items to compare with."""
_APP_CHANGES_AT = 400
"""The number of an order. Forty seconds are enough to press Compare first."""
_CHECKED_DAY = datetime(2024, 6, 1, tzinfo=UTC)
_CHECKED_ITEMS = 600
_GIFT_CENTS = 5000


def feeds() -> tuple[sw.Replay[Row], ...]:
    """Return the sources `parcels`, `clicks`, `orders` and `payments`. They serve one run.

    Their day begins when the first item is read, so that a slow start does not make the data old.
    """

    @cache
    def opened() -> datetime:
        return datetime.fromtimestamp(int(SYSTEM_CLOCK.wall()), UTC) - _TIME_TO_PAY  # no payment is from the future

    def once_opened(feed: Callable[[datetime], Iterator[Row]]) -> Iterator[Row]:
        yield from feed(opened())

    return (
        _source("parcels", once_opened(_parcels)),
        _source("clicks", once_opened(partial(_clicks, gap=_GAP))),
        _source("orders", once_opened(_orders)),
        _source("payments", _payments(once_opened(_orders))),
    )


async def ask_post_office(parcel: Row) -> Row:
    """Return the parcel with its `town`. Raises: ValueError if its postcode is unknown."""
    await asyncio.sleep(0.02)
    if parcel["postcode"] not in _TOWNS:
        raise ValueError(f"no town has the postcode {parcel['postcode']}; ask the customer")
    return {**parcel, "town": _TOWNS[parcel["postcode"]]}


async def ask_courier(parcel: Row) -> Row:
    """Return the parcel with the `label` for its town."""
    await asyncio.sleep(0.45)  # so the fewest calls that pass the check also keep up on a real clock
    return {**parcel, "label": _label(parcel["parcel"], parcel["town"])}


def ask_customer(order: str) -> str:
    """Return the right postcode for an order, such as "A00005", whose customer has mistyped it."""
    if not isinstance(order, str):
        raise TypeError('ask_customer takes the name of an order, such as parcel["order"]')
    return [*_TOWNS][int(order[1:]) % len(_TOWNS)]


def check_warehouse(part: sw.Part) -> None:
    """Check that each parcel with a known postcode gets its label in time. Raises: AssertionError."""
    parcels = [*islice(_parcels(_CHECKED_DAY), _CHECKED_ITEMS)]
    run = _run(part, _source("parcels", parcels) >> part, part.error >> sw.DeadLetters("dead"))
    wanted = [_label(each["parcel"], _TOWNS[each["postcode"]]) for each in parcels if each["postcode"] in _TOWNS]
    _compare("labels", [each.get("label") for each in _sent(run, "labels")], wanted)
    waited = run.status().uptime - len(parcels) * _GAP.total_seconds()
    if waited > 3:
        raise AssertionError(f"The last of {len(parcels)} parcels waited {waited:.0f} seconds.")


def check_website(part: sw.Part) -> None:
    """Check that the counts are right, and that a week needs no more memory than two days. Raises: AssertionError."""
    clicks = _rare_clicks(days=2)
    run = _run(part, _source("clicks", clicks) >> part)
    for port, key in {"products": "product", "visits": "visit"}.items():
        wanted = Counter(each[key] for each in clicks if not each["robot"])
        found = {each[key]: each["clicks"] for each in _sent(run, port)}
        _compare(f"counts of {port}", found.items(), wanted.items())
    if _bytes_after(part, days=7) > 1.3 * _bytes_after(part, days=2):
        raise AssertionError("The counts are right, but the shop would still not last the week.")


def check_accounts(part: sw.Part) -> None:
    """Check that each order is reported as paid or as unpaid, whichever is true. Raises: AssertionError."""
    orders = [*islice(_orders(_CHECKED_DAY), _CHECKED_ITEMS)]
    payments = [*_payments(orders)]
    run = _run(part, _source("orders", orders) >> part.orders, _source("payments", payments) >> part.payments)
    unpaid = {each["order"] for each in orders if not _is_paid(each)}
    paid = {each["order"] for each in orders} - unpaid
    _compare("reminders", [each["order"] for each in _sent(run, "unpaid")], unpaid)
    _compare("paid orders", [each["order"] for each in _sent(run, "paid")], paid)


def check_sales(part: sw.Part) -> None:
    """Check the revenue of each category to the cent, the gifts, and the part's rule. Raises: AssertionError."""
    orders = [*islice(_orders(_CHECKED_DAY), _CHECKED_ITEMS)]
    run = _run(part, _source("orders", orders) >> part)
    rows = _sent(run, "revenue")
    categories = {each["product"]: each["category"] for each in CATALOGUE}
    for category in sorted({*categories.values()}):
        sold = [each for each in orders if categories[each["product"]] == category]
        taken = sum(map(_cents_of, sold)) / 100
        reported = sum(each["euros"] for each in rows if each["category"] == category)
        if round(reported, 2) != taken:
            raise AssertionError(f"The report has {reported:,.2f} euros for {category}, and the till has {taken:,.2f}.")
    large = [each["order"] for each in orders if _cents_of(each) >= _GIFT_CENTS]
    _compare("gifts", [each["order"] for each in _sent(run, "gifts")], large)
    rules = [rule for node in run.status().nodes for rule in node.rules or ()]
    if any(rule.broken for rule in rules if rule.name == "usual_total"):
        raise AssertionError("The results are right, but the rule usual_total still breaks. Put your cure before it.")


def check_correction(fix: Callable[[Row], Row]) -> None:
    """Check that `fix` sends each refused parcel to its own customer, and changes no more. Raises: AssertionError."""
    refused = [each for each in islice(_parcels(_CHECKED_DAY), _CHECKED_ITEMS) if each["postcode"] not in _TOWNS]
    if fix(dict(refused[0])) is None:
        raise AssertionError("Your function returns nothing. It must return the corrected parcel.")
    wrong = [each for each in refused if fix(dict(each)) != each | {"postcode": ask_customer(each["order"])}]
    if wrong:
        raise AssertionError(f"Of {len(refused)} refused orders, {len(wrong)} would not reach their customers whole.")


def _parcels(opened: datetime) -> Iterator[Row]:
    random = Random(1)  # noqa: S311 - sample data
    for number in count():
        postcode = "00000" if number % 50 == 5 else random.choice([*_TOWNS])
        at = opened + number * _GAP
        yield {"parcel": number, "order": f"A{number:05}", "at": at, "typed": postcode, "postcode": postcode}


def _label(parcel: int, town: str) -> str:
    return f"{town}-{crc32(str(parcel).encode()):08X}"


def _clicks(opened: datetime, gap: timedelta) -> Iterator[Row]:
    """Yield the clicks of four visits at a time, in turn. Each visit has three clicks."""
    random = Random(2)  # noqa: S311 - sample data
    for number in count():
        visit = number // 12 * 4 + number % 4
        yield {"visit": visit, "at": opened + number * gap, "product": random.choice(_DEMAND), "robot": visit % 10 == 9}


def _orders(opened: datetime) -> Iterator[Row]:
    random = Random(3)  # noqa: S311 - sample data
    for number in count():
        product = random.choice(_DEMAND)
        client = random.choice(["web", "web", "app 1" if number < _APP_CHANGES_AT else "app 2"])
        yield {
            "order": f"A{number:05}",
            "at": opened + number * _GAP,
            "client": client,
            "product": product,
            "quantity": random.randint(1, 3),
            "price": _CENTS[product] if client == "app 2" else _CENTS[product] / 100,
        }


def _cents_of(order: Row) -> int:
    return int(order["quantity"]) * _CENTS[order["product"]]


def _payments(orders: Iterable[Row]) -> Iterator[Row]:
    for number, order in enumerate(orders):
        reference = order["order"] if number < _BANK_CHANGES_AT else f"SHOP/{order['order']}"
        yield {"reference": reference, "at": order["at"] + _TIME_TO_PAY, "accepted": _is_paid(order)}


def _is_paid(order: Row) -> bool:
    return int(order["order"][1:]) % 20 != 7


def _source(name: str, rows: Iterable[Row]) -> sw.Replay[Row]:
    return sw.Replay(name, rows, time="at", speed=1)


def _rare_clicks(days: int) -> list[Row]:
    """Return four visits for every six hours. Their visitors pause for almost 20 seconds."""
    clicks = islice(_clicks(_CHECKED_DAY, timedelta(seconds=4.9)), days * 4 * 12)
    return [{**each, "at": each["at"] + each["visit"] // 4 * timedelta(hours=6)} for each in clicks]


def _bytes_after(part: sw.Part, days: int) -> int:
    """Return the size of the website's state. The run is suspended, because the end of event time may empty it."""
    with TemporaryDirectory() as folder:
        run = _run(part, _source("clicks", _rare_clicks(days)) >> part, at_end="suspend", store=sw.FolderStore(folder))
    sinks = {_sink_of(port) for port in part.outputs}
    return sum(node.state_bytes or 0 for node in run.status().nodes if node.name not in sinks)


def _run(part: sw.Part, *paths: Any, **options: Any) -> Any:
    """Run a part with a sink at each output but `error`, so that a mistake in a cure raises its own error."""
    sinks = [port >> sw.Collect(_sink_of(name)) for name, port in part.outputs.items() if name != "error"]
    # A run's warnings would name the cause. A notebook prints them, and a script gets Python's warnings.
    with redirect_stderr(StringIO()), warnings.catch_warnings(action="ignore", category=RuntimeWarning):
        return sw.Graph("check", *paths, *sinks).run_to_end(**options)


def _sink_of(port: str) -> str:
    return f"checked_{port}"


def _sent(run: Any, port: str) -> list[Row]:
    if _sink_of(port) not in {node.name for node in run.status().nodes}:
        raise AssertionError(f"The part has no output {port!r}. Name it in outputs=, because the shop needs it.")
    return [*run[_sink_of(port)].items]


def _compare(what: str, found: Iterable[object], wanted: Iterable[object]) -> None:
    """Compare in any order. The message has only counts, because the items would give the cause away."""
    got, due = Counter(found), Counter(wanted)
    if got != due:
        raise AssertionError(f"Of the {what}, {(got - due).total()} are wrong and {(due - got).total()} are missing.")
