"""JSONLinesFile: a sink that writes each item as a line of JSON, and each line once even after a crash.

This file has the settings, and turns items into lines. On one event loop, `LinesJournal` appends them at once, and a
resume removes those after its checkpoint. On the shards of a cluster (copies of the graph that each handle some keys),
`LinesDestination` writes them after the checkpoint that contains them.
"""

from __future__ import annotations

import json
import os
from collections.abc import Collection, Mapping, Sequence
from dataclasses import is_dataclass
from itertools import chain
from json import JSONEncoder
from pathlib import Path
from typing import Any

from msgspec import Struct

from streamweave_lab.connector_base.destination import Destination
from streamweave_lab.connector_base.driver.at_once import tell_of_later_rows
from streamweave_lab.connector_base.json_values import to_json_line
from streamweave_lab.connector_base.output_paths import COMPRESSED, Mode, shown_path
from streamweave_lab.connector_base.undoable import Undoable
from streamweave_lab.connectors.files.write.file_names import files_by_shard, number_of
from streamweave_lab.connectors.files.write.file_sink import FileSink
from streamweave_lab.connectors.files.write.ledger import Ledger
from streamweave_lab.connectors.files.write.lines.destination import LinesDestination
from streamweave_lab.connectors.files.write.lines.journal import LinesJournal
from streamweave_lab.connectors.files.write.lines.lengths import cut_back
from streamweave_lab.connectors.files.write.lines.moved_files import has_mark
from streamweave_lab.connectors.files.write.lines.record import Record
from streamweave_lab.connectors.files.write.lines.staged import LinesFormat
from streamweave_lab.connectors.files.write.partitioned.destination import PartitionDestination
from streamweave_lab.connectors.files.write.partitioned.journal import PartitionJournal
from streamweave_lab.connectors.files.write.partitioned.spools import PartitionSpools
from streamweave_lab.connectors.files.write.spooled.spools import Limits
from streamweave_lab.errors import GraphError
from streamweave_lab.graph.items.plain_values import PLAIN_TYPES
from streamweave_lab.graph.on_columns import AllNeedRows
from streamweave_lab.helpers.durations import Duration
from streamweave_lab.helpers.grouping import grouped

_MIN_BATCH = 4
"""Fewer items than this are encoded faster one by one."""


class JSONLinesFile(FileSink):
    """Writes every item as one line of JSON, effectively once.

    A resumed run removes the lines that were written after its checkpoint, and continues from there. In the end the
    file has exactly what an uninterrupted run would have written. If a source cannot send its items again, as a `Queue`
    cannot, those lines stay. So do the lines of other runs. An event reports each case.

    **Items.** Mappings, NamedTuples, dataclasses, Structs and pydantic models become objects, and dates and times
    become ISO 8601 text. NaN and Infinity are written as these words, which Python and pandas read but strict JSON
    forbids; with `allow_nan=False` such items leave by the port `error`. So do items that JSON cannot hold, such as a
    key that is neither text nor a number. A `Failure` is always written: its error, and each part of its item that JSON
    cannot hold, become their repr; its fields are `node`, `item`, `error` and `time`. A Decimal becomes text with all
    digits. Bytes become base64 if the item is a dataclass or Struct, and otherwise UTF-8 text. Lines are in the file as
    soon as the sink has processed their batch, and on the disk with each checkpoint and at the end.

    **An existing file.** `mode` says what a run that is not resumed does with the sink's own files: "new" refuses
    them if they are not empty, "append" continues at the end, and "replace" begins anew when the first line
    comes, or when the run ends well. "replace partitions" is as for `ParquetFile`.

    **Several files.** Other programs may rename, copy, compress, empty or delete the file, as logrotate does. The next
    lines then go to a new file at `path`, at the latest after the next checkpoint or SIGHUP, and an event reports it.
    With `max_bytes` or `max_seconds` the sink itself begins a new file when one has that size or age, and names the
    complete ones `rows-000001.jsonl`, `rows-000002.jsonl` and so on. Each line is in exactly one of the files, also
    after a crash. Keep the hidden file `.rows.jsonl.streamweave` with them: it records which run has written which
    lines. Other programs must not add lines, because a resume may remove those. Windows cannot rename a file that a
    reader has open, so there it grows beyond its limit meanwhile, and the event `sink.file_changed` warns.

    **Partitions.** With `partition_by`, each value of these fields has its own files, as for `ParquetFile`. The rows
    keep these fields. Such a file appears only when it is whole.

    **Object stores** and `storage_options` are as for `ParquetFile`. A file there appears only when it is whole.

    **On shards** the lines are a part of the checkpoint, and are written right after its commit. If the items come
    from several shards, each has a file of its own, such as `rows.shard-3.jsonl`; `rows*.jsonl` has each line once.
    With `max_bytes` or `max_seconds`, a file has its number from the start, and is complete when the next one exists.
    If you move a file after its worker died while writing, some lines may be both in it and in the next.

    Raises: FileNotFoundError if the folder does not exist; GraphError for another mode, a limit that is not more than
    0, or the name of a compressed file. The run fails with FileExistsError if `mode` is "new" and the file is
    not empty, and with StateError if another sink or process is writing to it.
    """

    _cuts_files = True
    _usual_suffix = ".jsonl"

    def __init__(
        self,
        name: str,
        path: str | os.PathLike[str],
        *,
        mode: Mode = "new",
        max_bytes: int | None = None,
        max_seconds: Duration | None = None,
        allow_nan: bool = True,
        partition_by: str | Sequence[str] | None = None,
        storage_options: Mapping[str, Any] | None = None,
    ) -> None:
        super().__init__(name, path, mode, max_bytes, max_seconds, partition_by, storage_options)
        self._has_spools = partition_by is not None
        self.allow_nan = allow_nan
        if self.path.suffix.lower() in COMPRESSED:
            raise GraphError(
                f"{self!r} writes plain text, so {shown_path(self.path)} must not end in {self.path.suffix}"
            )

    def destination(self) -> Destination:
        """Return the files of one run. Nothing is opened yet."""
        limits = Limits(self.max_bytes, None, self.max_seconds)
        if self._stages_files:
            from streamweave_lab.connectors.files.write.staged.object_files import staged_files

            return staged_files(self, LinesFormat(self), limits)
        if self._partitioning is not None:
            return PartitionDestination(self, PartitionSpools(self, self._partitioning, LinesFormat(self), limits))
        return LinesDestination(self)

    def reopen(self) -> None:
        """Look now whether the file was renamed, and if so continue in a new one. SIGHUP after a rotation does this."""
        self._driver.look_soon()  # the inherited driver, which does the writing, then calls `LinesJournal.look`

    def line_for(self, item: Any) -> bytes:
        """Return the line of an item, with its end. Raises: ValueError or TypeError if JSON cannot hold it."""
        # Bytes in a dataclass or Struct become base64, because a source that reads into such a class expects that.
        base64 = type(item) is not dict and (is_dataclass(item) or isinstance(item, Struct))
        # A lone surrogate becomes \ud800, which is also its escape in JSON.
        return to_json_line(item, allow_nan=self.allow_nan, base64=base64).encode(errors="backslashreplace") + b"\n"

    def _lines_for(self, items: list[Any]) -> list[bytes] | None:
        """Return what `line_for` would, but faster, if all items are dicts of plain values. Otherwise return None.

        `LinesDestination` tries this first for each batch.
        """
        if len(items) < _MIN_BATCH:
            return None
        if self._has_users_lines():
            return None
        if set(map(type, items)) != {dict}:
            return None
        values_and_keys = chain(*map(dict.values, items), *items)
        if not PLAIN_TYPES.issuperset(map(type, values_and_keys)):
            return None
        encode = JSONEncoder(ensure_ascii=False, allow_nan=self.allow_nan, separators=(",", ":")).encode
        try:
            return [f"{text}\n".encode() for text in map(encode, items)]
        except ValueError:  # NaN, a lone surrogate, or an integer with too many digits
            return None

    def _lines_of_columns(self, columns: Any) -> list[bytes]:
        """Return what `line_for` would for each row. Raises: NeedsRows."""
        from streamweave_lab.connectors.files.write.on_columns.texts import json_lines

        if self._has_users_lines():
            raise AllNeedRows("its line_for was replaced")
        return json_lines(columns, allow_nan=self.allow_nan)

    def _has_users_lines(self) -> bool:
        return getattr(self.line_for, "__func__", None) is not JSONLinesFile.line_for

    def _cut_back(self, lengths: Mapping[str, Any]) -> None:
        """Roll back to a savepoint of an earlier release, which has recorded the `lengths` of the files."""
        alike = self._files_named_alike()  # on a shard, only the files for which it is responsible
        files = [file for file, own in alike.items() if file.name in lengths or own.has(file)]
        if problem := self._cannot_prove([file for file in self._doubtful(alike) if file not in files]):
            self.tell("sink.rows_kept", problem, "warning")
        removed, changed = cut_back(files, lengths)  # a number of lines, and a file that is not as it was, if any
        if changed:
            text = f"{changed} has been changed or replaced since the savepoint, so {self.name} removes no rows there"
            self.tell("sink.rows_kept", f"{text}; those that come again are there twice", "warning")
        tell_of_later_rows(self, removed, unreplayable_sources=())  # reports how many lines were removed

    def _files_on_record(self) -> Collection[Path]:
        """Return the files that shards have noted in the ledger, and those that a run on one loop has rotated."""
        path = self._full_path()
        ledger = Ledger(path)
        notes = (ledger.read(writer, number) for writer, numbers in ledger.numbers().items() for number in numbers)
        marks = [(path.with_name(note["name"]), note["mark"]) for note in map(json.loads, filter(None, notes))]
        # The record has no names. So a file must have the content of a rotated one, and a number that was reached.
        entries = Record(path).entries
        rotated = [entry["before"] for entry in entries if entry["own"]]
        rotated_by_size = grouped((mark["bytes"], mark) for mark in rotated)
        for file in files_by_shard(path):
            if rotated and 0 < number_of(path, file) < entries[0]["part"] + len(rotated):
                marks += [(file, mark) for mark in rotated_by_size.get(file.stat().st_size, ())]
        return {file for file, mark in marks if has_mark(file, mark)}

    def _undoable(self, destination: Any) -> Undoable | None:
        """Return the writer that the base class uses outside a cluster. Its lines can be undone by a resume."""
        if self._partitioning is not None:
            return PartitionJournal(self, destination)
        return LinesJournal(self, destination)
