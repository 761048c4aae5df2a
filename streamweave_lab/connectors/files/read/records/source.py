"""RecordSource: the base of the sources for files that are not made of lines: Parquet, Arrow, XLSX and JSONArray.

A subclass only parses one file, in `_records`. The base class finds the files, and a `RecordReader` reads them in a
thread and keeps the position in each. Such a file cannot be appended to, so `follow` only waits for whole files.
"""

from __future__ import annotations

from collections.abc import Callable, Generator, Mapping
from datetime import datetime
from threading import Event
from typing import Any

from streamweave_lab.connector_base.splits.splits import Splits
from streamweave_lab.connectors.files.file_set import FileSet, Paths
from streamweave_lab.connectors.files.places import Content
from streamweave_lab.connectors.files.read.reader import Reader
from streamweave_lab.connectors.files.read.records.batches import Records
from streamweave_lab.connectors.files.read.records.reader import RecordReader
from streamweave_lab.connectors.files.read.source_base import FileSourceBase
from streamweave_lab.durations import Duration
from streamweave_lab.errors import GraphError
from streamweave_lab.graph.fields.picking import Names
from streamweave_lab.graph.fields.times import Zone


class RecordSource(FileSourceBase[Any]):
    """A source that reads files of records. `Lines` documents the arguments."""

    def __init__(
        self,
        name: str,
        path: Paths,
        *,
        follow: bool,
        time: Callable[[Any], float | datetime] | Names | None,
        zone: Zone | None = None,
        lag: Duration,
        idle_after: Duration | None,
        ahead: Duration | None,
        file_column: str | None = None,
        partitions: bool | None = None,
        storage_options: Mapping[str, Any] | None,
    ) -> None:
        super().__init__(
            name,
            path,
            follow=follow,
            time=time,
            zone=zone,
            lag=lag,
            idle_after=idle_after,
            ahead=ahead,
            file_column=file_column,
            partitions=partitions,
            storage_options=storage_options,
        )
        if follow and not self._has_several:  # `path` names a single file
            raise GraphError(
                f"{self!r}: follow= waits for new files, and {self.path} is one; give a folder or a pattern"
            )

    def _new_reader(self, files: FileSet, splits: Splits) -> Reader:
        """Return a reader of these files. It notes what it detects, such as an encoding, in `_findings`."""
        return RecordReader(files, splits, self._findings, self._records)

    def _records(self, content: Content, name: str, start: int, stop: Event) -> Generator[Records, None, None]:
        """Parse one file, and yield its records in batches. This runs in a background thread.

        `name` is the file's path inside the folder, or "" for a single file. The first `start` records were sent
        before, and may be skipped. `stop` is set when the source closes. The caller empties the list of items of each
        batch, so do not use that list again.

        Raises: CutOffError if the file ends too early.
        """
        raise NotImplementedError
