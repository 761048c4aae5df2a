"""The rule by which stores, connectors and calls tell a passing failure of a request from a lasting one."""

from __future__ import annotations

import errno
import sys
from collections.abc import Iterator
from socket import gaierror

_MAX_CAUSE_DEPTH = 10
_NO_ROUTE = (errno.ENETDOWN, errno.ENETUNREACH, errno.EHOSTDOWN, errno.EHOSTUNREACH)
_HANG_UP_ERRORS = ("RemoteProtocolError", "IncompleteRead", "ServerDisconnectedError", "SSLEOFError")
"""httpx, http.client, aiohttp and ssl raise these if a server hangs up. They have no OSError as their cause."""


def status_may_pass(status: int) -> bool:
    """Return whether the same request may succeed later, after this status of HTTP."""
    if status >= 500:
        return status not in (501, 505)  # Not Implemented, Version Not Supported
    return status in (408, 425, 429)  # Request Timeout, Too Early, Too Many Requests


def http_status_of(error: BaseException) -> int | None:
    """Return the status in an error of a schema registry's client, httpx, requests, botocore, aiohttp or urllib."""
    if isinstance(status := getattr(error, "http_status_code", None), int):
        return status
    response = getattr(error, "response", None)
    if isinstance(status := getattr(response, "status_code", getattr(error, "status_code", None)), int):
        return status
    if isinstance(response, dict) and (status := response.get("ResponseMetadata", {}).get("HTTPStatusCode")):
        return int(status)
    status = getattr(error, "status", None) if hasattr(error, "headers") else None
    return status if isinstance(status, int) else None


def wrapped_errors(error: BaseException | None, depth: int = _MAX_CAUSE_DEPTH) -> Iterator[BaseException]:
    """Yield an error and those behind it. Clients of HTTP wrap the system's error in classes of their own."""
    if error is not None and depth:
        yield error
        context = None if error.__suppress_context__ else error.__context__
        wrapped = next((each for each in error.args if isinstance(each, BaseException)), None)
        yield from wrapped_errors(error.__cause__ or context or wrapped, depth - 1)


def is_connection_error(error: BaseException) -> bool:
    """Return whether an error, or one behind it, is a failed connection or a temporary HTTP status."""
    kafka = sys.modules.get("confluent_kafka")  # if it is not imported, the error cannot be one of its own
    for each in wrapped_errors(error):
        if isinstance(each, ConnectionError | TimeoutError | gaierror) or type(each).__name__ in _HANG_UP_ERRORS:
            return True
        if isinstance(each, OSError) and each.errno in _NO_ROUTE:
            return True
        if (status := http_status_of(each)) is not None:  # the last answer decides, whatever went wrong before it
            return status_may_pass(status)
        if isinstance(each, getattr(kafka, "KafkaException", ())):
            return any(f"code={name}," in str(each) for name in ("_TRANSPORT", "_ALL_BROKERS_DOWN", "_TIMED_OUT"))
    return False
