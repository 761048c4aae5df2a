"""DeltaReader: reads a Delta table for one run: first a whole version, and with `follow` then one commit at a time.

`DeltaLog` names the files of each. The base class reads them as it reads a folder of Parquet files: in a thread, merged
by event time, and with a position in each file. When all their rows are sent, they are forgotten, so a checkpoint has
only the present version and its files. A *step* is a piece of a generator on the event loop; it yields seconds to wait.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import suppress
from functools import partial
from math import inf
from pathlib import Path
from typing import TYPE_CHECKING, Any, TypeVar

from streamweave_lab.connectors.files.file_set import File, FileSet, Listing
from streamweave_lab.connectors.files.read.reader import Reader, result_of
from streamweave_lab.connectors.files.read.records.file import OtherFileError, Progress, ReadResult
from streamweave_lab.connectors.files.read.records.reader import RecordReader, _FileState
from streamweave_lab.connectors.files.urls import Url
from streamweave_lab.connectors.lakes.delta_read_files import TableContent
from streamweave_lab.connectors.lakes.delta_read_log import READ_ANEW, ChangedError, DeltaLog, Files, Version
from streamweave_lab.errors import AwayError, GapError, ServerError, StateError
from streamweave_lab.helpers.clock import VirtualClock

if TYPE_CHECKING:
    from streamweave_lab.connector_base.splits.split import Steps
    from streamweave_lab.connector_base.splits.splits import Splits
    from streamweave_lab.connectors.lakes.delta_source import Delta

T = TypeVar("T")

_POLL_SECONDS = 1.0
"""After how many seconds the log is asked again for the next commit."""
_UNCHANGING = "1"
"""Stands for the size and time by which the base class notices a changed file. A data file never changes."""


class DeltaReader(RecordReader):
    """The reader of a `Delta`."""

    def __init__(self, source: Delta, files: FileSet, splits: Splits) -> None:
        super().__init__(files, splits, source._findings, source._records)
        self._source = source
        self._folder = source._table.folder
        self._log = DeltaLog(source._table)
        self._version: Version | None = None
        """The version that is being read, or was read last; None until the table has been opened."""
        self._first_number: int | None = None
        """The number of the version that was read whole."""
        self._is_read = False
        """Whether all rows of `_version` were sent."""
        self._logged: Files = {}

    @property
    def detected_format(self) -> dict[str, str]:
        """The version that is being read."""
        return {} if self._version is None else {"version": str(self._version.number)}

    def snapshot(self) -> dict[str, Any]:
        """Return the version, and how far each of its files was read."""
        state = super().snapshot()
        if self._version is not None:
            state["delta"] = {"version": list(self._version), "first": self._first_number, "is_read": self._is_read}
        if self._splits.high > -inf:
            state["newest"] = float(self._splits.high)
        return state

    def restore(self, state: dict[str, Any]) -> None:
        """Continue from a `snapshot`. Raises: StateError if that is of another source, or of another `version=`."""
        source = self._source
        if saved := state.get("delta"):
            self._version = Version(*saved["version"])
            self._first_number, self._is_read = saved["first"], saved["is_read"]
            if source.version not in (None, self._first_number):
                raise StateError(
                    f"{source.name}: its checkpoint began at version {self._first_number} of {self._folder}, not at "
                    f"version={source.version}; leave version= out, or start without resume="
                )
        elif state.get("files") != []:
            raise StateError(f"{source.name}: its checkpoint is not that of a Delta table; start without resume=")
        super().restore(state)
        self._splits.high = state.get("newest", -inf)

    # --- Reading ---

    def read(self) -> Steps[None]:
        """Read the first version or the rest of the saved one, and with `follow` each commit after it."""
        if (version := self._version) is None:
            version, files = yield from self._ask(partial(self._log.whole, self._source.version))
            self._first_number = version.number
            yield from self._read_version(version, files)
        elif not self._is_read:
            files = yield from self._ask(partial(self._log.files_of, version))
            yield from self._read_version(version, files)
        while self._files.follow:
            if following := (yield from self._ask(partial(self._log.after, version))):
                version, files = following
                yield from self._read_version(version, files)
            else:
                self._splits.update_watermarks(self._splits.read_peer_progress(), self._node.clock.now())
            yield 0 if following else _POLL_SECONDS

    def _read_version(self, version: Version, files: Files) -> Steps[None]:
        """Send all rows of these files, and then forget them."""
        self._version, self._logged, self._is_read = version, files, False
        place = Path if self._folder.is_local else Url
        listing = Listing({name: File(name, place(f"{self._folder.url}/{name}")) for name in files}, {}, [])
        yield from self._apply_listing(listing, dict.fromkeys(files, _UNCHANGING))
        yield from Reader.read(self)  # RecordReader's own would list the folder
        for tracked in self._state_by_name.values():
            self._splits.remove(tracked.split)
        self._state_by_name.clear()
        self._upcoming.clear()
        self._kept_bytes = 0
        self._is_read = True

    def _content_of(self, file: File) -> TableContent:
        assert self._version is not None  # noqa: S101 - the file is one of its files
        return TableContent(self._folder, file, self._logged[file.name], self._version)

    def _handle_end(self, tracked: _FileState, file: File, error: Exception | None) -> bool:
        """Note the end of a file, or raise the error that came instead. Unlike in a folder, no file may be left out."""
        if error is None:
            return super()._handle_end(tracked, file, None)
        if isinstance(error, OtherFileError):
            raise GapError(f"{file.place} was replaced while it was read; put the old file back, or {READ_ANEW}")
        for cause in _with_causes(error):  # the reader of Parquet takes each OSError for damage
            if isinstance(cause, AwayError):
                raise cause
            if isinstance(cause, FileNotFoundError) and self._version is not None:
                raise self._log.file_is_gone(file.name, self._version.number)
        raise error

    # --- Waiting for a store that is away ---

    def _read(self, tracked: _FileState, file: File) -> Steps[None]:
        return self._patiently(partial(super()._read, tracked, file))  # it continues after the rows that it has

    def _put_records(self, tracked: _FileState, result: ReadResult) -> None:
        if result.error is None:
            self._note_answer()
        super()._put_records(tracked, result)

    def _ask(self, question: Callable[[], T]) -> Steps[T]:
        """Return the answer of a blocking function of the log."""
        try:
            answer = yield from self._patiently(lambda: result_of(self._in_thread(question)))
        except ChangedError as error:
            raise GapError(str(error)) from None  # the class that users, logs and stored failures know
        self._note_answer()
        return answer

    def _patiently(self, attempt: Callable[[], Steps[T]]) -> Steps[T]:
        """Take the steps of `attempt`, and begin them again after each AwayError. The run shows why it waits."""
        source, clock = self._source, self._source.clock
        while True:
            try:
                return (yield from attempt())
            except AwayError as error:
                if source._link is None:  # outside a run
                    raise
                source._is_away = True
                pause = source._link.outage.failed(error, clock.now(), is_virtual=isinstance(clock, VirtualClock))
            retry_at = clock.now() + pause
            while (seconds := retry_at - clock.now()) > 0:
                yield seconds

    def _note_answer(self) -> None:
        source = self._source
        if source._is_away and source._link is not None:
            source._is_away = False
            source._link.outage.passed(source.clock.now())


def why_not_again(source: Delta, saved: dict[str, Any], later: dict[str, Any], *, was_committed: bool) -> str:
    """Say what is missing of the rows between two snapshots; "" if nothing is. Either is {} if it is not known."""
    log = DeltaLog(source._table)
    start, end = (Version(*state["delta"]["version"]) if "delta" in state else None for state in (saved, later))
    try:
        if start is None:  # a resume would begin anew
            version, files = log.whole(source.version, end)
            if source.version is None and end is not None:  # the newest version must still have the rows of `end`
                while end.number < version.number and (following := log.after(end)):
                    end = following[0]
        else:
            version, files = start, {} if saved["delta"]["is_read"] else log.files_of(start)
        sent = {name for name, *progress in saved.get("files", ()) if Progress(*progress).version is not None}
        needed = dict.fromkeys([name for name in files if name not in sent], version.number)
        # Without a later state, rows of any commit may have been written; or if none was committed, of the next.
        last = inf if was_committed else version.number + 1
        if end is not None:
            last = end.number
        with suppress(ChangedError):  # no run has come beyond such a commit
            while (source.follow or end) and version.number < last and (following := log.after(version)):
                version, files = following
                needed |= dict.fromkeys(files, version.number)
        log.check_there(needed)
    except (GapError, ServerError) as error:
        return str(error).rpartition("; ")[0] or str(error)  # without the remedy
    return ""


def _with_causes(error: BaseException | None) -> Iterator[BaseException]:
    while error is not None:
        yield error
        error = error.__cause__
