"""FileSink: the base of the sinks for JSON lines, CSV, Parquet and Arrow. It decides which files belong to a sink.

In a cluster the graph is copied into *shards*. The engine then makes a copy of the sink for each, by `among_shards` and
`on_shard`, and each copy has a file of its own. The inherited `_placement` lists those shards; it is None outside a
cluster. A sink runs *in one place* if it is not copied for each shard; its files then have no shard in their names.
Subclasses do the writing.

`mode` says what a run that is not resumed does with old files: "new" refuses them, "append" keeps them, and "replace"
deletes them when it has new ones (see `Replacement`). That applies only to the sink's `OwnFiles`. Files of shards on
which the sink no longer runs are the job of the lowest shard, or of the sink on one loop.
"""

from __future__ import annotations

import os
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from copy import copy
from pathlib import Path
from typing import TYPE_CHECKING, Any, Self, cast

from streamweave_lab.connector_base.checks import check_folder, folder_for
from streamweave_lab.connector_base.destination import Pending
from streamweave_lab.connector_base.destination_sink import DestinationSink
from streamweave_lab.connector_base.driver.handover import states_of_writers
from streamweave_lab.connector_base.lineage import TakenBack
from streamweave_lab.connector_base.output_paths import Mode, check_mode_and_limits, shown_path, url_in
from streamweave_lab.connectors.files.lake_folders import local_table_around
from streamweave_lab.connectors.files.read.file_source import FileSource
from streamweave_lab.connectors.files.read.records.source import RecordSource
from streamweave_lab.connectors.files.urls import Url
from streamweave_lab.connectors.files.write.counts import Counts
from streamweave_lab.connectors.files.write.file_names import (
    check_all_empty,
    file_of_shard,
    files_by_shard,
    number_of,
    shards_with_notes,
)
from streamweave_lab.connectors.files.write.own_files import OwnFiles
from streamweave_lab.connectors.files.write.partitioned.notes import notes_of, proven_files
from streamweave_lab.connectors.files.write.partitioned.paths import Partitioning, warn_of_braces
from streamweave_lab.connectors.files.write.replacement import Replacement
from streamweave_lab.connectors.files.write.table import FIRST_DATE
from streamweave_lab.errors import GraphError, StateError
from streamweave_lab.graph.facts import Facts, Read
from streamweave_lab.graph.fields.expressions import col
from streamweave_lab.graph.node import Node
from streamweave_lab.graph.on_columns import TakesColumns
from streamweave_lab.graph.placement import Placement
from streamweave_lab.helpers.durations import Duration, seconds_if_duration
from streamweave_lab.helpers.showing import some_of
from streamweave_lab.state.file_errors import explain_errors

if TYPE_CHECKING:
    from streamweave_lab.connectors.files.objects import ObjectFolder

_MAX_NAMES = 3


class FileSink(DestinationSink, TakesColumns):
    """A sink that writes to `path`, or on several shards to a file of its own for each."""

    spread = "anywhere"  # tells the engine that any shard may write any item
    _can_undo = True  # outside a cluster, rows are written at once, and a resume removes those after its checkpoint
    _stores_fields = True
    _cuts_files = False
    """Whether a file grows and shrinks under its name, so that only its first line always stays."""
    _has_spools = False
    """Whether rows wait in hidden staging files, until their file is whole."""
    _leaves_only_empty_files = False
    """Whether a run leaves no hidden file with content. Polars would refuse to read the folder."""
    _usual_suffix = ""
    _partitioning: Partitioning | None = None
    """Set by `partition_by=`. `path` is then its anchor."""
    _objects: ObjectFolder | None = None
    """Set if the path is a URL: the folder in which `path` lies. The files are then staged; see `staged/`."""

    def __init__(
        self,
        name: str,
        path: str | os.PathLike[str],
        mode: Mode,
        max_bytes: int | None,
        max_seconds: Duration | None,
        partition_by: str | Sequence[str] | None = None,
        storage_options: Mapping[str, Any] | None = None,
    ) -> None:
        super().__init__(name)
        max_seconds = seconds_if_duration(self, "max_seconds", max_seconds)
        url = url_in(path)
        self.path = whole = (
            Path(os.fspath(path).removeprefix("file://")).expanduser() if url is None else Path(str(Url(url)))
        )
        if partition_by is None and url is None and os.fspath(path).endswith(("/", os.sep)):
            example = self.path / f"rows{self._usual_suffix}"
            raise GraphError(f"{self!r}: {os.fspath(path)} names a folder; name a file in it, as in {example}")
        if partition_by is None:
            warn_of_braces(self, self.path)
        else:
            self._partitioning = Partitioning(self, self.path, partition_by, self._usual_suffix)
            self._writes_folder = True
            self.partition_by = self._partitioning.names
            self.path = self._partitioning.anchor
        self.mode = mode
        self.max_bytes = max_bytes
        self.max_seconds = max_seconds
        check_mode_and_limits(self, mode, max_bytes=max_bytes, max_seconds=max_seconds)
        if url is not None:
            self._use_object_store(url, len(whole.parts) - len(self.path.parent.parts), storage_options)
        elif storage_options:
            raise GraphError(f"{self!r}: storage_options= is for a URL such as s3://bucket/sales, not for {self.path}")
        else:
            check_folder(self, self.path)
        self._whole = self.path
        """The path as the user gave it. `on_shard` adds the shard to `path`, but not to this."""
        self._drawn_in = folder_for(self.path)
        """The folder to which `path` is relative: the working directory when the sink was made."""
        self._shard: int | None = None
        """The shard in the name of this copy's files; None if the sink runs in one place."""

    def _use_object_store(self, url: str, depth: int, options: Mapping[str, Any] | None) -> None:
        """Keep the folder of the URL that `path` lies in, which is `depth` levels up."""
        from streamweave_lab.connectors.files.objects import ObjectFolder, keep_secret

        if len(self.path.parts) <= 2:  # a scheme and a bucket
            raise GraphError(f"{self!r} needs a name inside the bucket, as in {Url(url.rstrip('/'))}/sales")
        try:
            self._objects = ObjectFolder(url.rstrip("/").rsplit("/", depth)[0], options)
        except (GraphError, ValueError) as error:
            raise GraphError(f"{self!r}: {error}") from None
        keep_secret(self, self._objects.options)
        self._stages_files = True

    def __streamweave_facts__(self) -> Facts:
        names = self._partitioning.names if self._partitioning else ()
        reads = tuple(Read(col(name)) for name in names)
        return (
            Facts(reads=reads, variables=self._objects.variables)
            if self._objects
            else Facts(reads=reads, file=self.path)
        )

    def advanced(self, frontier: float) -> None:
        """Finish the files of the partitions that event time has passed."""
        if self._partitioning is not None:
            destination: Any = self._driver._destination
            destination.parts.periods.frontier = frontier
            if destination.parts.periods.may_have_ended:
                self._driver.look_soon()

    def restore(self, state: dict[str, Any]) -> None:
        """Continue from a checkpoint. Raises: StateError if that has other partitions."""
        identity = self._partitioning.identity if self._partitioning else None
        for saved in states_of_writers(state):
            mark = saved["layout"] if isinstance(saved.get("layout"), dict) else saved
            if mark.get("partitions") != identity or ("staged" in mark) != self._stages_files:
                raise StateError(
                    f"{self!r} was begun with another partition_by= or path; resume with the former ones, or give the "
                    f"sink a new name and path"
                )
        super().restore(state)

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
        if self._stages_files:  # only a run asks the store
            return ""
        if self.mode == "replace partitions":
            return self._other_partitions()
        if self.mode != "new":
            return ""
        if self._partitioning is not None:
            return check_all_empty(self._old_files(), has_partitions=True)
        alike = self._files_named_alike()
        # Earlier releases kept no proof for some of their files, and a second run must not double those rows.
        doubtful = [file for file in self._doubtful(alike) if alike[file].is_from_earlier_release()]
        return check_all_empty(file for file, own in alike.items() if own.has(file)) or self._cannot_prove(doubtful)

    def _other_partitions(self) -> str:
        """Return why partitions cannot be replaced one by one if the old files are divided in another way, or ""."""
        pattern = self._partitioning.pattern() if self._partitioning else ""
        folder = self._full_path().parent
        for file in (note.file for sink in self._known_copies() for note in notes_of(sink) if note.file):
            place = file.relative_to(folder)
            if (len(place.parts) != len(Path(pattern).parts) or not place.match(pattern)) and file.exists():
                return (
                    f"{file} was written with another partition_by= or format; use the former ones, or write all "
                    f'rows again with mode="replace"'
                )
        return ""

    def _give_up_gone_rows(self, state: Mapping[str, Any]) -> None:
        """Prepare the files for going on from `state`, although rows are gone."""
        if self._stages_files:
            super()._give_up_gone_rows(state)
            return
        destination: Any = self.destination()
        with explain_errors(self._full_path(), "written"):
            destination.give_up_gone_rows(state)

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
        with explain_errors(self._full_path(), "written"):
            results = [take_back(sink) for sink in self._with_former_copies()]
        reasons_for_kept_rows = [reason for result in results for reason in result.kept]
        return TakenBack(sum(result.rows for result in results), reasons_for_kept_rows)

    def _with_former_copies(self) -> list[Self]:
        """Return this copy. The lowest shard, or a sink in one place, adds the copies that do not run now."""
        current = self._placement.shards if self._placement and self._shard is not None else ()
        if self._shard != min(current, default=None):  # in one place, both are None
            return [self]
        return [self, *(each for each in self._known_copies() if each._shard not in (self._shard, *current))]

    def _known_copies(self) -> list[Self]:
        """Return the copy without a shard, and those that have left a bookkeeping folder."""
        without_shard = self._as_it_was_on(None)
        return [without_shard, *map(self._as_it_was_on, shards_with_notes(without_shard._full_path()))]

    def _check_before_replacing(self) -> None:
        """Raise FileExistsError if `mode` would refuse the output. This is asked before a running graph is replaced."""
        if self._stages_files:
            cast(Any, self.destination()).check_before_replacing()
            return
        self._check_mode()
        if not self._has_spools:
            return
        destination: Any = self.destination()
        if self.mode == "new" and destination.spools.has_rows_left():  # they become a file when that run ends
            raise FileExistsError(
                f'{self!r}: the running graph has rows for {self.path}; use mode="append" or mode="replace", or resume '
                f"that run"
            )

    def _was_continued(self, writer: str) -> bool:
        """Return whether an earlier start, which then failed, has already finished the files of `writer`.

        A *writer* is the name under which this sink writes in one run. This one is from a former run.
        """
        if not self._has_spools or self._stages_files:
            return False
        counts = Counts(self._full_path()).read()  # how much each current writer has written, by name
        # Such a start has put its own writer in the place of the former one, and has written nothing.
        return bool(counts) and writer not in counts and not any(counts.values())

    def _note_finishing(self, pending: Pending) -> None:
        """Note that the next step of this former writer only finishes its files. It is not a lost commit."""
        if self._has_spools and (note := self._finishing_note(pending)).parent.exists():
            with explain_errors(self._full_path(), "written"):
                note.touch()

    def _is_being_finished(self, pending: Pending) -> bool:
        """Return whether an earlier start has begun to finish the files of this former writer."""
        return self._finishing_note(pending).exists()

    def _finishing_note(self, pending: Pending) -> Path:
        return Counts(self._full_path()).folder / f"{pending.writer}.{pending.end}.finishing"

    def _place_of_rows(self) -> dict[str, Any]:
        """Return the sink's files. Their form includes the partitions."""
        identity = self._partitioning.identity if self._partitioning else []
        whole = self._as_it_was_on(None)
        given = whole._real_place() if self._objects else str(whole.path)
        return {"given": [given], "real": [whole._real_place()], "form": " ".join([self.kind, *identity])}

    def _real_place(self) -> str:
        return f"{self._objects}/{self._whole.name}" if self._objects else os.path.realpath(self._full_path())

    def _adds_rows(self) -> bool:
        """Return whether a run that is not resumed adds its rows to those of an earlier one."""
        return self.mode == "append"

    def _keeps_old_files(self) -> bool:
        """Return whether a new writer's files are added to those that exist, although it may continue other writers."""
        is_owed = self._handover is not None and Replacement(self, self._handover.line).owes_all
        return self.mode in ("append", "replace partitions") and not is_owed

    def _check_mode(self) -> None:
        folder = self._full_path() if self._partitioning else self._full_path().parent
        if (lake := local_table_around(folder)) is not None:
            raise StateError(f"{self!r}: {lake.refusal_to_write(self.path, self.name)}")
        if problem := self.in_the_way():
            raise FileExistsError(f"{self!r}: {problem}")

    def _full_path(self) -> Path:
        return self._drawn_in / self.path

    def _conflicts_with(self, nodes: Sequence[Node]) -> Iterator[str]:
        """Yield a message if another of the graph's `nodes` writes this file, or reads one that this sink replaces."""
        path = self._real_place()
        sinks = [node for node in nodes if isinstance(node, FileSink) and node._real_place() == path]
        if len(sinks) > 1 and sinks[0] is self:  # only the first of them reports it
            yield (
                f"{self!r} and {sinks[1]!r} would both write {shown_path(self.path)}; give each its own path, or draw "
                f"several edges to one sink"
            )
        sources = [node for node in nodes if isinstance(node, FileSource | RecordSource)]
        if not self._replaces_old_rows() or not sources or self._stages_files:
            return
        replaced = {file.resolve() for file in self._old_files()}
        for source in sources:
            if shared := replaced.intersection(file.resolve() for file in source.files):
                yield f"{self!r} would replace {min(shared)} before {source!r} has read it; write to another path"

    def _old_files(self) -> list[Path]:
        """Return the existing files to which `mode` applies."""
        if self._partitioning is not None:
            return [file for sink in self._with_former_copies() for file in proven_files(sink)]
        return [file for file, own in self._files_named_alike().items() if own.has(file)]

    def _files_to_clear(self, teller: FileSink | None = None) -> list[Path]:
        """Return the files that a run may delete, unless it appends. It or `teller` warns of similar ones that stay."""
        teller = teller or self
        if self._partitioning is not None:
            self._warn_of_other_files(self._partitioning.pattern(), teller)
            return self._old_files()
        alike = self._files_named_alike()
        if problem := self._cannot_prove(self._doubtful(alike)):
            teller.tell("data.files_left", problem, "warning")
        files = [file for file, own in alike.items() if own.has(file)]
        for file in files:
            alike[file].adopt(file)
        return files

    def _warn_of_other_files(self, pattern: str, teller: FileSink) -> None:
        """Warn of files among the partitions that no copy of this sink has written."""
        if self._placement and self._shard not in (None, min(self._placement.shards, default=None)):
            return
        found = set(self._full_path().parent.glob(pattern))
        others = found.difference(*map(proven_files, self._known_copies()))
        # Other shards may be replacing their files at this moment, so look twice.
        if others := {file for file in others if file.is_file()}:
            others = others.difference(*map(proven_files, self._known_copies()))
        if problem := self._cannot_prove(sorted(others)):
            teller.tell("data.files_left", problem, "warning")

    def _files_named_alike(self) -> dict[Path, OwnFiles]:
        """Return the files that may be this copy's job, each with the object that can prove it."""
        shards = self._placement.shards if self._placement else frozenset()
        current = () if self._shard is None else shards
        is_first_copy = bool(shards) and self._shard in (None, min(shards))
        has_former_shards = is_first_copy or self._placement is None  # only one copy deals with those
        shard_by_file = files_by_shard(self._as_it_was_on(None)._full_path())
        own_by_shard = {
            shard: OwnFiles(self._as_it_was_on(shard))
            for shard in set(shard_by_file.values())
            if shard == self._shard or (has_former_shards and shard not in current)
        }
        return {file: own_by_shard[shard] for file, shard in shard_by_file.items() if shard in own_by_shard}

    def _doubtful(self, alike: dict[Path, OwnFiles]) -> list[Path]:
        """Return the files that a user may take for this sink's, although nothing proves that."""
        path = self._as_it_was_on(None)._full_path()
        limit = max([FIRST_DATE, *(own.last_number() for own in set(alike.values()))])
        return [file for file, own in alike.items() if number_of(path, file) < limit and not own.has(file)]

    def _cannot_prove(self, files: Sequence[Path]) -> str:
        """Return what to do about files that are only named like this sink's; "" if there are none."""
        if not files:
            return ""
        return (
            f"{self.name} cannot prove that it wrote {some_of([file.name for file in files], _MAX_NAMES)} in "
            f"{files[0].parent.absolute()}, so it deletes nothing of that; delete what is old output yourself, and "
            f"keep other files apart by giving the sink another name or folder"
        )

    def _files_on_record(self) -> Collection[Path]:
        """Return the files that this copy's records for resumes and rollbacks name. Earlier releases kept no more."""
        return ()
