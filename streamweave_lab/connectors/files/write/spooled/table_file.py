"""TableFile: the base of CSVFile, ParquetFile and ArrowFile, whose files appear only when they are whole.

Rows wait in a *spool*, a hidden staging file, until a limit is reached or the run ends. This class only connects the
parts: `SpoolJournal` fills the spools outside a cluster, and `SpoolDestination` on the shards of a cluster, which are
copies of the graph. The engine calls the private methods, which override those of `DestinationSink`.
"""

from __future__ import annotations

import os
from collections.abc import Collection
from pathlib import Path
from typing import Any

from streamweave_lab.connector_base.destination import Destination
from streamweave_lab.connector_base.output_paths import Mode, check_mode_and_limits
from streamweave_lab.connector_base.undoable import Undoable
from streamweave_lab.connectors.files.write.counts import Counts
from streamweave_lab.connectors.files.write.file_names import numbered_file
from streamweave_lab.connectors.files.write.file_sink import FileSink
from streamweave_lab.connectors.files.write.ledger import Ledger
from streamweave_lab.connectors.files.write.spooled.destination import SpoolDestination
from streamweave_lab.connectors.files.write.spooled.journal import SpoolJournal
from streamweave_lab.connectors.files.write.spooled.spools import Limits, RowFormat, Spools
from streamweave_lab.durations import Duration
from streamweave_lab.errors import GraphError


class TableFile(FileSink):
    """Collects rows in a hidden spool, and makes a file of them at a limit or at the end. Define `_format`."""

    def __init__(
        self,
        name: str,
        path: str | os.PathLike[str],
        mode: Mode,
        max_bytes: int | None,
        max_rows: int | None,
        max_seconds: Duration | None,
    ) -> None:
        super().__init__(name, path, mode, max_bytes, max_seconds)
        self.max_rows = max_rows
        check_mode_and_limits(self, mode, max_rows=max_rows)
        if (self.path.exists() and not self.path.is_file()) or os.fspath(path) == "-":
            raise GraphError(f"{self!r}: {self.path} is not a regular file; give the path of a file in a folder")

    def destination(self) -> Destination:
        """Return the files of one run. Nothing is opened yet."""
        limits = Limits(self.max_bytes, self.max_rows, self.max_seconds)
        return SpoolDestination(self, Spools(self, self._format(), limits))

    def on_epoch(self, shard: int, epoch: int) -> TableFile:
        """Return this sink as it runs on a shard, where a file is finished after the commit of a checkpoint."""
        return super().on_epoch(shard, epoch)

    def _check_before_replacing(self) -> None:
        """Raise FileExistsError if `mode` would refuse the output. This is asked before a running graph is replaced."""
        super()._check_before_replacing()
        destination: Any = self.destination()
        if self.mode == "new" and destination.spools.has_rows_left():  # they become a file when that run ends
            raise FileExistsError(
                f'{self!r}: the running graph has rows for {self.path}; use mode="append" or mode="replace", or resume '
                f"that run"
            )

    def _was_continued(self, writer: str) -> bool:
        """Return whether an earlier start, which then failed, has already finished the files of `writer`.

        A *writer* is the name under which this sink writes in one run. This one is from a former run.
        """
        counts = Counts(self._full_path()).read()  # how much each current writer has written, by name
        # Such a start has put its own writer in the place of the former one, and has written nothing.
        return bool(counts) and writer not in counts and not any(counts.values())

    def _files_on_record(self) -> Collection[Path]:
        """Return the files that the ledger lists."""
        path = self._full_path()
        return {numbered_file(path, number) for numbers in Ledger(path).numbers().values() for number in numbers}

    def _undoable(self, destination: Any) -> Undoable | None:
        """Return the object that writes outside a cluster. It shares the spools of `destination`."""
        return SpoolJournal(self, destination.spools)

    def _format(self) -> RowFormat:
        """Return a new object that encodes rows and files in the subclass's format."""
        raise NotImplementedError(f"{self.kind} must define _format")
