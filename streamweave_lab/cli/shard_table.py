"""The table of shards that `status` prints, and its columns, which `top` shows too."""

from __future__ import annotations

from typing import TYPE_CHECKING

from streamweave_lab.showing import duration, printable_line
from streamweave_lab.status.document import ShardStatus, Status

if TYPE_CHECKING:
    from rich.table import Table

LEFT, RIGHT = ("shard", "state", "worker"), ("epoch", "config", "behind", "checkpoint", "answered")
"""The headings, by the side to which their columns are aligned."""


def framed_shards(status: Status) -> Table:
    """Return a table with a row for each shard."""
    from rich.table import Table
    from rich.text import Text

    table = Table()
    for head in (*LEFT, *RIGHT):
        table.add_column(head, justify="right" if head in RIGHT else "left")
    for shard in status.shards:
        table.add_row(*map(Text, shard_cells(shard, status)))
    return table


def shard_cells(shard: ShardStatus, status: Status) -> tuple[str, ...]:
    """Return the text of each column. Ages are as of the Status."""
    return (
        str(shard.shard),
        shard.state,
        printable_line(shard.worker),
        f"{shard.epoch:,}",
        "" if shard.config_version is None else f"{shard.config_version:,}",
        "" if shard.lag is None else duration(shard.lag),
        _age(shard.committed_at, status),
        _age(shard.heard_at, status),
    )


def _age(wall: float | None, status: Status) -> str:
    # Never below 0: the clocks of other machines may differ.
    return "" if wall is None else f"{duration(max(0.0, status.taken_at - wall))} ago"


__all__ = ["LEFT", "RIGHT", "framed_shards", "shard_cells"]
