"""FileSource: the base of the sources that read text files, such as Lines, CSV and Syslog.

A subclass only supplies the parser of its format. For each run, this class chooses the reader that feeds the parsers: a
PipeReader for a pipe, a Follower with `follow=True`, and otherwise a ListReader, which reads each file once. The base
class has everything that does not depend on text: finding the files, checkpoints and shards. Its `_places` are the
paths and URLs that the user gave, and its `_files` finds the files there.
"""

from __future__ import annotations

import os
from collections.abc import Callable, Mapping
from datetime import datetime
from functools import partial
from typing import Any, Generic, TypeVar

from streamweave_lab.connector_base.splits.splits import Splits
from streamweave_lab.connectors.files.file_set import File, FileSet, Paths
from streamweave_lab.connectors.files.follow.follower import Follower, state_without_follow
from streamweave_lab.connectors.files.places import STDIN
from streamweave_lab.connectors.files.read.list_reader import ListReader
from streamweave_lab.connectors.files.read.pipe_reader import PipeReader
from streamweave_lab.connectors.files.read.reader import Reader
from streamweave_lab.connectors.files.read.source_base import FileSourceBase
from streamweave_lab.connectors.files.read.text_file import TextFile
from streamweave_lab.connectors.files.urls import Url
from streamweave_lab.connectors.formats.line_format import is_supported
from streamweave_lab.connectors.formats.text_parser import TextParser
from streamweave_lab.errors import GraphError
from streamweave_lab.graph.batch import Failure
from streamweave_lab.graph.fields.picking import Names
from streamweave_lab.graph.fields.times import Zone
from streamweave_lab.graph.port import Out
from streamweave_lab.helpers.durations import Duration

T = TypeVar("T")


class FileSource(FileSourceBase[T], Generic[T]):
    """The base of the sources that read text files. A subclass returns a TextParser from `_new_parser`.

    `Lines` documents the arguments.
    """

    error: Out[Failure[str | bytes]]
    state_version = 3
    _follows_logs = True  # `follow` also reads what is appended to a file, through rotations

    def __init__(
        self,
        name: str,
        path: Paths,
        *,
        encoding: str | None = None,
        follow: bool = False,
        time: Callable[[T], float | datetime] | Names | None = None,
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
        self.encoding = encoding
        self._creator_pid = os.getpid()
        """The process that made this source. Only that one has the user's standard input."""
        if encoding is not None and not is_supported(encoding):
            raise GraphError(
                f"{self!r}: encoding {encoding} is not supported; "
                "except in UTF-16 and UTF-32, a line must end in one byte"
            )
        urls = [place for place in self._places if isinstance(place, Url)]
        if follow and urls:
            raise GraphError(f"{self!r}: follow= works for local files, and {urls[0]} is a URL; leave it out")
        files = self._files
        if files.is_local and self._has_several:  # list them now, so that a wrong path fails before any run
            listing = files.find()
            if not follow:
                files.check_found(listing)

    def _new_parser(self) -> TextParser[T]:
        """Return a parser for one file."""
        raise NotImplementedError

    def _new_reader(self, files: FileSet, splits: Splits) -> Reader:
        """Return the reader for one run. It puts the items of each file into one of the `splits` (buffers)."""

        def new_text(file: File, shown: str | None = None) -> TextFile:
            """Return what decodes and parses one file. `shown` is its name in messages, if that is not its path."""
            parser = self._new_parser()
            parser.findings = self._findings  # what the files so far have shown, such as the types of columns
            parser.added = files.columns_of(file)  # extra columns from the file's path, such as `year=2024`
            text = TextFile(shown or str(file.place), parser, self.encoding)
            # CSV and others can send whole columns, which is faster. Keep the reason why a file goes row by row.
            text.on_row_fallback = partial(setattr, self, "_columns_problem")
            return text

        if self._places[0] == STDIN and os.getpid() != self._creator_pid:
            raise GraphError(f"{self!r}: a worker cannot read standard input; use a file, or run without workers")
        if files.is_pipe:
            return PipeReader(files, splits, self._findings, new_text)
        if self.follow:
            return Follower(files, splits, self._findings, new_text)
        return ListReader(files, splits, self._findings, new_text)

    def on_epoch(self, shard: int, epoch: int) -> FileSource[T]:
        """Return a copy for a worker process. Relative paths there begin at the folder in which the source was made."""
        return super().on_epoch(shard, epoch)

    def restore(self, state: dict[str, Any]) -> None:
        """Continue at the position of a checkpoint.

        Raises: StateError if the file that was being read is gone or replaced. For a URL or a large compressed file
        that takes long to see, so a later `poll` raises it.
        """
        position, skip = state["position"], state.get("skip", 0)  # the first `skip` items of the reader are dropped
        if "tracks" in state and not self.follow:  # a Follower has saved it, so convert it
            state = state_without_follow(self, state, self._places[0].name) | {"position": position, "skip": skip}
        self._begin(position, skip, state)

    def migrate(self, state: Any, version: int) -> Any:
        """Return the state as it is: `restore` reads all versions."""
        return state
