"""The rate of a run in the side panel."""

import pytest

from streamweave_lab.jupyter.lab.rate import RunRate


@pytest.mark.parametrize("gap", [1, 5])
@pytest.mark.parametrize(
    ("total_at", "text"),
    [(lambda t: 1234 * t, "1,234/s"), (lambda t: t // 20, "3/min"), (lambda t: 500 * min(t, 85), "0/s")],
    ids=["fast", "slow", "stopped"],
)
def test_the_rate_is_that_of_the_recent_past_however_often_a_page_asks(total_at, text, gap):
    rate = RunRate()
    texts = [rate.text_after(second, total_at(second)) for second in range(0, 101, gap)]
    assert texts[-1] == text


def test_there_is_no_rate_from_one_moment_or_across_a_restart():
    rate = RunRate()
    totals = [(50, 100), (50, 100), (52, 105), (1, 105), (2, 125)]
    assert [rate.text_after(*each) for each in totals] == ["–", "–", "2.5/s", "–", "20/s"]
