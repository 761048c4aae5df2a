"""Read a field of an item by its name: a key of a mapping, or an attribute of any other object.

Every kind of missing value (NaN, NaT, NA) is read as None.

An item may be an *envelope*: a Message from a source such as Kafka, which is a named tuple with metadata around a
value. Its method `_inner()` returns that value. A name is looked up in the envelope first, and then in the value.
If there is no value, as in a tombstone, all its fields are missing.
`warn_once` reports a warning, once, through the node that is running.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager, suppress
from contextvars import ContextVar
from datetime import date, datetime
from difflib import get_close_matches
from functools import lru_cache
from itertools import islice
from types import BuiltinMethodType, MethodType
from typing import Any

from streamweave_lab.errors import NoSuchFieldError
from streamweave_lab.graph.changes.row_change import RowChange
from streamweave_lab.graph.values.equality import disambiguate_time
from streamweave_lab.graph.values.missing import is_missing
from streamweave_lab.graph.values.node_warnings import current_node_warnings, warn_once
from streamweave_lab.helpers.showing import show

_NEVER_MISSING = frozenset((str, int, bool, date, bytes, type(None)))
_MAX_NAMES_SEARCHED = 1000
_MAX_NAMES_LISTED = 12
_IS_ABSENT_MISSING = ContextVar("is_absent_missing", default=False)
ENVELOPE_NAMES = ("value", "topic", "position", "key", "headers", "time", "partition")
"""The fields of a Message. Each hides a field of its value with the same name."""


class EnvelopeView:
    """The base of an object that stands for an envelope, and has its method `_inner`."""


def field_reader(
    name: str, *, settle: bool = True, is_nested: bool = False, is_outer: bool = False
) -> Callable[[Any], Any]:
    """Return a function that reads the field `name` of an item.

    If an item lacks the field, the function raises NoSuchFieldError, or returns None if the running node takes the
    field for optional, as it may be in JSON.

    - `settle`: a time in the hour that is repeated when summer time ends gets a fixed offset, so that it can be a key.
    - `is_nested`: the field is inside another, as "city" is in `sw.col("place")["city"]`.
    - `is_outer`: the field has another inside, as "place" has. Then "value" clearly means that of an envelope.
    """
    found = False  # whether any item has had the field
    # If an envelope and its value both have this name, the user is warned.
    may_hide = name in ENVELOPE_NAMES and not (is_outer and name == "value")
    field = _field_that_may_hide if may_hide else _field
    # Values of these types are returned without a further check.
    as_they_are = _NEVER_MISSING if settle else _NEVER_MISSING | {datetime}

    def read(item: Any) -> Any:
        nonlocal found
        try:
            value = item[name] if type(item) is dict else field(item, name)
        except KeyError:
            if not _counts_as_missing(item, name, was_found, is_nested=is_nested):
                raise no_field_error(item, name) from None
            return None
        found = True
        kind = type(value)
        if kind is float:
            return value if value == value else None  # NaN
        if kind in as_they_are:
            return value
        if kind is not datetime and is_missing(value):
            return None
        return disambiguate_time(value) if settle else value

    def was_found() -> bool:
        return found

    return read


@contextmanager
def absent_as_missing() -> Iterator[None]:
    """In this block, any field that an item lacks is a missing value, without an error or a warning."""
    token = _IS_ABSENT_MISSING.set(True)
    try:
        yield
    finally:
        _IS_ABSENT_MISSING.reset(token)


def hint_for(name: str, item: Any) -> str:
    """Return the end of a message about a field that an item lacks."""
    if type(item) is RowChange:
        return 'to get the rows of such changes, draw a sw.Table("now", key=…) first'
    known = names_in(item)
    outer, _, inner = name.partition(".")
    if inner and outer in known:
        return f"for a nested field, write sw.col({show(outer, 80)})[{show(inner, 80)}]"
    return nearest_names(name, known)


def similar_names(name: str, known: list[str]) -> list[str]:
    """Return up to three names in `known` that are spelt like `name`."""
    lower = {each.lower(): each for each in known}
    return [lower[each] for each in get_close_matches(name.lower(), lower, 3)]


def nearest_names(name: str, known: list[str]) -> str:
    """Return the end of an error message about `name`: the names in `known` that are like it, or else a few."""
    if close := similar_names(name, known):
        return f"did you mean {' or '.join(show(each, 80) for each in close)}?"
    if not known:
        return "it has no named fields, so give a function instead of the name"
    more = ", …" if len(known) > _MAX_NAMES_LISTED else ""
    return f"it has {', '.join(show(each, 40) for each in known[:_MAX_NAMES_LISTED])}{more}"


@lru_cache(maxsize=256)
def _has_keys(kind: type) -> bool:
    """Return whether `dict(item)` would go by keys, as for a mapping, a pandas Series or a row of sqlite3."""
    return not issubclass(kind, tuple) and callable(getattr(kind, "keys", None)) and hasattr(kind, "__getitem__")


def _field(item: Any, name: str) -> Any:
    """Return the raw value of a field. Raises: KeyError if the item has none."""
    kind: type = type(item)
    if _has_keys(kind):
        try:
            return item[name]
        except IndexError:  # a row of sqlite3
            raise KeyError(name) from None
    try:
        value = getattr(item, name)
    except AttributeError as error:
        if error.name not in (name, None):  # the field is a property, which has failed on another name
            raise
        return _field_inside_envelope(item, name)
    if type(value) is BuiltinMethodType or type(value) is MethodType:  # such as "count" of a tuple
        return _field_inside_envelope(item, name)
    return value


def _field_that_may_hide(item: Any, name: str) -> Any:
    warn_of_hidden_fields(item, (name,))
    return _field(item, name)


def warn_of_hidden_fields(item: Any, names: Iterable[str] = ENVELOPE_NAMES) -> None:
    """Warn once if an item is an envelope whose own field hides a different one of the same name in its value."""
    if not is_envelope(item):
        return
    for name in names:
        with suppress(KeyError, TypeError, ValueError):  # it has no such field, or one that cannot be compared
            if name in ENVELOPE_NAMES and _field(item._inner(), name) != getattr(item, name):
                warn_once(
                    "data.hidden_field",
                    f'"{name}" means the {name} of the envelope, although its value has a field "{name}" too; for '
                    f'that field write sw.col("value")["{name}"] or leave out envelope=True, and for the envelope\'s '
                    f"write lambda message: message.{name}",
                )


def _field_inside_envelope(item: Any, name: str) -> Any:
    """Return the field of the value inside an envelope. Raises: KeyError, also if the item is no envelope."""
    if not is_envelope(item):
        raise KeyError(name) from None
    return _field(item._inner(), name)


def is_envelope(item: Any) -> bool:
    """Return whether an item is a Message, or stands for one."""
    return isinstance(item, tuple | EnvelopeView) and hasattr(type(item), "_inner")


def _counts_as_missing(item: Any, name: str, was_found: Callable[[], bool], *, is_nested: bool) -> bool:
    """Return whether a field that an item lacks counts as a missing value, and not as an error.

    For a mapping, the running node decides (`excuses`); `was_found()` tells it whether any item has had the field.
    Other objects all have the fields of their class, so the name must be wrong.
    """
    if _IS_ABSENT_MISSING.get():
        return True
    row = item._inner() if is_envelope(item) else item
    if row is None and is_envelope(item):  # a tombstone, which says nothing about the names of other items
        return True
    kind: type = type(row)
    node_warnings = current_node_warnings() if _has_keys(kind) else None
    return node_warnings is not None and node_warnings.excuses(name, item, was_found, is_nested=is_nested)


def no_field_error(item: Any, name: str) -> NoSuchFieldError:
    """Return the error for an item that lacks a field, with a hint."""
    return NoSuchFieldError(f"the {type(item).__name__} has no field {show(name, 80)}; {hint_for(name, item)}")


def names_in(item: Any) -> list[str]:
    """Return the names of the fields of an item."""
    kind: type = type(item)
    if _has_keys(kind):
        return [each for each in islice(item.keys(), _MAX_NAMES_SEARCHED) if isinstance(each, str)]
    public = (each for each in dir(item) if not each.startswith("_"))
    is_builtin = kind.__module__ == "builtins"  # the attributes of a number or a text are no fields
    own = [] if is_builtin else [name for name in public if not callable(getattr(kind, name, None))]
    return names_in(item._inner()) + own if is_envelope(item) else own
