"""Declaration: what a call of `sw.setting` says about a setting, and the checks of its arguments and of its values.

A setting stands for a constant in an expression. So its value is one plain value, or a list of them for `is_in`.
"""

from __future__ import annotations

import operator
from collections.abc import Callable
from dataclasses import dataclass
from datetime import date, datetime, time, timedelta
from decimal import Decimal
from enum import Enum
from math import isfinite
from typing import Any, cast

from streamweave_lab.config.model import Config
from streamweave_lab.errors import GraphError
from streamweave_lab.graph.values.missing import is_missing
from streamweave_lab.helpers.showing import show

Number = int | float | Decimal

LISTS = (list, tuple, set, frozenset)
CONSTANT_TYPES: tuple[type, ...] = (bool, int, float, Decimal, str, datetime, date, time, timedelta)
"""The types that a default may have. A subclass comes before its base."""
_CONSTANTS = "a number, a text, True or False, a date, a time or a timedelta"
_LIMITS: dict[str, tuple[Callable[[Any, Any], bool], str]] = {
    "ge": (operator.ge, "at least"),
    "gt": (operator.gt, "greater than"),
    "le": (operator.le, "at most"),
    "lt": (operator.lt, "less than"),
}
_TAKEN_NAMES = {
    "tune": "the arguments of nodes are tuned under that name",
    "verify": "it is an argument of the verbs that change settings",
}


@dataclass(frozen=True)
class Declaration:
    """The arguments of `sw.setting`, checked."""

    name: str
    """The name of its field, with dots for sections."""
    default: Any = None
    """One of the `CONSTANT_TYPES`, or a tuple of such values; None if it has no default."""
    limits: tuple[tuple[str, Number], ...] = ()
    """Pairs such as ("ge", 0)."""
    description: str | None = None

    def __str__(self) -> str:
        """Return the call that declares it."""
        default = list(self.default) if isinstance(self.default, tuple) else self.default
        arguments = [repr(self.name), *([] if default is None else [show(default, 80)])]
        arguments += [f"{kind}={limit!r}" for kind, limit in self.limits]
        if self.description is not None:
            arguments.append(f"description={show(self.description, 80)}")
        return f"sw.setting({', '.join(arguments)})"

    @property
    def is_reference(self) -> bool:
        """Whether it has only a name, and so leaves the rest to another declaration or to a Config class."""
        return self.default is None and not self.limits and self.description is None

    def is_same(self, other: Declaration) -> bool:
        """Return whether both declare the same field. Unlike `==`, this tells the defaults 1, 1.0 and True apart."""
        return self == other and repr(self.default) == repr(other.default)

    def broken_limit(self, value: Any) -> str | None:
        """Return the rule that a value breaks, such as "must be at least 0"; None if it is within the limits."""
        if self.limits and not _is_number(value):
            return "must be a number"
        for kind, limit in self.limits:
            holds, words = _LIMITS[kind]
            if not holds(_as_written(value), _as_written(limit)):
                return f"must be {words} {limit}"
        return None


def declared(name: object, default: Any, limits: dict[str, Any], description: object) -> Declaration:
    """Return the declaration for the arguments of `sw.setting`. `default` is `...` if it has none.

    Raises: GraphError that names the argument and the remedy.
    """
    if not isinstance(name, str) or not all(part.isidentifier() and part[0] != "_" for part in name.split(".")):
        raise GraphError(
            f'sw.setting() needs a name as for a variable, such as "least" or "limits.least", not {show(name, 80)}; '
            f"use letters, digits and '_', and begin with a letter"
        )
    owner = f"sw.setting({name!r})"
    if description is not None and not isinstance(description, str):
        raise GraphError(f"{owner}: description= needs a text, not {show(description, 80)}")
    given_limits = tuple((kind, _checked_limit(owner, kind, each)) for kind, each in limits.items() if each is not None)
    if default is ...:
        return Declaration(name, None, given_limits, description)
    if problem := why_name_is_taken(name):
        raise GraphError(problem)
    declaration = Declaration(name, _checked_default(owner, default), given_limits, description)
    if given_limits and not _is_number(declaration.default):
        raise GraphError(f"{owner}: only a number can have limits, not {show(default, 80)}; leave them out")
    if rule := declaration.broken_limit(declaration.default):
        raise GraphError(f"{owner}: the default {show(default, 80)} {rule}; change the default or the limit")
    return declaration


def why_name_is_taken(name: str) -> str | None:
    """Return why the class that a graph builds cannot have a field of this name; None if it can."""
    first, *inner = name.split(".")
    for part in (first, *inner):
        reason = _TAKEN_NAMES.get(part) if part is first else None
        if part.startswith("model_") or hasattr(Config, part):
            reason = f"every Config has {part} for a purpose of its own"
        if reason:
            return f"sw.setting({name!r}) cannot have this name, because {reason}; use another, such as my_{part}"
    return None


def why_no_constant(value: Any) -> str | None:
    """Return why an expression cannot calculate with a value, as in "must be a number, …"; None if it can."""
    if not isinstance(value, (*CONSTANT_TYPES, Enum)):
        return f"must be {_CONSTANTS}"
    return "must not be a missing value" if is_missing(value) else None


def _checked_default(owner: str, default: Any) -> Any:
    """Return a default in Python's own types, and a list as a tuple."""
    if type(default).__module__ == "numpy" and default.dtype.kind in "biufU":
        default = default.tolist()
    if not isinstance(default, LISTS):
        return _checked_constant(owner, default)
    members = [_checked_constant(owner, each) for each in default]
    if len({float if type(each) is int else type(each) for each in members}) > 1:
        raise GraphError(f"{owner}: the values of its list must be of one type, unlike {show(default, 80)}")
    return tuple(sorted(members, key=repr) if isinstance(default, set | frozenset) else members)


def _checked_constant(owner: str, value: Any) -> Any:
    if type(value).__module__ == "numpy" and value.dtype.kind in "biufU":
        value = value.tolist()
    if hasattr(type(value), "to_pydatetime") and value.nanosecond == 0:  # a Timestamp of pandas
        value = value.to_pydatetime()
    if value is None or (type(value) in (float, Decimal) and not _is_number(value)):
        raise GraphError(
            f"{owner}: {value!r} cannot be its default, because a setting always has a plain, finite value; "
            f"give such a value, or leave the default out so that it must be set"
        )
    if type(value) not in CONSTANT_TYPES:
        raise GraphError(
            f"{owner}: its default must be {_CONSTANTS}, or a list of these for is_in(…), not {show(value, 80)}; "
            f"declare a field of another type in a class derived from sw.Config"
        )
    return value


def _checked_limit(owner: str, kind: str, limit: Any) -> Number:
    if type(limit).__module__ == "numpy":
        limit = limit.tolist()
    if not _is_number(limit):
        raise GraphError(f"{owner}: {kind}= needs a finite number, not {show(limit, 80)}")
    return cast("Number", limit)


def _is_number(value: object) -> bool:
    """Return whether a value is a finite number. True and False do not count."""
    if isinstance(value, Decimal):
        return value.is_finite()
    return isfinite(value) if isinstance(value, float) else isinstance(value, int) and not isinstance(value, bool)


def _as_written(number: Number) -> Number:
    """Return a float as the decimal that was written for it, so that the limit 0.1 allows Decimal("0.1")."""
    return Decimal(str(number)) if isinstance(number, float) else number
