"""The procedures of docs/failures.md for several workers, on real processes and with the commands of that page."""

from __future__ import annotations

import json
import re
import subprocess
from contextlib import ExitStack
from time import monotonic, sleep, time

import psutil
import pytest
from jupyter_client.manager import start_new_kernel

from tests.cluster.orders import PARTS, Damage, Shop
from tests.cluster.stage import PATIENCE, ROOT, SHARDS, Stage, is_alive
from tests.journeys.small_disk import small_disk
from tests.postgres import Server

pytestmark = pytest.mark.systems

KILLED = "The process was killed"


def part(heading: str) -> str:
    return (ROOT / "docs/failures.md").read_text().split(f"\n## {heading}\n")[1].split("\n## ")[0]


def blocks(heading: str, language: str = "sh") -> list[str]:
    """Return the blocks of code in a part of the page."""
    return re.findall(rf"```{language}\n(.*?)```", part(heading), re.DOTALL)


def command(heading: str, step: str = "Confirm") -> str:
    """Return the first command of a step, from its text or from a block."""
    return part(heading).split(f"**{step}**")[1].replace("```sh", "`").split("`")[1].strip()


def type_in(stage: Stage, commands: str) -> str:
    """Run commands in a shell, check that all succeed, and return what they print."""
    done = subprocess.run(
        ["bash", "-ec", commands], env=stage.environment | {"STORE": stage.store}, cwd=stage.folder,
        capture_output=True, text=True, timeout=PATIENCE, check=False,
    )  # fmt: skip
    print(commands, done.stdout, done.stderr)  # noqa: T201 - pytest shows it after a failure
    assert done.returncode == 0
    return done.stdout


def look(stage: Stage, heading: str) -> str:
    return type_in(stage, command(heading))


def add_worker(stage: Stage, scheduler: str) -> None:
    stage.start("env", f"SCHEDULER={scheduler}", "bash", "-ec", blocks("Add a worker")[0])


def on_workers(stage: Stage):
    stage.start_service("--workers", "2")
    return stage.until_well(workers=2)


def start_cluster(stage: Stage, workers: int) -> list[psutil.Popen]:
    return [stage.start_scheduler(), *(stage.start_worker() for _ in range(workers))]


def on_cluster(stage: Stage, workers: int = 2) -> list[psutil.Popen]:
    processes = start_cluster(stage, workers)
    stage.start_service("--cluster", stage.scheduler)
    stage.until_well(workers)
    return processes


def stored(stage: Stage) -> list[dict]:
    return json.loads(type_in(stage, 'streamweave-lab cluster status --store "$STORE" --json'))["shards"]


def check_that_it_is_over(stage: Stage) -> None:
    stage.until_well()
    assert set(stage.finish().values()) == {Damage()}


@pytest.fixture
def stage(tmp_path, postgres):
    with Stage(Shop(tmp_path, postgres), postgres) as stage:
        yield stage


def test_a_worker_that_dies_is_replaced(stage):
    before = on_workers(stage)
    worker = before.shards[0].worker
    stage.process(worker).kill()
    stage.until_event("worker.lost")
    stage.until_event("shard.taken_over")
    assert any(event == "worker.lost" and worker in message for _, event, message in stage.events)
    after = stage.until_well(workers=2)
    assert after.cluster.workers_lost == 1
    assert after.shards[0].worker in look(stage, "A worker has died")
    check_that_it_is_over(stage)


@pytest.mark.long
def test_a_worker_that_hangs_and_wakes_up_is_refused(stage):
    on_cluster(stage)
    before = stage.until_well(workers=2)
    worker = before.shards[0].worker
    stage.freeze(worker)
    stage.until_event("shard.missing")
    stage.until_taken_over(before, worker)
    assert stage.until_well().shards[0].worker in look(stage, "A shard is missing")
    stage.process(worker).resume()
    stage.until_event("shard.fenced")
    stage.until_well(workers=2)
    check_that_it_is_over(stage)


@pytest.mark.long
def test_a_worker_of_this_machine_that_keeps_hanging_is_killed_and_replaced(stage):
    process = stage.process(on_workers(stage).shards[0].worker)
    process.suspend()
    stage.wait("the worker is killed", lambda: not is_alive(process))
    stage.until_well(workers=2)
    check_that_it_is_over(stage)


def test_the_run_continues_when_a_dead_scheduler_and_its_workers_are_started_again(stage):
    scheduler, *workers = on_cluster(stage)
    scheduler.kill()
    stage.until_event("scheduler.lost")
    stage.wait("the workers end", lambda: not any(map(is_alive, workers)))
    stage.until("the run is not ready", lambda status: not status.ready)
    assert "missing" in look(stage, "A shard is missing")
    stage.start(*scheduler.args)
    add_worker(stage, stage.scheduler)
    check_that_it_is_over(stage)


@pytest.mark.long
def test_the_run_waits_for_a_store_that_is_away_for_a_minute(tmp_path):
    with Server() as server, Stage(Shop(tmp_path, server.url), server.url) as stage:
        on_workers(stage)
        server.stop()
        back_at = monotonic() + 60
        stage.until_event("checkpoint.failed")
        stage.wait("a minute has passed", lambda: monotonic() > back_at)
        heading = "The checkpoint is too old, or fails"
        seeing, checking = command(heading), command(heading, "It is over when")
        assert "failed" in type_in(stage, seeing)
        assert (stage.http.get("/ready").status_code, stage.http.get("/live").status_code) == (503, 200)
        server.start()
        stage.until_well()
        type_in(stage, checking)
        check_that_it_is_over(stage)


@pytest.mark.long
def test_a_shard_that_kills_its_workers_waits_and_continues_when_the_cause_is_gone(stage):
    on_workers(stage)
    (stage.folder / "poison").touch()
    stage.until_event("shard.waiting")

    def only_one_waits(status):
        waiting = [each for each in status.shards if each.state != "running"]
        return [(each.state, bool(each.problem)) for each in waiting] == [("missing", True)]

    stage.until("the other shards run", only_one_waits)
    stage.wait("top shows the shard", lambda: "missing" in look(stage, "A shard is missing"))
    (stage.folder / "poison").unlink()
    check_that_it_is_over(stage)


@pytest.mark.long
def test_a_lost_quorum_returns_with_a_new_worker(stage):
    _, worker = on_cluster(stage, workers=1)
    worker.kill()
    stage.until("the quorum is lost", lambda status: not status.cluster.quorum_healthy)
    assert (stage.http.get("/ready").status_code, stage.http.get("/live").status_code) == (503, 200)
    assert "quorum lost" in look(stage, "The quorum is lost")
    add_worker(stage, stage.scheduler)
    stage.wait("/ready answers 200", lambda: stage.http.get("/ready").status_code == 200)
    check_that_it_is_over(stage)


@pytest.mark.long
def test_the_run_waits_while_the_disk_of_its_store_and_table_is_full(tmp_path):
    with small_disk(tmp_path / "disk") as disk:
        subprocess.run(["mount", "-o", "remount,size=32m", disk.path], check=True)  # SQLite's log alone grows to 4 MB
        with Stage(Shop(tmp_path, sqlite=disk.path / "shop.db"), disk.path / "shop.db") as stage:
            on_workers(stage)
            disk.fill()
            stage.until_event("checkpoint.failed")
            sleep(15)  # longer than a silent shard is waited for
            checking = command("The disk is full", "It is over when")
            assert "100%" in look(stage, "The disk is full")
            assert "failed" in look(stage, "The checkpoint is too old, or fails")
            disk.make_room()
            stage.until_well()
            type_in(stage, checking)
            check_that_it_is_over(stage)


@pytest.mark.long
def test_an_added_worker_gets_half_of_the_shards(stage):
    on_cluster(stage, workers=1)
    first, since = stage.until_well().shards[0].worker, time()
    add_worker(stage, stage.scheduler)
    stage.until_event("worker.joined", since)
    stage.until_event("shard.moved", since)
    stage.until("both have as many", lambda status: [each.worker for each in status.shards].count(first) == SHARDS / 2)
    check_that_it_is_over(stage)


@pytest.mark.long
def test_the_store_says_how_far_a_cluster_was_that_is_down(stage):
    on_workers(stage)
    last = stage.until_well(workers=2)
    stage.kill_all()
    before = stored(stage)
    seen = type_in(stage, blocks(KILLED)[1])
    assert last.shards[0].worker in seen
    positions = [position for shard in before for position in shard["positions"].values()]
    assert len(positions) == PARTS
    assert all(position > 0 and f"{position:,}" in seen for position in positions)
    assert stored(stage) == before
    on_workers(stage)
    check_that_it_is_over(stage)


class Kernel:
    """A Jupyter kernel that has the names which the page uses."""

    def __init__(self, stage: Stage, undo: ExitStack) -> None:
        self.manager, self._client = start_new_kernel(PATIENCE, "python3", env=stage.environment, cwd=stage.folder)
        undo.callback(self.manager.shutdown_kernel, now=True)
        undo.callback(self._client.stop_channels)
        self.process = psutil.Process(self.manager.provisioner.pid)
        stage.adopt(self.process.pid)
        self._stage = stage
        self.run(
            "import streamweave_lab as sw\nfrom tests.cluster import orders\n"
            f"graph, config, store = orders.graph(), orders.Settings(), sw.PostgresStore({stage.store!r})"
        )

    def run(self, cell: str) -> str:
        """Run a cell, and return what it prints."""
        said = []
        reply = self._client.execute_interactive(cell, timeout=PATIENCE, output_hook=said.append)["content"]
        assert reply["status"] == "ok", reply
        return "".join(each["content"]["text"] for each in said if each["content"].get("name") == "stdout")

    def start(self, cell: str) -> None:
        """Run a cell that starts `run`, and let the stage watch that."""
        self.run(f"{cell}\nserver = run.serve(port={self._stage.port}, token=open('token').read())")
        self._stage.until_well(workers=2)

    def interrupt(self, cell: str) -> None:
        def when_it_runs(message):
            if message["content"].get("text", "").startswith("begun"):
                sleep(1)
                self.manager.interrupt_kernel()

        cell = f"print('begun', flush=True)\n{cell}"
        reply = self._client.execute_interactive(cell, timeout=PATIENCE, output_hook=when_it_runs, stop_on_error=False)
        assert reply["content"]["ename"] in ("KeyboardInterrupt", "CancelledError")

    def check_that_it_is_over(self) -> None:
        self._stage.shop.close()
        self.run("await run.done()")
        assert set(self._stage.shop.damage().values()) == {Damage()}


@pytest.fixture
def new_kernel(stage):
    with ExitStack() as undo:
        yield lambda: Kernel(stage, undo)


FIRST_START = f"run = graph.start(config, workers=2, shards={SHARDS}, store=store)"


@pytest.mark.long
def test_an_interrupted_kernel_keeps_its_workers_and_can_get_another(stage, new_kernel):
    kernel = new_kernel()
    kernel.start(FIRST_START)
    before = stage.until_well(workers=2)
    kernel.interrupt("import time; time.sleep(600)")
    kernel.interrupt("await run.done()")
    assert stage.until_well().cluster.workers == before.cluster.workers
    add_worker(stage, kernel.run("print(run.scheduler)").strip())
    stage.until_well(workers=3)
    kernel.check_that_it_is_over()


def test_the_workers_of_a_killed_kernel_end_and_a_new_kernel_resumes(stage, new_kernel):
    kernel = new_kernel()
    kernel.start(FIRST_START)
    assert len(stage.family()) > 3
    kernel.process.kill()
    stage.wait("all its processes have ended", lambda: not stage.family())
    assert "orders" in type_in(stage, blocks(KILLED)[1])
    kernel = new_kernel()
    kernel.start(blocks(KILLED, "py")[0])
    kernel.check_that_it_is_over()


@pytest.mark.long
def test_a_cluster_continues_without_its_kernel_and_a_new_kernel_takes_over(stage, new_kernel):
    start_cluster(stage, workers=2)
    stage.until_a_worker_is_there()
    where = ("workers=2", f"cluster={stage.scheduler!r}")
    kernel = new_kernel()
    kernel.start(FIRST_START.replace(*where))
    stage.until("no shard will move", lambda s: [each.worker for each in s.shards].count(s.shards[0].worker) == 2)
    stage.until_well()
    kernel.process.kill()
    later = time() + 15
    stage.wait("the shards commit alone", lambda: all(shard["committed_at"] > later for shard in stored(stage)))
    kernel = new_kernel()
    kernel.start(blocks(KILLED, "py")[0].replace(*where))
    kernel.check_that_it_is_over()
