"""Combine the settings of all sources, later ones over earlier ones, and validate the result once.

`Config.load` calls `read_config`, which stacks three layers over the class's defaults: the file, the environment, and
the changes made at run time. A `Layer` holds the values of one source by dotted name, such as "sink.path", where `sink`
is a "section" (a nested model) and `path` a "leaf" (a field with a value). It also holds each value's "place": a text
that names its source, such as "file plant.toml", "environment STREAMWEAVE_LIMIT" or "runtime".

Problems are collected as sentences, so that one ConfigError names all of them. No sentence may quote a secret.
"""

from __future__ import annotations

import os
from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass, field
from functools import partial
from itertools import count
from pathlib import Path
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
    values_of,
    without_effect,
)
from streamweave_lab.config.messages import (
    FieldProblem,
    describe_errors,
    printable,
    short,
    unknown_key,
    without_secrets,
)
from streamweave_lab.config.migrations import Migration, migrate, version_problem
from streamweave_lab.config.secrets import MASK
from streamweave_lab.config.sources import (
    Layer,
    has_variable,
    in_environment,
    in_file,
    parse_file,
    split_environment,
    tuning_in_environment,
    variable_of,
)
from streamweave_lab.config.tuning import (
    checked_value,
    is_argument,
    is_tuning,
    node_and_argument,
    section_of,
    set_tuned_values,
    take_table,
)
from streamweave_lab.errors import ConfigError, user_failure
from streamweave_lab.helpers.showing import show_error
from streamweave_lab.helpers.tracebacks.own_line import own_place

M = TypeVar("M", bound=BaseModel)

_UNDO = "to undo that change, roll back to an earlier version and reload, or restart the run"


@dataclass(frozen=True)
class Origin:
    """Where a configuration was read from, so that it can be read again.

    Do not rename these fields: they may be in a checkpoint, as part of a Config in a node's state.
    """

    path: Path | None = None
    environ: Mapping[str, str] | None = field(default=None, repr=False)
    """The variables to read. None stands for `os.environ`, which cannot be pickled."""
    runtime: Mapping[str, Any] = field(default_factory=dict, repr=False)
    """Changes made at run time, by dotted name. They override file and environment."""
    places: Mapping[str, str] = field(default_factory=dict)
    """Where each value came from, by dotted name."""
    files: tuple[Path, ...] = ()
    """The files that were read: the configuration's own, and those of secrets."""
    hidden: tuple[str, ...] = ()
    """A sentence for each value without effect: a change at run time or a variable of the process overrides it."""
    read: int = field(default_factory=partial(next, count(1)), compare=False)
    """A serial number within this process. It tells which of two configurations was read later."""
    tuning_read: tuple[tuple[str, Any, str], ...] = field(default=(), repr=False)
    """The name, value and place of each argument of a node in file and environment, also if it is overridden."""


def read_config(
    model: type[M], origin: Origin, schema_version: int, migrations: Mapping[int, Migration], nodes: Collection[str]
) -> tuple[M, Origin]:
    """Read all sources that `origin` names, and validate them together.

    Return the configuration, and a copy of `origin` with what the reading has found. `migrations` convert a file of an
    older version to `schema_version`. `nodes` are the names that the environment may tune, if they are known.

    Raises: ConfigError with every problem that was found.
    """
    layers = Layers(model)
    if origin.path:
        content = parse_file(origin.path)
        if problem := version_problem(content, schema_version, origin.path):
            # Read the file as one of today's version, to report its other problems too.
            layers.merged.problems.append(problem)
            content["schema_version"] = schema_version
        tuning = take_table(model, content)
        content = migrate(content, model, schema_version, migrations, origin.path) | tuning
        file_layer = in_file(flatten(model, content), layers.leaves, layers.aliases, origin.path)
        layers.add(file_layer, f"in {origin.path.name}")
    environ = os.environ if origin.environ is None else origin.environ
    for_tuning, for_fields = split_environment(environ, model)
    layers.add(in_environment(for_fields, layers.leaves, layers.aliases), "in the environment")
    layers.add(tuning_in_environment(for_tuning, model, nodes), "in the environment")
    title = str(origin.path) if origin.path else "environment"  # names the source in a ConfigError
    # Keep what file and environment alone give, to report the values that changes at run time override.
    without_runtime = _try_to_build(layers, title) if origin.runtime else None
    places_without_runtime = dict(layers.merged.places)
    tuning_read = tuple(
        (name, value, places_without_runtime[name])
        for name, value in layers.merged.values.items()
        if is_tuning(model, name)
    )
    layers.add(Layer(dict(origin.runtime), dict.fromkeys(origin.runtime, "runtime")), "given at run time")
    built = layers.build(title)
    own_file = (origin.path,) if origin.path else ()
    files = (*own_file, *layers.merged.files)
    hidden = (
        *_override_notes(layers.leaves, without_runtime, places_without_runtime, built),
        *without_effect(model, layers.merged.places, environ),  # sections that a variable of the process overrides
    )
    places = layers.merged.places
    return built, Origin(origin.path, origin.environ, origin.runtime, places, files, hidden, tuning_read=tuning_read)


def place_of(name: str, places: Mapping[str, str], otherwise: str = "default") -> str:
    """Return the source of a field, or of the nearest section around it that has one; else `otherwise`."""
    while name and name not in places:
        name = name.rpartition(".")[0]
    return places.get(name, otherwise)


def where_from(place: str) -> str:
    """Return a place as the end of a sentence: "file plant.toml" becomes "in plant.toml"."""
    kind, _, which = place.partition(" ")
    if kind in ("file", "environment"):
        return f"in {which}"
    if kind == "version":
        return f"in {place}"
    return "given at run time" if kind == "runtime" else f"from the {place}"


class Layers:
    """The settings found so far, with those of later sources over earlier ones."""

    def __init__(self, model: type[M]) -> None:
        self.model = model
        self.leaves: dict[str, Leaf] = {leaf.name: leaf for leaf in leaves(model)}
        self.aliases = dict(aliases_of(model))
        """The dotted name of a field, by each of its aliases."""
        self.merged = Layer()
        self._sections = set(section_names(model))

    def add(self, layer: Layer, where: str) -> None:
        """Put `layer` over the earlier ones. Unknown names become problems, which say `where`, such as "in a.toml"."""
        merged = self.merged
        merged.problems += layer.problems
        merged.files += layer.files
        merged.reserved_variables |= layer.reserved_variables
        merged.unreadable_secrets += layer.unreadable_secrets
        for name, value in layer.values.items():
            if name in self.aliases:  # an alias is still here only if its field is also set by its own name
                twice = f"{printable(name)}: is another name of {self.aliases[name]}, which is set as well, {where}"
                merged.problems.append(FieldProblem(f"{twice}; use only one of them", name))
                continue
            if name in self.leaves or name in self._sections:
                self._drop_values_replaced_by(name)
            elif not is_tuning(self.model, name):
                merged.problems.append(self._unknown_name_problem(name, value, where))
                continue
            earlier = merged.values.get(name)
            # The secret entries of a table join the others, which may stay in the configuration file.
            joins = isinstance(earlier, dict) and isinstance(value, dict) and layer.places[name].startswith("secret ")
            merged.put(name, earlier | value if joins else value, layer.places[name])

    def _unknown_name_problem(self, name: str, value: Any, where: str) -> str:
        """Return the sentence about an unknown name, with a hint if it looks like an argument of a node."""
        problem = unknown_key(name, list(self.leaves), where)
        keys = list(value) if isinstance(value, Mapping) else [name.rpartition(".")[2]]
        argument = next(filter(is_argument, keys), None)
        if argument is None:
            return problem
        dotted_name = f"{section_of(self.model)}.NODE.{argument}"
        return FieldProblem(
            f"{problem}; the {argument} of a node is called {dotted_name}, or set with tune(NODE, {argument}=…)", name
        )

    def _drop_values_replaced_by(self, name: str) -> None:
        """Drop what conflicts with setting `name`: the fields inside it, and a None for a section around it."""
        values = self.merged.values
        for earlier in list(values):
            is_inside = earlier.startswith(f"{name}.")
            is_empty_parent = name.startswith(f"{earlier}.") and values[earlier] is None
            if is_inside or is_empty_parent:
                del values[earlier]
        section = name.rpartition(".")[0]
        # A server may be given as a bare address, which would otherwise hide a password from a later source.
        if isinstance(values.get(section), str) and f"{section}.address" in self.leaves:
            self.merged.put(f"{section}.address", values.pop(section), self.merged.places.pop(section))

    def build(self, title: str) -> Any:
        """Return the validated model. Raises: ConfigError with every problem, and with `title` as its source."""
        problems = list(self.merged.problems)
        values = {name: value for name, value in self.merged.values.items() if not is_tuning(self.model, name)}
        tuning = self._checked_tuning(problems)
        # The user may have tried to set a field by a variable that the process itself uses, such as STREAMWEAVE_TOKEN.
        for name, variable in self.merged.reserved_variables.items():
            if name not in values:
                problems.append(_reserved_variable_problem(name, variable))
        built = None
        try:
            # A section of which only some fields are set keeps the other values of its default.
            complete = unflatten(defaults(self.model, values) | values)
            built = self.model.model_validate(for_pydantic(self.model, complete))
        except ValidationError as error:
            # A secret whose file cannot be read has its problem already. Do not call it missing too.
            invalid = describe_errors(self.model, error, self._describe_place, self.merged.unreadable_secrets)
            problems += without_secrets(invalid, values, self.model)
        except UnicodeEncodeError:  # pydantic does not say where
            problems.append("a text in it is not valid Unicode: it has half a character (a lone surrogate)")
        except user_failure() as error:  # a user's validator; pydantic handles only its ValueErrors
            problems.append(f"a validator of {self.model.__name__} failed: {self._describe_failure(error)}")
        if problems:
            # Not chained to pydantic's error, which quotes values, perhaps secrets.
            raise ConfigError(title, tuple(problems)) from None
        if tuning and built is not None:
            set_tuned_values(built, tuning)
        return built

    def _checked_tuning(self, problems: list[str]) -> dict[str, Any]:
        """Return the arguments of nodes among the values, and add a sentence to `problems` for each wrong one."""
        tuning = {}
        for name, value in self.merged.values.items():
            if not is_tuning(self.model, name):
                continue
            node, argument = node_and_argument(name)
            where = self._describe_place(name)
            if not node:
                example = f"{name.partition('.')[0]}.tax.concurrency"
                problems.append(f"{printable(name)}: must name a node and its argument, as {example} does, {where}")
                continue
            try:
                tuning[name] = checked_value(argument, value)
            except ValueError as error:
                problems.append(FieldProblem(f"{printable(name)} = {short(value)}: {error}, {where}", name))
        return tuning

    def _describe_failure(self, error: BaseException) -> str:
        """Return the error and where it was raised; only its type if its text could quote a secret."""
        may_quote_secret = any(leaf.holds_secret for leaf in self.leaves.values())
        file, line = own_place(error)
        description = type(error).__name__ if may_quote_secret else show_error(error)
        return f"{description}, in {file}, line {line}"

    def _describe_place(self, field: str) -> str:
        """Return the end of a sentence: where a field or the section around it was set, or that it was not."""
        if place := place_of(field, self.merged.places, otherwise=""):
            return where_from(place)
        if not field:  # the problem is about the model as a whole
            return ""
        if not has_variable(field):
            return f"and not set in a file; {variable_of(field)} cannot set it, because the process itself uses that"
        return f"and set neither in a file nor as {variable_of(field)}"


def _reserved_variable_problem(field: str, variable: str) -> str:
    """Return the problem of a field whose variable is reserved for the process, as STREAMWEAVE_TOKEN is."""
    return (
        f"{field}: cannot be set by {variable}, which the process itself uses; set it in a file, "
        f"or give the field another name, such as my_{field}"
    )


def _try_to_build(layers: Layers, title: str) -> BaseModel | ConfigError:
    """Return the validated model, or the error instead of raising it."""
    try:
        built: BaseModel = layers.build(title)
    except ConfigError as error:
        return error
    return built


def _override_notes(
    leaf_by_name: Mapping[str, Leaf],
    without_runtime: BaseModel | ConfigError | None,
    places_without_runtime: Mapping[str, str],
    built: BaseModel,
) -> Iterator[str]:
    """Yield a sentence for each value of file or environment that a change at run time overrides.

    `without_runtime` is the configuration without these changes, or the error if that is invalid; then its problems are
    reported. It is None if there are no such changes.
    """
    if isinstance(without_runtime, ConfigError):
        yield from (f"{problem}; a change at run time hides this: {_UNDO}" for problem in without_runtime.problems)
    elif without_runtime is not None:
        effective = values_of(built)
        for name, value in values_of(without_runtime).items():
            if name in places_without_runtime and value != effective.get(name):
                is_secret = name in leaf_by_name and leaf_by_name[name].holds_secret
                overridden_text, effective_text = (
                    short(MASK if is_secret else each) for each in (value, effective.get(name))
                )
                where = where_from(places_without_runtime[name])
                yield (
                    f"{name}: {overridden_text} {where} is overridden by the change at run time "
                    f"to {effective_text}; {_UNDO}"
                )
