"""Offer more `concurrency` to a node whose slots are all in use, and measure what that has brought.

A slot is room for one concurrent call. Full slots alone are no trouble: a burst fills them too, and then passes. So
the offer waits until the node is overloaded, by the steady figures in `NodeStatus.full_slots`. It is withheld where
more calls cannot help. A source's backlog is the items that wait outside the graph.
"""

from __future__ import annotations

from collections.abc import Iterator
from math import inf, sqrt

from streamweave_lab.helpers.grouping import grouped
from streamweave_lab.helpers.showing import how_many
from streamweave_lab.status.advice.effect import InterimResult, items_taken
from streamweave_lab.status.advice.offer import Advice, offer
from streamweave_lab.status.diagnosis.causes import trouble_of
from streamweave_lab.status.document import NodeStatus, Status
from streamweave_lab.status.full_slots import FullSlots

_FACTORS = {2: "twice", 4: "four times"}
"""A larger step could overload the other side before its effect is measured."""
_HEADROOM = 1.5
"""The new slots are to manage so many times the items that arrive, so that the backlog shrinks."""
_MOST_SLOTS = 2048
"""No more are offered. Beyond this, sockets and the event loop are the usual limits."""

_FULL = 0.9
_NO_ROOM = 0.95
_MOSTLY = 0.75
"""Shares of slots, or of time."""
_FAILING = 0.05
"""If this share of the calls fails, the server may be overloaded already."""
_GAIN = 1.2
"""A change has helped if so many times as many items come through."""
_SLOWER = 1.4
"""If more calls at once made each take so many times as long, the limit is on the other side."""

_KEEPING_UP = 0.95
"""The backlog shrinks if fewer items than this arrive for each one that is read."""

_BACKLOG_SECONDS = 4.0
_UNKNOWN_SECONDS = 8.0
"""For how long the slots must have been full: with a backlog that shows an overload, and without."""
_UNKNOWN_CALLS = 150
_PATIENCE_SECONDS = 60.0
"""Without a backlog it also takes `_UNKNOWN_CALLS` calls, or this long. Random arrivals fill the slots for fewer."""
_CALLS_FOR_DOUBT = 10
_MOST_DOUBT = 4.0
_LONGEST_PATIENCE_SECONDS = 90.0
"""A node that has kept up has had many chances of a long run of arrivals. So each `_CALLS_FOR_DOUBT` calls that it
made in that time ask for the same patience once more, up to these limits."""
_CATCH_UP_SECONDS = 30.0
"""Work that will be done within this time was a burst."""
_HALF = 0.5
_WAVES_SECONDS = 10.0
"""A node that is fed in waves must use this share of its slots for this long. Its rate takes as long to count."""


def slot_offers(status: Status) -> Iterator[Advice]:
    """Yield an offer for each node that more concurrency should speed up."""
    for node in status.nodes:
        concurrency, full = status.tunable.get(node.name, {}).get("concurrency"), node.full_slots
        if full is None or concurrency != full.lately.slots:  # just after a change the figures are the old ones
            continue
        if _is_overloaded(status, node, full) and _more_calls_can_help(status, node, full):
            yield from _offer(status, node, full)


def _is_overloaded(status: Status, node: NodeStatus, full: FullSlots) -> bool:
    """Return whether the node gets more items than it manages, and not just for a moment."""
    if full.is_fed_in_waves:
        is_busy = full.seconds >= _WAVES_SECONDS and full.lately.load >= _HALF
        return is_busy and status.bottleneck_node == node.name and _holds_sources_back(status, node)
    if (node.load or 0.0) < _MOSTLY or full.lately.load < _FULL or full.waited < _MOSTLY:
        return False
    if _is_read_flat_out(status, node):
        return True
    if full.seconds < min(2 * full.longest_burst, 2 * _PATIENCE_SECONDS) or _catches_up_soon(full):
        return False
    if _has_large_backlog(full):
        return full.seconds >= _BACKLOG_SECONDS
    return full.lately.load >= _NO_ROOM and _outlasts_chance(full)


def _outlasts_chance(full: FullSlots) -> bool:
    """Return whether the slots have been full for longer than random arrivals keep those of a healthy node."""
    doubt = min(1 + full.calls_kept_up / _CALLS_FOR_DOUBT, _MOST_DOUBT)
    if full.seconds >= min(doubt * _PATIENCE_SECONDS, _LONGEST_PATIENCE_SECONDS):
        return True
    return full.seconds >= _UNKNOWN_SECONDS and full.calls >= doubt * _UNKNOWN_CALLS


def _holds_sources_back(status: Status, node: NodeStatus) -> bool:
    """Return whether a source before the bottleneck has far more items than it may send. Waves do not hide that."""
    if _is_read_flat_out(status, node):
        return True
    return any(
        source.blocked_seconds >= max(_CATCH_UP_SECONDS / 2, source.idle_seconds)
        or (source.backlog or 0) > _CATCH_UP_SECONDS * (_rate_of(node) or inf)
        for source in _sources_before(status, node)
    )


def _is_read_flat_out(status: Status, node: NodeStatus) -> bool:
    """Return whether a source before the node has all its items ready, as a table has, and keeps no pace."""
    return any(
        source.expected is not None and not {"speed", "every"} & status.tunable.get(source.name, {}).keys()
        for source in _sources_before(status, node)
    )


def _sources_before(status: Status, node: NodeStatus) -> list[NodeStatus]:
    """Return the running sources whose items reach a node."""
    senders = grouped((edge.receiver, edge.sender) for edge in status.edges)
    reached = {node.name}
    for each in reversed(status.nodes):  # they are in topological order
        if each.name in reached:
            reached.update(senders.get(each.name, ()))
    return [each for each in status.nodes if each.name in reached and each.role == "source" and each.state != "ended"]


def _catches_up_soon(full: FullSlots) -> bool:
    if full.backlog_seconds is None or full.demand is None:
        return False
    return full.backlog_seconds < (1 - full.demand) * _CATCH_UP_SECONDS


def _has_large_backlog(full: FullSlots) -> bool:
    """Return whether seconds of work wait outside, and more calls than random arrivals would pile up."""
    if full.backlog_seconds is None or full.backlog_seconds < 2:
        return False
    return full.backlog_seconds * full.lately.rate >= 5 * sqrt(min(full.calls, 400))


def _more_calls_can_help(status: Status, node: NodeStatus, full: FullSlots) -> bool:
    if trouble_of(node) is not None or node.limited_by or full.lately.failed >= _FAILING:
        return False
    return not _is_loop_the_limit(status, full) and not _has_been_tried(full)


def _is_loop_the_limit(status: Status, full: FullSlots) -> bool:
    """Return whether the calls mostly wait for the event loop: other nodes keep it busy, or they block it."""
    if status.bottleneck_node is not None and status.node(status.bottleneck_node).slots is None:
        return True
    return full.loop_delay >= max(0.003, full.lately.seconds_each / 4)


def _has_been_tried(full: FullSlots) -> bool:
    """Return whether the last change of the concurrency has shown that more does not help."""
    now, before = full.lately, full.before_tuning
    if before is None:
        return False
    if before.slots < now.slots:
        return now.seconds_each >= _SLOWER * before.seconds_each
    # It was lowered, as by an undo.
    gain = before.slots / before.seconds_each / now.rate
    return before.failed >= _FAILING or gain < _least_gain(before.count, now.count, before.slots / now.slots)


def _least_gain(calls: int, other_calls: int, factor: float) -> float:
    """Return from which ratio two rates differ by more than chance, if the slots differ by `factor`."""
    chance = 2.5 * sqrt(1 / max(1, calls) + 1 / max(1, other_calls))
    return max(_GAIN, min(1 + chance, sqrt(factor)))


def _offer(status: Status, node: NodeStatus, full: FullSlots) -> Iterator[Advice]:
    present = full.lately.slots
    factor = max((each for each in _FACTORS if each <= _factor(full) and each * present <= _MOST_SLOTS), default=None)
    if factor is None:
        return
    slots, new = node.slots or present, factor * present
    price = f"{_FACTORS[factor]} as many calls at once"
    if (shards := slots // present) > 1:
        price += f": up to {new * shards:,} on {shards} shards"
    elif present == 1:
        price = f"{new} calls at once, no longer one after the other"
    if (limit := full.next_limit) is not None and limit.load * min(factor, _known_demand(full) or factor) >= 1:
        price += f"; {limit.node} {'should' if _is_read_flat_out(status, node) else 'may'} then be the limit"
    in_use = "its only slot is in use" if slots == 1 else f"its {slots:,} slots are in use"
    port = f"{node.name}.error"
    # Otherwise one failed call ends the run, and no rollback helps then.
    survives_refusal = node.supervision is not None or any(edge.source == port for edge in status.edges)
    yield offer(
        status,
        "slots",
        node.name,
        diagnosis=f"{node.name} is the bottleneck: {in_use}",
        tuning={node.name: {"concurrency": new}},
        label=f"Raise concurrency to {new:,}",
        price=price,
        warning="" if survives_refusal else f"if the other side refuses a call, the run fails: connect {port}",
    )


def _factor(full: FullSlots) -> int:
    """Return by how much to multiply the slots: by what arrives if that is known, and at most by four."""
    needed = _HEADROOM * (_known_demand(full) or inf)
    return next((each for each in _FACTORS if each >= needed), max(_FACTORS))


def _known_demand(full: FullSlots) -> float | None:
    """Return how many times as many items arrive as the node manages; None without a backlog that has grown."""
    return full.peak_demand if full.peak_demand is not None and full.peak_demand >= 1.1 else None


class ThroughputMeasurement:
    """Measures how many items a second come through a node after it has got more slots."""

    figure = "items a second"

    def __init__(self, advice: Advice, before: Status) -> None:
        self._name = advice.node
        node = before.node(self._name)
        self._failed_before = node.full_slots.lately.failed if node.full_slots else 0.0
        self._calls_before = node.full_slots.lately.count if node.full_slots else 0
        present = before.tunable.get(self._name, {}).get("concurrency")
        self._factor = advice.tuning[self._name]["concurrency"] / (present or 1)
        self._batch = int(before.tunable.get(self._name, {}).get("batch") or 1)
        self._call_seconds = _call_seconds(node) * self._batch
        self.before = _rate_of(node)
        self._least_seconds = _WAVES_SECONDS if node.full_slots and node.full_slots.is_fed_in_waves else 3.0
        self._was_falling_behind = (_demand(node) or 0.0) >= _KEEPING_UP
        self._changed: Status | None = None
        """The first Status with the change, or after a pause."""
        self._first: Status | None = None
        """The first Status after the queues have filled again."""
        self._last: Status | None = None

    def text_of(self, value: float) -> str:
        """Return a rate in about three digits."""
        return f"{value:,.0f}" if value >= 20 else f"{value:.2g}"

    def interrupt(self) -> None:
        """Begin again."""
        self._changed = self._first = self._last = None

    def observe(self, status: Status) -> InterimResult:
        """Wait for a few rounds of calls, and then count for some more."""
        self._changed = self._changed or status
        if self._first is None:
            if status.uptime - self._changed.uptime >= max(1.5, 2 * self._call_seconds):
                self._first = status
            return InterimResult("measuring", f"the new slots of {self._name} are filling")
        self._last = status
        seconds, calls = self._span(self._first, status)
        has_lasted = seconds >= max(self._least_seconds, 4 * self._call_seconds)
        has_rounds = has_lasted and calls >= max(20, 3 * self._slots_used(status))
        # While the slots stay full, their next figures tell whether the backlog shrinks.
        node = status.node(self._name)
        awaits_figures = self._was_falling_behind and (node.load or 0.0) >= _FULL and node.full_slots is None
        if (has_rounds and not awaits_figures) or seconds >= max(60.0, 30 * self._call_seconds):
            return self._judge(self._first, status)
        return InterimResult("measuring", f"counting the items that come through {self._name}")

    def conclude(self, status: Status) -> InterimResult | None:
        """Blame the change if the node has failed the run. Else judge by what was counted while it was running."""
        if status.node(self._name).state == "failed":
            return InterimResult(
                "worse", f"{self._name} has failed since it makes more calls at once, and so has the run"
            )
        if self._first is None or self._last is None:
            return None
        seconds, calls = self._span(self._first, self._last)
        is_enough = seconds >= max(1.0, 2 * self._call_seconds) and calls >= max(20, 2 * self._slots_used(self._last))
        return self._judge(self._first, self._last) if is_enough else None

    def _slots_used(self, status: Status) -> float:
        node = status.node(self._name)
        return (node.slots or 1) * (node.load or 0.0)

    def _span(self, first: Status, last: Status) -> tuple[float, int]:
        """Return the seconds and the calls between two Statuses."""
        return last.uptime - first.uptime, items_taken(last.node(self._name)) - items_taken(first.node(self._name))

    def _judge(self, first: Status, last: Status) -> InterimResult:
        name, node = self._name, last.node(self._name)
        seconds, calls = self._span(first, last)
        failed = node.errors - first.node(name).errors
        after = max(0, calls - failed) / seconds
        if node.failed_attempts is not None:  # an item that came through may have been refused at first
            results = max(0, node.items_out["out"] - first.node(name).items_out["out"])
            after = results / seconds
            failed = node.failed_attempts - (first.node(name).failed_attempts or 0)
            calls = results // self._batch + failed
        if self.before is None:
            return InterimResult(
                "unknown", f"{name} finishes {self.text_of(after)} items a second, and was idle before", after
            )
        figures = f"{name} finishes {self.text_of(after)} items a second, and did {self.text_of(self.before)} before"
        if failed >= 3 and failed >= calls * (_FAILING + 2 * self._failed_before):
            share = f"{failed:,} of {how_many(max(calls, failed), 'call')}"
            return InterimResult(
                "worse", f"{share} have failed, so the other side may not take so many; {figures}", after
            )
        if (trouble := trouble_of(node)) is not None:
            return InterimResult("did not help", f"{figures}; {trouble.text}", after)
        gain = after / self.before
        other = None if last.bottleneck_node == name else last.bottleneck_node or last.bottleneck_edge
        has_room = (node.load or 0.0) < _FULL
        calls_are_slower = gain < _GAIN and _call_seconds(node) * self._batch >= 2 * self._call_seconds
        if has_room and not (last.bottleneck_node or other) and not calls_are_slower:
            return InterimResult("cured", f"{figures}; it keeps up now", after)
        # If only the rate speaks for the change, it must be clearly higher. Few calls give a rough one.
        least_gain = _GAIN if other else _least_gain(self._calls_before, calls, self._factor)
        if gain < least_gain:
            why = f"{other} is just as slow" if other else "each call takes longer, so the limit is not in its slots"
            return InterimResult(
                "worse" if gain < 1 / least_gain else "did not help", f"{figures}; {node.limited_by or why}", after
            )
        if self._was_falling_behind and (demand := _demand(node)) is not None and demand < _KEEPING_UP:
            return InterimResult("cured", f"{figures}; it catches up now", after)
        if other is not None:
            return InterimResult("moved", f"{figures}; now {other} is the bottleneck", after)
        still = "it is still the bottleneck" if has_room else "its slots are still all in use"
        return InterimResult("better", f"{figures}; {node.limited_by or still}", after)


def _call_seconds(node: NodeStatus) -> float:
    """Return about how long a call of a node takes."""
    if node.full_slots is not None:
        return node.full_slots.lately.seconds_each
    return (node.seconds_each or 0.0) * (node.slots or 1)


def _rate_of(node: NodeStatus) -> float | None:
    """Return how many items a second a node has lately finished without an error; None if it was idle."""
    full = node.full_slots
    if full is not None and full.lately.slots == node.slots:  # on several shards it has the calls of only one
        return full.lately.rate * (1 - full.lately.failed) or None
    if full is not None and full.is_fed_in_waves:  # its load of the last two seconds says little
        return full.finished_on_shards or None
    return node.load / node.seconds_each if node.load and node.seconds_each else None


def _demand(node: NodeStatus) -> float | None:
    return None if node.full_slots is None else node.full_slots.demand
