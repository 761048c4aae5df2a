"""A function that uses a name from `lazy import` is treated as if the import had been an ordinary one."""

import subprocess
import sys

import pytest

from streamweave_lab.graph.code.definitions import fingerprint_with_globals

pytestmark = pytest.mark.skipif(sys.version_info < (3, 15), reason="older versions have no lazy imports")


def function_of(cell):
    namespace = {"__name__": "__main__"}
    exec(cell, namespace)
    return namespace["f"]


def test_the_fingerprint_before_the_first_use_is_that_of_an_ordinary_import(tmp_path, monkeypatch):
    (tmp_path / "lazy_taxes.py").write_text("def tax(n): return n * 2")
    monkeypatch.syspath_prepend(tmp_path)
    cell = "from lazy_taxes import tax\ndef f(n): return tax(n)"
    try:
        assert fingerprint_with_globals(function_of(f"lazy {cell}")) == fingerprint_with_globals(function_of(cell))
    finally:
        sys.modules.pop("lazy_taxes", None)


def test_a_missing_module_that_the_function_does_not_reach_is_no_error():
    function = function_of("lazy import is_missing\ndef f(n): return n or is_missing.x")
    assert fingerprint_with_globals(function)
    assert function(1) == 1


PROGRAM = """
import asyncio
import streamweave_lab as sw
lazy import xml.dom.minidom
lazy from fractions import Fraction

def half(n):
    return str(Fraction(xml.dom.minidom.parseString(f"<a>{n}/2</a>").firstChild.firstChild.data))

async def main():
    run = sw.Graph("g", sw.Replay("n", [1]) >> sw.Map("half", half, %s) >> sw.Collect("out")).start(%s)
    await run.done()
    print(run["out"].items)

asyncio.run(main())
"""


@pytest.mark.systems
@pytest.mark.parametrize("options", [("workers=1", ""), ("", "workers=1, shards=1")])
def test_the_function_runs_in_other_processes(options):
    done = subprocess.run([sys.executable, "-c", PROGRAM % options], capture_output=True, text=True, check=False)
    assert done.stdout == "['1/2']\n", done.stderr
