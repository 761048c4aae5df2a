"""ObjectFiles: the `Target` of a file sink whose path is a URL.

A file's name has the tag of its writer, so no two files share a name, and the notes prove which are the sink's own. A
sink without limits that runs in one place uses the *plain* name that its user has chosen, such as "report.csv", if
that is free. A note with digests of that name and of the content is the proof for such a file.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Collection, Iterable
from contextlib import suppress
from copy import copy
from functools import cached_property
from hashlib import file_digest, sha256
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import TYPE_CHECKING, Any, cast

from streamweave_lab.connectors.files.lake_folders import LakeFolder, table_around
from streamweave_lab.connectors.files.objects import ObjectFolder
from streamweave_lab.connectors.files.write.file_names import suffix_of
from streamweave_lab.connectors.files.write.partitioned.keys import Keys
from streamweave_lab.connectors.files.write.spooled.spools import Limits, RowFormat
from streamweave_lab.connectors.files.write.staged.destination import StagedDestination
from streamweave_lab.connectors.files.write.staged.notes import WriterNote
from streamweave_lab.connectors.files.write.staged.saved import (
    Claim,
    PublishedFile,
    StagedFile,
    published_as,
    tag_of,
    without_mark,
)
from streamweave_lab.connectors.files.write.staged.target import Change, Target
from streamweave_lab.connectors.files.write.table import Shape, Table
from streamweave_lab.errors import StateError
from streamweave_lab.helpers.showing import some_of

if TYPE_CHECKING:
    from streamweave_lab.connectors.files.write.file_sink import FileSink

_MAX_SHAPES = 8
"""The columns of so many files are read, each the newest of a writer."""


def staged_files(sink: FileSink, row_format: RowFormat, limits: Limits) -> StagedDestination:
    """Return the destination of a file sink whose path is a URL."""
    shards = sink._placement.shards if sink._placement and sink._shard is not None else ()
    return StagedDestination(sink, ObjectFiles(sink, row_format, limits), copies=len(shards) or 1)


class ObjectFiles(Target):
    """The files of `sink`, whose `path` lies in the folder `sink._objects`."""

    folder: ObjectFolder

    def __init__(self, sink: FileSink, row_format: RowFormat, limits: Limits) -> None:
        self._sink = sink
        self.folder = copy(cast(ObjectFolder, sink._objects))
        self.format = row_format
        self.limits = limits
        self.partitioning = partitioning = sink._partitioning
        self.keys = _UsualKeys(sink, partitioning) if partitioning else None
        self.identity = partitioning and partitioning.identity
        self._name = sink._whole.name
        self.hidden = f".{self._name}.commits"
        is_folder = not suffix_of(sink._whole)
        self._template = (
            partitioning.template if partitioning else self._name + is_folder * f"/part{sink._usual_suffix}"
        )
        names_files = partitioning.names_files if partitioning else not is_folder
        self._has_plain_names = names_files and not any(limits) and sink._shard is None
        self._is_one_file = names_files and partitioning is None
        self._pattern = _pattern_of(self._template)
        self._replaced: Collection[str] = ()
        self._replaced_keys: set[str] = set()
        self._uploaded: set[str] = set()
        self._claimed_here: set[tuple[str, str]] = set()
        """The writers and plain names for which this object has begun an upload."""
        if row_format.table._sink is not None:
            row_format.table = _ObjectTable(sink, row_format, self)

    def __str__(self) -> str:
        return f"{self.folder}/{self._name}"

    # --- Looking ---

    def _listed(self, key: str | None = None) -> list[str]:
        """Return the names that begin like the sink's files, or like those of one key."""
        plain = self._template if key is None else self._plain_name(key)
        start = plain.removesuffix(suffix_of(Path(plain))).partition("{")[0]
        if key is None and start.startswith(f"{self._name}/"):  # the folder may have other partitions too
            start = f"{self._name}/"
        folder, _, beginning = start.rpartition("/")
        return sorted(self.folder.versions(folder, beginning))

    def _plain_name(self, key: str) -> str:
        return self.partitioning.file_of(key).as_posix() if self.partitioning else self._template

    def _own(self, writers: Collection[str], names: Iterable[str]) -> list[PublishedFile]:
        """Return those of these files that the writers have provably written."""
        tags = set(map(tag_of, writers))
        found = []
        for name in names:
            if (file := published_as(name)) and file.tag in tags and self._is_in_place(without_mark(name)):
                found.append(file)
            elif note := self._proof(name, writers):
                number, rows, *_ = note.value.split("-")
                found.append(PublishedFile(name, tag_of(note.writer), int(number), int(rows)))
        # A file that is there twice was copied, as into a folder "kept=yes". Only the one in the usual place is ours.
        counts = Counter(file[1:] for file in found)
        return [file for file in found if counts[file[1:]] == 1 or self._pattern.fullmatch(without_mark(file.name))]

    def _is_in_place(self, plain: str) -> bool:
        """Return whether this path can give a name, with any partitions and format. A copy elsewhere is the user's."""
        outline = _outline(plain)
        is_alike = outline == f"{self._name}/part" or _pattern_of(_outline(self._template)).fullmatch(outline)
        return bool(is_alike or self._pattern.fullmatch(plain))

    def _claims(self, name: str) -> list[WriterNote]:
        return [note for note in self.notes.all if note.kind == "plain" and f"-{_digest(name)}-" in note.value]

    def has_claimed(self, writer: str, name: str) -> bool:
        """Return whether an upload under this plain name is the writer's. After it is done, one is somebody else's."""
        is_unfinished = self.notes.count(writer, "begun") > self.published(writer)
        return (is_unfinished or (writer, name) in self._claimed_here) and self._has_note(writer, name)

    def _has_note(self, writer: str, name: str) -> bool:
        return any(note.writer == writer for note in self._claims(name))

    def _proof(self, name: str, writers: Collection[str]) -> WriterNote | None:
        """Return the note by which one of these writers has written what the file of a plain name has now."""
        if notes := [note for note in self._claims(name) if note.writer in writers]:
            with TemporaryDirectory() as scratch, suppress(FileNotFoundError):
                self.folder.get(name, local := Path(scratch, "file"))
                content = _digest_of_file(local)
                return next((note for note in notes if note.value.endswith(content)), None)
        return None

    def files_of(self, writer: str) -> list[PublishedFile]:
        """Return the files of a writer."""
        return self._own({writer}, self._listed())

    def published(self, writer: str) -> int:
        """Return how many rows a writer has published."""
        return self.notes.count(writer, "done")

    def why_gone(self, writer: str, rows: int, last: StagedFile) -> str:
        """Return why the sink's only file is gone, or "". Other files may have been taken, so those cause a warning."""
        plain = self._plain_name(last.key)
        if self._is_one_file and self._has_note(writer, plain) and self.folder.version_of(plain) is None:
            return f"{self} was deleted"
        if not any(map(self.folder.version_of, (last.name(plain, writer), plain))):
            text = f"finished files of {self} are missing; if no reader has taken them, their rows are lost"
            self._sink.tell("sink.file_changed", text, "warning")
        return ""

    def check_new_run(self, mode: str) -> None:
        """Raise FileExistsError if `mode` refuses the files of earlier runs, and warn of others that will stay."""
        if mode == "append":
            return
        names = self._listed()
        own = [file.name for file in self._own(self.notes.writers, names)]
        if self._is_one_file and self._name in names:
            own.append(self._name)
        modes = 'use mode="append" to add files, mode="replace" to replace them, or resume the run that wrote them'
        if mode == "new" and own:
            raise FileExistsError(f"{self._sink!r}: {self.folder}/{own[0]} exists already; {modes}")
        if mode == "new" and self.folder.versions(f"{self.hidden}/staged"):
            raise FileExistsError(f"{self._sink!r}: an interrupted run has left rows for {self}; {modes}")
        if mode == "replace partitions" and (odd := [n for n in own if not self._pattern.fullmatch(without_mark(n))]):
            raise FileExistsError(
                f"{self._sink!r}: {self.folder}/{odd[0]} was written with another partition_by= or format; use the "
                f'former ones, or write all rows again with mode="replace"'
            )
        folders = _pattern_of(self._template.rpartition("/")[0] or "/")
        others = [name for name in sorted(set(names).difference(own)) if folders.fullmatch(name.rpartition("/")[0])]
        if others and mode != "new":
            text = (
                f"{self._sink.name} did not write {some_of(others, 3)} in {self.folder}, so it deletes nothing of that"
            )
            self._sink.tell("data.files_left", f"{text}; delete what is old output yourself", "warning")

    def prepare(self, claim: Claim | None) -> None:
        """Learn the columns of the files that stay. Raises: StateError in a lake table, or for a type that differs."""
        if (lake := self._lake_around()) is not None:
            raise StateError(f"{self._sink!r}: {lake.refusal_to_write(self, self._sink.name)}")
        self._replaced = claim.old if claim and claim.mode == "replace" else ()
        if (table := self.format.table)._sink is not None:  # the files have columns
            table.old = [] if claim and claim.mode == "replace" else self.shapes()
            table.check()

    def _lake_around(self) -> LakeFolder | None:
        scheme, _, _ = self.folder.url.partition("://")
        inmost = self.folder.path_of(self._template.partition("{")[0].rpartition("/")[0])
        lake = table_around(inmost, self.folder.names_in)
        return lake and lake._replace(root=f"{scheme}://{lake.root}")

    def shapes(self) -> list[Shape]:
        """Return the columns of some files that stay, the oldest first."""
        tags = set(map(tag_of, self.notes.writers.difference(self._replaced)))
        names = self._listed() if tags else ()
        files = [(name, published_as(name)) for name in sorted(names, key=lambda name: name.rpartition("/")[2])]
        newest = {
            file.tag if file else name: name
            for name, file in files
            if (file.tag in tags if file else self._claims(name))
        }
        shapes = []
        for name in [*newest.values()][-_MAX_SHAPES:]:
            with (
                suppress(FileNotFoundError),
                self.folder.asking() as system,
                system.open(self.folder.path_of(name)) as file,
            ):
                shapes.append(self.format.table._format.shape_in(file))
        return [shape for shape in shapes if shape]

    # --- Changing ---

    def empty_files(self) -> list[StagedFile]:
        """Return the only file, which is written even without rows."""
        return [StagedFile("", 0, 0, 0, 0.0)] if self._is_one_file and self._has_plain_names else []

    def apply(self, change: Change) -> bool:
        """Upload the new files. Only then, delete those that they replace."""
        written = {self._upload(change, file, spool) for file, spool in change.added}
        old = self.notes.writers.intersection(change.claim.old) if change.claim else ()
        removed = [*change.removed]
        keys = {file.key for file, _ in change.added} - self._replaced_keys
        if old and change.claim and change.claim.mode == "replace":
            removed += self._own(old, self._listed())
        elif old:
            for key in keys:
                removed += self._own(old, (n for n in self._listed(key) if without_mark(n) == self._plain_name(key)))
        self.folder.delete(file.name for file in removed if file.name not in written)
        self.notes.set_count(change.run, change.writer, "done", change.rows)
        self._replaced_keys |= keys if old else set()
        self._uploaded.clear()
        self.format.table.compare()
        return True

    def _upload(self, change: Change, file: StagedFile, spool: Path) -> str:
        """Make a file of a spool, upload it, and return its name."""
        plain = self._plain_name(file.key)
        name = file.name(plain, change.writer)
        if name in self._uploaded:  # before an outage
            return name
        draft = spool.with_name("draft")
        with spool.open("rb") as rows, draft.open("wb") as content:
            self.format.write(rows, content, change.schema)
        try:
            if self._has_plain_names and self._upload_as(plain, change, file, draft):
                return plain
            if not file.rows:
                return plain
            with suppress(FileExistsError):  # an earlier attempt has uploaded the same rows
                self.folder.put(draft, name)
        finally:
            draft.unlink()
        self._uploaded.add(name)
        return name

    def _upload_as(self, plain: str, change: Change, file: StagedFile, draft: Path) -> bool:
        """Upload a file under its plain name. Return False if another file has or had that."""
        old = change.claim.old if change.claim else ()
        staying = [note for note in self._claims(plain) if note.writer not in old]
        others = [n for n in staying if n.writer != change.writer or not n.value.startswith(f"{file.number}-")]
        is_taken = bool(others) and (self.folder.version_of(plain) is not None or not self._is_one_file)
        overwrites = self._is_one_file and change.claim is not None and not others
        overwrites = overwrites or (not others and self._proof(plain, {*old, change.writer}) is not None)
        if not is_taken:
            value = f"{file.number}-{file.rows}-{_digest(plain)}-{_digest_of_file(draft)}"
            self.notes.add(change.run, change.writer, "plain", value)
            self._claimed_here.add((change.writer, plain))
            with suppress(FileExistsError):
                self.folder.put(draft, plain, overwrites=overwrites)
                return True
            if self._proof(plain, {change.writer}) == (note := WriterNote(change.run, change.writer, "plain", value)):
                return True
            self.notes.remove([note])
        if self._is_one_file and file.rows:
            text = f"{self} exists and cannot be continued, so further rows go to {file.name(plain, change.writer)}"
            self._sink.tell("sink.file_changed", text, "warning")
        return False


class _UsualKeys(Keys):
    """No earlier release has written here, so each value has only its usual text."""

    @cached_property
    def _spellings(self) -> dict[Any, set[str]]:
        return {}


class _ObjectTable(Table):
    """Keeps the columns of the files alike, by looking at a few of them. Shards announce nothing."""

    def __init__(self, sink: FileSink, row_format: Any, files: ObjectFiles) -> None:
        super().__init__(sink, row_format)
        self._target = files
        self.old = []

    @property
    def place(self) -> Any:
        return f"of {self._target}"

    def others(self, schema: Any) -> list[Shape]:
        if self._shards and schema != self._fitted:
            self._others, self._fitted = self._target.shapes(), schema
        return [*self.old, *self._others]

    def _present_shapes(self) -> list[Shape]:
        self._target.look()
        return self._target.shapes()

    def _shapes_of_shards(self) -> list[Shape]:
        return self._present_shapes() if self._shards else []

    def shapes_of_files(self) -> list[Shape]:
        return self.old


def _pattern_of(template: str) -> re.Pattern[str]:
    return re.compile("[^/]*".join(map(re.escape, re.split(r"\{[^{}]*\}", template))))


def _outline(name: str) -> str:
    """Return a name without its Hive folders and its suffix."""
    *folders, file = name.split("/")
    return "/".join([*(each for each in folders if "=" not in each), file.removesuffix(suffix_of(Path(file)))])


def _digest(name: str) -> str:
    return sha256(name.encode()).hexdigest()[:16]


def _digest_of_file(file: Path) -> str:
    with file.open("rb") as content:
        return file_digest(content, "sha256").hexdigest()[:32]
