"""KafkaReader: reads the partitions of a source `Kafka` with one consumer, which joins no group.

The engine calls it from one thread: `add` for each partition (a "split", named like "orders/3") with its saved
position, and then `read` again and again. It gets chunks: batches of items of one partition, with the new position.

The engine may want only some partitions, because others are ahead in event time. But the consumer delivers all
partitions in one queue. So each `Partition` has a buffer, and one whose buffer is too large is not fetched for a while.
If the next offset of a partition is gone, the reader reports a gap and continues with what the topic still has.

A `Partition` has four offsets. Its next chunk begins at `offset` (-1 until the start is known), and its buffer ends at
`fetched`. `end` is where its log ended when Kafka was last asked. `stop` is where `follow=False` ends it, or else None.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from contextlib import closing, suppress
from itertools import compress, groupby, starmap
from typing import TYPE_CHECKING, Any, cast

from confluent_kafka import Consumer, KafkaError, KafkaException, Message, TopicPartition

from streamweave_lab.connector_base.splits.reader import Chunk, SplitReader
from streamweave_lab.connectors.kafka.clients import Clients
from streamweave_lab.connectors.kafka.cluster import Cluster, PartitionKey, Topic
from streamweave_lab.connectors.kafka.reading.partition import Partition, parse_split_name
from streamweave_lab.helpers.clock import SYSTEM_CLOCK

if TYPE_CHECKING:
    from streamweave_lab.connectors.kafka.reading.source import Kafka

_DEFAULT_SETTINGS = {
    "queued.max.messages.kbytes": 16 * 1024,
    "fetch.queue.backoff.ms": 10,  # by default, a full queue stops the fetching for a second
    "fetch.wait.max.ms": 100,  # a partition that is fetched again waits for the request under way
}
_MAX_BUFFER_BYTES = 32 * 2**20
"""When all buffers together exceed this, the partitions with more than an equal share of it are not fetched."""
_MAX_MESSAGES_PER_CONSUME = 4096


class KafkaReader(SplitReader):
    """The connections of one source in one process. After an outage, the engine makes a new reader."""

    def __init__(self, source: Kafka[Any]) -> None:
        self._source = source
        self._clients = Clients(source.server)
        self._cluster = Cluster(self._clients)
        self._consumer = self._clients.make(
            Consumer,
            _DEFAULT_SETTINGS,
            group_id="streamweave",  # the client demands one, but it is never joined
            enable_auto_commit=False,
            enable_partition_eof=True,
            auto_offset_reset="error",  # report an offset that is gone, instead of skipping it silently
            isolation_level="read_committed",
        )
        self._topics: dict[str, Topic] = {}
        self._partitions: dict[PartitionKey, Partition] = {}
        self._unstarted: list[Partition] = []
        """The partitions that were added, and are not in `_partitions` yet."""
        self._start_chunks: list[Chunk] = []
        """Empty chunks for the next `read`, which tell the engine where those partitions have started."""

    def fetch_split_names(self) -> list[str]:
        """Ask Kafka for the partitions of the source's topics, and return their names."""
        self._topics = self._cluster.topics(self._source.topics)
        names = []
        for name, topic in self._topics.items():
            # The source remembers, also in checkpoints, how many partitions each topic had at the first start.
            first_count = self._source._first_partitions.setdefault(name, topic.partitions)
            # With follow=False, partitions that were added after the first start are left out.
            count = topic.partitions if self._source.follow else min(first_count, topic.partitions)
            names += [f"{name}/{number}" for number in range(count)]
        return names

    def add(self, split: str, position: Any) -> None:
        """Note a partition. All that are new begin together, which saves requests."""
        self._unstarted.append(Partition(split, position))

    def remove(self, split: str) -> None:
        """Stop fetching a partition."""
        self._unstarted = [each for each in self._unstarted if each.name != split]
        if (partition := self._partitions.pop(parse_split_name(split), None)) is not None:
            self._stop_fetching(partition)

    def backlogs(self) -> dict[str, int]:
        """Ask where the partitions end, and return how many offsets of each are unread."""
        self._start_new_partitions()
        for key, end in self._cluster.offsets(self._partitions, "latest").items():
            self._partitions[key].end = end
        return {each.name: each.backlog for each in self._partitions.values()}

    def read(self, splits: Sequence[str], limit: int, timeout: float) -> list[Chunk]:
        """Return the next messages of these partitions, after empty chunks for any start or gap."""
        self._start_new_partitions()
        chunks = [*self._start_chunks, *self._gap_chunks()]
        self._start_chunks = []
        deadline = SYSTEM_CLOCK.now() + (0 if chunks else timeout)
        names = set(splits)
        wanted = [each for each in self._partitions.values() if each.name in names]
        # Fetch only when the buffers are empty: messages that wait for long keep the garbage collector busy.
        if not any(each.buffer for each in wanted):
            self._receive(timeout=0)
        while not (ready := [each for each in wanted if each.fetched > each.offset]):
            seconds_left = deadline - SYSTEM_CLOCK.now()
            if seconds_left <= 0:
                break
            self._receive(seconds_left)
        decode = self._source._items  # turns the values of messages into items, by the user's format=
        return chunks + [each.take_chunk(limit, decode) for each in ready]

    def why_not_replayable(self, positions: Mapping[str, Any]) -> str | None:
        """Say if retention has passed a position, or its topic was cut back or made again."""
        self.fetch_split_names()
        partitions = {each.key: each for each in starmap(Partition, positions.items())}
        firsts, ends = self._cluster.offsets(partitions, "earliest"), self._cluster.offsets(partitions, "latest")
        for key, each in partitions.items():
            where = f"partition {each.number} of the topic {each.topic!r}"
            if each.offset < 0:  # it was first read later
                if firsts[key] or self._source.start == "latest":
                    return f"{where} may not begin where it did"
            elif each.topic_id != self._topic_of(each).id:
                return f"{where} was deleted and made again"
            elif each.offset < firsts[key]:
                return f"offsets {each.offset:,} to {firsts[key] - 1:,} of {where} were removed"
            elif each.offset > ends[key]:
                return f"{where} was cut back to offset {ends[key]:,}"
        return None

    def close(self) -> None:
        """End both connections."""
        with closing(self._cluster):
            self._consumer.close()

    # --- Where partitions begin ---

    def _start_new_partitions(self) -> None:
        """Find where the newly added partitions start and end. One that the topic lacks goes on waiting."""
        if not self._topics:
            self.fetch_split_names()
        new = {each.key: each for each in self._unstarted if each.number < self._topic_of(each).partitions}
        if not new:
            return
        self._unstarted = [each for each in self._unstarted if each.key not in new]
        without_position = [key for key, partition in new.items() if partition.offset < 0]
        ends = self._cluster.offsets(new, "latest")
        for key, offset in self._start_offsets(without_position, ends).items():
            partition = new[key]
            partition.topic_id = self._topics[partition.topic].id
            partition.move_to(offset)
        for key, partition in new.items():
            partition.end = ends[key]
            if self._source.follow:
                partition.stop = None
            elif partition.stop is None:
                partition.stop = partition.end
            # Another id means that the topic was deleted and made again.
            if partition.topic_id == self._topic_of(partition).id:  # else `_gap_chunks` tells where it stands
                self._start_chunks.append(partition.empty_chunk())
        self._partitions |= new
        for topic in {topic for topic, _ in new}:
            # Load the topic's metadata now. Without it, the consumer would begin to fetch only a second later.
            with suppress(KafkaException):
                self._consumer.list_topics(topic, 1)  # waits for 1 s at most

    def _start_offsets(self, keys: list[PartitionKey], ends: Mapping[PartitionKey, int]) -> dict[PartitionKey, int]:
        """Return the first offset to read of each partition that has no saved position.

        The user's `start` holds for the partitions that the first run found. Later ones are read from their beginning.
        """
        first_counts = self._source._first_partitions
        original_keys = [(topic, number) for topic, number in keys if number < first_counts[topic]]
        if self._source.start == "latest":
            offsets = {key: ends[key] for key in original_keys}
        else:
            offsets = self._cluster.offsets(original_keys, self._source.start)
        offsets |= self._cluster.offsets([key for key in keys if key not in offsets], "earliest")
        # Kafka answers -1 for a time after the last message.
        return {key: ends[key] if offset < 0 else offset for key, offset in offsets.items()}

    def _topic_of(self, partition: Partition) -> Topic:
        """Return the topic of a partition as it was last fetched; an empty one if it is unknown."""
        return self._topics.get(partition.topic) or Topic(id="", partitions=0)

    def _gap_chunks(self) -> Iterator[Chunk]:
        """Yield an empty chunk with a gap for each partition whose next offset is gone, and move it on."""
        if any(each.is_out_of_range and not each.buffer for each in self._partitions.values()):
            self.fetch_split_names()  # the topic may be a new one
        for each in self._partitions.values():
            if each.topic_id != self._topic_of(each).id or (each.is_out_of_range and not each.buffer):
                self._stop_fetching(each)
                yield each.empty_chunk(self._skip_gap(each))

    def _skip_gap(self, partition: Partition) -> str:
        """Move a partition to an offset that exists, and return a sentence that says what is missing."""
        key = partition.key
        offset = partition.fetched
        first = self._cluster.offsets([key], "earliest")[key]
        end = self._cluster.offsets([key], "latest")[key]
        partition.end = end
        where = f"partition {partition.number} of the topic {partition.topic!r}"
        topic_id = self._topic_of(partition).id
        if partition.topic_id != topic_id:
            gap = f"{where} was deleted and made again after it was read up to offset {partition.offset:,}"
            partition.topic_id = topic_id
            if partition.stop is not None:
                partition.stop = end
            partition.move_to(first)
            return gap
        partition.move_to(max(first, min(offset, end)))
        if offset < first:
            return f"offsets {offset:,} to {first - 1:,} of {where} were removed before they were read"
        if partition.stop is not None:
            partition.stop = min(partition.stop, end)
        return f"{where} was cut back from offset {offset:,} or later, and now ends at {end:,}"

    # --- Fetching ---

    def _receive(self, timeout: float) -> None:
        """Move what the consumer has fetched into the buffers, waiting up to `timeout` for the first message."""
        self._update_assignment()
        # Wait with `poll`, because `consume` would wait until it has as many messages as it was asked for.
        first = self._consumer.poll(timeout) if timeout else None
        messages = self._consumer.consume(_MAX_MESSAGES_PER_CONSUME, 0)
        if first is not None:
            messages = [first, *messages]
        self._clients.raise_if_refused()
        # Events, such as the end of a partition, come between the messages. For speed, `compress` and `map` find their
        # indexes without a Python loop over all messages.
        begin = 0
        for index in compress(range(len(messages)), map(Message.error, messages)):
            self._distribute(messages[begin:index])
            self._handle_event(messages[index])
            begin = index + 1
        self._distribute(messages[begin:])

    def _distribute(self, messages: list[Message]) -> None:
        """Append each message to the buffer of its partition."""
        for topic, topic_messages in groupby(messages, Message.topic):
            for number, partition_messages in groupby(topic_messages, Message.partition):
                if (partition := self._partitions.get((topic or "", number or 0))) is not None:
                    partition.append(list(partition_messages))

    def _handle_event(self, event: Message) -> None:
        """Act on what the consumer gives instead of a message."""
        error = cast("KafkaError", event.error())
        partition = self._partitions.get((event.topic() or "", event.partition() or 0))
        if error.code() == KafkaError._PARTITION_EOF:
            if partition is not None:
                partition.advance_fetched(event.offset() or 0)
        elif error.code() == KafkaError._AUTO_OFFSET_RESET:
            if partition is not None:
                partition.is_out_of_range = True
        elif error.code() != KafkaError.GROUP_AUTHORIZATION_FAILED:  # harmless: the group is never used
            raise self._clients.translate_error(error)

    def _update_assignment(self) -> None:
        """Stop fetching the partitions that are done or too full, and start fetching those that have room."""
        partitions = self._partitions.values()
        is_full = sum(each.buffer_bytes for each in partitions) > _MAX_BUFFER_BYTES
        share = _MAX_BUFFER_BYTES / max(1, len(partitions))
        to_assign = []
        for each in partitions:
            if each.is_fully_fetched or each.is_out_of_range or (is_full and each.buffer_bytes > share):
                self._stop_fetching(each)
            elif not each.is_fetching and each.buffer_bytes <= share / 2:  # half, so that it does not flap
                each.is_fetching = True
                to_assign.append(TopicPartition(*each.key, each.fetched))
        if to_assign:
            self._consumer.incremental_assign(to_assign)

    def _stop_fetching(self, partition: Partition) -> None:
        """Stop fetching. librdkafka drops what it has queued of the partition."""
        if partition.is_fetching:
            partition.is_fetching = False
            self._consumer.incremental_unassign([TopicPartition(*partition.key)])
