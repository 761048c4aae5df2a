"""List a local folder with its subfolders, without entering those that are left out."""

from __future__ import annotations

import os
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

from streamweave_lab.connectors.files.not_data import FolderRule, LeftOut

Found = tuple[str, LeftOut | None]
"""A path inside a folder, and why it is not read. That of a subfolder ends in "/"."""


def walk(root: Path, rule: FolderRule) -> Iterator[Found]:
    """Yield the files of a folder, and the subfolders that are left out as a whole, in any order."""
    return _walk(root, "", rule, (root.resolve(),))


def _walk(root: Path, folder: str, rule: FolderRule, tops: tuple[Path, ...]) -> Iterator[Found]:
    """`tops` has the real paths of the root and of the links that lead here. A link into them would double files."""
    for entry in _visible_in(root / folder):
        name = folder + entry.name
        is_link = entry.is_symlink()
        if not (Path(entry).is_dir() if is_link else entry.is_dir()):
            yield name, rule.reason(name, root)
            continue
        name += "/"
        if why := rule.reason(name):
            reasons = (rule.reason(name + each.name, root) for each in _visible_in(Path(entry)))
            is_worth_a_word = any(each is not LeftOut.OUTPUT for each in reasons)
            yield name, why if is_worth_a_word else LeftOut.BOOKKEEPING
        elif not os.access(entry, os.R_OK):
            yield name, LeftOut.DENIED
        elif not is_link:
            yield from _walk(root, name, rule, tops)
        elif _overlaps(target := Path(entry).resolve(), tops):
            yield name, LeftOut.LINK
        else:
            yield from _walk(root, name, rule, (*tops, target))


def _visible_in(folder: Path) -> Iterator[os.DirEntry[str]]:
    with suppress(FileNotFoundError, NotADirectoryError, PermissionError), os.scandir(folder) as entries:
        yield from (entry for entry in entries if not entry.name.startswith("."))


def _overlaps(folder: Path, others: tuple[Path, ...]) -> bool:
    return any(folder.is_relative_to(other) or other.is_relative_to(folder) for other in others)
