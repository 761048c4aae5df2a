"""The peak memory of a process during checkpoints and a resume, as a multiple of what its state takes. Needs Linux.

The state's memory is what the process has gained by the items, before any checkpoint. A second process resumes.
"""

from __future__ import annotations

import asyncio
import re
import sys
import tempfile
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from operator import itemgetter
from pathlib import Path
from time import process_time
from typing import Any

import streamweave_lab as sw
from tests.benchmarks.report import Result, alone, answer, sized, told
from tests.waiting import until

MEGABYTES = sized(200, quick=60)
BAR = 1.3
DAY = 86_400
KEY, AMOUNT = itemgetter("id"), itemgetter("amount")
Row = dict[str, Any]


class Orders(sw.Source[Row]):
    """Sends a row for each number in `due`."""

    due = range(0)

    def poll(self, limit: int) -> list[Row] | sw.Wait:
        numbers, self.due = self.due[:limit], self.due[limit:]
        self.position += len(numbers)
        return [{"id": f"order-{n:012}", "amount": n / 4, "at": n / 100} for n in numbers] or sw.Wait(0.01)

    def seek(self, position: int) -> None:
        self.position = position


class Visits(sw.KeyedStep[str, Row, Row]):
    """Has a value and a timer for each key."""

    total = sw.PerKey(0.0)

    def on_item(self, item: Row) -> None:
        self.total += item["amount"]
        self.at(self.time + DAY)

    def on_timer(self, time: float) -> None:
        self.forget()


def _sums(size: Any) -> sw.Node:
    return sw.Window("n", sw.sum(AMOUNT), size, key=KEY)


NODES: dict[str, tuple[Callable[[], sw.Node], int]] = {
    "Reduce, numbers": (lambda: sw.Reduce("n", lambda total, row: total + row["amount"], initial=0.0, key=KEY), 140),
    "Reduce, lists": (lambda: sw.Reduce("n", lambda _, row: [row["amount"], row["at"]], initial=[0.0], key=KEY), 260),
    "Reduce, texts of 2 kB": (lambda: sw.Reduce("n", lambda _, row: row["id"] * 110, initial="", key=KEY), 2200),
    "KeyedStep with timers": (lambda: Visits("n", key=KEY), 650),
    "Deduplicate": (lambda: sw.Deduplicate("n", KEY, DAY, hold=10**8), 140),
    "Deduplicate, expire_after": (lambda: sw.Deduplicate("n", KEY, DAY, hold=10**8, expire_after=DAY), 230),
    "TopK": (lambda: sw.TopK("n", 3, AMOUNT, key=KEY), 530),
    "Latest": (lambda: sw.Latest[Row]("n", KEY), 370),
    "Tumbling": (lambda: _sums(sw.Tumbling(seconds=DAY)), 140),
    "Tumbling, all rows of 100 keys": (
        lambda: sw.Window("n", lambda _: 0, sw.Tumbling(seconds=DAY), key=lambda row: row["id"][-2:]),
        350,
    ),
    "Sliding": (lambda: _sums(sw.Sliding(seconds=DAY, every=3600)), 250),
    "Counting": (lambda: _sums(sw.Counting(items=100)), 400),
    "Session": (lambda: _sums(sw.Session(gap=DAY)), 500),
    "IntervalJoin": (lambda: sw.IntervalJoin("n", KEY, KEY, within=(DAY, DAY), hold=10**8), 650),
    "WindowJoin": (lambda: sw.WindowJoin("n", KEY, KEY, sw.Tumbling(seconds=DAY), hold=10**8), 410),
    "Enrich": (lambda: sw.Enrich("n", lambda row, _: row, key=KEY, table_key=KEY), 430),
    "Rolling": (lambda: sw.Rolling("n", {"mean": sw.mean("amount")}, 5, key=KEY), 500),
}
"""How to make each node, and about how many bytes it needs for a key."""


def graph_with(name: str) -> sw.Graph:
    """Return a graph in which all rows go to one input of the node. A second input gets only their time."""
    node = NODES[name][0]()
    rows = Orders("orders") >> sw.SetTime("timed", itemgetter("at"))
    ports = sorted(node.inputs, reverse=True)
    paths = [rows >> node.inputs[ports[0]]]
    paths += [rows >> sw.Filter("none", lambda _: False) >> node.inputs[port] for port in ports[1:]]
    if "out" in node.outputs:
        paths.append(node >> sw.Count("end"))
    return sw.Graph("large", *paths)


async def feed(run: sw.LocalRun, numbers: range) -> None:
    """Send a row for each number, and wait until the node has had them."""
    run["orders"].due = numbers
    await until(lambda: not run["orders"].due, seconds=600, every=0.02)
    await asyncio.sleep(0.3)


def _memory(field: str) -> int:
    return 1024 * int(re.findall(rf"{field}:\s*(\d+)", Path("/proc/self/status").read_text())[0])


def _store(place: str) -> Any:
    if "://" in place:
        return sw.PostgresStore(place)
    return sw.SqliteStore(place) if place.endswith(".db") else sw.FolderStore(place)


async def _measured(name: str, place: str, keys: int) -> dict[str, Any]:
    """Return the bytes over the baseline and the processor time of each phase. Without `keys`, resume."""
    found: dict[str, Any] = {}

    @contextmanager
    def phase(title: str) -> Iterator[None]:
        Path("/proc/self/clear_refs").write_text("5")  # the peak begins anew
        began = process_time()
        yield
        found[title] = _memory("VmHWM") - baseline, process_time() - began

    store = _store(place)
    for resume in (False, True):  # so that the baseline has all imports
        run = sw.Graph("small", Orders("orders") >> sw.Count("end")).start(store=store, resume=resume)
        await feed(run, range(10))
        await run.suspend()
    graph, baseline = graph_with(name), _memory("VmRSS")
    if not keys:
        with phase("resume"):
            run = graph.start(store=store, checkpoint_every=1e6, resume=True)
        with phase("checkpoint after it"):
            assert (await run.checkpoint()).committed
        await run.stop()
        return found
    run = graph.start(store=store, checkpoint_every=1e6)
    await feed(run, range(keys))
    found["state"] = _memory("VmRSS") - baseline
    with phase("first"):
        assert (await run.checkpoint()).committed
    await feed(run, range(keys, keys + keys // 100))
    with phase("later"):
        assert (await run.checkpoint()).committed
    for table in run["n"]._state_tables():
        table.forget_changes()  # as when most keys have changed, but the state keeps its size
    with phase("compaction"):
        assert (await run.checkpoint()).committed
    with phase("savepoint"):
        await run.savepoint("kept")
    with phase("suspend"):
        await run.suspend()
    return found


def measure(rounds: int) -> list[Result]:
    """Once for each node and store, because memory hardly varies."""
    results = []
    for name, (_, bytes_of_a_key) in NODES.items():
        told(f"state memory: {name}")
        for store, file in (("a folder", "state"), ("SQLite", "state.db")):
            with tempfile.TemporaryDirectory() as folder:
                saving = alone("state_memory", name, Path(folder, file), MEGABYTES * 10**6 // bytes_of_a_key)
                resuming = alone("state_memory", name, Path(folder, file), 0)
            state = saving.pop("state")
            for what, phases in (("checkpoints", saving), ("a resume", resuming)):
                group = f"Peak memory of {what} / that of about {MEGABYTES} MB of state, with {store}"
                results.append(Result(group, name, max(peak for peak, _ in phases.values()) / state, "×", BAR))
    return results


if __name__ == "__main__":
    answer(asyncio.run(_measured(sys.argv[1], sys.argv[2], int(sys.argv[3]))))
