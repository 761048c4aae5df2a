"""Read the configuration file that the command `deploy` copies, and check that it is valid and has no secrets.

The copy can be read by others, so a deployment passes each secret in a file of its own. `config_class` is the user's
subclass of Config, a pydantic model. Its nested fields go by dotted names, such as "kafka.password", and a Leaf
describes one such field.
"""

from __future__ import annotations

import os
import re
from collections.abc import Container, Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any, get_origin
from urllib.parse import unquote

from streamweave_lab.config.fields import Leaf, flatten, leaves, values_of
from streamweave_lab.config.model import Config
from streamweave_lab.config.secrets import secrets_in
from streamweave_lab.config.sources import parse_file, variable_of
from streamweave_lab.config.text import read_text
from streamweave_lab.errors import ConfigError
from streamweave_lab.helpers.masking.undeclared_secrets import HARMLESS, holds_secret, is_secret_name


@dataclass(frozen=True)
class ConfigFile:
    """The name of a configuration file, without folders, and its text."""

    name: str
    text: str


def read_config_file(path: Path, config_class: type[Config]) -> ConfigFile:
    """Return the configuration file if a run could start with it.

    Raises: ConfigError if it is wrong or contains a secret.
    """
    values = flatten(config_class, parse_file(path))
    fields = {leaf.name: leaf for leaf in leaves(config_class)}
    text = read_text(path)
    # A later check would find the same secrets again, and knows less about the remedy.
    problems = (
        tuple(filter(None, (_secret_problem(leaf, values, fields) for leaf in fields.values() if leaf.secret)))
        or tuple(_loaded_secrets(config_class.load(path, environ=placeholder_secrets(config_class)), values))
        or tuple(_undeclared_secrets(values, fields, text))
        or tuple(_secrets_in_comments(text))
    )
    if problems:
        raise ConfigError(str(path), problems)
    return ConfigFile(path.name, text)


def placeholder_secrets(config_class: type[Config]) -> dict[str, str]:
    """Return environment variables for the required secrets, with a placeholder for each that is not set here."""
    empty: dict[object, str] = {dict: "{}", list: "[]"}
    return {
        variable_of(leaf.name): os.environ.get(variable_of(leaf.name))
        or empty.get(get_origin(leaf.info.annotation), "not here")
        for leaf in leaves(config_class)
        if leaf.secret and leaf.info.is_required()
    }


def _loaded_secrets(config: Config, values_in_file: Mapping[str, Any]) -> Iterator[str]:
    """Yield a problem for each secret that loading has found in an address, a table or a list of the file."""
    in_file = " ".join(f"{value} {unquote(str(value))}" for _, value in _entries("", values_in_file))
    loaded = values_of(config)
    for leaf in leaves(type(config)):
        name, value = leaf.name, loaded.get(leaf.name)
        secrets = [each for each in map(os.fsdecode, secrets_in(value)) if each and each in in_file]
        # A WebServer hides any query, also ?status=open.
        secrets = [each for each in secrets if f"?{each}" not in in_file or holds_secret(f"?{each}")]
        if secrets and name in values_in_file:
            yield f"{name}: has a secret, and other users can read this file; {_remedy(leaf, value)}"
        elif secrets and leaf.info.default is None:
            remedy = f"remove the whole {name.rpartition('.')[2]} there, and pass it with --secret {name}"
            yield f"{name}: is a secret, and this file has it in an address; {remedy}"


def _undeclared_secrets(values_in_file: Mapping[str, Any], fields: Mapping[str, Leaf], file_text: str) -> Iterator[str]:
    """Yield a problem for each text that is a secret by its name or its content, although its type does not say so."""
    harmless = "\n".join(line for line in file_text.split("\n") if HARMLESS in line)
    for field, value in values_in_file.items():
        for name, text in _entries(field, value):
            if not text or not isinstance(text, str) or re.search(f"[\"']{re.escape(text)}[\"']", harmless):
                continue
            if is_secret_name(name) or holds_secret(text) or holds_secret(name):
                remedy = f"{_remedy(fields.get(field), value)}. If it has none, end its line of TOML with: {HARMLESS}"
                yield f"{field}: seems to have a secret, and other users can read this file; {remedy}"
                break


def _secrets_in_comments(text: str) -> Iterator[str]:
    for number, line in enumerate(text.split("\n"), 1):
        comment = line.partition("#")[2]
        # `token = "…"` and `token: word` are assignments too, but `token: ask the admin` is not.
        if holds_secret(comment) or holds_secret(re.sub(r"""["']?\s*(=\s*|:\s+(?=\S+$))""", "=", comment)):
            yield f"line {number}: a comment seems to have a secret, and other users can read this file; remove it"


def _remedy(leaf: Leaf | None, value: object) -> str:
    if leaf is not None and leaf.secret and isinstance(value, dict):
        return f"remove its secret entries, and pass them as a JSON object with --secret {leaf.name}"
    return "remove it, and declare it as a setting of type pydantic.SecretStr, which the deployment passes in a file"


def _entries(name: str, value: object) -> Iterator[tuple[str, object]]:
    """Yield each plain value in tables and lists, however deep, with the nearest name."""
    if isinstance(value, Mapping):
        for key, inner in value.items():
            yield from _entries(key, inner)
    elif isinstance(value, list):
        for inner in value:
            yield from _entries(name, inner)
    else:
        yield name, value


def _secret_problem(leaf: Leaf, values_in_file: Mapping[str, Any], field_names: Container[str]) -> str | None:
    """Return what is wrong if the file contains this secret, or the path of its file."""
    secret = leaf.name
    remedy = f"remove it, because the deployment passes each secret in its own file, with --secret {secret}"
    # A table such as Kafka's options may have no secret entry. Only loading it tells.
    is_optional_table = isinstance(values_in_file.get(secret), dict) and not leaf.info.is_required()
    if secret in values_in_file and not is_optional_table:
        return f"{secret}: is a secret, and other users can read this file; {remedy}"
    file_setting = f"{secret}_file"
    is_ordinary_field = file_setting in field_names  # the class may have a field of its own with that name
    if file_setting in values_in_file and not is_ordinary_field:
        return f"{file_setting}: names a file of this machine for the secret {secret}; {remedy}"
    return None
