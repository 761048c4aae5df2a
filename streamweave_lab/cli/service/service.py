"""Run a graph without Jupyter: with a progress bar, signals, and an HTTP server if wanted."""

from __future__ import annotations

import asyncio
import os
import secrets
import stat
import sys
from collections.abc import AsyncIterator, Callable, Iterator
from contextlib import asynccontextmanager, contextmanager, suppress
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Any, Literal

from rich.console import Console

from streamweave_lab.actor import acting
from streamweave_lab.cli.errors import as_cli_options
from streamweave_lab.cli.service.progress_bar import progress_view, watch
from streamweave_lab.cli.service.signals import OnTerm, handle_signals
from streamweave_lab.config.model import Config
from streamweave_lab.config.text import reason_of
from streamweave_lab.engine.events.abandoned import keep_exit_code
from streamweave_lab.engine.events.event_log import observe_all
from streamweave_lab.engine.local_run import LocalRun
from streamweave_lab.errors import ConfigError, RunFailedError, StateError
from streamweave_lab.graph.graph import Graph
from streamweave_lab.ops.systemd import notifying, starting
from streamweave_lab.showing import printable
from streamweave_lab.state.outages import impatiently
from streamweave_lab.state.savepoint_returns import has_gone_back, note_command
from streamweave_lab.status.document import EventStatus
from streamweave_lab.status.losses import LOSS_WARNINGS, warns_of_data

if TYPE_CHECKING:
    from streamweave_lab.cluster.cluster_run import ClusterRun
    from streamweave_lab.engine.protocol import Run
    from streamweave_lab.http.server.server import Server
    from streamweave_lab.state.store import Store

DRAIN_SECONDS = 30.0
ANSWER_SECONDS = 2.0
"""How long requests that are under way may take after the run has ended."""
FAREWELL_SECONDS = 1.0
"""How long the server stays after the run has ended, so that clients see how it ended."""
LAST_ROWS_SECONDS = 1.0
"""How much longer it stays if it has sent tables: clients ask for the last rows only after they have seen the end."""

_PRINTED_EVENTS = ("config.", "server.", "tls.", "token.", "scheduler.", "shard.", "worker.", "savepoint.")
"""Events whose names begin like this are printed."""
_ALWAYS_PRINTED = (
    "checkpoint.failed", "record.failed", "run.drain_late", "store.continued", "sink.continued", "sink.rows_removed",
    "run.drains_on_term", "node.hanging", "node.continued",
)  # fmt: skip
"""These are printed even if a signal has caused them."""
_PREFIXES = {"config.rejected": "configuration refused: ", "config.differs": "warning: "}


@dataclass(frozen=True)
class Headless:
    """A graph, and how to run it."""

    graph: Graph
    config: Config | None = None
    store: Store | None = None
    checkpoint_every: float | None = None
    """Seconds between two checkpoints."""
    resume: bool | int | str = False
    """The id of the checkpoint or the name of the savepoint to resume from, or True for the newest."""
    allow_changed: bool = False
    serving: Serving | None = None
    drain_timeout: float = DRAIN_SECONDS
    """How many seconds a drain or suspend may take after a signal."""
    history: Path | None = None
    """The file in which to save configuration versions."""
    watch_config: bool = False
    """Whether to reload when the configuration's files change."""
    verify: float = 0.0
    """How many seconds to watch the run after a reload, before the new configuration stays."""
    on_term: OnTerm = "drain"
    """What SIGTERM does."""
    collector: str | None = None
    """The URL of the OpenTelemetry collector for metrics, or "env" for the one in the environment."""
    at_end: Literal["close", "suspend"] = "close"
    """What happens to open windows when the sources have ended."""
    workers: int | None = None
    """How many worker processes to start; None to run in this process."""
    cluster: str | None = None
    """The address of a Dask scheduler whose workers run the graph."""
    shards: int | None = None
    """Among how many shards to divide the graph on workers."""
    record: bool | int | str = True
    """The size of the record in the store; see `Graph.start`."""
    drain_warning: str = ""
    """A sentence to report at the start, if SIGTERM would cut results short."""

    async def run(self, console: Console) -> Run:
        """Run until the sources end or a signal ends the run. Prints progress to `console`, and returns the ended run.

        Raises: what `Graph.start` and `Serving.begin` raise; then nothing keeps running.
        """
        on_workers = self.workers is not None or self.cluster is not None
        return await (self._run_on_workers(console) if on_workers else self.run_here(console))

    async def run_here(self, console: Console) -> LocalRun:
        """Run in this process; otherwise as `run`."""
        say = partial(_say, console)
        keep_exit_code()
        if self.serving is not None:
            self.serving.check(self.graph.name)
        with _printing_events(self.graph.name, say, tells_start=bool(self.resume)):
            with acting("cli"), starting():
                run = self.graph.start(
                    self.config,
                    store=self.store,
                    checkpoint_every=self.checkpoint_every,
                    resume=self._resume(say),
                    allow_changed=self.allow_changed,
                    at_end=self.at_end,
                    record=self.record,
                )
            # This order matters at the end: systemd is notified before the probes stop answering, and signals are
            # handled until last, so that a second Ctrl-C after a quick drain does not cut off the clients.
            with handle_signals(run, self.drain_timeout, say, self.verify, self.on_term):
                async with self._extras(run), self._served(run):
                    with notifying(run):
                        await watch(run, run.execution.over(), progress_view(console))
        return run

    async def _run_on_workers(self, console: Console) -> ClusterRun:
        from streamweave_lab.cluster.start import start_on_workers

        say = partial(_say, console)
        if self.serving is not None:
            self.serving.check(self.graph.name)
        with _printing_events(self.graph.name, say, tells_start=True):
            with acting("cli"):
                run = start_on_workers(
                    self.graph,
                    self.config,
                    workers=self.workers,
                    cluster=self.cluster,
                    shards=self.shards,
                    store=self.store,
                    checkpoint_every=self.checkpoint_every,
                    resume=self._resume(say),
                    allow_changed=self.allow_changed,
                    record=self.record,
                )
            with handle_signals(run, self.drain_timeout, say, self.verify, self.on_term):
                async with self._extras(run), self._served(run):
                    with notifying(run):
                        with suppress(RunFailedError):  # the last Status reports it
                            await run.started()
                            say(f"{run.name}: scheduler at {run.scheduler}")
                        await watch(run, run.over(), progress_view(console))
        return run

    def _resume(self, say: Callable[[str], None]) -> bool | int | str:
        """Return what to resume from. A supervisor that repeats the command must not go back to a savepoint again."""
        name, graph = self.resume if isinstance(self.resume, str) else None, self.graph.name
        if self.store is None:
            return self.resume
        if name is None:
            with suppress(StateError), impatiently():  # the run itself waits for its store, or reports it
                note_command(self.store, graph, None)
        elif has_gone_back(self.store, graph, name):
            say(
                f"{graph}: an earlier start went back to savepoint {name!r}, so this one continues from the newest "
                f"checkpoint; to go back again, first start once without --resume"
            )
            return True
        else:
            note_command(self.store, graph, name)
        return self.resume

    @asynccontextmanager
    async def _extras(self, run: LocalRun | ClusterRun) -> AsyncIterator[None]:
        try:
            if self.drain_warning:
                _teller(run)("run.drains_on_term", self.drain_warning, level="warning")
            if self.history is not None:
                run.keep_history(self.history)
            if self.watch_config:
                run.watch_config(verify=self.verify)
            if self.collector is not None:
                run.export(None if self.collector == "env" else self.collector)
            yield
        except BaseException as error:
            if isinstance(error, asyncio.CancelledError) and isinstance(run, LocalRun):
                raise  # the event loop is closing; the run then reports itself what it drops
            await run.stop()  # the run has had no turn yet, so it has read no item
            raise

    @asynccontextmanager
    async def _served(self, run: LocalRun | ClusterRun) -> AsyncIterator[None]:
        if self.serving is None:
            yield
            await _finish_requests()
            return
        with self.serving.begin(run, self.verify) as server:
            self.serving.tell(run, server)
            yield
            await _finish_requests()
            await asyncio.sleep(FAREWELL_SECONDS)
            if server._has_sent_tables:
                await asyncio.sleep(LAST_ROWS_SECONDS)


def run_headless(
    graph: Graph, config: Config | None, console: Console, *, drain_timeout: float = DRAIN_SECONDS
) -> LocalRun:
    """Run `graph` until its sources end or a signal ends the run. Returns the ended run."""
    return asyncio.run(Headless(graph, config, drain_timeout=drain_timeout).run_here(console))


def _say(console: Console, sentence: str) -> None:
    console.print(printable(as_cli_options(sentence)), highlight=False, markup=False, soft_wrap=True)


def _teller(run: LocalRun | ClusterRun) -> Callable[..., object]:
    """Return the function that adds an event to a run."""
    return run.execution.events.add if isinstance(run, LocalRun) else run.tell


@contextmanager
def _printing_events(name: str, say: Callable[[str], None], *, tells_start: bool) -> Iterator[None]:
    """Print the important events of the run `name`, from those of its start on."""

    def observer(run: str, event: EventStatus, _at: float) -> None:
        if run == name and event.event == "run.started" and tells_start:
            say(f"{name}: {event.message}")  # it says from which checkpoint, or on how many shards
        elif run == name and _is_printed(event):
            say(_sentence(event))

    stop = observe_all(observer)
    try:
        yield
    finally:
        stop()


def _is_printed(event: EventStatus) -> bool:
    """Return whether to print an event. The signal handlers already print what a signal has done."""
    if event.event in LOSS_WARNINGS or warns_of_data(event.event, event.level):
        return True
    if event.event == "run.previous":
        return event.level != "info"
    by_signal = (event.by or "").startswith("signal ")
    return event.event in _ALWAYS_PRINTED or (event.event.startswith(_PRINTED_EVENTS) and not by_signal)


def _sentence(event: EventStatus) -> str:
    """Return the event's message, with what it needs to be understood without the event's name."""
    return _PREFIXES.get(event.event, "") + event.message


async def _finish_requests() -> None:
    """Wait for requests that are under way, because they would be cancelled with the event loop."""
    others = asyncio.all_tasks() - {asyncio.current_task()}
    if others:
        await asyncio.wait(others, timeout=ANSWER_SECONDS)


# --- The HTTP server and its token ---

LARGEST_PORT = 65535
SHORT_TOKEN = 16
"""A token with fewer characters causes a warning."""


@dataclass(frozen=True)
class Serving:
    """Where and how to serve a run: the values of --serve and the options that need it."""

    host: str
    port: int
    token_file: Path | None = None
    cert: Path | None = None
    key: Path | None = None
    token_created: bool = False
    """Whether the token is new, so that nobody knows it yet."""
    hosts: tuple[str, ...] = ()
    """Other host names under which clients reach the server."""

    def check(self, name: str) -> None:
        """Find reasons why the run `name` could not be served, before it begins. Raises: as `begin`."""
        from streamweave_lab.http.server.server import check

        check(name, self.host, self.port, **self._files)

    def begin(self, run: LocalRun | ClusterRun, verify: float = 0.0) -> Server:
        """Serve `run`. `verify` is the default for changes of its configuration.

        Raises: OSError that names the port if it is in use; ConfigError; ValueError.
        """
        try:
            return run.serve(self.host, self.port, verify=verify, hosts=self.hosts, **self._files)
        except ValueError as error:
            raise ConfigError("--serve", (str(error),)) from None

    @property
    def _files(self) -> dict[str, Any]:
        files = {"token_file": self.token_file, "certfile": self.cert, "keyfile": self.key}
        return {name: file for name, file in files.items() if file is not None}

    def tell(self, run: LocalRun | ClusterRun, server: Server) -> None:
        """Add events to `run` that say where it is served and whether its token is weak, but never the token."""
        tell = _teller(run)
        tell("server.started", self._served(server))
        for weakness in self._weaknesses(server):
            tell("server.weak_token", f"warning: {weakness}", level="warning")

    def _served(self, server: Server) -> str:
        access = "with a token"
        if self.token_created:
            access = f"with the new token in {self.token_file}"
        elif self.token_file is None and not {"STREAMWEAVE_TOKEN", "STREAMWEAVE_TOKEN_FILE"} & set(os.environ):
            access = "probes and metrics only; to read items and control the run, add --token-file FILE"
        return f"served at {server.url} ({access})"

    def _weaknesses(self, server: Server) -> Iterator[str]:
        if len(server.token) < SHORT_TOKEN:
            yield f"the token has fewer than {SHORT_TOKEN} characters and is easy to guess; delete its file to renew it"
        named = self.token_file or os.environ.get("STREAMWEAVE_TOKEN_FILE")
        has_modes = sys.platform != "win32"  # there every file seems readable by all
        with suppress(OSError):
            if has_modes and named is not None and Path(named).stat().st_mode & stat.S_IROTH:
                yield f"all users of this machine can read {named}; run chmod 600 {named}"


def parse_address(text: str) -> tuple[str, int]:
    """Return the host and port of "8080", "0.0.0.0:8080" or "[::1]:8080". The default host is 127.0.0.1.

    Raises: ValueError.
    """
    host, _, port = text.rpartition(":")
    host = host.removeprefix("[").removesuffix("]")
    if not (port.isascii() and port.isdigit() and int(port) <= LARGEST_PORT):
        raise ValueError(f"{text!r} is not an address; write PORT or HOST:PORT, such as 8080 or 0.0.0.0:8080")
    return host or "127.0.0.1", int(port)


def create_token_file(path: Path) -> bool:
    """Write a new token into a file that only this user can read. Returns False if the file already exists.

    Raises: ConfigError if the file cannot be created; OSError if the disk is full.
    """
    try:
        created = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600)
    except FileExistsError:
        return False
    except OSError as error:
        raise ConfigError(f"--token-file {path}", (f"it cannot be created: {reason_of(error)}",)) from None
    try:
        with os.fdopen(created, "w") as file:
            file.write(secrets.token_urlsafe(32) + "\n")
    except OSError as error:
        path.unlink()  # otherwise the next process would find a file without a token
        what = f"the token cannot be written to {path}: {reason_of(error)}; make room there, and start again"
        raise OSError(error.errno, what) from error
    return True


__all__ = ["DRAIN_SECONDS", "Headless", "Serving", "create_token_file", "parse_address", "run_headless"]
