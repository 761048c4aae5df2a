"""The names of the files that a sink writes, and which shard answers for which old file."""

from __future__ import annotations

import re
from collections.abc import Collection
from pathlib import Path

from streamweave_lab.connector_base.output_paths import COMPRESSED


def _suffix(path: Path) -> str:
    return "".join(path.suffixes[-2:]) if path.suffix.lower() in COMPRESSED else path.suffix


def _stem(path: Path) -> str:
    return path.name.removesuffix(_suffix(path))


def file_of_shard(path: Path, shard: int) -> Path:
    """Return the file of one of several shards, such as `rows.shard-3.jsonl`."""
    return path.with_name(f"{_stem(path)}.shard-{shard}{_suffix(path)}")


def numbered_file(path: Path, number: int) -> Path:
    """Return a file such as `rows-000002.jsonl`; `path` itself for the number 0."""
    return path.with_name(f"{_stem(path)}-{number:06}{_suffix(path)}") if number else path


def next_number(path: Path) -> int:
    """Return the number after that of the last numbered file."""
    pattern = re.compile(re.escape(_stem(path)) + r"-(\d{6,})" + re.escape(_suffix(path)))
    matches = (pattern.fullmatch(file.name) for file in path.parent.iterdir())
    return max((int(match[1]) for match in matches if match), default=0) + 1


def spare_file(path: Path, writer: str, line: int) -> Path:
    """Return the file for lines whose own file another program has changed."""
    return path.with_name(f"{_stem(path)}-{writer[:8]}-line-{line}{_suffix(path)}")


def files_by_shard(path: Path) -> dict[Path, int | None]:
    """Return the files that sinks for `path` have written, each with its shard; None for a sink in one place."""
    # A number begins with 0, so that a file with a date in its name is never taken for ours.
    middle = r"(?:\.shard-(\d+))?(?:-0\d{5}|-[0-9a-f]{8}-line-\d+)?"
    pattern = re.compile(re.escape(_stem(path)) + middle + re.escape(_suffix(path)))
    matches = ((file, pattern.fullmatch(file.name)) for file in sorted(path.parent.iterdir()))
    return {file: int(match[1]) if match[1] else None for file, match in matches if match and file.is_file()}


def orphans(path: Path, shard: int | None, shards: Collection[int]) -> list[Path]:
    """Return the files of shards on which the sink does not run now. Only the first of `shards` gets them."""
    if not shards or shard not in (None, min(shards)):
        return []
    present: Collection[int | None] = (None,) if shard is None else shards
    return [file for file, owner in files_by_shard(path).items() if owner not in present]


def shards_with_notes(path: Path) -> list[int]:
    """Return the shards that have kept hidden notes next to `path`, also if they have no finished file."""
    pattern = re.compile(rf"\.{re.escape(_stem(path))}\.shard-(\d+){re.escape(_suffix(path))}\.commits")
    return sorted(int(match[1]) for file in path.parent.iterdir() if (match := pattern.fullmatch(file.name)))


def check_no_lines(file: Path) -> str:
    """Return a message if a file that should be new has content, or ""."""
    size = file.stat().st_size if file.is_file() else 0
    if not size:
        return ""
    return (
        f'{file.absolute()} already holds {size} bytes; move it away, or use mode="append" to write after '
        f'them or mode="replace" to overwrite them, or resume the run that wrote them'
    )
