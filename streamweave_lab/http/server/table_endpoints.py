"""The endpoints that send the rows of a node, such as a Collect sink, to a notebook that has attached to the run.

Each request names the node in `node`, and has its arguments as a JSON object in `query`. Each endpoint defines a
function `read(node, origin)`, which `_read_in_thread` calls in a thread. It uses the same code as the tables and charts
of a local notebook; that code needs optional packages, so it is imported on use.

The `NodeOrigin` of a node holds the run's rules for hiding sensitive fields and secrets. Rows and error messages pass
through them before they leave the process.
"""

from __future__ import annotations

import json
from collections.abc import AsyncIterator, Callable
from dataclasses import dataclass
from functools import partial
from typing import Any, TypeVar, cast

import msgspec
from starlette.requests import Request
from starlette.responses import Response, StreamingResponse

from streamweave_lab.errors import MissingExtraError, NotHereError
from streamweave_lab.graph.facts import facts_of
from streamweave_lab.graph.items.redaction import redact_error
from streamweave_lab.helpers.extras import needing
from streamweave_lab.http.problems import Problem
from streamweave_lab.http.server.endpoints import Api
from streamweave_lab.operators.contents.tabular import NodeOrigin

T = TypeVar("T")

_MAX_START = 2**48
"""The highest row number at which a page may start; far more than any table has."""
_MAX_SORTED_START = 10_000
"""The same for a sorted table. The rows before the page are sorted in one call, which blocks all other threads."""


@dataclass(frozen=True)
class _CheckQuery:
    """The arguments of a table or of a chart, to be checked against the node's rows."""

    table: dict[str, Any] | None = None
    chart: dict[str, Any] | None = None


async def page(api: Api, request: Request) -> Response:
    """GET /table: one page of rows, as text."""

    def read(node: Any, origin: NodeOrigin) -> Any:
        from streamweave_lab.tables_and_charts.rows import read_page

        return read_page(node, origin, _table_query(_query_of(request)))

    return _json_response(await _read_in_thread(api, request, read))


async def check(api: Api, request: Request) -> Response:
    """GET /table/check: 404 if the node has no table. Otherwise "problem" says why the query does not fit, or is ""."""
    query = _convert(_query_of(request), _CheckQuery)

    def read(node: Any, origin: NodeOrigin) -> Any:
        from streamweave_lab.tables_and_charts.rows import misfit

        problem = "" if query.table is None else misfit(node, origin, _table_query(query.table))
        if query.chart is not None:
            problem = _import_charts().misfit(node, origin, query.chart)
        # "history": the rows are items in the order of arrival, as a Collect keeps them.
        return {"history": facts_of(node).keeps == "all", "problem": problem}

    return _json_response(await _read_in_thread(api, request, read))


async def values(api: Api, request: Request) -> Response:
    """GET /table/values: all values, for `to_pandas()`."""

    def read(node: Any, origin: NodeOrigin) -> list[bytes]:
        from streamweave_lab.tables_and_charts.remote.values import TooLargeError, encoded

        try:
            return encoded(node, origin)
        except TooLargeError as error:
            raise Problem(409, "too-large", str(error)) from None

    async def one_by_one(parts: list[bytes]) -> AsyncIterator[bytes]:
        for part in parts:
            await api.wait_for_turn()  # so that health probes are answered during a long download
            yield part

    return StreamingResponse(one_by_one(await _read_in_thread(api, request, read)), media_type="application/json")


async def chart(api: Api, request: Request) -> Response:
    """GET /chart: the points that have changed since this client last asked."""
    query = _query_of(request)
    node_name = request.query_params.get("node", "")
    key = (node_name, json.dumps([query.get("reader"), query.get("chart")]))  # "reader" identifies the client's chart
    cached = api.table_threads.take_chart(key)  # remembers what that client has got; None at its first request

    def read(node: Any, origin: NodeOrigin) -> Any:
        charts = _import_charts()
        chart_request = _convert(query, charts.Request)
        served = cached or charts.ServedChart(node, origin, chart_request.chart)
        return served, served.answer(lambda: cast("Any", api.run)[node_name], chart_request)

    # A cached chart fetches the node itself when it needs new rows, so the node is not looked up for it here. On
    # workers, each look-up decodes the node's whole state.
    cached_origin = cached.origin if cached else None
    served, answer = await _read_in_thread(api, request, read, cached_origin)
    api.table_threads.keep_chart(key, served)
    return _json_response(answer)


async def _read_in_thread(
    api: Api, request: Request, read: Callable[[Any, NodeOrigin], T], cached_origin: NodeOrigin | None = None
) -> T:
    """Call `read(node, origin)` in a thread. With `cached_origin`, the node is not looked up, and `read` gets None."""
    # A client that has seen its run end sends that run's start time, so that it never gets the rows of a newer one.
    started_at = request.query_params.get("started_at")
    if started_at is not None and started_at != repr(api.run.status().started_at):
        raise Problem(409, "ended", "a newer run is served at this address now; attach to it again")
    node_name = request.query_params.get("node", "")
    return await api.table_threads.in_thread(partial(_read_hiding_errors, api.run, node_name, read, cached_origin))


def _read_hiding_errors(
    run: Any, name: str, read: Callable[[Any, NodeOrigin], T], cached_origin: NodeOrigin | None
) -> T:
    """Call `read`, and turn its errors into Problems whose text shows nothing sensitive."""
    if cached_origin is None:
        node = _find_table_node(run, name)
        origin = node._table_origin
    else:
        node = None
        origin = cached_origin
    try:
        return read(node, origin)
    except Problem:
        raise
    except MissingExtraError as error:
        raise Problem(409, "state", f"in the run's process, {error}") from None
    except Exception as error:  # its text may quote an item
        raise Problem(409, "state", origin.secrets.hide(redact_error(origin.redact, error))) from None


def _find_table_node(run: Any, name: str) -> Any:
    """Return the node. Raises: Problem 404 unless it has a table. The run gives each such node a `_table_origin`."""
    graph = getattr(run, "graph", None)
    if graph is None or name not in graph.nodes:
        raise Problem(404, "no-table", f"this process has no node {name[:80]!r}; GET /status lists the nodes")
    try:
        node = run[name]
    except NotHereError:  # the node is on workers, and this process has no copy of it
        node = None
    except Exception as error:  # for example, a cluster's store, which has the node's state, is away
        raise Problem(409, "state", f"the state of node {name!r} cannot be read: {type(error).__name__}") from None
    if getattr(node, "_table_origin", None) is None:
        raise Problem(404, "no-table", f"node {name!r} has no table; POST /tap shows its items")
    return node


def _import_charts() -> Any:
    with needing("a chart", "tables"):
        from streamweave_lab.tables_and_charts.remote import served_chart

    return served_chart


def _query_of(request: Request) -> dict[str, Any]:
    try:
        query = json.loads(request.query_params.get("query", "{}"))
    except (ValueError, RecursionError):
        query = None
    if not isinstance(query, dict):
        raise Problem(422, "invalid", 'query must be a JSON object, such as {"sort": "delay"}')
    return query


def _table_query(fields: dict[str, Any]) -> Any:
    """Return the query for one page of a table. Raises: Problem 422."""
    from streamweave_lab.tables_and_charts.rows import MOST_ROWS, Query

    query = _convert(fields, Query)
    if not 1 <= query.rows <= MOST_ROWS or not 0 <= query.start <= _MAX_START:
        raise Problem(422, "invalid", f"rows must be from 1 to {MOST_ROWS}, and start the number of a row, from 0")
    if query.sort is not None and query.start > _MAX_SORTED_START:
        advice = "sort the other way round, or use to_pandas()"
        raise Problem(422, "invalid", f"an attached run sorts only the first {_MAX_SORTED_START:,} rows; {advice}")
    return query


def _convert(query: dict[str, Any], kind: type[T]) -> T:
    try:
        return msgspec.convert(query, kind)
    except msgspec.ValidationError as error:
        raise Problem(422, "invalid", f"the query has a wrong member: {error}") from None


def _json_response(answer: Any) -> Response:
    # `problems.to_json` is not used, because it cuts long texts.
    return Response(json.dumps(answer, separators=(",", ":")), media_type="application/json")
