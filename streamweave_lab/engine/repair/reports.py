"""The reports of `reprocess` and `discard`. Those of several shards are added with `+`."""

from __future__ import annotations

from collections import Counter
from dataclasses import dataclass, field

from streamweave_lab.helpers.showing import how_many

RECOUNT = "to count them, go back to before they were refused, or start anew"
INSIST = "late=True sends them anyway, as late items"


@dataclass(frozen=True, repr=False)
class Reprocessed:
    """The report of `run.reprocess`. It prints as its `message`."""

    dead_letters: str
    """The name of the DeadLetters node."""
    given: int = 0
    """How many items their nodes have got again."""
    failed_again: int = 0
    """How many of these have been refused by their node again so far, and so are new dead letters."""
    stayed: dict[str, int] = field(default_factory=dict)
    """How many of the chosen letters were not given, by the reason."""
    late: int = 0
    """How many of those have stayed only because they would be late."""
    sent_late: int = 0
    """How many of the given items were sent although they would be late."""
    left: int = 0
    """How many letters the DeadLetters has now, chosen or not."""
    problem: str | None = None
    """Why the result is not complete or not saved yet."""
    message: str = field(default="", compare=False)
    """All of this in words."""

    def __post_init__(self) -> None:
        clauses = [f"reprocessed {how_many(self.given, 'dead letter')} of {self.dead_letters}"]
        if self.failed_again:
            clauses.append(f"{self.failed_again:,} failed again, and came back")
        if self.sent_late:
            clauses.append(f"{self.sent_late:,} went as late items")
        clauses += [f"{count:,} stayed: {why}" for why, count in self.stayed.items()]
        if self.late and not any(why.endswith(RECOUNT) for why in self.stayed):  # once is enough
            clauses.append(RECOUNT)
        if self.late:
            clauses.append(INSIST)
        if self.problem:
            clauses.append(self.problem)
        clauses.append(_left_text(self.left))
        object.__setattr__(self, "message", "; ".join(clauses))

    @property
    def has_acted(self) -> bool:
        """Whether any letter was given."""
        return self.given > 0

    def __repr__(self) -> str:
        return self.message

    def __add__(self, other: Reprocessed) -> Reprocessed:
        return Reprocessed(
            self.dead_letters,
            self.given + other.given,
            self.failed_again + other.failed_again,
            dict(Counter(self.stayed) + Counter(other.stayed)),
            self.late + other.late,
            self.sent_late + other.sent_late,
            self.left + other.left,
            self.problem or other.problem or None,
        )


@dataclass(frozen=True, repr=False)
class Discarded:
    """The report of `run.discard`. It prints as its `message`."""

    dead_letters: str
    """The name of the DeadLetters node."""
    count: int = 0
    """How many letters are gone."""
    left: int = 0
    """How many letters the DeadLetters has now."""
    problem: str | None = None
    """Why the result is not complete or not saved yet."""
    message: str = field(default="", compare=False)
    """All of this in words."""

    def __post_init__(self) -> None:
        done = f"discarded {how_many(self.count, 'dead letter')} of {self.dead_letters}"
        object.__setattr__(self, "message", "; ".join(filter(None, (done, self.problem, _left_text(self.left)))))

    @property
    def has_acted(self) -> bool:
        """Whether any letter is gone."""
        return self.count > 0

    def __repr__(self) -> str:
        return self.message

    def __add__(self, other: Discarded) -> Discarded:
        problem = self.problem or other.problem or None
        return Discarded(self.dead_letters, self.count + other.count, self.left + other.left, problem)


def _left_text(left: int) -> str:
    return f"{left:,} left" if left else "none left"
