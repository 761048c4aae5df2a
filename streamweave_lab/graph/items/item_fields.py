"""Split an item into its named fields, as a dict, whichever kind of record it is. Sinks and tables use this."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import fields, is_dataclass
from typing import Any

from msgspec import UNSET, Struct
from pydantic import BaseModel

from streamweave_lab.graph.items.plain_values import PLAIN_TYPES

MAPPINGS = (dict, Mapping)  # dict first, because checking for the abstract class is slow


def fields_of(item: Any) -> dict[str, Any]:
    """Return the fields of a mapping, NamedTuple, dataclass, Struct or pydantic model. Raises: TypeError for others."""
    if isinstance(item, tuple) and hasattr(item, "_fields"):
        return dict(zip(item._fields, item, strict=True))
    if isinstance(item, MAPPINGS):
        return dict(item)
    if is_dataclass(item) and not isinstance(item, type):
        return {field.name: getattr(item, field.name) for field in fields(item)}
    if isinstance(item, BaseModel):
        return {name: getattr(item, name) for name in type(item).model_fields}
    if isinstance(item, Struct):  # of msgspec, where a field that was not given is UNSET
        return {name: None if (value := getattr(item, name)) is UNSET else value for name in item.__struct_fields__}
    raise TypeError(
        f"{type(item).__name__} has no named fields; send a dict, such as {{'value': item}}, or a dataclass"
    )


def fields_or_none(item: Any) -> dict[str, Any] | None:
    """Return `fields_of(item)`, with the extra fields of a pydantic model; None for an item without named fields."""
    if type(item) in PLAIN_TYPES:
        return None
    try:
        named = fields_of(item)
    except TypeError:
        return None
    return named | (item.model_extra or {}) if isinstance(item, BaseModel) else named
