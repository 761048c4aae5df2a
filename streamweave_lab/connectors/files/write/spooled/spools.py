"""Spools: hidden files that collect rows until they become a finished file.

A Parquet or gzip file cannot be cut back to a checkpoint, and is unreadable until its end is written. A spool can be
cut back, and nobody reads it.
"""

from __future__ import annotations

import os
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import IO, Any, NamedTuple, Protocol
from uuid import uuid4

from msgspec import msgpack

from streamweave_lab.connector_base.lineage import may_go_back
from streamweave_lab.connectors.files.write.counts import Counts
from streamweave_lab.connectors.files.write.file_names import next_number, numbered_file
from streamweave_lab.connectors.files.write.file_sink import FileSink
from streamweave_lab.connectors.files.write.growing_file import check_can_create, check_free, replace_durably
from streamweave_lab.connectors.files.write.ledger import Ledger
from streamweave_lab.errors import StateError
from streamweave_lab.state.file_errors import explain_errors
from streamweave_lab.state.system_files import patiently, sync_folder

BLOCK = 1 << 20
"""How many bytes are read at a time."""


class RowFormat(Protocol):
    """A format of files with columns."""

    schema: Any
    """The columns as tuples of text and bytes that are replaced and never changed; None while they are unknown."""

    def row(self, item: Any) -> bytes:
        """Return an item as a spool keeps it. Raises an exception if it does not fit."""

    def continues(self, schema: Any) -> bool:
        """Return whether the settings agree with the schema of a checkpoint."""

    def write(self, spool: IO[bytes], file: IO[bytes], schema: Any) -> None:
        """Write a whole file with the rows of a spool. Called in another thread."""

    def read_back(self, file: IO[bytes], schema: Any) -> Iterator[bytes]:
        """Yield exactly the bytes of the spool from which a file was written."""

    def count(self, file: IO[bytes]) -> int:
        """Return how many rows a file has."""

    def whole_rows(self, spool: IO[bytes]) -> Iterator[bytes]:
        """Yield the rows of a spool, without a last one that is incomplete."""


class Limits(NamedTuple):
    """When a file is finished and the next one begins."""

    size: int | None
    rows: int | None
    seconds: float | None


@dataclass
class Part:
    """The file that is being filled. Number 0 is the file without a number."""

    number: int
    size: int = 0
    rows: int = 0
    since: float = 0.0
    """The wall time of its first row."""
    checksum: int | None = 0
    """Of the rows on one loop. None if it is not known."""

    def take(self, rows: list[bytes], start: int, limits: Limits, now: float) -> tuple[int, bool]:
        """Count the rows from `start` that fit. Return where they end, and whether the file is full."""
        if not self.rows:
            self.since = now
        for place in range(start, len(rows)):
            if limits.size and self.rows and self.size + len(rows[place]) > limits.size:
                return place, True
            self.size += len(rows[place])
            self.rows += 1
            if limits.rows and self.rows >= limits.rows:
                return place + 1, True
        return len(rows), False


class Spools:
    """The spools and finished files of one sink on one shard."""

    def __init__(self, sink: FileSink, row_format: RowFormat, limits: Limits) -> None:
        self.path, self.format, self.limits, self.mode = sink._full_path(), row_format, limits, sink.mode
        self._sink, self.counts, self.ledger = sink, Counts(self.path), Ledger(self.path, sink._has_savepoints)
        self.lock = self.counts.folder / "lock"
        """The file that a run on one loop holds."""

    def check_access(self, node: str) -> None:
        """Raise an exception if the files cannot be written, or are in use. This changes nothing."""
        check_can_create(self.path, self.path.parent)
        if self.counts.folder.exists():
            check_can_create(self.path, self.counts.folder)
            check_free(self.lock, node)

    def check_no_rows_left(self, writer: str = "") -> None:
        """Raise FileExistsError if beginning would remove rows that another run than `writer` has left in spools."""
        if self.mode != "replace" and self.has_rows_left(writer):
            raise FileExistsError(
                f"an interrupted run has left rows in {self.counts.folder}; resume that run to finish its file, or "
                f"delete that folder to give them up"
            )

    def has_rows_left(self, writer: str = "") -> bool:
        """Return whether another run than `writer` has rows in spools."""
        return any(file.stat().st_size for file in self._of_others(writer, "*.spool"))

    def first_part(self) -> Part:
        """Return the part with which a run begins that is not resumed."""
        if self.mode == "append" and ((number := next_number(self.path)) > 1 or self.path.exists()):
            return Part(number)
        return Part(1 if any(self.limits) else 0)

    def begin(self, writer: str) -> None:
        """Do with the files of earlier runs what `mode` says, and remove their spools."""
        left = [*self._of_others(writer, "*.spool"), *self._of_others(writer, "*.schema")]
        self.check_no_rows_left(writer)
        self.counts.begin(writer, self.mode, self._sink._old_files)
        for file in left:
            file.unlink(missing_ok=True)

    def spool(self, writer: str, number: int) -> Path:
        """Return the path of a spool."""
        return self.counts.folder / f"{writer}-{number}.spool"

    def numbers(self, writer: str) -> list[int]:
        """Return the numbers of the spools that exist."""
        return sorted(int(file.stem.partition("-")[2]) for file in self.counts.folder.glob(f"{writer}-*.spool"))

    def draft(self, number: int) -> Path:
        """Return a new name for a file that is not whole yet."""
        return self.counts.folder / f"{number}-{uuid4().hex}.draft"

    def publish(self, writer: str, number: int, schema: Any, is_done: Callable[[], bool] = bool) -> None:
        """Write the file of a spool, and give it its name in one step, unless another worker `is_done` with it."""
        draft, target = self.draft(number), numbered_file(self.path, number)
        with explain_errors(target, "written"):
            try:
                with draft.open("wb") as file, self.spool(writer, number).open("rb") as spool:
                    self.format.write(spool, file, schema)
                    file.flush()
                    os.fsync(file.fileno())
                if not is_done():  # a worker that hangs here finds its draft removed by `discard`
                    if may_go_back(self._sink):
                        self.ledger.add(writer, number)
                    patiently(draft.replace, target)
                    sync_folder(target.parent)
            except FileNotFoundError:
                if not is_done():
                    raise
            finally:
                draft.unlink(missing_ok=True)

    def finish(self, writer: str, number: int, schema: Any) -> None:
        """Turn a spool into its file, for a run on one loop."""
        self.counts.raise_to(writer, number)  # first, so that a resumed run knows every file of its own
        self.publish(writer, number, schema)
        self.discard(writer, number)

    def discard(self, writer: str, number: int) -> None:
        """Remove a spool and all drafts of its file."""
        for file in (*self.counts.folder.glob(f"{number}-*.draft"), self.spool(writer, number)):
            patiently(partial(file.unlink, missing_ok=True))

    def restore_schema(self, schema: Any) -> None:
        """Continue with the columns of a checkpoint. Raises: StateError if the sink was given others."""
        if schema is None:
            return
        if not self.format.continues(schema):
            raise StateError(
                f"{self.path} was begun with other columns or settings than the sink has now; resume with the former "
                f"ones, or give the sink a new name and path"
            )
        self.format.schema = schema

    def save_schema(self, writer: str, schema: Any) -> None:
        """Keep the columns next to the spools, because they may have been learned after the last checkpoint."""
        with explain_errors(self.path, "written"):
            replace_durably(self.counts.folder / f"{writer}.schema", [msgpack.encode(schema)])

    def saved_schema(self, writer: str) -> Any:
        """Return the columns that were saved last, or None."""
        file = self.counts.folder / f"{writer}.schema"
        return _as_tuples(msgpack.decode(file.read_bytes())) if file.exists() else None

    def _of_others(self, writer: str, pattern: str) -> list[Path]:
        return [file for file in self.counts.folder.glob(pattern) if not (writer and file.name.startswith(writer))]


def _as_tuples(value: Any) -> Any:
    return tuple(map(_as_tuples, value)) if isinstance(value, list) else value
