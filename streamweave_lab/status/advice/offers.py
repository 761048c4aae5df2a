"""Find the changes that are worth offering for a run, in its Status."""

from __future__ import annotations

from dataclasses import replace

from streamweave_lab.status.advice.late import late_offers
from streamweave_lab.status.advice.offer import Advice
from streamweave_lab.status.advice.silent import silent_offers
from streamweave_lab.status.advice.slots import slot_offers
from streamweave_lab.status.document import Status


def advice_in(status: Status) -> tuple[Advice, ...]:
    """Return the changes that should cure what this Status names: first those that save items, then speed.

    There are none for a healthy run, for one that is not running or does not answer, and for an older release.
    """
    if status.state != "running" or status.stale_seconds is not None or not status.tunable:
        return ()
    return (
        *late_offers(status),
        *silent_offers(status),
        *(_with_warning(each, status) for each in slot_offers(status)),
    )


def _with_warning(advice: Advice, status: Status) -> Advice:
    """Return an offer of more calls at once, with a warning if one failed call ends the run. No rollback helps then."""
    port = f"{advice.node}.error"
    if status.node(advice.node).supervision is not None or any(edge.source == port for edge in status.edges):
        return advice
    return replace(advice, warning=f"if the other side refuses a call, the run fails: connect {port}")
