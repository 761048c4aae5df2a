"""Combine the settings of all sources, later ones over earlier ones, and validate the result once."""

from __future__ import annotations

import os
import sys
from collections.abc import Callable, Iterator, Mapping
from copy import deepcopy
from dataclasses import dataclass, field
from functools import partial
from itertools import count
from pathlib import Path
from traceback import extract_tb
from typing import Any, TypeVar

from pydantic import BaseModel, ValidationError

from streamweave_lab.config.aliases import for_pydantic
from streamweave_lab.config.fields import (
    Leaf,
    aliases_of,
    defaults,
    flatten,
    leaves,
    section_names,
    unflatten,
    without_effect,
)
from streamweave_lab.config.messages import describe_errors, printable, short, unknown_key, without_secrets
from streamweave_lab.config.secrets import MASK
from streamweave_lab.config.sources import Layer, has_variable, in_environment, in_file, parse_file, variable_of
from streamweave_lab.errors import ConfigError, user_failure
from streamweave_lab.installation import PACKAGE, install_command, upgrade_advice
from streamweave_lab.showing import show_error

M = TypeVar("M", bound=BaseModel)


@dataclass(frozen=True)
class Origin:
    """Where a configuration was read from. A node's state may have a Config in it, so its fields keep their names."""

    path: Path | None = None
    environ: Mapping[str, str] | None = field(default=None, repr=False)
    """None: the environment of this process, which cannot be pickled."""
    runtime: Mapping[str, Any] = field(default_factory=dict, repr=False)
    """Changes made at run time, by dotted name. They override file and environment."""
    places: Mapping[str, str] = field(default_factory=dict)
    """Where each value came from, by dotted name."""
    files: tuple[Path, ...] = ()
    """The files that were read: the configuration's own, and those of secrets."""
    hidden: tuple[str, ...] = ()
    """A sentence for each value without effect: a change at run time or a variable of the process overrides it."""
    read: int = field(default_factory=partial(next, count(1)), compare=False)
    """Grows with each reading in this process: so a file that was read again differs from an earlier version."""


def read_config(
    model: type[M], origin: Origin, schema_version: int, migrations: Mapping[int, Migration]
) -> tuple[M, Origin]:
    """Read all sources that `origin` names, and validate them together.

    Raises: ConfigError with every problem that was found.
    """
    layers = Layers(model)
    if origin.path:
        content = parse_file(origin.path)
        if problem := version_problem(content, schema_version, origin.path):
            # Read the file as one of today's version, to report its other problems too.
            layers.merged.problems.append(problem)
            content["schema_version"] = schema_version
        content = migrate(content, model, schema_version, migrations, origin.path)
        in_this_file = in_file(flatten(model, content), layers.leaves, layers.aliases, origin.path)
        layers.add(in_this_file, f"in {origin.path.name}")
    environ = os.environ if origin.environ is None else origin.environ
    layers.add(in_environment(environ, layers.leaves, layers.aliases), "in the environment")
    title = str(origin.path) if origin.path else "environment"
    below, places = _try_to_build(layers, title) if origin.runtime else None, dict(layers.merged.places)
    layers.add(Layer(dict(origin.runtime), dict.fromkeys(origin.runtime, "runtime")), "given at run time")
    built = layers.build(title)
    files = ((origin.path,) if origin.path else ()) + tuple(layers.merged.files)
    hidden = (*_overridden(layers.leaves, below, places, built), *without_effect(model, layers.merged.places, environ))
    return built, Origin(origin.path, origin.environ, origin.runtime, layers.merged.places, files, hidden)


def where_from(place: str) -> str:
    """Return a source, as `Config.provenance` names it, for the end of a sentence."""
    kind, _, which = place.partition(" ")
    if kind in ("file", "environment"):
        return f"in {which}"
    return "given at run time" if kind == "runtime" else f"from the {place}"


class Layers:
    """The settings found so far, with those of later sources over earlier ones."""

    def __init__(self, model: type[M]) -> None:
        self.model = model
        self.leaves: dict[str, Leaf] = {leaf.name: leaf for leaf in leaves(model)}
        self.aliases = dict(aliases_of(model))
        self.merged = Layer()
        self._sections = set(section_names(model))

    def add(self, layer: Layer, where: str) -> None:
        """Put `layer` over the earlier ones. A name that is not a field becomes a problem."""
        merged = self.merged
        merged.problems += layer.problems
        merged.files += layer.files
        merged.withheld |= layer.withheld
        merged.unread += layer.unread
        for name, value in layer.values.items():
            if name in self.aliases:  # it was not translated, because the field is set by its name too
                twice = f"{printable(name)}: is another name of {self.aliases[name]}, which is set as well, {where}"
                merged.problems.append(f"{twice}; use only one of them")
                continue
            if name not in self.leaves and name not in self._sections:
                merged.problems.append(unknown_key(name, list(self.leaves), where))
                continue
            for below in [n for n in merged.values if n.startswith(f"{name}.")]:
                del merged.values[below]
            for above in [n for n in merged.values if name.startswith(f"{n}.") and merged.values[n] is None]:
                del merged.values[above]  # a section that was None, and has some fields now
            merged.put(name, value, layer.places[name])

    def build(self, title: str) -> Any:
        """Return the validated model. Raises: ConfigError with every problem."""
        problems, values = list(self.merged.problems), self.merged.values
        problems += [_withheld(*pair) for pair in self.merged.withheld.items() if pair[0] not in values]
        built = None
        try:
            complete = unflatten(defaults(self.model, values) | values)
            built = self.model.model_validate(for_pydantic(self.model, complete))
        except ValidationError as error:
            wrong = without_secrets(describe_errors(self.model, error, self._place), values, self.model)
            unread = tuple(f"{name}: is required" for name in self.merged.unread)  # another problem says why already
            problems += [problem for problem in wrong if not problem.startswith(unread)]
        except UnicodeEncodeError:  # pydantic does not say where
            problems.append("a text in it is not valid Unicode: it has half a character (a lone surrogate)")
        except user_failure() as error:  # a user's validator; pydantic handles only its ValueErrors
            problems.append(f"a validator of {self.model.__name__} failed: {self._shown(error)}")
        if problems:
            # Not chained to pydantic's error, which quotes values, perhaps secrets.
            raise ConfigError(title, tuple(problems)) from None
        return built

    def _shown(self, error: BaseException) -> str:
        """Return the error and where it was raised; only its type if its text could quote a secret."""
        quotes = any(leaf.holds_secret for leaf in self.leaves.values())
        frame = extract_tb(error.__traceback__)[-1]
        return f"{type(error).__name__ if quotes else show_error(error)}, in {frame.filename}, line {frame.lineno}"

    def _place(self, field: str) -> str:
        places, name = self.merged.places, field
        while name and name not in places:
            name = name.rpartition(".")[0]
        if name:
            return where_from(places[name])
        if not field:
            return ""
        if not has_variable(field):
            return f"and not set in a file; {variable_of(field)} cannot set it, because the process itself uses that"
        return f"and set neither in a file nor as {variable_of(field)}"


def _withheld(field: str, variable: str) -> str:
    return (
        f"{field}: cannot be set by {variable}, which the process itself uses; set it in a file, "
        f"or give the field another name, such as my_{field}"
    )


def _try_to_build(layers: Layers, title: str) -> BaseModel | ConfigError:
    try:
        built: BaseModel = layers.build(title)
    except ConfigError as error:
        return error
    return built


def _overridden(
    known: Mapping[str, Leaf], below: BaseModel | ConfigError | None, places: Mapping[str, str], built: BaseModel
) -> Iterator[str]:
    """Yield a sentence for each value of `below` that changes at run time override, and for each problem they hide."""
    if isinstance(below, ConfigError):
        yield from (f"{problem}; a change at run time hides this: {_UNDO}" for problem in below.problems)
    elif below is not None:
        now = flatten(type(built), dict(iter(built)))
        for name, value in flatten(type(below), dict(iter(below))).items():
            if name in places and value != now.get(name):
                secret = name in known and known[name].holds_secret
                under, above = (short(MASK if secret else each) for each in (value, now.get(name)))
                where = where_from(places[name])
                yield f"{name}: {under} {where} is overridden by the change at run time to {above}; {_UNDO}"


_UNDO = "to undo that change, roll back to an earlier version and reload, or restart the run"


# --- Files of an older schema version ---

Migration = Callable[[dict[str, Any]], dict[str, Any]]
"""A pure function from the content of schema version n to that of n + 1."""


def migrate(
    values: Mapping[str, Any], model: type, to: int, migrations: Mapping[int, Migration], path: Path
) -> dict[str, Any]:
    """Return the content of a file as schema version `to` has it, without `schema_version`.

    Raises: ConfigError if the version is needed and missing, or newer than `to`, or a migration is missing or fails.
    """
    if problem := version_problem(values, to, path):
        raise ConfigError(str(path), (problem,))
    values = dict(values)
    version = values.pop("schema_version", 1)
    if problem := _too_new(version, model, to, path):
        raise ConfigError(str(path), (problem,))
    for step in range(version, to):
        values = _migrate_once(values, step, version, to, migrations, path)
    return values


def version_problem(values: Mapping[str, Any], to: int, path: Path) -> str:
    """Return what is wrong with the `schema_version` of a file; "" if it is valid, or needless as `to` is 1."""
    where, version = f"in {path.name}", values.get("schema_version", 1 if to == 1 else None)
    if version is None:
        older = "" if to == 1 else ", or 1 if it was written before the class had a schema_version"
        return f"schema_version: is required, {where}; write schema_version = {to} at its top{older}"
    if type(version) is not int or version < 1:
        return f"schema_version = {short(version)}: must be a whole number from 1 to {to}, {where}"
    return ""


def _too_new(version: int, model: type, to: int, path: Path) -> str:
    if version <= to:
        return ""
    return (
        f"schema_version = {short(version)}: must be at most {to}, in {path.name}; "
        f"the file is newer than the {model.__name__} here. " + _what_to_install(model, version)
    )


def _what_to_install(model: type, version: int) -> str:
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
    """Return the installed package that `module` was imported from, if it came from an index."""
    from importlib.metadata import distribution, packages_distributions  # takes 20 ms, and is needed only here

    file = Path(getattr(sys.modules.get(module), "__file__", None) or "/")
    names = [
        name for name in packages_distributions().get(module, []) if not distribution(name).read_text("direct_url.json")
    ]
    return next((name for name in names if file.is_relative_to(Path(str(distribution(name).locate_file(""))))), None)


def _migrate_once(
    values: dict[str, Any], step: int, version: Any, to: int, migrations: Mapping[int, Migration], path: Path
) -> dict[str, Any]:
    start = f"schema_version = {version}: cannot be migrated to {to}, in {path.name}; "
    migration = migrations.get(step)
    if migration is None:
        raise ConfigError(str(path), (f"{start}there is no migration from {step} to {step + 1}",))
    try:
        after: Any = migration(deepcopy(values))
    except user_failure() as error:
        # Not chained, because the error may quote a value, and any value may be a secret.
        why = _without_values(show_error(error, _WHOLE), values)
        problem = f"{start}the migration from {step} to {step + 1} failed: {why}"
        raise ConfigError(str(path), (problem,)) from None
    if not isinstance(after, dict):
        returned = "None" if after is None else f"a {type(after).__name__}"
        raise ConfigError(str(path), (f"{start}the migration from {step} to {step + 1} returned {returned}",))
    return after


_WHOLE = 1_000_000
"""Characters of an error. A shorter text could end within a value, and the rest of that would not be masked."""


def _without_values(text: str, content: Any) -> str:
    """Mask every text of `content` that `text` quotes."""
    if isinstance(content, str) and content:
        return text.replace(content, MASK).replace(repr(content)[1:-1], MASK)
    inner = content.values() if isinstance(content, dict) else content if isinstance(content, list) else ()
    for value in inner:
        text = _without_values(text, value)
    return text
