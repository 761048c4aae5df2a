"""The bounded queue of an edge, and the alignment of barriers on the inputs of a node."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Sequence
from math import inf

from streamweave_lab.graph.batch import Barrier, Batch, Watermark

Entry = Batch | Watermark | Barrier


class Channel:
    """Batches, watermarks and barriers on their way from an output port to an input port.

    `capacity` limits the items in `queue`; watermarks and barriers take no room. What does not fit waits in `waiting`,
    in order. That is the output of one turn at most, because the sender gets no other turn before.
    """

    __slots__ = (
        "_owns_head",
        "blocked_seconds",
        "blocked_since",
        "capacity",
        "dropped",
        "ended",
        "expected",
        "held",
        "holds_up",
        "idle",
        "is_sized",
        "on_flood",
        "peak",
        "port",
        "queue",
        "queued",
        "received",
        "receiver",
        "receiver_bit",
        "sender",
        "sender_bit",
        "sent",
        "source",
        "target",
        "waiting",
        "watermark",
    )

    def __init__(self, source: str, target: str, capacity: int, sender: int, receiver: int, port: str) -> None:
        self.source, self.target, self.port = source, target, port
        self.capacity = capacity
        self.sender, self.receiver = sender, receiver
        self.sender_bit, self.receiver_bit = 1 << sender, 1 << receiver
        self.queue: deque[Entry] = deque()
        self.waiting: deque[Entry] = deque()
        self.queued = self.peak = self.sent = self.received = self.dropped = 0
        self.held = False
        """Whether the receiver has met a barrier here and waits for its other inputs."""
        self.ended = False
        """Whether the receiver has taken the last barrier."""
        self.idle = False
        self.watermark = -inf
        self.blocked_since: float | None = None
        self.blocked_seconds = 0.0
        self.is_sized = False
        """Whether the edge was drawn with a capacity of its own."""
        self.holds_up = 0
        """How many sources wait because the receiver has enough work on its way."""
        self.expected = inf
        """The most queued items that admission reckons with."""
        self.on_flood: Callable[[Channel], object] = id
        """Is called when more have come."""
        self._owns_head = False
        """Whether the batch at the head has lists that `take` has made, so that no other edge shares them."""

    @property
    def name(self) -> str:
        """The edge as people write it."""
        return f"{self.source} -> {self.target}"

    @property
    def left(self) -> int:
        """Items that have not reached the receiver, queued or waiting for room. From any thread."""
        return self.queued + sum(len(entry) for entry in tuple(self.waiting) if isinstance(entry, Batch))

    def account_blocked(self, now: float, *, is_sender_blocked: bool) -> None:
        """Count the time in which the sender waits for room here, or a source waits for the receiver."""
        if self.holds_up or (is_sender_blocked and self.queued >= self.capacity):
            if self.blocked_since is None:
                self.blocked_since = now
        elif self.blocked_since is not None:
            self.blocked_seconds += now - self.blocked_since
            self.blocked_since = None

    def seconds_blocked(self, now: float) -> float:
        """Return `blocked_seconds` with the present wait. From any thread."""
        since = self.blocked_since  # read only once, because the run may change it in another thread
        return self.blocked_seconds if since is None else self.blocked_seconds + max(0.0, now - since)

    def put(self, entry: Entry) -> None:
        """Add an entry to the queue, or to `waiting` if there is no room."""
        if self.waiting:
            self.waiting.append(entry)
        elif type(entry) is Batch:
            n = len(entry.items)
            queued = self.queued + n
            if queued > self.expected:
                self.on_flood(self)
            if queued > self.capacity:
                self.waiting.append(entry)
                self.flush_waiting()
                return
            # The same as _push, inline for speed: every batch passes here.
            self.queue.append(entry)
            self.sent += n
            self.queued = queued
            if queued > self.peak:
                self.peak = queued
        else:
            self._mark(entry)

    def flush_waiting(self) -> bool:
        """Move what fits from `waiting` to the queue. Return whether nothing is left waiting."""
        waiting = self.waiting
        while waiting:
            entry = waiting[0]
            if type(entry) is Batch:
                room = self.capacity - self.queued
                if room <= 0:
                    return False
                if len(entry.items) > room:
                    entry, waiting[0] = entry.split(room)
                    self._push(entry, room)
                    return False
                self._push(entry, len(entry.items))
            else:
                self._mark(entry)
            waiting.popleft()
        return True

    def take(self, limit: int) -> Batch:
        """Take at most `limit` items of the batch at the head, which may shrink. The head must be a batch."""
        batch: Batch = self.queue[0]  # type: ignore[assignment]  # the caller has checked that it is a batch
        n = len(batch.items)
        if n > limit:
            batch, n = self._take_part(batch, limit), limit
        else:
            self.queue.popleft()
            self._owns_head = False
        self.queued -= n
        self.received += n
        return batch

    def _take_part(self, head: Batch, n: int) -> Batch:
        """Take the first items. The rest is copied only once, because a slow node takes a batch in many parts."""
        items, times = head.items, head.times
        if not self._owns_head:
            part, self.queue[0] = head.split(n)
            self._owns_head = type(items) is list and (times is None or type(times) is list)
            return part
        part = Batch(items[:n])
        del items[:n]
        if times is not None:
            part.times = times[:n]
            del times[:n]
        return part

    def gather(self, limit: int, *, over_watermarks: bool) -> None:
        """Join the small batches at the head into one of at most `limit` items.

        With `over_watermarks`, batches with watermarks between them are joined too, and the last watermark then follows
        the joined batch. Use that only if it makes no difference which item came before which watermark.
        """
        queue = self.queue
        joined: list[Batch] = []
        watermark: Watermark | None = None
        count = 0
        while queue:
            entry = queue[0]
            if type(entry) is Batch:
                if (count := count + len(entry.items)) > limit or (joined and _timed(entry) != _timed(joined[0])):
                    break
                joined.append(entry)
            elif over_watermarks and type(entry) is Watermark and entry.time is not None:
                watermark = entry
            else:
                break
            queue.popleft()
        if watermark is not None:
            queue.appendleft(watermark)
        if joined:
            queue.appendleft(joined[0] if len(joined) == 1 else _joined(joined))

    def drop_all(self) -> int:
        """Remove everything that is left. Return how many items were dropped."""
        waiting = self.left - self.queued
        self.sent += waiting
        left = self.queued + waiting
        self.dropped += left
        self.queued = 0
        self._owns_head = False
        self.queue.clear()
        self.waiting.clear()
        return left

    def _push(self, batch: Batch, n: int) -> None:
        self.queue.append(batch)
        self.sent += n
        self.queued += n
        if self.queued > self.peak:
            self.peak = self.queued

    def _mark(self, mark: Entry) -> None:
        # Of several watermarks in a row only the last matters. Merging them limits the queue behind a node that filters
        # everything out. But an "idle" does not say how far the sender had come before.
        queue = self.queue
        if type(mark) is Watermark:
            while queue and type(last := queue[-1]) is Watermark and (mark.time is not None or last.time is None):
                queue.pop()
        queue.append(mark)


def _timed(batch: Batch) -> bool:
    return batch.times is not None


def _joined(batches: list[Batch]) -> Batch:
    times = [time for batch in batches for time in batch.times or ()] if _timed(batches[0]) else None
    return Batch([item for batch in batches for item in batch.items], times)


class Alignment:
    """Aligns the barriers on the inputs of a node that has several.

    An input that has met the barrier is held until all others have, so that items of the next epoch do not come before
    the change. An input that has ended counts as having met it.
    """

    def __init__(self, inputs: Sequence[Channel]) -> None:
        self._inputs = inputs
        self._barrier: Barrier | None = None
        self._suspended: Barrier | None = None

    @property
    def ended(self) -> bool:
        """Whether every input has brought its last barrier."""
        return all(channel.ended for channel in self._inputs)

    def arrive(self, channel: Channel, barrier: Barrier) -> Barrier | None:
        """Note that `barrier` came on `channel`. Return the barrier to act on when all inputs have met it."""
        if barrier.last:
            channel.ended = True
            if barrier.suspend:
                self._suspended = barrier
        else:
            channel.held = True
            self._barrier = barrier
        if not all(channel.ended or channel.held for channel in self._inputs):
            return None
        for each in self._inputs:
            each.held = False
        met, self._barrier = self._barrier, None
        # If one input was suspended, the node must not finish, even if another input has really ended.
        return self._suspended or barrier if self.ended else met
