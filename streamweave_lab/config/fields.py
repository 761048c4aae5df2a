"""Treat a nested pydantic model as a flat list of fields with dotted names, such as "sink.path".

Files, environment variables and changes at run time all set single fields, so the rest of this folder merges and
compares flat dicts. `flatten` and `unflatten` convert between the two shapes. Three terms are used:

- a "section" is a field whose type is another model, such as `sink`;
- a "leaf" is any other field: it has a value, such as `sink.path`;
- a "live" field was declared with `sw.live`, or is inside a section that was. Only these can change during a run.
"""

from __future__ import annotations

import re
from collections import deque
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import lru_cache
from typing import Any, get_args

from pydantic import BaseModel, SecretBytes, SecretStr
from pydantic.fields import FieldInfo

from streamweave_lab.config.aliases import alternatives, by_name, fields_of, only_model, spellings
from streamweave_lab.config.tuning import is_tuning, tuned_values
from streamweave_lab.errors import ConfigError
from streamweave_lab.helpers.typehints import annotations_of, as_written

_CLASS_VAR = re.compile(r"(\w+\.)?ClassVar\b")
"""Matches an annotation that declares a class variable, and so no field."""


@dataclass(frozen=True)
class Leaf:
    """A field with a value, not with further fields. `name` is dotted, as in "sink.path"."""

    name: str
    info: FieldInfo
    live: bool
    """Whether the field can change while a graph runs."""

    @property
    def secret(self) -> bool:
        """Whether the value is a secret, which is never shown."""
        return _is_secret(self.info.annotation)

    @property
    def holds_secret(self) -> bool:
        """Whether the value is a secret or may contain one, as a list of models with a password does."""
        return _is_secret(self.info.annotation, within=True)

    @property
    def type_count(self) -> int:
        """The number of types that the value can have, not counting None."""
        return len([kind for kind in alternatives(self.info.annotation) if kind is not type(None)])

    @property
    def takes_text(self) -> bool:
        """Whether the value can be a text, which must not be read as JSON."""
        return bool({str, SecretStr, SecretBytes} & set(alternatives(self.info.annotation)))


def leaves(model: type[BaseModel], prefix: str = "", live: bool = False) -> Iterator[Leaf]:
    """Yield all leaves of `model` in the order of declaration. `prefix` and `live` describe the section around it."""
    for name, info in fields_of(model).items():
        can_change = live or is_live(info)
        section_model = section(info)
        if section_model is None:
            yield Leaf(prefix + name, info, can_change)
        else:
            yield from leaves(section_model, f"{prefix}{name}.", can_change)


def is_live(info: FieldInfo) -> bool:
    """Return whether the field was declared with `live()`."""
    extra = info.json_schema_extra
    return isinstance(extra, dict) and extra.get("live") is True


def section(info: FieldInfo) -> type[BaseModel] | None:
    """Return the model of a field with further fields; None for a field with a value.

    A model that contains itself, as in a tree, counts as a value, because its fields have no end.
    """
    model = only_model(info.annotation)
    other_types = [kind for kind in alternatives(info.annotation) if kind not in (model, type(None))]
    if model is None or other_types:
        return None
    contains_itself = model in _models_within(model)
    return None if contains_itself else model


def section_names(model: type[BaseModel], prefix: str = "") -> Iterator[str]:
    """Yield the dotted names of all sections."""
    for name, info in fields_of(model).items():
        section_model = section(info)
        if section_model:
            yield prefix + name
            yield from section_names(section_model, f"{prefix}{name}.")


def aliases_of(
    model: type[BaseModel], prefix: str = "", alias_prefixes: Sequence[str] = ()
) -> Iterator[tuple[str, str]]:
    """Yield (alias, field), both as dotted names, for every other way to write the name of a leaf.

    A section may have aliases too. The recursion passes its own name as `prefix`, and the others as `alias_prefixes`.
    """
    for name, info in fields_of(model).items():
        section_model = section(info)
        # `spellings` yields the field's name first and then its aliases, so the first combination has no alias in it.
        own_name, *aliases = [
            start + spelling for start in (prefix, *alias_prefixes) for spelling in spellings(name, info)
        ]
        if section_model:
            yield from aliases_of(section_model, f"{own_name}.", [f"{alias}." for alias in aliases])
        else:
            yield from ((alias, own_name) for alias in aliases)


def flatten(model: type[BaseModel], values: Mapping[str, Any], prefix: str = "") -> dict[str, Any]:
    """Return nested `values` by dotted name, with the names of fields instead of aliases.

    Values that belong to no field of `model` are included under their dotted name.
    """
    flat: dict[str, Any] = {}
    for name, value in by_name(model, values).items():  # translates the aliases of this level
        info = fields_of(model).get(name)
        section_model = section(info) if info else None
        if isinstance(value, BaseModel) and section_model:
            value = dict(iter(value))  # not dict(value), because a field may be named `keys`
        if section_model and isinstance(value, Mapping):
            flat |= flatten(section_model, value, f"{prefix}{name}.")
        elif not prefix and isinstance(value, Mapping) and is_tuning(model, name):
            flat |= _flatten_table(name, value)
        else:
            flat[prefix + name] = value
    is_top_level = not prefix
    return _without_aliases(model, flat) if is_top_level else flat


def values_of(config: BaseModel) -> dict[str, Any]:
    """Return the values of a model by dotted name, with the tuned arguments of nodes. Secrets are not masked."""
    fields = dict(iter(config))  # not dict(config), because a field may be named `keys`
    return {**flatten(type(config), fields), **tuned_values(config)}


def _flatten_table(name: str, table: Mapping[str, Any]) -> dict[str, Any]:
    """Return the values of nested dicts, for which there is no model, by dotted names that begin with `name`."""
    flat: dict[str, Any] = {}
    todo = deque([(name, table)])
    while todo:
        prefix, inner = todo.popleft()
        if not inner and prefix.count(".") > 1:
            flat[prefix] = inner  # the value of an argument, which must be refused and not overlooked
        for key, value in inner.items():
            if isinstance(value, Mapping):
                todo.append((f"{prefix}.{key}", value))
            else:
                flat[f"{prefix}.{key}"] = value
    return flat


def _without_aliases(model: type[BaseModel], flat: dict[str, Any]) -> dict[str, Any]:
    """Translate aliases in names that were dotted already, as in `changed(**{"to.maxRows": 3})`."""
    name_by_alias = {alias: name for alias, name in aliases_of(model) if name not in flat}
    return {name_by_alias.get(name, name): value for name, value in flat.items()}


def unflatten(values: Mapping[str, Any]) -> dict[str, Any]:
    """Nest values again: the reverse of `flatten`.

    If "sink" has a plain value, such as 5, a later "sink.path" is ignored. Validation then refuses that value.
    """
    tree: dict[str, Any] = {}
    for name, value in values.items():
        *sections, last = name.split(".")
        table: Any = tree
        for part in sections:
            if isinstance(table, dict):
                table = table.setdefault(part, {})
        if isinstance(table, dict):
            table[last] = value
    return tree


def defaults(model: type[BaseModel], given: Mapping[str, Any]) -> dict[str, Any]:
    """Return, by dotted name, the default values of those sections of which `given` sets some fields.

    With `sink: Sink = Sink(mode="a")`, setting only "sink.path" must keep that mode, which pydantic alone would lose.
    """
    flat: dict[str, Any] = {}
    for name, info in fields_of(model).items():
        default = info.get_default(call_default_factory=False)
        if isinstance(default, BaseModel) and any(key.startswith(f"{name}.") for key in given):
            flat |= flatten(model, {name: default})
    return flat


def live_fields(model: type[BaseModel], environ: Mapping[str, str]) -> tuple[str, ...]:
    """Return the dotted names of the fields whose change has an effect while a graph runs."""
    overridden = _overridden_sections(model, environ)
    return tuple(leaf.name for leaf in leaves(model) if leaf.live and leaf.name.partition(".")[0] not in overridden)


def without_effect(model: type[BaseModel], set_fields: Collection[str], environ: Mapping[str, str]) -> tuple[str, ...]:
    """Return a warning for each section that has a field in `set_fields`, but that `environ` overrides as a whole."""
    return tuple(
        f"{name}: has no effect, because {' or '.join(overriders)} overrides it; remove that, and restart the run"
        for name, overriders in _overridden_sections(model, environ).items()
        if any(each.startswith(f"{name}.") for each in set_fields)
    )


def _overridden_sections(model: type[BaseModel], environ: Mapping[str, str]) -> dict[str, tuple[str, ...]]:
    """Return the sections that a variable in `environ` overrides as a whole, each with the names of what overrides it.

    The class of such a section lists these names in its attribute `goes_before`: first the variable, then the option
    that sets it. For the log's section they are ("STREAMWEAVE_LOG", "--log").
    """
    overridden = {}
    for name, info in fields_of(model).items():
        overriders = getattr(section(info), "goes_before", ())
        if overriders and overriders[0] in environ:
            overridden[name] = overriders
    return overridden


def refuse_shadows(model: type, base: type) -> None:
    """Check that no field of `model` hides an attribute of `base`, such as a method. Raises: ConfigError."""
    base_names = [name for name in vars(base) if not name.startswith("_")]
    problems = [
        f"{name}: cannot name a field, because every Config has a {name} of its own; use another name, such as {name}_"
        for name, annotation in annotations_of(model).items()
        if name in base_names and not _CLASS_VAR.match(as_written(annotation))
    ]
    if problems:
        raise ConfigError(f"class {model.__name__}", tuple(problems))


def _is_secret(annotation: Any, within: bool = False) -> bool:
    """Return whether a secret type occurs in `annotation`. With `within`, also look at the fields of its models."""
    if annotation in (SecretStr, SecretBytes):
        return True
    if within and isinstance(annotation, type) and issubclass(annotation, BaseModel):
        models = {annotation, *_models_within(annotation)}
        return any(_is_secret(info.annotation) for model in models for info in fields_of(model).values())
    return any(_is_secret(inner, within) for inner in get_args(annotation))


@lru_cache(maxsize=256)
def _models_within(model: type[BaseModel]) -> frozenset[type[BaseModel]]:
    """Return all models that a value of `model` can contain, however deep."""
    models: set[type[BaseModel]] = set()
    todo: list[Any] = [info.annotation for info in fields_of(model).values()]
    while todo:
        annotation = todo.pop()
        todo += get_args(annotation)
        if isinstance(annotation, type) and issubclass(annotation, BaseModel) and annotation not in models:
            models.add(annotation)
            todo += [info.annotation for info in fields_of(annotation).values()]
    return frozenset(models)
