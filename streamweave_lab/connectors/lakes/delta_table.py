"""DeltaTable: the settings of the sink for Delta Lake. `delta_target.py` appends, and `delta_merge.py` merges."""

from __future__ import annotations

import os
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Any

from streamweave_lab.connector_base.row_fields import checked_names
from streamweave_lab.connectors.files.objects import keep_secret
from streamweave_lab.connectors.lakes.delta_place import DeltaPlace
from streamweave_lab.connectors.lakes.lake_sink import LakeMode, LakeSink
from streamweave_lab.connectors.sql.statements import key_columns
from streamweave_lab.errors import GraphError
from streamweave_lab.graph.changes.edges import TakesChanges
from streamweave_lab.graph.facts import Facts, Read
from streamweave_lab.graph.fields.expressions import col
from streamweave_lab.graph.node import Node
from streamweave_lab.helpers.durations import Duration

if TYPE_CHECKING:
    from streamweave_lab.connectors.lakes.lake_format import LakeFormat
    from streamweave_lab.connectors.lakes.lake_target import LakeTarget


class DeltaTable(LakeSink, TakesChanges):
    """Writes every item as a row of a Delta Lake table, effectively once. With `key`, it merges.

        DeltaTable("out", "s3://bucket/sales", partition_by="day")

    `path` is a local folder or a URL. The table is created with the first rows. `storage_options` and credentials are
    as for `ParquetFile`.

    **Commits.** Rows become visible in one commit when the first has waited `max_seconds`, when they have `max_bytes`
    before compression, and when the run ends or is suspended. The defaults are a minute of real time, and 256 MiB, or
    32 MiB for a merge. Each commit has one file for each partition. After a slow commit, the next waits up to a minute
    longer, so that most of the time is left for other work. Other programs may write and compact meanwhile.

    **Columns.** Items and `schema` are as for `ParquetFile`. An existing table keeps its types and its partitions, and
    gets the further columns of `schema` or of the first item. A column without a value is added when one comes. An
    item that does not fit leaves by the port `error`. So do a time of day, a duration, a time with nanoseconds, and
    the empty text in a partition, because Delta lacks those. Only a merge can write a table with constraints,
    generated columns or column mapping; a row that breaks a constraint fails the run. Rows do not carry the types of
    their source, so give `schema` to keep an int32, a map or a small decimal.

    **Merging.** `key` names the columns that identify a row, and the last row of each key wins. Behind a `Table` or
    `Postgres`, the sink takes its key from the changes, deletes rows too, and adds columns as they come. The key must
    then be that of the changes. A merge rewrites each file that has one of its keys, and runs on one shard.

    **From PostgreSQL,** columns get their declared types. JSON, `time` and `interval` become text, and `numeric` has 20
    digits before the point and 18 after it. A value beyond that, "infinity" and an array of arrays leave by `error`.

    `mode` says what a run that is not resumed does with the table's rows: "new" refuses them, "append" keeps them, and
    "replace" removes all of them, and their columns, in its first commit. By default it appends, with the warning
    `sink.old_rows` if an earlier run has written there.

    **Going back** to a savepoint removes the sink's later rows, and keeps those of other writers. It is refused if
    another program has compacted or changed these rows. A merge takes nothing back.

    Raises: MissingExtraError without the extra `delta`, and on S3 without `s3`; GraphError for a setting that cannot
    work.
    """

    _takes_partial_changes = True
    _writes_folder = True

    def __init__(
        self,
        name: str,
        path: str | os.PathLike[str],
        schema: Any = None,
        *,
        key: str | Sequence[str] | None = None,
        partition_by: str | Sequence[str] | None = None,
        mode: LakeMode | None = None,
        max_bytes: int | None = None,
        max_seconds: Duration | None = None,
        storage_options: Mapping[str, Any] | None = None,
    ) -> None:
        super().__init__(name, schema, mode, max_bytes, max_seconds, partition_by)
        try:
            self.key = () if key is None else checked_names(key_columns(key))
        except (ValueError, TypeError):
            raise GraphError(f'{self!r}: key= must name one or more different columns, as in key="id"') from None
        try:
            self._place = DeltaPlace(path, storage_options)
        except (GraphError, ValueError) as error:
            raise GraphError(f"{self!r}: {error}") from None
        self.path = str(self._place) if not self._place.folder.is_local else os.fspath(path).removeprefix("file://")
        keep_secret(self, self._place.folder.options)
        self.spread = "together" if self.key else "anywhere"
        self._check_schema()

    def __streamweave_facts__(self) -> Facts:
        return Facts(
            reads=tuple(Read(col(name)) for name in self.partition_by),
            file=Path(self.path).expanduser() if self._place.folder.is_local else None,
            replaces_by=self.key,
            by_arrival=bool(self.key) and not self._incoming_changes,
            variables=self._place.folder.variables,
        )

    def in_the_way(self) -> str:
        """Return "", because only a run opens the table to see whether `mode` refuses its rows."""
        return ""

    def _for_changes(self) -> Node:
        feed = self._incoming_changes["in"]
        if feed.ask_key is None:
            self.key = self._key_for(feed.key, GraphError)
        self.spread = "together"
        return self

    def _key_for(self, fields: tuple[str, ...] | None, error: type[Exception]) -> tuple[str, ...]:
        """Return the key's columns for changes whose own key has these `fields`. Raises: `error`."""
        origin = self._incoming_changes["in"].origin
        if not (key := self.key or fields):
            raise error(
                f'{self!r} cannot find the rows that {origin} changes; name their key\'s columns, as in key="id"'
            )
        if fields and set(key) != set(fields):
            raise error(
                f"{self!r} cannot have the key {', '.join(key)}, because {origin} knows a changed row by "
                f"{', '.join(fields)}; leave out key="
            )
        return key

    def _format(self) -> LakeFormat:
        from streamweave_lab.connectors.lakes.delta_merge import MergeFormat
        from streamweave_lab.connectors.lakes.delta_target import delta_lacks
        from streamweave_lab.connectors.lakes.lake_format import LakeFormat

        if self._merges:
            return MergeFormat(self.schema, self.key, self._incoming_changes.get("in"))
        return LakeFormat(self.schema, delta_lacks)

    def _target(self) -> LakeTarget[Any]:
        from streamweave_lab.connectors.lakes.delta_merge import DeltaMerge
        from streamweave_lab.connectors.lakes.delta_target import DeltaTarget

        return DeltaMerge(self) if self._merges else DeltaTarget(self)

    def _place_of_rows(self) -> dict[str, Any]:
        return super()._place_of_rows() | {"given": [self.path]}

    def _table_name(self) -> str:
        return str(self._place)
