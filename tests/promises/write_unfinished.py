"""Writes `stored/VERSION/unfinished.tar.xz`: suspended runs with a branch that has ended, or with an item in a Retry.

Run it with the code of that version, as `write_stored` says: `python -m tests.promises.write_unfinished VERSION`.
"""

import asyncio
import sys

import streamweave_lab as sw
from streamweave_lab.testing.loop import run_virtual
from tests.promises.write_jobs import packing

SHORT, TAKEN, ALL = 15, 25, 40
"""The items of the source that has ended, and those of a live source until the suspend and in all."""
STUCK = 12
"""The item that has failed twice, and waits for the third of its `ATTEMPTS`."""
ATTEMPTS = 4
RETRIES = ("plain-retry", "awaited-retry")


class Total(sw.Step):
    """Sends the sum of its items when its input ends."""

    def opened(self):
        self.total = 0

    def on_item(self, item):
        self.total += item

    def finished(self):
        self.emit(self.out, self.total)

    def snapshot(self):
        return self.total

    def restore(self, state):
        self.total = state


def live_source():
    return sw.Replay("live", range(ALL), time=float, every=1)


def sums(path, name):
    return path >> sw.Window(f"{name}-window", sw.sum(int), sw.Tumbling(seconds=10)) >> sw.Collect(f"{name}-sums")


def branches(short_items=SHORT):
    short, live, both = sw.Replay("short", range(short_items), time=float), live_source(), sw.Collect("both")
    return sw.Graph(
        "branches",
        sums(short, "short"),
        short >> Total("total") >> sw.Collect("totals"),
        short >> sw.Map("rows", lambda n: {"n": n}) >> sw.connectors.JSONLinesFile("file", "short.jsonl"),
        short >> both,
        live >> both,
        sums(live, "live"),
    )


def retrying(name, calls, *, fails):
    def call(item):
        calls.append(item)
        if fails and item == STUCK:
            raise OSError("the service is away")
        return item

    async def awaited(item):
        return call(item)

    retry = sw.Retry("retry", call if name == "plain-retry" else awaited, attempts=ATTEMPTS, delay=8)
    return sw.Graph(name, sums(live_source() >> retry, "live"), retry.error >> sw.Collect("failed"))


async def suspended(graph):
    run = graph.start(store=sw.FolderStore("state", keep=1))
    await asyncio.sleep(TAKEN - 0.5)
    await run.suspend()
    return run


async def leave():
    run = await suspended(branches())
    assert run["totals"].items == [sum(range(SHORT))], "the short branch has not ended"
    for name in RETRIES:
        calls = []
        await suspended(retrying(name, calls, fails=True))
        assert sorted(calls) == sorted([*range(TAKEN), STUCK])


if __name__ == "__main__":
    with packing(sys.argv[1], "unfinished"):
        run_virtual(leave())
