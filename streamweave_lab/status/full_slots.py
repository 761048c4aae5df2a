"""The part of a run's Status about a node whose slots are all in use. Advice on its `concurrency` rests on it.

A slot is room for one concurrent call. The other figures of a node span two seconds, which cannot tell a burst from an
overload. These span the whole time for which the slots have been full, and are renewed only every few seconds, so
that what is concluded from them is steady.

Items from other shards come in waves, between which even the slots of an overloaded node run empty. There the figures
span all the time under its present `concurrency`, and do not say by themselves that it is overloaded.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass, replace


@dataclass(frozen=True)
class Calls:
    """How the calls of a node went during some seconds. On several shards these are the calls of one."""

    slots: int
    rate: float
    """Calls that ended in a second."""
    load: float
    """The share of the slots that was in use: 0 to 1."""
    failed: float = 0.0
    """The share of the calls that failed or timed out."""
    count: int = 0
    """From how many calls these figures are."""

    @property
    def seconds_each(self) -> float:
        """For how long a call kept its slot."""
        return self.slots * self.load / self.rate


@dataclass(frozen=True)
class NextLimit:
    """The busiest of the other nodes that get more items if this one does."""

    node: str
    load: float
    """The share of its slots, or else of the event loop's time, that it has used: 0 to 1."""


@dataclass(frozen=True)
class FullSlots:
    """A time in which the slots of a node have been in use without a break. "Lately" is its last 2 to 15 seconds."""

    seconds: float
    """How long it has lasted, without pauses."""
    calls: int
    """How many calls have ended in it."""
    lately: Calls
    waited: float = 0.0
    """The share of the time in which senders have lately waited for the node."""
    loop_delay: float = 0.0
    """By how many seconds the event loop was lately behind, on average."""
    backlog_seconds: float | None = None
    """How many seconds of work wait outside the sources before the node; None if they do not know."""
    demand: float | None = None
    """How many items have lately arrived there for each one that was read. Below 1 the backlog shrinks."""
    peak_demand: float | None = None
    """The highest `demand` in all of this time. If a buffer has filled up, only its growth until then counts."""
    longest_burst: float = 0.0
    """The seconds of the longest such time before, which ended because the node had caught up."""
    before_tuning: Calls | None = None
    """The calls under the previous `concurrency`, if it was changed in the ten minutes before this time began."""
    calls_kept_up: int = 0
    """How many calls the node had made, under its present `concurrency`, when it last had time to spare."""
    next_limit: NextLimit | None = None
    """Measured over all of this time."""
    is_fed_in_waves: bool = False
    """Whether its items come from other shards."""
    finished_on_shards: float | None = None
    """On several shards: how many calls have lately succeeded in a second, on all that have such figures."""


def longest_of(parts: Iterable[FullSlots | None]) -> FullSlots | None:
    """Return the figures of the shard whose slots have been full longest, or fullest; None if all have room."""
    shards = [each for each in parts if each is not None]
    if not shards:
        return None
    chosen = max(shards, key=lambda each: each.lately.load if each.is_fed_in_waves else each.seconds)
    finished = sum(each.lately.rate * (1 - each.lately.failed) for each in shards)
    return replace(chosen, seconds=max(each.seconds for each in shards), finished_on_shards=finished)
