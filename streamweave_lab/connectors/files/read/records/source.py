"""RecordSource: the base of the sources for files that are not made of lines: Parquet, Arrow, XLSX and JSONArray.

A subclass only parses one file, in `_records`. The base class finds the files, and a `RecordReader` reads them in a
thread and keeps the position in each. Such a file cannot be appended to, so `follow` only waits for whole files.
"""

from __future__ import annotations

from collections.abc import Generator
from threading import Event
from typing import Any

from streamweave_lab.connector_base.splits.splits import Splits
from streamweave_lab.connectors.files.file_set import FileSet
from streamweave_lab.connectors.files.places import Content
from streamweave_lab.connectors.files.read.reader import Reader
from streamweave_lab.connectors.files.read.records.batches import Records
from streamweave_lab.connectors.files.read.records.reader import RecordReader
from streamweave_lab.connectors.files.read.source_base import FileSourceBase


class RecordSource(FileSourceBase[Any]):
    """A source that reads files of records. `Lines` documents the arguments."""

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
