"""Two tables go through a join, and through the same join in DuckDB."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable
from typing import Any

import duckdb
import pyarrow as pa

import streamweave_lab as sw

Rows = list[dict[str, Any]]
CONDITIONS = {"interval": "r.at BETWEEN l.at - 3 AND l.at + 5", "window": "l.at // 10 = r.at // 10"}
"""For each kind of join: when two rows belong together in time."""


def join_of(kind: str, left_key: Any, right_key: Any, **options: Any) -> Any:
    if kind == "interval":
        return sw.IntervalJoin("join", left_key, right_key, within=(3, 5), **options)
    if kind == "window":
        return sw.WindowJoin("join", left_key, right_key, sw.Tumbling(seconds=10), **options)
    if kind == "latest":
        return sw.CombineLatest("join", "left", "right", key={"left": left_key, "right": right_key}, **options)
    how = None if options.get("flat") else lambda item, row: (item, row)
    return sw.Enrich("join", how, key=left_key, table_key=right_key, **options)


def graph_of(join: Any, left: Rows, right: Rows, *, outer: bool = False, lags: Any = None, **pace: Any) -> sw.Graph:
    sides = zip({"left": left, "right": right}.items(), join.inputs.values(), strict=True)
    edges = [
        sw.Replay(name, rows, time="at", lag=(lags or {}).get(name, 0), **pace) >> port for (name, rows), port in sides
    ]
    out = sw.Collect("out")
    if outer:
        edges += [join.left_only >> out, join.right_only >> out]
    return sw.Graph("joined", *edges, join.out >> out)


def in_duckdb(query: str, left: Rows, right: Rows) -> Counter[Any]:
    """Return the rows of a query about the tables `l` and `r`, as `counted` does."""
    with duckdb.connect(config={"threads": 1}) as db:
        db.register("l", pa.Table.from_pylist(left))
        db.register("r", pa.Table.from_pylist(right))
        result = db.execute(query.replace(".at", '."at"'))
        names = [column[0] for column in result.description]
        return counted(dict(zip(names, row, strict=True)) for row in result.fetchall())


def counted(rows: Iterable[dict[str, Any]]) -> Counter[Any]:
    """Count rows with the order of their columns."""
    return Counter(tuple(row.items()) for row in rows)
