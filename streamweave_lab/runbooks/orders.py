"""The basic graph of the fire drills, and the check that a drill has lost no data.

A fire drill runs a throwaway service, breaks it, and lets a runbook repair it. In that service an order is just its
number, and order n belongs to customer n % 20. The graph counts the orders of each customer, and writes one row for
each order: `{"order": 41, "number": 3}` says that order 41 is its customer's third. So `check_rows` notices a lost or
repeated order, and also a count that was lost in a restart.
"""

from __future__ import annotations

import json
from collections import Counter
from pathlib import Path
from typing import Any

from streamweave_lab.config.model import Config, live
from streamweave_lab.connectors.files.write.lines.sink import JSONLinesFile
from streamweave_lab.graph.graph import Graph
from streamweave_lab.graph.source import END, Poll, Source, Wait
from streamweave_lab.operators import Filter, Reduce

CUSTOMERS = 20
TOTAL = "total"
"""A file in the working directory. When it appears, the source sends orders up to the number in it, and ends."""


class OrdersConfig(Config):
    """The settings of the drill's service."""

    per_second: float = live(50.0, gt=0, le=10_000)


class Orders(Source[int]):
    """A source of the order numbers 0, 1, 2 and so on, at the configured pace. Its `position` is the next number."""

    def opened(self) -> None:
        """Make the first orders due at once."""
        self._next_due_at = 0.0

    def configure(self, config: OrdersConfig) -> None:  # type: ignore[override] # the engine reads this type
        """Take the number of orders a second from the settings."""
        self._per_second = config.per_second

    def poll(self, limit: int) -> Poll[int]:
        """Return up to ten orders when they are due. Once the file `TOTAL` exists, send the rest without pauses."""
        if Path(TOTAL).exists():
            count = min(limit, int(Path(TOTAL).read_text()) - self.position)
            if count <= 0:
                return END
        elif (now := self.clock.now()) < self._next_due_at:
            return Wait(self._next_due_at - now)
        else:
            count = min(limit, 10)
            self._next_due_at = now + count / self._per_second
        self.position += count
        return list(range(self.position - count, self.position))

    def seek(self, position: int) -> None:
        """Continue with this order."""
        self.position = position


def _customer(order: int) -> int:
    return order % CUSTOMERS


def _number(before: dict[str, int], order: int) -> dict[str, int]:
    """Return the row for an order, given the row `before` of the same customer."""
    return {"order": order, "number": before["number"] + 1}


def numbered_rows(orders: Any) -> Any:
    """Append the counting and the file of rows to `orders`, a node or a chain of nodes that sends order numbers."""
    count = Reduce("count", _number, initial={"number": 0}, key=_customer)
    return orders >> count >> JSONLinesFile("rows", "rows.jsonl")


def graph() -> Graph:
    """Return the graph without any fault."""
    return Graph("shop", numbered_rows(Orders("orders")))


def _is_valid(order: int) -> bool:
    return bool(order % 7)  # the deliberate bug: it rejects every seventh order


def wrong_version() -> Graph:
    """Return a new version of the graph, whose new filter drops every seventh order."""
    return Graph("shop", numbered_rows(Orders("orders") >> Filter("valid", _is_valid)))


def missing_orders(folder: Path) -> list[int]:
    """Return the orders that are not in `rows*.jsonl`, although the next one of their customer is."""
    lines = [line for path in folder.glob("rows*.jsonl") for line in path.read_text().splitlines(keepends=True)]
    found = {json.loads(line)["order"] for line in lines if line.endswith("\n")}  # a last line may be unfinished
    return sorted({order - CUSTOMERS for order in found if order >= CUSTOMERS} - found)


def check_rows(folder: Path, total: int, *, in_order: bool = True) -> None:
    """Check that each order is in `rows*.jsonl` once, and that no customer's count has a gap. Raises: AssertionError.

    Without `in_order`, an order may have been counted after later ones, as one is that was reprocessed.
    """
    # On a cluster, each shard writes a file of its own.
    rows = [json.loads(line) for path in folder.glob("rows*.jsonl") for line in path.read_text().splitlines()]
    found = Counter(row["order"] for row in rows)
    wanted = Counter(range(total))
    if found != wanted:
        raise AssertionError(
            f"of {total} orders, {(wanted - found).total()} are lost and {(found - wanted).total()} doubled"
        )
    counts: Counter[int] = Counter()
    for row in sorted(rows, key=lambda row: row["order" if in_order else "number"]):
        customer = _customer(row["order"])
        counts[customer] += 1
        if row["number"] != counts[customer]:
            raise AssertionError(f"order {row['order']} has the number {row['number']} instead of {counts[customer]}")
