"""The argument `format=` of sources and sinks for live systems such as Kafka: how an item becomes bytes, and back.

It is the name of a built-in format, or a user's function. Such a function may call a server of its own, typically a
schema registry. If that server fails, the message is not to blame, and must not be rejected.
"""

from __future__ import annotations

import sys
from collections.abc import Callable
from ssl import SSLError
from typing import Any, Literal

from streamweave_lab.errors import AwayError, GraphError, ServerError
from streamweave_lab.graph.checks.user_functions import check_function
from streamweave_lab.helpers.network_errors import http_status_of, wrapped_errors
from streamweave_lab.helpers.showing import show, show_error
from streamweave_lab.helpers.typehints import signature_of
from streamweave_lab.state.outages import may_pass

Format = Literal["json", "text", "bytes"] | Callable[..., Any]


def check_format(node: object, value: Format) -> None:
    """Raise GraphError unless `value` is a built-in format's name or a usable function."""
    if callable(value):
        check_function(node, "format", value)
    elif value not in ("json", "text", "bytes"):
        raise GraphError(f'{node!r}: format must be "json", "text", "bytes" or a function, not {show(value)}')


def as_server_error(error: BaseException) -> AwayError | ServerError | None:
    """Return what to raise if the server of a `format=` function has caused `error`; None if the message has.

    After an AwayError the run waits and tries again. A ServerError fails it.
    """
    if may_pass(error):  # it is temporary, like a lost connection
        return AwayError(f"the function in format= cannot reach its server ({show_error(error)})", backoff=True)
    if remedy := next(filter(None, map(_remedy_for_server, wrapped_errors(error))), None):
        return ServerError(f"the function in format= is refused by its server ({show_error(error)}); {remedy}")
    return None


def _remedy_for_server(error: BaseException) -> str | None:
    """Return what to do about an error that no message can cause; None for any other error."""
    status = http_status_of(error) or 0
    if status in (401, 403, 407):
        return "check its login"
    # A registry that lacks a message's schema answers 404 with a code of its own, such as 40403.
    is_no_registry = status == 404 and getattr(error, "error_code", None) in (-1, 404)
    is_wrong_address = is_no_registry or 300 <= status < 400 or status in (405, 501, 505)
    transport_error = getattr(sys.modules.get("httpx"), "TransportError", ())
    if is_wrong_address or isinstance(error, (SSLError, ServerError, transport_error)):
        return "check its address, its proxy and the certificates"
    return None


def takes_context(function: Callable[..., Any]) -> bool:
    """Return whether a function wants a second argument, as those of a schema registry do."""
    try:
        parameters = signature_of(function).parameters.values()
    except (TypeError, ValueError):  # many that are written in C have no signature
        return False
    positional = [each for each in parameters if each.kind in (each.POSITIONAL_ONLY, each.POSITIONAL_OR_KEYWORD)]
    if len(positional) < 2:
        return False
    second = positional[1]
    return second.default is second.empty or second.name in ("ctx", "context")
