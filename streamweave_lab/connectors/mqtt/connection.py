"""Connection: one connection to a broker. paho speaks the protocol, and this moves its bytes in large blocks.

By itself, paho makes three system calls for each message. After each it must wait for Python's lock, so beside a busy
graph it would get a few hundred messages a second. It also cannot stop reading and stay connected.
"""

from __future__ import annotations

import selectors
import socket
import ssl
from collections.abc import Callable
from contextlib import suppress
from io import BytesIO
from math import inf
from secrets import token_hex
from threading import Event, RLock
from typing import Any

from paho.mqtt.client import Client, MQTTMessage
from paho.mqtt.enums import CallbackAPIVersion, MQTTProtocolVersion
from paho.mqtt.packettypes import PacketTypes
from paho.mqtt.properties import Properties

from streamweave_lab.clock import SYSTEM_CLOCK
from streamweave_lab.connectors.mqtt.server import MQTTServer
from streamweave_lab.connectors.mqtt.takeovers import Takeovers
from streamweave_lab.errors import AwayError, ServerError

WINDOW = 65_535
"""How many messages the broker may send before one is acknowledged. MQTT allows no more."""
KEEP_ALIVE = 60
"""The broker ends a connection on which it has heard nothing for 1.5 times so many seconds."""
PATIENCE = 10.0
"""Seconds for which the broker may be silent while it owes an answer."""

_PING, _PING_EVERY = b"\xc0\x00", 3.0
_BLOCK = 2**16
_UNKNOWN_VERSION = 0x84
_PASSING = {0x80, 0x88, 0x89, 0x97, 0x9C, 0x9F}
"""Why a broker may refuse for a while: no reason, unavailable, busy, over a quota, moved for now, too many clients."""
OVER_QUOTA = 0x97
_Selector = getattr(selectors, "PollSelector", selectors.SelectSelector)  # epoll needs more system calls
_WOULD_WAIT = (BlockingIOError, ssl.SSLWantReadError, ssl.SSLWantWriteError)


def new_client_id() -> str:
    """Return an id that nobody has. Every broker must accept 23 letters and digits."""
    return f"streamweave{token_hex(6)}"


class _Buffers:
    """Stands in for paho's socket."""

    def __init__(self) -> None:
        self.received, self.unsent = BytesIO(), bytearray()

    def recv(self, size: int) -> bytes:
        if data := self.received.read(size):
            return data
        raise BlockingIOError

    def send(self, data: bytes) -> int:
        self.unsent += data
        return len(data)

    def setblocking(self, _: bool) -> None:
        pass

    def close(self) -> None:
        pass


class _Client(Client):
    buffers: _Buffers

    def _create_socket(self) -> Any:
        return self.buffers


class Connection:
    """Nothing is sent or received except in `exchange` and `flush`. A second thread must hold `lock` to use `client`.

    The broker keeps the session for `keep_for` seconds; with MQTT 3.1.1, for ever unless that is 0.
    All methods raise AwayError or ServerError.
    """

    def __init__(self, server: MQTTServer, client_id: str, keep_for: int = 0, *, must_expire: bool = False) -> None:
        """Connect. With `must_expire`, no session is kept by a broker that would keep it for ever."""
        self.server, self.client_id, self.lock = server, client_id, RLock()
        self.is_version_5 = server.version == "5"
        self.was_cut = False
        """Whether the broker has ended the connection."""
        while (reason := self._connect(keep_for if self.is_version_5 or not must_expire else 0)).is_failure:
            self._socket.close()
            said = f"the broker {server} refuses the connection: {reason}"
            if reason.value in _PASSING:
                raise AwayError(said)
            if reason.value != _UNKNOWN_VERSION or not self.is_version_5:
                raise ServerError(f"{said}; check the user, the password and the client id")
            self.is_version_5 = False

    def _connect(self, keep_for: int) -> Any:
        """Return the broker's reason code."""
        self.early: list[MQTTMessage] = []
        """The messages that came before `client.on_message` was set."""
        self._buffers, self._farewell, self._answer = _Buffers(), "", list[Any]()
        self._owed_since, self._is_accepted = inf, False
        self.client = self._new_client(keep_for)
        self._socket = self._open()
        self._ping_every, self.pinged_at = inf, SYSTEM_CLOCK.now()
        self.wait_for(lambda: self._answer)
        flags, reason, self.limits = self._answer
        self.has_session: bool = flags.session_present
        self._ping_every = min(_PING_EVERY, (getattr(self.limits, "ServerKeepAlive", 0) or KEEP_ALIVE) / 2)
        self._is_accepted = True
        return reason

    def _new_client(self, keep_for: int) -> Client:
        version = MQTTProtocolVersion.MQTTv5 if self.is_version_5 else MQTTProtocolVersion.MQTTv311
        client = _Client(
            CallbackAPIVersion.VERSION2,
            self.client_id,
            None if self.is_version_5 else not keep_for,
            protocol=version,
            reconnect_on_failure=False,
            manual_ack=True,
        )
        client.buffers, client.max_inflight_messages = self._buffers, 0
        client.on_connect = lambda _, __, *answer: self._answer.extend(answer)
        client.on_message = lambda _, __, message: self.early.append(message)
        client.on_disconnect = self._on_disconnect
        if (server := self.server).user is not None or server.password is not None:
            client.username_pw_set(server.user or "", server.password.get_secret_value() if server.password else None)
        wishes = _properties(PacketTypes.CONNECT, ReceiveMaximum=WINDOW, SessionExpiryInterval=keep_for)
        options: dict[str, Any] = {"clean_start": not keep_for, "properties": wishes} if self.is_version_5 else {}
        client.connect(*server._host_and_port, KEEP_ALIVE, **options)
        return client

    def _open(self) -> socket.socket:
        server = self.server
        if not server._has_tls and (server.ca_file or server.cert_file):
            raise ServerError(f"{server} has files for TLS, and would not use them; begin its address with mqtts://")
        context = server.ssl_context() if server._has_tls else None
        try:
            opened = socket.create_connection(server._host_and_port, PATIENCE)
            opened.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            if context is not None:
                opened = context.wrap_socket(opened, server_hostname=server._host_and_port[0])
        except OSError as error:
            raise self._explained(error) from error
        opened.setblocking(False)
        return opened

    def _on_disconnect(self, _: Any, __: Any, flags: Any, reason: Any, ___: Any) -> None:
        self._farewell = f" ({reason})" if flags.is_disconnect_packet_from_server else ""

    def _explained(self, error: OSError) -> Exception:
        is_cut = isinstance(error, ssl.SSLEOFError | ssl.SSLZeroReturnError | ssl.SSLSyscallError)
        if isinstance(error, ssl.SSLError) and not is_cut and not self._is_accepted:
            return ServerError(f"TLS to {self.server} has failed: {error}; check the port, ca_file and cert_file")
        said = f"the broker {self.server} cannot be reached: {error.strerror or error}"
        if not self._is_accepted and (is_cut or isinstance(error, ConnectionResetError)):
            said += "; if this goes on, check whether its port needs mqtt:// or mqtts://, and its version of MQTT"
        return AwayError(said)

    def wait_for(self, condition: Callable[[], object]) -> None:
        """Exchange until something is true, for as long as the broker sends anything."""
        while not condition():
            self._owed_since = min(self._owed_since, SYSTEM_CLOCK.now())
            self.exchange(0.5)

    def exchange(self, timeout: float, *, listens: bool = True) -> None:
        """Send what is due, and let paho handle what comes within `timeout`. After an error the socket is closed."""
        try:
            if (now := SYSTEM_CLOCK.now()) >= self.pinged_at + self._ping_every:
                with self.lock:
                    self._buffers.unsent += _PING
                self.pinged_at, self._owed_since = now, min(self._owed_since, now)
            self._send()
            self._wait(timeout, listens=listens)
            if not listens or self._receive():
                self._owed_since = inf
            elif now - self._owed_since > PATIENCE:
                raise TimeoutError(f"it has not answered for {PATIENCE:g} s")
        except OSError as error:
            with self.lock:
                self._socket.close()
            self.was_cut = isinstance(error, ConnectionError | ssl.SSLEOFError)
            raise self._explained(error) from error

    def flush(self) -> None:
        """Send what fits now. The next `exchange` sends the rest, or finds the error."""
        with suppress(OSError):
            self._send()

    def _send(self) -> None:
        with self.lock, suppress(*_WOULD_WAIT):
            while unsent := self._buffers.unsent:
                del unsent[: self._socket.send(unsent[:_BLOCK])]
                if unsent:  # a large message is on its way, and the broker cannot answer yet
                    self._owed_since = inf

    def _wait(self, timeout: float, *, listens: bool) -> None:
        if not (events := selectors.EVENT_READ * listens | selectors.EVENT_WRITE * bool(self._buffers.unsent)):
            Event().wait(timeout)
            return
        with _Selector() as selector:
            selector.register(self._socket, events)
            selector.select(timeout)

    def _receive(self) -> bool:
        """Return whether anything has come. A block is larger than a record of TLS, so TLS holds nothing back."""
        with self.lock:
            try:
                data = self._socket.recv(_BLOCK)
            except _WOULD_WAIT:
                return False
            self._buffers.received = received = BytesIO(data)
            while received.tell() < len(data) and self.client.socket() is not None:
                self.client.loop_read()
            is_refusal = self._answer and not self._is_accepted
            if not data or (self.client.socket() is None and not is_refusal):
                raise ConnectionResetError(f"it has ended the connection{self._farewell}")
            return True

    def close(self, *, ends_session: bool = False) -> None:
        """Send what is left, and disconnect. This raises nothing."""
        is_brief = ends_session and self.is_version_5
        self.client.disconnect(None, _properties(PacketTypes.DISCONNECT, SessionExpiryInterval=0) if is_brief else None)
        with suppress(OSError), self._socket:
            self._socket.settimeout(1.0)
            self._socket.sendall(self._buffers.unsent)
            # Closing a socket with unread bytes resets it, and the broker would miss the last acknowledgements.
            deadline = SYSTEM_CLOCK.now() + 1.0
            while self._socket.recv(_BLOCK) and SYSTEM_CLOCK.now() < deadline:
                pass
        if ends_session and not is_brief:
            with suppress(AwayError, ServerError):
                Connection(self.server, self.client_id).close()


def connect(takeovers: Takeovers, server: MQTTServer, client_id: str, **options: Any) -> Connection:
    """Return a new Connection, and tell `takeovers` how that went."""
    try:
        connection = Connection(server, client_id, **options)
    except AwayError:
        takeovers.note_away()
        raise
    takeovers.note_connected(client_id)
    return connection


def with_headers(pairs: list[Any]) -> Properties:
    """Return the properties of a message that has these names and values."""
    return _properties(PacketTypes.PUBLISH, UserProperty=list(map(tuple, pairs)))


def _properties(packet: int, **values: Any) -> Properties:
    properties = Properties(packet)  # type: ignore[no-untyped-call]  # paho has no types here
    for name, value in values.items():
        setattr(properties, name, value)
    return properties


def is_mosquitto(server: MQTTServer) -> bool:
    """Return whether a broker says that it is Mosquitto. Some end a connection that asks, so this makes its own."""
    topic, done = "$SYS/broker/version", list[object]()
    try:
        connection = Connection(server, new_client_id())
    except ServerError:
        return False
    connection.client.on_unsubscribe = lambda *answer: done.append(answer)
    connection.client.subscribe(topic)
    connection.client.unsubscribe(topic)
    with suppress(AwayError):
        connection.wait_for(lambda: done)
    connection.close()
    return any(message.payload.startswith(b"mosquitto") for message in connection.early)
