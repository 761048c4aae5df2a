"""How the built-in nodes that work on columns say so. This module imports neither NumPy nor pyarrow.

Between such nodes, `Batch.items` may be a `Columns` instead of a list. Every other node gets lists.
"""

from __future__ import annotations

from typing import NamedTuple


class Wanted(NamedTuple):
    """What a graph needs of a source's columns."""

    fields: frozenset[str]
    """The columns that nodes read by name. The others are needed only for items that become rows."""
    becomes_rows: bool
    """Whether the items that pass its Filters become rows, because some node needs those."""


class OnColumns:
    """A node that can work on columns."""

    _columns_problem: str | None = None
    """Why the latest batch that could have been columns was handled as rows. The Status shows it."""


class GivesColumns(OnColumns):
    """A source whose `poll` may return a `Columns` instead of a list, if `_columns_wanted` is set."""

    _columns_wanted: Wanted | None = None
    """The engine sets this before `opened`."""

    def _why_rows(self, wanted: Wanted) -> str | None:
        """Return why this source gives rows, as the end of a sentence such as "it is paced"; None if it need not."""
        raise NotImplementedError


class TakesColumns(OnColumns):
    """A step whose `on_batch` may be given a `Columns` as the items of a batch."""

    _sends_columns = False
    """Whether its port `out` then has columns too."""

    def _fields_needed(self) -> frozenset[str] | str:
        """Return the fields that it reads, or else why it needs rows, as the end of a sentence."""
        raise NotImplementedError


class NeedsRows(Exception):  # noqa: N818 - it is no error
    """A batch cannot be handled as columns with exactly the result of rows. The text says why. Nothing has changed."""
