"""Mend the values of a row from JSON, Parquet or Arrow before msgspec or pydantic converts it to the user's class.

Files have some values in a form that these libraries refuse or misread: `Decimal("3")` for an int, a list of pairs for
a dict, null for an absent key. `Adapters` walks the annotations of the class once, and composes one function, `adapt`,
which mends a whole row. Our own sinks write such forms too, and their files must be read back unchanged.
"""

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
"""An adapter. It never changes its argument, and returns a value that it does not recognise as it is."""

_WITH_YEARS = re.compile(r"-?P\d+Y(?:\d+D)?(?:T.*)?")
"""A duration in ISO 8601 that has years, such as P1Y35D."""

_FieldStep = tuple[str, str, Adapt, bool]
"""How to adapt one field: another key under which its value is accepted, the key that the library expects, the adapter
of its value, and whether None means that the key is absent. It is a plain tuple, which unpacks faster in each row."""


class Adapters:
    """Builds `adapt` for the user's class `types`.

    If the rows come from Parquet or Arrow, `spelling` is None. For JSON it is a function that returns the original text
    of a number, so that a Decimal gets all digits. Then `has_bytes` and `has_decimals` tell whether the class has
    fields of these types that need adapting.
    """

    def __init__(self, types: Any, spelling: Adapt | None) -> None:
        self._spelling = spelling
        self._adapt_bytes: Adapt | None
        """Decodes the JSON text of a bytes field. None inside a pydantic model, which does that itself."""
        if is_model(types):
            self._adapt_bytes = None
        elif is_typeddict(types):  # its items are plain dicts, whose bytes a sink writes as text
            self._adapt_bytes = _text_to_bytes
        else:
            self._adapt_bytes = _base64_to_bytes
        self._adapter_by_class: dict[Any, Adapt] = {}
        self.own_names: set[str] = set()
        """The attribute names of the optional fields that have an alias in files.

        Our sinks write a field under its attribute name. The library would ignore that key and silently use the
        default, so a row that has one of these keys needs `adapt`.
        """
        self.has_bytes = False
        self.has_decimals = False
        self.adapt = self._for_annotation(types)

    def _for_annotation(self, kind: Any) -> Adapt:
        """Return the adapter for an annotation. A union is adapted only if just one of its members needs that."""
        members = [each for each in members_of(kind) if each not in (NoneType, UnsetType)]
        if str in members or float in members:  # these take a text or a number as it is
            members = [each for each in members if each not in (Decimal, bytes, timedelta)]
        useful = [adapt for adapt in map(self._for_type, members) if adapt is not _unchanged]
        return useful[0] if len(useful) == 1 else _unchanged

    def _for_type(self, kind: Any) -> Adapt:
        """Return the adapter for a type that is no union."""
        origin, parts = get_origin(kind) or kind, get_args(kind)
        if not isinstance(origin, type):
            return _unchanged
        if fields := _fields_by_attribute(origin):
            return self._adapter_by_class.get(origin) or self._for_record(origin, fields)
        if origin in (int, Decimal, bytes, bytearray, datetime, timedelta):
            return self._for_scalar(origin)
        if issubclass(origin, Mapping):
            return self._for_mapping(self._for_annotation(parts[-1]) if parts else _unchanged)
        if origin is tuple and parts and parts[-1] is not ...:  # such as tuple[int, Decimal]
            return _for_fixed_tuple([self._for_annotation(part) for part in parts])
        if issubclass(origin, Collection) and parts and (inner := self._for_annotation(parts[0])) is not _unchanged:
            return lambda value: list(map(inner, value)) if type(value) is list else value
        return _unchanged

    def _for_scalar(self, kind: type) -> Adapt:
        if self._spelling is None:  # Parquet or Arrow
            if kind is int:
                return _decimal_to_int
            return to_plain if kind in (datetime, timedelta) else _unchanged  # these may be subclasses from pandas
        if kind is Decimal:
            self.has_decimals = True
            return self._spelling
        if kind in (bytes, bytearray) and self._adapt_bytes:
            self.has_bytes = True
            return self._adapt_bytes
        return _read_long_duration if kind is timedelta else _unchanged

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
        """Return the adapter for a class with fields. It takes a dict, and gives a list if the class wants one."""
        steps: list[_FieldStep] = []  # filled below
        is_array = issubclass(kind, tuple) or (issubclass(kind, Struct) and kind.__struct_config__.array_like)

        def adapt(value: Any) -> Any:
            if type(value) is not dict:
                return value
            row = dict(value)
            for other_key, column, inner, omits_none in steps:
                if column not in row and other_key in row:
                    row[column] = row.pop(other_key)
                if row.get(column) is not None:
                    row[column] = inner(row[column])
                elif omits_none:
                    row.pop(column, None)
            if is_array and all(field.column in row for field in fields.values()):
                return [row[field.column] for field in fields.values()]
            return row

        self._adapter_by_class[kind] = adapt  # before its fields, which may be of this class again
        columns = {field.column for field in fields.values()}  # the keys that the library expects
        outer_adapt_bytes = self._adapt_bytes  # restored below: a model turns it off only for its own fields
        if is_model(kind):
            self._adapt_bytes = None
        for name, field in fields.items():
            # A sink writes null for a key that a TypedDict lacks, and for a field that is UNSET.
            may_lack = UnsetType in members_of(field.kind) or (is_typeddict(kind) and self._spelling is None)
            omits_none = may_lack and not field.required and not takes_none(field.kind)
            # Accept the attribute's name as a key too, unless it is the key of some field already.
            other_key = field.column if name in columns else name
            steps.append((other_key, field.column, self._for_annotation(field.kind), omits_none))
            if name not in columns and not field.required:
                self.own_names.add(name)
        self._adapt_bytes = outer_adapt_bytes
        return adapt


def members_of(kind: Any) -> list[Any]:
    """Return the types that an annotation allows."""
    kind = getattr(kind, "__supertype__", kind)  # a NewType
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


def _fields_by_attribute(kind: type) -> dict[str, Field]:
    """Return the fields of a class by the names of their attributes; none if it has no fields."""
    try:
        if issubclass(kind, tuple):
            hints = get_type_hints(kind)
            return {name: Field(name, name, hints.get(name, Any)) for name in getattr(kind, "_fields", ())}
        fields = fields_of(kind)
    except (TypeError, NameError):
        return {}
    # In a pydantic model, `Field.name` is the keyword of the constructor, which may be an alias.
    return dict(zip(getattr(kind, "model_fields", [field.name for field in fields]), fields, strict=True))


def _for_fixed_tuple(adapters: list[Adapt]) -> Adapt:
    def adapt_parts(value: Any) -> Any:
        if type(value) is list and len(value) == len(adapters):
            return [adapt(part) for adapt, part in zip(adapters, value, strict=True)]
        return value

    return adapt_parts


def _unchanged(value: Any) -> Any:
    return value


def _decimal_to_int(value: Any) -> Any:
    """Databases export whole numbers as decimals."""
    return int(value) if type(value) is Decimal and value == value.to_integral_value() else value


def _text_to_bytes(value: Any) -> Any:
    return value.encode() if type(value) is str else value


def _base64_to_bytes(value: Any) -> Any:
    try:
        return b64decode(value, validate=True) if type(value) is str else value
    except ValueError:
        raise ValueError("the text for a field of bytes is not base64; make the field a str") from None


def _read_long_duration(value: Any) -> Any:
    """Read a duration of 365 days or more as pydantic writes it, which msgspec refuses."""
    has_years = type(value) is str and _WITH_YEARS.fullmatch(value)
    return TypeAdapter(timedelta).validate_python(value) if has_years else value
