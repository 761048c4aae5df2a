"""The handlers of a run's HTTP API: health probes, metrics, reading its status, and controlling it.

`routes.py` maps each path to a handler, and checks the token before it calls one. A handler takes the server's `Api`
and the request. It returns a response, or raises a `Problem`, which is sent as an error in JSON.

Most handlers only read `run.status()`, a snapshot that any thread can get at once. So they answer even while the run's
event loop is blocked. A verb (a command such as "drain") is handed to that loop, and tracked as an `Operation`.
"""

from __future__ import annotations

import asyncio
import html
import json
import re
from collections.abc import Awaitable, Callable, Mapping
from concurrent.futures import Future
from contextlib import suppress
from dataclasses import replace
from datetime import UTC, datetime
from functools import cached_property
from math import inf, isfinite, nan
from typing import Any, Protocol
from urllib.parse import quote

from prometheus_client import CollectorRegistry
from pydantic import BaseModel, ValidationError
from pydantic_core import ErrorDetails, from_json
from starlette.requests import Request
from starlette.responses import HTMLResponse, Response, StreamingResponse

from streamweave_lab.config.form import Form, form_of
from streamweave_lab.engine.questions.base import adapter
from streamweave_lab.engine.verbs.requests import Body
from streamweave_lab.engine.verbs.table import VERBS, VerbRow
from streamweave_lab.errors import StateError
from streamweave_lab.helpers.actor import Actor, acting
from streamweave_lab.helpers.clock import SYSTEM_CLOCK
from streamweave_lab.helpers.masking.hiding import hide_in_values
from streamweave_lab.helpers.showing import did_you_mean
from streamweave_lab.helpers.threads import soon_on
from streamweave_lab.http.models import CheckDocument, ClusterDocument
from streamweave_lab.http.problems import Problem, problem_of, to_json
from streamweave_lab.http.server.access import Limits, RateLimiter, has_token, read_body
from streamweave_lab.http.server.event_stream import EventFeed
from streamweave_lab.http.server.operations import Operation, Operations, ServableRun
from streamweave_lab.http.server.table_threads import TableThreads
from streamweave_lab.http.server.tokens import Token
from streamweave_lab.ops.metrics import prometheus
from streamweave_lab.recording.archive import Archive
from streamweave_lab.recording.past import PastRuns
from streamweave_lab.status import health
from streamweave_lab.status.document import Status
from streamweave_lab.status.shards.parts import broken_parts, stands_by
from streamweave_lab.status.shards.problems import health_text


class RecordMethods(Protocol):
    """The private methods of a run by which its record is read."""

    async def _fetch_past(self) -> PastRuns: ...

    def _archive(self) -> Archive | None: ...


class Api:
    """The run and the other objects that the handlers of one server share."""

    def __init__(self, run: ServableRun, token: Token, limits: Limits, verify: float, recorded: RecordMethods) -> None:
        self.run = run
        self.token = token
        self.limits = limits
        self.default_verify = verify
        """Seconds to watch the run after a change of its configuration, unless the request says how long."""
        self.recorded = recorded
        self.past_lock = asyncio.Lock()
        # A lambda, because `run` may be a weak proxy, and its bound method would keep the run itself in memory.
        self.registry: CollectorRegistry = prometheus.registry(lambda: run.status())
        self.operations = Operations(run, limits.running)  # so many operations of one verb may run at once
        self.feed = EventFeed(run)
        self.table_threads = TableThreads()
        self.wrong_tokens = RateLimiter(limits.wrong_tokens, limits.wrong_burst)
        """Limits how often one address may try a wrong token."""
        self.openapi = b""
        """The OpenAPI page as JSON; `routes.application` sets it."""
        self.stream_seconds = inf
        """Seconds after which GET /events ends its stream; by default never."""
        self.loop: asyncio.AbstractEventLoop | None = None
        """The server's loop, once the server runs."""
        self._turn_lock = asyncio.Lock()

    @cached_property
    def is_on_cluster(self) -> bool:
        """Whether the run has a coordinator. Its Status is then at hand, and need not be made for a request."""
        return self.run.status().cluster is not None

    async def wait_for_turn(self) -> None:
        """Let only one caller go on per iteration of the server's loop. Probes skip this queue, and so stay fast."""
        async with self._turn_lock:
            await asyncio.sleep(0)

    def close(self) -> None:
        """End the event streams, and release every waiting request. May be called from any thread."""
        self.feed.close()
        soon_on(self.loop, self.operations.close)


Answer = Callable[[Api, Request], Awaitable[Response]]
"""A handler."""


def _mount_prefix(request: Request) -> str:
    """Return the path under which the endpoints are mounted; "" in a server of their own."""
    return quote(getattr(request.state, "run_prefix", ""))


def _json_response(document: Any, status: int = 200, headers: Mapping[str, str] | None = None) -> Response:
    return Response(to_json(document), status, headers, "application/json")


# --- On a standby ---

_CLOSE = {"Connection": "close"}
"""A load balancer chooses a process for each connection, so a client must not keep one to a standby."""


def refuse_on_standby(api: Api) -> None:
    """Raise Problem 409, which names the leader, if this process only waits to take the run over."""
    cluster = api.run.status().cluster if api.is_on_cluster else None
    if cluster is None or cluster.role != "standby":
        return
    leaders = (each for each in cluster.parts if each.role == "coordinator" and each.reaches_store is not False)
    name, url = next(((each.name, each.url) for each in leaders), (None, None))
    remedy = "it knows no leader now, so try again in a few seconds"
    if name is not None:
        remedy = f"ask the leader {name} at {url}" if url else f"the leader is {name}, which has given no address"
    detail = f"this process is a standby of run {api.run.name!r}, and has done nothing; {remedy}"
    raise Problem(409, "standby", detail, headers=_CLOSE, leader=name, leader_url=url)


# --- Probes, metrics and the index: open to everybody ---


async def live(api: Api, request: Request) -> Response:
    """GET /live: 503 if the run's event loop has been blocked for so long that a restart would help."""
    status = api.run.status()
    silent_seconds = max(0.0, SYSTEM_CLOCK.now() - api.run.heartbeat())
    verdict = health.live(status, silent_seconds, api.limits.silent)  # the last is the longest silence allowed
    checks = [CheckDocument(name="event loop", ok=verdict.ok, detail=f"last heartbeat {silent_seconds:.1f} s ago")]
    return _probe_response("live", verdict, status, request, checks)


async def ready(api: Api, request: Request) -> Response:
    """GET /ready: 503 unless the run does its work. With `rollout`: unless this process leads or could take over."""
    status = api.run.status()
    judge = health.rollout if "rollout" in request.query_params else health.ready
    verdict = _hide_private_reasons(judge(status), status, api, request)
    stalled_seconds = status.loop.stalled_seconds
    flow = health.flow(status)  # whether items can move
    has_quorum = status.cluster is None or status.cluster.quorum_healthy  # more than half of the shards work

    if status.state != "running":
        run_check = CheckDocument(name="run", ok=False, detail=f"it is {status.state}")
    elif verdict.ok or not flow.ok or not has_quorum:  # all is well, or one of the checks below shows what is not
        run_check = CheckDocument(name="run", ok=True, detail=f"it is {status.state}")
    else:
        run_check = CheckDocument(name="run", ok=False, detail="; ".join(verdict.reasons))
    loop_detail = f"silent for {stalled_seconds:.1f} s" if stalled_seconds else "it answers"
    checks = [
        run_check,
        CheckDocument(name="event loop", ok=not stalled_seconds, detail=loop_detail),
        CheckDocument(name="flow", ok=flow.ok, detail="; ".join(flow.reasons) or "items can move"),
    ]
    if status.cluster is not None and not stands_by(status):
        checks.append(CheckDocument(name="quorum", ok=has_quorum, detail=health_text(status.cluster)))
    return _probe_response("ready", verdict, status, request, checks)


async def startup(api: Api, request: Request) -> Response:
    """GET /startup: 503 until the run has restored its state and started."""
    status = api.run.status()
    verdict = _hide_private_reasons(health.startup(status), status, api, request)
    resumed_from = status.checkpoint.resumed_from if status.checkpoint is not None else None
    restored = "nothing to restore" if resumed_from is None else f"from checkpoint {resumed_from}"
    checks = [
        CheckDocument(name="restored", ok=verdict.ok, detail=restored if verdict.ok else "not yet"),
        CheckDocument(name="started", ok=verdict.ok, detail=f"the run is {status.state}"),
    ]
    return _probe_response("started", verdict, status, request, checks)


def _hide_private_reasons(verdict: health.Health, status: Status, api: Api, request: Request) -> health.Health:
    """Return the verdict; for a client without the token, only with reasons that everybody may read."""
    if verdict.ok or has_token(api.token, request):
        return verdict
    return replace(verdict, reasons=health.public_reasons(status) or verdict.reasons)


def _probe_response(
    ok_word: str, verdict: health.Health, status: Status, request: Request, checks: list[CheckDocument]
) -> Response:
    """Return the answer to a probe. Its status is `ok_word`, such as "ready", or "not ready"."""
    body: dict[str, Any] = {
        "status": ok_word if verdict.ok else f"not {ok_word}",
        "reasons": list(verdict.reasons),
        "since": None if verdict.since is None else _rfc3339(verdict.since),
    }
    if "verbose" in request.query_params:
        body |= {"graph": status.graph, "state": status.state, "checks": checks}
    return _json_response(body, 200 if verdict.ok else 503)


def _rfc3339(seconds: float) -> str:
    return datetime.fromtimestamp(seconds, UTC).isoformat(timespec="milliseconds").replace("+00:00", "Z")


async def metrics(api: Api, request: Request) -> Response:
    """GET /metrics."""
    body, content_type = prometheus.exposition(api.registry, request.headers.get("accept", ""))
    return Response(body, headers={"Content-Type": content_type})


async def openapi(api: Api, request: Request) -> Response:
    """GET /openapi.json."""
    if prefix := _mount_prefix(request):
        return _json_response(from_json(api.openapi) | {"servers": [{"url": prefix}]})
    return Response(api.openapi, media_type="application/json")


async def index(api: Api, request: Request) -> Response:
    """GET /."""
    title = html.escape(f"Run {api.run.name}")
    links = "".join(
        f'<li><a href="{_mount_prefix(request)}{path}">{path}</a>: {what}'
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
"""Seconds within which the run's loop must answer a request that needs it, such as GET /plan."""

_EVENT_ID = re.compile(r"[0-9]{1,18}")


async def status(api: Api, _: Request) -> Response:
    """GET /status."""
    status = api.run.status()
    return _model_response(status, _CLOSE if stands_by(status) else None)


async def cluster(api: Api, _: Request) -> Response:
    """GET /cluster: the health of a run on several worker processes."""
    status = api.run.status()
    if status.cluster is None:
        raise Problem(404, "not-found", "the run is in one process, not on a cluster; use GET /status")
    return _model_response(ClusterDocument(**dict(status.cluster), shards=status.shards, broken=broken_parts(status)))


async def past(api: Api, _: Request) -> Response:
    """GET /past: the last minutes of this run, and how earlier runs ended."""
    async with api.past_lock:  # one at a time, because each reads the whole history
        return await asyncio.to_thread(_model_response, await api.recorded._fetch_past())


async def timeline(api: Api, _: Request) -> Response:
    """GET /timeline: the main figures, the edits and the runs of the last week."""
    return await _from_archive(api, lambda archive: archive.timeline())


async def moment(api: Api, request: Request) -> Response:
    """GET /moment: the recorded Status that is nearest to a time."""
    at = _number(request.query_params.get("at", ""))
    if not isfinite(at):
        raise Problem(422, "invalid", "at must be a wall time in seconds since 1970, such as at=1767225600")
    return await _from_archive(api, lambda archive: archive.moment(at, request.query_params.get("incident")))


async def _from_archive(api: Api, ask: Callable[[Archive], Future[Any]]) -> Response:
    if (archive := api.recorded._archive()) is None:
        raise Problem(404, "not-found", "this run keeps no record")
    async with api.past_lock:
        try:
            return await asyncio.to_thread(_model_response, await asyncio.wrap_future(ask(archive)))
        except StateError as error:
            raise Problem(404, "not-found", str(error)) from None


def _model_response(document: BaseModel | PastRuns, headers: Mapping[str, str] | None = None) -> Response:
    try:
        text = adapter(type(document)).dump_json(document)
    except ValueError:  # it has text that cannot be encoded, such as half a surrogate pair in an event
        text = to_json(document)
    return Response(text, headers=headers, media_type="application/json")


async def events(api: Api, request: Request) -> Response:
    """GET /events: the run's log as Server-Sent Events."""
    if len(api.feed.wakeups) >= api.limits.streams:
        detail = f"{api.limits.streams} clients already read events; end one of them"
        raise Problem(429, "too-many-streams", detail, headers={"Retry-After": "5"})
    last_id = request.headers.get("last-event-id")
    if last_id is not None and _EVENT_ID.fullmatch(last_id) is None:
        detail = (
            f"Last-Event-ID must be the number of an event, not {last_id[:40]!r}; 0 begins with the oldest that is kept"
        )
        raise Problem(422, "refused", detail)
    if request.method == "HEAD":
        return Response(media_type="text/event-stream")
    after = api.feed.newest_number if last_id is None else int(last_id)
    return StreamingResponse(
        api.feed.stream(after, api.stream_seconds), media_type="text/event-stream", headers={"X-Accel-Buffering": "no"}
    )


async def answer_from_loop(future: Future[Any], more_seconds: float = 0.0) -> Response:
    """Return what the run's loop answers, as JSON. Raises: Problem 409 if it does not answer in time."""
    try:
        return _json_response(await asyncio.wait_for(asyncio.wrap_future(future), LOOP_SECONDS + more_seconds))
    except TimeoutError:
        detail = f"the run's event loop has not answered for {LOOP_SECONDS:g} s; see GET /ready?verbose"
        raise Problem(409, "silent", detail) from None


async def plan(api: Api, request: Request) -> Response:
    """GET /plan: the changes that a reload of the configuration would make."""
    with acting("http", request_id=request.state.request_id):  # tells the run who asks
        try:
            return await answer_from_loop(api.run.ask("plan"))
        except Exception as error:
            raise problem_of(error, "plan") from None


async def config(api: Api, _: Request) -> Response:
    """GET /config: the configuration in force."""
    in_force = api.run.status().config
    if in_force is None:
        raise Problem(404, "not-found", "the run was started without a configuration; pass config= to start")
    return _json_response(in_force)


async def form(api: Api, _: Request) -> Response:
    """GET /config/form: the type, limits and value of each setting."""
    in_force = getattr(api.run, "config", None)  # not every kind of run has `config`, `history` and `graph`
    return _json_response(Form() if in_force is None else form_of(in_force))


async def history(api: Api, _: Request) -> Response:
    """GET /config/history."""
    versions = getattr(api.run, "history", ())
    return _json_response({"versions": [hide_in_values(version.public()) for version in versions]})


async def topology(api: Api, _: Request) -> Response:
    """GET /topology: the drawing of the graph."""
    graph = getattr(api.run, "graph", None)
    if graph is None:
        raise Problem(404, "not-found", "this process does not have the graph of the run")
    return _json_response({"graph": graph.name, "mermaid": graph.mermaid(), "svg": graph.svg()})


async def operations(api: Api, _: Request) -> Response:
    """GET /operations."""
    api.operations.end_stranded()  # fails those that the ended run will never answer
    status = api.run.status()
    documents = []
    for each in reversed(api.operations.by_id.values()):
        document = each.document(status)
        if VERBS[each.verb].shows_items:  # encoding many would hold up the probes
            document["result"] = None
        documents.append(document)
    return _json_response({"operations": documents})


async def operation(api: Api, request: Request) -> Response:
    """GET /operations/{id}."""
    api.operations.end_stranded()
    operation = api.operations.find(request.path_params["id"])
    await operation.wait(_wait_seconds(request))
    return _operation_response(api, request, operation, 200)


# --- Controlling the run: each POST starts an operation, which can be read until some time after its end ---

MAX_WAIT_SECONDS = 30.0
"""The longest that a client may ask the server to wait, with `?wait=`, for the end of an operation."""
REFUSAL_SECONDS = 0.25
"""Seconds that a POST waits even without `?wait=`, so that its answer can report a verb that the run refuses."""

_IDEMPOTENCY_KEY = re.compile(r"[!-~]{1,255}")


async def begin_verb(verb: VerbRow, api: Api, request: Request) -> Response:
    """POST /<verb>."""
    wait = _wait_seconds(request)
    key = _idempotency_key(request)
    parsed = _parse_body(verb.request, await read_body(request, api.limits.body))
    arguments = parsed.arguments(api.default_verify)
    author = Actor(parsed.author, parsed.why, request.state.request_id)
    operation = api.operations.begin(verb.name, arguments, author, key)
    has_ended = await operation.wait(max(REFUSAL_SECONDS, wait))
    if operation.problem is not None:
        raise _with_operation(request, operation, operation.problem)
    # A client that did not ask to wait always gets 202, however fast the operation was.
    return _operation_response(api, request, operation, 200 if has_ended and wait > 0 else 202)


def _operation_response(api: Api, request: Request, operation: Operation, status: int) -> Response:
    return _json_response(
        operation.document(api.run.status()),
        status,
        {"Location": f"{_mount_prefix(request)}/operations/{operation.id}"},
    )


def _with_operation(request: Request, operation: Operation, problem: Problem) -> Problem:
    """Return a copy of the problem that also names the failed operation."""
    headers = {"Location": f"{_mount_prefix(request)}/operations/{operation.id}"}
    members = problem.extra_members | {"operation": operation.id}
    return Problem(problem.status, problem.kind, problem.detail, problems=problem.problems, headers=headers, **members)


_JSON_TYPE_NAMES = {list: "array", str: "string", bool: "boolean", type(None): "null"}


def _parse_body(body: type[Body], text: bytes) -> Body:
    """Return the validated body. Raises: Problem 400 if it is not JSON, or 422 if it is the wrong JSON."""
    try:
        document = from_json(text, allow_inf_nan=False) if text.strip() else {}
    except ValueError as error:
        detail = f"the body is not JSON: {error}; send an object, such as {json.dumps(body.example)}"
        raise Problem(400, "malformed", detail) from error
    if not isinstance(document, dict):
        kind = _JSON_TYPE_NAMES.get(type(document), "number")
        detail = f"the body is a JSON {kind}; send an object, such as {json.dumps(body.example)}"
        raise Problem(422, "invalid", detail)
    try:
        return body.model_validate(document)
    except ValidationError as error:
        problems = tuple(_describe_error(body, each) for each in error.errors(include_url=False))
        detail = f"the body has wrong members; send an object such as {json.dumps(body.example)}"
        raise Problem(422, "invalid", detail, problems=problems) from error


def _describe_error(body: type[Body], error: ErrorDetails) -> str:
    member = ".".join(map(str, error["loc"])) or "body"
    match error["type"]:
        case "missing":
            return f"{member}: is missing"
        case "extra_forbidden":
            remedy = did_you_mean(member, body.model_fields, f"use one of {', '.join(body.model_fields)}")
            return f"{member}: is not known; {remedy}"
    return f"{member}: {error['msg']}"


def _wait_seconds(request: Request) -> float:
    """Return the parameter `wait`, by default 0. Raises: Problem 422."""
    text = request.query_params.get("wait", "0")
    seconds = _number(text)
    if not 0 <= seconds <= MAX_WAIT_SECONDS:  # the comparison also refuses NaN
        detail = f"wait must be 0 to {MAX_WAIT_SECONDS:g} seconds, not {text[:40]!r}; to wait longer, ask again"
        raise Problem(422, "invalid", detail)
    return seconds


def _number(text: str) -> float:
    """Return the number in a parameter, or else NaN."""
    if len(text) < 32:  # no sensible number is longer
        with suppress(ValueError):
            return float(text)
    return nan


def _idempotency_key(request: Request) -> str | None:
    """Return the key by which a repeated request is recognised, if the client sent one. Raises: Problem 422."""
    key = request.headers.get("idempotency-key")
    if key is not None and _IDEMPOTENCY_KEY.fullmatch(key) is None:
        raise Problem(422, "invalid", "Idempotency-Key must be 1 to 255 visible ASCII characters, such as a UUID")
    return key
