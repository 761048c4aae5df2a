"""FileSourceBase: the part of a file source that does not depend on the format.

It checks the arguments, knows the source's files (a `FileSet`), and saves and restores its state. For each run, a
subclass makes a `Reader`, which puts the items of each file into a queue of its own, a *split*. The base class
`InSplits` merges the splits and answers the engine's polls, by running `_steps`: a generator that works a little at a
time, and yields the seconds to wait.

The engine calls `opened`, then `restore` or `seek` if it resumes, and `closed` at the end. On several shards, each has
a copy of the source that reads a part of the files.
"""

from __future__ import annotations

import os
from collections import Counter
from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import ExitStack, closing, suppress
from copy import copy
from dataclasses import replace
from datetime import datetime
from functools import partial
from itertools import islice
from math import ceil, inf
from pathlib import Path
from typing import Any, Self, TypeVar

from streamweave_lab.connector_base.checks import folder_for
from streamweave_lab.connector_base.splits.in_splits import InSplits, own_parts
from streamweave_lab.connector_base.splits.split import Steps
from streamweave_lab.connector_base.splits.splits import Splits
from streamweave_lab.connectors.files.file_set import FileSet, Paths
from streamweave_lab.connectors.files.left_out import Notices
from streamweave_lab.connectors.files.not_data import FolderRule
from streamweave_lab.connectors.files.objects import S3_VARIABLES, with_secrets
from streamweave_lab.connectors.files.partitions import PartitionTypes
from streamweave_lab.connectors.files.places import STDIN, is_pipe, locate
from streamweave_lab.connectors.files.read.reader import KnownFile, Reader
from streamweave_lab.connectors.files.read.resharding import redistribute_states
from streamweave_lab.connectors.files.read.still_there import what_is_missing
from streamweave_lab.connectors.files.urls import Url
from streamweave_lab.connectors.formats.findings import EARLIER_RELEASE, Findings
from streamweave_lab.connectors.formats.record_types import fields_of
from streamweave_lab.errors import GraphError, StateError
from streamweave_lab.graph.code.origins import is_package_module
from streamweave_lab.graph.facts import Facts
from streamweave_lab.graph.fields.picking import Names
from streamweave_lab.graph.fields.times import Zone, named_time_of, time_function
from streamweave_lab.graph.fields.uses import GivesTexts
from streamweave_lab.graph.items.date_formats import check_date_format
from streamweave_lab.graph.node import Node, Sink
from streamweave_lab.graph.source import Since, lag_and_idle_after
from streamweave_lab.helpers.durations import Duration, seconds_if_duration
from streamweave_lab.helpers.showing import show
from streamweave_lab.operators.keyed.dealing import Deal, Divisible

T = TypeVar("T")

_DEFAULT_IDLE_SECONDS = 60.0
"""For how many seconds a followed file that may get more holds event time back, unless `idle_after` is given."""
_STEPS_AT_START = 64
"""How many steps are taken at once to find the place to begin. Polls take the rest."""
_COUNT_EVERY = 1.0
"""After how many seconds the backlog of followed files is counted again."""
_STEPS_OF_COUNTING = 16
"""How many steps of that count are taken at a time."""


class FileSourceBase(InSplits[T], Divisible):
    """The base of FileSource (text files) and RecordSource (other formats). `Lines` documents the arguments."""

    _reads_subfolders = False
    """Whether a folder also includes subfolders such as "archive", as a data set of Parquet or Arrow does."""
    _follows_logs = False
    """Whether `follow` also reads what is appended to a file, through rotations."""
    _samples_first_files = False
    """Whether the format of a file may depend on the other files, so that the first ones are sampled before reading."""
    _reader: Reader | None = None
    _counting: Steps[float | None] | None = None
    """The count of the backlog that is under way."""
    _count_at = -inf
    """When the next count may begin, by the run's clock."""
    _partition_types: PartitionTypes | None = None
    """The types of *folder columns*, whose values come from folder names such as `month=7`."""
    _notices: Notices | None = None
    """Tells the user of files that are left out."""
    _outputs: tuple[Path, ...] = ()
    """The files that the source's graph writes."""
    _texts_in_code: frozenset[str] = frozenset()
    """The string constants in the functions of that graph."""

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
        paths = [path] if isinstance(path, str | os.PathLike) else _as_path_list(self, path)
        self._places = tuple(locate(each, storage_options) for each in paths)
        if self._is_on_s3():
            self._drawn_secrets = with_secrets(storage_options)  # the run and `bundle` hide these
        shown = [str(place) if isinstance(place, Url) else place for place in self._places]
        self.path: Any = shown if self._is_list else shown[0]
        self.lag, self.idle_after = lag_and_idle_after(self, lag, idle_after)
        self.time = time_function(self, time, zone)
        self.ahead = seconds_if_duration(self, "ahead", ahead)
        if file_column is not None and not (isinstance(file_column, str) and file_column):
            raise GraphError(f'{self!r}: file_column is the name of a column, such as "file", not {show(file_column)}')
        if type(partitions) not in (bool, type(None)):
            raise GraphError(f"{self!r}: partitions must be True or False, not {show(partitions)}")
        if self._is_list and (pipes := [place for place in self._places if is_pipe(place)]):
            raise GraphError(f"{self!r}: {pipes[0]} is a pipe, which cannot be in a list; give it a source of its own")
        self.follow = follow
        self.file_column = file_column
        self.partitions = partitions
        relative = (place for place in self._places if isinstance(place, Path) and not place.is_absolute())
        self._drawn_in = next((folder_for(place) for place in relative if place != STDIN), Path())
        """The working directory in which the source was made, if a path is relative."""
        self._base = Path()
        """The folder at which relative paths begin. Only a worker changes it."""
        self._has_several = self._files.is_multi_file  # whether there can be more than one file
        self._files.check()
        if follow and not self._follows_logs and not self._has_several:
            raise GraphError(
                f"{self!r}: follow= waits for new files, and {self.path} is one; give a folder or a pattern"
            )

    def _new_reader(self, files: FileSet, splits: Splits) -> Reader:
        """Return the reader for this format, which puts the items of `files` into `splits`."""
        raise NotImplementedError

    # --- Its files ---

    def __streamweave_facts__(self) -> Facts:
        return Facts(
            inputs=lambda: [place for place in self._places if isinstance(place, Path) and not is_pipe(place)],
            reads_pipe=lambda: any(map(is_pipe, self._places)),
            limits=lambda: self._reader.limits if self._reader else (),
            field_names=self._field_names,
            variables=S3_VARIABLES if self._is_on_s3() else (),
        )

    def _is_on_s3(self) -> bool:
        layers = (str(place).rpartition("::")[2] for place in self._places if isinstance(place, Url))
        return any(layer.startswith(("s3://", "s3a://")) for layer in layers)

    def _field_names(self) -> list[str]:
        """Return the columns of the first table that was opened, or the fields of the class in `types=`."""
        types = getattr(getattr(self, "_csv_options", self), "types", getattr(self, "_types", None))
        if isinstance(types, type):
            return [field.name for field in fields_of(types)]
        return self._columns_found() or self._columns_by_looking()

    def _columns_found(self) -> list[str]:
        return [*self._findings.known.get("columns", ("", ()))[1]] if hasattr(self, "_findings") else []

    def _columns_by_looking(self) -> list[str]:
        """Read the header of the first local file with a copy of the source, because another shard may have it."""
        looker = copy(self)
        looker._part = looker._other_shards = looker._lead_limits = None
        looker.follow = False
        if self._reader is None:
            looker._base = self._drawn_in
        if not looker._files.is_local or looker._files.is_pipe:
            return []
        # The shard that reads the file reports its errors.
        with suppress(OSError, ValueError, GraphError), closing(looker._reader_for(None, notices=None)) as reader:
            reader.read_header()
        return looker._columns_found()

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
            self._part,  # which share of the files this copy reads; None for all
            self.follow,
            keeps_logs_together=self.follow and self._follows_logs,
        )

    def _bytes_by_part(self, parts: int) -> Counter[int]:
        sizes = Counter[int]()
        with suppress(OSError, ValueError, GraphError):  # the shards report these, if they meet them too
            if parts > 1 and (files := self._files).is_local:
                for file in files.find().files.values():
                    sizes[files.part_for(file.name, parts)] += Path(str(file.place)).stat().st_size
        return sizes

    @property
    def _class_names(self) -> tuple[str, ...]:
        """The names of its built-in classes, by which the format is recognized without importing subclasses."""
        return tuple(kind.__name__ for kind in type(self).__mro__ if is_package_module(kind.__module__))

    def _set_date_format(self, date_format: str | None, zone: Zone | None) -> None:
        """Check and keep this argument, in a source that has it. Raises: GraphError."""
        check_date_format(self, date_format, reads_event_time=named_time_of(self.time) is not None, zone=zone)
        self.date_format = date_format

    @property
    def _takes_date_format(self) -> bool:
        return hasattr(self, "date_format")

    @property
    def _converts_texts(self) -> bool:
        """Whether the parser converts folder columns such as `month=7` itself, like any other cell."""
        # Subclasses keep the user's `types=` under one of two names.
        types = getattr(self, "types", getattr(self, "_types", None))
        if "XLSX" in self._class_names:
            return types is not None
        return "CSV" in self._class_names or isinstance(types, type)

    def _conflicts_with(self, nodes: Sequence[Node]) -> Iterable[str]:
        """Note two facts about the graph, and report no conflicts. The graph's check calls this with all its nodes.

        The files that the graph writes are left out of a folder, and the texts in its functions affect the types of
        folder columns. They are noted now, because a worker may get only a part of the graph.
        """
        if self._has_several:
            sinks = [node for node in nodes if isinstance(node, Sink) and isinstance(vars(node).get("path"), Path)]
            if self._reads_subfolders:  # a file that a sink would replace may be input; the sink then refuses to start
                sinks = [sink for sink in sinks if not str(getattr(sink, "mode", "")).startswith("replace")]
            self._outputs = tuple(map(_output_of, sinks))
        if (self._has_several or self.partitions) and not self._converts_texts:
            from streamweave_lab.graph.code.texts import texts_in_functions

            self._texts_in_code = texts_in_functions(nodes)
        return ()

    @property
    def files(self) -> list[Path]:
        """The local files that are there now and that this source reads, in the order of their names."""
        files = self._files
        if not files.is_local or files.is_pipe:
            return []
        places = (file.place for file in files.find().files.values() if files.is_mine(file.name))
        return [place for place in places if isinstance(place, Path)]

    def check_outside(self) -> Iterable[str]:
        """Say if a local folder or pattern has no files, or no folder in which they could arrive."""
        files = self._files
        if not files.is_local or files.is_pipe or self.files:
            return ()
        return () if self.follow and files.root.is_dir() else (f"no file matches {files}",)

    def on_epoch(self, shard: int, epoch: int) -> Self:
        """Return a copy for a worker process. Relative paths there begin at the folder in which the source was made."""
        own = copy(self)
        own._base = self._drawn_in
        return own

    @property
    def _quiet_seconds(self) -> float:
        """For how long a file without new items holds back the event time of the source."""
        return _DEFAULT_IDLE_SECONDS if self.idle_after is None else self.idle_after

    def _is_known_to_end(self) -> bool:
        return not self.follow and not any(map(is_pipe, self._places))

    def _goes_back(self) -> bool:
        """Return whether the input can be read again after a crash."""
        return not self._files.is_pipe

    def _why_not_again(self, since: Since) -> str:
        """Look for the files that were read since a saved state, or may have been."""
        saved, later = (own_parts(states, {"position", "skip"}) for states in (since.states, since.later_states))
        # Files are counted anew when `follow` is changed.
        is_countable = saved and later and ("tracks" in saved[0]) == ("tracks" in later[0])
        sent_between = since.later_position - since.position if is_countable else 0
        with ExitStack() as readers:
            return what_is_missing(self._files_in(saved, readers), self._files_in(later, readers), sent_between)

    def _files_in(self, states: Sequence[dict[str, Any]], readers: ExitStack) -> list[KnownFile]:
        """Return the files of the states of all shards. A copy of the source looks, so that a run is not disturbed."""
        files = []
        for state in states:
            looker = copy(self)
            looker._part = None
            looker.follow = "tracks" in state
            files += readers.enter_context(closing(looker._reader_for(state, notices=None))).files_in(state)
        return files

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
        """Return the position in each file, and what identifies the files."""
        if self._reader is None or self._splits is None:
            return None
        self._splits.settle()
        state = dict(self._reader.snapshot())
        findings = dict(self._findings.known)
        if isinstance(self, GivesTexts):
            findings[EARLIER_RELEASE] = self._findings.is_from_earlier_release
        if findings:
            state["findings"] = findings
        if self._partition_types is not None:
            state["partitions"] = self._partition_types.kind_by_column
        return state | {"position": self.position, "skip": self._skip}

    def restore(self, state: dict[str, Any]) -> None:
        """Continue at the place of a checkpoint.

        Raises: StateError if the file of that place is another one now. If that takes long to see, a poll raises it.
        """
        self._begin(state["position"], state.get("skip", 0), state)

    def _dealt(self, states: Sequence[Any], deal: Deal) -> dict[int, Any]:
        """Redistribute the saved states of the old shards, and return the state of each new shard."""
        # The state of a single file has an "offset". With a "skip", the position is only a count of items.
        is_of_one_file = any("offset" in state and "files" not in state for state in states)
        if is_of_one_file or not self._has_several or any(state.get("skip") for state in states):
            raise StateError(
                f"{self.name}: its saved state does not say how far each file was read, so it cannot move to other "
                f"shards; first resume where it was saved, and suspend that run"
            )
        parts = len(deal.shards)
        new_states = redistribute_states(states, parts, partial(self._files.part_for, parts=parts))
        return dict(zip(deal.shards, new_states, strict=True))

    def _begin(self, position: int, skip: int, state: dict[str, Any] | None = None) -> None:
        """Start a new reader, from a saved `state` or from the beginning. The first `skip` items are dropped."""
        FileSourceBase.closed(self)  # not a subclass's `closed`, which would also release what is its own
        self.position = position
        self._skip = skip
        self._sent_before = position - skip  # the items that the new reader will not read again
        self._reader = reader = self._reader_for(state, self._notices or Notices(self))
        if state is not None:
            reader.restore(state)
        preparing = reader.prepare()

        def steps() -> Steps[None]:
            yield from preparing  # all shards sample the same files in it
            self._findings.is_of_one_shard = self._part is not None and self._part[1] > 1
            yield 0
            yield from reader.read()

        self._steps = steps()
        # Prepare now as far as is possible without waiting, so that a wrong file fails the start.
        for seconds in islice(preparing, _STEPS_AT_START):
            if seconds:
                break
        self._report()

    def _reader_for(self, state: dict[str, Any] | None, notices: Notices | None) -> Reader:
        """Return a new reader that knows what a saved `state` knows of the format."""
        files = self._files
        self._has_several = files.is_multi_file
        self._findings = Findings(state and state.get("findings"))  # what is learned about the format, and warnings
        self._findings.is_from_earlier_release = self._findings.known.pop(EARLIER_RELEASE, state is not None)
        # A checkpoint of an earlier version lacks "partitions". Folder columns then stay text, because the state of
        # later nodes has them as text.
        partition_kinds = {} if state is None else state.get("partitions")
        self._partition_types = None
        if partition_kinds is not None and (self._has_several or self.partitions) and not self._converts_texts:
            self._partition_types = PartitionTypes(partition_kinds, self._findings, self._texts_in_code)
        return self._new_reader(replace(files, notices=notices, types=self._partition_types), self._new_splits())

    def _report(self) -> None:
        """Pass the reader's detected format and warnings on to the run."""
        detected = self._reader.detected_format if self._reader is not None else None
        if detected and detected != self.detected_format:
            self.detected_format = detected
        for event, message in self._findings.take_warnings():
            self.tell(event, message, "warning")

    @property
    def _is_watched(self) -> bool:
        """Whether the run calls `_watch`. Only followed files have a backlog to count."""
        return self.follow

    def _watch(self) -> None:
        """Bring `backlog` up to date, in a few short steps each time. The run calls this several times a second."""
        reader, splits = self._reader, self._splits
        if reader is None or splits is None or self._steps is None:
            return
        if self._counting is None:
            if self.clock.now() < self._count_at:
                return
            self._counting = reader.count_unread()
            self._count_at = self.clock.now() + _COUNT_EVERY
        try:
            for _ in range(_STEPS_OF_COUNTING):
                if next(self._counting):  # it asks for a wait
                    return
        except StopIteration as counted:
            self._counting = None
            if counted.value is not None:  # about how many items are not read yet
                # The items of the current merge stay in their splits until it ends, also those that were sent.
                queued = sum(len(split.items) for split in splits.all) - splits.merge.sent
                self.backlog = ceil(counted.value) + queued
        except Exception:  # reading meets the same error, and reports it
            self._counting = None

    def _engine_stop_reading(self) -> int:
        """Take in nothing new. Return how many items a last `poll` must fetch, because they cannot be read again."""
        return self._reader.stop_reading() if self._reader else 0

    @property
    def _engine_expected(self) -> int | None:
        """About how many items there are altogether."""
        items = self._reader.estimate_total_items() if self._reader else None
        return None if items is None else max(self.position - self._skip, self._sent_before + round(items))


def _output_of(sink: Any) -> Path:
    """Return the absolute path of the file that a sink writes."""
    path: Path = getattr(sink, "_drawn_in", Path()) / sink.path
    return path.parent.resolve() / path.name


def _as_path_list(source: FileSourceBase[Any], paths: Any) -> list[Any]:
    """Return a collection of paths as a list. Raises: GraphError if it is empty, or has something else."""
    listed = []
    if isinstance(paths, set | frozenset):
        listed = sorted(paths)
    elif isinstance(paths, Iterable):
        listed = list(paths)
    if not listed or not all(isinstance(each, str | os.PathLike) for each in listed):
        raise GraphError(f"{source!r}: path must be a path or URL, or a list of one or more, not {show(paths)}")
    return listed
