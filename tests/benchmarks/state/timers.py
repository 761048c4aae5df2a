"""A KeyedStep in a whole run: what timers cost, and what `in_order` adds, for sorted items a second apart."""

from __future__ import annotations

import gc
import sys
from operator import itemgetter
from time import process_time

import streamweave_lab as sw
from tests.benchmarks.report import Result, alone, answer, median, sized

ITEMS = sized(100_000, quick=5_000)
KEYS = 1_000
BAR = 3.0

Item = tuple[int, float]


class Counts(sw.KeyedStep[int, Item, Item]):
    """Has no timers."""

    seen = sw.PerKey(0)

    def on_item(self, item: Item) -> None:
        self.seen += 1


class Watchdog(sw.KeyedStep[int, Item, Item]):
    """Moves its timer with each item, so that none goes off before the end."""

    def on_item(self, item: Item) -> None:
        self.cancel()
        self.at(self.time + 2 * KEYS)

    def on_timer(self, time: float) -> None:
        self.emit(self.out, (self.key, time))


class CountsInOrder(Counts):
    in_order = True


class WatchdogInOrder(Watchdog):
    in_order = True


def seconds_an_item(kind: type[sw.KeyedStep[int, Item, Item]]) -> float:
    """The processor time of a run, for each item."""
    source = sw.Replay("beats", [(n % KEYS, float(n)) for n in range(ITEMS)], time=itemgetter(1))
    graph = sw.Graph("timers", source >> kind("step", key=itemgetter(0)) >> sw.Count("alarms"))
    gc.collect()
    began = process_time()
    graph.run_to_end(deterministic=False)
    return (process_time() - began) / ITEMS


def measure(rounds: int) -> list[Result]:
    """Each ratio compares runs of the same round, which meet the same noise."""
    found = alone("timers", rounds)

    def ratio(one: type, other: type) -> float:
        return median([each[one.__name__] / each[other.__name__] for each in found])

    group = f"CPU time of a KeyedStep with {KEYS:,} keys"
    return [
        Result(group, "a watchdog, per item", median([each["Watchdog"] for each in found]) * 1e6, "µs"),
        Result(group, "a watchdog / a count without timers", ratio(Watchdog, Counts), "×"),
        Result(group, "a watchdog with in_order / without", ratio(WatchdogInOrder, Watchdog), "×", BAR),
        Result(group, "a count with in_order / without", ratio(CountsInOrder, Counts), "×", BAR),
    ]


if __name__ == "__main__":
    kinds = (Counts, CountsInOrder, Watchdog, WatchdogInOrder)
    answer([{kind.__name__: seconds_an_item(kind) for kind in kinds} for _ in range(int(sys.argv[1]))])
