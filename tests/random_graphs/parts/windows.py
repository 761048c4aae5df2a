"""Windows by event time. The value of a result is the sum of all its aggregates, so a wrong one shows."""

from collections.abc import Iterable
from math import sqrt
from statistics import fmean
from typing import Any

import streamweave_lab as sw
from tests.random_graphs.model import INSTANT, Item, Panes, Row, item, session_panes, sliding_panes
from tests.random_graphs.plan import Plan, Stream

MISSING_KEY = -1


def _deviation(values: list[int]) -> float | None:
    count = len(values)
    if count < 2:
        return None
    return sqrt((count * sum(value**2 for value in values) - sum(values) ** 2) / (count * (count - 1)))


_AGGREGATES = {
    "sum": (sw.sum("v"), sum),
    "count": (sw.count("v"), len),
    "min": (sw.min("v"), min),
    "max": (sw.max("v"), max),
    "mean": (sw.mean("v"), fmean),
    "std": (sw.std("v"), _deviation),
    "distinct": (sw.count_distinct("v"), lambda values: len(set(values))),
    "max_by": (sw.max_by("v", pick="v"), max),
    "first": (sw.first("v", by="v"), min),
}
"""Each as a fold and in plain Python. None depends on the order of the values."""

_WAITING = ({}, {}, {"allowed_lateness": 5}, {"allowed_lateness": 5, "final": True})


def sliding(plan: Plan, stream: Stream) -> Stream:
    """Add tumbling or sliding windows."""
    every = plan.one_of(2, 10, 10, 50)
    size = every * plan.one_of(1, 1, 2, 3, 5)
    panes, options = sliding_panes(stream.rows, size, every), plan.one_of(*_WAITING)
    if plan.chance(0.8):
        return any_window(plan, stream, grid(size, every), panes, **options)[1]
    _, with_empty = any_window(plan, stream, grid(size, every), panes, empty_for=every, **options)
    return plan.through(with_empty, sw.Filter(plan.name("filled"), lambda result: result["v"]))


def sessions(plan: Plan, stream: Stream) -> Stream:
    gap = plan.one_of(2, 2, 10, 50)
    panes, options = session_panes(stream.rows, gap), plan.one_of(*_WAITING)
    return any_window(plan, stream, sw.Session(gap=gap), panes, **options)[1]


def grid(size: int, every: int) -> Any:
    return sw.Tumbling(seconds=size) if size == every else sw.Sliding(seconds=size, every=every)


def any_window(plan: Plan, stream: Stream, size: Any, panes: Panes, **options: Any) -> tuple[Any, Stream]:
    """Add a Window that must find these `panes`. Return it and its results."""
    kind = plan.one_of(with_function, with_one_fold, with_several_folds, with_several_folds)
    return kind(plan, stream, size, panes, **options)


def with_function(plan: Plan, stream: Stream, size: Any, panes: Panes, **options: Any) -> tuple[Any, Stream]:
    def total(pane: Any) -> Item:
        return _result(pane.end, pane.key, [each["v"] for each in pane.items])

    node = sw.Window(plan.name("window", size, "a function", options), total, size, key="k", **options)
    return node, plan.through(stream, node, _expected(panes, ["sum"]))


def with_one_fold(plan: Plan, stream: Stream, size: Any, panes: Panes, **options: Any) -> tuple[Any, Stream]:
    node = sw.Window(plan.name("window", size, "sum", options), sw.sum("v"), size, key="k", **options)
    results = plan.through(stream, node, _expected(panes, ["sum"]))
    return node, plan.mapped(results, lambda result: _result(result.end, result.key, [result.value]))


def with_several_folds(plan: Plan, stream: Stream, size: Any, panes: Panes, **options: Any) -> tuple[Any, Stream]:
    names = sorted({"sum", *plan.dice.sample(list(_AGGREGATES), 2)})
    folds = {name: _AGGREGATES[name][0] for name in names}
    node = sw.Window(plan.name("window", size, names, options), folds, size, key="k", **options)
    results = plan.through(stream, node, _expected(panes, names))
    return node, plan.mapped(results, lambda row: _result(row["end"].timestamp(), row["k"], map(row.get, names)))


def _expected(panes: Panes, names: list[str]) -> list[Row]:
    return [
        Row(**_result(end, key, [_AGGREGATES[name][1](values) for name in names if values]))
        for (end, key), values in panes.items()
    ]


def _result(end: float, key: int | None, aggregates: Iterable[float | None]) -> Item:
    # A mean or deviation that is a whole number may come out just below it.
    total = sum(int(value + 1e-6) for value in aggregates if value is not None)
    return item(end - INSTANT, MISSING_KEY if key is None else key, total)
