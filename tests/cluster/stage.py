"""The graph of `orders.py` as a service on real processes, started and watched as an operator would."""

from __future__ import annotations

import os
import signal
import sqlite3
import subprocess
import sys
from collections.abc import Callable
from contextlib import closing, suppress
from pathlib import Path
from time import time
from typing import Any, Self
from urllib.parse import quote

import httpx
import psutil
from ephemeral_port_reserve import reserve

import streamweave_lab as sw
from streamweave_lab.ops.deploy.kubernetes.dask_pods import DASK_ENVIRONMENT
from tests.cluster.orders import CUSTOMERS, Damage, Shop
from tests.postgres import PASSWORD
from tests.waiting import wait_until

ROOT = Path(__file__).parents[2]
PATIENCE = 180.0
SHARDS = 4
TOKEN = "of-the-tests-of-failures-1234567890"
NO_DASHBOARD = ("--no-dashboard", "--dashboard-address", "127.0.0.1:0")


def is_alive(process: psutil.Process) -> bool:
    try:
        return process.is_running() and process.status() != psutil.STATUS_ZOMBIE
    except psutil.NoSuchProcess:
        return False


class Processes:
    """Starts processes, and ends them and their children at the end of `with`. Their output goes to `folder`."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self._started: list[psutil.Popen] = []
        self._family: set[psutil.Process] = set()
        (folder / "token").touch(0o600)
        (folder / "token").write_text(TOKEN)
        self.environment = {
            **{name: value for name, value in os.environ.items() if not name.startswith(("STREAMWEAVE_", "DASK_"))},
            "PATH": f"{Path(sys.executable).parent}{os.pathsep}{os.environ['PATH']}",
            "PGPASSWORD": PASSWORD,
            "PYTHONPATH": str(ROOT),
            "STREAMWEAVE_TOKEN_FILE": str(folder / "token"),
            "DASK_TEMPORARY_DIRECTORY": str(folder),
        }

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.kill_all()

    def start(self, *command: str, log: str = "log") -> psutil.Popen:
        with (self.folder / log).open("a") as file:
            process = psutil.Popen(
                command, cwd=self.folder, env=self.environment, stdin=subprocess.DEVNULL, stdout=file, stderr=file
            )
        self._started.append(process)
        self.adopt(process.pid)
        return process

    def configure_dask(self) -> None:
        """Give later processes a certificate, and Dask's settings as in the files for Kubernetes."""
        tls = self.folder / "tls"
        tls.mkdir()
        subprocess.run(
            ["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-days", "2",
             "-subj", "/CN=shop", "-keyout", tls / "tls.key", "-out", tls / "tls.crt"],
            check=True, capture_output=True,
        )  # fmt: skip
        (tls / "ca.crt").write_text((tls / "tls.crt").read_text())
        for each in DASK_ENVIRONMENT:
            self.environment[each["name"]] = each["value"].replace("/etc/streamweave", str(self.folder))

    def adopt(self, pid: int) -> None:
        """Treat a process that the test has started in another way as one of this stage."""
        self._family.add(psutil.Process(pid))

    def family(self) -> set[psutil.Process]:
        """Return the living processes of this stage, including those whose parents have died since the last call."""
        for process in list(self._family):
            with suppress(psutil.NoSuchProcess):
                self._family.update(process.children(recursive=True))
        self._family = set(filter(is_alive, self._family))
        return set(self._family)

    def kill_all(self) -> None:
        def kill_survivors() -> list[psutil.Process]:
            for process in (family := self.family()):
                with suppress(psutil.NoSuchProcess):
                    process.send_signal(signal.SIGKILL)
            return family

        wait_until(kill_survivors, lambda survivors: not survivors, seconds=PATIENCE, every=0.05)
        for process in self._started:
            process.poll()
            process.wait(PATIENCE)


class Stage(Processes):
    """The service of a shop, with its scheduler and workers. Their output goes to the file `log`."""

    def __init__(self, shop: Shop, store: str | Path) -> None:
        super().__init__(shop.folder)
        self.shop = shop
        self.store = str(store).replace(f":{quote(PASSWORD, safe='')}@", "@")  # commands take it from PGPASSWORD
        self.port = reserve()
        self.scheduler = ""
        """The address of the scheduler that `start_scheduler` has started."""
        self.service: psutil.Popen | None = None
        self.events: dict[tuple[float, str, str], None] = {}
        """Time, name and message of all events that were seen."""
        url = f"http://127.0.0.1:{self.port}"
        self.http = httpx.Client(
            base_url=url, headers={"Authorization": f"Bearer {TOKEN}"}, trust_env=False, timeout=60
        )
        self.environment |= {**shop.environment, "STREAMWEAVE_URL": url}

    def __exit__(self, *_: object) -> None:
        self.kill_all()
        self.http.close()

    # --- Processes ---

    def start_service(self, *options: str) -> None:
        self.until_a_worker_is_there()
        self.service = self.start(
            "streamweave-lab", "run", "tests.cluster.orders:graph", "--shards", str(SHARDS), "--checkpoint", self.store,
            "--serve", f"127.0.0.1:{self.port}", "--log", "info", *options,
        )  # fmt: skip

    def start_scheduler(self) -> psutil.Popen:
        """Start a scheduler with TLS and the other settings of the files for Kubernetes."""
        self.configure_dask()
        port = str(reserve())
        self.scheduler = f"tls://127.0.0.1:{port}"
        where = ("--protocol", "tls", "--host", "tls://127.0.0.1", "--port", port)
        scheduler = self.start("dask", "scheduler", *where, "--preload", "streamweave_lab.cluster.dask", *NO_DASHBOARD)
        self.wait("the scheduler listens", lambda: int(port) in {c.laddr.port for c in scheduler.net_connections()})
        return scheduler

    def start_worker(self) -> psutil.Popen:
        """Start a worker that nobody replaces."""
        return self.start(
            "dask", "worker", self.scheduler, "--host", "127.0.0.1", "--nthreads", "1", "--memory-limit", "0",
            "--no-nanny", "--preload", "streamweave_lab.cluster.worker", *NO_DASHBOARD,
        )  # fmt: skip

    def until_a_worker_is_there(self) -> None:
        """Wait for the first worker of the scheduler, if there is one: a run does not start without workers."""
        if self.scheduler:
            self.wait("a worker is there", lambda: "Registered to:" in (self.folder / "log").read_text())

    def process(self, worker: str) -> psutil.Process | None:
        """Return the process of the worker "host:pid", if it is alive and belongs to this stage."""
        return next((each for each in self.family() if worker.endswith(f":{each.pid}")), None)

    def freeze(self, worker: str) -> None:
        """Stop a worker with SIGSTOP at a moment when it has not locked the SQLite file, which the others need."""
        process = self.process(worker)
        with closing(sqlite3.connect(self.shop.sqlite, timeout=PATIENCE)) as db:
            db.execute("BEGIN IMMEDIATE")
            process.suspend()
            self.wait("the worker is stopped", lambda: process.status() == psutil.STATUS_STOPPED)

    def kill_all(self) -> None:
        self.service = None
        super().kill_all()

    # --- Watching ---

    def status(self) -> sw.Status | None:
        """Return the Status, or None if nobody answers."""
        try:
            status = sw.Status.model_validate_json(self.http.get("/status").raise_for_status().content)
        except httpx.HTTPError:
            return None
        self.events |= {(event.at, event.event, event.message): None for event in status.events}
        return status

    def wait(self, what: str, look: Callable[[], Any], condition: Callable[[Any], Any] = bool) -> Any:
        """As `wait_until`. Fail with what is known if the service ends or time is up."""
        return wait_until(
            look, condition, what=what, during=self.service, story=self.story, seconds=PATIENCE, every=0.2
        )

    def until(self, what: str, condition: Callable[[sw.Status], Any]) -> sw.Status:
        """Return the first Status with shards for which `condition` is true."""
        return self.wait(what, self.status, lambda status: status and status.shards and condition(status))

    def until_event(self, name: str, since: float = 0.0) -> None:
        self.until(f"{name} is reported", lambda _: any(at >= since and event == name for at, event, _ in self.events))

    def until_well(self, workers: int = 1) -> sw.Status:
        """Wait until all shards run, on at least so many workers, and each has committed since this call."""
        since = time()

        def is_well(status: sw.Status) -> bool:
            commit = all(each.state == "running" and (each.committed_at or 0) > since for each in status.shards)
            has_rows = status.node("sqlite").items_in.get("in", 0) > CUSTOMERS  # so that a fault has something to spoil
            return status.ready and commit and has_rows and len({each.worker for each in status.shards}) >= workers

        return self.until(f"all shards commit on {workers} or more workers", is_well)

    def until_taken_over(self, before: sw.Status, worker: str) -> sw.Status:
        """Wait until each shard that `worker` had in `before` has a higher epoch on another worker."""

        def is_taken_over(status: sw.Status) -> bool:
            pairs = zip(before.shards, status.shards, strict=True)
            return all(new.epoch > old.epoch and new.worker != worker for old, new in pairs if old.worker == worker)

        return self.until(f"the shards of {worker} are taken over", is_taken_over)

    def story(self) -> str:
        """Return the shards, the last events and the end of the log."""
        status = self.status()
        shards = [str(each.model_dump(exclude={"nodes"})) for each in status.shards] if status else []
        events = [f"{at:.1f} {event}: {message}" for at, event, message in sorted(self.events)[-20:]]
        return "\n".join([*shards, *events, (self.folder / "log").read_text()[-2000:]])

    def finish(self) -> dict[str, Damage]:
        """Let the source end, wait for the service to end well, and return what is wrong in each table."""
        self.family()
        self.shop.close()
        self.wait("the service ends", lambda: self.service.poll() is not None)
        assert self.service.poll() == 0, self.story()
        return self.shop.damage()
