"""Find the user's own line in a traceback. The debugger, the kinds of errors, the Status and the logs all name it.

Only the names of files decide, because many tracebacks arrive as text, from a worker or from a record. Not every name
is a path: Cython gives one that is relative to its project, and generated code has one such as "<string>".
"""

from __future__ import annotations

import os
import re
import sys
from collections.abc import Sequence
from enum import Enum, auto
from functools import lru_cache
from pathlib import Path
from types import TracebackType

from streamweave_lab.helpers.installation import PACKAGE, PACKAGE_FOLDER

_TYPED_IN = ("<stdin", "<python-input", "<ipython-input", "<console", "<input", "<timed ", "<magic-", "<doctest ")
"""How the names of code begin that the user has typed at a prompt or in a cell."""
_COMPILED = (".pyx", ".pxd", ".pxi", ".c", ".cc", ".cpp", ".h")
_PACKAGE_FOLDER = f"{PACKAGE_FOLDER.as_posix()}/"
_PYTHON_FOLDER = f"{Path(os.__file__).parent.as_posix()}/"
_OTHER_PYTHON = re.compile(r"/lib(64)?/python3\.\d+t?/")
_INSTALLED = re.compile(r".*/(site|dist)-packages/[^/]+")
"""Matches a path up to the folder of its installed package."""
_FRAME = re.compile(r'^[ |]*File "([^"\n]+)", line (\d+), in (.+)', re.MULTILINE)
_MAX_FRAMES = 100
"""An error that is raised again for each item has an ever longer traceback."""


class CodeOwner(Enum):
    """Whose code a frame runs."""

    PACKAGE = auto()
    STANDARD_LIBRARY = auto()
    THIRD_PARTY = auto()
    COMPILED = auto()
    """Code of Cython or C, in whose frames a debugger finds no variables."""
    GENERATED = auto()
    """Code without a source, such as the methods of a dataclass, or text that `eval` runs."""
    USER = auto()


def owner_of(file: str) -> CodeOwner:
    """Return whose code has this file name."""
    return CodeOwner.USER if file == "<string>" and sys.argv[:1] == ["-c"] else _owner_of(file)


@lru_cache(maxsize=1024)
def _owner_of(file: str) -> CodeOwner:
    path = file.replace("\\", "/")
    if path.startswith("<frozen "):
        return CodeOwner.STANDARD_LIBRARY
    if path.startswith("<"):
        return CodeOwner.USER if path.startswith(_TYPED_IN) else CodeOwner.GENERATED
    if path.endswith(_COMPILED):
        return CodeOwner.COMPILED
    exists = os.path.exists(file)  # noqa: PTH110 - that of Path raises for a name that is too long
    if path.startswith(_PACKAGE_FOLDER) or (f"/{PACKAGE}/" in path and not exists):  # or that of another machine
        # The examples and runbooks use the package as a user's program does.
        return CodeOwner.USER if re.search(f"/{PACKAGE}/(examples|runbooks)/", path) else CodeOwner.PACKAGE
    if _INSTALLED.match(path):
        return CodeOwner.THIRD_PARTY
    if path.startswith(_PYTHON_FOLDER) or _OTHER_PYTHON.search(path):
        return CodeOwner.STANDARD_LIBRARY
    if exists:
        return CodeOwner.USER
    folder, slash, _ = path.partition("/")
    if slash and folder in sys.modules and _INSTALLED.match(_path_of_module(folder)):  # Cython also compiles .py files
        return CodeOwner.COMPILED
    return CodeOwner.USER if path.endswith((".py", ".ipynb")) else CodeOwner.GENERATED


def _path_of_module(name: str) -> str:
    return str(getattr(sys.modules[name], "__file__", "")).replace("\\", "/")


def own_index(files: Sequence[str]) -> int | None:
    """Return which frame has the user's line, given the file of each frame, the outermost first.

    That is the innermost frame of the user's files and cells. Without one, the function that this package has called
    counts as the user's, because it may be installed or made by `exec`. Return None if there is no such function.
    """
    owners = list(map(owner_of, files))
    if CodeOwner.USER in owners:
        return len(owners) - 1 - owners[::-1].index(CodeOwner.USER)
    called = [
        file for file, owner in zip(files, owners, strict=True) if owner in (CodeOwner.THIRD_PARTY, CodeOwner.GENERATED)
    ]
    if not called:
        return None
    return max(index for index, file in enumerate(files) if _library_of(file) == _library_of(called[0]))


def _library_of(file: str) -> str:
    """Return the folder of the installed package that has a file; the file itself if there is none."""
    found = _INSTALLED.match(file.replace("\\", "/"))
    return found[0] if found else file


def file_of(entry: TracebackType) -> str:
    """Return the file name of a frame. The methods of a dataclass get another than the program of `python -c`."""
    code = entry.tb_frame.f_code
    return "<dataclass>" if code.co_qualname.startswith("__create_fn__") else code.co_filename


def own_place(error: BaseException) -> tuple[str, int]:
    """Return the file and line of the user's code that led to an error; else where it was raised, or "" and 0."""
    files: list[str] = []
    entries: list[TracebackType] = []
    entry = error.__traceback__
    while entry is not None and len(entries) < _MAX_FRAMES:
        files.append(file_of(entry))
        entries.append(entry)
        entry = entry.tb_next
    if not entries:
        return "", 0
    index = _index_or_last(tuple(files))
    return files[index], entries[index].tb_lineno


@lru_cache(maxsize=256)  # a node may refuse every item
def _index_or_last(files: tuple[str, ...]) -> int:
    index = own_index(files)
    return len(files) - 1 if index is None else index


def frames_in(traceback: str) -> list[tuple[str, int, str]]:
    """Return the file, line and function of the frames in the text of a traceback, down to the user's line, if any."""
    return [(frame[1], int(frame[2]), frame[3]) for frame in _down_to_own(traceback)]


def end_of(traceback: str, limit: int) -> str:
    """Return at most `limit` characters: the end of a traceback's text, after the user's line if that is further up."""
    frames = _down_to_own(traceback) if len(traceback) > limit else []
    if not frames or frames[-1].start() >= len(traceback) - limit:
        return traceback[-limit:]
    place, *following = traceback[frames[-1].start() :].split("\n", 2)[:2]
    source = [line for line in following if not _FRAME.match(line)]
    head = "\n".join([place, *source])[: limit // 4] + "\n  …\n"
    return head + traceback[len(head) - limit :]


def _down_to_own(traceback: str) -> list[re.Match[str]]:
    frames = list(_FRAME.finditer(traceback))
    return frames[: _index_or_last(tuple(frame[1] for frame in frames)) + 1]
