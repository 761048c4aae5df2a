"""The methods with which users ask any run about a node."""

from __future__ import annotations

import asyncio
from typing import TYPE_CHECKING, TypeVar

from streamweave_lab.engine.questions.base import Question

if TYPE_CHECKING:
    from streamweave_lab.status.document import Status

A = TypeVar("A")


class Asking:
    """The questions that a run answers: in this process, on workers, or in another process."""

    if TYPE_CHECKING:

        def status(self) -> Status:
            """Return the run as it is now."""

    async def _answer(self, question: Question[A]) -> A:
        """Raises: KeyError for an unknown node; ValueError if the run cannot answer."""
        from streamweave_lab.engine.insight import ask_run

        self.status().node(question.node)
        return await asyncio.wrap_future(ask_run(self, question))
