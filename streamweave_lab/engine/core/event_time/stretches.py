"""How the sources of a deterministic run take turns, where the order in which their items meet can be seen.

That order decides ties in a Merge, the order of a join's pairs, and whether an item that is behind its own watermark
is late. So it must be the same for rows and for columns, although columns pay only in large batches. Each source
therefore sends a *stretch* of many items before the next one gets its turn: as one batch of columns, or many of rows.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING

from streamweave_lab.engine.core.event_time.spared_cuts import holds_columns
from streamweave_lab.engine.core.runners.node import NodeRunner
from streamweave_lab.engine.core.runners.source import SourceRunner
from streamweave_lab.graph.on_columns import GivesColumns
from streamweave_lab.graph.walks import sources_before, time_origins

if TYPE_CHECKING:
    from streamweave_lab.engine.core.turns import Core

_SHORT_INPUT = 1024
"""The first so many items of a source go in stretches of one batch, so that small examples mix finely."""
_STRETCH = 32_768
_MOST_EMPTY_POLLS = 1000
"""A source of files needs some polls to open them. In virtual time, even the shortest wait would let the others end."""


class Stretches:
    """Says for how long a source keeps the turn. Make it when the sources have their sizes of batches."""

    def __init__(self, sources: Sequence[SourceRunner], batch_size: int, *, may_be_long: bool) -> None:
        self._limits = {source: source.limit for source in sources}
        for source in sources:
            if isinstance(source.node, GivesColumns):
                source.poll_without_waiting(_MOST_EMPTY_POLLS)
        self._batch_size = batch_size
        self._may_be_long = may_be_long
        self._end = 0
        """The number of items of the present source at which its stretch ends."""

    def begin(self, source: SourceRunner) -> None:
        """Give a source the turn."""
        read = _items_read(source)
        if self._may_be_long and read >= _SHORT_INPUT:
            self._end = (read // _STRETCH + 1) * _STRETCH
        elif isinstance(source.node, GivesColumns):  # its polls may be short, and differ between rows and columns
            self._end = (read // self._batch_size + 1) * self._batch_size
        else:
            self._end = read
        self.goes_on(source)

    def goes_on(self, source: SourceRunner) -> bool:
        """Return whether the source that has had the turn keeps it, and if so, size its next batch."""
        if (left := self._end - _items_read(source)) > 0:
            source.take_at_most(min(left, self._limits[source]))
        return left > 0


def stretches_of(core: Core) -> Stretches | None:
    """Return None unless the run is deterministic, and streams meet in a node that can hold columns."""
    meet = any(len(each.ins) > 1 and holds_columns(each.node) for each in core.runners)
    if core.batch_size is None or not meet:
        return None
    return Stretches(core.sources, core.batch_size, may_be_long=may_send_long_stretches(core.runners))


def _items_read(source: SourceRunner) -> int:
    return source.items_out["out"] + source.errors


def may_send_long_stretches(runners: Sequence[NodeRunner]) -> bool:
    """Return whether streams meet, and only at nodes that go by event time and can hold a stretch."""
    meetings = [runner for runner in runners if shows_how_streams_mix(runner) and not _has_one_join_before(runner)]
    return bool(meetings) and all(map(_sorts_separate_sources, meetings))


def _sorts_separate_sources(runner: NodeRunner) -> bool:
    core = runner.core
    if not (core.spares_cuts and holds_columns(runner.node) and runner.node.window_granularity):
        return False
    # The branches of one source mix by the size of its batches.
    senders = [core.runners[channel.sender].node for channel in runner.ins]
    sources = [each.name for sender in senders for each in [*sources_before(core.graph, sender.name)] or [sender]]
    return len(set(sources)) == len(sources)


def _has_one_join_before(runner: NodeRunner) -> bool:
    """Return whether all inputs are ports of one join, as in an outer join."""
    first, *others = {channel.sender for channel in runner.ins}
    return not others and runner.core.runners[first].facts.matches_keys


def shows_how_streams_mix(runner: NodeRunner) -> bool:
    """Return False for one input, a Count, a sink of refused items, and a window over the branches of one source."""
    graph, name, facts = runner.core.graph, runner.node.name, runner.facts
    if len(runner.ins) < 2 or facts.keeps == "count":
        return False
    if not runner.out_channels and all(channel.source.endswith((".error", ".late")) for channel in runner.ins):
        return False
    is_plain_window = runner.node.judges_rows and facts.lineage == "windows" and facts.by_arrival is False
    return not (is_plain_window and len([*time_origins(graph, name)]) == 1)
