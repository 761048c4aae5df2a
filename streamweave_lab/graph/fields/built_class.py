"""Build the Config class of a graph from the declarations of its settings.

Such a class has no code that another process could import. So its `__qualname__` holds the declarations, and this
module builds the class when somebody asks for that name. Pickles and checkpoints thus refer to it by name as to any
class, and equal declarations give the very same class. Checkpoints may hold such names, so keep reading them, and do
not move this module.
"""

from __future__ import annotations

import json
import zlib
from base64 import b32decode, b32encode
from collections.abc import Iterable
from contextlib import suppress
from dataclasses import replace
from datetime import date, datetime, time, timedelta
from decimal import Decimal
from functools import cache
from typing import Annotated, Any
from zoneinfo import ZoneInfo

from pydantic import BeforeValidator, Field, ValidatorFunctionWrapHandler, WithJsonSchema, WrapValidator
from pydantic_core import PydanticKnownError

from streamweave_lab.config.model import Config, live
from streamweave_lab.graph.fields.declarations import LISTS, Declaration
from streamweave_lab.helpers.grouping import grouped

_PREFIX = "Settings_"
_MAX_BYTES = 2**26
"""Of all declarations as JSON. The name may come from a store, and must not unpack to any size."""
_MAX_EXACT = 2**53
"""Up to here, a float holds every whole number."""


class _BuiltClass(type(Config)):  # type: ignore[misc]  # pydantic does not export its metaclass
    def __repr__(cls) -> str:
        """Name the fields, and not the long `__qualname__`."""
        return f"<class {cls.__name__}: {', '.join(cls.model_fields)}>"


def class_for(declarations: Iterable[Declaration]) -> type[Config]:
    """Return the class with a live field for each declaration. Names with dots make sections."""
    rows = [[each.name, _encoded(each.default), _encoded(each.limits), each.description] for each in declarations]
    return _class_named(_PREFIX + b32encode(zlib.compress(json.dumps(rows).encode())).decode().replace("=", "_"))


def find_built_class(name: str) -> type[Config] | None:
    """Return the class that has this `__qualname__`, or None if the name is not one of `class_for`."""
    with suppress(ValueError, zlib.error):
        return _class_named(name) if name.startswith(_PREFIX) else None
    return None


def __getattr__(name: str) -> type[Config]:
    if (built := find_built_class(name)) is None:
        raise AttributeError(f"module {__name__!r} has no attribute {name!r}", name=name)
    return built


@cache
def _class_named(qualname: str) -> type[Config]:
    packed = b32decode(qualname.removeprefix(_PREFIX).replace("_", "="))
    rows = json.loads(zlib.decompressobj().decompress(packed, _MAX_BYTES))
    declarations = [
        Declaration(name, _decoded(default), _decoded(limits), text) for name, default, limits, text in rows
    ]
    by_field = grouped((each.name.partition(".")[0], each) for each in declarations)
    fields = {
        name: _field(inside[0]) if inside[0].name == name else _section(inside) for name, inside in by_field.items()
    }
    namespace = {
        "__module__": __name__,
        "__qualname__": qualname,
        "__doc__": "The settings that the expressions of a graph name.",
        "__annotations__": {name: annotation for name, (annotation, _) in fields.items()},
        **{name: info for name, (_, info) in fields.items()},
    }
    built: type[Config] = _BuiltClass("Settings", (Config,), namespace)
    return built


# --- Fields ---


def _section(declarations: list[Declaration]) -> tuple[Any, Any]:
    """Return the annotation and the field of the section in which these settings are."""
    section = class_for(replace(each, name=each.name.partition(".")[2]) for each in declarations)
    return section, Field(default_factory=dict)  # the default is validated, and so becomes a section


def _field(declaration: Declaration) -> tuple[Any, Any]:
    """Return the annotation and the field of a setting."""
    default = declaration.default
    limits: dict[str, Any] = dict(declaration.limits)
    annotation: Any
    if isinstance(default, tuple):
        sample = next((each for each in default if type(each) is float), default[0]) if default else None
        member = _TEXT_OR_NUMBER if sample is None else _annotation_like(sample, {})
        annotation = tuple[member, ...]  # type: ignore[valid-type]  # the type is built at run time
    elif default is not None:
        annotation = _annotation_like(default, limits)
    else:
        annotation = _annotation_like(0, limits) if limits else _ANY_CONSTANT
    return annotation, live(... if default is None else default, description=declaration.description)


def _annotation_like(default: Any, limits: dict[str, Any]) -> Any:
    """Return the annotation for values like this default."""
    kind = type(default)
    if kind in (int, float):
        float_limits: dict[str, Any] = {name: _plain_number(limit) for name, limit in limits.items()}
        return Annotated[float, Field(**float_limits), WrapValidator(_whole_if_it_is if kind is int else _number)]
    if kind is Decimal:
        exact_limits: dict[str, Any] = {name: Decimal(str(limit)) for name, limit in limits.items()}
        return Annotated[Decimal, Field(**exact_limits), WithJsonSchema({"type": "string"})]  # a browser would round it
    return kind


def _plain_number(number: Any) -> float:
    return number if isinstance(number, int) else float(number)


def _number(value: Any, as_float: ValidatorFunctionWrapHandler) -> float:
    if isinstance(value, bool):  # pydantic would take it for 0 or 1
        raise PydanticKnownError("float_type")
    number: float = as_float(value)
    return number


def _whole_if_it_is(value: Any, as_float: ValidatorFunctionWrapHandler) -> float:
    """Return a number as an int if it is whole, so that calculations with it keep whole numbers whole."""
    number = _number(value, as_float)
    if isinstance(value, int | str):
        with suppress(ValueError):
            return int(value)  # with all its digits
    return int(number) if number.is_integer() and abs(number) < _MAX_EXACT else number


def _read_text(value: Any) -> Any:
    """Return the number or truth value that a text shows, for a setting of which no default tells the type."""
    if isinstance(value, str):
        with suppress(ValueError, RecursionError):
            if type(parsed := json.loads(value)) in (bool, int, float):
                return parsed
    return tuple(value) if isinstance(value, LISTS) else value


_TEXT_OR_NUMBER = Annotated[str | int | float, WithJsonSchema({"type": "string"})]
"""A member of a list that is empty by default. The form takes one text a line."""
_ANY_CONSTANT = Annotated[Any, BeforeValidator(_read_text)]
"""The graph checks such a value."""


# --- Defaults and limits as JSON ---


def _encoded(value: Any) -> Any:
    if isinstance(value, tuple):
        return [_encoded(each) for each in value]
    if isinstance(value, datetime) and isinstance(value.tzinfo, ZoneInfo):
        return {"zoned": [value.isoformat(), value.tzinfo.key]}
    if isinstance(value, date | time):
        return {type(value).__name__: value.isoformat()}
    if isinstance(value, timedelta):
        return {"timedelta": [value.days, value.seconds, value.microseconds]}
    return {"Decimal": str(value)} if isinstance(value, Decimal) else value


def _decoded(value: Any) -> Any:
    match value:
        case list():
            return tuple(map(_decoded, value))
        case {"zoned": [moment, zone]}:
            return datetime.fromisoformat(moment).astimezone(ZoneInfo(zone))
        case {"datetime": text}:
            return datetime.fromisoformat(text)
        case {"date": text}:
            return date.fromisoformat(text)
        case {"time": text}:
            return time.fromisoformat(text)
        case {"timedelta": parts}:
            return timedelta(*parts)
        case {"Decimal": text}:
            return Decimal(text)
    return value
