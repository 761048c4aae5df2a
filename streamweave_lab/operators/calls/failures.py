"""Read from the error of a client library whether another attempt may succeed, and when."""

from __future__ import annotations

import sys
from collections.abc import Callable
from contextlib import suppress
from itertools import product
from typing import Any

from streamweave_lab.config.tuning import number_or_text
from streamweave_lab.durations import seconds_above_zero
from streamweave_lab.showing import error_chain
from streamweave_lab.state.outages import http_status_of, may_pass, status_may_pass, wrapped_errors

_NO_ANSWER = {
    "httpx": ("TimeoutException", "NetworkError"),
    "requests": ("Timeout", "ConnectionError"),
    "aiohttp": ("ClientConnectionError", "ClientPayloadError"),
    "botocore.exceptions": ("ConnectionError", "ReadTimeoutError", "ConnectionClosedError"),
    "openai": ("APIConnectionError",),
    "anthropic": ("APIConnectionError",),
}
"""By module: its classes for timeouts and lost connections. These do not always have the system's error as a cause."""
_WRONG_SETUP = {"ssl": ("SSLCertVerificationError",), "httpx": ("UnsupportedProtocol", "LocalProtocolError")}
"""Clients report these as lost connections too."""


def transient(error: BaseException) -> bool:
    """Return whether a failed call may succeed later. Pass this function as `errors=` to a `Call` or `Retry`.

        sw.Call("lengths", len, attempts=5, errors=sw.transient)  # "so", "long" → 2, 4

    This is true for timeouts, lost connections, a database that is locked or away, and the HTTP statuses 408, 425, 429
    and 5xx except 501 and 505. It knows the errors of httpx, requests, aiohttp, urllib, botocore, openai and anthropic,
    also as the cause of an error of your own.
    """
    if (status := status_of(error)) is not None:
        return status_may_pass(status)
    return may_pass(error) or (_is_caused_by(error, _NO_ANSWER) and not _is_caused_by(error, _WRONG_SETUP))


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


def wait_asked_by(error: BaseException) -> float:
    """Return the seconds of Retry-After in an error, or in one that has caused it; 0 if there are none."""
    from streamweave_lab.connector_base.http_rules import retry_after  # slow to import

    readers: tuple[Callable[[Any], Any], ...] = (
        lambda each: number_or_text(value) if isinstance(value := each.retry_after, str) else value,
        lambda each: retry_after(_titled(each.headers)),  # urllib and aiohttp
        lambda each: retry_after(_titled(each.response.headers)),  # requests, httpx and the clients built on them
        lambda each: retry_after(_titled(each.response["ResponseMetadata"]["HTTPHeaders"])),  # botocore
    )
    for cause, read in product(error_chain(error), readers):
        with suppress(Exception):  # the error may lack the attribute, or have anything in it
            return seconds_above_zero("", "", read(cause))
    return 0.0


def _titled(headers: Any) -> dict[str, str]:
    return {name.title(): str(value) for name, value in headers.items()}
