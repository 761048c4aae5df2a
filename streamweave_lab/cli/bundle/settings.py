"""Write the configuration file of a bundle from the settings with which its graph has run.

A value that differs from its default is set. Each other setting stands there as a comment, so that a new default in the
code still counts. Secrets are only named.
"""

from __future__ import annotations

import json
from typing import Any

import tomlkit

from streamweave_lab.cli.bundle.folder import CONFIG
from streamweave_lab.config.fields import leaves, values_of
from streamweave_lab.config.model import Config, as_json
from streamweave_lab.config.secrets import MASK, Secrets
from streamweave_lab.config.sources import variable_of
from streamweave_lab.config.undeclared_secrets import holds_secret, is_secret_name


def config_text(kind: type[Config], config: Config | None, secrets: Secrets, warnings: list[str]) -> str:
    """Return the file, and add to `warnings` what it lacks. `config` is None if a required setting has no value."""
    fields = {leaf.name: leaf for leaf in leaves(kind)}
    defaults = {
        name: None if leaf.info.is_required() or leaf.info.default_factory else leaf.info.default
        for name, leaf in fields.items()
    }
    values, places = (values_of(config), config.provenance()) if config else (defaults, {})
    lines = ["# The settings of the service. A comment shows a default.", f"schema_version = {kind.schema_version}", ""]
    for name, value in values.items():
        leaf = fields.get(name)
        is_set = places.get(name, "default") != "default" and not (value in (None, {}) and value == defaults.get(name))
        line = _line(name, as_json(value), secrets)
        if leaf and leaf.secret:
            lines.append(f"# {name} is a secret, which the service reads from a file of its own.")
        elif line:
            lines.append(line if is_set else f"# {line}")
        else:
            lines.append(f"# {name} =")
            if is_set or (leaf and leaf.info.is_required() and not config):
                warnings.append(
                    f"{CONFIG} lacks the setting {name}, whose value is missing or may have a secret; set it there, or "
                    f"set {variable_of(name)} for `deploy` and the service"
                )
    return "\n".join(lines).strip() + "\n"


def _line(name: str, value: Any, secrets: Secrets) -> str:
    """Return the line that sets a value; "" if it may have a secret, or has a None, which TOML lacks."""
    text = json.dumps(value, ensure_ascii=False)
    if MASK in secrets.hide(text) or holds_secret(text) or (isinstance(value, str) and is_secret_name(name)):
        return ""
    array = tomlkit.array()  # inside one, tables stay on one line
    try:
        array.append(value)
    except tomlkit.exceptions.ConvertError:
        return ""
    return f"{tomlkit.key(name.split('.')).as_string()} = {array.as_string()[1:-1]}"
