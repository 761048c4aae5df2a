"""A chart as a page sees it."""

from collections.abc import Iterable
from typing import Any

import numpy as np

import streamweave_lab as sw
from streamweave_lab.jupyter.tables.live import PageView


def holding(items: Iterable[Any], sink: Any = None, config: Any = None, **options: Any) -> Any:
    """Return a sink of an ended run."""
    return sw.Graph("g", sw.Replay("in", items) >> (sink or sw.Collect("t")), **options).run_to_end(config)["t"]


class Page:
    """Applies the messages of a chart as the front end does."""

    def __init__(self, chart: Any) -> None:
        self.chart = chart
        self.said: list[dict[str, Any]] = []
        self.added = 0
        """How many marks the last message had."""
        self.marks: dict[float, tuple[float, ...]] = {}
        self._view = PageView(None, 0)
        chart.send = self._receive

    def look(self, zoom: list[float] | None = None) -> "Page":
        """Get all answers that are due, in this thread."""
        self._view.query = self.chart._parse_query({"zoom": zoom, "asked": 0})
        while not self.step():
            pass
        return self

    def step(self) -> bool:
        """Get one answer, and return whether the node was read to its end."""
        with self.chart._drawing_lock:  # the chart's own thread reads too, and has no unfinished pass while it does
            self.chart._answer({"v": self._view}, False)
            return self.chart._reading is None or self.chart._reading._unfinished_pass is None

    def see(self, query: Any) -> None:
        """Send what a view sends."""
        self.chart._handle_custom_msg({"do": "see", "view": "v", "query": query}, [])

    def series(self) -> dict[str, list[tuple[float, float | None]]]:
        """Return the points of each series from left to right. A gap is None."""
        found: dict[str, list[Any]] = {name: [] for name in self.chart._drawing.series}
        for series, x, y, _ in sorted(self.marks.values(), key=lambda mark: mark[1]):
            found[list(found)[int(series)]].append((x, None if np.isnan(y) else y))
        return found

    def _receive(self, message: dict[str, Any], buffers: Any = None) -> None:
        if "number" in message:
            if message["number"] == 0:
                self.marks.clear()
            for removed in np.frombuffer(buffers[0]).tolist():
                self.marks.pop(removed, None)
            added = np.frombuffer(buffers[1]).reshape(-1, 5).tolist()
            self.marks |= {mark[0]: tuple(mark[1:]) for mark in added}
            self.added = len(added)
        self.said.append(message)
