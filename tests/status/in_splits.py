"""A source that says about its splits whatever a test wants."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable
from typing import Any

import streamweave_lab as sw
from streamweave_lab.graph.split_facts import MOST_LISTED, SplitFacts, SplitsSeen

QUIET = SplitFacts("old.log", "quiet", 1, 100.0, 0)
AHEAD = SplitFacts("new.log", "ahead", 1, 200.0, 7)
READING = SplitFacts("busy.log", "reading", 1, 100.0, 7)


class InSplits(sw.Source[float]):
    """Sends `times`, ten a second, and then nothing. The first split is the holder, unless it is idle or has ended."""

    time = float

    def __init__(self, *splits: SplitFacts, times: Iterable[float] = (100,), name: str = "logs") -> None:
        super().__init__(name)
        self.splits, self.times, self.due = splits, list(times), 0.0

    def poll(self, limit: int) -> Any:
        if self.position == len(self.times) or self.clock.now() < self.due:
            return sw.Wait(0.1)
        self.position, self.due = self.position + 1, self.clock.now() + 0.09
        return [self.times[self.position - 1]]

    def seek(self, position: int) -> None:
        self.position = position

    @property
    def _engine_splits(self) -> SplitsSeen | None:
        holder = next((each.name for each in self.splits[:1] if each.state not in ("idle", "ended")), None)
        return SplitsSeen(Counter(each.state for each in self.splits), self.splits[:MOST_LISTED], holder)


class InParts(InSplits):
    """Has one of these sources on each shard."""

    def __init__(self, *parts: InSplits) -> None:
        super().__init__()
        self.given = parts

    def parts(self, number: int) -> tuple[InSplits, ...]:
        return self.given


def many(count: int, prefix: str = "part") -> list[SplitFacts]:
    return [SplitFacts(f"{prefix}-{n}.log", "unopened", 0, 300.0 + n, None) for n in range(count)]
