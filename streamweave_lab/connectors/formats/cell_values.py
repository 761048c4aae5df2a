"""Read numbers, dates and truth values as people write them in CSV files and spreadsheets.

These are pure functions on the text of a cell. A text with two meanings, such as "1,234" or "01/02/2026", raises
AmbiguousError unless the caller gives the decimal mark or the order of day and month. The caller finds those with
`decimal_marks` and `date_orders`, from other cells that can be read in only one way, such as "3,5" or "31/01/2026".
The message of a ValueError lacks its subject ("is not a number"), because the caller puts the cell in front.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable, Sequence
from contextlib import suppress
from datetime import datetime, timedelta

from streamweave_lab.graph.items.date_formats import format_advice
from streamweave_lab.graph.items.number_dates import EXCEL
from streamweave_lab.graph.values.casting import TRUTH_WORDS
from streamweave_lab.graph.values.time_parser import (
    ISO_CLOCK,
    ISO_DAY,
    SPAN,
    ZoneNameError,
    clear_date_in,
    from_iso,
    parse_clock,
    parse_time,
)

MISSING = frozenset({"", "NA", "N/A", "n/a", "#N/A", "NULL", "null", "None", "\\N"})
"""The texts that stand for a missing value."""


def _number_pattern(decimal: str, thousands: str, other_groups: str = "") -> re.Pattern[str]:
    """Return the pattern of a number with this decimal mark. Its group 1 is the separator of thousands, if any.

    `other_groups` is a further alternative, beginning with "|", for the groups of digits in the middle.
    """
    sign = rf"[-+]?(?=[{decimal}]?\d)"  # and a digit must follow
    grouped = rf"[1-9]\d{{0,2}}([{thousands} '’\xa0\u202f])(?:\d{{3}}\1{other_groups})*\d{{3}}"  # 1,234 or 1 234 567
    fraction = rf"(?:[{decimal}]\d*)?"
    exponent = r"(?:[eE][-+]?\d{1,3})?"
    return re.compile(rf"{sign}(?:\d*|{grouped}){fraction}{exponent}", re.ASCII)


_NUMBER = {
    ".": _number_pattern(".", thousands=",", other_groups=r"|(?<=,)\d\d,"),  # also 12,34,567 as in India
    ",": _number_pattern(",", thousands="."),
}
_LONGEST_NUMBER = 4300
"""How many digits Python's `int` reads, because more take quadratic time."""
_TO_ASCII = str.maketrans("０１２３４５６７８９．，－−", "0123456789.,--")
_TO_ONES = str.maketrans("23456789", "1" * 8)
_NOT_FINITE = re.compile(r"[-+]?(?:nan|NaN|inf|Inf|Infinity)")
_NEGATIVE = re.compile(r"\(([\d.,][^()]*)\)|([\d.,].*)-")
"""How accountants write a negative number: (3.5) or 3.5-."""
_UNIT = re.compile(r"^([-+(]?)[$€£¥₹]\s?(?=[-+.,\d])|(?<=\d)\s?[$€£¥₹%](?=\)?$)")
"""The sign of a currency or of percent at either end of a number. Group 1 is what stands before it, as in -$5."""
_CODE = re.compile(
    r"0\d+-?|\(0\d+\)|0\d\.\d\d"  # leading zeros: 01067, (030), 01.10
    r"|\+\d{7,}|\+\d+(?: \d{3}){2,}"  # telephone numbers: +4930123456, +34 600 123 456
    r"|\d{20,}|\d+[eE]\d+"  # long identifiers, and those such as 12E45
)
_DOTTED_DATE = re.compile(r"\d\d?\.\d\d?\.\d{4}\b")
_ROWS_FOR_LOCALE = 20
"""How many of the last rows of a sample `is_continental` looks at."""
_DATE = re.compile(r"(\d{4}|\d\d?)([-./])(\d\d?)\2(\d{4}|\d\d?)(?:,?[ T](\d\d?:\d\d.*))?", re.ASCII)
"""31.12.2026 or 2026/12/31 17:00. The groups are: first number, separator, second and third number, time of day."""
TRUTH = TRUTH_WORDS
_SERIAL_DATE = re.compile(r"\d{1,7}(?:[.,](\d+))?", re.ASCII)
_LIKELY_SERIALS = range(29_221, 54_789)
"""Excel's serial dates from 1980 to 2049. Other ways to count days give numbers below or above these."""
_ISO_MOMENT = re.compile(rf"{ISO_DAY}(?:(?:T|[t_ ](?!{SPAN})){ISO_CLOCK})?", re.ASCII)
"""The ISO texts that can only be times, unlike the week 2024-W01, or a day with the span 10:00-11:00."""
_PLAIN_MOMENTS = re.compile(r"(?:\d{4}-\d\d-\d\d[T ]\d\d:\d\d:\d\d(?:\.\d+)?(?:Z|[-+]\d\d:[0-5]\d)?;)+", re.ASCII)
"""Any number of times such as 2026-03-01T17:05:30Z, each followed by a semicolon."""


class OptionError(ValueError):
    """A text cannot be read, and the message names the option that decides it."""


class DateFormatError(OptionError):
    """A text does not fit the given date format, or any known one."""


class AmbiguousError(OptionError):
    """A text may be two different numbers or dates."""


class Exact(str):
    """The text of a cell that is written as 1.5 or in ISO 8601 whatever the locale, as a workbook's cells are."""

    __slots__ = ()


def _to_python_number(text: str, decimal: str) -> str | None:
    """Return a number as Python writes it, or None if the text is not a number with this decimal mark."""
    if len(text) > _LONGEST_NUMBER:
        return None
    text = text.translate(_TO_ASCII)
    match = _NUMBER[decimal].fullmatch(text)
    if match is None:
        if text.endswith((")", "-")) and (negative := _NEGATIVE.fullmatch(text)):
            digits = negative[1] or negative[2]
            return _to_python_number(f"-{digits}", decimal)
        return text if _NOT_FINITE.fullmatch(text) else None
    if thousands := match[1]:
        text = text.replace(thousands, "")
    return text.replace(decimal, ".")


def plain_number(text: str, decimal: str | None, *, prefer_point: bool) -> str:
    """Return a number as Python writes it: "1.234,5" gives "1234.5".

    If `decimal` is None, both marks are tried. Then "1.234" is ambiguous, unless `prefer_point` settles it.

    Raises: ValueError if the text is not a number, or may be two different ones.
    """
    readings = {plain for mark in decimal or ".," if (plain := _to_python_number(text, mark))}
    if len(readings) == 1:
        return readings.pop()
    if not readings and is_number(text):
        raise OptionError(f"is not a number with decimal={decimal!r}, which was given or which other values prove")
    if not readings:
        raise ValueError("is not a number")
    if prefer_point and "." in text and (plain := _to_python_number(text, ".")):
        return plain
    raise AmbiguousError(f"may be {' or '.join(sorted(readings))}; give decimal='.' or decimal=','")


def without_unit(text: str) -> str:
    """Return an amount such as "$1,200.50" or "45%" without that sign, and any other text as it is."""
    return _UNIT.sub(r"\1", text, count=1)


def is_amount(text: str) -> bool:
    """Return whether the text is a number with the sign of a currency or of percent."""
    return not (text[:1].isdigit() and text[-1].isdigit()) and (bare := without_unit(text)) != text and is_number(bare)


def number_shapes(texts: Iterable[str]) -> set[str]:
    """Return the texts with 1 for each digit but 0: "23.5" and "47.9" both give "11.1". That leaves few to check."""
    return set("\0".join(texts).translate(_TO_ONES).split("\0"))


def decimal_marks(texts: Iterable[str]) -> set[str]:
    """Return the decimal marks that the texts prove: "3,5" adds ",". An ambiguous text such as "1,234" adds ""."""
    proven = set()
    for shape in map(without_unit, number_shapes(texts)):
        if "." in shape or "," in shape:
            fitting = [mark for mark in ".," if _to_python_number(shape, mark)]
            if fitting:
                proven.add(fitting[0] if len(fitting) == 1 else "")
    return proven


def is_continental(rows: Sequence[Sequence[str]]) -> bool:
    """Return whether rows have dates such as 31.12.2026 or decimal commas. In such a table, 1.234 may be 1234."""
    cells = {cell.strip() for row in rows[-_ROWS_FOR_LOCALE:] for cell in row}
    return any(map(_DOTTED_DATE.match, cells)) or "," in decimal_marks(cells)


def is_number(text: str) -> bool:
    """Return whether the text is a number with either decimal mark."""
    return (text.isascii() and text.isdecimal()) or bool(_to_python_number(text, ".") or _to_python_number(text, ","))


def is_code(text: str) -> bool:
    """Return whether digits would lose something as a number, as a postal code or a telephone number would."""
    return bool(_CODE.fullmatch(text))


def is_date(text: str) -> bool:
    """Return whether the text has the form of a date with a year of four digits or a month's name, and any time."""
    if (match := _DATE.fullmatch(text)) is None:
        return clear_date_in(text) is not None
    return (len(match[1]) == 4) != (len(match[4]) == 4)  # the year is either first or last


def fit_format(texts: Collection[str], date_format: str, *, is_time: bool) -> bool:
    """Return whether the texts of a column are dates of this format. `is_time` says that they are event times."""
    if date_format == EXCEL:  # any number would fit
        return is_time and all(map(_SERIAL_DATE.fullmatch, texts))
    try:
        moments = {text: parse_time(text, date_format) for text in texts}
    except ZoneNameError:  # each cell will be refused with the remedy
        return is_time
    except ValueError:
        return False
    # strptime also takes the amount 202411 for a date of "%Y%m%d". So digits alone count only if the format
    # would write that date in the same way.
    return is_time or any(not text.isdecimal() or text == each.strftime(date_format) for text, each in moments.items())


def is_likely_serial(text: str) -> bool:
    """Return whether a number can only be one of Excel's serial dates, given that it is a date."""
    return bool(_SERIAL_DATE.fullmatch(text)) and int(float(text.replace(",", "."))) in _LIKELY_SERIALS


def _from_serial(text: str) -> datetime:
    """Read a serial date of Excel: as a whole second if one fits its digits, and else to the millisecond."""
    match = _SERIAL_DATE.fullmatch(text)
    if match is None:
        raise ValueError("is not a serial date")
    days = float(text.replace(",", "."))
    seconds = days * 86_400
    uncertainty = 43_200 / 10 ** len(match[1] or "")  # half of the last digit, in seconds
    seconds = round(seconds) if abs(seconds - round(seconds)) <= uncertainty else round(seconds, 3)
    first = datetime(1899, 12, 31 if days < 60 else 30)  # Excel counts a 29 February 1900, which never was
    try:
        return first + timedelta(seconds=seconds)
    except OverflowError:
        raise ValueError("is after the year 9999") from None


def is_iso(text: str) -> bool:
    """Return whether the text has the form of a date in ISO 8601, with or without a time."""
    return bool(_ISO_MOMENT.fullmatch(text))


def date_orders(texts: Iterable[str]) -> dict[str, set[bool]]:
    """Return, for each separator in dates that end with the year, the orders that they prove. True is day first.

    "31/01/2026" gives {"/": {True}}, and "01/02/2026" gives {"/": set()}.
    """
    proven: dict[str, set[bool]] = {}
    for match in map(_DATE.fullmatch, texts):
        if match and len(match[1]) < len(match[4]) == 4:
            first, second = int(match[1]), int(match[3])
            orders = proven.setdefault(match[2], set())
            if (first > 12) != (second > 12):  # only one of them can be a month
                orders.add(first > 12)
    return proven


def read_moment(text: str, date_format: str | None, day_first: bool | None) -> datetime:
    """Read a date with or without a time. ISO 8601 is always understood. Raises: ValueError.

    `day_first` is None if the order of day and month is not known.
    """
    if not date_format and _SERIAL_DATE.fullmatch(text):
        if is_likely_serial(text):
            return _from_serial(text)
        raise DateFormatError(
            f"is a number; give date_format={EXCEL!r} if it is a serial date, or {format_advice(text)}"
        )
    if date_format:
        try:
            return _from_serial(text) if date_format == EXCEL else parse_time(text, date_format)
        except ZoneNameError as error:
            raise DateFormatError(error) from None
        except ValueError:
            pass
    with suppress(ValueError):
        if is_iso(text):
            return from_iso(text)
    if date_format:
        raise DateFormatError(f"does not fit date_format={date_format!r}; it needs {format_advice(text)}")
    readings = set()
    if (match := _DATE.fullmatch(text)) and len(match[1]) < len(match[4]) == 4:
        for order in _year_month_day(match, day_first):
            with suppress(ValueError):
                readings.add(datetime.combine(datetime(*order), parse_clock(match[5] or "00:00")))
    elif (match := clear_date_in(text)) and not re.match(SPAN, match["clock"] or ""):
        with suppress(ValueError):
            return parse_time(text)
    if len(readings) == 1:
        return readings.pop()
    if readings:
        raise AmbiguousError(f"may begin with the day or with the month; give {format_advice(text)}")
    raise DateFormatError(f"is not a date in a known form; give {format_advice(text)}")


def _year_month_day(match: re.Match[str], day_first: bool | None) -> list[tuple[int, int, int]]:
    """Return the one or two ways to read a match of `_DATE` that ends with the year."""
    first, second, last = int(match[1]), int(match[3]), int(match[4])
    if day_first is False:
        return [(last, first, second)]
    if day_first or match[2] == ".":  # dates with dots begin with the day
        return [(last, second, first)]
    return [(last, second, first), (last, first, second)]


def read_plain_moments(texts: Sequence[str]) -> list[datetime] | None:
    """Read many times in the most usual form of ISO 8601 at once. Return None for other forms. Raises: ValueError."""
    different = set(texts)
    if not _PLAIN_MOMENTS.fullmatch(";".join(different) + ";"):
        return None
    moments = dict(zip(different, map(from_iso, different), strict=True))
    return list(map(moments.__getitem__, texts))


def read_truth(text: str) -> bool:
    """Read true or false, yes or no, their first letters, or 1 or 0. Raises: ValueError."""
    if (truth := TRUTH.get(text.lower())) is None:
        raise ValueError("is not true or false")
    return truth
