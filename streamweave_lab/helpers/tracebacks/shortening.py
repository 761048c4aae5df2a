"""Remove this package's frames from tracebacks, so that users see the lines of their own program.

The frames are removed only from an error that is *understandable* without them: the package has raised it on purpose,
or the user's code has. Any other error may be a bug in the package, and keeps its whole traceback for a bug report.

An *entry* is one link of a traceback, with one frame. Lists of entries begin at the outermost call, and end where the
error was raised.
"""

from __future__ import annotations

from collections.abc import Sequence
from opcode import opmap
from types import TracebackType
from typing import TypeVar

from streamweave_lab.errors import RunFailedError, StreamweaveError
from streamweave_lab.helpers.installation import PACKAGE
from streamweave_lab.helpers.tracebacks.own_line import CodeOwner, file_of, own_index, owner_of

E = TypeVar("E", bound=BaseException)

_TESTING_MODULE = f"{PACKAGE}.testing"
"""Its assertions test the user's code. Any other assertion of the package that fails is a bug."""
_VALUE_CHECKING_MODULES = (f"{PACKAGE}.graph.fields", "pydantic")
"""These evaluate expressions and check settings with the user's values, so a ValueError in them is no bug."""
_TYPICAL_OF_BUGS = (AssertionError, AttributeError, LookupError, NameError, TypeError)


def without_own_frames(error: E) -> E:
    """Remove this package's frames from an error and its causes. An error that may be a bug of ours keeps them."""
    seen: set[int] = set()
    # Pairs of an error and its `effect`: the error that it has caused, if that one is understandable; else None.
    to_visit: list[tuple[BaseException, BaseException | None]] = [(error, None)]
    while to_visit:
        current, effect = to_visit.pop()
        if id(current) in seen:
            continue
        seen.add(id(current))
        entries = _entries(current)
        can_shorten = _is_understandable(current, entries)
        if effect is not None and not can_shorten:
            can_shorten = _is_understandable_cause(effect, current, entries)
        if can_shorten:
            kept = _without_package_entries(entries)
            if len(kept) < len(entries):
                current.__traceback__ = _as_traceback(kept)
        members = current.exceptions if isinstance(current, BaseExceptionGroup) else ()
        causes = [cause for cause in (current.__context__, current.__cause__, *members) if cause is not None]
        to_visit += [(cause, current if can_shorten else None) for cause in causes]
    return error


def failing_call(error: BaseException) -> TracebackType | None:
    """Return the traceback from the function that this package has called down to the last line of the user's code.

    If the package has called a library's function directly, such as `json.loads`, return its frames in Python.
    Return None if only this package was at work, or functions that are not written in Python.
    """
    entries = _entries(error)
    index = own_index(list(map(file_of, entries)))
    if index is not None and _owner(entries[index]) is CodeOwner.USER:
        return _as_traceback(_without_package_entries(entries[: index + 1]))
    library_entries = [entry for entry in entries if _owner(entry) not in (CodeOwner.PACKAGE, CodeOwner.COMPILED)]
    package_entry_count = sum(_owner(entry) is CodeOwner.PACKAGE for entry in entries)
    is_direct_call = package_entry_count <= 1  # only the frame that made the call and caught the error
    return _as_traceback(library_entries) if is_direct_call else None


def _is_understandable(error: BaseException, entries: Sequence[TracebackType]) -> bool:
    """Return whether this package has raised the error on purpose, or the system or an interrupt has caused it."""
    if isinstance(error, StreamweaveError | OSError) or not isinstance(error, Exception):
        return True
    if not entries or _owner(entries[-1]) is not CodeOwner.PACKAGE:
        return False
    last = entries[-1]
    if isinstance(error, AssertionError):
        return _module_name(last).startswith(_TESTING_MODULE)
    if isinstance(error, ArithmeticError | ValueError) and _module_name(last).startswith(_VALUE_CHECKING_MODULES):
        return True
    # A `raise` statement is on purpose. Any other instruction, such as a failed look-up, has raised by accident.
    return last.tb_frame.f_code.co_code[last.tb_lasti] == opmap["RAISE_VARARGS"]


def _is_understandable_cause(effect: BaseException, cause: BaseException, entries: Sequence[TracebackType]) -> bool:
    """Return whether `cause`, with its `entries`, needs no frames of the package. It has led to the error `effect`."""
    owners = [_owner(entry) for entry in entries]
    if owners.count(CodeOwner.PACKAGE) <= 1:  # the package expected it, and caught it right at the call
        return True
    if CodeOwner.USER in owners:
        innermost_first = owners[::-1]
        return innermost_first.index(CodeOwner.USER) < innermost_first.index(
            CodeOwner.PACKAGE
        )  # the user's code raised it
    # No code of the user's took part. If such an error has failed a whole run, it may well be a bug.
    return not isinstance(effect, RunFailedError) and not isinstance(cause, _TYPICAL_OF_BUGS)


def _without_package_entries(entries: Sequence[TracebackType]) -> list[TracebackType]:
    """Leave out the frames of this package, and those of Python's own modules that it has called."""
    kept = []
    is_package_work = False
    for entry in entries:
        owner = _owner(entry)
        is_package_work = owner is CodeOwner.PACKAGE or (is_package_work and owner is CodeOwner.STANDARD_LIBRARY)
        if not is_package_work:
            kept.append(entry)
    return kept


def _owner(entry: TracebackType) -> CodeOwner:
    """Return whose code a frame runs. Generated code is this package's if its module is, and else may be the user's."""
    owner = owner_of(file_of(entry))
    package = _module_name(entry).partition(".")[0]
    if owner is not CodeOwner.USER and (package == PACKAGE or (package == "pydantic" and _is_method_of_config(entry))):
        return CodeOwner.PACKAGE
    return CodeOwner.USER if owner is CodeOwner.GENERATED else owner


def _module_name(entry: TracebackType) -> str:
    return str(entry.tb_frame.f_globals.get("__name__"))


def _is_method_of_config(entry: TracebackType) -> bool:
    """Return whether the frame runs a method of the package's Config class, which inherits some from pydantic."""
    kinds = type(entry.tb_frame.f_locals.get("self")).__mro__
    return any(kind.__module__.startswith(f"{PACKAGE}.config") for kind in kinds)


def _entries(error: BaseException) -> list[TracebackType]:
    entries = []
    entry = error.__traceback__
    while entry is not None:
        entries.append(entry)
        entry = entry.tb_next
    return entries


def _as_traceback(entries: Sequence[TracebackType]) -> TracebackType | None:
    """Link the entries to a new traceback; None if there are none."""
    first = None
    for entry in reversed(entries):
        first = TracebackType(first, entry.tb_frame, entry.tb_lasti, entry.tb_lineno)
    return first
