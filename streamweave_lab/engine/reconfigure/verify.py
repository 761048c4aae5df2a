"""Judge whether a run does worse after a configuration change than before it."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field

FEWEST_ERRORS = 3
"""Fewer new errors of a node than this do not count as worse."""
MARGIN = 0.01
"""The share of rejected items may double, and rise by this much more, before that counts as worse."""

ENOUGH_ITEMS = 100
"""After this many items the usual share of rejected items of a node is known."""


@dataclass(frozen=True)
class Work:
    """What one node has done since the run began."""

    items: int = 0
    errors: int = 0
    restarts: int = 0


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
    worse: tuple[str, ...] = ()
    """A sentence for each way in which the run does worse."""
    cut_short: str | None = None
    """Why watching ended early; "" if it did not."""


def since(last: Health, now: Health) -> Health:
    """Return what a run has done since its last change, to judge the next one.

    A node that has done little since then is judged by everything it has done.
    """
    nodes = {}
    for name, work in now.nodes.items():
        past = last.nodes.get(name, Work())
        fresh = Work(work.items - past.items, work.errors - past.errors, work.restarts - past.restarts)
        nodes[name] = fresh if fresh.items >= ENOUGH_ITEMS else work
    return Health(nodes, now.reasons)


def worse(before: Health, applied: Health, now: Health) -> tuple[str, ...]:
    """Describe in which ways a run does worse since a change was applied than before it was requested."""
    found = [f"it is not ready: {reason}" for reason in now.reasons if reason not in before.reasons]
    for name, work in now.nodes.items():
        start, past = applied.nodes.get(name, Work()), before.nodes.get(name, Work())
        errors, items = work.errors - start.errors, work.items - start.items
        share, usual = _share(errors, items), _share(past.errors, past.items)
        if errors >= FEWEST_ERRORS and share > 2 * usual + MARGIN:
            found.append(f"{name} refuses {share:.0%} of its items, up from {usual:.1%}")
        if work.restarts > start.restarts:
            found.append(f"{name} has failed and begins again")
    return tuple(found)


def _share(errors: int, items: int) -> float:
    return errors / max(items, errors, 1)
