"""The recent yields, the rule for "no matches", and the warning at the end of a run in which nothing matched.

The *yield* of a node is the share of the items that it has judged which it has passed on or matched.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Iterable, Iterator
from math import inf
from typing import NamedTuple

from streamweave_lab.graph.facts import Facts, declared_facts
from streamweave_lab.graph.graph import Graph
from streamweave_lab.helpers.showing import how_many
from streamweave_lab.status.document import EventStatus, NodeStatus, Status
from streamweave_lab.status.signals.look import StatusLook

NO_MATCHES = "data.no_matches"
_EXPLAINING = ("data.keys_never_match", "data.row_after_item", "data.no_such_field")
_RECENT_SECONDS = 30.0
_SAMPLE = 200
"""The recent items of a node are those of `_RECENT_SECONDS`, but at least so many."""
_LARGE_SAMPLE = 1000
"""So many items without any match are enough at once."""
_FEWEST_AT_THE_END = 20
"""Among fewer items, a lack of matches may be chance."""
_LITTLE = 0.05
"""A node that usually passes less than this share may pass nothing for long."""
_FEWEST_MISSING = 20
_COLLAPSE = 10
"""A yield has collapsed below a tenth of its usual share."""

Tally = tuple[str, int | None, int | None]
"""The name of a node, and how many items it has judged and passed."""


class _Mark(NamedTuple):
    at: float = 0.0
    judged: int = 0
    passed: int = 0


class Yields:
    """Follows the yields in one run."""

    def __init__(self) -> None:
        self._marks: dict[str, deque[_Mark]] = {}
        """By node: its counters, from where its recent items begin."""
        self._firsts: dict[str, _Mark] = {}
        """By node: its counters after its first few items. After a resume, these may have matched long before."""

    def judge(self, look: StatusLook) -> None:
        """Note the recent yields, and find the nodes that match nothing."""
        for node in look.nodes:
            if node.judged:
                now = _Mark(look.at, node.judged, node.passed or 0)
                start = self._start_of_recent(node.name, now)
                share = (now.passed - start.passed) / (now.judged - start.judged)
                look.figures[node.name]["recent_yield"] = min(1.0, share)
                self._judge_matches(look, node, now)

    def _judge_matches(self, look: StatusLook, node: NodeStatus, now: _Mark) -> None:
        """Find a node that matches nothing, and has matched too little for a past yield."""
        if now.judged <= _SAMPLE and 0 < now.passed < _FEWEST_MISSING:
            self._firsts[node.name] = now
        first = self._firsts.get(node.name, _Mark())
        judged = now.judged - first.judged
        enough = _SAMPLE if now.at >= _RECENT_SECONDS and not now.passed else _LARGE_SAMPLE
        facts = look.facts[node.name]
        if matches(facts) and now.passed == first.passed and judged >= enough and not _reads_history(look):
            look.find("no matches", node.name, _no_matches_sentence(node.name, facts, judged))

    def _start_of_recent(self, node: str, now: _Mark) -> _Mark:
        marks = self._marks.get(node)
        if marks is None or now.judged < marks[-1].judged or now.passed < marks[-1].passed:  # a shard has gone back
            marks = self._marks[node] = deque([_Mark()])
        if now.judged - marks[-1].judged >= _SAMPLE / 10:
            marks.append(now)
        while len(marks) > 1 and now.judged - marks[1].judged >= _SAMPLE and now.at - marks[1].at >= _RECENT_SECONDS:
            marks.popleft()
        return marks[0]


def may_saturate(facts: Facts, passed: int, keys: int | None) -> bool:
    """Return whether a node has passed little more than the keys that it remembers. Perhaps there are no others."""
    return not matches(facts) and passed < 3 * (keys or 0)


def has_collapsed(usual: float, judged: float, passed: float) -> bool:
    """Return whether so few items have passed that chance cannot explain it, given the `usual` share."""
    expected = usual * judged
    return usual >= _LITTLE and expected >= _FEWEST_MISSING and passed < expected / _COLLAPSE


def _reads_history(look: StatusLook) -> bool:
    """Return whether the run reads a finite input as fast as it can. That may be sorted, with all matches together."""
    return look.ends_in < inf and look.status.bottleneck is not None


def tallies_in(status: Status) -> list[Tally]:
    """Return the counters of all nodes."""
    return [(node.name, node.judged, node.passed) for node in status.nodes]


def warnings_at_the_end(
    graph: Graph, tallies: Iterable[Tally], events: Iterable[EventStatus]
) -> Iterator[tuple[str, str]]:
    """Yield the name and a sentence for each join or Lookup that has matched nothing, unless an event has said why."""
    explained = {each.node for each in events if each.event in _EXPLAINING}
    for name, judged, passed in tallies:
        if judged and judged >= _FEWEST_AT_THE_END and not passed and name not in explained:
            facts = declared_facts(graph[name])
            if matches(facts):
                yield name, _no_matches_sentence(name, facts, judged)


def matches(facts: Facts) -> bool:
    """Return whether a node looks for a partner or a row for each item."""
    return facts.matches_keys or "unmatched" in facts.counters


def _no_matches_sentence(node: str, facts: Facts, judged: int) -> str:
    what = "the keys and the event times of its inputs" if facts.matches_keys else "their keys with those of its table"
    return f"{node} has matched none of {how_many(judged, 'item')}; compare {what}"
