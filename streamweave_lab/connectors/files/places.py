"""Read the unpacked bytes of a *place*: a local file, a URL, a named pipe or standard input.

`locate` turns the user's path into a place, which is a Path or a Url. `Content` gives its bytes, either as a stream of
chunks or as a file that can seek. Reading may block, so the readers of file sources do it in a background thread, and
set the event `stop` to end it with InterruptedError.
"""

from __future__ import annotations

import os
import select
import sys
from collections.abc import Callable, Generator, Iterator, Mapping
from contextlib import AbstractContextManager, ExitStack, closing, contextmanager
from pathlib import Path
from tempfile import TemporaryFile, gettempdir
from threading import Event
from typing import IO, Any, cast

from streamweave_lab.connectors.files.compression import CHUNK_BYTES, is_workbook, recognise, unpack, unzip
from streamweave_lab.connectors.files.input_size import FileSize
from streamweave_lab.connectors.files.pooled_file import PooledFile
from streamweave_lab.connectors.files.urls import Url, is_url, warn_nobody
from streamweave_lab.connectors.files.web.charsets import apply_declared_charset
from streamweave_lab.connectors.files.web.pages import refuse_web_page
from streamweave_lab.state.file_errors import explain_errors
from streamweave_lab.state.system_files import open_to_read

STDIN = Path("-")

_POLL_MILLISECONDS = 20
"""After how many milliseconds the reader of a silent pipe checks whether it should stop."""


def locate(path: str | os.PathLike[str], storage_options: Mapping[str, Any] | None = None) -> Path | Url:
    """Return a Url, STDIN for "-", or a Path with its "~" expanded. Raises: as `Url.check`."""
    text = os.fspath(path)
    if text.startswith("file://"):
        from urllib.request import url2pathname

        return Path(url2pathname(text.removeprefix("file://")))
    if not is_url(text):
        return Path(os.path.expanduser(text))  # noqa: PTH111 - Path's method fails for a name such as "~$book.xlsx"
    url = Url(text, storage_options)
    url.check()
    return url


def is_pipe(place: Path | Url) -> bool:
    """Return whether a place can be read only once: standard input, a named pipe or a terminal."""
    return isinstance(place, Path) and (place == STDIN or place.is_fifo() or place.is_char_device())


class Content:
    """The unpacked bytes of one place. Its attributes carry options to the code that parses them, and findings back."""

    def __init__(self, place: Path | Url) -> None:
        self.place = place
        self.name = "standard input" if place == STDIN else str(place)
        """The name for messages and checkpoints. It has no credentials."""
        self.compression: str | None = None
        """The compression that was found, once reading has begun."""
        self.estimated_records: float | None = None
        """About how many records it has, once its reader can tell."""
        self.added_columns: Mapping[str, Any] = {}
        """Columns that each row gets unless it has them: those from folders such as `month=7`, and the file's name."""
        self.warn: Callable[[str, str], None] = warn_nobody
        """Gets the event and the message of each warning, such as a retry, in the thread that reads."""
        self.wants_data = False
        """Whether every HTML page is refused. If False, only a login page or a page at an address like a.csv is."""
        self.guesses_encoding = False
        """Whether the reader guesses the encoding of this text. Then the charset of a web server is obeyed."""
        self.is_pooled = False
        """Whether it is one of many files, which cannot all stay open, and so is read through a PooledFile."""
        self.max_records_at_once = sys.maxsize
        """How many records its reader should make at once, at most, so that many open files fit in memory."""
        self.is_sample = False
        """Whether it is opened only for what it shows about the format of all files, so that no record is needed."""
        self.is_among_few = False
        """Whether the file is read alone or in turns with a few others, so that its reader may take more memory."""
        self._size: FileSize | None = None

    def estimate_records(self, records: int, offset: int) -> None:
        """Extrapolate `estimated_records` of a local file from the `records` in its first `offset` unpacked bytes."""
        if self._size is None and isinstance(self.place, Path) and not is_pipe(self.place):
            self._size = FileSize(self.place)
        if self._size is not None and offset and (size := self._size.unpacked):
            self.estimated_records = records * max(1.0, size / offset)

    def chunks(self, stop: Event) -> Generator[bytes, None, None]:
        """Yield the bytes from the beginning, as they come. No chunk is empty. Raises: OSError; ValueError."""
        with ExitStack() as stack:
            file, chunks = self._open(stack, stop)
            if self.compression == "zip":
                chunks = unzip(file or stack.enter_context(temporary_copy(chunks, stop)), self.name)
            yield from chunks

    @contextmanager
    def seekable(self, stop: Event) -> Iterator[IO[bytes]]:
        """Give the bytes as a file that can seek; a temporary one if need be. A workbook is not unzipped."""
        with ExitStack() as stack:
            file, chunks = self._open(stack, stop)
            file = file or stack.enter_context(temporary_copy(chunks, stop))
            if self.compression == "zip" and is_workbook(file):
                self.compression = None
            elif self.compression == "zip":
                file = stack.enter_context(temporary_copy(unzip(file, self.name), stop))
            file.seek(0)
            yield file

    def _open(self, stack: ExitStack, stop: Event) -> tuple[IO[bytes] | None, Iterator[bytes]]:
        """Open the place, and detect its compression. `stack` closes what is opened.

        Return a file and an iterator of chunks, which are two ways to the same bytes. The file is None unless it can
        seek. The bytes are unpacked, except for zip, which needs a file that can seek.
        """
        place = self.place
        may_block = is_pipe(place)
        if isinstance(place, Url) and place.is_web:
            return None, self._download(place, stack, stop)
        if isinstance(place, Url):
            file, can_seek = stack.enter_context(place.open(stop, self.warn))
        else:
            with self._explain_errors():
                file = stack.enter_context(_open_local(place, is_pooled=self.is_pooled))
            can_seek = not may_block
        self.compression, chunks = recognise(self._read(file, stop, may_block=may_block))
        if self.compression is not None and self.compression != "zip":
            return None, unpack(chunks, self.compression, self.name)
        if isinstance(place, Url):
            file = _ExplainedFile(file, place)  # type: ignore[assignment]  # it passes every method on
        return (file if can_seek else None), chunks

    def _download(self, url: Url, stack: ExitStack, stop: Event) -> Iterator[bytes]:
        """Return the chunks of a web address, unpacked except for zip. An unwanted HTML page raises an error."""
        download = stack.enter_context(url.download(stop, self.warn))

        def read() -> Generator[bytes, None, None]:
            with url.explain_errors(), closing(download.chunks()) as chunks:
                for chunk in chunks:
                    check_stop(stop)
                    yield chunk

        chunks = refuse_web_page(download, stack.enter_context(closing(read())), self.name, wants_data=self.wants_data)
        self.compression, chunks = recognise(chunks)
        if self.compression is None and self.guesses_encoding:
            content_type = download.headers.get("Content-Type", "")
            return apply_declared_charset(
                chunks, content_type, self.name, lambda message: self.warn("source.charset", message)
            )
        if self.compression is None or self.compression == "zip":
            return chunks
        return unpack(chunks, self.compression, self.name)

    def _read(self, file: IO[bytes], stop: Event, *, may_block: bool) -> Iterator[bytes]:
        """Yield the raw chunks of a file. A pipe (`may_block`) is polled first, so that `stop` is noticed."""
        with self._explain_errors():
            while True:
                check_stop(stop)
                chunk = _read_if_ready(file, may_block=may_block)
                if chunk == b"":
                    return
                if chunk is not None:
                    yield chunk

    def _explain_errors(self) -> AbstractContextManager[None]:
        return self.place.explain_errors() if isinstance(self.place, Url) else explain_errors(self.name, "read")


class Pipe(Content):
    """Standard input or a named pipe. With `follow`, the bytes of all its writers, one after the other."""

    def __init__(self, path: Path, *, follow: bool) -> None:
        super().__init__(path)
        self._follow = follow
        self.finish = Event()
        """Set this to read only what is in the pipe now. InterruptedError follows if the writer has not ended."""
        self.was_emptied = False
        """Whether the pipe was found empty after `finish`."""

    def _read(self, file: IO[bytes], stop: Event, *, may_block: bool) -> Iterator[bytes]:
        """Yield the raw chunks until the writer ends; with `follow`, until `finish` or `stop` is set."""
        final_reads_left = 2  # one empties the system's buffer, and the next shows whether the writer has more
        while final_reads_left and not self.was_emptied:
            check_stop(stop)
            is_finishing = self.finish.is_set()
            with self._explain_errors():
                chunk = _read_if_ready(file, may_block=may_block)
            if is_finishing:
                final_reads_left -= 1
                self.was_emptied = not chunk
            if chunk:
                yield chunk
            elif chunk == b"":  # the writer has ended; None would mean that it is only silent
                if is_finishing or not self._follow:
                    return
                # Wait for the next writer. The pipe stays open, because a writer fails while there is no reader.
                stop.wait(_POLL_MILLISECONDS / 1000)
        raise InterruptedError("the run takes in nothing new")


class _ExplainedFile:
    """A remote file whose errors have no credentials, also when a library reads it."""

    def __init__(self, file: IO[bytes], url: Url) -> None:
        self._file, self._url = file, url

    def read(self, size: int = -1) -> bytes:
        with self._url.explain_errors():
            return self._file.read(size)

    def __getattr__(self, name: str) -> Any:
        return getattr(self._file, name)


@contextmanager
def temporary_copy(chunks: Iterator[bytes], stop: Event) -> Iterator[IO[bytes]]:
    """Give a temporary file with all chunks, for a format that has its index at its end."""
    with TemporaryFile() as file:
        for chunk in chunks:
            check_stop(stop)
            with explain_errors(f"a temporary copy in {gettempdir()}", "written", what="a TMPDIR"):
                file.write(chunk)
        file.seek(0)
        yield file


def check_stop(stop: Event) -> None:
    """Raise InterruptedError if the source was closed."""
    if stop.is_set():
        raise InterruptedError("the source was closed")


def _open_local(path: Path, *, is_pooled: bool) -> IO[bytes]:
    if is_pooled:
        return cast("IO[bytes]", PooledFile(path))
    if path == STDIN:
        return os.fdopen(os.dup(sys.stdin.fileno()), "rb", buffering=0)
    if path.is_fifo() and sys.platform == "linux":  # a plain open waits for a writer, and cannot be stopped
        return os.fdopen(os.open(path, os.O_RDONLY | os.O_NONBLOCK), "rb", buffering=0)
    return open_to_read(path)


def _read_if_ready(file: IO[bytes], *, may_block: bool) -> bytes | None:
    """Return the next chunk; b"" at the end; None if a pipe has nothing yet."""
    if may_block and not _is_readable(file):
        return None
    return file.read(CHUNK_BYTES)


def _is_readable(file: IO[bytes]) -> bool:
    """Wait briefly for a pipe, and return whether a read would not block."""
    if not hasattr(select, "poll"):  # on Windows the read itself waits
        return True
    poller = select.poll()
    poller.register(file, select.POLLIN)
    return bool(poller.poll(_POLL_MILLISECONDS))
