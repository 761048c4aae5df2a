"""FileSink: the base of the sinks for JSON lines, CSV, Parquet and Arrow. It decides which files belong to a sink.

In a cluster the graph is copied into *shards*. The engine then makes a copy of the sink for each, by `among_shards` and
`on_shard`, and each copy has a file of its own. The inherited `_placement` lists those shards; it is None outside a
cluster. A sink runs *in one place* if it is not copied for each shard; its files then have no shard in their names.
Subclasses do the writing.

`mode` says what a run that is not resumed does with old files: "new" refuses them, "append" keeps them, and "replace"
deletes them. Files of shards on which the sink no longer runs are the job of the lowest shard.
"""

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
    check_all_empty,
    file_of_shard,
    files_by_shard,
    orphans,
    shards_with_notes,
)
from streamweave_lab.durations import Duration, seconds_if_duration
from streamweave_lab.graph.facts import Facts
from streamweave_lab.graph.node import Node
from streamweave_lab.graph.placement import Placement
from streamweave_lab.state.file_errors import explain_errors


class FileSink(DestinationSink):
    """A sink that writes to `path`, or on several shards to a file of its own for each."""

    spread = "anywhere"  # tells the engine that any shard may write any item
    _can_undo = True  # outside a cluster, rows are written at once, and a resume removes those after its checkpoint

    def __init__(
        self, name: str, path: str | os.PathLike[str], mode: Mode, max_bytes: int | None, max_seconds: Duration | None
    ) -> None:
        super().__init__(name)
        max_seconds = seconds_if_duration(self, "max_seconds", max_seconds)
        self.path = local_path(self, path)
        self.mode = mode
        self.max_bytes = max_bytes
        self.max_seconds = max_seconds
        check_mode_and_limits(self, mode, max_bytes=max_bytes, max_seconds=max_seconds)
        check_folder(self, self.path)
        self._whole = self.path
        """The path as the user gave it. `on_shard` adds the shard to `path`, but not to this."""
        self._drawn_in = folder_for(self.path)
        """The folder to which `path` is relative: the working directory when the sink was made."""
        self._shard: int | None = None
        """The shard in the name of this copy's files; None if the sink runs in one place."""

    def __streamweave_facts__(self) -> Facts:
        return Facts(reads=(), file=self.path)

    def among_shards(self, shards: frozenset[int]) -> Self:
        """Return a sink that knows on which shards it runs, so that `mode` also applies to old files of others."""
        sink = copy(self)
        # Only `shards` is given here. A new Placement gets stand-ins for its other fields.
        placement = self._placement or Placement(shard=min(shards, default=0), shards=shards, epoch=0)
        sink._placement = placement._replace(shards=shards)
        return sink

    def on_shard(self, shard: int) -> Self:
        """Return a sink with a file of its own for each shard, such as `rows.shard-3.jsonl`."""
        sink = copy(self)
        sink.path = file_of_shard(self.path, shard)
        sink._shard = shard
        return sink

    def in_the_way(self) -> str:
        """Return why a run that is not resumed cannot write here, or "" if it can."""
        return check_all_empty(self._old_files()) if self.mode == "new" else ""

    def _as_it_was_on(self, shard: int | None) -> Self:
        """Return a copy of this sink with the path that it has on `shard`, or in one place if `shard` is None."""
        former = super()._as_it_was_on(shard)
        given_path = self.path if self._shard is None else self._whole
        former.path = given_path if shard is None else file_of_shard(given_path, shard)
        former._shard = shard
        return former

    def _take_back_with(self, take_back: Callable[[Self], TakenBack]) -> TakenBack:
        """Roll this copy's files back to an older state. `take_back` removes the later rows of one copy of the sink.

        The lowest shard, or a sink in one place, also calls it for each former copy that does not run now.
        """
        sinks = [self]
        with explain_errors(self._full_path(), "written"):
            current = self._placement.shards if self._placement and self._shard is not None else ()
            if self._shard == min(current, default=None):  # in one place, both are None
                path_without_shard = self._as_it_was_on(None)._full_path()
                # The former copies may be the one without a shard, and those that have left a bookkeeping folder.
                known = (None, *shards_with_notes(path_without_shard))
                former = [shard for shard in known if shard != self._shard and shard not in current]
                sinks += map(self._as_it_was_on, former)
            results = [take_back(sink) for sink in sinks]
        reasons_for_kept_rows = [reason for result in results for reason in result.kept]
        return TakenBack(sum(result.rows for result in results), reasons_for_kept_rows)

    def _check_before_replacing(self) -> None:
        """Raise FileExistsError if `mode` would refuse the files. This is asked before a running graph is replaced."""
        self._check_mode()

    def _adds_rows(self) -> bool:
        """Return whether a run that is not resumed adds its rows to those of an earlier one."""
        return self.mode == "append"

    def _check_mode(self) -> None:
        if problem := self.in_the_way():
            raise FileExistsError(f"{self!r}: {problem}")

    def _full_path(self) -> Path:
        return self._drawn_in / self.path

    def _conflicts_with(self, nodes: Sequence[Node]) -> Iterator[str]:
        """Yield a message if another of the graph's `nodes` writes this file, or reads one that this sink replaces."""
        path = os.path.realpath(self._full_path())
        sinks = [node for node in nodes if isinstance(node, FileSink) and os.path.realpath(node._full_path()) == path]
        if len(sinks) > 1 and sinks[0] is self:  # only the first of them reports it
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
        # `path` has this copy's shard in it already, so its own files are those without a further one.
        own = [file for file, shard in files_by_shard(self._full_path()).items() if shard is None]
        shards = self._placement.shards if self._placement else ()
        # These are the files that belong to no current copy. Only the copy that must deal with them gets any.
        of_former_shards = orphans(self._drawn_in / self._whole, self._shard, shards)
        return own + [file for file in of_former_shards if file not in own]
