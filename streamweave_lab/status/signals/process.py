"""Read the memory and processor time of this process, and the limit of its memory that leaves the least room.

Each limit has its own measure. A cgroup counts all its processes, but not the cache that the kernel frees before it
kills one. RLIMIT_AS counts the address space, and RLIMIT_DATA its private, writable part. Dask counts resident memory.
The machine allows what the process has and what is still available, without swap.

Linux tells all that in files. Other systems have only the last two limits, and need psutil for any figure of memory.
"""

from __future__ import annotations

import mmap
import os
import socket
from collections.abc import Iterator
from contextlib import suppress
from functools import lru_cache
from pathlib import Path, PurePosixPath
from typing import NamedTuple

from streamweave_lab.helpers.clock import SYSTEM_CLOCK
from streamweave_lab.status.document import Status
from streamweave_lab.status.signals.figures import Limit, ProcessStatus

_ROOT = Path("/")
_FRESH_SECONDS = 0.5
_CGROUPS_FRESH_SECONDS = 10.0
_NO_LIMIT = 1 << 60
"""Version 1 of cgroups reports "no limit" as a number above this."""
_UNREADABLE = (OSError, ValueError, LookupError)
_REMEDIES = {
    "cgroup": "raise the memory limit of its container or service",
    "rlimit": "raise the limit that ulimit -v or ulimit -d has set",
    "dask": "raise the worker's --memory-limit, or add a worker",
    "machine": "free memory on the machine, or use a larger one",
}


class _Use(NamedTuple):
    limited_by: str
    used: int
    most: int


class _CgroupFiles(NamedTuple):
    mount: str
    limit: str
    usage: str
    reclaimable: tuple[str, ...]
    """Names in the file memory.stat."""


_BY_CONTROLLER = {
    "": _CgroupFiles("", "memory.max", "memory.current", ("active_file", "inactive_file", "slab_reclaimable")),
    "memory": _CgroupFiles(
        "memory", "memory.limit_in_bytes", "memory.usage_in_bytes", ("total_active_file", "total_inactive_file")
    ),
}
"""Version 2 of cgroups names no controller."""


def this_process(dask_limit: int | None = None) -> ProcessStatus:
    """Return figures that are at most half a second old. `dask_limit` is where Dask would kill this process."""
    return _read_process(os.getpid(), dask_limit, SYSTEM_CLOCK.now() // _FRESH_SECONDS)


def granted_bytes(process: ProcessStatus) -> int | None:
    """Return the limit that somebody has set for the memory of a process; None if the machine's is nearer."""
    return process.memory.most if process.memory and process.limited_by != "machine" else None


def is_starved(status: Status) -> bool:
    """Return whether the process of a run, or one of its workers, has lately got too little processor time."""
    return any(each.is_starved for each in status.processes)


def seconds_without_processor(native_thread_id: int) -> float | None:
    """Return for how long a thread of this process has been ready to run, in all; None if the system does not tell.

    Linux counts that as the time on a run queue, where a thread also waits while its cgroup's quota is used up. It adds
    each wait when that is over. A sleep, a stop by a signal and a wait for Python's lock do not count.
    """
    with suppress(*_UNREADABLE):
        _, nanoseconds, slices = map(int, _words(_ROOT / f"proc/self/task/{native_thread_id}/schedstat")[:3])
        return nanoseconds / 1e9 if slices else None  # a kernel that does not count writes zeros
    return None


@lru_cache(maxsize=2)
def _read_process(process_id: int, dask_limit: int | None, _period: float) -> ProcessStatus:
    name = f"{socket.gethostname()}:{process_id}"
    try:
        resident, uses = _on_linux()
    except _UNREADABLE:
        try:
            resident, uses = _by_psutil()
        except Exception:  # it is not installed, or the system refuses
            return ProcessStatus(name, None, SYSTEM_CLOCK.used())
    if dask_limit:
        uses.append(_Use("dask", resident, dask_limit))
    if not uses:
        return ProcessStatus(name, resident, SYSTEM_CLOCK.used())
    nearest = min(uses, key=lambda use: use.most - use.used)
    limit = Limit("memory", nearest.used, nearest.most, "byte", remedy=_REMEDIES[nearest.limited_by])
    return ProcessStatus(name, resident, SYSTEM_CLOCK.used(), limit, nearest.limited_by)


def _by_psutil() -> tuple[int, list[_Use]]:
    import psutil

    resident = psutil.Process().memory_info().rss
    return resident, [_Use("machine", resident, resident + psutil.virtual_memory().available)]


def _on_linux() -> tuple[int, list[_Use]]:
    mapped, resident, _, _, _, data, _ = (int(pages) * mmap.PAGESIZE for pages in _words(_ROOT / "proc/self/statm"))
    uses = [*_rlimits(mapped, data)]
    with suppress(*_UNREADABLE):  # systemd's ProcSubset=pid hides this file
        if kilobytes := _sum_in(_ROOT / "proc/meminfo", ("MemAvailable:",)):
            uses.append(_Use("machine", resident, resident + 1024 * kilobytes))
    for folder, files, most in _limited_cgroups(SYSTEM_CLOCK.now() // _CGROUPS_FRESH_SECONDS):
        used = resident
        with suppress(*_UNREADABLE):
            used = int(_words(folder / files.usage)[0]) - _sum_in(folder / "memory.stat", files.reclaimable)
        uses.append(_Use("cgroup", max(0, used), most))
    return resident, uses


def _rlimits(mapped: int, data: int) -> Iterator[_Use]:
    with suppress(ImportError):
        import resource

        for kind, used in ((resource.RLIMIT_AS, mapped), (resource.RLIMIT_DATA, data)):
            most, _ = resource.getrlimit(kind)
            if 0 < most < _NO_LIMIT:
                yield _Use("rlimit", used, most)


@lru_cache(maxsize=1)
def _limited_cgroups(_period: float) -> list[tuple[Path, _CgroupFiles, int]]:
    """Return the groups around this process that have a limit. A container may see its own as the topmost folder."""
    limited = []
    for folder, files in _cgroups():
        with suppress(*_UNREADABLE):  # version 2 says "max" if there is no limit
            if (most := int(_words(folder / files.limit)[0])) < _NO_LIMIT:
                limited.append((folder, files, most))
    return limited


def _cgroups() -> Iterator[tuple[Path, _CgroupFiles]]:
    with suppress(*_UNREADABLE):
        for line in os.fsdecode((_ROOT / "proc/self/cgroup").read_bytes()).splitlines():
            _, controller, path = line.split(":", 2)
            if files := _BY_CONTROLLER.get(controller):
                own = PurePosixPath(path.lstrip("/"))
                yield from ((_ROOT / "sys/fs/cgroup" / files.mount / group, files) for group in (own, *own.parents))


def _sum_in(file: Path, names: tuple[str, ...]) -> int:
    """Return the sum of the numbers that follow these names."""
    words = _words(file)
    return sum(int(words[words.index(name) + 1]) for name in names if name in words)


def _words(file: Path) -> list[str]:
    """Read a file in only three system calls, because a thread must wait for Python's lock after each."""
    descriptor = os.open(file, os.O_RDONLY)
    try:
        return os.read(descriptor, 16_384).decode().split()
    finally:
        os.close(descriptor)
