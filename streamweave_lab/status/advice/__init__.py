"""Advice: which change of a running graph would cure what its Status names, at what price, and whether it then did.

Read `offer.py` first. `offers.py` gathers the offers of `slots.py`, `late.py` and `silent.py`, each of which also
judges the effect of its change, for `trial.py`. All of it reads only the Status, so it serves every kind of run.
"""

from streamweave_lab.status.advice.effect import Effect
from streamweave_lab.status.advice.offer import Advice
from streamweave_lab.status.advice.offers import advice_in
from streamweave_lab.status.advice.trial import Trial

__all__ = ["Advice", "Effect", "Trial", "advice_in"]
