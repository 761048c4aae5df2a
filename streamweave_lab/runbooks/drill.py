"""FireDrill: a throwaway service with its own Prometheus, on which a runbook notebook is practised.

Everything runs on loopback ports and in a temporary folder. A small supervisor process stands in for systemd: it starts
and stops named programs, such as "service", and keeps the files NAME.log, NAME.pid and NAME.exit for each.

A drill goes like this. A function in `faults/` calls `start`, breaks the service, waits for the `alert`, and notes the
commands of the repair in `with_parameters`. The notebook takes these with `fill_in`, and follows its procedure. Its
last cell calls `finish`, which checks that the service, a shop, has written each of its orders exactly once.
"""

from __future__ import annotations

import asyncio
import os
import secrets
import shlex
import socket
import subprocess
import sys
from pathlib import Path
from tempfile import mkdtemp
from typing import Any, ClassVar, Self

from streamweave_lab.engine.repair.choice import letter_counts
from streamweave_lab.runbooks import orders
from streamweave_lab.runbooks.incident import Incident, check_shell
from streamweave_lab.runbooks.programs import prometheus, supervisor
from streamweave_lab.runbooks.waiting import wait_until

_RUN_COMMAND = (
    sys.executable,
    "-c",
    "from streamweave_lab.cli.main import main; main(prog_name='streamweave-lab')",
    "run",
)
_LAST_ORDERS = 3000
"""How many more orders the service processes after the repair, before it ends."""


class FireDrill:
    """The programs of one drill. They end with `close`, with the next drill of this kernel, or with the kernel.

    They listen on loopback ports, and write to a temporary folder. Alerts wait seconds instead of minutes, and small
    scripts stand in for systemd and for a broker.

    Every drill needs the program Prometheus, on the PATH or named by the variable `PROMETHEUS`. Drills on workers need
    the extra `cluster`, and that of an unreachable store also the PostgreSQL server and the extra `postgres`. Those of
    a full disk need Linux.

    Raises: FileNotFoundError if Prometheus is not installed; StreamweaveError on Windows, outside WSL.
    """

    _current: ClassVar[FireDrill | None] = None
    """The latest drill of this process, which the next one closes."""

    def __init__(self) -> None:
        check_shell()
        self._prometheus_path = prometheus.find_prometheus()
        if FireDrill._current is not None:
            FireDrill._current.close()
        self.folder = Path(mkdtemp(prefix="streamweave-drill-"))
        """The working directory of all its programs."""
        self._port_holders: list[socket.socket] = []
        self.port = self.reserve_port()
        self._scraped_ports = [self.port]
        self._prometheus_port = self.reserve_port()
        self.url = f"http://127.0.0.1:{self.port}"
        self.token_file = self.write("token", secrets.token_urlsafe())
        self.config_file = self.write("shop.toml", "schema_version = 1\n")
        self.store = str(self.folder / "checkpoints") + "/"
        self.incident = Incident(self.url, self.token_file, approve=True, folder=self.folder)
        """The drill's own access to its service: it reads the run's Status, and runs shell commands."""
        self._parameters: dict[str, object] = {}
        self._alerts_to_end: list[str] = []
        """The alerts that have fired, and whose end `finish` waits for."""
        # A shell script that asks the supervisor to start, stop or restart a program.
        self._control_script = self.write("control", supervisor.CONTROL)
        # The variables of a real service must not reach this one.
        environment = {
            name: value for name, value in os.environ.items() if not name.startswith(("STREAMWEAVE_", "DASK_", "PG"))
        }
        self._supervisor = subprocess.Popen(  # noqa: S603 - a script of this package
            [sys.executable, "-I", supervisor.__file__, self.folder],
            stdin=subprocess.PIPE,
            env=environment,
            start_new_session=True,
        )
        FireDrill._current = self

    async def start(self, graph: str = f"{orders.__name__}:graph", *options: str) -> Self:
        """Start Prometheus, and `graph` as the program "service". Return when it has a checkpoint and is scraped."""
        settings = prometheus.write_settings(self.folder, self._prometheus_port, *self._scraped_ports)
        self.define("prometheus", self._prometheus_path, *settings)
        self.define_service(graph, *options)
        self.incident.store, self.incident.log_command = self.store, self.command("log")
        await self.do(f"{self.command('start', 'prometheus')} && {self.command('start')}")

        async def has_checkpoint() -> bool:
            self._check_alive("service")
            status = await self.incident.status()
            # The position is how many items the source "orders" had read by the checkpoint.
            return bool(status and status.ready and status.checkpoint and status.checkpoint.positions.get("orders"))

        await wait_until("the drill's service is ready and has a checkpoint", has_checkpoint)
        await self.series("streamweave_ready == 1")
        print("The drill's service is ready, and Prometheus watches it.")
        return self

    def with_parameters(self, **parameters: object) -> Self:
        """Note the parameters with which a runbook repairs the fault, and return this drill."""
        defaults = {"store": self.store, "graph_name": "", "log_command": self.command("log"), "watch_seconds": 2}
        self._parameters = defaults | parameters
        return self

    def fill_in(self, names: dict[str, Any]) -> None:
        """Set the noted parameters in `names`, which is a notebook's `globals()`.

        All other variables that end in `_command` are emptied, because they may act on a real service.
        """
        names |= {name: "" for name in names if name.endswith("_command")} | self._parameters

    # --- Programs ---

    def define(self, name: str, *command: str) -> None:
        """Set the command with which the program `name` starts from now on."""
        self.write(f"{name}.sh", f"exec {shlex.join(command)}\n")

    def define_service(self, graph: str, *options: str, name: str = "service") -> None:
        """Define the service. `options` of `streamweave-lab run` override the drill's."""
        files = "--token-file", self.token_file, "--config", self.config_file, "--checkpoint", self.store
        others = "--serve", str(self.port), "--checkpoint-every", "1", "--log", "info"
        self.define(name, *_RUN_COMMAND, graph, *files, *others, *options)

    def command(self, verb: str, name: str = "service") -> str:
        """Return the shell command to "start", "stop" or "restart" a program, or to print the end of its "log"."""
        if verb == "log":
            return shlex.join(["tail", "-n", "50", str(self.folder / f"{name}.log")])
        return shlex.join(["sh", self._control_script, verb, name])

    def in_folder(self, command: str) -> str:
        """Return a shell command that runs `command` in the drill's folder."""
        return f"cd {shlex.quote(str(self.folder))} && {command}"

    def edit_command(self, *settings: str) -> str:
        """Return the shell command that replaces the service's settings with these lines."""
        return self.in_folder(f"printf '%s\\n' 'schema_version = 1' {shlex.join(settings)} > shop.toml")

    def deploy_command(self, version: str, graph: str, *options: str) -> str:
        """Return the shell command that replaces the service with another `version` of it."""
        self.define_service(graph, *options, name=version)
        return self.in_folder(f"cp {version}.sh service.sh && {self.command('restart')}")

    def keep_up(self, *names: str) -> None:
        """Start these programs again whenever they end, as systemd or Kubernetes would."""
        for name in names:
            self.write(f"{name}.always", "")

    async def do(self, command: str) -> None:
        """Run a shell command in the drill's folder, and print nothing. Raises: RuntimeError if it fails."""
        if (output := await self.incident.look(command)).code:
            raise RuntimeError(f"`{command}` failed in the drill: {output!r}")

    def pid(self, name: str = "service") -> int:
        """Return the process id of a running program, which is also that of its process group."""
        return int((self.folder / f"{name}.pid").read_text())

    async def exit_code(self, name: str = "service") -> int:
        """Wait until a program has ended, and return its exit code."""
        file = self.folder / f"{name}.exit"
        await wait_until(f"the drill's {name} has ended", file.exists)
        return int(file.read_text())

    def write(self, name: str, text: str) -> str:
        """Replace a file of the drill in one step, and return its path."""
        temporary = self.folder / f"{name}.new"
        temporary.touch(0o600)
        temporary.write_text(text, encoding="utf-8")
        return str(temporary.replace(self.folder / name))

    def reserve_port(self) -> int:
        """Return a free loopback port. On Linux, no other program is given it while the drill's own is down."""
        # A bound socket that does not listen holds the port. With SO_REUSEADDR the drill's program can bind it too.
        holder = socket.socket()
        self._port_holders.append(holder)
        holder.bind(("127.0.0.1", 0))
        holder.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        port: int = holder.getsockname()[1]
        if sys.platform != "linux":  # elsewhere it would keep the drill's program out too
            holder.close()
        return port

    def _check_alive(self, name: str) -> None:
        """Raise RuntimeError, with the end of its log, if a program has ended."""
        if (self.folder / f"{name}.exit").exists():
            raise RuntimeError(f"the drill's {name} has ended:\n{self._log_tail(name)}")

    def _log_tail(self, name: str) -> str:
        return (self.folder / f"{name}.log").read_text(errors="replace")[-3000:]

    # --- Prometheus ---

    async def series(self, expression: str) -> Any:
        """Wait until Prometheus has series that match, and return them. Raises: TimeoutError."""

        async def query() -> object:
            self._check_alive("prometheus")
            return await asyncio.to_thread(prometheus.query, self._prometheus_port, expression)

        return await wait_until(f"Prometheus has {expression}", query)

    async def alert(self, name: str, *, outlasts_drill: bool = False) -> None:
        """Wait until an alert fires.

        `finish` later waits for it to end. Pass `outlasts_drill` for an alert that goes on for minutes after its cause.
        """
        if not outlasts_drill:
            self._alerts_to_end.append(name)
        found = await self.series(f'ALERTS{{alertname="{name}", alertstate="firing"}}')
        print("{alertname} is {alertstate} ({severity}).".format_map(found[0]["metric"]))

    async def alert_ends(self, name: str) -> None:
        """Wait until Prometheus reaches the service and an alert has ended."""
        # This PromQL has a result only while the service is up and no such alert exists.
        await self.series(f'up == 1 unless on () ALERTS{{alertname="{name}"}}')
        print(f"{name} has ended.")

    # --- The end ---

    async def finish(self) -> None:
        """Wait until the alerts have ended, and then verify the orders. Raises: TimeoutError; AssertionError."""
        for name in self._alerts_to_end:
            await self.alert_ends(name)
        await self.verify()

    async def verify(self) -> None:
        """Run the service to an end, check each order, and close the drill. Raises: AssertionError."""
        try:
            status = await self.incident.until("the drill's service is ready", lambda status: status.ready)
            total = (status.node("orders").position or 0) + _LAST_ORDERS
            (self.folder / "service.always").unlink(missing_ok=True)  # undo `keep_up`
            self.write(orders.TOTAL, str(total))  # the source ends when it has sent so many
            if code := await self.exit_code():
                raise AssertionError(
                    f"the drill's service has ended with exit code {code}:\n{self._log_tail('service')}"
                )
            orders.check_rows(self.folder, total, in_order=not letter_counts(status))
            print("No order is lost or doubled, and the count of each customer is right.")
        finally:
            self.close()

    def close(self) -> None:
        """End all programs of the drill, and delete its folder."""
        if self._supervisor.returncode is None:
            self._supervisor.communicate()  # closes its stdin, upon which it cleans up and exits
        for holder in self._port_holders:
            holder.close()
