"""Merge staged rows into a Delta table by their key.

Rows are staged in their order. Changes get one more column, `CHANGE`, which is empty for a whole new row. Otherwise
it says "delete", "clear" for the deletion of all rows, or "move" for the old key of the next row; or it has the JSON
list of the columns that the row omits, and which keep their values. A release becomes one merge, with the last row of
each key.
"""

from __future__ import annotations

import json
from collections.abc import Mapping, MutableSequence, Sequence
from itertools import chain
from typing import TYPE_CHECKING, Any

import deltalake
import pyarrow as pa
import pyarrow.compute as pc

from streamweave_lab.connector_base.row_fields import row_fields
from streamweave_lab.connectors.files.write.on_columns.keys import keys_of
from streamweave_lab.connectors.files.write.staged.saved import Claim
from streamweave_lab.connectors.files.write.staged.target import Change
from streamweave_lab.connectors.lakes.declared_types import as_text, column_type, needs_text
from streamweave_lab.connectors.lakes.delta_target import DataFile, DeltaKeys, DeltaTarget, delta_lacks, only_if_newest
from streamweave_lab.connectors.lakes.lake_format import LakeFormat
from streamweave_lab.errors import ServerError, StateError
from streamweave_lab.graph.changes.edges import ChangeFeed
from streamweave_lab.graph.changes.row_change import RowChange
from streamweave_lab.graph.on_columns import NeedsRows

if TYPE_CHECKING:
    from streamweave_lab.connectors.lakes.delta_table import DeltaTable

CHANGE = "_streamweave_change"
_PLACE = "_streamweave_place"
_DELETIONS = pa.array(["delete", "move"])


class MergeFormat(LakeFormat):
    """Stages rows with the columns `key`; or the changes of a `feed`, unless that is None."""

    def __init__(self, given: Any, key: Sequence[str], feed: ChangeFeed | None) -> None:
        super().__init__(given, delta_lacks)
        self.key = key
        self.partitions: DeltaKeys | None = None
        """Only refuses the values that cannot be a partition."""
        self._feed = feed
        self._required: list[str] = []
        self._as_text: dict[str, str] = {}
        self._names: dict[str, None] = {}

    def start_from(self, existing: Any) -> None:
        """Use the columns of the table. A deletion has only a key, so all may be empty here."""
        self._required = [field.name for field in existing if not field.nullable]
        super().start_from(pa.schema([field.with_nullable(True) for field in existing]))

    def declare(self, types: Mapping[str, str]) -> None:
        """Use the types that the source of the changes declares, for the columns that have none yet."""
        if not self._given_text:
            new = [(name, column_type(kind)) for name, kind in types.items() if name not in self._existing.names]
            self._existing = pa.schema([*self._existing, *new])
        self._as_text = {name: kind for name, kind in types.items() if needs_text(kind)}

    def rows_of_columns(self, columns: Any) -> MutableSequence[bytes]:
        """Return what `row` would for each row. Raises: NeedsRows."""
        needed = [*self.key, *self._required]
        if not set(needed) <= set(columns.names) or any(each.null_count for each in columns.table(needed).columns):
            raise NeedsRows("a key or a required column has missing values")
        if self.partitions is not None and set(self.partition_names) <= set(columns.names):
            keys_of(columns, self.partitions)
        return super().rows_of_columns(columns)

    def row(self, item: Any) -> bytes:
        """Return an item or a change as a spool keeps it. Raises: ValueError or TypeError if it does not fit."""
        if self._feed is None:
            self._check(row_fields(item), ())
            return super().row(item)
        change: RowChange[Any] = item
        if change.after is None:
            return self._staged(self._key_in(change.before), "clear" if change.before is None else "delete")
        fields = row_fields(change.after)
        is_partial = not self._feed.is_whole and change.before is not None
        omitted = [name for name in self._names_with(()) if name not in fields and name != CHANGE] if is_partial else []
        self._check(fields, omitted)
        key = self._key_in(fields)
        if self._feed.is_whole and self._feed.key is None and self._feed.ask_key is None:
            self._check_same_key(change, [*key.values()])
        row = self._staged(fields, json.dumps(omitted) if omitted else None)
        old_key = key if change.before is None else self._key_in(change.before)
        return row if old_key == key else self._staged(old_key, "move") + row

    def _key_in(self, row: Any) -> dict[str, Any]:
        fields = {} if row is None else row_fields(row)
        return {name: fields.get(name) for name in self.key}

    def _check(self, fields: Mapping[str, Any], omitted: Sequence[str]) -> None:
        for name in (*self.key, *self._required):
            value = self.needed_field(fields, name)
            if (value is None or value != value) and (name in self.key or name not in omitted):
                raise ValueError(
                    f"the column {name!r} needs a value, because it is a key or is required; give it one earlier in "
                    f'the graph, as with sw.col({name!r}).fill_null("unknown"), or filter such rows out'
                )
        if self.partitions is not None:
            self.partitions.key_of(*(self.needed_field(fields, name) for name in self.partition_names))

    def _check_same_key(self, change: RowChange[Any], values: list[Any]) -> None:
        """Raise ValueError unless the sink's key is that of the change. With another, two rows could share it."""
        if change.key not in (values[0], tuple(values)) or (len(values) > 1 and change.key == values[0]):
            raise ValueError(
                f"key= must name the fields that have the key of {self._feed and self._feed.origin}, in its order; "
                f"keep those fields in the row, and name them"
            )

    def _staged(self, fields: Mapping[str, Any], change: str | None) -> bytes:
        row = {**fields, CHANGE: change}
        row.update({name: as_text(kind, row[name]) for name, kind in self._as_text.items() if name in row})
        if self.schema and not self._names.keys() >= row.keys():
            self._names_with([CHANGE] if self._given_text else row)
        return super().row(row)

    def _names_with(self, names: Any) -> dict[str, None]:
        """Return the names of the columns, after adding those of `names` that are new."""
        if names or not self._names:
            columns = self.columns
            if new := [(name, pa.null()) for name in names if name not in columns.names]:
                self.set_columns(pa.schema([*columns, *new]))
            self._names = dict.fromkeys(self.columns.names) if self.schema else {}
            return self._names or dict.fromkeys(columns.names)
        return self._names


class DeltaMerge(DeltaTarget):
    """The table of a DeltaTable with a key. The library writes its files."""

    format: MergeFormat

    def __init__(self, sink: DeltaTable) -> None:
        super().__init__(sink)
        self.identity = ["merged", *sink.key]

    def prepare(self, claim: Claim | None) -> None:
        """Take the table's columns, and those that the source of the changes declares. Raises: StateError."""
        super().prepare(claim)
        if (feed := self.sink._incoming_changes.get("in")) is not None:
            self.format.declare(feed.ask_types())

    def choose_keys(self) -> None:
        """Set no `keys`, because all rows must stay in one order. The first call may wait for a source's server."""
        feed = self.sink._incoming_changes.get("in")
        self.format.partition_names = names = self.partition_names()
        self.format.partitions = DeltaKeys(self.sink, names) if names else None
        if feed is not None and feed.ask_key is not None:
            self.format.key = self.sink._key_for(feed.key_fields(), StateError)

    def published(self, writer: str) -> int:
        """Return how many rows a writer has published, with the deletions that came before there was a table."""
        return max(super().published(writer), self.notes.count(writer, "done"))

    def apply(self, change: Change) -> bool:
        """Merge. Mere deletions create no table, because they do not show its columns."""
        if self.table is None and change.added and self.sink._incoming_changes:
            marks = self._rows(change, pa.schema([]))[CHANGE]
            if set(marks.unique().to_pylist()) <= {"delete", "clear"}:
                self.notes.set_count(change.run, change.writer, "done", change.rows)
                return True
        try:
            return super().apply(change)
        except ServerError as error:
            if self.table is None or not any(
                name.startswith("delta.constraints.") for name in self.table.metadata().configuration
            ):
                raise
            remedy = "drop that constraint and resume, or resume an earlier checkpoint with a Filter for such rows"
            raise ServerError(f"{error} If staged rows break a constraint of the table, {remedy}") from None

    def _rows(self, change: Change, columns: Any) -> Any:
        wanted = pa.schema([*(field.with_nullable(True) for field in columns), (CHANGE, pa.string())])
        spools = (self.format.batches(spool, change.schema, wanted, self) for _, spool in change.added)
        return pa.Table.from_batches(chain.from_iterable(spools), wanted)

    def known_columns(self, schema: Any) -> Any:
        """Return the columns that the table can have."""
        return pa.schema([field for field in super().known_columns(schema) if field.name != CHANGE])

    def data_names(self, schema: Any) -> list[str]:
        """Return the names of the rows' own fields."""
        return [name for name in super().data_names(schema) if name != CHANGE]

    def write(self, change: Change, counters: Mapping[str, int], removed: list[DataFile], columns: Any) -> bool:
        """Merge the rows of a change. Return False if another commit has come first."""
        self.choose_keys()
        rows = self._rows(change, columns)
        cleared = pc.indices_nonzero(pc.equal(rows[CHANGE], "clear")) if len(rows) else []
        starts_empty = len(cleared) > 0 or len(counters) > 1
        if len(cleared):
            rows = rows.slice(cleared[-1].as_py() + 1)
        rows = _last_of_each_key(self._completed(rows, starts_empty=starts_empty), self.format.key)
        properties = only_if_newest(change.writer, counters)
        if starts_empty:
            kept = rows.filter(pc.invert(pc.is_in(rows[CHANGE], _DELETIONS))).drop_columns(CHANGE).cast(columns)
            options: dict[str, Any] = {"mode": "overwrite", "schema_mode": "overwrite", "commit_properties": properties}
            names = [*self.format.partition_names] or None
            return self.try_to_commit(
                lambda: deltalake.write_deltalake(self.table, kept, partition_by=names, **options), is_long=True
            )
        version = self.table.version()
        if len(rows) and not self.try_to_commit(lambda: self._merge(rows, properties), is_long=True):
            return False
        return self.table.version() > version or self.try_to_commit(  # a merge that changes nothing commits nothing
            lambda: self.table.create_write_transaction(
                [], "append", self.table.schema(), self.format.partition_names, commit_properties=properties
            )
        )

    def _merge(self, rows: Any, properties: Any) -> None:
        values = {_quoted(name): f"new.{_quoted(name)}" for name in rows.column_names if name != CHANGE}
        is_same_key = " AND ".join(f"old.{_quoted(name)} = new.{_quoted(name)}" for name in self.format.key)
        is_deletion = f"coalesce(new.{CHANGE}, '') IN ('delete', 'move')"
        # Without streaming, the library skips the files whose bounds exclude all new keys.
        merge = self.table.merge(rows, is_same_key, "new", "old", streamed_exec=False, commit_properties=properties)
        merge = merge.when_matched_delete(is_deletion).when_matched_update(values)
        merge.when_not_matched_insert(values, f"NOT ({is_deletion})").execute()

    def _completed(self, rows: Any, *, starts_empty: bool) -> Any:
        """Return the rows with the values that they omit. The rows of each key keep their order."""
        key = self.format.key
        is_partial = pc.fill_null(pc.starts_with(rows[CHANGE], "["), False)
        if not pc.any(is_partial).as_py():
            return rows
        is_special = pc.or_(is_partial, pc.is_in(rows[CHANGE], pa.array(["move"])))
        after_moves = pa.concat_arrays([pa.array([False]), is_special.combine_chunks()[:-1]])
        firsts = rows[key[0]].filter(pc.or_(is_special, after_moves)).unique()
        is_involved = pc.is_in(rows[key[0]], firsts)
        current = {} if starts_empty else {_key_of(row, key): row for row in self._stored_rows(firsts)}
        involved = rows.filter(is_involved).to_pylist()
        moved = None
        for row in involved:
            own = _key_of(row, key)
            earlier = current.pop(own, None)
            if row[CHANGE] not in (None, "delete", "move"):
                # A change that is repeated finds its row under the new key.
                row.update(
                    {name: (moved or earlier or {}).get(name) for name in json.loads(row[CHANGE]) if name in row}
                )
            if row[CHANGE] not in ("delete", "move"):
                current[own] = row
            moved = earlier if row[CHANGE] == "move" else None
        return pa.concat_tables([rows.filter(pc.invert(is_involved)), pa.Table.from_pylist(involved, rows.schema)])

    def _stored_rows(self, firsts: Any) -> list[dict[str, Any]]:
        """Return the table's rows that have one of these values in the first column of their key."""

        def scan() -> list[dict[str, Any]]:
            name, columns = self.format.key[0], self.columns()
            batches = (each.cast(columns) for each in pa.RecordBatchReader.from_stream(self.table.scan()))
            return [row for each in batches for row in each.filter(pc.is_in(each[name], firsts)).to_pylist()]

        return self._place.call(scan, is_long=True)


def _key_of(row: Mapping[str, Any], key: Sequence[str]) -> tuple[Any, ...]:
    return tuple(row[name] for name in key)


def _last_of_each_key(rows: Any, key: Sequence[str]) -> Any:
    places = rows.select(key).append_column(_PLACE, pa.array(range(len(rows)), pa.int64()))
    return rows.take(places.group_by([*key], use_threads=False).aggregate([(_PLACE, "max")])[f"{_PLACE}_max"])


def _quoted(name: str) -> str:
    return "`" + name.replace("`", "``") + "`"
