"""A *look* listens at some output ports, turns their items into rows, and costs the run only a small share of its time.

It sees all items of a slow stream. Of a fast one it takes a part of each batch. When its time is used up, it *rests*:
it leaves the ports, so that their nodes can be fused again. The ports' counters tell how many items have passed
meanwhile, and the rows from before the rest stand for these too.

A look lasts for some seconds, or for as long as a *reader*, such as an open tab, keeps asking.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Sequence
from functools import partial
from itertools import count
from math import gcd
from random import Random
from typing import TYPE_CHECKING, Any, NamedTuple

from streamweave_lab.engine.questions.budget import Budget
from streamweave_lab.engine.questions.data.sample import RowSample, Weighted
from streamweave_lab.engine.questions.port_listeners import PortListener, attach_listeners
from streamweave_lab.errors import user_failure
from streamweave_lab.graph.on_columns import items_at
from streamweave_lab.helpers.showing import duration, how_many

if TYPE_CHECKING:
    from streamweave_lab.engine.core.turns import Core
    from streamweave_lab.graph.batch import Batch
    from streamweave_lab.graph.port import Out

_BATCH_SECONDS = 0.0003
_BATCH_SHARE = 0.1
_LONGEST_BATCH = 0.002
"""A batch gets `_BATCH_SECONDS` and a share of the time that is saved up. Many small parts make a fair sample."""
_FIRST_ITEMS = 8
_UNWEIGHED_ROWS = 500
RECENT_SECONDS = 5.0
RECENT_ITEMS = 100
"""A reader sees the present *span* and the one before. A span ends when it has both these seconds and these items."""

RowMaker = Callable[[Any], dict[str, Any]]


class Effort(NamedTuple):
    """The most that a look may cost."""

    time_share: float
    burst_seconds: float
    cells: int


class Seen(NamedTuple):
    """The result of a look."""

    rows: Sequence[Sequence[Weighted]] = ()
    """For each port, oldest first."""
    passed: int = 0
    seconds: float = 0.0


def seen_text(seen: int, passed: int, seconds: float) -> str:
    """Return a sentence that says whether a look has seen all items."""
    if not passed:
        return f"No item has passed in {duration(seconds)}." if seconds >= 1 else "No new item has passed yet."
    items = f"{how_many(passed, 'item')} in {duration(seconds)}"
    return f"A sample: {seen:,} of {items}." if seen < passed else f"{items}."


class WatchedPort(PortListener):
    """The rows of one port."""

    def __init__(self, look: DataLook, output: Out[Any], row_of: RowMaker) -> None:
        self._look = look
        self.output = output
        self.row_of = row_of
        self._counters = look.core.by_name[output.node.name].items_out
        self._weighed_until = self.sent
        self.unweighed: list[Weighted] = []
        """The latest rows. So far, each stands only for items of its own batch."""
        self.sample = look.new_sample()
        self.span_before: list[Weighted] = []

    @property
    def sent(self) -> int:
        """How many items the port has sent in this run."""
        return self._counters[self.output.name]

    def put(self, batch: Batch) -> None:
        """Hand a batch to the look."""
        if len(batch) and not self._look.failed.done():
            try:
                self._look.take(self, batch.items)
            except user_failure() as error:  # a look must not fail the run
                self._look.failed.set_result(error)

    def weigh(self) -> None:
        """Move the latest rows into the sample. The counters are right only between two turns of the run."""
        if self.unweighed:
            factor = max(1, (self.sent - self._weighed_until) / sum(weight for weight, _ in self.unweighed))
            self.sample.add((weight * factor, row) for weight, row in self.unweighed)
            self.unweighed = []
            self._weighed_until = self.sent


class DataLook:
    """Begins at once. Use it on the run's event loop."""

    def __init__(self, core: Core, outputs: Sequence[tuple[Out[Any], RowMaker]], effort: Effort) -> None:
        self.core = core
        self._loop = asyncio.get_running_loop()
        self._random = Random(0)  # noqa: S311 - for a sample; seeded so that virtual time repeats itself
        self._budget = Budget(core.clock, effort.time_share, effort.burst_seconds)
        self.new_sample = partial(RowSample, effort.cells // max(1, len(outputs)), self._random)
        self.ports = [WatchedPort(self, output, row_of) for output, row_of in outputs]
        self._began = self._span_began = self._position()
        self._next_step: asyncio.Handle | None = None
        self._detach: Callable[[], None] | None = None
        self.failed: asyncio.Future[BaseException] = self._loop.create_future()
        self.last_seen = Seen()
        self._listen()

    def take(self, port: WatchedPort, items: Any) -> None:
        """Make rows of a batch's items, as far as there is time."""
        has_time = self._budget.begin()
        if has_time:
            rows = self._some_rows(port, items)
            weight = len(items) / len(rows)
            port.unweighed += [(weight, row) for row in rows]
            self._budget.end()
        needs_step = not has_time or len(port.unweighed) > _UNWEIGHED_ROWS
        if needs_step and self._next_step is None:
            self._next_step = self._loop.call_soon(self._weigh_or_rest)  # the node is going through its listeners now

    def seen(self) -> Seen:
        """Return the sample of the present span and the one before."""
        self._weigh()
        now, sent = self._position()
        rows = [port.span_before + port.sample.rows for port in self.ports]
        self.last_seen = Seen(rows, sent - self._began[1], now - self._began[0])
        if now - self._span_began[0] >= RECENT_SECONDS and sent - self._span_began[1] >= RECENT_ITEMS:
            self._began, self._span_began = self._span_began, (now, sent)
            for port in self.ports:
                port.span_before, port.sample = port.sample.rows, self.new_sample()
        return self.last_seen

    def stop(self) -> None:
        """Leave the ports. Safe to call twice."""
        if self._next_step is not None:
            self._next_step.cancel()
        if self._detach is not None:
            self._detach()
        self._detach = None

    def _some_rows(self, port: WatchedPort, items: Any) -> list[dict[str, Any]]:
        """Return the rows of items from all over a batch, in their order."""
        size = len(items)
        if size <= _FIRST_ITEMS:
            return [*map(port.row_of, items)]
        # Such steps reach each index once. They are random, because values often come in turns.
        step = next(each for each in count(self._random.randrange(size // 4, size // 2)) if gcd(each, size) == 1)
        start = self._random.randrange(size)
        rows: dict[int, dict[str, Any]] = {}
        seconds = min(_LONGEST_BATCH, _BATCH_SECONDS + _BATCH_SHARE * self._budget.seconds_left)
        deadline = None
        while len(rows) < size and (deadline is None or self.core.clock.now() < deadline):
            numbers = range(len(rows), min(size, 2 * len(rows) + _FIRST_ITEMS))
            indexes = [(start + step * number) % size for number in numbers]
            rows.update(zip(indexes, map(port.row_of, items_at(items, indexes)), strict=True))
            # The first rows do not count, because whole columns may have been converted for them.
            deadline = deadline or self.core.clock.now() + seconds
        return [rows[index] for index in sorted(rows)]

    def _listen(self) -> None:
        self._next_step = None
        self._weigh()
        self._detach = attach_listeners(self.core, [(port.output, port) for port in self.ports])

    def _weigh_or_rest(self) -> None:
        self._next_step = None
        wanted = _BATCH_SECONDS * self._random.uniform(1, 3)  # uneven, so as not to fall into step with the stream
        rest = self._budget.seconds_until(wanted)
        if rest > 0:
            self.stop()
            self._next_step = self._loop.call_later(rest, self._listen)
        else:
            self._weigh()

    def _weigh(self) -> None:
        self._budget.begin()
        for port in self.ports:
            port.weigh()
        self._budget.end()

    def _position(self) -> tuple[float, int]:
        """Return the time, and how many items the ports have sent."""
        return self._loop.time(), sum(port.sent for port in self.ports)
