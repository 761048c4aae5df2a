"""The question which lag a node needs."""

from __future__ import annotations

from dataclasses import dataclass
from typing import TYPE_CHECKING

from streamweave_lab.engine.questions.base import NodeQuestion
from streamweave_lab.status.lateness.advice import lateness_in
from streamweave_lab.status.lateness.answer import Lateness

if TYPE_CHECKING:
    from streamweave_lab.engine.execution import Execution
    from streamweave_lab.status.document import Status


@dataclass(frozen=True)
class LateQuestion(NodeQuestion[Lateness]):
    """How late the items of a node come, and which lag would keep them."""

    name = "lateness"
    answer_type = Lateness
    is_in_status = True

    async def answer(self, run: Execution) -> Lateness:
        """Answer from the Status."""
        from streamweave_lab.engine.readings.build_status import build_status  # which imports the runs that ask

        return self.without_nodes(build_status(run))

    def without_nodes(self, status: Status) -> Lateness:
        """Answer from a Status."""
        return lateness_in(status, self.node)
