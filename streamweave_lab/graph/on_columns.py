"""The base classes by which built-in nodes declare that they can work on whole columns instead of single rows.

A batch is normally a list of rows. Between nodes that can take columns, `Batch.items` may instead be a `Columns`, and
`Batch.times` a `Times`, which hold arrays and are much faster. Before a run, the engine asks the nodes through the
private methods below where that is possible. If a batch turns out to need rows, a node raises `NeedsRows`, and the
engine tries again with smaller batches or with rows. This module imports neither NumPy nor pyarrow.
"""

from __future__ import annotations

from collections.abc import Collection
from math import ceil
from typing import Any, NamedTuple, cast

from streamweave_lab.graph.batch import Batch
from streamweave_lab.graph.facts import facts_of

_FEW_ROWS = 256
"""A batch of at most this size is not divided further."""
_PARTS_PER_SPLIT = 6


class WantedColumns(NamedTuple):
    """What a graph needs of a source's columns."""

    fields: frozenset[str]
    """The columns that nodes read by name. The others are needed only for items that become rows."""
    becomes_rows: bool
    """Whether a later node needs rows, so that the items which pass the Filters are converted with all their fields."""
    stored: frozenset[str] | None = frozenset()
    """The columns that nodes keep or write as Arrow arrays; None for all."""
    only: frozenset[str] | None = None
    """If set, nobody can see any other column, so the source need not read it."""
    tested: frozenset[str] = frozenset()
    """Those of `fields` that are only tested for missing values or a few texts, which is cheap whatever they hold."""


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
    _rows_instead = 0
    """How many items it has given or got as rows, although it is on columns."""

    def _note_own_rows(self, count: int, reason: NeedsRows) -> None:
        """Record that the node itself makes rows of `count` items, without raising `reason` to the engine."""
        self._columns_problem = str(reason)
        self._rows_instead += count


class GivesColumns(OnColumns):
    """A source whose `poll` may return a `Columns` instead of a list, if `_columns_wanted` is set."""

    _columns_wanted: WantedColumns | None = None
    """The engine sets this before `opened`."""

    def _is_table(self) -> bool:
        """Return whether the input of this source is a table. If not, it has no columns to give."""
        return True

    def _why_rows(self, wanted: WantedColumns) -> str | None:
        """Return why this source must give rows, as a clause such as "it is paced"; None if it can give columns."""
        raise NotImplementedError


class TakesColumns(OnColumns):
    """A node that can take columns. Its `on_batch` still gets only lists, and any batch may be one."""

    _stores_fields = False
    """Whether it keeps or writes all fields as Arrow arrays."""

    @property
    def _has_results_as_columns(self) -> bool:
        """Whether it may send results of its own as columns by `out`. They stay so only for a sink that takes them."""
        return False

    def _ports_with_columns(self) -> Collection[str]:
        """Return the ports by which it may send columns."""
        return ("out",) if facts_of(cast(Any, self)).passes_fields else ()

    def _fields_needed_on(self, port: str) -> frozenset[str] | str:
        """Return the `_fields_needed` of one input."""
        return self._fields_needed()

    def _fields_needed(self) -> frozenset[str] | str:
        """Return the set of fields that this step reads. If it needs rows, return the reason instead, as a clause."""
        facts = facts_of(cast(Any, self))
        fields = frozenset(name for read in facts.reads for name in read.fields or ())
        return "it has a function instead of sw.col" if facts.functions else fields

    def _fields_tested(self) -> frozenset[str]:
        """Return those of the needed fields that it is known to test only for missing values or a few texts."""
        return frozenset()

    def _take_columns(self, columns: Any, times: Any) -> None:
        """Do with columns exactly what `on_batch` does with their rows. Raises: NeedsRows."""
        raise NotImplementedError

    def _take_columns_on(self, port: str, columns: Any, times: Any) -> None:
        """Do what `_take_columns` does. A node with several inputs overrides this instead."""
        self._take_columns(columns, times)


def split_for_retry(batch: Batch) -> list[Batch]:
    """Divide a batch that has raised NeedsRows, so that each part can be tried as columns again.

    One odd row then turns only its neighbours into rows. If the batch is small already, return it as rows.
    """
    if len(batch) <= _FEW_ROWS:
        return [as_rows(batch)]
    size = max(_FEW_ROWS, ceil(len(batch) / _PARTS_PER_SPLIT))
    parts = (slice(start, start + size) for start in range(0, len(batch), size))
    return [Batch(batch.items[part], batch.times and batch.times[part]) for part in parts]


def as_rows(batch: Batch) -> Batch:
    """Return a batch whose items and times are lists."""
    columns: Any = batch  # the annotations of Batch know only lists
    if not isinstance(columns.items, InColumns):
        return batch
    rows = Batch(columns.items.tolist(), None if batch.times is None else columns.times.tolist())
    rows.read_at = batch.read_at
    rows.sent_at = batch.sent_at
    return rows


def items_at(items: Any, indexes: Collection[int]) -> list[Any]:
    """Return some items of a list or of columns. Making rows together is far quicker than one by one."""
    if not isinstance(items, InColumns):
        return [*map(items.__getitem__, indexes)]
    import numpy as np

    return [*cast(Any, items).at(np.fromiter(indexes, int))]


def times_of_results(results: Any, times: Any, failed: Collection[int]) -> Any:
    """Return the event times for the results of a batch's first items, of which those at `failed` have none."""
    if times is None:
        return None
    if not isinstance(results, InColumns):
        times = list(times)
    if not failed:
        return times[: len(results)]
    kept = [index for index in range(len(times)) if index not in failed][: len(results)]
    return [*map(times.__getitem__, kept)] if isinstance(times, list) else times.at(kept)


class NeedsRows(Exception):  # noqa: N818 - it is not an error
    """Columns would not give exactly the result of rows for this batch. The text says why. The node is unchanged."""


class AllNeedRows(NeedsRows):
    """The reason lies in a whole column, so smaller parts of the batch would need rows too."""
