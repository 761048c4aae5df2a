"""Cause the faults, and wait after each until the job works again."""

from __future__ import annotations

import json
import os
import shutil
import signal
import sys
from collections import Counter
from collections.abc import Callable, Iterable
from contextlib import suppress
from pathlib import Path
from random import Random
from time import monotonic, sleep
from typing import Any, Self

import psutil

from tests.cluster.stage import ROOT, is_alive
from tests.systems.kills.damage import KEYS, Damage, damage
from tests.systems.kills.traffic import SYSTEMS, Traffic
from tests.waiting import wait_until

PATIENCE = 180.0


def say(text: str) -> None:
    sys.stdout.write(text + "\n")
    sys.stdout.flush()


class Job:
    """The processes of `job.py`. The end of `with` kills all that are left."""

    process: psutil.Popen

    def __init__(self, system: str, address: str, folder: Path, shards: int) -> None:
        self._command = [sys.executable, "-m", "tests.systems.kills.job", system, address, str(folder), str(shards)]
        self._folder = folder
        self._family: set[psutil.Process] = set()

    def __enter__(self) -> Self:
        self._start()
        return self

    def __exit__(self, *_: object) -> None:
        _kill({*self._living(), *self._family})
        self.process.wait()

    def status(self) -> dict[str, Any] | None:
        """Return what the job has told last; None before its run has begun."""
        try:
            return json.loads((self._folder / "status").read_text())
        except FileNotFoundError:
            return None

    def kill_and_start(self, *, with_workers: bool) -> None:
        self.check()
        self._family.update(living := self._living())
        _kill(living if with_workers else [self.process])
        self.process.wait()
        self._start()

    def kill_a_worker(self, chance: Random) -> bool:
        """Kill a worker that has shards. Return False if there is none."""
        pids = status["workers"] if (status := self.status()) else []
        workers = [each for each in self._living() if each.pid in pids and is_alive(each)]
        _kill(chance.sample(workers, min(1, len(workers))))
        return bool(workers)

    def check(self) -> None:
        log = self._folder / "log"
        assert self.process.poll() is None, f"the job has ended by itself:\n{log.read_text()[-3000:]}"

    def _start(self) -> None:
        (self._folder / "status").unlink(missing_ok=True)
        environment = os.environ | {"DASK_TEMPORARY_DIRECTORY": str(self._folder)}
        with (self._folder / "log").open("a") as log:
            self.process = psutil.Popen(self._command, cwd=ROOT, env=environment, stdout=log, stderr=log)

    def _living(self) -> list[psutil.Process]:
        try:
            return [self.process, *self.process.children(recursive=True)]
        except psutil.NoSuchProcess:
            return []


def _kill(processes: Iterable[psutil.Process]) -> None:
    for process in processes:
        with suppress(psutil.NoSuchProcess):
            process.kill()


class Scene:
    """Each method that `plan` names causes one fault."""

    def __init__(self, job: Job, traffic: Traffic, chance: Random) -> None:
        self._job, self._traffic, self._chance = job, traffic, chance
        self._since = 0
        """The number of the first message that was written after the last fault."""
        self._start_seconds = 0.0

    def kill_run(self) -> None:
        self._job.kill_and_start(with_workers=True)

    def kill_starter(self) -> None:
        """The workers live on for a moment, beside those of the next run."""
        self._job.kill_and_start(with_workers=False)

    def kill_worker(self) -> None:
        self._until("a worker has shards", lambda: self._job.kill_a_worker(self._chance))

    def restart_server(self) -> None:
        self._traffic.stop_server(self._chance)
        sleep(self._chance.uniform(0, 3))
        self._traffic.server.start()

    def play(self, plan: list[str]) -> Counter[str]:
        """Return how many faults hit a job that was working, and how many one that was starting or recovering."""
        began, hit = monotonic(), Counter[str]()
        self._until_it_works()
        self._start_seconds = monotonic() - began
        for number, fault in enumerate(plan, 1):
            if number > 1 and self._chance.random() < 0.2:
                sleep(self._chance.uniform(0.2, 1) * self._start_seconds)
            else:
                self._until_it_works()
                self._wait_for_any_moment()
            hit[phase := "working" if self._works() else "recovering"] += 1
            say(f"{monotonic() - began:5.0f} s  {number}/{len(plan)} {fault}, while {phase}")
            getattr(self, fault)()
            self._since = self._traffic.tried
        self._until_it_works()
        return hit

    def finish(self) -> None:
        """Stop writing, wait for the row of the last message of each key, and drain."""
        self._traffic.stop_writing()
        self._since = self._traffic.tried - KEYS
        self._until_it_works()
        self._job.process.terminate()
        assert self._job.process.wait(PATIENCE) == 0

    def _wait_for_any_moment(self) -> None:
        sleep(self._chance.uniform(0.5, 3))
        if self._chance.random() < 0.5:  # by default a checkpoint may be 30 s away, and few lives would have one
            self._job.process.send_signal(signal.SIGUSR1)
            sleep(self._chance.choice([0.02, 0.1, 1]) * self._chance.random())

    def _works(self) -> bool:
        newest = self._traffic.newest
        return bool(self._job.status()) and all(newest.get(key, -1) >= self._since for key in range(KEYS))

    def _until_it_works(self) -> None:
        self._until(f"each key has a row of message {self._since} or a later one", self._works)

    def _until(self, what: str, condition: Callable[[], bool]) -> None:
        def check_and_sleep(seconds: float) -> None:
            self._job.check()
            self._traffic.check()
            sleep(seconds)

        wait_until(
            condition,
            what=what,
            story=lambda: f"{self._traffic.newest}, {self._job.status()}",
            seconds=PATIENCE,
            every=0.05,
            pause=check_and_sleep,
        )


def plan(kills: int, restarts: int, shards: int, chance: Random) -> list[str]:
    kinds = ["kill_worker", "kill_run", "kill_worker", "kill_starter", "kill_worker"] if shards else ["kill_run"]
    faults = [kinds[number % len(kinds)] for number in range(kills)] + ["restart_server"] * restarts
    chance.shuffle(faults)
    return faults


def play(system: str, shards: int, folder: Path, *, seed: int, kills: int = 20, restarts: int = 5) -> Damage:
    """Cause the faults in random order, print what happens, and return what is wrong. 0 shards mean one loop."""
    chance, began = Random(seed), monotonic()
    faults = plan(kills, restarts, shards, chance)
    name = f"{system} on {f'two workers with {shards} shards' if shards else 'one loop'}"
    say(f"{name}: seed {seed}, in {folder}")
    with SYSTEMS[system].traffic().flowing() as traffic, Job(system, traffic.server.address, folder, shards) as job:
        scene = Scene(job, traffic, chance)
        try:
            hit = scene.play(faults)
            scene.finish()
        finally:
            shutil.copy(traffic.server.folder / "log", folder / "server.log")
        found = damage(traffic.output(), traffic.acknowledged, traffic.tried)
    say(f"{name}: {dict(Counter(faults))} in {monotonic() - began:.0f} s; the job was {dict(hit)}")
    say(f"{name}: of {len(traffic.acknowledged):,} acknowledged messages ({traffic.tried:,} tried): {found}")
    return found
