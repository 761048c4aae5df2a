"""The endpoints for the tables and charts of attached runs. They read with the code that a kernel uses."""

from __future__ import annotations

import json
from collections.abc import AsyncIterator, Callable
from dataclasses import dataclass
from functools import partial
from typing import Any, TypeVar

import msgspec
from starlette.requests import Request
from starlette.responses import Response, StreamingResponse

from streamweave_lab.errors import MissingExtraError, NotHereError
from streamweave_lab.extras import needing
from streamweave_lab.graph.items.redaction import redact_error
from streamweave_lab.http.problems import Problem
from streamweave_lab.http.server.endpoints import Api
from streamweave_lab.operators.sinks import Collect
from streamweave_lab.operators.values.tabular import Origin

T = TypeVar("T")

_LAST_START = 2**48
_LAST_SORTED_START = 10_000
"""The rows before a page are sorted in one call, during which neither the run nor its probes get a turn."""


@dataclass(frozen=True)
class _Check:
    table: dict[str, Any] | None = None
    chart: dict[str, Any] | None = None


async def page(api: Api, request: Request) -> Response:
    """GET /table."""

    def read(node: Any, origin: Origin) -> Any:
        from streamweave_lab.tables.rows import read_page

        return read_page(node, origin, _table_query(_query(request)))

    return _json(await _read(api, request, read))


async def check(api: Api, request: Request) -> Response:
    """GET /table/check."""
    asked = _converted(_query(request), _Check)

    def read(node: Any, origin: Origin) -> Any:
        from streamweave_lab.tables.rows import misfit

        problem = "" if asked.table is None else misfit(node, origin, _table_query(asked.table))
        if asked.chart is not None:
            problem = _charts().misfit(node, origin, asked.chart)
        return {"history": isinstance(node, Collect), "problem": problem}

    return _json(await _read(api, request, read))


async def values(api: Api, request: Request) -> Response:
    """GET /table/values."""

    def read(node: Any, origin: Origin) -> list[bytes]:
        from streamweave_lab.tables.remote.values import TooLargeError, encoded

        try:
            return encoded(node, origin)
        except TooLargeError as error:
            raise Problem(409, "too-large", str(error)) from None

    async def one_by_one(parts: list[bytes]) -> AsyncIterator[bytes]:
        for part in parts:
            await api.turn()
            yield part

    return StreamingResponse(one_by_one(await _read(api, request, read)), media_type="application/json")


async def chart(api: Api, request: Request) -> Response:
    """GET /chart."""
    query, name = _query(request), request.query_params.get("node", "")
    key = name, json.dumps([query.get("reader"), query.get("chart")])
    kept = api.reading.take_chart(key)

    def read(node: Any, origin: Origin) -> Any:
        charts = _charts()
        asked = _converted(query, charts.Request)
        served = kept or charts.ServedChart(node, origin, asked.chart)
        return served, served.answer(lambda: api.run[name], asked)  # type: ignore[index]  # `_node` has checked it

    # The chart fetches its node once for each round: on workers, that decodes the node's whole state.
    kept, answer = await _read(api, request, read, kept and kept.origin)
    api.reading.keep_chart(key, kept)
    return _json(answer)


async def _read(api: Api, request: Request, read: Callable[[Any, Origin], T], known: Origin | None = None) -> T:
    """Call `read` in a thread with the node of the request; with None instead, if its origin is `known`."""
    started_at = request.query_params.get("started_at")
    if started_at is not None and started_at != repr(api.run.status().started_at):
        raise Problem(409, "ended", "a newer run is served at this address now; attach to it again")
    return await api.reading.in_thread(partial(_guarded, api.run, request.query_params.get("node", ""), read, known))


def _guarded(run: Any, name: str, read: Callable[[Any, Origin], T], known: Origin | None) -> T:
    node = None if known else _node(run, name)
    origin: Origin = known or node._table_origin  # type: ignore[union-attr]  # one of the two is there
    try:
        return read(node, origin)
    except Problem:
        raise
    except MissingExtraError as error:
        raise Problem(409, "state", f"in the run's process, {error}") from None
    except Exception as error:  # its text may quote an item
        raise Problem(409, "state", origin.secrets.hide(redact_error(origin.redact, error))) from None


def _node(run: Any, name: str) -> Any:
    graph = getattr(run, "graph", None)
    if graph is None or name not in graph.nodes:
        raise Problem(404, "no-table", f"this process has no node {name[:80]!r}; GET /status lists the nodes")
    try:
        node = run[name]
    except NotHereError:
        node = None
    except Exception as error:  # such as the store of a cluster
        raise Problem(409, "state", f"the state of node {name!r} cannot be read: {type(error).__name__}") from None
    if getattr(node, "_table_origin", None) is None:
        raise Problem(404, "no-table", f"node {name!r} has no table; POST /tap shows its items")
    return node


def _charts() -> Any:
    with needing("a chart", "tables"):
        from streamweave_lab.tables.remote import served_chart

    return served_chart


def _query(request: Request) -> dict[str, Any]:
    try:
        query = json.loads(request.query_params.get("query", "{}"))
    except (ValueError, RecursionError):
        query = None
    if not isinstance(query, dict):
        raise Problem(422, "invalid", 'query must be a JSON object, such as {"sort": "delay"}')
    return query


def _table_query(asked: dict[str, Any]) -> Any:
    from streamweave_lab.tables.rows import MOST_ROWS, Query

    query = _converted(asked, Query)
    if not 1 <= query.rows <= MOST_ROWS or not 0 <= query.start <= _LAST_START:
        raise Problem(422, "invalid", f"rows must be from 1 to {MOST_ROWS}, and start the number of a row, from 0")
    if query.sort is not None and query.start > _LAST_SORTED_START:
        advice = "sort the other way round, or use to_pandas()"
        raise Problem(422, "invalid", f"an attached run sorts only the first {_LAST_SORTED_START:,} rows; {advice}")
    return query


def _converted(query: dict[str, Any], kind: type[T]) -> T:
    try:
        return msgspec.convert(query, kind)
    except msgspec.ValidationError as error:
        raise Problem(422, "invalid", f"the query has a wrong member: {error}") from None


def _json(answer: Any) -> Response:
    # Not `to_json`, which cuts long texts.
    return Response(json.dumps(answer, separators=(",", ":")), media_type="application/json")
