"""Find the columns of items and classes, and check that an item has no others."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping
from dataclasses import fields, is_dataclass
from typing import Any

from pydantic import BaseModel
from typing_extensions import is_typeddict

from streamweave_lab.connector_base.json_values import fields_of, to_json_line, to_jsonable
from streamweave_lab.graph.batch import Failure
from streamweave_lab.typehints import annotations_of


def row_fields(item: Any) -> dict[str, Any]:
    """Return all fields of an item. The item in a `Failure` becomes JSON text, so that any item fits its column."""
    if type(item) is dict:
        return item
    if isinstance(item, Failure):
        found: dict[str, Any] = to_jsonable(item)
        texts = {"item": to_json_line(found["item"]), "error": str(found["error"])}
        return found | {name: text.encode(errors="backslashreplace").decode() for name, text in texts.items()}
    return fields_of(item) | (item.model_extra or {}) if isinstance(item, BaseModel) else fields_of(item)


def names_in(kind: Any) -> tuple[str, ...]:
    """Return the field names of a dataclass, NamedTuple, TypedDict, Struct or pydantic model; none for others."""
    if is_dataclass(kind):
        return tuple(field.name for field in fields(kind))
    if is_typeddict(kind):
        return tuple(annotations_of(kind))
    found = (getattr(kind, name, ()) for name in ("_fields", "__struct_fields__", "model_fields"))
    return tuple(next(filter(None, found), ()))


def checked_names(given: Iterable[Any]) -> tuple[str, ...]:
    """Return the names of columns. Raises: ValueError unless they are one or more different texts."""
    names = tuple(given)
    if not names or not all(isinstance(name, str) for name in names) or len(set(names)) < len(names):
        raise ValueError("there must be at least one field, and the names must be texts that differ from each other")
    return tuple(map(str.__str__, names))


def check_no_others(named: Mapping[str, Any], names: Collection[str], option: str) -> None:
    """Raise ValueError if a field has no column."""
    for name in named:
        if name not in names:
            raise ValueError(f"the field {name!r} has no column; remove it, or name all columns with {option}=")
