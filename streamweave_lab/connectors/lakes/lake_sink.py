"""LakeSink: the settings that DeltaTable and IcebergTable share. It imports neither pyarrow nor their libraries."""

from __future__ import annotations

from abc import abstractmethod
from collections.abc import Sequence
from copy import copy
from pathlib import Path
from typing import TYPE_CHECKING, Any, Literal, Self, cast

from streamweave_lab.connector_base.destination import Destination
from streamweave_lab.connector_base.destination_sink import DestinationSink
from streamweave_lab.connector_base.output_paths import check_mode_and_limits
from streamweave_lab.connectors.files.write.partitioned.paths import Partitioning
from streamweave_lab.connectors.files.write.spooled.spools import Limits
from streamweave_lab.connectors.files.write.staged.destination import StagedDestination
from streamweave_lab.errors import GraphError
from streamweave_lab.graph.changes.edges import ChangeFeed
from streamweave_lab.graph.on_columns import TakesColumns
from streamweave_lab.helpers.clock import SYSTEM_CLOCK
from streamweave_lab.helpers.durations import Duration, seconds_if_duration

if TYPE_CHECKING:
    from collections.abc import Mapping

    from streamweave_lab.connectors.lakes.lake_format import LakeFormat
    from streamweave_lab.connectors.lakes.lake_target import LakeTarget

LakeMode = Literal["new", "append", "replace"]

COMMIT_SECONDS = 60.0
APPEND_BYTES = 256 * 2**20
MERGE_BYTES = 32 * 2**20
"""A merge has all its rows in memory."""


class LakeSink(DestinationSink, TakesColumns):
    """A sink that stages Parquet files, and commits them to a table. Define `_target`, `_format` and `_table_name`."""

    _can_undo = True
    _stages_files = True
    _stores_fields = True
    _incoming_changes: Mapping[str, ChangeFeed]
    key: tuple[str, ...]
    _shard_count = 1

    def __init__(
        self,
        name: str,
        schema: Any,
        mode: LakeMode | None,
        max_bytes: int | None,
        max_seconds: Duration | None,
        partition_by: str | Sequence[str] | None,
    ) -> None:
        super().__init__(name)
        self.schema = schema
        self.mode = mode or "append"
        self._is_appending_chosen = mode == "append"
        self.max_bytes = max_bytes
        self.max_seconds = seconds_if_duration(self, "max_seconds", max_seconds)
        check_mode_and_limits(self, self.mode, max_bytes=max_bytes, max_seconds=self.max_seconds)
        self.partition_by = () if partition_by is None else Partitioning(self, Path("table:"), partition_by, "").names

    def _check_schema(self) -> None:
        try:
            names = self._format().columns.names
        except (TypeError, ValueError) as error:
            raise GraphError(f"{self!r}: the schema cannot be used: {error}") from None
        if self.schema is not None and (unknown := [n for n in (*self.partition_by, *self.key) if n not in names]):
            raise GraphError(f"{self!r}: {unknown[0]!r} is not in its schema; add it there")

    @abstractmethod
    def _target(self) -> LakeTarget[Any]:
        """Return the table for one run."""

    @abstractmethod
    def _format(self) -> LakeFormat:
        """Return a new object that encodes rows."""

    @abstractmethod
    def _table_name(self) -> str:
        """Return the table's place, without credentials."""

    def _limits(self) -> Limits:
        has_real_time = getattr(self, "clock", SYSTEM_CLOCK) is SYSTEM_CLOCK  # nobody reads along in virtual time
        seconds = self.max_seconds or (COMMIT_SECONDS if has_real_time else None)
        return Limits(self.max_bytes or (MERGE_BYTES if self._merges else APPEND_BYTES), None, seconds)

    @property
    def _merges(self) -> bool:
        return bool(self.key or self._incoming_changes)

    def destination(self) -> Destination:
        """Return the staged files of one run. Nothing is opened yet."""
        return StagedDestination(self, self._target(), 1 if self.spread == "together" else self._shard_count)

    def among_shards(self, shards: frozenset[int]) -> Self:
        """Return a sink that knows how many copies of it write."""
        sink = copy(self)
        sink._shard_count = len(shards)
        return sink

    def _check_before_replacing(self) -> None:
        cast(StagedDestination, self.destination()).check_before_replacing()

    def _place_of_rows(self) -> dict[str, Any]:
        form = " ".join([self.kind, *self.partition_by, *["merged"] * self._merges, *self.key])
        return {"given": [self._table_name()], "real": [self._table_name()], "form": form}

    def _removes_rows(self) -> bool:
        return not self._merges

    def _adds_rows(self) -> bool:
        return self.mode == "append" and not self._merges
