"""The endpoints of a run, inside a Starlette or FastAPI application of your own."""

from __future__ import annotations

import asyncio
import os
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import TYPE_CHECKING, Any, Literal

from streamweave_lab.durations import Duration, seconds_if_duration
from streamweave_lab.errors import ConfigError, StreamweaveError
from streamweave_lab.extras import needing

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
            from streamweave_lab.http.server.access import ANY, Limits, find_token
            from streamweave_lab.http.server.server import LOOPBACK, bracketed

        self._token = find_token(token, token_file, os.environ, exposed=True)
        if self._token.made:
            raise ConfigError("Endpoints", ("there is no token; give token_file=, or set STREAMWEAVE_TOKEN_FILE",))
        self._hosts = frozenset({*map(bracketed, hosts), *LOOPBACK} if hosts else {ANY})
        self._limits, self._verify = limits or Limits(), verify
        self._app: ASGIApp | None = None

    @asynccontextmanager
    async def serving(
        self, run: Any, *, end: Literal["drain", "suspend"] = "drain", timeout: Duration = 30.0
    ) -> AsyncIterator[Any]:
        """Answer for `run` during an `async with` block, and then drain or suspend it within `timeout` seconds.

        Use this in the lifespan of your application. The block gets the run.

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
        internals = internals_of(run)
        report_folded(internals, run.status(), port_limit())
        internals._keep_recent()
        api = Api(run, self._token, self._limits, self._verify, internals._fetch_past)
        api.loop, api.stream_seconds = asyncio.get_running_loop(), STREAM_SECONDS
        self._token.emit_event = internals._tell
        self._app = application(api, self._hosts, exposed=True)
        checking = asyncio.create_task(check_regularly([self._token.check_file] if self._token.is_from_file else []))
        try:
            yield run
        finally:
            try:
                await _end(run, end, timeout)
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

            what = "no run is served here now; use `async with endpoints.serving(graph.start())` in the lifespan"
            return await problem_response(Problem(503, "refused", what))(scope, receive, send)
        prefix = scope.get("root_path", "")
        state = {**scope.get("state", {}), "run_prefix": prefix}
        inner = {**scope, "path": scope["path"].removeprefix(prefix) or "/", "root_path": "", "state": state}
        return await self._app(inner, receive, send)


async def _end(run: Any, end: str, timeout: float) -> None:
    """End the run. A loss is raised, so that it appears in the log of the server."""
    if end == "suspend" and run.status().state in ("running", "paused"):
        report = await run.suspend(timeout)
        is_clean = report.committed and not report.dropped
    else:
        report = await run.drain(timeout)
        is_clean = report.complete
    await run.done()
    if not is_clean:
        raise StreamweaveError(f"run {run.name!r} did not end cleanly: {report}")


__all__ = ["Endpoints"]
