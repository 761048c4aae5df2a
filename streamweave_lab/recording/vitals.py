"""Read this process's memory use and limit on Linux. They are recorded, to explain a later kill for lack of memory."""

from __future__ import annotations

import mmap
from contextlib import suppress
from pathlib import Path

_NO_LIMIT = 1 << 60
"""Version 1 of cgroups reports "no limit" as a number above this."""


def memory_bytes() -> int | None:
    """Return the resident memory of this process; None if the system does not tell."""
    with suppress(OSError, ValueError, IndexError):
        resident_pages = int(Path("/proc/self/statm").read_bytes().split()[1])
        return resident_pages * mmap.PAGESIZE
    return None


def memory_limit_bytes() -> int | None:
    """Return the memory limit of this process's container or service; None if none is known."""
    files = ["/sys/fs/cgroup/memory.max", "/sys/fs/cgroup/memory/memory.limit_in_bytes"]
    with suppress(OSError, ValueError):
        groups = Path("/proc/self/cgroup").read_text().splitlines()
        own_groups = [line.removeprefix("0::") for line in groups if line.startswith("0::")]  # version 2 of cgroups
        files += [f"/sys/fs/cgroup{group}/memory.max" for group in own_groups]
    limits = [_NO_LIMIT]
    for file in files:
        with suppress(OSError, ValueError):  # it says "max" if there is no limit
            limits.append(int(Path(file).read_bytes()))
    return min(limits) if min(limits) < _NO_LIMIT else None
