"""Download: the bytes of one version of a file on a web server, however often the connection is lost."""

from __future__ import annotations

import io
import re
from collections.abc import Generator, Iterator, Mapping
from contextlib import closing
from hashlib import sha256
from itertools import chain
from typing import Any, NamedTuple

from streamweave_lab.connector_base.http_rules import parse_http_date
from streamweave_lab.connectors.files.compression import PIECE, unpack
from streamweave_lab.connectors.files.web.client import Answer, Client
from streamweave_lab.connectors.files.web.errors import DownloadError, OutageError
from streamweave_lab.connectors.files.web.retries import Retries

_CHANGED = "it has changed on the server while it was read; read it again from its beginning"
_SHORT_JUMP = 2**18
"""Up to so many bytes are quicker to read than to skip with a new request."""
_CODINGS = {"gzip": "gzip", "x-gzip": "gzip", "deflate": "deflate", "zstd": "zstd"}


class _Version(NamedTuple):
    """The headers of an answer that identify its file."""

    etag: str | None
    modified: str | None
    size: int | None

    def contradicts(self, other: _Version) -> bool:
        return any(None not in pair and pair[0] != pair[1] for pair in zip(self, other, strict=True))


class _NoRangeError(OutageError):
    """The rest of the file cannot be asked for."""


class Download:
    """The file at `address`. Making this sends the first request. Raises: DownloadError; InterruptedError."""

    def __init__(self, client: Client, address: str, retries: Retries) -> None:
        self._client, self._address, self._retries = client, address, retries
        # A body that the server packs for each request anew has no ranges.
        self._asked = {"accept-encoding": "gzip" if "gzip" in client.headers.get("accept-encoding", "") else "identity"}
        self._reached = 0
        """The furthest place that an answer has come to. Bytes before it do not end an outage."""
        self._unread: Answer | None = None
        self._unread = answer = self._get({})
        self.headers, self.redirected_to = answer.headers, answer.redirected_to
        self.accept = client.headers.get("accept", "")
        """The types of content that the user has asked for."""
        self._version = self._version_of(answer)
        self._validator = None if "range" in client.headers else _validator(answer.headers)

    @property
    def can_seek(self) -> bool:
        """Whether the server offers ranges of this very version of the file."""
        is_offered = self.headers.get("Accept-Ranges") == "bytes" and "Content-Encoding" not in self.headers
        return is_offered and self._validator is not None and self._version.size is not None

    def as_file(self) -> io.BufferedReader:
        """Return a file that asks for the ranges that are read. It needs `can_seek`."""
        return io.BufferedReader(_RangeFile(self, self._version.size or 0), PIECE)

    def pieces(self) -> Generator[bytes, None, None]:
        """Yield the file once, without its Content-Encoding. Raises: DownloadError; OSError; InterruptedError.

        Where no range continues it, it is fetched again, and must begin with the bytes that were yielded.
        """
        sent, digest = 0, sha256()
        while True:
            try:
                answer, self._unread = self._unread or self._get({}), None
                with closing(answer), closing(self._body(answer, 0)) as body:
                    if self._version.contradicts(self._version_of(answer)):
                        raise DownloadError(_CHANGED)
                    for piece in _after(_decoded(body, answer.headers), sent, digest.digest()):
                        sent += len(piece)
                        digest.update(piece)
                        yield piece
            except _NoRangeError as outage:
                self._validator = None
                self._retries.wait_after(outage)
            else:
                return

    def pieces_from(self, offset: int) -> Generator[bytes, None, None]:
        """Yield the file from `offset` on. It needs `can_seek`. Raises: DownloadError; InterruptedError."""
        first, self._unread, self._reached = self._unread, None, offset
        if first is not None and offset:
            first.close()
        yield from self._body(first if first and not offset else self._range(offset), offset)

    def close(self) -> None:
        """Release the connection, if nothing was read."""
        if self._unread is not None:
            self._unread.close()

    def _get(self, headers: Mapping[str, str]) -> Answer:
        while True:
            try:
                return self._client.get(self._address, {**self._asked, **headers})
            except OutageError as outage:
                self._retries.wait_after(outage)

    def _body(self, answer: Answer, offset: int) -> Generator[bytes, None, None]:
        """Yield the body as it was sent, from `offset` on, and continue it by ranges."""
        while True:
            began, size, outage = offset, self._version_of(answer).size, None
            with closing(answer):
                try:
                    while data := answer.read():
                        offset += len(data)
                        if offset > self._reached:
                            self._reached = offset
                            self._retries.succeeded()
                        for at in range(0, len(data), PIECE):
                            yield data[at : at + PIECE]
                except OutageError as error:
                    outage = error
            if offset == size or (size is None and outage is None):
                return
            if outage is not None or answer.status != 206 or offset == began:  # else the server limits its ranges
                reason = f"{outage or 'the answer ended'} after {offset:,} bytes"
                if self._validator is None:
                    raise _NoRangeError(reason)
                self._retries.wait_after(OutageError(reason))
            answer = self._range(offset)

    def _range(self, offset: int) -> Answer:
        """Ask for the rest of the same version. Raises: _NoRangeError; DownloadError."""
        refused = _NoRangeError("the server does not send the rest of the file")
        try:
            answer = self._get({"range": f"bytes={offset}-", "if-range": self._validator or ""})
        except DownloadError as error:
            raise refused if error.status in (400, 412, 416, 501) else error from None
        has_changed = self._version.contradicts(self._version_of(answer))
        is_rest = re.fullmatch(rf"bytes {offset}-\d+/\d+", answer.headers.get("Content-Range", ""))
        is_coded_alike = answer.headers.get("Content-Encoding") == self.headers.get("Content-Encoding")
        if answer.status == 206 and is_rest and is_coded_alike and not has_changed:
            return answer
        answer.close()
        raise DownloadError(_CHANGED) if has_changed else refused

    def _version_of(self, answer: Answer) -> _Version:
        headers = answer.headers
        size = headers.get("Content-Length", "")
        if answer.status == 206 and "range" not in self._client.headers:
            size = headers.get("Content-Range", "").rpartition("/")[2]
        etag = headers.get("ETag")
        modified = None if etag else headers.get("Last-Modified")  # it differs between the mirrors of one file
        return _Version(etag and etag.removeprefix("W/"), modified, int(size) if size.isdecimal() else None)


def _validator(headers: Mapping[str, str]) -> str | None:
    """Return a value for If-Range that changes with each byte of the file (RFC 9110, 13.1.5), if there is one."""
    if headers.get("Accept-Ranges") == "none":
        return None
    if etag := headers.get("ETag"):
        return None if etag.startswith("W/") else etag
    modified, sent = parse_http_date(headers.get("Last-Modified")), parse_http_date(headers.get("Date"))
    return headers["Last-Modified"] if modified is not None and sent is not None and sent - modified >= 1 else None


def _decoded(pieces: Iterator[bytes], headers: Mapping[str, str]) -> Iterator[bytes]:
    for coding in reversed(headers.get("Content-Encoding", "").lower().replace(",", " ").split()):
        if coding in _CODINGS:
            pieces = unpack(pieces, _CODINGS[coding], "the server's answer")
        elif coding in ("br", "compress"):  # other words here, such as "utf-8", are mistakes that change no byte
            raise DownloadError(f"the server packs it with {coding}, unasked; download it with another program")
    return pieces


def _after(pieces: Iterator[bytes], count: int, digest: bytes) -> Iterator[bytes]:
    """Return the pieces after the first `count` bytes. Raises: DownloadError unless those have this digest."""
    found, rest = sha256(), b""
    while count and (piece := next(pieces, b"")):
        found.update(piece[:count])
        rest, count = piece[count:], max(0, count - len(piece))
    if found.digest() != digest:
        raise DownloadError(_CHANGED)
    return chain([rest] if rest else [], pieces)


class _RangeFile(io.RawIOBase):
    """Reads on in one answer, and asks for a new range after each jump."""

    def __init__(self, download: Download, size: int) -> None:
        self._download, self._size = download, size
        self._offset, self._held = 0, b""
        self._pieces = download.pieces_from(0)

    def readable(self) -> bool:
        return True

    def seekable(self) -> bool:
        return True

    def seek(self, offset: int, whence: int = io.SEEK_SET) -> int:
        offset = max(0, offset + (0, self._offset, self._size)[whence])
        if 0 < offset - self._offset <= _SHORT_JUMP and offset <= self._size:
            while self._offset < offset:
                self.read(offset - self._offset)
        elif offset != self._offset:
            self._pieces.close()
            self._offset, self._held, self._pieces = offset, b"", self._download.pieces_from(offset)
        return offset

    def readinto(self, buffer: Any) -> int:
        if self._offset >= self._size:
            return 0
        data = self._held or next(self._pieces)
        count = min(len(data), len(buffer))
        buffer[:count], self._held = data[:count], data[count:]
        self._offset += count
        return count

    def close(self) -> None:
        self._pieces.close()
        super().close()


__all__ = ["Download"]
