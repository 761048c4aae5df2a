"""KafkaReader: reads the partitions of one loop or shard with one consumer, which joins no group."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from contextlib import closing, suppress
from itertools import compress, groupby
from typing import TYPE_CHECKING, Any, cast

from confluent_kafka import Consumer, KafkaError, KafkaException, Message, TopicPartition

from streamweave_lab.clock import SYSTEM_CLOCK
from streamweave_lab.connector_base.splits.reader import Chunk, SplitReader
from streamweave_lab.connectors.kafka.clients import Clients
from streamweave_lab.connectors.kafka.cluster import Cluster, Key, Topic
from streamweave_lab.connectors.kafka.reading.partition import Partition, key_of

if TYPE_CHECKING:
    from streamweave_lab.connectors.kafka.reading.source import Kafka

_USUAL = {
    "queued.max.messages.kbytes": 16 * 1024,
    "fetch.queue.backoff.ms": 10,  # by default, a full queue stops the fetching for a second
    "fetch.wait.max.ms": 100,  # a partition that is fetched again waits for the request under way
}
_HELD_BYTES = 32 * 2**20
"""With more than this held, the partitions that have more than their share are not fetched."""
_AT_ONCE = 4096


class KafkaReader(SplitReader):
    """The consumer gives the messages of all partitions in one queue. They are held here until their turn comes."""

    def __init__(self, source: Kafka[Any]) -> None:
        self._source, self._clients = source, Clients(source.server)
        self._cluster = Cluster(self._clients)
        self._consumer = self._clients.make(
            Consumer,
            _USUAL,
            group_id="streamweave",
            enable_auto_commit=False,
            enable_partition_eof=True,
            auto_offset_reset="error",
            isolation_level="read_committed",
        )
        self._topics: dict[str, Topic] = {}
        self._partitions: dict[Key, Partition] = {}
        self._new: list[Partition] = []
        self._news: list[Chunk] = []

    def names(self) -> list[str]:
        """Ask for the partitions of the source's topics."""
        self._topics = self._cluster.topics(self._source.topics)
        names = []
        for name, topic in self._topics.items():
            at_first = self._source._first_partitions.setdefault(name, topic.partitions)
            count = topic.partitions if self._source.follow else min(at_first, topic.partitions)
            names += [f"{name}/{number}" for number in range(count)]
        return names

    def add(self, split: str, position: Any) -> None:
        """Note a partition. All that are new begin together, which saves requests."""
        self._new.append(Partition(split, position))

    def remove(self, split: str) -> None:
        """Stop fetching a partition."""
        self._new = [each for each in self._new if each.name != split]
        if (partition := self._partitions.pop(key_of(split), None)) is not None:
            self._halt(partition)

    def backlogs(self) -> dict[str, int]:
        """Ask where the partitions end."""
        self._begin()
        for key, end in self._cluster.offsets(self._partitions, "latest").items():
            self._partitions[key].end = end
        return {each.name: each.backlog for each in self._partitions.values()}

    def read(self, splits: Sequence[str], limit: int, timeout: float) -> list[Chunk]:
        """Return the next messages of these partitions, and what is new about any."""
        self._begin()
        chunks, self._news = [*self._news, *self._gaps()], []
        names, deadline = set(splits), SYSTEM_CLOCK.now() + (0 if chunks else timeout)
        wanted = [each for each in self._partitions.values() if each.name in names]
        if not any(each.held for each in wanted):  # messages that are held for long keep the garbage collector busy
            self._receive(0)
        while not (ready := [each for each in wanted if each.fetched > each.offset]):
            if (left := deadline - SYSTEM_CLOCK.now()) <= 0:
                break
            self._receive(left)
        return chunks + [each.chunk(limit, self._source._items) for each in ready]

    def close(self) -> None:
        """End both connections."""
        with closing(self._cluster):
            self._consumer.close()

    # --- Where partitions begin ---

    def _begin(self) -> None:
        if not self._topics:
            self.names()
        new = {each.key: each for each in self._new if each.key[1] < self._topic_of(each).partitions}
        if not new:
            return
        self._new = [each for each in self._new if each.key not in new]
        fresh = [key for key, each in new.items() if each.offset < 0]
        ends = self._cluster.offsets(new, "latest")
        for key, offset in self._starts(fresh, ends).items():
            new[key].topic_id = self._topics[key[0]].id
            new[key].move_to(offset)
        for key, each in new.items():
            each.end = ends[key]
            each.stop = None if self._source.follow else each.end if each.stop is None else each.stop
            if each.topic_id == self._topic_of(each).id:  # else `_gaps` tells where it stands
                self._news.append(each.empty_chunk())
        self._partitions |= new
        for topic in {topic for topic, _ in new}:
            # A consumer that gets a partition before it knows the topic asks for it only a second later.
            with suppress(KafkaException):
                self._consumer.list_topics(topic, 1)

    def _starts(self, keys: list[Key], ends: Mapping[Key, int]) -> dict[Key, int]:
        """`start` is for the partitions that the first run has found. Later ones are read from their beginning."""
        start, first = self._source.start, self._source._first_partitions
        old = [key for key in keys if key[1] < first[key[0]]]
        found = {key: ends[key] for key in old} if start == "latest" else self._cluster.offsets(old, start)
        found |= self._cluster.offsets([key for key in keys if key not in found], "earliest")
        return {key: ends[key] if offset < 0 else offset for key, offset in found.items()}

    def _topic_of(self, partition: Partition) -> Topic:
        return self._topics.get(partition.key[0]) or Topic("", 0)

    def _gaps(self) -> Iterator[Chunk]:
        """Move the partitions whose offset is gone to where the log goes on."""
        if any(each.is_lost and not each.held for each in self._partitions.values()):
            self.names()  # the topic may be a new one
        for each in self._partitions.values():
            if each.topic_id != self._topic_of(each).id or (each.is_lost and not each.held):
                self._halt(each)
                yield each.empty_chunk(self._leap(each))

    def _leap(self, partition: Partition) -> str:
        key, offset = partition.key, partition.fetched
        first, end = (self._cluster.offsets([key], at)[key] for at in ("earliest", "latest"))
        partition.end, where = end, f"partition {key[1]} of the topic {key[0]!r}"
        if partition.topic_id != (topic_id := self._topic_of(partition).id):
            gap = f"{where} was deleted and made again after it was read up to offset {partition.offset:,}"
            partition.topic_id, partition.stop = topic_id, None if partition.stop is None else end
            partition.move_to(first)
            return gap
        partition.move_to(max(first, min(offset, end)))
        if offset < first:
            return f"offsets {offset:,} to {first - 1:,} of {where} were removed before they were read"
        partition.stop = None if partition.stop is None else min(partition.stop, end)
        return f"{where} was cut back from offset {offset:,} or later, and now ends at {end:,}"

    # --- Fetching ---

    def _receive(self, timeout: float) -> None:
        self._choose_fetched()
        # `consume` would wait until it has as many messages as it was asked for.
        first = self._consumer.poll(timeout) if timeout else None
        messages = ([] if first is None else [first]) + self._consumer.consume(_AT_ONCE, 0)
        self._clients.check()
        begin = 0
        for place in compress(range(len(messages)), map(Message.error, messages)):
            self._hold(messages[begin:place])
            self._note(messages[place])
            begin = place + 1
        self._hold(messages[begin:])

    def _hold(self, messages: list[Message]) -> None:
        for topic, of_topic in groupby(messages, Message.topic):
            for number, run in groupby(of_topic, Message.partition):
                if (partition := self._partitions.get((topic or "", number or 0))) is not None:
                    partition.hold(list(run))

    def _note(self, event: Message) -> None:
        """Act on what the consumer gives instead of a message."""
        error = cast("KafkaError", event.error())
        partition = self._partitions.get((event.topic() or "", event.partition() or 0))
        if error.code() == KafkaError._PARTITION_EOF:
            if partition is not None:
                partition.reach(event.offset() or 0)
        elif error.code() == KafkaError._AUTO_OFFSET_RESET:
            if partition is not None:
                partition.is_lost = True
        elif error.code() != KafkaError.GROUP_AUTHORIZATION_FAILED:  # librdkafka looks for a group that is not used
            raise self._clients.error(error)

    def _choose_fetched(self) -> None:
        partitions = self._partitions.values()
        is_full = sum(each.held_bytes for each in partitions) > _HELD_BYTES
        share, begun = _HELD_BYTES / max(1, len(partitions)), []
        for each in partitions:
            if each.is_complete or each.is_lost or (is_full and each.held_bytes > share):
                self._halt(each)
            elif not each.is_fetching and each.held_bytes <= share / 2:
                each.is_fetching = True
                begun.append(TopicPartition(*each.key, each.fetched))
        if begun:
            self._consumer.incremental_assign(begun)

    def _halt(self, partition: Partition) -> None:
        """Stop fetching. librdkafka drops what it has queued of the partition."""
        if partition.is_fetching:
            partition.is_fetching = False
            self._consumer.incremental_unassign([TopicPartition(*partition.key)])
