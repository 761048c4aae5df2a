"""EventParser: turns the bytes of a `text/event-stream` into events, as section 9.2.6 of the HTML standard says.

The source SSE feeds it the bytes as they arrive, cut at any place. An event is a few lines and then an empty line:

    event: edit
    id: 42
    data: {"page": "Main"}
"""

from __future__ import annotations

from codecs import BOM_UTF8
from typing import NamedTuple

_MAX_FIELD_BYTES = 4096
"""Bytes that are kept of a line, however small `max_bytes` is."""


class ServerEvent(NamedTuple):
    """One event. An empty line ends it."""

    data: bytes | None
    """None if there was only an id. Unlike a browser, we leave bad UTF-8 as it is, so that it is noticed."""
    type: str
    id: str
    """The last id that the server has set, in this event or before it. Empty if there is none."""


class EventParser:
    """Parses the bytes of one connection.

    To bound memory, data beyond `max_bytes` may be cut off. What is kept stays longer than `max_bytes`, so the caller
    can tell that the event was too large.
    """

    def __init__(self, max_bytes: int, last_id: str = "") -> None:
        self.retry: float | None = None
        """Seconds to wait before the next connection, if the server has said so."""
        self._max_bytes = max_bytes
        self._max_line_bytes = max(max_bytes + len(BOM_UTF8 + b"data: ") + 1, _MAX_FIELD_BYTES)
        self._unfinished_line = bytearray()
        self._is_first_line = True
        self._follows_cr = False
        """Whether the last byte was a CR. An LF that comes next belongs to the same line break."""
        # The event that is being read:
        self._data: bytearray | None = None
        self._type = ""
        self._id = last_id
        """It stays in force for later events, until the server sets another."""
        self._has_id = False
        """Whether this event has set the id."""

    def feed(self, received: bytes) -> list[ServerEvent]:
        """Return the events that these bytes complete."""
        events = []
        for line in self._complete_lines(received):
            if line:
                self._take_field(line)
                continue
            if self._data is not None or self._has_id:
                data = None if self._data is None else bytes(self._data)
                events.append(ServerEvent(data, self._type or "message", self._id))
            self._data = None
            self._type = ""
            self._has_id = False
        return events

    def _complete_lines(self, received: bytes) -> list[bytes]:
        """Return the lines that these bytes complete, and keep the unfinished last line for the next call."""
        if not received:
            return []
        start = 1 if self._follows_cr and received.startswith(b"\n") else 0
        self._follows_cr = received.endswith(b"\r")
        lines = received[start:].splitlines()  # bytes split only at CR, LF and CRLF, as the standard demands
        tail = b"" if received.endswith((b"\r", b"\n")) else lines.pop()
        if lines:
            lines[0] = bytes(self._unfinished_line) + lines[0]
            self._unfinished_line.clear()
            if self._is_first_line:
                lines[0] = lines[0].removeprefix(BOM_UTF8)
                self._is_first_line = False
        self._unfinished_line += tail[: self._max_line_bytes - len(self._unfinished_line)]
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
            self._id = value[:_MAX_FIELD_BYTES].decode(errors="replace")
            self._has_id = True
        elif name == b"event":
            self._type = value[:_MAX_FIELD_BYTES].decode(errors="replace")
        elif name == b"retry" and value.isdigit():
            self.retry = float(value) / 1000
