"""WebServer: the address of a web API and its credentials, for all web connectors.

Users may paste a whole URL with secrets in it. The validators move each secret part (login, query, a key in the path)
out of `address` into a field of type SecretStr, so `address` is safe to show. `url()` puts them together again.

A field that is declared with `live(default)` may be changed while a graph runs.
"""

from __future__ import annotations

import re
from base64 import b64encode
from contextlib import suppress
from typing import Any, Self
from urllib.parse import unquote_plus, urlsplit

from pydantic import Field, SecretStr, field_validator, model_validator

from streamweave_lab.config.model import live
from streamweave_lab.config.secrets import Secrets, with_masks
from streamweave_lab.connector_base.server import ServerSettings
from streamweave_lab.errors import ServerError
from streamweave_lab.helpers.durations import seconds_if_duration
from streamweave_lab.state.logins import LoginFunction, present_login

_HEADER_NAME = re.compile(r"[\w!#$%&'*+.^`|~-]+", re.ASCII)
_HEADER_VALUE = re.compile(r"[ -~\t]*")
_KEY_IN_PATH = re.compile(r"(\w+://[^/]+/(?:[^/]*/)*?)((?=[^/]*\d)(?=[^/]*[A-Za-z])[\w:=-]{20,}(?:/.*)?)")
"""Matches an address whose path has a segment of 20 or more characters with letters and digits, as webhooks have.

The first group is the address before that segment, and the second is the secret remainder.
"""
_MIN_SECRET_LENGTH = 8
"""A shorter part of a query or header, such as the 100 of limit=100, is not masked by itself."""


class WebServer(ServerSettings):
    """The address of a web API, with a bearer `token`, secret `headers`, or a `user` and `password`.

    They are sent only to the scheme, host and port of the address. Its query may have a key, so it is a secret too, and
    so is its path from the first part that looks like a webhook's key: 20 or more characters, with letters and digits.

    `token`, `password`, `query` and the values of `headers` may be functions without arguments. They are called for
    each request, so let them keep a token for as long as it is valid.
    """

    token: SecretStr | None = live(None)
    """Is sent as "Authorization: Bearer …"."""
    headers: dict[str, SecretStr] = Field(default_factory=dict)
    """More headers for each request, such as X-Api-Key."""
    query: SecretStr | None = live(None)
    """The part of the address after its "?"."""
    path_key: SecretStr | None = live(None)
    """The secret end of the address's path, such as the key of a webhook."""
    timeout: float = Field(60.0, gt=0)
    """After so long without a byte, the server counts as away: seconds, or text such as "2min"."""

    @field_validator("timeout", mode="before")
    @classmethod
    def _read_duration(cls, value: Any) -> Any:
        with suppress(ValueError, TypeError):  # environment variables give numbers as text
            return float(value)
        return seconds_if_duration("WebServer", "timeout", value)

    @model_validator(mode="before")
    @classmethod
    def _take_login(cls, given: Any) -> Any:
        """Move the query and a key in the path out of the address, as the base class does with user and password."""
        values = super()._take_login(given)  # type: ignore[operator]  # pydantic makes it a class method again
        if not isinstance(values, dict) or not isinstance(values.get("address"), str):
            return values
        address, _, query = values["address"].partition("#")[0].partition("?")
        parts = {"address": address}
        if match := _KEY_IN_PATH.fullmatch(address):
            parts["address"], parts["path_key"] = match.groups()
        if query and callable(values.get("query")):
            raise ValueError("the address has a query too; let the function for query return all parameters")
        if query:
            parts["query"] = query
        return values | parts

    @model_validator(mode="after")
    def _check_address_and_headers(self) -> Self:
        try:
            parts = urlsplit(self.address)
            is_web = parts.scheme in ("http", "https", "ws", "wss") and parts.hostname and parts.port != 0
        except ValueError:
            is_web = False
        if not is_web:
            raise ValueError("the address must look like https://host/path, or wss://host/path for a WebSocket")
        has_header = "authorization" in map(str.lower, self.headers)
        logins = [bool(self.token), bool(self.user or self.password), has_header]
        if logins.count(True) > 1:
            raise ValueError("give only one of a token, a user with a password, and the header Authorization")
        for name, value in self.request_headers().items():
            if not _HEADER_NAME.fullmatch(name):
                raise ValueError('the name of a header must be one word, as in headers={"X-Api-Key": key}')
            if not _HEADER_VALUE.fullmatch(value):
                raise ValueError(f"the header {name} must be one line of ASCII; look at its value, or at the token")
        return self

    def __str__(self) -> str:
        return self.address + ("…" if self.path_key else "")

    def _with_present_login(self) -> Self:
        """Return a copy for one request, with the results of its functions. Raises: AwayError; ServerError."""
        server = self.model_copy(update=present_login(dict(self)))
        if not all(map(_HEADER_VALUE.fullmatch, server.request_headers().values())):
            raise ServerError(f"a function for a token or header of {self} must return one line of ASCII")
        return server

    def url(self) -> str:
        """Return the address with its query. Never show it."""
        address = self.address + (self.path_key.get_secret_value() if self.path_key else "")
        if not self.query or isinstance(self.query, LoginFunction):
            return address
        return f"{address}?{self.query.get_secret_value()}"

    def request_headers(self) -> dict[str, str]:
        """Return the headers for a request to this server, with its credentials. Never show them."""
        headers = {name: value.get_secret_value().strip() for name, value in self.headers.items()}
        if self.token:
            headers["Authorization"] = f"Bearer {self.token.get_secret_value().strip()}"
        elif self.user or self.password:
            login = f"{self.user or ''}:{self.password.get_secret_value() if self.password else ''}"
            headers["Authorization"] = f"Basic {b64encode(login.encode()).decode()}"
        return headers

    def hide(self, text: str) -> str:
        """Return a text from the server with our secrets masked, also single values of the query or of headers."""
        secrets = Secrets()
        secrets.learn(self)
        text = secrets.hide(text)
        query_values = re.findall("=([^&]+)", self.query.get_secret_value()) if self.query else []
        header_words = " ".join(self.request_headers().values()).split()
        words = [*query_values, *map(unquote_plus, query_values), *header_words]
        return with_masks(text, words, _MIN_SECRET_LENGTH)
