"""OpenParts: decide to which spool each row goes, and when a spool becomes a file. This touches no file.

Each key has at most one *open* `Part`. A writer numbers its parts across all keys, in the order of their first rows.
So a checkpoint needs only the open parts and the next number, however many files are finished.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from itertools import islice, takewhile
from math import inf
from operator import itemgetter
from typing import Any, NamedTuple, Protocol

from streamweave_lab.connectors.files.write.partitioned.paths import Partitioning
from streamweave_lab.connectors.files.write.partitioned.periods import Periods
from streamweave_lab.connectors.files.write.spooled.joined_rows import JoinedRows
from streamweave_lab.connectors.files.write.spooled.spools import Limits, Part
from streamweave_lab.helpers.grouping import grouped

Row = tuple[str, bytes]
"""A key, and the row as a spool keeps it."""
ByKey = dict[str, tuple[Any, Sequence[bytes]]]
"""For each key, in the order of their first rows: the list or array of its rows' indexes, and those rows."""

MAX_OPEN = 100_000
"""With more open parts, the oldest are finished."""


class KeyMaker(Protocol):
    """Finds the partition of a row."""

    names: tuple[str, ...]
    """The fields that decide it."""

    def key_of(self, *values: object) -> str:
        """Return the key for the values of these fields. Raises: ValueError if they cannot be a partition."""

    def coarsened(self, name: str, array: Any) -> Any:
        """Return a column whose equal values have the same key, with as few distinct ones as is quick to find."""


class Piece(NamedTuple):
    """The next `rows` rows of a key, which go to the byte `offset` of the spool `number`."""

    key: str
    number: int
    offset: int
    rows: int
    is_last: bool
    """Whether the file is finished after them."""


class OpenParts:
    """The unfinished files of one writer."""

    def __init__(self, partitioning: Partitioning | None, limits: Limits) -> None:
        self._partitioning = partitioning
        self._limits = limits
        self.by_key: dict[str, Part] = {}
        """The oldest first."""
        self.next_number = 0
        """0 until the writer has looked for earlier files."""
        self.periods = Periods(partitioning)

    def state(self) -> dict[str, Any]:
        """Return plain data for a checkpoint."""
        return {
            "partitions": self._partitioning and self._partitioning.identity,
            "open": [(key, *vars(part).values()) for key, part in self.by_key.items()],
            "next": self.next_number,
            "periods": self.periods.state(),
        }

    def restore(self, state: dict[str, Any]) -> None:
        """Continue from a result of `state`."""
        self.by_key = parts_in(state)
        self.next_number = state["next"]
        self.periods = Periods(self._partitioning, state["periods"])

    def plan(self, rows: Sequence[Row], now: float) -> dict[Piece, tuple[Part, bytes]]:
        """Divide rows into pieces, each with its part afterwards and its bytes. Nothing changes before `accept`."""
        found = []
        for key, (indexes, own_rows) in rows_by_key(rows).items():
            part = self.by_key[key].copy() if key in self.by_key else Part(0)
            start = 0
            while start < len(indexes):
                offset = part.size
                end, is_full, data = part.fill(own_rows, start, self._limits, now)
                found.append((int(indexes[start]), key, part, offset, end - start, is_full, data))
                start = end
                if is_full:
                    part = Part(0)
        plan = {}
        number = self.next_number
        for _, key, part, offset, count, is_full, data in sorted(found, key=itemgetter(0)):
            if not part.number:
                part.number = number
                number += 1
            plan[Piece(key, part.number, offset, count, is_full)] = part, data
        return plan

    def accept(self, plan: dict[Piece, tuple[Part, bytes]]) -> None:
        """Count the rows of a plan."""
        for piece, (part, _) in plan.items():
            self.next_number = max(self.next_number, piece.number + 1)
            self.by_key[piece.key] = part
            if piece.is_last:
                del self.by_key[piece.key]

    def deadline(self) -> float:
        """Return the wall time at which the oldest part reaches `max_seconds`; infinity if none will."""
        seconds = self._limits.seconds
        return next(iter(self.by_key.values())).since + seconds if seconds and self.by_key else inf

    def end_old(self, now: float) -> list[Piece]:
        """Close the parts that have reached `max_seconds`, or are too many."""
        seconds = self._limits.seconds or inf
        old = self.end(takewhile(lambda key: self.by_key[key].since + seconds <= now, self.by_key))
        return old + self.end(islice(self.by_key, max(0, len(self.by_key) - MAX_OPEN)))

    def end_passed(self) -> list[Piece]:
        """Close the parts whose period event time has passed."""
        return self.end(self.periods.take_ended(self.by_key))

    def end(self, keys: Iterable[str]) -> list[Piece]:
        """Close the parts of these keys. Return for each the piece without rows that finishes its file."""
        parts = {key: self.by_key.pop(key) for key in list(keys)}
        return [Piece(key, part.number, part.size, rows=0, is_last=True) for key, part in parts.items()]


def parts_in(state: Mapping[str, Any]) -> dict[str, Part]:
    """Return the open parts of a saved state, by key."""
    return {key: Part(*fields) for key, *fields in state["open"]}


def rows_by_key(rows: Sequence[Row]) -> ByKey:
    """Group rows. Those that were made from columns come grouped."""
    if isinstance(rows, JoinedRows) and isinstance(rows.joined, dict):
        return rows.joined
    plain = list(rows)
    indexes = grouped((key, index) for index, (key, _) in enumerate(plain))
    return {key: (own, [plain[index][1] for index in own]) for key, own in indexes.items()}


def with_bytes(pieces: Iterable[Piece], rows: Iterable[Row]) -> Iterator[tuple[Piece, bytes]]:
    """Yield each piece of the plan for `rows`, with its bytes."""
    remaining = {key: iter(own_rows) for key, own_rows in grouped(rows).items()}
    for piece in pieces:
        yield piece, b"".join(islice(remaining.get(piece.key, ()), piece.rows))


def time_spans(rows: Sequence[Row], times: Any) -> list[tuple[str, float, float]]:
    """Return each key with the earliest and the latest event time of its rows."""
    if isinstance(rows, JoinedRows):
        from streamweave_lab.connectors.files.write.on_columns.keys import spans_by_key

        return spans_by_key(rows_by_key(rows), times)
    times_by_key = grouped(zip(map(itemgetter(0), rows), times, strict=True))
    return [(key, float(min(own)), float(max(own))) for key, own in times_by_key.items()]
