"""Windows of every kind: the cost of an item with ten and a hundred times as many keys, and with as many sessions."""

from __future__ import annotations

import gc
import sys
from time import process_time
from typing import Any

import streamweave_lab as sw
from streamweave_lab.testing import Drive
from tests.benchmarks.report import Result, alone, answer, median, sized, told
from tests.benchmarks.state import rolling

FEW = sized(2_000, quick=500)
BATCH = 100
ROUNDS = 3
"""Windows that each key has an item in."""

COST = f"CPU time per item of a Window with {FEW:,} keys or open sessions"
GROUP = f"CPU time per item of a Window, compared with {FEW:,} keys"
OPEN = f"CPU time per item of one key while the frontier stands still, compared with {FEW:,} open sessions"
BAR = 1.5
"""With ten times as many keys. A hundred times as many no longer fit into the processor's cache."""
BAR_OF_A_HUNDRED = 2.5

SIZES: dict[str, Any] = {
    "Tumbling": sw.Tumbling(seconds=1),
    "Sliding": sw.Sliding(seconds=1, every=0.5),
    "Session": sw.Session(gap=0.4),
    "Counting": sw.Counting(2),
    "ProcessingTime": sw.ProcessingTime(1),
}
SESSIONS = "Session, all of one key"


def _key(number: int) -> Any:
    return number


def seconds_an_item(name: str, keys: int) -> float:
    """CPU time for each item of `ROUNDS` rounds, in each of which every key has one."""
    if name == SESSIONS:
        return _seconds_a_session(keys)
    drive = Drive(sw.Window("w", sw.count(), SIZES[name], key=_key))
    gc.collect()
    gc.disable()  # how often it runs depends on the whole process
    began = process_time()
    for number in range(ROUNDS):
        for start in range(0, keys, BATCH):
            time = number + start / keys
            drive.batch(list(range(start, start + BATCH)), [time] * BATCH)
            drive.advance(time)
            drive.sleep(BATCH / keys)
    drive.finish()
    spent = process_time() - began
    gc.enable()
    return spent / (ROUNDS * keys)


def _seconds_a_session(sessions: int) -> float:
    drive = Drive(sw.Window("w", sw.count(), sw.Session(gap=1)))
    gc.collect()
    gc.disable()
    began = process_time()
    for start in range(0, sessions, BATCH):
        times = [3.0 * n for n in range(start, start + BATCH)]
        drive.batch(times, times)
    drive.finish()
    spent = process_time() - began
    gc.enable()
    return spent / sessions


def measured(rounds: int) -> dict[str, dict[str, float]]:
    """What an item costs with few keys, and how much more with many: in turn, so that all meet the same noise."""
    found: dict[str, dict[str, float]] = {"seconds": {}, "ratios": {}}
    for name in (*SIZES, SESSIONS):
        few: list[float] = []
        ratios: dict[int, list[float]] = {10: [], 100: []}
        for _ in range(rounds):
            few.append(min(seconds_an_item(name, FEW) for _ in range(3)))
            for times, ratio in ratios.items():
                ratio.append(seconds_an_item(name, times * FEW) / few[-1])
        found["seconds"][name] = median(few)
        found["ratios"] |= {f"{name}, {times} times": median(ratio) for times, ratio in ratios.items()}
    return found


def measure(rounds: int) -> list[Result]:
    """All of them."""
    told("windows")
    found = alone("windows", min(rounds, 3))
    return rolling.measure(rounds) + [
        Result(COST, name, seconds * 1e6, "µs")
        for name, seconds in found["seconds"].items()
    ] + [
        Result(
            OPEN if name.startswith(SESSIONS) else GROUP, name, ratio, "×",
            BAR_OF_A_HUNDRED if "100 times" in name else BAR,
        )
        for name, ratio in found["ratios"].items()
    ]  # fmt: skip


if __name__ == "__main__":
    answer(measured(int(sys.argv[1])))
