"""The ratio of two times with its interval, and what it says about a change or a bar."""

from __future__ import annotations

from collections.abc import Sequence
from enum import StrEnum
from math import exp, inf, log, sqrt
from statistics import fmean, stdev
from typing import NamedTuple

FEWEST_PAIRS = 4
TOLERANCE = 1.02
"""A row is marked only if its whole interval is beyond this. The margin pays for looking again after each pair."""
SLOWDOWN = 1.08
"""A row is cleared only if its whole interval is below this."""

_STUDENT = (63.66, 9.92, 5.84, 4.60, 4.03, 3.71, 3.50, 3.36, 3.25, 3.17, 3.11, 3.05, 3.01, 2.98, 2.95, 2.92, 2.90)
"""Student's t for an interval of 99 %, from 2 pairs on."""


class Verdict(StrEnum):
    """The meaning of an interval."""

    SLOWER = "SLOWER"
    FASTER = "faster"
    LEVEL = "level"
    MET = "met"
    NOT_MET = "NOT MET"
    UNDECIDED = "undecided"


class Ratio(NamedTuple):
    """A geometric mean, and its interval of 99 %."""

    value: float
    low: float
    high: float


def estimate(ratios: Sequence[float]) -> Ratio:
    """Combine the ratios of independent pairs. Too few of them say nothing about their own spread."""
    logs = [log(ratio) for ratio in ratios]
    mean, count = fmean(logs), len(logs)
    if count < FEWEST_PAIRS:
        return Ratio(exp(mean), 0.0, inf)
    margin = _STUDENT[: count - 1][-1] * stdev(logs) / sqrt(count)
    return Ratio(exp(mean), exp(mean - margin), exp(mean + margin))


def judge_change(ratio: Ratio) -> Verdict:
    """Judge the time of today, divided by that of another commit."""
    if ratio.low > TOLERANCE:
        return Verdict.SLOWER
    if ratio.high < 1 / TOLERANCE:
        return Verdict.FASTER
    return Verdict.LEVEL if ratio.high < SLOWDOWN else Verdict.UNDECIDED


def judge_bar(ratio: Ratio, bar: float, *, at_least: bool) -> Verdict:
    """Judge a ratio that must be at most, or at least, `bar`."""
    if ratio.low <= bar <= ratio.high:
        return Verdict.UNDECIDED
    is_above = ratio.low > bar
    return Verdict.MET if is_above == at_least else Verdict.NOT_MET
