"""Partition: the reading state of one partition of a Kafka topic, and its buffer of fetched messages.

`KafkaReader` appends what the consumer fetches, and takes messages out as chunks: batches of items for the engine. The
engine calls a partition a "split", named like "orders/3". Three offsets say where it stands:

    handed to the engine | in the buffer | still on the broker |
                       offset         fetched                 end

The position that a checkpoint keeps is the list `[offset, topic_id, stop]`.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, cast

from confluent_kafka import TIMESTAMP_NOT_AVAILABLE, Message

from streamweave_lab.connector_base.splits.reader import Chunk
from streamweave_lab.connectors.kafka.cluster import PartitionKey
from streamweave_lab.connectors.messages.decoding import OriginOf
from streamweave_lab.connectors.messages.message import Origin, headers_of

_MESSAGE_OVERHEAD_BYTES = 250
"""About how much memory a message takes beside its value."""


def parse_split_name(split: str) -> PartitionKey:
    """Return the topic and number of a split such as "orders/3". The name of a topic has no "/"."""
    topic, _, number = split.rpartition("/")
    return topic, int(number)


class Partition:
    """One partition, read from a saved `position`. With None, the reader sets the start later by `move_to`."""

    def __init__(self, name: str, position: list[Any] | None) -> None:
        offset, topic_id, stop = (-1, "", None) if position is None else position[:3]
        self.name = name
        self.key = parse_split_name(name)
        self.topic, self.number = self.key
        self.topic_id: str = topic_id
        """The id of the topic that the offsets belong to. A topic that was deleted and made again has another."""
        self.stop: int | None = stop
        """The offset at which a source with `follow=False` ends; None if it reads on for ever."""
        self.offset: int = offset
        """Where the next chunk begins; -1 until the start is known."""
        self.fetched = self.offset
        """All before this offset is in `buffer` or was read. Offsets have holes, from transactions and compaction."""
        self.end = 0
        """The offset after the partition's last message, when the broker was last asked."""
        self.buffer: list[Message] = []
        self.buffer_bytes = 0
        """An estimate of the memory that the buffer takes."""
        self.is_fetching = False
        """Whether the partition is assigned to the consumer."""
        self.is_out_of_range = False
        """Whether the broker no longer has the offset `fetched`."""

    @property
    def is_fully_fetched(self) -> bool:
        """Whether all was fetched that will be read."""
        return self.stop is not None and self.fetched >= self.stop

    @property
    def backlog(self) -> int:
        """How many offsets are still to be read."""
        last = max(self.end, self.fetched) if self.stop is None else self.stop
        return max(0, last - self.offset)

    def move_to(self, offset: int) -> None:
        """Drop the buffer, and continue at another offset."""
        self.offset = self.fetched = offset
        self.buffer = []
        self.buffer_bytes = 0
        self.is_out_of_range = False

    def append(self, messages: list[Message]) -> None:
        """Add fetched messages to the buffer, except those from `stop` on."""
        self.advance_fetched(_offset(messages[-1]) + 1)
        if self.is_fully_fetched:  # `fetched` is now `stop`
            messages = [each for each in messages if _offset(each) < self.fetched]
        self.buffer += messages
        self.buffer_bytes += sum(map(len, messages)) + _MESSAGE_OVERHEAD_BYTES * len(messages)

    def advance_fetched(self, offset: int) -> None:
        """Note that the consumer will deliver nothing more before this offset."""
        self.fetched = max(self.fetched, offset if self.stop is None else min(offset, self.stop))

    def empty_chunk(self, gap: str | None = None) -> Chunk:
        """Return a chunk that tells only where the partition stands. `gap` is a sentence on missing messages."""
        has_ended = self.is_fully_fetched and not self.buffer
        position = [self.offset, self.topic_id, self.stop]
        return Chunk(self.name, items=[], position=position, ended=has_ended, backlog=self.backlog, gap=gap)

    def take_chunk(self, limit: int, decode: Callable[[list[Any], OriginOf], list[Any]]) -> Chunk:
        """Remove up to `limit` messages from the buffer, and return them as items.

        `decode` gets their values, and a function that describes the message at an index (topic, offset, key …).
        """
        buffered_count = len(self.buffer)
        if not buffered_count:
            self.offset = self.fetched
            return self.empty_chunk()
        messages = self.buffer[:limit]
        items = decode(list(map(Message.value, messages)), lambda index: self._origin(messages[index]))
        del self.buffer[: len(messages)]
        self.buffer_bytes = self.buffer_bytes * len(self.buffer) // buffered_count
        self.offset = _offset(self.buffer[0]) if self.buffer else self.fetched
        first, last = _timestamp_seconds(messages[0]), _timestamp_seconds(messages[-1])
        written_at = None if first is None or last is None else (first, last)
        position_after = self._position_function(messages)
        return self.empty_chunk()._replace(items=items, written_at=written_at, position_after=position_after)

    def _position_function(self, messages: list[Message]) -> Callable[[int], list[Any]]:
        """Return a function that gives the position after the first `count` of these messages.

        A checkpoint in the middle of a chunk needs this. The function keeps only offsets, so the messages are freed.
        """
        topic_id, stop = self.topic_id, self.stop
        span = range(_offset(messages[0]), _offset(messages[-1]) + 1)
        has_holes = len(span) != len(messages)
        offsets = list(map(_offset, messages)) if has_holes else span
        return lambda count: [offsets[count - 1] + 1, topic_id, stop]

    def _origin(self, message: Message) -> Origin:
        topic, number = self.key
        headers = headers_of(cast("list[Any] | None", message.headers()))
        return Origin(topic, message.offset(), message.key(), headers, _timestamp_seconds(message), number)


_offset: Callable[[Message], int] = Message.offset  # type: ignore[assignment]  # only an error may have no offset


def _timestamp_seconds(message: Message) -> float | None:
    kind, milliseconds = message.timestamp()
    return None if kind == TIMESTAMP_NOT_AVAILABLE or milliseconds < 0 else milliseconds / 1000
