"""Recognise the folders of Delta and Iceberg tables, so that file sources and sinks can lead to the right node.

Such a table is a folder of Parquet files with a *log*, which says which of them belong to it. The other files hold
deleted and older rows, and no reader sees a file that the log does not name.

A folder is a text with "/" as the separator: an absolute local path, or a path in an object store, such as
"bucket/sales". The caller supplies `names_in`, which lists one folder. A search asks it twice for each level.
"""

from __future__ import annotations

import os
import posixpath
import re
from collections import defaultdict
from collections.abc import Callable, Collection, Iterable, Iterator
from contextlib import suppress
from pathlib import Path
from typing import Any, NamedTuple

NamesIn = Callable[[str], Iterable[str]]
"""Returns the names in a folder, without their path. FileNotFoundError and PermissionError count as no names."""

_LOGS = (
    ("Delta", "_delta_log", re.compile(r"\d{20}\.(?:json|checkpoint\..+)")),
    ("Iceberg", "metadata", re.compile(r"(?:v\d+|\d+-[-0-9a-f]{36})(?:\.gz)?\.metadata\.json(?:\.gz)?")),
)
"""For each kind of table, the subfolder with its log, and the names of the files that record a commit."""
_FEW_FOLDERS = 4
"""With more folders than this, one listing of the whole tree needs fewer requests than a look into each."""


class LakeFolder(NamedTuple):
    """The folder of a table."""

    kind: str
    """Either "Delta" or "Iceberg"."""
    root: str
    """The folder that has the log."""

    def refusal_to_read(self, place: object, node_name: str) -> str:
        """Return why a file source may not read `place`, and the remedy."""
        remedy = f"use c.Delta({node_name!r}, {self.root!r})"
        if self.kind == "Iceberg":
            remedy = f"scan it with pyiceberg, as in sw.Replay({node_name!r}, table.scan().to_arrow())"
        table = f"the {self.kind} table {self.root}"
        return f"{place} has files of {table}, which also hold deleted and older rows; {remedy}"

    def refusal_to_write(self, place: object, node_name: str) -> str:
        """Return why a file sink may not write `place`, and the remedy."""
        arguments = repr(self.root) if self.kind == "Delta" else 'catalog, "namespace.table"'
        return (
            f"{place} is in the {self.kind} table {self.root}, whose readers would never see these rows; "
            f"use c.{self.kind}Table({node_name!r}, {arguments}), or write to another folder"
        )


def table_around(folder: str, names_in: NamesIn) -> LakeFolder | None:
    """Return the table that `folder` is, or lies in. The folder itself need not exist."""
    return _first_table([folder], names_in)


def local_table_around(*folders: Path) -> LakeFolder | None:
    """Return a table that one of these local folders is, or lies in. Links are followed."""
    return _first_table((Path(os.path.realpath(each)).as_posix() for each in folders), os.listdir)


def remote_table_around(system: Any, top: str, folders: Collection[str]) -> LakeFolder | None:
    """Return a table that one of the `folders` in an fsspec file system is, or lies in. All are in the folder `top`."""
    tree: dict[str, list[str]] = defaultdict(list)
    if has_many := len(folders) > _FEW_FOLDERS:
        depth = max(folder.count("/") for folder in folders) - top.count("/") + 2  # down to the files of a log
        for path in system.find(top, maxdepth=depth):
            tree[posixpath.dirname(path)].append(posixpath.basename(path))

    def names_in(folder: str) -> Iterable[str]:
        if has_many and folder.startswith(f"{top}/"):
            return tree[folder]
        # For a folder that does not exist, `ls` of s3fs would list all of its parent.
        return map(posixpath.basename, system.ls(folder, detail=False) if system.isdir(folder) else ())

    return _first_table(folders, names_in)


def _first_table(folders: Iterable[str], names_in: NamesIn) -> LakeFolder | None:
    """Return the first table around one of the folders. A parent that several of them share is looked at once."""
    for root in dict.fromkeys(root for folder in folders for root in _with_parents(folder)):
        for kind, log, commit_name in _LOGS:
            with suppress(FileNotFoundError, NotADirectoryError, PermissionError):
                if any(map(commit_name.fullmatch, names_in(f"{root}/{log}"))):
                    return LakeFolder(kind, root)
    return None


def _with_parents(folder: str) -> Iterator[str]:
    """Yield "a/b/c", "a/b" and "a"."""
    folder = folder.rstrip("/")
    while folder:
        yield folder
        folder = folder.rpartition("/")[0]
