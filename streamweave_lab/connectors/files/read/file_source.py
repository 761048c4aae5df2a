"""FileSource: the base of the sources that read text files. It chooses their reader, and makes their parsers."""

from __future__ import annotations

import os
from functools import partial
from typing import TYPE_CHECKING, Any, Generic, TypeVar

from streamweave_lab.connectors.files.follow.follower import Follower, place_without_follow
from streamweave_lab.connectors.files.places import STDIN
from streamweave_lab.connectors.files.read.list_reader import ListReader
from streamweave_lab.connectors.files.read.pipe_reader import PipeReader
from streamweave_lab.connectors.files.read.source_base import FileSourceBase
from streamweave_lab.connectors.files.read.text_file import TextFile
from streamweave_lab.connectors.files.urls import Url
from streamweave_lab.connectors.formats.line_format import is_supported
from streamweave_lab.connectors.formats.text_parser import BadText, TextParser
from streamweave_lab.durations import Duration
from streamweave_lab.errors import GraphError
from streamweave_lab.graph.batch import Failure
from streamweave_lab.graph.fields.picking import Names
from streamweave_lab.graph.fields.times import Zone
from streamweave_lab.graph.port import Out

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping
    from datetime import datetime

    from streamweave_lab.connector_base.splits.splits import Splits
    from streamweave_lab.connectors.files.file_set import File, FileSet, Paths
    from streamweave_lab.connectors.files.read.reader import Reader

T = TypeVar("T")


class FileSource(FileSourceBase[T], Generic[T]):
    """The base of the sources that read text files. A subclass returns a TextParser from `_new_parser`."""

    error: Out[Failure[str | bytes]]
    state_version = 3
    _follows_logs = True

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
        self.encoding, self._drawn_by = encoding, os.getpid()
        if encoding is not None and not is_supported(encoding):
            raise GraphError(
                f"{self!r}: encoding {encoding} is not supported; "
                "except in UTF-16 and UTF-32, a line must end in one byte"
            )
        if follow and (urls := [place for place in self._places if isinstance(place, Url)]):
            raise GraphError(f"{self!r}: follow= works for local files, and {urls[0]} is a URL; leave it out")
        if (files := self._files).is_local and self._has_several:
            listing = files.find()
            if not follow:
                files.check_found(listing)

    def _new_parser(self) -> TextParser[T]:
        """Return a parser for one file."""
        raise NotImplementedError

    def _new_reader(self, files: FileSet, splits: Splits) -> Reader:
        def new_text(file: File, shown: str | None = None) -> TextFile:
            parser = self._new_parser()
            parser.findings, parser.added = self._findings, files.columns_of(file)
            text = TextFile(shown or str(file.place), parser, self.encoding)
            text.on_rows = partial(setattr, self, "_columns_problem")
            return text

        if self._places[0] == STDIN and os.getpid() != self._drawn_by:
            raise GraphError(f"{self!r}: a worker cannot read standard input; use a file, or run without workers")
        kind = PipeReader if files.is_pipe else Follower if self.follow else ListReader
        return kind(files, splits, self._findings, new_text)

    def on_epoch(self, shard: int, epoch: int) -> FileSource[T]:
        """Return this source as it runs on a worker: a relative path begins where the source was drawn."""
        return super().on_epoch(shard, epoch)

    def restore(self, state: dict[str, Any]) -> None:
        """Continue at the place of a checkpoint.

        Raises: StateError if the file of that place is gone. For a URL or a large compressed file, a poll raises it.
        """
        position, skip = state["position"], state.get("skip", 0)
        if "tracks" in state and not self.follow:
            state = place_without_follow(self, state, self._places[0].name) | {"position": position, "skip": skip}
        self._begin(position, skip, state)

    def migrate(self, state: Any, version: int) -> Any:
        """Return the state as it is: `restore` reads all versions."""
        return state


__all__ = ["BadText", "FileSource"]
