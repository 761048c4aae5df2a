"""Comparisons for `sw.col` expressions, on single values. They follow SQL where Python's own answer would mislead.

The main rule is that a constant takes the type of the value that it is compared with: in `sw.col("x") == "9"`, the text
means the number 9 if x is a number, and "2024-03-01" means a time if x is one. A comparison that is probably a mistake
raises TypeError, or gives a warning through `warn_once`, which reports it once for the node that is running.

In all functions, `compare` is an operator such as `operator.lt`, and `owner` is the text of the expression, for
messages. When the clocks go back, an hour happens twice. `disambiguate_time` replaces the zone of a time in that hour
by a fixed offset, so that the two hours compare as different. `number_in` and `time_in` return the number or the time
that a text shows, or None.
"""

from __future__ import annotations

import operator
import re
from collections.abc import Callable
from contextlib import suppress
from datetime import date, datetime, time
from decimal import Decimal
from typing import Any

from streamweave_lab.graph.values.equality import disambiguate_time, float32_of
from streamweave_lab.graph.values.kinds import (
    GIVE_TYPES,
    INSTANT,
    LOCAL_TIME,
    NUMBER,
    alike,
    decimal_as_written,
    is_numeral,
    kind_of_value,
    never_equal,
    number_in,
    time_in,
)
from streamweave_lab.graph.values.node_warnings import warn_once
from streamweave_lab.graph.values.time_parser import parse_clock, parse_time

Compare = Callable[[Any, Any], Any]

_BOOL_BY_TEXT = {"true": True, "false": False}
_YEAR_LAST = re.compile(r"(\d\d?)([/.-])(\d\d?)\2(\d{4}|(?<=\d\d.\d\d.)\d\d|(?<=/)\d\d)(?: |$)")
"""A date such as 3/25/24 or 25.03.2024, but not the version 1.2.10."""


def compared(owner: object, compare: Compare, one: Any, other: Any) -> Any:
    """Return `compare(one, other)` for two values that are not missing. `owner` is the expression, for warnings.

    Raises: TypeError for a number and the text of a number, or for times of which only one has a zone. These are never
    equal, so a Filter would drop every item without a word. Other values that are never equal get a warning.
    """
    if type(one) is type(other):  # the usual case, which needs none of the checks below
        if type(one) is date or type(one) is Decimal:
            return compare(one, other)
        if type(one) is datetime and (one.tzinfo is None) == (other.tzinfo is None):
            return compare(disambiguate_time(one), disambiguate_time(other))
    one, other = _to_comparable(one, other)
    answer = compare(one, other)
    if why := never_equal(one, other):
        _warn_never_equal(owner, why)
    return answer


def comparer(owner: object, compare: Compare, constant: Any) -> Callable[[Any], Any]:
    """Return a function that compares a value with a constant, which takes the value's type if it can.

    ISO text stands for a time if the value is one, and has the value's zone unless it names its own.
    """
    stand_in = _stand_in(constant)
    return lambda value: compared(owner, compare, value, stand_in(value))


def member_of(owner: object, constants: frozenset[Any]) -> Callable[[Any], bool]:
    """Return the function for `is_in`: it says whether a value equals one of the constants, as `comparer` judges it.

    It raises TypeError if the value can be compared with none of them.
    """
    kinds = set(map(type, constants))
    plain = _plain_types(kinds)
    # A column of float32 holds 0.1 as a slightly different float, which must be found too.
    with_float32 = constants | set(filter(None, map(float32_of, constants)))
    # Converting all constants is slow, so the result is kept for the latest kind of value. Kind and result are one
    # tuple, so that another thread never sees one without the other.
    last: tuple[object, frozenset[Any]] = None, frozenset()

    def is_in(value: Any) -> bool:
        nonlocal last
        if type(value) in plain:
            return value in with_float32
        kind = (type(value), getattr(value, "tzinfo", None), is_numeral(value))
        cached_kind, members = last
        if cached_kind != kind:
            members = _constants_in_type_of(value, with_float32)
            last = kind, members
        if constants and not members:
            _warn_never_equal(owner, never_equal(value, next(iter(constants))) or "")
        return _as_member(value) in members

    return is_in


def compared_texts(compare: Compare, one: str, other: str) -> Any:
    """Return `compare(one, other)`. Two ISO texts are compared as times, because JSON has no other form for those.

    If only the first has a zone, the second is in that zone.
    """
    second = time_in(other)
    first = None if second is None else time_in(one)
    if first is None or second is None or (first.tzinfo is None and second.tzinfo is not None):
        return compare(one, other)
    return compare(first, _moment_in_type_of(first, second))


def may_be_misordered(value: object) -> bool:
    """Return whether a text may sort wrongly: it shows a number, a time with a zone, or a date with the year last."""
    return number_in(value) is not None or _instant_in(value) is not None or _has_year_last(value)


def warn_if_texts_misordered(owner: object, one: str, other: Any) -> None:
    """Warn if two texts are in another order than the numbers, instants or dates that they show."""
    if one[:1].isalpha() or one == other:  # most texts are words, and this is called for each
        return
    if _is_misordered(number_in, one, other):
        remedy = GIVE_TYPES if is_numeral(one) else "make numbers of them in a function, without their signs and commas"
        problem = f'{owner} orders numbers as text, in which "9" is greater than "10"; {remedy}'
        warn_once("data.numbers_as_text", f"{problem}, or write .cast(str) if text is meant")
    elif _is_misordered(_instant_in, one, other):
        warn_once(
            "data.times_as_text", f"{owner} orders times as text, although their offsets differ; add .cast(datetime)"
        )
    elif _has_year_last(one) and _are_dates_misordered(one, other):
        warn_once(
            "data.times_as_text",
            f'{owner} orders dates as text, in which "12/12/2024" is after "01/01/2025"; give the source a '
            f'date_format= that fits them, such as "%m/%d/%Y" or "%d.%m.%y", or write .cast(str) if text is meant',
        )


def _is_misordered(meaning_of: Callable[[object], Any], one: Any, other: Any) -> bool:
    """Return whether two texts sort differently than their meanings. `meaning_of` gives None for no meaning."""
    first = meaning_of(one)
    second = None if first is None else meaning_of(other)
    return second is not None and (one < other) != (first < second)


def _instant_in(text: object) -> datetime | None:
    moment = time_in(text)
    return None if moment is None or moment.tzinfo is None else moment


def _has_year_last(text: object) -> bool:
    return isinstance(text, str) and _YEAR_LAST.match(text) is not None


def _day_in(text: object, *, is_day_first: bool) -> tuple[int, int, int] | None:
    """Return the year, month and day of a date such as "2024-03-25" or "25/03/24"; None for any other value."""
    if moment := time_in(text):
        return moment.year, moment.month, moment.day
    if not isinstance(text, str) or not (match := _YEAR_LAST.match(text)):
        return None
    first, second, year = map(int, match.group(1, 3, 4))
    day, month = (first, second) if is_day_first else (second, first)
    if year < 100:
        year += 2000
    return (year, month, day) if month <= 12 else None


def _are_dates_misordered(one: str, other: Any) -> bool:
    """Return whether two texts sort differently than their dates. Both day first and month first are tried."""
    days = ([_day_in(text, is_day_first=order) for text in (one, other)] for order in (True, False))
    return any(first and second and first != second and (first < second) != (one < other) for first, second in days)


def truth_of(owner: object, value: Any) -> bool:
    """Return whether a value that is not missing counts as true. Text is true unless it is empty or "false"."""
    if not isinstance(value, str):
        return bool(value)
    word = value.strip().lower()
    if word in ("0", "no", "n", "f"):
        warn_once(
            "data.truth_as_text",
            f'{owner} takes text such as "no" or "0" for true, because it is not empty; '
            f'give the column its type, with types= of a file or with .cast(bool), or write != ""',
        )
    return bool(value) and word != "false"


def is_order(compare: Compare) -> bool:
    """Return whether a comparison asks which value is greater."""
    return compare not in (operator.eq, operator.ne)


def _warn_never_equal(owner: object, why: str) -> None:
    warn_once("data.never_equal", f"in {owner}, {why}; change the constant, or {GIVE_TYPES}")


def _to_comparable(one: Any, other: Any) -> tuple[Any, Any]:
    """Return two values in types that Python compares correctly. Raises: TypeError as `compared` says."""
    one, other = alike(one, other)  # gives one type to a decimal and a float, or to a date and a time
    kinds = {kind_of_value(one), kind_of_value(other)}
    if NUMBER in kinds and (is_numeral(one) or is_numeral(other)):
        raise TypeError("a number is compared with the text of a number")
    if kinds == {INSTANT, LOCAL_TIME}:
        raise TypeError("only one of the two times has a zone")
    return disambiguate_time(one), disambiguate_time(other)


def _plain_types(kinds: set[type]) -> tuple[type, ...]:
    """Return the types of the values that Python compares correctly with constants of these types."""
    if kinds <= {int, float}:
        return int, float
    return (str,) if kinds == {str} else ()


def _as_member(value: Any) -> Any:
    """Return a value in the form that it has in a set of constants: a date is its midnight there."""
    return datetime.combine(value, time()) if type(value) is date else disambiguate_time(value)


def _constants_in_type_of(value: Any, constants: frozenset[Any]) -> frozenset[Any]:
    """Return the constants that a value of this type can equal, converted for it. Raises: TypeError if none fits."""
    adapted, errors = set(), []
    for constant in constants:
        try:
            one, other = _to_comparable(value, _stand_in(constant)(value))
        except TypeError as error:
            errors.append(error)
            continue
        if not never_equal(one, other):
            adapted.add(_as_member(other))
    if errors and len(errors) == len(constants):
        raise errors[0]
    return frozenset(adapted)


# Do not rename the next two functions: checkpoints store fingerprints of code, which may include their closures' names.
def _stand_in(constant: Any) -> Callable[[Any], Any]:
    """Return a function that takes a value, and returns the stand-in: `constant` converted to compare with it."""
    if isinstance(constant, str):
        return _text_stand_in(constant)
    if not isinstance(constant, float):
        return lambda _value: constant
    decimal, float32 = decimal_as_written(constant), float32_of(constant)

    def for_value(value: Any) -> Any:
        if isinstance(value, Decimal):
            return decimal
        # A value that is the float32 form of the constant stands in for it, and so compares as equal.
        return value if type(value) is float and value == float32 else constant

    return for_value


def _text_stand_in(text: str) -> Callable[[Any], Any]:
    """Return `_stand_in` for a constant text, which may mean a bool, a time, a UUID or a number."""
    moment = time_of_day = None  # each stays None unless the text can be read in that way
    with suppress(ValueError):
        moment = parse_time(text)
    with suppress(ValueError):
        time_of_day = parse_clock(text)
    number = Decimal(text) if is_numeral(text) else text

    def for_value(value: Any) -> Any:
        if isinstance(value, bool):
            return _BOOL_BY_TEXT.get(text.lower(), text)
        if isinstance(value, date) and moment is not None:
            return _moment_in_type_of(value, moment)
        if isinstance(value, time) and time_of_day is not None:
            return time_of_day
        kind = kind_of_value(value)
        if kind == "UUID":
            with suppress(ValueError):
                return type(value)(text)
        return number if kind == NUMBER else text

    return for_value


def _moment_in_type_of(value: date, moment: datetime) -> date:
    """Return `moment` as a date if `value` is one, or else as a datetime, by default in the zone of `value`."""
    if isinstance(value, datetime):
        return moment if moment.tzinfo else moment.replace(tzinfo=value.tzinfo)
    if moment.timetz() != time():
        raise TypeError("a date is compared with a time of day")
    return moment.date()
