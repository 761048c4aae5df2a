"""How many random examples a test tries: few each day, many in `tests/run long`."""

from __future__ import annotations

import os

import pytest

_TIMES = int(os.environ.get("TIMES_EXAMPLES", "1"))
ARE_ALWAYS_THE_SAME = _TIMES == 1
"""Only the long suite draws new examples, so that chance does not fail a change that has nothing to do with them."""


def examples(daily: int) -> int:
    """The number of examples today, where `daily` are enough for each day."""
    return daily * _TIMES


def few_or_many(name: str, few: int, many: int) -> pytest.MarkDecorator:
    """Give a test the argument `name`, which is `many` in the long suite and `few` in the others."""
    return pytest.mark.parametrize(name, [few, pytest.param(many, marks=pytest.mark.long)])
