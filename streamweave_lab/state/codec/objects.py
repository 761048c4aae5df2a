"""How the codec stores objects without pickle: it splits each into parts, and builds it again from them.

The codec turns the state of nodes into MessagePack. For each kind of class (dataclass, named tuple, Struct, enum,
pydantic model) this module makes a splitter and a builder. The class itself is stored once, in a table of classes: its
kind, its name and the names of its parts. A builder compares those names with the class as it is today, gives new
fields their defaults, and refuses other changes. Exceptions are never refused; see `exceptions.py`.

There may be a hundred thousand objects of one class, so everything that depends only on the class is looked up once,
outside the inner functions `split` and `build`.
"""

from __future__ import annotations

import sys
from collections import deque
from collections.abc import Callable, Iterator, Mapping
from contextlib import suppress
from dataclasses import MISSING, Field, fields
from enum import Enum, Flag
from importlib import import_module
from operator import attrgetter
from types import MemberDescriptorType
from typing import Any, Final, NamedTuple
from weakref import WeakValueDictionary

from msgspec import Struct, structs
from pydantic import BaseModel
from pydantic_core import PydanticUndefined

from streamweave_lab.errors import StateError
from streamweave_lab.graph.fields import built_class
from streamweave_lab.helpers.installation import install_command
from streamweave_lab.helpers.showing import show
from streamweave_lab.state.class_names import first_name, today_name
from streamweave_lab.state.codec.arrays import build_numpy, build_pandas, split_numpy, split_pandas
from streamweave_lab.state.codec.exceptions import newest_class, split_error


class ExtensionType:
    """The numbers of our MessagePack extension types. Stored state has them, so never give one another meaning.

    Each holds an array of parts, except INT and STR.
    """

    TUPLE: Final = 1
    SET: Final = 2
    FROZENSET: Final = 3
    PAIRS: Final = 4  # a dict with keys that MessagePack does not return unchanged
    INT: Final = 5
    STR: Final = 6  # with lone surrogates
    DATETIME: Final = 7
    DATE: Final = 8
    TIME: Final = 9
    TIMEDELTA: Final = 10
    DECIMAL: Final = 11
    FRACTION: Final = 12
    UUID: Final = 13
    COMPLEX: Final = 14
    BYTEARRAY: Final = 15
    DEQUE: Final = 16
    ARRAY: Final = 17
    ORDERED: Final = 18
    COUNTER: Final = 19
    DEFAULTDICT: Final = 20
    OBJECT: Final = 21  # its parts, and the number of its class in the table
    TUPLE_VALUES: Final = 22  # a dict in which every value is a tuple
    TUPLES: Final = 23  # a list in which every item is a tuple


# --- Objects and their classes ---

Parts = tuple[tuple[str, ...], list[Any]]
"""The names of an object's parts, and their values; there may be more values than names."""
Splitter = Callable[[Any], Parts]
Builder = Callable[[list[Any]], Any]


def splitter_for(value: Any, *, any_class: bool = False) -> Splitter:
    """Return the function that splits objects of the class of `value` into parts.

    `any_class` also accepts a class that could not be found again by its name.

    Raises: NotStorableError if such objects cannot be stored.
    """
    cls = type(value)
    kind = _kind_of(cls)
    if kind is None:
        raise _unknown_type_error(value)
    if kind in _LIBRARIES:
        return _library_splitter(kind)
    if kind == "error":
        return split_error
    if not any_class and _find_class(cls.__module__, cls.__qualname__) is None:
        why = f"its class {cls.__qualname__} could not be found again; define it at the top level of a module"
        raise NotStorableError(value, why)
    return KINDS[kind].splitter(cls)


def class_entry(cls: type, names: tuple[str, ...]) -> list[Any]:
    """Return the entry in the table of classes for objects of `cls` with parts of these names."""
    # If a class of this package has moved, it is stored under its first name. `today_name` translates that back.
    return [_kind_of(cls), *first_name(cls.__module__, cls.__qualname__), list(names)]


def builder_for(kind: str, module: str, qualname: str, names: list[str], cls: type | None = None) -> Builder:
    """Return the function that builds objects from the values of their parts. The arguments are a `class_entry`.

    The class is found by its name, unless `cls` is given. Neither `__init__` nor `__post_init__` is called.

    Raises: StateError if the class is not imported, is of another kind now, or does not have such parts any more.
    """
    if kind in _LIBRARIES:
        return _library_builder(kind)
    if cls is None:
        cls = _find_class(*today_name(module, qualname))
    if cls is None or _kind_of(cls) != kind:
        problem = "is not imported" if cls is None else f"is not a {kind} any more"
        raise StateError(
            f"this state holds a {kind} {module}.{qualname}, which {problem}; "
            f"import the module that defines it, or store plain data and migrate it"
        )
    return KINDS[kind].builder(cls, tuple(names))


def find_error_class(module: str, qualname: str) -> type | None:
    """Return the class that an exception was stored under, if this process has it."""
    name = today_name(module, qualname)
    return _find_class(*name) or newest_class(*name)


def _kind_of(cls: type) -> str | None:
    """Return "error", or the key of a class in `KINDS` or `_LIBRARIES`; None if its objects cannot be stored."""
    if issubclass(cls, Flag):
        return "flag"
    if issubclass(cls, Enum):
        return "enum"
    if issubclass(cls, BaseModel):
        return "model"
    if issubclass(cls, tuple):
        return "named tuple" if hasattr(cls, "_fields") else None
    if issubclass(cls, BaseException):
        return "error"
    if issubclass(cls, Struct):
        return "struct"
    if hasattr(cls, "__dataclass_fields__"):
        return "dataclass"
    library = str(cls.__module__).partition(".")[0]
    return library if library in _LIBRARIES else None


_OPERATORS: Final = "streamweave_lab.operators."


def _find_class(module: str, qualname: str) -> type | None:
    """Return the class with that name, without calling a module's `__getattr__`.

    No module is imported for it, except our own operators: a state may hold one of their classes, although the program
    has not used that operator.
    """
    if module.startswith(_OPERATORS):
        with suppress(ImportError):
            import_module(module)
    if module == built_class.__name__:  # the name says how to build the class of a graph's settings
        return built_class.find_built_class(qualname)
    found: Any = sys.modules.get(module)
    for name in qualname.split("."):
        found = getattr(found, "__dict__", {}).get(name)
    return found if isinstance(found, type) else _REGISTERED_CLASSES.get((module, qualname))


_REGISTERED_CLASSES: WeakValueDictionary[tuple[str, str], type] = WeakValueDictionary()


def make_known(cls: type) -> None:
    """Let the codec find a class that its module does not have, such as that of a notebook cell in a worker."""
    _REGISTERED_CLASSES[cls.__module__, cls.__qualname__] = cls


# --- Each kind of class ---


def _dataclass_splitter(cls: Any) -> Splitter:
    """Return a splitter whose values are the fields, and then a dict of any other attributes or None."""
    names = tuple(field.name for field in fields(cls))
    in_slots = [isinstance(getattr(cls, name, None), MemberDescriptorType) for name in names]
    get_slots = attrgetter(*names) if len(names) > 1 and all(in_slots) else None
    builtin = _is_builtin(cls)

    def split(value: Any) -> Parts:
        if builtin:
            raise NotStorableError(
                value, "a dataclass that is also a built-in type cannot be stored; store its parts instead"
            )
        instance_dict = getattr(value, "__dict__", {})
        # Two fast paths come first: exactly the fields in `__dict__`, or all of them in slots.
        if tuple(instance_dict) == names and instance_dict:
            return names, [*instance_dict.values(), None]
        if get_slots is not None and not instance_dict:
            try:
                return names, [*get_slots(value), None]
            except AttributeError:  # not all fields have a value
                pass
        present = tuple(
            n for n, slot in zip(names, in_slots, strict=True) if n in instance_dict or (slot and hasattr(value, n))
        )
        extras = {name: child for name, child in instance_dict.items() if name not in present}
        return present, [*(getattr(value, name) for name in present), extras or None]

    return split


def _is_builtin(cls: Any) -> bool:
    """Return whether a class derives from a built-in type such as dict, so that `object.__new__` cannot make it."""
    try:
        object.__new__(cls)
    except TypeError:
        return True
    return False


def _dataclass_builder(cls: Any, names: tuple[str, ...]) -> Builder:
    known = {field.name: field for field in fields(cls)}
    _refuse_removed(cls, names, known)
    new_fields = [field for name, field in known.items() if name not in names]
    for field in new_fields:
        if field.init and field.default is MISSING and field.default_factory is MISSING:
            raise _changed_class_error(cls, f"has a new field {field.name!r} without a default")
    in_slots = any(isinstance(getattr(cls, name, None), MemberDescriptorType) for name in known)

    def build(values: list[Any]) -> Any:
        built = object.__new__(cls)
        extras = values.pop()
        if in_slots:
            for name, value in zip(names, values, strict=True):
                object.__setattr__(built, name, value)  # the class may be frozen
        else:
            built.__dict__.update(zip(names, values, strict=True))
        for field in new_fields:
            _set_default(built, field)
        if extras:
            built.__dict__.update(extras)
        return built

    return build


def _set_default(built: Any, field: Field[Any]) -> None:
    """Set a field to its default, if it has one. A field without `init` may have had no value at all."""
    if field.default is not MISSING:
        object.__setattr__(built, field.name, field.default)
    elif field.default_factory is not MISSING:
        object.__setattr__(built, field.name, field.default_factory())


def _tuple_splitter(cls: Any) -> Splitter:
    names: tuple[str, ...] = cls._fields

    def split(value: Any) -> Parts:
        if getattr(value, "__dict__", None):
            raise NotStorableError(
                value, "a named tuple with attributes of its own cannot be stored; use a dataclass instead"
            )
        return names, list(value)

    return split


def _tuple_builder(cls: Any, names: tuple[str, ...]) -> Builder:
    if names == cls._fields:
        return lambda values: tuple.__new__(cls, values)
    _refuse_removed(cls, names, cls._fields)
    if new_fields := [name for name in cls._fields if name not in names and name not in cls._field_defaults]:
        raise _changed_class_error(cls, f"has a new field {new_fields[0]!r} without a default")

    def build(values: list[Any]) -> Any:
        stored = cls._field_defaults | dict(zip(names, values, strict=True))
        return tuple.__new__(cls, [stored[name] for name in cls._fields])

    return build


def _struct_splitter(cls: Any) -> Splitter:
    def split(value: Any) -> Parts:
        # A Struct can only be built by its constructor, which would call `__post_init__` again, and takes only fields.
        if hasattr(cls, "__post_init__") or getattr(value, "__dict__", None):
            why = "a Struct with __post_init__ or attributes of its own cannot be stored; use a dataclass instead"
            raise NotStorableError(value, why)
        return cls.__struct_fields__, list(structs.astuple(value))

    return split


def _struct_builder(cls: Any, names: tuple[str, ...]) -> Builder:
    _refuse_removed(cls, names, cls.__struct_fields__)

    def build(values: list[Any]) -> Any:
        try:
            return cls(**dict(zip(names, values, strict=True)))
        except TypeError as error:
            raise _changed_class_error(cls, f"has changed ({error})") from error

    return build


def _library_splitter(library: str) -> Splitter:
    split_value, _ = _LIBRARIES[library]

    def split(value: Any) -> Parts:
        parts = split_value(value)
        if parts is None:
            raise _unknown_type_error(value)
        return (), parts

    return split


def _library_builder(library: str) -> Builder:
    try:
        import_module(library)
    except ImportError as error:
        raise StateError(
            f"this state holds values of {library}, which is missing; {install_command(library)}"
        ) from error
    _, build_value = _LIBRARIES[library]
    return build_value


def _enum_builder(cls: Any, _names: tuple[str, ...]) -> Builder:
    def build(values: list[Any]) -> Any:
        if values[0] not in cls.__members__:
            raise _changed_class_error(cls, f"has no member {values[0]!r} any more")
        return cls.__members__[values[0]]

    return build


def _flag_builder(cls: Any, _names: tuple[str, ...]) -> Builder:
    def build(values: list[Any]) -> Any:
        try:
            flag = cls(values[0])
        except ValueError as error:
            raise _changed_class_error(cls, f"has changed ({error})") from error
        # Older Pythons drop unknown bits instead of raising an error.
        if sys.version_info < (3, 11, 4) and getattr(flag, "value", flag) != values[0]:
            raise _changed_class_error(cls, f"has changed (it has no value {values[0]})")
        return flag

    return build


def _split_model(value: Any) -> Parts:
    return (), [BaseModel.__getstate__(value)]


def _model_builder(cls: Any, _names: tuple[str, ...]) -> Builder:
    def build(values: list[Any]) -> Any:
        (state,) = values
        stored = state["__dict__"]
        # A removed field matters only if it was set explicitly, and did not just have its default.
        _refuse_removed(cls, [name for name in stored if name in state["__pydantic_fields_set__"]], cls.model_fields)
        new_fields = {name: field for name, field in cls.model_fields.items() if name not in stored}
        if required := [name for name, field in new_fields.items() if field.is_required()]:
            raise _changed_class_error(cls, f"has a new field {required[0]!r} without a default")
        values_now = stored | {
            name: field.get_default(call_default_factory=True, validated_data=stored)
            for name, field in new_fields.items()
        }
        built = cls.__new__(cls)
        private = _private_attributes(cls, state["__pydantic_private__"] or {})
        BaseModel.__setstate__(built, state | {"__dict__": values_now, "__pydantic_private__": private})
        return built

    return build


def _private_attributes(cls: type[BaseModel], stored: dict[str, Any]) -> dict[str, Any] | None:
    """Return the private attributes that the class has now, with the stored values or else their defaults."""
    if not cls.__private_attributes__:
        return None
    now = {name: stored.get(name, attribute.get_default()) for name, attribute in cls.__private_attributes__.items()}
    return {name: value for name, value in now.items() if value is not PydanticUndefined}


def _refuse_removed(cls: type, names: Any, known: Any) -> None:
    """Raise StateError if one of the stored `names` is not among the `known` fields of today's class."""
    if removed := [name for name in names if name not in known]:
        raise _changed_class_error(cls, f"has no field {removed[0]!r} any more")


def _changed_class_error(cls: type, how: str) -> StateError:
    return StateError(
        f"{cls.__qualname__} {how}; keep old fields and give new ones a default, or store plain data and migrate it"
    )


class Kind(NamedTuple):
    """Two factories for one kind of class. Given a class, they return its splitter and its builder."""

    splitter: Callable[[Any], Splitter]
    builder: Callable[[Any, tuple[str, ...]], Builder]


KINDS = {
    "dataclass": Kind(_dataclass_splitter, _dataclass_builder),
    "named tuple": Kind(_tuple_splitter, _tuple_builder),
    "struct": Kind(_struct_splitter, _struct_builder),
    "enum": Kind(lambda _cls: lambda value: ((), [value._name_]), _enum_builder),
    "flag": Kind(lambda _cls: lambda value: ((), [value._value_]), _flag_builder),
    "model": Kind(lambda _cls: _split_model, _model_builder),
}
"""By the name that stored state has for the kind."""

_LIBRARIES = {"numpy": (split_numpy, build_numpy), "pandas": (split_pandas, build_pandas)}
"""Kinds that are named after a library. Their classes are not looked up, because the libraries move them."""

KINDS_OF_FORMAT_2 = frozenset({"struct", *_LIBRARIES})
"""The kinds that version 1 of the encoding lacks. State without them stays readable for earlier releases."""


# --- Values that cannot be stored ---

REMEDY = (
    "make it a dataclass, or use other plain data (numbers, str, bytes, list, tuple, dict, set, dates, named tuples); "
    "a node of your own can also return such data from snapshot(), or set pickled_state = True in its class"
)


class NotStorableError(Exception):
    """`value` cannot be stored, for the reason `why`. The codec turns this into a StateError."""

    def __init__(self, value: Any, why: str) -> None:
        self.value, self.why = value, why
        super().__init__(why)


def _unknown_type_error(value: Any) -> NotStorableError:
    cls = type(value)
    return NotStorableError(value, f"a {cls.__module__}.{cls.__qualname__} cannot be stored; {REMEDY}")


def path_to(wanted: Any, root: Any) -> str:
    """Return how one would write the path from the state `root` to the object `wanted`: `state["open"][3].due`."""
    paths: deque[tuple[str, Any]] = deque([("state", root)])
    seen: set[int] = set()
    while paths:
        path, value = paths.popleft()
        if value is wanted:
            return path
        if id(value) not in seen:
            seen.add(id(value))
            paths.extend((path + step, child) for step, child in _children(value))
    return "state"


def _children(value: Any) -> Iterator[tuple[str, Any]]:
    if isinstance(value, Mapping):
        for key, child in value.items():
            yield f"[{show(key, 60)}]", child
            yield f" key {show(key, 60)}", key
    elif isinstance(value, list | tuple | deque):
        yield from ((f"[{n}]", child) for n, child in enumerate(value))
    elif isinstance(value, set | frozenset):
        yield from ((f" element {show(child, 60)}", child) for child in value)
    yield from ((f".{name}", getattr(value, name)) for name in _attributes(value) if hasattr(value, name))


def _attributes(value: Any) -> list[str]:
    fields = getattr(type(value), "__dataclass_fields__", {})
    return [*fields, *(name for name in getattr(value, "__dict__", {}) if name not in fields)]
