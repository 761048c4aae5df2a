"""PipeReader: the reader of a text source whose path is standard input or a named pipe.

A thread reads the bytes, a `TextFile` parses them, and the items wait in one queue (a *split*) until they are sent. A
pipe cannot be read twice, so the end of a run needs care. On a drain or suspend, `stop_reading` parses what is still in
the pipe, so that it can be sent. `close` then counts and reports whatever is lost.
"""

from __future__ import annotations

from contextlib import closing, suppress
from pathlib import Path
from typing import TYPE_CHECKING, Any

from streamweave_lab.connectors.files.byte_input import THREAD_POLL_SECONDS, ThreadedInput
from streamweave_lab.connectors.files.places import STDIN, Pipe
from streamweave_lab.connectors.files.read import text_file
from streamweave_lab.connectors.files.read.text_reader import NewText, TextReader
from streamweave_lab.helpers.clock import SYSTEM_CLOCK

if TYPE_CHECKING:
    from streamweave_lab.connector_base.splits.split import Steps
    from streamweave_lab.connector_base.splits.splits import Splits
    from streamweave_lab.connectors.files.file_set import FileSet
    from streamweave_lab.connectors.formats.findings import Findings

_SAMPLE_WAIT = 0.1
"""How many seconds the first lines of a pipe wait for more, so that the parser gets a useful sample."""
_LONGEST_WAIT = 0.05
"""The longest wait between two polls of a silent pipe, in seconds."""
_FINAL_READ_BYTES = 8 * 2**20
"""How many unpacked bytes of a pipe are parsed at once when the run ends. Only compressed input comes near this."""
_COUNTED_BYTES = 6 * text_file.CHUNK_BYTES
"""How many more bytes of a pipe are parsed to count what is lost: those read ahead, and the system's buffer."""
_FINAL_WAIT = 2.0
"""How many seconds the end of a run waits for the thread that reads a pipe. On Windows, a read cannot be stopped."""


class PipeReader(TextReader):
    """Reads a pipe until its writer closes it. With `follow`, it then waits for the next writer of a named pipe."""

    def __init__(self, files: FileSet, splits: Splits, findings: Findings, new_text: NewText) -> None:
        super().__init__(files, splits, findings, new_text)
        (pipe,) = files.find().files.values()
        self._content = Pipe(Path(str(pipe.place)), follow=files.follow and pipe.place != STDIN)
        self._text = new_text(pipe, self._content.name)
        self._split = splits.add(pipe.name)
        self._split.steps = self._read()  # `splits` advances this generator when it needs items
        splits.wake(self._split)
        self._has_left_bytes = False
        """Whether `stop_reading` may have left bytes unread."""
        self._file: ThreadedInput | None = None

    def restore(self, state: dict[str, Any]) -> None:
        """Warn that a pipe cannot go back to a checkpoint."""
        text = f"{self._content.name} cannot be read again, so lines that were read after the checkpoint are lost"
        self._node.tell("source.lines_lost", f"{text}; to avoid this, write them to a file and follow it", "warning")

    def _read(self) -> Steps[None]:
        """Parse bytes as they arrive, and yield the seconds to wait. The wait grows while the pipe is silent.

        Here and below, `file.read` returns None if no bytes have come yet, and b"" at the end of the pipe.
        """
        file = self._file = ThreadedInput(self._content)
        text = self._text
        first_bytes_at = last_bytes_at = SYSTEM_CLOCK.now()  # the writer lives in real time, also if the run does not
        while (chunk := file.read(text_file.CHUNK_BYTES)) != b"":
            now = SYSTEM_CLOCK.now()
            if chunk:
                if file.offset == len(chunk):  # these are the first bytes
                    first_bytes_at = now
                last_bytes_at = now
                text.feed(chunk, file)
            elif now - first_bytes_at >= _SAMPLE_WAIT:
                text.parse_whole_lines()
                if now - last_bytes_at >= text_file.QUIET_AFTER:
                    text.flush(ended=False)  # the parser gives up waiting for more lines of a record
            self._hand_over(text, self._split)  # moves the parsed items to the split
            yield 0 if chunk else min(_LONGEST_WAIT, THREAD_POLL_SECONDS + (now - last_bytes_at) / 4)
        text.flush(ended=True)
        self._hand_over(text, self._split)

    def stop_reading(self) -> int:
        """Parse the whole lines that were read ahead or are in the pipe now. Return how many items wait to be sent.

        Raises: OSError; ValueError.
        """
        file, text = self._file, self._text
        if file is None:
            return 0
        self._content.finish.set()  # the thread reads only what is in the pipe now; then InterruptedError follows
        last_offset = file.offset + _FINAL_READ_BYTES
        last_bytes_at = SYSTEM_CLOCK.now()
        chunk = None
        with suppress(InterruptedError):
            while chunk != b"" and file.offset < last_offset and SYSTEM_CLOCK.now() - last_bytes_at < _FINAL_WAIT:
                if chunk := file.read(text_file.CHUNK_BYTES):
                    text.feed(chunk, file)
                    last_bytes_at = SYSTEM_CLOCK.now()
        has_ended = chunk == b""
        if not has_ended:
            # A decompressor may hold bytes back.
            self._has_left_bytes = not self._content.was_emptied or file.compression is not None
            text.parse_whole_lines()
        text.flush(ended=has_ended)
        self._splits.settle()  # removes the items that were sent from the split
        self._hand_over(text, self._split)
        self._splits.wake(self._split)
        return len(self._split.items)

    def close(self) -> None:
        """Close the pipe, and count the lines that were written to it and not sent."""
        file, self._file = self._file, None
        if file is None:
            return
        text, has_more = self._text, self._has_left_bytes
        with closing(file), suppress(OSError, ValueError):  # an error of the pipe does not matter any more
            last_offset = file.offset + _COUNTED_BYTES
            while file.offset < last_offset and (chunk := file.read(text_file.CHUNK_BYTES)):
                has_more = True
                text.feed(chunk, file)
            text.parse_whole_lines()
        lost_items = len(self._split.items) + len(text.ready)  # handed over, or only parsed
        if text.has_unparsed:  # an unfinished line
            lost_items += 1
        if has_more:
            lost_items = max(lost_items, 1)
        if lost_items:
            self._node._outbox_for("tell").left_in_pipe(lost_items)  # the engine counts them as dropped
            message = f"the run has ended, and some lines that were written to {self._content.name} were not sent"
            self._node.tell("source.lines_lost", f"{message}; to avoid this, end the writer first", "warning")
