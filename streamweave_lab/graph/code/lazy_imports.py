"""Names from `lazy import`, which Python 3.15 binds to a placeholder until their first use.

A function must have the same fingerprint before and after that use, and must reach other processes. So the import of
this module also tells pickle to send the imported object for a placeholder, which it would otherwise refuse.
"""

from __future__ import annotations

import copyreg
import types
from contextlib import suppress
from operator import getitem
from typing import Any

_PLACEHOLDER: Any = getattr(types, "LazyImportType", None)


def imported_value(namespace: dict[str, Any], name: str) -> Any:
    """Return the value of a global name, or None. If it is a lazy import, do that first, as its use would."""
    if type(value := namespace.get(name)) is _PLACEHOLDER:
        with suppress(Exception):  # the function may never use it, and otherwise reports the error
            value = namespace[name] = value.resolve()
    return value


def _reduced(placeholder: Any) -> tuple[Any, ...]:
    return getitem, ([placeholder.resolve()], 0)


if _PLACEHOLDER is not None:
    copyreg.pickle(_PLACEHOLDER, _reduced)
