"""Replacement: remove the old files of a sink at the moment when new ones take their place, and only once.

A run with mode="replace" or "replace partitions" deletes nothing at its start. It writes a *plan*: the folder
`replacing-1-<start>` in the hidden folder of the path that the user gave. All shards of one start share it. It has:

    plan              with partitions: the mode, and the names of the earlier writers, whose files are the old ones
    shard-<shard>     one for each shard of the start. Only `plan` has content, for which Polars would refuse a folder
    <root>.<shard>    one for each writer that has begun under the plan; only these and their successors follow it
    all               exists while all old files have yet to go. Until then, no shard has published a row
    ended-<shard>     a shard that has ended without rows. The last shard to do so removes the old files

So the disk knows what is done, and a resume neither forgets the replacement nor repeats it.

Nothing is locked. Files are removed by moving them to a *bin*, a temporary folder, and what marks them as old follows
last. A worker makes its bin before it looks for those marks, and removes all bins before it publishes. So a worker that
hangs here and wakes up later has no bin left, and cannot remove a new file.
"""

from __future__ import annotations

import json
import shutil
from collections.abc import Callable, Iterable
from contextlib import suppress
from copy import copy
from functools import cached_property
from itertools import count
from pathlib import Path
from tempfile import mkdtemp
from typing import TYPE_CHECKING, Any

from streamweave_lab.connector_base.lineage import root_of
from streamweave_lab.connectors.files.write.counts import Counts, remove_bins
from streamweave_lab.connectors.files.write.growing_file import replace_durably
from streamweave_lab.connectors.files.write.ledger import Ledger
from streamweave_lab.connectors.files.write.partitioned.notes import PartNote, note_places, remove_empty_folders
from streamweave_lab.helpers.grouping import grouped
from streamweave_lab.state.system_files import patiently, sync_folder

if TYPE_CHECKING:
    from streamweave_lab.connectors.files.write.file_sink import FileSink

_PREFIX = "replacing-1-"
_Stages = list[list[Path]]
"""What must be removed. Each stage is gone durably before the next begins."""


class Replacement:
    """The plan that a writer of `sink` follows, if any. A *writer* names a sink in one run, or on one shard."""

    def __init__(self, sink: FileSink, writer: str) -> None:
        self._sink = sink
        self._root = root_of(writer)
        self._shard = sink._shard or 0
        self._is_done = False
        """Whether this object knows that no old file is left, nor any bin."""

    def begin(self) -> None:
        """Make the plan for a sink that replaces, or join that of another shard. This may be repeated."""
        sink = self._sink
        if not sink._replaces_old_rows() or self._find() is not None:
            return
        start = sink._link.start if sink._link else None
        plan = self._hidden / f"{_PREFIX}{start.name if start else self._root}"
        if start.continues if start else sink._placement:  # outside a run, shards know each other only by the plan
            plan = next(filter(self._waits_for_this_shard, self._plans()), plan)
        if plan.exists():
            self._join(plan)
            return
        old_files = self._whole._files_to_clear(sink)
        old_writers = {_writer_of(place) for each in self._whole._known_copies() for place in note_places(each)}
        # Shards need a plan even without old rows, by which a late one knows that the files of the others are new.
        is_alone = sink._placement is None and sink.mode == "replace"
        has_nothing_to_keep = is_alone and not any(file.stat().st_size for file in old_files)
        if has_nothing_to_keep and not old_writers and set(old_files) <= {sink._full_path()}:
            return
        self._make(plan, old_writers)
        self._join(plan)
        if has_nothing_to_keep:
            self.make_room(but=sink._full_path())

    @property
    def has_plan(self) -> bool:
        """Whether the writer replaces old files, or has done so."""
        return self._plan is not None

    @property
    def owes_all(self) -> bool:
        """Whether all files that exist are old ones, and have yet to go."""
        return not self._is_done and self._plan is not None and (self._plan / "all").exists()

    @property
    def is_owed_by_any(self) -> bool:
        """Like `owes_all`, but for whichever run has made the present plan."""
        return any((plan / "all").exists() for plan in self._plans())

    @property
    def is_by_partition(self) -> bool:
        """Whether only the partitions that get rows are replaced."""
        return self._plan is not None and self._contents["mode"] == "replace partitions"

    def is_old(self, note: Path) -> bool:
        """Return whether the partition file of a note gives way to a new one."""
        return self._plan is not None and _writer_of(note) in self._contents["old"]

    def has_old_files(self, key: str | None) -> bool:
        """Return whether a file of the partition `key` would replace old ones."""
        return self.owes_all or (self.is_by_partition and any(note.place.exists() for note in self._notes_of(key)))

    def make_room(self, key: str | None = None, *, but: Path | None = None) -> None:
        """Remove the old files, before one of the partition `key` is published. The file `but` will be overwritten."""
        if self._plan is None or self._is_done:
            return
        if not self.is_by_partition:
            self._empty(lambda: self._all_old(but))
            self._is_done = True
            self._tidy()
        elif notes := self._notes_of(key):
            self._empty(lambda: _with_files(notes))
            self._tidy_folders(notes)

    def end_without_rows(self) -> None:
        """Remove all old files, unless other shards may still bring rows or fail."""
        if self._plan is None or not self.owes_all:
            return
        if (placement := self._sink._placement) is not None:
            if not placement.shards:  # a former writer is being finished, and the run goes on
                return
            (self._plan / f"ended-{self._shard}").touch()
            if not all((self._plan / f"ended-{shard}").exists() for shard in placement.shards):
                return
        self.make_room()

    # --- The plan ---

    @cached_property
    def _whole(self) -> FileSink:
        """The sink as if it ran on one loop, where it is responsible for the files of all shards."""
        whole = copy(self._sink._as_it_was_on(None))
        whole._placement = None
        return whole

    @cached_property
    def _hidden(self) -> Path:
        return Counts(self._whole._full_path()).folder

    @cached_property
    def _plan(self) -> Path | None:
        return self._find()

    @cached_property
    def _contents(self) -> dict[str, Any]:
        contents = _read(self._plan) if self._plan else {}
        return contents | {"old": frozenset(contents.get("old", ()))}

    def _plans(self) -> list[Path]:
        return list(self._hidden.glob(f"{_PREFIX}*"))

    def _find(self) -> Path | None:
        return next((plan for plan in self._plans() if self._root and any(plan.glob(f"{self._root}.*"))), None)

    def _waits_for_this_shard(self, plan: Path) -> bool:
        """Return whether the run of a plan has ended before this shard could begin. The others may have published."""
        is_of_shards = self._sink._shard is not None and (plan / f"shard-{self._shard}").exists()
        return is_of_shards and not any(plan.glob(f"*.{self._shard}"))

    def _join(self, plan: Path) -> None:
        (plan / f"{self._root}.{self._shard}").touch()
        sync_folder(plan)
        vars(self).pop("_plan", None)

    def _make(self, plan: Path, old_writers: Iterable[str]) -> None:
        """Write a plan in the place of earlier ones, unless another shard is quicker."""
        whole, placement = self._whole, self._sink._placement
        self._hidden.mkdir(exist_ok=True)
        for other in self._plans():
            if other != plan:
                shutil.rmtree(other, ignore_errors=True)
        draft = Path(mkdtemp(prefix="plan-", dir=self._hidden))
        draft.chmod(self._hidden.stat().st_mode)  # mkdtemp lets only the owner in
        shards = placement.shards if placement else ()
        for shard in shards:
            (draft / f"shard-{shard}").touch()
        if whole.mode == "replace":
            (draft / "all").touch()
        if whole._partitioning is not None:
            replace_durably(draft / "plan", [json.dumps({"mode": whole.mode, "old": sorted(old_writers)}).encode()])
        sync_folder(draft)
        try:
            draft.rename(plan)
        except OSError:
            shutil.rmtree(draft)
            if not plan.exists():
                raise
        sync_folder(self._hidden)

    # --- Removing ---

    @cached_property
    def _old_notes(self) -> dict[str | None, list[PartNote]]:
        """The notes of the earlier writers' partition files on all shards, by key."""
        places = ((each, place) for each in self._whole._known_copies() for place in note_places(each))
        notes = (PartNote(each, place) for each, place in places if self.is_old(place))
        return grouped((note.key, note) for note in notes)

    def _notes_of(self, key: str | None) -> list[PartNote]:
        return [] if key is None else self._old_notes.get(key, [])

    def _all_old(self, but: Path | None) -> _Stages:
        """Return all that must go; nothing if that is done."""
        if self._plan is None or not self.owes_all:
            return []
        whole = self._whole
        if whole._partitioning is not None:
            old = _with_files(note for notes in self._old_notes.values() for note in notes)
        else:
            ledgers = (Ledger(each._full_path()).folder for each in whole._known_copies())
            old = [[file for file in whole._old_files() if file != but], [*filter(Path.exists, ledgers)]]
        return [*old, [self._plan / "all"]]

    def _empty(self, old: Callable[[], _Stages]) -> None:
        """Move what `old` lists to bins until it lists nothing, and then remove all bins."""
        assert self._plan is not None  # noqa: S101 - the caller has checked it
        while True:
            bin_folder = Path(mkdtemp(prefix="bin-", dir=self._plan))
            if not any(stages := old()):
                break
            numbers = count()
            for paths in stages:
                for path in paths:
                    with suppress(FileNotFoundError):  # another worker has moved it, or has removed the bin
                        patiently(path.rename, bin_folder / str(next(numbers)))  # Windows: while the file is open
                for folder in {path.parent for path in paths}:
                    with suppress(FileNotFoundError):
                        sync_folder(folder)
        remove_bins(self._plan)

    def _tidy(self) -> None:
        """Remove what a whole replacement on one loop leaves. On shards, another one may still need it."""
        if self._plan is None or self._sink._placement is not None:
            return
        for notes in vars(self).get("_old_notes", {}).values():
            self._tidy_folders(notes)
        shutil.rmtree(self._plan)
        with suppress(OSError):  # it has other notes
            self._hidden.rmdir()

    def _tidy_folders(self, notes: Iterable[PartNote]) -> None:
        for note in notes:
            if note.file is not None:
                remove_empty_folders(self._sink, note.file)


def _writer_of(note: Path) -> str:
    return note.stem.partition("-")[0]


def _read(plan: Path) -> dict[str, Any]:
    """Return the contents of a plan; empty ones if it has none, or is being removed."""
    with suppress(FileNotFoundError):
        return dict(json.loads((plan / "plan").read_bytes()))
    return {"mode": "", "old": []}


def _with_files(notes: Iterable[PartNote]) -> _Stages:
    """Return the files that the remaining notes prove, and then these notes."""
    left = [note for note in notes if note.place.exists()]
    return [[note.file for note in left if note.file and note.has(note.file)], [note.place for note in left]]
