"""FileSourceBase: what all sources of files share. Each file is a split, and a subclass says how files are read."""

from __future__ import annotations

import os
from collections.abc import Callable, Iterable, Mapping, Sequence
from copy import copy
from dataclasses import replace
from datetime import datetime
from functools import partial
from itertools import islice
from math import ceil, inf
from pathlib import Path
from typing import Any, Self, TypeVar

from streamweave_lab.connector_base.checks import folder_for
from streamweave_lab.connector_base.splits.in_splits import InSplits
from streamweave_lab.connector_base.splits.split import Steps
from streamweave_lab.connector_base.splits.splits import Splits
from streamweave_lab.connectors.files.file_set import FileSet, Paths
from streamweave_lab.connectors.files.left_out import Notices
from streamweave_lab.connectors.files.not_data import FolderRule
from streamweave_lab.connectors.files.partitions import PartitionTypes
from streamweave_lab.connectors.files.places import STDIN, is_pipe, locate
from streamweave_lab.connectors.files.read.dealing import dealt_places
from streamweave_lab.connectors.files.read.reader import Reader
from streamweave_lab.connectors.files.urls import Url
from streamweave_lab.connectors.formats.findings import Findings
from streamweave_lab.durations import Duration, seconds_if_duration
from streamweave_lab.errors import GraphError, StateError
from streamweave_lab.graph.fields.picking import Names
from streamweave_lab.graph.fields.times import Zone, time_function
from streamweave_lab.graph.node import Node, Sink
from streamweave_lab.graph.source import lag_and_idle_after
from streamweave_lab.operators.keyed.dealing import Deal, Divisible
from streamweave_lab.showing import show

T = TypeVar("T")

_QUIET_FILE = 60.0
"""For how many seconds a followed file that may get more holds event time back, unless `idle_after` is given."""
_STEPS_AT_START = 64
"""How many steps are taken at once to find the place to begin. Polls take the rest."""
_COUNT_EVERY, _STEPS_OF_COUNTING = 1.0, 16
"""After how many seconds the backlog of followed files is counted again, and in how many steps at a time."""


class FileSourceBase(InSplits[T], Divisible):
    """The base of FileSource and RecordSource."""

    _reads_subfolders = False
    """Whether a folder also includes subfolders such as "archive", as a data set of Parquet or Arrow does."""
    _follows_logs = False
    """Whether `follow` also reads what is appended to a file, through rotations."""
    _judges_together = False
    """Whether a file may be read differently because of what the others show."""
    _reader: Reader | None = None
    _counting: Steps[float | None] | None = None
    _count_at = -inf
    _partition_types: PartitionTypes | None = None
    _notices: Notices | None = None
    _outputs: tuple[Path, ...] = ()
    """The files that its graph writes."""
    _texts_in_code: frozenset[str] = frozenset()
    """The constants of its graph's functions."""

    def __init__(
        self,
        name: str,
        path: Paths,
        *,
        follow: bool,
        time: Callable[[T], float | datetime] | Names | None,
        zone: Zone | None = None,
        lag: Duration,
        idle_after: Duration | None,
        ahead: Duration | None,
        file_column: str | None,
        partitions: bool | None,
        storage_options: Mapping[str, Any] | None,
    ) -> None:
        super().__init__(name)
        self._is_list = not isinstance(path, str | os.PathLike)
        paths = [path] if isinstance(path, str | os.PathLike) else _listed(self, path)
        self._places = tuple(locate(each, storage_options) for each in paths)
        shown = [str(place) if isinstance(place, Url) else place for place in self._places]
        self.path: Any = shown if self._is_list else shown[0]
        self.lag, self.idle_after = lag_and_idle_after(self, lag, idle_after)
        self.time, self.ahead = time_function(self, time, zone), seconds_if_duration(self, "ahead", ahead)
        if file_column is not None and not (isinstance(file_column, str) and file_column):
            raise GraphError(f'{self!r}: file_column is the name of a column, such as "file", not {show(file_column)}')
        if type(partitions) not in (bool, type(None)):
            raise GraphError(f"{self!r}: partitions must be True or False, not {show(partitions)}")
        if self._is_list and (pipes := [place for place in self._places if is_pipe(place)]):
            raise GraphError(f"{self!r}: {pipes[0]} is a pipe, which cannot be in a list; give it a source of its own")
        self.follow, self.file_column, self.partitions = follow, file_column, partitions
        relative = (place for place in self._places if isinstance(place, Path) and not place.is_absolute())
        self._drawn_in = next((folder_for(place) for place in relative if place != STDIN), Path())
        self._base = Path()
        self._has_several = self._files.means_several
        self._files.check()

    def _new_reader(self, files: FileSet, splits: Splits) -> Reader:
        raise NotImplementedError

    # --- Its files ---

    @property
    def _files(self) -> FileSet:
        return FileSet(
            self,
            self._places,
            self._is_list,
            self._base,
            FolderRule(self._class_names, self._reads_subfolders, self._outputs),
            self.partitions,
            self.file_column,
            self._part,
            self.follow,
            keeps_logs_together=self.follow and self._follows_logs,
        )

    @property
    def _class_names(self) -> tuple[str, ...]:
        return tuple(kind.__name__ for kind in type(self).__mro__)

    @property
    def _takes_date_format(self) -> bool:
        return hasattr(self, "date_format")

    @property
    def _converts_texts(self) -> bool:
        """Whether the columns of folders get their types as the other cells do: from `types=`."""
        types = getattr(self, "types", getattr(self, "_types", None))
        if "XLSX" in self._class_names:
            return types is not None
        return "CSV" in self._class_names or isinstance(types, type)

    def _conflicts_with(self, nodes: Sequence[Node]) -> Iterable[str]:
        """Note what the graph writes, and which texts it looks for. A worker may get only a part of the graph."""
        if self._has_several:
            sinks = [node for node in nodes if isinstance(node, Sink) and isinstance(vars(node).get("path"), Path)]
            if self._reads_subfolders:  # the file may be input too, and then its sink refuses to start
                sinks = [sink for sink in sinks if getattr(sink, "mode", None) != "replace"]
            self._outputs = tuple(map(_output_of, sinks))
        if (self._has_several or self.partitions) and not self._converts_texts:
            from streamweave_lab.graph.code.texts import texts_in_functions

            self._texts_in_code = texts_in_functions(nodes)
        return ()

    @property
    def files(self) -> list[Path]:
        """The local files that are there now and that this source reads, in the order of their names."""
        files = self._files
        found = files.find().files.values() if files.is_local and not files.is_pipe else ()
        places = (file.place for file in found if files.is_mine(file.name))
        return [place for place in places if isinstance(place, Path)]

    def check_outside(self) -> Iterable[str]:
        """Say if a local folder or pattern has no files, or no folder in which they could arrive."""
        files = self._files
        if not files.is_local or files.is_pipe or self.files:
            return ()
        return () if self.follow and files.root.is_dir() else (f"no file matches {files}",)

    def on_epoch(self, shard: int, epoch: int) -> Self:
        """Return this source as it runs on a worker: a relative path begins where the source was drawn."""
        own = copy(self)
        own._base = self._drawn_in
        return own

    @property
    def _quiet_seconds(self) -> float:
        return _QUIET_FILE if self.idle_after is None else self.idle_after

    def _is_known_to_end(self) -> bool:
        return not self.follow and not any(map(is_pipe, self._places))

    def _goes_back(self) -> bool:
        return not self._files.is_pipe

    # --- In a run ---

    def opened(self) -> None:
        """Begin at the first item. Raises: FileNotFoundError."""
        self._notices = Notices(self)
        self._begin(position=0, skip=0)

    def closed(self) -> None:
        """Close the files."""
        self._stop_steps()
        self._counting = None
        if self._reader is not None:
            self._reader.close()

    def seek(self, position: int) -> None:
        """Continue after the first `position` items of the files as they are now. Those are read, but not sent."""
        if self._files.is_pipe:
            raise NotImplementedError(f"{self.kind} cannot be replayed: it reads a pipe")
        if self._reader is not None:
            self._begin(position, skip=position)

    def snapshot(self) -> dict[str, Any] | None:
        """Return the places in the files, and what identifies the files."""
        if self._reader is None or self._splits is None:
            return None
        self._splits.settle()
        findings = {"findings": known} if self._has_several and (known := dict(self._findings.known)) else {}
        types = {} if self._partition_types is None else {"partitions": self._partition_types.known}
        return {**self._reader.snapshot(), **findings, **types, "position": self.position, "skip": self._skip}

    def restore(self, state: dict[str, Any]) -> None:
        """Continue at the place of a checkpoint.

        Raises: StateError if the file of that place is another one now. If that takes long to see, a poll raises it.
        """
        self._begin(state["position"], state.get("skip", 0), state)

    def _dealt(self, states: Sequence[Any], deal: Deal) -> dict[int, Any]:
        is_of_one_file = any("offset" in state and "files" not in state for state in states)
        if is_of_one_file or not self._has_several or any(state.get("skip") for state in states):
            raise StateError(
                f"{self.name}: its saved state does not say how far each file was read, so it cannot move to other "
                f"shards; first resume where it was saved, and suspend that run"
            )
        parts = len(deal.shards)
        dealt = dealt_places(states, parts, partial(self._files.reader_of, parts=parts))
        return dict(zip(deal.shards, dealt, strict=True))

    def _begin(self, position: int, skip: int, state: dict[str, Any] | None = None) -> None:
        FileSourceBase.closed(self)
        files = self._files
        self.position, self._skip, self._sent_before = position, skip, position - skip
        self._has_several, self._findings = files.means_several, Findings(state and state.get("findings"))
        # A checkpoint of an earlier version has no types, and the state of later nodes has these columns as text.
        known = {} if state is None else state.get("partitions")
        self._partition_types = None
        if known is not None and (self._has_several or self.partitions) and not self._converts_texts:
            self._partition_types = PartitionTypes(known, self._findings, self._texts_in_code)
        files = replace(files, notices=self._notices or Notices(self), types=self._partition_types)
        self._reader = reader = self._new_reader(files, self._new_splits())
        if state is not None:
            reader.restore(state)
        preparing = reader.prepare()

        def steps() -> Steps[None]:
            yield from preparing
            yield 0
            yield from reader.read()

        self._steps = steps()
        for seconds in islice(preparing, _STEPS_AT_START):
            if seconds:
                break
        self._report()

    def _report(self) -> None:
        if self._reader is not None and (found := self._reader.detected_format) and found != self.detected_format:
            self.detected_format = found
        for event, message in self._findings.take_warnings():
            self.tell(event, message, "warning")

    @property
    def _is_watched(self) -> bool:  # type: ignore[override]
        return self.follow

    def _watch(self) -> None:
        """Bring `backlog` up to date, in a few short steps each time."""
        reader, splits = self._reader, self._splits
        if reader is None or splits is None or self._steps is None:
            return
        if self._counting is None:
            if self.clock.now() < self._count_at:
                return
            self._counting, self._count_at = reader.count_unread(), self.clock.now() + _COUNT_EVERY
        try:
            for _ in range(_STEPS_OF_COUNTING):
                if next(self._counting):
                    return
        except StopIteration as counted:
            self._counting = None
            if counted.value is not None:
                self.backlog = ceil(counted.value) + sum(len(split.items) for split in splits.all) - splits.merge.sent
        except Exception:  # reading meets the same error, and reports it
            self._counting = None

    def _engine_stop_reading(self) -> int:
        """Take in nothing new. Return how many items a last `poll` must fetch, because they cannot be read again."""
        return self._reader.stop_reading() if self._reader else 0

    @property
    def _engine_expected(self) -> int | None:
        """About how many items there are altogether."""
        items = self._reader.items_in_all() if self._reader else None
        return None if items is None else max(self.position - self._skip, self._sent_before + round(items))


def _output_of(sink: Any) -> Path:
    path: Path = getattr(sink, "_drawn_in", Path()) / sink.path
    return path.parent.resolve() / path.name


def _listed(source: FileSourceBase[Any], paths: Any) -> list[Any]:
    listed = sorted(paths) if isinstance(paths, set | frozenset) else [*paths] if isinstance(paths, Iterable) else []
    if not listed or not all(isinstance(each, str | os.PathLike) for each in listed):
        raise GraphError(f"{source!r}: path must be a path or URL, or a list of one or more, not {show(paths)}")
    return listed
