"""List the files of a local folder and its subfolders, for a source whose `path` is that folder.

A `FolderRule` decides which files and subfolders are left out, and gives the reason as a `LeftOut`. The walk does not
descend into a subfolder that is left out. It follows a symbolic link unless that would list files twice.
"""

from __future__ import annotations

import os
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

from streamweave_lab.connectors.files.not_data import FolderRule, LeftOut

Found = tuple[str, LeftOut | None]
"""A path relative to the root, and why it is left out; None if it is read. The path of a subfolder ends in "/"."""


def walk(root: Path, rule: FolderRule) -> Iterator[Found]:
    """Yield the files of a folder, and the subfolders that are left out as a whole, in any order."""
    return _walk(root, "", rule, (root.resolve(),))


def _walk(root: Path, folder: str, rule: FolderRule, walked_roots: tuple[Path, ...]) -> Iterator[Found]:
    """Walk `folder`, a path relative to `root` that is "" or ends in "/".

    `walked_roots` has the real paths of the root and of the links that were followed to get here.
    """
    for entry in _visible_in(root / folder):
        name = folder + entry.name
        is_link = entry.is_symlink()
        is_folder = Path(entry).is_dir() if is_link else entry.is_dir()  # unlike DirEntry, Path tolerates a link loop
        if not is_folder:
            yield name, rule.reason(name, root)
            continue
        name += "/"
        if why := rule.reason(name):
            # The user is told of folders that are left out, unless the reason is BOOKKEEPING. So give that reason to
            # a folder that is empty, or has only this graph's output.
            reasons = (rule.reason(name + each.name, root) for each in _visible_in(Path(entry)))
            has_other_files = any(each is not LeftOut.OUTPUT for each in reasons)
            yield name, why if has_other_files else LeftOut.BOOKKEEPING
        elif not os.access(entry, os.R_OK):
            yield name, LeftOut.DENIED
        elif not is_link:
            yield from _walk(root, name, rule, walked_roots)
        elif _overlaps(target := Path(entry).resolve(), walked_roots):
            yield name, LeftOut.LINK
        else:
            yield from _walk(root, name, rule, (*walked_roots, target))


def _visible_in(folder: Path) -> Iterator[os.DirEntry[str]]:
    """Yield the entries of a folder except hidden ones; nothing if it is gone or may not be read."""
    with suppress(FileNotFoundError, NotADirectoryError, PermissionError), os.scandir(folder) as entries:
        yield from (entry for entry in entries if not entry.name.startswith("."))


def _overlaps(folder: Path, others: tuple[Path, ...]) -> bool:
    """Return whether `folder` lies inside one of the `others`, or contains one."""
    return any(folder.is_relative_to(other) or other.is_relative_to(folder) for other in others)
