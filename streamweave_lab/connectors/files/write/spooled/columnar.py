"""ParquetFile and ArrowFile: sinks that write items as rows with typed columns.

This file has only their settings. The base `TableFile` collects the rows and writes the files. It calls `_format` for
the object that encodes them, whose class is imported late because it needs pyarrow, which is optional.
"""

from __future__ import annotations

import os
from collections.abc import Mapping, Sequence
from typing import Any, ClassVar

from streamweave_lab.connector_base.output_paths import Mode, check_suffix
from streamweave_lab.connectors.files.write.spooled.spools import RowFormat
from streamweave_lab.connectors.files.write.spooled.table_file import TableFile
from streamweave_lab.errors import GraphError
from streamweave_lab.helpers.durations import Duration
from streamweave_lab.helpers.extras import needing


class _ColumnarFile(TableFile):
    """The arguments that both sinks share."""

    _leaves_only_empty_files = True
    _compressions: ClassVar[tuple[str | None, ...]]
    """The allowed values of `compression`."""

    def __init__(
        self,
        name: str,
        path: str | os.PathLike[str],
        schema: Any = None,
        *,
        compression: str | None = "zstd",
        mode: Mode = "new",
        max_rows: int | None = None,
        max_bytes: int | None = None,
        max_seconds: Duration | None = None,
        partition_by: str | Sequence[str] | None = None,
        storage_options: Mapping[str, Any] | None = None,
    ) -> None:
        super().__init__(name, path, mode, max_bytes, max_rows, max_seconds, partition_by, storage_options)
        self.schema = schema
        self.compression = compression
        # Refuse every suffix of a compression, such as .gz.
        check_suffix(
            self, self.path, known=(), remedy="this format is compressed inside the file, as compression= says"
        )
        if compression not in self._compressions:
            raise GraphError(f"{self!r}: compression must be one of {self._compressions}, not {compression!r}")
        try:
            self._format()  # reports a bad schema or a missing pyarrow now, and not in the run
        except (TypeError, ValueError) as error:
            raise GraphError(f"{self!r}: the schema cannot be used: {error}") from None

    def _in_folders(self) -> Sequence[str]:
        """Return the fields that files leave out. pandas cannot read a column that its folder has too."""
        return () if self._partitioning is None else self._partitioning.in_folders


class ParquetFile(_ColumnarFile):
    """Writes every item as a row of a Parquet file, effectively once. The file appears when it is whole.

    **Items** are mappings, NamedTuples, dataclasses, Structs or pydantic models. `schema` is such a class, a TypedDict,
    a `pyarrow.Schema`, or a dict such as `{"id": "int32", "price": float}`. By default the first item gives the names,
    and a column gets the type of its annotation, or else of its first value that is not None. A missing field is null.
    An item with a further field, or with a value that its column cannot hold exactly, leaves by the port `error`.
    A resumed run may have further columns in its `schema`, which are added after the others.
    A run that keeps old files starts from their columns and types, and so refuses 3.7 if they have whole numbers there.
    The warning `sink.files_differ` names a column in which finished files differ, and says how to read them.

    **Types.** Dates and times keep their own types, in UTC if they have a zone. A Decimal becomes `decimal128(38, 18)`,
    and a list a list. A dict becomes a struct, in which a missing key is None, or a map if it is annotated like
    `dict[str, int]`.

    **Files.** With `max_rows`, `max_bytes` (of rows, before compression) or `max_seconds` the files are
    `rows-000001.parquet` and so on. Without them the file appears at the end of the run. Each shard has its own files.
    `compression` is "zstd", "snappy", "gzip", "brotli", "lz4" or None.

    **Partitions.** `partition_by` names one or more fields. `path` is then a folder, and rows go to Hive folders in it,
    such as `day=2024-03-01/part-000001.parquet`, without these fields. Or `path` has the fields in braces, as in
    "sales-{day}.parquet". The limits apply to each file. A file for a date or a time is finished once event time has
    passed it, and late rows get a further file. An item whose value cannot name a folder leaves by the port `error`.

    `mode` says what a run that is not resumed does with the sink's own files: "new" refuses them, "append" adds
    numbered files next to them, and "replace" deletes them when its first file is finished, or when the run ends well.
    An earlier failure or stop keeps them. "replace partitions" does that for each partition that gets rows, and keeps
    the others. Other files with similar names stay.

    **Object stores.** `path` may be a URL such as "s3://bucket/sales", which needs the extra `s3`. A name without a
    suffix is a folder. Credentials come from the environment, a profile or a role, or from `storage_options`, in the
    spelling of s3fs or of Polars. Other schemes get those options as fsspec has them. A file appears after the
    checkpoint that follows its last row, and a suspend finishes all files. Its name has a time, a tag of its writer, a
    number and its count of rows: `part-20240301T120000-3fa9c2d1e0ab-000007-1200.parquet`. Only a sink without limits
    that runs in one place uses the name that you gave, for its first file. Keep the hidden `.commits` folder next to
    the output. Unfinished files wait in `TMPDIR`, and with a store also in that hidden folder.

    Raises: MissingExtraError without the extra `tables`; FileNotFoundError if the folder does not exist; GraphError for
    a setting that cannot work.
    """

    _usual_suffix = ".parquet"
    _compressions = ("zstd", "snappy", "gzip", "brotli", "lz4", None)

    def _format(self) -> RowFormat:
        with needing("ParquetFile", "tables"):
            from streamweave_lab.connectors.files.write.spooled.arrow_format import ParquetFormat
        return ParquetFormat(self.schema, self.compression, self._in_folders(), self)


class ArrowFile(_ColumnarFile):
    """Writes every item as a row of an Arrow IPC file, also called Feather, effectively once.

    Items, settings and errors are those of `ParquetFile`, except that `compression` is "zstd", "lz4" or None.
    """

    _usual_suffix = ".arrow"
    _compressions = ("zstd", "lz4", None)

    def _format(self) -> RowFormat:
        with needing("ArrowFile", "tables"):
            from streamweave_lab.connectors.files.write.spooled.arrow_format import ArrowFormat
        return ArrowFormat(self.schema, self.compression, self._in_folders(), self)
