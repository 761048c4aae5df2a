"""Nodes with two inputs."""

from collections.abc import Callable
from math import ceil
from typing import Any

import streamweave_lab as sw
from tests.random_graphs.model import INSTANT, Item, Row, by_key, item, row_of
from tests.random_graphs.parts import sources
from tests.random_graphs.plan import Plan, Stream


def any_join(plan: Plan, left: Stream, right: Stream) -> Stream:
    return plan.one_of(enrich, interval_join, window_join)(plan, left, right)


def enrich(plan: Plan, left: Stream, right: Stream) -> Stream:
    def add_time(item: Item, entry: Item) -> Item:
        return {**item, "v": item["v"] + int(entry["t"])}  # not its value, because entries may have the same time

    def add_flat_time(row: Item) -> Item:
        return item(row["t"], row["k"], row["v"] + int(row.get("t_right") or 0))

    is_flat = _is_flat(plan)
    options = {"flat": True} if is_flat else {"how": add_time, "otherwise": dict}
    node = sw.Enrich(plan.name("enrich", is_flat), on="k", **options)
    plan.link(right, node.table)
    entries, enriched = by_key(right.rows), []
    for t, k, v in left.rows:
        newest = max((entry.t for entry in entries[k] if entry.t <= t), default=0)
        enriched.append(Row(t, k, v + int(newest)))
    results = plan.through(left, node, enriched)
    return plan.mapped(results, add_flat_time) if is_flat else results


def _is_flat(plan: Plan) -> bool:
    """Two joins in three send flat rows, and so can work on columns."""
    return len(plan.nodes) % 3 > 0


def interval_join(plan: Plan, left: Stream, right: Stream) -> Stream:
    def time_of_pair(t: float, other: float) -> float | None:
        return max(t, other) if -1 <= ceil(other) - ceil(t) <= 2 else None

    is_flat = _is_flat(plan)
    node = sw.IntervalJoin(plan.name("interval_join", is_flat), "k", "k", within=(1, 2), flat=is_flat)
    return _left_join(plan, node, left, right, time_of_pair, lambda t: ceil(t) + 2)


def window_join(plan: Plan, left: Stream, right: Stream) -> Stream:
    size = plan.one_of(2, 10)

    def last_instant(t: float) -> float:
        return (t // size + 1) * size - INSTANT

    def time_of_pair(t: float, other: float) -> float | None:
        return last_instant(t) if t // size == other // size else None

    is_flat = _is_flat(plan)
    node = sw.WindowJoin(plan.name("window_join", size, is_flat), "k", "k", sw.Tumbling(seconds=size), flat=is_flat)
    return _left_join(plan, node, left, right, time_of_pair, last_instant)


def _left_join(
    plan: Plan,
    node: Any,
    left: Stream,
    right: Stream,
    time_of_pair: Callable[[float, float], float | None],
    time_alone: Callable[[float], float],
) -> Stream:
    """`time_of_pair` gives None for two times that do not match."""

    def paired(row: Row, other: Row) -> Row:
        return Row(time_of_pair(row.t, other.t), row.k, row.v + other.v)

    plan.link(left, node.left)
    plan.link(right, node.right)
    others, pairs, alone = by_key(right.rows), [], []
    for row in left.rows:
        partners = [other for other in others[row.k] if time_of_pair(row.t, other.t) is not None]
        pairs += [paired(row, other) for other in partners]
        if not partners:
            alone.append(row._replace(t=time_alone(row.t)))
    matched = plan.mapped(Stream([node.out], pairs), lambda result: item(*paired(*_sides_of(result))))
    unmatched = Stream([node.left_only], alone)
    return matched + plan.mapped(unmatched, lambda each: item(time_alone(each["t"]), each["k"], each["v"]))


def _sides_of(result: Any) -> tuple[Row, ...]:
    if isinstance(result, tuple):
        return tuple(map(row_of, result))
    return row_of(result), Row(result["t_right"], result["k"], result["v_right"])


def zipped(plan: Plan) -> Stream:
    """Add a Zip with two sources of its own, because its pairs depend on the order of the rows."""

    def paired(row: Row, other: Row) -> Row:
        return Row(max(row.t, other.t), row.k, row.v + other.v)

    left, right = (sources.any_source(plan, sources.IN_ORDER) for _ in range(2))
    options = plan.one_of({}, {"hold": plan.scale.concurrency})
    node = sw.Zip(plan.name("zip", options), **options)
    plan.link(left, node.left)
    plan.link(right, node.right)
    pairs = list(map(paired, left.rows, right.rows))
    alone = Stream([node.left_only, node.right_only], left.rows[len(pairs) :] + right.rows[len(pairs) :])
    return alone + plan.mapped(Stream([node.out], pairs), lambda pair: item(*paired(*map(row_of, pair))))
