"""IcebergTarget: append staged files to an Iceberg table. Its counters are properties of the table."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Any, NamedTuple

import pyarrow as pa
import pyarrow.compute as pc
import pyarrow.parquet as pq
from msgspec.msgpack import Ext
from pyiceberg import exceptions
from pyiceberg.io import pyarrow as arrow_io
from pyiceberg.io.fsspec import FsspecFileIO
from pyiceberg.manifest import DataFile, DataFileContent, FileFormat
from pyiceberg.table.snapshots import ancestors_of
from pyiceberg.transforms import IdentityTransform, TimeTransform
from pyiceberg.typedef import Record

from streamweave_lab.connectors.files.objects import ObjectFolder
from streamweave_lab.connectors.files.write.staged.target import Change
from streamweave_lab.connectors.formats.arrow.cells import from_extension, record_converter
from streamweave_lab.connectors.lakes.lake_target import LakeKeys, LakeTarget
from streamweave_lab.connectors.lakes.library_calls import LibraryCalls
from streamweave_lab.errors import StateError

if TYPE_CHECKING:
    from streamweave_lab.connectors.lakes.iceberg_table import IcebergTable

_WRITER = "streamweave.writer"
"""The field of a snapshot's summary that names its writer."""
_PASSING = (exceptions.ServiceUnavailableError, exceptions.ServerError, exceptions.CommitStateUnknownException)


class _Entry(NamedTuple):
    file: DataFile
    has_deleted_rows: bool = False


class _PartitionField:
    """One field of a table's partitions: a transform of the column `source`."""

    def __init__(self, field: Any, schema: Any) -> None:
        self.name: str = field.name
        self.source: str = schema.find_column_name(field.source_id)
        self.transform = field.transform
        self._kind = schema.find_type(field.source_id)
        self._apply = field.transform.transform(self._kind)
        self._to_cells = record_converter(pa.schema({self.source: arrow_io.schema_to_pyarrow(self._kind)}))

    def value_for(self, value: Any) -> Any:
        """Return the partition of a column's value, as Iceberg stores it. A cell has times as Iceberg counts them."""
        cell = self._to_cells({self.source: value})[0]
        return self._apply(from_extension(0, memoryview(cell.data)) if isinstance(cell, Ext) else cell)

    def shown(self, value: Any) -> Any:
        """Return what the name of a folder has for a column's value."""
        if isinstance(self.transform, IdentityTransform):
            return value
        partition = self.value_for(value)
        return None if partition is None else self.transform.to_human_string(self._kind, partition)


class _TransformedKeys(LakeKeys):
    def __init__(self, sink: object, fields: list[_PartitionField]) -> None:
        super().__init__(sink, [*dict.fromkeys(field.source for field in fields)], [field.name for field in fields])
        self._fields = fields

    def key_of(self, *values: object) -> str:
        by_name = dict(zip(self.names, values, strict=True))
        return super().key_of(*(field.shown(by_name[field.source]) for field in self._fields))

    def coarsened(self, name: str, array: Any) -> Any:
        by_time = all(isinstance(field.transform, TimeTransform) for field in self._fields if field.source == name)
        if by_time and pa.types.is_timestamp(array.type):
            return pc.floor_temporal(array.cast(pa.timestamp(array.type.unit)), unit="hour")  # in UTC
        return array


class IcebergTarget(LakeTarget[_Entry]):
    """The table of one copy of an IcebergTable in one run."""

    sink: IcebergTable
    data_folder = "data/"

    def __init__(self, sink: IcebergTable) -> None:
        super().__init__(sink)
        self.folder = None
        self.calls = LibraryCalls(str(self), sink._catalog.properties, _PASSING)
        self._access: Any = None

    def __str__(self) -> str:
        return f"the Iceberg table {self.sink.table}"

    def _call(self, call: Callable[[], Any]) -> Any:
        return self.calls.make(call, self.folder)

    def look(self) -> None:
        """Load the table, and connect to its location with the credentials that the catalog gives now."""

        def load() -> Any:
            with suppress(exceptions.NoSuchTableError, exceptions.NoSuchNamespaceError):
                return self.sink._catalog.connected().load_table(self.sink.table)
            return None

        self.table = table = self._call(load)
        access = table and (table.location(), dict(table.io.properties))
        if access != self._access:
            self._access = access
            self.folder = access and ObjectFolder(*access, connect=partial(_file_system, *access))
        super().look()

    def make_folder(self, schema: Any) -> ObjectFolder:
        """Return the table's location. Create the table if there is none."""
        if self.folder is None:
            self.create(self.known_columns(schema))
            self.look()
        return super().make_folder(schema)

    def _partition_fields(self) -> list[_PartitionField]:
        return [_PartitionField(field, self.table.schema()) for field in self.table.spec().fields]

    def choose_keys(self) -> None:
        """Set `keys` for the table's partitions."""
        names = self.sink.partition_by
        if self.table is None:
            self.keep_partitions([f"identity({name})" for name in names])
            self.format.partition_names = names
            self.keys = LakeKeys(self.sink, names) if names else None
            return
        fields = self._partition_fields()
        self.check_partitions([field.name for field in fields])
        if nested := [field.source for field in fields if field.source not in self.columns().names]:
            raise StateError(f"{self.sink!r} cannot partition by {nested[0]}, which is inside a column of {self}")
        self.keep_partitions([f"{field.transform}({field.source})" for field in fields])
        self.format.partition_names = [field.source for field in fields]
        self.keys = self.keys or (_TransformedKeys(self.sink, fields) if fields else None)

    def counter(self, name: str) -> int:
        """Return the value of a property."""
        return int(self.table.properties.get(name, 0))

    def columns(self) -> Any:
        """Return the Arrow schema of the table, with the ids of its fields."""
        return arrow_io.schema_to_pyarrow(self.table.schema())

    def row_count(self) -> int:
        """Return how many rows the table's data files have."""
        return sum(entry.file.record_count for entry in self.entries().values())

    def entries(self) -> dict[str, _Entry]:
        """Return the table's data files, by name."""
        tasks = self.calls.make(lambda: [*self.table.scan().plan_files()], self.folder, is_long=True)
        location = self.table.location().rstrip("/") + "/"
        return {
            task.file.file_path.removeprefix(location): _Entry(task.file, bool(task.delete_files)) for task in tasks
        }

    def is_untouched(self, entry: _Entry) -> bool:
        """Return whether no delete file applies to a file."""
        return not entry.has_deleted_rows

    def was_set_back(self, writer: str) -> bool:
        """Return whether the table was emptied or rolled back since the last commit of a writer."""
        own = [each for each in self.table.snapshots() if each.summary and each.summary.get(_WRITER) == writer]
        last = max(own, key=lambda each: each.timestamp_ms, default=None)
        for snapshot in ancestors_of(self.table.current_snapshot(), self.table.metadata):
            if snapshot == last:
                return False
            if snapshot.summary and snapshot.summary.get("total-records") == "0":
                return True
        return last is not None

    def _try_to_commit(self, change: Callable[[Any], object]) -> bool:
        """Pass a transaction to `change`, and commit it. Return False if another commit has come first."""

        def attempt() -> bool:
            # The library would commit again on top of the other commit, although that may be of the same rows.
            properties = self.table.properties | {"commit.retry.num-retries": "0"}
            self.table.metadata = self.table.metadata.model_copy(update={"properties": properties})
            with suppress(exceptions.CommitFailedException):
                with self.table.transaction() as transaction:
                    change(transaction)
                return True
            return False

        return bool(self._call(attempt))

    def create(self, columns: Any) -> None:
        """Create the table with its partitions in one step, unless another writer has just done that."""

        def attempt() -> None:
            catalog, namespace = self.sink._catalog.connected(), self.sink.table.rpartition(".")[0]
            with suppress(Exception):  # another writer may create it at the same moment
                catalog.create_namespace_if_not_exists(namespace)
            try:
                with catalog.create_table_transaction(self.sink.table, columns) as new, new.update_spec() as spec:
                    for name in self.sink.partition_by:
                        spec.add_identity(name)
            except Exception:  # each catalog has its own error for a name that was taken in between
                if not catalog.table_exists(self.sink.table):
                    catalog.create_namespace_if_not_exists(namespace)  # if this fails again, it names the cause
                    raise

        self._call(attempt)

    def add_columns(self, columns: Any) -> None:
        """Add columns, unless another commit has come first."""
        self._try_to_commit(lambda transaction: transaction.update_schema().union_by_name(columns).commit())

    def file_columns(self, columns: Any) -> Any:
        """Return all columns."""
        return columns

    def entry(self, name: str, file: Path, first_row: Mapping[str, Any]) -> _Entry:
        """Return the entry for an uploaded file."""
        schema = self.table.schema()
        plan = arrow_io.compute_statistics_plan(schema, self.table.properties)
        ids = arrow_io.parquet_path_to_id_mapping(schema)
        statistics = arrow_io.data_file_statistics_from_parquet_metadata(pq.read_metadata(file), plan, ids)
        data_file = DataFile.from_args(
            content=DataFileContent.DATA,
            file_path=f"{self.table.location().rstrip('/')}/{name}",
            file_format=FileFormat.PARQUET,
            partition=Record(*(field.value_for(first_row[field.source]) for field in self._partition_fields())),
            file_size_in_bytes=file.stat().st_size,
            **statistics.to_serialized_dict(),
        )
        return _Entry(data_file)

    def commit(
        self, change: Change, counters: Mapping[str, int], added: list[_Entry], removed: list[_Entry], columns: Any
    ) -> bool:
        """Commit. Return False if another commit has come first."""

        def fill(transaction: Any) -> None:
            update = transaction.update_snapshot({_WRITER: change.writer})
            with update.overwrite() if removed else update.fast_append() as snapshot:
                for entry in added:
                    snapshot.append_data_file(entry.file)
                for entry in removed:
                    snapshot.delete_data_file(entry.file)
            transaction.set_properties({name: str(value) for name, value in counters.items()})

        return self._try_to_commit(fill)


def _file_system(location: str, properties: dict[str, str]) -> Any:
    """Return the file system of fsspec that pyiceberg would use for a location."""
    scheme, has_scheme, rest = location.partition("://")
    return FsspecFileIO(properties).get_fs(scheme if has_scheme else "file", rest.partition("/")[0])
