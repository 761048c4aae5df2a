"""Truncate the files of a JSONLinesFile to the lengths that an old savepoint has recorded.

Earlier releases saved `{file name: [size, checksum]}` in the savepoint of a cluster. A rollback to such a savepoint
calls `cut_back`. After a crash, `cut_back` can simply be called again.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from hashlib import sha256
from pathlib import Path
from typing import Any

from streamweave_lab.connectors.files.write.lines.moved_files import count_lines
from streamweave_lab.state.system_files import sync_folder, truncate_durably

_TAIL = 4096
"""The checksum covers this many bytes before the recorded size. It shows whether a file is still the same one."""


def cut_back(files: Sequence[Path], lengths: Mapping[str, Any]) -> tuple[int, Path | None]:
    """Shorten files to their `lengths`, and delete those that `lengths` does not list.

    Returns: (number of lines removed, None). If the checksum of a file does not match, nothing is changed, and the
    result is (0, that file).
    """
    for file in files:
        if file.name in lengths:
            size, checksum = lengths[file.name]
            if _checksum_before(file, size) != checksum:
                return 0, file
    removed = 0
    for file in files:
        size = lengths[file.name][0] if file.name in lengths else 0
        removed += count_lines(file, size).lines
        truncate_durably(file, size)
        if file.name not in lengths:
            file.unlink()
            sync_folder(file.parent)
    return removed, None


def _checksum_before(file: Path, size: int) -> str:
    with file.open("rb") as opened:
        start = opened.seek(max(0, size - _TAIL))
        return sha256(opened.read(size - start)).hexdigest()
