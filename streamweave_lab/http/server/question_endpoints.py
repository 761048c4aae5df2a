"""The endpoints that look inside a run without changing it, and GET /past, which sends its recorded history.

A `Question` is a dataclass that asks the run for something, such as the state of a node. Its fields come from the
URL's query. The run's `Insight` takes it to where the nodes are, in this process or on workers, and returns a future of
the answer. `routes.py` makes one endpoint for each class of question.

`Api` holds the run and what its endpoints share. A raised `Problem` becomes an HTTP error with that status.
"""

from __future__ import annotations

import asyncio
from typing import Any

from starlette.requests import Request
from starlette.responses import Response

from streamweave_lab.engine.questions.base import Question, adapter
from streamweave_lab.engine.questions.peek import Peek
from streamweave_lab.engine.questions.routing import Insight, insight_into
from streamweave_lab.http.problems import Problem, to_json
from streamweave_lab.http.server.endpoints import LOOP_SECONDS, Answer, Api
from streamweave_lab.recording.past import Past


async def past(api: Api, _: Request) -> Response:
    """GET /past: the last minutes of this run, and how earlier runs ended."""
    async with api.past_lock:  # one at a time, because each reads the whole history
        body = await asyncio.to_thread(_past_as_json, await api.fetch_past())
    return Response(body, media_type="application/json")


def _past_as_json(past: Past) -> bytes:
    try:
        return adapter(Past).dump_json(past)
    except ValueError:  # it has text that cannot be encoded, such as half a surrogate pair in an event
        return to_json(past)  # our own encoder copes with that, unlike pydantic's


async def items(api: Api, request: Request) -> Response:
    """GET /items: the latest items that have passed a port. Check the fields (422) first, then the port (404)."""
    peek = _parse_question(Peek, request)
    insight = _find_insight(api, Peek, request)
    return await _ask(insight, peek)


def question_endpoint(kind: type[Question[Any]]) -> Answer:
    """Return the endpoint for a class of questions about a node. Check the node (404) first, then the fields (422)."""

    async def answer(api: Api, request: Request) -> Response:
        insight = _find_insight(api, kind, request)
        return await _ask(insight, _parse_question(kind, request))

    return answer


def _find_insight(api: Api, kind: type[Question[Any]], request: Request) -> Insight:
    """Return the run's Insight. Raises: Problem 404 if it has none, or the request names an unknown node or port."""
    insight = insight_into(api.run)
    graph = getattr(api.run, "graph", None)
    if insight is None or graph is None:
        raise Problem(404, "not-found", "this process does not have the graph of the run")
    if why_not_found := kind.why_not_found(graph, request.query_params):
        raise Problem(404, "not-found", why_not_found)
    return insight


def _parse_question(kind: type[Question[Any]], request: Request) -> Question[Any]:
    try:
        return kind.read(request.query_params)
    except ValueError as error:
        raise Problem(422, "refused", str(error)) from None


async def _ask(insight: Insight, question: Question[Any]) -> Response:
    """Return the run's answer as JSON. Raises: Problem 409 if the run refuses, or does not answer in time."""
    future = insight.ask(question)
    timeout = LOOP_SECONDS + question.duration()  # some questions measure for a while
    try:
        answer = await asyncio.wait_for(asyncio.wrap_future(future), timeout)
    except TimeoutError:
        detail = f"the run's event loop has not answered for {LOOP_SECONDS:g} s; see GET /ready?verbose"
        raise Problem(409, "silent", detail) from None
    except ValueError as error:
        raise Problem(409, "refused", str(error)) from None
    return Response(to_json(answer), media_type="application/json")
