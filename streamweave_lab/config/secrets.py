"""Hide the values of secrets in everything that is shown."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import Any

from pydantic import BaseModel, SecretBytes, SecretStr

from streamweave_lab.config.aliases import alternatives
from streamweave_lab.config.spellings import Spellings

MASK = "**********"
"""Shown instead of a secret."""

SHORTEST = 4
"""Characters. A shorter secret is not masked in texts: it would be cut out of other words, which would reveal it."""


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
        """Whether there is anything to hide."""
        self._spellings: dict[str | bytes, Spellings] = {}
        """The longest first, because one may be part of another. Any thread may read it: it is replaced as a whole."""

    def learn(self, config: BaseModel | None, nodes: Iterable[object] = ()) -> None:
        """Hide the secrets of `config` too, from now on, and those with which `nodes` were drawn."""
        holders = [config, *(getattr(node, "_drawn_secrets", None) for node in nodes)]
        known = self._spellings
        found = {*known, *(secret for secret in _secrets_in(holders) if len(secret) >= SHORTEST)}
        ordered = sorted(found, key=lambda secret: (-len(secret), repr(secret)))
        self._spellings = {secret: known.get(secret) or Spellings(secret) for secret in ordered}
        self.any = bool(ordered)

    def hide(self, text: str) -> str:
        """Return `text` with the mask instead of each secret of at least four characters.

        A secret is also found where it is quoted, escaped for a URL or HTML, or in base64.
        """
        for spellings in self._spellings.values():
            text = spellings.replace(text, MASK)
        return text


def same_value(one: Any, other: Any) -> bool:
    """Return whether two values are equal. A secret equals its bare text, which a plain model's default may be."""
    first, second = (
        each.get_secret_value() if isinstance(each, SecretStr | SecretBytes) else each for each in (one, other)
    )
    return bool(first == second)


def _fields(model: BaseModel) -> Iterator[tuple[str, Any]]:
    """Yield the fields of a model. A plain model does not validate defaults, so a secret may still be a bare text."""
    declared = type(model).model_fields
    for name, value in model:
        kinds = alternatives(declared[name].annotation) if name in declared and isinstance(value, str | bytes) else ()
        if (SecretStr in kinds or SecretBytes in kinds) and type(value) not in kinds:
            yield name, SecretStr(value) if isinstance(value, str) else SecretBytes(value)
        else:
            yield name, value


def _secrets_in(value: Any) -> Iterator[str | bytes]:
    match value:
        case SecretStr() | SecretBytes():
            yield value.get_secret_value()
        case BaseModel():
            for _, inner in _fields(value):
                yield from _secrets_in(inner)
        case dict():
            for inner in value.values():
                yield from _secrets_in(inner)
        case list() | tuple() | set() | frozenset():
            for inner in value:
                yield from _secrets_in(inner)
