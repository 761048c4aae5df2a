"""ClusterDrill: a throwaway service on a Dask cluster of its own, on which runbooks for clusters are practised.

It extends `FireDrill`, which runs named programs in a temporary folder: `define` sets a program's command, `command`
returns the shell command that starts or stops it, `do` runs a shell command, and `write` creates a file and returns its
path. `incident.until` waits until the service's Status meets a condition.

The service's graph is divided into three shards, which are copies that each handle a part of the keys, and which run on
the workers. A shard "commits" when it saves a checkpoint.

The methods under "Faults" break the cluster. Several only create a file to which the graph in `cluster_orders` reacts.
"""

from __future__ import annotations

import os
import shlex
import signal
import subprocess
import sys
from contextlib import suppress
from importlib.util import find_spec
from pathlib import Path
from typing import Self

from streamweave_lab.errors import MissingExtraError
from streamweave_lab.helpers.extras import MODULES
from streamweave_lab.runbooks import cluster_orders
from streamweave_lab.runbooks.drill import FireDrill
from streamweave_lab.runbooks.programs import postgres
from streamweave_lab.runbooks.shards import KeepsCommitting, busy_workers, newest_event
from streamweave_lab.runbooks.waiting import wait_until

_GRAPH = f"{cluster_orders.__name__}:graph"
_SHARDS = 3
"""The fewest shards of which a majority is left when one is missing."""
_LOOPBACK_OPTIONS = ("--host", "127.0.0.1", "--no-dashboard", "--dashboard-address", "127.0.0.1:0")
_DASK_SETTINGS = (
    "DASK_DISTRIBUTED__SCHEDULER__ALLOWED_FAILURES=1000000",  # Dask must not give up a task whose workers die
    "DASK_DISTRIBUTED__SCHEDULER__WORK_STEALING=False",
    "DASK_DISTRIBUTED__SCHEDULER__WORKER_TTL=1d",  # Dask must not remove a frozen worker during a drill
    # The rest turns down Dask's monitoring of itself.
    "DASK_DISTRIBUTED__WORKER__PROFILE__ENABLED=False",
    "DASK_DISTRIBUTED__ADMIN__TICK__INTERVAL=500ms",
    "DASK_DISTRIBUTED__ADMIN__SYSTEM_MONITOR__INTERVAL=5s",
)
_SPARE_OUTPUT_BYTES = 32_768
"""By how much the output files may still grow under the limit of `limit_file_size`."""


class ClusterDrill(FireDrill):
    """A FireDrill with the further programs "scheduler", "worker-1", "worker-2" and so on.

    The store is a SQLite file, or with `database` the program "database", which is a PostgreSQL server.
    Raises: MissingExtraError; FileNotFoundError if Prometheus or PostgreSQL is not installed.
    """

    def __init__(self, workers: int = 2, *, database: bool = False) -> None:
        extras = ("cluster", "postgres") if database else ("cluster",)
        for extra in extras:
            if not all(map(find_spec, MODULES[extra])):
                raise MissingExtraError("this fire drill", extra)
        postgres_programs = postgres.find_postgres() if database else None
        super().__init__()
        port = self.reserve_port()
        self._scheduler = f"tcp://127.0.0.1:{port}"
        self._define_dask("scheduler", "--port", str(port), kind="scheduler")
        self.workers = [f"worker-{number + 1}" for number in range(workers)]
        """The workers that start with the drill."""
        for name in self.workers:
            self.define_worker(name)
        self._ready_lines = {"scheduler": "Scheduler at:"} | dict.fromkeys(self.workers, "Registered to:")
        """For each program, the text in its log that shows that it is up."""
        self.store = str(self.folder / cluster_orders.STORE)
        if postgres_programs is not None:
            folder = self.folder / "database"
            # Run as a script, the module `postgres` starts a server in that folder.
            self.define("database", sys.executable, "-I", postgres.__file__, str(postgres_programs), str(folder))
            self._ready_lines["database"] = "ready to accept connections"
            self.store = postgres.url(folder)

    async def start(self, graph: str = _GRAPH, *options: str) -> Self:
        """Start the cluster, the service and Prometheus. Return when each worker has a shard, and rows are written."""

        def is_up() -> bool:
            for name in self._ready_lines:
                self._check_alive(name)  # raises if the program has ended
            return all(line in (self.folder / f"{name}.log").read_text() for name, line in self._ready_lines.items())

        await self.do(self.start_command(*self._ready_lines))
        await wait_until("the drill's cluster is up", is_up)
        await super().start(graph, *self._cluster_options(), *options)
        await wait_until("the drill's service has written rows", self._largest_output_bytes)
        await self.incident.until("all shards commit", KeepsCommitting())
        await self.incident.until(
            "each worker has a shard", lambda status: len(busy_workers(status)) == len(self.workers)
        )
        return self

    async def start_with_standby(self) -> Self:
        """Start the drill with the further program "standby", whose address is then the drill's `url`."""
        port = self.reserve_port()
        self._scraped_ports.append(port)
        await self.start(_GRAPH, "--standby")
        self.define_service(_GRAPH, *self._cluster_options(), "--standby", "--serve", str(port), name="standby")
        await self.do(self.start_command("standby"))
        log = self.folder / "standby.log"
        await wait_until("the drill's standby waits", lambda: "coordinator.standing_by" in log.read_text())
        self.url = self.incident.url = f"http://127.0.0.1:{port}"
        return self

    def deploy_command(self, version: str, graph: str, *options: str) -> str:
        """Return the shell command that replaces the service with another `version` of it."""
        return super().deploy_command(version, graph, *self._cluster_options(), *options)

    def _cluster_options(self) -> tuple[str, ...]:
        """Return the options of `streamweave-lab run` that put the service on this cluster."""
        return "--cluster", self._scheduler, "--shards", str(_SHARDS), "--checkpoint-every", "0.5"

    def define_worker(self, name: str) -> None:
        """Define a worker of one process. It has no Dask nanny, so nothing restarts it when it dies."""
        options = "--nthreads", "1", "--memory-limit", "0", "--no-nanny", "--preload", "streamweave_lab.cluster.worker"
        self._define_dask(name, self._scheduler, *options, kind="worker")

    def _define_dask(self, name: str, *options: str, kind: str) -> None:
        environment = "env", *_DASK_SETTINGS, f"DASK_TEMPORARY_DIRECTORY={self.folder}"
        self.define(
            name, *environment, sys.executable, "-m", f"distributed.cli.dask_{kind}", *options, *_LOOPBACK_OPTIONS
        )

    def start_command(self, *names: str) -> str:
        """Return the shell command that starts these programs."""
        return " && ".join(self.command("start", name) for name in names)

    async def event(self, name: str) -> None:
        """Wait until the run has reported an event."""
        await self.incident.until(f"{name} is reported", lambda status: newest_event(status, name))

    # --- Faults ---

    async def end(self, *names: str, how: str = "SIGKILL") -> None:
        """Send a signal to these programs, and wait until they have ended."""
        for pid in [self.pid(name) for name in names]:
            os.kill(pid, signal.Signals[how])
        for name in names:
            await self.exit_code(name)

    async def freeze_a_worker(self) -> None:
        """Freeze a worker with SIGSTOP while it holds the lock of the SQLite store."""
        self.write(cluster_orders.FREEZE, "")
        await wait_until("a worker is frozen", lambda: not (self.folder / cluster_orders.FREEZE).exists())

    def crash_a_shard(self) -> str:
        """Make one shard kill each worker that runs it. Return the shell command that removes the cause."""
        return shlex.join(["rm", self.write(cluster_orders.DAMAGED, "")])

    async def hold_up_a_shard(self) -> str:
        """Make a node of one shard wait. Return the shell command that removes the cause."""
        cause = self.write(cluster_orders.JAMMED, "")
        await wait_until("a shard waits", (self.folder / cluster_orders.WAITING).exists)
        return shlex.join(["rm", cause])

    def reload(self, settings: str) -> None:
        """Write these lines to the configuration, and have the service reload it. This does not wait for the shards."""
        self.write(Path(self.config_file).name, f"schema_version = 1\n{settings}\n")
        os.kill(self.pid(), signal.SIGHUP)  # without a name, `pid` is that of the service

    async def limit_file_size(self) -> str:
        """Keep the workers from writing to the store. Return the shell command that lifts the limit. Linux only."""

        def limit(size: object) -> str:
            return " && ".join(f"prlimit --pid {self.pid(name)} --fsize={size}:" for name in self.workers)

        # Only the store may hit the limit: a file sink waits for a full disk, but fails if its file is too large.
        await self.do(limit(self._largest_output_bytes() + _SPARE_OUTPUT_BYTES))
        return limit("unlimited")

    def _largest_output_bytes(self) -> int:
        """Return the size in bytes of the largest output file; 0 if there is none."""
        return max((file.stat().st_size for file in self.folder.glob("rows*.jsonl")), default=0)

    async def verify(self) -> None:
        """Wait until all shards commit, and then check the orders as a FireDrill does."""
        await self.incident.until("all shards commit", KeepsCommitting())
        await super().verify()

    def close(self) -> None:
        """End all programs of the drill, and delete its folder."""
        # End PostgreSQL first, with SIGQUIT, because a killed one would leave its shared memory behind.
        with suppress(FileNotFoundError, ProcessLookupError, subprocess.TimeoutExpired):
            os.kill(self.pid("database"), signal.SIGQUIT)
            subprocess.run(shlex.split(self.command("stop", "database")), check=False, timeout=30)  # noqa: S603 - our own script
        super().close()
