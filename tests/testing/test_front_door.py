"""What helps to test is found at the front door, and costs nothing until it is used."""

import subprocess
import sys
from pathlib import Path
from pkgutil import iter_modules
from types import FunctionType

import pytest

import streamweave_lab as sw
from tests.manual.blocks import blocks_of
from tests.messages import wording

PAGE = (Path(__file__).parents[2] / "docs/extend/testing.md").read_text()


def test_the_unit_test_of_the_page_passes() -> None:
    graph, unit_test, *_ = blocks_of("docs/extend/testing.md")
    exec(f"{graph.code}{unit_test.code}test_a_window_excludes_its_end()", {})


def test_every_name_is_there_shown_on_the_page_and_listed_in_the_docstring() -> None:
    for name in sw.testing.__all__:
        assert getattr(sw.testing, name) is not None
        assert f"sw.testing.{name}" in PAGE
        assert name in str(sw.testing.__doc__)
    assert "testing" in dir(sw)
    with pytest.raises(AttributeError, match=wording("no attribute check_stor")):
        sw.testing.check_stor  # noqa: B018


def test_nothing_of_it_is_imported_before_it_is_used() -> None:
    code = "import sys, streamweave_lab as sw; print([m for m in sys.modules if 'weave_lab.testing' in m]); sw.testing"
    assert subprocess.run([sys.executable, "-c", code], capture_output=True, text=True, check=True).stdout == "[]\n"


def test_no_module_hides_a_function_of_the_same_name() -> None:
    functions = {name for name in sw.testing.__all__ if isinstance(getattr(sw.testing, name), FunctionType)}
    assert functions.isdisjoint(module.name for module in iter_modules(sw.testing.__path__))
