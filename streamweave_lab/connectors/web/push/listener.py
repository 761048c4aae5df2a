"""The base of the sources SSE and WebSocket, whose server sends on a lasting connection whenever it likes.

A message passes through two threads, with a bounded `Inbox` between them:

1. The connection's thread runs the subclass's `_listen`, and puts what it receives into the inbox.
2. The reader's thread, which the engine drives, takes it out and decodes it into a chunk of items.

When the inbox is full, the first thread waits, and so the server must wait too. After an AwayError (a temporary
failure), the engine closes the reader and asks the source for a new one, which connects again.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import closing
from itertools import groupby
from math import inf
from threading import Condition, Thread
from typing import Any, NamedTuple, TypeVar

from streamweave_lab.connector_base.splits.reader import Chunk, SplitReader
from streamweave_lab.connectors.messages.message import Origin
from streamweave_lab.connectors.messages.source import MessageSource
from streamweave_lab.connectors.web.server import WebServer
from streamweave_lab.errors import AwayError
from streamweave_lab.helpers.clock import SYSTEM_CLOCK

T = TypeVar("T")

_SPLIT = "feed"
"""The engine reads a source in splits: parts that each have a position. These sources have only this one."""

# When so much waits in an inbox, nothing more is taken from the connection.
MAX_MESSAGES = 10_000
_MAX_BYTES = 32 * 2**20

_PROBATION_SECONDS = 0.5
"""A connection that breaks within so many seconds, and before its first message, counts as a failed attempt."""
_MAX_FULL_SECONDS = 5.0
"""Seconds for which we trust a server to keep the messages that we have no room for."""


class Arrival(NamedTuple):
    """A message, or without a `payload` only a new position."""

    position: Any
    """Where the source continues after it."""
    payload: bytes | None = None
    received_at: float = 0.0
    """When it was received, in seconds since 1970."""
    topic: str = ""
    id: Any = None
    is_too_large: bool = False
    """Whether the message was too large to be received whole."""
    gap: str | None = None
    """A sentence that says which messages are missing at this place, if any are."""


def _payload_sizes(arrivals: Sequence[Arrival]) -> list[int]:
    return [len(each.payload) for each in arrivals if each.payload is not None]


class Inbox:
    """A bounded queue from the thread that listens to the one that reads."""

    def __init__(self, received_count: int) -> None:
        self.received_count = received_count
        """How many messages were put, here and in the source's earlier inboxes."""
        self.message_count = 0
        """How many of the waiting arrivals have a payload."""
        self._bytes = 0
        self.full_since = inf
        """When the inbox first became full since it was last empty; inf if it has not."""
        self.has_ended = False
        """Whether the connection's thread has ended."""
        self.error: BaseException | None = None
        """Why it has ended; None if the server has nothing more to send."""
        self.is_closed = False
        """Whether the reading side has given up the connection."""
        self._arrivals: deque[Arrival] = deque()
        self._changed = Condition()
        self._interrupt: Callable[[], object] = lambda: None

    def put(self, arrivals: Sequence[Arrival]) -> None:
        """Add these, and wait until there is room for more. After `close` they are ignored."""
        sizes = _payload_sizes(arrivals)
        with self._changed:
            if self.is_closed:
                return
            self._arrivals.extend(arrivals)
            self.received_count += len(sizes)
            self.message_count += len(sizes)
            self._bytes += sum(sizes)
            self._changed.notify_all()
            while (len(self._arrivals) >= MAX_MESSAGES or self._bytes >= _MAX_BYTES) and not self.is_closed:
                self.full_since = min(self.full_since, SYSTEM_CLOCK.now())
                self._changed.wait()

    def end(self, error: BaseException | None) -> None:
        """Note that nothing more will be put."""
        with self._changed:
            self.error = error
            self.has_ended = True
            self._changed.notify_all()

    def take(self, limit: int, timeout: float) -> list[Arrival]:
        """Return the oldest arrivals; none if there are none within `timeout` seconds."""
        with self._changed:
            self.wait_for(lambda: self._arrivals or self.has_ended, timeout)
            taken = [self._arrivals.popleft() for _ in range(min(limit, len(self._arrivals)))]
            sizes = _payload_sizes(taken)
            self.message_count -= len(sizes)
            self._bytes -= sum(sizes)
            if not self._arrivals:
                self.full_since = inf
            self._changed.notify_all()
            return taken

    def put_back(self, arrivals: Sequence[Arrival]) -> None:
        """Undo the last `take`."""
        sizes = _payload_sizes(arrivals)
        with self._changed:
            self._arrivals.extendleft(reversed(arrivals))
            self.message_count += len(sizes)
            self._bytes += sum(sizes)

    def __len__(self) -> int:
        return len(self._arrivals)

    def wait_for(self, condition: Callable[[], object], timeout: float | None = None) -> bool:
        """Wait until something is true of this inbox. Return whether it is."""
        with self._changed:
            return bool(self._changed.wait_for(condition, timeout))

    def on_close(self, interrupt: Callable[[], object]) -> None:
        """Register the function that ends the present connection. It is called at once if the inbox is closed."""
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
    """A source with one connection. Subclasses define `_listen`, and change `guarantee` if the server can resend."""

    guarantee = "at most once"

    _server_type = WebServer  # the base class turns an address into this
    _inbox: Inbox | None = None
    _reported_full_since = inf
    """The inbox's `full_since` at the last warning, so that each time of being full is reported once."""

    def splits(self) -> list[str]:
        """Return the one split."""
        return [_SPLIT]

    def reader(self) -> SplitReader:
        """Return a reader that connects in a thread of its own."""
        if self._inbox is None or self._inbox.is_closed:
            self._inbox = Inbox(0 if self._inbox is None else self._inbox.received_count)
        return _InboxReader(self, self._inbox)

    def closed(self) -> None:
        """End the connection, and report the messages that were received but never entered the graph."""
        inbox, self._inbox = self._inbox, None
        if inbox is not None:
            # The base class reports the unread messages of each split. Its count may be a second old, so renew it.
            for place in self._places.values():  # its record of each split; `taken` counts the items that were read
                place.note_backlog(inbox.received_count - place.taken)
        super().closed()
        if inbox is not None and not inbox.is_closed:  # a reader has left it open; closing may take a second
            Thread(target=inbox.close, name=f"closing {self.name}", daemon=True).start()

    def _listen(self, inbox: Inbox, position: Any) -> None:
        """Connect, put an arrival without a payload to say so, and then put all messages that come.

        This runs in the connection's thread. The source ends when it returns. If it raises an error, all messages that
        came before are still read first.
        """
        raise NotImplementedError

    def _watch(self) -> None:
        """Warn if the inbox has been full for so long that the server may drop messages. It is called regularly."""
        super()._watch()
        if self._inbox is None or self._goes_back():  # if the server can send messages again, none is lost
            return
        full_since = self._inbox.full_since
        if SYSTEM_CLOCK.now() - full_since > _MAX_FULL_SECONDS and full_since != self._reported_full_since:
            self._reported_full_since = full_since
            problem = f"the graph does not keep up with {self.server}, which may drop messages that have to wait"
            self.tell("source.gap", f"{self.name}: {problem}", "warning")


class _InboxReader(SplitReader):
    """Starts the connection's thread, and reads what that puts into the inbox."""

    def __init__(self, source: ListeningSource[Any], inbox: Inbox) -> None:
        self._source = source
        self._inbox = inbox
        self._keeps_inbox_open = False
        """Whether decoding, and not the connection, has failed. The next reader then takes over the inbox."""

    def add(self, split: str, position: Any) -> None:
        """Begin to read the split: connect, and continue at `position`. Raises: AwayError; ServerError."""
        inbox = self._inbox
        if inbox.message_count:  # the last reader has left its connection open
            return
        name = f"connection of {self._source.name}"
        Thread(target=self._run_connection, args=(position,), name=name, daemon=True).start()
        inbox.wait_for(lambda: len(inbox) or inbox.has_ended)  # the first arrival shows that it has connected
        inbox.wait_for(lambda: inbox.message_count or inbox.has_ended, _PROBATION_SECONDS)
        self._raise_if_failed()

    def read(self, splits: Sequence[str], limit: int, timeout: float) -> list[Chunk]:
        """Return what has arrived."""
        inbox = self._inbox
        self._raise_if_failed()
        taken = inbox.take(limit, timeout)
        try:
            chunks = list(self._to_chunks(taken))
        except AwayError:
            # A function in format= has lost its own server, such as a schema registry. Keep the messages, because the
            # web server may not send them again.
            inbox.put_back(taken)
            self._keeps_inbox_open = True
            raise
        if inbox.has_ended and inbox.error is None and not len(inbox):
            chunks.append(Chunk(_SPLIT, [], None, ended=True))
        return chunks

    def why_not_replayable(self, positions: Mapping[str, Any]) -> str | None:
        """Connect for a moment, and say if the server goes on with a later message than the next."""
        inbox = Inbox(0)
        with closing(_InboxReader(self._source, inbox)) as probe:
            probe.add(_SPLIT, positions[_SPLIT])
            return next((each.gap for each in inbox.take(MAX_MESSAGES, 0) if each.gap), None)

    def backlogs(self) -> dict[str, int]:
        """Return how many messages were received and not read. The server does not say what else it has."""
        self._raise_if_failed()
        return {_SPLIT: self._inbox.message_count}

    def close(self) -> None:
        """End the connection, unless the next reader must go on with its messages."""
        if not self._keeps_inbox_open:
            self._inbox.close()

    def _run_connection(self, position: Any) -> None:
        try:
            self._source._listen(self._inbox, position)
        except BaseException as error:  # the reader raises it
            self._inbox.end(error)
        else:
            self._inbox.end(None)

    def _raise_if_failed(self) -> None:
        """Raise the error that has ended the connection, once all messages before it are read."""
        if (error := self._inbox.error) is not None and not self._inbox.message_count:
            raise error

    def _to_chunks(self, taken: list[Arrival]) -> Iterator[Chunk]:
        """Yield a chunk for each run of messages, and one without items for each mere change of position."""
        for has_payload, group in groupby(taken, lambda each: each.payload is not None):
            if has_payload:
                yield self._decode_chunk(list(group))
            else:
                for each in group:
                    yield Chunk(_SPLIT, [], each.position, gap=each.gap, backlog=self._inbox.message_count)

    def _decode_chunk(self, messages: list[Arrival]) -> Chunk:
        source = self._source
        positions = [each.position for each in messages]

        def origin(index: int) -> Origin:
            return Origin(messages[index].topic, messages[index].id, time=messages[index].received_at)

        # Decode by the user's format=. A message that is too large is then replaced by an entry for the port `error`.
        items = source._items([None if each.is_too_large else each.payload for each in messages], origin)
        for index, each in enumerate(messages):
            if each.is_too_large:
                problem = f"it is too large; raise max_bytes={source.max_bytes:_} to read it"
                error = ValueError(f"the message of {origin(index)}: {problem}")
                items[index] = source._decoder.refused(each.payload, error, origin(index))
        return Chunk(
            _SPLIT,
            items,
            positions[-1],
            backlog=self._inbox.message_count,
            written_at=(messages[0].received_at, messages[-1].received_at),
            position_after=lambda count: positions[count - 1],
        )
