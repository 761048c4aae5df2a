"""The question behind `run.incidents()` and GET /incidents. The run's judge answers it, so no shard is asked."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from concurrent.futures import Future
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

from streamweave_lab.engine.questions.base import Question
from streamweave_lab.helpers.clock import SYSTEM_CLOCK
from streamweave_lab.helpers.threads import outcome_of
from streamweave_lab.status.incidents.memory import newest_first
from streamweave_lab.status.incidents.texts import Incidents

if TYPE_CHECKING:
    from streamweave_lab.engine.execution import Execution
    from streamweave_lab.graph.graph import Graph
    from streamweave_lab.status.document import Status
    from streamweave_lab.status.incidents.incident import IncidentStatus


@dataclass(frozen=True)
class IncidentsQuestion(Question[Incidents]):
    """The open and the ended incidents, also those of earlier runs in the store.

    The newest is first. `since` is a number of seconds: only those that were open in so many last seconds are listed.
    """

    name = "incidents"
    answer_type = Incidents
    is_quick = True

    since: float | None = None

    def __post_init__(self) -> None:
        if self.since is not None and not self.since >= 0:  # also true for NaN
            raise ValueError(f"since counts back from now, so it must be 0 seconds or more, not {self.since:g}")

    @classmethod
    def why_not_found(cls, graph: Graph, fields: Mapping[str, str]) -> None:
        """Return None, because it names no node."""

    def among(self, kept: Iterable[IncidentStatus], now: float) -> Incidents:
        """Answer from all incidents that are kept, at the wall time `now`."""
        found = Incidents(tuple(kept))
        return found if self.since is None else found.since(now - self.since)

    def answer_at_once(self, run: Execution) -> Future[Incidents]:
        """Answer in any thread, so also while the run's loop is blocked."""
        return outcome_of(lambda: self.among(run.trends.incidents(), run.core.clock.wall()))

    async def answer(self, run: Execution) -> Incidents:
        """Return the same as `answer_at_once`."""
        return self.answer_at_once(run).result()

    def without_insight(self, run: Any) -> Incidents:
        """Answer from what an ended run has kept. A user's own Run has only its Status."""
        kept = getattr(run, "kept_incidents", None)
        return self.without_nodes(run.status()) if kept is None else self.among(kept, SYSTEM_CLOCK.wall())

    def without_nodes(self, status: Status) -> Incidents:
        """Return the open ones, because a Status has no others."""
        return Incidents(newest_first(status.incidents))
