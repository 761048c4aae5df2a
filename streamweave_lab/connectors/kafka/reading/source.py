"""Kafka: the source that reads topics.

This class checks the arguments, and keeps what must outlast a connection or go into a checkpoint. The messages are
fetched by a `KafkaReader` in a thread. Each partition is one "split": a part of the source with its own position. On
workers, the splits are divided among the "shards", the copies of the graph that run side by side.

With `group=`, the reader also commits its offsets to that consumer group, and marks them with metadata as its own.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from datetime import datetime
from typing import TYPE_CHECKING, Any, Literal, TypeVar, cast

from streamweave_lab.config.model import Config
from streamweave_lab.connector_base.server import ServerArgument
from streamweave_lab.connector_base.splits.in_splits import part_of
from streamweave_lab.connector_base.splits.reader import SplitReader
from streamweave_lab.connectors.kafka.server import KAFKA_NAME, KafkaServer
from streamweave_lab.connectors.messages.formats import Format
from streamweave_lab.connectors.messages.message import Origin, pairs_of
from streamweave_lab.connectors.messages.source import MAX_BYTES, MessageSource, OnGap
from streamweave_lab.errors import GraphError
from streamweave_lab.graph.fields.picking import Names
from streamweave_lab.graph.fields.times import Zone
from streamweave_lab.graph.items.event_time import to_seconds
from streamweave_lab.helpers.durations import Duration
from streamweave_lab.helpers.extras import needing
from streamweave_lab.helpers.showing import show
from streamweave_lab.operators.keyed.dealing import Deal

if TYPE_CHECKING:
    from streamweave_lab.connectors.kafka.cluster import Start
    from streamweave_lab.connectors.kafka.reading.reader import KafkaReader

T = TypeVar("T")


class Kafka(MessageSource[T, KafkaServer]):
    """The committed messages of one or more topics. Checkpoints keep the offsets, so a resumed run repeats nothing.

        orders = Kafka("orders", "localhost:9092", "orders", time="at", lag=5)

    - `start`: "earliest", "latest" or a time. A resumed run ignores it. A new partition is read from its beginning.
    - `follow=False`: end where the topics ended at the first start.
    - `group`: a consumer group in which to show the saved offsets, for tools that watch the lag. The source never joins
      a group. If another reader has offsets there, the source leaves them alone and warns.
    - `format`: may also be a schema registry's deserializer, such as `AvroDeserializer(registry)`.
    - `envelope=True`: items are Messages with key, headers, timestamp and offset. A tombstone then has the value None;
      otherwise it leaves by the port `error`.

    The topics must exist. The source reports a gap if retention has removed unread messages, if a topic was recreated,
    or if its log was truncated.

    **Limits.**

    - An open transaction blocks its partition, because the source reads only committed messages. A killed run leaves
      its transaction open for up to a minute.
    - While one partition has no leader, the whole source waits.
    - Consumer lag is counted in offsets, so it is too high for topics with transactions or compaction.
    """

    guarantee = "effectively once"

    _server_type = KafkaServer  # the base class turns an address into this
    _can_be_bounded = True  # tells the base class that follow=False makes it end
    # The most messages of one partition in one read; more than the base class's default, because the client gives
    # long runs of one partition, and each read costs two changes of thread.
    _most_read = 4096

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
        format: Format = "json",  # noqa: A002 - the usual name for this argument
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
            import confluent_kafka  # noqa: F401 - a missing library shall fail here, not when the run starts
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
        self.topics = self._checked_topics(topics)
        self.start = self._checked_start(start)
        self.follow = follow
        self.group = group

    def splits(self) -> list[str]:
        """Return the partitions, as "topic/number"."""
        # The engine calls this in the reader's thread, so it can use the connection of the present reader.
        return cast("KafkaReader", self._reader()).fetch_split_names()

    def reader(self) -> SplitReader:
        """Return a reader with connections of its own."""
        from streamweave_lab.connectors.kafka.reading.group import CommittingReader
        from streamweave_lab.connectors.kafka.reading.reader import KafkaReader

        return KafkaReader(self) if self.group is None else CommittingReader(self, self.group)

    def shard_of(self, split: str, shards: int) -> int:
        """Return the shard that reads a partition. Those of a topic go round robin, so they are spread evenly."""
        topic, _, number = split.rpartition("/")
        first_shard = part_of(topic, shards)  # by a hash of the name
        return (first_shard + int(number)) % shards

    def opened(self) -> None:
        """Begin without a connection. The reader makes one in its thread."""
        self._first_partitions: dict[str, int] = {}
        """How many partitions each topic had when a run first saw it. `start` applies only to those."""
        self._commit_refusal: str | None = None
        """Why the last commit to `group` failed; None if it did not."""
        self._trusts_unmarked = False
        """Whether offsets without metadata in `group` count as ours, because an earlier release wrote them so."""
        super().opened()

    def snapshot(self) -> dict[str, Any]:
        """Return the offset of each partition after the items that were sent."""
        kafka_state = {"first_partitions": self._first_partitions.copy(), "trusts_unmarked": self._trusts_unmarked}
        return super().snapshot() | kafka_state

    def restore(self, state: dict[str, Any]) -> None:
        """Continue at the offsets of a `snapshot`."""
        super().restore(state)
        self._first_partitions = dict(state["first_partitions"])
        self._trusts_unmarked = self.group is not None and _saved_trusts_unmarked(state)

    def _follow_earlier_runs(self, states: Iterator[Any]) -> None:
        """Take `_trusts_unmarked` from the snapshots of earlier runs, which this run does not resume."""
        if self.group is None:
            return
        # Only snapshots of a Kafka source have "first_partitions". "splits" has the offset of each partition.
        states_with_offsets = (state for state in states if "first_partitions" in state and state["splits"])
        state = next(states_with_offsets, None)
        self._trusts_unmarked = state is not None and _saved_trusts_unmarked(state)

    def _dealt(self, states: Sequence[Any], deal: Deal) -> dict[int, Any]:
        """Divide the snapshots of the old shards among new ones. What is not about one partition goes to all."""
        first_partitions = {topic: count for state in states for topic, count in state["first_partitions"].items()}
        kafka_state = {
            "first_partitions": first_partitions,
            "trusts_unmarked": any(map(_saved_trusts_unmarked, states)),
        }
        return {shard: state | kafka_state for shard, state in super()._dealt(states, deal).items()}

    def _context(self, origin: Origin) -> Any:
        """Return the second argument that a schema registry's deserializer expects."""
        from confluent_kafka.serialization import MessageField, SerializationContext

        return SerializationContext(origin.topic, MessageField.VALUE, list(pairs_of(origin.headers)))

    def _note_commit(self, refusal: str | None) -> None:
        """Note the result of a commit to `group`, and warn of a refusal unless it repeats the last one."""
        previous, self._commit_refusal = self._commit_refusal, refusal
        if refusal is not None and refusal != previous:
            sentence = f"{self.name} cannot show its offsets in the group {self.group!r}: {refusal}"
            self.tell("source.commit_failed", f"{sentence}; the run does not depend on them", "warning")

    def _checked_topics(self, topics: str | Iterable[str]) -> tuple[str, ...]:
        """Return the names without repeats. Raises: GraphError."""
        is_list = isinstance(topics, Iterable) and not isinstance(topics, str | bytes)
        names: list[Any] = list(topics) if is_list else [topics]
        for name in names or [names]:  # an empty list is reported like a bad name
            if not isinstance(name, str) or not KAFKA_NAME.fullmatch(name):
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


def _saved_trusts_unmarked(state: dict[str, Any]) -> bool:
    """Return `_trusts_unmarked` of a snapshot. One without it is from a release that wrote no metadata."""
    return bool(state.get("trusts_unmarked", True))
