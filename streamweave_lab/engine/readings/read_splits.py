"""Read the splits of a run's sources for its Status.

A *split* is one timeline of a source, such as a file of a folder or a partition of a topic. Each has its own watermark,
the event time before which it expects no more items. The slowest split is the *holder*: it keeps the event time of the
whole source back. The source's runner has these facts; here they become documents, with secrets masked in the names.
"""

from __future__ import annotations

from math import inf, isfinite
from typing import TYPE_CHECKING

from streamweave_lab.engine.core.event_time.stamping import StampingRunner
from streamweave_lab.engine.core.runners.split_source import SplitsRunner
from streamweave_lab.helpers.showing import show_text
from streamweave_lab.status.document import SplitsStatus, SplitStatus
from streamweave_lab.status.lag import limited
from streamweave_lab.status.outside import SplitLag

if TYPE_CHECKING:
    from streamweave_lab.config.secrets import Secrets
    from streamweave_lab.engine.core.runners.node import NodeRunner
    from streamweave_lab.engine.execution import Execution
    from streamweave_lab.graph.split_facts import SplitFacts


def read_splits(run: Execution) -> dict[str, SplitsStatus]:
    """Return the splits of each source that has some, by the source's name. May be called from any thread."""
    splits_by_source = {}
    for runner in run.core.sources:
        if not isinstance(runner, SplitsRunner):
            continue
        facts = runner.splits_seen()
        if facts is None:
            continue
        source = runner.source
        listed = {split.name: _split_status(split, run.secrets) for split in facts.listed}  # the most important
        counts_for_event_time = runner.moves_event_time
        holder = listed.get(facts.holder) if facts.holder is not None and counts_for_event_time else None
        idle_after = source._quiet_seconds  # after which a silent split stops holding event time back; inf for never
        lags = (SplitLag(_shown_name(name, run.secrets), items, seconds) for name, items, seconds in facts.lags)
        splits_by_source[source.name] = SplitsStatus(
            counts={state: count for state, count in facts.counts.items() if count},
            listed=tuple(listed.values()),
            holder=holder,
            idle_after=idle_after if isfinite(idle_after) else None,
            is_away=source._is_away,  # whether the system that has the splits cannot be reached
            lags=limited(lags),  # how much waits unread in each split; `limited` bounds their number
        )
    return splits_by_source


def newest_of(runner: NodeRunner) -> float:
    """Return the newest event time that a node has seen. With splits, `runner.newest` would be the slowest split's."""
    if isinstance(runner, StampingRunner) and runner.is_superseded:  # no frontier will reach its times
        return -inf
    return runner.newest_sent if isinstance(runner, SplitsRunner) else runner.newest


def _split_status(facts: SplitFacts, secrets: Secrets) -> SplitStatus:
    watermark = facts.watermark
    return SplitStatus(
        name=_shown_name(facts.name, secrets),
        state=facts.state,
        items=facts.items,
        watermark=watermark if watermark is not None and isfinite(watermark) else None,  # JSON has no infinity
        backlog=facts.backlog,
        backlog_seconds=facts.backlog_seconds,
    )


def _shown_name(name: str, secrets: Secrets) -> str:
    return show_text(secrets.hide(name))  # the name of a file need not be valid Unicode
