"""The private interfaces of Python that the package uses. Most uses have a fallback, which would hide a change.

streamweave_lab/README.md says where each is used.
"""

import _imp
import _signal
import asyncio
import functools
import os
import signal
import socket
import subprocess
import sys
import threading
from dataclasses import make_dataclass
from pathlib import Path
from typing import Protocol
from unittest.mock import AsyncMock, create_autospec

import pytest

from streamweave_lab.cluster.plan import keys
from streamweave_lab.engine.profiling.waits import _awaited_by
from streamweave_lab.engine.starting.calling_thread import running_loop_set_aside
from streamweave_lab.graph.checks.user_functions import kind_of
from streamweave_lab.helpers.tracebacks import script_end


def test_a_loop_takes_its_due_callbacks_from_the_front_of_ready():
    async def main():
        loop, called = asyncio.get_running_loop(), []
        for name in "ab":
            loop.call_soon(called.append, name)
        assert len(loop._ready) == 2
        loop._ready.rotate(1)
        await asyncio.sleep(0)
        return called

    assert asyncio.run(main()) == ["b", "a"]


def test_a_loop_lists_its_transports():
    async def main():
        loop = asyncio.get_running_loop()
        near, far = socket.socketpair()
        with far:
            transport, _ = await loop.create_connection(asyncio.Protocol, sock=near)
            assert list(loop._transports.values()) == [transport]
            transport.close()

    asyncio.run(main())


def test_a_running_loop_and_its_task_can_be_set_aside():
    async def main():
        before = asyncio.get_running_loop(), asyncio.current_task()
        with running_loop_set_aside():
            assert asyncio._get_running_loop() is None
            assert asyncio.run(asyncio.sleep(0, "inner")) == "inner"
        assert (asyncio._get_running_loop(), asyncio.current_task()) == before

    asyncio.run(main())


async def in_a_group(work):
    async with asyncio.TaskGroup() as group:
        group.create_task(work)


WAITS = {
    "await": asyncio.create_task,
    "gather": asyncio.gather,
    "wait": lambda work: asyncio.wait([asyncio.create_task(work)]),
    "wait_for": lambda work: asyncio.wait_for(asyncio.create_task(work), 600),
    "group": in_a_group,
}


@pytest.mark.parametrize("how", WAITS)
def test_a_task_shows_what_it_waits_for(how):
    async def work(outer):
        frames, coroutine = [], outer.get_coro()
        while hasattr(coroutine, "cr_frame"):
            frames.append(coroutine.cr_frame)
            coroutine = coroutine.cr_await
        found.append(asyncio.current_task() in _awaited_by(outer, frames))

    async def main():
        await WAITS[how](work(asyncio.current_task()))

    found = []
    asyncio.run(main())
    assert found == [True]


def test_a_future_shows_whether_it_has_callbacks():
    async def main():
        future = asyncio.Future()
        assert not future._callbacks
        future.add_done_callback(print)
        assert future._callbacks

    asyncio.run(main())


def test_the_futures_of_sleeps_locks_and_queues_are_made_where_virtual_time_expects():
    class Loop(asyncio.SelectorEventLoop):
        def create_future(self):
            creator = sys._getframe(1)
            creators.append((creator.f_globals["__name__"], creator.f_code.co_name))
            return super().create_future()

    async def main():
        waits = asyncio.gather(
            asyncio.sleep(600), asyncio.Semaphore(0).acquire(), asyncio.Queue().get(), return_exceptions=True
        )
        await asyncio.sleep(0)
        assert not waits.done()

    creators = []
    with asyncio.Runner(loop_factory=Loop) as runner:
        runner.run(main())
    assert creators[:3] == [("asyncio.tasks", "sleep"), ("asyncio.locks", "acquire"), ("asyncio.queues", "get")]


def test_the_closing_of_an_async_generator_is_known_by_its_class():
    async def numbers():
        yield 1

    closing = numbers().aclose()
    closing.close()
    assert type(closing).__name__ == "async_generator_athrow"


def test_signal_sets_each_handler_through_its_c_module(monkeypatch):
    calls = []
    with monkeypatch.context() as patch:
        patch.setattr(_signal, "signal", lambda *arguments: calls.append(arguments))
        signal.signal(signal.SIGINT, print)
    assert calls == [(signal.SIGINT, print)]


def test_keys_are_hashed_by_the_siphash_of_python():
    assert keys._digest is _imp.source_hash


def test_a_thread_shows_its_function_and_its_frame():
    assert threading.Thread(target=print)._target is print
    assert sys._current_frames()[threading.get_ident()] is sys._getframe()


def test_cached_and_mocked_functions_are_known_to_be_async():
    for function in (functools.cache(in_a_group), AsyncMock(), create_autospec(in_a_group)):
        assert kind_of(function) == kind_of(in_a_group) != kind_of(print)


def test_a_class_says_whether_it_is_a_protocol_or_frozen():
    class Shape(Protocol): ...

    class Square(Shape): ...

    assert (Shape._is_protocol, Square._is_protocol) == (True, False)
    assert make_dataclass("Point", [], frozen=True).__dataclass_params__.frozen


def test_an_environment_names_the_python_that_has_made_it():
    assert os.access(sys._base_executable, os.X_OK)


@pytest.mark.parametrize(
    ("end", "is_zero"), [("pass", True), ("sys.exit()", True), ("sys.exit(78)", False), ("raise SystemExit(78)", False)]
)
@pytest.mark.parametrize("watch", ["watch_script_end()", "(t := Thread(target=watch_script_end)).start(); t.join()"])
def test_the_end_of_a_script_can_be_seen_at_exit(end, is_zero, watch):
    code = (  # only this file of the package, which starts much faster
        f"import sys; sys.path.append({str(Path(script_end.__file__).parent)!r})\n"
        "from script_end import *\n"
        "from builtins import SystemExit\n"
        "from threading import Thread\n"
        f"{watch}; Script.has_run = True\n"
        f"atexit.register(lambda: print(ends_with_zero()))\n{end}"
    )
    ended = subprocess.run([sys.executable, "-c", code], capture_output=True, text=True, check=False)
    assert (ended.stdout, ended.returncode) == (f"{is_zero}\n", 0 if is_zero else 78)
