"""Warn if a resumed run continues a window that the run before it has sent unfinished."""

from __future__ import annotations

from math import isfinite

from streamweave_lab.graph.node import Node
from streamweave_lab.operators.windows.sizes import Size, Sliding, Tumbling


def warn_of_split_result(node: Node, size: Size, time: float, reached: float) -> None:
    """Warn if the first `time` of this run is in a window that was open when the earlier run had `reached` its end."""
    if not isinstance(size, Tumbling | Sliding) or not isfinite(time + reached):
        return
    time = max(time, reached)
    start = size.ends_around(time)[1] - size.seconds if isinstance(size, Sliding) else size.bounds(time)[0]
    if start <= reached:
        said = (
            f"{node.name}: items have come for a window that the earlier run sent unfinished. It gets a second result "
            f"without the earlier items, which replaces the first in a table with a key; to keep windows open between "
            f'runs, start these with at_end="suspend", or suspend them instead of draining them'
        )
        node.tell("data.result_split", said, "warning")
