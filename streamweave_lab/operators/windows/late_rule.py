"""LateRule: from which watermark on a node finds an item late."""

from __future__ import annotations

from dataclasses import dataclass
from functools import cached_property

from streamweave_lab.graph.node import Node
from streamweave_lab.operators.exact_time import plus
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
        """Return the first watermark that makes an item of `time` late, and before which time that is the same.

        An item that touches an open session is kept even then.
        """
        size = self.size
        if isinstance(size, Session):
            end = plus(plus(time, size.gap), self.allowed_lateness)
            before, after = self._multiples.bounds(end)
            return before if before >= end else after, time
        end = size.bounds(time)[1]
        return end + self.allowed_lateness, size.cell(time)[1] if isinstance(size, Sliding) else end

    @cached_property
    def _multiples(self) -> Tumbling:
        return Tumbling(seconds=self.step)


def late_rule_of(node: Node) -> LateRule | None:
    """Return the rule of a node; None if no item can be late there."""
    rule = getattr(node, "_late_rule", None) if node.window_granularity else None
    return rule if isinstance(rule, LateRule) else None
