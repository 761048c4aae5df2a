"""The endpoints that look inside a run without changing it.

A `Question` is a dataclass that asks the run for something, such as the state of a node. Its fields come from the
URL's query. The run's `Insight` takes it to where the nodes are, in this process or on workers, and returns a future of
the answer. `routes.py` makes one endpoint for each class of question.

`Api` holds the run and what its endpoints share. A raised `Problem` becomes an HTTP error with that status.
"""

from __future__ import annotations

from typing import Any

from starlette.requests import Request
from starlette.responses import Response

from streamweave_lab.engine.questions.base import Question
from streamweave_lab.engine.questions.peek import Peek
from streamweave_lab.engine.questions.routing import Insight, insight_into
from streamweave_lab.http.problems import Problem
from streamweave_lab.http.server.endpoints import Api, answer_from_loop


async def items(api: Api, request: Request) -> Response:
    """GET /items: the latest items that have passed a port. Check the fields (422) first, then the port (404)."""
    peek = _parse_question(Peek, request)
    insight = _find_insight(api, Peek, request)
    return await _ask(insight, peek)


async def ask_node(kind: type[Question[Any]], api: Api, request: Request) -> Response:
    """GET a question about a node. Check the node (404) first, then the fields (422)."""
    insight = _find_insight(api, kind, request)
    return await _ask(insight, _parse_question(kind, request))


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
    try:
        return await answer_from_loop(future, question.duration())  # some questions measure for a while
    except ValueError as error:
        raise Problem(409, "refused", str(error)) from None
