"""Sum up dead letters by the node that has refused them, and by the class of the error."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace
from typing import Any

from streamweave_lab.helpers.showing import PrintsAsTable, how_many, instant, printable_line


@dataclass(frozen=True)
class LetterGroup:
    """The dead letters that one node has refused with one class of error."""

    node: str
    error: str
    """The name of the class, such as "ValueError"."""
    count: int
    first: float
    """When the oldest of them was refused, in seconds of wall time."""
    last: float
    message: str = ""
    """The error of the newest, as far as the graph's `redact` allows."""
    item: str = ""
    """The newest item, in the same way."""
    late: int = 0
    """How many would be late if they were reprocessed now. Only `run.dead_letters` counts these."""

    def __add__(self, other: LetterGroup) -> LetterGroup:
        newer = other if other.last >= self.last else self
        first = min(self.first, other.first)
        return replace(newer, count=self.count + other.count, first=first, late=self.late + other.late)


@dataclass(frozen=True, repr=False)
class Letters(PrintsAsTable):
    """What a DeadLetters node holds, in groups, the largest first. It prints as a table."""

    node: str
    count: int = 0
    """All letters. Those of a shard that has ended are in no group; `run[node]` has them."""
    groups: tuple[LetterGroup, ...] = ()

    def _table(self) -> tuple[str, Sequence[str], list[Sequence[str]]]:
        summary = f"{self.node} has {how_many(self.count, 'dead letter') if self.count else 'no dead letters'}"
        if late := sum(group.late for group in self.groups):
            summary += f"; {late:,} would be late now"
        if unlisted := self.count - sum(group.count for group in self.groups):
            summary += f"; {unlisted:,} are not listed, because their run or shard has ended"
        rows: list[Sequence[str]] = [[*map(printable_line, _row(group))] for group in self.groups]
        return summary, ("node", "error", "count", "first", "last", "newest error"), rows


def _row(group: LetterGroup) -> tuple[str, ...]:
    return group.node, group.error, f"{group.count:,}", instant(group.first), instant(group.last), group.message


def error_name(failure: Any) -> str:
    """Return the name of the class of a Failure's error."""
    return type(failure.error).__name__


def summed(node: str, groups: Iterable[LetterGroup], unlisted: int = 0) -> Letters:
    """Join the groups of the same node and error. `unlisted` counts further letters."""
    joined: dict[tuple[str, str], LetterGroup] = {}
    for group in groups:
        key = group.node, group.error
        joined[key] = joined[key] + group if key in joined else group
    ranked = sorted(joined.values(), key=lambda group: (-group.count, group.node, group.error))
    return Letters(node, sum(group.count for group in ranked) + unlisted, tuple(ranked))
