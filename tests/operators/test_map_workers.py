"""Map(workers=…): what is checked when it is drawn, and where the function is called."""

import asyncio
import os
import sys
import threading

import pytest

from streamweave_lab import Collect, Graph, Map, MapAsync, Replay
from streamweave_lab.errors import GraphError, MissingExtraError
from streamweave_lab.operators.map_process import call_each
from streamweave_lab.testing import Drive
from tests.messages import wording


def test_a_node_with_workers_driven_by_hand_calls_its_function_here():
    drive = Drive(Map("double", lambda n: 2 * n, workers=2)).batch([1, 2], [0.0, 1.0])
    assert (drive.out["out"], drive.times["out"]) == ([2, 4], [0.0, 1.0])


@pytest.mark.parametrize("workers", [0, -1, True, 1.5, "2"])
def test_workers_are_a_whole_number_of_at_least_1(workers):
    with pytest.raises(GraphError, match=wording("workers must be a whole number of at least 1")):
        Map("double", abs, workers=workers)


def test_workers_are_on_processes_or_threads():
    with pytest.raises(GraphError, match=wording("on= moon")):
        Map("double", abs, workers=2, on="moon")


def test_a_function_that_cannot_be_pickled_is_refused_when_drawn():
    lock = threading.Lock()
    with pytest.raises(GraphError, match=wording("the function cannot be sent to a process")):
        Map("guarded", lambda n: (lock, n), workers=2)
    assert Map("guarded", lambda n: (lock, n), workers=2, on="threads").on == "threads"


def test_without_cloudpickle_the_error_names_the_extra(monkeypatch):
    monkeypatch.setitem(sys.modules, "cloudpickle", None)
    with pytest.raises(MissingExtraError, match=r'needs the extra "workers": .* install '):
        Map("double", abs, workers=2)
    assert Map("double", abs, workers=2, on="threads").workers == 2


def test_the_function_is_called_once_for_each_item_and_failures_have_their_index():
    calls = []

    def tenth(n):
        calls.append(n)
        if n == 3:
            raise StopIteration
        return 10 // n

    out, failed = call_each(tenth, [1, 0, 2, 3, 5, 0])
    assert out == [10, 5, 2]
    assert [(place, type(error)) for place, error in failed] == [
        (1, ZeroDivisionError),
        (3, RuntimeError),
        (5, ZeroDivisionError),
    ]
    assert calls == [1, 0, 2, 3, 5, 0]


def test_deterministic_mode_calls_the_function_here_and_starts_no_process():
    processes = []
    noting = Map("m", lambda n: processes.append(os.getpid()) or n, workers=2)
    assert Graph("here", Replay("n", range(5)) >> noting >> Collect("all")).run_to_end()["all"].items == [*range(5)]
    assert processes == [os.getpid()] * 5


def test_in_virtual_time_with_a_loop_the_function_is_called_here_too():
    async def fetched(item):
        await asyncio.sleep(3600)
        return item

    path = Replay("n", range(3)) >> MapAsync("fetch", fetched, concurrency=1)
    processes = []
    noting = Map("m", lambda n: processes.append(os.getpid()) or n, workers=2)
    assert Graph("both", path >> noting >> Collect("all")).run_to_end()["all"].items == [*range(3)]
    assert processes == [os.getpid()] * 3
