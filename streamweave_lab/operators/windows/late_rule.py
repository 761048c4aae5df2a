"""LateRule: describes, for measuring only, from which watermark on an item comes too late for a result of a node.

A watermark is a source's promise that no earlier item follows; it stays `lag` seconds behind the newest item. With
`Tumbling("1min")` and 10 s of allowed lateness, an item of time 30 is late from the watermark 70 on.

Windows and joins keep their rule in the attribute `_late_rule`. The engine uses it to measure by how much items were
late, and to advise a `lag` that would have been enough. Which item is late is decided in `open_windows.py`
and in the file of each kind of window.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from functools import cached_property
from typing import Any

from streamweave_lab.graph.node import Node
from streamweave_lab.operators.exact_time import plus
from streamweave_lab.operators.windows.sizes import Session, Sliding, Tumbling


@dataclass(frozen=True)
class LateRule:
    """The rule for windows of this `size`. Joins and other nodes that advance in equal steps use a Tumbling size."""

    size: Tumbling | Sliding | Session
    allowed_lateness: float = 0.0

    @property
    def step(self) -> float:
        """The seconds of event time from the closing of one window to that of the next."""
        size = self.size
        if isinstance(size, Session):
            return size.gap
        return size.every if isinstance(size, Sliding) else size.seconds

    @property
    def by_time_alone(self) -> bool:
        """Whether the time of an item alone decides if it is late. With sessions, its key matters too."""
        return not isinstance(self.size, Session)

    def closes(self, time: float) -> tuple[float, float]:
        """Return `(watermark, until)`: from `watermark` on, an item of `time` may miss a result.

        The same watermark holds for all items from `time` to before `until`, so the caller need not ask for each. The
        result that the item misses first is its earliest window, or a session that ends just after it.
        """
        size = self.size
        if isinstance(size, Session):
            # Sessions are closed only when the watermark passes a multiple of the gap.
            _, next_multiple = self._multiples.bounds(plus(time, self.allowed_lateness))
            return next_multiple, time  # an empty span: the caller asks again for each item
        _, first_end = size.ends_around(time)  # the first end of a window after `time`
        # A cell is an interval whose instants all belong to the same sliding windows.
        same_until = size.cell(time)[1] if isinstance(size, Sliding) else first_end
        return first_end + self.allowed_lateness, same_until

    @cached_property
    def _multiples(self) -> Tumbling:
        """Windows of one `step` each, whose bounds are the exact multiples of it."""
        return Tumbling(seconds=self.step)


def late_rule_of(node: Node) -> LateRule | None:
    """Return the rule of a node; None if no item can be late there."""
    # Only if it uses watermarks, or sends them to other shards.
    rule = getattr(node, "_late_rule", None) if node.window_granularity or node.hears_marks else None
    return rule if isinstance(rule, LateRule) else None


def report_partly_late(node: Node, items: Sequence[Any], times: Sequence[float]) -> None:
    """Report items that `node` has used, but that came too late for a result which it had already sent.

    The run counts them, warns once, and advises a lag by the node's LateRule. They do not leave by `late`. Call this
    while the node takes their batch, and before it sends the late items of that batch.
    """
    outbox = node._outbox_for("report_partly_late")  # the engine's side of the node
    report = getattr(outbox, "partly_late", None)  # a node that is tested without a run has nobody to tell
    if report is not None and len(items):
        report(items, times)
