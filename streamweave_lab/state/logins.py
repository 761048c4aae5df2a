"""Logins that expire: the user gives a function instead of a password or token, and each connection calls it.

A `LoginFunction` is a SecretStr, so configurations, checkpoints and views treat it as any other secret. Only the
function goes to workers. Its result stays with the connection that has asked for it.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, Self

from pydantic import SecretStr

from streamweave_lab.config.secrets import revealed
from streamweave_lab.errors import AwayError, ServerError, user_failure
from streamweave_lab.helpers.network_errors import http_status_of
from streamweave_lab.helpers.tracebacks.own_line import own_place
from streamweave_lab.state.outages import may_pass


class LoginFunction(SecretStr):
    """A user's function in the place of a secret. `argument` names that place in messages."""

    def __init__(self, argument: str, function: Callable[..., Any]) -> None:
        super().__init__(f"<function {id(function)}>")  # secrets are compared by this text
        self._argument, self._function = argument, function

    def __deepcopy__(self, _memo: object) -> Self:
        return self  # the object of a method may have locks, and a token that all copies should share

    def call(self, *arguments: object) -> Any:
        """Return the function's result. Raises: AwayError if its own server is away; otherwise ServerError."""
        try:
            return self._function(*arguments)
        except user_failure() as error:
            # The error's text is left out, because it may quote a secret that nobody here knows.
            what = f"{type(error).__name__} {http_status_of(error) or ''}".strip()
            file, line = own_place(error)
            sentence = f"the function for {self._argument} has raised {what} in {file}, line {line}"
            if may_pass(error):
                raise AwayError(f"{sentence}, because its server is away", backoff=True) from None
            raise ServerError(f"{sentence}; call it yourself to see why") from None


def with_login_functions(name: str, value: Any) -> Any:
    """Return `value` with a LoginFunction for each function, also in a dict."""
    if isinstance(value, dict):
        return {key: with_login_functions(key, each) for key, each in value.items()}
    return LoginFunction(name, value) if callable(value) else value


def present_login(value: Any) -> Any:
    """Return `value` with a new SecretStr for each LoginFunction, also in a dict. Raises: AwayError; ServerError."""
    if isinstance(value, dict):
        return {key: present_login(each) for key, each in value.items()}
    if not isinstance(value, LoginFunction):
        return value
    if not isinstance(text := revealed(value.call()), str):
        raise ServerError(f"the function for {value._argument} must return text, not a {type(text).__name__}")
    return SecretStr(text.strip("\r\n"))  # as for the file of a secret, which the function may have read
