"""Compare two values as SQL does, where Python's own answer would mislead."""

from __future__ import annotations

import operator
from collections.abc import Callable
from contextlib import suppress
from datetime import date, datetime, time
from decimal import Decimal
from typing import Any

from streamweave_lab.graph.items.event_time import from_iso
from streamweave_lab.graph.values.doubts import doubt
from streamweave_lab.graph.values.equality import float32_of, settled
from streamweave_lab.graph.values.kinds import (
    GIVE_TYPES,
    INSTANT,
    LOCAL_TIME,
    NUMBER,
    alike,
    as_written,
    is_numeral,
    kind_of_value,
    never_equal,
    number_in,
    time_in,
)

Compare = Callable[[Any, Any], Any]

_TRUTHS = {"true": True, "false": False}


def compared(owner: object, compare: Compare, one: Any, other: Any) -> Any:
    """Return `compare(one, other)` for two values that are not missing. `owner` is the expression, for warnings.

    Raises: TypeError for a number and the text of a number, or for times of which only one has a zone. These are never
    equal, so a Filter would drop every item without a word. Other values that are never equal get a warning.
    """
    if type(one) is type(other):  # the usual case, which needs none of the checks below
        if type(one) is date or type(one) is Decimal:
            return compare(one, other)
        if type(one) is datetime and (one.tzinfo is None) == (other.tzinfo is None):
            return compare(settled(one), settled(other))
    one, other = _comparable(one, other)
    answer = compare(one, other)
    if why := never_equal(one, other):
        _doubt_kinds(owner, why)
    return answer


def comparer(owner: object, compare: Compare, constant: Any) -> Callable[[Any], Any]:
    """Return a function that compares a value with a constant, which takes the value's type if it can.

    ISO text stands for a time if the value is one, and has the value's zone unless it names its own.
    """
    stand_in = _stand_in(constant)
    return lambda value: compared(owner, compare, value, stand_in(value))


def member_of(owner: object, constants: frozenset[Any]) -> Callable[[Any], bool]:
    """Return a function that says whether a value equals a constant, as `comparer` judges it.

    It raises TypeError if the value can be compared with none of them.
    """
    kinds = set(map(type, constants))
    plain = _plain_types(kinds)
    with_float32 = constants | set(filter(None, map(float32_of, constants)))
    last: tuple[object, frozenset[Any]] = None, frozenset()

    def is_in(value: Any) -> bool:
        nonlocal last
        if type(value) in plain:
            return value in with_float32
        kind, known = (type(value), getattr(value, "tzinfo", None), is_numeral(value)), last
        if known[0] != kind:
            known = last = kind, _in_type_of(value, with_float32)
        if constants and not known[1]:
            _doubt_kinds(owner, never_equal(value, next(iter(constants))) or "")
        return _as_member(value) in known[1]

    return is_in


def compared_texts(compare: Compare, one: str, other: str) -> Any:
    """Return `compare(one, other)`. Two ISO texts are compared as times, because JSON has no other form for those.

    If only the first has a zone, the second is in that zone.
    """
    second = time_in(other)
    first = None if second is None else time_in(one)
    if first is None or second is None or (first.tzinfo is None and second.tzinfo is not None):
        return compare(one, other)
    return compare(first, _moment_like(first, second))


def may_be_misordered(value: object) -> bool:
    """Return whether `doubt_order_of_texts` may warn of this value."""
    return number_in(value) is not None or _instant_in(value) is not None


def doubt_order_of_texts(owner: object, one: str, other: Any) -> None:
    """Warn if two texts are in another order than the numbers or the instants that they show."""
    if one[:1].isalpha() or one == other:  # most texts are words, and this is called for each
        return
    if _is_misordered(number_in, one, other):
        remedy = GIVE_TYPES if is_numeral(one) else "make numbers of them in a function, without their signs and commas"
        said = f'{owner} orders numbers as text, in which "9" is greater than "10"; {remedy}'
        doubt("data.numbers_as_text", f"{said}, or write .cast(str) if text is meant")
    elif _is_misordered(_instant_in, one, other):
        doubt("data.times_as_text", f"{owner} orders times as text, although their offsets differ; add .cast(datetime)")


def _is_misordered(meaning_of: Callable[[object], Any], one: Any, other: Any) -> bool:
    first = meaning_of(one)
    second = None if first is None else meaning_of(other)
    return second is not None and (one < other) != (first < second)


def _instant_in(text: object) -> datetime | None:
    moment = time_in(text)
    return None if moment is None or moment.tzinfo is None else moment


def truth_of(owner: object, value: Any) -> bool:
    """Return whether a value that is not missing counts as true. Text does, unless it is empty or "false"."""
    if not isinstance(value, str):
        return bool(value)
    word = value.strip().lower()
    if word in ("0", "no", "n", "f"):
        doubt(
            "data.truth_as_text",
            f'{owner} takes text such as "no" or "0" for true, because it is not empty; '
            f'give the column its type, with types= of a file or with .cast(bool), or write != ""',
        )
    return bool(value) and word != "false"


def is_order(compare: Compare) -> bool:
    """Return whether a comparison asks which value is greater."""
    return compare not in (operator.eq, operator.ne)


def _doubt_kinds(owner: object, why: str) -> None:
    doubt("data.never_equal", f"in {owner}, {why}; change the constant, or {GIVE_TYPES}")


def _comparable(one: Any, other: Any) -> tuple[Any, Any]:
    one, other = alike(one, other)
    kinds = {kind_of_value(one), kind_of_value(other)}
    if NUMBER in kinds and (is_numeral(one) or is_numeral(other)):
        raise TypeError("a number is compared with the text of a number")
    if kinds == {INSTANT, LOCAL_TIME}:
        raise TypeError("only one of the two times has a zone")
    return settled(one), settled(other)


def _plain_types(kinds: set[type]) -> tuple[type, ...]:
    """Return the types of the values that Python compares correctly with constants of these types."""
    if kinds <= {int, float}:
        return int, float
    return (str,) if kinds == {str} else ()


def _as_member(value: Any) -> Any:
    return datetime.combine(value, time()) if type(value) is date else settled(value)


def _in_type_of(value: Any, constants: frozenset[Any]) -> frozenset[Any]:
    """Return what stands for the constants that a value of this type can equal."""
    found, problems = set(), []
    for constant in constants:
        try:
            one, other = _comparable(value, _stand_in(constant)(value))
        except TypeError as error:
            problems.append(error)
            continue
        if not never_equal(one, other):
            found.add(_as_member(other))
    if problems and len(problems) == len(constants):
        raise problems[0]
    return frozenset(found)


def _stand_in(constant: Any) -> Callable[[Any], Any]:
    """Return a function that gives what a value is compared with in the place of `constant`."""
    if isinstance(constant, str):
        return _text_stand_in(constant)
    if not isinstance(constant, float):
        return lambda _value: constant
    decimal, float32 = as_written(constant), float32_of(constant)

    def for_value(value: Any) -> Any:
        if isinstance(value, Decimal):
            return decimal
        return value if type(value) is float and value == float32 else constant

    return for_value


def _text_stand_in(text: str) -> Callable[[Any], Any]:
    moment = of_day = None
    with suppress(ValueError):
        moment = from_iso(text)
    with suppress(ValueError):
        of_day = time.fromisoformat(text)
    number = Decimal(text) if is_numeral(text) else text

    def for_value(value: Any) -> Any:
        if isinstance(value, bool):
            return _TRUTHS.get(text.lower(), text)
        if isinstance(value, date) and moment is not None:
            return _moment_like(value, moment)
        if isinstance(value, time) and of_day is not None:
            return of_day
        kind = kind_of_value(value)
        if kind == "UUID":
            with suppress(ValueError):
                return type(value)(text)
        return number if kind == NUMBER else text

    return for_value


def _moment_like(value: date, moment: datetime) -> date:
    if isinstance(value, datetime):
        return moment if moment.tzinfo else moment.replace(tzinfo=value.tzinfo)
    if moment.timetz() != time():
        raise TypeError("a date is compared with a time of day")
    return moment.date()
