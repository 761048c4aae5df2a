"""The unpacked bytes of a file, read piece by piece, and the fingerprint by which the file is recognised later."""

from __future__ import annotations

import os
from collections.abc import Iterator
from hashlib import sha256
from typing import TYPE_CHECKING, Any, NamedTuple

from streamweave_lab.connector_base.read_ahead import ReadAhead
from streamweave_lab.connectors.files.compression import HEAD, PIECE, compression_of, unpack, unzip
from streamweave_lab.connectors.files.pooled_file import PooledFile
from streamweave_lab.state.file_errors import explain_errors, explained
from streamweave_lab.state.system_files import open_to_read

if TYPE_CHECKING:
    from pathlib import Path

    from streamweave_lab.connector_base.splits.split import Steps
    from streamweave_lab.connectors.files.places import Content

EDGE = 1024
"""How many bytes at each end of the part that was read are in a fingerprint."""
THREAD_WAIT = 0.002
"""After how many seconds to ask a thread again that has nothing yet."""


class Fingerprint(NamedTuple):
    """Identifies the first `read` bytes of a file by digests of their two ends."""

    read: int
    head: str
    tail: str | None
    """None in a checkpoint of version 1."""

    @classmethod
    def of(cls, read: int, head: bytes, tail: bytes) -> Fingerprint:
        """Return the fingerprint of `read` bytes with these ends."""
        return cls(read, sha256(head).hexdigest(), sha256(tail).hexdigest())

    def fits_head(self, head: bytes) -> bool:
        """Return whether a file that begins with `head` could have this fingerprint."""
        return sha256(head[: self.read]).hexdigest() == self.head

    def difference(self, found: Fingerprint) -> str:
        """Return how a file differs from the one that was read, as words after its name, or ""."""
        if found.read < self.read:
            return f"has {found.read} bytes, but {self.read} had been read when the checkpoint was made"
        if found.head != self.head:
            return "does not begin as it did when the checkpoint was made"
        if self.tail not in (None, found.tail):
            return f"has other text before byte {self.read} than it had when the checkpoint was made"
        return ""


NOTHING_READ = Fingerprint.of(0, b"", b"")


class ByteInput:
    """Reads unpacked bytes, and keeps both ends of the part before `offset`."""

    offset = 0
    head = tail = _rest = b""
    compression: str | None = None

    @property
    def fingerprint(self) -> Fingerprint:
        """The fingerprint of the bytes before `offset`."""
        return Fingerprint.of(self.offset, self.head, self.tail)

    def read(self, size: int) -> bytes | None:
        """Return at most `size` bytes; b"" at the end; None if they have not come yet. Raises: OSError; ValueError."""
        piece = self._rest or self._next(size)
        if piece:
            piece, self._rest = piece[:size], piece[size:]
            self.offset += len(piece)
            self.head += piece[: EDGE - len(self.head)]
            self.tail = (self.tail + piece[-EDGE:])[-EDGE:]
        return piece

    def read_to(self, offset: int, into: bytearray | None = None) -> Steps[None]:
        """Read up to `offset`, or to the end if that comes first."""
        while self.offset < offset and (piece := self.read(min(PIECE, offset - self.offset))) != b"":
            if piece and into is not None:
                into += piece
            if self.offset < offset:
                yield 0 if piece else THREAD_WAIT

    def skip_to(self, offset: int) -> Steps[None]:
        """Continue at `offset`, or at the end if that comes first."""
        return self.read_to(offset)

    def close(self) -> None:
        """Release the file. Calling this twice is harmless."""
        raise NotImplementedError

    def _next(self, size: int) -> bytes | None:
        raise NotImplementedError


class LocalInput(ByteInput):
    """A regular file. It is read without a thread, so that a run in virtual time is the same each time."""

    def __init__(self, path: Path, *, is_pooled: bool = False) -> None:
        """A pooled file may be shut between two reads, so it cannot be read on after it was deleted."""
        self._path = path
        self._pieces: Iterator[bytes] | None = None
        with explain_errors(path, "read"):
            self._file: Any = PooledFile(path) if is_pooled else open_to_read(path)

    def stat(self) -> os.stat_result:
        """Return the facts of the open file, also if it was renamed or deleted."""
        return self._file.stat() if isinstance(self._file, PooledFile) else os.fstat(self._file.fileno())

    def skip_to(self, offset: int) -> Steps[None]:
        """Continue at any `offset`, or at the end if that comes first. Call this before the first `read`."""
        head = self._bytes_at(0, EDGE)
        self.compression, self._pieces, self._rest = compression_of(head[:HEAD]), None, b""
        if self.compression is None:
            self.offset = min(offset, self.stat().st_size)
            self.head = head[: self.offset]
            self.tail = self._bytes_at(max(0, self.offset - EDGE), min(EDGE, self.offset))
            return
        self.offset, self.head, self.tail = self._file.seek(0), b"", b""
        if self.compression == "zip":
            self._pieces = unzip(self._file, self._path)
        else:
            self._pieces = unpack(self._packed(), self.compression, self._path)
        yield from self.read_to(offset)

    def _packed(self) -> Iterator[bytes]:
        offset = 0
        while piece := self._bytes_at(offset, PIECE):
            offset += len(piece)
            yield piece

    def is_compressed(self) -> bool:
        """Return whether the file is compressed."""
        return compression_of(self._bytes_at(0, HEAD)) is not None

    def has_head_of(self, known: Fingerprint) -> bool:
        """Return whether a file that is not compressed begins as the one with this fingerprint."""
        return known.fits_head(self._bytes_at(0, EDGE))

    def read_unless_rewritten(self, size: int) -> bytes | None:
        """Read, but return None if the bytes before have changed: the piece then belongs to other text."""
        start, head, tail = self.offset - len(self.tail), self.head, self.tail
        piece = self.read(size)
        if self.compression or (self._bytes_at(0, len(head)), self._bytes_at(start, len(tail))) == (head, tail):
            return piece
        return None

    def close(self) -> None:
        """Close the file."""
        self._pieces = None
        self._file.close()

    def _next(self, size: int) -> bytes:
        return self._bytes_at(self.offset, size) if self._pieces is None else next(self._pieces, b"")

    def _bytes_at(self, offset: int, size: int) -> bytes:
        try:
            self._file.seek(offset)
            data: bytes = self._file.read(size)
        except OSError as error:
            raise explained(self._path, "read", error) from error
        return data


class SlowInput(ByteInput):
    """A URL or a pipe, which a thread reads."""

    def __init__(self, content: Content) -> None:
        self._content, self._ahead = content, ReadAhead(content.pieces, most=4)

    def close(self) -> None:
        """End the thread."""
        self._ahead.close()

    def _next(self, size: int) -> bytes | None:
        piece = self._ahead.take()
        self.compression = self._content.compression
        return b"" if self._ahead.ended else piece
