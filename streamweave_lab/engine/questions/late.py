"""The query to a run that answers GET /lateness, and gives the console its advice on late items.

An item is *late* if it arrives after its window has closed. A source's `lag=` says how long windows wait for older
items. The Status of a run has the figures already, so this question only picks out those of one node.
"""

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
    is_in_status = True  # `without_nodes` gives the whole answer, so no worker need be asked

    async def answer(self, run: Execution) -> Lateness:
        """Answer from the present Status of a run in this process."""
        # Imported here, because that module imports Execution, which imports this package.
        from streamweave_lab.engine.readings.build_status import build_status

        return self.without_nodes(build_status(run))

    def without_nodes(self, status: Status) -> Lateness:
        """Answer from a Status, also that of a run on workers or of an ended run."""
        return lateness_in(status, self.node)
