"""The verb `discard` on one event loop, or on one shard: give up dead letters, and count them as dropped."""

from __future__ import annotations

from dataclasses import dataclass
from typing import TYPE_CHECKING, ClassVar

from streamweave_lab.engine.questions.slices import run_in_slices
from streamweave_lab.engine.repair.choice import Choice
from streamweave_lab.engine.repair.reports import Discarded
from streamweave_lab.engine.repair.saving import saved, working
from streamweave_lab.engine.repair.ways import AFTER_THE_END

if TYPE_CHECKING:
    from streamweave_lab.engine.local_run import LocalRun


@dataclass(frozen=True)
class Discard:
    """The order to discard some letters."""

    event: ClassVar[str] = "letters.discarded"
    timeout: ClassVar[float] = 0.0
    """It waits for nothing but its checkpoint."""

    choice: Choice

    @property
    def node(self) -> str:
        """The node at which the order is carried out."""
        return self.choice.sink

    async def carry_out(self, run: LocalRun) -> Discarded:
        """Discard the letters of this run or shard."""
        sink, runner = self.choice.letters_in(run.execution), run.core.by_name[self.node]
        chosen = await run_in_slices(self.choice.choosing(run.execution))
        with run.core.between_turns():
            if not run.core.halted:
                runner.finish_work()  # it may be copying its state for a checkpoint
            if run.core.halted or runner.finished:  # its last snapshot is taken
                return self.not_done(f"{self.node} has ended; {AFTER_THE_END}", sink._count())
            numbers = [number for number in chosen.numbers if number in sink._by_number]
            sink._remove(numbers)
            runner.drop("given_up", len(numbers))
        async with working(run):
            problem = await saved(run) if numbers else None
        return Discarded(self.node, len(numbers), sink._count(), problem or chosen.problem)

    def not_done(self, why: str, letters: int) -> Discarded:
        """Return the report of a shard that could not be asked, and has so many letters."""
        return Discarded(self.node, left=letters, problem=why)
