"""Whose code a file is, what people call it, and the text of its lines."""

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

from streamweave_lab.engine.profiling.stacks import CALLER, LIBRARY, PACKAGE, USER, Owners, Places, stack_of
from streamweave_lab.graph.node import Node

_PACKAGE = Path(__file__).parents[2]
_GENERATED = ("<string>", "<annotation>", "<attrs ", "<cattrs ", "<decorator-gen-", "<makefun-gen-")
"""Code whose names would tell the user nothing."""


class Source(NamedTuple):
    """A file or a notebook's cell."""

    name: str
    lines: list[str]


SENT: dict[str, Source] = {}
"""In a worker: the cells and scripts whose functions it was sent, by the file names in their code."""


def source_of(file: str) -> Source:
    """Return the source that has this file name in code. It has no lines if they cannot be found."""
    if file in SENT:
        return SENT[file]
    shell = getattr(sys.modules.get("IPython"), "get_ipython", lambda: None)()
    cell = getattr(getattr(shell, "compile", None), "format_code_name", lambda _: None)(file)
    name = f"cell {cell[1].removeprefix('In').strip()}" if cell else Path(file).name
    return Source(name, linecache.getlines(file))


def own_line_of(thread: int, node: Node | None) -> str | None:
    """Return the user's line at which a thread stands, as "shop.py, line 12, in price"; None if it is at none."""
    code, line, *_ = Owners(places_for(node)).spot_of(stack_of(sys._current_frames().get(thread)), is_running=False)
    return None if code is None else f"{source_of(code.co_filename).name}, line {line}, in {code.co_name}"


def own_sources(files: Iterable[str]) -> dict[str, Source]:
    """Return the sources of those files that are the user's."""
    owners = Owners(places_for(None))
    return {file: source_of(file) for file in files if owners[file] == USER}


@lru_cache(maxsize=256)
def is_library(file: str) -> bool:
    """Return whether a file is part of Python, or of an installed package other than this one."""
    return Owners(places_for(None))[file] == LIBRARY


def places_for(node: Node | None) -> Places:
    """Return whose code is where. An installed package is the user's if the node's class or functions are from it."""
    installed = [*site.getsitepackages(), site.getusersitepackages()]
    installed += [folder for folder in sys.path if Path(folder).name in ("site-packages", "dist-packages")]
    libraries = {sysconfig.get_path("stdlib"), str(Path(os.__file__).parent), *installed}
    packages = {name.partition(".")[0] for name in _modules_in(node, 3)} - {_PACKAGE.name, *sys.stdlib_module_names}
    return (
        *((f"{_PACKAGE / folder}{os.sep}", USER) for folder in ("examples", "runbooks")),
        (f"{_PACKAGE / 'engine' / 'core'}{os.sep}", CALLER),
        *((str(module.__file__), CALLER) for module in (asyncio.events, asyncio.runners)),
        *((start, PACKAGE) for start in (f"{_PACKAGE}{os.sep}", *_GENERATED)),
        *((start, USER) for package in sorted(packages) for start in _files_of(package)),
        *((f"{folder}{os.sep}", LIBRARY) for folder in sorted(libraries)),
        ("<frozen ", LIBRARY),
    )


def _modules_in(held: object, depth: int) -> Iterator[str]:
    """Yield the modules of a node's class and of the functions that it has, also in its parts, such as a fold."""
    if isinstance(held, partial):
        yield from _modules_in(held.func, depth)
    elif isinstance(held, FunctionType | MethodType):
        yield held.__module__ or ""
    elif depth and (isinstance(held, Node) or type(held).__module__.startswith(f"{_PACKAGE.name}.operators.")):
        yield type(held).__module__
        for part in tuple(getattr(held, "__dict__", {}).values()):
            yield from _modules_in(part, depth - 1)


def _files_of(package: str) -> list[str]:
    found = getattr(sys.modules.get(package), "__dict__", {})
    if "__path__" in found:
        return [f"{folder}{os.sep}" for folder in found["__path__"]]
    return [found["__file__"]] if found.get("__file__") else []
