"""Make the pydantic models of a Status (the figures of a run at one moment) quickly, without validating values."""

from __future__ import annotations

from functools import cache
from typing import Any, TypeVar

from pydantic import BaseModel

Model = TypeVar("Model", bound=BaseModel)

_set_on_frozen = object.__setattr__


@cache
def _field_names(model: Any) -> set[str]:
    return set(model.model_fields)


def document(model: type[Model], /, **values: Any) -> Model:
    """Return an instance of `model` with these values. Give every field, in the order of the class.

    Use it only for values that the engine has counted itself. `model_construct` takes four times as long and validation
    twice as long, and the console would pay that on the notebook's event loop.
    """
    instance = model.__new__(model)
    # These four are the slots of every pydantic model.
    _set_on_frozen(instance, "__dict__", values)
    _set_on_frozen(instance, "__pydantic_fields_set__", _field_names(model))
    _set_on_frozen(instance, "__pydantic_extra__", None)
    _set_on_frozen(instance, "__pydantic_private__", None)
    return instance
