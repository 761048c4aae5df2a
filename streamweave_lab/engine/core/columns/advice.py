"""Say where a run makes so many rows of a table that it costs much, and what to write instead."""

from __future__ import annotations

from typing import TYPE_CHECKING

from streamweave_lab.graph.on_columns import OnColumns

if TYPE_CHECKING:
    from streamweave_lab.engine.core.runners.base import RunnerBase
    from streamweave_lab.engine.core.turns import Core

_MANY_ROWS = 50_000
"""Fewer are made and handled in a fraction of a second."""
_MANY_IN_A_SECOND = 10_000
"""At a lower rate, a slow step or the source sets the pace, and columns would gain little."""


def advice_on_rows(core: Core, uptime: float) -> dict[str, str]:
    """Return a sentence for each node at which rows cost much. From any thread."""
    plan = core.columns
    many = max(_MANY_ROWS, _MANY_IN_A_SECOND * uptime)
    advice = {}
    for name, reason in plan.reasons_for_rows.items():
        runner = core.by_name[name]
        if _items(runner) >= many and not runner.node.hears_marks:
            advice[name] = f"rows begin at {name}, and are much slower than columns: {reason}; {_remedy(runner)}"
    for name in plan.on_columns:
        node = core.by_name[name].node
        if not isinstance(node, OnColumns) or not node._columns_problem:
            continue
        if node._rows_instead >= max(many, _items(core.by_name[name]) / 10):
            remedy = "; if you can, convert or leave out such values earlier" if core.by_name[name].ins else ""
            advice[name] = f"many batches become rows at {name}, which is much slower: {node._columns_problem}{remedy}"
    return advice


def _items(runner: RunnerBase) -> int:
    return sum((runner.items_in or runner.items_out).values())


def _remedy(runner: RunnerBase) -> str:
    if not runner.ins:
        return "if you can, leave that out, and convert values with a later sw.Assign or sw.SetTime"
    if runner.facts.keeps == "all":
        return "write a large result to a sw.connectors.ParquetFile"
    if runner.facts.functions and runner.outs.keys() - {"error"}:
        return "write it with sw.col and sw.when, or give sw.MapBatches a function of a whole frame"
    return "a sw.Filter and a sw.Select before it make the rows fewer and smaller"
