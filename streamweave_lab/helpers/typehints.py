"""Read the annotations of user code on every Python version, even if they name something that does not exist.

Such a name may be defined further down, or imported only for type checkers. Since Python 3.14 annotations are evaluated
when they are read, so `inspect` raises a NameError for them.
"""

from __future__ import annotations

import inspect
import sys
import typing
from collections.abc import Callable, Mapping
from functools import lru_cache
from types import CodeType
from typing import Any, ForwardRef, Literal, get_args, get_origin

if sys.version_info >= (3, 14):
    from annotationlib import Format

    def annotations_of(thing: Any) -> dict[str, Any]:
        """Return the annotations of a class or function, without inherited ones. Unknown names become ForwardRefs."""
        return inspect.get_annotations(thing, format=Format.FORWARDREF)

    def signature_of(function: Callable[..., Any]) -> inspect.Signature:
        """Return the signature of a function or class. Raises: TypeError or ValueError if there is none."""
        return inspect.signature(function, annotation_format=Format.FORWARDREF)

else:

    def annotations_of(thing: Any) -> dict[str, Any]:
        """Return the annotations of a class or function, without inherited ones."""
        return inspect.get_annotations(thing)

    def signature_of(function: Callable[..., Any]) -> inspect.Signature:
        """Return the signature of a function or class. Raises: TypeError or ValueError if there is none."""
        return inspect.signature(function)


def as_written(annotation: Any) -> str:
    """Return the text of an annotation as the program has it, or nearly, such as `sw.Out[int]` or `ClassVar[str]`."""
    if isinstance(annotation, str):
        return annotation
    if isinstance(annotation, ForwardRef):
        return annotation.__forward_arg__
    is_plain_class = isinstance(annotation, type) and not get_args(annotation)
    return annotation.__qualname__ if is_plain_class else repr(annotation)


def evaluated(annotation: Any, names: Mapping[str, Any]) -> Any:
    """Return the type that an annotation stands for. Its names are looked up in `names`; if that fails, return Any."""
    if annotation is inspect.Parameter.empty:
        return Any
    try:
        if isinstance(annotation, str | ForwardRef):
            annotation = eval(_compiled(as_written(annotation)), dict(names))  # noqa: S307 - the user's own program
        if _contains_strings(annotation):
            return _evaluate_parts(annotation, names)
        return type(None) if annotation is None else annotation
    except Exception:  # an annotation may raise anything
        return Any


@lru_cache(maxsize=1024)
def _compiled(text: str) -> CodeType:
    return compile(text.strip(), "<annotation>", "eval")


def _evaluate_parts(annotation: Any, names: Mapping[str, Any]) -> Any:
    """Evaluate the strings inside an annotation, such as in `list["Later"]`. Raises: NameError."""

    def carrier() -> None:
        """Carry the annotation, because `get_type_hints` evaluates only those of a function, class or module."""

    carrier.__annotations__ = {"return": annotation}
    return typing.get_type_hints(carrier, dict(names), include_extras=True)["return"]


def hints_of(function: Callable[..., Any]) -> dict[str, Any]:
    """Return the type of each argument of a function, by name, and of its result as "return"."""
    names = getattr(inspect.unwrap(function), "__globals__", {})
    return {argument: evaluated(annotation, names) for argument, annotation in annotations_of(function).items()}


def _contains_strings(annotation: Any) -> bool:
    """Return whether a part of the annotation is still a string."""
    if isinstance(annotation, list):  # the parameters of a Callable
        return any(map(_contains_strings, annotation))
    if get_origin(annotation) is Literal:  # its strings are values, not names of types
        return False
    return isinstance(annotation, str | ForwardRef) or any(map(_contains_strings, get_args(annotation)))
