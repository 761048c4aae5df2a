"""Advice: which change of a running graph would cure what its Status names, at what price, and whether it then did.

Read `offer.py` first. `advice_in` gathers the offers of `slots.py`, `late.py` and `silent.py`, each of which also
judges the effect of its change, for `trial.py`. All of it reads only the Status, so it serves every kind of run.
"""

from streamweave_lab.status.advice.effect import Effect
from streamweave_lab.status.advice.late import late_offers
from streamweave_lab.status.advice.offer import Advice
from streamweave_lab.status.advice.silent import silent_offers
from streamweave_lab.status.advice.slots import slot_offers
from streamweave_lab.status.advice.trial import AdviceTrial
from streamweave_lab.status.document import Status

__all__ = ["Advice", "AdviceTrial", "Effect", "advice_in"]


def advice_in(status: Status) -> tuple[Advice, ...]:
    """Return the changes that should cure what this Status names: first those that save items, then speed.

    There are none for a healthy run, for one that is not running or does not answer, and for an older release.
    """
    if status.state != "running" or status.stale_seconds is not None or not status.tunable:
        return ()
    return (*late_offers(status), *silent_offers(status), *slot_offers(status))
