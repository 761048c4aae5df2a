"""Cluster: asks Kafka about its topics and offsets."""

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

Key = tuple[str, int]
"""A topic, and the number of one of its partitions."""
Start = Literal["earliest", "latest"] | float
"""A place in a partition. A number is a time, in seconds since 1970."""

_PATIENCE = 5.0
"""Seconds to wait for an answer. A run reports the second failure, so a silent broker shows after twice as long."""
_COMMIT_PATIENCE = 2.0
"""Seconds for which a checkpoint waits for a group's coordinator."""


class Topic(NamedTuple):
    """A topic, as its cluster describes it."""

    id: str
    """A topic that was deleted and made again has another."""
    partitions: int


class Cluster:
    """A connection for questions. Each method raises AwayError or ServerError, and none makes a topic."""

    def __init__(self, clients: Clients) -> None:
        self._clients, self._admin = clients, clients.make(AdminClient)

    def topics(self, names: Iterable[str]) -> dict[str, Topic]:
        """Describe topics. One that is missing is an error."""
        asked = self._admin.describe_topics(TopicCollection(list(names)), request_timeout=_PATIENCE)
        found = {name: self._clients.result(self._admin, answer, name) for name, answer in asked.items()}
        return {name: Topic(str(each.topic_id), len(each.partitions)) for name, each in found.items()}

    def offsets(self, keys: Iterable[Key], at: Start) -> dict[Key, int]:
        """Return an offset of each partition. "latest" lies before open transactions; a time after all gives -1."""
        if isinstance(at, str):
            spec = OffsetSpec.earliest() if at == "earliest" else OffsetSpec.latest()
        else:
            spec = OffsetSpec.for_timestamp(max(0, round(at * 1000)))
        if not (wanted := {TopicPartition(*key): spec for key in keys}):
            return {}
        level = IsolationLevel.READ_COMMITTED
        asked = self._admin.list_offsets(wanted, isolation_level=level, request_timeout=_PATIENCE)
        # No topic is named, so an unknown partition counts as away: a broker may not have heard of a new one yet.
        found = {
            (each.topic, each.partition): self._clients.result(self._admin, answer).offset
            for each, answer in asked.items()
        }
        if OFFSET_INVALID in found.values():  # librdkafka gives this, and no error, if the connection breaks meanwhile
            raise self._clients.away()
        return found

    def marks(self, group: str) -> dict[Key, str]:
        """Return the metadata of each offset that a group has."""
        request = ConsumerGroupTopicPartitions(group)
        asked = self._admin.list_consumer_group_offsets([request], request_timeout=_COMMIT_PATIENCE)
        found = self._clients.result(self._admin, asked[group]).topic_partitions or ()
        return {(each.topic, each.partition): each.metadata or "" for each in found if each.offset >= 0}

    def members(self, group: str) -> int | None:
        """Return how many members a group has; None if no consumer has ever joined it."""
        asked = self._admin.describe_consumer_groups([group], request_timeout=_COMMIT_PATIENCE)
        found = self._clients.result(self._admin, asked[group])
        return None if found.is_simple_consumer_group else len(found.members)

    def commit(self, group: str, offsets: Mapping[Key, int], mark: str) -> str | None:
        """Set the offsets of a group without members, with metadata. Return why that was refused, if it was."""
        request = ConsumerGroupTopicPartitions(group, [TopicPartition(*key, at, mark) for key, at in offsets.items()])
        asked = self._admin.alter_consumer_group_offsets([request], request_timeout=_COMMIT_PATIENCE)
        for each in self._clients.result(self._admin, asked[group]).topic_partitions:
            if each.error is not None:
                return "it has members" if each.error.name() == "UNKNOWN_MEMBER_ID" else str(each.error.str())
        return None

    def close(self) -> None:
        """End the connection now. A traceback that still has the client would keep it trying."""
        self._admin.__exit__(None, None, None)
