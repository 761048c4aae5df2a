"""Read how near a run is to what would end it: the limits of its nodes, its memory, and the disk of its store."""

from __future__ import annotations

import shutil
from collections.abc import Iterator, Mapping
from concurrent.futures import Future, wait
from contextlib import suppress
from dataclasses import replace
from math import inf
from pathlib import Path
from typing import TYPE_CHECKING, Any

from streamweave_lab.helpers.clock import SYSTEM_CLOCK, VirtualClock
from streamweave_lab.helpers.threads import in_thread
from streamweave_lab.status.signals.figures import Limit, ProcessStatus, fullest
from streamweave_lab.status.signals.process import this_process
from streamweave_lab.status.signals.retained_logs import log_limits

if TYPE_CHECKING:
    from streamweave_lab.engine.execution import Execution

_DISK_FRESH_SECONDS = 2.0
_DISK_PATIENCE = 0.002
"""For how many seconds a Status waits for the disk. A later answer is in the next Status."""


def virtual_processes(state_bytes: int) -> tuple[ProcessStatus, ...]:  # noqa: ARG001 - its replacements use it
    """Return the processes of a run in virtual time: none. Tests replace this function to plant a limit of memory."""
    return ()


class LimitReader:
    """Reads the limits of one run, from any thread."""

    def __init__(self) -> None:
        self._disk = DiskGauge()
        self._at_the_end: dict[str, Any] | None = None

    def read(self, run: Execution, signals: Mapping[str, Mapping[str, Any]], *, has_ended: bool) -> dict[str, Any]:
        """Return the fields `processes` and `limits` of the Status. Those of an ended run do not change."""
        if self._at_the_end is not None:
            return self._at_the_end
        processes: tuple[ProcessStatus, ...] = ()
        disk = None
        if isinstance(run.core.clock, VirtualClock):
            processes = virtual_processes(sum(each["state_bytes"] or 0 for each in signals.values()))
        elif run.graph.cluster_run is None:  # a shard leaves these to its worker and its coordinator
            processes = (replace(this_process(), starved=run.monitor.starved if run.monitor else None),)
            disk = self._disk.read(None if has_ended else getattr(run.checkpoints, "store", None))
        limits = fullest([*_limits_of_nodes(run), *log_limits(signals), *(each.memory for each in processes), disk])
        fields = {"processes": processes, "limits": limits}
        if has_ended:
            self._at_the_end = fields
        return fields


def _limits_of_nodes(run: Execution) -> Iterator[Limit]:
    for runner in run.core.runners:
        if runner.facts.limits:
            with suppress(AttributeError):  # it has not been opened yet
                yield from (Limit(node=runner.node.name, **bound._asdict()) for bound in runner.facts.limits())


class DiskGauge:
    """Asks how full the disk of a store is. A disk may hang, so a thread asks, and never a second one meanwhile."""

    def __init__(self) -> None:
        self._asking: Future[None] | None = None
        self._asked_at = -inf
        self._limit: Limit | None = None

    def read(self, store: object) -> Limit | None:
        """Return the last answer; None if there is none yet, or if the store is not on a disk of this machine."""
        now = SYSTEM_CLOCK.now()
        is_free = self._asking is None or self._asking.done()
        if is_free and now - self._asked_at >= _DISK_FRESH_SECONDS and (path := getattr(store, "_local_folder", None)):
            self._asked_at = now
            with suppress(RuntimeError):  # the system allows no more threads
                self._asking = in_thread(lambda: self._ask(path), "streamweave disk")
                wait([self._asking], _DISK_PATIENCE)
        return self._limit

    def _ask(self, folder: Path) -> None:
        disk = shutil.disk_usage(folder)
        if disk.total:  # which includes the blocks that only root may use
            remedy = "free space on the store's disk, or enlarge it"
            self._limit = Limit("disk", disk.used, disk.used + disk.free, "byte", remedy=remedy)
