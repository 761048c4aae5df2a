"""Read from the error of a client library whether another attempt may succeed."""

from __future__ import annotations

import sys
from contextlib import suppress
from typing import Any

from streamweave_lab.helpers.network_errors import http_status_of, is_connection_error, status_may_pass, wrapped_errors

_NO_ANSWER = {
    "httpx": ("TimeoutException", "NetworkError"),
    "httpx2": ("TimeoutException", "NetworkError"),
    "psycopg": ("OperationalError",),
    "requests": ("Timeout", "ConnectionError"),
    "aiohttp": ("ClientConnectionError", "ClientPayloadError"),
    "botocore.exceptions": ("ConnectionError", "HTTPClientError", "IncompleteReadError"),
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
_MODEL_ERRORS: dict[str, tuple[str, ...]] = {"openai": ("APIError",), "anthropic": ("APIError",)}
_AWS_PASSING = (
    *("Throttling", "ThrottlingException", "ThrottledException", "RequestThrottled", "RequestThrottledException"),
    *("TooManyRequestsException", "ProvisionedThroughputExceededException", "RequestLimitExceeded", "SlowDown"),
    *("BandwidthLimitExceeded", "LimitExceededException", "EC2ThrottledException", "PriorRequestNotComplete"),
    *("TransactionInProgressException", "ReplicatedWriteConflictException", "IDPCommunicationError"),
    *("RequestTimeout", "RequestTimeoutException"),
    # These come in the middle of a stream, as from Bedrock:
    *("InternalServerException", "ServiceUnavailableException", "ModelStreamErrorException", "ModelTimeoutException"),
)
"""The codes that botocore retries whatever their status is, and their like in streams."""
_MODEL_PASSING = (
    *("overloaded_error", "api_error", "timeout_error", "rate_limit_error"),
    *("server_error", "server_is_overloaded", "service_unavailable_error", "rate_limit_exceeded", "slow_down"),
)
"""The types and codes of Anthropic and OpenAI for what would be a 429 or 5xx, if the stream had not begun."""
_NO_MONEY = ("insufficient_quota", "credit_balance_exhausted", "_spend_limit_reached", "_spend_limit_exceeded")
"""How their codes end if a 429 will not pass until somebody pays."""


def transient(error: BaseException) -> bool:
    """Return whether a failed call may succeed later. Pass this function as `errors=` to a `Call` or `Retry`.

        sw.Call("lengths", len, attempts=5, errors=sw.transient)  # "so", "long" → 2, 4

    This is true for timeouts, lost connections, and the HTTP statuses 408, 425, 429 and 5xx except 501 and 505. It
    knows the errors of httpx, requests, aiohttp, urllib, botocore, openai and anthropic, and psycopg's
    OperationalError, also as the cause of an error of your own.

    A client's own codes come before the status. For botocore, throttling and the other codes that it retries are
    transient, also with the status 400. For openai and anthropic, so are 409, any 5xx, and an overload or server error
    in the middle of a stream; their header `x-should-retry` is obeyed; and a used-up quota or spend limit is lasting.
    """
    if (verdict := verdict_of_client(error)) is not None:
        return verdict
    if (status := status_of(error)) is not None:
        return status_may_pass(status)
    return is_connection_error(error) or (_is_caused_by(error, _NO_ANSWER) and not _is_caused_by(error, _WRONG_SETUP))


def verdict_of_client(error: BaseException) -> bool | None:
    """Return what the codes of botocore, openai or anthropic say of another attempt; None if they say nothing."""
    with suppress(Exception):  # the attributes of a user's error may raise
        for each in wrapped_errors(error):
            response: Any = getattr(each, "response", None)
            if isinstance(response, dict):  # streams begin their codes with a small letter
                code = response.get("Error", {}).get("Code", "")
                return code[:1].upper() + code[1:] in _AWS_PASSING or None
            if isinstance(each, _classes(_MODEL_ERRORS)):
                return _verdict_of_model(each, response)
            if http_status_of(each) is not None or isinstance(each, ConnectionError | TimeoutError):
                break  # the last request decides, whatever went wrong before it
    return None


def _verdict_of_model(error: Any, response: Any) -> bool | None:
    body = error.body if isinstance(error.body, dict) else {}
    body = inner if isinstance(inner := body.get("error"), dict) else body  # openai has taken this out already
    codes = [str(code) for code in (body.get("type"), body.get("code"), getattr(error, "error_code", None))]
    if any(code.endswith(_NO_MONEY) for code in codes):
        return False
    if response is None or response.status_code < 300:
        return any(code in _MODEL_PASSING for code in codes) or None
    by_status = response.status_code == 409 or response.status_code >= 500 or None
    return {"true": True, "false": False}.get(response.headers.get("x-should-retry"), by_status)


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
    return any(isinstance(each, _classes(classes)) for each in wrapped_errors(error))


def _classes(names: dict[str, tuple[str, ...]]) -> tuple[Any, ...]:
    # If a library is not imported, the error cannot be one of its own.
    return tuple(getattr(sys.modules.get(module), name, ()) for module in names for name in names[module])
