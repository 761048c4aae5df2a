"""The connections of a server: limits on their number and for slow clients, and the TLS certificate."""

from __future__ import annotations

import asyncio
import logging
import os
import socket
import ssl
from contextlib import suppress
from pathlib import Path
from typing import Any

from uvicorn.protocols.http.h11_impl import H11Protocol

from streamweave_lab.errors import ConfigError
from streamweave_lab.http.problems import Problem, to_json
from streamweave_lab.http.server.access import EmitEvent, FileStamp, Limits

# --- New connections ---

AT_ONCE = 32
"""Connections that are accepted in one turn of the loop, so that older ones can be closed between two turns."""
_BACKLOG = 512
"""Connections that may wait to be accepted."""


class BoundedListener(socket.socket):
    """A listening socket, made from another, that keeps at most `most` new connections; one more closes the oldest.

    The server hears of a connection only after its TLS handshake. Without this limit, clients that connect and then
    send nothing could use up the files that the process may open, and the run could not write checkpoints.
    """

    def __init__(self, listening: socket.socket, most: int) -> None:
        super().__init__(fileno=listening.detach())
        self._most = most
        self._new: dict[int, socket.socket] = {}
        """File number -> connection"""

    def listen(self, at_once: int = AT_ONCE, /) -> None:
        """Listen. asyncio calls this with the number of connections it accepts at once, which is not the backlog."""
        super().listen(_BACKLOG)

    def accept(self) -> tuple[socket.socket, Any]:
        """Accept a connection. Raises: BlockingIOError if none waits, or if there is no room before the next turn."""
        if len(self._new) >= self._most:
            self._new = {number: each for number, each in self._new.items() if each.fileno() >= 0}
        if len(self._new) >= self._most:
            oldest = self._new.pop(next(iter(self._new)))
            with suppress(OSError):  # it is already closed
                oldest.shutdown(socket.SHUT_RDWR)
            raise BlockingIOError
        connection, address = super().accept()
        self.forget(connection.fileno())  # an earlier connection with this number, which closed during its handshake
        self._new[connection.fileno()] = connection
        return connection, address

    def forget(self, number: int) -> None:
        """Stop counting the connection with this file number: the server has heard of it."""
        self._new.pop(number, None)


# --- Open connections ---

_FULL_BODY = to_json(
    Problem(503, "connections", "there are too many connections; close some, or try again in 1 s").document()
)
_FULL = (
    b"HTTP/1.1 503 Service Unavailable\r\nConnection: close\r\nRetry-After: 1\r\n"
    b"Content-Type: application/problem+json\r\nContent-Length: %d\r\n\r\n%b"
) % (len(_FULL_BODY), _FULL_BODY)
_LATE = b"HTTP/1.1 408 Request Timeout\r\nConnection: close\r\nContent-Length: 0\r\n\r\n"

_SCHEME_HINT = {
    "http": "This server speaks HTTP without TLS: use http://, or serve the run with certfile=.",
    "https": "This server speaks HTTP 1.1 over TLS.",
    None: "",
}


def limited_protocol(limits: Limits, listener: BoundedListener) -> type[asyncio.Protocol]:
    """Return uvicorn's h11 protocol, but within `limits`; on its own it waits for a slow client forever."""

    class LimitedProtocol(H11Protocol):
        _read_timer: asyncio.TimerHandle | None = None
        _write_timer: asyncio.TimerHandle | None = None
        _since = 0.0
        """When the connection was made, or its last answer was complete."""

        def __init__(self, *args: Any, **kwargs: Any) -> None:
            super().__init__(*args, **kwargs)
            self.logger, self.access_log = logging.getLogger("streamweave_lab.http"), False

        def connection_made(self, transport: asyncio.Transport) -> None:  # type: ignore[override]
            super().connection_made(transport)
            # asyncio sets this only for sockets that say they are TCP, which an accepted one may not. Without it the
            # second part of an answer waits for the acknowledgement of the first: 40 ms, the most a probe may take.
            connection = transport.get_extra_info("socket")
            connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            listener.forget(connection.fileno())
            self._since = self.loop.time()
            if not self._make_room():
                self._close(_FULL)
                return
            self._read_timer = self.loop.call_later(limits.read_seconds, self._close, _LATE)

        def connection_lost(self, exc: Exception | None) -> None:
            self._read_timer = self._cancel(self._read_timer)
            self._write_timer = self._cancel(self._write_timer)
            super().connection_lost(exc)

        def data_received(self, data: bytes) -> None:
            if self._read_timer is None and self._awaits_request():
                self._read_timer = self.loop.call_later(limits.read_seconds, self._close, _LATE)
            super().data_received(data)
            if not self._awaits_request():
                self._read_timer = self._cancel(self._read_timer)

        def pause_writing(self) -> None:
            super().pause_writing()
            if self._write_timer is None:
                self._write_timer = self.loop.call_later(limits.write_seconds, self.transport.abort)

        def resume_writing(self) -> None:
            super().resume_writing()
            self._write_timer = self._cancel(self._write_timer)

        def send_400_response(self, msg: str) -> None:
            super().send_400_response(f"{msg} {_SCHEME_HINT[self.scheme]}")

        def on_response_complete(self) -> None:
            self._since = self.loop.time()
            super().on_response_complete()

        def _make_room(self) -> bool:
            """Return whether there is room for this connection. If need be, close the one that was idle longest."""
            own = [each for each in self.connections if isinstance(each, LimitedProtocol) and each is not self]
            others = [each for each in own if not each.transport.is_closing()]
            if len(others) < limits.connections:
                return True
            idle = [each for each in others if each._awaits_request() or each._write_timer is not None]
            if idle:
                oldest = min(idle, key=lambda each: each._since)
                oldest._close(_FULL if oldest.cycle is None else b"")
            return bool(idle)

        def _awaits_request(self) -> bool:
            """Return whether the next request has not arrived completely."""
            return self.cycle is None or self.cycle.response_complete or self.cycle.more_body

        def _close(self, answer: bytes) -> None:
            """Close the connection, after `answer` if no other answer has begun."""
            if self.transport.is_closing():
                return
            if answer and (self.cycle is None or self.cycle.response_complete or not self.cycle.response_started):
                self.transport.write(answer)
                self.transport.close()
                self.loop.call_later(1.0, self.transport.abort)
            else:
                self.transport.abort()

        @staticmethod
        def _cancel(timer: asyncio.TimerHandle | None) -> None:
            if timer is not None:
                timer.cancel()

    return LimitedProtocol


# --- The TLS certificate ---

File = str | os.PathLike[str]

CHECK_SECONDS = 1.0
"""Seconds between two checks of the files. A changed file is read once two checks have found it the same."""


class Certificate:
    """A certificate and its key, both PEM. New connections use renewed files. Raises: ConfigError, as `tls_context`."""

    def __init__(self, certfile: File, keyfile: File | None) -> None:
        self.files = (certfile, keyfile)
        """The certificate, and the key unless it is in the same file."""
        self._read = self._last = self._stamps()
        self._context = tls_context(certfile, keyfile)

    def use_in(self, listening: ssl.SSLContext) -> None:
        """Use this certificate for all new connections of `listening`, instead of its own.

        Loading a renewed certificate into `listening` would keep the old one if its key is of another kind, such as
        RSA after EC.
        """

        def choose(connection: Any, _name: str | None, _listening: ssl.SSLContext) -> None:
            connection.context = self._context

        listening.sni_callback = choose

    def check_files(self, emit_event: EmitEvent) -> None:
        """Read the files again if they have changed and are no longer being written."""
        stamps = self._stamps()
        settled, self._last = stamps == self._last, stamps
        if stamps == self._read or not settled:
            return
        self._read = stamps
        try:
            self._context = tls_context(*self.files)
        except ConfigError as error:
            emit_event("tls.refused", f"{error}; new connections use the old certificate", "warning")
        else:
            emit_event("tls.renewed", f"new connections use the new certificate in {_names(*self.files)}", "info")

    def _stamps(self) -> tuple[FileStamp | None, ...]:
        return tuple(_stamp(file) for file in self.files if file is not None)


def tls_context(certfile: File, keyfile: File | None) -> ssl.SSLContext:
    """Return the TLS settings of a server with this certificate. Raises: ConfigError if the files cannot be used."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    try:
        context.load_cert_chain(certfile, keyfile, password=_no_password)
    except OSError as error:  # the base class of SSLError
        why = error.strerror if type(error) is not ssl.SSLError and error.strerror else str(error)
        remedy = "certificate and key must be readable PEM files that belong together, the key without a password"
        raise ConfigError(f"TLS {_names(certfile, keyfile)}", (f"{why}; {remedy}",)) from error
    return context


def certificate_of(certfile: File | None, keyfile: File | None) -> Certificate | None:
    """Return the certificate; None without `certfile`. Raises: ConfigError if the files cannot be used."""
    if certfile is None and keyfile is not None:
        raise ConfigError("TLS", (f"keyfile {os.fspath(keyfile)} is given without certfile; give both",))
    return None if certfile is None else Certificate(certfile, keyfile)


def _names(*files: File | None) -> str:
    return " and ".join(os.fspath(each) for each in files if each is not None)


def _no_password() -> str:
    """Refuse an encrypted key, because OpenSSL would ask for the password at the terminal."""
    raise ConfigError("TLS", ("the key is encrypted with a password; save it without one",))


def _stamp(file: File) -> FileStamp | None:
    try:
        found = Path(file).stat()
    except OSError:
        return None
    return found.st_ino, found.st_mtime_ns, found.st_size


__all__ = ["AT_ONCE", "CHECK_SECONDS", "BoundedListener", "Certificate", "certificate_of", "limited_protocol"]
