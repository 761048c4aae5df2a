"""Offer the `lag` that `run.lateness()` advises while items keep coming late, and measure what it has brought.

An item is late if it arrives after its window has closed. A source's watermark stays `lag` behind its newest item, and
a node's frontier is the earliest watermark of its inputs. After a greater lag the watermark stands until the items have
caught up, and until then they are as late as before.
"""

from __future__ import annotations

from collections.abc import Iterator

from streamweave_lab.status.advice.effect import InterimResult, Verdict, frontier_of
from streamweave_lab.status.advice.offer import Advice, offer
from streamweave_lab.status.diagnosis.standstill import LOSING
from streamweave_lab.status.document import NodeStatus, Status, item_count
from streamweave_lab.status.lateness.advice import lateness_in
from streamweave_lab.status.lateness.answer import Lateness, duration_text, number_text
from streamweave_lab.status.lateness.figures import FEW, LateFigures

_FEWEST_ITEMS = 20
"""Fewer late items are a few outliers."""
_RECENT_SECONDS = 60.0
"""Items no longer come late if none has for this long, and for ten of their usual gaps."""
_CURED = 0.1
_BETTER = 0.6
"""Of the share that came late before."""


def late_offers(status: Status) -> Iterator[Advice]:
    """Yield an offer for each node that keeps getting late items, unless the offer for another one covers it."""
    if status.standstill is not None and status.standstill.cause in LOSING:  # wrong times, which no lag mends
        return
    answers = [lateness_in(status, node.name) for node in status.nodes if _gets_late_items(status, node.lateness)]
    covered: set[str] = set()
    for answer in sorted(answers, key=lambda each: -each.delay):
        raised = _raised_lags(status, answer)
        if raised.keys() - covered and _is_worth_waiting(status, answer):
            covered |= raised.keys()
            yield _offer(status, answer, raised)


def _gets_late_items(status: Status, figures: LateFigures | None) -> bool:
    if figures is None or figures.still_missed < max(_FEWEST_ITEMS, FEW * figures.measured):
        return False
    last_at = max((sample.at for sample in figures.samples), default=status.taken_at)
    return status.taken_at - last_at < max(_RECENT_SECONDS, 10 * status.uptime / figures.still_missed)


def _raised_lags(status: Status, answer: Lateness) -> dict[str, float]:
    """Return the advised lags that are greater than the present ones; none if one of them cannot be tuned."""
    figures = status.node(answer.node).lateness
    raised = {source: lag for source, lag in answer.lags.items() if figures and lag > figures.lags[source]}
    present = {source: status.tunable.get(source, {}).get("lag") for source in raised}
    if any(lag is None or status.node(source).state == "ended" for source, lag in present.items()):
        return {}
    return {source: lag for source, lag in raised.items() if lag > (present[source] or 0.0)}


def _is_worth_waiting(status: Status, answer: Lateness) -> bool:
    """Return whether the lag keeps most late items, and is not so great that their times are probably wrong."""
    figures = status.node(answer.node).lateness
    ordinary = max(answer.now.lag, figures.step if figures else 0.0)
    return 1 - answer.share <= (1 - answer.now.share) / 2 and answer.delay <= max(100 * ordinary, 3600)


def _offer(status: Status, answer: Lateness, raised: dict[str, float]) -> Advice:
    lags = " and ".join(dict.fromkeys(f"{number_text(lag)} s" for lag in raised.values()))
    price = f"results come {duration_text(answer.delay)} later"
    if _has_been_raised(status.node(answer.node).lateness):
        price += "; the last raise was not enough, and none will be if a producer's clock keeps falling behind"
    return offer(
        status,
        "late",
        answer.node,
        diagnosis=f"items of {' and '.join(raised)} come too late for {answer.node}",
        tuning={source: {"lag": lag} for source, lag in raised.items()},
        label=f"Raise lag to {lags}",
        price=price,
    )


def _has_been_raised(figures: LateFigures | None) -> bool:
    """Return whether a lag was tuned, and the present ones keep items that an earlier one made late."""
    return figures is not None and figures.lag_changed_at is not None and 0 in dict(figures.counts)


class LateShare:
    """Measures which share of its items comes late to a node after its sources have got a greater lag."""

    figure = "late items"

    def __init__(self, advice: Advice, before: Status) -> None:
        self._name = advice.node
        figures = before.node(self._name).lateness or LateFigures()
        self.before = figures.still_missed / figures.measured if figures.measured else None
        self._step = figures.step
        self._first: NodeStatus | None = None
        """The node when its frontier moved again."""

    def text_of(self, value: float) -> str:
        """Return a share in two digits."""
        return f"{100 * value:.0f} %" if value >= 0.095 else f"{100 * value:.2g} %"

    def interrupt(self) -> None:
        """Do nothing: counts of items do not depend on time."""

    def observe(self, status: Status) -> InterimResult:
        """Wait until the frontier moves again, and then count through a whole window, at whose end items are late."""
        node = status.node(self._name)
        if self._first is None:
            if not (node.lateness and node.lateness.watermark_stands):
                self._first = node
            return InterimResult("measuring", f"{self._name} waits until event time has caught up with the greater lag")
        has_window = frontier_of(node) - frontier_of(self._first) >= self._step
        if has_window and self._expected(self._first, node) >= 2 * _FEWEST_ITEMS:
            return self._judge(self._first, node)
        return InterimResult("measuring", f"counting the late items of {self._name}")

    def conclude(self, status: Status) -> InterimResult | None:
        """Judge if, without the change, enough of the items since then would have been late."""
        if self._first is None:
            return None
        last = status.node(self._name)
        return self._judge(self._first, last) if self._expected(self._first, last) >= _FEWEST_ITEMS / 2 else None

    def _expected(self, first: NodeStatus, last: NodeStatus) -> float:
        """Return how many items would have come late at the share before the change."""
        return (item_count(last) - item_count(first)) * (self.before or FEW)

    def _judge(self, first: NodeStatus, last: NodeStatus) -> InterimResult:
        items, late, before = item_count(last) - item_count(first), _missed(last) - _missed(first), self.before or 0.0
        after = late / items
        figures = f"{late:,} of {items:,} items came too late for {self._name}, and {self.text_of(before)} did before"
        if after <= max(_CURED * before, FEW / 2):
            return InterimResult("cured", figures, after)
        if after <= _BETTER * before:
            return InterimResult("better", f"{figures}; some come later than any had before", after)
        verdict: Verdict = "worse" if after > before / _BETTER else "did not help"
        return InterimResult(verdict, f"{figures}; they come later and later, so look at their producer", after)


def _missed(node: NodeStatus) -> int:
    return node.late + (node.partly_late or 0)
