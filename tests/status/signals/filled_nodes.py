"""Fill each kind of node with state.

`python -m tests.status.signals.filled_nodes` prints the estimated and the real bytes of each.
"""

import asyncio
import ctypes
import gc
import json
import multiprocessing
import sys
import tempfile
from collections import defaultdict, deque
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass
from math import inf
from pathlib import Path
from random import Random
from typing import Any, NamedTuple

import numpy as np
import psutil

import streamweave_lab as sw
from tests.waiting import until

DAY = 86_400
SUMS = {"n": sw.count(), "mean": sw.mean("price")}


def row(n):
    return {"id": f"order-{n}", "shop": n % 10, "price": n * 0.37, "at": n / 1000, "note": f"{n} pieces" * (1 + n % 3)}


class Totals(sw.KeyedStep):
    total = sw.PerKey(0.0)

    def on_item(self, item):
        self.total += item["price"]


class Reminders(Totals):
    def on_item(self, item):
        super().on_item(item)
        self.at(item["at"] + DAY)

    def on_timer(self, time):
        self.forget()


class Histories(sw.KeyedStep):
    rows: Any = sw.PerKey([])

    def on_item(self, item):
        self.rows.append(item)


@dataclass
class Order:
    name: str
    price: float


class Own(sw.Step):
    def __init__(self, name, make, add):
        super().__init__(name)
        self.make, self.add = make, add

    def opened(self):
        self.gathered_here = self.make()

    def on_item(self, item):
        self.add(self.gathered_here, item)


def zipf(item):
    return int(20_000 ** Random(item["id"]).random())


def by_key(key):
    return Own("it", lambda: defaultdict(list), lambda lists, item: lists[key(item)].append(item))


def window(size, how=SUMS, key="id"):
    return sw.Window("it", how, size, key=key)


class Kind(NamedTuple):
    make: Callable[[], Any]
    keys: int | None = -1
    """-1 for one with each row; None if the number is not obvious."""
    is_for_ever: bool = False


KINDS = {
    "Reduce": Kind(lambda: sw.Reduce("it", SUMS, key="id"), is_for_ever=True),
    "Reduce, expiring": Kind(lambda: sw.Reduce("it", SUMS, key="id", expire_after=DAY)),
    "KeyedStep": Kind(lambda: Totals("it", key="id"), is_for_ever=True),
    "KeyedStep, timers": Kind(lambda: Reminders("it", key="id")),
    "KeyedStep, ten lists": Kind(lambda: Histories("it", key="shop"), 10, True),
    "Deduplicate": Kind(lambda: sw.Deduplicate("it", "id", DAY)),
    "Deduplicate, for ever": Kind(lambda: sw.Deduplicate("it", "id", inf), is_for_ever=True),
    "TopK": Kind(lambda: sw.TopK("it", 3, by="price", key="id"), is_for_ever=True),
    "TopK, unique": Kind(lambda: sw.TopK("it", 3, by="price", unique="id"), is_for_ever=True),
    "Tumbling": Kind(lambda: window(sw.Tumbling(seconds=DAY))),
    "Tumbling, on columns": Kind(lambda: window(sw.Tumbling(seconds=DAY))),
    "Tumbling, items": Kind(lambda: window(sw.Tumbling(seconds=DAY), list, "shop"), 10),
    "Tumbling, quantiles": Kind(
        lambda: window(sw.Tumbling(seconds=DAY), sw.quantiles("price", 0.5), lambda item: item["at"] // 0.6), None
    ),
    "Sliding": Kind(lambda: window(sw.Sliding(seconds=2 * DAY, every=DAY)), None),
    "Sliding, slices": Kind(lambda: window(sw.Sliding(seconds=DAY, every=40))),
    "Sliding, on columns": Kind(lambda: window(sw.Sliding(seconds=60 * DAY, every=DAY))),
    "Session": Kind(lambda: window(sw.Session(gap=DAY))),
    "Counting": Kind(lambda: window(sw.Counting(items=5)), is_for_ever=True),
    "ProcessingTime": Kind(lambda: window(sw.ProcessingTime(seconds=1000 * DAY))),
    "IntervalJoin": Kind(lambda: sw.IntervalJoin("it", on="id", within=(DAY, DAY))),
    "WindowJoin": Kind(lambda: sw.WindowJoin("it", on="id", size=sw.Tumbling(seconds=DAY))),
    "Enrich": Kind(lambda: sw.Enrich("it", on="id", flat=True, as_of=False), is_for_ever=True),
    "Enrich, waiting": Kind(lambda: sw.Enrich("it", on="id", flat=True), 0, True),
    "CombineLatest": Kind(lambda: sw.CombineLatest("it", "a", "b", key="id"), None, True),
    "Merge": Kind(lambda: sw.Merge("it", every=DAY)),
    "Zip": Kind(lambda: sw.Zip("it", hold=10**6)),
    "Rolling": Kind(lambda: sw.Rolling("it", SUMS, over=3, key="id"), None, True),
    "Rolling, by time": Kind(lambda: sw.Rolling("it", SUMS, over="1 day", key="shop", every=0.1), 10),
    "Batches": Kind(lambda: sw.Batches("it", seconds=DAY, key="shop", hold=10**6)),
    "Delay": Kind(lambda: sw.Delay("it", DAY, hold=10**6)),
    "Throttle": Kind(lambda: sw.Throttle("it", items=1, seconds=DAY, key="id")),
    "Debounce": Kind(lambda: sw.Debounce("it", DAY, key="id", hold=10**6)),
    "Latest": Kind(lambda: sw.Latest("it", "id"), is_for_ever=True),
    "Collect": Kind(lambda: sw.Collect("it"), is_for_ever=True),
    "own set": Kind(lambda: Own("it", set, lambda ids, item: ids.add(item["id"]))),
    "own objects": Kind(lambda: Own("it", deque, lambda kept, item: kept.append(Order(item["id"], item["price"])))),
    "own JSON": Kind(lambda: Own("it", list, lambda kept, item: kept.append(json.loads(json.dumps(item))))),
    "own arrays": Kind(lambda: Own("it", list, lambda kept, _: kept.append(np.ones(50)[1:]))),
    "own lists, one hot": Kind(lambda: by_key(lambda item: min(item["at"], 0.1)), 101),
    "own lists, Zipf": Kind(lambda: by_key(zipf), None),
}


async def filled(name, rows):
    """Return a run whose node "it" has taken so many rows, and waits for more."""
    node = KINDS[name].make()
    *others, port = node.inputs.values()

    with tempfile.TemporaryDirectory() as folder:
        source = in_a_file(Path(folder, "rows.csv"), rows) if "columns" in name else Rows("rows", rows)
        quiet = [Rows("quiet", 0) >> each for each in others]
        out = [node >> sw.Count("out")] if "out" in node.outputs else []
        run = sw.Graph("filled", source >> port, *quiet, *out).start()
        runner = run.execution.core.by_name["it"]
        await until(lambda: sum(runner.items_in.values()) >= rows and not runner.wakeup_due, during=run, every=0.01)
    return run


def in_a_file(path, rows):
    with path.open("w") as file:
        file.write("id,price,at\n")
        file.writelines("{id},{price},{at}\n".format(**row(n)) for n in range(rows))
    return sw.connectors.CSV("rows", path, time="at", follow=True)


class Rows(sw.Source):
    def __init__(self, name, rows):
        super().__init__(name)
        self.time = lambda item: item["at"]
        self.left = range(rows)

    def poll(self, limit):
        limit = min(limit, 500)
        taken, self.left = self.left[:limit], self.left[limit:]
        return [*map(row, taken)]


def resident():
    """Return the resident memory, without what the allocators have freed but not yet returned."""
    gc.collect()
    with suppress(KeyError):
        sys.modules["pyarrow"].default_memory_pool().release_unused()
    with suppress(OSError):
        ctypes.CDLL("libc.so.6").malloc_trim(0)
    return psutil.Process().memory_info().rss


async def _compare(name):
    is_large = "columns" in name or "quantiles" in name  # so that buffers do not matter
    warm = await filled(name, 50_000 if is_large else 2000)
    await warm.stop()
    before = resident()
    run = await filled(name, 400_000 if is_large else 100_000)
    await asyncio.sleep(2)  # a sample from while it was filled serves so long
    gained = resident() - before
    node = run.status().node("it")
    await run.stop()
    assert node.on_columns == ("columns" in name)
    return node.state_bytes, gained


def _in_this_process(name):
    return asyncio.run(_compare(name))


def estimated_and_real(name, start_method="spawn"):
    with multiprocessing.get_context(start_method).Pool(1) as pool:
        return pool.apply(_in_this_process, (name,))


if __name__ == "__main__":
    for each in sys.argv[1:] or KINDS:
        estimated, real = estimated_and_real(each, "fork")
        print(f"{each:24}{estimated / 1e6:7.1f} MB of{real / 1e6:7.1f} MB {estimated / real - 1:+6.0%}", flush=True)  # noqa: T201 - reports the measurement
