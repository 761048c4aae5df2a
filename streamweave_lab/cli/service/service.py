"""Run a graph without Jupyter ("headless"), for `streamweave-lab run` and `quickstart --headless`.

`Headless` holds the options of the command. Its `run` starts the graph, in this process or on worker processes, and
surrounds it with what a service needs: signal handlers, an HTTP server if wanted, notifications to systemd, a progress
bar, and a printed line for each important event. It returns when the run has ended.

A run can end in order in two ways. A "drain" finishes all items and closes open windows. A "suspend" saves them in a
checkpoint, from which a later run resumes. A "savepoint" is a checkpoint with a name, which is kept until deleted.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Callable, Iterator, Sequence
from contextlib import asynccontextmanager, contextmanager, suppress
from dataclasses import dataclass
from functools import partial
from math import inf
from pathlib import Path
from typing import TYPE_CHECKING, Literal

from rich.console import Console

from streamweave_lab.cli.errors import as_cli_options
from streamweave_lab.cli.service.back_command import back_command
from streamweave_lab.cli.service.progress_bar import progress_view, watch
from streamweave_lab.cli.service.serving import Serving
from streamweave_lab.cli.service.signals import OnTerm, handle_signals
from streamweave_lab.config.model import Config
from streamweave_lab.engine.events.abandoned import keep_exit_code
from streamweave_lab.engine.events.event_log import observe_all
from streamweave_lab.engine.local_run import LocalRun
from streamweave_lab.engine.readings.read_losses import warns_of_trouble
from streamweave_lab.engine.resuming.replacing.earlier_settings import changes_between
from streamweave_lab.errors import RunFailedError, StateError
from streamweave_lab.graph.graph import Graph
from streamweave_lab.helpers.actor import SIGNAL_BY_ACTOR, acting
from streamweave_lab.helpers.showing import printable
from streamweave_lab.launch.going_back import config_at, offer_ways_back
from streamweave_lab.ops.logs.journal import for_journal
from streamweave_lab.ops.logs.records import message
from streamweave_lab.ops.systemd import notifying, starting
from streamweave_lab.state.outages import impatiently
from streamweave_lab.state.savepoint_returns import has_gone_back, note_command
from streamweave_lab.state.savepoints import KEPT_PREFIX
from streamweave_lab.status.document import EventStatus
from streamweave_lab.status.losses import LOSS_WARNINGS, warns_of_data

if TYPE_CHECKING:
    from streamweave_lab.cluster.cluster_run import ClusterRun
    from streamweave_lab.engine.protocol import Run
    from streamweave_lab.state.store import Store

DRAIN_SECONDS = 30.0
"""The default time limit of a drain or suspend after a signal."""
ANSWER_SECONDS = 2.0
"""How long requests that are under way may take after the run has ended."""
LINGER_SECONDS = 1.0
"""How long the server stays after the run has ended, so that clients see how it ended."""
LAST_ROWS_SECONDS = 1.0
"""How much longer it stays if it has sent tables: clients ask for the last rows only after they have seen the end."""

_PRINTED_PREFIXES = (
    "config.",
    "coordinator.",
    "server.",
    "tls.",
    "token.",
    "scheduler.",
    "shard.",
    "worker.",
    "savepoint.",
)
"""Events whose names begin like this are printed, unless a signal has caused them."""
_ALWAYS_PRINTED = (
    "checkpoint.failed",
    "record.failed",
    "run.drain_late",
    "run.kept",
    "store.continued",
    "sink.continued",
    "sink.rows_removed",
    "run.drains_on_term",
    "node.hanging",
    "node.continued",
)
"""These events are printed too, even if a signal has caused them."""
_MESSAGE_PREFIXES = {"config.rejected": "configuration refused: ", "config.differs": "warning: "}
"""The words to print before the message of an event, where the message alone would be unclear."""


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
    """Whether to resume even if the graph has other nodes than the checkpoint."""
    serving: Serving | None = None
    """Where and how to serve the run over HTTP; None for no server."""
    drain_timeout: float = DRAIN_SECONDS
    """How many seconds a drain or suspend may take after a signal."""
    history: Path | None = None
    """The file in which to save configuration versions."""
    watch_config: bool = False
    """Whether to reload when the configuration's files change."""
    verify: float = 0.0
    """How many seconds to watch the run after a reload, before the new configuration stays."""
    on_term: OnTerm = "drain"
    """Whether SIGTERM drains or suspends the run."""
    collector: str | None = None
    """The URL of the OpenTelemetry collector for metrics, or "env" for the one in the environment."""
    at_end: Literal["close", "suspend"] = "close"
    """Whether open windows are closed or kept when the sources have ended."""
    workers: int | None = None
    """How many worker processes to start; None to run in this process."""
    cluster: str | None = None
    """The address of a Dask scheduler whose workers run the graph."""
    shards: int | None = None
    """Into how many shards, copies that each handle a part of the keys, to divide the graph on workers."""
    record: bool | int | str = True
    """Whether to keep a record of figures and events in the store, or its greatest size, such as "20MB"."""
    drain_warning: str = ""
    """A sentence to report at the start, if SIGTERM would cut results short."""
    standby: bool = False
    """Whether to wait while another coordinator leads the run on the `cluster`, and then to take over."""
    go_back: bool | int | str = True
    """Whether to keep the checkpoints before edits, or their greatest size."""
    again: int = 0
    """Tells this start from earlier ones with the same `resume`, which have gone back already."""
    reprocess: str | None = None
    """The DeadLetters node whose letters to reprocess first; only in this process."""
    command: tuple[Sequence[str], Path] | None = None
    """The words that have started this process, and its folder then."""

    async def run(self, console: Console) -> Run:
        """Run until the sources end or a signal ends the run. Prints progress to `console`, and returns the ended run.

        Raises: what `Graph.start` and `Serving.begin` raise; then nothing keeps running.
        """
        on_workers = self.workers is not None or self.cluster is not None
        if on_workers:
            return await self._run_on_workers(console)
        return await self.run_here(console)

    async def run_here(self, console: Console) -> LocalRun:
        """Do what `run` does, for a graph that runs in this process."""
        say = partial(_say, console)
        keep_exit_code()  # otherwise the engine may set the exit code of the process itself
        if self.serving is not None:
            self.serving.check(self.graph.name)  # raises now, before the run starts, if it cannot be served
        with _printing_events(self.graph.name, say, prints_start=bool(self.resume)):
            # `acting` names the author in the run's events. `starting` asks systemd for time while state is restored.
            with acting("cli"), starting():
                resume = self._resume_point(say)
                run = self.graph.start(
                    self._config_for(resume, say),
                    store=self.store,
                    checkpoint_every=self.checkpoint_every,
                    resume=resume,
                    allow_changed=self.allow_changed,
                    at_end=self.at_end,
                    record=self.record,
                    go_back=self.go_back,
                )
            self._offer_command(run)
            if self.store is None:  # the process ends with the run, so what that kept in memory would be lost
                run.execution.keeps_work = None
            # This order matters at the end: systemd is notified before the probes stop answering, and signals are
            # handled until last, so that a second Ctrl-C after a quick drain does not cut off the clients.
            with handle_signals(run, self.drain_timeout, say, self.verify, self.on_term):
                async with self._optional_services(run), self._served(run):
                    with notifying(run):  # keeps systemd informed
                        await self._reprocess(run, say)
                        await watch(run, run.execution.over(), progress_view(console))  # shows progress until the end
        return run

    async def _run_on_workers(self, console: Console) -> ClusterRun:
        """Do what `run_here` does, for a graph that runs on worker processes."""
        from streamweave_lab.cluster.start import start_on_workers

        say = partial(_say, console)
        if self.serving is not None:
            self.serving.check(self.graph.name)  # raises now, before the run starts, if it cannot be served
        with _printing_events(self.graph.name, say, prints_start=True):
            with acting("cli"):
                resume = self._resume_point(say)
                run = start_on_workers(
                    self.graph,
                    self._config_for(resume, say),
                    workers=self.workers,
                    cluster=self.cluster,
                    shards=self.shards,
                    store=self.store,
                    checkpoint_every=self.checkpoint_every,
                    resume=resume,
                    allow_changed=self.allow_changed,
                    record=self.record,
                    go_back=self.go_back,
                    standby=self.standby,
                )
            self._offer_command(run)
            with handle_signals(run, self.drain_timeout, say, self.verify, self.on_term):
                async with self._optional_services(run), self._served(run):
                    with notifying(run):
                        with suppress(RunFailedError):  # the last Status reports it
                            await run.started()
                            say(f"{run.name}: scheduler at {run.scheduler}")
                        await watch(run, run.over(), progress_view(console))
        return run

    async def _reprocess(self, run: LocalRun, say: Callable[[str], None]) -> None:
        """Call this before the run has had a turn, because one without new items would end in that."""
        if self.reprocess is not None:
            with acting("cli"), suppress(RunFailedError):  # the last Status reports it
                say(f"{run.name}: {await run.reprocess(self.reprocess, timeout=inf)}")

    def _offer_command(self, run: LocalRun | ClusterRun) -> None:
        """Have the run answer with a command when it is asked to go back, because this process would end with it."""
        if self.store is not None and self.command is not None:
            offer_ways_back(
                run, self.store, partial(back_command, *self.command, self.store, self.graph.name), self.config
            )

    def _config_for(self, resume: bool | int | str, say: Callable[[str], None]) -> Config | None:
        """Return the configuration to start with. Going back to before an edit takes the settings of that time."""
        if self.store is None or not isinstance(resume, str) or not resume.startswith(KEPT_PREFIX):
            return self.config
        config = config_at(self.store, self.graph, resume, self.config)
        if changes := "; ".join(changes_between(self.config, config)):
            say(f"{self.graph.name}: takes the settings from before that edit: {changes}")
        return config

    def _resume_point(self, say: Callable[[str], None]) -> bool | int | str:
        """Return what to resume from: usually `self.resume`.

        A supervisor restarts a service with the same command line. With `--resume NAME`, that must go back to the
        savepoint only once. So the store remembers which savepoint the previous start named, if any.
        """
        if self.store is None or self.standby:
            return self.resume
        graph = self.graph.name
        if not isinstance(self.resume, str):
            # Do not wait long for the store here: the run itself waits for it, or reports what is wrong.
            with suppress(StateError), impatiently():
                note_command(self.store, graph, name=None)  # this start names no savepoint
            return self.resume
        name = self.resume
        if has_gone_back(self.store, graph, name, self.again):
            say(
                f"{graph}: an earlier start went back to savepoint {name!r}, so this one continues from the newest "
                f"checkpoint; to go back again, add --again {self.again + 1}"
            )
            return True  # the newest checkpoint
        note_command(self.store, graph, name, self.again)
        return name

    @asynccontextmanager
    async def _optional_services(self, run: LocalRun | ClusterRun) -> AsyncIterator[None]:
        """Turn on the optional services of the run. If that or the block fails, stop the run."""
        try:
            if self.drain_warning:
                run._tell("run.drains_on_term", self.drain_warning, level="warning")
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
            await run.stop()  # after a failure in the lines above, it has not read any item yet
            raise

    @asynccontextmanager
    async def _served(self, run: LocalRun | ClusterRun) -> AsyncIterator[None]:
        """Serve the run over HTTP during the block, if wanted, and briefly afterwards for the last clients."""
        if self.serving is None:
            yield
            await _finish_requests()
            return
        with self.serving.begin(run, self.verify) as server:
            self.serving.announce(run, server)
            if not isinstance(run, LocalRun):
                run._cluster.peers.url = self.serving.url_for_others(server)
            yield
            await _finish_requests()
            await asyncio.sleep(LINGER_SECONDS)
            if server._has_sent_tables:  # a client has been reading the run's result tables
                await asyncio.sleep(LAST_ROWS_SECONDS)


def run_headless(
    graph: Graph, config: Config | None, console: Console, *, drain_timeout: float = DRAIN_SECONDS
) -> LocalRun:
    """Run `graph` until its sources end or a signal ends the run. Returns the ended run."""
    return asyncio.run(Headless(graph, config, drain_timeout=drain_timeout).run_here(console))


def _say(console: Console, sentence: str) -> None:
    """Print a sentence, with the Python arguments that it names replaced by the options of the command."""
    console.print(printable(as_cli_options(sentence)), highlight=False, markup=False, soft_wrap=True)


@contextmanager
def _printing_events(name: str, say: Callable[[str], None], *, prints_start: bool) -> Iterator[None]:
    """Print the important events of the run `name` during the block. With `prints_start`, also its start."""

    def observer(run: str, event: EventStatus, _at: float) -> None:
        if run == name and event.event == "run.started" and prints_start:
            say(f"{name}: {event.message}")  # it says from which checkpoint, or on how many shards
        elif run == name and _is_printed(event):
            say(for_journal(_event_line(event), event.level))

    stop = observe_all(observer)
    try:
        yield
    finally:
        stop()


def _is_printed(event: EventStatus) -> bool:
    """Return whether to print an event. The signal handlers already print what a signal has done."""
    if event.event in LOSS_WARNINGS or warns_of_data(event.event, event.level):
        return True
    if warns_of_trouble(event):
        return event.code != "hanging item"  # node.hanging is printed
    if event.event == "run.previous":  # says how the previous run in this store ended
        return event.level != "info"
    by_signal = event.by in SIGNAL_BY_ACTOR
    return event.event in _ALWAYS_PRINTED or (event.event.startswith(_PRINTED_PREFIXES) and not by_signal)


def _event_line(event: EventStatus) -> str:
    """Return the event's message, with what it needs to be understood without the event's name."""
    if warns_of_trouble(event):  # the output of a service is kept like a log
        return message(event, items=False)
    return _MESSAGE_PREFIXES.get(event.event, "") + event.message


async def _finish_requests() -> None:
    """Wait for requests that are under way, because they would be cancelled with the event loop."""
    others = asyncio.all_tasks() - {asyncio.current_task()}
    if others:
        await asyncio.wait(others, timeout=ANSWER_SECONDS)
