"""Make the pydantic models of a Status (the figures of a run at one moment) quickly, without validating values."""

from __future__ import annotations

from typing import Any, TypeVar

from pydantic import BaseModel

Model = TypeVar("Model", bound=BaseModel)

_set_on_frozen = object.__setattr__
_FIELD_NAMES: dict[type[BaseModel], set[str]] = {}
"""A cache, by the class of the model."""


def document(model: type[Model], /, **values: Any) -> Model:
    """Return an instance of `model` with these values. Give every field, in the order of the class.

    Use it only for values that the engine has counted itself. `model_construct` takes four times as long and validation
    twice as long, and the console would pay that on the notebook's event loop.
    """
    field_names = _FIELD_NAMES.get(model)
    if field_names is None:
        field_names = _FIELD_NAMES[model] = set(model.model_fields)
    instance = model.__new__(model)
    # These four are the slots of every pydantic model.
    _set_on_frozen(instance, "__dict__", values)
    _set_on_frozen(instance, "__pydantic_fields_set__", field_names)
    _set_on_frozen(instance, "__pydantic_extra__", None)
    _set_on_frozen(instance, "__pydantic_private__", None)
    return instance
