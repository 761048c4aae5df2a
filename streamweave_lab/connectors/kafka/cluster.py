"""Cluster: asks Kafka about topics, offsets and consumer groups, and commits the offsets of a group.

The Kafka source uses it to make blocking calls, where the AdminClient returns futures. Each method raises AwayError if
the cluster may only be unreachable for now, and ServerError if another try would not help. No method creates a topic.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Literal, NamedTuple

from confluent_kafka import (
    OFFSET_INVALID,
    ConsumerGroupTopicPartitions,
    IsolationLevel,
    TopicCollection,
    TopicPartition,
)
from confluent_kafka.admin import AdminClient, OffsetSpec  # type: ignore[attr-defined]  # it has no __all__

from streamweave_lab.connectors.kafka.clients import Clients

PartitionKey = tuple[str, int]
"""A topic, and the number of one of its partitions."""
Start = Literal["earliest", "latest"] | float
"""A place in a partition. A number is a time, in seconds since 1970."""

_TIMEOUT_SECONDS = 5.0
"""Seconds to wait for an answer. A run reports the second failure, so a silent broker shows after twice as long."""
_GROUP_TIMEOUT_SECONDS = 2.0
"""Seconds for which a checkpoint waits for a group's coordinator."""


class Topic(NamedTuple):
    """A topic, as its cluster describes it."""

    id: str
    """A topic that was deleted and made again has another id."""
    partitions: int


class Cluster:
    """One connection of an AdminClient."""

    def __init__(self, clients: Clients) -> None:
        self._clients = clients
        self._admin = clients.make(AdminClient)

    def topics(self, names: Iterable[str]) -> dict[str, Topic]:
        """Describe topics. One that is missing is an error."""
        futures = self._admin.describe_topics(TopicCollection(list(names)), request_timeout=_TIMEOUT_SECONDS)
        descriptions = {name: self._clients.wait_for(self._admin, future, name) for name, future in futures.items()}
        return {name: Topic(str(each.topic_id), len(each.partitions)) for name, each in descriptions.items()}

    def offsets(self, keys: Iterable[PartitionKey], at: Start) -> dict[PartitionKey, int]:
        """Return the offset of each partition at its start, at its end, or at a time.

        "latest" lies before any transaction that is still open. A time after the last message gives -1.
        """
        if isinstance(at, str):
            spec = OffsetSpec.earliest() if at == "earliest" else OffsetSpec.latest()
        else:
            spec = OffsetSpec.for_timestamp(max(0, round(at * 1000)))
        spec_by_partition = {TopicPartition(*key): spec for key in keys}
        if not spec_by_partition:
            return {}
        level = IsolationLevel.READ_COMMITTED
        futures = self._admin.list_offsets(spec_by_partition, isolation_level=level, request_timeout=_TIMEOUT_SECONDS)
        # A broker may not know a new partition yet. So `wait_for` gets no topic name, and raises AwayError for that.
        offsets = {
            (each.topic, each.partition): self._clients.wait_for(self._admin, future).offset
            for each, future in futures.items()
        }
        # librdkafka gives this, and no error, if the connection breaks meanwhile.
        if OFFSET_INVALID in offsets.values():
            raise self._clients.away_error()
        return offsets

    def offset_metadata(self, group: str) -> dict[PartitionKey, str]:
        """Return the metadata of each offset that a group has."""
        request = ConsumerGroupTopicPartitions(group)
        futures = self._admin.list_consumer_group_offsets([request], request_timeout=_GROUP_TIMEOUT_SECONDS)
        partitions = self._clients.wait_for(self._admin, futures[group]).topic_partitions or ()
        return {(each.topic, each.partition): each.metadata or "" for each in partitions if each.offset >= 0}

    def member_count(self, group: str) -> int | None:
        """Return how many members a group has; None if no consumer has ever joined it."""
        futures = self._admin.describe_consumer_groups([group], request_timeout=_GROUP_TIMEOUT_SECONDS)
        description = self._clients.wait_for(self._admin, futures[group])
        return None if description.is_simple_consumer_group else len(description.members)

    def commit(self, group: str, offsets: Mapping[PartitionKey, int], metadata: str) -> str | None:
        """Set the offsets of a group that has no members. Return None, or the reason why Kafka has refused that."""
        partitions = [TopicPartition(*key, offset, metadata) for key, offset in offsets.items()]
        request = ConsumerGroupTopicPartitions(group, partitions)
        futures = self._admin.alter_consumer_group_offsets([request], request_timeout=_GROUP_TIMEOUT_SECONDS)
        for each in self._clients.wait_for(self._admin, futures[group]).topic_partitions:
            if each.error is not None:
                return "it has members" if each.error.name() == "UNKNOWN_MEMBER_ID" else str(each.error.str())
        return None

    def close(self) -> None:
        """End the connection now. A traceback that still refers to the client would otherwise keep it reconnecting."""
        self._admin.__exit__(None, None, None)
