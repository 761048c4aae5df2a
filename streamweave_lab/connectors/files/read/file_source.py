"""FileSource: the base of the sources that read text files. It chooses a reader, and sends the items of its parsers."""

from __future__ import annotations

import os
from contextlib import closing
from copy import copy
from itertools import islice
from pathlib import Path
from typing import TYPE_CHECKING, Any, Generic, TypeVar

from streamweave_lab.connectors.base.checks import check_seconds, folder_for
from streamweave_lab.connectors.base.read_ahead import ReadAhead
from streamweave_lab.connectors.files.byte_input import THREAD_WAIT
from streamweave_lab.connectors.files.follow.follower import Follower, place_without_follow
from streamweave_lab.connectors.files.follow.rotated_names import log_of
from streamweave_lab.connectors.files.input_files import (
    check_count,
    check_input,
    find_files,
    find_names,
    means_several,
    part_of,
    root_of,
)
from streamweave_lab.connectors.files.places import STDIN, is_pipe, locate
from streamweave_lab.connectors.files.read.file_readers import ListReader, PipeReader, Reader
from streamweave_lab.connectors.files.read.text_file import TextFile
from streamweave_lab.connectors.files.urls import Url
from streamweave_lab.connectors.formats.findings import Findings
from streamweave_lab.connectors.formats.line_format import is_supported
from streamweave_lab.connectors.formats.text_parser import BadText, TextParser
from streamweave_lab.errors import GraphError
from streamweave_lab.graph.batch import Failure
from streamweave_lab.graph.functions import check_function
from streamweave_lab.graph.port import Out
from streamweave_lab.graph.source import END, Poll, Source, Wait

if TYPE_CHECKING:
    from collections.abc import Callable, Generator, Iterable, Mapping, Sequence
    from datetime import datetime
    from threading import Event

    from streamweave_lab.connectors.files.byte_input import Steps

T = TypeVar("T")

STEPS_IN_A_POLL = 12
"""How many steps of the reader a poll may take while they bring no items."""
_STEPS_AT_START = 64
"""How many steps are taken at once to find the place to begin. Polls take the rest."""


class FileSource(Source[T], Generic[T]):
    """The base of the sources that read text files. A subclass returns a TextParser from `_new_parser`."""

    error: Out[Failure[str | bytes]]
    makes_lists = True
    state_version = 2

    def __init__(
        self,
        name: str,
        path: str | os.PathLike[str],
        *,
        encoding: str | None = None,
        follow: bool = False,
        time: Callable[[T], float | datetime] | None = None,
        lag: float = 0.0,
        idle_after: float | None = None,
        ahead: float | None = None,
        storage_options: Mapping[str, Any] | None = None,
    ) -> None:
        super().__init__(name)
        self._place = place = locate(path, storage_options)
        self.path: Path | str = str(place) if isinstance(place, Url) else place
        self.encoding, self.follow = encoding, follow
        check_function(self, "time", time)
        self.time, self.lag, self.idle_after, self.ahead = time, lag, idle_after, ahead
        self._reading: tuple[Reader, Steps[None]] | None = None
        self._drawn_in = self._base = Path()
        """A relative path begins at `_base`."""
        self._drawn_by = os.getpid()
        self._part: tuple[int, int] | None = None
        """Which part of the files this source reads, and how many parts there are; None if it reads all."""
        if encoding is not None and not is_supported(encoding):
            raise GraphError(
                f"{self!r}: encoding {encoding} is not supported; "
                "except in UTF-16 and UTF-32, a line must end in one byte"
            )
        check_seconds(self, lag=lag, idle_after=idle_after)
        if isinstance(place, Url):
            if follow:
                raise GraphError(f"{self!r}: follow= works for local files, and {place} is a URL; leave it out")
        elif place != STDIN:
            self._drawn_in = folder_for(place)
            if not is_pipe(place) or place == Path(os.devnull):
                check_input(self, place, follow=follow)

    def _new_parser(self) -> TextParser[T]:
        """Return a parser for one file."""
        raise NotImplementedError

    # --- Its files ---

    @property
    def files(self) -> list[Path]:
        """The local files that are there now and that this source reads, in the order of their names."""
        if isinstance(self._place, Url) or self._is_pipe:
            return []
        files, root = find_files(self._place, self._base), root_of(self._place, self._base)
        return [file for file in files if self._part is None or self._is_mine(file.relative_to(root).as_posix())]

    @property
    def _is_pipe(self) -> bool:
        return isinstance(self._place, Path) and is_pipe(self._base / self._place)

    def _is_mine(self, name: str) -> bool:
        if self._part is None:
            return True
        return part_of(Path(log_of(name) if self.follow else name), self._part[1]) == self._part[0]

    def check_outside(self) -> Iterable[str]:
        """Say if a local folder or pattern has no files, or no folder in which they could arrive."""
        if isinstance(self._place, Url) or self._is_pipe or self.files:
            return ()
        if self.follow and root_of(self._place, self._base).is_dir():
            return ()
        return (f"no file matches {self._place.absolute()}",)

    def parts(self, number: int) -> Sequence[Source[T]]:
        """Divide the files of a folder or a pattern. A followed file and its rotated files are in the same part."""
        place = self._place
        if not (place.means_several if isinstance(place, Url) else means_several(place, self._drawn_in)):
            return (self,)
        parts = [copy(self) for _ in range(number)]
        for index, part in enumerate(parts):
            part._part = (index, number)
        return parts

    def on_epoch(self, shard: int, epoch: int) -> FileSource[T]:
        """Return this source as it runs on a worker: a relative path begins where the source was drawn."""
        own = copy(self)
        own._base = self._drawn_in
        return own

    def _goes_back(self) -> bool:
        return not self._is_pipe

    def _new_text(self, path: str) -> TextFile:
        parser = self._new_parser()
        parser.findings = self._findings
        return TextFile(path, parser, self.encoding)

    def _new_reader(self) -> Reader:
        place, base = self._place, self._base
        if isinstance(place, Url):
            folder = str(place).rpartition("/")[0] if place.means_several else None
            return ListReader(self, self._new_text, lambda: self._find_urls(place), folder)
        if place == STDIN and os.getpid() != self._drawn_by:
            raise GraphError(f"{self!r}: a worker cannot read standard input; use a file, or run without workers")
        if self._is_pipe:
            return PipeReader(self, self._new_text, base / place, follow=self.follow)
        root = root_of(place, base) if means_several(place, base) else None
        if not self.follow:
            return ListReader(self, self._new_text, lambda: self._find_local(place, root), root)
        if root is None:
            return Follower(self, self._new_text, (base / place).parent.absolute(), lambda: [place.name], place.name)
        pattern, top = (base / place).relative_to(root), root.absolute()
        return Follower(self, self._new_text, top, lambda: filter(self._is_mine, find_names(top, pattern)), None)

    def _find_local(self, place: Path, root: Path | None) -> Steps[dict[str, Path]]:
        files = check_input(self, place, self._base, follow=False)
        yield 0
        named = {file.relative_to(root or file.parent).as_posix(): file for file in files}
        return {name: file for name, file in named.items() if self._is_mine(name)}

    def _find_urls(self, place: Url) -> Steps[dict[str, Url]]:
        def find(_: Event) -> Generator[list[Url], None, None]:
            yield place.find()

        yield THREAD_WAIT  # the network is first asked in a poll, when it is known whether the run resumes
        with closing(ReadAhead(find)) as thread:
            while (urls := thread.take()) is None:
                yield THREAD_WAIT
        if not urls:
            raise FileNotFoundError(f"{self!r}: no file matches {place}")
        check_count(self, place, len(urls))
        return {url.name: url for url in urls if self._is_mine(url.name)}

    # --- In a run ---

    def opened(self) -> None:
        """Begin at the first line of the first file. Raises: FileNotFoundError."""
        self._begin(position=0, skip=0)

    def closed(self) -> None:
        """Close the files."""
        if self._reading is not None:
            reader, steps = self._reading
            steps.close()
            reader.close()

    def seek(self, position: int) -> None:
        """Continue after the first `position` items of the files as they are now. Those are read, but not sent."""
        if self._is_pipe:
            raise NotImplementedError(f"{self.kind} cannot be replayed: it reads a pipe")
        if self._reading is not None:
            self._begin(position, skip=position)

    def snapshot(self) -> dict[str, Any] | None:
        """Return the places in the files, and what identifies the files."""
        if self._reading is None:
            return None
        return {**self._reading[0].snapshot(), "position": self.position, "skip": self._skip}

    def restore(self, state: dict[str, Any]) -> None:
        """Continue at the place of a checkpoint.

        Raises: StateError if the file of that place is gone. For a URL or a large compressed file, a poll raises it.
        """
        position, skip = state["position"], state.get("skip", 0)
        if "tracks" in state and not self.follow:
            state = place_without_follow(self, state, self._place.name)
        self._begin(position, skip, state)

    def migrate(self, state: Any, version: int) -> Any:
        """Return the state as it is: `restore` reads all versions."""
        return state

    def _begin(self, position: int, skip: int, state: dict[str, Any] | None = None) -> None:
        FileSource.closed(self)
        self.position, self._skip = position, skip
        self._findings = Findings()
        reader = self._new_reader()
        if state is not None:
            reader.restore(state)
        preparing = reader.prepare()

        def steps() -> Steps[None]:
            yield from preparing
            yield 0
            yield from reader.read()

        self._reading = reader, steps()
        for seconds in islice(preparing, _STEPS_AT_START):
            if seconds:
                break
        self._report_format(reader.current)

    def poll(self, limit: int) -> Poll[T]:
        """Return the items in the next piece of a file, at most `limit`."""
        if self._reading is None:
            return END
        reader, steps = self._reading
        seconds: float | None = 0
        for _ in range(STEPS_IN_A_POLL):
            if not (reader.current and reader.current.ready):
                seconds = next(steps, None)
                self._report_format(reader.current)
            if text := reader.current:
                if self._skip:
                    self._skip -= len(text.take(self._skip))
                if text.ready:
                    return self._take(text, limit)
            if seconds != 0:
                return END if seconds is None else Wait(seconds)
        return []

    def _engine_stop_reading(self) -> int:
        """Take in nothing new. Return how many items a last `poll` must fetch, because they cannot be read again."""
        return self._reading[0].stop_reading() if self._reading else 0

    @property
    def _engine_expected(self) -> int | None:
        """About how many items there are altogether."""
        left = self._reading[0].items_left() if self._reading else None
        return None if left is None else self.position - self._skip + round(left)

    def _report_format(self, text: TextFile | None) -> None:
        for event, message in self._findings.take_warnings():
            self.tell(event, message, "warning")
        if text and (found := text.detected_format) and found != self.detected_format:
            self.detected_format = found

    def _take(self, text: TextFile, limit: int) -> list[T]:
        """Return the next items, and reject the texts among them that could not become one."""
        taken = text.take(limit)
        self.position += len(taken)
        if not text.has_refused:
            return taken
        for each in taken:
            if isinstance(each, BadText):
                self.reject(each.raw, each.error)
        return [each for each in taken if not isinstance(each, BadText)]


__all__ = ["BadText", "FileSource"]
