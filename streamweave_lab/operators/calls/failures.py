"""Read from the error of a client library whether another attempt may succeed."""

from __future__ import annotations

import sys
from contextlib import suppress

from streamweave_lab.network_errors import http_status_of, is_connection_error, status_may_pass, wrapped_errors

_NO_ANSWER = {
    "httpx": ("TimeoutException", "NetworkError"),
    "httpx2": ("TimeoutException", "NetworkError"),
    "psycopg": ("OperationalError",),
    "requests": ("Timeout", "ConnectionError"),
    "aiohttp": ("ClientConnectionError", "ClientPayloadError"),
    "botocore.exceptions": ("ConnectionError", "ReadTimeoutError", "ConnectionClosedError"),
    "openai": ("APIConnectionError",),
    "anthropic": ("APIConnectionError",),
}
"""By module: its classes for timeouts and lost connections. These do not always have the system's error as a cause."""
_WRONG_SETUP = {
    "ssl": ("SSLCertVerificationError",),
    "httpx": ("UnsupportedProtocol", "LocalProtocolError"),
    "httpx2": ("UnsupportedProtocol", "LocalProtocolError"),
}
"""Clients report these as lost connections too."""


def transient(error: BaseException) -> bool:
    """Return whether a failed call may succeed later. Pass this function as `errors=` to a `Call` or `Retry`.

        sw.Call("lengths", len, attempts=5, errors=sw.transient)  # "so", "long" → 2, 4

    This is true for timeouts, lost connections, and the HTTP statuses 408, 425, 429 and 5xx except 501 and 505. It
    knows the errors of httpx, requests, aiohttp, urllib, botocore, openai and anthropic, and psycopg's
    OperationalError, also as the cause of an error of your own.
    """
    if (status := status_of(error)) is not None:
        return status_may_pass(status)
    return is_connection_error(error) or (_is_caused_by(error, _NO_ANSWER) and not _is_caused_by(error, _WRONG_SETUP))


def status_of(error: BaseException) -> int | None:
    """Return the HTTP status in an error, or in one that has caused it; None if the last request got no answer."""
    with suppress(Exception):  # the attributes of a user's error may raise
        for each in wrapped_errors(error):
            if (status := http_status_of(each)) is not None:
                return status
            if isinstance(each, ConnectionError | TimeoutError):
                break
    return None


def _is_caused_by(error: BaseException, classes: dict[str, tuple[str, ...]]) -> bool:
    # If a library is not imported, the error cannot be one of its own.
    kinds = tuple(getattr(sys.modules.get(module), name, ()) for module, names in classes.items() for name in names)
    return any(isinstance(each, kinds) for each in wrapped_errors(error))
