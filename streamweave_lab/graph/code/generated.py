"""Compile the functions that this package generates as source text.

A few hot loops are faster if they are written out for their case, such as for a row with exactly five columns.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from functools import lru_cache
from pathlib import Path
from types import CodeType
from typing import Any, cast

GENERATED = str(Path(__file__).with_name("<"))
"""The prefix of the made-up file names of these functions, which look like "<this folder>/<dicts>"."""


def generated_function(name: str, source: str, names: Mapping[str, Any]) -> Callable[..., Any]:
    """Return the function `name` that `source` defines, with `names` as its globals.

    `source` is executed, so it must contain no text from the user. The function's file and module are of this package,
    so profiles, tracebacks and messages do not take it for the user's.
    """
    namespace = {**names, "__name__": __name__}
    exec(_compiled(name, source), namespace)  # noqa: S102 - the callers write it from numbers alone
    function = namespace.pop(name)
    function.__code__ = function.__code__.replace()  # its own copy, because Python adapts code to the values it meets
    return cast("Callable[..., Any]", function)


@lru_cache(maxsize=256)
def _compiled(name: str, source: str) -> CodeType:
    return compile(source, f"{GENERATED}{name}>", "exec")
