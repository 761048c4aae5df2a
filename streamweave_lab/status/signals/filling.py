"""The rules for "growing state" and "near limit".

While state grows, a window that will close looks like a leak. So each node declares for how long it keeps an entry,
and growth counts only if it reaches a limit before that, and before the input ends.
"""

from __future__ import annotations

from math import inf
from typing import NamedTuple

from streamweave_lab.graph.facts import declared_facts
from streamweave_lab.helpers.durations import HOUR
from streamweave_lab.helpers.showing import byte_size
from streamweave_lab.status.document import NodeStatus, Status
from streamweave_lab.status.signals.figures import Limit
from streamweave_lab.status.signals.look import StatusLook
from streamweave_lab.status.signals.overview import amount_text, time_text
from streamweave_lab.status.signals.retained_logs import FULL_RATIO, LOG, is_large, log_sentence
from streamweave_lab.status.signals.time_series import SteadyGrowth

_NEAR = 5
"""A limit is near if it is reached within so many times the seconds for which the trend has lasted."""
_FORESEEABLE = 300
"""No forecast reaches further than so many times those seconds, unless it is part of a finding."""
_LASTING_SECONDS = 15.0
_LONG_SECONDS = 600.0
_LOG_SECONDS = 60.0
"""A server releases its log in steps, so shorter growth means nothing."""
_MANY_BYTES = 16e6
_NOISE = 0.25
"""An estimate of bytes may change by this share without a reason."""
_NOTABLE_SHARE = 0.25
"""A state is named if it has this share in the growth of memory."""
_FULL_RATIOS = {"memory": 0.85, "disk": 0.95, LOG: FULL_RATIO}
_FULL_RATIO = 0.9
_AMPLE_BYTES = 1e9
_RELIEF = 0.05
"""A limit that was nearly used up must get this much emptier before its finding ends."""
_LIMIT_NAMES = {"memory": "memory", "disk": "the store's disk", "hold": "its hold", "files": "its list of files"}


class _Growth(NamedTuple):
    """How the state of a node grows."""

    trends: list[SteadyGrowth]
    """In bytes."""
    has_new_entries: bool
    goes_on_for: float
    """The seconds until entries leave as fast as they come."""


def judge_filling(look: StatusLook) -> None:
    """Note how states grow and when limits are reached, and find those that matter."""
    growths = {node.name: _growth_of(look, node) for node in look.nodes if node.state_keys is not None}
    nearing = {limit: _forecast(look, limit, growths) for limit in look.status.limits}
    for name, growth in growths.items():
        if growth.trends:
            _judge_state(look, look.status.node(name), growth, nearing)
    blamed = {(each.limit, None if each.limit == "memory" else each.node) for each in look.findings}
    for limit, trend in nearing.items():
        if _is_nearly_used_up(look, limit) or (trend and (limit.name, limit.node) not in blamed):
            left = look.seconds_left.get((limit.name, limit.node), inf)
            look.find("near limit", limit.node, _limit_sentence(look, limit, trend, left), limit.name, left)
    for node in look.nodes:
        if node.retained_log_bytes is not None and node.retained_log_limit_bytes is None:
            _judge_unlimited_log(look, node)


def _judge_unlimited_log(look: StatusLook, node: NodeStatus) -> None:
    """Find a large log that grows steadily. It stays found until it shrinks."""
    trends = _lasting_growth_of_log(look, look.trends(LOG, node.name, node.retained_log_bytes))
    has_stayed = ("near limit", node.name) in look.standing and look.courses[LOG, node.name].gain_in(_LOG_SECONDS) >= 0
    if is_large(node) and (has_stayed or any(each.is_rising for each in trends)):
        forecast = _forecast_text("byte", trends[0] if trends else None, inf)
        look.find("near limit", node.name, log_sentence(look.status, node, forecast), LOG)


def _lasting_growth_of_log(look: StatusLook, trends: list[SteadyGrowth]) -> list[SteadyGrowth]:
    """Leave out the growth between two checkpoints, which each of them takes back."""
    every = look.status.checkpoint and look.status.checkpoint.every
    return [each for each in trends if each.seconds >= max(_LOG_SECONDS, 2 * (every or 0.0))]


def _growth_of(look: StatusLook, node: NodeStatus) -> _Growth:
    """Go by the entries, which are exact. If they do not grow, their values may."""
    entries, size = node.state_keys or 1, node.state_bytes or 0
    entry_bytes = _entry_bytes(node)
    of_entries = [each.times(entry_bytes) for each in look.trends("entries", node.name, entries)]
    of_values = look.trends("entry bytes", node.name, entry_bytes or None)
    of_bytes = [each.times(entries) for each in of_values if each.gain > _NOISE * entry_bytes]
    pace = max([1.0, *(each.rate for each in look.trends("frontier", node.name, node.frontier))])
    if not size or not (trends := of_entries or of_bytes):
        return _Growth([], False, 0.0)
    state = declared_facts(look.graph[node.name]).state
    keeps_for = inf if state is None or state.remedy else state.keeps_for
    return _Growth(trends, bool(of_entries), keeps_for / pace - size / trends[0].rate)


def _entry_bytes(node: NodeStatus) -> float:
    return (node.state_bytes or 0) / (node.state_keys or 1)


def _forecast(look: StatusLook, limit: Limit, growths: dict[str, _Growth]) -> SteadyGrowth | None:
    """Note when a limit is reached. Return the trend of its use if that is near."""
    trends = look.trends(limit.name, limit.node, limit.used)
    goes_on_for = look.ends_in
    if limit.name == "memory":  # only what no state explains, and what is not a neighbour's in the same container
        beside = max((each.rate for each in look.trends("beside", None, _bytes_beside_state(look.status))), default=0)
        trends = [each for each in trends if beside >= each.rate / 2]
    elif limit.name == "disk":  # others write to it too, in bursts
        trends = [each for each in trends if each.seconds >= 4 * _LASTING_SECONDS]
    elif limit.name == LOG:
        trends = _lasting_growth_of_log(look, trends)
    elif limit.name == "hold" and limit.node in growths:
        counts_state = limit.unit == look.status.node(limit.node).state_unit
        goes_on_for = min(goes_on_for, growths[limit.node].goes_on_for if counts_state else 0.0)
    for trend in trends:
        left = _room_in(limit) / trend.rate
        if left < goes_on_for and _is_near(look, limit.node, trend, left):
            look.seconds_left[limit.name, limit.node] = left
            return trend
        if left < goes_on_for and _is_foreseeable(trend, left):
            look.seconds_left.setdefault((limit.name, limit.node), left)
    return None


def _judge_state(
    look: StatusLook, node: NodeStatus, growth: _Growth, nearing: dict[Limit, SteadyGrowth | None]
) -> None:
    """Note the growth of a node's state, and find it if it fills the memory or the node never forgets."""
    if growth.goes_on_for == inf and growth.trends[0].seconds >= _LASTING_SECONDS:
        look.figures[node.name]["state_growth"] = growth.trends[0].rate * HOUR
    own = (each for each in nearing if (each.node, each.unit) == (node.name, node.state_unit))
    hold = next(own, None) if node.keeps_for_ever and growth.has_new_entries else None
    for trend in growth.trends:
        lefts = {"memory": _room_for_state(look.status) / trend.rate}
        if hold is not None:
            lefts[hold.name] = _room_in(hold) / max(1, hold.used) * (node.state_bytes or 0) / trend.rate
        limit = min(lefts, key=lefts.__getitem__)
        left = lefts[limit]
        if left <= min(growth.goes_on_for, look.ends_in) and _matters(look, node, trend, left):
            look.figures[node.name]["state_growth"] = trend.rate * HOUR
            sentence = _state_sentence(node, growth, trend, limit, left)
            look.find("growing state", node.name, sentence, limit if left < inf else None, left)
            if left < inf:
                subject = (limit, None if limit == "memory" else node.name)
                look.seconds_left[subject] = min(left, look.seconds_left.get(subject, inf))
            return


def _matters(look: StatusLook, node: NodeStatus, trend: SteadyGrowth, left: float) -> bool:
    if _is_near(look, node.name, trend, left):
        return True
    if not node.keeps_for_ever or trend.seconds < _LASTING_SECONDS:
        return False
    if ("growing state", node.name) in look.standing:
        return True
    return trend.is_rising and (trend.gain >= _MANY_BYTES or _is_foreseeable(trend, left))


def _is_near(look: StatusLook, node: str | None, trend: SteadyGrowth, left: float) -> bool:
    if look.standing & {("near limit", node), ("growing state", node)}:
        return left <= 4 * _NEAR * trend.seconds
    return trend.is_rising and left <= _NEAR * trend.seconds


def _is_foreseeable(trend: SteadyGrowth, left: float) -> bool:
    return trend.seconds >= _LONG_SECONDS and left <= _FORESEEABLE * trend.seconds


def _is_nearly_used_up(look: StatusLook, limit: Limit) -> bool:
    if limit.unit == "byte" and limit.name != LOG and _room_in(limit) > _AMPLE_BYTES:
        return False
    relief = _RELIEF if ("near limit", limit.node) in look.standing else 0.0
    return limit.ratio >= _FULL_RATIOS.get(limit.name, _FULL_RATIO) - relief


def _room_in(limit: Limit) -> int:
    return max(0, limit.most - limit.used)


def _room_for_state(status: Status) -> float:
    """Return the bytes by which state can still grow. The workers of one machine or container share their room."""
    rooms = {}
    for process in [each for each in status.processes if each.is_worker] or status.processes:
        if process.memory is not None:
            is_shared = process.limited_by in ("machine", "cgroup")
            rooms[process.name.rpartition(":")[0] if is_shared else process.name] = _room_in(process.memory)
    return min(rooms.values()) * len(rooms) if rooms else inf


def _bytes_beside_state(status: Status) -> int:
    resident = sum(each.memory_bytes or 0 for each in status.processes)
    return resident - sum(node.state_bytes or 0 for node in status.nodes)


def _state_sentence(node: NodeStatus, growth: _Growth, trend: SteadyGrowth, limit: str, left: float) -> str:
    unit = node.state_unit or "key"
    if not growth.has_new_entries:
        how, remedy = "keeps ever larger values", "let it keep a summary, or only the newest part"
    elif node.keeps_for_ever:
        how, remedy = f"never forgets {'an' if unit == 'item' else 'a'} {unit}", node.keeps_for_ever
    elif node.inserts is not None:  # it must not forget a row
        how, remedy = f"keeps ever more {unit}s", "let fewer rows or fields reach it, or give the process more memory"
    else:
        how, remedy = f"keeps ever more {unit}s", "let it forget them sooner, or give the process more memory"
    forecast = f"; {_LIMIT_NAMES.get(limit, limit)} is full in about {time_text(left)}" if left < inf else ""
    return f"{node.name} {how}, and grows by {byte_size(_hourly(trend))} an hour{forecast}; {remedy}"


def _limit_sentence(look: StatusLook, limit: Limit, trend: SteadyGrowth | None, left: float) -> str:
    forecast = _forecast_text(limit.unit, trend, left)
    if limit.name == LOG and limit.node:
        return log_sentence(look.status, look.by_name[limit.node], forecast)
    name = _LIMIT_NAMES.get(limit.name, limit.name)
    text = f"{limit.node}: {name}" if limit.node else name
    text += f" is at {limit.ratio:.0%} of {amount_text(limit.most, limit.unit)}{forecast}"
    if limit.name == "memory":
        if trend is not None:
            return f"{text}; {_what_takes_memory(look, trend)}"
        largest = max(look.status.nodes, key=lambda node: node.state_bytes or 0)
        if largest.state_bytes:
            text += f"; {largest.name} has the largest state, {byte_size(largest.state_bytes)}"
    return f"{text}; {limit.remedy}" if limit.remedy else text


def _forecast_text(unit: str, trend: SteadyGrowth | None, left: float) -> str:
    growth = "" if trend is None else f", and grows by {amount_text(_hourly(trend), unit)} an hour"
    return f"{growth}; it is full in about {time_text(left)}" if left < inf else growth


def _what_takes_memory(look: StatusLook, trend: SteadyGrowth) -> str:
    """Name a state that has a share in this growth. Behind an exchange it grows in leaps, so it may have no trend."""
    gains = {
        node.name: _entry_bytes(node) * look.courses["entries", node.name].gain_in(trend.seconds)
        for node in look.nodes
        if node.state_keys
    }
    name = max(gains, key=gains.__getitem__, default=None)
    if name is None or gains[name] < _NOTABLE_SHARE * trend.gain:
        return "no node's state explains that, so look for a list or cache in your own code"
    share = min(1.0, gains[name] / trend.gain)
    remedy = look.status.node(name).keeps_for_ever or "let it keep less, or give the process more memory"
    return f"about {share:.0%} of that growth is the state of {name}; {remedy}"


def _hourly(trend: SteadyGrowth) -> int:
    """Return the growth of an hour, rounded to two digits."""
    return round(float(f"{trend.rate * HOUR:.2g}"))
