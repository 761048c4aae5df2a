"""Read the attributes of a node that `run.tune` could set. A user's class may have anything under their names."""

from __future__ import annotations

from collections.abc import Iterable
from inspect import getattr_static
from math import isfinite
from numbers import Integral, Real
from types import MemberDescriptorType

from streamweave_lab.errors import user_failure
from streamweave_lab.graph.own_names import _TwoMeanings


def plain_attributes(node: object, names: Iterable[str]) -> dict[str, float | None]:
    """Return those of the attributes that hold a finite number or None, as Python's own numbers. It never raises.

    An attribute that is computed, as by a property, is left out, because setting it would fail or have no effect.
    """
    found: dict[str, float | None] = {}
    for name in names:
        try:
            if _is_computed(type(node), name):
                continue
            value = getattr(node, name)
            if value is None:
                found[name] = None
            elif isinstance(value, Real) and isfinite(value):
                found[name] = int(value) if isinstance(value, Integral) else float(value)
        except user_failure():  # such as an int that is too large for a float
            continue
    return found


def _is_computed(kind: type, name: str) -> bool:
    member = getattr_static(kind, name, None)
    if isinstance(member, _TwoMeanings):  # the user's class has the name too, maybe for something else
        member = member.theirs[0] if member.overrides and member.theirs else None
    return hasattr(type(member), "__get__") and not isinstance(member, MemberDescriptorType)
