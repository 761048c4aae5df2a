"""Show values, errors, numbers and times as short text that is safe to print.

A user's value may have a `__repr__` that raises, or that returns 300 MB. Neither may harm a run, so every message that
names a user's value is built with these functions. They follow three rules:

- Text is produced lazily, in fragments, and production stops at the length limit.
- Built-in types are read through the base class, as in `list.__iter__(value)`, and tested with
  `issubclass(type(value), …)`. So no method that a subclass overrides is run, not even `__class__`.
- A value's own `repr` or `str` is called only if the value is small. Of a huge value, the fields are listed instead.
"""

from __future__ import annotations

import json
import re
from collections import deque
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import suppress
from datetime import UTC, date, datetime, time, timedelta
from functools import partial
from itertools import islice
from math import isfinite
from traceback import FrameSummary, format_exception, format_list, format_tb, walk_tb
from types import FunctionType, MemberDescriptorType, NoneType
from typing import Any

from streamweave_lab.helpers.masking.hiding import hide_undeclared
from streamweave_lab.helpers.platforms.hosts import styled

# --- Values and errors: these functions never raise, and take no longer than the text they return needs ---

LONGEST = 200
"""How many characters of a value are shown."""

LONGEST_ERROR = 2000
"""How many characters of an error are shown."""

_MAX_DEPTH = 6
"""How many levels of nested values are shown."""
_MAX_ELEMENTS = 20
"""How many elements of each collection are shown."""
_HUGE_SIZE = 100_000
"""The `__repr__` of a value with more characters and elements than this is not called."""
_MAX_VISITS = 5_000
"""How many members of a value are inspected in all, to find out whether it is huge."""
_INSPECTED_DEPTH = 3
"""How many levels of nested values are inspected for that."""
_INSPECTED_MEMBERS = 1000
"""How many members of each nested value are inspected for that."""

_BRACKETS_BY_REPR: dict[Any, tuple[Any, str, str]] = {
    list.__repr__: (list, "[", "]"),
    tuple.__repr__: (tuple, "(", ")"),
    set.__repr__: (set, "{", "}"),
    frozenset.__repr__: (frozenset, "frozenset({", "})"),
    deque.__repr__: (deque, "deque([", "])"),
}
"""(base type, opening, closing) of built-in collections. The key also finds subclasses that keep the `__repr__`."""
_COLLECTION_TYPES = (list, tuple, set, frozenset, deque)
_STRING_TYPES = (str, bytes, bytearray)


def show(value: object, limit: int = LONGEST) -> str:
    """Return at most `limit` characters of the value's `repr`. That of an error shows no more than its own text."""
    return _join_up_to(_repr_fragments(value, limit, _MAX_DEPTH), limit)


def show_briefly(value: object, limit: int = LONGEST) -> str:
    """Return the same as `show`, but times as in 2024-03-01 00:05:00+00:00, also within Python's own collections."""
    return _join_up_to(_repr_fragments(value, limit, _MAX_DEPTH, brief=True), limit)


def show_text(value: object, limit: int = LONGEST) -> str:
    """Return at most `limit` characters of `str(value)`; a string is returned whole."""
    if type(value) is str:
        return _encodable(value)
    return _join_up_to(_own_text_fragments(str, value, limit, _MAX_DEPTH), limit)


class WithRemedy:
    """A marker base class for errors whose text this package has written for people, ending in a remedy.

    `show_error` shows that text instead of the `repr`. If the text quotes a server's answer, the quote must stand in
    parentheses, so that it can be removed: it may contain the user's data.
    """


def show_error(error: BaseException, limit: int = LONGEST_ERROR) -> str:
    """Return the error's `repr`; for an OSError its type and `str` instead, which names the file.

    Undeclared secrets are masked. `show` does not mask them, because sinks and fingerprints use its text too.
    """
    return hide_undeclared(_error_text(error, limit))


def _error_text(error: BaseException, limit: int) -> str:
    if issubclass(type(error), WithRemedy):
        return f"{type(error).__name__}: {show_text(error, limit)}"
    is_plain_os_error = issubclass(type(error), OSError) and type(error).__str__ is OSError.__str__
    if is_plain_os_error and len(error.args) > 1:  # it has an error number and a text
        return _join_up_to(iter((f"{type(error).__name__}: ", show_text(error, limit))), limit)
    return show(error, limit)


def show_traceback(error: BaseException) -> str:
    """Return the traceback of an error and of its causes, with undeclared secrets masked."""
    return hide_undeclared(traceback_text(error))


def traceback_text(error: BaseException) -> str:
    """Return the traceback of an error and of its causes, as Python prints it."""
    chain = list(error_chain(error))
    if not any(_is_huge(each) for each in chain):
        try:
            return _encodable("".join(format_exception(error)))
        except Exception:  # noqa: S110 - the last line returns a simpler form
            pass
    return "\n".join(show_frames(each) + f"{_error_text(each, LONGEST_ERROR)}\n" for each in reversed(chain))


def show_frames(error: BaseException) -> str:
    """Return the traceback of an error without its message."""
    try:
        lines = format_tb(error.__traceback__)
    except Warning:  # Python 3.15 warns of a module without a loader, and a filter may make an error of that
        codes = ((frame.f_code, line) for frame, line in walk_tb(error.__traceback__))
        lines = format_list([FrameSummary(code.co_filename, line, code.co_name) for code, line in codes])
    return "Traceback (most recent call last):\n" + "".join(lines)


def cut_to(text: str, limit: int) -> str:
    """Return a text with at most `limit` characters. One that was longer ends with "…"."""
    return text if len(text) <= limit else f"{text[: limit - 1]}…"


def how_many(count: int, what: str) -> str:
    """Return a number with its noun, such as "1 item" or "2,000 items"."""
    return f"{count:,} {what}{'' if count == 1 else 's'}"


def some_of(values: Sequence[object], most: int = 10) -> str:
    """Return the first values with commas between them, and how many more there are."""
    more = f" and {len(values) - most:,} more" if len(values) > most else ""
    return ", ".join(map(str, values[:most])) + more


def did_you_mean(name: str, known: Iterable[str], otherwise: str, spelt: Callable[[str], str] = str) -> str:
    """Return the question whether the most similar known name was meant; `otherwise` if none is similar."""
    from difflib import get_close_matches  # only errors need it

    close = get_close_matches(name, known, n=1)
    return f"did you mean {spelt(close[0])}?" if close else otherwise


def error_chain(error: BaseException) -> Iterator[BaseException]:
    """Yield the error and those that caused it, newest first."""
    seen: set[int] = set()
    current: BaseException | None = error
    while current is not None and id(current) not in seen:
        seen.add(id(current))
        yield current
        context = None if current.__suppress_context__ else current.__context__
        current = current.__cause__ or context


def _join_up_to(fragments: Iterator[str], limit: int) -> str:
    """Join fragments up to `limit` characters. Later fragments are never made."""
    parts: list[str] = []
    length = 0
    try:
        for fragment in fragments:
            parts.append(fragment)
            length += len(fragment)
            if length > limit:
                break
    except Exception as error:  # such as a metaclass that raises, or a dict that another thread changes
        parts.append(f"<cannot be shown: {type(error).__name__}>")
    return _encodable(cut_to("".join(parts), limit))


def _encodable(text: str) -> str:
    """Escape lone surrogates, because JSON, logs and terminals cannot encode them."""
    return text if text.isascii() else text.encode("utf-8", "backslashreplace").decode()


def _repr_fragments(value: Any, limit: int, depth: int, *, brief: bool = False) -> Iterator[str]:
    """Yield the `repr` of a value in fragments. Built-in collections and strings are read only as far as shown.

    `depth` is how many more levels may be shown. With `brief`, dates and times are shown by `str`.
    """
    kind: Any = type(value)
    if kind is dict and depth > 0 and (row := _plain_row(value, limit, brief=brief)):
        yield row
        return
    repr_method: Any = kind.__repr__
    nested = partial(_repr_fragments, limit=limit, depth=depth - 1, brief=brief)
    if repr_method in (str.__repr__, bytes.__repr__, bytearray.__repr__):
        string_type = next(base for base in _STRING_TYPES if issubclass(kind, base))
        if string_type.__len__(value) > limit:
            value = string_type.__getitem__(value, slice(limit))
        yield repr_method(value)
    elif repr_method is int.__repr__ and int.bit_length(value) > 4 * limit:  # a digit holds less than 4 bits
        yield f"<an int of {int.bit_length(value):,} bits>"
    elif repr_method is dict.__repr__:
        pairs = ((*nested(key), ": ", *nested(dict.__getitem__(value, key))) for key in dict.__iter__(value))
        yield from _bracketed("{", pairs, "}", depth)
    elif _is_filled_collection(value, repr_method):
        base, opening, closing = _BRACKETS_BY_REPR[repr_method]
        if base is tuple and tuple.__len__(value) == 1:
            closing = ",)"
        yield from _bracketed(opening, map(nested, base.__iter__(value)), closing, depth)
    elif issubclass(kind, BaseException) and (text := _text_that_tells_less(value, limit)) is not None:
        yield f"{kind.__name__}({text!r})"
    elif repr_method in (BaseException.__repr__, BaseExceptionGroup.__repr__):
        yield from _bracketed(f"{kind.__name__}(", map(nested, value.args), ")", depth)
    elif brief and issubclass(kind, (date, time, timedelta)):
        yield from _own_text_fragments(str, value, limit, depth)
    else:
        yield from _own_text_fragments(repr, value, limit, depth)


def _text_that_tells_less(error: BaseException, limit: int) -> str | None:
    """Return the text that an error's class writes itself, if that leaves out one of the error's arguments.

    Its `repr` would have that argument, which may be a request with its headers.
    """
    if type(type(error).__str__) is not FunctionType:
        return None
    text = show_text(error, max(limit, LONGEST_ERROR))
    others = [each for each in error.args if not issubclass(type(each), (int, float, NoneType, BaseException))]
    return None if all(type(each) is str and each in text for each in others) else text


def _plain_row(row: dict[Any, Any], limit: int, *, brief: bool) -> str:
    """Return the text of a small dict of plain values, several times as fast as in fragments; "" for any other."""
    if len(row) > _MAX_ELEMENTS:
        return ""
    fields = []
    for name, value in row.items():
        kind = type(value)
        is_short = (kind is str and len(value) <= limit) or (kind is int and value.bit_length() <= limit)
        is_datetime = kind is datetime or (issubclass(kind, datetime) and kind.__module__.partition(".")[0] == "pandas")
        is_time = is_datetime and (value.tzinfo is None or value.tzinfo is UTC)
        if type(name) is not str or len(name) > limit or not (is_short or is_time or kind is float or value is None):
            return ""
        fields.append(f"{name!r}: {value!s}" if is_time and brief else f"{name!r}: {value!r}")
    return f"{{{', '.join(fields)}}}"


def _is_filled_collection(value: Any, repr_method: Any) -> bool:
    """Return whether the value is a built-in collection with elements. An empty one may look different: `set()`."""
    if repr_method not in _BRACKETS_BY_REPR:
        return False
    base, _, _ = _BRACKETS_BY_REPR[repr_method]
    return bool(base.__len__(value))


def _bracketed(opening: str, elements: Iterator[Iterable[str]], closing: str, depth: int) -> Iterator[str]:
    """Yield the fragments of the first elements, with commas between them and brackets around them."""
    yield opening
    if depth <= 0:
        yield "…"
    else:
        for index, element in enumerate(elements):
            if index > 0:
                yield ", "
            if index == _MAX_ELEMENTS:
                yield "..."
                break
            yield from element
    yield closing


def _own_text_fragments(write: Callable[[Any], str], value: Any, limit: int, depth: int) -> Iterator[str]:
    """Yield `write(value)`, where `write` is `repr` or `str`. If the value is huge, yield its members instead."""
    try:
        text = None if _is_huge(value) else "".join((write(value),))  # join() turns a subclass of str into a str
    except KeyboardInterrupt:
        raise
    except BaseException as error:  # also SystemExit: a message must not end a process
        text = f"<{type(value).__name__}: its {write.__name__}() raised {type(error).__name__}>"
    if text is not None:
        yield text
        return
    fields = (_member_fragments(name, member, limit, depth - 1) for name, member in _members(value))
    yield from _bracketed(f"{type(value).__name__}(", fields, ")", depth)


def _member_fragments(name: str, member: Any, limit: int, depth: int) -> Iterable[str]:
    """Return the fragments of `name=member`, or only those of the member if it has no name."""
    fragments = _repr_fragments(member, limit, depth)
    return (f"{name}=", *fragments) if name else fragments


def _is_huge(value: Any) -> bool:
    """Return whether the value's `repr` could take long. This adds up the lengths of some of its members."""
    size = 0
    to_visit = [(value, _INSPECTED_DEPTH)]
    for _ in range(_MAX_VISITS):
        if not to_visit or size > _HUGE_SIZE:
            break
        current, levels_left = to_visit.pop()
        kind = type(current)
        base = next((base for base in (*_STRING_TYPES, *_COLLECTION_TYPES, dict) if issubclass(kind, base)), None)
        if base is not None:
            size += base.__len__(current)
        if levels_left and base not in _STRING_TYPES:
            to_visit += [(member, levels_left - 1) for _, member in islice(_members(current), _INSPECTED_MEMBERS)]
    return size > _HUGE_SIZE


def _members(value: Any) -> Iterator[tuple[str, Any]]:
    """Yield (name, value) for each field, and ("", value) for each element, without running code of the class."""
    kind = type(value)
    if issubclass(kind, dict):
        yield from (("", each) for pair in dict.items(value) for each in pair)
    for string_type in _STRING_TYPES:
        if issubclass(kind, string_type):
            yield "", string_type.__getitem__(value, slice(LONGEST_ERROR + 1))
    for base in _COLLECTION_TYPES:
        if issubclass(kind, base):
            yield from (("", each) for each in base.__iter__(value))
    if issubclass(kind, BaseException):
        yield from (("", each) for each in value.args)
    # A `__repr__` that is written in Python probably shows the fields, and so does that of a msgspec Struct.
    if type(kind.__repr__) is FunctionType or hasattr(kind, "__struct_fields__"):
        yield from _fields(value)


def _fields(value: Any) -> Iterator[tuple[str, Any]]:
    """Yield the attributes in the value's `__dict__` and in its slots, by name."""
    with suppress(AttributeError):  # classes with __slots__ have no __dict__
        yield from object.__getattribute__(value, "__dict__").copy().items()
    for base in type(value).__mro__:
        for name, member in vars(base).copy().items():
            if type(member) is MemberDescriptorType:
                try:
                    yield name, member.__get__(value)
                except AttributeError:  # a slot that was never set
                    continue


# --- Text from elsewhere, such as an error's message or an item ---

_UNSAFE_CHARACTERS = re.compile("[\x00-\x08\x0b-\x1f\x7f-\x9f\u2028\u2029\u202a-\u202e\u2066-\u2069\ud800-\udfff]")
"""Control characters except tab and line feed, line and paragraph separators, characters that change the direction
of the text around them, and halves of surrogate pairs, which cannot be encoded."""

_BREAKS = re.compile(r"[\r\n\t]")


def printable(text: str) -> str:
    r"""Return `text` with every character that controls a terminal escaped, such as `\x1b`.

    Line ends, tabs, emoji and the letters of all languages stay.
    """
    return _UNSAFE_CHARACTERS.sub(_escaped, text)


def printable_line(text: str) -> str:
    """Return `text` in one line, with a space for each line end, tab and character that controls a terminal."""
    return _UNSAFE_CHARACTERS.sub(" ", _BREAKS.sub(" ", text))


def printable_json(text: str) -> str:
    """Return the JSON document `text` with the same characters escaped as in JSON, so that it means the same."""
    return _UNSAFE_CHARACTERS.sub(lambda match: f"\\u{ord(match[0]):04x}", text)


def _escaped(match: re.Match[str]) -> str:
    code = ord(match[0])
    return f"\\x{code:02x}" if code < 0x100 else f"\\u{code:04x}"


# --- Times ---

DATES_BEGIN = 1e8
"""Times above this (1973) are shown as dates. Smaller ones probably do not count from 1970, and stay seconds."""

DATES_END = 253_402_300_800.0
"""The year 10000, which a datetime cannot show."""


def instant(seconds: float) -> str:
    """Return a time as "2013-01-01 05:15:00 UTC" or "3,600.5 s"; the infinities as "the beginning" and "the end"."""
    if not isfinite(seconds):
        return "the end" if seconds > 0 else "the beginning"
    if DATES_BEGIN < seconds < DATES_END:
        return f"{datetime.fromtimestamp(seconds, UTC):%Y-%m-%d %H:%M:%S} UTC"
    number = f"{seconds:,.3f}".rstrip("0").rstrip(".")
    return f"{number} s"


def duration(seconds: float) -> str:
    """Return a length of time as `4.2 s`, `3:04` (minutes and seconds), `2:03:04` or `5 d 2:03`."""
    if not isfinite(seconds):
        return "for ever"
    if seconds < 60:
        return f"{seconds:.1f} s" if seconds < 10 else f"{seconds:.0f} s"
    minutes, second = divmod(int(seconds), 60)
    hours, minute = divmod(minutes, 60)
    if not hours:
        return f"{minute}:{second:02}"
    days, hour = divmod(hours, 24)
    return f"{days} d {hour}:{minute:02}" if days else f"{hour}:{minute:02}:{second:02}"


# --- Sizes and places ---


def byte_size(number: int) -> str:
    """Return a number of bytes as "1.5 MB"."""
    for unit, size in (("GB", 1e9), ("MB", 1e6), ("kB", 1e3)):
        if number >= size:
            return f"{number / size:.1f} {unit}"
    return f"{number} B"


def raised_where(place: str) -> str:
    """Return the words that say where an error was raised, such as " at flights.py:12"; "" if `place` is empty."""
    if not place:
        return place
    # A Jupyter kernel names the file of a cell by a long number.
    return re.sub(r"^ at \d{6,10}\.py:", " in a cell, line ", f" at {place}")


# --- Small tables ---


class PrintsAsTable:
    """Prints its `_table` as text, and in a notebook as HTML. A dataclass needs `repr=False` for that."""

    def __repr__(self) -> str:
        return _text_table(*self._table())

    @styled
    def _repr_html_(self) -> str:
        return _html_table(*self._table())

    def _table(self) -> tuple[str, Sequence[str], Sequence[Sequence[str]]]:
        """Return the sentence, the header and the rows."""
        raise NotImplementedError  # each subclass defines it


def _text_table(summary: str, header: Sequence[str], rows: Sequence[Sequence[str]]) -> str:
    """Return a sentence, and below it the rows in aligned columns, if there are any."""
    table = [header, *rows] if rows else []
    widths = [max(map(len, column)) for column in zip(*table, strict=True)]
    return "\n".join([summary, *("  ".join(map(str.ljust, row, widths)).rstrip() for row in table)])


def _html_table(summary: str, header: Sequence[str], rows: Sequence[Sequence[str]]) -> str:
    """Return the same as `_text_table`, for a notebook."""
    from html import escape  # only notebooks need it

    def line(tag: str, cells: Sequence[str]) -> str:
        style = "text-align:left;white-space:pre-wrap;font-family:var(--jp-code-font-family,monospace)"
        return "<tr>" + "".join(f'<{tag} style="{style}">{escape(cell)}</{tag}>' for cell in cells) + "</tr>"

    body = "".join(line("td", row) for row in rows)
    table = f"<table><thead>{line('th', header)}</thead><tbody>{body}</tbody></table>" if rows else ""
    # The class keeps a notebook from taking the text between two dollar signs for a formula.
    return f'<div class="tex2jax_ignore"><p>{escape(summary)}</p>{table}</div>'


def json_literal(value: Any) -> str:
    """Return a value as JSON, with its letters unescaped. For a text, that is also a literal of Python and of TOML."""
    return json.dumps(value, ensure_ascii=False)
