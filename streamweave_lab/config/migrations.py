"""Convert the content of a configuration file from an older schema version to that of today's class.

A Config class has a `schema_version`, and in `migrations` a user's function for each older version n, which returns the
content for version n + 1. `migrate` applies them in turn, before anything is validated. A file that is newer than the
class is refused, with advice on what to upgrade.

Any value in a file may be a secret, so the error of a migration is shown with all texts of the file masked.
"""

from __future__ import annotations

import sys
from collections.abc import Callable, Mapping
from copy import deepcopy
from pathlib import Path
from typing import Any

from streamweave_lab.config.messages import short
from streamweave_lab.config.secrets import with_masks
from streamweave_lab.errors import ConfigError, user_failure
from streamweave_lab.helpers.installation import PACKAGE, install_command, upgrade_advice
from streamweave_lab.helpers.showing import show_error

Migration = Callable[[dict[str, Any]], dict[str, Any]]
"""A pure function from the content of schema version n to that of n + 1."""

_MAX_ERROR_LENGTH = 1_000_000
"""In effect no limit. Only whole values are masked, so a message that is cut inside a secret would reveal its start."""


def migrate(
    values: Mapping[str, Any], model: type, class_version: int, migrations: Mapping[int, Migration], path: Path
) -> dict[str, Any]:
    """Return the content of the file `path` in the shape of `class_version`, without the key `schema_version`.

    Raises: ConfigError if the file's version is needed and missing, or is too new, or a migration is missing or fails.
    """
    if problem := version_problem(values, class_version, path):
        raise ConfigError(str(path), (problem,))
    values = dict(values)
    version = values.pop("schema_version", 1)
    if version > class_version:
        problem = (
            f"schema_version = {short(version)}: must be at most {class_version}, in {path.name}; "
            f"the file is newer than the {model.__name__} here. " + _upgrade_hint(model, version)
        )
        raise ConfigError(str(path), (problem,))
    for step in range(version, class_version):
        values = _migrate_once(values, step, version, class_version, migrations, path)
    return values


def version_problem(values: Mapping[str, Any], class_version: int, path: Path) -> str:
    """Return what is wrong with the `schema_version` in a file's content; "" if nothing is."""
    where = f"in {path.name}"
    default = 1 if class_version == 1 else None  # only while there is one version may a file leave it out
    version = values.get("schema_version", default)
    if version is None:
        older = "" if class_version == 1 else ", or 1 if it was written before the class had a schema_version"
        return f"schema_version: is required, {where}; write schema_version = {class_version} at its top{older}"
    if type(version) is not int or version < 1:
        return f"schema_version = {short(version)}: must be a whole number from 1 to {class_version}, {where}"
    return ""


def _upgrade_hint(model: type, version: int) -> str:
    """Return advice on how to get a `model` that has schema `version`, depending on where the class comes from."""
    module = model.__module__.partition(".")[0]
    if module == "__main__":
        return f"Use the newer definition of {model.__name__}, which has schema_version = {short(version)}"
    if module == PACKAGE:
        return f"It is a part of {PACKAGE}: {upgrade_advice()}"
    package = _installed_package(module)
    if package is None:  # the user's own file; a package of that name in the registry may be a stranger's
        return f"Use the newer {model.__module__}, in which {model.__name__} has schema_version = {short(version)}"
    return f"Install a newer version: {install_command('--upgrade', package)}"


def _installed_package(module: str) -> str | None:
    """Return the installed package that `module` was imported from, if it came from an index such as PyPI."""
    from importlib.metadata import distribution, packages_distributions  # takes 20 ms, and is needed only here

    file = Path(getattr(sys.modules.get(module), "__file__", None) or "/")
    for name in packages_distributions().get(module, []):
        package = distribution(name)
        if package.read_text("direct_url.json"):  # pip writes this for a package from a folder or a URL
            continue
        # The module must come from the package's own folder, and not be a user's file of the same name.
        if file.is_relative_to(Path(str(package.locate_file("")))):
            return name
    return None


def _migrate_once(
    values: dict[str, Any],
    step: int,
    file_version: Any,
    class_version: int,
    migrations: Mapping[int, Migration],
    path: Path,
) -> dict[str, Any]:
    """Return `values` converted from version `step` to the next. The other versions are only for messages."""
    prefix = f"schema_version = {file_version}: cannot be migrated to {class_version}, in {path.name}; "
    migration = migrations.get(step)
    if migration is None:
        raise ConfigError(str(path), (f"{prefix}there is no migration from {step} to {step + 1}",))
    try:
        migrated: Any = migration(deepcopy(values))
    except user_failure() as error:
        # Not chained, because the error may quote a value, and any value may be a secret.
        why = _mask_values(show_error(error, _MAX_ERROR_LENGTH), values)
        problem = f"{prefix}the migration from {step} to {step + 1} failed: {why}"
        raise ConfigError(str(path), (problem,)) from None
    if not isinstance(migrated, dict):
        returned = "None" if migrated is None else f"a {type(migrated).__name__}"
        raise ConfigError(str(path), (f"{prefix}the migration from {step} to {step + 1} returned {returned}",))
    return migrated


def _mask_values(text: str, content: Any) -> str:
    """Return the message `text` with each string that occurs in a file's nested `content` masked, raw or escaped."""
    return with_masks(text, [form for value in _strings_in(content) for form in (value, repr(value)[1:-1])])


def _strings_in(content: Any) -> list[str]:
    """Return the strings among the values of nested dicts and lists, without empty ones."""
    if isinstance(content, dict):
        content = list(content.values())
    if isinstance(content, list):
        return [string for value in content for string in _strings_in(value)]
    return [content] if isinstance(content, str) and content else []
