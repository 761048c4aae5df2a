"""`attach(url)` and the `RemoteRun` that it returns: a run of another process, controlled over HTTP.

A RemoteRun has the methods of a local run, so the same console and the same code work with both. Its requests are sent
from one background event loop, and it divides the work between these helpers:

- `StatusPoller` keeps a copy of the Status, the document that describes the run, so that reading never waits;
- `VerbCaller` sends verbs (the commands, such as drain or pause) and returns their reports;
- `RemoteInsight` sends questions about nodes, and `RemoteRows` fetches their tables.

Several private methods are not called in this file. The notebook's console and the base `AnyRun` call them on any run.
"""

from __future__ import annotations

import asyncio
import os
import weakref
from collections.abc import Awaitable, Callable, Coroutine, Mapping
from concurrent.futures import Future
from contextlib import AsyncExitStack, suppress
from math import isfinite
from typing import TYPE_CHECKING, Any, TypeVar, cast
from urllib.parse import urlencode

from streamweave_lab.config.diff import Plan
from streamweave_lab.config.form import Form
from streamweave_lab.config.history import History
from streamweave_lab.config.model import Config
from streamweave_lab.config.strict import Strict
from streamweave_lab.config.tuning import arguments_by_node, checked_value
from streamweave_lab.engine.any_run import AnyRun, take_verify
from streamweave_lab.engine.breakpoints.comparison import When, as_data
from streamweave_lab.engine.previewing.answer import Preview
from streamweave_lab.engine.previewing.arguments import USUAL_ITEMS, USUAL_SECONDS, checked_timeout
from streamweave_lab.engine.questions.routing import on_loop
from streamweave_lab.engine.questions.tap import Tapped
from streamweave_lab.engine.repair.choice import Where, error_named
from streamweave_lab.engine.repair.reports import Discarded, Reprocessed
from streamweave_lab.engine.repair.set_aside import SetAside
from streamweave_lab.engine.reports import Checkpointed, Drained, Reloaded, Stopped
from streamweave_lab.engine.step import Stepped
from streamweave_lab.engine.verbs.muting import checked_mute, id_of
from streamweave_lab.engine.verbs.table import Verb, row_of
from streamweave_lab.errors import RemoteError, UnreachableError
from streamweave_lab.graph.drawing.shape import size_text
from streamweave_lab.graph.graph import Graph
from streamweave_lab.helpers.actor import actor
from streamweave_lab.helpers.clock import SYSTEM_CLOCK
from streamweave_lab.helpers.durations import Duration, seconds_if_duration
from streamweave_lab.helpers.showing import show
from streamweave_lab.http.client import client, decoding
from streamweave_lab.http.client.attached import background_loop, register
from streamweave_lab.http.client.client import LostError, RefusedRequest
from streamweave_lab.http.client.leader import RunClient
from streamweave_lab.http.client.polling import StatusPoller
from streamweave_lab.http.client.remote_questions import RemoteInsight
from streamweave_lab.http.client.remote_tables import RemoteNode, RemoteRows
from streamweave_lab.http.client.verb_caller import VerbCaller
from streamweave_lab.recording.archive import Archive
from streamweave_lab.recording.past import PastRun, PastRuns
from streamweave_lab.recording.timeline import Timeline
from streamweave_lab.state.savepoints import Savepoint
from streamweave_lab.status.document import EventStatus, Status
from streamweave_lab.status.incidents.incident import IncidentStatus
from streamweave_lab.to_jupyter.display import run_bundle

T = TypeVar("T")

_DURATION_ARGUMENTS = ("timeout", "verify", "seconds")
"""The arguments of verbs that are durations. They are sent as seconds."""
_PAST_TIMEOUT_SECONDS = 60.0
_NEXT_RUN_WAIT_SECONDS = 600.0
"""For how long the console of an ended run looks for a new process at the same address."""
_NEXT_RUN_POLL_SECONDS = 1.0
_CALL_IT_THERE = "call it in the process that started the run"
_ADVICE_BY_LOCAL_ATTRIBUTE = {
    "breakpoint_hit": "read run.status().breakpoint, which has the item as text",
    "store": "status().checkpoint describes its checkpoints",
    "config": "its values are in run.status().config",
    "graph": "its nodes and edges are in run.status()",
    "heartbeat": "run.status().stale_seconds says for how long it has not answered",
    "plan_reload": "write `await run.plan()`",
    "started": "run.status().state says whether it is still starting",
    **dict.fromkeys(("export", "keep_history", "serve", "trace", "watch_config"), _CALL_IT_THERE),
    **dict.fromkeys(("scheduler", "spread"), "its shards and workers, if it has any, are in run.status()"),
}
"""The attributes that only a run of this process has, each with what to do instead."""


def attach(
    url: str,
    token: str | None = None,
    *,
    token_file: str | os.PathLike[str] | None = None,
    verify: client.Verify = True,
    timeout: Duration = 10.0,
) -> RemoteRun:
    """Return the run that another process serves at `url`, such as "http://127.0.0.1:8080".

    The token is `token`, or that of `token_file`, STREAMWEAVE_TOKEN_FILE or STREAMWEAVE_TOKEN, in that order; it is
    never shown. `verify` is a file or folder of certificates to trust instead of the system's, or an SSLContext; False
    trusts every certificate. Proxies of the environment are not used.

    Raises: UnreachableError if no run answers within `timeout` seconds; NotAllowedError without the right token;
    ValueError if `url` is not an address.
    """
    timeout = seconds_if_duration("sw.attach", "timeout", timeout)
    address = client.address(url)
    trusted = client.trusted(verify)
    bearer = client.bearer(token, token_file)
    del token  # some tracebacks show the values of variables
    loop = background_loop()
    http = RunClient(address, bearer, trusted)
    try:
        first = asyncio.run_coroutine_threadsafe(_first_status(http, timeout), loop).result()
    except RemoteError:
        asyncio.run_coroutine_threadsafe(http.close(), loop).result()
        raise
    run = RemoteRun(http, first, loop)
    register(run)
    return run


async def read_status(url: str, bearer: client.Bearer, trusted: client.Trusted, timeout: float = 10.0) -> Status:
    """Ask a run for its Status once, without following it. Raises: as `attach`."""
    http = RunClient(url, bearer, trusted)
    try:
        return await _first_status(http, timeout)
    finally:
        await http.close()


async def _first_status(http: RunClient, timeout: float) -> Status:
    url = http.url
    try:
        async with asyncio.timeout(timeout):
            return await http.status(before=None)
    except TimeoutError:
        raise UnreachableError(f"nothing answers at {url} within {timeout:g} s") from None
    except RefusedRequest as refused:
        raise UnreachableError(
            f"what answers at {url} is not a run: /status gave HTTP status {refused.status}", code="address"
        ) from None
    except LostError as error:
        message = str(error)
        if error.sent and url.startswith("http:"):  # a TLS server accepts the connection, and then cuts it
            message += "; if it is served with TLS, the address begins with https"
        raise UnreachableError(message, code=error.problem_code) from None


class RemoteRun(AnyRun):
    """A run of another process. Made by `streamweave_lab.attach(url)`.

    `status()` returns the latest Status at once. While the process does not answer, that Status gets stale: it says so
    in `stale_seconds`, and is not ready. The process is asked again and again, after pauses of at most 5 s.

    A verb fails at once if the process cannot be reached. If only the answer is lost, the request is repeated for up to
    30 s with a key by which the process recognises it, so nothing is carried out twice.

    If the run has a standby, this follows whichever coordinator leads. A verb then waits up to 30 s for a leader, and
    `drain`, `suspend` and `stop` report the end of the run even if another coordinator has brought it about.
    """

    _has_warned = False
    """Whether the run has itself warned of lost items, so that its tables need not. A remote run never does."""

    def __init__(self, http: RunClient, first: Status, loop: asyncio.AbstractEventLoop) -> None:
        self.name = first.graph
        self.url = http.given_url
        self.loop = loop
        """The loop that sends all requests. Observers are called on it, in its thread."""
        self._http = http
        self._poller = StatusPoller(http, first, loop)
        self._caller = VerbCaller(self.name, http, self._poller)
        self._rows_by_node: dict[str, RemoteRows] = {}
        # Polling stops when nothing refers to this object any more.
        weakref.finalize(self, self._poller.close).atexit = False

    def __repr__(self) -> str:
        status = self._poller.last
        return f"<Run of {self.name!r} at {self.url}: {size_text(status.nodes, status.edges)}>"

    def __getitem__(self, name: str) -> Any:
        """Return the node `name` for its table, `plot()` and `to_pandas()`.

        They show only what the graph's `redact` allows.

        Raises: KeyError for an unknown name; NotHereError, which is a KeyError, for a node without a table;
        RemoteError if the process has an older release.
        """
        if name not in self._rows_by_node:
            self._rows_by_node[name] = RemoteRows(name, self._http, self._poller, self.loop)
        self._rows_by_node[name].check()  # raises the errors above
        return RemoteNode(self, self._rows_by_node[name])

    def _node_to_complete(self, name: str) -> object:
        """Return the class whose attributes a notebook offers after `run["name"].`, without sending a request."""
        return RemoteNode

    if not TYPE_CHECKING:  # hidden from type checkers, which would otherwise accept any attribute

        def __getattr__(self, name: str) -> Any:
            """Raise AttributeError, with what to do instead if only a run of this process has the attribute."""
            if name in _ADVICE_BY_LOCAL_ATTRIBUTE:
                advice = _ADVICE_BY_LOCAL_ATTRIBUTE[name]
                raise AttributeError(f"run {self.name!r} is in another process, so it has no {name!r}; {advice}")
            raise AttributeError(f"a run has no {name!r}")

    def _repr_mimebundle_(self, **_: Any) -> Any:
        return run_bundle(self)

    # --- Reading the run ---

    @property
    def settled(self) -> bool:
        """Return whether the run has ended and its last Status is known."""
        return self._poller.settled

    @property
    def detached(self) -> bool:
        """Return whether `detach` was called."""
        return self._poller.closed

    def _insight(self) -> RemoteInsight:
        """Return the object through which inherited methods such as `state_of` ask their questions."""
        return RemoteInsight(self._http, self.loop, self._poller.status)

    def status(self) -> Status:
        """Return the latest Status, at once and from any thread.

        While the process answers, it is less than a second old; about a quarter of a second if you read it often.
        """
        return self._poller.status()

    def observe(self, observer: Callable[[EventStatus], None]) -> Callable[[], None]:
        """Call `observer` with each new event, in another thread. Return a function that ends this.

        After an outage, the events that were missed follow, up to the 200 that a Status has.
        """
        return self._poller.observe(observer)

    def on_end(self, callback: Callable[[], object]) -> None:
        """Call `callback` in another thread when the run has ended."""
        self._poller.on_end(callback)

    def detach(self) -> None:
        """Stop following the run, which continues. A console keeps its last view."""
        self._poller.close()

    # --- Controlling the run ---

    def ask(self, verb: Verb, /, *args: Any, **kwargs: Any) -> Future[Any]:
        """Ask for a verb, from any thread. Return a future of its report, without waiting for the network.

        Raises: ValueError for an unknown verb.
        """
        row = row_of(verb)
        # The verb's method makes a request of these.
        if row.has_free_keywords or row.is_optional or args:
            return asyncio.run_coroutine_threadsafe(getattr(self, verb)(*args, **kwargs), self.loop)
        return self._send_verb(verb, kwargs)

    async def drain(self, timeout: Duration = 30.0) -> Drained:
        """Take in nothing new, finish everything in flight, close windows, and end."""
        return await self._await_report(Drained, self.ask("drain", timeout=timeout))

    async def suspend(self, timeout: Duration = 30.0) -> Checkpointed:
        """Finish what is in flight, save everything else in a checkpoint, and end."""
        return await self._await_report(Checkpointed, self.ask("suspend", timeout=timeout))

    async def stop(self) -> Stopped:
        """End now. Items in flight are lost, and counted."""
        return await self._await_report(Stopped, self.ask("stop"))

    async def configure(
        self, config: Config | Mapping[str, Any] | None = None, verify: Duration = 0.0, /, **changes: Any
    ) -> Reloaded:
        """Change some fields of the configuration. Raises: TypeError if it is given a whole configuration.

        The run is then watched for `verify` seconds, and the change is rolled back if it does worse. With 0, the
        server's default applies. `reload` and `rollback` take `verify` in the same way. If the configuration has a
        field `verify`, that keyword sets the field.
        """
        if config is not None and not isinstance(config, Mapping):  # its secrets would be sent as masks
            raise TypeError("a remote run takes only the fields that change, such as run.configure(limit=3)")
        in_force = self._poller.last.config
        if "verify" in changes and (in_force is None or "verify" not in in_force.values):
            verify = take_verify(changes, verify)
        body = {"changes": {**(config or {}), **changes}, "verify": verify or None}  # None: the server's default
        return await self._await_report(Reloaded, self._send_verb("configure", body))

    async def tune(
        self, /, node: str | Mapping[str, Mapping[str, Any]], *, verify: Duration = 0.0, **arguments: Any
    ) -> Reloaded:
        """Change arguments of a node while it runs: `tune("tax", concurrency=16)`. `status().tunable` lists them.

        Raises: TypeError if no argument is given; RemoteError if the process has a release that cannot tune.
        """
        nodes = {
            name: {argument: _sendable(argument, value) for argument, value in each.items()}
            for name, each in arguments_by_node(node, arguments).items()
        }
        answer = self._send_verb("tune", {"nodes": nodes, "verify": verify or None})
        return self._said_if_refused(await self._await_report(Reloaded, answer))

    async def preview(
        self,
        change: Mapping[str, Any] | Config | Graph,
        *,
        items: int = USUAL_ITEMS,
        timeout: Duration = USUAL_SECONDS,
        calls: bool = False,
    ) -> Preview:
        """Show what other settings would do, as `LocalRun.preview` does. A sink has its first 50 rows, as texts.

        Raises: TypeError for a graph or a whole configuration, because only values are sent, and never code.
        """
        seconds = checked_timeout(items, timeout, calls)
        if not isinstance(change, Mapping):
            raise TypeError(
                f'an attached run previews only settings by name, as in {{"minimum": 40}}, and never code; '
                f"it cannot take a {type(change).__name__}"
            )
        body = {"change": dict(change), "items": items, "timeout": seconds, "calls": calls}
        return await self._await_report(Preview, self._send_verb("preview", body))

    async def reload(self, verify: Duration = 0.0) -> Reloaded:
        """Read the configuration's file and environment again, in the run's process. Apply all changes or none."""
        return await self._await_report(Reloaded, self.ask("reload", verify=verify or None))

    async def rollback(self, version: int | None = None, *, verify: Duration = 0.0) -> Reloaded:
        """Restore the values of an earlier configuration version, by default the previous one."""
        return await self._await_report(Reloaded, self.ask("rollback", version=version, verify=verify or None))

    async def plan(self) -> Plan:
        """Return what `reload` would change now, and change nothing."""
        return await self._await_report(Plan, self.ask("plan"))

    async def history(self) -> History:
        """Return the configuration versions, newest first. This asks the process.

        Raises: UnreachableError, RemoteError.
        """
        return await self._on_own_loop(self._caller.history())

    async def checkpoint(self) -> Checkpointed:
        """Save the state of the whole graph in the run's store."""
        return await self._await_report(Checkpointed, self.ask("checkpoint"))

    async def savepoint(self, name: str) -> Savepoint:
        """Save the state of the whole graph under a name, and keep it until it is deleted."""
        return await self._await_report(Savepoint, self.ask("savepoint", name=name))

    async def pause(self, *, when: When | None = None, at: str | None = None) -> None:
        """Hold all items where they are, until `resume`; or set a breakpoint, as `LocalRun.pause` describes.

        `when` is sent as data, so it must compare one field with a constant. It sees items as they are shown: after
        `redact`, and with secrets masked. `status().breakpoint` has the hit. Raises: ValueError for other conditions.
        """
        await asyncio.wrap_future(self.ask("pause", when=when, at=at))

    async def remove_breakpoint(self) -> None:
        """Remove the breakpoint, if there is one. A paused run stays paused until `resume`."""
        await asyncio.wrap_future(self.ask("remove_breakpoint"))

    async def step(self, items: int | None = None, *, until: float | None = None, timeout: Duration = 30.0) -> Stepped:
        """While the run is paused, bring in one batch or some items, and process them completely."""
        return await self._await_report(Stepped, self.ask("step", items=items, until=until, timeout=timeout))

    async def resume(self) -> None:
        """Continue after `pause`."""
        await asyncio.wrap_future(self.ask("resume"))

    async def tap(self, pattern: str, n: int = 10, seconds: Duration | None = None, every: int = 1) -> Tapped:
        """Return the next `n` items at each port whose name matches `pattern`, as JSON values."""
        return await self._await_report(Tapped, self.ask("tap", pattern=pattern, n=n, seconds=seconds, every=every))

    async def mute(
        self,
        incident: IncidentStatus | str,
        duration: Duration | None = None,
        *,
        reason: str = "",
        normal: bool = False,
    ) -> IncidentStatus:
        """Mute an incident for a while, or declare it normal, as `LocalRun.mute` describes.

        Inside `with sw.acting("anna"):` it is muted by "anna over http", and else by "http".
        """
        seconds, reason = checked_mute(duration, reason, normal)
        return await self._about("mute", incident, duration=seconds, reason=reason, normal=normal)

    async def unmute(self, incident: IncidentStatus | str) -> IncidentStatus:
        """End the mute of an incident."""
        return await self._about("unmute", incident)

    async def _about(self, verb: str, incident: IncidentStatus | str, **more: Any) -> IncidentStatus:
        """Send a verb about an incident, with the name of its author."""
        return await self._signed(IncidentStatus, verb, incident=id_of(verb, incident), **more)

    async def reprocess(
        self,
        dead_letters: str,
        *,
        node: str | None = None,
        error: str | type[BaseException] | None = None,
        where: Where | None = None,
        fix: Callable[[Any], Any] | None = None,
        late: bool = False,
        timeout: Duration = 300.0,
    ) -> Reprocessed:
        """Give dead letters to their nodes again, as `LocalRun.reprocess` does. Raises: TypeError for code."""
        letters = _letters(dead_letters, node, error, where=where, fix=fix)
        return await self._signed(Reprocessed, "reprocess", **letters, late=late, timeout=timeout)

    async def discard(
        self,
        dead_letters: str,
        *,
        node: str | None = None,
        error: str | type[BaseException] | None = None,
        where: Where | None = None,
    ) -> Discarded:
        """Give up dead letters, as `LocalRun.discard` does. Raises: TypeError for `where`."""
        return await self._signed(Discarded, "discard", **_letters(dead_letters, node, error, where=where))

    async def set_aside(self, node: str) -> SetAside:
        """End the calls of a node that hang, as `LocalRun.set_aside` does."""
        return await self._signed(SetAside, "set_aside", node=node)

    async def _signed(self, report: type[T], verb: str, **body: Any) -> T:
        """Send a verb with the name of its author."""
        author = actor().who if actor().named else None
        return await self._await_report(report, self._send_verb(verb, {"by": author, **body}))

    async def done(self) -> Status:
        """Wait until the run has ended, also through outages, and return its last Status.

        Raises: RunFailedError if a node failed, or if the last checkpoint was not written; UnreachableError if the run
        is detached first.
        """
        await self._on_own_loop(self._poller.wait_until_finished())
        if not self.settled:
            raise UnreachableError(f"run {self.name!r} was detached before it ended")
        self.raise_failure()
        return self._poller.last

    def _may_have_past(self) -> bool:
        """Tell a console that it is worth calling `_fetch_past`."""
        return True

    async def _fetch_past(self) -> PastRuns:
        """Ask the process for the run's recorded history, for a console that has just attached."""
        document = await self._on_own_loop(self._http.get("/past", seconds=_PAST_TIMEOUT_SECONDS))
        return await asyncio.to_thread(decoding.past, document)

    def _archive(self) -> Archive:
        return _RemoteArchive(self)

    def _next_process(self, last: Status) -> Awaitable[RemoteRun | None]:
        """Wait for a new run at this address, after this one has ended with `last`. A console then shows it."""
        return self._on_own_loop(_find_next_run(self._http, weakref.ref(self), last))

    def _on_own_loop(self, work: Coroutine[Any, Any, T]) -> Awaitable[T]:
        """Begin `work` on the loop that sends all requests. The caller awaits the result on its own loop."""
        return asyncio.wrap_future(asyncio.run_coroutine_threadsafe(work, self.loop))

    async def _settings(self) -> tuple[Form | None, History]:
        """Ask the process for the form of its settings, and for their versions. Call this on `loop`."""
        return await self._caller.form(), await self._caller.history()

    def _send_verb(self, verb: str, arguments: dict[str, Any]) -> Future[Any]:
        """Send the arguments that are not None, with secrets in plain text.

        The request's "why" is the reason that the caller has given in an enclosing `with acting(…)`, if any.
        """
        given: dict[str, Any] = {"why": actor().why or None} | arguments
        given |= {name: seconds_if_duration(verb, name, given.get(name)) for name in _DURATION_ARGUMENTS}
        if given.pop("strict", False) or isinstance(given["verify"], Strict):  # an older server refuses this member
            given["strict"] = True
        if given.get("when") is not None:  # an older server refuses this one too
            given["when"] = as_data(given["when"])
        body = {name: decoding.unmasked(value) for name, value in given.items() if value is not None}
        return asyncio.run_coroutine_threadsafe(self._caller.call(verb, body), self.loop)

    @staticmethod
    async def _await_report(kind: type[T], future: Future[Any]) -> T:  # noqa: ARG004 - for type checkers
        """Return the result of the future. `kind` only tells type checkers which report that is."""
        return cast("T", await asyncio.wrap_future(future))


def _letters(dead_letters: str, node: str | None, error: object, **code: object) -> dict[str, Any]:
    """Return the members of a request about dead letters. Raises: TypeError if any `code` is given."""
    if given := [name for name, value in code.items() if value is not None]:
        raise TypeError(f"an attached run takes no code, so leave out {given[0]}=; choose letters by node= and error=")
    return {"dead_letters": dead_letters, "node": node, "error": error_named(error)}


class _RemoteArchive:
    """Asks the process of an attached run about its past, as long as that is there."""

    def __init__(self, run: RemoteRun) -> None:
        self._run = weakref.ref(run)
        self._loop = run.loop

    def timeline(self) -> Future[Timeline]:
        return self._get(Timeline, "/timeline")

    def moment(self, at: float, incident: str | None) -> Future[PastRun]:
        return self._get(PastRun, "/moment?" + urlencode({"at": at} | ({"incident": incident} if incident else {})))

    def _get(self, kind: type[T], path: str) -> Future[T]:
        async def get() -> T:
            if (run := self._run()) is None or run.settled:
                raise UnreachableError("its process has ended; sw.open_record(store) shows all that it has recorded")
            document = await run._http.get(path, seconds=_PAST_TIMEOUT_SECONDS)
            return await asyncio.to_thread(decoding.read, kind, document, "the past")

        return on_loop(self._loop, get())


async def _find_next_run(http: RunClient, ended: weakref.ref[RemoteRun], last: Status) -> RemoteRun | None:
    """Return the next run of the same graph at the address of the run `ended`, whose final Status was `last`.

    Return None if none comes in time, or if `ended` is detached. Call this on the loop that sends all requests.
    """
    http = http.clone()  # the ended run closes its own client
    deadline = SYSTEM_CLOCK.now() + _NEXT_RUN_WAIT_SECONDS
    async with AsyncExitStack() as clean_up:
        clean_up.push_async_callback(http.close)
        while SYSTEM_CLOCK.now() < deadline and not _is_detached(ended()):
            with suppress(RemoteError, RefusedRequest):
                status = await http.status(before=last)
                if status.graph == last.graph and status.started_at not in (None, last.started_at):
                    clean_up.pop_all()  # the next run keeps the client
                    return RemoteRun(http, status, asyncio.get_running_loop())
            await asyncio.sleep(_NEXT_RUN_POLL_SECONDS)
    return None


def _is_detached(run: RemoteRun | None) -> bool:
    return run is not None and run.detached


def _sendable(argument: str, value: Any) -> Any:
    """Return the value of a node's argument as JSON can carry it: a timedelta as seconds, for example.

    A wrong value is sent too, if need be as text, so that the run refuses it and notes that in its history.
    """
    with suppress(ValueError):
        value = checked_value(argument, value)
    is_json = value is None or isinstance(value, str | int) or (isinstance(value, float) and isfinite(value))
    return value if is_json else show(value, 80)
