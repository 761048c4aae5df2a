"""Lists the classes and functions that a program could let state refer to, by the module that defines them."""

from __future__ import annotations

from types import FunctionType

from tests.promises.names import PACKAGE, PLACES, exported, followed, members, thing


def stored_names(*, with_core: bool = True) -> list[str]:
    """Return the `module:name` of every class and function that programs reach and Python finds by name."""
    public = [value for module in PLACES.values() for _, value in exported(module)]
    found: dict[str, type] = {}
    for value in public:
        thing(value, found)
    seen: set[str] = set()
    while new := followed(found, with_core=with_core) - seen:
        seen |= new
        for name in new:
            members(found[name], frozenset(), found)
    classes = [found[name] for name in seen]
    functions = [value for value in public if isinstance(value, FunctionType)]
    names = {f"{value.__module__}:{value.__qualname__}" for value in (*classes, *functions)}
    return sorted(name for name in names if name.startswith(PACKAGE) and "<locals>" not in name)
