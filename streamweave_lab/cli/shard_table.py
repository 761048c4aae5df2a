"""The table of shards that `streamweave-lab status` prints. `top` shows the same columns in its own layout.

A graph that runs on several worker processes is divided into shards: copies of it that each handle a part of the keys.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from streamweave_lab.cli.output import framed_table
from streamweave_lab.helpers.showing import duration, printable_line
from streamweave_lab.status.document import ShardStatus, Status

if TYPE_CHECKING:
    from rich.table import Table

LEFT_HEADINGS = ("shard", "state", "worker")
"""The headings of the first columns, which are aligned to the left."""
RIGHT_HEADINGS = ("epoch", "config", "behind", "checkpoint", "answered")
"""The headings of the other columns, which are aligned to the right."""


def framed_shards(status: Status) -> Table:
    """Return a table with a row for each shard."""
    rows = [shard_cells(shard, status) for shard in status.shards]
    return framed_table((*LEFT_HEADINGS, *RIGHT_HEADINGS), rows, RIGHT_HEADINGS, overflow="ellipsis")


def shard_cells(shard: ShardStatus, status: Status) -> tuple[str, ...]:
    """Return the text of each column, in the order of the headings. Ages count up to the time of the Status."""
    return (
        str(shard.shard),
        shard.state,
        printable_line(shard.worker),
        f"{shard.epoch:,}",  # grows each time that a worker takes the shard over
        "" if shard.config_version is None else f"{shard.config_version:,}",
        "" if shard.lag is None else duration(shard.lag),  # how far it is behind in event time
        _age(shard.committed_at, status),  # its last checkpoint
        _age(shard.heard_at, status),  # its last answer
    )


def _age(timestamp: float | None, status: Status) -> str:
    # Never below 0: the clocks of other machines may differ.
    return "" if timestamp is None else f"{duration(max(0.0, status.taken_at - timestamp))} ago"
