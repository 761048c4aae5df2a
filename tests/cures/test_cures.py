"""Offers cure what was planted, healthy graphs get none, and the verdicts are honest."""

from __future__ import annotations

from typing import Any

import pytest

from tests.cures.trials import CURABLE, HEALTHY, INCURABLE, OTHER_TROUBLES, try_out

_CASES = 20


def _name(kind: Any) -> str:
    return kind.__name__


@pytest.mark.parametrize(("kind", "seed"), [("overloaded", 2), ("silent_source", 0)])
def test_an_offer_cures_a_planted_cause(kind: str, seed: int) -> None:
    outcome = try_out(kind, seed)
    assert (outcome.truths, outcome.verdicts, outcome.changes_of_offer) == (["cured"], ["cured"], 0)


def test_a_service_with_its_own_limit_is_not_helped_and_gets_no_second_offer() -> None:
    outcome = try_out("limited_service", 0)
    assert (outcome.truths, outcome.verdicts, outcome.is_offered_again) == (["did not help"], ["did not help"], False)


@pytest.mark.parametrize("kind", ["kept_up", "bursts", "blocking_calls"])
def test_slots_that_more_would_not_serve_get_no_offer(kind: str) -> None:
    assert try_out(kind, 0, wait_seconds=20).offered_at is None


@pytest.mark.long
def test_the_first_change_helps_and_the_offers_cure_or_move_at_least_95_of_100_planted_causes() -> None:
    outcomes = [try_out(_name(kind), seed) for kind in CURABLE for seed in range(_CASES)]
    tried = [each for each in outcomes if each.truths]
    assert len(tried) >= 0.9 * len(outcomes)
    assert sum(each.truths[0] != "did not help" for each in tried) >= 0.95 * len(tried)
    assert sum(each.is_mended for each in tried) >= 0.95 * len(tried)  # one offer has at most four times the calls
    assert sum(each.agrees for each in tried) >= 0.95 * len(tried)


@pytest.mark.long
@pytest.mark.parametrize("kind", INCURABLE, ids=_name)
def test_the_verdict_says_when_a_change_has_not_helped(kind: Any) -> None:
    tried = [outcome for seed in range(_CASES // 2) if (outcome := try_out(_name(kind), seed)).truths]
    assert sum(each.agrees and not each.is_offered_again for each in tried) >= 0.9 * len(tried) > 0


@pytest.mark.long
@pytest.mark.parametrize("kind", [*HEALTHY, *OTHER_TROUBLES], ids=_name)
def test_nothing_is_offered_where_no_change_is_needed_or_would_help(kind: Any) -> None:
    outcomes = [try_out(_name(kind), seed) for seed in range(_CASES // 2)]
    assert [each for each in outcomes if each.offered_at is not None] == []
