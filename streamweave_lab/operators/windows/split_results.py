"""Warn if a resumed run gets items for a window that the run before it has sent unfinished.

A run that is drained, or whose input ends, sends its open windows as far as they have come. If it ends at 10:20, it
sends the window from 10:00 to 11:00. A resumed run that gets an item of 10:25 sends that window again, with only the
new items: the result is split in two. A Window calls this check for the first batch after such a resume.
"""

from __future__ import annotations

from math import isfinite

from streamweave_lab.graph.node import Node
from streamweave_lab.operators.windows.sizes import Size, Sliding, Tumbling


def warn_of_split_result(node: Node, size: Size, first_time: float, earlier_frontier: float) -> None:
    """Warn if the first item of this run belongs to a window that had begun when the earlier run ended.

    `first_time` is the event time of that item, and `earlier_frontier` the event time that the earlier run had reached.
    """
    if not isinstance(size, Tumbling | Sliding):
        return
    if not (isfinite(first_time) and isfinite(earlier_frontier)):
        return
    time = max(first_time, earlier_frontier)  # windows that had ended by that frontier were complete
    # Find the start of the earliest window that contains `time`.
    if isinstance(size, Sliding):
        _, earliest_end = size.ends_around(time)
        earliest_start = earliest_end - size.seconds
    else:
        earliest_start, _ = size.bounds(time)
    if earliest_start <= earlier_frontier:
        message = (
            f"{node.name}: items have come for a window that the earlier run sent unfinished. It gets a second result "
            f"without the earlier items, which replaces the first in a table with a key; to keep windows open between "
            f'runs, start these with at_end="suspend", or suspend them instead of draining them '
            f"(for a service: --on-term suspend)"
        )
        node.tell("data.result_split", message, "warning")
