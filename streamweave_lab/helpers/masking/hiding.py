"""Mask the secrets that nobody has declared: those of the environment, and those that the text around them gives away.

`hide_undeclared` needs no run, so errors and `repr`s can call it. `Secrets.hide` adds a run's declared secrets to it.
The environment is looked at in each call, because a notebook may set a key at any time.
"""

from __future__ import annotations

import os
import re
from collections.abc import Iterable, Iterator
from functools import cache
from typing import Any

from streamweave_lab.helpers.masking.spellings import Spellings
from streamweave_lab.helpers.masking.undeclared_secrets import LOOKS_RANDOM, NAME, PLACEHOLDER, is_named_secret

MASK = "**********"
"""Shown instead of a secret."""

_MOST_FORMER = 100
"""How many values stay masked after they have left the environment. A service may renew a token for years."""

_IN_VALUE = r"""[^\s"'`<>\\\x1b…]"""
"""A character of a value. Quotes, escapes and the colours of a terminal end it."""
_IN_CONTEXT = rf"""
    (?= [:?&;%\ ] )                                                                # only for speed
    ( :// [^\s/?\#:\["']*+ : (?! \d++ [/?\#,…] ) (?P<login>)
    | (?: [?&;] | %3F | %26 ) (?: key | pass | auth | appid | jwt | sig | [\w.-]{{0,40}}? (?: {NAME} | signature ) )
      (?: = | %3D )
    | (?<=\w) \ password=                                                          # a DSN of PostgreSQL
    | (?: (?<=authorization) | (?<=api-key) | (?<=-token) | (?<=authorization["']) | (?<=api-key["'])
        | (?<=-token["']) ) : \ ? (?: \\?["'] )? (?: (?:bearer|basic|token) \  )? (?= [\w.~+/=-]{{16}} )  # a header
    )
    (?! {PLACEHOLDER} | \{{ )
    ( (?(login) (?: (?! :// | @ ) {_IN_VALUE} )++ (?: @ [^\s"'@/?]*+ (?=@) )*+ (?=[@…])  # a password may have an @
      | (?: (?![&\#]) {_IN_VALUE} )+ (?<![,.;:)\]}}]) ) )
"""
"""Group 1 announces a secret, and group 3 is the secret. No search passes the next one's start, so time is linear."""

_HARMLESS_VALUE = r"(?is).{,7}|[\d.]{,11}|postgres|password|disabled|required|optional|[~.]?/.*\.\w{2,5}"
"""Too short, a number, a usual word or a file. Masking these would garble other texts."""


class _Environment:
    """The secrets that this process has seen in its environment. Any thread may read, as each field is replaced."""

    variables: dict[Any, Any] = {}  # noqa: RUF012 - the class is the one instance
    """All variables at the last look."""
    spellings: dict[str, Spellings] = {}  # noqa: RUF012 - the class is the one instance
    """By secret, the oldest first."""
    longest_first: tuple[Spellings, ...] = ()
    """One secret may contain another."""


def hide_undeclared(text: str) -> str:
    """Return `text` with the mask instead of the secrets of the environment, and of those in addresses and headers."""
    _look_at_environment()
    for spellings in _Environment.longest_first:
        text = spellings.replace(text, MASK)
    may_have_context = "=" in text or "%3" in text or ":" in text
    return _in_context().sub(rf"\1{MASK}", text) if may_have_context else text


def hide_in_values(value: Any) -> Any:
    """Return a copy of a value from JSON, in whose texts `hide_undeclared` has masked the secrets."""
    if isinstance(value, dict):
        return {key: hide_in_values(inner) for key, inner in value.items()}
    if isinstance(value, list):
        return list(map(hide_in_values, value))
    return hide_undeclared(value) if isinstance(value, str) else value


def is_secret_variable(name: str, value: str) -> bool:
    """Return whether a variable is a secret or contains one, even one that is too short to be masked."""
    return any(_secrets_of(name, value))


def environment_secrets_in(data: bytes) -> tuple[str, ...]:
    """Return the secrets of the environment that `data` contains. A process that gets it should `remember` them."""
    _look_at_environment()
    return tuple(secret for secret in _Environment.spellings if os.fsencode(secret) in data)


def secrets_among(variables: Iterable[tuple[str, str]]) -> Iterator[str]:
    """Yield those secrets in pairs of a name and a text that can be masked without garbling other texts."""
    found = (secret for name, text in variables for secret in _secrets_of(name, text.strip()))
    return (secret for secret in found if not re.fullmatch(_HARMLESS_VALUE, secret))


def remember(secrets: Iterable[str]) -> None:
    """Mask these values from now on, in this whole process."""
    known = _Environment.spellings
    new = {secret: known.get(secret) or Spellings(secret) for secret in secrets}
    former = [(secret, spellings) for secret, spellings in known.items() if secret not in new]
    known = _Environment.spellings = dict(former[-_MOST_FORMER:]) | new
    _Environment.longest_first = tuple(known[secret] for secret in sorted(known, key=len, reverse=True))


def _look_at_environment() -> None:
    variables = getattr(os.environ, "_data", os.environ)  # comparing this dict is 100 times as fast as decoding it
    if variables != _Environment.variables:
        variables = dict(variables)
        remember(secrets_among((os.fsdecode(name), os.fsdecode(value)) for name, value in variables.items()))
        _Environment.variables = variables


def _secrets_of(name: str, value: str) -> Iterator[str]:
    """Yield the secrets in a variable."""
    for match in _in_context().finditer(value):
        if re.search(LOOKS_RANDOM, match[3]) or "://" in match[1]:
            yield match[3]
    if is_named_secret(name, value) and not os.path.exists(value):  # noqa: PTH110 - that of Path raises for long texts
        yield value.rstrip("/").rpartition("/")[2] if "://" in value else value  # a webhook ends with its key


@cache
def _in_context() -> re.Pattern[str]:
    return re.compile(_IN_CONTEXT, re.IGNORECASE | re.VERBOSE)
