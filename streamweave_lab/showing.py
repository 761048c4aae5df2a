"""Show values, errors, numbers and times as short text that is safe to print.

A user's value may have a `__repr__` that raises, or that returns 300 MB. Neither may harm a run, so every message that
names a user's value is built with these functions.
"""

from __future__ import annotations

import re
from collections import deque
from collections.abc import Callable, Iterable, Iterator
from contextlib import suppress
from datetime import UTC, date, datetime, time, timedelta
from functools import partial
from itertools import islice
from math import isfinite
from traceback import format_exception, format_tb
from types import FunctionType, MemberDescriptorType
from typing import Any

# --- Values and errors: these functions never raise, and take no longer than the text they return needs ---

LONGEST = 200
"""How many characters of a value are shown."""

LONGEST_ERROR = 2000
"""How many characters of an error are shown."""

_DEEPEST = 6
"""How many levels of nested values are shown."""
_MOST_ELEMENTS = 20
"""How many elements of each collection are shown."""
_HEAVY = 100_000
"""The `__repr__` of a value with more characters and elements than this is not called."""
_MOST_VISITS = 5_000
"""How many parts of a value are looked at to find out whether it is heavy."""

_BRACKETS: dict[Any, tuple[Any, str, str]] = {
    list.__repr__: (list, "[", "]"),
    tuple.__repr__: (tuple, "(", ")"),
    set.__repr__: (set, "{", "}"),
    frozenset.__repr__: (frozenset, "frozenset({", "})"),
    deque.__repr__: (deque, "deque([", "])"),
}
_COLLECTIONS = (list, tuple, set, frozenset, deque)
_TEXTS = (str, bytes, bytearray)


def show(value: object, limit: int = LONGEST) -> str:
    """Return at most `limit` characters of the value's `repr`."""
    return _cut(_written(value, limit, _DEEPEST), limit)


def show_briefly(value: object, limit: int = LONGEST) -> str:
    """Return the same as `show`, but times as in 2024-03-01 00:05:00+00:00, also within Python's own collections."""
    return _cut(_written(value, limit, _DEEPEST, brief=True), limit)


def show_text(value: object, limit: int = LONGEST) -> str:
    """Return at most `limit` characters of `str(value)`; a string is returned whole."""
    if type(value) is str:
        return _encodable(value)
    return _cut(_called(str, value, limit, _DEEPEST), limit)


class Advice:
    """Marks an error whose text is a sentence of this package that ends in a remedy, so that it is shown whole.

    What it quotes of a server's answer stands in parentheses, because that may have an item.
    """


def show_error(error: BaseException, limit: int = LONGEST_ERROR) -> str:
    """Return the error's `repr`; for an OSError its type and `str` instead, which names the file."""
    if issubclass(type(error), Advice):
        return f"{type(error).__name__}: {show_text(error, limit)}"
    if issubclass(type(error), OSError) and type(error).__str__ is OSError.__str__ and len(error.args) > 1:
        return _cut(iter((f"{type(error).__name__}: ", show_text(error, limit))), limit)
    return show(error, limit)


def show_traceback(error: BaseException) -> str:
    """Return the traceback of an error and of its causes, as Python prints it."""
    chain = list(error_chain(error))
    if not any(_is_heavy(each) for each in chain):
        try:
            return _encodable("".join(format_exception(error)))
        except Exception:  # noqa: S110 - it is written more simply below
            pass
    return "\n".join(show_frames(each) + f"{show_error(each)}\n" for each in reversed(chain))


def show_frames(error: BaseException) -> str:
    """Return the traceback of an error without its message."""
    return "Traceback (most recent call last):\n" + "".join(format_tb(error.__traceback__))


def how_many(count: int, what: str) -> str:
    """Return a number with its noun, such as "1 item" or "2,000 items"."""
    return f"{count:,} {what}{'' if count == 1 else 's'}"


def error_chain(error: BaseException) -> Iterator[BaseException]:
    """Yield the error and those that caused it, newest first."""
    seen: set[int] = set()
    following: BaseException | None = error
    while following is not None and id(following) not in seen:
        seen.add(id(following))
        yield following
        following = following.__cause__ or (None if following.__suppress_context__ else following.__context__)


def _cut(pieces: Iterator[str], limit: int) -> str:
    """Join pieces up to `limit` characters. Later pieces are never made."""
    parts: list[str] = []
    length = 0
    try:
        for piece in pieces:
            parts.append(piece)
            length += len(piece)
            if length > limit:
                break
    except Exception as error:  # such as a metaclass that raises, or a dict that another thread changes
        parts.append(f"<cannot be shown: {type(error).__name__}>")
    text = "".join(parts)
    return _encodable(text if len(text) <= limit else f"{text[: limit - 1]}…")


def _encodable(text: str) -> str:
    """Escape lone surrogates, because JSON, logs and terminals cannot encode them."""
    return text if text.isascii() else text.encode("utf-8", "backslashreplace").decode()


def _written(value: Any, limit: int, depth: int, *, brief: bool = False) -> Iterator[str]:
    """Yield the text of a value piece by piece. Python's own collections and strings are read only as far as shown."""
    kind: Any = type(value)
    own: Any = kind.__repr__
    inner = partial(_written, limit=limit, depth=depth - 1, brief=brief)
    if own in (str.__repr__, bytes.__repr__, bytearray.__repr__):
        text = next(base for base in _TEXTS if issubclass(kind, base))
        yield own(text.__getitem__(value, slice(limit))) if text.__len__(value) > limit else own(value)
    elif own is int.__repr__ and int.bit_length(value) > 4 * limit:
        yield f"<an int of {int.bit_length(value):,} bits>"
    elif own is dict.__repr__:
        pairs = ((*inner(key), ": ", *inner(dict.__getitem__(value, key))) for key in dict.__iter__(value))
        yield from _within("{", pairs, "}", depth)
    elif own in _BRACKETS and _BRACKETS[own][0].__len__(value):
        base, opening, closing = _BRACKETS[own]
        if base is tuple and tuple.__len__(value) == 1:
            closing = ",)"
        yield from _within(opening, map(inner, base.__iter__(value)), closing, depth)
    elif own is BaseException.__repr__:
        yield from _within(f"{kind.__name__}(", map(inner, value.args), ")", depth)
    elif brief and issubclass(kind, (date, time, timedelta)):
        yield from _called(str, value, limit, depth)
    else:
        yield from _called(repr, value, limit, depth)


def _within(opening: str, elements: Iterator[Iterable[str]], closing: str, depth: int) -> Iterator[str]:
    yield opening
    if depth <= 0:
        yield "…"
    else:
        for place, element in enumerate(elements):
            if place:
                yield ", "
            if place == _MOST_ELEMENTS:
                yield "..."
                break
            yield from element
    yield closing


def _called(write: Callable[[Any], str], value: Any, limit: int, depth: int) -> Iterator[str]:
    """Yield `write(value)`, where `write` is `repr` or `str`; the fields of a heavy value instead."""
    try:
        text = None if _is_heavy(value) else "".join((write(value),))  # join() turns a subclass of str into a str
    except KeyboardInterrupt:
        raise
    except BaseException as error:  # also SystemExit: a message must not end a process
        text = f"<{type(value).__name__}: its {write.__name__}() raised {type(error).__name__}>"
    if text is not None:
        yield text
        return
    fields = (
        (f"{name}=", *_written(each, limit, depth - 1)) if name else _written(each, limit, depth - 1)
        for name, each in _parts(value)
    )
    yield from _within(f"{type(value).__name__}(", fields, ")", depth)


def _is_heavy(value: Any) -> bool:
    """Return whether writing the whole value could take long. Looks at some of its parts, without running its code."""
    weight, todo = 0, [(value, 3)]
    for _ in range(_MOST_VISITS):
        if not todo or weight > _HEAVY:
            break
        each, depth = todo.pop()
        kind = type(each)
        base = next((base for base in (*_TEXTS, *_COLLECTIONS, dict) if issubclass(kind, base)), None)
        if base is not None:
            weight += base.__len__(each)
        if depth and base not in _TEXTS:
            todo += [(part, depth - 1) for _, part in islice(_parts(each), 1000)]
    return weight > _HEAVY


def _parts(value: Any) -> Iterator[tuple[str, Any]]:
    """Yield the elements and fields of a value, with the names of fields, without running code of its class."""
    kind = type(value)
    if issubclass(kind, dict):
        yield from (("", each) for pair in dict.items(value) for each in pair)
    for text in _TEXTS:
        if issubclass(kind, text):
            yield "", text.__getitem__(value, slice(LONGEST_ERROR + 1))
    for base in _COLLECTIONS:
        if issubclass(kind, base):
            yield from (("", each) for each in base.__iter__(value))
    if issubclass(kind, BaseException):
        yield from (("", each) for each in value.args)
    if type(kind.__repr__) is FunctionType or hasattr(kind, "__struct_fields__"):
        yield from _fields(value)


def _fields(value: Any) -> Iterator[tuple[str, Any]]:
    with suppress(AttributeError):  # classes with __slots__ have no __dict__
        yield from tuple(object.__getattribute__(value, "__dict__").items())
    for base in type(value).__mro__:
        for name, member in tuple(vars(base).items()):
            if type(member) is MemberDescriptorType:
                try:
                    yield name, member.__get__(value)
                except AttributeError:  # a slot that was never set
                    continue


# --- Text from elsewhere, such as an error's message or an item ---

_UNSAFE = re.compile("[\x00-\x08\x0b-\x1f\x7f-\x9f\u2028\u2029\u202a-\u202e\u2066-\u2069\ud800-\udfff]")
"""Control characters except tab and line feed, line and paragraph separators, characters that change the direction
of the text around them, and halves of surrogate pairs, which cannot be encoded."""

_BREAKS = re.compile(r"[\r\n\t]")


def printable(text: str) -> str:
    r"""Return `text` with every character that controls a terminal escaped, such as `\x1b`.

    Line ends, tabs, emoji and the letters of all languages stay.
    """
    return _UNSAFE.sub(_escaped, text)


def printable_line(text: str) -> str:
    """Return `text` in one line, with a space for each line end, tab and character that controls a terminal."""
    return _UNSAFE.sub(" ", _BREAKS.sub(" ", text))


def printable_json(text: str) -> str:
    """Return the JSON document `text` with the same characters escaped as in JSON, so that it means the same."""
    return _UNSAFE.sub(lambda found: f"\\u{ord(found[0]):04x}", text)


def _escaped(found: re.Match[str]) -> str:
    code = ord(found[0])
    return f"\\x{code:02x}" if code < 0x100 else f"\\u{code:04x}"


# --- Times ---

DATES_BEGIN = 1e8
"""Event times above this (1973) are shown as dates. Smaller ones are taken as seconds since some other beginning."""

DATES_END = 253_402_300_800.0
"""The year 10000, which a datetime cannot show."""


def instant(seconds: float) -> str:
    """Return an event time as "2013-01-01 05:15:00 UTC" or "3,600.5 s", or "the end" after the last one."""
    if not isfinite(seconds):
        return "the end" if seconds > 0 else "the beginning"
    if DATES_BEGIN < seconds < DATES_END:
        return f"{datetime.fromtimestamp(seconds, UTC):%Y-%m-%d %H:%M:%S} UTC"
    return f"{f'{seconds:,.3f}'.rstrip('0').rstrip('.')} s"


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


__all__ = [
    "DATES_BEGIN",
    "DATES_END",
    "LONGEST",
    "LONGEST_ERROR",
    "Advice",
    "error_chain",
    "how_many",
    "instant",
    "printable",
    "printable_json",
    "printable_line",
    "show",
    "show_error",
    "show_frames",
    "show_text",
    "show_traceback",
]


def byte_size(number: int) -> str:
    """Return a number of bytes as "1.5 MB"."""
    for unit, each in (("GB", 1e9), ("MB", 1e6), ("kB", 1e3)):
        if number >= each:
            return f"{number / each:.1f} {unit}"
    return f"{number} B"


def raised_where(place: str) -> str:
    """Return the words that follow an error, such as " at flights.py:12"; "" without a place."""
    # A kernel names the file of a cell by a long number.
    return place and re.sub(r"^ at \d{6,10}\.py:", " in a cell, line ", f" at {place}")
