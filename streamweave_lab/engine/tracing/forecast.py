"""Say how many real calls a trace will make, before it makes the first.

A rehearsal would call the user's functions twice. So the number comes from the lengths of the sources and from what the
nodes declare, and is often only a bound.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import cache
from math import ceil
from typing import TYPE_CHECKING, Any

from streamweave_lab.engine.core.runners.node import NodeRunner
from streamweave_lab.graph.facts import has_own_code
from streamweave_lab.graph.source import Source
from streamweave_lab.graph.walks import nodes_before
from streamweave_lab.helpers.showing import how_many

if TYPE_CHECKING:
    from streamweave_lab.engine.tracing.running import TracedCore


def forecast(core: TracedCore, call: NodeRunner, length_of: Callable[[str], int | None]) -> str:
    """Return the sentences for one Call. `length_of` gives the number of a source's items, if that is known."""
    node: Any = call.node
    size = node.batch or 1
    before = [core.by_name[each.name] for each in nodes_before(core.graph, node.name)]
    lengths: dict[NodeRunner, int | None] = {each: length_of(each.node.name) for each in before if each in core.sources}
    steps = [each for each in before if each not in lengths]
    if unbounded := [each.node.name for each in steps if each.facts.multiplies]:
        unit = f"batch of up to {size:,} items" if size > 1 else "item"
        return (
            f"{node.name} will make a real call for each {unit}. Their number is not known yet, because it depends on "
            f"what {unbounded[-1]} sends.{_about_failures(node, None)}"
        )
    items = _most_items(core, call, lengths)
    # A later node that drops items may be a Take, which stops the sources.
    others = (each for each in core.runners if each is not call)
    may_be_fewer = any(each.facts.drops or each.outs.get("error") or each.outs.get(each.facts.gate) for each in others)
    is_exact = len(core.sources) == 1 and None not in lengths.values() and not steps and not may_be_fewer
    calls = ceil(items / size)
    bound = "" if is_exact else "at most "
    text = f"{node.name} will make {bound}{how_many(calls, 'real call')} for {bound}{how_many(items, 'item')}"
    with_halves = 2 * items - calls
    if calls < items and _may_send_early(core, node):
        text += f", or up to {items:,} calls if wait= or a rate cuts its batches short"
        calls = items
    batches = with_halves if node._splits_batches else calls
    return f"{text}.{_about_failures(node, batches * node._attempts)}"


def _most_items(core: TracedCore, call: NodeRunner, lengths: dict[NodeRunner, int | None]) -> int:
    """Return how many items can reach a node. Each may come by every way from its source."""

    @cache
    def ways(source: NodeRunner, runner: NodeRunner) -> int:
        return 1 if runner is source else sum(ways(source, core.runners[each.sender]) for each in runner.ins)

    most = core.most_items
    of_sources = sum(ways(source, call) * (most if length is None else length) for source, length in lengths.items())
    return min(of_sources, most * max(ways(source, call) for source in lengths))


def _may_send_early(core: TracedCore, call: Any) -> bool:
    """Return whether a batch may leave before it is full: for its cost, or because the items before it stall."""
    has_cost = any(rate._cost for rate in call._shared_rates)
    return has_cost or any(map(_may_stall, core.runners))


def _may_stall(runner: NodeRunner) -> bool:
    facts, node = runner.facts, runner.node
    if isinstance(node, Source):
        is_paced = not {"speed", "every"}.isdisjoint(node._tunable_arguments())
        return is_paced or has_own_code(node) or not node._is_known_to_end()
    return facts.waits_for in ("clock", "partner") or (facts.limits_rate and not facts.makes_calls)


def _about_failures(call: Any, most: int | None) -> str:
    if call._attempts == 1 and not call._splits_batches:
        return ""
    return " Failed calls are repeated." if most is None else f" If calls fail, it makes up to {most:,} in all."
