"""Adapters: bring values from the form that they have in files into the form that msgspec and pydantic expect."""

from __future__ import annotations

import re
from base64 import b64decode
from collections.abc import Callable, Collection, Mapping
from datetime import datetime, timedelta
from decimal import Decimal
from types import NoneType, UnionType
from typing import Annotated, Any, Literal, Union, get_args, get_origin, get_type_hints

from msgspec import Struct, UnsetType
from pydantic import TypeAdapter
from typing_extensions import is_typeddict

from streamweave_lab.connectors.formats.record_types import Field, fields_of, is_model
from streamweave_lab.graph.items.plain_values import to_plain

Adapt = Callable[[Any], Any]
"""Returns a value that it cannot improve as it is, and never changes its argument."""

_WITH_YEARS = re.compile(r"-?P\d+Y(?:\d+D)?(?:T.*)?")


class Adapters:
    """Makes the adapter for a class, and notes what it has met.

    `spelling` returns the text of a number in JSON, and is None for the values of Parquet and Arrow.
    """

    def __init__(self, types: Any, spelling: Adapt | None) -> None:
        self._spelling = spelling
        self._bytes: Adapt | None = None if is_model(types) else _from_text if is_typeddict(types) else _from_base64
        self._records: dict[Any, Adapt] = {}
        self.own_names: set[str] = set()
        """The fields that have a default, and another name in files. A sink writes them under their own names."""
        self.has_bytes = self.has_decimals = False
        self.adapt = self._for(types)

    def _for(self, kind: Any) -> Adapt:
        members = [each for each in members_of(kind) if each not in (NoneType, UnsetType)]
        if str in members or float in members:  # these take a text or a number as it is
            members = [each for each in members if each not in (Decimal, bytes, timedelta)]
        useful = [adapt for adapt in map(self._for_one, members) if adapt is not _same]
        return useful[0] if len(useful) == 1 else _same

    def _for_one(self, kind: Any) -> Adapt:
        origin, parts = get_origin(kind) or kind, get_args(kind)
        if not isinstance(origin, type):
            return _same
        if fields := _fields(origin):
            return self._records.get(origin) or self._for_record(origin, fields)
        if origin in (int, Decimal, bytes, bytearray, datetime, timedelta):
            return self._for_single(origin)
        if issubclass(origin, Mapping):
            return self._for_mapping(self._for(parts[-1]) if parts else _same)
        if origin is tuple and parts and parts[-1] is not ...:
            each = [self._for(part) for part in parts]
            return lambda value: (
                [adapt(part) for adapt, part in zip(each, value, strict=True)]
                if type(value) is list and len(value) == len(each)
                else value
            )
        if issubclass(origin, Collection) and parts and (inner := self._for(parts[0])) is not _same:
            return lambda value: list(map(inner, value)) if type(value) is list else value
        return _same

    def _for_single(self, kind: type) -> Adapt:
        if self._spelling is None:
            return _whole if kind is int else to_plain if kind in (datetime, timedelta) else _same
        if kind is Decimal:
            self.has_decimals = True
            return self._spelling
        if kind in (bytes, bytearray) and self._bytes:
            self.has_bytes = True
            return self._bytes
        return _without_years if kind is timedelta else _same

    def _for_mapping(self, inner: Adapt) -> Adapt:
        has_pairs = self._spelling is None  # pyarrow gives a map as a list of tuples

        def adapt(value: Any) -> Any:
            if has_pairs and type(value) is list and all(type(pair) is tuple for pair in value):
                if len(mapping := {key: inner(each) for key, each in value}) < len(value):
                    raise ValueError("a map has a key twice, so it cannot be a dict; make the field a list of tuples")
                return mapping
            return {key: inner(each) for key, each in value.items()} if type(value) is dict else value

        return adapt

    def _for_record(self, kind: Any, fields: dict[str, Field]) -> Adapt:
        steps: list[tuple[str, str, Adapt, bool]] = []
        is_array = issubclass(kind, tuple) or (issubclass(kind, Struct) and kind.__struct_config__.array_like)

        def adapt(value: Any) -> Any:
            if type(value) is not dict:
                return value
            row = dict(value)
            for name, column, inner, omits_none in steps:
                if column not in row and name in row:
                    row[column] = row.pop(name)
                if row.get(column) is not None:
                    row[column] = inner(row[column])
                elif omits_none:
                    row.pop(column, None)
            if is_array and all(field.column in row for field in fields.values()):
                return [row[field.column] for field in fields.values()]
            return row

        self._records[kind] = adapt  # before its fields, which may be of this class again
        outer, columns = self._bytes, {field.column for field in fields.values()}
        self._bytes = None if is_model(kind) else outer  # a model says itself how its bytes are written
        for name, field in fields.items():
            # A sink writes null for a key that a TypedDict lacks, and for a field that is UNSET.
            may_lack = UnsetType in members_of(field.kind) or (is_typeddict(kind) and self._spelling is None)
            omits_none = may_lack and not field.required and not takes_none(field.kind)
            steps.append((field.column if name in columns else name, field.column, self._for(field.kind), omits_none))
            if name not in columns and not field.required:
                self.own_names.add(name)
        self._bytes = outer
        return adapt


def members_of(kind: Any) -> list[Any]:
    """Return the types that an annotation allows."""
    kind = getattr(kind, "__supertype__", kind)
    if get_origin(kind) is Annotated:
        return members_of(get_args(kind)[0])
    if get_origin(kind) in (Union, UnionType):
        return [member for each in get_args(kind) for member in members_of(each)]
    return [kind]


def takes_none(kind: Any) -> bool:
    """Return whether an annotation allows None."""
    return any(
        each in (None, NoneType, Any) or (get_origin(each) is Literal and None in get_args(each))
        for each in members_of(kind)
    )


def _fields(kind: type) -> dict[str, Field]:
    """Return the fields of a class by the names of their attributes; none if it has no fields."""
    try:
        if issubclass(kind, tuple):
            hints = get_type_hints(kind)
            return {name: Field(name, name, hints.get(name, Any)) for name in getattr(kind, "_fields", ())}
        fields = fields_of(kind)
    except (TypeError, NameError):
        return {}
    return dict(zip(getattr(kind, "model_fields", [field.name for field in fields]), fields, strict=True))


def _same(value: Any) -> Any:
    return value


def _whole(value: Any) -> Any:
    """Databases export whole numbers as decimals."""
    return int(value) if type(value) is Decimal and value == value.to_integral_value() else value


def _from_text(value: Any) -> Any:
    return value.encode() if type(value) is str else value


def _from_base64(value: Any) -> Any:
    try:
        return b64decode(value, validate=True) if type(value) is str else value
    except ValueError:
        raise ValueError("the text for a field of bytes is not base64; make the field a str") from None


def _without_years(value: Any) -> Any:
    """Read a duration of 365 days or more as pydantic writes it, which msgspec refuses."""
    has_years = type(value) is str and _WITH_YEARS.fullmatch(value)
    return TypeAdapter(timedelta).validate_python(value) if has_years else value


__all__ = ["Adapters", "members_of", "takes_none"]
