"""Download: the bytes of one version of a file on a web server, however often the connection is lost.

The file sources read it in a thread, either once from start to end (`chunks` yields blocks of bytes), or as a seekable
file (`as_file`). After a lost connection, the download continues in one of two ways:

- If the server has a validator for the file (a strong ETag or a date), it asks for the remaining bytes with a Range.
- Otherwise it fetches the file again, skips what it has yielded, and checks by a hash that those bytes are the same.

If the file has changed in between, the download fails, so two versions are never mixed.
"""

from __future__ import annotations

import io
import re
from collections.abc import Generator, Iterator, Mapping
from contextlib import closing
from hashlib import sha256
from http import HTTPStatus
from itertools import chain
from typing import Any, NamedTuple

from streamweave_lab.connector_base.http_rules import parse_http_date
from streamweave_lab.connectors.files.compression import CHUNK_BYTES, unpack
from streamweave_lab.connectors.files.web.client import Answer, Client
from streamweave_lab.connectors.files.web.errors import DownloadError, OutageError
from streamweave_lab.connectors.files.web.retries import Retries

_FILE_HAS_CHANGED = "it has changed on the server while it was read; read it again from its beginning"
_SHORT_JUMP_BYTES = 2**18
"""Up to so many bytes are quicker to read than to skip with a new request."""
_RANGE_REFUSALS = (400, 412, 416, 501)
"""The statuses with which servers turn down a request for a range."""
_COMPRESSION_BY_CODING = {"gzip": "gzip", "x-gzip": "gzip", "deflate": "deflate", "zstd": "zstd"}


class _Version(NamedTuple):
    """The headers of an answer that identify its file."""

    etag: str | None
    modified: str | None
    size: int | None

    def contradicts(self, other: _Version) -> bool:
        """Return whether a field that both versions know differs."""
        pairs = zip(self, other, strict=True)
        return any(ours is not None and theirs is not None and ours != theirs for ours, theirs in pairs)


class _NoRangeError(OutageError):
    """The download cannot continue by a range, so it has to begin again."""


class Download:
    """The file at `address`. The constructor sends the first request. Raises: DownloadError; InterruptedError."""

    def __init__(self, client: Client, address: str, retries: Retries) -> None:
        self._client = client
        self._address = address
        self._retries = retries
        """Waits between tries. Its `wait_after` raises DownloadError when an outage has lasted too long."""
        # Ask for compression only if the user does: a body that is compressed for each request anew has no ranges.
        user_wants_gzip = "gzip" in client.headers.get("accept-encoding", "")
        self._own_headers = {"accept-encoding": "gzip" if user_wants_gzip else "identity"}
        self._furthest_offset = 0
        """The highest offset received so far. Only bytes beyond it count as progress, which ends an outage."""
        answer = self._get({})
        self._unread_answer: Answer | None = answer
        """The answer to the first request, until its body is read."""
        self.headers = answer.headers
        self.redirected_to = answer.redirected_to
        self.accept = client.headers.get("accept", "")
        """The types of content that the user has asked for."""
        self._version = self._version_of(answer)
        # If the user has set a Range header, the part that it names is the whole download.
        self._validator = None if "range" in client.headers else _validator(answer.headers)
        """The value for the header If-Range; None if the download cannot continue by ranges."""

    @property
    def can_seek(self) -> bool:
        """Whether the server offers ranges of this very version of the file."""
        is_offered = self.headers.get("Accept-Ranges") == "bytes" and "Content-Encoding" not in self.headers
        return is_offered and self._validator is not None and self._version.size is not None

    def as_file(self) -> io.BufferedReader:
        """Return a file that asks for the ranges that are read. It needs `can_seek`."""
        return io.BufferedReader(_RangeFile(self, self._version.size or 0), CHUNK_BYTES)

    def chunks(self) -> Generator[bytes, None, None]:
        """Yield the file once, without its Content-Encoding. Raises: DownloadError; OSError; InterruptedError.

        If a broken download cannot continue by a range, it starts over, and must repeat the bytes that were yielded.
        """
        yielded_bytes = 0
        digest = sha256()
        while True:
            try:
                answer = self._unread_answer or self._get({})
                self._unread_answer = None
                with closing(answer), closing(self._read_body(answer, offset=0)) as body:
                    if self._version.contradicts(self._version_of(answer)):
                        raise DownloadError(_FILE_HAS_CHANGED)
                    for block in _skip_verified(_decompress(body, answer.headers), yielded_bytes, digest.digest()):
                        yielded_bytes += len(block)
                        digest.update(block)
                        yield block
            except _NoRangeError as outage:
                self._validator = None
                self._retries.wait_after(outage)
            else:
                return

    def blocks_from(self, offset: int) -> Generator[bytes, None, None]:
        """Yield the file from `offset` on. It needs `can_seek`. Raises: DownloadError; InterruptedError."""
        self._furthest_offset = offset
        answer, self._unread_answer = self._unread_answer, None
        if answer is not None and offset > 0:  # the first answer begins at offset 0
            answer.close()
            answer = None
        yield from self._read_body(answer or self._request_range(offset), offset)

    def close(self) -> None:
        """Release the connection, if nothing was read."""
        if self._unread_answer is not None:
            self._unread_answer.close()

    def _get(self, headers: Mapping[str, str]) -> Answer:
        """Send a request, and repeat it during an outage."""
        while True:
            try:
                return self._client.get(self._address, {**self._own_headers, **headers})
            except OutageError as outage:
                self._retries.wait_after(outage)

    def _read_body(self, answer: Answer, offset: int) -> Generator[bytes, None, None]:
        """Yield the body of an answer that begins at `offset`, as it was sent. If it breaks off, continue by ranges."""
        while True:
            start_offset = offset
            size = self._version_of(answer).size
            outage = None
            with closing(answer):
                try:
                    while data := answer.read():
                        offset += len(data)
                        if offset > self._furthest_offset:
                            self._furthest_offset = offset
                            self._retries.succeeded()
                        for at in range(0, len(data), CHUNK_BYTES):
                            yield data[at : at + CHUNK_BYTES]
                except OutageError as error:
                    outage = error
            if offset == size or (size is None and outage is None):  # complete; without a size, a clean end must do
                return
            # A server may send a shorter range than was asked for. That is no failure, so ask for the next at once.
            is_short_range = outage is None and answer.status == HTTPStatus.PARTIAL_CONTENT and offset > start_offset
            if not is_short_range:
                reason = f"{outage or 'the answer ended'} after {offset:,} bytes"
                if self._validator is None:
                    raise _NoRangeError(reason)
                self._retries.wait_after(OutageError(reason))
            answer = self._request_range(offset)

    def _request_range(self, offset: int) -> Answer:
        """Ask for the same version of the file from `offset` on. Raises: _NoRangeError; DownloadError."""
        no_range = _NoRangeError("the server does not send the rest of the file")
        try:
            answer = self._get({"range": f"bytes={offset}-", "if-range": self._validator or ""})
        except DownloadError as error:
            raise no_range if error.status in _RANGE_REFUSALS else error from None
        has_changed = self._version.contradicts(self._version_of(answer))
        begins_at_offset = re.fullmatch(rf"bytes {offset}-\d+/\d+", answer.headers.get("Content-Range", ""))
        has_same_encoding = answer.headers.get("Content-Encoding") == self.headers.get("Content-Encoding")
        if answer.status == HTTPStatus.PARTIAL_CONTENT and begins_at_offset and has_same_encoding and not has_changed:
            return answer
        answer.close()
        raise DownloadError(_FILE_HAS_CHANGED) if has_changed else no_range

    def _version_of(self, answer: Answer) -> _Version:
        """Return what an answer says about the whole file, also if it has only a range of it."""
        headers = answer.headers
        size = headers.get("Content-Length", "")
        if answer.status == HTTPStatus.PARTIAL_CONTENT and "range" not in self._client.headers:
            size = headers.get("Content-Range", "").rpartition("/")[2]  # "bytes 5-9/10" ends with the whole size
        etag = headers.get("ETag")
        modified = None if etag else headers.get("Last-Modified")  # it differs between the mirrors of one file
        return _Version(etag and etag.removeprefix("W/"), modified, int(size) if size.isdecimal() else None)


def _validator(headers: Mapping[str, str]) -> str | None:
    """Return a value for If-Range that changes with each byte of the file (RFC 9110, 13.1.5), if there is one."""
    if headers.get("Accept-Ranges") == "none":
        return None
    if etag := headers.get("ETag"):
        return None if etag.startswith("W/") else etag
    modified_at = parse_http_date(headers.get("Last-Modified"))
    answered_at = parse_http_date(headers.get("Date"))
    if modified_at is None or answered_at is None:
        return None
    # Dates count whole seconds, so a file that is less than a second old could change again under the same date.
    return headers["Last-Modified"] if answered_at - modified_at >= 1 else None


def _decompress(blocks: Iterator[bytes], headers: Mapping[str, str]) -> Iterator[bytes]:
    """Undo the answer's Content-Encoding, which may list several codings in the order of their use."""
    for coding in reversed(headers.get("Content-Encoding", "").lower().replace(",", " ").split()):
        if coding in _COMPRESSION_BY_CODING:
            blocks = unpack(blocks, _COMPRESSION_BY_CODING[coding], "the server's answer")
        elif coding in ("br", "compress"):  # other words here, such as "utf-8", are mistakes that change no byte
            raise DownloadError(f"the server packs it with {coding}, unasked; download it with another program")
    return blocks


def _skip_verified(blocks: Iterator[bytes], count: int, expected_digest: bytes) -> Iterator[bytes]:
    """Return the blocks without their first `count` bytes. Raises: DownloadError unless those have this digest."""
    digest = sha256()
    remainder = b""
    while count and (block := next(blocks, b"")):
        digest.update(block[:count])
        remainder = block[count:]
        count = max(0, count - len(block))
    if digest.digest() != expected_digest:
        raise DownloadError(_FILE_HAS_CHANGED)
    return chain([remainder] if remainder else [], blocks)


class _RangeFile(io.RawIOBase):
    """A download as a seekable file. It keeps reading one answer, and asks for a new range after a seek."""

    def __init__(self, download: Download, size: int) -> None:
        self._download = download
        self._size = size
        self._offset = 0
        self._buffered = b""
        """The bytes at `_offset` that were received and not read yet."""
        self._blocks = download.blocks_from(0)

    def readable(self) -> bool:
        return True

    def seekable(self) -> bool:
        return True

    def seek(self, offset: int, whence: int = io.SEEK_SET) -> int:
        base_by_whence = (0, self._offset, self._size)  # SEEK_SET, SEEK_CUR, SEEK_END
        offset = max(0, offset + base_by_whence[whence])
        is_short_jump = 0 < offset - self._offset <= _SHORT_JUMP_BYTES
        if is_short_jump and offset <= self._size:
            while self._offset < offset:
                self.read(offset - self._offset)
        elif offset != self._offset:
            self._blocks.close()
            self._offset = offset
            self._buffered = b""
            self._blocks = self._download.blocks_from(offset)
        return offset

    def readinto(self, buffer: Any) -> int:
        if self._offset >= self._size:
            return 0
        data = self._buffered or next(self._blocks)
        count = min(len(data), len(buffer))
        buffer[:count] = data[:count]
        self._buffered = data[count:]
        self._offset += count
        return count

    def close(self) -> None:
        self._blocks.close()
        super().close()
