"""Two rules of the diagnosis that revise the findings of the others. `judge` applies them.

A rewind is a run that resumed from an older checkpoint than the newest.
Such a run processes everything after that checkpoint again. So wrong results from that period, such as from late or
dropped items, have been replaced, and their findings are demoted to hints, which do not count as trouble. The input is
the history of a service: its runs, each with Status samples over time (`moments`, and then `last`).

A hanging call gets the blame, and not its effects.
When a node's function never returns, the orderly end of the run (a drain or a suspend) times out. So a finding for the
hang is added that explains the timeout. A FoundCause whose `until` is None is still going on.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import replace
from itertools import takewhile
from typing import NamedTuple

from streamweave_lab.runbooks.diagnose.causes import RESULT_CAUSES, Cause
from streamweave_lab.runbooks.diagnose.findings import FoundCause
from streamweave_lab.runbooks.diagnose.observations import Observations
from streamweave_lab.runbooks.endings import kind_of
from streamweave_lab.status.diagnosis.conditions import conditions_of
from streamweave_lab.status.document import Status
from streamweave_lab.status.ending import ENDED

# --- Rewinds ---

_UNDOABLE = RESULT_CAUSES - {Cause.INPUT_GAP, Cause.OUTPUT_CHANGED}
"""The causes of wrong results that a rewind can undo. The two exceptions happen outside the run, beyond checkpoints."""


class _Rewind(NamedTuple):
    checkpoint: int
    """The id of the checkpoint from which the run resumed."""
    checkpoint_seen_at: float
    """Wall time at which that checkpoint was first seen. Anything later is not in it."""
    resumed_at: float
    is_exact: bool
    """Whether all nodes guarantee that a resume neither loses nor repeats rows."""


def with_rewinds(observed: Observations, findings: Iterable[FoundCause]) -> Iterator[FoundCause]:
    """Yield a hint for each rewind, and then all `findings`. Those that a rewind has undone become hints."""
    rewinds = list(_find_rewinds(observed))
    for rewind in rewinds:
        sentence = f"a run resumed from checkpoint {rewind.checkpoint}, and gave up the work of later ones"
        yield FoundCause(Cause.WENT_BACK, (sentence,), since=rewind.resumed_at, until=rewind.resumed_at, is_hint=True)
    for finding in findings:
        undoing = next((rewind for rewind in rewinds if _undoes(rewind, finding)), None)
        if undoing is None:
            yield finding
            continue
        sentence = (
            f"a later run went back to checkpoint {undoing.checkpoint}, which is from before this; results stay wrong "
            f"only in copies, and in sinks that cannot take rows back"
        )
        # Keep only the first sentence of the evidence, which says what happened.
        yield replace(finding, evidence=(finding.evidence[0], sentence), is_hint=True)


def _undoes(rewind: _Rewind, finding: FoundCause) -> bool:
    """Return whether all of a finding's harm lies in the work that a rewind discarded and did again."""
    if finding.cause not in _UNDOABLE or finding.since is None or finding.until is None:  # no `until`: it still goes on
        return False
    return rewind.is_exact and rewind.checkpoint_seen_at < finding.since and finding.until <= rewind.resumed_at


def _find_rewinds(observed: Observations) -> Iterator[_Rewind]:
    """Yield a rewind for each run that resumed from an older checkpoint than its predecessor had reached."""
    earlier_samples: list[Status] = []
    for run in observed.runs:
        resumed_from = run.last.checkpoint.resumed_from if run.last.checkpoint else None
        if resumed_from is not None and earlier_samples and _newest_checkpoint_id(earlier_samples[-1]) > resumed_from:
            is_exact = all(node.guarantee in (None, "effectively once", "exactly once") for node in run.last.nodes)
            resumed_at = run.last.started_at or run.last.taken_at
            yield _Rewind(resumed_from, _first_seen_at(resumed_from, earlier_samples), resumed_at, is_exact)
        earlier_samples += (*run.moments, run.last)


def _first_seen_at(checkpoint: int, moments: list[Status]) -> float:
    """Return since when the samples have shown this checkpoint or a newer one without a break.

    The search goes backwards from the last sample, and stops at the first that shows an older checkpoint.
    """
    series = takewhile(lambda sample: _newest_checkpoint_id(sample) >= checkpoint, reversed(moments))
    return min(sample.taken_at for sample in series)


def _newest_checkpoint_id(status: Status) -> int:
    """Return the id of the checkpoint that a run last wrote, or else resumed from; 0 if there is none."""
    checkpoint = status.checkpoint
    if checkpoint is None:
        return 0
    return checkpoint.last_id or checkpoint.resumed_from or 0


# --- Hanging calls ---

_NEVER_RETURNED = "the call never returned, so the drain or suspend timed out"
_REMEDY = "a new run may get that item again, so repair what the call waits for, or give the node a timeout="
_START_AFTERWARDS = "the service is down now; start it after that"


def with_hangs_as_roots(observed: Observations, findings: list[FoundCause]) -> list[FoundCause]:
    """Return the findings, plus the hang behind an end that timed out."""
    timeout = next((each for each in findings if each.cause is Cause.END_TIMED_OUT), None)
    hang_by_node = {each.node: each for each in findings if each.cause is Cause.HANGING_ITEM}
    if timeout is not None:
        for hang in _hangs_behind(observed, timeout):
            if hang.node not in hang_by_node or hang_by_node[hang.node].is_over:
                hang_by_node[hang.node] = hang
    return [*hang_by_node.values(), *(each for each in findings if each.cause is not Cause.HANGING_ITEM)]


def _hangs_behind(observed: Observations, timeout: FoundCause) -> list[FoundCause]:
    """Return a finding for each node whose call still hung when the last ended run timed out."""
    run = next((each for each in reversed(observed.runs) if each.end.how != "running"), None)
    if run is None or kind_of(run.end) != "drain_timed_out":
        return []
    before_end = next((each for each in (run.last, *reversed(run.moments)) if each.state not in ENDED), run.last)
    evidence = (_NEVER_RETURNED, _REMEDY) if timeout.is_over else (_NEVER_RETURNED, _REMEDY, _START_AFTERWARDS)
    return [
        FoundCause(
            Cause.HANGING_ITEM,
            (sentence, *evidence),
            facts["node"],
            since=before_end.taken_at - facts["seconds"],
            until=None if _waits_again(observed, facts["node"]) else timeout.until,
            explains=timeout.cause,
        )
        for cause, sentence, facts in conditions_of(before_end, "node")
        if cause == "hanging item"
    ]


def _waits_again(observed: Observations, name: str) -> bool:
    """Return whether the node `name` seems to hang again in the run that is running now.

    That is so if a call has waited for `patience` seconds (how long a symptom must last to count), or for more than
    half of a young run's life.
    """
    if observed.live_run is None:
        return False
    status = observed.live_run.last
    seconds = next((node.oldest_seconds for node in status.nodes if node.name == name), None)
    return seconds is not None and seconds > min(observed.patience, status.uptime / 2)
