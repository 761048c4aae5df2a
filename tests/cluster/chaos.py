"""Cause faults in a graph on real processes, and count the rows that are lost, doubled or wrong.

    python -m tests.cluster.chaos [SCENE] [--seed N]

All processes are on one host; `tests.cluster.hosts` has several. The seed decides the order of the faults, but not what
the processes are doing at that moment. After a failure, the logs are kept.
"""

# ruff: noqa: T201 - this program reports on standard output

from __future__ import annotations

import argparse
import random
import shutil
import signal
import sys
import tempfile
from collections import Counter
from contextlib import ExitStack
from pathlib import Path
from time import monotonic, sleep, time

import psutil

import streamweave_lab as sw
from tests.cluster.orders import Damage, Shop
from tests.cluster.stage import Stage, is_alive
from tests.postgres import Server

SCENES = {
    # --workers with a SqliteStore, in the same file as the SQLite table
    "machine": Counter(kill_worker=50, stop_worker=3, kill_scheduler=1, restart_postgres=1),
    # --workers with a PostgresStore
    "short": Counter(kill_worker=2, restart_postgres=1),
}


class Faults:
    """Each public method causes one fault, and removes its cause."""

    def __init__(self, stage: Stage, postgres: Server, chance: random.Random) -> None:
        self._stage, self._postgres, self._chance = stage, postgres, chance

    def kill_worker(self) -> None:
        self._victim()[2].kill()

    def stop_worker(self) -> None:
        # A worker that is stopped while it writes to SQLite keeps the others out until it is killed. It cannot be
        # continued then, so that does not count.
        for _ in range(5):  # not a wait: each round is a fault
            self._until_a_worker_is_spare()
            before, worker, process = self._victim()
            process.suspend()
            self._stage.until_taken_over(before, worker)
            sleep(self._chance.uniform(0, 2))
            if is_alive(process):
                process.resume()
                return
        raise AssertionError("each stopped worker was killed before its shards were taken over")

    def kill_scheduler(self) -> None:
        before, worker, process = self._victim()
        since = time()
        process.parent().kill()
        self._stage.until_event("scheduler.lost", since)
        self._stage.until_taken_over(before, worker)

    def restart_postgres(self) -> None:
        self._postgres.stop(signal.SIGQUIT)  # without a shutdown, so it has to recover as after a crash
        sleep(self._chance.uniform(0, 3))
        self._postgres.start()

    def _until_a_worker_is_spare(self) -> None:
        self._stage.until(
            "two workers are there", lambda s: sum(map(bool, map(self._stage.process, s.cluster.workers))) > 1
        )

    def _victim(self) -> tuple[sw.Status, str, psutil.Process]:
        """Return the Status, and name and process of a living worker that has a shard."""

        def choose() -> tuple[sw.Status, str, psutil.Process] | None:
            status = self._stage.until("the service answers", bool)
            worker = self._chance.choice(status.shards).worker
            return (process := self._stage.process(worker)) and (status, worker, process)

        return self._stage.wait("a living worker has a shard", choose)


def set_up(scene: str, folder: Path, undo: ExitStack, chance: random.Random) -> tuple[Stage, Faults]:
    postgres = undo.enter_context(Server())
    shop = Shop(folder, postgres.url)
    stage = undo.enter_context(Stage(shop, shop.sqlite if scene == "machine" else postgres.url))
    stage.start_service("--workers", "2" if scene == "short" else "3")
    return stage, Faults(stage, postgres, chance)


def play(scene: str, folder: Path, seed: int) -> dict[str, Damage]:
    """Cause the faults of a scene in random order, print what happens, and return what is wrong in each table."""
    chance, began = random.Random(seed), monotonic()
    plan = list(SCENES[scene].elements())
    chance.shuffle(plan)
    print(f"{scene}: seed {seed}, in {folder}", flush=True)
    with ExitStack() as undo:
        stage, faults = set_up(scene, folder, undo, chance)
        stage.until_well()
        for number, fault in enumerate(plan, 1):
            if fault != "kill_worker" or chance.random() < 0.75:  # the other kills hit a run that still recovers
                stage.until_well()
                sleep(chance.choice([0, 2]))  # shards that never live for long would count as crashing in a loop
            sleep(chance.uniform(0, 0.5))  # any moment between two commits
            print(f"{monotonic() - began:5.0f} s  {scene} {number}/{len(plan)} {fault}", flush=True)
            getattr(faults, fault)()
        epochs = [shard.epoch for shard in stage.until_well().shards]
        during = {table: len(rows) for table, rows in stage.shop.rows().items()}
        found = stage.finish()
    print(f"{scene}: {dict(SCENES[scene])} in {monotonic() - began:.0f} s; epochs of the shards: {epochs}")
    for table, each in found.items():
        print(
            f"{scene}: {table}: {each.lost} lost, {each.doubled} doubled, {each.wrong} wrong of {stage.shop.orders:,} "
            f"rows; {during[table]:,} were written among the faults"
        )
    return found


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("scene", nargs="?", choices=SCENES, default="machine")
    parser.add_argument("--seed", type=int, default=random.randrange(10**6))
    asked = parser.parse_args()
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # so that no process is left behind
    folder = Path(tempfile.mkdtemp(prefix="streamweave-chaos-"))
    if set(play(asked.scene, folder, asked.seed).values()) != {Damage()}:
        return 1
    shutil.rmtree(folder)
    return 0


if __name__ == "__main__":
    sys.exit(main())
