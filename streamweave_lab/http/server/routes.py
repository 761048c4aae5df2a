"""The table of all endpoints of a run's HTTP API. The ASGI application and the OpenAPI page are made from it.

Each row of `TABLE` has a path, its handler, and the texts and types that describe it. The `_…_row` functions fill in
what the rows of one kind share:

- probes are the health checks for an orchestrator; like the metrics, they need no token;
- questions are read-only requests about the inside of one node, each defined by a class in `QUESTIONS`;
- table endpoints send the rows that a node has collected;
- verbs are the commands, such as drain. Each POST begins an "operation", which the client can poll until it has ended.
"""

from __future__ import annotations

import inspect
import logging
from collections.abc import Mapping
from dataclasses import dataclass, field
from functools import cache, partial
from typing import Any

from pydantic import TypeAdapter
from pydantic.json_schema import JsonSchemaMode
from starlette.applications import Starlette
from starlette.exceptions import HTTPException
from starlette.middleware import Middleware
from starlette.requests import ClientDisconnect, Request
from starlette.responses import Response
from starlette.routing import Route

from streamweave_lab.config.form import Form
from streamweave_lab.engine.questions import QUESTIONS
from streamweave_lab.engine.questions.base import Question, adapter
from streamweave_lab.engine.questions.peek import LONGEST_TEXT, Peeked
from streamweave_lab.engine.questions.settings import NodeSettings, SettingsQuestion
from streamweave_lab.engine.verbs.requests import Body
from streamweave_lab.engine.verbs.table import VERBS, VerbRow
from streamweave_lab.helpers.installation import VERSION
from streamweave_lab.http.models import (
    ClusterDocument,
    HealthDocument,
    HistoryDocument,
    OperationDocument,
    OperationsDocument,
    PlanDocument,
    ProblemDocument,
    TopologyDocument,
)
from streamweave_lab.http.problems import Problem, problem_of, problem_response, to_json
from streamweave_lab.http.server import endpoints, question_endpoints, table_endpoints
from streamweave_lab.http.server.access import PROBES, RequestGuard, demand_token
from streamweave_lab.http.server.endpoints import Answer, Api
from streamweave_lab.recording.past import PastRun, PastRuns
from streamweave_lab.recording.timeline import Timeline
from streamweave_lab.status.document import ConfigStatus, Status

Parameter = Mapping[str, Any]
"""A Parameter Object of OpenAPI."""


def _parameter(
    name: str, place: str, description: str, schema: Mapping[str, Any], *, required: bool = False
) -> Parameter:
    """Describe a parameter. `place` is either "path", "query" or "header"."""
    return {"name": name, "in": place, "description": description, "required": required, "schema": schema}


@dataclass(frozen=True)
class Endpoint:
    """One row of the table."""

    method: str
    path: str
    answer: Answer
    """The handler."""
    summary: str
    description: str
    result: Any = None
    """The type of the answer's body."""
    media: tuple[str, ...] = ("application/json",)
    """The content types of the answer."""
    open: bool = False
    """Whether the endpoint needs no token."""
    body: type[Body] | None = None
    """The model of the request's body."""
    parameters: tuple[Parameter, ...] = ()
    statuses: Mapping[int, str] = field(default_factory=lambda: {200: "The answer."})
    """The statuses whose body is `result`, with their descriptions."""
    problems: tuple[int, ...] = ()
    """The error statuses, besides those that any endpoint can answer."""

    @property
    def needs_leader(self) -> bool:
        """Whether a standby refuses the request. It answers only about itself."""
        return not self.open and self.path not in ("/status", "/cluster", "/events", "/topology")


WAIT = _parameter(
    "wait",
    "query",
    "Seconds to wait for the end of the operation.",
    {"type": "number", "minimum": 0, "maximum": endpoints.MAX_WAIT_SECONDS},
)
VERBOSE = _parameter("verbose", "query", "Answer with every check. Any value will do.", {"type": "string"})
ROLLOUT = _parameter(
    "rollout", "query", "Ask instead whether this process leads a started run, or could take over.", {"type": "string"}
)
IDEMPOTENCY_KEY = _parameter(
    "Idempotency-Key",
    "header",
    "A second request with the same key does nothing and answers with the first operation, while that is remembered.",
    {"type": "string", "pattern": "^[!-~]{1,255}$"},
)
LAST_EVENT_ID = _parameter(
    "Last-Event-ID",
    "header",
    "Continue after this event; 0 begins with the oldest that is kept.",
    {"type": "string", "pattern": "^[0-9]{1,18}$"},
)
_SHORT_TEXT = {"type": "string", "maxLength": LONGEST_TEXT}
READER = _parameter("reader", "query", "Any name that no other client uses.", _SHORT_TEXT)
PORT = _parameter("port", "query", 'Such as "parse.out". Without it, the reader is forgotten.', {"type": "string"})
TEXT = _parameter("text", "query", "Only items that contain this text, in upper or lower case.", _SHORT_TEXT)
NODE = _parameter("node", "query", "The name of the node.", {"type": "string"}, required=True)
QUERY = _parameter("query", "query", "A JSON object with the arguments.", {"type": "string"})
STARTED_AT = _parameter("started_at", "query", "Refuse unless the run has this `started_at`.", {"type": "string"})
AT = _parameter("at", "query", "Wall time in seconds since 1970.", {"type": "number"}, required=True)
INCIDENT = _parameter("incident", "query", "The id of an incident: find the first moment that has it.", _SHORT_TEXT)
ID = _parameter("id", "path", "The id of the operation.", {"type": "string", "minLength": 1}, required=True)


_open_row = partial(Endpoint, "GET", open=True)
"""Returns the row of a GET that needs no token."""


def _probe_row(path: str, answer: Answer, summary: str, description: str, *more: Parameter) -> Endpoint:
    statuses = {200: "Yes.", 503: "No, with the reasons."}
    return _open_row(path, answer, summary, description, HealthDocument, parameters=(VERBOSE, *more), statuses=statuses)


_get_row = partial(Endpoint, "GET")
"""Returns the row of a GET that needs the token."""


def _question_row(kind: type[Question[Any]]) -> Endpoint:
    """Return the row for a class of questions. Its docstring gives the texts, and its fields the parameters."""
    summary, _, description = inspect.cleandoc(kind.__doc__ or "").partition("\n")
    schemas = adapter(kind).json_schema()["properties"]  # pydantic's schema of each field
    parameters = tuple(
        NODE if name == "node" else _parameter(name, "query", f"See `{name}` in the description.", schema)
        for name, schema in schemas.items()
    )
    return _get_row(
        f"/{kind.name}",
        partial(question_endpoints.ask_node, kind),
        summary.rstrip("."),
        description.strip() or summary,
        kind.answer_type,
        parameters=parameters,
        problems=(404, 409, 422),
    )


def _table_row(path: str, answer: Answer, summary: str, description: str) -> Endpoint:
    description += " Only what the graph's `redact` allows is sent, and secrets are masked."
    parameters = (NODE, QUERY, STARTED_AT)
    return _get_row(path, answer, summary, description, dict[str, Any], parameters=parameters, problems=(404, 409, 422))


def _verb_row(verb: VerbRow) -> Endpoint:
    """Return the row of a verb's POST. The finished operation carries its report."""
    statuses = {200: "The operation ended within `wait`.", 202: "The operation has begun and continues."}
    description = (
        "Answers with the operation, and with its address in `Location`. With `wait`, answers when it has ended. "
        "A refusal of the run is a problem that names the operation in `operation`."
    )
    return Endpoint(
        "POST",
        f"/{verb.name}",
        partial(endpoints.begin_verb, verb),
        verb.summary,
        description,
        OperationDocument[verb.report],  # type: ignore[name-defined]  # pydantic makes this class at run time
        body=verb.request,
        parameters=(WAIT, IDEMPOTENCY_KEY),
        statuses=statuses,
        problems=(400, 409, 413, 422),
    )


# The columns are: path, handler, summary, description, and the type of the answer.
TABLE: tuple[Endpoint, ...] = (
    _open_row("/", endpoints.index, "Index", "A page with links.", media=("text/html",)),
    _probe_row("/live", endpoints.live, "Is the run's event loop alive?",
        "503 once it has been silent for 60 s: then a restart would help."),
    _probe_row("/ready", endpoints.ready, "Is the run ready for work?", "503 as soon as a drain begins.", ROLLOUT),
    _probe_row("/startup", endpoints.startup, "Has the run been restored and started?",
        "Once it has, this stays 200. A waiting standby answers 200 too."),
    _open_row("/metrics", endpoints.metrics, "All metrics, for Prometheus",
        "Text 0.0.4 unless OpenMetrics is asked for.", media=("text/plain", "application/openmetrics-text")),
    _open_row("/openapi.json", endpoints.openapi, "This description", "OpenAPI 3.1.", dict[str, Any]),
    _get_row("/status", endpoints.status, "The run as it is now", "The whole Status document.", Status),
    _get_row("/cluster", endpoints.cluster, "The shards and workers of the run", "Only of a run on several workers.",
        ClusterDocument, problems=(404,)),
    _get_row("/events", endpoints.events, "Events as they happen",
        "Server-Sent Events: `id` is a rising number, `event` the event's name, `data` an EventStatus. Without "
        "Last-Event-ID, only new events. A comment every 15 s.",
        None, media=("text/event-stream",), parameters=(LAST_EVENT_ID,), problems=(422,)),
    _get_row("/plan", endpoints.plan, VERBS["plan"].summary, "Reads the sources again, and changes nothing.",
        PlanDocument, problems=(409, 422)),
    _get_row("/config", endpoints.config, "The configuration in force", "Secrets are masked.", ConfigStatus,
        problems=(404,)),
    _get_row("/config/form", endpoints.form, "The settings as a form",
        "The type, limits, choices, description and value of each field. Secrets are masked.", Form),
    _get_row("/config/history", endpoints.history, "All configuration versions", "Newest first.", HistoryDocument),
    _get_row("/topology", endpoints.topology, "The drawing of the graph", "As Mermaid text and as SVG.",
        TopologyDocument, problems=(404,)),
    _get_row("/items", question_endpoints.items, "The latest items of a port, as text",
        "What has passed since this reader last asked. A reader that does not ask for 3 s is forgotten.", Peeked,
        parameters=(READER, PORT, TEXT), problems=(404, 409, 422)),
    _get_row("/arguments", partial(question_endpoints.ask_node, SettingsQuestion), "What a node was made with",
        "Secrets are masked.", NodeSettings, parameters=(NODE,), problems=(404,)),
    _get_row("/past", endpoints.past, "The last ten minutes, and the runs before this one",
        "Oldest first: how each run ended, its last Status, and some earlier ones. Earlier runs need a store.",
        PastRuns),
    _get_row("/timeline", endpoints.timeline, "The main figures, edits and runs of the last week",
        "Oldest first. Old points cover more seconds, and keep their peaks. Without a store it reaches back a day.",
        Timeline, problems=(404,)),
    _get_row("/moment", endpoints.moment, "The recorded Status that is nearest to a time",
        "It is `last`. The moments before it give the rates.", PastRun, parameters=(AT, INCIDENT), problems=(404, 422)),
    *map(_question_row, QUESTIONS.values()),
    _table_row("/table", table_endpoints.page, "One page of a node's table, as text",
        "The query may have `sort`, `descending`, `bars`, `start` (up to 10,000 if sorted), and `rows` up to 200."),
    _table_row("/table/values", table_endpoints.values, "All values of a node's table",
        "`names` and `columns`; more than 1,000,000 rows or 100 MB are refused. A value that JSON lacks is an object "
        "with one member, which names its type."),
    _table_row("/table/check", table_endpoints.check, "Whether a node has a table",
        "`problem` says why the query's `table` or `chart` does not fit the rows."),
    _table_row("/chart", table_endpoints.chart, "What has changed in a node's chart",
        "For `plot()` of an attached run. A chart that does not ask for 60 s is forgotten."),
    _get_row("/operations", endpoints.operations, "The latest operations",
        "Newest first. The items of a tap are only in the operation itself.", OperationsDocument),
    _get_row("/operations/{id}", endpoints.operation, "How far an operation has come",
        "With `wait`, answers when it has ended.", OperationDocument[Any], parameters=(ID, WAIT),
        problems=(404, 422)),
    *(_verb_row(verb) for verb in VERBS.values() if verb.method == "POST"),
)  # fmt: skip


# --- The ASGI application ---

LOG = logging.getLogger("streamweave_lab.http")
for _logger in (LOG, logging.getLogger("uvicorn")):
    # Without a handler, Python would print warnings into whichever notebook cell runs.
    _logger.addHandler(logging.NullHandler())


def application(api: Api, hosts: frozenset[str], *, exposed: bool) -> Starlette:
    """Return the application that serves `api.run`.

    Requests must name one of `hosts` in their Host header ("*": any). If the server is `exposed` to other machines,
    probes may name any host, because an orchestrator sends them to an IP address.

    The application waits for the run's loop only if a client asks for that; every other answer is made at once.
    """
    document = _description()  # shared by all servers, so the title goes into a copy
    info = document["info"] | {"title": f"Run {api.run.name}"}
    api.openapi = to_json(document | {"info": info})
    app = Starlette(
        routes=[Route(each.path, partial(_answer, api, each), methods=[each.method]) for each in TABLE],
        # Guard checks each request against the hosts and the limits, before any handler sees it.
        middleware=[Middleware(RequestGuard, hosts=hosts, limits=api.limits, exposed=exposed)],
        exception_handlers={HTTPException: _on_no_route},
    )
    app.router.redirect_slashes = False
    return app


async def _answer(api: Api, endpoint: Endpoint, request: Request) -> Response:
    """Check the token, call the endpoint's handler, and turn every error into a Problem."""
    if endpoint.path not in PROBES:
        await api.wait_for_turn()  # a queue that probes skip, so that they stay fast under load
    try:
        if not endpoint.open:
            demand_token(api.token, api.wrong_tokens, request)
        if endpoint.needs_leader:
            endpoints.refuse_on_standby(api)
        return await endpoint.answer(api, request)
    except Problem as problem:
        return problem_response(problem)
    except ClientDisconnect:
        return Response(status_code=400)  # nobody reads it
    except Exception as error:
        LOG.exception("%s %s", endpoint.method, endpoint.path)
        return problem_response(problem_of(error, endpoint.path))


async def _on_no_route(request: Request, error: Exception) -> Response:
    assert isinstance(error, HTTPException)  # noqa: S101 - registered for this class only
    if error.status_code == 405:
        allowed = (error.headers or {}).get("Allow", "")
        kind = "method"
        detail = f"use {allowed} here, not {request.method}"
    else:
        kind = "not-found"
        detail = "there is nothing here; GET /openapi.json lists every endpoint"
    return problem_response(Problem(error.status_code, kind, detail, headers=error.headers))


# --- The OpenAPI page ---

_ERROR_DESCRIPTIONS = {
    400: "The request, its Host header or its body is malformed.",
    401: "The token is missing or wrong.",
    404: "There is no such thing.",
    409: "The run cannot do this now.",
    413: "The body is too large.",
    422: "The body or a parameter has a wrong value.",
    429: "Too many requests.",
    431: "The headers are too large.",
}


@cache
def _description() -> dict[str, Any]:
    """Return the OpenAPI 3.1 document of the table."""
    schemas, components = _schemas()
    paths: dict[str, dict[str, Any]] = {}
    for endpoint in TABLE:
        paths.setdefault(endpoint.path, {})[endpoint.method.lower()] = _describe_endpoint(endpoint, schemas)
    return {
        "openapi": "3.1.0",
        "info": {
            "title": "",  # `application` fills it in
            "version": VERSION,
            "description": "Probes, metrics and controls of one run. Times are in seconds, sizes in items or bytes. "
            "Every answer has the id of the request in X-Request-ID; clients may choose it.",
        },
        "servers": [{"url": "/"}],
        "paths": paths,
        "components": {
            "schemas": components,
            "securitySchemes": {"token": {"type": "http", "scheme": "bearer"}},
        },
    }


def _schemas() -> tuple[dict[Any, Any], dict[str, Any]]:
    """Return the schema of each type in the table, and the schemas that these refer to."""
    mode_by_type: dict[Any, JsonSchemaMode] = {ProblemDocument: "serialization"}
    mode_by_type |= {each.result: "serialization" for each in TABLE if each.result is not None}
    mode_by_type |= {each.body: "validation" for each in TABLE if each.body is not None}
    inputs = [(kind, mode, TypeAdapter(kind)) for kind, mode in mode_by_type.items()]
    schemas, definitions = TypeAdapter.json_schemas(inputs, ref_template="#/components/schemas/{model}")
    return {kind: schema for (kind, _), schema in schemas.items()}, definitions.get("$defs", {})


def _describe_endpoint(endpoint: Endpoint, schemas: dict[Any, Any]) -> dict[str, Any]:
    """Return the endpoint's Operation Object of OpenAPI."""
    described: dict[str, Any] = {
        "operationId": _operation_id(endpoint),
        "summary": endpoint.summary,
        "description": endpoint.description,
        "security": [] if endpoint.open else [{"token": []}],
        "responses": _describe_responses(endpoint, schemas),
    }
    if endpoint.parameters:
        described["parameters"] = list(endpoint.parameters)
    if body := endpoint.body:
        content = {"application/json": {"schema": schemas[body], "example": body.example}}
        required = any(each.is_required() for each in body.model_fields.values())
        described["requestBody"] = {"required": required, "content": content}
    return described


def _describe_responses(endpoint: Endpoint, schemas: dict[Any, Any]) -> dict[str, Any]:
    schema = {"type": "string"} if endpoint.result is None else schemas[endpoint.result]
    content = {media: {"schema": schema} for media in endpoint.media}
    responses: dict[str, Any] = {
        str(status): {"description": description, "content": content}
        for status, description in endpoint.statuses.items()
    }
    problems = {400, 429, 431, *endpoint.problems}  # `RequestGuard` may refuse any request with the first three
    if not endpoint.open:
        problems.add(401)
    if endpoint.needs_leader:
        problems.add(409)
    for status in sorted(problems):
        problem = {"application/problem+json": {"schema": schemas[ProblemDocument]}}
        responses[str(status)] = {"description": _ERROR_DESCRIPTIONS[status], "content": problem}
    if endpoint.body is not None:
        location = {"description": "The address of the operation.", "schema": {"type": "string"}}
        for status in endpoint.statuses:
            responses[str(status)]["headers"] = {"Location": location}
    return responses


def _operation_id(endpoint: Endpoint) -> str:
    """Return the name of the endpoint for generated clients, such as "get_config_form"."""
    words = endpoint.path.strip("/").replace("{", "").replace("}", "").replace(".json", "").replace("/", "_")
    return f"{endpoint.method.lower()}_{words or 'index'}"
