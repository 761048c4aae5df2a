"""Connection: one connection to an MQTT broker, for the source or the sink.

The library paho encodes and decodes the packets, but it does not get the socket: it reads and writes two buffers in
memory. `Connection.exchange` moves the bytes between those buffers and the socket in large blocks, and sends pings.

By itself, paho makes three system calls for each message. After each it must wait for Python's global lock, so beside a
busy graph it would get a few hundred messages a second. It also cannot stop reading and stay connected.

A temporary failure raises AwayError, and the run connects again. A ServerError fails the run.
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

from streamweave_lab.config.secrets import revealed
from streamweave_lab.connectors.mqtt.server import MQTTServer
from streamweave_lab.connectors.mqtt.takeovers import TakeoverDetector
from streamweave_lab.errors import AwayError, ServerError
from streamweave_lab.helpers.clock import SYSTEM_CLOCK
from streamweave_lab.state.logins import present_login

MAX_UNACKNOWLEDGED = 65_535
"""How many messages the broker may send before one is acknowledged. MQTT allows no more."""
KEEP_ALIVE = 60
"""The broker ends a connection on which it has received nothing for 1.5 times so many seconds."""
ANSWER_TIMEOUT_SECONDS = 10.0
"""Seconds for which the broker may be silent while it owes an answer."""

_PING_PACKET = b"\xc0\x00"
_PING_SECONDS = 3.0
_BLOCK_BYTES = 2**16

# Reason codes of MQTT 5. paho translates those of 3.1.1 to these.
_UNKNOWN_VERSION = 0x84
_TEMPORARY_REFUSALS = {0x80, 0x88, 0x89, 0x97, 0x9C, 0x9F}
"""Why a broker may refuse for a while: no reason, unavailable, busy, over a quota, moved for now, too many clients."""
OVER_QUOTA = 0x97

_Selector = getattr(selectors, "PollSelector", selectors.SelectSelector)  # epoll needs more system calls
_WOULD_BLOCK = (BlockingIOError, ssl.SSLWantReadError, ssl.SSLWantWriteError)


def new_client_id() -> str:
    """Return an id that nobody has. Every broker must accept 23 letters and digits."""
    return f"streamweave{token_hex(6)}"


class _Buffers:
    """Stands in for paho's socket."""

    def __init__(self) -> None:
        self.received = BytesIO()
        self.unsent = bytearray()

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
    """A client of paho that uses `buffers` instead of opening a socket."""

    buffers: _Buffers

    def _create_socket(self) -> Any:
        return self.buffers


class Connection:
    """Nothing is sent or received except in `exchange`, `flush` and `close`.

    Callers publish and subscribe with `client`, which is paho's. If two threads use it, they must hold `lock`.
    """

    def __init__(
        self, server: MQTTServer, client_id: str, session_seconds: int = 0, *, must_expire: bool = False
    ) -> None:
        """Connect, falling back to MQTT 3.1.1 if the broker does not know version 5.

        The broker keeps the session for `session_seconds` after the connection ends. With 3.1.1, any value but 0 keeps
        it for ever; `must_expire` says to have no session in that case.
        """
        self.server = server
        self.client_id = client_id
        self.lock = RLock()
        self.is_version_5 = server.version == "5"
        self.was_closed_by_broker = False
        while True:
            would_never_expire = must_expire and not self.is_version_5
            reason = self._connect(0 if would_never_expire else session_seconds)
            if not reason.is_failure:
                return
            self._socket.close()
            sentence = f"the broker {server} refuses the connection: {reason}"
            if reason.value in _TEMPORARY_REFUSALS:
                raise AwayError(sentence)
            if reason.value != _UNKNOWN_VERSION or not self.is_version_5:
                raise ServerError(f"{sentence}; check the user, the password and the client id {client_id!r}")
            self.is_version_5 = False

    def _connect(self, session_seconds: int) -> Any:
        """Make one attempt to connect, with fresh state, and return the broker's reason code."""
        self.early_messages: list[MQTTMessage] = []
        """The messages that came before the caller set `client.on_message`."""
        self._buffers = _Buffers()
        self._disconnect_reason = ""
        """The broker's reason for disconnecting, ready to be appended to a message; empty if it gave none."""
        self._connect_answer: list[Any] = []
        """The flags, reason code and properties of the broker's answer to CONNECT; empty until it comes."""
        self._is_handshake_over = False
        self._awaiting_since = inf
        """Since when the broker has been silent although we expect something; inf if we expect nothing."""
        self.client = self._new_client(session_seconds)
        self._socket = self._open_socket()
        self._ping_seconds = inf  # no pings during the handshake
        self.pinged_at = SYSTEM_CLOCK.now()

        self.wait_for(lambda: self._connect_answer)
        flags, reason, properties = self._connect_answer
        self.limits = properties
        """What the broker says that it allows, such as MaximumPacketSize. Any of these attributes may be missing."""
        self.has_session: bool = flags.session_present
        """Whether the broker still had a session for this client id."""
        keep_alive = getattr(self.limits, "ServerKeepAlive", 0) or KEEP_ALIVE
        self._ping_seconds = min(_PING_SECONDS, keep_alive / 2)
        self._is_handshake_over = True
        return reason

    def _new_client(self, session_seconds: int) -> Client:
        version = MQTTProtocolVersion.MQTTv5 if self.is_version_5 else MQTTProtocolVersion.MQTTv311
        client = _Client(
            CallbackAPIVersion.VERSION2,
            self.client_id,
            clean_session=None if self.is_version_5 else not session_seconds,
            protocol=version,
            reconnect_on_failure=False,
            manual_ack=True,
        )
        client.buffers = self._buffers
        client.max_inflight_messages = 0  # no limit: the publisher has its own
        client.on_connect = lambda _client, _userdata, *answer: self._connect_answer.extend(answer)
        client.on_message = lambda _client, _userdata, message: self.early_messages.append(message)
        client.on_disconnect = self._on_disconnect
        server = self.server
        if server.user is not None or server.password is not None:
            client.username_pw_set(server.user or "", revealed(present_login(server.password)) or None)
        options: dict[str, Any] = {}
        if self.is_version_5:
            options["clean_start"] = not session_seconds
            options["properties"] = _make_properties(
                PacketTypes.CONNECT, ReceiveMaximum=MAX_UNACKNOWLEDGED, SessionExpiryInterval=session_seconds
            )
        client.connect(*server._host_and_port, KEEP_ALIVE, **options)
        return client

    def _open_socket(self) -> socket.socket:
        server = self.server
        if not server._has_tls and (server.ca_file or server.cert_file):
            raise ServerError(f"{server} has files for TLS, and would not use them; begin its address with mqtts://")
        context = server.ssl_context() if server._has_tls else None
        try:
            new_socket = socket.create_connection(server._host_and_port, ANSWER_TIMEOUT_SECONDS)
            new_socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            if context is not None:
                new_socket = context.wrap_socket(new_socket, server_hostname=server._host_and_port[0])
        except OSError as error:
            raise self._translate_error(error) from error
        new_socket.setblocking(False)
        return new_socket

    def _on_disconnect(self, _client: Any, _userdata: Any, flags: Any, reason: Any, _properties: Any) -> None:
        self._disconnect_reason = f" ({reason})" if flags.is_disconnect_packet_from_server else ""

    def _translate_error(self, error: OSError) -> Exception:
        """Return a ServerError if TLS fails while connecting, and an AwayError for any other error of the socket."""
        is_cut = isinstance(error, ssl.SSLEOFError | ssl.SSLZeroReturnError | ssl.SSLSyscallError)
        if isinstance(error, ssl.SSLError) and not is_cut and not self._is_handshake_over:
            return ServerError(f"TLS to {self.server} has failed: {error}; check the port, ca_file and cert_file")
        sentence = f"the broker {self.server} cannot be reached: {error.strerror or error}"
        if not self._is_handshake_over and (is_cut or isinstance(error, ConnectionResetError)):
            sentence += "; if this goes on, check whether its port needs mqtt:// or mqtts://, and its version of MQTT"
        return AwayError(sentence)

    def wait_for(self, condition: Callable[[], object]) -> None:
        """Call `exchange` until the condition is true. Raises: AwayError if the broker is silent for too long."""
        while not condition():
            self._awaiting_since = min(self._awaiting_since, SYSTEM_CLOCK.now())
            self.exchange(0.5)

    def exchange(self, timeout: float, *, receives: bool = True) -> None:
        """Send what is buffered, ping if that is due, and let paho handle what arrives within `timeout` seconds.

        With `receives=False`, nothing is read. After an error, the socket is closed.
        """
        try:
            now = SYSTEM_CLOCK.now()
            if now >= self.pinged_at + self._ping_seconds:
                with self.lock:
                    self._buffers.unsent += _PING_PACKET
                self.pinged_at = now
                self._awaiting_since = min(self._awaiting_since, now)
            self._send()
            self._wait_for_socket(timeout, receives=receives)
            if not receives or self._receive():  # while we do not read, silence is not the broker's fault
                self._awaiting_since = inf
            elif now - self._awaiting_since > ANSWER_TIMEOUT_SECONDS:
                raise TimeoutError(f"it has not answered for {ANSWER_TIMEOUT_SECONDS:g} s")
        except OSError as error:
            with self.lock:
                self._socket.close()
            self.was_closed_by_broker = isinstance(error, ConnectionError | ssl.SSLEOFError)
            raise self._translate_error(error) from error

    def flush(self) -> None:
        """Send what fits now. The next `exchange` sends the rest, or finds the error."""
        with suppress(OSError):
            self._send()

    def _send(self) -> None:
        """Write as much of the buffer as the socket takes without blocking."""
        with self.lock, suppress(*_WOULD_BLOCK):
            while unsent := self._buffers.unsent:
                sent_count = self._socket.send(unsent[:_BLOCK_BYTES])
                del unsent[:sent_count]
                if unsent:  # a large message is on its way, and the broker cannot answer yet
                    self._awaiting_since = inf

    def _wait_for_socket(self, timeout: float, *, receives: bool) -> None:
        """Wait until the socket has bytes to read, or room for those that are unsent."""
        events = 0
        if receives:
            events |= selectors.EVENT_READ
        if self._buffers.unsent:
            events |= selectors.EVENT_WRITE
        if not events:
            Event().wait(timeout)  # a plain sleep
            return
        with _Selector() as selector:
            selector.register(self._socket, events)
            selector.select(timeout)

    def _receive(self) -> bool:
        """Read one block, let paho handle its packets, and return whether anything has come.

        A block is larger than a record of TLS, so TLS holds back no bytes that the selector would not see.
        """
        with self.lock:
            try:
                data = self._socket.recv(_BLOCK_BYTES)
            except _WOULD_BLOCK:
                return False
            self._buffers.received = received = BytesIO(data)
            while received.tell() < len(data) and self.client.socket() is not None:
                self.client.loop_read()
            # paho drops its socket when the connection ends. If that is the answer to CONNECT, `__init__` reports it.
            is_refusal = self._connect_answer and not self._is_handshake_over
            if not data or (self.client.socket() is None and not is_refusal):
                raise ConnectionResetError(f"it has ended the connection{self._disconnect_reason}")
            return True

    def close(self, *, ends_session: bool = False) -> None:
        """Send what is left, and disconnect. With `ends_session`, the broker forgets the session. It never raises."""
        properties = None
        if ends_session and self.is_version_5:
            properties = _make_properties(PacketTypes.DISCONNECT, SessionExpiryInterval=0)
        self.client.disconnect(None, properties)
        with suppress(OSError), self._socket:
            self._socket.settimeout(1.0)
            self._socket.sendall(self._buffers.unsent)
            # Closing a socket with unread bytes resets it, and the broker would miss the last acknowledgements.
            deadline = SYSTEM_CLOCK.now() + 1.0
            while self._socket.recv(_BLOCK_BYTES) and SYSTEM_CLOCK.now() < deadline:
                pass
        if ends_session and not self.is_version_5:  # with 3.1.1, only a new connection with a clean session ends it
            with suppress(AwayError, ServerError):
                Connection(self.server, self.client_id).close()


def connect(takeovers: TakeoverDetector, server: MQTTServer, client_id: str, **options: Any) -> Connection:
    """Return a new Connection, and tell `takeovers` how that went.

    `takeovers` warns if the broker keeps ending connections, as it does when two clients have the same id.
    """
    try:
        connection = Connection(server, client_id, **options)
    except AwayError:
        takeovers.note_unreachable()
        raise
    takeovers.note_connected(client_id)
    return connection


def publish_properties(pairs: list[Any]) -> Properties:
    """Return the properties of a message that has these names and values."""
    return _make_properties(PacketTypes.PUBLISH, UserProperty=list(map(tuple, pairs)))


def _make_properties(packet: int, **values: Any) -> Properties:
    properties = Properties(packet)  # type: ignore[no-untyped-call]  # paho has no types here
    for name, value in values.items():
        setattr(properties, name, value)
    return properties


def is_mosquitto(server: MQTTServer, *, may_demand_id: bool) -> bool:
    """Return whether a broker says that it is Mosquitto.

    Some brokers disconnect a client that asks for their version, so this uses a connection of its own.
    """
    topic = "$SYS/broker/version"
    unsubscribe_answers: list[object] = []
    try:
        connection = Connection(server, new_client_id())
    except ServerError:
        return False
    except AwayError as error:
        if may_demand_id and isinstance(error.__cause__, ConnectionResetError | ssl.SSLEOFError):
            return False  # such a broker may hang up on any other client id, without an answer
        raise
    # The version is a retained message, so it arrives before the answer to the unsubscribe, or not at all.
    connection.client.on_unsubscribe = lambda *answer: unsubscribe_answers.append(answer)
    connection.client.subscribe(topic)
    connection.client.unsubscribe(topic)
    with suppress(AwayError):
        connection.wait_for(lambda: unsubscribe_answers)
    connection.close()
    return any(message.payload.startswith(b"mosquitto") for message in connection.early_messages)
