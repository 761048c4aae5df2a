"""Read the configuration file that the command `deploy` copies, and check that it is valid and has no secrets.

The copy can be read by others, so a deployment passes each secret in a file of its own. `config_class` is the user's
subclass of Config, a pydantic model. Its nested fields go by dotted names, such as "kafka.password", and a Leaf
describes one such field.
"""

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


def read_config_file(path: Path, config_class: type[Config]) -> ConfigFile:
    """Return the configuration file if a run could start with it.

    Raises: ConfigError if it is wrong or contains a secret.
    """
    values_in_file = flatten(config_class, parse_file(path))
    field_by_name = {leaf.name: leaf for leaf in leaves(config_class)}
    secrets = [name for name, leaf in field_by_name.items() if leaf.secret]
    problems = tuple(filter(None, (_secret_problem(name, values_in_file, field_by_name) for name in secrets)))
    if problems:
        raise ConfigError(str(path), problems)

    # Loading validates the file. It also moves a password from an address (redis://me:pw@host) to its own field.
    config = config_class.load(path, environ=placeholder_secrets(config_class))
    loaded_values = flatten(config_class, dict(iter(config)))  # a model iterates over its (name, value) pairs
    # The check above has found no secret in the file, so a password that is set now has come from an address.
    in_addresses = [name for name in secrets if _is_server_password(field_by_name[name]) and loaded_values.get(name)]
    if in_addresses:
        remedy = "remove it there, and pass it with --secret"
        raise ConfigError(
            str(path),
            tuple(f"{name}: is a secret, and this file has it in an address; {remedy}" for name in in_addresses),
        )
    return ConfigFile(path.name, read_text(path))


def placeholder_secrets(config_class: type[Config]) -> dict[str, str]:
    """Return environment variables with a placeholder for each required secret, whose value is not on this machine."""
    return {
        variable_of(leaf.name): "not here" for leaf in leaves(config_class) if leaf.secret and leaf.info.is_required()
    }


def _is_server_password(leaf: Leaf) -> bool:
    """Return whether a field is the password of a server, which may come from its address."""
    return leaf.name.rpartition(".")[2] == "password" and leaf.info.default is None  # `info` is pydantic's FieldInfo


def _secret_problem(secret: str, values_in_file: Mapping[str, Any], field_names: Container[str]) -> str | None:
    """Return what is wrong if the file contains this secret, or the path of its file."""
    remedy = "remove it, because the deployment passes each secret in its own file"
    if secret in values_in_file:
        return f"{secret}: is a secret, and other users can read this file; {remedy}"
    file_setting = f"{secret}_file"
    is_ordinary_field = file_setting in field_names  # the class may have a field of its own with that name
    if file_setting in values_in_file and not is_ordinary_field:
        return f"{file_setting}: names a file of this machine for the secret {secret}; {remedy}"
    return None
