"""The address and login of a live system such as Kafka, MQTT or Redis, and how a source or sink gets them.

`ServerSettings` holds these settings; each system has a subclass. `Served` is the mixin for a node that talks to a
server. The user gives such a node an address, a ServerSettings, or a function that picks one from the run's
configuration:

    Kafka("source", lambda config: config.broker, "orders", config=ShopConfig)
"""

from __future__ import annotations

import re
from collections.abc import Callable
from pathlib import Path
from typing import TYPE_CHECKING, Any, Generic, TypeVar
from urllib.parse import unquote

from pydantic import SecretStr, ValidationError, ValidationInfo, field_validator, model_validator

from streamweave_lab.config.model import Config, live
from streamweave_lab.errors import AwayError, ConfigError, GraphError, ServerError
from streamweave_lab.state.logins import with_login_functions

if TYPE_CHECKING:
    from ssl import SSLContext

_LOGIN = re.compile(
    r"""
    (?<=://)
    (?:
        (?P<user>[^/?\#:@\[]*)
        :(?!:|\d+(?:[/?\#]|$))              # a colon, but not one of IPv6 or one before a port
        (?P<password>[^@]*(?:@[^/?\#]*)?)   # it may have a "/", "?" or "@" that is not escaped
      | (?P<user_alone>[^/?\#]*)
    )
    @
    """,
    re.VERBOSE,
)
"""Finds "user:password@" or "user@" in a URL."""


class ServerSettings(Config):
    """Where a server is, and how to log in. It can be a field of a configuration.

    A user and password in the address are moved to their fields. A new password counts from the next connection on.

    A password that expires may be a function without arguments. It is called for each connection, in a thread. While it
    cannot reach a server of its own, the run waits.
    """

    address: str
    user: str | None = None
    password: SecretStr | None = live(None)  # `live`: it may change while the graph runs
    ca_file: Path | None = None
    """The certificates that TLS trusts, instead of the system's."""
    cert_file: Path | None = None
    """The client's own certificate, if the server asks for one."""
    key_file: Path | None = None
    """The private key of that certificate, unless it is in the same file."""

    @model_validator(mode="before")
    @classmethod
    def _take_login(cls, raw: Any) -> Any:
        """Accept a bare address instead of a dict, and move a login in the address to `user` and `password`."""
        values = {"address": raw} if isinstance(raw, str | SecretStr) else raw
        if not isinstance(values, dict):
            return values
        if isinstance(address := values.get("address"), SecretStr):
            address = address.get_secret_value()
        if not isinstance(address, str):
            return values
        values = values | {"address": _LOGIN.sub("", address.strip(), 1)}
        if not values["address"]:
            raise ValueError("the address is empty")
        if login := _LOGIN.search(address):
            user, password = login["user"] or login["user_alone"], login["password"]
            for name, value in (("user", user), ("password", password)):
                if value and values.get(name) is None:
                    values[name] = unquote(value)
        return values

    @field_validator("password", "token", "query", "headers", mode="before", check_fields=False)
    @classmethod
    def _take_functions(cls, value: Any, info: ValidationInfo) -> Any:
        """Accept a function for a secret, also in the fields of a WebServer."""
        return with_login_functions(str(info.field_name), value)

    def __str__(self) -> str:
        return re.split(r"[?#]", self.address, maxsplit=1)[0]  # without the query, which may hold a token

    def ssl_context(self) -> SSLContext:
        """Return settings for TLS that check the server's certificate. Raises: ServerError if a file is unusable."""
        import ssl

        try:
            context = ssl.create_default_context(cafile=self.ca_file)
            if self.cert_file is not None:
                context.load_cert_chain(self.cert_file, self.key_file, password="")  # else OpenSSL would prompt
        except OSError as error:
            files = ", ".join(str(file) for file in (self.ca_file, self.cert_file, self.key_file) if file)
            raise ServerError(f"the files for TLS to {self} cannot be used ({files}): {error}") from error
        return context


S = TypeVar("S", bound=ServerSettings)

ServerArgument = str | SecretStr | ServerSettings | Callable[[Any], str | SecretStr | ServerSettings]
"""An address, a ServerSettings, or a function that finds one of these in the run's configuration."""


class Served(Generic[S]):
    """The part of a source or sink that knows its server. Its constructor must call `_set_server`."""

    name: str
    config_type: type[Config] | None = None
    """The class of the configuration from which a function picks the server."""
    _server_type: type[S]
    """Each subclass sets this to its kind of ServerSettings."""
    _server_now: S | None = None
    """None until `configure` is called, if the server comes from the configuration."""
    _drawn_secrets: object = None
    """Arguments of the constructor that contain secrets. The run hides them, like the secrets in its configuration."""

    def _set_server(self, server: ServerArgument, config: type[Config] | None) -> None:
        """Check and keep the arguments. Raises: GraphError.

        `_server` becomes the user's function, or else the fixed address as text, without its login.
        """
        if config is not None and not isinstance(config, type):
            raise GraphError(f"{self!r}: config= needs the class of your configuration, not a {type(config).__name__}")
        if callable(server) and config is None:
            raise GraphError(f"{self!r}: a function for the server needs config=, the class of your configuration")
        self.config_type = config
        if callable(server):
            self._server: str | Callable[[Any], Any] = server
            return
        try:
            self._server_now = self._drawn_secrets = self._as_server(server)
        except ValueError as error:
            raise GraphError(f"{self!r}: {error}") from None
        self._server = str(self._server_now)

    @property
    def server(self) -> S:
        """The server, as the present configuration has it. Raises: ConfigError if that is needed and missing."""
        if self._server_now is None:
            name = self.config_type.__name__ if self.config_type else "…"
            raise ConfigError(self.name, (f"its server is in a {name}; start the graph with config={name}()",))
        return self._server_now

    @property
    def _is_reachable(self) -> bool | None:
        """Whether the server answers; None if that is not known. Subclasses override this, for any thread to read."""
        return None

    def configure(self, config: Config) -> None:
        """Pick the server for the next connection from a new configuration. Raises: ConfigError."""
        if self.config_type is None or isinstance(self._server, str):  # the server is fixed
            return
        if not isinstance(config, self.config_type):
            wanted, given = self.config_type.__name__, type(config).__name__
            raise ConfigError(self.name, (f"its server is in a {wanted}, but the run has a {given}",))
        try:
            self._server_now = self._as_server(self._server(config))
        except ValueError as error:
            raise ConfigError(self.name, (str(error),)) from None

    def _as_server(self, given: object) -> S:
        """Turn an address into this node's kind of ServerSettings. Raises: ValueError, whose text has no secret."""
        kind = self._server_type
        if isinstance(given, kind):
            return given
        if not isinstance(given, str | SecretStr):
            raise ValueError(f"the server must be an address or a {kind.__name__}, not a {type(given).__name__}")
        try:
            return kind.model_validate({"address": given})
        except ValidationError as error:
            problem = error.errors()[0]["msg"].removeprefix("Value error, ")
            raise ValueError(f"the server cannot be used: {problem}") from None


__all__ = ["AwayError", "Served", "ServerArgument", "ServerError", "ServerSettings"]
