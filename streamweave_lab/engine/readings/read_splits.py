"""Read the splits of a run's sources for its Status."""

from __future__ import annotations

from math import isfinite
from typing import TYPE_CHECKING

from streamweave_lab.engine.core.runners.split_source import SplitsRunner
from streamweave_lab.showing import show_text
from streamweave_lab.status.document import SplitsStatus, SplitStatus
from streamweave_lab.status.lag import limited
from streamweave_lab.status.outside import SplitLag

if TYPE_CHECKING:
    from streamweave_lab.config.secrets import Secrets
    from streamweave_lab.engine.core.runners.node import NodeRunner
    from streamweave_lab.engine.execution import Execution
    from streamweave_lab.graph.split_facts import SplitFacts


def read_splits(run: Execution) -> dict[str, SplitsStatus]:
    """Return the splits of each source that has some, by its name. From any thread."""
    found = {}
    for state in run.core.sources:
        if not isinstance(state, SplitsRunner) or (seen := state.splits_seen()) is None:
            continue
        source = state.source
        listed = {each.name: _split(each, run.secrets) for each in seen.listed}
        holds = seen.holder is not None and source.time is not None and not state.finished and not state.idle
        found[source.name] = SplitsStatus(
            counts={kind: count for kind, count in seen.counts.items() if count},
            listed=tuple(listed.values()),
            holder=listed.get(seen.holder or "") if holds else None,
            idle_after=source._quiet_seconds if isfinite(source._quiet_seconds) else None,
            is_away=source._is_away,
            lags=limited(SplitLag(_name(name, run.secrets), items, seconds) for name, items, seconds in seen.lags),
        )
    return found


def newest_of(state: NodeRunner) -> float:
    """Return the newest event time that a node has seen, in any of its splits. From any thread."""
    return state.newest_sent if isinstance(state, SplitsRunner) else state.newest


def _split(facts: SplitFacts, secrets: Secrets) -> SplitStatus:
    time = facts.watermark
    return SplitStatus(
        name=_name(facts.name, secrets),
        state=facts.state,
        items=facts.items,
        watermark=time if time is not None and isfinite(time) else None,  # JSON has no infinity
        backlog=facts.backlog,
        backlog_seconds=facts.backlog_seconds,
    )


def _name(name: str, secrets: Secrets) -> str:
    return show_text(secrets.hide(name))  # the name of a file need not be valid Unicode
