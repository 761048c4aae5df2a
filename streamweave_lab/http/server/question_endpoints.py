"""The endpoints that show the latest items of a port and the past of a run, and answer questions about a node."""

from __future__ import annotations

import asyncio
from concurrent.futures import Future
from typing import Any

from starlette.requests import Request
from starlette.responses import Response

from streamweave_lab.engine.events.recording import past_of
from streamweave_lab.engine.questions.base import Question, adapter
from streamweave_lab.engine.questions.peek import LONGEST_TEXT, Peek
from streamweave_lab.engine.questions.routing import Insight, insight_into
from streamweave_lab.http.problems import Problem, to_json
from streamweave_lab.http.server.endpoints import LOOP_SECONDS, Answer, Api
from streamweave_lab.recording.past import Past, recent_past_in


async def items(api: Api, request: Request) -> Response:
    """GET /items."""
    asked = Peek(*(request.query_params.get(name, "") for name in ("reader", "port", "text")))
    if max(len(asked.reader), len(asked.text)) > LONGEST_TEXT:
        raise Problem(422, "refused", f"reader and text may have at most {LONGEST_TEXT} characters each")
    insight, graph = _insight(api)
    if asked.port and not any(asked.port in (repr(edge.source), repr(edge.target)) for edge in graph.edges):
        raise Problem(404, "not-found", f"no edge has the port {asked.port[:80]!r}; GET /status lists the edges")
    return await _answer(insight.peek(asked))


async def arguments(api: Api, request: Request) -> Response:
    """GET /arguments."""
    insight, node = _about_node(api, request)
    return await _answer(insight.settings(node))


async def past(api: Api, _: Request) -> Response:
    """GET /past."""
    async with api.reading_past:  # one at a time, because each reads the whole record
        body = await asyncio.to_thread(_past_as_json, api.run)
    return Response(body, media_type="application/json")


def _past_as_json(run: object) -> bytes:
    found = recent_past_in(past_of(run))
    try:
        return adapter(Past).dump_json(found)
    except ValueError:  # it has text that cannot be encoded, such as half a surrogate pair in an event
        return to_json(found)


def question(kind: type[Question[Any]]) -> Answer:
    """Return the endpoint of a question."""

    async def ask(api: Api, request: Request) -> Response:
        insight, _ = _about_node(api, request)
        try:
            asked = kind.read(request.query_params)
        except ValueError as error:
            raise Problem(422, "refused", str(error)) from None
        return await _answer(insight.ask(asked), asked.duration())

    return ask


def _about_node(api: Api, request: Request) -> tuple[Insight, str]:
    (insight, graph), node = _insight(api), request.query_params.get("node", "")
    if node not in graph.nodes:
        raise Problem(404, "not-found", f"there is no node {node[:80]!r}; GET /status lists the nodes")
    return insight, node


def _insight(api: Api) -> tuple[Insight, Any]:
    insight, graph = insight_into(api.run), getattr(api.run, "graph", None)
    if insight is None or graph is None:
        raise Problem(404, "not-found", "this process does not have the graph of the run")
    return insight, graph


async def _answer(asked: Future[Any], seconds: float = 0.0) -> Response:
    try:
        answer = await asyncio.wait_for(asyncio.wrap_future(asked), LOOP_SECONDS + seconds)
    except TimeoutError:
        what = f"the run's event loop has not answered for {LOOP_SECONDS:g} s; see GET /ready?verbose"
        raise Problem(409, "silent", what) from None
    except ValueError as error:
        raise Problem(409, "refused", str(error)) from None
    return Response(to_json(answer), media_type="application/json")
