"""Effect: what a change has brought, as one figure before and after it, and a verdict."""

from __future__ import annotations

from dataclasses import dataclass
from math import inf
from typing import Literal, Protocol

from streamweave_lab.helpers.showing import printable
from streamweave_lab.status.document import NodeStatus, Status

Verdict = Literal["measuring", "cured", "moved", "better", "did not help", "worse", "unknown"]


@dataclass(frozen=True, repr=False)
class Effect:
    """What the change of an Advice has brought."""

    verdict: Verdict
    """One of these:

    - "measuring": it is too early to tell.
    - "cured": the cause is gone.
    - "moved": it is gone here, and another node sets the pace or holds event time back now.
    - "better": the figure has improved, and the cause is still there.
    - "did not help" and "worse": consider `run.rollback()`, unless the sentence says that the change was taken back.
    - "unknown": the run ended, the time was up, or another change came, before enough was seen.
    """
    sentence: str
    figure: str
    """What was measured, such as "items a second"."""
    before: float | None
    after: float | None
    """None until it is known."""
    before_text: str
    after_text: str
    """The figures for people, such as "40" or "3.2 %"; empty if they are not known."""

    @property
    def is_final(self) -> bool:
        """Whether the measuring is over."""
        return self.verdict != "measuring"

    @property
    def has_helped(self) -> bool:
        """Whether the verdict is "cured", "moved" or "better"."""
        return self.verdict in ("cured", "moved", "better")

    def __str__(self) -> str:
        return printable(f"{self.verdict}: {self.sentence}")

    __repr__ = __str__


@dataclass(frozen=True)
class InterimResult:
    """What a Measurement has found so far."""

    verdict: Verdict
    sentence: str
    after: float | None = None


class Measurement(Protocol):
    """Measures the effect of one kind of change. It is made from the Advice and the Status before the change."""

    figure: str
    before: float | None

    def text_of(self, value: float) -> str:
        """Return a value of the figure for people."""

    def observe(self, status: Status) -> InterimResult:
        """Take a Status of the running graph, in which the change is in force."""

    def interrupt(self) -> None:
        """Note that the run was paused or out of reach, so that its time since the last Status says nothing."""

    def conclude(self, status: Status) -> InterimResult | None:
        """Return the verdict from what was seen until the run ended or the time was up; None if that is too little."""


def frontier_of(node: NodeStatus) -> float:
    """Return the event time that a node has reached; minus infinity if it has none yet."""
    return -inf if node.frontier is None else node.frontier


def items_taken(node: NodeStatus) -> int:
    """Return how many items a node has finished with."""
    return sum(node.items_in.values()) - node.unfinished
