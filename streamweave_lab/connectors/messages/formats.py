"""The argument `format=` of live sources and sinks."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, Literal

from streamweave_lab.errors import AwayError, GraphError, ServerError
from streamweave_lab.graph.checks.user_functions import check_function
from streamweave_lab.showing import show, show_error
from streamweave_lab.state.outages import http_status_of, may_pass
from streamweave_lab.typehints import signature_of

Format = Literal["json", "text", "bytes"] | Callable[..., Any]


def check_format(node: object, given: Format) -> None:
    """Raise GraphError unless this is a format."""
    if callable(given):
        check_function(node, "format", given)
    elif given not in ("json", "text", "bytes"):
        raise GraphError(f'{node!r}: format must be "json", "text", "bytes" or a function, not {show(given)}')


def trouble_of_server(error: BaseException) -> AwayError | ServerError | None:
    """Return what to raise if a function in `format=` has failed because of its server, and not of the message."""
    if may_pass(error):
        return AwayError(f"the function in format= cannot reach its server ({show_error(error)})", backoff=True)
    if http_status_of(error) in (401, 403, 407):
        return ServerError(f"the function in format= is refused by its server ({show_error(error)}); check its login")
    return None


def takes_context(function: Callable[..., Any]) -> bool:
    """Return whether a function wants a second argument, as those of a schema registry do."""
    try:
        parameters = signature_of(function).parameters.values()
    except (TypeError, ValueError):  # many that are written in C do not tell
        return False
    positional = [each for each in parameters if each.kind in (each.POSITIONAL_ONLY, each.POSITIONAL_OR_KEYWORD)]
    return any(each.default is each.empty or each.name in ("ctx", "context") for each in positional[1:2])
