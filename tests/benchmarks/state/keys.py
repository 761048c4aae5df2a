"""Nodes that keep something for every key: the cost of an item, and of a checkpoint, with ten times as many keys."""

from __future__ import annotations

import gc
import sys
from collections.abc import Callable
from time import process_time

import streamweave_lab as sw
from streamweave_lab.state.codec import codec
from streamweave_lab.testing import Drive
from tests.benchmarks.report import Result, alone, answer, median, sized, told

FEW = sized(5_000, quick=1_000)
TIMES_AS_MANY = 10
GROUPS = {"items": "CPU time per item", "checkpoints": "CPU time per key to write and restore a checkpoint"}
BAR = 1.5
BATCH = 10
"""Small, as from a live source: then what is done once a batch for all keys shows most."""
ROUNDS = 4
"""Items of each key."""

Item = tuple[int, float]


def key_of(item: Item) -> int:
    """The key of an item."""
    return item[0]


def _itself(item: Item, _row: Item | None = None) -> Item:
    return item


class Visits(sw.KeyedStep[int, Item, Item]):
    """Counts the items of a key, and forgets it after a while without one."""

    seen = sw.PerKey(0)

    def on_item(self, item: Item) -> None:
        self.seen += 1
        self.cancel()
        self.at(self.time + 3.0)
        self.after(3.0)

    def on_timer(self, time: float) -> None:
        self.forget()

    def on_timeout(self, now: float) -> None:
        self.forget()


def _two_sided(make: Callable[[], sw.Node]) -> tuple[Callable[[], sw.Node], tuple[str, ...]]:
    return make, ("left", "right")


# Each key has an item every second. Nodes that wait do so for longer, or for less: both ways must be cheap.
NODES: dict[str, tuple[Callable[[], sw.Node], tuple[str, ...]]] = {
    "Debounce, keys that stay busy": (lambda: sw.Debounce("n", 1.5, key=key_of), ("in",)),
    "Debounce, keys that fall silent": (lambda: sw.Debounce("n", 0.5, key=key_of), ("in",)),
    "Throttle": (lambda: sw.Throttle("n", 2, 1.5, key=key_of), ("in",)),
    "Deduplicate": (lambda: sw.Deduplicate("n", key_of, 1.5), ("in",)),
    "TopK": (lambda: sw.TopK("n", 3, lambda item: item[1], key=key_of), ("in",)),
    "Latest": (lambda: sw.Latest[Item]("n", key_of), ("in",)),
    "Reduce": (lambda: sw.Reduce("n", lambda total, item: total + item[1], initial=0.0, key=key_of), ("in",)),
    "Window": (lambda: sw.Window("n", sw.count(), sw.Tumbling(seconds=1), key=key_of), ("in",)),
    "KeyedStep with timers": (lambda: Visits("n", key=key_of), ("in",)),
    "IntervalJoin": _two_sided(lambda: sw.IntervalJoin("n", key_of, key_of, within=(1.2, 1.2))),
    "WindowJoin": _two_sided(lambda: sw.WindowJoin("n", key_of, key_of, sw.Tumbling(seconds=2))),
    "Enrich": (lambda: sw.Enrich("n", _itself, key=key_of, table_key=key_of, otherwise=_itself), ("table", "in")),
}


def driven(name: str, keys: int) -> Drive:
    """The node after `ROUNDS` items of each key, its clock and event time one second further for each."""
    make, ports = NODES[name]
    drive = Drive(make())
    between = BATCH / keys
    for start in range(0, ROUNDS * keys, BATCH):
        numbers = range(start, start + BATCH)
        items, times = [(n % keys, n / keys) for n in numbers], [n / keys for n in numbers]
        # Each key comes by the one port in one round, and by the other in the next.
        drive.batch(items, times, ports[(start // BATCH + start // keys) % len(ports)])
        drive.advance(times[-1] - 0.1)
        drive.sleep(between)
        for sent in drive.out.values():
            sent.clear()
        for sent_at in drive.times.values():
            sent_at.clear()
    return drive


def _seconds_an_item(name: str, keys: int) -> float:
    gc.collect()
    began = process_time()
    driven(name, keys)
    return (process_time() - began) / (ROUNDS * keys)


def _seconds_a_key(name: str, keys: int) -> float:
    """To write a checkpoint of so many keys, and to go on from it."""
    node, again = driven(name, keys).node, Drive(NODES[name][0]()).node
    gc.collect()
    began = process_time()
    again.restore(codec.decode(codec.encode(node.snapshot())))
    return (process_time() - began) / keys


def measured(cost: Callable[[str, int], float], rounds: int) -> dict[str, tuple[float, float]]:
    """The seconds with few keys, and how much more it costs with many: in turn, so that both meet the same noise."""
    found: dict[str, tuple[float, float]] = {}
    for name in NODES:
        few, ratios = [], []
        for _ in range(rounds):
            few.append(min(cost(name, FEW) for _ in range(2)))
            ratios.append(cost(name, FEW * TIMES_AS_MANY) / few[-1])
        found[name] = median(few), median(ratios)
    return found


def measure(rounds: int) -> list[Result]:
    """All of them."""
    results = []
    for what, group in GROUPS.items():
        told(f"keys: {what}")
        found = alone("keys", what, min(rounds, 3))
        few, many = f"{group} with {FEW:,} keys", f"{group} with {FEW * TIMES_AS_MANY:,} keys / with {FEW:,}"
        results += [Result(few, name, seconds * 1e6, "µs") for name, (seconds, _) in found.items()]
        results += [Result(many, name, ratio, "×", BAR) for name, (_, ratio) in found.items()]
    return results


if __name__ == "__main__":
    answer(measured({"items": _seconds_an_item, "checkpoints": _seconds_a_key}[sys.argv[1]], int(sys.argv[2])))
