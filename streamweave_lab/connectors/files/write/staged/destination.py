"""StagedDestination: takes the rows of a sink on the event loop, and decides when their files are released.

The driver `Staged` calls it. The methods under "In the sink's thread" may wait, and get what they need from the
snapshot of a checkpoint, because the event loop goes on meanwhile.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from hashlib import sha256
from math import inf
from typing import Any
from uuid import uuid4

from streamweave_lab.connector_base.destination import Gone, Pending
from streamweave_lab.connector_base.destination_sink import DestinationSink
from streamweave_lab.connector_base.driver.handover import MOVED, states_of_writers
from streamweave_lab.connector_base.lineage import GivenUp, TakenBack
from streamweave_lab.connectors.files.write.partitioned.open_parts import OpenParts, Piece, time_spans
from streamweave_lab.connectors.files.write.spooled.joined_rows import JoinedRows
from streamweave_lab.connectors.files.write.staged.publisher import Publisher
from streamweave_lab.connectors.files.write.staged.saved import FORMAT, VERSION, Claim, Release, Saved, StagedFile
from streamweave_lab.connectors.files.write.staged.stage import Stage
from streamweave_lab.connectors.files.write.staged.target import Target
from streamweave_lab.errors import StateError
from streamweave_lab.helpers.clock import SYSTEM_CLOCK

MAX_RELEASED_BYTES = 512 * 2**20
MAX_RELEASED_FILES = 1_000
"""With more than this released and not published, the sink takes no more items."""
_REST_FACTOR = 4
_LONGEST_REST = 60.0
"""Checkpoints and shards wait for a publication. So `max_seconds` causes no other for some times as long as it took."""


class StagedDestination:
    """The staged files of one copy of a sink in one run. `copies` says how many shards have a copy of it."""

    can_refuse = False  # `write` rejects no row, so the sink need not keep the items

    def __init__(self, sink: DestinationSink, target: Target, copies: int) -> None:
        self._sink = sink
        self.target = target
        self._copies = copies
        self._publisher = Publisher(sink, target)
        self._readers: list[Any] = []
        self._has_ended = self._is_last = False
        self._must_abort_uploads = False
        self._rests_until = -inf
        self._restored: Saved | None = None
        """The state from which the run continues, until it is loaded."""
        start = sink._link and sink._link.start
        self._run = sha256(start.name.encode()).hexdigest()[:12] if start else uuid4().hex[:12]
        self._claim: Claim | None = None
        handed_over = states_of_writers({MOVED: sink._handover.saved}) if sink._handover else ()
        self._formers = [*map(Saved.of, handed_over)]
        for former in self._formers:
            self._run, self._claim = former.run, self._claim or former.claim
        self.begin_as("")

    def begin_as(self, writer: str) -> None:
        """Continue as a new writer, which has no rows yet."""
        link = self._sink._link
        self.writer = writer
        self.is_durable = link is None or link.has_store or self._sink._placement is not None
        self._stage = Stage(is_durable=self.is_durable)
        limits = self.target.limits
        self.parts = OpenParts(self.target.partitioning, limits._replace(size=None) if self.target.is_table else limits)
        self.parts.next_number = 1
        self._open: dict[int, StagedFile] = {}
        self._open_bytes = 0
        self._ready: list[Release] = []
        self._released = self.published = self._saved_rows = 0
        self._last: StagedFile | None = None
        self._restored = None

    # --- On the event loop ---

    def row(self, item: Any) -> Any:
        """Return an item as a spool keeps it; with partitions, after its key."""
        if (keys := self.target.keys) is None:
            return self.target.format.row(item)
        self._readers = self._readers or [*map(self.target.reader_of, keys.names)]
        return keys.key_of(*[read(item) for read in self._readers]), self.target.format.row(item)

    def rows_of_columns(self, columns: Any) -> Sequence[Any]:
        """Return what `row` would for each row. Raises: NeedsRows."""
        from streamweave_lab.connectors.files.write.on_columns.keys import keyed_rows

        if self.target.keys is None:
            return self.target.format.rows_of_columns(columns)
        return keyed_rows(columns, self.target.keys, self.target.format)

    def _rows_taken(self, rows: Sequence[Any], times: Any) -> None:
        if times and self.target.partitioning is not None:
            self.parts.periods.note(time_spans(rows, times))

    def add(self, rows: Any) -> None:
        """Put rows into their spools."""
        if self.target.keys is None:
            rows = JoinedRows({"": (range(len(rows)), rows)}, len(rows), list)
        plan = self.parts.plan(rows, self._sink.clock.wall())
        for piece, (_, data) in plan.items():
            self._stage.append(piece.number, piece.offset, data)
        self.parts.accept(plan)
        for piece, (part, data) in plan.items():
            since = self._open[piece.number].since if piece.offset else SYSTEM_CLOCK.wall()
            self._open[piece.number] = StagedFile(piece.key, part.number, part.size, part.rows, since)
            self._open_bytes += len(data)
        self._release([piece for piece in plan if piece.is_last])

    def release_due(self) -> None:
        """Release the files that have reached a limit."""
        parts, limits, now = self.parts, self.target.limits, self._sink.clock.wall()
        if self._restored is not None:
            return
        if not self.target.is_table:
            self._release(parts.end_passed() + (parts.end_old(now) if now >= self.deadline else []))
        elif now >= self.deadline or self._open_bytes >= (limits.size or inf):
            self.release_all()

    @property
    def deadline(self) -> float:
        """The wall time at which files are due. A table that is behind gathers rows, or it might never catch up."""
        is_behind = self.target.is_table and self._released > self.published
        return inf if is_behind else max(self.parts.deadline(), self._rests_until)

    def release_all(self) -> None:
        """Release all files."""
        self._release(self.parts.end(self.parts.by_key))

    def suspend(self) -> None:
        """Note that the run ends well."""
        self.release_all()
        self._is_last = True

    def end(self) -> None:
        """Note that no more rows will come."""
        self.suspend()
        self._has_ended = True

    def _release(self, last_pieces: Sequence[Piece]) -> None:
        if not (files := [self._open.pop(piece.number) for piece in last_pieces]):
            return
        start = self._released
        self._released += sum(file.rows for file in files)
        self._open_bytes -= sum(file.size for file in files)
        if self._ready and self._ready[-1].start >= self._saved_rows and not self.target.is_table:
            start, _, earlier = self._ready.pop()  # no snapshot has that release yet
            files = earlier + files
        self._ready.append(Release(start, self._released, files))

    @property
    def has_unsaved_releases(self) -> bool:
        """Whether files were released since the last snapshot."""
        return self._released > self._saved_rows

    @property
    def has_room(self) -> bool:
        """Whether the sink may take more items."""
        files = [file for release in self._ready if release.end > self.published for file in release.files]
        return len(files) < MAX_RELEASED_FILES and sum(file.size for file in files) < MAX_RELEASED_BYTES

    def is_commit_due(self) -> bool:
        """Return whether files need a commit although no row has come."""
        return self._released > self.published or self._sink.clock.wall() >= self.deadline

    def layout(self, pending: Pending) -> dict[str, Any]:
        """Return what a checkpoint saves."""
        if self._restored is not None:
            return self._restored.layout
        self.release_due()
        self._saved_rows = self._released
        published = self.published  # the sink's thread may raise it meanwhile
        if done := [release for release in self._ready if release.end <= published]:
            self._last = done[-1].files[-1]
            del self._ready[: len(done)]
        ready = [file.number for release in self._ready for file in release.files]
        stage = self._stage.seal({*ready, *self._open})
        needs_table = ready or self._has_ended or self._stage.to_upload
        return {
            FORMAT: VERSION,
            "partitions": self.target.identity,
            "run": self._run,
            "claim": self._claim and [*self._claim],
            "schema": self.target.settled() if needs_table else self.target.format.schema,
            "ready": [[start, end, [*map(list, files)]] for start, end, files in self._ready],
            "released": self._released,
            "last": self._last and [*self._last],
            "open": [*map(list, self._open.values())],
            "next": self.parts.next_number,
            "periods": self.parts.periods.state(),
            "stage": stage,
            "has ended": self._has_ended,
            "is last": self._is_last,
        }

    def restore(self, pending: Pending) -> None:
        """Remember the state from which the run continues. Raises: StateError if the sink was given other columns."""
        self._restored = saved = Saved.of(pending._asdict())
        self.writer, self._run, self._claim = saved.writer, saved.run, saved.claim
        if saved.schema is not None:
            if (schema := self.target.format.continued(saved.schema)) is None:
                raise StateError(
                    f"{self.target} was begun with other columns or settings than the sink has now; resume with the "
                    f"former ones, or give the sink a new name and path"
                )
            self.target.format.schema = schema

    def close(self) -> None:
        """Do nothing: the last commit comes after this, and needs the spools."""

    # --- In the sink's thread ---

    def prepare(self, *, is_new: bool) -> None:
        """Look at the output. A run that `is_new` applies the sink's `mode` to it. This changes nothing."""
        target, start = self.target, self._sink._link and self._sink._link.start
        target.look()
        has_siblings = any(note.run == self._run for note in target.notes.all)
        mode = str(vars(self._sink)["mode"])
        is_first = is_new and self._sink._handover is None and not (start and start.continues)
        if is_first and not has_siblings:
            target.check_new_run(mode)
        if is_first and mode.startswith("replace"):
            self._claim = Claim(mode, sorted({note.writer for note in target.notes.all if note.run != self._run}))
        target.prepare(self._claim)
        for saved in filter(None, [self._restored, *self._formers]):
            if saved.layout["partitions"] != target.identity and self._publisher.unpublished(saved):
                raise StateError(
                    f"{self._sink!r}: the unfinished files for {target} were begun with other partitions or another "
                    f"key; bring the former ones back, resume, and suspend the run before you change them"
                )

    def rows_left_behind(self) -> int | None:
        """Return how many rows may be unpublished in the sink's former place; None if its output has moved along."""
        states = [each for each in (self._restored, *self._formers) if each is not None]
        self.target.look()
        if any(each.writer in self.target.notes.writers for each in states):
            return None
        return sum(each.rows - (each.released if each.layout.get("is last") else each.published) for each in states)

    def check_before_replacing(self) -> None:
        """Raise FileExistsError if the sink's `mode` will refuse the output of a run that is still going."""
        if vars(self._sink)["mode"] == "new":
            self.target.look()
            self.target.check_new_run("new")

    def begin(self) -> None:
        """Remove what killed runs have left of their uploads."""
        self._publisher.abort_uploads({note.writer for note in self.target.notes.all if note.run != self._run})

    def can_continue(self, given_up: GivenUp) -> bool:
        """Return whether the restored writer can go on: nobody has ended or followed it, and it is not ahead."""
        saved, target = self._saved, self.target
        target.look()
        is_over = given_up.later(target.notes.writers) or target.notes.of(saved.writer, "ended")
        return not (is_over or self._publisher.is_ahead_of(saved))

    def load(self) -> None:
        """Make the spools of the restored state again, and publish its releases."""
        saved = self._saved
        self._publisher.abort_uploads([saved.writer])
        self._publisher.load(saved, self._publisher.unpublished(saved), self._stage)
        self._publish(saved)
        self._open = {file.number: file for file in saved.open}
        self._open_bytes = sum(file.size for file in saved.open)
        self._released = self._saved_rows = self.published = saved.released
        last = saved.ready[-1].files[-1] if saved.ready else saved.layout["last"]
        self._last = last and StagedFile(*last)
        now = self._sink.clock.wall()  # virtual time may be long ago
        parts = [file._replace(since=min(file.since, now)) for file in saved.open]
        self.parts.restore({"open": parts, "next": saved.next_number, "periods": saved.layout["periods"]})
        self._restored = None

    @property
    def _saved(self) -> Saved:
        assert self._restored is not None  # noqa: S101 - the driver asks only while it resumes
        return self._restored

    def sync(self) -> None:
        """Upload the chunks that the last snapshot names."""
        if self._stage.to_upload:
            target = self.target
            had_failed, self._must_abort_uploads = self._must_abort_uploads, True
            folder = target.make_folder(target.format.schema)
            if self.writer not in target.notes.writers:
                target.notes.add(self._run, self.writer, "begun")
            self._stage.upload(folder, target.chunks_of(self.writer))
            self._must_abort_uploads = had_failed

    def write(self, pending: Pending) -> None:
        """Publish the releases of a committed checkpoint, and delete the chunks that are no longer needed."""
        saved, target = Saved.of(pending._asdict()), self.target
        had_failed, self._must_abort_uploads = self._must_abort_uploads, True
        self._publish(saved)
        if self.is_durable and target.folder is not None:
            numbers = {file.number for file in saved.open}
            self._stage.delete_needless(saved.stage, numbers, target.folder, target.chunks_of(saved.writer))
        if had_failed:  # a request that is cut off cannot abort its upload
            self._publisher.abort_uploads([saved.writer])
        self._must_abort_uploads = False

    def _publish(self, saved: Saved) -> None:
        for release in saved.ready:
            if release.end > self.published:
                began = self._sink.clock.wall()
                self._publisher.publish(saved._replace(claim=self._claim), release, self._stage)
                now = self._sink.clock.wall()
                self._rests_until = now + min(_LONGEST_REST, _REST_FACTOR * (now - began))
                self._note_published(release.end)
        if saved.layout["has ended"] and not saved.rows:
            self._end_without_rows(saved)

    def _note_published(self, rows: int) -> None:
        if self._claim is not None and self._claim.mode == "replace":
            self._claim = None
        self.published = rows

    def _end_without_rows(self, saved: Saved) -> None:
        """Replace old output, and write an empty file or table, unless another shard may have rows."""
        target = self.target
        target.look()
        if self._copies > 1:
            target.notes.add(saved.run, saved.writer, "empty")
            target.look()
        own = [note for note in target.notes.all if note.run == saved.run]
        has_rows = any(note.kind == "begun" and int(note.value) for note in own)
        if has_rows or 1 < self._copies > sum(note.kind == "empty" for note in own):
            return
        files = target.empty_files() if saved.schema is not None else []
        for file in files:
            self._stage.append(file.number, 0, b"")
        self._publisher.publish(saved._replace(claim=self._claim), Release(0, 0, files), self._stage)
        self._note_published(0)

    def rows_gone(self, pending: Pending) -> Gone | None:
        """Return which rows of a checkpoint the output lacks."""
        return self._publisher.rows_gone(Saved.of(pending._asdict()))

    def is_ahead_of(self, pending: Pending) -> bool:
        """Return whether a writer that nobody has ended has published rows from after its state."""
        self.target.look()
        is_ended = self.target.notes.of(pending.writer, "ended")
        return not is_ended and self._publisher.is_ahead_of(Saved.of(pending._asdict()))

    def settle(self, state: Mapping[str, Any]) -> int:
        """Publish what a former writer has staged, and end it. Return how many later rows of it stay."""
        return self._publisher.settle(Saved.of(state), keeps_rows=True).rows

    def check_taking_back(self, given_up: GivenUp) -> None:
        """Raise StateError if `take_back` would have to keep rows."""
        self._publisher.check_taking_back(given_up)

    def take_back(self, given_up: GivenUp, *, only_later: bool = False) -> TakenBack:
        """Bring the output to an older state. With `only_later`, that state's own rows are in another place."""
        return self._publisher.take_back(given_up, only_later=only_later)
