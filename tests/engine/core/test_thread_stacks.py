"""Stacks of running threads can be read at any moment, and the garbage collector is left as it was."""

import gc
import subprocess
import sys
import threading

import pytest

from streamweave_lab.engine.core.thread_stacks import stacks_of_threads

COLLECTS_WHILE_IT_READS = """
import gc, itertools, threading
from streamweave_lab.engine.core.thread_stacks import stacks_of_threads
is_deep, may_return, calls = threading.Event(), threading.Event(), itertools.count()
def descend(n):
    return descend(n - 1) if n else (is_deep.set(), may_return.wait())
def let_the_worker_return(*_):  # as a finalizer may
    if next(calls) == 100:  # the reader is then in the middle of the stack
        may_return.set()
        worker.join()
worker = threading.Thread(target=descend, args=[900], daemon=True)
worker.start()
is_deep.wait()
gc.callbacks.append(let_the_worker_return)
gc.set_threshold(1)
stack = stacks_of_threads([worker.ident])[worker.ident]
gc.callbacks.clear()
assert [frame.f_code.co_name for frame in stack].count("descend") == 901
"""


def test_a_collection_that_lets_the_thread_go_on_does_not_crash_the_process():
    command = [sys.executable, "-c", COLLECTS_WHILE_IT_READS]
    ended = subprocess.run(command, capture_output=True, timeout=120, check=False)
    assert ended.returncode == 0, ended.stderr


@pytest.mark.parametrize("is_on", [True, False])
def test_only_living_threads_that_are_wanted_are_read_and_the_collector_stays_as_it_was(is_on):
    (gc.enable if is_on else gc.disable)()
    try:
        assert list(stacks_of_threads([threading.get_ident(), -1])) == [threading.get_ident()]
        assert gc.isenabled() == is_on
    finally:
        gc.enable()
