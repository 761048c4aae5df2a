"""The base of the questions that are answered by a look, and the looks that a run has under way.

A question without a `reader` looks for its `seconds`. One with a `reader` is answered at once, with the last seconds;
its look goes on until that reader asks something else, or stops asking.
"""

from __future__ import annotations

import asyncio
from abc import abstractmethod
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any, TypeVar

from streamweave_lab.engine.questions.base import Question
from streamweave_lab.engine.questions.data.look import DataLook, Effort, Seen

if TYPE_CHECKING:
    from streamweave_lab.engine.execution import Execution

A = TypeVar("A")

LONGEST_LOOK = 600
MOST_LOOKS = 32
FORGET_SECONDS = 10.0
_LONGEST_READER = 200
_ONCE = Effort(time_share=0.1, burst_seconds=0.5, cells=200_000)
"""The burst reaches every batch of a table that passes within a moment."""
_OF_READER = Effort(time_share=0.02, burst_seconds=0.025, cells=24_000)
"""A tab may stay open, and its sample is counted again for each answer."""
_COUNTING_SECONDS = 5.0

ENDED = "The run has ended, and items are seen only while they pass."


@dataclass
class _Lease:
    question: LookingQuestion[Any]
    look: DataLook
    timer: asyncio.TimerHandle | None = None


@dataclass
class Looks:
    """The looks of one run. Use it on the run's event loop."""

    leases: dict[object, _Lease] = field(default_factory=dict)
    """By the name of the reader, or by an object that stands for a single question."""

    def forget(self, owner: object) -> None:
        """End the look of a reader or a question, if it has one."""
        if lease := self.leases.pop(owner, None):
            lease.look.stop()
            if lease.timer is not None:
                lease.timer.cancel()


@dataclass(frozen=True, kw_only=True)
class LookingQuestion(Question[A]):
    """A question about the items that pass."""

    seconds: float = 2.0
    reader: str = ""
    turn: int = 0
    """A reader changes this to begin afresh."""

    def __post_init__(self) -> None:
        if not 0 < self.seconds <= LONGEST_LOOK:
            raise ValueError(
                f"a look cannot take {self.seconds:g} seconds; give more than 0 and at most {LONGEST_LOOK}"
            )
        if len(self.reader) > _LONGEST_READER:
            raise ValueError(f"the name of a reader may have at most {_LONGEST_READER} characters")

    def duration(self) -> float:
        """Return how long the answer may take."""
        return _COUNTING_SECONDS + (0 if self.reader else self.seconds)

    @abstractmethod
    def begin_look(self, run: Execution, effort: Effort) -> DataLook:
        """Begin to look. Raises: ValueError to refuse."""

    async def look(self, run: Execution) -> tuple[DataLook, Seen] | None:
        """Return the look with what it has seen; None if the run had ended before. Raises: ValueError."""
        owner = self.reader or object()
        lease = run.looks.leases.get(owner)
        if lease is None or lease.question != self:
            if run.lifecycle.over:
                return None
            run.looks.forget(owner)
            if len(run.looks.leases) >= MOST_LOOKS:
                raise ValueError(
                    f"{MOST_LOOKS} others already look at the data of this run; ask again when one has ended"
                )
            look = self.begin_look(run, _OF_READER if self.reader else _ONCE)
            lease = run.looks.leases[owner] = _Lease(self, look)
        if self.reader:
            if lease.timer is not None:
                lease.timer.cancel()
            lease.timer = asyncio.get_running_loop().call_later(FORGET_SECONDS, run.looks.forget, owner)
        else:
            ended: asyncio.Future[Any] = asyncio.ensure_future(run.over())
            try:
                await asyncio.wait(
                    {ended, lease.look.failed}, timeout=self.seconds, return_when=asyncio.FIRST_COMPLETED
                )
            finally:
                ended.cancel()
                run.looks.forget(owner)
        if lease.look.failed.done():
            run.looks.forget(owner)
            raise ValueError(f"the items cannot be looked at: {run.events.texts.error(lease.look.failed.result())}")
        return lease.look, lease.look.seen()
