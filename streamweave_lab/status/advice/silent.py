"""Offer `idle_after` to a source that holds event time back while others go on, and see whether it then moves.

A window closes when all sources before it have passed its end, and all splits of each: their files or partitions. So
one that is silent keeps all windows open. With `idle_after` it is no longer waited for, and what it sends later may be
late. A node's frontier is the event time that all its inputs have reached.
"""

from __future__ import annotations

from collections.abc import Iterator
from math import inf

from streamweave_lab.helpers.showing import duration, show
from streamweave_lab.status.advice.effect import InterimResult, frontier_of
from streamweave_lab.status.advice.offer import Advice, offer
from streamweave_lab.status.document import NodeStatus, Status
from streamweave_lab.status.lateness.answer import duration_text

_ROUND_SECONDS = (10, 30, 60, 120, 300, 600, 1800, 3600, 7200, 21_600, 86_400)
"""The values that are offered. The offer comes when the silence has lasted that long."""
_GAPS = 12
"""A silence is no chance if it lasts for so many of the usual gaps between items."""
_FEW_ITEMS = 10
_SECONDS_AFTER_FEW = 30
"""So few items tell little about the usual gap, so that it counts twice, and the silence must last this long."""


def silent_offers(status: Status) -> Iterator[Advice]:
    """Yield an offer for the source that holds event time back, if it is silent or has a silent split."""
    standstill = status.standstill
    if standstill is None or standstill.cause != "silent source":
        return
    source, split = status.node(standstill.source), standstill.split
    if (seconds := _idle_after(status, source, split)) is None:
        return
    # Other silent sources would hold it back next, so the offer covers them too.
    others = {other.name: _idle_after(status, other, None) for other in _sources_beside(status, source)}
    by_source = {source.name: seconds} | {name: each for name, each in others.items() if each is not None}
    who = source.name if split is None else f"the split {show(split)} of {source.name}"
    whose = "the items of a split" if source.splits else f"the items of {' and '.join(by_source)}"
    values = " and ".join(f"{each:,} s" for each in dict.fromkeys(by_source.values()))
    yield offer(
        status,
        "silent",
        source.name,
        diagnosis=f"{who} is silent, and holds event time back",
        tuning={name: {"idle_after": each} for name, each in by_source.items()},
        label=f"Set idle_after to {values}",
        price=f"after a silence of {duration_text(min(by_source.values()))}, {whose} may be late",
    )


def _idle_after(status: Status, source: NodeStatus, split: str | None) -> float | None:
    """Return the seconds to offer for a source; None unless it, or that split, has long kept others waiting."""
    if status.tunable.get(source.name, {}).get("idle_after", 0) is not None:  # it has one, or cannot be given one
        return None
    if source.is_away or (source.splits is not None and source.splits.is_away):  # its items will come
        return None
    silence, items = _silence_of(source, split)
    gap = (status.uptime - silence) / items if items else 0.0
    needed = _GAPS * gap if items >= _FEW_ITEMS else max(2 * _GAPS * gap, _SECONDS_AFTER_FEW)
    seconds = next((each for each in _ROUND_SECONDS if each >= needed), inf)
    return seconds if silence >= seconds and _others_go_on(status, source, split) else None


def _silence_of(source: NodeStatus, split: str | None) -> tuple[float, int]:
    """Return for how long a source or its split has been silent, and how many items it had before."""
    if split is None:
        return source.quiet_seconds or 0.0, source.sent
    holder = source.splits.holder if source.splits else None
    return source.still_seconds or 0.0, holder.items if holder else 0


def _waiting_nodes(status: Status, source: str) -> list[NodeStatus]:
    """Return the windows and joins that wait for the event time of a source."""
    return [node for node in status.nodes if node.lateness is not None and source in node.lateness.lags]


def _sources_beside(status: Status, source: NodeStatus) -> list[NodeStatus]:
    """Return the other sources of the windows and joins that wait for a source."""
    names = {name for node in _waiting_nodes(status, source.name) if node.lateness for name in node.lateness.lags}
    return [node for node in status.nodes if node.name in names and node is not source]


def _others_go_on(status: Status, source: NodeStatus, split: str | None) -> bool:
    """Return whether a window or join would get further without this source or split."""
    if split is not None:  # a standstill names a split only while others have items
        return bool(_waiting_nodes(status, source.name))
    return any(_is_ahead(other, source) for other in _sources_beside(status, source))


def _is_ahead(other: NodeStatus, silent: NodeStatus) -> bool:
    """Return whether a source is further in event time, and has sent items well after the other fell silent."""
    if frontier_of(other) <= frontier_of(silent):
        return False
    if other.state == "blocked":  # it has items, and waits for room, as before a join
        return True
    half_the_silence = (silent.quiet_seconds or 0.0) / 2
    return other.quiet_seconds is not None and other.quiet_seconds <= half_the_silence


class Standing:
    """Measures whether event time moves again after a source has got `idle_after`."""

    figure = "event time stands still for"

    def __init__(self, advice: Advice, before: Status) -> None:
        self._name = advice.node
        self._split = before.standstill.split if before.standstill else None
        self.before: float | None = _silence_of(before.node(self._name), self._split)[0]
        self._frontiers = {node.name: frontier_of(node) for node in _waiting_nodes(before, self._name)}
        self._patience = advice.tuning[self._name]["idle_after"] + 10
        """A split may count its silence from the change on."""
        self._began_at = before.uptime
        self._changed_at: float | None = None

    def text_of(self, value: float) -> str:
        """Return seconds as a duration."""
        return duration(value) if value else "0 s"

    def interrupt(self) -> None:
        """Begin again, because a source does not become idle during a pause."""
        self._changed_at = None

    def observe(self, status: Status) -> InterimResult:
        """Wait until the windows get further, or another source is named, or the source must long be idle."""
        if self._changed_at is None:
            self._changed_at = status.uptime
        stood = (self.before or 0.0) + status.uptime - self._began_at
        standstill = status.standstill
        if standstill is not None and standstill.source != self._name and standstill.cause == "silent source":
            after = 0.0 if self._has_moved(status) else stood
            return InterimResult(
                "moved", f"{self._name} no longer holds event time back, but {standstill.sentence}", after
            )
        if self._has_moved(status):
            return InterimResult(
                "cured", f"event time moves again, after it had stood still for {duration(stood)}", 0.0
            )
        if status.uptime - self._changed_at > self._patience:
            return InterimResult("did not help", f"event time has stood still for {duration(stood)} now", stood)
        return InterimResult("measuring", f"waiting for event time to move on without {self._name}")

    def conclude(self, status: Status) -> InterimResult | None:
        """Return None: the end of a run closes all windows in any case."""
        return None

    def _has_moved(self, status: Status) -> bool:
        return any(frontier_of(status.node(name)) > frontier for name, frontier in self._frontiers.items())
