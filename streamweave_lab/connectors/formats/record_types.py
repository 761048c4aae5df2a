"""Inspect the class that a user gives a source as `types=`, and make items of it.

It may be a dataclass, a TypedDict, a msgspec Struct or a pydantic model; the functions here hide the differences.
`types` may also be None or "guess", with which the items are dicts.
"""

from __future__ import annotations

import dataclasses
import inspect
from collections.abc import Mapping, Sequence
from typing import Any, NamedTuple, NotRequired, Required, get_args, get_origin, get_type_hints

import msgspec
from typing_extensions import is_typeddict

from streamweave_lab.errors import GraphError
from streamweave_lab.graph.items.dict_rows import RowBuilder, dict_builder
from streamweave_lab.helpers.typehints import signature_of


class Field(NamedTuple):
    """A field of a record. `name` is its keyword in the constructor, and `column` its name in a file."""

    name: str
    column: str
    kind: Any
    """Its annotation."""
    required: bool = True
    """False if it has a default, or may be absent."""


def is_model(types: Any) -> bool:
    """Return whether this is a pydantic model, without importing pydantic."""
    return hasattr(types, "model_validate")


def check_types(node: object, types: Any) -> None:
    """Check the argument `types=` of a node. Raises: GraphError."""
    try:
        field_names(types)
    except (TypeError, NameError) as error:
        raise GraphError(f"{node!r}: types={types!r} cannot be used: {error}") from error


def field_names(types: Any) -> list[str]:
    """Return the names of the columns that `types=` asks for."""
    return [] if types in (None, "guess") else [field.column for field in fields_of(types)]


def fields_of(types: Any) -> list[Field]:
    """Return the fields of a class. Raises: TypeError for other classes; NameError for an unknown annotation."""
    if isinstance(types, type):
        if issubclass(types, msgspec.Struct):
            return [Field(f.name, f.encode_name, f.type, f.required) for f in msgspec.structs.fields(types)]
        if is_model(types):
            return _model_fields(types)
        hints = get_type_hints(types, include_extras=True)
        if is_typeddict(types):
            return [_typed_dict_field(types, name, kind) for name, kind in hints.items()]
        if dataclasses.is_dataclass(types):
            fields = [f for f in dataclasses.fields(types) if f.init]
            required = {f.name for f in fields if f.default is f.default_factory is dataclasses.MISSING}
            return [Field(f.name, f.name, hints[f.name], f.name in required) for f in fields]
    raise TypeError("give a dataclass, a TypedDict, a msgspec Struct, a pydantic model or 'guess'")


def _typed_dict_field(types: Any, name: str, kind: Any) -> Field:
    origin: Any = get_origin(kind)
    if origin in (Required, NotRequired):
        return Field(name, name, get_args(kind)[0], origin is Required)
    return Field(name, name, kind, name in types.__required_keys__)


def _model_fields(model: Any) -> list[Field]:
    """Return the fields of a pydantic model. A field whose validator wants unconverted input has the kind Any."""
    validators = model.__pydantic_decorators__.field_validators.values()
    with_raw_input = {name for each in validators if each.info.mode != "after" for name in each.info.fields}
    fields = []
    for name, info in model.model_fields.items():
        # The constructor takes a field by its alias, so that is both its keyword and its column.
        key = info.validation_alias if isinstance(info.validation_alias, str) else name
        annotated_with = {type(each).__name__ for each in info.metadata}
        has_raw_validator = bool(annotated_with & {"BeforeValidator", "PlainValidator", "WrapValidator"})
        wants_raw = has_raw_validator or name in with_raw_input or "*" in with_raw_input  # "*" means all fields
        fields.append(Field(key, key, Any if wants_raw else info.annotation, info.is_required()))
    return fields


def keeps_values(types: Any) -> bool:
    """Return whether a class surely takes any values, and gives them back unchanged as its fields.

    Only then may a graph calculate on the columns of a file without making the items. So any hook in which the user's
    code could check or change a value makes this False.
    """
    if is_typeddict(types):
        return True
    if is_model(types) or issubclass(types, Mapping) or hasattr(types, "__post_init__"):
        return False
    # A descriptor, such as a property, can change a value. Those of `__slots__` do not.
    attributes = (inspect.getattr_static(types, field.name, None) for field in fields_of(types))
    if any(hasattr(each, "__get__") and not inspect.ismemberdescriptor(each) for each in attributes):
        return False
    if types.__getattribute__ is not object.__getattribute__:
        return False
    if issubclass(types, msgspec.Struct):
        return type(types) is type(msgspec.Struct)  # it has no metaclass of its own
    # A dataclass remains. The `__init__` that `dataclasses` generates has no source file.
    is_generated = inspect.isfunction(types.__init__) and types.__init__.__code__.co_filename == "<string>"
    # A frozen one has a `__setattr__` of its own, but its `__init__` does not call that.
    sets_plainly = types.__dataclass_params__.frozen or types.__setattr__ is object.__setattr__
    takes_fields = set(signature_of(types).parameters) == {field.name for field in fields_of(types)}
    is_made_plainly = type(types).__call__ is type.__call__ and types.__new__ is object.__new__
    return is_generated and sets_plainly and takes_fields and is_made_plainly


def with_added(row: dict[str, Any], added: Mapping[str, Any]) -> dict[str, Any]:
    """Give a row those of the `added` columns (such as its file's name) that it lacks, and return it."""
    for name, value in added.items():
        row.setdefault(name, value)
    return row


def builder(types: Any, names: Sequence[str]) -> RowBuilder:
    """Return a function that makes items from columns of values, one column for each of the named fields."""
    make_dicts = dict_builder(names)
    if not isinstance(types, type) or is_typeddict(types):
        return make_dicts
    parameters = signature_of(types).parameters.values()
    positional = [each.name for each in parameters if each.kind is each.POSITIONAL_OR_KEYWORD]
    if positional[: len(names)] == list(names):  # faster than keywords
        return lambda columns: list(map(types, *columns))
    return lambda columns: [types(**values) for values in make_dicts(columns)]
