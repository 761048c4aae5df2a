"""Whose code a module has."""

from __future__ import annotations

import sys
from functools import cache, lru_cache
from pathlib import Path
from typing import Literal

Origin = Literal["user", "installed", "python", "package"]
"""The user's own files and cells, an installed library, Python's own library, or this package."""

_PACKAGE = __name__.partition(".")[0]


def origin_of(module: object) -> Origin:
    """Return whose code a module has, given its name."""
    return _origin(module) if isinstance(module, str) else "user"


@lru_cache(maxsize=1024)
def _origin(module: str) -> Origin:
    top = module.partition(".")[0]
    if top == _PACKAGE:
        return "user" if module.startswith(f"{_PACKAGE}.examples.") else "package"
    if top == "__main__":
        return "user"
    if top in sys.stdlib_module_names:
        return "python"
    for name in (top, module):  # a package without `__init__.py` has no file
        if isinstance(file := getattr(sys.modules.get(name), "__file__", None), str):
            return "installed" if is_installed(file, name) else "user"
    return "user"


def is_installed(file: str, name: str) -> bool:
    """Return whether an installer has written the file of the module `name`."""
    path = Path(file)
    root = path.parents[min(name.count(".") + (path.stem == "__init__"), len(path.parents) - 1)]
    if {"site-packages", "dist-packages"} & {*path.parts}:
        return True
    # An installer with `--target` writes into any folder, and lists the files there.
    return any(f"\n{path.relative_to(root).as_posix()}," in listed for listed in _installed_files(root))


@cache
def _installed_files(folder: Path) -> tuple[str, ...]:
    return tuple(f"\n{each.read_text('utf-8', 'replace')}" for each in folder.glob("*.dist-info/RECORD"))
