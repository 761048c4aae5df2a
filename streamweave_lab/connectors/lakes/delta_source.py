"""Delta: the source for the rows of a Delta Lake table.

It is `Parquet` with another way to find the files: `DeltaReader` takes them from the table's log, not from a listing.
deltalake and pyarrow are optional packages, so the modules that need them are imported inside functions.

From the base classes come `_files` (the path, and whether it is followed), `_has_several` (whether there may be several
files to merge) and `_link` (by which the reader tells the run that it waits for the store).
"""

from __future__ import annotations

import os
from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import AbstractContextManager
from datetime import datetime
from pathlib import Path
from threading import Event
from typing import TYPE_CHECKING, Any, cast

from streamweave_lab.connector_base.checks import check_folder
from streamweave_lab.connector_base.splits.in_splits import own_parts
from streamweave_lab.connectors.files.file_set import FileSet, Listing, Warn
from streamweave_lab.connectors.files.read.columnar.sources import _ColumnarSource
from streamweave_lab.connectors.files.urls import warn_nobody
from streamweave_lab.connectors.lakes.delta_place import DeltaPlace
from streamweave_lab.errors import GraphError
from streamweave_lab.graph.facts import Facts
from streamweave_lab.graph.fields.picking import Names
from streamweave_lab.graph.fields.times import Zone
from streamweave_lab.graph.source import Since, Source
from streamweave_lab.helpers.durations import Duration
from streamweave_lab.helpers.showing import show
from streamweave_lab.state.committing import Committing

if TYPE_CHECKING:
    from streamweave_lab.connector_base.splits.splits import Splits
    from streamweave_lab.connectors.files.places import Content
    from streamweave_lab.connectors.files.read.columnar.files import ColumnarFile
    from streamweave_lab.connectors.files.read.reader import Reader
    from streamweave_lab.connectors.lakes.delta_read_files import TableContent


class Delta(_ColumnarSource, Committing):
    """Reads the rows of one version of a Delta Lake table as dicts. Needs the extra "delta", and for S3 also "s3".

    - `path` is the table's folder: a local one, or a URL such as "s3://bucket/sales". `storage_options` has the
      credentials, by the names of s3fs or of deltalake. A store that is away is waited for.
    - `version` is the version to read. By default it is the newest at the first start. A resume keeps it.
    - With `follow`, the rows of later appends come too, commit by commit. The log is asked every second. Compactions
      are ignored, and new columns appear from their commit on.
    - `time` merges the files of that version, and then those of each commit, by event time. Rows that lie more than
      `lag` behind those of an earlier commit are late. Without `time`, files are read in the order of their writing.
    - `columns`, `types`, `zone`, `idle_after` and `ahead` are as for `Parquet`.

    Each row has all columns of its version, in the table's types, and None for those that were added after it was
    written. An empty text in a partition column is None too.

    A commit that cannot be followed stops the source with a GapError, after all earlier rows: a delete, an overwrite,
    a restore, an update or merge that changes rows, or a column that is removed or gets another type. So does a table
    that was dropped or made anew, and a commit or file that was vacuumed before it was read.

    A version with deletion vectors, column mapping, files outside its folder or more than 10,000 files is refused. On
    workers, one shard reads the table.
    """

    _converts_texts = True  # the types of partition columns are the table's, and need no guess

    def __init__(
        self,
        name: str,
        path: str | os.PathLike[str],
        *,
        version: int | None = None,
        follow: bool = False,
        columns: Sequence[str] | None = None,
        types: type | None = None,
        time: Callable[[Any], float | datetime] | Names | None = None,
        zone: Zone | None = None,
        lag: Duration = 0.0,
        idle_after: Duration | None = None,
        ahead: Duration | None = None,
        storage_options: Mapping[str, Any] | None = None,
    ) -> None:
        if not isinstance(path, str | os.PathLike):
            raise GraphError(f"Delta({name!r}): path must be the folder or URL of one table, not {show(path)}")
        table = DeltaPlace(path, storage_options)
        super().__init__(
            name,
            path,
            columns=columns,
            types=types,
            follow=follow,
            time=time,
            zone=zone,
            lag=lag,
            idle_after=idle_after,
            ahead=ahead,
        )
        if version is not None and (type(version) is not int or version < 0):
            raise GraphError(f"{self!r}: version must be a whole number from 0 on, not {show(version)}")
        self.version = version
        self._table = table
        self._drawn_secrets = table.folder.options  # the run masks these

    def __streamweave_facts__(self) -> Facts:
        return super().__streamweave_facts__()._replace(variables=self._table.folder.variables)

    @property
    def files(self) -> list[Path]:
        """The data files of the version that a new run would read, if the table is local."""
        from streamweave_lab.connectors.lakes.delta_read_log import DeltaLog

        folder = self._table.folder
        names = DeltaLog(self._table).whole(self.version)[1] if folder.is_local else ()
        return [Path(folder.url, name) for name in names]

    def check_outside(self) -> Iterable[str]:
        """Say if a local folder has no table."""
        is_missing = self._table.folder.is_local and self._table.open() is None
        return (f"there is no Delta table at {self._table}",) if is_missing else ()

    def parts(self, number: int) -> Sequence[Source[Any]]:
        """Return only this source. Several copies could begin at different versions, and would mix the commits."""
        return (self,)

    @property
    def _files(self) -> FileSet:
        return _TableFolder(self, self._places, base=self._base, follow=self.follow)

    def _new_reader(self, files: FileSet, splits: Splits) -> Reader:
        from streamweave_lab.connectors.lakes.delta_reader import DeltaReader

        self._is_away = False
        return DeltaReader(self, files, splits)

    def _open(self, content: Content, stop: Event) -> AbstractContextManager[ColumnarFile]:
        return cast("TableContent", content).as_in_table(stop)

    def _why_not_again(self, since: Since) -> str:
        """Look for the commits and files that were read since a saved state, or may have been."""
        from streamweave_lab.connectors.lakes.delta_reader import why_not_again

        saved, later = (
            own_parts(states, {"position", "skip"}) or [{}] for states in (since.states, since.later_states)
        )
        return why_not_again(self, saved[0], later[0], was_committed=since.was_committed)

    def _needs_commits(self, *, has_store: bool) -> bool:
        """Return False: a table need not be told what was read."""
        return False

    def _has_backlog(self) -> bool:
        """Return whether rows wait or may wait, so that the source must not count as idle."""
        return self._is_away or super()._has_backlog()

    @property
    def _is_watched(self) -> bool:
        """False, because the rows of later commits are not counted."""
        return False


class _TableFolder(FileSet):
    """The folder of a table. It is never listed, because only the log knows which of its files count."""

    @property
    def is_multi_file(self) -> bool:
        return True

    def check(self) -> None:
        if isinstance(place := self.places[0], Path):
            check_folder(self.node, self.base / place / "*")  # it checks the path's parent

    def find(self, stop: Event | None = None, warn: Warn = warn_nobody) -> Listing:
        return Listing({}, {}, [])
