"""Greeting: the argument `send=` of the nodes WebSocket and WebSocketOut.

Many servers expect a login or a subscription as the first messages of a connection. `send=` lists these greetings, or
is a function that makes them anew for each connection. This mixin encodes them, and keeps their secrets out of
error messages. `socket_client.connected` sends them on each new connection.

From the base class come `server`, and `config_type`: the class that the user gave as `config=`, or None.
"""

from __future__ import annotations

import json
import re
from collections.abc import Callable, Sequence
from typing import Any

from pydantic import SecretStr

from streamweave_lab.config.model import Config
from streamweave_lab.config.secrets import Secrets, with_masks
from streamweave_lab.connector_base.server import Served
from streamweave_lab.connectors.web.server import WebServer
from streamweave_lab.errors import ConfigError, GraphError, ServerError
from streamweave_lab.helpers.extras import needing
from streamweave_lab.helpers.typehints import signature_of
from streamweave_lab.state.logins import LoginFunction
from streamweave_lab.state.outages import may_pass

Send = Sequence[Any] | Callable[[Any], Sequence[Any]] | Callable[[], Sequence[Any]]
"""Messages, or a function that makes them. With `config=`, it gets the run's configuration."""


class Greeting(Served[WebServer]):
    """A mixin for a source or sink that has a WebServer and the argument `send`."""

    _server_type = WebServer  # the base class turns an address into this
    _greetings: Sequence[str | bytes] = ()
    """The encoded messages, if they are fixed."""
    _last_login: tuple[WebServer, object] | None = None
    """The server and the messages of the last connection, whose secrets an answer may quote."""
    _send: Callable[..., Sequence[Any]] | None = None
    """The argument `send`, if it is a function."""
    _config: Config | None = None
    """The configuration that this function gets. Its secrets may be in the greetings."""
    _refusals_left = 0
    """How often the server may still turn a new connection down before that counts as a wrong login.

    `socket_client.error_for_close` keeps this count. It is on the node because it must outlast connections.
    """

    def _set_greetings(self, send: Send) -> None:
        """Check and keep the argument. Raises: GraphError; MissingExtraError."""
        with needing(type(self).__name__, "web"):
            import httpx  # noqa: F401 - fail now, not in the run
            import websockets  # noqa: F401 - as above
        if callable(send) and self.config_type is None and _needs_argument(send):
            raise GraphError(f"{self!r}: a function for send= needs config=, the class of your configuration")
        if callable(send):
            self._send = send
            return
        try:
            self._greetings = _encode_messages(send)
        except ValueError as error:
            raise GraphError(f"{self!r}: {error}") from None
        self._drawn_secrets = [self._drawn_secrets, send]  # arguments whose secrets the run must mask

    def configure(self, config: Config) -> None:
        """Find the server for the next connection, and check the messages. Raises: ConfigError."""
        super().configure(config)
        if self._send is None or self.config_type is None:
            return
        if not isinstance(config, self.config_type):
            wanted_type, given_type = self.config_type.__name__, type(config).__name__
            raise ConfigError(self.name, (f"send= needs a {wanted_type}, but the run has a {given_type}",))
        try:
            messages = self._send(config)
        except Exception as error:
            if not may_pass(error):
                raise
            messages = ()  # the connection calls the function again, and can wait
        try:
            _encode_messages(messages)
        except ValueError as error:
            raise ConfigError(self.name, (str(error),)) from None
        self._config = config

    def _new_login(self) -> tuple[WebServer, Sequence[str | bytes]]:
        """Return the server and the encoded messages for a new connection. Raises: AwayError; ServerError."""
        server, messages = self.server._with_present_login(), self._greetings
        if self._send is not None:
            arguments = () if self.config_type is None else (self._config,)
            messages = LoginFunction("send=", self._send).call(*arguments)
        self._last_login = server, messages
        try:
            return server, _encode_messages(messages)
        except ValueError as error:
            raise ServerError(str(error)) from None

    def _hide_secrets(self, text: str) -> str:
        """Return a text of the server without the secrets that it may quote."""
        server, messages = self._last_login or (self.server, ())
        secrets = Secrets()
        secrets.learn([self._config, messages], nodes=[self])  # of a node, it reads `_drawn_secrets`
        # A function may put a token into its messages as plain text.
        words_with_digits = re.findall(r"[\w.+/=-]*\d[\w.+/=-]*", repr(messages)) if self._send else []
        return with_masks(secrets.hide(server.hide(text)), words_with_digits, shortest=8)


def _needs_argument(function: Callable[..., Any]) -> bool:
    return any(each.default is each.empty for each in signature_of(function).parameters.values())


def _encode_messages(messages: object) -> list[str | bytes]:
    """Return the messages as text or bytes. Raises: ValueError, which never quotes them, as they may be secret."""
    if not isinstance(messages, list | tuple):
        raise ValueError(f"send= needs a list of messages, not a {type(messages).__name__}; write send=[message]")
    revealed = (each.get_secret_value() if isinstance(each, SecretStr) else each for each in messages)
    return [each if isinstance(each, str | bytes) else _as_json(each) for each in revealed]


def _as_json(message: object) -> str:
    def reveal_secret(value: object) -> str:
        if isinstance(value, SecretStr):
            return value.get_secret_value()
        raise TypeError(f"it has a {type(value).__name__}")

    try:
        return json.dumps(message, default=reveal_secret, allow_nan=False)
    except (TypeError, ValueError) as error:
        raise ValueError(f"a message in send= must be text, bytes or a value of JSON ({error})") from None
