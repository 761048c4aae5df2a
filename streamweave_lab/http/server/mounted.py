"""`sw.Endpoints`: the HTTP API of a run, mounted inside a user's own Starlette or FastAPI application.

`run.serve()` starts a server of its own; this uses the application's server and event loop instead. The object is
mounted before there is a run, and gets the run in the application's lifespan:

    endpoints = sw.Endpoints(token_file="token")
    app.mount("/run", endpoints)
    async with endpoints.serving(graph.start()):  # in the lifespan
        yield
"""

from __future__ import annotations

import asyncio
import os
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import TYPE_CHECKING, Any, Literal

from streamweave_lab.errors import ConfigError, StreamweaveError
from streamweave_lab.helpers.durations import Duration, seconds_if_duration
from streamweave_lab.helpers.extras import needing

# Starlette and the modules that need it are imported on use: `from streamweave_lab import *` must work without it.
if TYPE_CHECKING:
    from starlette.types import ASGIApp, Receive, Scope, Send

    from streamweave_lab.http.server.access import Limits

STREAM_SECONDS = 5.0
"""Seconds after which a stream of events ends, and its client connects again.

A server such as uvicorn waits for all answers before it ends the lifespan, so an endless one would prevent the drain.
"""


class Endpoints:
    """An ASGI application with the routes of `run.serve()`, to mount under any prefix. Needs the extra `ops`.

    Probes and metrics are open; the rest needs the token. It is `token`, or comes from `token_file`,
    STREAMWEAVE_TOKEN_FILE or STREAMWEAVE_TOKEN, and has at least 16 characters, because other machines may reach the
    application. `hosts`, `limits` and `verify` are as in `run.serve()`; TLS and the limits for connections are left to
    your server. Every route answers 503 outside `serving`.

    Raises: ConfigError if the token is missing or cannot be used.
    """

    def __init__(
        self,
        *,
        token: str | None = None,
        token_file: str | os.PathLike[str] | None = None,
        hosts: tuple[str, ...] = (),
        limits: Limits | None = None,
        verify: Duration = 0.0,
    ) -> None:
        verify = seconds_if_duration("sw.Endpoints", "verify", verify)
        with needing("sw.Endpoints", "ops"):
            from streamweave_lab.http.server.access import ANY_HOST, Limits
            from streamweave_lab.http.server.server import LOOPBACK, bracketed
            from streamweave_lab.http.server.tokens import find_token

        # `exposed`: other machines may reach the application. Without a token, this makes up one that nobody knows.
        self._token = find_token(token, token_file, os.environ, exposed=True)
        if self._token.is_generated:
            raise ConfigError("Endpoints", ("there is no token; give token_file=, or set STREAMWEAVE_TOKEN_FILE",))
        # The names that a Host header may have. It has IPv6 addresses in brackets.
        self._hosts = frozenset({*map(bracketed, hosts), *LOOPBACK} if hosts else {ANY_HOST})
        self._limits = limits or Limits()
        self._verify = verify
        self._app: ASGIApp | None = None
        """The routes of the run that is being served; None outside `serving`."""

    @asynccontextmanager
    async def serving(
        self, run: Any, *, end: Literal["drain", "suspend"] = "drain", timeout: Duration = 30.0
    ) -> AsyncIterator[Any]:
        """Answer for `run` during an `async with` block, and then drain or suspend it within `timeout` seconds.

        Use this in the lifespan of your application. The block gets the run. To drain is to finish all items and
        close open windows; to suspend is to save the state in a checkpoint, from which a later run continues.

        Raises: ValueError for an unknown `end`, for "suspend" without a store, or if another run is being served.
        At the end: RunFailedError if the run has failed; StreamweaveError if it has dropped items or was not saved.
        """
        from streamweave_lab.engine.any_run import internals_of
        from streamweave_lab.http.server.endpoints import Api
        from streamweave_lab.http.server.routes import application
        from streamweave_lab.http.server.server import check_regularly
        from streamweave_lab.ops.metrics.series_limit import port_limit, report_folded

        timeout = seconds_if_duration("serving", "timeout", timeout)
        if end not in ("drain", "suspend"):
            raise ValueError(f'end must be "drain" or "suspend", not {end!r}')
        if end == "suspend" and run.status().checkpoint is None:
            raise ValueError(f'end="suspend" needs a store; pass store= to the start of {run.name!r}')
        if self._app is not None:
            raise ValueError("these Endpoints already serve a run; mount one Endpoints for each run")
        internals = internals_of(run)  # the package's private interface of a run
        # Report an event if the graph is so large that the metrics combine ("fold") some of its nodes into one.
        report_folded(internals, run.status(), port_limit())
        internals._keep_recent()  # for GET /past and /timeline
        api = Api(run, self._token, self._limits, self._verify, internals)  # the state of the routes
        api.loop = asyncio.get_running_loop()
        api.stream_seconds = STREAM_SECONDS
        self._token.emit_event = internals._tell  # a renewed or broken token file becomes an event of the run
        self._app = application(api, self._hosts, exposed=True)
        checks = [self._token.check_file] if self._token.path else []  # picks up a renewed token
        checking = asyncio.create_task(check_regularly(checks))
        try:
            yield run
        finally:
            try:
                await _end_run(run, end, timeout)
            finally:
                self._app = None
                checking.cancel()
                api.close()

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        """Answer one request."""
        if scope["type"] == "websocket":
            return await send({"type": "websocket.close"})
        if scope["type"] != "http":
            return None
        if self._app is None:
            from streamweave_lab.http.problems import Problem, problem_response

            detail = "no run is served here now; use `async with endpoints.serving(graph.start())` in the lifespan"
            return await problem_response(Problem(503, "refused", detail))(scope, receive, send)
        # The routes know their paths without the prefix of the mount. They put `run_prefix` in front of their links.
        prefix = scope.get("root_path", "")
        state = {**scope.get("state", {}), "run_prefix": prefix}
        inner_scope = {**scope, "path": scope["path"].removeprefix(prefix) or "/", "root_path": "", "state": state}
        return await self._app(inner_scope, receive, send)


async def _end_run(run: Any, end: str, timeout: float) -> None:
    """Drain or suspend the run. Raises: StreamweaveError for lost items or state, so that the server logs it."""
    if end == "suspend" and run.status().state in ("running", "paused"):
        report = await run.suspend(timeout)
        is_clean = report.committed and not report.dropped
    else:
        report = await run.drain(timeout)
        is_clean = report.complete
    await run.done()  # raises RunFailedError if the run has failed
    if not is_clean:
        raise StreamweaveError(f"run {run.name!r} did not end cleanly: {report}")
