"""Spools: hidden staging files that collect the rows of a CSV, Parquet or Arrow sink until they become a finished file.

A Parquet or gzip file cannot be cut back to a checkpoint, and is unreadable until its end is written. A spool can be
cut back, and nobody reads it. Each output file has a spool with the same number. A *writer* is the name of the sink in
one run, or on one shard of a cluster (a shard is one copy of the graph). The folder `.<file name>.commits` holds:

    <writer>-<number>.spool     the rows of a file that is not finished
    <writer>.schema             the columns of those rows
    <writer>.optional           says that its spools were to replace old files, so that a later run may give them up
    <writer>-<number>.lost      how many bytes of a spool were gone at a resume on which the user has insisted
    <number>-<random>.draft     the file while it is made from its spool

A draft gets its real name in one step, and only then is the spool deleted. So a crash may leave a draft, or both the
spool and its file, but never half a file. Converting the spool again mends both cases.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, MutableSequence, Sequence
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from math import ceil, inf
from pathlib import Path
from typing import IO, Any, NamedTuple, Protocol, cast
from uuid import uuid4

from msgspec import msgpack

from streamweave_lab.connector_base.lineage import may_go_back, root_of
from streamweave_lab.connectors.files.write.counts import Counts
from streamweave_lab.connectors.files.write.file_names import numbered_file, spare_for_number
from streamweave_lab.connectors.files.write.file_sink import FileSink
from streamweave_lab.connectors.files.write.growing_file import check_can_create, check_free, replace_durably
from streamweave_lab.connectors.files.write.ledger import Ledger
from streamweave_lab.connectors.files.write.own_files import OwnFiles
from streamweave_lab.connectors.files.write.replacement import Replacement
from streamweave_lab.connectors.files.write.spooled.joined_rows import JoinedRows
from streamweave_lab.connectors.files.write.table import Table
from streamweave_lab.errors import StateError
from streamweave_lab.state.file_errors import explain_errors
from streamweave_lab.state.system_files import patiently, sync_file, sync_folder

BLOCK = 1 << 20
"""How many bytes are read at a time."""


class RowFormat(Protocol):
    """A file format with columns. It says how rows are kept in a spool, and converts between spools and files."""

    schema: Any
    """The columns, as nested tuples of text and bytes that a checkpoint can save; None while they are unknown."""
    table: Table
    """Keeps the columns of the sink's files alike."""

    def row(self, item: Any) -> bytes:
        """Return an item as a spool keeps it. Raises an exception if it does not fit."""

    def rows_of_columns(self, columns: Any) -> MutableSequence[bytes]:
        """Return what `row` would for each row of a `Columns`. Raises: NeedsRows, and then learns nothing."""

    def continued(self, schema: Any) -> Any | None:
        """Return the schema with which to continue that of a checkpoint; None if the settings do not agree with it.

        The sink may have been given further columns. They come last, and a spool leaves them out at the end of a row
        where they are empty. So the rows that are staged already stay valid, and so do their checksums.
        """

    def write(self, spool: IO[bytes], file: IO[bytes], schema: Any) -> None:
        """Write a whole file with the rows of a spool. Called in another thread."""

    def read_back(self, file: IO[bytes], schema: Any) -> Iterator[bytes]:
        """Yield exactly the bytes of the spool from which a file was written."""

    def count(self, file: IO[bytes]) -> int:
        """Return how many rows a file has."""

    def whole_rows(self, spool: IO[bytes]) -> Iterator[bytes]:
        """Yield the rows of a spool, without a last one that is incomplete."""


class Limits(NamedTuple):
    """The limits at which a file is finished and the next one begins. None means no limit."""

    size: int | None
    """In bytes of the spool."""
    rows: int | None
    seconds: float | None


@dataclass
class Part:
    """How far the current spool is filled. Checkpoints save these fields."""

    number: int
    """The number in the name of its file; 0 for the file without a number."""
    size: int = 0
    """In bytes."""
    rows: int = 0
    since: float = 0.0
    """The wall time of its first row."""
    checksum: int | None = 0
    """The CRC-32 of its rows, kept only outside a cluster. None if it is not known."""

    def fill(self, rows: Sequence[bytes], start: int, limits: Limits, now: float) -> tuple[int, bool, bytes]:
        """Like `add_fitting`, but also return the bytes of those rows."""
        if not start and (data := self._add_all(rows, limits, now)) is not None:
            return len(rows), False, data
        end, is_full = self.add_fitting(rows, start, limits, now)
        return end, is_full, b"".join(rows[start:end])

    def _add_all(self, rows: Sequence[bytes], limits: Limits, now: float) -> bytes | None:
        """Count all rows at once, and return their bytes, if they do not fill the file. Otherwise None."""
        is_joined = type(rows) is JoinedRows and isinstance(rows.joined, bytes)
        data: bytes = cast("Any", rows).joined if is_joined else b"".join(rows)
        size, count = self.size + len(data), self.rows + len(rows)
        if size > (limits.size or inf) or count >= (limits.rows or inf):
            return None
        if not self.rows:
            self.since = now
        self.size, self.rows = size, count
        return data

    def copy(self) -> Part:
        """Return an equal part, much more quickly than `dataclasses.replace`."""
        return Part(self.number, self.size, self.rows, self.since, self.checksum)

    def add_fitting(self, rows: Sequence[bytes], start: int, limits: Limits, now: float) -> tuple[int, bool]:
        """Count the rows from the index `start` that fit. Return the index after them, and whether the file is full."""
        if not self.rows:
            self.since = now
        if not limits.size:
            room = max(1, (limits.rows or inf) - self.rows)
            end = ceil(min(len(rows), start + room))
            self.size += sum(map(len, rows[start:end]))
            self.rows += end - start
            return end, self.rows >= (limits.rows or inf)
        for index in range(start, len(rows)):
            if self.rows and self.size + len(rows[index]) > limits.size:
                return index, True
            self.size += len(rows[index])
            self.rows += 1
            if limits.rows and self.rows >= limits.rows:
                return index + 1, True
        return len(rows), False


class Spools:
    """The spools and finished files of one sink on one shard."""

    def __init__(self, sink: FileSink, row_format: RowFormat, limits: Limits) -> None:
        self._sink = sink
        self.path = sink._full_path()
        self.format = row_format
        self.limits = limits
        self.mode = sink.mode
        self.counts = Counts(self.path)
        """Owns the hidden folder, and records there which writer is the current one, and how far it has come."""
        self.ledger = Ledger(self.path, keeps_all=sink._has_savepoints)
        """Records which writer has made which file, for a rollback to a savepoint."""
        self.folder = self.counts.folder
        """Where the spools and their schemas are."""
        self.lock = self.counts.folder / "lock"
        """The file that a run outside a cluster locks, to keep other runs out."""
        self._replacements: dict[str, Replacement] = {}
        self._has_renewed_notes = not sink._leaves_only_empty_files

    def replacement(self, writer: str) -> Replacement:
        """Return the object that removes old files for a writer, if its run replaces them."""
        if writer not in self._replacements:
            self._replacements[writer] = Replacement(self._sink, writer)
        return self._replacements[writer]

    def warn(self, text: str) -> None:
        """Report that the files are not as the sink has left them."""
        self._sink.tell("sink.file_changed", text, "warning")

    def check_access(self, node: str) -> None:
        """Raise an exception if the files cannot be written, or are in use. This changes nothing."""
        check_can_create(self.path, self.path.parent)
        if self.counts.folder.exists():
            check_can_create(self.path, self.counts.folder)
            check_free(self.lock, node)

    def check_no_rows_left(self, writer: str = "") -> None:
        """Raise FileExistsError if beginning would remove rows that another run than `writer` has left in spools."""
        optional = tuple(file.stem for file in self._of_others(writer, "*.optional"))
        needed = (file for file in self._of_others(writer, "*.spool") if not file.name.startswith(optional))
        if self.mode != "replace" and any(file.stat().st_size for file in needed):
            raise FileExistsError(
                f"an interrupted run has left rows in {self.counts.folder}; resume that run to finish its file, or "
                f"delete that folder to give them up"
            )

    def has_rows_left(self, writer: str = "") -> bool:
        """Return whether another run than `writer` has rows in spools. With "", return whether any run has."""
        return any(file.stat().st_size for file in self._of_others(writer, "*.spool"))

    def first_part(self) -> Part:
        """Return the part with which a run begins that is not resumed."""
        own = self.own_files()
        if self._sink._keeps_old_files() and (own.last_number() or (own.has(self.path) and not self._is_blank())):
            return Part(own.next_number())  # add a numbered file to the old ones
        return Part(own.free_number(1 if any(self.limits) else 0))  # without limits, the only file has no number

    def _is_blank(self) -> bool:
        """Return whether the only file has no rows and no columns. Readers would refuse further files because of it."""
        with suppress(Exception), self.path.open("rb") as file:  # each format has errors of its own
            return self.format.table.lacks_columns(self.path) and not self.format.count(file)
        return False

    def own_files(self) -> OwnFiles:
        """Return the object that proves which files the sink has written."""
        return OwnFiles(self._sink)

    def file(self, writer: str, number: int) -> Path:
        """Return where a writer's finished file of this number is, if it exists."""
        spare = spare_for_number(self.path, writer, number)
        return spare if spare.exists() else numbered_file(self.path, number)

    def begin(self, writer: str) -> None:
        """Keep or refuse the files of earlier runs, or plan to replace them, as `mode` says. Remove their spools."""
        kinds = ("*.spool", "*.schema", "*.lost", "*.optional")
        leftovers = [file for kind in kinds for file in self._of_others(writer, kind)]
        self.check_no_rows_left(writer)
        if self.mode != "replace" and self.has_rows_left(writer):
            text = f"an earlier run has ended before its rows could replace {self.path}; they are given up now"
            self._sink.tell("sink.rows_given_up", text, "warning")
        replacement = self.replacement(writer)
        if root_of(writer) not in map(root_of, self.counts.read()):
            replacement.begin()
        self.own_files().begin()
        self.counts.begin(writer, self.mode, old_files=self._sink._files_to_clear)
        if replacement.owes_all or replacement.is_by_partition:
            (self.folder / f"{writer}.optional").touch()
        leftovers += (file for file in self.counts.folder.glob("*.finishing") if not file.name.startswith(writer))
        for file in leftovers:
            file.unlink(missing_ok=True)

    def give_up(self, writer: str, part: Part, key: str | None) -> None:
        """Note that the rows of `part` are lost, so that a shard can write the next ones to the start of its spool."""
        spool = self.spool(writer, part.number)
        spool.unlink(missing_ok=True)
        if part.checksum is None:  # as on a shard
            replace_durably(spool.with_suffix(".lost"), [str(part.size).encode()])
            spool.touch()

    def bytes_given_up(self, spool: Path) -> int:
        """Return by how many bytes a spool is shorter than its writer's checkpoints say."""
        note = spool.with_suffix(".lost")
        return int(note.read_bytes()) if note.exists() else 0

    def spool(self, writer: str, number: int) -> Path:
        """Return the path of a spool."""
        return self.folder / f"{writer}-{number}.spool"

    def numbers(self, writer: str) -> list[int]:
        """Return the numbers of the spools that exist."""
        return sorted(int(file.stem.partition("-")[2]) for file in self.folder.glob(f"{writer}-*.spool"))

    def files_by_writer(self) -> dict[str, list[int]]:
        """Return the numbers of the files that each writer has recorded."""
        return self.ledger.numbers()

    def publish(
        self,
        writer: str,
        number: int,
        schema: Any,
        is_done: Callable[[], bool] = lambda: False,
        *,
        is_counted: bool = False,
    ) -> None:
        """Write the file of a spool as a draft, and give it its name in one step.

        In a cluster, a worker that was thought dead may do this at the same time as its successor. `is_done` returns
        whether the other one has finished the file; then this one leaves it alone. With `is_counted`, the number
        becomes the writer's count, so that a resumed run knows how far its files reach.
        """
        draft = self.counts.folder / f"{number}-{uuid4().hex}.draft"
        with explain_errors(numbered_file(self.path, number), "written"):
            try:
                with draft.open("wb") as file, self.spool(writer, number).open("rb") as spool:
                    self.format.write(spool, file, schema)
                    sync_file(file)
                # If this worker hangs after the check, the other one's `discard` removes the draft, and renaming fails.
                if not is_done():
                    target = self._claim_name(writer, number, draft)
                    self._record(writer, number, is_counted=is_counted)
                    patiently(draft.replace, target)  # retries on Windows while a reader has the file open
                    sync_folder(target.parent)
            except FileNotFoundError:
                if not is_done():
                    raise
            finally:
                draft.unlink(missing_ok=True)

    def _record(self, writer: str, number: int, *, is_counted: bool) -> None:
        """Record a file that is about to appear, for a resume or a rollback."""
        if is_counted:
            self.counts.raise_to(writer, number)
        if may_go_back(self._sink):  # the run has a store, so it may be rolled back one day
            self.ledger.add(writer, number)

    def _claim_name(self, writer: str, number: int, draft: Path) -> Path:
        """Return the name for a draft, and note it as the sink's own. It is a spare one if the usual one is taken."""
        if not self._has_renewed_notes:  # here, because there may be many, and this is not the event loop
            for sink in self._sink._with_former_copies():
                OwnFiles(sink).renew_notes()
            self._has_renewed_notes = True
        own = self.own_files()
        target = self.file(writer, number)
        if own.is_foreign(target):
            own.leave(target)
            target = spare_for_number(self.path, writer, number)
        self._make_room(writer, but=target)
        with draft.open("rb") as content:
            own.note(target, content)
        return target

    def _make_room(self, writer: str, key: str | None = None, *, but: Path | None = None) -> None:
        """Remove the old files that a new one replaces."""
        replacement = self.replacement(writer)
        replacement.make_room(key, but=but)
        if replacement.has_plan and not replacement.is_by_partition:
            (self.folder / f"{writer}.optional").unlink(missing_ok=True)

    def finish(self, writer: str, number: int, schema: Any) -> None:
        """Turn a spool into its file, outside a cluster."""
        self.publish(writer, number, schema, is_counted=True)
        self.discard(writer, number)

    def discard(self, writer: str, number: int) -> None:
        """Remove a spool and all drafts of its file."""
        # A pattern with the number in it would have to be compiled for each file.
        drafts = [file for file in self.counts.folder.glob("*.draft") if file.name.startswith(f"{number}-")]
        for file in (*drafts, self.spool(writer, number)):
            patiently(partial(file.unlink, missing_ok=True))

    def restore_schema(self, schema: Any) -> None:
        """Continue with the columns of a checkpoint. Raises: StateError if the sink was given others."""
        if schema is None:
            return
        if (continued := self.format.continued(schema)) is None:
            raise StateError(
                f"{self.path} was begun with other columns or settings than the sink has now; resume with the former "
                f"ones, or give the sink a new name and path"
            )
        self.format.schema = continued

    def save_schema(self, writer: str, schema: Any) -> None:
        """Keep the columns next to the spools, because they may have been learned after the last checkpoint."""
        with explain_errors(self.path, "written"):
            replace_durably(self.folder / f"{writer}.schema", [msgpack.encode(schema)])

    def saved_schema(self, writer: str) -> Any:
        """Return the columns that were saved last, or None. After `drop_schema`, the last file tells them."""
        if (file := self.folder / f"{writer}.schema").exists():
            return _as_tuples(msgpack.decode(file.read_bytes()))
        last = self.counts.read().get(writer, 0)
        is_there = self.own_files().has(self.file(writer, last), is_named=True)
        # A resume may have made a spool of that file again. Any further row would have saved the columns.
        has_all_rows = is_there and set(self.numbers(writer)) <= {last}
        return self.format.table.schema_in(self.file(writer, last)) if has_all_rows else None

    def drop_schema(self, writer: str) -> None:
        """Remove the saved columns when all files are finished, if only empty files may stay."""
        if self._sink._leaves_only_empty_files and not self.numbers(writer):
            (self.folder / f"{writer}.schema").unlink(missing_ok=True)

    def _of_others(self, writer: str, pattern: str) -> list[Path]:
        """Return the matching files of the hidden folder, except those of `writer` if that is not ""."""
        return [file for file in self.folder.glob(pattern) if not (writer and file.name.startswith(writer))]


def _as_tuples(value: Any) -> Any:
    """Turn nested lists back into the tuples of a schema; msgpack decodes tuples as lists."""
    return tuple(map(_as_tuples, value)) if isinstance(value, list) else value
