"""The counters of nodes: one row gives a counter's field in `NodeStatus`, its metric, and its words for people.

Each is summed over the shards of a run, and does not fall when another worker takes a shard over. A new counter needs
its row, its field, and an entry in the `counters` of its node's facts.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import NamedTuple, TypeVar

from streamweave_lab.helpers.grouping import totals
from streamweave_lab.helpers.showing import how_many

Name = TypeVar("Name", bound=str)


class NodeCounter(NamedTuple):
    """One number that only grows."""

    field: str
    words: str
    """How a count is shown: `{count}` is the bare number, and `{things}` has the unit too. Empty if it is not shown."""
    unit: str = "item"
    metric: str = ""
    """Without prefix and suffix. Empty if the field is not exported as it is."""
    help: str = ""

    def said(self, count: int, results: str = "results") -> str:
        """Return a count in words. `results` is what the node makes, such as "windows"."""
        return self.words.format(count=f"{count:,}", things=how_many(count, self.unit), results=results)


OF_ALL_NODES = (
    NodeCounter("errors", "{things}", "error", "errors", "Items a node refused, and failures of the node itself."),
    NodeCounter("late", "{count} late", metric="late_items", help="Items behind the frontier."),
    NodeCounter("dropped", "{count} dropped"),  # its metric includes the edges
    NodeCounter("restarts", "", "restart", "node_restarts", "Restarts of a node."),
)
DECLARED = (
    NodeCounter("workers_lost", "{things} lost", "worker"),
    NodeCounter(
        "partly_late",
        "{count} late for some {results}",
        metric="partly_late_items",
        help="Items that a window or join used, but too late for some results.",
    ),
    NodeCounter(
        "unmatched", "{count} without a match", metric="unmatched_items", help="Items for which a Lookup had no row."
    ),
    NodeCounter(
        "out_of_order",
        "{count} out of order (see in_order=True)",
        metric="out_of_order_items",
        help="Items that a KeyedStep without in_order took after a later one of their key.",
    ),
    NodeCounter(
        "ignored_older",
        "{count} ignored as older",
        metric="ignored_older_items",
        help="Items that a table, Latest or TopK ignored, because their key had a later event time.",
    ),
    NodeCounter(
        "failed_attempts",
        "{things} failed",
        "attempt",
        "failed_attempts",
        "Calls of a Call or Retry that failed, whether or not they were tried again.",
    ),
    NodeCounter(
        "reused_results",
        "{things} reused",
        "result",
        "reused_results",
        "Items for which a Call used the kept result of an earlier run.",
    ),
    NodeCounter(
        "repeated_calls",
        "{things} called again",
        metric="repeated_calls",
        help="Items that a Call called again after a resume, because their results could not be stored.",
    ),
)
"""These are None in a node whose facts do not declare them."""
COUNTERS = (*OF_ALL_NODES, *DECLARED)


def sum_counts(counts: Iterable[Mapping[Name, int]]) -> dict[Name, int]:
    """Return the sum of each count by its name."""
    return totals(pair for each in counts for pair in each.items())
