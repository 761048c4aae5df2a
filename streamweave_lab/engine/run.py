"""A run in this process, and everything that can be asked of it."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Coroutine, Generator, Mapping
from concurrent.futures import Future
from functools import partial, wraps
from os import PathLike
from pathlib import Path
from typing import TYPE_CHECKING, Any, Concatenate, ParamSpec, TypeVar, cast

from streamweave_lab.config.diff import Plan, plan
from streamweave_lab.config.history import History
from streamweave_lab.config.model import Config
from streamweave_lab.durations import Duration, seconds_if_duration
from streamweave_lab.engine.checkpoint_writer import CheckpointWriter
from streamweave_lab.engine.checkpointing import CheckpointScheduler
from streamweave_lab.engine.config_changes import Changes, ConfigRequest, request_change
from streamweave_lab.engine.drain import Drain, Suspend
from streamweave_lab.engine.execution import Execution
from streamweave_lab.engine.former_names import former_attribute
from streamweave_lab.engine.lifecycle import State
from streamweave_lab.engine.losses import has_no_viewer, read_losses, warn_of_losses
from streamweave_lab.engine.protocol import OwnRun, Verb, check_verb
from streamweave_lab.engine.record import EndedRun, without_frames
from streamweave_lab.engine.reports import Checkpointed, Drained, Reloaded, Stopped
from streamweave_lab.engine.snapshot import build_status
from streamweave_lab.engine.step import Pause, Stepped, Stepper
from streamweave_lab.engine.tap import Tapped, tap
from streamweave_lab.errors import ConfigError, IllegalMoveError, RunFailedError, StateError
from streamweave_lab.graph.shape import size_text
from streamweave_lab.operators.tabular import from_run
from streamweave_lab.state.committing import Committing
from streamweave_lab.status.document import EventStatus, Status
from streamweave_lab.status.trouble import trouble_of

if TYPE_CHECKING:
    from streamweave_lab.http.access import Limits
    from streamweave_lab.http.server import Server
    from streamweave_lab.ops.config_watch import Watch
    from streamweave_lab.ops.otel import Export
    from streamweave_lab.state.store import Reason
    from streamweave_lab.status.explain import Explained

P = ParamSpec("P")
R = TypeVar("R")
Owned = TypeVar("Owned", bound=OwnRun)
V = TypeVar("V", bound=Callable[..., Any])


class Awaiting:
    """The coroutine of a verb. Its repr says what to write if `await` was forgotten."""

    _has_warned = False

    def __init__(self, run: str, verb: str, coroutine: Coroutine[Any, Any, Any]) -> None:
        self._run, self._verb, self._coroutine = run, verb, coroutine

    def __await__(self) -> Generator[Any, Any, Any]:
        return self._coroutine.__await__()

    def __getattr__(self, name: str) -> Any:  # for asyncio, which calls `send`, and for debuggers
        return getattr(self._coroutine, name)

    def __repr__(self) -> str:
        return f"not started: write `await` before {self._verb}(…) of run {self._run!r}"


Coroutine.register(Awaiting)


def awaiting(verb: V) -> V:
    """Let a verb of a run return an Awaiting."""

    @wraps(verb)
    def asked(run: OwnRun, /, *args: Any, **kwargs: Any) -> Awaiting:
        return Awaiting(run.name, verb.__name__, verb(run, *args, **kwargs))

    return cast("V", asked)


def on_own_loop(
    verb: Callable[Concatenate[Owned, P], Coroutine[Any, Any, R]],
) -> Callable[Concatenate[Owned, P], Coroutine[Any, Any, R]]:
    """Run a verb on the run's own event loop, whichever loop awaits it."""

    @awaiting
    @wraps(verb)
    async def carried(run: Owned, /, *args: P.args, **kwargs: P.kwargs) -> R:
        if run.loop is None or run.settled or run.loop is asyncio.get_running_loop():
            return await verb(run, *args, **kwargs)
        there = asyncio.run_coroutine_threadsafe(verb(run, *args, **kwargs), run.loop)
        return await asyncio.wrap_future(there)

    return carried


class LocalRun:
    """One execution of a graph, in this process. `graph.start()` and `graph.run_to_end()` return it.

    `run["name"]` is the node as it is in this run: a Collect has its `.items` there. `run.status()` describes the run
    in one document. Methods that act are coroutines, and return a frozen report.
    """

    _has_warned = False

    def __init__(self, execution: Execution, checkpoints: CheckpointWriter | None) -> None:
        self.execution = execution
        self.name, self.graph, self.loop = execution.name, execution.graph, execution.loop
        self.core, self.lifecycle = execution.core, execution.lifecycle
        self.changes = Changes(execution)
        self.stepper = Stepper()
        self.checkpoints = execution.checkpoints = checkpoints
        self.checkpointer: CheckpointScheduler | None = None
        self._scheduler: CheckpointScheduler | None = None
        if checkpoints is not None or any(isinstance(node, Committing) for node in self.graph):
            self._scheduler = execution.checkpointer = CheckpointScheduler(execution, checkpoints)
            self.checkpointer = None if checkpoints is None else self._scheduler
        self._drain: Drain | None = None
        self._suspend: Suspend | None = None
        self.replacing: asyncio.Task[None] | None = None
        """Waits until the run that this one replaces has ended."""
        self.record: EndedRun | None = None
        """What `sw.runs()` keeps when nobody uses the run any more."""
        execution.on_end(self._leave)

    if not TYPE_CHECKING:

        def __getattr__(self, name: str) -> Any:
            """Return attributes that had another name in the first version."""
            if "execution" not in vars(self):  # the object is being made or copied
                raise AttributeError(name)
            return former_attribute(self.execution, name)

    @property
    def config(self) -> Config | None:
        """The configuration in force."""
        return self.execution.config

    @property
    def events(self) -> tuple[EventStatus, ...]:
        """The last 200 events, newest first."""
        return self.execution.events.newest

    @property
    def failure(self) -> RunFailedError | None:
        """Why the run has failed; None if it has not."""
        return self.execution.failure

    @property
    def dropped(self) -> dict[str, int]:
        """Items dropped at the end of the run, by edge and by node."""
        return self.execution.dropped

    @property
    def settled(self) -> bool:
        """Whether the run has ended, with its account made. Then no verb has anything left to do."""
        return self.lifecycle.over

    def on_end(self, callback: Callable[[], object]) -> None:
        """Call `callback` once when the run has ended, or now if it already has. From any thread."""
        self.execution.on_end(callback)

    def __repr__(self) -> str:
        return f"<Run of {self.name!r}: {size_text(self.graph.nodes, self.graph.edges)}>"

    def __getitem__(self, name: str) -> Any:
        """Return the node `name` as it is in this run."""
        state = self.core.by_name.get(name)
        if state is None:
            raise KeyError(f"run {self.name!r} has no node {name!r}; it has {', '.join(self.graph.nodes)}")
        trouble = partial(trouble_of, self, lambda run: read_losses(run.core))
        return from_run(state.node, self, self.execution.secrets, trouble)

    if not TYPE_CHECKING:  # type checkers shall refuse `await run` too

        def __await__(self) -> Any:
            raise TypeError(
                f"a run cannot be awaited itself: write `await run.done()` to wait until {self.name!r} has ended"
            )

    def __dir__(self) -> list[str]:
        """List what users need, for completion, and leave out what the engine keeps here."""
        own = [name for name in vars(LocalRun) if not name.startswith("_")]
        return sorted({*own, "config", "events", "failure", "graph", "name", "on_end", "settled"})

    def _ipython_key_completions_(self) -> list[str]:
        return list(self.graph.nodes)

    def _repr_mimebundle_(self, **_: Any) -> Any:
        from streamweave_lab.jupyter.display import run_bundle

        return run_bundle(self)

    # --- Looking at the run ---

    def status(self) -> Status:
        """Return the run as it is now, as a frozen document that can be written as JSON. Cheap, and from any thread."""
        return build_status(self.execution)

    def observe(self, observer: Callable[[EventStatus], None]) -> Callable[[], None]:
        """Call `observer` with each event from now on, on the run's event loop. Return a function that ends this."""
        return self.execution.events.observe(observer)

    def heartbeat(self) -> float:
        """Return when the run's event loop last answered, in seconds of the system's monotonic clock."""
        return self.core.clock.now() if self.execution.monitor is None else self.execution.monitor.beat_at

    @property
    def history(self) -> History:
        """The configuration versions of this run, newest first: who asked for each, when, why, and with what result."""
        return self.changes.history

    def keep_history(self, path: str | PathLike[str]) -> None:
        """Write every configuration version durably to the journal `path`, and continue the versions that are in it.

        Call this before the first change. Versions are numbered across all processes that wrote to the journal, and
        `rollback` can restore any of them. Secrets are never written. A damaged journal is repaired, and the event
        config.journal_mended says how.

        Raises: StateError if the file is not a journal, belongs to another graph, or cannot be written; ConfigError if
        the run was started without a configuration.
        """
        from streamweave_lab.ops.config_journal import keep_history

        keep_history(self, path, self.execution.reloads, self.execution.events.add)

    def watch_config(self, *, verify: Duration = 5.0) -> Watch:
        """Reload whenever the configuration file, or the file of one of its secrets, changes, until the run ends.

        The file may be replaced, be a link in a mounted folder, or be missing for a while. A configuration that cannot
        be applied is refused once, and the old one stays. Each change is watched for `verify` seconds, as in `reload`.

        Returns: a Watch with `.close()`. Raises: ConfigError if the configuration was not loaded from a file;
        MissingExtraError.
        """
        from streamweave_lab.ops.config_watch import watch_config

        return watch_config(self, verify=verify)

    def plan_reload(self) -> Plan:
        """Return what `reload` would change now, and change nothing. Raises: ConfigError."""
        return plan(self._configured(), self._configured().reread())

    def explain(self) -> Explained:
        """Explain why the frontier does not move, what slows the run, and why it is not ready."""
        from streamweave_lab.status.explain import explain

        return explain(self.status())

    def report(self, path: str | PathLike[str]) -> Path:
        """Write the run as it is now, or as it ended, to one HTML file that needs no network. An old file is replaced.

        The report has the drawing, charts, the account of every node and edge, the settings with their history,
        failures and events. Secrets are masked, and the graph's `redact` decides what is shown of items. Charts need
        the extra `console`; they show rates over time if a console has shown the run. This blocks until the file is
        written, and can be called from any thread.

        Returns: the path. Raises: OSError if the file cannot be written.
        """
        from streamweave_lab.jupyter.report.page import write_report

        return write_report(self, path)

    def serve(
        self, host: str = "127.0.0.1", port: int = 0, *, token: str | None = None,
        token_file: str | PathLike[str] | None = None, certfile: str | PathLike[str] | None = None,
        keyfile: str | PathLike[str] | None = None, hosts: tuple[str, ...] = (), limits: Limits | None = None,
        verify: Duration = 0.0,
    ) -> Server:  # fmt: skip
        """Serve probes, metrics, and with a token everything else, over HTTP from a separate thread.

        With port 0 a free port is used. The token is `token`, or comes from `token_file`, STREAMWEAVE_TOKEN_FILE or
        STREAMWEAVE_TOKEN; without any of these a random one is made if `host` is a loopback address. `certfile` and
        `keyfile` are PEM files for TLS, `hosts` are further names under which the server is reached, and `limits` are
        the limits for requests and connections. A configuration change is watched for `verify` seconds unless the
        request gives a time. GET /openapi.json describes all routes.

        Returns: a Server with `.url`, `.token` and `.close()`. Raises: ConfigError for a token or certificate that
        cannot be used, and for an address that other machines can reach without a token; OSError if the port is taken.
        """
        from streamweave_lab.http.server import serve

        return serve(
            self, host=host, port=port, token=token, token_file=token_file, certfile=certfile, keyfile=keyfile,
            hosts=hosts, limits=limits, verify=verify,
        )  # fmt: skip

    def export(
        self, endpoint: str | None = None, *, every: Duration | None = None, headers: Mapping[str, str] | None = None,
        ports: int | None = None,
    ) -> Export:  # fmt: skip
        """Push the numbers of `/metrics` to an OpenTelemetry collector, by OTLP over HTTP, until this run has ended.

        `endpoint` is for example "http://collector:4318", and `every` is in seconds. What is not given comes from the
        OTEL_* environment variables; the defaults are port 4318 of this machine and 60 seconds. If the graph has more
        than `ports` ports (None: STREAMWEAVE_METRICS_PORTS, or 1000), the numbers of some nodes are combined. If the
        collector does not answer, an event reports that and the run continues.

        Returns: an Export with `.pushed`, `.missed`, `.problem`, `.push()` and `.close()`. Raises: ValueError for an
        invalid address or interval; ConfigError for environment variables that cannot be followed; MissingExtraError.
        """
        from streamweave_lab.ops.otel import export

        return export(self, endpoint, every=every, headers=headers, ports=ports)

    # --- Acting on the run ---

    @on_own_loop
    async def drain(self, timeout: Duration = 30.0) -> Drained:
        """Take in nothing new, finish everything in flight, close windows, flush sinks, and stop.

        After `timeout` seconds the run is stopped by force. The report says what was dropped on which edge, and which
        nodes held items. This works in any state. A second call waits for the same drain. A call during a suspend waits
        for the suspend, which cannot be called off; `complete` is then False if nodes hold items.

        As with every end, the tasks of async nodes are cancelled once, and this waits up to 5 s more for what they
        await in a `finally` or `__aexit__`. The event node.close_failed reports a clean-up that fails or is cut off.
        """
        timeout = seconds_if_duration("drain", "timeout", timeout)
        report = await self._drained(timeout)
        await self.core.clean_ups.over()
        return report

    async def _drained(self, timeout: float) -> Drained:
        execution = self.execution
        if self._drain is None:
            if self._suspend is not None and not self.lifecycle.over:
                return await self._suspend.drained_within(timeout)
            if self.lifecycle.state is State.STARTING:
                execution.end(State.STOPPED, lambda: None)
            if self.lifecycle.over:
                complete = not execution.dropped and execution.failure is None
                return Drained(
                    complete,
                    0.0,
                    {},
                    execution.dropped,
                    replaced_by=execution.events.replaced_by,
                    losses=execution.losses,
                )
            self._drain = Drain(execution, timeout)
        return self._drain.report or await asyncio.shield(self._drain.reported)

    @on_own_loop
    async def checkpoint(self, *, reason: Reason = "demand") -> Checkpointed:
        """Save the state of the whole graph at one barrier, with the positions of its sources.

        The state is copied on the event loop and written in a thread. If that fails, the report says why and the run
        continues.

        Raises: StateError if the run was started without `store=`; IllegalMoveError if it is not running.
        """
        checkpointer = self._kept_somewhere("checkpoint")
        if self.lifecycle.state is not State.RUNNING:
            raise IllegalMoveError(self.name, "checkpoint", self.lifecycle.state.value)
        return await asyncio.shield(asyncio.ensure_future(checkpointer.take(reason)))

    @on_own_loop
    async def suspend(self, timeout: Duration = 30.0) -> Checkpointed:
        """Finish what is in flight, save everything else in a checkpoint, and stop.

        Windows stay open, and items that nodes hold back are saved: `start(store=…, resume=True)` continues from there.
        After `timeout` seconds the run is stopped, and the report's `problem` names the nodes that had not met the
        barrier. If the checkpoint cannot be written, the run fails. In both cases `committed` is False, `dropped` says
        what was lost, and the newest checkpoint is an earlier one, if there is any.

        Raises: StateError if the run was started without `store=`; IllegalMoveError if it is not running.
        """
        timeout = seconds_if_duration("suspend", "timeout", timeout)
        self._kept_somewhere("suspend")
        if self._suspend is None:
            self._suspend = Suspend(self.execution, timeout)
        report = self._suspend.report or await asyncio.shield(self._suspend.reported)
        await self.core.clean_ups.over()
        return report

    @on_own_loop
    async def stop(self) -> Stopped:
        """Stop now. Items in flight are lost; the report counts them by edge and by node.

        If a checkpoint is being written, this waits for it for at most 5 s, so that another run can then use the store.
        For a write of a sink that is under way it waits at most 1 s, and for the clean-up of async nodes 5 s.
        """
        began = self.core.clock.now()
        if not self.lifecycle.over:
            self.execution.stop()
            if self._scheduler is not None:
                await self._scheduler.written_within(5.0)
                await self._scheduler.commits.closed_within(1.0)
        await self.core.clean_ups.over()
        return Stopped(
            self.core.clock.now() - began, self.dropped, self.execution.events.replaced_by, self.execution.losses
        )

    @on_own_loop
    async def configure(
        self, config: Config | Mapping[str, Any] | None = None, verify: Duration = 0.0, /, **changes: Any
    ) -> Reloaded:
        """Apply a new configuration, or some changes of the present one, at a barrier.

        Changes are keywords, or a mapping of dotted names: `configure(speed=60)`, `configure({"sink.path": "b"})`. Each
        item is processed under exactly one version. A configuration that cannot be applied is refused as a whole, and
        the old one stays.

        `verify` is as in `reload`. Pass it by position, as in `configure({"speed": 60}, 5.0)`: as a keyword it would be
        a field of that name.
        """
        verify = seconds_if_duration("configure", "verify", verify)
        return await self.changes.carry_out(request_change(config, changes), verify)

    @on_own_loop
    async def reload(self, verify: Duration = 0.0) -> Reloaded:
        """Read the configuration's file and environment again, and apply all changes or none.

        With `verify` the run is watched for so many seconds afterwards. The earlier version is restored if the run is
        no longer ready, a node fails and restarts, or a node rejects a clearly larger share of its items (more than
        twice, and at least 3 items); the report then says why. Watching ends early if another change is requested, or
        if the run is paused or drained.
        """
        verify = seconds_if_duration("reload", "verify", verify)
        return await self.changes.carry_out(ConfigRequest(lambda present: present.reread()), verify)

    @on_own_loop
    async def rollback(self, version: int | None = None, *, verify: Duration = 0.0) -> Reloaded:
        """Restore the values of an earlier configuration version; without `version`, of the one before the present one.

        They get a new version number, so calling this twice without `version` goes two versions back. Secrets stay as
        they are now, and the report's `notes` name those that have changed since. The next `reload` reads the file as
        usual. `verify` is as in `reload`.
        """
        verify = seconds_if_duration("rollback", "verify", verify)
        return await self.changes.go_back(version, verify)

    @on_own_loop
    async def plan(self) -> Plan:
        """Async version of `plan_reload`, for remote callers. Raises: ConfigError."""
        return self.plan_reload()

    @on_own_loop
    async def pause(self) -> None:
        """Pause the run until `resume`. Recorded time that is replayed at a speed stops too.

        Raises: IllegalMoveError unless the run is running.
        """
        with self.execution.events.changing_state():
            self.lifecycle.move(State.PAUSED, "pause")
            self.core.pause()
            self.execution.pausing = Pause(self.core)
            self.execution.events.add("run.paused", "paused; no items flow until it is resumed")

    @on_own_loop
    async def resume(self) -> None:
        """Continue after `pause`. Raises: IllegalMoveError unless the run is paused."""
        if self.lifecycle.state is not State.PAUSED:
            raise IllegalMoveError(self.name, "resume", self.lifecycle.state.value)
        with self.execution.events.changing_state():
            self.lifecycle.move(State.RUNNING, "resume")
            self.execution.events.add("run.resumed", "resumed")
        self.core.resume()
        self.stepper.wake()  # a step under way ends now

    @on_own_loop
    async def step(self, items: int | None = None, *, until: float | None = None, timeout: Duration = 30.0) -> Stepped:
        """While the run is paused, let one source bring in one batch, and process it completely.

        `items=1` brings in that many items. `until=` brings in items, always from the source that is furthest behind,
        until the frontier has reached that event time in seconds. Items already in flight are processed first. Then the
        run is paused again. A step does not wait for live sources: it ends early if they have nothing now. It waits
        at most `timeout` seconds for items in flight.

        Raises: IllegalMoveError unless the run is paused.
        """
        timeout = seconds_if_duration("step", "timeout", timeout)
        return await self.stepper.step(self.execution, items, until, timeout)

    @on_own_loop
    async def tap(self, pattern: str, n: int = 10, seconds: Duration | None = None, every: int = 1) -> Tapped:
        """Return the next `n` items at each port whose name matches `pattern`, or one in `every` that pass.

        Patterns are as for file names: "parse.*", "*.error". The tap ends when one of the ports has had its `n` items;
        with `seconds`, when all have, or when that time has passed; and when the run ends. The graph's `redact` decides
        how much of an item is shown.

        Raises: ValueError if no connected port matches.
        """
        seconds = seconds_if_duration("tap", "seconds", seconds)
        return await tap(self.execution, pattern, n, seconds, every)

    @awaiting
    async def done(self) -> Status:
        """Wait until the run has ended, and return its last Status. Cancelling this does not stop the run.

        Raises: RunFailedError if a node failed, or if the last checkpoint of the run was not written.
        """
        await self.execution.over()
        self.raise_failure()
        status = self.status()
        if has_no_viewer(self) and not self._has_warned:
            self._has_warned = True
            warn_of_losses(self.name, status.losses)
        return status

    def raise_failure(self) -> None:
        """Raise RunFailedError if a node failed, or if the last checkpoint of the run was not written."""
        if self.failure is not None:
            raise self.failure
        last = self.execution.last_checkpoint
        if last is not None and not last.committed:
            problem = f"everything was finished, but its last checkpoint was not written: {last.problem}"
            raise RunFailedError(self.name, "", None, StateError(problem), error_shown=problem)

    def ask(self, verb: Verb, /, *args: Any, **kwargs: Any) -> Future[Any]:
        """Call a verb from any thread, callback or signal handler. It runs on the run's event loop.

        Returns: a future of the verb's report. Raises: ValueError for an unknown verb.
        """
        check_verb(verb)
        loop, asked = self.loop, getattr(self, verb)
        if self.settled and not self.core.clean_ups.under_way:
            return _carried_out_at_once(asked(*args, **kwargs))
        if loop is None or loop.is_closed():
            raise IllegalMoveError(self.name, verb, self.lifecycle.state.value)
        return asyncio.run_coroutine_threadsafe(asked(*args, **kwargs), loop)

    # Inside

    def _leave(self) -> None:
        """Record how the run ended, and release what only a working run needs."""
        execution, record = self.execution, self.record
        if record is not None:
            record.dropped, record.replaced_by = execution.dropped, execution.events.replaced_by
            if (failure := execution.failure) is not None:
                record.failure = without_frames(failure, execution.error_shown(failure.error))
            record.last_status = self.status()
            record.working = None
        commits = self._scheduler and self._scheduler.commits
        execution.release((self.changes, self._scheduler, commits, self._drain, self._suspend))

    def _configured(self) -> Config:
        if self.config is None:
            raise ConfigError(f"run {self.name!r}", ("it was started without a configuration; pass config= to start",))
        return self.config

    def _kept_somewhere(self, verb: str) -> CheckpointScheduler:
        if self.checkpointer is None:
            raise StateError(f"run {self.name!r} cannot {verb}: it was started without a store; pass store= to start")
        return self.checkpointer


def _carried_out_at_once(verb: Coroutine[Any, Any, Any]) -> Future[Any]:
    """Return the result of a verb that has nothing to wait for, because the run has ended."""
    answer: Future[Any] = Future()
    try:
        verb.send(None)
    except StopIteration as finished:
        answer.set_result(finished.value)
    except Exception as error:
        answer.set_exception(error)
    return answer
