"""Tell whose code a module is: the user's, an installed library's, Python's, or this package's.

Code that inspects functions and classes asks this, because it follows the user's code and treats the rest as given.
"""

from __future__ import annotations

import sys
from functools import cache, lru_cache
from pathlib import Path
from typing import Literal

from streamweave_lab.helpers.installation import PACKAGE

Origin = Literal["user", "installed", "python", "package"]
"""The user's own files and cells, an installed library, Python's own library, or this package."""

MODULE_PREFIX = f"{PACKAGE}."


def is_package_module(module: str) -> bool:
    """Return whether the module of this name lies inside this package. Unlike in `origin_of`, the examples count."""
    return module.startswith(MODULE_PREFIX)


def origin_of(module: object) -> Origin:
    """Return whose code a module is, given its name. The examples, and code without a module, count as the user's."""
    return _origin(module) if isinstance(module, str) else "user"


@lru_cache(maxsize=1024)
def _origin(module: str) -> Origin:
    top_package = module.partition(".")[0]
    if top_package == PACKAGE:
        return "user" if module.startswith(f"{PACKAGE}.examples.") else "package"
    if top_package == "__main__":
        return "user"
    if top_package in sys.stdlib_module_names:
        return "python"
    for name in (top_package, module):  # the top package has no file if it lacks an `__init__.py`
        if isinstance(file := getattr(sys.modules.get(name), "__file__", None), str):
            return "installed" if is_installed(file, name) else "user"
    return "user"


def is_installed(file: str, name: str) -> bool:
    """Return whether an installer has written the file of the module `name`."""
    path = Path(file)
    # Go up to the folder from which the module was imported: one level for each package around the file.
    levels = name.count(".")
    if path.stem == "__init__":
        levels += 1
    root = path.parents[min(levels, len(path.parents) - 1)]
    if {"site-packages", "dist-packages"} & {*path.parts}:
        return True
    # An installer with `--target` writes into any folder, and lists the files in a RECORD there: "path,hash,size".
    return any(f"\n{path.relative_to(root).as_posix()}," in record for record in _record_texts(root))


@cache
def _record_texts(folder: Path) -> tuple[str, ...]:
    """Return the RECORD file of each distribution in a folder, with a line end before its first line too."""
    return tuple(f"\n{each.read_text('utf-8', 'replace')}" for each in folder.glob("*.dist-info/RECORD"))
