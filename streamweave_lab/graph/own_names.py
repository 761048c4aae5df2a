"""Keep the methods and attributes of a user's subclass apart from names that its base class got later.

Where the two collide, the subclass gets a `_TwoMeanings` under that name. The package's code then finds the package's
attribute there, and all other code finds the user's. A class without a collision gets none, and loses no speed.

So in the package, read attributes of nodes with a dot or `getattr`: `vars(node)` has the user's values.
"""

from __future__ import annotations

import sys
import warnings
from collections.abc import Iterable
from contextlib import suppress
from functools import lru_cache
from threading import RLock
from typing import Any

from streamweave_lab.graph.code.name_uses import NameUses
from streamweave_lab.graph.first_names import first_names, first_names_of
from streamweave_lab.graph.later_names import (
    FORMER_HOOKS,
    LOOKED_FOR,
    doubt_about,
    is_our_member,
    is_our_value,
    may_be_ours,
)
from streamweave_lab.typehints import annotations_of

_PACKAGE = "streamweave_lab."
_PORT_MODULES = (f"{_PACKAGE}graph.node", f"{_PACKAGE}graph.checks.structure", f"{_PACKAGE}graph.checks.hooks")
"""These set the ports of a node, and look for their methods, on behalf of the user."""
_FORMER = {today: former for former, today in FORMER_HOOKS.items()}
_REPLACED = "_streamweave_replaced"
"""In each class that was examined: for each name set here, what the class body had, as a tuple of one or none."""
_LOCK = RLock()


class OwnNames:
    """The base of public classes, other than nodes, that got names after they were first published."""

    def __init_subclass__(cls, **kwargs: Any) -> None:
        super().__init_subclass__(**kwargs)
        keep_apart(cls)


def keep_apart(kind: type) -> None:
    """Examine a class and its bases, unless that was done before."""
    with _LOCK:
        if _REPLACED in vars(kind):
            return
        for base in kind.__bases__:
            if any(map(_is_ours, base.__mro__)):
                keep_apart(base)
        setattr(kind, _REPLACED, {})
        _separate(kind)
        if hasattr(kind, "_in_names"):
            _adopt_former_hooks(kind)


def keep_attributes_apart(node: object) -> None:
    """Do the same for public attributes that a node got from outside its class, or by `setattr`."""
    if not _is_ours(type(node)):
        with _LOCK:
            _separate(type(node), {name for name in vars(node) if not name.startswith("_")})


def as_defined(kind: type) -> dict[str, Any]:
    """Return `vars(kind)` as the class body has defined it."""
    members = dict(vars(kind))
    for name, before in members.pop(_REPLACED, {}).items():
        if before:
            members[name] = before[0]
        else:
            del members[name]
    return members


def declares(owner: Any, name: str) -> bool:
    """Return whether a class or a node itself defines the package's `name`, and not something else of that name."""
    is_class = isinstance(owner, type)
    members, both = (as_defined(owner), vars(owner)) if is_class else (vars(owner), vars(type(owner)))
    if name not in members or not isinstance(meanings := both.get(name), _TwoMeanings):
        return name in members
    return meanings.overrides if is_class else is_our_value(name, members[name], is_read=meanings.is_read)


def users_hook(node: object, hooks: Iterable[str]) -> str | None:
    """Return one of `hooks` that a user has defined for a node, in its class or on itself; None if there is none."""
    owners = [node, *(kind for kind in type(node).__mro__ if not _is_ours(kind))]
    return next((hook for hook in hooks for owner in owners if hook in vars(owner)), None)


def _is_ours(kind: type) -> bool:
    return kind.__module__.startswith(_PACKAGE)


def _replace(kind: type, name: str, value: Any) -> None:
    vars(kind)[_REPLACED].setdefault(name, (vars(kind)[name],) if name in vars(kind) else ())
    setattr(kind, name, value)


def _defined(classes: Iterable[type], name: str) -> list[Any]:
    """Return what the bodies of these classes define as `name`."""
    having = [members for members in map(vars, classes) if name in members]
    return [member for members in having for member in members.get(_REPLACED, {}).get(name, (members[name],))]


@lru_cache(maxsize=256)
def _code_of(kind: type) -> NameUses:
    return NameUses(vars(kind).values())


def _sets(kind: type, name: str) -> bool:
    """Return whether one of our classes sets an attribute on its objects."""
    return name in vars(kind).get("_out_names", ()) or "sets" in _code_of(kind).of(name)


def _separate(kind: type, given: set[str] | None = None) -> None:
    """Give two meanings to the names that collide: among those `given` to an object, or else among all."""
    ours = [each for each in kind.__mro__ if _is_ours(each)]
    theirs = [each for each in kind.__mro__ if not _is_ours(each)]
    extended = [base for each in theirs for base in each.__bases__ if _is_ours(base)]
    if not extended or any(base.__name__ not in first_names() for base in extended):
        return  # whoever extends an internal class means its internal names
    first = first_names_of(ours, extended)
    uses = NameUses(member for each in theirs for member in as_defined(each).values())
    defined = {name for each in theirs for name in as_defined(each)}
    inputs, outputs = (getattr(kind, name, ()) for name in ("_in_names", "_out_names"))
    ports = {*inputs, *outputs} - {port for each in ours for port in getattr(each, "_out_names", ())}
    fields = {name for each in theirs for name in annotations_of(each)} - {*outputs}
    names = defined | ports | fields | uses.names() | (given or set())
    for name in (given or names) - first:
        if name.startswith(("__", "_abc_")) or isinstance(vars(kind).get(name), _TwoMeanings):
            continue
        used = uses.of(name)
        is_set = bool(given) or name in ports or "sets" in used or name in fields
        if not is_set and name not in defined:
            continue
        we_set = any(_sets(each, name) for each in ours)
        if (given and we_set) or not (we_set or name in LOOKED_FOR or any(name in vars(each) for each in ours)):
            continue
        if name == "ahead" and "checks_ahead" in names and "reads" not in uses.of("checks_ahead"):
            continue  # that setting says that `ahead` is ours
        is_read, handles_port = "reads" in used, name.startswith("on_") and name[3:] in inputs
        overrides = not handles_port and all(_overrides(each, name, is_read=is_read) for each in theirs)
        if is_set or not overrides:
            meanings = _TwoMeanings(name, _defined(theirs, name), _defined(kind.__mro__ if overrides else ours, name))
            meanings.overrides, meanings.is_read, meanings.is_probed = overrides, is_read, "spells" in used
            meanings.is_port, meanings.handles_port = name in ports, handles_port
            if meanings.theirs and not overrides and not handles_port:
                meanings.doubt = doubt_about(name, meanings.theirs[0], next(iter(meanings.ours), None))
            _replace(kind, name, meanings)


def _overrides(kind: type, name: str, *, is_read: bool) -> bool:
    """Return False if the body of a user's class defines something of its own as `name`."""
    if not _defined([kind], name):
        return True
    members = as_defined(kind)
    # A class that knows a hook by its former name does not mean that hook by the present one.
    if (former := _FORMER.get(name)) and (former in members or "reads" in NameUses(members.values()).of(former)):
        return "reads of a base" in NameUses([members[name]]).of(name)
    return is_our_member(name, members[name], is_read=is_read)


def _adopt_former_hooks(kind: type) -> None:
    """Give a class of nodes both names of each hook that it defines by one of them.

    The engine then finds a hook with a former name, and `super().secure()` still calls what the base class does.
    """
    bodies = [(base, as_defined(base)) for base in kind.__mro__]
    for former, today in FORMER_HOOKS.items():
        meanings = vars(kind).get(today)
        is_taken = isinstance(meanings, _TwoMeanings) and not meanings.overrides
        for base, members in bodies:
            names = (former,) if is_taken and not _is_ours(base) else (former, today)
            if hooks := [members[name] for name in names if name in members]:
                if getattr(kind, former) is not hooks[0]:
                    _replace(kind, former, hooks[0])
                if isinstance(meanings, _TwoMeanings):
                    meanings.ours = hooks[-1:]
                elif getattr(kind, today) is not hooks[-1]:
                    _replace(kind, today, hooks[-1])
                break


class _TwoMeanings:
    """An attribute that is one thing for the code of this package, and another for all other code."""

    overrides = False
    """Whether what the user's class bodies define under this name is meant for the package."""
    is_read = is_probed = False
    """Whether the user's code reads it, and whether it may ask for it with `hasattr` or `getattr`."""
    is_port = handles_port = False
    doubt: str | None = None
    """The warning to give when the package first passes the user's method over."""

    def __init__(self, name: str, theirs: list[Any], ours: list[Any]) -> None:
        self.name, self.our_key = name, f"_streamweave_{name}"
        self.theirs, self.ours = theirs[:1], ours[:1]
        """What the classes of each side define, if they do."""

    def __get__(self, node: Any, kind: type | None = None) -> Any:
        caller = sys._getframe(1)
        if caller.f_code.co_name == "__getattr__" and caller.f_back:  # it repeats a lookup that has failed
            caller = caller.f_back
        module, name = caller.f_globals.get("__name__", ""), self.name
        values = {} if node is None else vars(node)
        if not module.startswith(_PACKAGE) or (self.handles_port and module in _PORT_MODULES):
            if name in values or self.theirs or self.is_probed or node is None:
                return self._find(self.theirs, name, node, kind)
        elif name in values:
            if is_our_value(name, values[name], is_read=self.is_read):
                return values[name]
        elif node is not None and may_be_ours(name) and self.theirs and isinstance(self.theirs[0], property):
            with suppress(Exception):  # a property of their own may need what `opened` sets up
                if is_our_value(name, value := self.theirs[0].__get__(node), is_read=self.is_read):
                    return value
        if self.doubt is not None and module != __name__:
            said, self.doubt, code = self.doubt, None, self.theirs[0].__code__
            with suppress(RuntimeWarning):  # where warnings are errors, a class that has worked must go on working
                warnings.warn_explicit(said, RuntimeWarning, code.co_filename, code.co_firstlineno)
        return self._find(self.ours, self.our_key, node, kind)

    def __set__(self, node: Any, value: Any) -> None:
        defined, key = self._side()
        if defined and hasattr(defined[0], "__set__"):
            defined[0].__set__(node, value)
        else:
            vars(node)[key] = value

    def __delete__(self, node: Any) -> None:
        defined, key = self._side()
        if defined and hasattr(defined[0], "__delete__"):
            defined[0].__delete__(node)
        elif vars(node).pop(key, self) is self:
            raise AttributeError(self.name)

    def _side(self) -> tuple[list[Any], str]:
        """Return the definition and the key in `vars` for the code that sets or deletes the attribute."""
        module = sys._getframe(2).f_globals.get("__name__", "")
        is_ours = module.startswith(_PACKAGE) and not (self.is_port and module in _PORT_MODULES)
        return (self.ours, self.our_key) if is_ours else (self.theirs, self.name)

    def _find(self, defined: list[Any], key: str, node: Any, kind: type | None) -> Any:
        """Look the attribute up as Python does."""
        if node is not None and key in vars(node) and not (defined and hasattr(defined[0], "__set__")):
            return vars(node)[key]
        if not defined:
            raise AttributeError(f"{(kind or type(node)).__name__} has no attribute {self.name!r}")
        return defined[0].__get__(node, kind) if hasattr(type(defined[0]), "__get__") else defined[0]


__all__ = ["OwnNames", "as_defined", "declares", "keep_apart", "keep_attributes_apart", "users_hook"]
