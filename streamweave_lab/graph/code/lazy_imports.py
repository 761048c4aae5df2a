"""Names from `lazy import`, which Python 3.15 binds to a placeholder until their first use.

Reading a function's definition does these imports. So its fingerprint is the same before and after that use, and it can
be pickled, which a placeholder cannot.
"""

from __future__ import annotations

import sys
import types
from collections.abc import Collection
from contextlib import suppress
from typing import Any

_PLACEHOLDER = getattr(types, "LazyImportType", None)


def imported_value(namespace: dict[str, Any], name: str, attributes: Collection[str]) -> Any:
    """Return the value of a global name, or None. First do its lazy import, and those of submodules in `attributes`."""
    value: Any = namespace.get(name)
    with suppress(Exception):  # the function may never use it, and otherwise reports the error
        if type(value) is _PLACEHOLDER:
            value = namespace[name] = value.resolve()
        if _PLACEHOLDER is not None and type(value) is types.ModuleType:
            _import_submodules(value, attributes)
    return value


def _import_submodules(module: types.ModuleType, attributes: Collection[str]) -> None:
    """After `lazy import a.b.c`, each of the three is imported only when it is used."""
    waiting = [f"{name}." for name in [*getattr(sys, "lazy_modules", ())] if name.startswith(module.__name__)]
    for attribute in attributes:
        if any(name.startswith(f"{module.__name__}.{attribute}.") for name in waiting):
            inner = getattr(module, attribute)
            if type(inner) is types.ModuleType and inner.__name__ == f"{module.__name__}.{attribute}":
                _import_submodules(inner, attributes)
