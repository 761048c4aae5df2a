"""How the built-in nodes that work on columns say so. This module imports neither NumPy nor pyarrow.

Between such nodes, `Batch.items` may be a `Columns` and `Batch.times` a `Times`. Every other node gets lists.
"""

from __future__ import annotations

from typing import Any, NamedTuple

from streamweave_lab.graph.batch import Batch

_FEW_ROWS, _PIECES = 256, 6


class Wanted(NamedTuple):
    """What a graph needs of a source's columns."""

    fields: frozenset[str]
    """The columns that nodes read by name. The others are needed only for items that become rows."""
    becomes_rows: bool
    """Whether the items that pass its Filters become rows, because some node needs those."""


class InColumns:
    """The base of `Columns`, by which code that has not imported NumPy can recognise them."""

    __slots__ = ()

    def tolist(self) -> list[Any]:
        """Return the rows."""
        raise NotImplementedError


class OnColumns:
    """A node that can work on columns."""

    _columns_problem: str | None = None
    """Why the latest batch that could have been columns was handled as rows. The Status shows it."""


class GivesColumns(OnColumns):
    """A source whose `poll` may return a `Columns` instead of a list, if `_columns_wanted` is set."""

    _columns_wanted: Wanted | None = None
    """The engine sets this before `opened`."""

    def _is_table(self) -> bool:
        """Return whether it reads a table at all."""
        return True

    def _why_rows(self, wanted: Wanted) -> str | None:
        """Return why this source gives rows, as the end of a sentence such as "it is paced"; None if it need not."""
        raise NotImplementedError


class TakesColumns(OnColumns):
    """A step that can take columns. Its `on_batch` still gets only lists."""

    _sends_columns = False
    """Whether its port `out` then has columns too."""

    def _fields_needed(self) -> frozenset[str] | str:
        """Return the fields that it reads, or else why it needs rows, as the end of a sentence."""
        raise NotImplementedError

    def _fields_before(self, later: frozenset[str]) -> frozenset[str]:
        """Return the fields of its input that become the fields `later` of its output. Those that it adds have none."""
        return later

    def _take_columns(self, columns: Any, times: Any) -> None:
        """Do with columns exactly what `on_batch` does with their rows. Raises: NeedsRows."""
        raise NotImplementedError


def smaller_pieces(batch: Batch) -> list[Batch]:
    """Return the pieces in which to try a batch again that needs rows, so that one odd row makes only a few.

    If it is small already, return its rows.
    """
    if len(batch) <= _FEW_ROWS:
        return [as_rows(batch)]
    size = max(_FEW_ROWS, -(-len(batch) // _PIECES))
    parts = (slice(start, start + size) for start in range(0, len(batch), size))
    return [Batch(batch.items[part], batch.times and batch.times[part]) for part in parts]


def as_rows(batch: Batch) -> Batch:
    """Return a batch whose items and times are lists."""
    columns: Any = batch
    if not isinstance(columns.items, InColumns):
        return batch
    return Batch(columns.items.tolist(), None if batch.times is None else columns.times.tolist())


class NeedsRows(Exception):  # noqa: N818 - it is not an error
    """A batch cannot be handled as columns with exactly the result of rows. The text says why. Nothing has changed."""
