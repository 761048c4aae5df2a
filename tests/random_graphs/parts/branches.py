"""Troubled input. Each part has sources of its own directly before a window, so that the outcome is certain."""

import asyncio
from collections.abc import AsyncIterator
from math import nan
from typing import Any

import streamweave_lab as sw
from tests.random_graphs.model import Item, Row, item, panes_and_late_rows, sliding_panes
from tests.random_graphs.parts import sinks, sources, windows
from tests.random_graphs.plan import Plan, Stream

_TEXT = "many"
_DIRT = {
    sources.dicts: (None, nan, _TEXT),
    sources.table: (None, nan),
    sources.parquet: (None, nan),
    sources.csv: (None, _TEXT),
}
"""What each kind of source can have in a column of numbers."""


def late_rows(plan: Plan) -> None:
    lag, lateness, every = plan.one_of(0, 3), plan.one_of(0, 0, 4), plan.one_of(1, 2, 10)
    size = every * plan.one_of(1, 3)
    stream = sources.source(plan, plan.one_of(*sources.IN_ORDER), sources.random_rows(plan, disorder=25), lag)
    panes, late = panes_and_late_rows(stream.rows, size, every, patience=lag + lateness)
    node, results = windows.any_window(plan, stream, windows.grid(size, every), panes, allowed_lateness=lateness)
    plan.partly_late.add(node.name)
    sinks.any_sink(plan, Stream([node.late], late))
    if lateness:
        sinks.latest(plan, results, ["t", "k"])
    else:
        sinks.any_sink(plan, results)


def dirty_columns(plan: Plan) -> Stream:
    """Missing values are skipped, and missing keys form one group. Rows with text or without a time are refused."""
    kind, share = plan.one_of(*_DIRT), plan.one_of(0.02, 0.3)
    changes = [{"t": None}, {"k": None}, *({"v": dirt} for dirt in _DIRT[kind])]
    first, *others = sources.random_rows(plan, disorder=3)
    others = [row._replace(**plan.one_of(*changes)) if plan.chance(share) else row for row in others]
    stream = sources.source(plan, kind, [first, *others], lag=3)
    taken = [row for row in stream.rows if row.t is not None and row.v != _TEXT]
    size = plan.one_of(10, 30)
    panes = {pane: [v for v in values if isinstance(v, int)] for pane, values in sliding_panes(taken, size, 10).items()}
    window = plan.one_of(windows.with_one_fold, windows.with_several_folds)
    node, results = window(plan, stream, windows.grid(size, 10), panes)
    refused = Stream([stream.ports[0].node.error, node.error], [Row(0, 0, 1)] * (len(stream.rows) - len(taken)))
    sinks.any_sink(plan, plan.mapped(refused, lambda _: item(0, 0, 1)))
    # Later parts take a value of 0 for an empty pane.
    return plan.through(results, sw.Assign(plan.name("assign"), v=sw.col("v") + 1), _one_more(results.rows))


def _one_more(rows: list[Row]) -> list[Row]:
    return [Row(t, k, v + 1) for t, k, v in rows]


class _Pausing:
    """An async iterable that pauses before its last rows, until `may_continue` is set."""

    def __init__(self, rows: list[Row], pause_at: int) -> None:
        self._rows, self._pause_at = rows, pause_at
        self.may_continue = False

    async def __aiter__(self) -> AsyncIterator[Item]:
        for number, row in enumerate(self._rows):
            # not a wait: it is the node's own code
            while number == self._pause_at and not self.may_continue:  # noqa: ASYNC110 - an Event has only one loop
                await asyncio.sleep(0.02)
            yield item(*row)


def _thinned(rows: list[Row]) -> list[Row]:
    """Keep at most 3,000, because the rows of an async iterable may travel one by one."""
    return rows[:: len(rows) // 3000 + 1]


def idle_source(plan: Plan) -> None:
    """Two sources pause until a window closes, which it does only if the one that is behind counts as idle.

    Timing decides which of its rows are late when it wakes. Each must be either in a pane or late.
    """
    ahead, behind = (_thinned(sources.random_rows(plan, disorder=0)) for _ in range(2))
    feeds = [_Pausing(ahead, pause_at=len(ahead) - 1), _Pausing(behind, pause_at=1)]

    def items_of(pane: Any) -> list[Item]:
        for feed in feeds:
            feed.may_continue = True
        return pane.items

    busy = sw.Replay(plan.name("busy"), feeds[0], time="t")
    idle = sw.Replay(plan.name("idle"), feeds[1], time="t", idle_after=plan.scale.seconds)
    rows = ahead[: plan.positions.get(busy.name)] + behind[: plan.positions.get(idle.name)]
    node = sw.Window(plan.name("window"), items_of, sw.Tumbling(seconds=2), key="k")
    panes = plan.through(Stream([busy.out, idle.out], rows), node)
    in_time = plan.through(panes, sw.FlatMap(plan.name("items"), list))
    sinks.any_sink(plan, Stream([*in_time.ports, node.late], rows))
