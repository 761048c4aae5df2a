"""Two fresh processes, each with its own package, that do a job at the same time on the same core.

The system lets them alternate every few milliseconds, so both meet the same machine, however its speed swings.
"""

from __future__ import annotations

import json
import os
import signal
import subprocess
import sys
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from select import select
from threading import Timer

PATIENCE = 60
"""Seconds after which a turn counts as stuck. The client of a kernel that dies at its start can wait for ever."""
LONG_SLICE = 0.05
"""Seconds. That is long enough to fill the processor's caches, and shorter than the swings of a shared machine."""


class JobError(Exception):
    """A job could not be done with the package in `root`."""

    def __init__(self, root: Path, why: str) -> None:
        super().__init__(why)
        self.root = root


class Side:
    """A process of `short_jobs` that finds the package and the benchmarks in `root`."""

    def __init__(self, root: Path, inputs: Path) -> None:
        self.root = root
        unwanted = ("PYTHONDONTWRITEBYTECODE", "PYTHONHASHSEED")
        environ = {name: value for name, value in os.environ.items() if name not in unwanted}
        self._process = subprocess.Popen(
            [sys.executable, "-m", "tests.benchmarks.comparison.short_jobs", str(inputs)],
            cwd=root,
            env=environ | {"PYTHONPATH": str(root)},
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            bufsize=0,
            start_new_session=True,  # Linux then gives each side the same share, however many threads it has
        )

    def begin(self, job: str) -> None:
        """Start a turn of a job. Its first turn only prepares it."""
        self._watch = Timer(PATIENCE, self._process.kill)
        self._watch.daemon = True
        self._watch.start()
        with suppress(BrokenPipeError):  # `answer` reports it
            self._process.stdin.write(f"{job}\n".encode())

    def hold(self) -> None:
        """Stop the process and its children."""
        self._signal(signal.SIGSTOP)

    def release(self) -> None:
        """Continue the process and its children."""
        self._signal(signal.SIGCONT)

    def _signal(self, number: int) -> None:
        with suppress(ProcessLookupError):  # `answer` reports it
            os.killpg(self._process.pid, number)

    def answers_within(self, seconds: float) -> bool:
        """Return whether the turn ends in this time."""
        readable, _, _ = select([self._process.stdout], [], [], seconds)
        return bool(readable)

    def answer(self) -> float | str:
        """Wait for the turn. Return its processor seconds, or why it failed."""
        line = self._process.stdout.readline()
        self._watch.cancel()
        return json.loads(line) if line else f"its process ended with {self._process.wait()}"

    def close(self) -> None:
        """End the process."""
        with self._process:
            self._process.stdin.close()
            with suppress(subprocess.TimeoutExpired):
                self._process.wait(10)
            self._process.kill()


@contextmanager
def fresh_sides(roots: Sequence[Path], inputs: Path) -> Iterator[list[Side]]:
    """Start a process for each root."""
    with ExitStack() as stack:
        sides = []
        for root in roots:
            sides.append(Side(root, inputs))
            stack.callback(sides[-1].close)
        yield sides


def together(jobs: dict[Side, str], *, long_slices: bool = False) -> dict[Path, float]:
    """Run one turn on each side, and return the processor seconds for each side's folder.

    Two different programs need `long_slices`, because each switch costs more for the one that has more in the caches.

    Raises: JobError if a side fails. If both fail, it names the folder that sorts last, which is the working tree.
    """
    for side, job in jobs.items():
        side.begin(job)
    if long_slices and hasattr(signal, "SIGSTOP"):
        _alternate(*jobs)
    answers = {side.root: side.answer() for side in jobs}
    seconds = {}
    for root, answer in sorted(answers.items(), reverse=True):
        if isinstance(answer, str):
            raise JobError(root, answer)
        seconds[root] = answer
    return seconds


def _alternate(working: Side, waiting: Side) -> None:
    """Run one side at a time, until one has its answer."""
    while True:
        waiting.hold()
        try:
            if working.answers_within(LONG_SLICE):
                return
        finally:
            waiting.release()
        working, waiting = waiting, working


@contextmanager
def on_one_core() -> Iterator[None]:
    """Keep this thread and all that it starts on one core, where the system allows that."""
    if not hasattr(os, "sched_setaffinity"):
        yield
        return
    cores = os.sched_getaffinity(0)
    os.sched_setaffinity(0, {max(cores)})
    try:
        yield
    finally:
        os.sched_setaffinity(0, cores)
