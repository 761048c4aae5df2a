"""WebServer: the address of a web API, and its credentials."""

from __future__ import annotations

import re
from base64 import b64encode
from contextlib import suppress
from typing import Any, Self
from urllib.parse import unquote_plus, urlsplit

from pydantic import Field, SecretStr, field_validator, model_validator

from streamweave_lab.config.model import live
from streamweave_lab.config.secrets import MASK, Secrets
from streamweave_lab.connector_base.server import Server
from streamweave_lab.durations import seconds_if_duration

_HEADER_NAME = re.compile(r"[\w!#$%&'*+.^`|~-]+", re.ASCII)
_HEADER_VALUE = re.compile(r"[ -~\t]*")
_KEY_IN_PATH = re.compile(r"(\w+://[^/]+/(?:[^/]*/)*?)((?=[^/]*\d)(?=[^/]*[A-Za-z])[\w:=-]{20,}(?:/.*)?)")
"""An address with a long word of letters and digits in its path, as webhooks have."""
_SHORTEST_KEY = 8
"""A shorter part of a query or header, such as the 100 of limit=100, is not masked by itself."""


class WebServer(Server):
    """The address of a web API, with a bearer `token`, secret `headers`, or a `user` and `password`.

    They are sent only to the scheme, host and port of the address. Its query may have a key, so it is a secret too, and
    so is its path from a part on that looks like a key.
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
    def _read_duration(cls, given: Any) -> Any:
        with suppress(ValueError, TypeError):  # environment variables give numbers as text
            return float(given)
        return seconds_if_duration("WebServer", "timeout", given)

    @model_validator(mode="before")
    @classmethod
    def _take_login(cls, given: Any) -> Any:
        values = super()._take_login(given)  # type: ignore[operator]  # pydantic makes it a class method again
        if not isinstance(values, dict) or not isinstance(values.get("address"), str):
            return values
        address, _, query = values["address"].partition("#")[0].partition("?")
        if keyed := _KEY_IN_PATH.fullmatch(address):
            address, values = keyed[1], values | {"path_key": keyed[2]}
        return values | {"address": address} | ({"query": query} if query else {})

    @model_validator(mode="after")
    def _check(self) -> Self:
        try:
            parts = urlsplit(self.address)
            is_web = parts.scheme in ("http", "https", "ws", "wss") and parts.hostname and parts.port != 0
        except ValueError:
            is_web = False
        if not is_web:
            raise ValueError("the address must look like https://host/path, or wss://host/path for a WebSocket")
        logins = (self.token, self.user or self.password, "authorization" in map(str.lower, self.headers))
        if sum(map(bool, logins)) > 1:
            raise ValueError("give only one of a token, a user with a password, and the header Authorization")
        for name, value in self.request_headers().items():
            if not _HEADER_NAME.fullmatch(name):
                raise ValueError('the name of a header must be one word, as in headers={"X-Api-Key": key}')
            if not _HEADER_VALUE.fullmatch(value):
                raise ValueError(f"the header {name} must be one line of ASCII; look at its value, or at the token")
        return self

    def __str__(self) -> str:
        return self.address + ("…" if self.path_key else "")

    def url(self) -> str:
        """Return the address with its query. Never show it."""
        place = self.address + (self.path_key.get_secret_value() if self.path_key else "")
        return f"{place}?{self.query.get_secret_value()}" if self.query else place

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
        """Return a text of the server without the secrets that it may quote, also one value of the query alone."""
        (secrets := Secrets()).learn(self)
        text = secrets.hide(text)
        values = re.findall("=([^&]+)", self.query.get_secret_value()) if self.query else []
        words = [*values, *map(unquote_plus, values), *" ".join(self.request_headers().values()).split()]
        for word in sorted(words, key=len, reverse=True):
            text = text.replace(word, MASK) if len(word) >= _SHORTEST_KEY else text
        return text


__all__ = ["WebServer"]
