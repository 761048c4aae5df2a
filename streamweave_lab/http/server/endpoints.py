"""The answer of each endpoint. The table of endpoints is in `app.py`."""

from __future__ import annotations

import asyncio
import html
import json
import re
from collections.abc import Awaitable, Callable, Mapping
from contextlib import suppress
from dataclasses import replace
from datetime import UTC, datetime
from difflib import get_close_matches
from math import inf, isfinite
from typing import Any
from urllib.parse import quote

from prometheus_client import CollectorRegistry
from pydantic import BaseModel, ValidationError
from pydantic_core import ErrorDetails, from_json
from starlette.requests import Request
from starlette.responses import HTMLResponse, Response, StreamingResponse

from streamweave_lab.actor import acting
from streamweave_lab.clock import SYSTEM_CLOCK
from streamweave_lab.config.form import Form, form_of
from streamweave_lab.engine.protocol import Verb
from streamweave_lab.http.models import Body, ClusterDocument
from streamweave_lab.http.problems import Problem, problem_of, to_json
from streamweave_lab.http.server.access import Limits, RateLimiter, Token, has_token, read_body, request_id
from streamweave_lab.http.server.event_stream import Feed
from streamweave_lab.http.server.operations import Operation, Operations, ServableRun
from streamweave_lab.http.server.table_threads import Reading
from streamweave_lab.ops.metrics import prometheus
from streamweave_lab.recording.past import Past
from streamweave_lab.status import health
from streamweave_lab.status.document import Status
from streamweave_lab.status.shards.problems import health_text


class Api:
    """What the endpoints of one server share."""

    def __init__(
        self, run: ServableRun, token: Token, limits: Limits, verify: float, fetch_past: Callable[[], Awaitable[Past]]
    ) -> None:
        self.run, self.token, self.limits, self.verify = run, token, limits, verify
        self.fetch_past = fetch_past
        """Returns the recorded history of the run, for GET /past."""
        self.registry: CollectorRegistry = prometheus.registry(lambda: run.status())
        self.operations = Operations(run, limits.running)
        self.feed = Feed(run)
        self.reading = Reading()
        self.wrong_tokens = RateLimiter(limits.wrong_tokens, limits.wrong_burst)
        self.openapi = b""
        self.stream_seconds = inf
        self.loop: asyncio.AbstractEventLoop | None = None
        """The server's loop, once the server runs."""
        self._turn = asyncio.Lock()
        self.reading_past = asyncio.Lock()

    async def turn(self) -> None:
        """Wait for a turn of the server's loop without another answer, so that probes can come in between."""
        async with self._turn:
            await asyncio.sleep(0)

    def close(self) -> None:
        """End the event streams, and release every waiting request. May be called from any thread."""
        self.feed.close()
        if self.loop is not None:
            with suppress(RuntimeError):  # the server's loop has already ended
                self.loop.call_soon_threadsafe(self.operations.close)


Answer = Callable[[Api, Request], Awaitable[Response]]


def _prefix(request: Request) -> str:
    """Return the path under which the endpoints are mounted; "" in a server of their own."""
    return quote(getattr(request.state, "run_prefix", ""))


def _json(document: Any, status: int = 200, headers: Mapping[str, str] | None = None) -> Response:
    return Response(to_json(document), status, headers, "application/json")


# --- Probes, metrics and the index: open to everybody ---


async def live(api: Api, request: Request) -> Response:
    """GET /live."""
    status, silent = api.run.status(), max(0.0, SYSTEM_CLOCK.now() - api.run.heartbeat())
    found = health.live(status, silent, api.limits.silent)
    return _probe("live", found, status, request, [("event loop", found.ok, f"last heartbeat {silent:.1f} s ago")])


async def ready(api: Api, request: Request) -> Response:
    """GET /ready."""
    status = api.run.status()
    found = _as_public(health.ready(status), status, api, request)
    stalled, flow, cluster = status.loop.stalled_seconds, health.flow(status), status.cluster
    quorum = cluster is None or cluster.quorum_healthy
    well = status.state == "running" and (found.ok or not flow.ok or not quorum)  # else the reason is about the run
    checks = [
        ("run", well, "; ".join(found.reasons) if status.state == "running" and not well else f"it is {status.state}"),
        ("event loop", not stalled, f"silent for {stalled:.1f} s" if stalled else "it answers"),
        ("flow", flow.ok, "; ".join(flow.reasons) or "items can move"),
    ]
    if cluster is not None:
        checks.append(("quorum", quorum, health_text(cluster)))
    return _probe("ready", found, status, request, checks)


async def startup(api: Api, request: Request) -> Response:
    """GET /startup."""
    status = api.run.status()
    found = _as_public(health.startup(status), status, api, request)
    resumed = status.checkpoint.resumed_from if status.checkpoint is not None else None
    restored = "nothing to restore" if resumed is None else f"from checkpoint {resumed}"
    return _probe(
        "started",
        found,
        status,
        request,
        [
            ("restored", found.ok, restored if found.ok else "not yet"),
            ("started", found.ok, f"the run is {status.state}"),
        ],
    )


def _as_public(found: health.Health, status: Status, api: Api, request: Request) -> health.Health:
    """Return the health; for a client without the token, only with reasons that everybody may read."""
    if found.ok or has_token(api.token, request):
        return found
    return replace(found, reasons=health.public_reasons(status) or found.reasons)


def _probe(
    word: str, found: health.Health, status: Status, request: Request, checks: list[tuple[str, bool, str]]
) -> Response:
    body: dict[str, Any] = {
        "status": word if found.ok else f"not {word}",
        "reasons": list(found.reasons),
        "since": None if found.since is None else _rfc3339(found.since),
    }
    if "verbose" in request.query_params:
        details = [{"name": name, "ok": ok, "detail": detail} for name, ok, detail in checks]
        body |= {"graph": status.graph, "state": status.state, "checks": details}
    return _json(body, 200 if found.ok else 503)


def _rfc3339(seconds: float) -> str:
    return datetime.fromtimestamp(seconds, UTC).isoformat(timespec="milliseconds").replace("+00:00", "Z")


async def metrics(api: Api, request: Request) -> Response:
    """GET /metrics."""
    body, content_type = prometheus.exposition(api.registry, request.headers.get("accept", ""))
    return Response(body, headers={"Content-Type": content_type})


async def openapi(api: Api, request: Request) -> Response:
    """GET /openapi.json."""
    if prefix := _prefix(request):
        return _json(from_json(api.openapi) | {"servers": [{"url": prefix}]})
    return Response(api.openapi, media_type="application/json")


async def index(api: Api, request: Request) -> Response:
    """GET /."""
    title = html.escape(f"Run {api.run.name}")
    links = "".join(
        f'<li><a href="{_prefix(request)}{path}">{path}</a>: {what}'
        for path, what in (
            ("/live", "would a restart help? 200 or 503"),
            ("/ready", "is the run ready for work? 200 or 503, with reasons"),
            ("/startup", "has the run been restored and started? 200 or 503"),
            ("/metrics", "all metrics, for Prometheus"),
            ("/openapi.json", "everything else, which needs the token"),
        )
    )
    return HTMLResponse(
        f'<!doctype html><html lang="en"><meta charset="utf-8"><title>{title}</title><h1>{title}</h1><ul>{links}</ul>'
    )


# --- Reading the run: needs the token, changes nothing ---

LOOP_SECONDS = 10.0
"""Seconds within which the run's loop must answer a plan."""


async def status(api: Api, _: Request) -> Response:
    """GET /status."""
    return _model(api.run.status())


async def cluster(api: Api, _: Request) -> Response:
    """GET /cluster."""
    now = api.run.status()
    if now.cluster is None:
        raise Problem(404, "not-found", "the run is in one process, not on a cluster; use GET /status")
    return _model(ClusterDocument(**dict(now.cluster), shards=now.shards))


def _model(document: BaseModel) -> Response:
    try:
        text = document.model_dump_json().encode()
    except ValueError:  # it has text that cannot be encoded, such as half a surrogate pair in an event
        text = to_json(document)
    return Response(text, media_type="application/json")


async def events(api: Api, request: Request) -> Response:
    """GET /events."""
    if api.feed.readers >= api.limits.streams:
        what = f"{api.limits.streams} clients already read events; end one of them"
        raise Problem(429, "too-many-streams", what, headers={"Retry-After": "5"})
    last = request.headers.get("last-event-id")
    if last is not None and not (last.isascii() and last.isdigit() and len(last) <= 18):
        what = f"Last-Event-ID must be the number of an event, not {last[:40]!r}; 0 begins with the oldest that is kept"
        raise Problem(422, "refused", what)
    if request.method == "HEAD":
        return Response(media_type="text/event-stream")
    after = api.feed.newest if last is None else int(last)
    return StreamingResponse(
        api.feed.stream(after, api.stream_seconds), media_type="text/event-stream", headers={"X-Accel-Buffering": "no"}
    )


async def plan(api: Api, request: Request) -> Response:
    """GET /plan."""
    with acting("http", request_id=request_id(request)):
        try:
            future = api.run.ask("plan")
            return _json(await asyncio.wait_for(asyncio.wrap_future(future), LOOP_SECONDS))
        except TimeoutError:
            what = f"the run's event loop has not answered for {LOOP_SECONDS:g} s; see GET /ready?verbose"
            raise Problem(409, "silent", what) from None
        except Exception as error:
            raise problem_of(error, "plan") from error


async def config(api: Api, _: Request) -> Response:
    """GET /config."""
    in_force = api.run.status().config
    if in_force is None:
        raise Problem(404, "not-found", "the run was started without a configuration; pass config= to start")
    return _json(in_force)


async def form(api: Api, _: Request) -> Response:
    """GET /config/form."""
    in_force = getattr(api.run, "config", None)
    return _json(Form() if in_force is None else form_of(in_force))


async def history(api: Api, _: Request) -> Response:
    """GET /config/history."""
    versions = getattr(api.run, "history", ())
    return _json({"versions": [version.public() for version in versions]})


async def topology(api: Api, _: Request) -> Response:
    """GET /topology."""
    graph = getattr(api.run, "graph", None)
    if graph is None:
        raise Problem(404, "not-found", "this process does not have the graph of the run")
    return _json({"graph": graph.name, "mermaid": graph.mermaid(), "svg": graph.svg()})


async def operations(api: Api, _: Request) -> Response:
    """GET /operations."""
    api.operations.end_stranded()
    status = api.run.status()
    # Without the items of taps, which can be long: no probe is answered while this list is made.
    shown = [each.document(status) | ({"result": None} if each.verb == "tap" else {}) for each in api.operations]
    return _json({"operations": shown})


async def operation(api: Api, request: Request) -> Response:
    """GET /operations/{id}."""
    api.operations.end_stranded()
    found, wait = api.operations.find(request.path_params["id"]), _wait(request)
    await found.wait(wait)
    return _operation(api, request, found, 200)


# --- Controlling the run: each POST starts an operation, which can be read until some time after its end ---

LONGEST_WAIT = 30.0
REFUSAL_SECONDS = 0.25
"""Seconds to wait for a refusal in any case, so that the first answer can already report it."""

_KEY = re.compile(r"[!-~]{1,255}")


def act(verb: Verb, body: type[Body]) -> Answer:
    """Return the endpoint for POST /`verb`."""

    async def answer(api: Api, request: Request) -> Response:
        wait, key = _wait(request), _key(request)
        sent = _parsed(body, await read_body(request, api.limits.body))
        arguments, name = sent.arguments(api.verify), request_id(request)
        operation = api.operations.begin(verb, arguments, why=sent.why, request_id=name, key=key)
        over = await operation.wait(max(REFUSAL_SECONDS, wait))
        if operation.problem is not None:
            raise _problem(request, operation, operation.problem)
        return _operation(api, request, operation, 200 if over and wait else 202)

    return answer


def _operation(api: Api, request: Request, operation: Operation, status: int) -> Response:
    return _json(
        operation.document(api.run.status()), status, {"Location": f"{_prefix(request)}/operations/{operation.id}"}
    )


def _problem(request: Request, operation: Operation, problem: Problem) -> Problem:
    """Return a copy that also names the operation."""
    where = {"Location": f"{_prefix(request)}/operations/{operation.id}"}
    more = problem.more | {"operation": operation.id}
    return Problem(problem.status, problem.kind, problem.detail, problems=problem.problems, headers=where, **more)


def _parsed(body: type[Body], text: bytes) -> Body:
    try:
        document = from_json(text, allow_inf_nan=False) if text.strip() else {}
    except ValueError as error:
        what = f"the body is not JSON: {error}; send an object, such as {json.dumps(body.example)}"
        raise Problem(400, "malformed", what) from error
    if not isinstance(document, dict):
        what = f"the body is a JSON {_kind(document)}; send an object, such as {json.dumps(body.example)}"
        raise Problem(422, "invalid", what)
    try:
        return body.model_validate(document)
    except ValidationError as error:
        problems = tuple(_sentence(body, each) for each in error.errors(include_url=False))
        what = f"the body has wrong members; send an object such as {json.dumps(body.example)}"
        raise Problem(422, "invalid", what, problems=problems) from error


def _sentence(body: type[Body], error: ErrorDetails) -> str:
    where = ".".join(map(str, error["loc"])) or "body"
    match error["type"]:
        case "missing":
            return f"{where}: is missing"
        case "extra_forbidden":
            near = get_close_matches(where, body.model_fields, n=1)
            remedy = f"did you mean {near[0]}?" if near else f"use one of {', '.join(body.model_fields)}"
            return f"{where}: is not known; {remedy}"
    return f"{where}: {error['msg']}"


def _kind(document: object) -> str:
    return {list: "array", str: "string", bool: "boolean", type(None): "null"}.get(type(document), "number")


def _wait(request: Request) -> float:
    text = request.query_params.get("wait", "0")
    try:
        seconds = float(text) if len(text) < 32 else -1.0
    except ValueError:
        seconds = -1.0
    if not (isfinite(seconds) and 0 <= seconds <= LONGEST_WAIT):
        what = f"wait must be 0 to {LONGEST_WAIT:g} seconds, not {text[:40]!r}; to wait longer, ask again"
        raise Problem(422, "invalid", what)
    return seconds


def _key(request: Request) -> str | None:
    key = request.headers.get("idempotency-key")
    if key is not None and _KEY.fullmatch(key) is None:
        raise Problem(422, "invalid", "Idempotency-Key must be 1 to 255 visible ASCII characters, such as a UUID")
    return key
