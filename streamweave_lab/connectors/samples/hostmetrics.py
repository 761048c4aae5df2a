"""HostMetrics: the load of this machine, as readings of CPU, memory, disk and network."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from pathlib import Path
from typing import Any, NamedTuple

from streamweave_lab.connector_base.checks import check_limit
from streamweave_lab.durations import Duration, as_seconds
from streamweave_lab.errors import GraphError
from streamweave_lab.extras import needing
from streamweave_lab.graph.source import END, Poll, Source, Wait
from streamweave_lab.operators.clocked.timers import WallTime


class HostReading(NamedTuple):
    """The load of this machine since the reading before."""

    time: float
    """When it was taken, in seconds since 1970-01-01 UTC."""
    cpu_percent: float
    """How much of all CPUs was busy, 0 to 100."""
    memory_percent: float
    """How much of the memory is not available, 0 to 100."""
    memory_used: int
    """Bytes."""
    disk_read: float | None
    """Bytes a second over all disks, each byte counted once; None if the system does not count them."""
    disk_written: float | None
    network_received: float | None
    """Bytes a second over all interfaces that lead out of this machine, each byte counted once, or None."""
    network_sent: float | None


class HostMetrics(Source[HostReading]):
    """Brings a `HostReading` of this machine every `every` seconds, the first one after `every` seconds.

    Event time is when the reading was taken. If the run was paused or blocked, the next reading covers the whole gap.
    `limit` ends the source after this many readings.

    Readings cannot be replayed. A run that resumes after a crash lacks those since its last checkpoint.

    Raises: MissingExtraError if psutil is not installed; GraphError unless `every` is more than 0.
    """

    def __init__(self, name: str, *, every: Duration = 1.0, limit: int | None = None) -> None:
        super().__init__(name)
        every = as_seconds(self, "every", every)
        if not every > 0:
            raise GraphError(f"{self!r}: every must be more than 0 seconds, not {every!r}")
        check_limit(self, limit)
        with needing("HostMetrics", "host"):
            import psutil  # noqa: F401 - loading takes a while, which is better spent now than in the run

        self.every, self.limit, self.total = every, limit, limit
        self.time = _time

    def _seconds_between_turns(self) -> float:
        return self.every

    def opened(self) -> None:
        """Read the counters, so that the first reading can be the difference to them."""
        self.position = 0
        self._before, self._looked = _counts(), self.clock.now()
        # This clock never goes back: if the machine's clock did, readings would be late.
        self._time_of_day = WallTime(self)
        self._next = self._looked + self.every

    def _goes_back(self) -> bool:
        return False

    def snapshot(self) -> int:
        """Return how many readings there were."""
        return self.position

    def restore(self, state: int) -> None:
        """Continue counting from there."""
        self.position = state

    def poll(self, limit: int) -> Poll[HostReading]:
        """Return a reading if it is time for one."""
        if self.limit is not None and self.position >= self.limit:
            return END
        now = self.clock.now()
        if now < self._next:
            return Wait(self._next - now)
        counts, seconds = _counts(), now - self._looked
        reading = _reading(self._time_of_day.now(), self._before, counts, seconds)
        self._before, self._looked = counts, now
        self._next += self.every
        if self._next <= now:
            self._next = now + self.every
        self.position += 1
        return [reading]


_Bytes = dict[str, tuple[int, int]]
"""Bytes that were read or received, and written or sent, by device."""


class _Counts(NamedTuple):
    busy: float
    cpu: float
    disk: _Bytes
    network: _Bytes


def _counts() -> _Counts:
    """Return the system's counters since it started.

    `psutil.cpu_percent` cannot be used, because it remembers its last call for the whole process.
    """
    import psutil

    cpu = psutil.cpu_times()._asdict()
    # Linux also counts the time of guests in user and nice (man 5 proc).
    total = sum(seconds for kind, seconds in cpu.items() if kind not in ("guest", "guest_nice"))
    return _Counts(
        busy=total - cpu["idle"] - cpu.get("iowait", 0.0),
        cpu=total,
        disk=_bytes(psutil.disk_io_counters(perdisk=True), real_disks, "read_bytes", "write_bytes"),
        network=_bytes(psutil.net_io_counters(pernic=True), real_interfaces, "bytes_recv", "bytes_sent"),
    )


def _bytes(counters: dict[str, Any] | None, real: Callable[[list[str]], list[str]], into: str, out: str) -> _Bytes:
    counters = counters or {}
    return {name: (getattr(counters[name], into), getattr(counters[name], out)) for name in real(list(counters))}


def _reading(wall: float, before: _Counts, after: _Counts, seconds: float) -> HostReading:
    import psutil

    memory = psutil.virtual_memory()
    cpu = after.cpu - before.cpu
    return HostReading(
        time=wall,
        cpu_percent=min(100.0, max(0.0, 100.0 * (after.busy - before.busy) / cpu)) if cpu > 0 else 0.0,
        memory_percent=memory.percent,
        memory_used=memory.used,
        disk_read=_rate(before.disk, after.disk, 0, seconds),
        disk_written=_rate(before.disk, after.disk, 1, seconds),
        network_received=_rate(before.network, after.network, 0, seconds),
        network_sent=_rate(before.network, after.network, 1, seconds),
    )


def _rate(before: _Bytes, after: _Bytes, direction: int, seconds: float) -> float | None:
    if not after or seconds <= 0:
        return None
    # A device may be new, or may have been removed and added again with new counters.
    grown = (after[name][direction] - before[name][direction] for name in after if name in before)
    return sum(max(0, more) for more in grown) / seconds


def _time(reading: HostReading) -> float:
    return reading.time


# --- Which devices to add up ---

# Linux counts a byte that is written to a file several times: for the logical volume, the RAID array and the disk below
# them. In the same way, it counts a byte that is sent for the bridge, the bond and the card.

_BLOCK, _NET = Path("/sys/block"), Path("/sys/class/net")
_ON_OTHERS = ("loop", "ram", "zram", "drbd", "zd")
"""Disks in files, in memory, and on other disks that the system does not name."""


def real_disks(names: Iterable[str], block: Path = _BLOCK) -> list[str]:
    """Return the disks that do not lie on other disks or in memory.

    That excludes partitions, logical volumes, arrays, encrypted volumes and loop devices. If the system has no
    information about any of them, as outside Linux, return all.
    """
    names = list(names)
    known = [name for name in names if _entry(block, name).exists()]  # partitions are not listed there
    if not known:
        return names
    return [name for name in known if not name.startswith(_ON_OTHERS) and not _has_parts(_entry(block, name))]


def real_interfaces(names: Iterable[str], net: Path = _NET) -> list[str]:
    """Return the interfaces that lead out of the machine or the container.

    Bridges, bonds, VLANs and tunnels pass their bytes on to other interfaces, and `lo` leads nowhere.
    """
    names = list(names)
    known = [name for name in names if (net / name).exists()]
    if not known:
        return [name for name in names if name not in ("lo", "lo0") and not name.startswith("Loopback")]
    cards = [name for name in known if (net / name / "device").exists()]
    # In a container, the only interface that leads out is the end of a virtual cable.
    return cards or [name for name in known if name != "lo" and not _lies_on_others(net / name)]


def _entry(block: Path, name: str) -> Path:
    return block / name.replace("/", "!")


def _has_parts(disk: Path) -> bool:
    """Return whether a disk consists of other disks."""
    parts = disk / "slaves"
    return parts.is_dir() and any(parts.iterdir())


def _lies_on_others(interface: Path) -> bool:
    return any((interface / kind).exists() for kind in ("bridge", "bonding")) or any(interface.glob("lower_*"))
