"""The common base of the runs that this process has started: LocalRun (one event loop) and ClusterRun (workers).

It has the methods that do not depend on where the nodes are: looking at the run, serving it, and changing its
configuration. Subclasses add the ways to end, pause and checkpoint. Async methods that act on a run are its *verbs*.

A configuration change travels as a *barrier*: a marker that follows the items through the graph, and at which each
node switches. A *shard* is the copy of the graph that one worker runs.
"""

from __future__ import annotations

import asyncio
from abc import abstractmethod
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import contextmanager, suppress
from functools import partial
from os import PathLike
from typing import TYPE_CHECKING, Any

from streamweave_lab.config.diff import Plan
from streamweave_lab.config.history import History
from streamweave_lab.config.model import Config
from streamweave_lab.config.tuning import arguments_by_node
from streamweave_lab.engine.any_run import AnyRun, take_verify
from streamweave_lab.engine.ended_run import EndedRun
from streamweave_lab.engine.lifecycle import State
from streamweave_lab.engine.readings.read_losses import has_no_viewer, warn_of_losses
from streamweave_lab.engine.reconfigure.changes import Changes, RunParts
from streamweave_lab.engine.reconfigure.fitting import tunable_arguments
from streamweave_lab.engine.reconfigure.requests import (
    RELOAD,
    has_field,
    request_change,
    request_tuning,
)
from streamweave_lab.engine.repair.verbs import Repairing
from streamweave_lab.engine.reports import Reloaded
from streamweave_lab.engine.verbs.decorators import awaiting, on_own_loop
from streamweave_lab.engine.verbs.muting import checked_mute, id_of
from streamweave_lab.errors import IllegalMoveError, RunFailedError, StateError, StreamweaveError
from streamweave_lab.graph.graph import Graph
from streamweave_lab.helpers.durations import Duration, seconds_if_duration
from streamweave_lab.helpers.threads import soon_on
from streamweave_lab.recording.archive import Archive
from streamweave_lab.recording.past import PastRuns, recent_past_in
from streamweave_lab.status.document import EventStatus, Status
from streamweave_lab.status.incidents.incident import IncidentStatus
from streamweave_lab.status.losses import Loss
from streamweave_lab.to_jupyter.display import run_bundle

if TYPE_CHECKING:
    from streamweave_lab.engine.events.recording import RunRecording
    from streamweave_lab.engine.events.start_lines import StartCall
    from streamweave_lab.engine.events.trends import TrendWatch
    from streamweave_lab.engine.protocol import Run
    from streamweave_lab.launch.types import Export, Limits, Server, Trace, Watch
else:
    # Type checkers make sure that subclasses have every method of the protocol. At run time the protocol is no base,
    # because its empty methods would hide a missing one.
    Run = object

REPLACED_SECONDS = 10.0
"""The time that a run gets to end when a newer one of its name has been started."""


class BaseRun(Repairing, AnyRun, Run):
    """A run that this process has started. Its subclasses add the verbs that depend on where the nodes are."""

    _has_warned = False
    """Whether the run has warned of its losses (the items that it has dropped), which it does only once."""
    _has_raised = False
    """Whether a caller has got the failure of the run as an exception."""
    _outlives_process = False
    """Whether its nodes continue when this process has ended."""
    _start: StartCall | None = None
    """The call of `Graph.start` that made this run, if one did. A failed run repeats it in the code that it offers."""

    def __init__(
        self,
        graph: Graph,
        loop: asyncio.AbstractEventLoop | None,
        parts: RunParts,
        changes: Changes,
        *,
        has_store: bool,
    ) -> None:
        self.name = graph.name
        self.graph = graph
        self.loop = loop
        """None for a run in virtual time that needs no event loop."""
        self.lifecycle = parts.lifecycle
        self.changes = changes
        """Applies configuration changes, and keeps their history."""
        self._parts = parts
        """The object that does the work: an Execution, or the coordinator of the workers."""
        self._has_store = has_store
        self._awaited_by: list[None] = []
        """One entry for each waiting call that will raise the run's failure. Unlike a counter, a list needs no lock."""
        self.record: EndedRun | None = None
        """The summary that `sw.runs()` keeps when nobody uses the run any more; None if it does not list the run."""

    @property
    def config(self) -> Config | None:
        """The configuration in force."""
        return self._parts.config

    @property
    def store(self) -> Any:
        """The argument `store=` of `start`, or None. Pass it to the start that resumes."""
        return None if self._start is None else self._start.options.get("store")

    @property
    def events(self) -> tuple[EventStatus, ...]:
        """The last 200 events, newest first."""
        return self._parts.events.newest

    @property
    def settled(self) -> bool:
        """Whether the run has ended, and its losses are counted. Then no verb has anything left to do."""
        return self.lifecycle.over

    def __dir__(self) -> list[str]:
        """List what users need, for completion, and leave out what the engine keeps here."""
        return sorted({name for name in dir(type(self)) if not name.startswith("_")} | {"graph", "name"})

    def _ipython_key_completions_(self) -> list[str]:
        return list(self.graph.nodes)

    def _repr_mimebundle_(self, **_: Any) -> Any:
        return run_bundle(self)

    # --- Looking at the run ---

    def observe(self, observer: Callable[[EventStatus], None]) -> Callable[[], None]:
        """Call `observer` with each event from now on, on the run's `loop`. Return a function that ends this."""
        return self._parts.events.observe(observer)

    def trace(self, *, items: int = 1000, inputs: Mapping[str, Iterable[Any]] | None = None) -> Trace:
        """Do what `graph.trace()` does, with the settings and tuning that this run has now, or has ended with.

        The trace begins at the first item, with these values throughout. It leaves the run as it is.
        """
        return self.graph.trace(self.config, items=items, inputs=inputs)

    @abstractmethod
    def heartbeat(self) -> float:
        """Return when the run last showed that it is alive, in seconds of the system's monotonic clock."""

    def serve(
        self,
        host: str = "127.0.0.1",
        port: int = 0,
        *,
        token: str | None = None,
        token_file: str | PathLike[str] | None = None,
        certfile: str | PathLike[str] | None = None,
        keyfile: str | PathLike[str] | None = None,
        hosts: tuple[str, ...] = (),
        limits: Limits | None = None,
        verify: Duration = 0.0,
    ) -> Server:
        """Serve probes, metrics, and with a token everything else, over HTTP from a separate thread.

        With port 0 a free port is used. The token is `token`, or comes from `token_file`, STREAMWEAVE_TOKEN_FILE or
        STREAMWEAVE_TOKEN; without any of these a random one is made if `host` is a loopback address. `certfile` and
        `keyfile` are PEM files for TLS, `hosts` are further names under which the server is reached, and `limits` are
        the limits for requests and connections. A configuration change is watched for `verify` seconds unless the
        request gives a time. GET /openapi.json describes all routes.

        Returns: a Server with `.url`, `.token` and `.close()`. Raises: ConfigError for a token or certificate that
        cannot be used, and for an address that other machines can reach without a token; OSError if the port is taken.
        """
        from streamweave_lab.launch.services import serve

        return serve(
            self,
            host=host,
            port=port,
            token=token,
            token_file=token_file,
            certfile=certfile,
            keyfile=keyfile,
            hosts=hosts,
            limits=limits,
            verify=verify,
        )

    def export(
        self,
        endpoint: str | None = None,
        *,
        every: Duration | None = None,
        headers: Mapping[str, str] | None = None,
        ports: int | None = None,
    ) -> Export:
        """Push the numbers of `/metrics` to an OpenTelemetry collector, by OTLP over HTTP, until this run has ended.

        `endpoint` is for example "http://collector:4318", and `every` is in seconds. What is not given comes from the
        OTEL_* environment variables; the defaults are port 4318 of this machine and 60 seconds. If the graph has more
        than `ports` ports (None: STREAMWEAVE_METRICS_PORTS, or 1000), the numbers of some nodes are combined. If the
        collector does not answer, an event reports that and the run continues.

        Returns: an Export with `.pushed`, `.missed`, `.problem`, `.push()` and `.close()`. Raises: ValueError for an
        invalid address or interval; ConfigError for environment variables that cannot be followed; MissingExtraError.
        """
        from streamweave_lab.launch.services import export

        return export(self, endpoint, every=every, headers=headers, ports=ports)

    @awaiting
    async def done(self) -> Status:
        """Wait until the run has ended, and return its last Status. Cancelling this does not stop the run.

        Raises: RunFailedError if a node failed, or if the last checkpoint of the run was not written.
        """
        with self._awaited():
            await self._until_over()
            self.raise_failure()
        status = self.status()
        if has_no_viewer(self) and not self._has_warned:  # no console or log has shown the losses
            self._has_warned = True
            warn_of_losses(self.name, status.losses)
        return status

    # --- The configuration ---

    @property
    def history(self) -> History:
        """The configuration versions of this run, newest first: who asked for each, when, why, and with what result.

        `await run.history()` returns the same, and works on an attached run too.
        """
        return self.changes.history

    def keep_history(self, path: str | PathLike[str]) -> None:
        """Write every configuration version durably to the journal `path`, and continue the versions that are in it.

        Call this before the first change. Versions are numbered across all processes that wrote to the journal, and
        `rollback` can restore any of them. Secrets are never written. A damaged journal is repaired, and the event
        config.journal_mended says how.

        Raises: StateError if the file is not a journal, belongs to another graph, or cannot be written.
        """
        from streamweave_lab.launch.services import keep_history

        keep_history(self, path, self._parts.reloads, self._tell)

    def watch_config(self, *, verify: Duration = 5.0) -> Watch:
        """Reload whenever the configuration file, or the file of one of its secrets, changes, until the run ends.

        The file may be replaced, be a link in a mounted folder, or be missing for a while. A configuration that cannot
        be applied is refused once, and the old one stays. Each change is watched for `verify` seconds, as in `reload`.

        A changed file is read once it has been left alone for a second. If it looks unfinished or is still open for
        writing, the run waits 5 or 10 seconds and then reads it anyway.

        Returns: a Watch with `.close()`. Raises: ConfigError if the configuration was not loaded from a file;
        MissingExtraError.
        """
        from streamweave_lab.launch.services import watch_config

        return watch_config(self, verify=verify)

    def plan_reload(self) -> Plan:
        """Return what `reload` would change now, and change nothing. Raises: ConfigError."""
        return self.changes.plan_reload()

    @on_own_loop
    async def plan(self) -> Plan:
        """Async version of `plan_reload`, for remote callers. Raises: ConfigError."""
        return self.plan_reload()

    @on_own_loop
    async def configure(
        self, config: Config | Mapping[str, Any] | None = None, verify: Duration = 0.0, /, **changes: Any
    ) -> Reloaded:
        """Apply a new configuration, or some changes of the present one, at a barrier.

        Changes are keywords, or a mapping of dotted names: `configure(speed=60)`, `configure({"sink.path": "b"})`. Each
        item is processed under exactly one version. A configuration that cannot be applied is refused as a whole, and
        the old one stays. On workers each shard has a barrier of its own; if one refuses the change, all roll back.

        The change waits behind the items that are already in the graph. It overrides the file, even after a reload.

        An invalid value, or a change of a field without `sw.live`, gives the event `config.rejected`, and exit code 78
        on the command line. A run that is paused or ending refuses the change with `config.not_applied`.

        `verify` is as in `reload`. If the configuration has a field of that name, the keyword sets the field; then pass
        the time by position, as in `configure({"speed": 60}, 5.0)`. What `tune` has changed stays, also under a whole
        new configuration.

        A run that resumes this one keeps these values, unless its start states them or their defaults were edited.
        """
        if "verify" in changes and not has_field(self.config, "verify"):
            verify = take_verify(changes, verify)
        verify = seconds_if_duration("configure", "verify", verify)
        await self._until_started()
        report = await self.changes.carry_out(request_change(config, changes), verify)
        # Notebooks that have only a Config class may be checked by their saved output, which must stay the same.
        return self._said_if_refused(report) if self.graph._declarations else report

    @on_own_loop
    async def tune(
        self, /, node: str | Mapping[str, Mapping[str, Any]], *, verify: Duration = 0.0, **arguments: Any
    ) -> Reloaded:
        """Change arguments of a node while it runs: `tune("tax", concurrency=16)`, `tune("rows", lag="70s")`.

        - `concurrency` of a node that awaits, such as a Call. A lower value cancels no call, and first lets the queues
          shrink for up to 1.6 s.
        - `timeout` of such a node. It also applies to the calls under way, and counts from the beginning of each.
        - `rate` of a Call, as calls per second or as text such as "300/min".
        - `batch` of a Call, but only if the code sets one.
        - `lag` and `idle_after` of a source or a SetTime. A watermark never goes back, so after a greater lag it
          waits until the items have caught up.
        - `speed` or `every` of a paced Replay or a recorded sample. The source continues from its current position.
        - `at_least` of an Expect that is not strict.
        - `items` and `seconds` of a Throttle. Periods that have already begun get the new rate.

        Durations are seconds, or text such as "70s". None turns off `timeout`, `rate` or `idle_after`; in a file, write
        "none". `advice()` and `streamweave-lab status` say which change would help.

        All nodes switch at the same moment, even for items that are already waiting. Tuning can change results, such
        as which items are late or time out.

        `status().tunable` and `streamweave-lab tune` list the arguments with their values.
        To change several nodes at once, pass `{"a": {"lag": 5}, "b": {"lag": 9}}`.
        The value "default" gives an argument back to the file, the environment or the code.

        This is a change of the configuration, also in a run that was started without one: it has a version in
        `history`, `rollback` undoes it, and `verify` is as in `reload`. Any other argument, and a wrong value, is
        refused, and then nothing changes. The change lasts until the run ends, and continues in a run that resumes it.
        To keep it for good, put it into the code, or into a table such as `[tune.tax]` of the configuration file.

        Raises: TypeError if no argument is given.
        """
        request = request_tuning(arguments_by_node(node, arguments), tunable_arguments(self.graph, None))
        verify = seconds_if_duration("tune", "verify", verify)
        await self._until_started()
        return self._said_if_refused(await self.changes.carry_out(request, verify))

    @on_own_loop
    async def reload(self, verify: Duration = 0.0) -> Reloaded:
        """Read the configuration's file and environment again, and apply all changes or none.

        With `verify` the run is watched for so many seconds afterwards. The earlier version is restored if the run is
        no longer ready, a node fails and restarts, or a node rejects a clearly larger share of its items (at least 3
        items, and over twice its usual share plus 1 %); the report then says why. Watching ends early if the run is
        paused or drained, or if another change is requested; if that one is watched too, both are judged, and rolled
        back, together. A repeated request shares the verdict of the first.

        If a sink's latency or a node's yield has become much worse in that time, the report's `notes` say so. With
        `verify=sw.Strict(30)` that restores the earlier version too.

        A node that fails without supervision still fails a run on one loop. On workers, all shards roll back instead.

        A paused run refuses the reload now, and makes up for it when it is resumed.
        """
        verify = seconds_if_duration("reload", "verify", verify)
        await self._until_started()
        return await self.changes.carry_out(RELOAD, verify)

    @on_own_loop
    async def rollback(self, version: int | None = None, *, verify: Duration = 0.0) -> Reloaded:
        """Restore the values of an earlier configuration version; without `version`, of the one before the present one.

        They get a new version number, so calling this twice without `version` goes two versions back. Secrets stay as
        they are now, and the report's `notes` name those that have changed since. The next `reload` reads the file as
        usual. `verify` is as in `reload`.
        """
        verify = seconds_if_duration("rollback", "verify", verify)
        await self._until_started()
        return await self.changes.go_back(version, verify)

    # --- Incidents ---

    @on_own_loop
    async def mute(
        self,
        incident: IncidentStatus | str,
        duration: Duration | None = None,
        *,
        reason: str = "",
        normal: bool = False,
    ) -> IncidentStatus:
        """Mute an incident, given as itself or by its id, for at most a year. Return it as it is then.

            await run.mute(run.status().incidents[0], "1h", reason="known")

        It stays in the lists, with who has muted it and why, but is not orange, and neither notifies nor alerts. With
        a store, the mute outlasts a restart. Readiness does not change. `normal=True`, in the place of a duration,
        takes the present share or volume as the new normal. Secrets in the reason are masked.

        Raises: ValueError for an unknown id, a failure, `normal` for an incident without a share or volume, or a
        reason of over 500 characters; IllegalMoveError if the run has ended.
        """
        seconds, reason = checked_mute(duration, reason, normal)
        return (await self._judge_for("mute")).mute(id_of("mute", incident), seconds, reason, normal)

    @on_own_loop
    async def unmute(self, incident: IncidentStatus | str) -> IncidentStatus:
        """End the mute of an incident, and return the incident. Raises: ValueError, IllegalMoveError, as `mute`."""
        return (await self._judge_for("unmute")).unmute(id_of("unmute", incident))

    async def _judge_for(self, verb: str) -> TrendWatch:
        """Wait for the start, and return what keeps the incidents. Raises: IllegalMoveError if the run has ended."""
        await self._until_started()
        if self.lifecycle.over:
            raise IllegalMoveError(self.name, verb, self.lifecycle.state.value)
        return self._parts.trends

    # --- For views, servers and the engine ---

    @contextmanager
    def _awaited(self) -> Iterator[None]:
        """Keep the notebook from printing the run's failure during this block, because the block will raise it."""
        self._awaited_by.append(None)
        try:
            yield
        finally:
            self._awaited_by.pop()

    def _check_store(self, verb: str) -> None:
        """Raise a StateError that names `verb` if the run has no store."""
        if not self._has_store:
            raise StateError(f"run {self.name!r} cannot {verb}: it was started without a store; pass store= to start")

    def _raise(self, failure: BaseException | None) -> None:
        """Raise `failure` if there is one, without the frames of earlier callers that have got it."""
        if failure is not None:
            self._has_raised = True
            if isinstance(failure, RunFailedError):
                raise failure.with_traceback(None)
            raise failure

    async def _until_started(self) -> None:
        """Wait until the run has started, in case `graph.start` has returned before that."""

    @abstractmethod
    async def _until_over(self) -> None:
        """Wait until the run has ended, in whatever way."""

    @property
    @abstractmethod
    def _waits_for(self) -> BaseRun | None:
        """The earlier run of its name that has to end before this one begins."""

    async def _give_way(self, verb: str | None = None, seconds: float = REPLACED_SECONDS) -> tuple[Loss, ...]:
        """End this run within `seconds`, because a newer one of its name replaces it. Return the losses.

        `verb` is "suspend", "drain" or "stop". By default the run is suspended if it can be, and else drained.
        """
        if not self.settled:
            self._parts.events.replaced_by = f"replaced by a newer run of {self.name!r}"
        if verb == "stop":
            return (await self.stop()).losses
        if verb != "drain" and self._has_store and self.lifecycle.state in (State.RUNNING, State.PAUSED):
            with suppress(IllegalMoveError):  # on another loop, it has begun to end meanwhile
                return (await self.suspend(seconds)).losses
        return (await self.drain(seconds)).losses

    def _write_record(self, shown: Callable[[RunFailedError], str]) -> None:
        """Fill in the summary that outlives the ended run. `shown` returns the text of the error of a failure."""
        if (record := self.record) is not None:
            record.dropped = self.dropped
            record.history = History(self.history.versions)  # without the configurations and their secrets
            record.replaced_by = self._parts.events.replaced_by
            if (failure := self.failure) is not None:
                # Without the item and the real error, whose traceback would keep all frames alive, and so the run.
                text = shown(failure)
                record.failure = RunFailedError(
                    failure.graph, failure.node, None, StreamweaveError(text), error_shown=text
                )
            record.last_status = self.status()
            record.kept_incidents = self._parts.trends.at_the_end
            record.active_run = None  # this reference has kept the run alive until now

    def _tell(self, event: str, message: str, level: str = "info") -> None:
        """Add an event, from any thread. It is added on the run's loop: now if that is the running one, else soon."""
        add = partial(self._parts.events.add, event, message, level=level)
        if self.loop is None or self.loop is asyncio._get_running_loop():
            add()
        else:
            soon_on(self.loop, add)

    @property
    @abstractmethod
    def _recording(self) -> RunRecording | None:
        """The object that records the run's Statuses and events, its *past*, if there is one."""

    def _keep_recent(self) -> None:
        """Record from now on, without a store in memory, because a console shows the run or may attach later."""
        if self._recording is not None:
            self._recording.keep_recent()

    def _archive(self) -> Archive | None:
        return None if self._recording is None else self._recording.archive

    def _may_have_past(self) -> bool:
        """Return whether a console should call `_fetch_past`."""
        return self.status().checkpoint is not None

    async def _fetch_past(self) -> PastRuns:
        """Return what is recorded of earlier runs in the same store, and of the last minutes of this one."""
        recording = self._recording
        return await asyncio.to_thread(lambda: recent_past_in(None if recording is None else recording.past()))
