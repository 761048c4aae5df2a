"""Publisher: publish the releases of a writer once, and bring its output to a saved state when it cannot go on.

*Settling* a writer makes its output exactly the rows of one of its states, and ends it. The staged files of that state
are published, later files are removed, and a file that has since got later rows is written again without them. That
serves a move to other shards, a return to a savepoint, and a store that has lost checkpoints. It can be repeated.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Sequence
from pathlib import Path

from streamweave_lab.connector_base.destination import Gone, begun_anew
from streamweave_lab.connector_base.destination_sink import DestinationSink
from streamweave_lab.connector_base.lineage import GivenUp, TakenBack
from streamweave_lab.connectors.files.objects import Upload
from streamweave_lab.connectors.files.write.staged.saved import (
    PublishedFile,
    Release,
    Saved,
    StagedFile,
    published_as,
    tag_of,
)
from streamweave_lab.connectors.files.write.staged.stage import Stage, chunks_for
from streamweave_lab.connectors.files.write.staged.target import Change, Target
from streamweave_lab.errors import AwayError, ServerError, StateError

_COMMIT_ATTEMPTS = 20


class Publisher:
    """Changes the target of one sink. Its methods may wait."""

    def __init__(self, sink: DestinationSink, target: Target) -> None:
        self._sink = sink
        self._target = target

    def publish(self, saved: Saved, release: Release, stage: Stage) -> None:
        """Publish a release, unless that is done already. Raises: StateError if the output is not the writer's."""
        target = self._target

        def attempt() -> bool:
            published = target.published(saved.writer)
            if target.notes.of(saved.writer, "ended"):
                raise begun_anew(self._sink, target)
            if published < release.start:
                raise StateError(
                    f"{self._sink!r}: {target} has lost the rows of this run, because it was deleted or replaced; "
                    f"restore it and resume, or start without resume= to write all rows again"
                )
            return published >= release.end > 0 or self._apply(saved, release.end, release.files, stage)

        self._until_committed(attempt)
        for file in release.files:
            stage.spool(file.number).unlink(missing_ok=True)

    def _until_committed(self, attempt: Callable[[], bool]) -> None:
        for _ in range(_COMMIT_ATTEMPTS):
            self._target.look()
            if attempt():
                return
        raise AwayError(f"other writers of {self._target} have come first {_COMMIT_ATTEMPTS} times in a row")

    def _apply(
        self, saved: Saved, rows: int, files: Sequence[StagedFile], stage: Stage, removed: Sequence[PublishedFile] = ()
    ) -> bool:
        target = self._target
        if files:
            target.make_folder(saved.schema)
        if rows > target.notes.count(saved.writer, "begun"):
            target.notes.set_count(saved.run, saved.writer, "begun", rows)
        added = [(file, stage.spool(file.number)) for file in files]
        if not target.apply(Change(saved.run, saved.writer, rows, saved.schema, added, removed, saved.claim)):
            return False
        if saved.claim is not None and saved.claim.mode == "replace":
            for writer in target.notes.writers.intersection(saved.claim.old):
                self._delete_chunks(writer)
            target.notes.remove([note for note in target.notes.all if note.writer in saved.claim.old])
        return True

    def is_ahead_of(self, saved: Saved) -> bool:
        """Return whether the writer has begun to publish rows that this state has not released."""
        return self._target.notes.count(saved.writer, "begun") > saved.released

    def unpublished(self, saved: Saved) -> list[StagedFile]:
        """Return the staged files of a state that are not published yet, as far as the target's count tells."""
        published = self._target.published(saved.writer)
        files = [file for release in saved.ready if release.end > published for file in release.files]
        return files + (saved.open if published <= saved.released else [])

    def load(self, saved: Saved, files: list[StagedFile], stage: Stage, *, may_lack: bool = False) -> list[StagedFile]:
        """Make the spools of files again, and return those files. Raises: StateError for one that cannot be made.

        With `may_lack`, a file whose chunks were deleted is left out instead.
        """
        target = self._target
        loaded = stage.load(saved.stage, files, target.folder, target.chunks_of(saved.writer))
        lacking = list(set(files).difference(loaded))
        if lacking and (not may_lack or len(self._not_staged(saved, lacking)) < len(lacking)):
            raise StateError(
                f"{self._sink!r}: the rows in {target.chunks_of(saved.writer)} of {target} are damaged; restore that "
                f"folder, or delete it and pass allow_changed=True to count them as lost"
            )
        return loaded

    def rows_gone(self, saved: Saved) -> Gone | None:
        """Return what the output lacks of the rows that a state counts."""
        target = self._target
        target.look()
        published = target.published(saved.writer)
        done = [release for release in saved.ready if release.end <= published]  # after the checkpoint was saved
        rows = done[-1].end if done else saved.published
        why = ""
        if rows and (published < rows or saved.writer not in target.notes.writers):
            why = f"{target} was deleted, replaced or set back"
        elif rows:
            why = target.why_gone(saved.writer, rows, done[-1].files[-1] if done else StagedFile(*saved.layout["last"]))
        lost = sum(file.rows for file in self._not_staged(saved, self.unpublished(saved)))
        if why:
            return Gone(why, rows + lost)
        return Gone(f"the unfinished files of {target} were deleted", lost) if lost else None

    def _not_staged(self, saved: Saved, files: list[StagedFile]) -> list[StagedFile]:
        """Return those of these files whose chunks or spools were deleted."""
        target = self._target
        if folder := saved.stage["folder"]:
            return [file for file in files if not Path(folder, str(file.number)).exists()]
        names = target.folder.versions(target.chunks_of(saved.writer)) if files and target.folder else ()
        needed = chunks_for(saved.stage, {file.number for file in files})
        if missing := set(needed).difference(name.rpartition("/")[2] for name in names):
            return [file for file in files if missing.intersection(chunks_for(saved.stage, {file.number}))]
        return []

    # --- Settling ---

    def check_taking_back(self, given_up: GivenUp) -> None:
        """Raise StateError if later rows cannot be removed without undoing the work of another program."""
        for saved in self._states_after(given_up):
            if why := self._later_files(saved)[1]:
                raise StateError(
                    f"{self._sink!r} cannot remove its later rows, because {why}, and going back would undo that "
                    f"work; resume the newest checkpoint, or pass allow_changed=True to keep those rows and get them "
                    f"twice"
                )

    def take_back(self, given_up: GivenUp, *, only_later: bool) -> TakenBack:
        """Settle all writers that have continued an older state; and its own, unless `only_later`."""
        states = [
            saved for saved in self._states_after(given_up) if not (only_later and saved.writer in given_up.writers)
        ]
        results = [self.settle(saved, keeps_rows=given_up.keeps_rows) for saved in states]
        return TakenBack(sum(each.rows for each in results), [why for each in results for why in each.kept])

    def _states_after(self, given_up: GivenUp) -> list[Saved]:
        """Return the state of each writer after a rollback, the newest writer first."""
        self._target.look()
        states = [Saved.of(state) for _, state in given_up.states]
        later = given_up.later(self._target.notes.writers) if states else ()
        return [*(states[0].of_unsaved(writer) for writer in later), *states]

    def _later_files(self, saved: Saved) -> tuple[list[PublishedFile], str]:
        """Return the files that have rows from after a state; or none, and why they cannot be removed."""
        target = self._target
        published = target.published(saved.writer)
        if not self.is_ahead_of(saved) or (target.is_table and published <= saved.rows):
            return [], ""
        rows_then = {file.number: file.rows for file in saved.open}
        files = [
            each
            for each in target.files_of(saved.writer)
            if each.number in rows_then or each.number >= saved.next_number
        ]
        if target.is_table and sum(file.rows for file in files) != published - saved.released:
            return [], f"another program has compacted, changed or deleted some of them in {target}"
        return [file for file in files if file.rows > rows_then.get(file.number, -1)], ""

    def settle(self, saved: Saved, *, keeps_rows: bool) -> TakenBack:
        """End a writer, with exactly the rows of this state unless it `keeps_rows`. Lost files are left out."""
        target = self._target
        result = TakenBack(0)

        def attempt() -> bool:
            nonlocal result
            target.notes.add(saved.run, saved.writer, "ended")
            published = target.published(saved.writer)
            later, why = ([], "") if keeps_rows else self._later_files(saved)
            stage = Stage(is_durable=True)
            files = self.load(saved, self._to_publish(saved), stage, may_lack=True)
            cut = [
                self._cut(file, each, saved, stage)
                for file in saved.open
                for each in later
                if each.number == file.number
            ]
            stays = keeps_rows or bool(why)
            rows = max(published, saved.rows) if stays else saved.rows
            later_rows = max(0, published - saved.rows) if keeps_rows else sum(each.rows for each in later)
            result = TakenBack(later_rows - sum(file.rows for file in cut), [why] if why else [])
            is_settled = not (files or later) and (rows == published or target.folder is None)
            return is_settled or self._apply(saved, rows, [*files, *cut], stage, later)

        self._until_committed(attempt)
        target.notes.add(saved.run, saved.writer, "ended")  # a table that has just been made lacks it
        self._delete_chunks(saved.writer)
        self.abort_uploads([saved.writer])
        return result

    def _to_publish(self, saved: Saved) -> list[StagedFile]:
        """Return the files of a state that are not in the output. In a folder, each is published by itself."""
        files = self.unpublished(saved)
        if self._target.is_table or not self.is_ahead_of(saved):
            return files
        present = {file.number for file in self._target.files_of(saved.writer)}
        return [file for file in dict.fromkeys([*files, *saved.open]) if file.number not in present]

    def _cut(self, file: StagedFile, published: PublishedFile, saved: Saved, stage: Stage) -> StagedFile:
        """Make the spool of a file again from the first rows of what it has become."""
        local = stage.folder / "published"
        try:
            self._target.fetch(published, local)
        except FileNotFoundError:
            raise AwayError(f"{published.name} has just been removed from {self._target}") from None
        with local.open("rb") as whole, stage.spool(file.number).open("wb") as spool:
            for data in self._target.format.read_back(whole, saved.schema):
                if spool.write(data[: file.size - spool.tell()]) and spool.tell() == file.size:
                    return file
        raise StateError(f"{self._sink!r}: {published.name} in {self._target} was changed; restore it, and resume")

    # --- Cleaning up ---

    def _delete_chunks(self, writer: str) -> None:
        if (folder := self._target.folder) is not None:
            folder.delete(folder.versions(self._target.chunks_of(writer)))

    def abort_uploads(self, writers: Collection[str]) -> None:
        """Remove the unfinished uploads of these writers. One that is still alive begins its upload again."""
        folder = self._target.folder
        if folder is None or not self._target.notes.writers.intersection(writers):
            return
        try:
            for upload in folder.uploads():
                if any(self._has_begun(writer, upload) for writer in writers):
                    folder.abort(upload)
        except ServerError as error:
            remedy = "allow it to list and abort uploads, or give the bucket a lifecycle rule for incomplete ones"
            text = f"{self._sink.name} cannot clean up unfinished uploads: {error}. To avoid paying for them, {remedy}"
            self._sink.tell("sink.uploads_left", text, "warning")

    def _has_begun(self, writer: str, upload: Upload) -> bool:
        if (file := published_as(upload.name)) is not None:
            return file.tag == tag_of(writer)
        is_chunk = upload.name.startswith(f"{self._target.chunks_of(writer)}/")
        return is_chunk or self._target.has_claimed(writer, upload.name)
