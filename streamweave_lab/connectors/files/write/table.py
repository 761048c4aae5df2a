"""Table: make the CSV, Parquet or Arrow files of a sink one table, across runs and across shards.

Readers take a table's columns from its first file. They refuse other files, or round their values, or overlook their
further columns. So a sink looks at the *shape* of each file, which is its column names and types, in three places:

1. It learns its columns from the `old` files before it learns them from items.
2. It writes each file with the columns, order and types that the `others` have, as far as that changes no value.
   Shards learn separately, so each *announces* its columns in its hidden folder until its last file is finished.
3. Afterwards, `compare` warns if finished files differ all the same.

A finished file is never written again for this, because a reader may have taken it already.
"""

from __future__ import annotations

from collections.abc import Iterable
from contextlib import suppress
from functools import cached_property
from pathlib import Path
from typing import IO, TYPE_CHECKING, Any, Protocol, cast

from msgspec import DecodeError, msgpack

from streamweave_lab.connectors.files.write.counts import Counts
from streamweave_lab.connectors.files.write.file_names import files_by_shard, number_of, suffix_of
from streamweave_lab.connectors.files.write.own_files import OwnFiles
from streamweave_lab.connectors.files.write.replacement import Replacement
from streamweave_lab.errors import StateError
from streamweave_lab.helpers.clock import SYSTEM_CLOCK

if TYPE_CHECKING:
    from streamweave_lab.connectors.files.write.file_sink import FileSink

Shape = dict[str, Any]
"""The type of each column, in their order. A CSV file has no types, so there it is the column's place."""

_MAX_READ = 64
"""Of a large table, only so many of the newest files are read, and as many from all its history."""
FIRST_DATE = 10_000
"""From here on, a number in the name of somebody else's file is taken for a date, and the file for another table."""
_ANNOUNCED = "columns-1"
_MISSING = "missing"


class TableFormat(Protocol):
    """What a Table needs to know of a file format."""

    advice: str
    """How to read files whose shapes differ."""

    def shape_in(self, file: IO[bytes]) -> Shape:
        """Return the shape of a file; an empty one if the file is not of this format."""

    def shape_of(self, schema: Any) -> Shape:
        """Return the shape for the `schema` of a `RowFormat`."""

    def stored_shape(self, columns: Any) -> Shape:
        """Return what `shape_in` will for a file with the columns that the format has given to `note`."""

    def is_known(self, kind: Any) -> bool:
        """Return False for None, and for the type of a column that has had no values."""

    def conflict(self) -> tuple[str, Any] | None:
        """Return a column whose given type has nothing in common with its `old` types, and one of those."""

    def schema_with(self, shape: Shape) -> Any:
        """Return the format's `schema`, with what it lacks taken from the shape of a file that it has written."""


class Table:
    """The table to which one copy of `sink` adds files in one run. Without a sink, it does nothing."""

    def __init__(self, sink: FileSink | None, table_format: TableFormat | None) -> None:
        self._sink: Any = sink
        self._format = cast("TableFormat", table_format)
        self._mode = sink.mode if sink else "new"
        self.is_resumed = False
        self._began = SYSTEM_CLOCK.wall()
        shards = sink._placement.shards if sink and sink._placement and sink._shard is not None else ()
        self._shards = sorted(shards)
        """All shards that write to the table; none if this copy is the only one."""
        self._announced: Any = None
        self._others: list[Shape] = []
        self._fitted: Any = None
        """The schema for which `others` has last looked at the files of other shards."""
        self._planned: list[Any] = []
        self._written: list[Shape] = []
        """The shapes of this copy's files, which have the columns in `_planned`."""
        self._has_news = False
        self._told: set[str] = set()

    @property
    def place(self) -> Path:
        """A pattern for the table's files."""
        path: Path = self._sink._as_it_was_on(None)._full_path()
        if self._sink._partitioning is not None:
            return path.parent / str(self._sink._partitioning.pattern())
        return path.with_name(f"{path.name.removesuffix(suffix_of(path))}*{suffix_of(path)}")

    @cached_property
    def _keeps_files(self) -> bool:
        return self._sink is not None and self._sink._keeps_old_files()

    @cached_property
    def old(self) -> list[Shape]:
        """The shapes of the files that the sink keeps from earlier runs, the oldest first."""
        if not self._keeps_files:
            return []
        # Whether an item fits must not depend on how quick another shard is.
        return self._shapes_in(file for file in self._files() if not self._shards or _written_at(file) < self._began)

    def check(self) -> None:
        """Raise StateError if the sink was given a type that would change the values of old files for their readers."""
        # A run that replaces partitions may be there to correct a type, and `compare` tells if it has left some out.
        if self._mode == "append" and (conflict := self._format.conflict()):
            raise StateError(
                f"{self._sink!r}: the column {conflict[0]!r} is {conflict[1]} in the files {self.place}, and its new "
                f"type would change those values for their readers; keep its type in schema=, or write to another path"
            )

    def schema_in(self, file: Path) -> Any:
        """Return the schema with which to continue a finished file; None if that does not tell."""
        shapes = self._shapes_in([file]) if self._sink is not None else ()
        return self._format.schema_with(shapes[0]) if shapes else None

    def lacks_columns(self, file: Path) -> bool:
        """Return whether a file should tell its columns, but does not."""
        return self._sink is not None and not self._shapes_in([file])

    def others(self, schema: Any) -> list[Shape]:
        """Return the shapes to which a file for rows of this schema should be fitted. The first has the order."""
        if not self._shards:
            return self.old
        found = [*self.old]
        if schema != self._fitted:
            self._fitted = schema
            found += self._shapes_of_shards()
        for shard in self._shards:
            with suppress(OSError, DecodeError):
                found.append(self._format.shape_of(msgpack.decode(self._announcement(shard).read_bytes())))
        self._others = _distinct([*self._others, *found])
        return self._others

    def shapes_of_files(self) -> list[Shape]:
        """Return the shapes of the files that exist, for one without rows. DuckDB refuses a file without columns."""
        return [] if self._sink is None else self._shapes_in(self._files())

    def announce(self, schema: Any) -> None:
        """Show the columns of this shard's rows to the other shards."""
        if self._shards and schema is not None and schema is not self._announced:
            with suppress(OSError):  # without it, files may differ, and `compare` says so
                (place := self._announcement(self._sink._shard)).parent.mkdir(exist_ok=True)
                place.write_bytes(msgpack.encode(schema))
            self._announced = schema

    def note(self, columns: Any) -> None:
        """Note that a file with these columns is about to appear."""
        if self._sink is not None and columns not in self._planned:
            self._written = _distinct([*self._written, self._format.stored_shape(columns)])
            self._planned.append(columns)
            self._has_news = True

    def compare(self, *, is_last: bool = False) -> None:
        """Warn if the files that have appeared differ from others. Of two shards, at least the later one sees that.

        With `is_last`, a shard has finished all its files.
        """
        if is_last and self._sink is not None:
            self._announcement(self._sink._shard).unlink(missing_ok=True)  # Polars would take it for data
        if not self._has_news:
            return
        self._has_news = False
        shapes = [*self.old, *self._shapes_of_shards(), *self._written]
        if self.is_resumed or self._differences(shapes):  # look closely: old files may be replaced by now
            shapes = [*self._present_shapes(), *self._written]
        if differences := self._differences(shapes):
            self._told.update(differences)
            columns = "; ".join(f"the column {name!r} is {' or '.join(kinds)}" for name, kinds in differences.items())
            text = f"the files {self.place} differ, so a plain read may fail or be wrong: {columns}"
            self._sink.tell("sink.files_differ", f"{text}. {self._format.advice}", "warning")

    def _present_shapes(self) -> list[Shape]:
        return self._shapes_in(self._files() if self._keeps_files else self._proven_files())

    def _differences(self, shapes: list[Shape]) -> dict[str, list[str]]:
        """Return the types of each column that has several, unless the user has been told of that."""
        differences = {}
        for name in dict.fromkeys(name for shape in shapes for name in shape):
            kinds = _kinds_of(name, shapes)
            is_new = not kinds <= _kinds_of(name, self.old)
            # Readers may change such values in silence, so each run says it again.
            has_two_types = len({str(each[name]) for each in shapes if self._format.is_known(each.get(name))}) > 1
            if len(kinds) > 1 and (is_new or has_two_types) and name not in self._told:
                differences[name] = sorted(kinds)
        return differences

    def _announcement(self, shard: int | None) -> Path:
        return Counts(self._sink._as_it_was_on(shard)._full_path()).folder / _ANNOUNCED

    def _files(self) -> list[Path]:
        """Return the files that a reader would take for the table's, whoever has written them."""
        whole = self._sink._as_it_was_on(None)
        path = whole._full_path()
        if whole._partitioning is not None:
            return list(path.parent.glob(whole._partitioning.pattern()))
        own = OwnFiles(whole)
        return [file for file in files_by_shard(path) if number_of(path, file) < FIRST_DATE or own.has(file)]

    def _proven_files(self) -> set[Path]:
        return {file for sink in self._sink._known_copies() for file in sink._old_files()}

    def _shapes_of_shards(self) -> list[Shape]:
        """Return the shapes of the files that shards have finished, unless those have yet to be replaced."""
        if not self._shards:
            return []
        may_replace = not self._keeps_files and self._mode != "new"
        if may_replace and Replacement(self._sink, "").is_owed_by_any:
            return []
        return self._shapes_in(file for file in self._files() if ".shard-" in file.name)  # proofs would take long

    def _shapes_in(self, files: Iterable[Path]) -> list[Shape]:
        """Return the shapes of files, the oldest first. A file has the columns of those before it, so a few will do."""
        by_age = sorted(files, key=lambda file: (_written_at(file), file))
        earlier, newest = by_age[:-_MAX_READ], by_age[-_MAX_READ:]
        shapes = []
        for file in (*earlier[:: 1 + len(earlier) // _MAX_READ], *newest):
            with suppress(OSError), file.open("rb") as opened:  # a reader may have moved it away
                shapes.append(self._format.shape_in(opened))
        return _distinct(shapes)


def _written_at(file: Path) -> float:
    with suppress(OSError):
        return file.stat().st_mtime
    return 0


def _distinct(shapes: Iterable[Shape]) -> list[Shape]:
    return list({repr(shape): shape for shape in shapes if shape}.values())


def _kinds_of(name: str, shapes: Iterable[Shape]) -> set[str]:
    return {str(shape.get(name, _MISSING)) for shape in shapes}
