"""Write the files that the command `deploy` has generated into a folder. `files` has the text of each, by its name."""

from __future__ import annotations

from collections.abc import Mapping
from pathlib import Path


def write_files(folder: Path, files: Mapping[str, str]) -> list[Path]:
    """Write the files, replacing older ones, and return their paths in the order of their names. Raises: OSError."""
    folder.mkdir(parents=True, exist_ok=True)
    written = []
    for name, text in sorted(files.items()):
        path = folder / name
        path.write_text(text, encoding="utf-8", newline="\n")
        written.append(path)
    return written


def other_files(folder: Path, files: Mapping[str, str]) -> list[Path]:
    """Return the files in the folder that may be left from an earlier call: same suffixes, but not in `files`."""
    endings = {Path(name).suffix for name in files}
    return sorted(path for path in folder.iterdir() if path.suffix in endings and path.name not in files)
