"""Set up the runners (the engine's wrappers around nodes) of the nodes that work on NumPy columns instead of rows.

Columns pay only in large batches. So these nodes get larger edges, and another estimate of how many items fit into a
turn, which is one call of a node with a batch. A source reads a large block of columns at once, and sends slices of it.
If a node cannot handle some values as columns, it raises `NeedsRows`, and gets that batch again in smaller parts, and
in the end as rows.
"""

from __future__ import annotations

from collections.abc import Collection, Sequence
from contextlib import suppress
from functools import partial
from math import log2
from typing import Any, cast

import numpy as np

from streamweave_lab.columns.batch import Columns
from streamweave_lab.columns.vector import KnownLabels
from streamweave_lab.engine.core.batch_size import LARGEST_OF_COLUMNS, TurnCost
from streamweave_lab.engine.core.columns.abreast import Abreast
from streamweave_lab.engine.core.columns.plan import ColumnsChannel, ports_with_columns
from streamweave_lab.engine.core.columns.stamps import ColumnWatermarker
from streamweave_lab.engine.core.event_time.spared_cuts import holds_columns
from streamweave_lab.engine.core.event_time.stamping import StampingRunner
from streamweave_lab.engine.core.event_time.stretches import may_send_long_stretches, shows_how_streams_mix
from streamweave_lab.engine.core.runners.node import NodeRunner
from streamweave_lab.engine.core.runners.source import SourceRunner
from streamweave_lab.graph.batch import Batch
from streamweave_lab.graph.items.stopping import stopper_of
from streamweave_lab.graph.on_columns import AllNeedRows, NeedsRows, as_rows, split_for_retry
from streamweave_lab.helpers.clock import Clock
from streamweave_lab.operators.combining.holding import HoldingNode

_LONGER_TURNS = 1.5
"""A turn on columns may take so many times as long as one on rows, because its fixed cost is high."""
_FEWEST_IN_A_JOIN = 256
"""On a busy machine turns seem slow. A join that took smaller batches for that would go back to rows."""


def put_on_columns(runners: Sequence[NodeRunner], names: Collection[str]) -> None:
    """Prepare the nodes with these names for columns and larger batches. Call this after all are wired."""
    _keep_freed_memory()
    # A deterministic run has a fixed `core.batch_size`. It decides how streams mix, so it stays where that shows.
    may_enlarge_fixed = may_send_long_stretches(runners) or not any(map(shows_how_streams_mix, runners))
    for runner in runners:
        if runner.node.name not in names:
            continue
        _enlarge_outputs(runner)
        if runner.core.batch_size and may_enlarge_fixed:
            runner.take_at_most(LARGEST_OF_COLUMNS)
        results = [channel for port in ports_with_columns(runner.node) for channel in runner.outs[port]]
        if holds_columns(runner.node) and all(type(each) is ColumnsChannel for each in results):
            cast(HoldingNode, runner.node)._columns_at_once = LARGEST_OF_COLUMNS
        if runner.facts.matches_keys and not runner.core.batch_size:
            runner.take_at_least(_FEWEST_IN_A_JOIN)
        if isinstance(runner, StampingRunner):
            runner.stamp_with(ColumnWatermarker(runner.source, runner.core, runner.reject))
        if isinstance(runner, SourceRunner):
            poller = _ColumnsPoller(runner.source, runner.core.clock)
            runner.poll_through(poller if runner.core.batch_size else Abreast(runner, poller))
            runner.size_batches(poller)
        elif not runner.overlaps_batches:  # such a runner hands its batches to a thread as they are
            runner.size_batches(_ColumnsCost())
            runner.use_logic(partial(_process, runner.node))


def _keep_freed_memory() -> None:
    """Free one large array that was never touched.

    From then on glibc keeps about twice so much freed memory (see M_MMAP_THRESHOLD in mallopt(3)). Otherwise it returns
    the arrays of each turn to the system, and the next turn pays a page fault for every 4 KiB.
    """
    np.empty(4 * 2**20, np.uint8)


def _enlarge_outputs(runner: NodeRunner) -> None:
    """Let a node's edges hold a whole batch of columns, because a node takes no more than its outputs have room for.

    Edges keep their capacity if the user has set it, or if whole batches become rows on them.
    """
    ports = ports_with_columns(runner.node)  # the others have results or refused items, which are rows from the start
    for port, channels in runner.outs.items():
        for channel in channels:
            turns_into_rows = port in ports and not isinstance(channel, ColumnsChannel)
            if not channel.is_sized and not turns_into_rows:
                channel.capacity = LARGEST_OF_COLUMNS


class _ColumnsCost(TurnCost):
    """Sizes the batches of a node on columns.

    The estimate is made by an inner TurnCost, so that this one's `fixed` (the seconds that even a tiny turn costs)
    stays 0. Otherwise the scheduler would let input pile up for larger turns, in vain: columns are never joined.
    """

    __slots__ = ("_measured",)

    def __init__(self) -> None:
        super().__init__(LARGEST_OF_COLUMNS)
        self._measured = TurnCost(LARGEST_OF_COLUMNS)

    def next_limit(self, limit: int, taken: int, seconds: float) -> int:
        """Return how many items to take next, after a turn that took `taken` items and `seconds`.

        It is a power of two, which divides a block without a small remainder that would cost a turn of its own.
        """
        fitting = self._measured.next_limit(limit, taken, seconds / _LONGER_TURNS)
        return 1 << round(log2(fitting))


class _ColumnsPoller(_ColumnsCost):
    """Polls a source of columns, and sizes its batches by the time of its turns without the polls.

    The source reads whole blocks, so smaller batches would not make its polls any shorter.
    """

    __slots__ = ("_clock", "_labels", "_poll_seconds", "_source")

    def __init__(self, source: Any, clock: Clock) -> None:
        super().__init__()
        self._source = source
        self._clock = clock
        self._poll_seconds = 0.0
        """How long the last poll took."""
        self._labels: KnownLabels = {}
        """The values of text columns that earlier blocks had. All blocks of the source share them."""

    def poll(self, limit: int) -> Any:
        """Poll the source. Convert the columns of a new block now, so that no later node seems slow for it."""
        began = self._clock.now()
        answer = self._source.poll(limit)
        if isinstance(answer, Columns):
            answer.block.known_labels = self._labels
            for name in self._source._columns_wanted.fields:  # those that later nodes read
                with suppress(NeedsRows):  # the node that needs the column gets this error again
                    # Texts may stay in Arrow, so they are converted only once a node has asked for their labels.
                    if name in self._labels or not answer.block.has_texts(name):
                        answer.block.vector(name)  # converts the column, and caches it
        elif isinstance(answer, list):
            self._source._rows_instead += len(answer)
        self._poll_seconds = self._clock.now() - began
        return answer

    def next_limit(self, limit: int, taken: int, seconds: float) -> int:
        return super().next_limit(limit, taken, seconds - self._poll_seconds)


def _process(node: Any, port: str, batch: Batch) -> None:
    """Give a batch to a node: as columns if it can take them, and otherwise in smaller parts or as rows."""
    items: object = batch.items
    if (stopper := stopper_of(node)).given_back:  # the node has stopped in an earlier part of its batch
        stopper.given_back.append(batch)
        return
    if not isinstance(items, Columns):
        node._rows_instead += len(batch)
        node.on_batch(port, batch)
        return
    try:
        node._take_columns_on(port, items, batch.times)
    except NeedsRows as reason:
        node._columns_problem = str(reason)  # for the Status
        is_hopeless = isinstance(reason, AllNeedRows)
    else:
        return
    # This is outside `except`, or the errors of items would show NeedsRows as their cause.
    parts = [as_rows(batch)] if is_hopeless else split_for_retry(batch)
    for part in parts:
        _process(node, port, part)
