"""Items behind the watermark: are they old, or was an earlier one from the future?"""

from __future__ import annotations

import asyncio
import time
from collections.abc import Callable
from types import SimpleNamespace

import pytest

import streamweave_lab as sw
from streamweave_lab.testing.loop import run_virtual
from tests.engine.readings.test_diagnoses import running

DAY, HOUR, OLD, FUTURE = 86_400, 3600, "old items", "time in the future"
Mix = Callable[[int], float]

# Each gives, for the number of an item, how many seconds its time is off.
MIXES: dict[str, tuple[Mix, str | None]] = {
    "in order": (lambda n: 0, None),
    "a few stragglers": (lambda n: -HOUR * (n % 50 > 46), None),
    "one of two clocks is behind": (lambda n: -HOUR * (n % 2), None),
    "yesterday is sent again": (lambda n: -DAY * (n > 50), OLD),
    "the last minutes are sent again, nearly to their end": (lambda n: 10 * min(n, 40) - 400 - 50 * (n > 50), OLD),
    "the only clock is set back": (lambda n: -60 * (n > 50), OLD),
    "one item is an hour ahead": (lambda n: HOUR * (n == 50), FUTURE),
    "the first item is ahead": (lambda n: HOUR * (n == 0), FUTURE),
    "three items are ahead": (lambda n: HOUR * (50 <= n < 53), FUTURE),
    "one is ahead among stragglers": (lambda n: HOUR * (n == 50) - (n % 7 == 0), FUTURE),
}
# Only the clock can tell these.
LIVE_MIXES: dict[str, tuple[Mix, str | None]] = {
    "one of two clocks is ahead": (lambda n: HOUR * (n % 2), FUTURE),
    "the only clock was ahead": (lambda n: HOUR * (n < 100), FUTURE),
    "one item is ahead, and then yesterday comes": (lambda n: HOUR * (n == 50) - DAY * (n > 50), FUTURE),
    "one present item comes before a backlog": (lambda n: -DAY * (n > 0), OLD),
}


def verdicts(begin: float, mix: Mix, shards: int, size: int) -> set[str | None]:
    """Return the causes that are named in the fifth second of 100 items a second, which come `size` at a time."""

    async def times():
        for n in range(999):
            if not n % size:
                await asyncio.sleep(0.01 * size)
            yield begin + n / 100 + mix(n)

    async def main() -> set[str | None]:
        source = sw.Replay("sales", times(), time=float, lag=5)
        tens = sw.Window("tens", sw.count(), sw.Tumbling("10s"), key=lambda each: int(each) % 3)
        found = set()
        async with running(SimpleNamespace(graph=sw.Graph("g", source >> tens >> sw.Count("done"))), shards) as (
            status,
            _,
        ):
            await asyncio.sleep(4)
            for _ in range(3):
                await asyncio.sleep(0.11)
                found.add((standstill := status().standstill) and standstill.cause)
        return found

    return run_virtual(main())


@pytest.mark.one_case_in(4)
@pytest.mark.parametrize(("shards", "size"), [(0, 1), (0, 20), (2, 20)])
@pytest.mark.parametrize("name", MIXES | LIVE_MIXES)
def test_in_a_live_stream(name: str, shards: int, size: int) -> None:
    mix, cause = (MIXES | LIVE_MIXES)[name]
    assert verdicts(time.time() - 10, mix, shards, size) == {cause}


@pytest.mark.one_case_in(5)
@pytest.mark.parametrize("size", [1, 20])
@pytest.mark.parametrize("name", MIXES)
def test_in_recorded_data(name: str, size: int) -> None:
    mix, cause = MIXES[name]
    assert verdicts(1e9, mix, 0, size) == {cause}
