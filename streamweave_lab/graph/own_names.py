"""Keep the attributes of a user's subclass apart from names that its base class got in a later release.

Suppose that a user's node has always set `self.spread = 0.5`, and a new release adds the setting `Node.spread`. Neither
side may see the other's value. So each subclass is examined once, by its bytecode. Where names collide, the subclass
gets a descriptor, `_TwoMeanings`, under that name. The descriptor looks at the module of its caller: the package's code
finds the package's attribute, and all other code finds the user's. A class without a collision gets no descriptor, and
loses no speed.

Here, "ours" is the package's and "theirs" is the user's. `first_names` are those that a base class has always had,
which never collide. `later_names.py` decides whether a user's member is an intended override: `is_our_member`
for what a class body defines, and `is_our_value` for a value. Classes of nodes list their ports in `_in_names` and
`_out_names`.

So in the package, read attributes of nodes with a dot or `getattr`: `vars(node)` has the user's values. Existing
programs depend on each decision here. Do not change or extend them.
"""

from __future__ import annotations

import sys
import warnings
from collections.abc import Iterable
from contextlib import suppress
from dataclasses import dataclass
from functools import lru_cache
from threading import RLock
from typing import Any

from streamweave_lab.graph.code.name_uses import NameUses
from streamweave_lab.graph.code.origins import MODULE_PREFIX, is_package_module
from streamweave_lab.graph.first_names import first_names, first_names_of
from streamweave_lab.graph.later_names import (
    FORMER_HOOKS,
    LOOKED_FOR,
    is_our_member,
    is_our_value,
    may_be_ours,
    override_warning,
)
from streamweave_lab.helpers.typehints import annotations_of

_PORT_MODULES = (f"{MODULE_PREFIX}graph.node", f"{MODULE_PREFIX}graph.checks.hooks")
"""These set the ports of a node, and look for their methods, on behalf of the user."""
_FORMER_NAME_BY_HOOK = {present: former for former, present in FORMER_HOOKS.items()}
"""Some hooks were renamed, such as `secure` to `make_durable`. The engine calls only the present names."""
_REPLACED = "_streamweave_replaced"
"""The attribute that marks a class as examined. It is a dict of the names that this module has set on the class.

Each value is what the class body had under that name: a tuple of that one member, or an empty tuple.
"""
_LOCK = RLock()


class OwnNames:
    """The base of public classes, other than nodes, that got names after they were first published."""

    def __init_subclass__(cls, **kwargs: Any) -> None:
        super().__init_subclass__(**kwargs)
        keep_apart(cls)


def keep_apart(kind: type) -> None:
    """Separate the colliding names of a class and its bases, unless that was done before."""
    with _LOCK:
        if _REPLACED in vars(kind):
            return
        for base in kind.__bases__:
            if any(map(_is_ours, base.__mro__)):
                keep_apart(base)
        setattr(kind, _REPLACED, {})
        _separate(kind)
        if hasattr(kind, "_in_names"):  # it is a class of nodes
            _adopt_former_hooks(kind)


def keep_attributes_apart(node: object) -> None:
    """Separate the public attributes that a node got from outside its class, or by `setattr`."""
    if not _is_ours(type(node)):
        with _LOCK:
            _separate(type(node), {name for name in vars(node) if not name.startswith("_")})


def as_defined(kind: type) -> dict[str, Any]:
    """Return `vars(kind)` as the class body has defined it, without the changes of this module."""
    members = dict(vars(kind))
    for name, original in members.pop(_REPLACED, {}).items():
        if original:
            members[name] = original[0]
        else:
            del members[name]
    return members


def declares(owner: Any, name: str) -> bool:
    """Return whether a class or a node itself defines the package's `name`, and not something else of that name."""
    is_class = isinstance(owner, type)
    members = as_defined(owner) if is_class else vars(owner)
    if name not in members:
        return False
    meanings = vars(owner if is_class else type(owner)).get(name)
    if not isinstance(meanings, _TwoMeanings):
        return True
    return meanings.overrides if is_class else is_our_value(name, members[name], is_read=meanings.is_read)


def users_hook(node: object, hooks: Iterable[str]) -> str | None:
    """Return one of `hooks` that a user has defined for a node, in its class or on itself; None if there is none."""
    owners = [node, *(kind for kind in type(node).__mro__ if not _is_ours(kind))]
    return next((hook for hook in hooks for owner in owners if hook in vars(owner)), None)


@lru_cache(maxsize=4096)
def is_users_name(kind: Any, name: str) -> bool:
    """Return whether the attribute `name` in the `vars` of a node of this class is the user's, and not ours."""
    if isinstance(vars(kind).get(name), _TwoMeanings):
        return True
    if name.startswith(("_streamweave_", "__", "_abc_")):
        return False
    return not any(name in vars(base) or _sets_attribute(base, name) for base in filter(_is_ours, kind.__mro__))


def _is_ours(kind: type) -> bool:
    return is_package_module(kind.__module__)


def _replace(kind: type, name: str, value: Any) -> None:
    """Set an attribute of a class, and remember what its body had, for `as_defined`."""
    vars(kind)[_REPLACED].setdefault(name, (vars(kind)[name],) if name in vars(kind) else ())
    setattr(kind, name, value)


def _definitions_of(classes: Iterable[type], name: str) -> list[Any]:
    """Return what the bodies of these classes define as `name`, in the order of the classes."""
    definitions: list[Any] = []
    for members in map(vars, classes):
        if name in members:
            replaced = members.get(_REPLACED, {})
            definitions += replaced.get(name, (members[name],))
    return definitions


@lru_cache(maxsize=256)
def _code_of(kind: type) -> NameUses:
    return NameUses(vars(kind).values())


def _sets_attribute(kind: type, name: str) -> bool:
    """Return whether one of our classes sets an attribute on its objects."""
    return name in vars(kind).get("_out_names", ()) or "sets" in _code_of(kind).of(name)


@dataclass(frozen=True)
class _Subclass:
    """The facts about a user's class from which collisions are found."""

    kind: type
    ours: list[type]
    """Its bases in this package."""
    theirs: list[type]
    """The class itself, and all its other bases."""
    uses: NameUses
    """How the methods of `theirs` use each attribute."""
    defined: set[str]
    """The names in the bodies of `theirs`."""
    ports: set[str]
    """The names of its ports, except the output ports that our classes declare."""
    fields: set[str]
    """The annotated attributes, as of a dataclass."""
    names: set[str]
    """All names that the user's code has or mentions."""


def _separate(kind: type, instance_names: set[str] | None = None) -> None:
    """Give two meanings to the names that collide.

    With `instance_names`, the attributes of one object, only those are examined. Otherwise all names of the class are.
    """
    ours = [each for each in kind.__mro__ if _is_ours(each)]
    theirs = [each for each in kind.__mro__ if not _is_ours(each)]
    extended = [base for each in theirs for base in each.__bases__ if _is_ours(base)]
    if not extended or any(base.__name__ not in first_names() for base in extended):
        return  # whoever extends an internal class means its internal names
    shared_names = first_names_of(ours, extended)
    uses = NameUses(member for each in theirs for member in as_defined(each).values())
    defined = {name for each in theirs for name in as_defined(each)}
    inputs, outputs = getattr(kind, "_in_names", ()), getattr(kind, "_out_names", ())
    ports = {*inputs, *outputs} - {port for each in ours for port in getattr(each, "_out_names", ())}
    fields = {name for each in theirs for name in annotations_of(each)} - {*outputs}
    names = defined | ports | fields | uses.names() | (instance_names or set())
    subclass = _Subclass(kind, ours, theirs, uses, defined, ports, fields, names)
    for name in (instance_names or names) - shared_names:
        is_of_python = name.startswith(("__", "_abc_"))
        if not is_of_python and not isinstance(vars(kind).get(name), _TwoMeanings):
            _separate_name(subclass, name, is_on_instance=bool(instance_names))


def _separate_name(subclass: _Subclass, name: str, *, is_on_instance: bool) -> None:
    """Put a `_TwoMeanings` on the class if both sides have `name`, unless the user's is simply an override."""
    used = subclass.uses.of(name)
    they_set = is_on_instance or name in subclass.ports or "sets" in used or name in subclass.fields
    if not they_set and name not in subclass.defined:
        return  # the user's code only reads it
    if not _means_something_to_us(subclass, name, is_on_instance=is_on_instance):
        return
    is_read = "reads" in used
    handles_port = name.startswith("on_") and name.removeprefix("on_") in getattr(subclass.kind, "_in_names", ())
    overrides = not handles_port and all(_overrides(each, name, is_read=is_read) for each in subclass.theirs)
    if overrides and not they_set:
        return
    classes_for_us = subclass.kind.__mro__ if overrides else subclass.ours
    meanings = _TwoMeanings(
        name,
        our_key=f"_streamweave_{name}",
        theirs=_definitions_of(subclass.theirs, name)[:1],
        ours=_definitions_of(classes_for_us, name)[:1],
        overrides=overrides,
        is_read=is_read,
        is_probed="spells" in used,  # the code has the name as a string
        is_port=name in subclass.ports,
        handles_port=handles_port,
    )
    if meanings.theirs and not overrides and not handles_port:
        meanings.warning = override_warning(name, meanings.theirs[0], next(iter(meanings.ours), None))
    _replace(subclass.kind, name, meanings)


def _means_something_to_us(subclass: _Subclass, name: str, *, is_on_instance: bool) -> bool:
    """Return whether the package has a meaning for a name that may differ from the user's."""
    we_set = any(_sets_attribute(each, name) for each in subclass.ours)
    if is_on_instance and we_set:
        return False  # the object has the attribute because our own code has set it
    # LOOKED_FOR has the hooks that no class of ours defines, but that the engine calls if a node has them.
    we_define = name in LOOKED_FOR or any(name in vars(each) for each in subclass.ours)
    if not we_set and not we_define:
        return False
    if name == "ahead":  # a source that sets `checks_ahead` says that its `ahead` is our setting
        sets_checks_ahead = "checks_ahead" in subclass.names and "reads" not in subclass.uses.of("checks_ahead")
        return not sets_checks_ahead
    return True


def _overrides(kind: type, name: str, *, is_read: bool) -> bool:
    """Return whether a user's class body means `name` as an override of ours. True also if it lacks the name."""
    if not _definitions_of([kind], name):
        return True
    members = as_defined(kind)
    # A class that knows a hook by its former name does not mean that hook by the present one.
    former = _FORMER_NAME_BY_HOOK.get(name)
    if former and (former in members or "reads" in NameUses(members.values()).of(former)):
        return "reads of a base" in NameUses([members[name]]).of(name)  # unless it calls `super().<name>`
    return is_our_member(name, members[name], is_read=is_read)


def _adopt_former_hooks(kind: type) -> None:
    """Give a class of nodes both names of each hook that it defines by one of them.

    The engine then finds a hook with a former name, and `super().secure()` still calls what the base class does.
    """
    bodies = [(base, as_defined(base)) for base in kind.__mro__]
    for former, present in FORMER_HOOKS.items():
        meanings = vars(kind).get(present)
        is_taken = isinstance(meanings, _TwoMeanings) and not meanings.overrides  # for something of the user's own
        for base, members in bodies:  # the nearest class that defines one of the names decides
            names = (former,) if is_taken and not _is_ours(base) else (former, present)
            if hooks := [members[name] for name in names if name in members]:
                # If the class defines both names, each keeps its own method. Otherwise both get the only one.
                if getattr(kind, former) is not hooks[0]:
                    _replace(kind, former, hooks[0])
                if isinstance(meanings, _TwoMeanings):
                    meanings.ours = hooks[-1:]
                elif getattr(kind, present) is not hooks[-1]:
                    _replace(kind, present, hooks[-1])
                break


@dataclass(eq=False, repr=False)
class _TwoMeanings:
    """An attribute that is one thing for the code of this package, and another for all other code."""

    name: str
    our_key: str
    """The key of the package's value in `vars(node)`. The user's value is under `name`."""
    theirs: list[Any]
    """The member that the user's classes define, as a list of one; empty if they define none."""
    ours: list[Any]
    """The same for the package's classes."""
    overrides: bool
    """Whether what the user's class bodies define under this name is meant for the package."""
    is_read: bool
    """Whether the user's code reads it."""
    is_probed: bool
    """Whether the user's code may ask for it with `hasattr` or `getattr`, and so must not find ours."""
    is_port: bool
    """Whether it is a port of the user's."""
    handles_port: bool
    """Whether it is the user's method `on_<port>` for the items of an input port."""
    warning: str | None = None
    """The warning to give, once, when the package ignores a method of the user's that looks like an override."""

    def __get__(self, node: Any, kind: type | None = None) -> Any:
        caller = sys._getframe(1)
        if caller.f_code.co_name == "__getattr__" and caller.f_back:  # it repeats a lookup that has failed
            caller = caller.f_back
        module = caller.f_globals.get("__name__", "")
        name = self.name
        values = {} if node is None else vars(node)
        is_for_user = not module.startswith(MODULE_PREFIX) or (self.handles_port and module in _PORT_MODULES)
        if is_for_user:  # they get their own attribute; if they have none, they get ours
            if name in values or self.theirs or self.is_probed or node is None:
                return self._find(self.theirs, name, node, kind)
        elif name in values:  # the package gets the user's value only if that is meant for it
            if is_our_value(name, values[name], is_read=self.is_read):
                return values[name]
        elif node is not None and may_be_ours(name) and self.theirs and isinstance(self.theirs[0], property):
            # `name` is a setting, and the user's class has a property for it, whose value may be meant for us.
            with suppress(Exception):  # a property of their own may need what `opened` sets up
                if is_our_value(name, value := self.theirs[0].__get__(node), is_read=self.is_read):
                    return value
        if self.warning is not None and module != __name__:
            message = self.warning
            self.warning = None
            code = self.theirs[0].__code__
            with suppress(RuntimeWarning):  # where warnings are errors, a class that has worked must go on working
                warnings.warn_explicit(message, RuntimeWarning, code.co_filename, code.co_firstlineno)
        return self._find(self.ours, self.our_key, node, kind)

    def __set__(self, node: Any, value: Any) -> None:
        defined, key = self._side_of_caller()
        if defined and hasattr(defined[0], "__set__"):
            defined[0].__set__(node, value)
        else:
            vars(node)[key] = value

    def __delete__(self, node: Any) -> None:
        defined, key = self._side_of_caller()
        if defined and hasattr(defined[0], "__delete__"):
            defined[0].__delete__(node)
        elif vars(node).pop(key, self) is self:  # it had no such value
            raise AttributeError(self.name)

    def _side_of_caller(self) -> tuple[list[Any], str]:
        """Return the definition and the key in `vars` for the code that sets or deletes the attribute."""
        module = sys._getframe(2).f_globals.get("__name__", "")  # of the caller of `__set__` or `__delete__`
        is_ours = module.startswith(MODULE_PREFIX) and not (self.is_port and module in _PORT_MODULES)
        return (self.ours, self.our_key) if is_ours else (self.theirs, self.name)

    def _find(self, defined: list[Any], key: str, node: Any, kind: type | None) -> Any:
        """Look an attribute up as Python does: a data descriptor, else `vars(node)[key]`, else the class member."""
        if node is not None and key in vars(node) and not (defined and hasattr(defined[0], "__set__")):
            return vars(node)[key]
        if not defined:
            raise AttributeError(f"{(kind or type(node)).__name__} has no attribute {self.name!r}")
        return defined[0].__get__(node, kind) if hasattr(type(defined[0]), "__get__") else defined[0]
