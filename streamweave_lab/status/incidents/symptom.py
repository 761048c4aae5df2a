"""Symptom: a finding, with what is needed to tell its causes from its effects."""

from __future__ import annotations

from dataclasses import dataclass, replace
from typing import Literal

from streamweave_lab.status.catalogue.causes import CAUSES
from streamweave_lab.status.incidents.incident import Edit
from streamweave_lab.status.signals.figures import Finding

Identity = tuple[str, str | None, str | None]
Weight = Literal["found", "usual", "suspect"]
WEIGHTS: tuple[Weight, ...] = ("found", "usual", "suspect")
Place = tuple[str | None, str]
"""A node, and a family of causes. Symptoms at one place are one incident."""

_FAMILIES = {
    cause: family
    for family, causes in {
        "failure": ("run failed",),
        "loop": ("starved process", "blocked loop"),
        "store": ("store lock lost", "store away", "checkpoint fails", "slow checkpoint"),
        "workers": ("broken link", "shard crashes", "lost quorum", "missing shard"),
        "room": ("growing state", "near limit"),
        "keys": ("hot key",),
        "rules": ("broken rule",),
    }.items()
    for cause in causes
}
RANKS = {cause: rank for rank, cause in enumerate(CAUSES)}


def place_of(cause: str, node: str | None) -> Place:
    """Return the place of a symptom. Most causes at a node concern its flow of items."""
    family = _FAMILIES.get(cause, "flow" if node else cause)
    return None if family == "loop" else node, family


def identity_of(finding: Finding) -> Identity:
    """Return what tells findings apart. Growing state stays one finding when another limit becomes its nearest."""
    return finding.cause, finding.node, finding.limit if finding.cause == "near limit" else None


@dataclass(frozen=True)
class Symptom(Finding):
    """What a rule has seen."""

    weight: Weight = "found"
    """A suspect counts only if it explains another. A usual one never counts, and excuses the steps after it."""
    hint: str = ""
    """Where to look, if it is a root."""
    is_grave: bool = False
    """Whether it is trouble although its cause is a mere change."""
    is_total: bool = False
    """Whether items or event time have stopped there, which explains a lack after it at any time."""
    has_risen: bool = False
    """Of a step: whether some share or volume has gone up."""
    is_held_back: bool = False
    """Of a source: whether it waits for the nodes after it."""
    blur: float = 0.0
    """It may have begun so many seconds after `since`."""
    seen_at: float = 0.0
    """When it was last found, as wall time. The judge sets this."""
    levels: tuple[str, ...] = ()
    """The names of the figures whose present level can be declared normal."""
    runbook: str = ""
    """If this is empty, the runbook of its cause applies."""

    @property
    def place(self) -> Place:
        """Its node, and the family of its cause."""
        return place_of(self.cause, self.node)

    @property
    def identity(self) -> Identity:
        """What tells it from others."""
        return identity_of(self)

    @property
    def is_trouble(self) -> bool:
        """Whether it makes its incident trouble."""
        return self.is_grave or CAUSES[self.cause].level == "trouble"

    def as_root(self, edit: Edit | None) -> Symptom:
        """Return it with its hint, and with the edit that came before it. That says more of a share than a hint."""
        hint = "" if edit and self.cause in ("changed share", "collapsed yield") else self.hint
        clauses = self.sentence, hint, f"this began after {edit}" if edit else ""
        since = max(self.since, edit.at) if edit else self.since
        return replace(self, sentence="; ".join(filter(None, clauses)), since=since)

    def finding(self) -> Finding:
        """Return the part that a Status has."""
        return Finding(self.cause, self.node, self.sentence, self.since, self.limit, self.seconds_left, self.quotes)
