"""WebSocket and WebSocketOut: the source and the sink for the messages of a WebSocket.

These classes check and keep the arguments; their base class `Greeting` handles `send=`. The modules that connect are
imported only when a run starts, because they need the optional library `websockets`.
"""

from __future__ import annotations

from collections.abc import Callable
from datetime import datetime
from typing import Any, TypeVar

from streamweave_lab.config.model import Config
from streamweave_lab.connector_base.destination import Destination
from streamweave_lab.connector_base.server import ServerArgument
from streamweave_lab.connectors.messages.formats import Format
from streamweave_lab.connectors.messages.sink import MessageSink
from streamweave_lab.connectors.messages.source import MAX_BYTES, OnGap
from streamweave_lab.connectors.web.push.greeting import Greeting, Send
from streamweave_lab.connectors.web.push.listener import Inbox, ListeningSource
from streamweave_lab.connectors.web.server import WebServer
from streamweave_lab.graph.fields.picking import Names
from streamweave_lab.graph.fields.times import Zone
from streamweave_lab.helpers.durations import Duration

T = TypeVar("T")


class WebSocket(Greeting, ListeningSource[T]):
    """The messages of a WebSocket, decoded as JSON by default.

        c.WebSocket("ticks", "wss://example.org/feed", send=[{"subscribe": "EURUSD"}])

    A WebSocket cannot send a message again, so the guarantee is "at most once". Whenever the connection ends, the
    source makes a new one and reports a gap. It never ends by itself.

    A server that closes a new connection with a code for a refusal (1008, 3000, 3003, 4000 to 4999) fails the run. If
    an earlier connection has lasted, that takes more than ten refusals in a row.
    """

    def __init__(
        self,
        name: str,
        server: ServerArgument,
        *,
        send: Send = (),
        config: type[Config] | None = None,
        format: Format = "json",  # noqa: A002 - the usual name for this argument
        types: Any = None,
        envelope: bool = False,
        max_bytes: int = MAX_BYTES,
        on_gap: OnGap = "continue",
        time: Callable[[T], float | datetime] | Names | None = None,
        zone: Zone | None = None,
        lag: Duration | None = None,
        idle_after: Duration | None = None,
        ahead: Duration | None = None,
    ) -> None:
        """`send` has the messages that begin each connection: texts, bytes, or values that are sent as JSON.

        A SecretStr in them is sent but never shown. `send` may be a function, which is called for each connection.
        With `config=`, it gets the configuration, and is also called to check each new one.

        Raises: GraphError for a bad argument; MissingExtraError without the extra `web`.
        """
        super().__init__(
            name,
            server,
            config=config,
            format=format,
            types=types,
            envelope=envelope,
            max_bytes=max_bytes,
            on_gap=on_gap,
            time=time,
            zone=zone,
            lag=lag,
            idle_after=idle_after,
            ahead=ahead,
        )
        self._set_greetings(send)

    def _listen(self, inbox: Inbox, position: Any) -> None:
        """Connect, and put all messages into `inbox`. The base class calls this in the connection's thread."""
        from streamweave_lab.connectors.web.push.socket_client import listen

        listen(self, inbox, position)


class WebSocketOut(Greeting, MessageSink[WebServer]):
    """Sends each item as one message to a WebSocket, as JSON by default. What the server sends is ignored.

    A WebSocket confirms nothing, so the guarantee is "at most once": messages that are on their way when a connection
    breaks are lost, which the event `sink.gap` reports. In a run with a store or on workers, an item is sent after its
    checkpoint, so that a resumed run does not send it again.
    """

    guarantee = "at most once"

    def __init__(
        self,
        name: str,
        server: ServerArgument,
        *,
        send: Send = (),
        config: type[Config] | None = None,
        format: Format = "json",  # noqa: A002 - the usual name for this argument
    ) -> None:
        """`send` is as in `WebSocket`. The formats "json" and "text" give text messages, and others binary ones.

        Raises: GraphError for a bad argument; MissingExtraError without the extra `web`.
        """
        super().__init__(name, server, config=config, format=format)
        self._set_greetings(send)

    def destination(self) -> Destination:
        """Return a destination that has not connected yet."""
        from streamweave_lab.connectors.web.push.socket_destination import SocketDestination

        return SocketDestination(self)

    def _needs_commits(self, *, has_store: bool) -> bool:
        """Return whether items wait for their checkpoint: with a store, or on workers, where a run can be resumed."""
        return has_store or self._placement is not None  # only a node on workers has a placement
