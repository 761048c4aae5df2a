"""Tell the user's source files from those of libraries, and find their names and lines.

Profiles use this, and so do the messages that say at which line a run is blocked. A file counts as the user's unless it
is part of Python, of an installed package, or of this package. A notebook's cell counts as a file.
"""

from __future__ import annotations

import asyncio
import linecache
import os
import site
import sys
import sysconfig
from collections.abc import Iterable, Iterator
from functools import lru_cache, partial
from pathlib import Path
from types import FunctionType, MethodType
from typing import NamedTuple

from streamweave_lab.engine.core.thread_stacks import stacks_of_threads
from streamweave_lab.engine.profiling.stacks import LIBRARY, PACKAGE, SCHEDULER, USER, OwnerRules, Owners
from streamweave_lab.graph.node import Node
from streamweave_lab.helpers.installation import PACKAGE_FOLDER
from streamweave_lab.helpers.platforms.hosts import cell_name
from streamweave_lab.helpers.tracebacks.own_line import CodeOwner, owner_of

_GENERATED_FILES = ("<string>", "<annotation>", "<attrs ", "<cattrs ", "<decorator-gen-", "<makefun-gen-")
"""How the file names of generated code begin, as that of dataclasses. They would tell the user nothing."""


class SourceText(NamedTuple):
    """A file or a notebook's cell."""

    name: str
    lines: list[str]


SENT: dict[str, SourceText] = {}
"""In a worker: the cells and scripts whose functions it was sent, by the file names in their code."""


def source_of(file: str) -> SourceText:
    """Return the source that has this file name in code. It has no lines if they cannot be found."""
    return SENT.get(file) or SourceText(_name_of(file), linecache.getlines(file))


def _name_of(file: str) -> str:
    """Return the name of a source without reading it, which may import a codec."""
    return SENT[file].name if file in SENT else cell_name(file) or Path(file).name


def own_line_of(thread: int, node: Node | None) -> str | None:
    """Return the user's line at which a thread stands, as "shop.py, line 12, in price"; None if it is at none."""
    owners = Owners(owner_rules_for(node))
    # The spot is the innermost line of the user's code on the thread's stack.
    spot = owners.spot_of(stacks_of_threads([thread]).get(thread, ()), is_running=False)
    if spot.code is None:
        return None
    return f"{_name_of(spot.code.co_filename)}, line {spot.line}, in {spot.code.co_name}"


def own_sources(files: Iterable[str]) -> dict[str, SourceText]:
    """Return the sources of those files that are the user's."""
    owners = Owners(owner_rules_for(None))
    return {
        file: source_of(file) for file in files if owners[file] == USER and owner_of(file) is not CodeOwner.COMPILED
    }


@lru_cache(maxsize=256)
def is_library(file: str) -> bool:
    """Return whether a file is part of Python, or of an installed package other than this one."""
    return Owners(owner_rules_for(None))[file] == LIBRARY


def library_folders() -> set[str]:
    """Return the folders of Python's own modules and of installed packages."""
    installed = [folder for folder in (*site.getsitepackages(), site.getusersitepackages()) if folder]  # may be None
    installed += [folder for folder in sys.path if Path(folder).name in ("site-packages", "dist-packages")]
    return {sysconfig.get_path("stdlib"), str(Path(os.__file__).parent), *installed}


def owner_rules_for(node: Node | None) -> OwnerRules:
    """Return pairs of a prefix of file names, and whose code such files are.

    PACKAGE is this package, and SCHEDULER the part of it and of asyncio that calls the nodes. An installed package is
    a LIBRARY, but counts as the USER's if the node's class or functions are from it.
    """
    node_packages = {module.partition(".")[0] for module in _modules_used_by(node, depth=3)}
    node_packages -= {PACKAGE_FOLDER.name, *sys.stdlib_module_names}
    # The first rule that fits counts, so inner folders come before the folders that contain them.
    return (
        *((f"{PACKAGE_FOLDER / folder}{os.sep}", USER) for folder in ("examples", "runbooks")),
        (f"{PACKAGE_FOLDER / 'engine' / 'core'}{os.sep}", SCHEDULER),
        *((str(module.__file__), SCHEDULER) for module in (asyncio.events, asyncio.runners)),
        (f"{PACKAGE_FOLDER}{os.sep}", PACKAGE),
        *((prefix, PACKAGE) for prefix in _GENERATED_FILES),
        *((prefix, USER) for package in sorted(node_packages) for prefix in _path_prefixes_of(package)),
        *((f"{folder}{os.sep}", LIBRARY) for folder in sorted(library_folders())),
        ("<frozen ", LIBRARY),
    )


def _modules_used_by(value: object, depth: int) -> Iterator[str]:
    """Yield the modules of a node's class and of its functions, also of those in its parts, `depth` levels deep."""
    if isinstance(value, partial):
        yield from _modules_used_by(value.func, depth)
    elif isinstance(value, FunctionType | MethodType):
        yield value.__module__ or ""
    elif depth and (isinstance(value, Node) or _is_part_of_operator(value)):
        yield type(value).__module__
        for attribute in list(getattr(value, "__dict__", {}).values()):
            yield from _modules_used_by(attribute, depth - 1)


def _is_part_of_operator(value: object) -> bool:
    """Return whether this is an object of our operators that may hold the user's functions, as an aggregate does."""
    return type(value).__module__.startswith(f"{PACKAGE_FOLDER.name}.operators.")


def _path_prefixes_of(package: str) -> list[str]:
    """Return the folders of an imported package, or the file of a single module."""
    attributes = getattr(sys.modules.get(package), "__dict__", {})
    if "__path__" in attributes:
        return [f"{folder}{os.sep}" for folder in attributes["__path__"]]
    return [attributes["__file__"]] if attributes.get("__file__") else []
