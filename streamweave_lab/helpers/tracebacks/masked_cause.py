"""Keep secrets out of the printed causes of a RunFailedError.

Python, IPython and `logging` each print an error's `__cause__` by themselves. So if that would show a secret, the cause
is a copy whose text is masked. `RunFailedError.error` is always the real error.
"""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress

from streamweave_lab.helpers.showing import error_chain, show_error, show_text, traceback_text

_LONGEST = 100_000
_MAX_DEPTH = 20
"""How many causes of causes are copied. A chain may be a circle."""


def masked_cause(error: BaseException, hide: Callable[[str], str]) -> BaseException:
    """Return `error`, or a copy for printing if `hide` finds a secret in its traceback."""
    text = traceback_text(error)
    return error if hide(text) == text else _copy(error, hide, _MAX_DEPTH)


def _copy(error: BaseException, hide: Callable[[str], str], depth: int) -> BaseException:
    """Return an error with the same name, frames and attributes, and if possible of a subclass."""
    kind = type(error)
    members = {
        "__module__": kind.__module__,
        "__qualname__": kind.__qualname__,
        "__str__": lambda _: hide(show_text(error, _LONGEST)),
        "__repr__": lambda _: hide(show_error(error)),
    }
    arguments = error.args
    if isinstance(error, BaseExceptionGroup) and depth:
        arguments = (error.message, [_copy(each, hide, depth - 1) for each in error.exceptions])
    copy: BaseException = type(kind.__name__, (Exception,), members)()
    with suppress(Exception):  # a class may refuse subclasses, or want other arguments
        subclass: type[BaseException] = type(kind.__name__, (kind,), members)
        copy = subclass.__new__(subclass, *arguments)
    vars(copy).update(vars(error), __notes__=[hide(show_text(note)) for note in getattr(error, "__notes__", ())])
    _, cause, *_ = *error_chain(error), None
    if cause is not None and depth:
        setattr(copy, "__cause__" if error.__cause__ else "__context__", _copy(cause, hide, depth - 1))
    return copy.with_traceback(error.__traceback__)
