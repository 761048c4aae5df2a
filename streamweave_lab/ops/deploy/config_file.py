"""Check the configuration file that is deployed. It must be valid and must not contain secrets."""

from __future__ import annotations

from collections.abc import Container, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from streamweave_lab.config.fields import Leaf, flatten, leaves
from streamweave_lab.config.model import Config
from streamweave_lab.config.sources import parse_file, variable_of
from streamweave_lab.config.text import read_text
from streamweave_lab.errors import ConfigError


@dataclass(frozen=True)
class ConfigFile:
    """The name of a configuration file, without folders, and its text."""

    name: str
    text: str


def read_config_file(path: Path, kind: type[Config] | None) -> ConfigFile:
    """Return the configuration file if a run could start with it.

    Raises: ConfigError if it is wrong or contains a secret.
    """
    if kind is None:
        problem = "the graph takes no configuration; leave out the file, or name the class with --config-class"
        raise ConfigError(str(path), (problem,))
    given = flatten(kind, parse_file(path))
    known = {leaf.name: leaf for leaf in leaves(kind)}
    secrets = [name for name, leaf in known.items() if leaf.secret]
    if problems := tuple(filter(None, (_secret_problem(name, given, known) for name in secrets))):
        raise ConfigError(str(path), problems)
    loaded = flatten(kind, dict(iter(kind.load(path, environ=placeholder_secrets(kind)))))
    if inside := [name for name in secrets if _is_login(known[name]) and loaded.get(name)]:
        remedy = "remove it there, and pass it with --secret"
        raise ConfigError(
            str(path), tuple(f"{name}: is a secret, and this file has it in an address; {remedy}" for name in inside)
        )
    return ConfigFile(path.name, read_text(path))


def placeholder_secrets(kind: type[Config]) -> dict[str, str]:
    """Return a variable with a placeholder for each required secret, because its value is not on this machine."""
    return {variable_of(leaf.name): "not here" for leaf in leaves(kind) if leaf.secret and leaf.info.is_required()}


def _is_login(leaf: Leaf) -> bool:
    """Return whether a field is the password of a server, which may come from its address."""
    return leaf.name.rpartition(".")[2] == "password" and leaf.info.default is None


def _secret_problem(secret: str, given: Mapping[str, Any], known: Container[str]) -> str | None:
    """Return what is wrong if the file contains this secret, or the path of its file."""
    remedy = "remove it, because the deployment passes each secret in its own file"
    if secret in given:
        return f"{secret}: is a secret, and other users can read this file; {remedy}"
    pointer = f"{secret}_file"
    if pointer in given and pointer not in known:  # otherwise it is an ordinary setting with that name
        return f"{pointer}: names a file of this machine for the secret {secret}; {remedy}"
    return None


__all__ = ["ConfigFile", "placeholder_secrets", "read_config_file"]
