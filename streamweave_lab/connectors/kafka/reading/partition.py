"""Partition: how far one partition was fetched and read, and the messages in between."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, cast

from confluent_kafka import TIMESTAMP_NOT_AVAILABLE, Message

from streamweave_lab.connector_base.splits.reader import Chunk
from streamweave_lab.connectors.kafka.cluster import Key
from streamweave_lab.connectors.messages.decoding import OriginOf
from streamweave_lab.connectors.messages.message import Origin, headers_of

_OBJECT_BYTES = 250
"""About how much memory a message takes beside its value."""


def key_of(split: str) -> Key:
    """Return the topic and number of a split such as "orders/3". The name of a topic has no "/"."""
    topic, _, number = split.rpartition("/")
    return topic, int(number)


class Partition:
    """A position is [the next offset, the id of the topic, the offset at which to end or None]."""

    def __init__(self, name: str, position: list[Any] | None) -> None:
        self.name, self.key = name, key_of(name)
        self.topic_id: str = "" if position is None else position[1]
        self.stop: int | None = None if position is None else position[2]
        self.offset: int = -1 if position is None else position[0]
        """Where the next chunk begins; -1 until the start is known."""
        self.fetched = self.offset
        """All before this offset is in `held` or was read. Offsets have holes, from transactions and compaction."""
        self.end = 0
        """The end of the log, when it was last asked for."""
        self.held: list[Message] = []
        self.held_bytes = 0
        self.is_fetching = False
        self.is_lost = False
        """Whether the log no longer has the offset `fetched`."""

    @property
    def is_complete(self) -> bool:
        """Whether all was fetched that will be read."""
        return self.stop is not None and self.fetched >= self.stop

    @property
    def backlog(self) -> int:
        """How many offsets lie behind the last chunk."""
        return max(0, (max(self.end, self.fetched) if self.stop is None else self.stop) - self.offset)

    def move_to(self, offset: int) -> None:
        """Continue at another offset."""
        self.offset = self.fetched = offset
        self.held, self.held_bytes, self.is_lost = [], 0, False

    def hold(self, messages: list[Message]) -> None:
        """Keep the next messages, unless they lie beyond `stop`."""
        self.reach(_offset(messages[-1]) + 1)
        if self.is_complete:
            messages = [each for each in messages if _offset(each) < self.fetched]
        self.held += messages
        self.held_bytes += sum(map(len, messages)) + _OBJECT_BYTES * len(messages)

    def reach(self, offset: int) -> None:
        """Note that nothing more will come before an offset."""
        self.fetched = max(self.fetched, offset if self.stop is None else min(offset, self.stop))

    def empty_chunk(self, gap: str | None = None) -> Chunk:
        """Return a chunk that tells only where the partition stands."""
        has_ended = self.is_complete and not self.held
        return Chunk(self.name, [], [self.offset, self.topic_id, self.stop], has_ended, self.backlog, gap=gap)

    def chunk(self, limit: int, decode: Callable[[list[Any], OriginOf], list[Any]]) -> Chunk:
        """Return the next of the messages that are held, as items."""
        if not (count := len(self.held)):
            self.offset = self.fetched
            return self.empty_chunk()
        messages = self.held[:limit]
        items = decode(list(map(Message.value, messages)), lambda place: self._origin(messages[place]))
        del self.held[: len(messages)]
        self.held_bytes = self.held_bytes * len(self.held) // count
        self.offset = _offset(self.held[0]) if self.held else self.fetched
        first, last = _time(messages[0]), _time(messages[-1])
        written_at = None if first is None or last is None else (first, last)
        return self.empty_chunk()._replace(items=items, written_at=written_at, position_after=self._after(messages))

    def _after(self, messages: list[Message]) -> Callable[[int], list[Any]]:
        span, rest = range(_offset(messages[0]), _offset(messages[-1]) + 1), (self.topic_id, self.stop)
        offsets = span if len(span) == len(messages) else list(map(_offset, messages))
        return lambda count: [offsets[count - 1] + 1, *rest]

    def _origin(self, message: Message) -> Origin:
        topic, number = self.key
        headers = headers_of(cast("list[Any] | None", message.headers()))
        return Origin(topic, message.offset(), message.key(), headers, _time(message), number)


_offset: Callable[[Message], int] = Message.offset  # type: ignore[assignment]  # only an error may have no offset


def _time(message: Message) -> float | None:
    kind, milliseconds = message.timestamp()
    return None if kind == TIMESTAMP_NOT_AVAILABLE or milliseconds < 0 else milliseconds / 1000
