"""For sinks that write tables: find the column names of items and their classes, and check items against them."""

from __future__ import annotations

from collections.abc import Collection, Iterable
from dataclasses import fields, is_dataclass
from typing import Any

from pydantic import BaseModel
from typing_extensions import is_typeddict

from streamweave_lab.connector_base.json_values import to_json_line, to_jsonable
from streamweave_lab.graph.batch import Failure
from streamweave_lab.graph.items.item_fields import fields_of
from streamweave_lab.helpers.typehints import annotations_of


def row_fields(item: Any) -> dict[str, Any]:
    """Return all fields of an item by name.

    A `Failure` wraps an item that some node has refused. That item becomes JSON text, so that any item fits its column.
    """
    if type(item) is dict:
        return item
    if isinstance(item, Failure):
        row: dict[str, Any] = to_jsonable(item)
        texts = {"item": to_json_line(row["item"]), "error": str(row["error"])}
        # Escape lone surrogates, which UTF-8 cannot hold.
        return row | {name: text.encode(errors="backslashreplace").decode() for name, text in texts.items()}
    if isinstance(item, BaseModel):
        return fields_of(item) | (item.model_extra or {})
    return fields_of(item)


def names_in(kind: Any) -> tuple[str, ...]:
    """Return the field names of a dataclass, NamedTuple, TypedDict, Struct or pydantic model; none for others."""
    if is_dataclass(kind):
        return tuple(field.name for field in fields(kind))
    if is_typeddict(kind):
        return tuple(annotations_of(kind))
    for attribute in ("_fields", "__struct_fields__", "model_fields"):  # NamedTuple, msgspec, pydantic
        if names := getattr(kind, attribute, ()):
            return tuple(names)
    return ()


def checked_names(column_names: Iterable[Any]) -> tuple[str, ...]:
    """Return the names of columns. Raises: ValueError unless they are one or more different texts."""
    names = tuple(column_names)
    if not names or not all(isinstance(name, str) for name in names) or len(set(names)) < len(names):
        raise ValueError("there must be at least one field, and the names must be texts that differ from each other")
    return tuple(map(str.__str__, names))  # plain str, also for a subclass such as a StrEnum


def check_no_others(row: Iterable[str], columns: Collection[str], option: str) -> None:
    """Raise ValueError if a field of `row` has no column. `option` is the sink's argument that lists the columns."""
    for name in row:
        if name not in columns:
            raise ValueError(f"the field {name!r} has no column; remove it, or name all columns with {option}=")
