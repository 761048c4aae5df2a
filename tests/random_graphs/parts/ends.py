"""The ends of a graph. Nodes whose order or event times depend on timing come only here, directly before a sink."""

import streamweave_lab as sw
from tests.random_graphs.model import Row, by_key, item, sliding_panes
from tests.random_graphs.parts import sinks, windows
from tests.random_graphs.plan import Plan, Stream


def any_end(plan: Plan, stream: Stream) -> None:
    if not plan.outputs:  # a setting that changes no result, for `configure`
        stream = plan.through(stream, sw.Filter(plan.name("setting"), sw.col("v") > sw.setting("least", -1)))
    if plan.chance(0.5):
        sinks.any_sink(plan, stream)
    else:
        plan.one_of(early_results, totals, top_two, groups, groups)(plan, stream)


def early_results(plan: Plan, stream: Stream) -> None:
    size = plan.one_of(20, 40)
    panes = sliding_panes(stream.rows, size, 20)
    _, results = windows.any_window(plan, stream, windows.grid(size, 20), panes, early=plan.scale.seconds)
    sinks.latest(plan, results, ["t", "k"])


def totals(plan: Plan, stream: Stream) -> None:
    folds = {"t": sw.count(), "v": sw.sum("v")}
    node = sw.Reduce(plan.name("reduce"), folds, key="k", expire_after=plan.one_of(None, "1h"))
    last = [Row(len(rows), key, sum(row.v for row in rows)) for key, rows in by_key(stream.rows).items()]
    results = plan.through(stream, node, last)
    if plan.chance(0.5):
        results = plan.through(results, sw.Debounce(plan.name("debounce"), plan.scale.seconds, key="k"))
    sinks.latest(plan, results, "k")


def top_two(plan: Plan, stream: Stream) -> None:
    last = [Row(0, key, sum(sorted(row.v for row in rows)[-2:])) for key, rows in by_key(stream.rows).items()]
    tops = plan.through(stream, sw.TopK(plan.name("top"), 2, "v", key="k"), last)
    sinks.latest(plan, plan.mapped(tops, lambda top: item(0, top.key, sum(each["v"] for each in top.items))), "k")


def groups(plan: Plan, stream: Stream) -> None:
    """Group the rows by their number or by the clock, and take the groups apart again."""
    size = plan.one_of(None, sw.Counting(3), sw.ProcessingTime(plan.scale.seconds))
    if size is None:
        node = sw.Batches(plan.name("batches"), 3, plan.scale.seconds, key="k")
    else:
        node = sw.Window(plan.name("window", size), lambda pane: pane.items, size, key="k")
    sinks.any_sink(plan, plan.through(plan.through(stream, node), sw.FlatMap(plan.name("items"), list)))
