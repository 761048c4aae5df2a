"""Channel: the bounded queue of one edge of a running graph. Alignment: barriers at a node with several inputs.

A channel carries three kinds of entries, in order: batches of items, watermarks and barriers. A watermark promises that
no item with an earlier event time follows; one without a time says that the sender is idle. A barrier carries a
checkpoint, a new configuration, or the end of the input (`last`). Only the thread of the event loop changes a channel.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Sequence
from functools import reduce
from math import inf
from operator import iadd

from streamweave_lab.graph.batch import Barrier, Batch, Watermark
from streamweave_lab.graph.items.moments import Moments, divided, joined
from streamweave_lab.graph.on_columns import InColumns

Entry = Batch | Watermark | Barrier


class Channel:
    """Batches, watermarks and barriers on their way from an output port to an input port.

    `capacity` limits the items in `queue`; watermarks and barriers take no room. What does not fit waits in `waiting`,
    in order. That is the output of at most one turn (one call of the sending node), because the sender does no more
    work until `waiting` is empty.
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
        "is_shut",
        "is_sized",
        "on_flood",
        "peak",
        "port",
        "queue",
        "queued",
        "ration",
        "received",
        "receiver",
        "receiver_bit",
        "sender",
        "sender_bit",
        "sent",
        "source",
        "target",
        "timed",
        "wait_seconds",
        "waiting",
        "watermark",
    )

    def __init__(self, source: str, target: str, capacity: int, sender: int, receiver: int, port: str) -> None:
        self.source = source
        """The sending port, such as "parse.out"."""
        self.target = target
        """The receiving port, such as "count.in"."""
        self.port = port
        """The name of the receiving port alone."""
        self.capacity = capacity
        self.sender = sender
        """The index of the sending node in its run."""
        self.receiver = receiver
        self.sender_bit = 1 << sender
        """Stands for that node in the scheduler's bit masks."""
        self.receiver_bit = 1 << receiver
        self.queue: deque[Entry] = deque()
        self.waiting: deque[Entry] = deque()
        self.queued = 0
        """The number of items in `queue`."""
        self.peak = 0
        """The most that `queued` has ever been."""
        self.sent = 0
        """The items that were put on this edge, without those in `waiting`. This is always
        `received + queued + dropped`."""
        self.received = 0
        self.dropped = 0
        self.timed = 0
        """The received items whose wait was measured in this run."""
        self.wait_seconds = 0.0
        """The sum of their waits."""
        self.held = False
        """Whether the receiver takes nothing from the edge, because it `is_at_barrier` or `is_shut`."""
        self.is_shut = False
        """Whether a breakpoint holds the edge until the end of a step."""
        self.ration: Callable[[Channel, int], int] | None = None
        """Set by a breakpoint. Returns how many of so many items the receiver may take now."""
        self.ended = False
        """Whether the receiver has taken the last barrier."""
        self.idle = False
        """Whether the last watermark that the receiver took said that the sender is idle."""
        self.watermark = -inf
        """The newest watermark that the receiver has taken, in seconds of event time."""
        self.blocked_since: float | None = None
        """When the present wait that `account_blocked` counts began; None if there is none."""
        self.blocked_seconds = 0.0
        self.is_sized = False
        """Whether the user has given this edge a capacity."""
        self.holds_up = 0
        """How many sources are made to wait because enough items are on their way to this edge's receiver."""
        self.expected = inf
        """The most queued items that `Admission`, which limits how many items the sources bring in, has planned for."""
        self.on_flood: Callable[[Channel], object] = lambda _: None
        """Is called when more than `expected` are queued."""
        self._owns_head = False
        """Whether the batch at the head has lists that `take` has made, so that no other edge shares them."""

    @property
    def name(self) -> str:
        """The edge as people write it."""
        return f"{self.source} -> {self.target}"

    @property
    def is_at_barrier(self) -> bool:
        """Whether the receiver has met a barrier here and waits for its other inputs."""
        return self.held and not self.is_shut

    @property
    def left(self) -> int:
        """Items that have not reached the receiver, queued or waiting for room. Any thread may read this."""
        return self.queued + sum(len(entry) for entry in list(self.waiting) if isinstance(entry, Batch))

    def oldest(self) -> Moments:
        """Return when the items were read that have waited longest. From any thread."""
        return next((each.read_at for each in list(self.queue) if type(each) is Batch), ())

    def account_blocked(self, now: float, *, is_sender_blocked: bool) -> None:
        """Count the time in which the sender waits for room here, or a source waits for the receiver."""
        if self.holds_up or (is_sender_blocked and self.queued >= self.capacity):
            if self.blocked_since is None:
                self.blocked_since = now
        elif self.blocked_since is not None:
            self.blocked_seconds += now - self.blocked_since
            self.blocked_since = None

    def seconds_blocked(self, now: float) -> float:
        """Return `blocked_seconds` plus the present wait. Any thread may call this."""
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
            self._push_mark(entry)

    def flush_waiting(self) -> None:
        """Move what fits from `waiting` to the queue."""
        waiting = self.waiting
        while waiting:
            entry = waiting[0]
            if type(entry) is Batch:
                room = self.capacity - self.queued
                if room <= 0:
                    return
                if len(entry.items) > room:
                    part, rest = entry.split(room)
                    _share_moments(entry, part, rest)
                    waiting[0] = rest
                    self._push(part, room)
                    return
                self._push(entry, len(entry.items))
            else:
                self._push_mark(entry)
            waiting.popleft()

    def take(self, limit: int) -> Batch:
        """Take at most `limit` items of the first entry, which must be a batch. Its other items stay in the queue."""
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
        """Take the first `n` items of `head`.

        Other edges may share the lists of a batch, so the first call copies the rest. Later calls shorten that copy in
        place, because a slow node takes many parts.
        """
        items, times = head.items, head.times
        if not self._owns_head:
            part, rest = head.split(n)
            _share_moments(head, part, rest)
            self.queue[0] = rest
            self._owns_head = type(items) is list and (times is None or type(times) is list)
            return part
        part = Batch(items[:n])
        del items[:n]
        if times is not None:
            part.times = times[:n]
            del times[:n]
        _share_moments(head, part, head)
        return part

    def gather(self, limit: int, *, over_watermarks: bool) -> None:
        """Join the small batches at the head into one of at most `limit` items.

        With `over_watermarks`, batches with watermarks between them are joined too, and the last watermark then follows
        the joined batch. Use that only if it makes no difference which item came before which watermark.
        """
        queue = self.queue
        batches: list[Batch] = []
        watermark: Watermark | None = None
        count = 0
        while queue:
            entry = queue[0]
            if type(entry) is Batch and not isinstance(entry.items, InColumns):  # joining columns would make rows
                count += len(entry.items)
                if count > limit or (batches and _has_times(entry) != _has_times(batches[0])):
                    break
                batches.append(entry)
            elif over_watermarks and type(entry) is Watermark and entry.time is not None:
                watermark = entry
            else:
                break
            queue.popleft()
        if watermark is not None:
            queue.appendleft(watermark)
        if batches:
            queue.appendleft(batches[0] if len(batches) == 1 else _join(batches))

    def drop_all(self) -> None:
        """Remove everything that is left, and count its items as dropped."""
        waiting = self.left - self.queued
        self.sent += waiting  # `sent` must include all that is dropped
        self.dropped += self.left
        self.queued = 0
        self._owns_head = False
        self.queue.clear()
        self.waiting.clear()

    def _push(self, batch: Batch, n: int) -> None:
        self.queue.append(batch)
        self.sent += n
        self.queued += n
        if self.queued > self.peak:
            self.peak = self.queued

    def _push_mark(self, mark: Entry) -> None:
        """Add a watermark or barrier to the queue."""
        # Of several watermarks in a row only the last matters. Merging them limits the queue behind a node that filters
        # everything out. But an idle signal has no time, so it must not replace a watermark that has one.
        queue = self.queue
        if type(mark) is Watermark:
            while queue and type(last := queue[-1]) is Watermark:
                if mark.time is None and last.time is not None:
                    break
                queue.pop()
        queue.append(mark)


def _has_times(batch: Batch) -> bool:
    return batch.times is not None


def _join(batches: list[Batch]) -> Batch:
    times = [time for batch in batches for time in batch.times or ()] if _has_times(batches[0]) else None
    whole = Batch(reduce(iadd, (batch.items for batch in batches), []), times)
    if stays := [(len(batch.items), batch.read_at, batch.sent_at) for batch in batches if batch.read_at]:
        _, whole.read_at, whole.sent_at = joined(stays)
    return whole


def _share_moments(whole: Batch, part: Batch, rest: Batch) -> None:
    """Tell the two halves of a batch when their items were read and sent."""
    part.sent_at = rest.sent_at = whole.sent_at
    part.read_at = rest.read_at = moments = whole.read_at
    if len(moments) > 1:
        part.read_at, rest.read_at = divided(moments, len(part.items), len(rest.items))


class Alignment:
    """Aligns the barriers on the inputs of a node that has several.

    An input that has brought the barrier is held (not read) until all others have, so that no item from behind the
    barrier is processed before it. An input that has ended counts as having brought it.
    """

    def __init__(self, inputs: Sequence[Channel]) -> None:
        self._inputs = inputs
        self.barrier: Barrier | None = None
        """The barrier for which some inputs are held."""
        self._suspended: Barrier | None = None
        """A last barrier that only suspends the run, if an input has brought one."""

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
            self.barrier = barrier
        if not all(channel.ended or channel.is_at_barrier for channel in self._inputs):
            return None
        met = self.barrier
        self.release()
        # If one input was suspended, the node must not finish, even if another input has really ended.
        if self.ended:
            return self._suspended or barrier
        return met

    def release(self) -> None:
        """Release the held inputs, because the node meets their barrier."""
        for each in self._inputs:
            each.held = each.is_shut
        self.barrier = None
