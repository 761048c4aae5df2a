"""The questions about going back, and their answers: where a run can go, and what that would do.

A *place* is a savepoint, or the checkpoint that is kept before an edit. The answers come from the store, so no shard is
asked. The package `launch` gives each run the `WaysBack` that finds them, because workers may have saved the state.
"""

from __future__ import annotations

from abc import abstractmethod
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from datetime import datetime
from typing import TYPE_CHECKING, Any, Protocol, TypeVar

from streamweave_lab.engine.questions.base import Question
from streamweave_lab.errors import StateError
from streamweave_lab.helpers.showing import byte_size, printable
from streamweave_lab.state.before_edits import Edited

if TYPE_CHECKING:
    from streamweave_lab.engine.execution import Execution
    from streamweave_lab.graph.graph import Graph
    from streamweave_lab.status.document import Status

A = TypeVar("A")

_ANSWER_SECONDS = 40.0
"""The state is read and tried, and the servers of the sources are asked."""


class _Printed:
    """An answer that a cell shows as its text."""

    def __repr__(self) -> str:
        return str(self)


@dataclass(frozen=True, repr=False)
class Place(_Printed):
    """A state to which a run can go back. Times are seconds since 1970-01-01 UTC."""

    name: str
    taken_at: float
    bytes: int
    edit: Edited | None = None
    """The edit that came after it; None for a savepoint."""
    kept_until: float | None = None
    """None for a savepoint, which stays until it is deleted."""

    def __str__(self) -> str:
        what = "savepoint" if self.edit is None else f"before the edit ({self.edit.summary})"
        return printable(f"{self.name}  {clock_text(self.taken_at)}  {byte_size(self.bytes)}  {what}")


@dataclass(frozen=True, repr=False)
class Places(_Printed):
    """A sequence of the places to go back to, the newest first."""

    places: tuple[Place, ...] = ()

    def __getitem__(self, index: int) -> Place:
        return self.places[index]

    def __iter__(self) -> Iterator[Place]:
        return iter(self.places)

    def __len__(self) -> int:
        return len(self.places)

    def __str__(self) -> str:
        return "\n".join(map(str, self.places)) or "no savepoint, and no checkpoint before an edit"


@dataclass(frozen=True)
class Fate:
    """The effect of going back on one source or sink."""

    node: str
    sentence: str
    """It begins with the node's name."""
    items: int | None = None
    """Of a source: how many items it has read since the place; None if that is not known."""


@dataclass(frozen=True, repr=False)
class GoingBack(_Printed):
    """The plan for going back to a place. Nothing has changed yet."""

    place: Place
    sources: tuple[Fate, ...] = ()
    sinks: tuple[Fate, ...] = ()
    settings: Mapping[str, str] = field(default_factory=dict)
    """The settings and tuning that will be in force, as text, by dotted name."""
    changes: tuple[str, ...] = ()
    """How they differ from the present ones, such as "minimum: 40 → 5"."""
    notes: tuple[str, ...] = ()
    """Further remarks for the user."""
    refused: tuple[str, ...] = ()
    """Why the run cannot go back there; nothing if it can."""
    can_insist: bool = False
    """Whether it is refused, and `allow_changed=True` would go back all the same."""
    command: str = ""
    """Of a service: the command line that goes back, once the service is stopped. Otherwise ""."""

    def __str__(self) -> str:
        lines = [f"{'cannot go' if self.refused else 'can go'} back to {self.place}"]
        lines += [f"refused: {each}" for each in self.refused]
        lines += [each.sentence for each in (*self.sources, *self.sinks)]
        if self.settings or self.changes:
            lines.append(f"settings: {'; '.join(self.changes) or 'as they are now'}")
        lines += self.notes
        if self.command and not self.refused:
            lines.append(f"stop the service, and run: {self.command}")
        return "\n  ".join(map(printable, lines))


def check_plan(graph: str, plan: GoingBack) -> None:
    """Raise StateError if a plan is refused, or only a command can carry it out."""
    if plan.refused:
        raise StateError(f"run {graph!r} cannot go back to {plan.place.name!r}: {'; '.join(plan.refused)}")
    if plan.command:
        raise StateError(f"run {graph!r} is a service, and stays as it is; to go back, stop it and run: {plan.command}")


def clock_text(at: float) -> str:
    """Return a wall time in local time, with the name of the zone."""
    return f"{datetime.fromtimestamp(at).astimezone():%Y-%m-%d %H:%M:%S %Z}"


class WaysBack(Protocol):
    """Finds the places of one run, and goes there. On any loop, also after the run's end."""

    async def places(self) -> Places:
        """Return the places. Raises: StateError."""

    async def plan(self, name: str, allow_changed: bool) -> GoingBack:
        """Return what going back would do. Raises: ValueError for an unknown place; StateError."""

    async def go(self, run: Any, name: str, allow_changed: bool) -> Any:
        """Replace `run`, and return the new run. Raises: as `plan`; StateError to refuse."""


@dataclass(frozen=True)
class BackQuestion(Question[A]):
    """A question that the run's WaysBack answers."""

    @classmethod
    def why_not_found(cls, graph: Graph, fields: Mapping[str, str]) -> None:
        """Return None, because it names no node."""

    def duration(self) -> float:
        """Return how long the store and the sources may take."""
        return _ANSWER_SECONDS

    async def answer(self, run: Execution) -> A:
        """Ask the run's WaysBack."""
        return await self.answer_from(run.ways_back)

    @abstractmethod
    async def answer_from(self, ways: WaysBack | None) -> A:
        """Answer for a run with these ways, which are None without a store. Raises: ValueError."""

    def without_nodes(self, status: Status) -> A:
        """Raise ValueError, because a Status does not lead to the store."""
        raise ValueError(
            f"run {status.graph!r} has ended, and cannot be asked any more; `streamweave-lab checkpoints list STORE` "
            f"has the places, and start(store=…, resume=NAME) goes back to one"
        )


@dataclass(frozen=True)
class PlacesQuestion(BackQuestion[Places]):
    """The places to go back to: savepoints, and the checkpoints before the last edits.

    The newest is first. A run without a store has none.
    """

    name = "places"
    answer_type = Places

    async def answer_from(self, ways: WaysBack | None) -> Places:
        """Return the places."""
        return Places() if ways is None else await ways.places()


@dataclass(frozen=True)
class GoingBackQuestion(BackQuestion[GoingBack]):
    """The plan for going back to a place, or the reasons for a refusal. Nothing changes.

    `place` is a name from GET /places. `allow_changed` accepts lost items, doubled rows and nodes that begin empty.
    """

    name = "going_back"
    answer_type = GoingBack

    place: str
    allow_changed: bool = False

    async def answer_from(self, ways: WaysBack | None) -> GoingBack:
        """Return the plan."""
        if ways is None:
            raise ValueError("this run has no place to go back to; only a run of start(store=…) has")
        return await ways.plan(self.place, self.allow_changed)
