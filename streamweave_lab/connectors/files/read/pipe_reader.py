"""PipeReader: reads the lines of standard input or a named pipe, which cannot be read twice."""

from __future__ import annotations

from contextlib import closing, suppress
from pathlib import Path
from typing import TYPE_CHECKING, Any

from streamweave_lab.clock import SYSTEM_CLOCK
from streamweave_lab.connectors.files.byte_input import THREAD_WAIT, SlowInput
from streamweave_lab.connectors.files.places import STDIN, Pipe
from streamweave_lab.connectors.files.read import text_file
from streamweave_lab.connectors.files.read.text_reader import NewText, TextReader

if TYPE_CHECKING:
    from streamweave_lab.connector_base.splits.split import Steps
    from streamweave_lab.connector_base.splits.splits import Splits
    from streamweave_lab.connectors.files.file_set import FileSet
    from streamweave_lab.connectors.formats.findings import Findings

_SAMPLE_WAIT = 0.1
"""How many seconds the first lines of a pipe wait for more, so that the parser gets a useful sample."""
_LONGEST_WAIT = 0.05
"""After how many seconds to look again at a pipe that has been silent for long."""
_LAST_BYTES = 8 * 2**20
"""How many unpacked bytes of a pipe are parsed at once when the run ends. Only compressed input comes near this."""
_COUNTED_BYTES = 6 * text_file.PIECE
"""How many more bytes of a pipe are parsed to count what is lost: those read ahead, and the system's buffer."""
_LAST_WAIT = 2.0
"""How many seconds the end of a run waits for the thread that reads a pipe. On Windows, a read cannot be stopped."""


class PipeReader(TextReader):
    """With `follow`, it waits for the next writer of a named pipe."""

    def __init__(self, files: FileSet, splits: Splits, findings: Findings, new_text: NewText) -> None:
        super().__init__(files, splits, findings, new_text)
        (pipe,) = files.find().files.values()
        self._content = Pipe(Path(str(pipe.place)), follow=files.follow and pipe.place != STDIN)
        self._text, self._split = new_text(pipe, self._content.name), splits.add(pipe.name)
        self._split.steps = self._read()
        splits.wake(self._split)
        self._left_bytes = False
        self._file: SlowInput | None = None

    def restore(self, state: dict[str, Any]) -> None:
        """Warn that a pipe cannot go back to a checkpoint."""
        text = f"{self._content.name} cannot be read again, so lines that were read after the checkpoint are lost"
        self._node.tell("source.lines_lost", f"{text}; to avoid this, write them to a file and follow it", "warning")

    def _read(self) -> Steps[None]:
        file = self._file = SlowInput(self._content)
        text = self._text
        first = last = SYSTEM_CLOCK.now()  # the writer lives in real time, also if the run does not
        while (piece := file.read(text_file.PIECE)) != b"":
            now = SYSTEM_CLOCK.now()
            if piece:
                first, last = now if file.offset == len(piece) else first, now
                text.feed(piece, file)
            elif now - first >= _SAMPLE_WAIT:
                text.parse_whole_lines()
                if now - last >= text_file.QUIET_AFTER:
                    text.flush(ended=False)
            self._hand_over(text, self._split)
            yield 0 if piece else min(_LONGEST_WAIT, THREAD_WAIT + (now - last) / 4)
        text.flush(ended=True)
        self._hand_over(text, self._split)

    def stop_reading(self) -> int:
        """Parse the whole lines that were read ahead or are in the pipe now. Raises: OSError; ValueError."""
        file, text = self._file, self._text
        if file is None:
            return 0
        self._content.finish.set()
        last_offset, heard_at = file.offset + _LAST_BYTES, SYSTEM_CLOCK.now()
        piece = None
        with suppress(InterruptedError):
            while piece != b"" and file.offset < last_offset and SYSTEM_CLOCK.now() - heard_at < _LAST_WAIT:
                if piece := file.read(text_file.PIECE):
                    text.feed(piece, file)
                    heard_at = SYSTEM_CLOCK.now()
        has_ended = piece == b""
        if not has_ended:
            # A decompressor may hold bytes back.
            self._left_bytes = not self._content.was_emptied or file.compression is not None
            text.parse_whole_lines()
        text.flush(ended=has_ended)
        self._splits.settle()
        self._hand_over(text, self._split)
        self._splits.wake(self._split)
        return len(self._split.items)

    def close(self) -> None:
        """Close the pipe, and count the lines that were written to it and not sent."""
        file, self._file = self._file, None
        if file is None:
            return
        text, has_more = self._text, self._left_bytes
        with closing(file), suppress(OSError, ValueError):  # an error of the pipe does not matter any more
            last_offset = file.offset + _COUNTED_BYTES
            while file.offset < last_offset and (piece := file.read(text_file.PIECE)):
                has_more = True
                text.feed(piece, file)
            text.parse_whole_lines()
        if items := max(len(self._split.items) + len(text.ready) + text.has_rest, int(has_more)):
            self._node._outbox_for("tell").left_in_pipe(items)
            said = f"the run has ended, and some lines that were written to {self._content.name} were not sent"
            self._node.tell("source.lines_lost", f"{said}; to avoid this, end the writer first", "warning")
