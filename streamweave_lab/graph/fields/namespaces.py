"""The methods behind `.str`, `.dt` and `.list` of an expression. They only build expressions, with Polars' names."""

# ruff: noqa: A002 - Polars calls a parameter `format`

from __future__ import annotations

from collections.abc import Callable
from datetime import timedelta, tzinfo
from functools import update_wrapper
from typing import TYPE_CHECKING, Any, Literal, NoReturn

from streamweave_lab.errors import GraphError
from streamweave_lab.graph.fields.no_values import Unfinished
from streamweave_lab.graph.operations.foreign_names import advice_for
from streamweave_lab.graph.operations.shown import bracketed

if TYPE_CHECKING:
    from streamweave_lab.graph.fields.expressions import Expression

_ADVICE_BY_KEYWORD = {
    "regex": "a pattern is a regular expression unless you give literal=True",
    "case": 'to ignore case, begin the pattern with "(?i)"',
    "flags": 'begin the pattern with its flags, such as "(?i)"',
    "na": "add .fill_null(False)",
    "expand": "each expression gives one column; .list.get(0) picks one part of a split",
    "errors": "give strict=False for a missing value",
    "utc": 'give time_zone="UTC"',
    "dayfirst": 'give a format such as "%d/%m/%Y"',
}
"""For the arguments of pandas."""


class _Uncalled(Unfinished):
    """A method before its call. In pandas, `.dt.hour` is a value; a plain method would be silently unequal to 9."""

    def __init__(self, written: str, method: Callable[..., Expression]) -> None:
        self._written, self._method = written, method
        update_wrapper(self, method)

    def __call__(self, *arguments: Any, **keywords: Any) -> Expression:
        for name in sorted(keywords.keys() & _ADVICE_BY_KEYWORD):
            raise TypeError(f"{self._written}() has no {name}=; {_ADVICE_BY_KEYWORD[name]}")
        return self._method(*arguments, **keywords)

    def _advice(self) -> str:
        return f"{self._written} is a method; write {self._written}()"


class _Namespace(Unfinished):
    def __init__(self, expression: Expression, prefix: str) -> None:
        self._expression, self._prefix = expression, prefix

    def _call(self, name: str, *arguments: Any) -> Expression:
        return self._expression._method(f"{self._prefix}.{name}", *map(_zone_as_name, arguments))

    def _advice(self) -> str:
        return f"{self} has no value yet; call one of its methods"

    def __repr__(self) -> str:
        return f"{bracketed(self._expression)}.{self._prefix}"

    if not TYPE_CHECKING:  # these only explain mistakes, which type checkers should still find

        def __getattribute__(self, name: str) -> Any:
            found = super().__getattribute__(name)
            return found if name.startswith("_") else _Uncalled(f"{self}.{name}", found)

        def __getattr__(self, name: str) -> NoReturn:
            if name.startswith("_"):
                raise AttributeError(name)
            raise AttributeError(f"{self} has no {name!r}; {advice_for(name, type(self), is_namespace=True)}")

        def __getitem__(self, _index: object) -> NoReturn:
            raise GraphError(f"{self} takes no […]; write .str.slice(offset, length), or .list.get(index) for a list")


def _zone_as_name(argument: Any) -> Any:
    """Return the name of a zone, which a fingerprint can hold, and any other argument as it is."""
    return str(argument).removeprefix("UTC") or "UTC" if isinstance(argument, tzinfo) else argument


class TextMethods(_Namespace):
    """The methods of `sw.col("shop").str`. A missing text gives a missing value, and an item with a number is refused.

    A pattern is a regular expression of Python's `re`. Arguments may be expressions, such as a `sw.setting`. An
    argument that cannot work raises GraphError at once.
    """

    def to_lowercase(self) -> Expression:
        """Return the text in small letters."""
        return self._call("to_lowercase")

    def to_uppercase(self) -> Expression:
        """Return the text in capitals. "ß" becomes "SS"."""
        return self._call("to_uppercase")

    def to_titlecase(self) -> Expression:
        """Begin each word with a capital, and go on in small letters."""
        return self._call("to_titlecase")

    def strip_chars(self, characters: str | Expression | None = None) -> Expression:
        """Remove white space, or any of these characters, from both ends."""
        return self._call("strip_chars", characters)

    def strip_chars_start(self, characters: str | Expression | None = None) -> Expression:
        """Remove white space, or any of these characters, from the start."""
        return self._call("strip_chars_start", characters)

    def strip_chars_end(self, characters: str | Expression | None = None) -> Expression:
        """Remove white space, or any of these characters, from the end."""
        return self._call("strip_chars_end", characters)

    def starts_with(self, prefix: str | Expression) -> Expression:
        """Return whether the text begins with the literal `prefix`."""
        return self._call("starts_with", prefix)

    def ends_with(self, suffix: str | Expression) -> Expression:
        """Return whether the text ends with the literal `suffix`."""
        return self._call("ends_with", suffix)

    def contains(self, pattern: str | Expression, *, literal: bool = False) -> Expression:
        """Return whether a pattern matches anywhere. "(?i)" before it ignores case; `literal` makes it plain text."""
        return self._call("contains", pattern, literal)

    def len_chars(self) -> Expression:
        """Return the number of characters, as Python's `len` does."""
        return self._call("len_chars")

    def slice(self, offset: int | Expression, length: int | Expression | None = None) -> Expression:
        """Return `length` characters, or all, from `offset` on. A negative offset counts from the end."""
        return self._call("slice", offset, length)

    def replace(
        self, pattern: str | Expression, value: str | Expression, *, literal: bool = False, n: int = 1
    ) -> Expression:
        r"""Replace the first match, or the first `n`.

        In `value`, `$1` or `${name}` is a group, and `$$` a dollar sign. Python's `\1` and `\g<name>` work too.
        `literal` makes both arguments plain text.
        """
        return self._call("replace", pattern, value, literal, n)

    def replace_all(self, pattern: str | Expression, value: str | Expression, *, literal: bool = False) -> Expression:
        """Like `replace`, for all matches."""
        return self._call("replace_all", pattern, value, literal)

    def extract(self, pattern: str | Expression, group_index: int = 1) -> Expression:
        """Return a group of the first match, or a missing value. The group 0 is the whole match."""
        return self._call("extract", pattern, group_index)

    def split(self, by: str | Expression) -> Expression:
        """Return the list of the parts between each `by`. It stays on columns if a method of `.list` follows."""
        return self._call("split", by)

    def to_date(self, format: str | Expression | None = None, *, strict: bool = True) -> Expression:
        """Like `to_datetime`, for a date."""
        return self._call("to_date", format, strict)

    def to_datetime(
        self,
        format: str | Expression | None = None,
        *,
        time_zone: str | tzinfo | Expression | None = None,
        strict: bool = True,
        ambiguous: Literal["raise", "earliest", "latest", "null"] = "raise",
    ) -> Expression:
        """Read a time in a format such as "%d/%m/%Y %H:%M", as `date_format=` does. Blank text is missing.

        Without a format, the text must be ISO 8601, begin with the year, or name the month. `%Z` reads UTC, GMT and
        names such as Europe/Berlin, but not letters such as CST, which have several meanings.

        Text that does not fit is refused, or missing with `strict=False`. A time with an offset is converted to
        `time_zone`, or to UTC. One without is put into `time_zone`, as by `.dt.replace_time_zone`.
        """
        return self._call("to_datetime", format, time_zone, strict, ambiguous)


class ListMethods(_Namespace):
    """The methods of `sw.col("page").str.split("/").list`. They also work on fields that hold lists."""

    def get(self, index: int | Expression, *, null_on_oob: bool = False) -> Expression:
        """Return an element; -1 is the last. A list that is too short is refused, or missing with `null_on_oob`."""
        return self._call("get", index, null_on_oob)

    def first(self) -> Expression:
        """Return the first element; a missing value for an empty list."""
        return self._call("get", 0, True)

    def last(self) -> Expression:
        """Return the last element; a missing value for an empty list."""
        return self._call("get", -1, True)

    def len(self) -> Expression:
        """Return the number of elements."""
        return self._call("len")


class TimeMethods(_Namespace):
    """The methods of `sw.col("at").dt`, for dates, datetimes and ISO text. A date counts as its midnight.

    They go by the clock of the value's own zone. For the local hour of a time in UTC, write
    `.dt.convert_time_zone("Europe/Berlin").dt.hour()`.
    """

    def year(self) -> Expression:
        """Return the year."""
        return self._call("year")

    def iso_year(self) -> Expression:
        """Return the year to which the ISO week belongs."""
        return self._call("iso_year")

    def quarter(self) -> Expression:
        """Return the quarter, from 1 to 4."""
        return self._call("quarter")

    def month(self) -> Expression:
        """Return the month, from 1 to 12."""
        return self._call("month")

    def week(self) -> Expression:
        """Return the ISO week, from 1 to 53."""
        return self._call("week")

    def day(self) -> Expression:
        """Return the day of the month."""
        return self._call("day")

    def ordinal_day(self) -> Expression:
        """Return the day of the year, from 1 to 366."""
        return self._call("ordinal_day")

    def weekday(self) -> Expression:
        """Return 1 for Monday, up to 7 for Sunday. pandas counts from 0."""
        return self._call("weekday")

    def hour(self) -> Expression:
        """Return the hour, from 0 to 23."""
        return self._call("hour")

    def minute(self) -> Expression:
        """Return the minute, from 0 to 59."""
        return self._call("minute")

    def second(self) -> Expression:
        """Return the whole second, from 0 to 59."""
        return self._call("second")

    def microsecond(self) -> Expression:
        """Return the microseconds since the whole second."""
        return self._call("microsecond")

    def date(self) -> Expression:
        """Return the date without the time of day."""
        return self._call("date")

    def total_seconds(self) -> Expression:
        """Return the whole seconds of a duration. `.cast(float)` keeps their fraction."""
        return self._call("total_seconds")

    def truncate(self, every: str | timedelta | Expression) -> Expression:
        """Return the start of the period, for a length such as "15m", "1h", "1d", "1w", "1mo", "1q" or "1y".

        Periods are counted from 1970, and weeks begin on Monday. An hour that the clocks repeat is two periods.
        """
        return self._call("truncate", every)

    def offset_by(self, by: str | Expression) -> Expression:
        """Return a later time, as for "1mo", "2w" or "1d12h"; an earlier one with "-" in front. A date stays a date.

        "y", "q", "mo", "w" and "d" keep the time of day in the value's zone, and a month after 31 January is the last
        of February. "h", "m", "s", "ms", "us" and "ns" are fixed lengths. If the clocks skip or repeat the new time,
        it is in summer time if the old one was: a day after 02:30 in winter can be 01:30, as in Polars.
        """
        return self._call("offset_by", by)

    def strftime(self, format: str | Expression) -> Expression:
        """Return the time as text, in a format of Python such as "%Y-%m".

        Polars' `%F`, `%T`, `%R`, `%.f`, `%.3f`, `%:z` and `%-d` work too. `%f` has six digits, as in Python.
        """
        return self._call("strftime", format)

    def convert_time_zone(self, time_zone: str | tzinfo | Expression) -> Expression:
        """Return the same instant in another zone.

        If the field of a source's `time=` has no zone, it is in that source's `zone=`. Any other time without a zone
        is in UTC. If a source has another zone, the node then warns: in a key, behind a function, or for another field.
        """
        return self._call("convert_time_zone", time_zone)

    def replace_time_zone(
        self,
        time_zone: str | tzinfo | Expression | None,
        *,
        ambiguous: Literal["raise", "earliest", "latest", "null"] = "raise",
        non_existent: Literal["raise", "null"] = "raise",
    ) -> Expression:
        """Return the same reading of the clock in another zone; with None, without a zone.

        `ambiguous` decides about a time that the clocks show twice, and `non_existent` about one that they skip.
        "raise" refuses the item, and "null" gives a missing value.
        """
        return self._call("replace_time_zone", time_zone, ambiguous, non_existent)
