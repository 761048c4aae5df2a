"""Make and recognise the names of the files that a file sink writes.

For the path `rows.jsonl` these are:

    rows.jsonl                      the file of a sink that runs in one place
    rows.shard-3.jsonl              the file of shard 3; a shard is one copy of the graph in a cluster
    rows-000002.jsonl               a numbered file, if the sink has a limit of size, rows or age
    rows-1a2b3c4d-line-500.jsonl    a spare file, for lines whose own file another program has changed

A shard's numbered and spare files have both parts, as in `rows.shard-3-000002.jsonl`.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable
from pathlib import Path

from streamweave_lab.connector_base.output_paths import COMPRESSED


def _suffix(path: Path) -> str:
    """Return the suffix of the format together with that of a compression, such as ".csv.gz"."""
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
    """Return the file in which `writer` puts its lines from number `line` on, if their own file was changed.

    `writer` is the name of the sink in one run.
    """
    return path.with_name(f"{_stem(path)}-{writer[:8]}-line-{line}{_suffix(path)}")


def files_by_shard(path: Path) -> dict[Path, int | None]:
    """Return the files that sinks for `path` have written, each with its shard; None for a sink in one place."""
    shard = r"(?:\.shard-(\d+))?"
    # A number must begin with 0, so that a file with a date in its name is never taken for ours.
    numbered_or_spare = r"(?:-0\d{5}|-[0-9a-f]{8}-line-\d+)?"
    pattern = re.compile(re.escape(_stem(path)) + shard + numbered_or_spare + re.escape(_suffix(path)))
    shard_by_file: dict[Path, int | None] = {}
    for file in sorted(path.parent.iterdir()):
        match = pattern.fullmatch(file.name)
        if match and file.is_file():
            shard_by_file[file] = int(match[1]) if match[1] else None
    return shard_by_file


def orphans(path: Path, shard: int | None, shards: Collection[int]) -> list[Path]:
    """Return the "orphans" that the caller is responsible for: old files that belong to no current copy of the sink.

    The sink runs on `shards` now, and the caller is its copy on `shard`. Only the lowest shard gets the orphans; the
    others get none. `shard` is None if the sink runs in one place; then the files of all shards are orphans.
    """
    if not shards or shard not in (None, min(shards)):
        return []
    current: Collection[int | None] = (None,) if shard is None else shards
    return [file for file, owner in files_by_shard(path).items() if owner not in current]


def shards_with_notes(path: Path) -> list[int]:
    """Return the shards that have a hidden bookkeeping folder next to `path`, also if they have no finished file."""
    pattern = re.compile(rf"\.{re.escape(_stem(path))}\.shard-(\d+){re.escape(_suffix(path))}\.commits")
    return sorted(int(match[1]) for file in path.parent.iterdir() if (match := pattern.fullmatch(file.name)))


def check_all_empty(files: Iterable[Path]) -> str:
    """Return the message with which mode="new" refuses the first of `files` that has content, or "" if none has."""
    for file in files:
        size = file.stat().st_size if file.is_file() else 0
        if size:
            return (
                f'{file.absolute()} already holds {size} bytes; move it away, or use mode="append" to write after '
                f'them or mode="replace" to overwrite them, or resume the run that wrote them'
            )
    return ""
