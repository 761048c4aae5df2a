"""Parquet and Arrow: sources for the rows of files that are stored by columns.

Both share `_ColumnarSource`, which chooses the columns of each file and applies `types=`; they differ only in how they
open a file. The files of a folder may have different columns. pyarrow is an optional package, so the modules that need
it are imported inside functions.

From the base classes come `_has_several` (whether `path` may mean several files), `_files` (which lists them),
`_findings` (facts about the files, which checkpoints save) and `_columns_wanted` (None unless the engine wants arrays).
A `Content` gives access to one file.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Generator, Mapping, Sequence
from contextlib import AbstractContextManager, closing, suppress
from datetime import datetime
from threading import Event
from typing import TYPE_CHECKING, Any

from streamweave_lab.connectors.files.file_set import Paths
from streamweave_lab.connectors.files.places import Content, check_stop
from streamweave_lab.connectors.files.read.records.batches import Records, with_types
from streamweave_lab.connectors.files.read.records.source import RecordSource
from streamweave_lab.connectors.formats.record_types import check_types
from streamweave_lab.connectors.formats.typed_rows import TypedRows
from streamweave_lab.errors import GraphError
from streamweave_lab.graph.fields.picking import Names
from streamweave_lab.graph.fields.times import Zone
from streamweave_lab.graph.on_columns import GivesColumns, WantedColumns
from streamweave_lab.helpers.durations import Duration
from streamweave_lab.helpers.extras import needing

if TYPE_CHECKING:
    from streamweave_lab.connectors.files.read.columnar.files import ColumnarFile
    from streamweave_lab.connectors.files.read.columnar.rows import ColumnarRows

_NAMES_SHOWN = 50


class _ColumnarSource(RecordSource, GivesColumns):
    """The base of Parquet and Arrow. It sends arrays instead of dicts if the graph can calculate on columns."""

    _reads_subfolders = True

    def __init__(
        self,
        name: str,
        path: Paths,
        *,
        columns: Sequence[str] | None = None,
        types: type | None = None,
        follow: bool = False,
        time: Callable[[Any], float | datetime] | Names | None = None,
        zone: Zone | None = None,
        lag: Duration = 0.0,
        idle_after: Duration | None = None,
        ahead: Duration | None = None,
        file_column: str | None = None,
        partitions: bool | None = None,
        storage_options: Mapping[str, Any] | None = None,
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
        if columns is not None and (isinstance(columns, str) or not len(columns)):
            raise GraphError(f"{self!r}: columns must be a list of one or more names, not {columns!r}")
        check_types(self, types)
        self.columns = None if columns is None else list(dict.fromkeys(columns))
        self.types = types
        # With this, every shard (copy of the graph) first opens the same few files, and so finds the same columns.
        self._samples_first_files = self._has_several
        with needing(f"connectors.{type(self).__name__}", "tables", "pyarrow"):
            import pyarrow  # noqa: F401 - a missing extra is reported when the graph is drawn

    def _open(self, content: Content, stop: Event) -> AbstractContextManager[ColumnarFile]:
        """Open a file in the format of the subclass. `stop` is set when the source is closed."""
        raise NotImplementedError

    def _why_rows(self, wanted: WantedColumns) -> str | None:
        """Return why this source must send rows although the graph wants columns; None if it can send columns."""
        return None if self.types is None else "types= makes an object of each row"

    def _rows_or_blocks(self, file: ColumnarFile, content: Content) -> ColumnarRows:
        """Return the reader of a file: one that makes dicts, or one that makes blocks of arrays."""
        if self._columns_wanted is None:
            return _rows_of(file, content)
        from streamweave_lab.connectors.files.read.columnar.blocks import ColumnarBlocks

        return ColumnarBlocks(file, content, self)

    def _records(self, content: Content, name: str, start: int, stop: Event) -> Generator[Records, None, None]:
        """Yield the rows of the file `name` in batches, after the first `start`. This runs in a background thread."""
        with self._open(content, stop) as file:
            rows = self._rows_or_blocks(file, content)
            file_columns = dict.fromkeys(rows.names)  # dicts serve as ordered sets here
            path_columns = content.added_columns  # from the file's path
            self._check_columns(content, name, [*file_columns, *path_columns], stop)
            output_columns = dict.fromkeys(self.columns or [*file_columns, *path_columns])
            if self.file_column:
                output_columns[self.file_column] = None
            # `names` are read from the file, and `added` come from its path. `constants` have one value in all rows.
            names = [each for each in output_columns if each in file_columns]
            added = {
                each: path_columns[each] for each in output_columns if each in path_columns and each not in file_columns
            }
            self._findings.note_columns(content.name, names)
            if content.is_sample:
                return
            if isinstance(self.types, type):
                typed = TypedRows(self.types, added)
                # This warns if a field gets its default because its column seems to be renamed.
                typed.note_defaults(self._findings, content.name, dict.fromkeys(names))
                is_plain = typed.is_plain(rows.keys())  # whether a whole batch can be converted at once
                optional = [  # fields that have no default, but may be None
                    field.column for field in typed.optional() if not self.columns or field.column in output_columns
                ]
                # An optional field that only other files have is None here.
                constants = dict.fromkeys(self._in_other_files(optional, name, file_columns | added, stop))
            else:
                typed, is_plain = None, False
                constants = {each: None for each in self.columns or () if each not in file_columns} | added
            with closing(rows.read([*names, *constants], constants, start)) as batches:
                for records in batches:
                    items = typed.convert_all(records.items) if typed and is_plain else None
                    if items:
                        yield records._replace(items=items)
                    else:  # convert row by row; the last argument begins the error of a row that does not fit
                        yield with_types(records, typed.convert if typed else None, f"{content.name}, row")

    def _check_columns(self, content: Content, name: str, present: list[str], stop: Event) -> None:
        """Raise ValueError if `columns` has a name that no file has."""
        known = {*present, *self._in_other_files(self.columns or (), name, set(present), stop)}
        if unknown := [each for each in self.columns or () if each not in known]:
            about_others = ", nor has any other file" if self._has_several else ""
            shown = ", ".join(present[:_NAMES_SHOWN]) + (", …" if len(present) > _NAMES_SHOWN else "")
            raise ValueError(f"{content.name} has no column {unknown[0]!r}{about_others}; choose columns= from {shown}")

    def _in_other_files(
        self, wanted: Sequence[str], name: str, file_columns: Collection[str], stop: Event
    ) -> list[str]:
        """Return those of the `wanted` columns that the file `name` lacks and another file has.

        This may open all other files, so the answers are cached in the source's findings, which checkpoints save.
        """
        lacking = [each for each in wanted if each not in file_columns]
        is_in_some_file = dict(self._findings.known.get("in some file", {})) | {
            each: True for each in wanted if each in file_columns
        }
        if sought := {each for each in lacking if each not in is_in_some_file}:
            file_by_name = self._files.find().files if self._has_several else {}
            for other in reversed(file_by_name.values()):  # new columns are likeliest in the last files
                if sought and other.name != name:
                    content = Content(other.place)
                    # An unreadable file is reported when its own rows are read.
                    with suppress(OSError, ValueError), self._open(content, stop) as file:
                        present = sought.intersection(_rows_of(file, content).names)
                        is_in_some_file |= dict.fromkeys(present, True)
                        sought -= present
            check_stop(stop)
            # Remember the names that no file has, except those in `columns`: such a name fails the run, and a resumed
            # run must look for it again.
            is_in_some_file |= dict.fromkeys(sought.difference(self.columns or ()), False)
        if is_in_some_file:
            self._findings.known["in some file"] = is_in_some_file
        return [each for each in lacking if is_in_some_file.get(each)]


class Parquet(_ColumnarSource):
    """Reads the rows of Parquet files as dicts. Needs the extra "tables".

    - `path` is a file, folder, pattern or URL. A folder includes its subfolders, and one named `year=2024` adds that
      column, here as a number. A folder or pattern with files of a Delta or Iceberg table is refused; see `Delta`.
    - `columns` chooses the columns to read; one that only other files have is None. Without it, each row has the
      columns of its own file, and the event `source.columns_changed` warns if files differ.
    - `types` is a dataclass, TypedDict, Struct or pydantic model for the rows; a row that does not fit leaves by
      `error`.
    - With `follow`, new files are read as they arrive.
    - Lists of paths, `time`, `file_column` and `partitions` are as for `Lines`.

    A row with a value that Python cannot hold, such as a date after the year 9999, leaves by `error`. Periods and
    nanoseconds need pandas.
    """

    def _open(self, content: Content, stop: Event) -> AbstractContextManager[ColumnarFile]:
        from streamweave_lab.connectors.files.read.columnar.files import open_parquet

        return open_parquet(content, stop)


class Arrow(_ColumnarSource):
    """Reads the rows of Arrow IPC files (Feather 2) and streams as dicts. The arguments are those of `Parquet`."""

    def _open(self, content: Content, stop: Event) -> AbstractContextManager[ColumnarFile]:
        from streamweave_lab.connectors.files.read.columnar.files import open_arrow

        return open_arrow(content, stop)


def _rows_of(file: ColumnarFile, content: Content) -> ColumnarRows:
    from streamweave_lab.connectors.files.read.columnar.rows import ColumnarRows

    return ColumnarRows(file, content)
