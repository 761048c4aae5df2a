"""The age of data, and the rules for "falling behind" and "old data".

Behind a window, age rises until the window closes. So its growth is measured where event times begin: a slow node
holds its sources back, and their items get old too.
"""

from __future__ import annotations

from math import isfinite

from streamweave_lab.graph.walks import edges_with_times_of, sources_before
from streamweave_lab.helpers.showing import DATES_BEGIN, DATES_END
from streamweave_lab.status.document import NodeStatus, Status
from streamweave_lab.status.signals.look import StatusLook
from streamweave_lab.status.signals.overview import time_text
from streamweave_lab.status.signals.time_series import SteadyGrowth

_HISTORY_SECONDS = 86_400.0
"""A source whose items were older than this when a trend began replays history."""
_LASTING_SECONDS = 15.0
_LOST_SECONDS = 10.0
_FEWEST_ITEMS = 20
_LEAST_RATE = 0.02
_RELIEF = 0.9
"""Data that was too old must get below this share of its `max_age`."""


def age_of(frontier: float, wall: float) -> float | None:
    """Return how far a frontier is behind the clock; None if one of them is a date and the other is not."""
    is_comparable = (DATES_BEGIN < frontier < DATES_END) == (wall > DATES_BEGIN)
    return max(0.0, wall - frontier) if is_comparable and isfinite(frontier) else None


def judge_ages(look: StatusLook) -> None:
    """Note how ages grow, and find the sources that fall behind and the nodes whose data is too old."""
    for node in look.nodes:
        if node.quiet_seconds is not None and node.data_age is not None:
            _judge_origin(look, node, node.data_age - node.quiet_seconds)
        if node.max_age is not None:
            _judge_declared(look, node, node.max_age)


def _judge_origin(look: StatusLook, origin: NodeStatus, age: float) -> None:
    """Judge a source or SetTime by the `age` that it had at its last item. Silence has a diagnosis of its own."""
    advanced_for = max((each.seconds for each in look.trends("frontier", origin.name, origin.frontier)), default=0.0)
    least = 0.0 if ("falling behind", origin.name) in look.standing else _LOST_SECONDS
    lasting = (
        each for each in look.trends("age", origin.name, age) if _LASTING_SECONDS <= each.seconds <= advanced_for
    )
    trend = next((each for each in lasting if each.rate >= _LEAST_RATE and each.gain >= least), None)
    # A long trend outlasts its end, so look for the opposite one too.
    catches_up = any(each.seconds >= _LASTING_SECONDS for each in look.trends("freshness", origin.name, -age))
    look.trends("sent", origin.name, origin.sent or None)
    if trend is None or catches_up or _is_thin(look, origin, trend):
        return
    reached = (edge.target.node.name for edge in edges_with_times_of(look.graph.edges, origin.name))
    for name in (origin.name, *reached):
        look.figures[name]["age_growth"] = max(trend.rate, look.figures[name].get("age_growth", 0.0))
    has_an_end = origin.expected is not None or isfinite(look.ends_in)
    if not has_an_end and not _works_off_a_burst(look, origin) and age - trend.gain < _HISTORY_SECONDS:
        sentence = (
            f"{origin.name} falls behind the clock: its data is {time_text(origin.data_age)} old, and gets "
            f"{time_text(60 * trend.rate)} older each minute; {_remedy(look.status, 'look for a delay before it')}"
        )
        look.find("falling behind", origin.name, sentence)


def _is_thin(look: StatusLook, origin: NodeStatus, trend: SteadyGrowth) -> bool:
    """Return whether the lost time is only a few gaps between items or batches, which chance explains."""
    if not origin.sent or ("falling behind", origin.name) in look.standing:
        return False
    rate = look.courses["sent", origin.name].gain_in(trend.seconds / 4) / (trend.seconds / 4)
    splits = sum(origin.splits.counts.values()) if origin.splits else 1
    return rate * trend.gain < _FEWEST_ITEMS * splits or trend.gain < 2 * (origin.quiet_seconds or 0.0)


def _works_off_a_burst(look: StatusLook, origin: NodeStatus) -> bool:
    """Return whether the backlog shrinks. The last items of a burst are the oldest, although the run catches up."""
    if ("falling behind", origin.name) in look.standing:  # a small backlog shrinks now and then by chance
        return False
    names = {origin.name, *(each.name for each in sources_before(look.graph, origin.name))}
    return sum(look.status.node(name).backlog_growth or 0.0 for name in names) < 0


def _judge_declared(look: StatusLook, node: NodeStatus, max_age: float) -> None:
    age = look.at if node.data_age is None else node.data_age
    allowed = max_age * (_RELIEF if ("old data", node.name) in look.standing else 1)
    if age <= allowed or age - declared_silence(look, node) <= allowed:
        return
    if node.data_age is not None:
        what = f"has data that is {time_text(age)} old"
        remedy = _remedy(look.status, "look for a delay before the sources, or for a long lag= or window")
    else:
        what = f"has had no data with a date for {time_text(age)}"
        remedy = "see that items come, and that time= of their source gives dates, or seconds since 1970"
    look.find("old data", node.name, f"{node.name} {what}, and max_age allows {time_text(max_age)}; {remedy}")


def declared_silence(look: StatusLook, node: NodeStatus) -> float:
    """Return for how long a source that holds a node back has been silent, if the graph's `quiet=` allows that."""
    names = {node.name, *(each.name for each in sources_before(look.graph, node.name))}
    longest = 0.0
    for source in map(look.status.node, names & look.graph._quiet.keys()):
        seconds = source.quiet_seconds or 0.0
        holds_back = node.frontier is None or (source.frontier is not None and source.frontier >= node.frontier)
        if holds_back and (source.quiet_limit is None or seconds <= source.quiet_limit):
            longest = max(longest, seconds)
    return longest


def _remedy(status: Status, otherwise: str) -> str:
    if status.standstill is not None:
        return f"event time stands still, so look at {status.standstill.source}"
    if slowest := status.bottleneck_node or status.bottleneck_edge:
        return f"{slowest} sets the pace, so make it faster"
    return otherwise
