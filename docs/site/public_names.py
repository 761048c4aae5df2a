"""What the reference describes: the names that the package exports, and the classes of the objects they return."""

from __future__ import annotations

import ast
import inspect
import re
import sys
from collections.abc import Iterator
from functools import cache
from importlib import import_module
from types import ModuleType
from typing import Any

from internals import internal

PACKAGE = "streamweave_lab"
HOMES = ("Collect", "LocalRun")
"""Many classes have the same methods as these two, which describe them for all."""


@cache
def exported() -> dict[str, Any]:
    """Return every exported object by its path, such as `streamweave_lab.connectors.CSV`."""
    return dict([*_exports(PACKAGE), *_exports(f"{PACKAGE}.examples.flights")])


@cache
def returned() -> dict[str, type]:
    """Return, by their paths, the classes that are not exported but whose objects users get from what is."""
    found: dict[str, type] = {}
    waiting = [*exported().values()]
    known = {id(value) for value in waiting}
    for value in waiting:  # grows meanwhile
        for kind in _promised_by(value):
            if is_ours(kind) and id(kind) not in known:
                known.add(id(kind))
                waiting.append(kind)
                found[f"{kind.__module__}.{kind.__qualname__}"] = kind
    return found


@cache
def described() -> dict[str, Any]:
    """Return everything in the reference by its path."""
    return exported() | returned()


@cache
def by_short_name() -> dict[str, str]:
    """Return the paths of everything in the reference by `Window`, `CSV` and `connectors.CSV`."""
    short = {path.rpartition(".")[2]: path for path in reversed(described())}
    return short | {path.removeprefix(f"{PACKAGE}."): path for path in described()}


@cache
def bases(kind: type) -> list[type]:
    """Return the nearest exported classes that show further members of a class."""
    found = [base for base in kind.__mro__[1:] if any(base is value for value in exported().values())]
    return [base for base in found if not any(base in other.__mro__[1:] for other in found)]


@cache
def members(kind: type) -> tuple[str, ...]:
    """Return the attributes that the reference describes at this class."""
    return tuple(name for name in _public(kind) if name not in shared(kind))


@cache
def shared(kind: type) -> dict[str, str]:
    """Return the methods and properties that one of `HOMES` describes, such as `{"plot": "Collect.plot"}`."""
    return {
        name: f"{home.__name__}.{name}"
        for home in (exported()[f"{PACKAGE}.{each}"] for each in HOMES)
        for name in sorted({*_public(kind)} & {*_public(home)})
        if home is not kind and hasattr(getattr(home, name, None), "__get__")
        if getattr(kind, name, None) is getattr(home, name) and name not in inspect.get_annotations(kind)
    }


@cache
def _public(kind: type) -> tuple[str, ...]:
    """Return the public attributes of a class, except for those that one of its `bases` shows."""
    inherited = {each for base in bases(kind) for each in base.__mro__}
    own = [base for base in kind.__mro__ if is_ours(base) and base not in inherited]
    left_out = {name for base in kind.__mro__ if base not in own for name in _attributes(base)} | internal(kind)
    names = dict.fromkeys(name for base in own for name in _attributes(base))
    return tuple(
        name for name in names if not name.startswith("_") and name not in left_out and not _is_former_name(kind, name)
    )


def _is_former_name(kind: type, name: str) -> bool:
    """Return whether a method is there a second time, by a name that it had before."""
    method = getattr(kind, name, None)
    return inspect.isfunction(method) and method.__name__ != name and hasattr(kind, method.__name__)


def is_ours(kind: type) -> bool:
    """Return whether a class belongs to this package."""
    return kind.__module__.partition(".")[0] == PACKAGE


def _exports(path: str) -> Iterator[tuple[str, Any]]:
    """Yield the names in a module's `__all__`, else those it defines; and the same for modules among them."""
    module = import_module(path)
    own = {name: value for name, value in vars(module).items() if getattr(value, "__module__", path) == path}
    defined = [name for name in own if not name.startswith("_") and not isinstance(own[name], ModuleType)]
    for name in getattr(module, "__all__", defined):
        value = getattr(module, name)
        if isinstance(value, ModuleType) and not callable(value):
            yield from _exports(f"{path}.{name}")
        else:
            yield f"{path}.{name}", value


def _attributes(kind: type) -> list[str]:
    """Return what a class itself declares or defines."""
    return [*inspect.get_annotations(kind), *vars(kind)]


def _promised_by(value: Any) -> Iterator[type]:
    """Yield the classes named by what a function returns, or by the attributes and methods of a class."""
    if inspect.isroutine(value):
        yield from _classes_in(value.__annotations__.get("return"), value)
    elif isinstance(value, type):
        for name in members(value):
            member = inspect.getattr_static(value, name, None)
            function = (
                getattr(member, "fget", None) or getattr(member, "func", None) or getattr(member, "__func__", member)
            )
            if inspect.isfunction(function):
                yield from _classes_in(function.__annotations__.get("return"), function)
        for base in filter(is_ours, value.__mro__):
            methods = (each for each in vars(base).values() if inspect.isfunction(each))
            written = next((each for each in methods if each.__module__.startswith(PACKAGE)), base)
            for name, annotation in inspect.get_annotations(base).items():
                if name in members(value):
                    yield from _classes_in(annotation, written)


def _classes_in(annotation: Any, function: Any) -> Iterator[type]:
    """Yield the classes that an annotation names, in the words of the module in which `function` is written."""
    module = function.__module__
    for name in re.findall(r"[A-Za-z_]\w*", str(annotation)):
        value = getattr(sys.modules[module], name, None)
        if value is None and name in _imports(module):
            value = getattr(import_module(_imports(module)[name]), name, None)
        if isinstance(value, type):
            yield value


@cache
def _imports(module: str) -> dict[str, str]:
    """Return where a module imports its names from, also those that it imports only for type checkers."""
    tree = ast.parse(inspect.getsource(sys.modules[module])) if module.startswith(PACKAGE) else ast.Module([])
    found = [node for node in ast.walk(tree) if isinstance(node, ast.ImportFrom) and node.module]
    return {alias.name: str(node.module) for node in found for alias in node.names}
