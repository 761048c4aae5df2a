"""All that is outside a service: its input, its servers, its disk, and how it is deployed. Causes change only this."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from dataclasses import dataclass, field
from math import inf
from pathlib import Path
from typing import TYPE_CHECKING, Any

from streamweave_lab.helpers.clock import VirtualClock
from streamweave_lab.status.signals.figures import Limit, ProcessStatus

if TYPE_CHECKING:
    from tests.troubles.services import Service

Row = dict[str, Any]

MINUTE, HOUR, DAY = 60.0, 3600.0, 86_400.0
PARTITIONS = ("0", "1")
POLL_SECONDS = 17.0
"""How often a source asks for items. A real one asks far more often, which would cost too much for hours."""
KEYS = ("ann", "bo", "cy", "di", "ed")
_BARE_BYTES = 500_000
"""The memory of a process without state. It is tiny, as is its limit, so that a few items can fill it."""


def _nothing(*_: object) -> None:
    pass


async def _no_wait(_: Row) -> None:
    pass


@dataclass
class Stream:
    """What a producer has written for one source."""

    rows: dict[str, list[tuple[float, Row]]] = field(default_factory=lambda: {each: [] for each in PARTITIONS})
    """By partition, each with the time at which it was written."""
    merged: list[Row] = field(default_factory=list)
    made: int = 0
    next_at: float = 0.0


@dataclass
class World:
    """The surroundings of one trial. It is healthy until `begins`, troubled until `ends`, and then mended."""

    service: Service
    folder: Path
    clock: VirtualClock
    begins: float
    ends: float

    # The input.
    gap: Callable[[float], float] = lambda _: 2.0
    """Returns the seconds from an item at this time to the next."""
    first_at: float = 0.0
    last_at: float = inf
    """If the input ends, sources know how much there is."""
    tamper: Callable[[str, str, Row], Row | None] = lambda _source, _partition, row: row
    """Changes or drops a row of a source and partition that is written during the trouble."""
    read_limit: int = 1024
    """How many rows of a partition the server hands out in one poll during the trouble."""
    deleted: Callable[[int], bool] = lambda _: False
    """Whether the server has deleted the row at this position of each partition."""

    # These are called only during the trouble. They may raise, wait, or `spend` time.
    in_step: Callable[[Row], object] = _nothing
    in_call: Callable[[Row], Awaitable[object]] = _no_wait
    in_read: Callable[[str], object] = _nothing
    in_write: Callable[[int], object] = _nothing
    in_save: Callable[[], object] = _nothing
    in_start: Callable[[], object] = _nothing

    # The deployment.
    adapt: Callable[[dict[str, Any]], list[Any]] = lambda _: []
    """Gets the nodes by name, may set their options, and returns more paths."""
    supervise: dict[str, Any] = field(default_factory=dict)
    quiet: dict[str, Any] = field(default_factory=dict)
    max_age: dict[str, Any] = field(default_factory=dict)
    memory_limit: int = 20_000_000
    cached_bytes: int = 0
    """The memory that the service's own code keeps outside its nodes."""
    has_store: bool = True
    is_in_notebook: bool = False
    """Then the process outlives its run, and nobody starts that again."""
    metric_ports: int = 1000

    spend: Callable[[float], None] = _nothing
    """Keeps the event loop for so many seconds."""
    streams: dict[str, Stream] = field(default_factory=dict)

    @property
    def now(self) -> float:
        return self.clock.now()

    @property
    def is_troubled(self) -> bool:
        return self.begins <= self.now < self.ends

    def meet(self, hook: Callable[..., object], *arguments: Any) -> None:
        """Call a hook if this is the time of the trouble."""
        if self.is_troubled:
            hook(*arguments)

    def process(self, state_bytes: int = 0) -> ProcessStatus:
        """Return what the system says of a process with so much state."""
        used = _BARE_BYTES + self.cached_bytes + state_bytes
        return ProcessStatus("here:1", used, 0.0, Limit("memory", used, self.memory_limit, "byte"), "cgroup")

    def total(self, source: str) -> int | None:
        """Return how many rows there are for a source; None while more may come."""
        return len(self.stream(source).merged) if self.now >= self.last_at else None

    def stream(self, source: str) -> Stream:
        """Return all that has been written for a source until now."""
        stream = self.streams.setdefault(source, Stream(next_at=self.first_at))
        while stream.next_at <= min(self.now, self.last_at):
            at, number = stream.next_at, stream.made
            partition = PARTITIONS[number % len(PARTITIONS)]
            row: Row | None = {"id": number, "at": at, "key": KEYS[number % len(KEYS)], "amount": number % 10}
            if self.begins <= at < self.ends:
                row = self.tamper(source, partition, row)
            if row is not None:
                stream.rows[partition].append((at, row))
                stream.merged.append(row)
            stream.made, stream.next_at = number + 1, at + self.gap(at)
        return stream


WORLD: list[World] = []
"""The world of the trial that is under way. Nodes find it here, as they would find a real server by its address."""
