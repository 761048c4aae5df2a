"""CommittingReader: shows the offsets of checkpoints in a consumer group, unless that is another reader's."""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING, Any

from streamweave_lab.connectors.kafka.reading.partition import key_of
from streamweave_lab.connectors.kafka.reading.reader import KafkaReader
from streamweave_lab.errors import AwayError, ServerError

if TYPE_CHECKING:
    from streamweave_lab.connectors.kafka.reading.source import Kafka

_MARK = "streamweave"
"""The metadata of our offsets. No reader continues from these, so any run may replace them."""
_FOREIGN = (
    "another reader would continue from its offsets, and miss messages; give group= a name of its own, or delete the "
    "group if nobody uses it"
)


class CommittingReader(KafkaReader):
    """The group is only for tools that watch the lag."""

    def __init__(self, source: Kafka[Any], group: str) -> None:
        super().__init__(source)
        self._group = group

    def acknowledge(self, positions: Mapping[str, Any]) -> None:
        """Commit the offsets. Nothing depends on them, so a failure is only reported."""
        offsets = {key_of(name): position[0] for name, position in positions.items()}
        offsets = {key: at for key, at in offsets.items() if key[0] in self._source.topics}
        try:
            refusal = self._why_foreign() or self._cluster.commit(self._group, offsets, _MARK)
        except AwayError:
            return  # the next checkpoint tries again
        except ServerError as error:
            refusal = str(error)
        self._source._note_commit(refusal)

    def _why_foreign(self) -> str | None:
        """Look before each commit, because another reader may begin to use the group at any time."""
        source, marks = self._source, self._cluster.marks(self._group)
        others = {key: mark for key, mark in marks.items() if mark != _MARK}
        if not others:
            source._trusts_unmarked = False
            return None
        members = self._cluster.members(self._group)
        if members is not None:
            return "it has members" if members else _FOREIGN
        in_our_topics = {mark for key, mark in others.items() if key[0] in source.topics}
        if not in_our_topics:
            source._trusts_unmarked = False
            return None
        return None if source._trusts_unmarked and in_our_topics == {""} else _FOREIGN
