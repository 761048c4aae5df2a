"""Judge whether a run does worse after a configuration change than before it, so that the change is rolled back.

A run does worse if it has a new reason not to be ready, if a node has restarted, if a node rejects a clearly larger
share of its items or must try them again, or if a rule of an Expect falls short. The judgement compares readings of the
nodes' counters, each of which is a `HealthReading`. A much worse latency or yield is a *setback*: it may be intended,
so it counts only if the caller asks.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field, replace
from typing import Any

from streamweave_lab.graph.facts import Facts
from streamweave_lab.graph.values.shares import shortfall_text
from streamweave_lab.status.signals.durations import percentile
from streamweave_lab.status.signals.overview import time_text
from streamweave_lab.status.signals.rule_counts import RuleStatus
from streamweave_lab.status.signals.rules import has_worsened
from streamweave_lab.status.signals.yields import has_collapsed, may_saturate

FEWEST_ERRORS = 3
"""Fewer new errors of a node than this do not count as worse."""
MARGIN = 0.01
"""The share of rejected items may double, and rise by this much more, before that counts as worse."""

ENOUGH_ITEMS = 100
"""After this many items the usual share of rejected items of a node is known."""

_SLOWER = 3
_PERCENTILES = (("median latency", 0.5, 5, 0.05), ("99th percentile of latency", 0.99, 300, 1.0))
"""The name and share of each, the items that it needs, and the fewest seconds by which it must rise."""


@dataclass(frozen=True)
class NodeWork:
    """The counters of one node. `errors` are the items that it has rejected."""

    items: int = 0
    errors: int = 0
    restarts: int = 0
    failed_attempts: int = 0
    """An attempt for a batch counts for each of its items."""
    judged: int = 0
    passed: int = 0
    may_saturate: bool = False
    """Whether its yield may fall without any change."""
    latencies: Mapping[int, int] = field(default_factory=dict)
    """Of a sink: the counts of its histogram."""
    rules: Mapping[str, RuleStatus] = field(default_factory=dict)

    def with_signals(self, facts: Facts, signals: Mapping[str, Any]) -> NodeWork:
        """Return it with the yield, latency and rules from these fields of a `NodeStatus`."""
        passed = signals["passed"] or 0
        return replace(
            self,
            judged=signals["judged"] or 0,
            passed=passed,
            may_saturate=may_saturate(facts, passed, signals["state_keys"]),
            latencies=signals["latency"].counts if signals["latency"] else {},
            rules={rule.name: replace(rule, examples=()) for rule in signals["rules"] or ()},
        )


@dataclass(frozen=True)
class HealthReading:
    """How a run is doing at one moment."""

    nodes: Mapping[str, NodeWork] = field(default_factory=dict)
    reasons: tuple[str, ...] = ()
    """Why the run is not ready."""


@dataclass(frozen=True)
class WatchVerdict:
    """The result of watching a run after a change."""

    seconds: float
    """For how long the run was watched."""
    worse: tuple[str, ...] = ()
    """A sentence for each way in which the run does worse."""
    cut_short: str | None = None
    """Why watching ended early; None if it did not."""
    notes: tuple[str, ...] = ()
    """The setbacks that are only reported."""


def baseline(at_last_change: HealthReading, now: HealthReading) -> HealthReading:
    """Return what a run has done since its last change. The next change is judged against that.

    A node that has handled few items since then is judged by everything it has done.
    """
    nodes = {}
    for name, total in now.nodes.items():
        recent = _work_between(at_last_change.nodes.get(name, NodeWork()), total)
        nodes[name] = recent if recent.items >= ENOUGH_ITEMS else total
    return HealthReading(nodes, now.reasons)


def regressions(usual: HealthReading, at_change: HealthReading, now: HealthReading) -> tuple[str, ...]:
    """Return a sentence for each way in which a run has done worse since a change. `usual` is its `baseline`."""
    sentences = [f"it is not ready: {reason}" for reason in now.reasons if reason not in usual.reasons]
    for name, total in now.nodes.items():
        recent = _work_between(at_change.nodes.get(name, NodeWork()), total)
        before = usual.nodes.get(name, NodeWork())
        if rise := _rise(before.errors, before.items, recent.errors, recent.items):
            sentences.append(f"{name} refuses {rise}")
        elif rise := _rise(before.failed_attempts, before.items, recent.failed_attempts, recent.items):
            sentences.append(f"{name} has failed attempts for {rise}")
        if recent.restarts > 0:
            sentences.append(f"{name} has failed and begins again")
        sentences += (
            f"in {name}, {shortfall_text(rule.name, rule.checked, rule.broken, rule.at_least)}"
            for rule in recent.rules.values()
            if has_worsened(before.rules.get(rule.name, RuleStatus(rule.name, rule.at_least)), rule)
        )
    return tuple(sentences)


def setbacks(usual: HealthReading, at_change: HealthReading, now: HealthReading) -> Iterator[str]:
    """Yield a sentence for each yield and latency that has been much worse since a change."""
    for name, total in now.nodes.items():
        recent = _work_between(at_change.nodes.get(name, NodeWork()), total)
        before = usual.nodes.get(name, NodeWork())
        share = before.passed / max(1, before.judged)
        if not before.may_saturate and has_collapsed(share, recent.judged, recent.passed):
            yield f"the yield of {name} is {recent.passed / recent.judged:.1%}, down from {share:.0%}"
        items = min(sum(each.latencies.values()) for each in (before, recent))
        for words, rank, fewest, margin in _PERCENTILES:
            old, new = (percentile(each.latencies, rank) or 0.0 for each in (before, recent))
            if items >= fewest and new > max(_SLOWER * old, old + margin):
                yield f"the {words} at {name} is {time_text(new)}, up from {time_text(old)}"
                break


def _work_between(earlier: NodeWork, later: NodeWork) -> NodeWork:
    counters = ("items", "errors", "restarts", "failed_attempts", "judged", "passed")
    rises = {name: getattr(later, name) - getattr(earlier, name) for name in counters}
    rules = {name: rule.since(earlier.rules.get(name)) for name, rule in later.rules.items()}
    return replace(later, **rises, rules=rules, latencies=dict(Counter(later.latencies) - Counter(earlier.latencies)))


def _rise(usual_failures: int, usual_items: int, failures: int, items: int) -> str:
    """Return the share of failures in words if it is clearly higher than usual, and else ""."""
    share = failures / max(items, failures, 1)
    usual_share = usual_failures / max(usual_items, usual_failures, 1)
    is_worse = failures >= FEWEST_ERRORS and share > 2 * usual_share + MARGIN
    return f"{share:.0%} of its items, up from {usual_share:.1%}" if is_worse else ""
