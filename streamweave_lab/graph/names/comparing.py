"""Compare the value of a field with a constant, where Python's own answer would mislead."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress
from datetime import date, datetime, time
from typing import Any

from streamweave_lab.graph.event_time import from_iso


def comparer(compare: Callable[[Any, Any], Any], constant: Any) -> Callable[[Any], Any]:
    """Return a function that compares a value with `constant`.

    ISO text stands for a time if the value is one, and has the value's zone unless it names its own. The function
    raises TypeError for a number and the text of a number, or for times of which only one has a zone: these are never
    equal, so a Filter would drop every item without a word.
    """
    stand_in = _stand_in(constant)
    return lambda value: compare(value, stand_in(value))


def member_of(constants: frozenset[Any]) -> Callable[[Any], bool]:
    """Return a function that says whether a value equals a constant, as `comparer` judges it.

    It raises TypeError if the value can be compared with none of them.
    """
    stand_ins, kinds = [*map(_stand_in, constants)], set(map(type, constants))
    plain = (int, float) if kinds <= {int, float} else (str,) if kinds == {str} else ()
    last: tuple[object, set[Any]] = None, set()

    def is_in(value: Any) -> bool:
        nonlocal last
        if type(value) in plain:
            return value in constants
        kind, known = (type(value), getattr(value, "tzinfo", None), _is_numeral(value)), last
        if known[0] != kind:
            known = last = kind, _comparable(value, stand_ins)
        return value in known[1]

    return is_in


def _comparable(value: Any, stand_ins: list[Callable[[Any], Any]]) -> set[Any]:
    found, problem = set(), None
    for stand_in in stand_ins:
        try:
            found.add(stand_in(value))
        except TypeError as error:
            problem = error
    if problem is not None and not found:
        raise problem
    return found


def _stand_in(constant: Any) -> Callable[[Any], Any]:
    """Return a function that gives what a value is compared with in the place of `constant`."""
    moment = None
    if isinstance(constant, str):
        with suppress(ValueError):
            moment = from_iso(constant)
    is_number, is_numeral = _is_number(constant), _is_numeral(constant)

    def for_value(value: Any) -> Any:
        other = _like(value, moment) if moment is not None and isinstance(value, date) else constant
        if (is_number and _is_numeral(value)) or (is_numeral and other is constant and _is_number(value)):
            raise TypeError("a number is compared with the text of a number")
        if (
            isinstance(other, datetime)
            and isinstance(value, datetime)
            and (other.tzinfo is None) != (value.tzinfo is None)
        ):
            raise TypeError("only one of the two times has a zone")
        return other

    return for_value


def _like(value: date, moment: datetime) -> date:
    if isinstance(value, datetime):
        return moment if moment.tzinfo else moment.replace(tzinfo=value.tzinfo)
    if moment.timetz() != time():
        raise TypeError("a date is compared with a time of day")
    return moment.date()


def _is_number(value: object) -> bool:
    return isinstance(value, int | float) and not isinstance(value, bool)


def _is_numeral(value: object) -> bool:
    return isinstance(value, str) and value.strip().lstrip("+-").replace(".", "", 1).isdigit()
