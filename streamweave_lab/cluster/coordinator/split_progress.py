"""Tell each shard how far the others have come with the splits (files, partitions) of a source.

Each shard reports its progress in event time for each such source. The coordinator sends all reports to all shards.
A shard that has nothing to read then moves its watermark with the others, and one that is far ahead waits.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING

from streamweave_lab.connector_base.splits.progress import UNKNOWN, ShardProgress, together
from streamweave_lab.engine.core.runners.split_source import SplitsRunner

if TYPE_CHECKING:
    from streamweave_lab.engine.local_run import LocalRun

Reaches = Mapping[int, Mapping[str, ShardProgress]]
"""The *reach*, or progress in event time, by the number of the shard and the name of the source."""


def reaches_of(run: LocalRun | None) -> dict[str, ShardProgress]:
    """Return the progress of each source of one shard that reads splits. Any thread may call this."""
    sources = () if run is None else run.core.sources
    return {source.node.name: source.reach() for source in sources if isinstance(source, SplitsRunner)}


def reach_of_others(reaches: Reaches, source: str, shard: int, shards: int) -> ShardProgress:
    """Return the combined progress of a source on all shards except `shard`. `shards` is the number of shards."""
    return together(reaches.get(other, {}).get(source, UNKNOWN) for other in range(shards) if other != shard)
