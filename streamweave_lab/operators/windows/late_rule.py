"""From which watermark on an item is late for a result of a node, and how a node reports that it still used one."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from functools import cached_property
from typing import Any

from streamweave_lab.graph.node import Node
from streamweave_lab.operators.values.exact_time import plus
from streamweave_lab.operators.windows.sizes import Session, Sliding, Tumbling


@dataclass(frozen=True)
class LateRule:
    """The rule of windows of a size. Joins and other nodes that advance in steps have that of tumbling windows."""

    size: Tumbling | Sliding | Session
    allowed_lateness: float = 0.0

    @property
    def step(self) -> float:
        """The seconds from one closing to the next."""
        size = self.size
        return size.gap if isinstance(size, Session) else size.every if isinstance(size, Sliding) else size.seconds

    @property
    def by_time_alone(self) -> bool:
        """Whether items of the same time are late together."""
        return not isinstance(self.size, Session)

    def closes(self, time: float) -> tuple[float, float]:
        """Return the first watermark at which an item of `time` may miss a result, and before which time that holds.

        That result is the first of its sliding windows, or a session that ends just after it.
        """
        size = self.size
        if isinstance(size, Session):
            return self._multiples.bounds(plus(time, self.allowed_lateness))[1], time
        end = size.ends_around(time)[1]
        return end + self.allowed_lateness, size.cell(time)[1] if isinstance(size, Sliding) else end

    @cached_property
    def _multiples(self) -> Tumbling:
        return Tumbling(seconds=self.step)


def late_rule_of(node: Node) -> LateRule | None:
    """Return the rule of a node; None if no item can be late there."""
    rule = getattr(node, "_late_rule", None) if node.window_granularity else None
    return rule if isinstance(rule, LateRule) else None


def report_partly_late(node: Node, items: Sequence[Any], times: Sequence[float]) -> None:
    """Report items that `node` has used, but that came too late for a result which it had already sent.

    The run counts them, warns once, and advises a lag by the node's LateRule. They do not leave by `late`. Call this
    while the node takes their batch, and before it sends the late items of that batch.
    """
    gauge = getattr(node._outbox_for("report_partly_late"), "gauge", None)  # only a run has gauges
    if gauge is not None and len(items):
        gauge.partly_late(items, times)
