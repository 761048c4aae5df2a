"""RecordSource: the base of the sources for files that are not made of lines. A thread lists and reads them."""

from __future__ import annotations

import os
import re
import zlib
from collections.abc import Callable, Generator, Iterator, Mapping, Sequence
from contextlib import closing, suppress
from copy import copy
from datetime import datetime
from functools import partial
from itertools import islice
from pathlib import Path
from threading import Event
from typing import IO, Any, NamedTuple, Self

from streamweave_lab.clock import VirtualClock
from streamweave_lab.connectors.base.checks import check_file, check_seconds, folder_for
from streamweave_lab.connectors.base.read_ahead import ReadAhead
from streamweave_lab.connectors.files.compression import PIECE, CutOffError
from streamweave_lab.connectors.files.input_files import (
    MOST_FILES,
    UNFINISHED,
    find_files,
    means_several,
    part_of,
    root_of,
)
from streamweave_lab.connectors.files.input_size import FileList
from streamweave_lab.connectors.files.places import STDIN, Content, is_pipe, locate
from streamweave_lab.connectors.files.urls import Url
from streamweave_lab.connectors.formats.findings import Findings
from streamweave_lab.errors import GraphError, StateError
from streamweave_lab.graph.functions import check_function
from streamweave_lab.graph.source import END, Poll, Source, Wait

_STEPS_AHEAD = 4
_LOOK_AGAIN = 1.0
"""After how many seconds a followed folder is listed again."""
_NOT_DATA = re.compile(r"(?:^|/)(?:_(?:SUCCESS|metadata|common_metadata|temporary)(?:/|$)|_started_|_committed_|~\$)")
"""The bookkeeping of Spark, Dask and Excel."""


class BadRecord(NamedTuple):
    """Stands among the items for a record that could not become one."""

    raw: Any
    reason: str


class Records(NamedTuple):
    """Some records that follow each other in a file."""

    first: int
    """How many records of the file are before them."""
    items: list[Any]
    checksums: list[int]
    """For each record, a number that differs if the file is another one up to there."""
    detected: Mapping[str, str]

    def after(self, count: int) -> Records:
        """Return the records without the first `count`."""
        return Records(self.first + count, self.items[count:], self.checksums[count:], self.detected)


class _Progress(NamedTuple):
    """How far one file was read."""

    taken: int = 0
    checksum: int = 0
    version: str | None = None
    """The version of the file that was read to its end; "" if that is unknown; None if it was not read to its end."""


_Step = Callable[[], None]
"""A change to the source. The thread prepares it and `poll` makes it, so a checkpoint has only what was sent."""


class RecordSource(Source[Any]):
    """The base of Parquet, Arrow, XLSX and JSONArray. A subclass reads one file in `_records`."""

    _reads_subfolders = False
    _engine_expected: int | None = None
    """About how many records there are altogether."""

    def __init__(
        self,
        name: str,
        path: str | os.PathLike[str],
        *,
        follow: bool,
        time: Callable[[Any], float | datetime] | None,
        lag: float,
        idle_after: float | None,
        ahead: float | None,
        storage_options: Mapping[str, Any] | None,
    ) -> None:
        super().__init__(name)
        check_seconds(self, lag=lag, idle_after=idle_after)
        check_function(self, "time", time)
        self._place = place = locate(path, storage_options)
        self.path = place if isinstance(place, Path) else str(place)
        self.follow, self.time, self.lag, self.idle_after, self.ahead = follow, time, lag, idle_after, ahead
        self._drawn_in = folder_for(place) if isinstance(place, Path) and place != STDIN else Path()
        self._base, self._part = Path(), (0, 1)
        self._reader: ReadAhead[_Step] | None = None
        self._has_several = place.means_several if isinstance(place, Url) else means_several(place)
        if isinstance(place, Path) and not self._has_several and not is_pipe(place):
            check_file(self, place)
        if follow and not self._has_several:
            raise GraphError(f"{self!r}: follow= waits for new files, and {place} is one; give a folder or a pattern")

    @property
    def files(self) -> list[Path]:
        """The local files that are there now, in the order of their names; none for a URL or a pipe."""
        if isinstance(self._place, Url) or is_pipe(self._place):
            return []
        return [file for file in self._list().values() if isinstance(file, Path)]

    def parts(self, number: int) -> Sequence[Source[Any]]:
        """Divide the files of a folder or a pattern by their names."""
        if not self._has_several:
            return (self,)
        parts = [copy(self) for _ in range(number)]
        for index, part in enumerate(parts):
            part._part = (index, number)
        return parts

    def on_epoch(self, shard: int, epoch: int) -> Self:
        """Return this source as it runs on a worker: a relative path begins where the source was drawn."""
        own = copy(self)
        own._base = self._drawn_in
        return own

    def _goes_back(self) -> bool:
        return not self._is_pipe

    def opened(self) -> None:
        """Begin at the first file. Nothing is read before the first `poll`."""
        self._is_pipe = isinstance(self._place, Path) and is_pipe(self._base / self._place)
        self.seek(0)

    def closed(self) -> None:
        """End the thread, which closes the file."""
        if self._reader is not None:
            if self._is_pipe and (self._ready.items or not self._reader.ended):
                if items := self._count_read_ahead(self._reader):
                    self._outbox_for("tell").left_in_pipe(items)
                text = f"the run has ended before the pipe {self.path}, so records that were read ahead are lost"
                self.tell("source.lines_lost", f"{text}; to lose nothing, end its writer first", "warning")
            self._reader.close()
            self._reader = None

    def _count_read_ahead(self, reader: ReadAhead[_Step]) -> int:
        """Return how many records the thread has read that were not sent, and forget them."""
        items = len(self._take(len(self._ready.items)))
        with suppress(OSError, ValueError):  # an error of the pipe does not matter any more
            for step in islice(iter(reader.take, None), _STEPS_AHEAD):
                step()
                items += len(self._take(len(self._ready.items)))
        return items

    def seek(self, position: int) -> None:
        """Continue after the first `position` records of the files as they are now."""
        self.closed()
        self.position = self._skip = position
        self._findings = Findings()
        self._progress: dict[str, _Progress] = {}
        self._cut_off: dict[str, str] = {}
        """The versions of followed files that ended too early."""
        self._current, self._ready = "", Records(0, [], [], {})
        self._engine_expected = None
        self._list_size, self._numbers = FileList(()), dict[str, int]()

    def snapshot(self) -> dict[str, Any]:
        """Return how far each file was read."""
        files = [[name, *progress] for name, progress in self._progress.items()]
        return {"position": self.position, "skip": self._skip, "files": files}

    def restore(self, state: dict[str, Any]) -> None:
        """Continue at a checkpoint. If a file was replaced since then, `poll` raises StateError."""
        self.seek(state["position"])
        self._skip = state["skip"]
        if not self._is_pipe:
            self._progress = {name: _Progress(*progress) for name, *progress in state["files"]}

    def poll(self, limit: int) -> Poll[Any]:
        """Return at most `limit` of the records that the thread has read."""
        if self._reader is None:
            self._reader = ReadAhead(partial(self._read_all, dict(self._progress)), most=_STEPS_AHEAD)
        # In virtual time, results must not depend on the speed of the thread.
        waits = isinstance(self.clock, VirtualClock) and not self._is_pipe
        while not self._ready.items:
            if (step := self._reader.take(None if waits else 0.001)) is None:
                return self._at_end() if self._reader.ended else []
            step()
            for event, message in self._findings.take_warnings():
                self.tell(event, message, "warning")
            if not waits and not self._ready.items:
                return Wait(0)
        taken = self._take(limit)
        self.position += len(taken)
        items = [each for each in taken if type(each) is not BadRecord]
        if len(items) < len(taken):
            for each in taken:
                if type(each) is BadRecord:
                    self.reject(each.raw, ValueError(each.reason))
        return items

    def _at_end(self) -> Poll[Any]:
        if not self.follow:
            return END
        self.closed()
        return Wait(_LOOK_AGAIN)

    def _take(self, limit: int) -> list[Any]:
        ready = self._ready
        if taken := ready.items[:limit]:
            self._progress[self._current] = _Progress(ready.first + len(taken), ready.checksums[len(taken) - 1])
            self._ready = ready.after(len(taken))
        return taken

    # --- The steps ---

    def _on_listed(self, names: dict[str, Path | Url]) -> None:
        gone = [name for name in self._progress if name not in names]
        if unread := [name for name in gone if self._progress[name].version is None]:
            more = f" and {len(unread) - 1} more" if unread[1:] else ""
            self._on_removed(f"{unread[0]}{more} of {self.path}", unread)
        for name in gone[: max(0, len(gone) + len(names) - MOST_FILES)]:  # the others may come back
            self._progress.pop(name, None)
        self._progress |= {name: _Progress() for name in names if name not in self._progress}
        order = [name for name in self._progress if name in names]
        paths = [path for name in order if isinstance(path := names[name], Path)]
        if not self.follow and (paths or len(order) == 1):
            self._list_size, self._numbers = FileList(paths), {name: number for number, name in enumerate(order)}

    def _on_removed(self, shown: str, names: list[str]) -> None:
        text = f"files were removed before they were read to their ends: {shown}"
        self.tell("source.file_removed", f"{text}; the run continues with the others", "warning")
        for name in names:
            self._on_ended(name, "")

    def _on_records(self, name: str, records: Records, in_file: float | None) -> None:
        self._current, self._ready, self.detected_format = name, records, dict(records.detected)
        self._engine_expected = self._estimate(name, records, in_file)
        self._skip -= len(self._take(self._skip))

    def _estimate(self, name: str, records: Records, in_file: float | None) -> int | None:
        """Return about how many records there are altogether, if `records` come next and their file has `in_file`."""
        if in_file is None or name not in self._numbers or in_file < records.first:  # a workbook may be wrong about it
            return None
        in_file = max(in_file, records.first + len(records.items))
        self._list_size.note(self._numbers[name], in_file)
        later = self._list_size.records_after(self._numbers[name])
        return None if later is None else self.position - self._skip + round(in_file - records.first + later)

    def _on_ended(self, name: str, version: str) -> None:
        self._progress[name] = self._progress[name]._replace(version=version)
        self._cut_off.pop(name, None)

    def _on_cut_off(self, name: str, version: str, problem: str) -> None:
        if name not in self._cut_off:
            self.tell("source.file_incomplete", f"{problem}; it will be tried again when it changes", "warning")
        self._cut_off[name] = version

    def _on_replaced(self, name: str, shown: str) -> None:
        self.tell("source.file_replaced", f"{shown} was replaced; the new file is read from its beginning", "warning")
        self._progress[name] = _Progress()

    # --- In the thread ---

    def _list(self) -> dict[str, Path | Url]:
        place, base = self._place, self._base
        if not self._has_several:
            return {"": place if isinstance(place, Url) else base / place}
        found: dict[str, Path | Url]
        if isinstance(place, Url):
            found = {file.name: file for file in place.find(deep=self._reads_subfolders)}
        else:
            root = root_of(place, base)
            is_deep = self._reads_subfolders and root == base / place
            files = find_files(Path("**/*"), root) if is_deep else find_files(place, base)
            found = {file.relative_to(root).as_posix(): file for file in files}
        return {name: file for name, file in found.items() if not (_NOT_DATA.search(name) or name.endswith(UNFINISHED))}

    def _read_all(self, known: dict[str, _Progress], stop: Event) -> Generator[_Step, None, None]:
        """Read the rest of the files that are there now: those that are known first, then the new ones."""
        files = self._list()
        if not files and not self.follow:
            raise FileNotFoundError(f"{self!r}: no file matches {self.path}; to wait for files, give follow=True")
        if any(name.startswith("_delta_log/") for name in files):
            raise ValueError(f"{self.path} is a Delta table, whose files also hold deleted rows; export it to Parquet")
        if len(files) > MOST_FILES:
            raise GraphError(f"{self!r}: {self.path} means more than {MOST_FILES:,} files; join small files")
        part, parts = self._part
        files = {name: file for name, file in files.items() if parts == 1 or part_of(Path(name), parts) == part}
        yield partial(self._on_listed, files)
        for name in dict.fromkeys([*known, *files]):
            try:
                if name in files:
                    yield from self._read_file(name, Content(files[name]), known.get(name, _Progress()), stop)
            except FileNotFoundError:
                if not self._has_several:
                    raise
                if known.get(name, _Progress()).version is None:
                    yield partial(self._on_removed, str(files[name]), [name])

    def _read_file(self, name: str, content: Content, progress: _Progress, stop: Event) -> Iterator[_Step]:
        version = "" if self._is_pipe else _version_of(content.place)
        if version and version in (progress.version, self._cut_off.get(name)):
            return
        try:
            if not (yield from self._read_rest(name, content, progress, stop)):
                if not self.follow:
                    raise StateError(
                        f"{self.name}: {content.name} was changed or replaced since the checkpoint, when "
                        f"{progress.taken:,} of its records had been read; put the old file back, or start without "
                        f"resume="
                    )
                yield partial(self._on_replaced, name, content.name)
                yield from self._read_rest(name, content, _Progress(), stop)
        except CutOffError as error:
            if not self.follow:
                raise
            yield partial(self._on_cut_off, name, version, str(error))
        else:
            yield partial(self._on_ended, name, version)

    def _read_rest(self, name: str, content: Content, progress: _Progress, stop: Event) -> Generator[_Step, None, bool]:
        """Yield the records after `progress`. Return False, without yielding any, if the file is another one."""
        is_same = progress.taken == 0
        with closing(self._records(content, name, max(0, progress.taken - 1), stop)) as batches:
            for records in batches:
                if stop.is_set():
                    raise InterruptedError("the source was closed")
                if not is_same:
                    if (sent := progress.taken - records.first) > len(records.items):
                        continue
                    if records.checksums[sent - 1] != progress.checksum:
                        return False
                    is_same, records = True, records.after(sent)
                if content.compression:
                    records = records._replace(detected={**records.detected, "compression": content.compression})
                yield partial(self._on_records, name, records, content.records)
        return is_same

    def _records(self, content: Content, name: str, start: int, stop: Event) -> Generator[Records, None, None]:
        """Yield the records of a file; the first `start` may be left out. `name` is its path inside the folder.

        Raises: CutOffError if the file ends too early.
        """
        raise NotImplementedError


def _version_of(place: Path | Url) -> str:
    if isinstance(place, Url):
        return place.version
    facts = place.stat()
    return f"{facts.st_size}:{facts.st_mtime_ns}"


def identify(file: IO[bytes]) -> tuple[bytes, bytes, int]:
    """Return the first and the last bytes of a file that has its index at its end, and a checksum with its size."""
    head, size = file.read(PIECE), file.seek(0, os.SEEK_END)
    file.seek(max(0, size - PIECE))
    tail = file.read(PIECE)
    file.seek(0)
    return head, tail, zlib.crc32(b"%d %b%b" % (size, head, tail))


def with_types(records: Records, convert: Callable[[Any], Any] | None, place: str) -> Records:
    """Convert the items, and refuse those that do not fit. `place` is a text such as "a.parquet, row"."""
    if convert is not None:
        for index, item in enumerate(records.items):
            try:
                records.items[index] = item if type(item) is BadRecord else convert(item)
            except ValueError as error:
                records.items[index] = BadRecord(item, f"{place} {records.first + index + 1}: {error}")
    return records


__all__ = ["BadRecord", "RecordSource", "Records", "identify", "with_types"]
