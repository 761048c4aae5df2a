"""The import leaves out what a program may not need, and nothing depends on what it has left out."""

import subprocess
import sys

import streamweave_lab as sw
from streamweave_lab import operators
from streamweave_lab.state.codec.codec import encode

HEAVY = {"IPython", "anywidget", "bokeh", "dask", "ipywidgets", "msgspec", "numpy", "pandas", "starlette", "uvicorn"}


def printed_by(code: str) -> str:
    return subprocess.run([sys.executable, "-c", code], stdout=subprocess.PIPE, text=True, check=True).stdout


def test_the_import_loads_no_heavy_package_and_no_window():
    loaded = printed_by("import sys, streamweave_lab; print(*sys.modules)").split()
    assert HEAVY.isdisjoint(loaded)
    assert sw.Window.__module__ not in loaded


def test_a_run_without_settings_builds_no_configuration_but_a_class_of_a_user_is_built_at_once():
    code = """import streamweave_lab as sw
sw.Graph("g", sw.Replay("numbers", [1]) >> sw.Count("count")).run_to_end()
class Own(sw.Config): pass
print(sw.Config.__pydantic_complete__, Own.__pydantic_complete__)"""
    assert printed_by(code) == "False True\n"


def test_every_operator_is_found_by_its_name():
    assert [getattr(operators, name).__name__ for name in operators.__all__] == operators.__all__


def test_a_state_can_hold_a_result_of_an_operator_that_the_program_has_not_used():
    ranking = operators.Ranking("a", (2, 1))
    code = f"from streamweave_lab.state.codec.codec import decode; print(decode({encode(ranking)!r}))"
    assert printed_by(code) == f"{ranking}\n"
