"""A function that uses a name from `lazy import` is treated as if the import had been an ordinary one."""

import pickle
import sys

import pytest

from streamweave_lab.graph.code.definitions import fingerprint_with_globals
from streamweave_lab.operators.map import as_bytes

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


def test_the_function_can_be_sent_to_another_process():
    pytest.importorskip("cloudpickle")
    function = function_of("lazy import this_is_not_used, tabnanny\ndef f(): return tabnanny.__name__")
    assert pickle.loads(as_bytes(function))() == "tabnanny"
