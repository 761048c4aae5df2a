"""DeltaLog: tells which data files the source `Delta` must read, and refuses what would give wrong rows.

The *log* of a Delta table has a numbered file for each commit, whose lines are *actions*: add a data file, remove one,
or change the schema. The library gives the files of a whole version. It has no call for the actions of one commit, so
those are read here. All methods block, and raise AwayError while the store is away.
"""

from __future__ import annotations

import json
from collections.abc import Collection, Mapping
from pathlib import Path
from typing import TYPE_CHECKING, Any, NamedTuple
from urllib.parse import unquote

import pyarrow as pa

from streamweave_lab.connectors.files.file_set import MAX_FILES
from streamweave_lab.connectors.files.read.records.file import version_of
from streamweave_lab.connectors.files.urls import is_url
from streamweave_lab.errors import GapError, ServerError

if TYPE_CHECKING:
    from deltalake import DeltaTable

    from streamweave_lab.connectors.lakes.delta_place import DeltaPlace

READ_ANEW = "start without resume= and without version=, to read the table as it is now"
_KNOWN_FEATURES = frozenset(
    {"columnMapping", "deletionVectors", "timestampNtz", "v2Checkpoint", "vacuumProtocolCheck", "variantType"}
)
"""The features that a table may ask of its readers. The first two are refused only where they are in use."""
_FIELDS_OF_ADD = ("path", "size_bytes", "modification_time", "deletion_vector")
_FEW_FILES = 16
"""So many files are looked for one by one. For more, one listing of the table's folder is quicker."""


class Version(NamedTuple):
    """A version of a table. Checkpoints save it."""

    table_id: str
    number: int
    is_whole: bool
    """Whether all its rows are meant; otherwise only those that its commit has appended."""
    schema: str
    """In Delta's JSON."""
    partitioned_by: list[str]


class DataFile(NamedTuple):
    """What the log says about a Parquet file."""

    size: int
    partition: Mapping[str, Any]
    """The value of each partition column: a scalar of pyarrow, or still the text in the log."""


Files = dict[str, DataFile]
"""By their paths from the table's folder, in the order in which they were written."""


class ChangedError(GapError):
    """A commit has done something that a stream of appended rows cannot express."""


class DeltaLog:
    """The log of one table."""

    def __init__(self, place: DeltaPlace) -> None:
        self._place = place
        self._folder = place.folder
        self._last_seen: tuple[int, str] | None = None
        """The number and the stamp of a commit that is known to be of the right table."""

    def whole(self, number: int | None, known: Version | None = None) -> tuple[Version, Files]:
        """Return a version with all its files; for None the newest. It must be of the same table as `known`."""
        table = self._newest(known)
        if number is not None and number > table.version():
            raise ServerError(f"{self._name} has no version {number}; give version= up to {table.version()}")
        if number is not None and number < table.version():
            if not self._stamp(_commit_name(number)):
                raise self._log_is_gone(number)
            self._place.call(lambda: table.load_as_version(number))
        about = table.metadata()
        version = Version(str(about.id), table.version(), True, table.schema().to_json(), about.partition_columns)
        self._check_features(version.number, table.protocol().reader_features)
        self._check_columns(version, about.configuration)
        actions = self._place.call(lambda: table.get_add_actions(flatten=False))
        added = pa.RecordBatchReader.from_stream(actions).read_all()  # `pa.table` would import pandas
        self._check_count(version.number, added.num_rows)
        adds = added.select([name for name in _FIELDS_OF_ADD if name in added.column_names]).to_pylist()
        files = {}
        for index, add in sorted(enumerate(adds), key=lambda each: (each[1]["modification_time"], each[1]["path"])):
            name = self._name_of_file(version.number, add["path"], add.get("deletion_vector"))
            files[name] = DataFile(add["size_bytes"], added["partition"][index] if version.partitioned_by else {})
        return version, files

    def files_of(self, version: Version) -> Files:
        """Return the files of a version that an earlier run has begun to read."""
        if version.is_whole:
            return self.whole(version.number, version)[1]
        actions = self._actions(version.number)
        self._newest(version)
        if actions is None:
            raise self._log_is_gone(version.number)
        return self._appended(version.number, actions)

    def after(self, version: Version) -> tuple[Version, Files] | None:
        """Return the next version with the files that it appends; None if there is none yet. Raises: GapError."""
        number = version.number + 1
        stamp = self._stamp(_commit_name(number))
        actions = self._actions(number) if stamp else None
        # The table is opened only if the commit before is not as it was. That is checked last, so it covers `actions`.
        seen = version.number, self._stamp(_commit_name(version.number))
        if not seen[1] or seen != self._last_seen:
            has_more = self._newest(version).version() >= number
            if has_more and actions is None and not self._stamp(_commit_name(number)):
                raise self._log_is_gone(number)
            self._last_seen = seen
        if actions is None:
            return None
        files = self._appended(number, actions)
        following = version._replace(number=number, is_whole=False)
        for action in actions:
            if "protocol" in action:
                self._check_features(number, action["protocol"].get("readerFeatures"))
            if "metaData" in action:
                following = self._with_columns(following, action["metaData"])
        self._last_seen = number, stamp
        return following, files

    def check_there(self, number_by_file: Mapping[str, int]) -> None:
        """Raise GapError if one of these data files is gone. Each is given with the number of its version."""
        is_there = self._folder.versions().get if len(number_by_file) > _FEW_FILES else self._stamp
        for name, number in number_by_file.items():
            if not is_there(name):
                raise self.file_is_gone(name, number)

    def file_is_gone(self, name: str, number: int) -> GapError:
        """Return the error for a data file that the log names, and the folder lacks."""
        return GapError(
            f"{self._name} has lost the file {name} of version {number}, probably to a vacuum; "
            f"put the file back, or {READ_ANEW}"
        )

    # --- Asking the store ---

    @property
    def _name(self) -> str:
        return f"the Delta table {self._place}"

    def _newest(self, known: Version | None) -> DeltaTable:
        """Open the newest version, which must continue the `known` one."""
        table = self._place.open()
        if known is None:
            if table is None:
                raise ServerError(f"there is no Delta table at {self._place}; give the folder that has _delta_log")
        elif table is None:
            problem = f"was dropped after version {known.number} was read"
            raise GapError(f"{self._name} {problem}; put it back, or make it anew and start without resume=")
        elif str(table.metadata().id) != known.table_id:
            raise GapError(f"{self._name} was made anew after version {known.number} was read; {READ_ANEW}")
        elif table.version() < known.number:
            problem = f"ends at version {table.version()}, but version {known.number} was read"
            raise GapError(f"{self._name} {problem}; put its newer commits back, or {READ_ANEW}")
        return table

    def _stamp(self, name: str) -> str:
        """Return a text that changes when a file does; "" if there is no such file."""
        if self._folder.is_local:
            return version_of(Path(self._folder.url, name))
        return self._folder.version_of(name) or ""

    def _actions(self, number: int) -> list[dict[str, Any]] | None:
        """Return the actions of a commit; None if the log lacks it."""
        name = _commit_name(number)
        try:
            if self._folder.is_local:
                text = Path(self._folder.url, name).read_bytes()
            else:
                with self._folder.asking() as system:
                    text = system.cat_file(self._folder.path_of(name))
            return [json.loads(line) for line in text.splitlines() if line.strip()]
        except FileNotFoundError:
            return None
        except ValueError as error:
            raise ServerError(f"{self._name} has a damaged commit {name} ({error}); put a good copy back") from None

    # --- What cannot be read or followed ---

    def _appended(self, number: int, actions: list[dict[str, Any]]) -> Files:
        """Return the files with the new rows of a commit. A compaction has none: it says that no data has changed."""
        added, removed = (
            [action[kind] for action in actions if kind in action and action[kind].get("dataChange", True)]
            for kind in ("add", "remove")
        )
        about: dict[str, Any] = next((action["commitInfo"] for action in actions if "commitInfo" in action), {})
        operation = str(about.get("operation", "a commit"))
        if removed or (added and operation == "RESTORE"):
            is_overwrite = operation == "WRITE"
            raise self._changed(number, f"{'an overwrite' if is_overwrite else operation} has changed earlier rows")
        self._check_count(number, len(added))
        return {
            self._name_of_file(number, add["path"], add.get("deletionVector")): DataFile(
                add["size"], add.get("partitionValues") or {}
            )
            for add in added
        }

    def _with_columns(self, version: Version, about: Mapping[str, Any]) -> Version:
        """Return a version with the schema of its action `metaData`, which may only add columns."""
        if about["id"] != version.table_id:
            raise self._changed(version.number, "the table was made anew")
        if about["partitionColumns"] != version.partitioned_by:
            raise self._changed(version.number, "its partition columns have changed")
        changed = version._replace(schema=about["schemaString"])
        self._check_columns(changed, about.get("configuration") or {})
        if lost := _lost_column(json.loads(version.schema), json.loads(changed.schema)):
            raise self._changed(version.number, f"the column {lost!r} was removed, or has another type")
        return changed

    def _check_features(self, number: int, features: Collection[str] | None) -> None:
        if unknown := sorted(set(features or ()) - _KNOWN_FEATURES):
            raise self._unreadable(number, f"the feature {unknown[0]}", "drop that feature")

    def _check_columns(self, version: Version, configuration: Mapping[str, str]) -> None:
        if configuration.get("delta.columnMapping.mode", "none").lower() != "none":
            raise self._unreadable(version.number, "column mapping", "copy it into a table without")
        type_by_name = _types_in(json.loads(version.schema))
        if any(type_by_name.get(name) == "binary" for name in version.partitioned_by):  # writers spell them differently
            raise self._unreadable(version.number, "a binary partition column", "copy it into a table without")

    def _check_count(self, number: int, files: int) -> None:
        if files > MAX_FILES:
            what = f"{files:,} files, which is more than {MAX_FILES:,}"
            raise self._unreadable(number, what, "join them with optimize.compact() of deltalake, and read it then")

    def _name_of_file(self, number: int, path: str, deletion_vector: object) -> str:
        """Return the path of a data file from the table's folder, given its spelling in the log."""
        if deletion_vector:
            raise self._unreadable(number, "deletion vectors", "apply them with REORG TABLE … APPLY (PURGE) in Spark")
        name = unquote(path)
        if is_url(name) or name.startswith(("/", "file:")) or ".." in name.split("/"):
            raise self._unreadable(number, "files outside its folder, as a shallow clone has", "make a deep clone")
        return name

    def _unreadable(self, number: int, what: str, remedy: str) -> ServerError:
        return ServerError(f"{self._name} cannot be read: version {number} has {what}; {remedy}")

    def _changed(self, number: int, how: str) -> ChangedError:
        return ChangedError(
            f"{self._name} cannot be followed into version {number}: {how}, and only appends can be followed; "
            f"{READ_ANEW}"
        )

    def _log_is_gone(self, number: int) -> GapError:
        return GapError(f"{self._name} no longer has version {number}, because its log was cleaned up; {READ_ANEW}")


def _commit_name(number: int) -> str:
    return f"_delta_log/{number:020}.json"


def _types_in(kind: Any) -> dict[str, Any]:
    """Return the parts of a type in Delta's JSON: the fields of a struct, or the types in a list or map."""
    if "fields" in kind:
        return {field["name"]: field["type"] for field in kind["fields"]}
    return {part: kind[f"{part}Type"] for part in ("element", "key", "value") if f"{part}Type" in kind}


def _lost_column(old: Any, new: Any) -> str:
    """Return a column of the nested type `old` that `new` lacks, or has with another type; "" if there is none."""
    new_types = _types_in(new)
    for name, kind in _types_in(old).items():
        new_kind = new_types.get(name)
        if isinstance(kind, dict) and isinstance(new_kind, dict) and kind["type"] == new_kind["type"]:
            if inner := _lost_column(kind, new_kind):
                return f"{name}.{inner}"
        elif kind != new_kind:
            return name
    return ""
