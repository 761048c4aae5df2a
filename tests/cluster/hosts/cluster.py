"""The eight hosts of the test, and what must hold on them at every moment.

Whenever the test waits, it checks that no row is doubled or wrong, that no result is overdue by more than `LIMIT`, and
that at most one coordinator is ready. A *stall* is the time from when a result is due until it is in its table.
"""

from __future__ import annotations

import json
from collections.abc import Callable
from math import inf
from time import monotonic, strftime
from typing import Any

import httpx

from streamweave_lab.ops.deploy.deployment import Deployment
from streamweave_lab.ops.deploy.kubernetes.dask_pods import SCHEDULER_PORT, scheduler_name, scheduler_pod, worker_pod
from streamweave_lab.ops.deploy.kubernetes.pod import PodOptions
from tests.cluster.hosts.database import Database
from tests.cluster.hosts.network import Host, make_hub
from tests.cluster.hosts.sales import Sales
from tests.cluster.stage import PATIENCE, TOKEN, Processes
from tests.waiting import wait_until

LIMIT = 30.0
_NAMES = ("db-a", "db-b", "pgbouncer", "scheduler", "worker-a", "worker-b", "coordinator-a", "coordinator-b")
_DEPLOYMENT = Deployment("shop", "shop", "tests.cluster.hosts.app:graph", on_term="suspend")


def url_of(coordinator: Host) -> str:
    return f"http://{coordinator.address}:{_DEPLOYMENT.port}"


def host_of(process: str) -> str:
    """Return the first part of "host:process id"."""
    return process.partition(":")[0]


class Cluster:
    """Starts the programs as `deploy` would, and watches them from outside."""

    def __init__(self, processes: Processes, seed: int, shards: int | None) -> None:
        make_hub()
        self.hosts = [Host(processes, name, number) for number, name in enumerate(_NAMES)]
        self.database = Database(processes.folder / "postgres", *self.hosts[:3])
        self.scheduler, self.workers, self.coordinators = self.hosts[3], self.hosts[4:6], self.hosts[6:]
        self.sales = Sales(processes.folder / "sales", seed)
        self.leader: Host | None = None
        """The coordinator that was ready at the last look."""
        self.longest_stall = 0.0
        self.restarts: list[str] = []
        """The programs that have ended by themselves."""
        self._processes = processes
        self._options = ["--shards", str(shards)] if shards else []
        self._complete = 0
        """All results before this second have arrived."""
        self._expected_since = inf
        self._http = httpx.Client(headers={"Authorization": f"Bearer {TOKEN}"}, trust_env=False, timeout=2)

    # --- Beginning and end ---

    def start(self) -> None:
        self._processes.configure_dask()
        self._processes.environment |= {"DATABASE_URL": self.database.url, "SALES_FOLDER": str(self.sales.folder)}
        self._start_dask(self.scheduler, scheduler_pod)
        for worker in self.workers:
            self._start_dask(worker, worker_pod, "--local-directory", str(self._processes.folder / worker.name))
        self.database.start()
        self.wait("PostgreSQL answers", self.database.answers, PATIENCE)
        self.database.create_tables()
        self.database.make_replica()
        self.wait("the workers are there", lambda: all("Registered to:" in w.log() for w in self.workers), PATIENCE)
        for host in self.coordinators:
            host.start(
                "streamweave-lab", *_DEPLOYMENT.arguments(host=host.address, state=None), "--log", "info",
                "--cluster", f"tls://{self.scheduler.address}:{SCHEDULER_PORT}", "--checkpoint", self.database.url,
                "--standby", "--advertise", url_of(host), *self._options,
            )  # fmt: skip
        self.wait("a coordinator is ready", lambda: self.leader, PATIENCE)
        self.sales.start()
        self.expect_output()
        self.until_whole()

    def _start_dask(self, host: Host, pod: Callable[[PodOptions], dict[str, Any]], *more: str) -> None:
        options = PodOptions(_DEPLOYMENT, image="none")
        (container,) = pod(options)["containers"]
        arguments = [each.replace(scheduler_name(options), self.scheduler.address) for each in container["args"]]
        host.start(*container["command"], *arguments, "--host", f"tls://{host.address}", *more)

    def drain(self) -> int:
        """End the run, check that the output is exact, and return the number of its rows."""
        self.sales.stop()
        self.wait("all input is read", lambda: self.leader and self._complete >= len(self.sales.written_at) - 1)
        self.note("drain")
        ending = {"the command": self._processes.start("streamweave-lab", "drain", "--url", url_of(self.leader))}
        ending |= {host.name: host.process for host in self.coordinators}
        codes = wait_until(
            lambda: {name: process.poll() for name, process in ending.items()},
            lambda codes: None not in codes.values(),
            seconds=2 * LIMIT,
        )
        assert set(codes.values()) == {0}, f"the exit codes after the drain are {codes}"
        rows = self.database.rows(since=0)
        lost = sorted(self.sales.missing(rows))
        assert not lost, f"{len(lost)} rows are lost, such as {lost[:5]}"
        return len(rows)

    def close(self) -> None:
        self._http.close()
        for host in self.hosts:
            if host.process is not None:
                host.kill()

    # --- Waiting ---

    def wait(self, what: str, condition: Callable[[], Any], seconds: float = LIMIT) -> None:
        def look() -> Any:
            self._check_readiness()
            self._check_output()
            self._supervise()
            return condition()

        wait_until(look, what=what, seconds=seconds, every=0.25)
        self.note(what)

    def until_time(self, moment: float) -> None:
        self.wait("the time is up", lambda: monotonic() >= moment, inf)

    def until_output_flows(self) -> None:
        """Wait for all windows and timers of input that has not been written yet, and for all earlier ones."""
        second = len(self.sales.written_at)
        self.wait("the output flows", lambda: self._complete > second, PATIENCE)

    def until_whole(self) -> None:
        """Wait until each part does its job again, so that the next fault is the only one."""
        second = max(0, len(self.sales.written_at) - 2)  # the newest one that is due
        self.wait("the replica is up to date", lambda: self.database.replica_has(second), PATIENCE)
        self.wait("all parts are back", lambda: self._complete > second and self._is_whole(), 3 * LIMIT)
        self._complete = 0  # to look at the old rows again

    def _is_whole(self) -> bool:
        seen = self.view(self.leader) if self.leader else None
        if not seen or not seen["all_healthy"] or seen["broken"]:
            return False
        linked = {part["name"] for part in seen["parts"] if part["reaches_store"] and part["reaches_scheduler"]}
        if not linked >= {f"{host.name}:{host.process.pid}" for host in self.coordinators}:
            return False
        working = {host_of(shard["worker"]) for shard in seen["shards"] if shard["worker"] in linked}
        return working == {worker.name for worker in self.workers}

    # --- Watching ---

    def excuse_output(self) -> None:
        self._expected_since = inf

    def expect_output(self) -> None:
        """Count stalls from now on. Rows that had arrived must still be there, or come again."""
        self._expected_since, self._complete = monotonic(), 0

    def view(self, coordinator: Host) -> dict[str, Any] | None:
        answer = self._get(coordinator, "/cluster")
        return answer.json() if answer else None

    def note(self, text: str) -> None:
        with (self._processes.folder / "test.log").open("a") as log:
            log.write(f"{strftime('%T')} second {len(self.sales.written_at) - 1}: {text}\n")

    def save_evidence(self) -> None:
        for host in self.coordinators:
            if answer := self._get(host, "/status"):
                (self._processes.folder / f"{host.name}.json").write_text(json.dumps(answer.json(), indent=1))
        for session in self.database.sessions():
            self.note(f"PostgreSQL has the session {session}")

    def _supervise(self) -> None:
        for host in self.hosts:
            if (code := host.supervise()) is not None:
                self.restarts.append(f"{host.name} exited with {code}")
                self.note(self.restarts[-1])

    def _check_readiness(self) -> None:
        ready = [host for host in self.coordinators if self._get(host, "/ready")]
        if len(ready) > 1:  # the lease may have passed between the two questions
            assert not self._get(ready[0], "/ready"), "both coordinators are ready"
        self.leader = ready[-1] if ready else None

    def _check_output(self) -> None:
        if self._expected_since == inf:
            return
        now = monotonic()
        missing = self.sales.missing(self.database.rows(self._complete), self._complete)
        assert missing, "the newest windows have closed too early"
        self._complete = min(second for _, second, _, _ in missing)
        if self._complete + 1 < len(self.sales.written_at):
            stall = now - max(self.sales.written_at[self._complete + 1], self._expected_since)
            self.longest_stall = max(self.longest_stall, stall)
            overdue = sorted(row for row in missing if row[1] == self._complete)
            assert stall <= LIMIT, f"{len(overdue)} rows are overdue by {stall:.0f} s, such as {overdue[:3]}"

    def _get(self, coordinator: Host, path: str) -> httpx.Response | None:
        if coordinator.is_frozen:
            return None
        try:
            return self._http.get(url_of(coordinator) + path).raise_for_status()
        except httpx.HTTPError:
            return None
