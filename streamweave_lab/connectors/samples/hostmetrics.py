"""HostMetrics: a source of readings of this machine's CPU, memory, disks and network.

The system's counters only grow, so each reading is the difference between two samples of them, taken with psutil.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from pathlib import Path
from typing import Any, NamedTuple

from streamweave_lab.connector_base.checks import check_limit
from streamweave_lab.errors import GraphError
from streamweave_lab.graph.source import END, Poll, Source, Wait
from streamweave_lab.helpers.durations import Duration, as_seconds
from streamweave_lab.helpers.extras import needing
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

        self.every = every
        self.limit = limit
        self.total = limit  # for the progress bar
        self.time = _time  # gives the engine an item's event time

    def _seconds_between_turns(self) -> float:
        """Tell the run how long a silence of this source is normal."""
        return self.every

    def opened(self) -> None:
        """Read the counters, so that the first reading can be the difference to them."""
        self.position = 0  # how many readings were sent
        self._last_sample = _read_counters()
        self._last_sample_at = self.clock.now()
        # This clock never goes back: if the machine's clock did, readings would be late.
        self._time_of_day = WallTime(self)
        self._next_reading_at = self._last_sample_at + self.every

    def _goes_back(self) -> bool:
        """Tell the run that readings cannot be sent again after a crash."""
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
        if now < self._next_reading_at:
            return Wait(self._next_reading_at - now)
        sample, seconds = _read_counters(), now - self._last_sample_at
        reading = _reading_between(self._time_of_day.now(), self._last_sample, sample, seconds)
        self._last_sample = sample
        self._last_sample_at = now
        self._next_reading_at += self.every
        if self._next_reading_at <= now:  # after a pause, do not catch up
            self._next_reading_at = now + self.every
        self.position += 1
        return [reading]


_BytesByDevice = dict[str, tuple[int, int]]
"""For each device: (bytes read or received, bytes written or sent)."""
_IN, _OUT = 0, 1
"""The indexes in those pairs."""


class _Counters(NamedTuple):
    busy_cpu_seconds: float
    total_cpu_seconds: float
    disk: _BytesByDevice
    network: _BytesByDevice


def _read_counters() -> _Counters:
    """Return the system's counters since it started.

    `psutil.cpu_percent` cannot be used, because it remembers its last call for the whole process.
    """
    import psutil

    cpu = psutil.cpu_times()._asdict()
    # Linux also counts the time of guests in user and nice (man 5 proc).
    total = sum(seconds for kind, seconds in cpu.items() if kind not in ("guest", "guest_nice"))
    return _Counters(
        busy_cpu_seconds=total - cpu["idle"] - cpu.get("iowait", 0.0),
        total_cpu_seconds=total,
        disk=_bytes_by_device(psutil.disk_io_counters(perdisk=True), real_disks, "read_bytes", "write_bytes"),
        network=_bytes_by_device(psutil.net_io_counters(pernic=True), real_interfaces, "bytes_recv", "bytes_sent"),
    )


def _bytes_by_device(
    counters: dict[str, Any] | None, select: Callable[[list[str]], list[str]], in_field: str, out_field: str
) -> _BytesByDevice:
    """Return two fields of psutil's counters, for the devices whose names `select` keeps."""
    counters = counters or {}
    names = select(list(counters))
    return {name: (getattr(counters[name], in_field), getattr(counters[name], out_field)) for name in names}


def _reading_between(wall: float, before: _Counters, after: _Counters, seconds: float) -> HostReading:
    """Return the reading for two samples that are `seconds` apart. `wall` is the time of day of the later one."""
    import psutil

    memory = psutil.virtual_memory()
    busy = after.busy_cpu_seconds - before.busy_cpu_seconds
    total = after.total_cpu_seconds - before.total_cpu_seconds
    return HostReading(
        time=wall,
        cpu_percent=min(100.0, max(0.0, 100.0 * busy / total)) if total > 0 else 0.0,
        memory_percent=memory.percent,
        memory_used=memory.used,
        disk_read=_bytes_per_second(before.disk, after.disk, _IN, seconds),
        disk_written=_bytes_per_second(before.disk, after.disk, _OUT, seconds),
        network_received=_bytes_per_second(before.network, after.network, _IN, seconds),
        network_sent=_bytes_per_second(before.network, after.network, _OUT, seconds),
    )


def _bytes_per_second(before: _BytesByDevice, after: _BytesByDevice, direction: int, seconds: float) -> float | None:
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

_SYS_BLOCK = Path("/sys/block")
_SYS_NET = Path("/sys/class/net")
_VIRTUAL_DISK_PREFIXES = ("loop", "ram", "zram", "drbd", "zd")
"""Disks that lie in files, in memory, or on other disks although /sys/block does not list those under "slaves"."""


def real_disks(names: Iterable[str], block: Path = _SYS_BLOCK) -> list[str]:
    """Return the disks that do not lie on other disks or in memory.

    That excludes partitions, logical volumes, arrays, encrypted volumes and loop devices. If the system has no
    information about any of them, as outside Linux, return all.
    """
    names = list(names)
    known = [name for name in names if _disk_folder(block, name).exists()]  # partitions are not listed there
    if not known:
        return names
    candidates = [name for name in known if not name.startswith(_VIRTUAL_DISK_PREFIXES)]
    return [name for name in candidates if not _has_parts(_disk_folder(block, name))]


def real_interfaces(names: Iterable[str], net: Path = _SYS_NET) -> list[str]:
    """Return the interfaces that lead out of the machine or the container.

    Bridges, bonds, VLANs and tunnels pass their bytes on to other interfaces, and `lo` leads nowhere.
    """
    names = list(names)
    known = [name for name in names if (net / name).exists()]
    if not known:
        return [name for name in names if name not in ("lo", "lo0") and not name.startswith("Loopback")]
    cards = [name for name in known if (net / name / "device").exists()]
    if cards:
        return cards
    # In a container, the only interface that leads out is a virtual one (veth).
    return [name for name in known if name != "lo" and not _lies_on_others(net / name)]


def _disk_folder(block: Path, name: str) -> Path:
    return block / name.replace("/", "!")  # as Linux names it


def _has_parts(disk: Path) -> bool:
    """Return whether a disk consists of other disks."""
    parts = disk / "slaves"
    return parts.is_dir() and any(parts.iterdir())


def _lies_on_others(interface: Path) -> bool:
    """Return whether an interface passes its bytes on to others, as a bridge, a bond or a VLAN does."""
    return any((interface / kind).exists() for kind in ("bridge", "bonding")) or any(interface.glob("lower_*"))
