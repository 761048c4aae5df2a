"""Judge whether a run does worse after a configuration change than before it, so that the change is rolled back.

A run does worse if it has a new reason not to be ready, if a node has restarted, or if a node rejects a clearly larger
share of its items or must try them again. The judgement compares readings of the nodes' counters, each of which is a
`Health`.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import astuple, dataclass, field
from operator import sub

FEWEST_ERRORS = 3
"""Fewer new errors of a node than this do not count as worse."""
MARGIN = 0.01
"""The share of rejected items may double, and rise by this much more, before that counts as worse."""

ENOUGH_ITEMS = 100
"""After this many items the usual share of rejected items of a node is known."""


@dataclass(frozen=True)
class Work:
    """The counters of one node. `errors` are the items that it has rejected."""

    items: int = 0
    errors: int = 0
    restarts: int = 0
    failed_attempts: int = 0
    """An attempt for a batch counts for each of its items."""


@dataclass(frozen=True)
class Health:
    """How a run is doing at one moment."""

    nodes: Mapping[str, Work] = field(default_factory=dict)
    reasons: tuple[str, ...] = ()
    """Why the run is not ready."""


@dataclass(frozen=True)
class Verdict:
    """The result of watching a run after a change."""

    seconds: float
    """For how long the run was watched."""
    worse: tuple[str, ...] = ()
    """A sentence for each way in which the run does worse."""
    cut_short: str | None = None
    """Why watching ended early; None if it did not."""


def baseline(at_last_change: Health, now: Health) -> Health:
    """Return what a run has done since its last change. The next change is judged against that.

    A node that has handled few items since then is judged by everything it has done.
    """
    nodes = {}
    for name, total in now.nodes.items():
        recent = _work_between(at_last_change.nodes.get(name, Work()), total)
        nodes[name] = recent if recent.items >= ENOUGH_ITEMS else total
    return Health(nodes, now.reasons)


def regressions(usual: Health, at_change: Health, now: Health) -> tuple[str, ...]:
    """Return a sentence for each way in which a run has done worse since a change. `usual` is its `baseline`."""
    sentences = [f"it is not ready: {reason}" for reason in now.reasons if reason not in usual.reasons]
    for name, total in now.nodes.items():
        recent = _work_between(at_change.nodes.get(name, Work()), total)
        before = usual.nodes.get(name, Work())
        if rise := _rise(before.errors, before.items, recent.errors, recent.items):
            sentences.append(f"{name} refuses {rise}")
        elif rise := _rise(before.failed_attempts, before.items, recent.failed_attempts, recent.items):
            sentences.append(f"{name} has failed attempts for {rise}")
        if recent.restarts > 0:
            sentences.append(f"{name} has failed and begins again")
    return tuple(sentences)


def _work_between(earlier: Work, later: Work) -> Work:
    return Work(*map(sub, astuple(later), astuple(earlier)))


def _rise(usual_failures: int, usual_items: int, failures: int, items: int) -> str:
    """Return the share of failures in words if it is clearly higher than usual, and else ""."""
    share = failures / max(items, failures, 1)
    usual_share = usual_failures / max(usual_items, usual_failures, 1)
    is_worse = failures >= FEWEST_ERRORS and share > 2 * usual_share + MARGIN
    return f"{share:.0%} of its items, up from {usual_share:.1%}" if is_worse else ""
