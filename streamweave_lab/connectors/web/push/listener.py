"""ListeningSource: a source with a connection on which the server sends whenever it likes."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterator, Sequence
from itertools import groupby
from math import inf
from threading import Condition, Thread
from typing import Any, NamedTuple, TypeVar

from streamweave_lab.clock import SYSTEM_CLOCK
from streamweave_lab.connector_base.splits.reader import Chunk, SplitReader
from streamweave_lab.connectors.messages.message import Origin
from streamweave_lab.connectors.messages.source import MessageSource
from streamweave_lab.connectors.web.server import WebServer
from streamweave_lab.errors import AwayError

T = TypeVar("T")

_SPLIT = "feed"
MOST_MESSAGES, _MOST_BYTES = 10_000, 32 * 2**20
"""When so much waits, nothing more is taken from the connection."""
_PROBATION = 0.5
"""A connection that breaks within so many seconds, and before its first message, has not ended an outage."""
_LONGEST_FULL = 5.0
"""Seconds for which we trust a server to keep the messages that we have no room for."""


class Arrival(NamedTuple):
    """A message, or without a `payload` only a new position."""

    position: Any
    """Where the source continues after it."""
    payload: bytes | None = None
    at: float = 0.0
    topic: str = ""
    id: Any = None
    is_cut: bool = False
    """Whether the message was too large to be received whole."""
    gap: str | None = None


class Inbox:
    """A bounded queue from the thread that listens to the one that reads."""

    def __init__(self, received: int) -> None:
        self.received = received
        """How many messages were put, here and in the source's earlier inboxes."""
        self.messages = self._bytes = 0
        self.full_since = inf
        """When it became full, unless it has been empty since."""
        self.has_ended = self.is_closed = False
        self.error: BaseException | None = None
        self._arrivals: deque[Arrival] = deque()
        self._changed = Condition()
        self._interrupt: Callable[[], object] = lambda: None

    def put(self, arrivals: Sequence[Arrival]) -> None:
        """Add these, and wait until there is room for more. After `close` they are ignored."""
        sizes = [len(each.payload) for each in arrivals if each.payload is not None]
        with self._changed:
            if self.is_closed:
                return
            self._arrivals.extend(arrivals)
            self.received += len(sizes)
            self.messages, self._bytes = self.messages + len(sizes), self._bytes + sum(sizes)
            self._changed.notify_all()
            while (len(self._arrivals) >= MOST_MESSAGES or self._bytes >= _MOST_BYTES) and not self.is_closed:
                self.full_since = min(self.full_since, SYSTEM_CLOCK.now())
                self._changed.wait()

    def end(self, error: BaseException | None) -> None:
        """Note that nothing more will be put."""
        with self._changed:
            self.error, self.has_ended = error, True
            self._changed.notify_all()

    def take(self, limit: int, timeout: float) -> list[Arrival]:
        """Return the oldest arrivals; none if there are none within `timeout` seconds."""
        with self._changed:
            self.wait_for(lambda: self._arrivals or self.has_ended, timeout)
            taken = [self._arrivals.popleft() for _ in range(min(limit, len(self._arrivals)))]
            sizes = [len(each.payload) for each in taken if each.payload is not None]
            self.messages, self._bytes = self.messages - len(sizes), self._bytes - sum(sizes)
            if not self._arrivals:
                self.full_since = inf
            self._changed.notify_all()
            return taken

    def put_back(self, arrivals: Sequence[Arrival]) -> None:
        """Undo the last `take`."""
        sizes = [len(each.payload) for each in arrivals if each.payload is not None]
        with self._changed:
            self._arrivals.extendleft(reversed(arrivals))
            self.messages, self._bytes = self.messages + len(sizes), self._bytes + sum(sizes)

    def __len__(self) -> int:
        return len(self._arrivals)

    def wait_for(self, condition: Callable[[], object], timeout: float | None = None) -> bool:
        """Wait until something is true of this inbox. Return whether it is."""
        with self._changed:
            return bool(self._changed.wait_for(condition, timeout))

    def on_close(self, interrupt: Callable[[], object]) -> None:
        """Name what ends the present connection. It is called at once if the inbox is closed already."""
        self._interrupt = interrupt
        if self.is_closed:
            interrupt()

    def close(self) -> None:
        """End the connection."""
        with self._changed:
            self.is_closed = True
            self._changed.notify_all()
        self._interrupt()


class ListeningSource(MessageSource[T, WebServer]):
    """A source with one connection, which can deliver a message only once unless it says otherwise."""

    guarantee = "at most once"

    _server_type = WebServer
    _inbox: Inbox | None = None
    _reported_full = inf

    def splits(self) -> list[str]:
        """Return the one split."""
        return [_SPLIT]

    def reader(self) -> SplitReader:
        """Return a reader that connects in a thread of its own."""
        if self._inbox is None or self._inbox.is_closed:
            self._inbox = Inbox(0 if self._inbox is None else self._inbox.received)
        return _Listener(self, self._inbox)

    def closed(self) -> None:
        """End the connection, and report the messages that were received in vain."""
        inbox, self._inbox = self._inbox, None
        if inbox is not None:
            for place in self._places.values():  # the last count may be a second old
                place.note_backlog(inbox.received - place.taken)
        super().closed()
        if inbox is not None and not inbox.is_closed:  # a reader has left it open; closing may take a second
            Thread(target=inbox.close, name=f"closing {self.name}", daemon=True).start()

    def _listen(self, inbox: Inbox, position: Any) -> None:
        """Connect, put a first arrival, and then all that comes. This has a thread of its own.

        The source ends when this returns. If it raises an error, all messages that came before are still read first.
        """
        raise NotImplementedError

    def _watch(self) -> None:
        super()._watch()
        since = inf if self._inbox is None or self._goes_back() else self._inbox.full_since
        if SYSTEM_CLOCK.now() - since > _LONGEST_FULL and since != self._reported_full:
            self._reported_full = since
            said = f"the graph does not keep up with {self.server}, which may drop messages that have to wait"
            self.tell("source.gap", f"{self.name}: {said}", "warning")


class _Listener(SplitReader):
    def __init__(self, source: ListeningSource[Any], inbox: Inbox) -> None:
        self._source, self._inbox = source, inbox
        self._is_held_up = False

    def add(self, split: str, position: Any) -> None:
        """Connect. Raises: AwayError; ServerError."""
        inbox = self._inbox
        if inbox.messages:  # the last reader has left its connection open
            return
        Thread(target=self._work, args=(position,), name=f"connection of {self._source.name}", daemon=True).start()
        inbox.wait_for(lambda: len(inbox) or inbox.has_ended)
        inbox.wait_for(lambda: inbox.messages or inbox.has_ended, _PROBATION)
        self._raise_failure()

    def read(self, splits: Sequence[str], limit: int, timeout: float) -> list[Chunk]:
        """Return what has arrived."""
        inbox = self._inbox
        self._raise_failure()
        taken = inbox.take(limit, timeout)
        try:
            chunks = list(self._chunks(taken))
        except AwayError:  # the server of a function in format= is away, and ours may not send the messages again
            inbox.put_back(taken)
            self._is_held_up = True
            raise
        if inbox.has_ended and inbox.error is None and not len(inbox):
            chunks.append(Chunk(_SPLIT, [], None, ended=True))
        return chunks

    def backlogs(self) -> dict[str, int]:
        """Return how many messages were received and not read. The server does not say what else it has."""
        self._raise_failure()
        return {_SPLIT: self._inbox.messages}

    def close(self) -> None:
        """End the connection, unless the next reader must go on with its messages."""
        if not self._is_held_up:
            self._inbox.close()

    def _work(self, position: Any) -> None:
        try:
            self._source._listen(self._inbox, position)
        except BaseException as error:  # the reader raises it
            self._inbox.end(error)
        else:
            self._inbox.end(None)

    def _raise_failure(self) -> None:
        if (error := self._inbox.error) is not None and not self._inbox.messages:
            raise error

    def _chunks(self, taken: list[Arrival]) -> Iterator[Chunk]:
        for has_payload, group in groupby(taken, lambda each: each.payload is not None):
            if has_payload:
                yield self._chunk(list(group))
            else:
                for each in group:
                    yield Chunk(_SPLIT, [], each.position, gap=each.gap, backlog=self._inbox.messages)

    def _chunk(self, messages: list[Arrival]) -> Chunk:
        source, positions = self._source, [each.position for each in messages]

        def origin(index: int) -> Origin:
            return Origin(messages[index].topic, messages[index].id, time=messages[index].at)

        items = source._items([None if each.is_cut else each.payload for each in messages], origin)
        for index, each in enumerate(messages):
            if each.is_cut:
                said = f"it is too large; raise max_bytes={source.max_bytes:_} to read it"
                error = ValueError(f"the message of {origin(index)}: {said}")
                items[index] = source._refused(each.payload, error, origin(index))
        return Chunk(
            _SPLIT,
            items,
            positions[-1],
            backlog=self._inbox.messages,
            written_at=(messages[0].at, messages[-1].at),
            position_after=lambda count: positions[count - 1],
        )


__all__ = ["Arrival", "Inbox", "ListeningSource"]
