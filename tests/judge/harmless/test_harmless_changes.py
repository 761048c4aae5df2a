"""Harmless changes leave the items and the diagnosis of random programs as they are, and the judge sees other ones."""

import pytest

from tests.judge.harmless import changes
from tests.judge.harmless.verdicts import Outcome, judge

CASES = 25
DAILY = range(0, 100, CASES)
LONG = [pytest.param(first, marks=pytest.mark.long) for first in range(100, 1500, CASES)]


@pytest.mark.parametrize("first", [*DAILY, *LONG])
def test_harmless_changes_change_nothing(first):
    verdicts = {(seed, kind): each for seed in range(first, first + CASES) for kind, each in judge(seed).items()}
    assert len(verdicts) > CASES
    assert {case: each.reason for case, each in verdicts.items() if not each.outcome.passes} == {}


def test_a_step_that_doubles_items_is_not_taken_for_harmless(monkeypatch):
    monkeypatch.setattr(changes, "_IDLE_STEPS", [("sw.FlatMap", "lambda item: [item, item]")] * 100)
    assert any(judge(seed, ["idle_step"])["idle_step"].outcome is Outcome.ITEMS for seed in range(5))
