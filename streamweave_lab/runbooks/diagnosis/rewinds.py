"""Find the runs that went back to an earlier checkpoint, and the troubles whose work they have done again."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import replace
from itertools import takewhile
from typing import NamedTuple

from streamweave_lab.runbooks.diagnosis.causes import OF_RESULTS, Cause
from streamweave_lab.runbooks.diagnosis.findings import Finding
from streamweave_lab.runbooks.diagnosis.observations import Sight
from streamweave_lab.status.document import Status

_UNDONE = OF_RESULTS - {Cause.INPUT_GAP, Cause.OUTPUT_CHANGED}
"""These two have happened outside the run, so no checkpoint brings the items back."""


class _Return(NamedTuple):
    checkpoint: int
    since: float
    """All that was first seen after this time is not in the checkpoint."""
    at: float
    is_exact: bool
    """Whether no sink may lose or repeat rows at a resume."""


def with_returns(sight: Sight, findings: Iterable[Finding]) -> Iterator[Finding]:
    """Yield a hint for each return, and the findings. Those whose work was given up and done again become hints."""
    returns = list(_returns(sight))
    for back in returns:
        said = f"a run resumed from checkpoint {back.checkpoint}, and gave up the work of later ones"
        yield Finding(Cause.WENT_BACK, (said,), since=back.at, until=back.at, is_hint=True)
    for finding in findings:
        if (undoing := next((each for each in returns if _undoes(each, finding)), None)) is None:
            yield finding
            continue
        said = (
            f"a later run went back to checkpoint {undoing.checkpoint}, which is from before this; results stay wrong "
            f"only in copies, and in sinks that cannot take rows back"
        )
        yield replace(finding, evidence=(finding.evidence[0], said), is_hint=True)


def _undoes(back: _Return, finding: Finding) -> bool:
    if finding.cause not in _UNDONE or finding.since is None or finding.until is None:
        return False
    return back.is_exact and back.since < finding.since and finding.until <= back.at


def _returns(sight: Sight) -> Iterator[_Return]:
    earlier: list[Status] = []
    for run in sight.runs:
        resumed = run.last.checkpoint.resumed_from if run.last.checkpoint else None
        if resumed is not None and earlier and _newest_checkpoint(earlier[-1]) > resumed:
            is_exact = all(node.guarantee in (None, "effectively once", "exactly once") for node in run.last.nodes)
            at = run.last.started_at or run.last.taken_at
            yield _Return(resumed, _first_seen(resumed, earlier), at, is_exact)
        earlier += (*run.moments, run.last)


def _first_seen(checkpoint: int, moments: list[Status]) -> float:
    """Return the time of the first moment at which a checkpoint had been written."""
    return min(
        each.taken_at for each in takewhile(lambda one: _newest_checkpoint(one) >= checkpoint, reversed(moments))
    )


def _newest_checkpoint(status: Status) -> int:
    kept = status.checkpoint
    return 0 if kept is None else kept.last_id or kept.resumed_from or 0
