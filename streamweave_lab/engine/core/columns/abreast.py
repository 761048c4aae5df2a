"""Keep a source of columns from running far ahead of the others that meet it in a Merge, Rolling or join.

Sources take turns, but one turn may bring a hundred times as many rows as another. All rows of the source that is ahead
in event time would wait in that node, until its `hold` is full.
"""

from __future__ import annotations

from typing import Any, cast

from streamweave_lab.engine.core.event_time.spared_cuts import holds_columns
from streamweave_lab.engine.core.runners.source import Poller, SourceRunner
from streamweave_lab.graph.walks import sources_before, time_origins
from streamweave_lab.operators.combining.holding import HoldingNode

_MANY_HELD = 32_768
_ROWS_WHILE_AHEAD = 64
"""It is not stopped, because the others may never catch up."""


class Abreast:
    """Polls a source for only a few rows while it is ahead, and many rows wait."""

    def __init__(self, source: SourceRunner, poller: Poller) -> None:
        self._source = source
        self._poller = poller
        graph, runners = source.core.graph, {each.node.name: each for each in source.core.runners}
        self._meetings = [
            (cast(HoldingNode, runner.node), [runners[origin.name] for origin in time_origins(graph, name)])
            for name, runner in runners.items()
            if holds_columns(runner.node)
            if any(each.name == source.node.name for each in sources_before(graph, name))
        ]
        """Each such node after the source, with the runners that make its watermarks."""

    def poll(self, limit: int) -> Any:
        """Return what the source does."""
        for node, origins in self._meetings:
            share = max(_ROWS_WHILE_AHEAD, min(_MANY_HELD, node._hold // 8))
            must_wait = node.holds > share and self._is_ahead(origins)
            limit = min(limit, _ROWS_WHILE_AHEAD if must_wait else share)
        return self._poller.poll(limit)

    def _is_ahead(self, origins: list[Any]) -> bool:
        moving = [each for each in origins if each.moves_event_time]
        return bool(moving) and min(moving, key=lambda each: each.promised) not in self._source.stampers
