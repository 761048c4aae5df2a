"""Checks that the constructors of sources and sinks share, so that a wrong argument fails when the graph is built."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from contextvars import ContextVar
from pathlib import Path

from streamweave_lab.errors import GraphError
from streamweave_lab.graph.node import Node
from streamweave_lab.helpers.showing import show

_SKIP_FILE_CHECKS = ContextVar("skip_file_checks", default=False)


@contextmanager
def skipping_file_checks() -> Iterator[None]:
    """Switch off `check_file` and `check_folder` inside this block.

    The command `validate` uses this: it checks all files at once afterwards, or builds a graph for another machine.
    """
    token = _SKIP_FILE_CHECKS.set(True)
    try:
        yield
    finally:
        _SKIP_FILE_CHECKS.reset(token)


def check_file(node: Node, path: Path) -> None:
    """Raise OSError if there is no file at `path` to read."""
    if _SKIP_FILE_CHECKS.get():
        return
    if not path.exists():
        raise FileNotFoundError(f"{node!r}: there is no file {path.absolute()}")
    if not path.is_file():
        raise OSError(f"{node!r}: {path.absolute()} is not a regular file")


def check_folder(node: Node, path: Path) -> None:
    """Raise FileNotFoundError if there is no folder for a file at `path`."""
    if not _SKIP_FILE_CHECKS.get() and not path.parent.is_dir():
        raise FileNotFoundError(f"{node!r}: there is no folder {path.parent.absolute()}")


def folder_for(path: Path) -> Path:
    """Return the folder to put before `path`, so that a worker with another working directory finds the same file."""
    return Path() if path.is_absolute() else Path.cwd()


def check_choice(node: Node, argument: str, value: object, choices: Sequence[str]) -> None:
    """Raise GraphError unless the value of an argument is one of the choices."""
    if value not in choices:
        listed = " or ".join(f'"{choice}"' for choice in choices)
        raise GraphError(f"{node!r}: {argument} must be {listed}, not {show(value)}")


def check_limit(node: Node, limit: int | None) -> None:
    """Raise GraphError if the limit is negative."""
    if limit is not None and limit < 0:
        raise GraphError(f"{node!r}: limit is a number of items and cannot be {limit}")
