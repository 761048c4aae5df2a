"""DeltaTarget: append staged files to a Delta table. Its counters are Delta's application transactions."""

from __future__ import annotations

import json
from collections.abc import Callable, Mapping
from contextlib import suppress
from copy import deepcopy
from datetime import UTC, date, datetime, timedelta
from decimal import Decimal
from pathlib import Path
from typing import TYPE_CHECKING, Any, NamedTuple
from urllib.parse import unquote

import deltalake
import pyarrow as pa
import pyarrow.parquet as pq
from deltalake.exceptions import CommitFailedError, DeltaError
from deltalake.transaction import AddAction, CommitProperties, RemoveAction, Transaction

from streamweave_lab.connectors.files.write.staged.saved import Claim, PublishedFile
from streamweave_lab.connectors.files.write.staged.target import Change
from streamweave_lab.connectors.lakes.lake_target import LakeKeys, LakeTarget
from streamweave_lab.errors import StateError
from streamweave_lab.helpers.clock import SYSTEM_CLOCK

if TYPE_CHECKING:
    from streamweave_lab.connectors.lakes.delta_table import DeltaTable

_WRITER = "streamweaveWriter"
"""The field of a commit's information that names its writer."""
_RULES = (
    "delta.constraints.",
    "delta.invariants",
    "delta.generationExpression",
    "delta.identity.",
    "delta.columnMapping.id",
)
"""The beginnings of properties, of a table or a column, that only the library's own writer obeys."""
_LONGEST_BOUND = 64
"""Longer texts get no minimum and maximum in the log."""


class DataFile(NamedTuple):
    """A file of the table."""

    name: str
    size: int
    partition: dict[str, Any]
    stats: str = ""
    has_deleted_rows: bool = False


def delta_lacks(kind: Any) -> bool:
    """Return whether Delta has no type for an Arrow type."""
    return bool(pa.types.is_time(kind) or pa.types.is_duration(kind))


class DeltaKeys(LakeKeys):
    """Refuses the values that Delta cannot have in a partition."""

    def key_of(self, *values: object) -> str:
        """Return the key for the values of the fields. Raises: ValueError if they cannot be a partition."""
        if "" in values:
            name = self.names[values.index("")]
            raise ValueError(f"Delta reads the empty text in the partition {name!r} as missing; fill in another text")
        return super().key_of(*values)


class DeltaTarget(LakeTarget[DataFile]):
    """The table of one copy of a DeltaTable in one run."""

    sink: DeltaTable

    def __init__(self, sink: DeltaTable) -> None:
        super().__init__(sink)
        self._place = deepcopy(sink._place)
        self.folder = self._place.folder
        self.calls = self._place.calls

    def __str__(self) -> str:
        return f"the Delta table {self._place}"

    def look(self) -> None:
        """Open the newest version."""
        super().look()
        self.table = self._place.open()

    def prepare(self, claim: Claim | None) -> None:
        """Take the table's columns and partitions. Raises: StateError if the sink cannot write it."""
        if self.table is not None and not self.sink._merges:
            metadata = [self.table.metadata().configuration, *(field.metadata for field in self.table.schema().fields)]
            if rules := [name for each in metadata for name in each if name.startswith(_RULES)]:
                raise StateError(
                    f"{self.sink!r}: {self} has {rules[0]}, which appended files would not obey; give the sink key= to "
                    f"merge, or write to another table"
                )
        super().prepare(claim)

    def partition_names(self) -> list[str]:
        """Return the columns by which the table is partitioned, or will be. Raises: StateError."""
        if self.table is None:
            return [*self.sink.partition_by]
        self.check_partitions(names := list(self.table.metadata().partition_columns))
        return names

    def choose_keys(self) -> None:
        """Set `keys` for the table's partitions."""
        self.keep_partitions(names := self.partition_names())
        self.format.partition_names = names
        self.keys = self.keys or (DeltaKeys(self.sink, names) if names else None)

    def replaces_columns(self, claim: Claim | None) -> bool:
        """Return True if there is a claim: an overwrite brings its own columns."""
        return claim is not None

    def counter(self, name: str) -> int:
        """Return the version of an application transaction."""
        return self._place.call(lambda: self.table.transaction_version(name)) or 0

    def columns(self) -> Any:
        """Return the Arrow schema of the table."""
        return pa.schema(self.table.schema().to_arrow())

    def row_count(self) -> int:
        """Return how many rows the table has, as far as its log tells."""
        return int(self._place.call(self.table.count))

    def entries(self) -> dict[str, DataFile]:
        """Return the table's data files, by name."""
        actions = pa.table(self._place.call(lambda: self.table.get_add_actions(flatten=True)))
        wanted = [name for name in actions.column_names if not name.startswith(("min.", "max.", "null_count."))]
        names = self.table.metadata().partition_columns
        files = (
            DataFile(
                unquote(row["path"]),
                row["size_bytes"],
                {name: row.get(f"partition.{name}") for name in names},
                has_deleted_rows=bool(row.get("deletion_vector.cardinality")),
            )
            for row in actions.select(wanted).to_pylist()
        )
        return {file.name: file for file in files}

    def is_untouched(self, entry: DataFile) -> bool:
        """Return whether a file has no deletion vector."""
        return not entry.has_deleted_rows

    def was_set_back(self, writer: str) -> bool:
        """Return whether the table was overwritten or restored since the last commit of a writer."""

        def search() -> bool:
            for commit in self.table.history():
                given = commit.get("operationParameters", {})
                if commit.get(_WRITER) == writer:
                    return False
                if commit.get("operation") == "RESTORE" or (
                    given.get("mode") == "Overwrite" and not given.get("predicate")
                ):
                    return True
            return False

        return self._place.call(search, is_long=True)

    def fetch(self, file: PublishedFile, local: Path) -> None:
        """Copy a file, and add the columns of its partition."""
        super().fetch(file, local)
        if partition := self.entries()[file.name].partition:
            rows = pq.read_table(local, partitioning=None)
            for name, value in partition.items():
                rows = rows.append_column(name, pa.repeat(pa.scalar(value, self.columns().field(name).type), len(rows)))
            pq.write_table(rows, local)

    def try_to_commit(self, commit: Callable[[], object], *, is_long: bool = False) -> bool:
        """Make a call that commits. Return False if it has failed because the table has a newer version."""

        def attempt() -> bool:
            version = -1 if self.table is None else self.table.version()
            try:
                commit()
            except (CommitFailedError, DeltaError):
                if (newest := self._place.open()) is not None and newest.version() > version:
                    return False
                raise
            return True

        return self._place.call(attempt, is_long=is_long)

    def create(self, columns: Any) -> None:
        """Create the table, unless another writer has just done that."""
        place, names = self._place, [*self.sink.partition_by]
        if len(names) == len(columns):
            raise StateError(f"{self.sink!r}: all columns are in partition_by=, so files would have none; add another")
        self.try_to_commit(
            lambda: deltalake.DeltaTable.create(
                place.folder.url,
                columns,
                "error",
                names,
                storage_options=place.options(),
                commit_properties=only_if_newest(),
            )
        )

    def add_columns(self, columns: Any) -> None:
        """Add columns, unless another commit has come first."""
        fields = deltalake.Schema.from_arrow(columns).fields
        self.try_to_commit(lambda: self.table.alter.add_columns(fields, commit_properties=only_if_newest()))

    def file_columns(self, columns: Any) -> Any:
        """Return the columns without those of the partitions, which only the log has."""
        return pa.schema([field for field in columns if field.name not in self.identity])

    def entry(self, name: str, file: Path, first_row: Mapping[str, Any]) -> DataFile:
        """Return the entry for an uploaded file."""
        return DataFile(name, file.stat().st_size, dict(first_row), _statistics(pq.read_metadata(file)))

    def commit(
        self, change: Change, counters: Mapping[str, int], added: list[DataFile], removed: list[DataFile], columns: Any
    ) -> bool:
        """Commit. Return False if another commit has come first."""
        now = int(SYSTEM_CLOCK.wall() * 1000)
        overwrites = columns != self.columns() or (len(counters) > 1 and len(removed) == len(self.entries()))
        if overwrites and (clock_times := self._needs_clock_times(columns)) is not None:
            self.add_columns(clock_times)
            return False
        actions: list[Any] = [AddAction(each.name, each.size, _texts(each), now, True, each.stats) for each in added]
        if not overwrites:
            actions += [RemoveAction(each.name, True, now, each.size, _texts(each)) for each in removed]
        properties = only_if_newest(change.writer, counters)
        mode = "overwrite" if overwrites else "append"
        schema = columns if overwrites else self.table.schema()
        return self.try_to_commit(
            lambda: self.table.create_write_transaction(
                actions, mode, schema, self.identity, commit_properties=properties
            )
        )

    def _needs_clock_times(self, columns: Any) -> Any | None:
        """Return a column to add before an overwrite that brings the first time without a zone, or None.

        The library then declares that feature in the table's protocol, which it does not do for an overwrite.
        """
        is_declared = "timestampNtz" in (self.table.protocol().writer_features or ())
        has_clock_times = "timestamp_ntz" in deltalake.Schema.from_arrow(columns).to_json()
        return pa.schema({"_streamweave_time": pa.timestamp("us")}) if has_clock_times and not is_declared else None


def only_if_newest(writer: str = "", counters: Mapping[str, int] | None = None) -> CommitProperties:
    """Return the properties of a commit that sets counters, and that the library does not repeat after a conflict."""
    transactions = [Transaction(name, value) for name, value in (counters or {}).items()]
    return CommitProperties({_WRITER: writer} if writer else None, 0, transactions)


def _texts(file: DataFile) -> dict[str, str | None]:
    """Return the values of a file's partition as Delta's protocol spells them."""

    def text(value: Any) -> str:
        if isinstance(value, datetime):
            return (
                (value.astimezone(UTC) if value.tzinfo else value).replace(tzinfo=None).isoformat(" ", "microseconds")
            )
        if isinstance(value, Decimal):
            return f"{value:f}"
        return json.dumps(value) if isinstance(value, bool | float) else str(value)

    return {name: None if value is None else text(value) for name, value in file.partition.items()}


def _statistics(metadata: Any) -> str:
    """Return the statistics by which readers skip a file. Floats get no bounds, because Parquet's leave out NaN."""
    found: dict[str, Any] = {"numRecords": metadata.num_rows, "minValues": {}, "maxValues": {}, "nullCount": {}}
    for index in range(metadata.num_columns):
        column = metadata.schema.column(index)
        groups = [metadata.row_group(group).column(index).statistics for group in range(metadata.num_row_groups)]
        if column.path != column.name or not all(each and each.has_null_count for each in groups):
            continue
        found["nullCount"][column.name] = sum(each.null_count for each in groups)
        if all(each.has_min_max for each in groups):
            with suppress(OverflowError, ValueError):  # a time beyond Python's years
                least, most = min(each.min for each in groups), max(each.max for each in groups)
                if bounds := _bounds(least, most):
                    found["minValues"][column.name], found["maxValues"][column.name] = bounds
    return json.dumps(found)


def _bounds(least: Any, most: Any) -> tuple[Any, Any] | None:
    if isinstance(least, datetime):  # the log has milliseconds
        times = least, most + timedelta(microseconds=999)
        first, last = (each.isoformat(timespec="milliseconds").replace("+00:00", "Z") for each in times)
        return first, last
    if isinstance(least, date):
        return least.isoformat(), most.isoformat()
    is_short_text = isinstance(least, str) and max(len(least), len(most)) <= _LONGEST_BOUND
    return (least, most) if is_short_text or type(least) is int else None
