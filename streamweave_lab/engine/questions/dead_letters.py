"""The question behind `run.dead_letters(node)` and GET /dead_letters."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

from streamweave_lab.engine.questions.base import NodeQuestion
from streamweave_lab.engine.questions.slices import run_in_slices
from streamweave_lab.engine.repair.choice import Choice, why_no_dead_letters
from streamweave_lab.engine.repair.ways import LetterWay, whole_graph
from streamweave_lab.graph.batch import Failure
from streamweave_lab.operators.dead_letters.groups import Letters, summed

if TYPE_CHECKING:
    from streamweave_lab.engine.execution import Execution
    from streamweave_lab.graph.graph import Graph
    from streamweave_lab.status.document import Status


@dataclass(frozen=True)
class DeadLettersQuestion(NodeQuestion[Letters]):
    """The letters of a DeadLetters node, by the node that has refused them and the error."""

    name = "dead_letters"
    answer_type = Letters

    @classmethod
    def why_not_found(cls, graph: Graph, fields: Mapping[str, str]) -> str | None:
        """Return the text of an HTTP 404 if the graph has no such DeadLetters; else None."""
        return why_no_dead_letters(graph, fields.get("node", ""))

    def duration(self) -> float:
        """Return enough seconds to read a million letters."""
        return 10.0

    async def answer(self, run: Execution) -> Letters:
        """Read the node in this process. Raises: ValueError if it is no DeadLetters."""
        if problem := why_no_dead_letters(whole_graph(run), self.node):
            raise ValueError(problem)
        sink, texts = Choice(self.node).letters_in(run), run.events.texts
        if not sink._count():  # it may not be open yet
            return Letters(self.node)
        why_late: dict[str, Callable[[Failure[Any]], object]] = {}

        def is_late(failure: Failure[Any]) -> bool:
            if failure.node not in why_late:
                why_late[failure.node] = LetterWay(run, self.node, failure.node).why_late()
            return bool(why_late[failure.node](failure))

        def describe(failure: Failure[Any]) -> tuple[str, str]:
            return texts.error(failure.error), texts.item(f"{failure.node}.in", failure.item)

        return await run_in_slices(sink._grouping(describe, is_late))

    def combined(self, parts: Mapping[int, Letters]) -> Letters:
        """Add up the groups of the shards."""
        groups = [group for part in parts.values() for group in part.groups]
        return summed(self.node, groups, unlisted=sum(part.count for part in parts.values() if not part.groups))

    def without_nodes(self, status: Status) -> Letters:
        """Answer with the count alone."""
        return Letters(self.node, status.node(self.node).state_keys or 0)
