"""A live feed of orders, and the description of any list of items."""

from datetime import UTC, datetime
from itertools import count
from random import Random

import streamweave_lab as sw
from streamweave_lab.testing.loop import run_virtual


def orders(seed=0):
    """Yield orders with all that changes in a healthy feed: counters, clocks, a long tail and rare fields."""
    dice = Random(seed)
    for number in count():
        seconds = 1_700_000_000 + number // 100
        at = datetime.fromtimestamp(seconds, UTC)
        yield {
            "id": number,
            "seconds": seconds,
            "at": at,
            "iso": at.isoformat(),
            "price": round(dice.lognormvariate(3, 1), 2),
            "qty": dice.choice([1, 1, 1, 2, 3]),
            "temp": dice.gauss(20, 3),
            "country": dice.choices(["DE", "FR", "US", "LU"], [50, 30, 19.9, 0.1])[0],
            "user": None if dice.random() < 0.03 else f"u{dice.randrange(5000)}",
            "ship": {"city": dice.choice(["Oslo", "Rome"]), "express": dice.random() < 0.2},
            "lines": [0] * dice.randrange(4),
        } | ({"coupon": "X"} if dice.random() < 0.002 else {})


def described(items, *, full=False, config=None, **options):
    async def look():
        run = sw.Graph("g", sw.Replay("rows", items) >> sw.Count("all"), **options).start(config=config)
        found = await run.describe("rows", 600, full=full)
        assert (await run.done()).node("rows").sent == found.passed
        return found

    return run_virtual(look())
