"""Translate between the names of a pydantic model's fields and their aliases.

Inside the package, and wherever a configuration is shown, a field has one name: that of its attribute. Files, the
environment and changes at run time may also use its aliases (`alias`, `validation_alias`, `AliasChoices`, `AliasPath`,
generators). So a configuration is translated at three points:

- `by_name` turns aliases into field names when values come in;
- `for_pydantic` turns field names into the keys that pydantic reads, just before validation;
- `dotted_name` turns the location of a validation error back into field names, such as "sink.path".

A "table" is a dict, as in TOML.
"""

from __future__ import annotations

import types
from collections.abc import Iterator, Mapping, Sequence
from typing import Any, Union, get_args, get_origin

from pydantic import AliasChoices, AliasPath, BaseModel
from pydantic.errors import PydanticUndefinedAnnotation
from pydantic.fields import FieldInfo

from streamweave_lab.errors import ConfigError

KeyPath = tuple[str | int, ...]
"""Where pydantic looks for a value: one key, or several that lead into tables and lists."""

_MISSING = object()
"""Stands for an absent value, because None is a valid one."""


def fields_of(model: type[BaseModel]) -> dict[str, FieldInfo]:
    """Return the fields of a model, with their types, even if a type was defined after the model.

    Raises: ConfigError for a type that is not defined at all.
    """
    if not model.__pydantic_complete__:
        try:
            model.model_rebuild()
        except PydanticUndefinedAnnotation as error:
            remedy = f"define it at the top of its module, or before {model.__name__}"
            raise ConfigError(f"class {model.__name__}", (f"the type {error.name} is not defined; {remedy}",)) from None
    return model.model_fields


def spellings(name: str, info: FieldInfo) -> Iterator[str]:
    """Yield the name of a field, and its aliases that are single keys."""
    yield name
    yield from (str(path[0]) for path in _alias_paths(info) if len(path) == 1 and path[0] != name)


def by_name(model: type[BaseModel], values: Mapping[str, Any]) -> dict[str, Any]:
    """Return `values` with each alias of a field of `model` replaced by its name. Nested models stay as they are.

    If a field is given twice, by its name and an alias or by two aliases, the extra alias keeps its key. So it does not
    overwrite the other value, and validation refuses it.
    """
    fields = fields_of(model)
    name_by_alias = {path[0]: name for name, info in fields.items() for path in _alias_paths(info) if len(path) == 1}
    renamed: dict[str, Any] = {}
    for key, value in values.items():
        name = key if key in fields else name_by_alias.get(key, key)
        is_alias = name != key
        is_duplicate = name in renamed or (is_alias and name in values)
        renamed[key if is_duplicate else name] = value
    nested_fields = _pop_nested_fields(model, renamed)
    return renamed | nested_fields


def for_pydantic(model: type[BaseModel], values: Mapping[str, Any]) -> dict[str, Any]:
    """Return `values` under the keys that `model_validate` reads, also in nested models. They may come with aliases."""
    fields = fields_of(model)
    reads_names = model.model_config.get("populate_by_name") or model.model_config.get("validate_by_name")
    translated: dict[str, Any] = {}
    for name, value in by_name(model, values).items():
        info = fields.get(name)
        if info is None:
            translated[name] = value  # not a field: pydantic decides whether that is allowed
            continue
        alias_paths = _alias_paths(info)
        path = alias_paths[0] if alias_paths and not reads_names else (name,)
        _set_value_at(translated, path, _translate_inner_models(info.annotation, value))
    return translated


def dotted_name(model: type[BaseModel], path: Sequence[str | int]) -> str:
    """Return the dotted name of the field at `path`, which is a location in pydantic's errors and may have aliases."""
    return ".".join(map(str, _path_with_names(model, path)))


def alternatives(annotation: Any) -> tuple[Any, ...]:
    """Return the members of a union, or the annotation itself if it is not a union."""
    return get_args(annotation) if get_origin(annotation) in (Union, types.UnionType) else (annotation,)


def _alias_paths(info: FieldInfo) -> tuple[KeyPath, ...]:
    """Return where pydantic looks for a field by its aliases, single keys first."""
    alias = info.validation_alias
    if alias is None:
        return ()
    choices = alias.choices if isinstance(alias, AliasChoices) else [alias]
    paths = [tuple(choice.path) if isinstance(choice, AliasPath) else (choice,) for choice in choices]
    return tuple(sorted(paths, key=len))


def _pop_nested_fields(model: type[BaseModel], values: dict[str, Any]) -> dict[str, Any]:
    """Remove the values that an AliasPath points to from `values`, and return them by field name.

    With a field `host` whose alias is `AliasPath("db", "host")`, `{"db": {"host": "a"}}` gives `{"host": "a"}`.
    """
    extracted: dict[str, Any] = {}
    used_keys_by_table: dict[str, set[str | int]] = {}
    for name, info in fields_of(model).items():
        for path in _alias_paths(info):
            # Skip single keys, which `by_name` renames, and paths into another field, whose value must stay whole.
            if len(path) <= 1 or path[0] in fields_of(model):
                continue
            value = _value_at(values, path)
            is_set_already = name in values or name in extracted
            if value is not _MISSING and not is_set_already:
                extracted[name] = value
                used_keys_by_table.setdefault(str(path[0]), set()).add(path[1])
    for key, used_keys in used_keys_by_table.items():
        table = values.pop(key)
        if isinstance(table, dict):
            unused = {name: value for name, value in table.items() if name not in used_keys}
            if unused:
                values[key] = unused  # no field reads these, so validation refuses them
    return extracted


def _value_at(values: Any, path: KeyPath) -> Any:
    """Return the value at `path` in nested tables and lists, or `_MISSING`."""
    for step in path:
        try:
            values = values[step]
        except (LookupError, TypeError):
            return _MISSING
    return values


def _set_value_at(tree: Any, path: KeyPath, value: Any) -> None:
    """Set the value at `path`, and create the tables and lists that lead there."""
    step, rest = path[0], path[1:]
    if isinstance(tree, list):
        tree.extend([None] * (int(step) + 1 - len(tree)))
    if rest:
        inner = _value_at(tree, (step,))
        if inner is None or inner is _MISSING:
            inner = {} if isinstance(rest[0], str) else []
        _set_value_at(inner, rest, value)
        value = inner
    tree[step] = value


def _translate_inner_models(annotation: Any, value: Any) -> Any:
    """Apply `for_pydantic` to the models in a value, also within lists and tables."""
    model = only_model(annotation)
    if isinstance(value, dict):
        if model is not None:
            return for_pydantic(model, value)
        value_type = _element_type(annotation, of_list=False)
        return {name: _translate_inner_models(value_type, each) for name, each in value.items()}
    if isinstance(value, list):
        return [_translate_inner_models(_element_type(annotation, of_list=True), each) for each in value]
    return value


def _path_with_names(annotation: Any, path: Sequence[str | int]) -> list[str | int]:
    """Return `path` with the names of fields instead of aliases."""
    if not path:
        return []
    model = only_model(annotation)
    fields = {} if model is None else fields_of(model)
    own_paths = [(name, (name,)) for name in fields]  # a field's own name wins over the alias of another
    alias_paths = [(name, each) for name, info in fields.items() for each in _alias_paths(info)]
    for name, start in [*own_paths, *alias_paths]:
        if tuple(path[: len(start)]) == start:
            return [name, *_path_with_names(fields[name].annotation, path[len(start) :])]
    element_type = _element_type(annotation, of_list=isinstance(path[0], int))
    return [path[0], *_path_with_names(element_type, path[1:])]


def only_model(annotation: Any) -> type[BaseModel] | None:
    """Return the one model that an annotation allows; None if it allows none, or several."""
    models = [
        member for member in alternatives(annotation) if isinstance(member, type) and issubclass(member, BaseModel)
    ]
    return models[0] if len(models) == 1 else None


def _element_type(annotation: Any, *, of_list: bool) -> Any:
    """Return X for `list[X]`, or without `of_list` for `dict[K, X]`. Return None if that type is not clear."""
    argument_count = 1 if of_list else 2
    type_arguments = [get_args(member) for member in alternatives(annotation)]
    candidates = [arguments[-1] for arguments in type_arguments if len(arguments) == argument_count]
    return candidates[0] if len(candidates) == 1 else None
