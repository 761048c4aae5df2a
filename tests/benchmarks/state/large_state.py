"""Checkpoints of a large state in which little changes: the bytes that they write, and how long they hold the loop."""

from __future__ import annotations

import asyncio
import random
import tempfile
import time
from pathlib import Path

import streamweave_lab as sw
from tests.benchmarks.report import Result, alone, answer, sized, told
from tests.waiting import until

KEYS = sized(1_000_000, quick=200_000)
CHANGED = KEYS // 1000
GROUP = f"Checkpoints of {KEYS:,} lists in a folder, of which 0.1 % change"


class _Keys(sw.Source[int]):
    """Sends what is put into `due`."""

    def opened(self) -> None:
        self.due = [*range(KEYS)][::-1]

    def poll(self, limit: int) -> list[int] | sw.Wait:
        keys = [self.due.pop() for _ in range(min(limit, len(self.due)))]
        self.position += len(keys)
        return keys or sw.Wait(0.002)


def _visited(visits: list[int], key: int) -> list[int]:
    return [*visits[-2:], key]


class _Folder:
    def __init__(self, path: str) -> None:
        self._path, self._known = Path(path), set[Path]()

    def new_bytes(self) -> int:
        before, self._known = self._known, {*self._path.rglob("*")}
        return sum(path.stat().st_size for path in self._known - before if path.is_file())


async def _longest_hold(run: sw.LocalRun) -> float:
    """Take a checkpoint, and return the most processor time that the loop spent between two turns of this task."""
    saving, longest = asyncio.ensure_future(run.checkpoint()), 0.0
    while not saving.done():  # not a wait: it takes samples
        before = time.thread_time()
        await asyncio.sleep(0.001)
        longest = max(longest, time.thread_time() - before)
    assert saving.result().committed
    return longest


async def _measured(path: str) -> dict[str, float]:
    visits = sw.Reduce("visits", _visited, initial=[0, 0, 0], key=int)
    graph = sw.Graph("large", _Keys("keys") >> visits >> sw.Count("end"))
    run, folder, chance = graph.start(store=sw.FolderStore(path), checkpoint_every=1e6), _Folder(path), random.Random(0)
    sizes: list[int] = []
    holds: list[float] = []
    # From the first base to the next one, so that one compaction is in the mean.
    while len(sizes) < 2 or sizes[-1] < sizes[0] / 2:
        await until(lambda: run["end"].count >= KEYS + CHANGED * len(sizes), seconds=600, every=0.002)
        holds.append(await _longest_hold(run))
        sizes.append(folder.new_bytes())
        run["keys"].due += chance.sample(range(KEYS), CHANGED)
    await run.stop()
    return {
        "share": sum(sizes[1:]) / len(sizes[1:]) / sizes[0],
        "hold": max(holds[1:-1] or holds),
        "hold at a base": max(holds[0], holds[-1]),
    }


def measure(rounds: int) -> list[Result]:
    """Once, because the bytes are always the same and the holds are the longest of hundreds."""
    told("large state")
    found = alone("large_state")
    return [
        Result(GROUP, "bytes of one / of the whole state, with compaction", found["share"] * 100, "%", 2.0),
        Result(GROUP, "one holds the loop for, at most", found["hold"] * 1000, "ms", 50.0),
        Result(GROUP, "one that writes all keys holds it for, at most", found["hold at a base"] * 1000, "ms", 50.0),
    ]


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as name:
        answer(asyncio.run(_measured(name)))
