"""How the codec stores exceptions: every one can be stored, and comes back with the same `str()`.

Nobody chooses what an exception holds. That of a library often has a whole request, with its headers. So each argument
and attribute, here called a part, is judged alone. It is left out if it cannot be stored, is huge, or may have a secret
that the exception's text does not have. It is then None, and a note on the exception names it.

A simple exception that has lost nothing is stored as it is. Any other is stored as an envelope: a plain `Exception`
with the same text, whose only attribute describes it. Earlier releases read and keep an envelope as that `Exception`.

An exception comes back in its own class if that gives the same text. Otherwise it gets a stand-in: a class of the same
name that derives from its own or, if that is gone or cannot be built, from the nearest base that can.
"""

from __future__ import annotations

import builtins
import re
from collections.abc import Callable, Iterator
from contextlib import suppress
from functools import lru_cache
from typing import Any, cast

from pydantic_core import PydanticCustomError, ValidationError

from streamweave_lab.errors import NoSuchFieldError, StreamweaveError, user_failure
from streamweave_lab.helpers.masking.undeclared_secrets import TELLING_WORDS
from streamweave_lab.helpers.showing import show_text
from streamweave_lab.state.class_names import first_name

WritePart = Callable[[Any, bool], tuple[bytes, set[str]]]
"""Returns a part as bytes, and the kinds of the objects in it. The flag says that it is the members of a group."""
ReadPart = Callable[[bytes], Any]
FindClass = Callable[[str, str], type | None]
"""Returns the class with this stored module and name."""

_DESCRIPTION = "_streamweave_description"
"""The attribute of an envelope: [the names of the class and its bases, the arguments, the attributes by name]."""
_ENVELOPE = "_streamweave_envelope"
"""The attribute in which an exception that has not come back whole keeps its envelope, to be stored the same again."""

_MAX_PART_BYTES = 100_000
_MAY_BE_SECRET = re.compile(rf"{TELLING_WORDS}|header|bearer|'request'|://".encode(), re.IGNORECASE)
"""Is searched in the quoted name and the bytes of a part. Any piece of a URL may be a secret."""
_NUMBERS = (int, float, bool, type(None))
_COMMON = frozenset({ValueError, TypeError, KeyError, IndexError, ZeroDivisionError, RuntimeError, NoSuchFieldError})
"""A state may have very many of these. If one has only a text, that is all there is to judge."""


# --- Writing ---


def storable(error: BaseException, write: WritePart) -> BaseException:
    """Return what is stored for an exception: itself, or its envelope."""
    cls = type(error)
    if cls in _COMMON and not vars(error) and [*map(type, error.args)] == [str]:
        return error
    if _ENVELOPE in vars(error):
        return cast("BaseException", vars(error)[_ENVELOPE])
    text = _text_of(error)
    args, attributes = _parts_of(error)
    is_group = issubclass(cls, BaseExceptionGroup)
    kinds: set[str] = set()

    def written(name: str, part: Any) -> bytes | None:
        try:
            is_members = is_group and part is args[1]
            data, kinds_in_part = write(part, is_members)
            kinds.update(kinds_in_part)
            is_in_text = kinds_in_part <= {"error"} and _is_in(text, part)
        except user_failure():
            return None
        is_harmless = len(data) <= _MAX_PART_BYTES and not _MAY_BE_SECRET.search(ascii(name).encode() + data)
        return data if is_members or is_in_text or is_harmless else None

    stored_args = [written("", each) for each in args]
    stored_attributes = {name: written(name, each) for name, each in attributes.items() if type(name) is str}
    is_whole = not kinds and None not in (*stored_args, *stored_attributes.values())
    if is_whole and _is_simple(cls) and _built(cls, args, attributes, text) is not None:
        return error
    names = [list(first_name(str(each.__module__), each.__qualname__)) for each in cls.__mro__]
    envelope = Exception(text)
    setattr(envelope, _DESCRIPTION, [names, stored_args, stored_attributes])
    return envelope


def split_error(error: BaseException) -> tuple[tuple[str, ...], list[Any]]:
    """Return the parts of an exception that `storable` has returned."""
    args, attributes = _parts_of(error)
    return (), [args, attributes or None]


def _text_of(error: BaseException) -> str:
    """Return `str(error)` as a plain str or, if that raises, a text that says so."""
    try:
        return "".join(("", str(error)))
    except user_failure():
        return show_text(error)


def _parts_of(error: BaseException) -> tuple[Any, dict[str, Any]]:
    """Return the arguments and the attributes of an exception, as Python's own exceptions give them to pickle."""
    if isinstance(error, BaseExceptionGroup):  # its subclasses may have other arguments
        return (error.message, list(error.exceptions)), dict(vars(error))
    if isinstance(error, ValidationError):  # it has neither. Its inputs are left out: the text has only their ends
        problems = [(each["type"], each["msg"], each["loc"]) for each in error.errors(include_context=False)]
        return (error.title, problems), dict(vars(error))
    cls: type = type(error)
    _, args, *attributes = _builtin_base(cls).__reduce__(error)
    return args, dict(*attributes)


def _is_in(text: str, part: Any) -> bool:
    """Return whether a part tells no more than `text` does. A number is taken to tell nothing."""
    return type(part) in _NUMBERS or str(part) in text or repr(part) in text


def _is_simple(cls: Any) -> bool:
    """Return whether the text of such an exception can be had from its parts, even if a user's class is gone."""
    is_always_there = _builtin_base(cls) is cls or cls.__module__ == StreamweaveError.__module__
    return is_always_there or (cls.__str__ is BaseException.__str__ and "<locals>" not in cls.__qualname__)


@lru_cache(maxsize=1024)
def _builtin_base(cls: type) -> Any:
    """Return the exception of Python itself that `cls` derives from. Its methods work for every subclass."""
    return next(base for base in cls.__mro__ if getattr(builtins, base.__name__, None) is base)


# --- Reading ---


def restored(name: tuple[str, str], find: FindClass, read: ReadPart, values: list[Any]) -> BaseException:
    """Return the exception that was stored under the class `name`, with the arguments and attributes in `values`."""
    args, attributes = values[0], values[1] or {}
    if _DESCRIPTION in attributes:
        return _from_envelope(args[0], attributes[_DESCRIPTION], find, read)
    cls = _exception_class(find, *name)
    whole = None if cls is None else _built(cls, args, attributes)
    if whole is not None:
        return whole
    return _with_stand_in(name, [cls, Exception], args, attributes, _text_of(Exception(*args)))


def _from_envelope(text: str, description: list[Any], find: FindClass, read: ReadPart) -> BaseException:
    names, stored_args, stored_attributes = description
    left_out: list[str] = []

    def part(name: str, data: bytes | None, otherwise: Any = None) -> Any:
        with suppress(Exception):  # a class in it may be gone too
            if data is not None:
                return read(data)
        left_out.append(name)
        return otherwise

    only_text = text if len(stored_args) == 1 else None
    args = [part(f"args[{n}]", data, only_text) for n, data in enumerate(stored_args)]
    attributes = {name: part(name, data) for name, data in stored_attributes.items()}
    if left_out:
        note = f"This error was stored without: {', '.join(left_out)}"
        attributes["__notes__"] = [*(attributes.get("__notes__") or ()), note]
    classes = [_exception_class(find, *name) for name in names]
    error = None if classes[0] is None else _built(classes[0], args, attributes, text)
    if error is not None and not left_out:
        return error
    if error is None:
        error = _with_stand_in(tuple(names[0]), [*classes, Exception], args, attributes, text)
    vars(error)[_ENVELOPE] = envelope = Exception(text)
    setattr(envelope, _DESCRIPTION, description)
    return error


def _exception_class(find: FindClass, module: str, qualname: str) -> type | None:
    cls = find(module, qualname)
    return cls if cls is not None and issubclass(cls, BaseException) else None


def newest_class(module: str, qualname: str) -> type | None:
    """Return the newest exception class of this name. Its module need not have it: a function may have defined it."""
    found = [cls for cls in _subclasses(BaseException) if (cls.__module__, cls.__qualname__) == (module, qualname)]
    return found[-1] if found else None


def _subclasses(cls: type) -> Iterator[type]:
    children: list[type] = type.__subclasses__(cls)
    for each in children:
        if _STAND_IN_TEXT not in vars(each):
            yield each
            yield from _subclasses(each)


def _built(cls: Any, args: Any, attributes: dict[str, Any], text: str | None = None) -> BaseException | None:
    """Return an exception of `cls` without calling its constructor; None if that fails or it has not this `text`."""
    error: BaseException
    try:
        if issubclass(cls, ValidationError):
            title, problems = args
            lines = [{"type": PydanticCustomError(kind, said), "loc": at, "input": None} for kind, said, at in problems]
            error = cls.from_exception_data(title, lines)
        else:
            error = _builtin_base(cls).__new__(cls, *args)
            with suppress(TypeError):  # a UnicodeError refuses None for a part that was left out
                _builtin_base(cls).__init__(error, *args)
        for name, value in attributes.items():
            object.__setattr__(error, name, value)  # the class may be frozen
    except user_failure():
        return None
    return error if text is None or _text_of(error) == text else None


_STAND_IN_TEXT = "_streamweave_text"
"""The attribute with the text of a stand-in's exception. The class has it too, which tells it from others."""


def _with_stand_in(name: Any, bases: list[Any], args: Any, attributes: dict[str, Any], text: str) -> BaseException:
    """Return an exception with this text, in a stand-in that derives from the first of `bases` that allows it."""
    for base in filter(None, bases):
        with suppress(Exception):  # a class may refuse subclasses
            if (error := _built(_stand_in(*name, base), args, attributes | {_STAND_IN_TEXT: text})) is not None:
                return error
    raise ValueError(f"the parts of a {name[1]} fit no exception")


@lru_cache(maxsize=1024)
def _stand_in(module: str, qualname: str, base: type) -> type:
    """Return a subclass of `base` with this name, whose exceptions have the text that they are given."""
    name = qualname.rpartition(".")[2]

    def text(error: Any) -> Any:
        return getattr(error, _STAND_IN_TEXT)

    members = {
        "__module__": module,
        "__qualname__": qualname,
        "__str__": text,
        "__repr__": text if base is ValidationError else lambda error: f"{name}({text(error)!r})",
        "__reduce__": _reduced,
        _STAND_IN_TEXT: "",
    }
    return type(name, (base,), members)


def _reduced(error: BaseException) -> tuple[Any, ...]:
    """Tell pickle and `copy` how to rebuild an exception. They cannot find a stand-in class by its name."""
    from streamweave_lab.state.codec.codec import decode, encode  # it imports this module

    return decode, (encode(error),)
