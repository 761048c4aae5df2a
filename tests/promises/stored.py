"""What `stored/VERSION/` keeps: archives of runs, and what the package promised as JSON, one thing a line."""

import json
import os
import tarfile
from pathlib import Path
from typing import Any

import pytest

STORED = Path(__file__).parent / "stored"
NEWEST = "ea419fc"

FOLDER_MARK = b"<the folder of the job>"
"""Stands for the working directory in the stored journals of JSONLinesFile, which have absolute paths."""


def versions_with(file: str) -> list[str]:
    """Return the commits of which that file is stored."""
    return sorted(path.parent.name for path in STORED.glob(f"*/{file}"))


def example(*values: str, long: bool) -> Any:
    """Return parameters of a test. Those that repeat the path of others are `long`."""
    return pytest.param(*values, marks=[pytest.mark.long] if long else [])


def read(name: str, version: str = "e9cfeba") -> Any:
    """Return the stored description `name`; by default that of the first version."""
    return json.loads((STORED / version / f"{name}.json").read_text(encoding="utf-8"))


def unpack(version: str, name: str, folder: str = "run") -> None:
    """Put the files of one folder of the archive `name` into the working directory."""
    with tarfile.open(STORED / version / f"{name}.tar.xz") as packed:
        for member in packed:
            if member.name.startswith(f"{folder}/"):
                file = Path(member.name).relative_to(folder)
                file.parent.mkdir(parents=True, exist_ok=True)
                file.write_bytes(packed.extractfile(member).read().replace(FOLDER_MARK, os.fsencode(Path.cwd())))
                os.utime(file, (member.mtime, member.mtime))


def extract_all(packed: tarfile.TarFile, folder: Path = Path()) -> None:
    """Put all files of an archive into a folder."""
    packed.extraction_filter = getattr(tarfile, "data_filter", None)  # Python has it since 3.11.4
    packed.extractall(folder)


def as_text(value: Any, indent: str = "") -> str:
    """Write plain data as JSON. A dict within which there is no other stands on one line."""
    if not isinstance(value, dict) or not any(isinstance(each, dict) for each in value.values()):
        return json.dumps(value, ensure_ascii=False)
    lines = [f"{indent} {json.dumps(key)}: {as_text(each, indent + ' ')}" for key, each in value.items()]
    return "{\n" + ",\n".join(lines) + f"\n{indent}}}"
