"""Read the splits of a run's sources for its Status."""

from __future__ import annotations

from math import isfinite
from typing import TYPE_CHECKING

from streamweave_lab.showing import show_text
from streamweave_lab.status.document import SplitsStatus, SplitStatus

if TYPE_CHECKING:
    from streamweave_lab.config.secrets import Secrets
    from streamweave_lab.engine.execution import Execution
    from streamweave_lab.graph.split_facts import SplitFacts, SplitsSeen


def read_splits(run: Execution) -> dict[str, SplitsStatus]:
    """Return the splits of each source that has some, by its name. From any thread."""
    found = {}
    for state in run.core.sources:
        source = state.source
        ask = getattr(type(source), "_engine_splits", None)
        seen: SplitsSeen | None = None if ask is None else ask.__get__(source)
        if seen is None:
            continue
        listed = {each.name: _split(each, run.secrets) for each in seen.listed}
        holds = seen.holder is not None and source.time is not None and not state.finished and not state.idle
        found[source.name] = SplitsStatus(
            counts={kind: count for kind, count in seen.counts.items() if count},
            listed=tuple(listed.values()),
            holder=listed.get(seen.holder or "") if holds else None,
            idle_after=source.idle_after,
        )
    return found


def _split(facts: SplitFacts, secrets: Secrets) -> SplitStatus:
    time = facts.watermark
    return SplitStatus(
        name=show_text(secrets.hide(facts.name)),  # the name of a file need not be valid Unicode
        state=facts.state,
        items=facts.items,
        watermark=time if time is not None and isfinite(time) else None,  # JSON has no infinity
        backlog=facts.backlog,
    )
