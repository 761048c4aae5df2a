"""Write the configuration file of a bundle from the settings with which its graph has run.

A value that differs from its default is set. Each other setting stands there as a comment, so that a new default in the
code still counts. Secrets are only named.
"""

from __future__ import annotations

import json
from typing import Any

import tomlkit

from streamweave_lab.cli.bundle.folder import CONFIG
from streamweave_lab.cli.bundle.secrets import is_harmless_query
from streamweave_lab.config.fields import defaults as section_defaults
from streamweave_lab.config.fields import leaves, values_of
from streamweave_lab.config.model import Config, as_json
from streamweave_lab.config.secrets import MASK, Secrets, revealed, secrets_in
from streamweave_lab.helpers.masking.undeclared_secrets import holds_secret, is_secret_name


def config_text(kind: type[Config], config: Config | None, secrets: Secrets, warnings: list[str]) -> str:
    """Return the file, and add to `warnings` what it lacks. `config` is None if a required setting has no value."""
    fields = {leaf.name: leaf for leaf in leaves(kind)}
    defaults = {
        name: None if leaf.info.is_required() or leaf.info.default_factory else leaf.info.default
        for name, leaf in fields.items()
    }
    defaults |= section_defaults(kind, fields)
    values, places = (_values(config), config.provenance()) if config else (defaults, {})
    lines = ["# The settings of the service. A comment shows a default.", f"schema_version = {kind.schema_version}", ""]
    for name, value in values.items():
        leaf = fields.get(name)
        is_set = places.get(name, "default") != "default" and value != defaults.get(name)
        if leaf and leaf.secret and isinstance(value, dict):  # such as Kafka's options, of which only some are secret
            value = {key: entry for key, entry in value.items() if as_json(entry) != MASK} or None
        line = _line(name, as_json(value), secrets)
        if leaf and leaf.secret and not line:
            lines.append(f"# {name} is a secret, which the service reads from a file of its own.")
        elif line:
            lines.append(line if is_set else f"# {line}")
        else:
            lines.append(f"# {name} =")
            if is_set or (leaf and leaf.info.is_required() and not config):
                remedy = "set it there, or make None its default"
                if value is not None:
                    remedy = "it may have a secret, so give it the type SecretStr, or set it there"
                warnings.append(f"{CONFIG} lacks the setting {name}; {remedy}")
    return "\n".join(lines).strip() + "\n"


def passed_secrets(config: Config) -> tuple[str, ...]:
    """Return the names of the secret settings that were given a value, which the service must get too."""
    values, places = _values(config), config.provenance()
    given = (leaf.name for leaf in leaves(type(config)) if leaf.secret and places.get(leaf.name) != "default")
    return tuple(name for name in given if any(secrets_in(values.get(name))))


def _values(config: Config) -> dict[str, Any]:
    """Return the values by dotted name, with each harmless query back in its address."""
    values = values_of(config)
    for name in [name for name in values if is_harmless_query(name, values[name])]:
        if (address := f"{name.removesuffix('query')}address") in values:
            values[address] += f"?{revealed(values.pop(name))}"
    return values


def _line(name: str, value: Any, secrets: Secrets) -> str:
    """Return the line that sets a value; "" if it may have a secret, or has a None, which TOML lacks."""
    text = json.dumps(value, ensure_ascii=False)
    if MASK in secrets.hide_declared(text) or holds_secret(text) or (isinstance(value, str) and is_secret_name(name)):
        return ""
    array = tomlkit.array()  # inside one, tables stay on one line
    try:
        array.append(value)
    except tomlkit.exceptions.ConvertError:
        return ""
    return f"{tomlkit.key(name.split('.')).as_string()} = {array.as_string()[1:-1]}"
