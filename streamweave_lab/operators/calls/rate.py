"""Rate: a limit that several Calls can share, counted in calls or in a cost such as tokens."""

from __future__ import annotations

import os
from collections.abc import Callable
from decimal import Decimal
from math import inf
from numbers import Real
from typing import Any

from streamweave_lab.errors import GraphError
from streamweave_lab.graph.checks.user_functions import kind_of
from streamweave_lab.helpers.durations import amount_and_period
from streamweave_lab.helpers.showing import show


class Rate:
    """A limit for the `rate=` of a `Call`. All nodes that are given the same Rate share it, and take turns.

        tokens = sw.Rate("90000/min", cost=lambda row: len(row["text"]) / 4)

    **Arguments**

    - `limit`: text such as "300/min" or "20/10s", or a number per second. Use the period that the service states.
    - `cost`: a function or expression that gives the cost of one item. Without it, each call costs 1.

    A batch costs the sum of its items, and is cut short if it would exceed the limit. Each attempt counts. An item
    leaves by `error` without a call if `cost` raises, or gives anything but a number from 0 up to the limit.

    The nodes may belong to several runs of one process. On workers, the nodes of one run share the Rate, and all of
    them run on one shard. `run.tune` does not change a Rate.

    Raises: GraphError for a limit that cannot be read, or a `cost` that is not a plain function.
    """

    def __init__(self, limit: str | float, *, cost: Callable[[Any], float] | None = None) -> None:
        try:
            self._amount, self._period = amount_and_period(limit)
        except ValueError as rule:
            raise GraphError(f"sw.Rate: the limit {rule}, not {show(limit, 80)}") from None
        if cost is not None and (not callable(cost) or kind_of(cost) is not None):
            raise GraphError(
                f'sw.Rate: cost must be a plain function of an item, or an expression such as sw.col("tokens"), '
                f"not {show(cost, 80)}"
            )
        self._text = limit if isinstance(limit, str) else f"{limit:g}/s"
        self._cost = cost
        self._identity = os.urandom(16)
        """Equal in the copies that runs and workers get."""

    def __repr__(self) -> str:
        return f"Rate({self._text!r}{'' if self._cost is None else ', cost=…'})"

    def _cost_of(self, item: Any) -> float:
        """Return the cost of an item; 0 without `cost`. Raises: ValueError, and the errors of `cost`."""
        cost: Any = 0 if self._cost is None else self._cost(item)
        if not isinstance(cost, Real | Decimal) or not 0 <= float(cost) < inf:
            found = float(cost) if isinstance(cost, Real | Decimal) else f"a {type(cost).__name__}"
            raise ValueError(f"the cost of {self!r} is {found} for this item; let it return a number of at least 0")
        if float(cost) > self._amount:
            raise ValueError(
                f"this item costs {float(cost):g}, which is more than all of {self!r}; shorten the item, or state the "
                f"limit for a longer period"
            )
        return float(cost)
