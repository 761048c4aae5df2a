"""TableFile: the base of CSVFile, ParquetFile and ArrowFile, whose files appear only when they are whole.

Rows wait in a *spool*, a hidden staging file, until a limit is reached or the run ends. This class only connects the
parts: `SpoolJournal` fills the spools outside a cluster, and `SpoolDestination` on the shards of a cluster, which are
copies of the graph. The engine calls the private methods, which override those of `DestinationSink`.
"""

from __future__ import annotations

import os
from collections.abc import Collection, Mapping, Sequence
from pathlib import Path
from typing import Any

from streamweave_lab.connector_base.destination import Destination
from streamweave_lab.connector_base.output_paths import Mode, check_mode_and_limits
from streamweave_lab.connector_base.undoable import Undoable
from streamweave_lab.connectors.files.write.file_names import numbered_file
from streamweave_lab.connectors.files.write.file_sink import FileSink
from streamweave_lab.connectors.files.write.ledger import Ledger
from streamweave_lab.connectors.files.write.partitioned.destination import PartitionDestination
from streamweave_lab.connectors.files.write.partitioned.journal import PartitionJournal
from streamweave_lab.connectors.files.write.partitioned.spools import PartitionSpools
from streamweave_lab.connectors.files.write.spooled.destination import SpoolDestination
from streamweave_lab.connectors.files.write.spooled.journal import SpoolJournal
from streamweave_lab.connectors.files.write.spooled.spools import Limits, RowFormat, Spools
from streamweave_lab.errors import GraphError
from streamweave_lab.helpers.durations import Duration


class TableFile(FileSink):
    """Collects rows in a hidden spool, and makes a file of them at a limit or at the end. Define `_format`."""

    _has_spools = True

    def __init__(
        self,
        name: str,
        path: str | os.PathLike[str],
        mode: Mode,
        max_bytes: int | None,
        max_rows: int | None,
        max_seconds: Duration | None,
        partition_by: str | Sequence[str] | None = None,
        storage_options: Mapping[str, Any] | None = None,
    ) -> None:
        super().__init__(name, path, mode, max_bytes, max_seconds, partition_by, storage_options)
        self.max_rows = max_rows
        check_mode_and_limits(self, mode, max_rows=max_rows)
        is_no_file = self.path.exists() and not self.path.is_file()
        if (is_no_file and partition_by is None) or os.fspath(path) == "-":
            raise GraphError(f"{self!r}: {self.path} is not a regular file; give the path of a file in a folder")

    def destination(self) -> Destination:
        """Return the files of one run. Nothing is opened yet."""
        limits = Limits(self.max_bytes, self.max_rows, self.max_seconds)
        if self._stages_files:
            from streamweave_lab.connectors.files.write.staged.object_files import staged_files

            return staged_files(self, self._format(), limits)
        if self._partitioning is not None:
            return PartitionDestination(self, PartitionSpools(self, self._partitioning, self._format(), limits))
        return SpoolDestination(self, Spools(self, self._format(), limits))

    def on_epoch(self, shard: int, epoch: int) -> TableFile:
        """Return this sink as it runs on a shard, where a file is finished after the commit of a checkpoint."""
        return super().on_epoch(shard, epoch)

    def _files_on_record(self) -> Collection[Path]:
        """Return the files that the ledger lists."""
        path = self._full_path()
        return {numbered_file(path, number) for numbers in Ledger(path).numbers().values() for number in numbers}

    def _undoable(self, destination: Any) -> Undoable | None:
        """Return the object that writes outside a cluster. It shares the spools of `destination`."""
        if self._partitioning is not None:
            return PartitionJournal(self, destination)
        return SpoolJournal(self, destination)

    def _format(self) -> RowFormat:
        """Return a new object that encodes rows and files in the subclass's format."""
        raise NotImplementedError(f"{self.kind} must define _format")
