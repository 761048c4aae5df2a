"""The endpoints that show the latest items of a port and the past of a run, and answer questions about a node."""

from __future__ import annotations

import asyncio
from concurrent.futures import Future
from typing import Any

from starlette.requests import Request
from starlette.responses import Response

from streamweave_lab.engine.questions.base import Question, adapter
from streamweave_lab.engine.questions.routing import insight_into
from streamweave_lab.http.problems import Problem, to_json
from streamweave_lab.http.server.endpoints import LOOP_SECONDS, Answer, Api
from streamweave_lab.recording.past import Past


async def past(api: Api, _: Request) -> Response:
    """GET /past."""
    async with api.reading_past:  # one at a time, because each reads the whole record
        body = await asyncio.to_thread(_past_as_json, await api.fetch_past())
    return Response(body, media_type="application/json")


def _past_as_json(past: Past) -> bytes:
    try:
        return adapter(Past).dump_json(past)
    except ValueError:  # it has text that cannot be encoded, such as half a surrogate pair in an event
        return to_json(past)


def question(kind: type[Question[Any]]) -> Answer:
    """Return the endpoint of a question."""

    async def ask(api: Api, request: Request) -> Response:
        insight, graph = insight_into(api.run), getattr(api.run, "graph", None)
        if insight is None or graph is None:
            raise Problem(404, "not-found", "this process does not have the graph of the run")
        if why_not_found := kind.why_not_found(graph, request.query_params):
            raise Problem(404, "not-found", why_not_found)
        try:
            asked = kind.read(request.query_params)
        except ValueError as error:
            raise Problem(422, "refused", str(error)) from None
        return await _answer(insight.ask(asked), asked.duration())

    return ask


async def _answer(asked: Future[Any], seconds: float) -> Response:
    try:
        answer = await asyncio.wait_for(asyncio.wrap_future(asked), LOOP_SECONDS + seconds)
    except TimeoutError:
        what = f"the run's event loop has not answered for {LOOP_SECONDS:g} s; see GET /ready?verbose"
        raise Problem(409, "silent", what) from None
    except ValueError as error:
        raise Problem(409, "refused", str(error)) from None
    return Response(to_json(answer), media_type="application/json")
