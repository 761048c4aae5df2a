"""What a process can cheaply find out about itself, for those who ask later why it died."""

from __future__ import annotations

import mmap
from contextlib import suppress
from pathlib import Path

_NO_LIMIT = 1 << 60


def memory_bytes() -> int | None:
    """Return the resident memory of this process; None if the system does not tell."""
    with suppress(OSError, ValueError, IndexError):
        return int(Path("/proc/self/statm").read_bytes().split()[1]) * mmap.PAGESIZE
    return None


def memory_limit_bytes() -> int | None:
    """Return the memory limit of this process's container or service; None if none is known."""
    files = ["/sys/fs/cgroup/memory.max", "/sys/fs/cgroup/memory/memory.limit_in_bytes"]
    with suppress(OSError, ValueError):
        groups = Path("/proc/self/cgroup").read_text().splitlines()
        files += [f"/sys/fs/cgroup{line[3:]}/memory.max" for line in groups if line.startswith("0::")]
    limits = [_NO_LIMIT]
    for file in files:
        with suppress(OSError, ValueError):  # it says "max" if there is no limit
            limits.append(int(Path(file).read_bytes()))
    return min(limits) if min(limits) < _NO_LIMIT else None
