"""RemoteRun: a run of another process, controlled over HTTP like a run of this process."""

from __future__ import annotations

import asyncio
import os
import weakref
from collections.abc import Awaitable, Callable, Coroutine, Mapping
from concurrent.futures import Future
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Any, TypeVar

from streamweave_lab.actor import actor
from streamweave_lab.clock import SYSTEM_CLOCK
from streamweave_lab.config.diff import Plan
from streamweave_lab.config.history import History
from streamweave_lab.durations import Duration, seconds_if_duration
from streamweave_lab.engine.any_run import AnyRun
from streamweave_lab.engine.base_run import BaseRun
from streamweave_lab.engine.protocol import Verb, check_verb
from streamweave_lab.engine.questions.tap import Tapped
from streamweave_lab.engine.reports import Checkpointed, Drained, Reloaded, Stopped
from streamweave_lab.engine.step import Stepped
from streamweave_lab.errors import RemoteError, RunFailedError, StateError, UnreachableError
from streamweave_lab.graph.drawing.shape import size_text
from streamweave_lab.http.client import client, decoding
from streamweave_lab.http.client.attached import background_loop, register
from streamweave_lab.http.client.client import HttpClient, LostError, RefusedRequest
from streamweave_lab.http.client.polling import HttpFeed, StatusPoller
from streamweave_lab.http.client.remote_questions import RemoteInsight
from streamweave_lab.http.client.remote_tables import RemoteNode, RemoteRows
from streamweave_lab.http.client.verb_caller import VerbCaller
from streamweave_lab.state.savepoints import Savepoint
from streamweave_lab.status.document import EventStatus, Status
from streamweave_lab.status.ending import dropped_at_end, error_of, failure_of
from streamweave_lab.status.explain import Explained, explain
from streamweave_lab.tracebacks.debugger import debug
from streamweave_lab.views.display import run_bundle, write_report

if TYPE_CHECKING:
    from streamweave_lab.config.form import Form
    from streamweave_lab.config.model import Config
    from streamweave_lab.recording.past import Past

T = TypeVar("T")

_DURATIONS = ("timeout", "verify", "seconds")
"""The arguments of verbs that are durations. They are sent as seconds."""
_PAST_SECONDS = 60.0
_SEQUEL_SECONDS, _SEQUEL_PAUSE = 600.0, 1.0
"""For how long, and how often, the console of an ended run looks for the next process."""
_THERE = "call it in the process that started the run"
_INSTEAD = {
    "config": "its values are in run.status().config",
    "graph": "its nodes and edges are in run.status()",
    "heartbeat": "run.status().stale_seconds says for how long it has not answered",
    "plan_reload": "write `await run.plan()`",
    "started": "run.status().state says whether it is still starting",
    **dict.fromkeys(("export", "keep_history", "serve", "watch_config"), _THERE),
    **dict.fromkeys(("scheduler", "spread"), "its shards and workers, if it has any, are in run.status()"),
}
"""What only a run of this process has, and what to do instead."""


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
    where, trusted, bearer = client.address(url), client.trusted(verify), client.bearer(token, token_file)
    del token  # some tracebacks show the values of variables
    loop = background_loop()
    http, first = asyncio.run_coroutine_threadsafe(_connect(where, bearer, trusted, timeout), loop).result()
    run = RemoteRun(http, first, loop)
    register(run)
    return run


async def read_status(url: str, bearer: client.Bearer, trusted: client.Trusted, timeout: float = 10.0) -> Status:
    """Ask a run for its Status once, without following it. Raises: as `attach`."""
    http, status = await _connect(url, bearer, trusted, timeout)
    await http.close()
    return status


async def _connect(
    url: str, bearer: client.Bearer, trusted: client.Trusted, timeout: float
) -> tuple[HttpClient, Status]:
    """Return a client for the run at `url`, and the run's first Status."""
    http = HttpClient(url, bearer, trusted)
    try:
        async with asyncio.timeout(timeout):
            return http, decoding.status(await http.get("/status"), url, None)
    except TimeoutError:
        await http.close()
        raise UnreachableError(f"nothing answers at {url} within {timeout:g} s") from None
    except RefusedRequest as refused:
        await http.close()
        raise UnreachableError(
            f"what answers at {url} is not a run: /status gave HTTP status {refused.status}"
        ) from None
    except LostError as error:
        await http.close()
        tls = "; if it is served with TLS, the address begins with https"
        raise UnreachableError(f"{error}{tls if error.sent and url.startswith('http:') else ''}") from None
    except RemoteError:
        await http.close()
        raise


class RemoteRun(AnyRun):
    """A run of another process. Made by `streamweave_lab.attach(url)`.

    `status()` returns the latest Status at once. While the process does not answer, that Status gets stale: it says so
    in `stale_seconds`, and is not ready. The process is asked again and again, after pauses of at most 5 s.

    A verb fails at once if the process cannot be reached. If only the answer is lost, the request is repeated for up to
    30 s with a key by which the process recognises it, so nothing is carried out twice.
    """

    _has_warned = False
    """Whether the end of the run has warned of its losses, as that of a run in this process may."""

    def __init__(self, http: HttpClient, first: Status, loop: asyncio.AbstractEventLoop) -> None:
        self.name = first.graph
        self.url = http.url
        self.loop = loop
        """The loop that sends all requests. Observers are called on it, in its thread."""
        self._http = http
        self._poller = StatusPoller(HttpFeed(http), first, loop)
        self._caller = VerbCaller(self.name, http, self._poller)
        self._new_rows = partial(RemoteRows, http=http, poller=self._poller, loop=loop)
        self._rows: dict[str, RemoteRows] = {}
        weakref.finalize(self, self._poller.close).atexit = False

    def __repr__(self) -> str:
        known = self._poller.last
        return f"<Run of {self.name!r} at {self.url}: {size_text(known.nodes, known.edges)}>"

    def __getitem__(self, name: str) -> Any:
        """Return the node `name` for its table, `plot()` and `to_pandas()`. These show what `redact` allows.

        Raises: KeyError for an unknown name; NotHereError, which is a KeyError, for a node without a table;
        RemoteError if the process has an older release.
        """
        if name not in self._rows:
            self._rows[name] = self._new_rows(name)
        self._rows[name].check()
        return RemoteNode(self, self._rows[name])

    def _node_to_complete(self, name: str) -> object:
        return RemoteNode

    if not TYPE_CHECKING:  # type checkers shall refuse these too

        def __getattr__(self, name: str) -> Any:
            """Raise AttributeError, with what to do instead if only a run of this process has the attribute."""
            if name in _INSTEAD:
                raise AttributeError(
                    f"run {self.name!r} is in another process, so it has no {name!r}; {_INSTEAD[name]}"
                )
            raise AttributeError(f"a run has no {name!r}")

        __await__ = BaseRun.__await__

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

    @property
    def events(self) -> tuple[EventStatus, ...]:
        """The last 200 events of the latest Status, newest first."""
        return self.status().events

    @property
    def dropped(self) -> dict[str, int]:
        """Items dropped at the end of the run, by edge and by node."""
        return dropped_at_end(self.status())

    @property
    def failure(self) -> RunFailedError | None:
        """Why the run has failed; None if it has not. Its error is known only as text."""
        status = self.status()
        return _failure(status) if status.state == "failed" else None

    def debug(self) -> None:
        """Raises: StreamweaveError, because a debugger cannot reach the functions of another process."""
        debug(self.name, self.failure)

    def raise_failure(self) -> None:
        """Raise RunFailedError if a node failed, or if the last checkpoint of the run was not written."""
        if self.settled and (failure := _failure(self._poller.last)):
            raise failure

    def _insight(self) -> RemoteInsight:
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

    def explain(self) -> Explained:
        """Explain the frontier, the bottleneck, and why the run is not ready, as of the latest Status."""
        return explain(self.status())

    def report(self, path: str | os.PathLike[str]) -> Path:
        """Write a report on this machine; see LocalRun. This waits up to 10 s for the history of the settings."""
        return write_report(self, path)

    def detach(self) -> None:
        """Stop following the run, which continues. A console keeps its last view."""
        self._poller.close()

    # --- Controlling the run: see LocalRun for what each verb does ---

    def ask(self, verb: Verb, /, *args: Any, **kwargs: Any) -> Future[Any]:
        """Ask for a verb, from any thread. Return a future of its report, without waiting for the network.

        Raises: ValueError for an unknown verb.
        """
        check_verb(verb)
        if args:
            return asyncio.run_coroutine_threadsafe(getattr(self, verb)(*args, **kwargs), self.loop)
        return self._ask(verb, {"changes": kwargs} if verb == "configure" else kwargs)

    async def drain(self, timeout: Duration = 30.0) -> Drained:
        """See LocalRun."""
        return await self._report(Drained, self.ask("drain", timeout=timeout))

    async def suspend(self, timeout: Duration = 30.0) -> Checkpointed:
        """See LocalRun."""
        return await self._report(Checkpointed, self.ask("suspend", timeout=timeout))

    async def stop(self) -> Stopped:
        """See LocalRun."""
        return await self._report(Stopped, self.ask("stop"))

    async def configure(
        self, config: Config | Mapping[str, Any] | None = None, verify: Duration = 0.0, /, **changes: Any
    ) -> Reloaded:
        """See LocalRun, but give only the fields that change. Raises: TypeError for a whole configuration."""
        body = {"changes": _changes(config, changes), "verify": verify or None}
        return await self._report(Reloaded, self._ask("configure", body))

    async def reload(self, verify: Duration = 0.0) -> Reloaded:
        """See LocalRun."""
        return await self._report(Reloaded, self.ask("reload", verify=verify or None))

    async def rollback(self, version: int | None = None, *, verify: Duration = 0.0) -> Reloaded:
        """See LocalRun."""
        return await self._report(Reloaded, self.ask("rollback", version=version, verify=verify or None))

    async def plan(self) -> Plan:
        """See LocalRun."""
        return await self._report(Plan, self.ask("plan"))

    async def history(self) -> History:
        """Return the configuration versions, newest first. This asks the process; in a LocalRun it is a property.

        Raises: UnreachableError, RemoteError.
        """
        asked = asyncio.run_coroutine_threadsafe(self._caller.history(), self.loop)
        return await asyncio.wrap_future(asked)

    async def checkpoint(self) -> Checkpointed:
        """See LocalRun."""
        return await self._report(Checkpointed, self.ask("checkpoint"))

    async def savepoint(self, name: str) -> Savepoint:
        """See LocalRun."""
        return await self._report(Savepoint, self.ask("savepoint", name=name))

    async def pause(self) -> None:
        """See LocalRun."""
        await asyncio.wrap_future(self.ask("pause"))

    async def step(self, items: int | None = None, *, until: float | None = None, timeout: Duration = 30.0) -> Stepped:
        """See LocalRun."""
        return await self._report(Stepped, self.ask("step", items=items, until=until, timeout=timeout))

    async def resume(self) -> None:
        """See LocalRun."""
        await asyncio.wrap_future(self.ask("resume"))

    async def tap(self, pattern: str, n: int = 10, seconds: Duration | None = None, every: int = 1) -> Tapped:
        """See LocalRun. The items are as they are in JSON."""
        return await self._report(Tapped, self.ask("tap", pattern=pattern, n=n, seconds=seconds, every=every))

    async def done(self) -> Status:
        """Wait until the run has ended, also through outages, and return its last Status.

        Raises: RunFailedError if a node failed, or if the last checkpoint was not written; UnreachableError if the run
        is detached first.
        """
        await asyncio.wrap_future(asyncio.run_coroutine_threadsafe(self._poller.over(), self.loop))
        if not self.settled:
            raise UnreachableError(f"run {self.name!r} was detached before it ended")
        self.raise_failure()
        return self._poller.last

    def _may_have_past(self) -> bool:
        return True

    async def _fetch_past(self) -> Past:
        """Ask the process for what a console shows of the time before it."""

        async def request() -> Past:
            return decoding.past(await self._http.get("/past", seconds=_PAST_SECONDS))

        return await self._on_own_loop(request())

    def _next_process(self, last: Status) -> Awaitable[RemoteRun | None]:
        return self._on_own_loop(_find_next_run(self._http, weakref.ref(self), last))

    def _on_own_loop(self, work: Coroutine[Any, Any, T]) -> Awaitable[T]:
        """Begin `work` on the loop that sends all requests. The caller awaits the result on its own loop."""
        return asyncio.wrap_future(asyncio.run_coroutine_threadsafe(work, self.loop))

    async def _settings(self) -> tuple[Form | None, History]:
        """Ask the process for what the console and reports show of its settings. Call this on `loop`."""
        return await self._caller.form(), await self._caller.history()

    def _ask(self, verb: str, body: dict[str, Any]) -> Future[Any]:
        body = body | {name: seconds_if_duration(verb, name, body[name]) for name in _DURATIONS if name in body}
        return asyncio.run_coroutine_threadsafe(self._caller.call(verb, _with_reason(body)), self.loop)

    @staticmethod
    async def _report(kind: type[T], asked: Future[Any]) -> T:  # noqa: ARG004 - for type checkers
        report: T = await asyncio.wrap_future(asked)
        return report


async def _find_next_run(http: HttpClient, ended: weakref.ref[RemoteRun], last: Status) -> RemoteRun | None:
    """Return the next run of the graph at the address of an ended one, if one comes soon. Call this on its loop."""
    http, until, found = http.another(), SYSTEM_CLOCK.now() + _SEQUEL_SECONDS, None
    try:
        while SYSTEM_CLOCK.now() < until and not getattr(ended(), "detached", False):
            with suppress(RemoteError, RefusedRequest):
                status = decoding.status(await http.get("/status"), http.url, None)
                if status.graph == last.graph and status.started_at not in (None, last.started_at):
                    found = RemoteRun(http, status, asyncio.get_running_loop())
                    break
            await asyncio.sleep(_SEQUEL_PAUSE)
    finally:
        if found is None:
            await http.close()
    return found


def _with_reason(arguments: dict[str, Any]) -> dict[str, Any]:
    """Return the body of a request: the arguments that are set, and the reason that `acting` gives."""
    reason = {"why": actor().why} if actor().why else {}
    return reason | {name: decoding.unmasked(value) for name, value in arguments.items() if value is not None}


def _changes(config: Any, named: dict[str, Any]) -> dict[str, Any]:
    """Return the changes for `configure`. Raises: TypeError for a whole configuration, whose secrets are masked."""
    if config is not None and not isinstance(config, Mapping):
        raise TypeError("a remote run takes only the fields that change, such as run.configure(limit=3)")
    return {**(config or {}), **named}


def _failure(status: Status) -> RunFailedError | None:
    """Return the failure as an error made from the Status; None if the run ended well."""
    if status.state != "failed":
        stopped = any(event.cause == "stopped" for event in status.events)
        if stopped or status.checkpoint is None or not status.checkpoint.problem:
            return None
        problem = f"everything was finished, but its last checkpoint was not written: {status.checkpoint.problem}"
        return RunFailedError(status.graph, "", None, StateError(problem), error_shown=problem)
    failed = failure_of(status)
    node = next((node.name for node in status.nodes if node.state == "failed"), failed and failed.node)
    return RunFailedError(status.graph, node or "unknown", None, RemoteError(error_of(status)))


__all__ = ["RemoteRun", "attach"]
