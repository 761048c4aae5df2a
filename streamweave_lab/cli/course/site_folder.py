"""Put a built site into the teacher's folder, without losing anything that the teacher has added or edited there.

A site lists its own files in the format of `sha256sum`. A later build replaces only files that match this list.
"""

from __future__ import annotations

import shutil
from collections.abc import Iterable
from hashlib import sha256
from pathlib import Path

from streamweave_lab.cli.errors import LoadError
from streamweave_lab.helpers.showing import some_of

_LIST = "streamweave-site.sha256"
_WITHOUT_CONTENT = (".DS_Store", "._*", ".directory", "Thumbs.db", "desktop.ini", ".nojekyll")
"""Files that may be lost: file managers leave them everywhere, and the last is an empty mark for GitHub Pages."""


def move_site(site: Path, folder: Path) -> None:
    """Move the entries of `site` into `folder`. Raises: LoadError from `check_replaceable`; OSError."""
    names = [entry.name for entry in site.iterdir()]
    check_replaceable(folder, names)
    lines = [_line_of(file, site) for file in _files_below(site, names)]
    folder.mkdir(parents=True, exist_ok=True)
    for name in names:
        if (folder / name).is_dir():
            shutil.rmtree(folder / name)
        shutil.move(site / name, folder / name)
    (folder / _LIST).write_text("".join(f"{line}\n" for line in lines), encoding="utf-8")


def check_replaceable(folder: Path, names: Iterable[str]) -> None:
    """Check that these entries of `folder` have only a site's unchanged files. Raises: LoadError; OSError."""
    listed = set((folder / _LIST).read_text(encoding="utf-8").splitlines()) if (folder / _LIST).exists() else set()
    others = [file for file in _files_below(folder, names) if _line_of(file, folder) not in listed]
    if others:
        named = some_of([file.relative_to(folder).as_posix() for file in others], 5)
        raise LoadError(
            f"the site would replace your own or edited files in {folder}: {named}; move them away, or name another "
            "folder with --to. To publish edited lessons, keep them in a folder of their own, and give it as --lessons"
        )


def _files_below(folder: Path, names: Iterable[str]) -> list[Path]:
    """Return the files of these entries."""
    paths = (path for name in names for path in (folder / name, *(folder / name).rglob("*")))
    return sorted(path for path in paths if path.is_file() and not any(map(path.match, _WITHOUT_CONTENT)))


def _line_of(file: Path, folder: Path) -> str:
    return f"{sha256(file.read_bytes()).hexdigest()}  {file.relative_to(folder).as_posix()}"
