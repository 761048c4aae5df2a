"""Compile the functions that this package writes as text, because a loop would be slower."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any

GENERATED = str(Path(__file__).with_name("<"))
"""How the file names of these functions begin."""


def generated_function(name: str, source: str, names: Mapping[str, Any]) -> Callable[..., Any]:
    """Return the function `name` that `source` defines, in which `names` are known. No text of the user's may be in it.

    Its file and its module are of this package, so profiles, tracebacks and messages do not take it for the user's.
    """
    known = {**names, "__name__": __name__}
    file = f"{GENERATED}{name}>"
    exec(compile(source, file, "exec"), known)  # noqa: S102 - the callers write it from numbers alone
    function: Callable[..., Any] = known.pop(name)
    return function
