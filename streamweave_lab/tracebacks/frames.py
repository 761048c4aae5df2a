"""Tell the frames of the user's program from those of this package, and a mistake of theirs from a bug of ours."""

from __future__ import annotations

import sys
from collections.abc import Sequence
from enum import Enum, auto
from opcode import opmap
from types import TracebackType
from typing import TypeVar

from streamweave_lab.errors import RunFailedError, StreamweaveError

E = TypeVar("E", bound=BaseException)

_PACKAGE = __name__.partition(".")[0]
_PROGRAMS = (f"{_PACKAGE}.examples", f"{_PACKAGE}.runbooks")
"""These use the package as a user's program does."""
_CHECKS = f"{_PACKAGE}.testing"
"""These assert something about the user's nodes. Any other assertion that fails is a bug."""
_JUDGES_OF_VALUES = (f"{_PACKAGE}.graph.fields", "pydantic")
"""These calculate a `sw.col` with the user's values, and check the values of a Config."""
_TYPICAL_OF_BUGS = (AssertionError, AttributeError, LookupError, NameError, TypeError)


class _Owner(Enum):
    PACKAGE = auto()
    PYTHON = auto()
    LIBRARY = auto()
    USER = auto()


def without_own_frames(error: E) -> E:
    """Remove this package's frames from an error and its causes. An error that may be a bug of ours keeps them."""
    seen: set[int] = set()
    todo: list[tuple[BaseException, BaseException | None]] = [(error, None)]
    while todo:
        each, reported_as = todo.pop()
        if id(each) in seen:
            continue
        seen.add(id(each))
        entries = _entries(each)
        is_explained = _explains_itself(each, entries)
        if reported_as is not None and not is_explained:
            is_explained = _is_explained_by(reported_as, each, entries)
        if is_explained and len(theirs := _of_others(entries)) < len(entries):
            each.__traceback__ = _linked(theirs)
        members = each.exceptions if isinstance(each, BaseExceptionGroup) else ()
        behind = [other for other in (each.__context__, each.__cause__, *members) if other is not None]
        todo += [(other, each if is_explained else None) for other in behind]
    return error


def failing_call(error: BaseException) -> TracebackType | None:
    """Return the frames of an error from the function that this package has called to the last line of the user's.

    A function of a library, such as `json.loads` in a Map, has no such line, and keeps all its frames. Return None if
    only this package was at work, or functions that are not written in Python.
    """
    entries = _entries(error)
    theirs = [place for place, entry in enumerate(entries) if _owner(entry) is _Owner.USER]
    if theirs:
        return _linked(_of_others(entries[: theirs[-1] + 1]))
    called = [entry for entry in entries if _owner(entry) is not _Owner.PACKAGE]
    return _linked(called) if len(entries) - len(called) <= 1 else None


def _explains_itself(error: BaseException, entries: Sequence[TracebackType]) -> bool:
    """Return whether this package has raised the error on purpose, or the system or an interrupt has caused it."""
    if isinstance(error, StreamweaveError | OSError) or not isinstance(error, Exception):
        return True
    if not entries or _owner(last := entries[-1]) is not _Owner.PACKAGE:
        return False
    if isinstance(error, AssertionError):
        return _module(last).startswith(_CHECKS)
    if isinstance(error, ArithmeticError | ValueError) and _module(last).startswith(_JUDGES_OF_VALUES):
        return True
    return last.tb_frame.f_code.co_code[last.tb_lasti] == opmap["RAISE_VARARGS"]


def _is_explained_by(report: BaseException, cause: BaseException, entries: Sequence[TracebackType]) -> bool:
    """Return whether the cause of an error of this package is clear without the package's frames."""
    owners = [_owner(entry) for entry in entries]
    if owners.count(_Owner.PACKAGE) <= 1:  # it was expected: the frame that made the call has caught it
        return True
    if _Owner.USER in owners:
        return owners[::-1].index(_Owner.USER) < owners[::-1].index(_Owner.PACKAGE)
    return not isinstance(report, RunFailedError) and not isinstance(cause, _TYPICAL_OF_BUGS)


def _of_others(entries: Sequence[TracebackType]) -> list[TracebackType]:
    """Leave out the frames of this package, and those of Python's own modules that it has called."""
    kept, is_inside = [], False
    for entry in entries:
        owner = _owner(entry)
        is_inside = owner is _Owner.PACKAGE or (is_inside and owner is _Owner.PYTHON)
        if not is_inside:
            kept.append(entry)
    return kept


def _owner(entry: TracebackType) -> _Owner:
    file, module = entry.tb_frame.f_code.co_filename, _module(entry)
    package = module.partition(".")[0]
    if module.startswith(_PROGRAMS):
        return _Owner.USER
    if package == _PACKAGE or (package == "pydantic" and _is_method_of_config(entry)):
        return _Owner.PACKAGE
    if package in sys.stdlib_module_names:
        return _Owner.PYTHON
    return _Owner.LIBRARY if "site-packages" in file or "dist-packages" in file else _Owner.USER


def _module(entry: TracebackType) -> str:
    return str(entry.tb_frame.f_globals.get("__name__"))


def _is_method_of_config(entry: TracebackType) -> bool:
    kinds = type(entry.tb_frame.f_locals.get("self")).__mro__
    return any(kind.__module__.startswith(f"{_PACKAGE}.config") for kind in kinds)


def _entries(error: BaseException) -> list[TracebackType]:
    entries, entry = [], error.__traceback__
    while entry is not None:
        entries.append(entry)
        entry = entry.tb_next
    return entries


def _linked(entries: Sequence[TracebackType]) -> TracebackType | None:
    first = None
    for entry in reversed(entries):
        first = TracebackType(first, entry.tb_frame, entry.tb_lasti, entry.tb_lineno)
    return first
