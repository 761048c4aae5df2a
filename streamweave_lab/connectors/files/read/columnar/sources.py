"""Parquet and Arrow: sources for the rows of files that are stored by columns."""

from __future__ import annotations

from collections.abc import Callable, Collection, Generator, Mapping, Sequence
from contextlib import AbstractContextManager, closing, suppress
from datetime import datetime
from threading import Event
from typing import TYPE_CHECKING, Any

from streamweave_lab.connectors.files.file_set import Paths
from streamweave_lab.connectors.files.places import Content
from streamweave_lab.connectors.files.read.records.batches import Records, with_types
from streamweave_lab.connectors.files.read.records.source import RecordSource
from streamweave_lab.connectors.formats.record_types import check_types
from streamweave_lab.connectors.formats.typed_rows import TypedRows
from streamweave_lab.durations import Duration
from streamweave_lab.errors import GraphError
from streamweave_lab.extras import needing
from streamweave_lab.graph.fields.picking import Names
from streamweave_lab.graph.fields.times import Zone
from streamweave_lab.graph.on_columns import GivesColumns, Wanted

if TYPE_CHECKING:
    from streamweave_lab.connectors.files.read.columnar.files import ColumnarFile
    from streamweave_lab.connectors.files.read.columnar.rows import ColumnarRows

_NAMES_SHOWN = 50


class _ColumnarSource(RecordSource, GivesColumns):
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
        self.columns, self.types = None if columns is None else list(dict.fromkeys(columns)), types
        self._judges_together = self._has_several
        with needing(f"connectors.{type(self).__name__}", "tables"):
            import pyarrow  # noqa: F401 - a missing extra is reported when the graph is drawn

    def _open(self, content: Content, stop: Event) -> AbstractContextManager[ColumnarFile]:
        raise NotImplementedError

    def _why_rows(self, wanted: Wanted) -> str | None:
        return None if self.types is None else "types= makes an object of each row"

    def _rows_or_blocks(self, file: ColumnarFile, content: Content) -> ColumnarRows:
        if self._columns_wanted is None:
            return _rows_of(file, content)
        from streamweave_lab.connectors.files.read.columnar.blocks import ColumnarBlocks

        return ColumnarBlocks(file, content, self)

    def _records(self, content: Content, name: str, start: int, stop: Event) -> Generator[Records, None, None]:
        with self._open(content, stop) as file:
            rows = self._rows_or_blocks(file, content)
            own, every_added = dict.fromkeys(rows.names), content.added
            self._check_columns(content, name, [*own, *every_added], stop)
            listed = dict.fromkeys(self.columns or [*own, *every_added])
            if self.file_column:
                listed[self.file_column] = None
            names = [each for each in listed if each in own]
            added = {each: every_added[each] for each in listed if each in every_added and each not in own}
            self._findings.note_columns(content.name, names)
            if isinstance(self.types, type):
                typed = TypedRows(self.types, added)
                typed.note_defaults(self._findings, content.name, dict.fromkeys(names))
                is_plain = typed.is_plain(rows.keys())
                optional = [field.column for field in typed.optional() if not self.columns or field.column in listed]
                same = dict.fromkeys(self._in_other_files(optional, name, own | added, stop))
            else:
                typed, is_plain = None, False
                same = {each: None for each in self.columns or () if each not in own} | added
            with closing(rows.read([*names, *same], same, start)) as batches:
                for records in batches:
                    if typed and is_plain and (items := typed.convert_all(records.items)):
                        yield records._replace(items=items)
                    else:
                        yield with_types(records, typed.convert if typed else None, f"{content.name}, row")

    def _check_columns(self, content: Content, name: str, there: list[str], stop: Event) -> None:
        """Raise ValueError if `columns` has a name that no file has."""
        known = {*there, *self._in_other_files(self.columns or (), name, set(there), stop)}
        if unknown := [each for each in self.columns or () if each not in known]:
            nor = ", nor has any other file" if self._has_several else ""
            shown = ", ".join(there[:_NAMES_SHOWN]) + (", …" if there[_NAMES_SHOWN:] else "")
            raise ValueError(f"{content.name} has no column {unknown[0]!r}{nor}; choose columns= from {shown}")

    def _in_other_files(self, wanted: Sequence[str], name: str, own: Collection[str], stop: Event) -> list[str]:
        """Return those of the `wanted` columns that the file `name` lacks and another one has."""
        lacking = [each for each in wanted if each not in own]
        found = dict(self._findings.known.get("in some file", {})) | {each: True for each in wanted if each in own}
        if sought := {each for each in lacking if each not in found}:
            for other, place in reversed(self._list().items() if self._has_several else ()):  # new columns come late
                if sought and other != name:
                    content = Content(place)
                    with suppress(OSError, ValueError), self._open(content, stop) as file:  # reported in its turn
                        found |= dict.fromkeys(there := sought.intersection(_rows_of(file, content).names), True)
                        sought -= there
            if stop.is_set():
                raise InterruptedError("the source was closed")
            # A name in `columns` that no file has fails the run, and a resumed run must look for it again.
            found |= dict.fromkeys(sought.difference(self.columns or ()), False)
        if found:
            self._findings.known["in some file"] = found
        return [each for each in lacking if found.get(each)]


class Parquet(_ColumnarSource):
    """Reads the rows of Parquet files as dicts. Needs the extra "tables".

    `path` is a file, folder, pattern or URL. A folder includes its subfolders, and one named `year=2024` adds that
    column, here as a number. `columns` chooses those to read; one that only other files have is None. `types` is a
    dataclass, TypedDict, Struct or pydantic model for the rows; a row that does not fit leaves by `error`. With
    `follow`, new files are read as they arrive.

    Lists of paths, `time`, `file_column` and `partitions` are as for `Lines`.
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


__all__ = ["Arrow", "Parquet"]
