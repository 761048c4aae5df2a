"""LakeTarget: what the targets for Delta and Iceberg share.

A release becomes one commit. That commit also sets a *counter* in the table, named after the writer, to the number of
rows that the writer has published. A commit is made only if no other has come since the counter was read. So neither a
repeat nor a worker that was thought dead can add a row twice.
"""

from __future__ import annotations

from abc import abstractmethod
from collections.abc import Callable, Iterator, Mapping, Sequence
from functools import partial
from itertools import chain
from pathlib import Path
from typing import TYPE_CHECKING, Any, Generic, TypeVar
from urllib.parse import quote

import pyarrow as pa
import pyarrow.parquet as pq

from streamweave_lab.connectors.files.write.partitioned.paths import Partitioning
from streamweave_lab.connectors.files.write.spooled.arrow_format import columns_of
from streamweave_lab.connectors.files.write.staged.saved import Claim, PublishedFile, StagedFile, published_as, tag_of
from streamweave_lab.connectors.files.write.staged.target import Change, Target
from streamweave_lab.connectors.lakes.lake_format import LakeFormat, with_text_for_unknown
from streamweave_lab.connectors.lakes.library_calls import LibraryCalls
from streamweave_lab.errors import StateError
from streamweave_lab.helpers.showing import some_of

if TYPE_CHECKING:
    from streamweave_lab.connectors.lakes.lake_sink import LakeSink

Entry = TypeVar("Entry")
"""The record of a data file in a table's log."""
_LONGEST_FOLDER = 200


class LakeKeys:
    """Finds the partition of a row from the values of the fields `names`. The files of a key are in one `folder`."""

    def __init__(self, sink: object, names: Sequence[str], folder_names: Sequence[str] = ()) -> None:
        self.names = tuple(names)
        self._paths = Partitioning(sink, Path("table:"), folder_names or names, ".parquet")

    def key_of(self, *values: object) -> str:
        """Return the key for the values of the fields. Raises: ValueError if they cannot be a partition."""
        return self._paths.key_of(*("NaN" if isinstance(each, float) and each != each else each for each in values))

    def coarsened(self, name: str, array: Any) -> Any:
        """Return a column as it is, because each value has a partition of its own."""
        return array

    def folder(self, key: str) -> str:
        """Return the folder of a key, such as "day=2024-03-01/". It is ASCII, or Polars could not read it from S3."""
        names = (quote(f"{name}={text}", safe="%=") for name, text in self._paths.texts_in(key).items())
        return "".join(f"{name[:_LONGEST_FOLDER]}/" for name in names)  # only the log's values count


class LakeTarget(Target, Generic[Entry]):
    """A table. A subclass talks to its library."""

    is_table = True
    hidden = "_streamweave"  # VACUUM and the removal of orphan files skip folders that begin so
    format: LakeFormat
    keys: LakeKeys | None = None
    calls: LibraryCalls
    data_folder = ""
    table: Any = None
    """The library's object; None while there is no table."""

    def __init__(self, sink: LakeSink) -> None:
        self.sink = sink
        self.format = sink._format()
        self.limits = sink._limits()
        self._uploaded: dict[tuple[str, Any], Entry] = {}
        self._told: set[str] = set()

    @property
    def waiting_since(self) -> float:
        """Since when the store or the library has not answered; infinity if nothing is under way."""
        return min(super().waiting_since, self.calls.waiting_since)

    def reader_of(self, name: str) -> Callable[[Any], object]:
        """Return a function that reads a field as its column gets it. So NaN stays apart from None."""
        return partial(self.format.needed_field, name=name)

    # --- What a subclass defines. All but `create` need a table. ---

    @abstractmethod
    def counter(self, name: str) -> int:
        """Return the value of a counter; 0 if it was never set."""

    @abstractmethod
    def columns(self) -> Any:
        """Return the Arrow schema of the table."""

    @abstractmethod
    def row_count(self) -> int:
        """Return how many rows the table has, as far as its log tells."""

    @abstractmethod
    def entries(self) -> dict[str, Entry]:
        """Return the table's data files, by name."""

    @abstractmethod
    def is_untouched(self, entry: Entry) -> bool:
        """Return whether no row of a file is marked as deleted."""

    @abstractmethod
    def was_set_back(self, writer: str) -> bool:
        """Return whether the table was overwritten or restored since the last commit of a writer."""

    @abstractmethod
    def create(self, columns: Any) -> None:
        """Create the table, unless another writer has just done that."""

    @abstractmethod
    def add_columns(self, columns: Any) -> None:
        """Add columns, unless another commit has come first."""

    @abstractmethod
    def file_columns(self, columns: Any) -> Any:
        """Return those of the table's columns that its files have."""

    @abstractmethod
    def entry(self, name: str, file: Path, first_row: Mapping[str, Any]) -> Entry:
        """Return the entry for an uploaded file. `first_row` has its values of the fields in `keys`."""

    @abstractmethod
    def commit(
        self, change: Change, counters: Mapping[str, int], added: list[Entry], removed: list[Entry], columns: Any
    ) -> bool:
        """Commit. Return False if another commit has come first. `columns` are the table's afterwards."""

    # --- Looking ---

    def published(self, writer: str) -> int:
        """Return how many rows a writer has published."""
        return 0 if self.table is None else self.counter(f"streamweave.{writer}")

    def files_of(self, writer: str) -> list[PublishedFile]:
        """Return the files of a writer that nobody has changed."""
        entries = self.entries()
        files = filter(None, map(published_as, entries))
        return [file for file in files if file.tag == tag_of(writer) and self.is_untouched(entries[file.name])]

    def why_gone(self, writer: str, rows: int, last: StagedFile) -> str:
        """Return why the rows of a writer are gone, or "". Other programs may delete some, as old ones."""
        if self.sink._incoming_changes or (present := self.row_count()) >= rows:
            return ""
        if not present:
            return f"{self} was emptied"
        return f"{self} was overwritten or set back" if self.was_set_back(writer) else ""

    def check_new_run(self, mode: str) -> None:
        """Raise FileExistsError if `mode` refuses the table's rows. Warn if the user may not expect them to stay."""
        sink = self.sink
        if mode == "replace" or sink._is_appending_chosen or self.table is None or not self.entries():
            return
        modes = 'resume the run that wrote them, or give it mode="replace", or mode="append" to accept that'
        if mode == "new":
            raise FileExistsError(f"{sink!r}: {self} has rows, and the sink would add to them; {modes}")
        if sink._incoming_changes:
            text = f"{sink.name} keeps the rows that {self} has from before this run, even if they were deleted since"
            sink.tell("sink.old_rows", f"{text}; {modes}", "warning")
        elif self.notes.all and sink._adds_rows():
            text = f"{sink.name} adds to the rows that another run has written to {self}, so some may be there twice"
            sink.tell("sink.old_rows", f"{text}; {modes}", "warning")

    def prepare(self, claim: Claim | None) -> None:
        """Start from the table's partitions and columns, unless those are replaced. Raises: StateError."""
        self.choose_keys()
        if self.table is not None and not self.replaces_columns(claim):
            try:
                self.format.start_from(self.columns())
            except (ValueError, TypeError) as error:
                raise StateError(f"{self.sink!r} cannot write {self}: {error}") from None
        if self.sink.schema is not None and (
            lacking := set(self.format.partition_names) - set(self.format.columns.names)
        ):
            raise StateError(f"{self.sink!r}: {self} is partitioned by {min(lacking)!r}; add that to schema=")

    def replaces_columns(self, claim: Claim | None) -> bool:
        """Return whether replacing the rows also replaces the columns."""
        return False

    def check_partitions(self, names: Sequence[str]) -> None:
        """Raise StateError if the sink was given other partitions than the table's, which has these `names`."""
        if self.sink.partition_by and tuple(names) != self.sink.partition_by:
            raise StateError(
                f"{self.sink!r}: {self} is partitioned by {', '.join(names) or 'nothing'}, which cannot be changed "
                f"here; leave out partition_by=, or write to another table"
            )

    def keep_partitions(self, identity: list[str]) -> None:
        """Note how the table is partitioned. Raises: StateError if that has changed since rows were staged."""
        if self.identity not in (None, identity):
            raise StateError(
                f"{self.sink!r}: the partitions of {self} have changed; bring the former ones back, resume, and "
                f"suspend the run before you change them"
            )
        self.identity = identity

    def settled(self) -> Any:
        """Return the format's `schema`, with text for the unknown types that the table needs now."""
        if self.format.schema:
            own = self.format.columns
            columns = self._with_needed_types(own)
            if as_text := [field.name for field, before in zip(columns, own, strict=True) if field != before]:
                self.format.set_columns(columns)
                self._warn_of_unknown(as_text, "gets the type text")
        return self.format.schema

    def _with_needed_types(self, columns: Any) -> Any:
        return with_text_for_unknown(columns, self.sink.partition_by)

    def _warn_of_unknown(self, names: Sequence[str], fate: str) -> None:
        if names := [name for name in names if name not in self._told]:
            self._told.update(names)
            text = f"{self.sink.name} has seen no value for {some_of(names, 3)}, which therefore {fate} in {self}"
            self.sink.tell("sink.type_unknown", f"{text}; to choose its type, name all columns in schema=", "warning")

    # --- Changing ---

    def known_columns(self, schema: Any) -> Any:
        """Return the columns of a format's `schema` that a table can have. One without a type is added later."""
        columns = self._with_needed_types(columns_of(schema))
        return pa.schema([field for field in columns if not pa.types.is_null(field.type)])

    def apply(self, change: Change) -> bool:
        """Make the table or its missing columns, upload the files, and commit them."""
        own = self.known_columns(change.schema)
        if self.table is None:
            if own:
                self.create(own)
            return not own
        counters = {f"streamweave.{change.writer}": change.rows}
        replaced = f"streamweave.replaced.{change.run}"  # of all shards, only the first may remove the old rows
        claim = change.claim if change.claim and not self.counter(replaced) else None
        if claim is not None:
            counters[replaced] = 1
        elif not change.rows and not change.removed:
            return True
        entries = self.entries() if claim or change.removed else {}
        removed = self._old_names(entries, claim) if claim else [file.name for file in change.removed]
        columns = self.columns()
        if own and self.replaces_columns(claim) and len(removed) == len(entries):
            columns = own
        elif missing := [field for field in own if field.name not in columns.names]:
            self.add_columns(pa.schema(missing))
            return False
        if not self.write(change, counters, [entries[name] for name in removed], columns):
            return False
        self._uploaded.clear()
        lacking = [name for name in self.data_names(change.schema) if name not in columns.names]
        self._warn_of_unknown(lacking, "has no column yet")
        return True

    def data_names(self, schema: Any) -> list[str]:
        """Return the names of the fields in a format's `schema`."""
        return list(columns_of(schema).names)

    def _old_names(self, entries: Mapping[str, Entry], claim: Claim) -> list[str]:
        """Return all files but those of writers that have begun since the `claim`."""
        newer = set(map(tag_of, self.notes.writers.difference(claim.old)))
        return [name for name in entries if (file := published_as(name)) is None or file.tag not in newer]

    def write(self, change: Change, counters: Mapping[str, int], removed: list[Entry], columns: Any) -> bool:
        """Upload the files of a change with these columns, and commit. Return False if another commit came first."""
        self.choose_keys()
        added = [self._upload(change, file, spool, columns) for file, spool in change.added]
        return self.commit(change, counters, added, removed, columns)

    @abstractmethod
    def choose_keys(self) -> None:
        """Set `keys` for the table's partitions. Raises: StateError if they have changed since the last call."""

    def _upload(self, change: Change, file: StagedFile, spool: Path, columns: Any) -> Entry:
        folder = self.make_folder(change.schema)
        name = self.data_folder + (self.keys.folder(file.key) if self.keys else "")
        name += file.name("part.parquet", change.writer)
        if (known := self._uploaded.get((name, columns.to_string()))) is not None:  # before a conflict or an outage
            return known
        batches: Iterator[Any] = self.format.batches(spool, change.schema, columns, self)
        first = next(batches)
        in_file = self.file_columns(columns)
        draft = spool.with_name("draft")
        self.format.write_file((each.select(in_file.names) for each in chain([first], batches)), draft, in_file)
        try:
            folder.put(draft, name)
        except FileExistsError:  # an earlier attempt has uploaded the same rows, and may be about to commit them
            folder.get(name, earlier := spool.with_name("earlier"))
            if pq.read_schema(earlier) == pq.read_schema(draft):
                earlier.replace(draft)
            else:
                folder.put(draft, name, overwrites=True)
        first_row = first.select(self.keys.names if self.keys else []).slice(0, 1).to_pylist()[0]
        self._uploaded[name, columns.to_string()] = entry = self.entry(name, draft, first_row)
        draft.unlink()
        return entry
