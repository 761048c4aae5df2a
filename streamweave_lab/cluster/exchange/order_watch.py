"""Observe whether an edge between shards really mixes the items on whose order a node depends.

Each sending shard keeps the order of its own items. So their order can change only if the items of one key come from
two senders. The plan (`plan/order.py`) says on which edges that may happen, and the Receives there watch for it.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable, Sequence
from contextlib import suppress
from itertools import cycle, repeat
from typing import Any, NamedTuple

from streamweave_lab.errors import user_failure
from streamweave_lab.operators.windows.late_rule import LateRule

_MOST_KEYS = 20_000
"""How many keys one watch remembers."""
_SAMPLE = 16
"""How many items of a batch show whether each item is its own key."""


class OrderRisk(NamedTuple):
    """One way in which an edge between shards may change the results of a node."""

    node: str
    edge: str | None
    """The name of the exchange to watch. With None, any tie warns, because the node may be on another shard."""
    message: str
    key: Callable[[Any], Any] | None = None
    """Reads the node's key from an item on that edge. With None, the order of any two items may matter."""
    period: Callable[[float], Hashable] | None = None
    """If only the order within one instant or window matters: returns that for an event time."""
    late_rule: LateRule | None = None
    """If what may change is not the order, but which items are late: the node's rule for that."""
    is_certain: bool = False
    """Whether a single sender's items can already come at another moment than on one loop."""
    needs_tie: bool = False
    """Whether mixed items matter only once the node has found two of them equally good."""
    is_foreseen: bool = True
    """Whether the plan names it. It leaves to the run what needs ties, late items or a rewritten key."""


class OrderWatch:
    """Remembers the sender of each key on one receiving shard. None of this is saved in checkpoints."""

    def __init__(self, risk: OrderRisk) -> None:
        self.risk = risk
        self._senders: set[object] = set()
        self._sender_by_key: dict[Hashable, object] = {}
        self._reads_keys = True

    def finds_mixed(self, senders: Sequence[object], items: Any, times: Any, ranks: Sequence[float] | None) -> bool:
        """Note items, and return whether their order may have changed. `senders` has one for each item, or one for all.

        `ranks` are the watermarks by which the Receive has sorted the items, if it has.
        """
        if self.risk.late_rule is not None:
            return False
        self._senders.update(senders)
        key, period, sender_by_key = self.risk.key, self.risk.period, self._sender_by_key
        is_by_time = bool(ranks or (period and times))
        if len(sender_by_key) > _MOST_KEYS:
            sender_by_key.clear()
            self._reads_keys = is_by_time  # old times do not come again, but old keys do
        if self.risk.is_certain or type(items) is not list or not self._reads_keys or not (key or is_by_time):
            return self.risk.is_certain or len(self._senders) > 1
        if key and not times and _are_their_keys(items[:_SAMPLE], key):
            return False
        periods = map(period, times) if period and times else repeat(None)
        for sender, item, when, rank in zip(cycle(senders), items, periods, ranks or repeat(None), strict=False):
            try:  # `suppress` would double the time of this loop
                if sender_by_key.setdefault((key and key(item), when, rank), sender) is not sender:
                    return True
            except user_failure():  # the node will refuse this item
                pass
        return False

    def finds_spared(self, times: Any, frontier: float, promised: float) -> bool:
        """Return whether an item is late by the watermark that its sender has `promised`, but not by `frontier`."""
        rule = self.risk.late_rule
        with suppress(TypeError, ValueError, ArithmeticError):  # the node refuses items without a usable time
            if rule and frontier < promised and type(times) is list and min(times) < promised:
                return any(frontier < rule.closes(time)[0] <= promised for time in times if time < promised)
        return False

    def may_miss_earlier_items(self, unread: Sequence[object]) -> bool:
        """Return whether a node that has had enough items, such as a Take, may have got others from these senders."""
        takes_any_item = self.risk.key is None and self.risk.period is None
        return takes_any_item and bool(self._senders) and not self._senders.issuperset(unread)


def _are_their_keys(items: list[Any], key: Callable[[Any], Any]) -> bool:
    """Return whether each item equals its key, as in a word count. The order of equal items changes nothing."""
    try:
        return all(key(item) == item for item in items)
    except user_failure():
        return False
