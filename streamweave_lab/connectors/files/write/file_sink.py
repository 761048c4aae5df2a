"""FileSink: the settings and file names that all sinks of files have in common."""

from __future__ import annotations

import os
from collections.abc import Callable, Iterator, Sequence
from copy import copy
from pathlib import Path
from typing import Self

from streamweave_lab.connector_base.checks import check_folder, folder_for
from streamweave_lab.connector_base.destination_sink import DestinationSink
from streamweave_lab.connector_base.lineage import TakenBack
from streamweave_lab.connector_base.output_paths import Mode, check_mode_and_limits, local_path
from streamweave_lab.connectors.files.read.file_source import FileSource
from streamweave_lab.connectors.files.read.records.source import RecordSource
from streamweave_lab.connectors.files.write.file_names import (
    check_no_lines,
    file_of_shard,
    files_by_shard,
    orphans,
    shards_with_notes,
)
from streamweave_lab.durations import Duration, seconds_if_duration
from streamweave_lab.graph.node import Node
from streamweave_lab.graph.placement import Placement
from streamweave_lab.state.file_errors import explain_errors


class FileSink(DestinationSink):
    """A sink that writes to `path`, or on several shards to a file of its own for each."""

    spread = "anywhere"
    _can_undo = True

    def __init__(
        self, name: str, path: str | os.PathLike[str], mode: Mode, max_bytes: int | None, max_seconds: Duration | None
    ) -> None:
        super().__init__(name)
        max_seconds = seconds_if_duration(self, "max_seconds", max_seconds)
        self.path, self.mode, self.max_bytes, self.max_seconds = local_path(self, path), mode, max_bytes, max_seconds
        check_mode_and_limits(self, mode, max_bytes=max_bytes, max_seconds=max_seconds)
        check_folder(self, self.path)
        self._whole, self._drawn_in = self.path, folder_for(self.path)
        self._shard: int | None = None

    def among_shards(self, shards: frozenset[int]) -> Self:
        """Return a sink that knows on which shards it runs, so that `mode` also applies to old files of others."""
        own = copy(self)
        own._placement = (self._placement or Placement(min(shards, default=0), shards, 0))._replace(shards=shards)
        return own

    def on_shard(self, shard: int) -> Self:
        """Return a sink with a file of its own for each shard, such as `rows.shard-3.jsonl`."""
        own = copy(self)
        own.path, own._shard = file_of_shard(self.path, shard), shard
        return own

    def in_the_way(self) -> str:
        """Return why a run that is not resumed cannot write here, or "" if it can."""
        return next(filter(None, map(check_no_lines, self._old_files())), "") if self.mode == "new" else ""

    def _as_it_was_on(self, shard: int | None) -> Self:
        former = super()._as_it_was_on(shard)
        whole = self.path if self._shard is None else self._whole
        former.path, former._shard = whole if shard is None else file_of_shard(whole, shard), shard
        return former

    def _take_back_with(self, take_back: Callable[[Self], TakenBack]) -> TakenBack:
        """Take back this shard's files. The first shard also does that for those on which the sink does not run now."""
        sinks = [self]
        with explain_errors(self._full_path(), "written"):
            present = self._placement.shards if self._placement and self._shard is not None else ()
            if self._shard == min(present, default=None):
                shards = (None, *shards_with_notes(self._as_it_was_on(None)._full_path()))
                sinks += [self._as_it_was_on(each) for each in shards if each != self._shard and each not in present]
            results = [*map(take_back, sinks)]
        return TakenBack(sum(each.rows for each in results), [why for each in results for why in each.kept])

    def _check_before_replacing(self) -> None:
        self._check_mode()

    def _adds_rows(self) -> bool:
        return self.mode == "append"

    def _check_mode(self) -> None:
        if problem := self.in_the_way():
            raise FileExistsError(f"{self!r}: {problem}")

    def _full_path(self) -> Path:
        return self._drawn_in / self.path

    def _conflicts_with(self, nodes: Sequence[Node]) -> Iterator[str]:
        place = os.path.realpath(self._full_path())
        sinks = [node for node in nodes if isinstance(node, FileSink) and os.path.realpath(node._full_path()) == place]
        if len(sinks) > 1 and sinks[0] is self:
            yield (
                f"{self!r} and {sinks[1]!r} would both write {self.path}; give each its own path, or draw several "
                f"edges to one sink"
            )
        sources = [node for node in nodes if isinstance(node, FileSource | RecordSource)]
        if self.mode != "replace" or not sources:
            return
        replaced = {file.resolve() for file in self._old_files()}
        for source in sources:
            if shared := replaced.intersection(file.resolve() for file in source.files):
                yield f"{self!r} would replace {min(shared)} before {source!r} has read it; write to another path"

    def _old_files(self) -> list[Path]:
        """Return the existing files to which `mode` applies."""
        own = [file for file, shard in files_by_shard(self._full_path()).items() if shard is None]
        shards = self._placement.shards if self._placement else ()
        return own + [file for file in orphans(self._drawn_in / self._whole, self._shard, shards) if file not in own]
