"""What helps to test is found at the front door, and costs nothing until it is used."""

import re
import subprocess
import sys
from pathlib import Path
from pkgutil import iter_modules
from types import FunctionType

import pytest

import streamweave_lab as sw
from tests.messages import wording

PAGE = (Path(__file__).parents[2] / "docs/extend/testing.md").read_text()
EXAMPLES = re.findall(r"```python\n(.*?)```", PAGE, re.DOTALL)


@pytest.mark.parametrize("example", EXAMPLES)
def test_an_example_of_the_page_runs(example: str) -> None:
    exec(compile(example, "testing.md", "exec"), {})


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
