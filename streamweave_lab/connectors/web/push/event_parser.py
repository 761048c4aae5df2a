"""EventParser: turns the bytes of a `text/event-stream` into events, as section 9.2.6 of the HTML standard says."""

from __future__ import annotations

from codecs import BOM_UTF8
from typing import NamedTuple

_LONGEST_FIELD = 4096
"""Bytes that are kept of a line, however small `max_bytes` is."""


class ServerEvent(NamedTuple):
    """One event. An empty line ends it."""

    data: bytes | None
    """None if there was only an id. Unlike a browser, we leave bad UTF-8 as it is, so that it is noticed."""
    type: str
    id: str
    """The last id that the server has set, in this event or before it. Empty if there is none."""


class EventParser:
    """Parses one connection. Data beyond `max_bytes` may be cut, but always stays longer than that."""

    def __init__(self, max_bytes: int, last_id: str = "") -> None:
        self.retry: float | None = None
        """Seconds to wait before the next connection, if the server has said so."""
        self._max_bytes = max_bytes
        self._longest_line = max(max_bytes + len(BOM_UTF8 + b"data: ") + 1, _LONGEST_FIELD)
        self._unfinished = bytearray()
        self._is_first_line, self._follows_cr = True, False
        self._data: bytearray | None = None
        self._type, self._id, self._has_id = "", last_id, False

    def feed(self, received: bytes) -> list[ServerEvent]:
        """Return the events that these bytes complete."""
        events = []
        for line in self._lines(received):
            if line:
                self._take_field(line)
                continue
            if self._data is not None or self._has_id:
                data = None if self._data is None else bytes(self._data)
                events.append(ServerEvent(data, self._type or "message", self._id))
            self._data, self._type, self._has_id = None, "", False
        return events

    def _lines(self, received: bytes) -> list[bytes]:
        if not received:
            return []
        start = 1 if self._follows_cr and received.startswith(b"\n") else 0
        self._follows_cr = received.endswith(b"\r")
        lines = received[start:].splitlines()  # of bytes, unlike that of text, knows only CR, LF and CRLF
        rest = b"" if received.endswith((b"\r", b"\n")) else lines.pop()
        if lines:
            lines[0] = bytes(self._unfinished) + lines[0]
            self._unfinished.clear()
            if self._is_first_line:
                lines[0], self._is_first_line = lines[0].removeprefix(BOM_UTF8), False
        self._unfinished += rest[: self._longest_line - len(self._unfinished)]
        return lines

    def _take_field(self, line: bytes) -> None:
        """Note one field. A comment has the empty name, which is unknown, and so is ignored."""
        name, _, value = line.partition(b":")
        value = value.removeprefix(b" ")
        if name == b"data":
            if self._data is None:
                self._data = bytearray(value)
            elif len(self._data) <= self._max_bytes:
                self._data += b"\n" + value
        elif name == b"id" and b"\0" not in value:
            self._id, self._has_id = value[:_LONGEST_FIELD].decode(errors="replace"), True
        elif name == b"event":
            self._type = value[:_LONGEST_FIELD].decode(errors="replace")
        elif name == b"retry" and value.isdigit():
            self.retry = float(value) / 1000


__all__ = ["EventParser", "ServerEvent"]
