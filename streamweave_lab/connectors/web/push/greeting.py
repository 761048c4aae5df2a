"""Greeting: the messages that a node sends first on each connection to a WebSocket."""

from __future__ import annotations

import json
from collections.abc import Callable, Sequence
from typing import Any

from pydantic import SecretStr

from streamweave_lab.config.model import Config
from streamweave_lab.config.secrets import Secrets
from streamweave_lab.connector_base.server import Served
from streamweave_lab.connectors.web.server import WebServer
from streamweave_lab.errors import ConfigError, GraphError
from streamweave_lab.extras import needing

Send = Sequence[Any] | Callable[[Any], Sequence[Any]]
"""Messages, or a function that makes them from the run's configuration."""


class Greeting(Served[WebServer]):
    """The part of a source or sink that has the argument `send`."""

    _server_type = WebServer
    _greetings: Sequence[str | bytes] = ()
    _send: Callable[[Any], Sequence[Any]] | None = None
    _config: Config | None = None
    _refusals_left = 0
    """How often the server may still turn a new connection down before that counts as a wrong login."""

    def _set_greetings(self, send: Send) -> None:
        """Check and keep the argument. Raises: GraphError; MissingExtraError."""
        with needing(type(self).__name__, "web"):
            import httpx  # noqa: F401 - fail now, not in the run
            import websockets  # noqa: F401 - as above
        if callable(send) and self.config_type is None:
            raise GraphError(f"{self!r}: a function for send= needs config=, the class of your configuration")
        if callable(send):
            self._send = send
            return
        try:
            self._greetings = _encoded(send)
        except ValueError as error:
            raise GraphError(f"{self!r}: {error}") from None
        self._drawn_secrets = [self._drawn_secrets, send]

    def configure(self, config: Config) -> None:
        """Find the server and the messages for the next connection. Raises: ConfigError."""
        super().configure(config)
        if self._send is None or self.config_type is None:
            return
        if not isinstance(config, self.config_type):
            wanted, given = self.config_type.__name__, type(config).__name__
            raise ConfigError(self.name, (f"send= needs a {wanted}, but the run has a {given}",))
        messages, self._config = self._send(config), config
        try:
            self._greetings = _encoded(messages)
        except ValueError as error:
            raise ConfigError(self.name, (str(error),)) from None

    def _hide(self, text: str) -> str:
        """Return a text of the server without the secrets that it may quote."""
        (secrets := Secrets()).learn(self._config, [self])
        return secrets.hide(self.server.hide(text))


def _encoded(messages: object) -> list[str | bytes]:
    """Raises: ValueError, whose text has nothing of the messages."""
    if not isinstance(messages, list | tuple):
        raise ValueError(f"send= needs a list of messages, not a {type(messages).__name__}; write send=[message]")
    plain = (each.get_secret_value() if isinstance(each, SecretStr) else each for each in messages)
    return [each if isinstance(each, str | bytes) else _as_json(each) for each in plain]


def _as_json(message: object) -> str:
    def revealed(value: object) -> str:
        if isinstance(value, SecretStr):
            return value.get_secret_value()
        raise TypeError(f"it has a {type(value).__name__}")

    try:
        return json.dumps(message, default=revealed, allow_nan=False)
    except (TypeError, ValueError) as error:
        raise ValueError(f"a message in send= must be text, bytes or a value of JSON ({error})") from None


__all__ = ["Greeting", "Send"]
