"""Kafka: a source that reads topics."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Iterator, Sequence
from datetime import datetime
from itertools import islice
from typing import TYPE_CHECKING, Any, Literal, TypeVar, cast

from streamweave_lab.config.model import Config
from streamweave_lab.connector_base.server import ServerArgument
from streamweave_lab.connector_base.splits.in_splits import part_of
from streamweave_lab.connector_base.splits.reader import SplitReader
from streamweave_lab.connectors.kafka.server import KafkaServer
from streamweave_lab.connectors.messages.formats import Format
from streamweave_lab.connectors.messages.message import Origin, pairs_of
from streamweave_lab.connectors.messages.source import MAX_BYTES, MessageSource, OnGap
from streamweave_lab.durations import Duration
from streamweave_lab.errors import GraphError
from streamweave_lab.extras import needing
from streamweave_lab.graph.fields.picking import Names
from streamweave_lab.graph.fields.times import Zone
from streamweave_lab.graph.items.event_time import to_seconds
from streamweave_lab.operators.keyed.dealing import Deal
from streamweave_lab.showing import show

if TYPE_CHECKING:
    from streamweave_lab.connectors.kafka.cluster import Start
    from streamweave_lab.connectors.kafka.reading.reader import KafkaReader

T = TypeVar("T")

_TOPIC = re.compile(r"[A-Za-z0-9._-]{1,249}")


class Kafka(MessageSource[T, KafkaServer]):
    """The committed messages of one or more topics. Checkpoints keep the offsets, so a resumed run repeats nothing.

        orders = Kafka("orders", "localhost:9092", "orders", time="at", lag=5)

    `start` is "earliest", "latest" or a time, and counts for the first run only. With `follow=False` the source ends
    where the topics ended at that start. It joins no group. `group` names one in which it shows its saved offsets,
    unless another reader uses that group.
    """

    guarantee = "effectively once"

    _server_type, _can_be_bounded = KafkaServer, True
    _most_read = 4096  # the client gives long runs of one partition, and each read costs two changes of thread

    def __init__(
        self,
        name: str,
        server: ServerArgument,
        topics: str | Iterable[str],
        *,
        start: Literal["earliest", "latest"] | datetime | float | str = "earliest",
        follow: bool = True,
        group: str | None = None,
        config: type[Config] | None = None,
        format: Format = "json",  # noqa: A002 - the field's word
        types: Any = None,
        envelope: bool = False,
        max_bytes: int = MAX_BYTES,
        on_gap: OnGap = "fail",
        time: Callable[[T], float | datetime] | Names | None = None,
        zone: Zone | None = None,
        lag: Duration | None = None,
        idle_after: Duration | None = None,
        ahead: Duration | None = None,
    ) -> None:
        with needing("Kafka", "kafka"):
            import confluent_kafka  # noqa: F401 - fail where the graph is drawn
        super().__init__(
            name,
            server,
            config=config,
            format=format,
            types=types,
            envelope=envelope,
            max_bytes=max_bytes,
            on_gap=on_gap,
            time=time,
            zone=zone,
            lag=lag,
            idle_after=idle_after,
            ahead=ahead,
        )
        if group is not None and not (isinstance(group, str) and group):
            raise GraphError(f"{self!r}: group must be the name of a consumer group, not {show(group)}")
        self.topics, self.start = self._checked_topics(topics), self._checked_start(start)
        self.follow, self.group = follow, group

    def splits(self) -> list[str]:
        """Return the partitions, as "topic/number"."""
        return cast("KafkaReader", self._reader()).names()

    def reader(self) -> SplitReader:
        """Return a reader with connections of its own."""
        from streamweave_lab.connectors.kafka.reading.group import CommittingReader
        from streamweave_lab.connectors.kafka.reading.reader import KafkaReader

        return KafkaReader(self) if self.group is None else CommittingReader(self, self.group)

    def shard_of(self, split: str, shards: int) -> int:
        """Deal the partitions of each topic in turn, so that no shard has two more than another."""
        topic, _, number = split.rpartition("/")
        return (part_of(topic, shards) + int(number)) % shards

    def opened(self) -> None:
        """Begin without a connection. The reader makes one in its thread."""
        self._first_partitions: dict[str, int] = {}
        """How many partitions each topic had when a run first saw it."""
        self._commit_refusal: str | None = None
        self._trusts_unmarked = False
        """Whether the group may still have offsets from a release that did not mark them as ours."""
        super().opened()

    def snapshot(self) -> dict[str, Any]:
        """Return the offset of each partition after the items that were sent."""
        own = {"first_partitions": self._first_partitions.copy(), "trusts_unmarked": self._trusts_unmarked}
        return super().snapshot() | own

    def restore(self, state: dict[str, Any]) -> None:
        """Continue at the offsets of a `snapshot`."""
        super().restore(state)
        self._first_partitions = dict(state["first_partitions"])
        self._trusts_unmarked = self.group is not None and _trusts_unmarked(state)

    def _follow_earlier_runs(self, states: Iterator[Any]) -> None:
        if self.group is not None:
            have_read = (state for state in states if "first_partitions" in state and state["splits"])
            self._trusts_unmarked = any(map(_trusts_unmarked, islice(have_read, 1)))

    def _dealt(self, states: Sequence[Any], deal: Deal) -> dict[int, Any]:
        first = {topic: count for state in states for topic, count in state["first_partitions"].items()}
        own = {"first_partitions": first, "trusts_unmarked": any(map(_trusts_unmarked, states))}
        return {shard: state | own for shard, state in super()._dealt(states, deal).items()}

    def _context(self, origin: Origin) -> Any:
        from confluent_kafka.serialization import MessageField, SerializationContext

        return SerializationContext(origin.topic, MessageField.VALUE, list(pairs_of(origin.headers)))

    def _note_commit(self, refusal: str | None) -> None:
        before, self._commit_refusal = self._commit_refusal, refusal
        if refusal not in (None, before):
            said = f"{self.name} cannot show its offsets in the group {self.group!r}: {refusal}"
            self.tell("source.commit_failed", f"{said}; the run does not depend on them", "warning")

    def _checked_topics(self, topics: str | Iterable[str]) -> tuple[str, ...]:
        is_list = isinstance(topics, Iterable) and not isinstance(topics, str | bytes)
        names: list[Any] = list(topics) if is_list else [topics]
        for name in names or [names]:
            if not isinstance(name, str) or not _TOPIC.fullmatch(name):
                raise GraphError(
                    f'{self!r}: a topic has a name of letters, digits, ".", "_" and "-", not {show(name)}; '
                    f"give one name, or a list of them"
                )
        return tuple(dict.fromkeys(names))

    def _checked_start(self, start: Any) -> Start:
        if isinstance(start, str) and start in ("earliest", "latest"):
            return cast("Start", start)
        try:
            return float(to_seconds(start))
        except (TypeError, ValueError):
            raise GraphError(
                f'{self!r}: start must be "earliest", "latest", a time with a zone such as "2024-03-01T12:00Z", or '
                f"seconds since 1970, not {show(start)}"
            ) from None


def _trusts_unmarked(state: dict[str, Any]) -> bool:
    return bool(state.get("trusts_unmarked", True))


__all__ = ["Kafka"]
