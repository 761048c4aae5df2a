"""Choose the data files that go into a bundle, and name each other file that the graph uses with its remedy.

A file goes along if the code finds it by a path that still leads to it when the folder has moved. It stays behind if
it is live, large or secret, unless the user names it with --include.
"""

from __future__ import annotations

import glob
import os
import re
import sqlite3
from collections.abc import Collection
from contextlib import closing
from pathlib import Path

from streamweave_lab.cli.bundle.folder import is_inside
from streamweave_lab.cli.bundle.secrets import is_secret_file
from streamweave_lab.cli.bundle.uses import Uses
from streamweave_lab.cli.errors import LoadError
from streamweave_lab.config.secrets import Secrets

MAX_BYTES = 100_000_000
"""Of all data together."""

_ELSEWHERE = "put it on the service's machine or volume, and name it by its full path"


def data_files(
    uses: Uses, included: Collection[Path], text: str, secrets: Secrets, warnings: list[str]
) -> dict[str, bytes]:
    """Return the data by its name in the bundle, and add to `warnings`. `text` has all code and settings.

    Relative paths begin at the current folder. Raises: LoadError for a wrong path in `included`.
    """
    if wrong := [place for place in included if not is_inside(place) or not files_at(place)]:
        raise LoadError(f"--include {wrong[0]}: name existing files by a relative path inside {Path.cwd()}")
    # Code finds files from the current folder, or from that of its module. One that it spells out does not move.
    tops = [
        Path(each.file).parents[name.count(".") + bool(each.folders)]
        for name, each in uses.modules.items()
        if each.file
    ]
    spelt_out = re.sub(r"""[\\"']+""", "/", text)  # each folder then ends with a slash, also on Windows
    roots = sorted((root for root in (Path.cwd(), *tops) if f"{root.as_posix()}/" not in spelt_out), reverse=True)
    data = {file.as_posix(): _content(file) for place in included for file in files_at(place)}
    for place, who in uses.read.items():
        root = next((each for each in roots if place.is_relative_to(each)), None)
        found = {(file.relative_to(root) if root else file).as_posix(): file for file in files_at(place)}
        if found and found.keys() <= data.keys():
            continue
        if not is_inside(name := place.relative_to(root) if root else place):
            why = f"its path does not move with the bundle; give a relative one inside {Path.cwd()}, or {_ELSEWHERE}"
        elif place in uses.followed:
            why = f"it is followed, and a copy would get nothing new; {_ELSEWHERE}"
        elif not found:
            why = f"it is missing; correct the path, or {_ELSEWHERE}"
        elif sum(map(len, data.values())) + sum(file.stat().st_size for file in found.values()) > MAX_BYTES:
            why = f"the data would exceed {MAX_BYTES // 10**6} MB; add --include {name}, or {_ELSEWHERE}"
        elif any(is_secret_file(file, secrets) for file in found.values()):
            why = f"it seems to hold a secret; {_ELSEWHERE}, or use a variable. If it holds none, add --include {name}"
        else:
            data |= {key: _content(file) for key, file in found.items()}
            continue
        warnings.append(f"{who} reads {place}, which is not in the bundle: {why}")
    for folder in sorted(filter(os.path.isdir, uses.folders - {*uses.read, *uses.changed})):
        files = (file for file in folder.rglob("[!.]*") if file.is_file() and file.suffix not in (".py", ".pyc"))
        if folder.name.strip(".") and any(file.as_posix() not in data for file in files):
            remedy = f"add --include {folder}" if is_inside(folder) else _ELSEWHERE
            warnings.append(
                f"the code names the folder {folder}, of which files stay behind; if it reads them, {remedy}"
            )
    return data


def _content(file: Path) -> bytes:
    """Return the bytes of a file. A SQLite database that a kernel has open keeps its newest rows in a second one."""
    if not Path(f"{file}-wal").exists():
        return file.read_bytes()
    with closing(sqlite3.connect(file)) as database:
        return database.serialize()


def files_at(place: Path) -> list[Path]:
    """Return the files that a file, folder or pattern stands for. The hidden files of a folder are not data."""
    if place.is_file():
        return [place]
    pattern = f"{glob.escape(str(place))}/**" if place.is_dir() else str(place)
    return sorted(filter(Path.is_file, map(Path, glob.glob(pattern, recursive=True))))  # noqa: PTH207 - it may be absolute
