"""Hide the values of secrets, which are fields of type SecretStr or SecretBytes, in everything that is shown.

There are two ways. `mask_secrets` replaces them by type, in a configuration or a part of it. `Secrets` searches for
their values in free text, such as an error of a library that quotes a password. Each run has one `Secrets`. It also
masks keys from the environment and in addresses, which `helpers/masking/hiding.py` finds.

A "plain model" is a pydantic model that is not a Config. It does not validate its defaults, so a field declared as
SecretStr may hold a bare `str`, which must be hidden all the same.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import Any

from pydantic import BaseModel, SecretBytes, SecretStr

from streamweave_lab.config.aliases import alternatives
from streamweave_lab.helpers.masking.hiding import MASK as MASK
from streamweave_lab.helpers.masking.hiding import hide_undeclared, secrets_among
from streamweave_lab.helpers.masking.spellings import Spellings
from streamweave_lab.helpers.masking.undeclared_secrets import may_be_secret

SHORTEST = 4
"""The fewest characters of a secret that is masked in texts. Masking a shorter one in other words would reveal it."""


def mask_secrets(value: Any) -> Any:
    """Return `value` with the mask instead of every secret in it."""
    match value:
        case SecretStr() | SecretBytes():
            return MASK
        case BaseModel():
            return {name: mask_secrets(inner) for name, inner in _fields(value)}
        case dict():
            return {key: mask_secrets(inner) for key, inner in value.items()}
        case list() | tuple():
            return [mask_secrets(inner) for inner in value]
        case set() | frozenset():
            return sorted((mask_secrets(inner) for inner in value), key=repr)
    return value


class Secrets:
    """The secrets of every configuration that a run has had. Everything reported about the run goes through `hide`."""

    def __init__(self) -> None:
        self.any = False
        """Whether any secret is declared. `hide` may find others all the same."""
        self._spellings: dict[str | bytes, Spellings] = {}
        """For each secret, the object that finds it in texts. The longest comes first, because it may contain another.

        Any thread may read this dict, because it is replaced as a whole.
        """

    def learn(self, config: object, nodes: Iterable[object] = ()) -> None:
        """Hide the secrets of `config` too, from now on, and those that `nodes` have in their attributes."""
        holders = [config, *map(_secrets_of_node, nodes)]
        known = self._spellings
        long_enough = [secret for secret in secrets_in(holders) if len(secret) >= SHORTEST]
        all_secrets = {*known, *long_enough}
        longest_first = sorted(all_secrets, key=lambda secret: (-len(secret), repr(secret)))
        self._spellings = {secret: known.get(secret) or Spellings(secret) for secret in longest_first}
        self.any = bool(longest_first)

    def inherit(self, earlier: Secrets) -> None:
        """Hide the secrets of an earlier run too, because the state that it has left may quote them."""
        self.learn([SecretStr(each) if isinstance(each, str) else SecretBytes(each) for each in earlier._spellings])

    def hide(self, text: str) -> str:
        """Return `text` with the mask instead of each secret of at least four characters.

        A secret is also found where it is quoted, escaped for a URL or HTML, or in base64. Secrets that are not
        declared are masked too; see `helpers/masking/hiding.py`.
        """
        return hide_undeclared(self.hide_declared(text))

    def hide_declared(self, text: str) -> str:
        """Return `text` with only the secrets masked that `learn` was given."""
        for spellings in self._spellings.values():
            text = spellings.replace(text, MASK)
        return text


def _secrets_of_node(node: object) -> list[object]:
    """Return a node's attributes that are SecretStr, or texts with the name of a secret."""
    attributes = dict(getattr(node, "__dict__", {}))
    named = ((name, text) for name, text in attributes.items() if type(text) is str and may_be_secret(name, text))
    declared = (value for value in attributes.values() if type(value) is SecretStr)
    # A connector keeps the login that was passed to its constructor in `_drawn_secrets`.
    return [attributes.get("_drawn_secrets"), *declared, *map(SecretStr, secrets_among(named))]


def same_value(one: Any, other: Any) -> bool:
    """Return whether two values are equal. A secret equals its bare text, which a plain model's default may be."""
    return bool(revealed(one) == revealed(other))


def revealed(value: Any) -> Any:
    """Return the real value of a secret, and any other value as it is."""
    return value.get_secret_value() if isinstance(value, SecretStr | SecretBytes) else value


def _fields(model: BaseModel) -> Iterator[tuple[str, Any]]:
    """Yield the name and value of each field of a model, with bare secrets wrapped in SecretStr or SecretBytes."""
    declared = type(model).model_fields
    for name, value in model:
        if name in declared and _is_bare_secret(value, declared[name].annotation):
            yield name, SecretStr(value) if isinstance(value, str) else SecretBytes(value)
        else:
            yield name, value


def _is_bare_secret(value: Any, annotation: Any) -> bool:
    """Return whether `value` is a text or bytes in a field that allows those only as a secret."""
    if not isinstance(value, str | bytes):
        return False
    allowed_types = alternatives(annotation)
    allows_secret = SecretStr in allowed_types or SecretBytes in allowed_types
    return allows_secret and type(value) not in allowed_types


def secrets_in(value: Any) -> Iterator[str | bytes]:
    """Yield the real value of each secret in `value`, however deep."""
    match value:
        case SecretStr() | SecretBytes():
            yield value.get_secret_value()
        case BaseModel():
            for _, inner in _fields(value):
                yield from secrets_in(inner)
        case dict():
            for inner in value.values():
                yield from secrets_in(inner)
        case list() | tuple() | set() | frozenset():
            for inner in value:
                yield from secrets_in(inner)


def with_masks(text: str, secrets: Iterable[str], shortest: int = 0) -> str:
    """Return a text in which each of these secrets is masked, if it has at least `shortest` characters."""
    # The longest first: masking the user "admin" would leave the end of the password "admin123".
    for secret in sorted(secrets, key=len, reverse=True):
        if len(secret) >= shortest:
            text = text.replace(secret, MASK)
    return text
