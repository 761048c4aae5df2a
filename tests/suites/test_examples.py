"""The random examples of the daily suites are the same in each run."""

import sys
from types import ModuleType

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from tests.examples import ARE_ALWAYS_THE_SAME


@pytest.mark.skipif(not ARE_ALWAYS_THE_SAME, reason="the long suite draws new examples")
def test_the_examples_do_not_depend_on_what_other_tests_have_imported(monkeypatch, tmp_path_factory):
    drawn = []

    @settings(max_examples=200)
    @given(st.integers())
    def draw(number):
        drawn.append(number)

    code = tmp_path_factory.mktemp("code") / "other.py"
    code.write_text(f"NUMBERS = {[*range(77_001, 77_500)]}")
    other = ModuleType("other")
    other.__file__ = str(code)
    draw()
    before, drawn[:] = [*drawn], []
    monkeypatch.setitem(sys.modules, "other", other)
    draw()
    assert drawn == before
