"""CommittingReader: the reader of a source `Kafka` that has `group=`. It publishes its offsets in that consumer group.

The source never reads these offsets: it resumes from its checkpoints. They are only for tools that watch the lag. But
overwriting the offsets of a real consumer would make it miss messages. So our offsets carry a fixed text as their
metadata, and the reader commits nothing to a group in which somebody else seems to keep offsets.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING, Any

from streamweave_lab.connectors.kafka.reading.partition import parse_split_name
from streamweave_lab.connectors.kafka.reading.reader import KafkaReader
from streamweave_lab.errors import AwayError, ServerError

if TYPE_CHECKING:
    from streamweave_lab.connectors.kafka.reading.source import Kafka

_OWN_METADATA = "streamweave"
"""The metadata of our offsets. No reader continues from these, so any run may replace them."""
_FOREIGN_GROUP_REASON = (
    "another reader would continue from its offsets, and miss messages; give group= a name of its own, or delete the "
    "group if nobody uses it"
)


class CommittingReader(KafkaReader):
    """A KafkaReader that also commits the offsets of each checkpoint to `group`.

    It inherits `_source` (the node) and `_cluster` (the connection for requests about groups).
    """

    def __init__(self, source: Kafka[Any], group: str) -> None:
        super().__init__(source)
        self._group = group

    def acknowledge(self, positions: Mapping[str, Any]) -> None:
        """Commit the offsets of a checkpoint that is now durable. Nothing depends on them, so a failure only warns.

        `positions` is by the name of a split (a partition of a topic), and each position begins with the offset.
        """
        offsets = {}
        for name, (offset, *_) in positions.items():
            topic, number = parse_split_name(name)
            if topic in self._source.topics:
                offsets[topic, number] = offset
        try:
            # `commit` returns a reason too if the broker refuses.
            refusal = self._why_group_is_foreign() or self._cluster.commit(self._group, offsets, _OWN_METADATA)
        except AwayError:  # the broker cannot be reached
            return  # the next checkpoint tries again
        except ServerError as error:
            refusal = str(error)
        self._source._note_commit(refusal)  # it warns of a refusal, unless that repeats the last one

    def _why_group_is_foreign(self) -> str | None:
        """Return why the group seems to be another reader's; None if we may commit to it.

        This is checked before each commit, because another reader may begin to use the group at any time.

        An earlier release wrote offsets without metadata. The source's flag `_trusts_unmarked` is set if this run
        follows a run of that release. Such offsets then count as ours, until they have all been replaced.
        """
        source = self._source
        metadata_by_partition = self._cluster.offset_metadata(self._group)
        foreign = {key: metadata for key, metadata in metadata_by_partition.items() if metadata != _OWN_METADATA}
        if not foreign:
            source._trusts_unmarked = False  # from now on, offsets without our metadata are somebody else's
            return None
        member_count = self._cluster.member_count(self._group)
        if member_count is not None:  # a consumer has joined the group at some time, which we never do
            return "it has members" if member_count else _FOREIGN_GROUP_REASON
        foreign_in_our_topics = {metadata for (topic, _), metadata in foreign.items() if topic in source.topics}
        if not foreign_in_our_topics:
            source._trusts_unmarked = False
            return None
        if source._trusts_unmarked and foreign_in_our_topics == {""}:
            return None
        return _FOREIGN_GROUP_REASON
