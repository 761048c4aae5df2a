"""How the sources of a deterministic run take turns, where the order in which their items meet can be seen.

That order decides ties in a Merge, the order of a join's pairs, and whether an item that is behind its own watermark
is late. So it must be the same for rows and for columns, although columns pay only in large batches. Each source
therefore sends a *stretch* of many items before the next one gets its turn: as one batch of columns, or many of rows.
"""

from __future__ import annotations

from collections.abc import Sequence

from streamweave_lab.engine.core.event_time.spared_cuts import is_merge_or_join
from streamweave_lab.engine.core.runners.node import NodeRunner
from streamweave_lab.engine.core.runners.source import SourceRunner
from streamweave_lab.graph.walks import sources_before, time_origins

_SHORT_INPUT = 4096
"""So many items of each source go in single batches, so that small examples mix finely."""
_STRETCH = 16_384


class Stretches:
    """Says for how long a source keeps the turn. Make it when the sources have their sizes of batches."""

    def __init__(self, sources: Sequence[SourceRunner]) -> None:
        self._batch_sizes = {source: source.limit for source in sources}
        self._end = 0
        """The number of items of the present source at which its stretch ends."""

    def begin(self, source: SourceRunner) -> None:
        """Give a source the turn."""
        sent = _items_read(source)
        self._end = sent if sent < _SHORT_INPUT else (sent // _STRETCH + 1) * _STRETCH
        if not self.goes_on(source):
            source.take_at_most(source.core.batch_size or source.limit)

    def goes_on(self, source: SourceRunner) -> bool:
        """Return whether the source that has had the turn keeps it, and if so, size its next batch."""
        if (left := self._end - _items_read(source)) > 0:
            source.take_at_most(min(left, self._batch_sizes[source]))
        return left > 0


def _items_read(source: SourceRunner) -> int:
    return source.items_out["out"] + source.errors


def may_send_stretches(runners: Sequence[NodeRunner]) -> bool:
    """Return whether streams meet, and only at nodes that go by event time and can hold a stretch."""
    meetings = [runner for runner in runners if shows_how_streams_mix(runner) and not _has_one_join_before(runner)]
    return bool(meetings) and all(map(_sorts_separate_sources, meetings))


def _sorts_separate_sources(runner: NodeRunner) -> bool:
    core = runner.core
    if not (core.spares_cuts and is_merge_or_join(runner.node) and runner.node.window_granularity):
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
