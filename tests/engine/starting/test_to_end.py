"""`run_to_end()` leaves the world around a function as it is: real waits, the thread, the context and interrupts."""

import _thread
import asyncio
import decimal
import signal
import socket
import socketserver
import sqlite3
import sys
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager, suppress
from contextvars import ContextVar
from typing import Any

import pytest

import streamweave_lab as sw
from streamweave_lab.engine.core.failures import clean_ups
from streamweave_lab.errors import RunFailedError

MOMENT, HOUR = 0.01, 3600
"""A real wait that a jumping clock would not sit out, and a virtual one that no test could."""
WAYS = {"virtual": {}, "shards": {"shards": 2}, "real": {"deterministic": False}}
every_way = pytest.mark.parametrize("how", WAYS.values(), ids=WAYS)


def results(function: Any, items: Any = (1, 2), before: Any = int, **how: Any) -> list[Any]:
    steps = sw.Replay("items", items) >> sw.Map("before", before) >> sw.MapAsync("call", function, concurrency=2)
    return sorted(sw.Graph("g", steps >> sw.Collect("out")).run_to_end(**how)["out"].items)


def in_a_loop(call: Callable[[], Any]) -> Any:
    async def cell() -> Any:
        loop, task = asyncio.get_running_loop(), asyncio.current_task()
        try:
            return call()
        finally:
            assert (asyncio.get_running_loop(), asyncio.current_task()) == (loop, task)
            await asyncio.sleep(0)

    return asyncio.run(cell())


everywhere = pytest.mark.parametrize("where", [lambda call: call(), in_a_loop], ids=["script", "loop"])


async def unchanged(item: Any) -> Any:
    return item


# --- Real waits ---


class SlowEcho(socketserver.StreamRequestHandler):
    def handle(self) -> None:
        for line in self.rfile:
            time.sleep(MOMENT)
            self.wfile.write(line)


@pytest.fixture(scope="module")
def port() -> Iterator[int]:
    with socketserver.ThreadingTCPServer(("127.0.0.1", 0), SlowEcho) as server:
        server.daemon_threads = True
        threading.Thread(target=server.serve_forever, args=(0.05,), daemon=True).start()
        yield server.server_address[1]
        server.shutdown()


async def by_stream(port: int, _: Any) -> None:
    reader, writer = await asyncio.open_connection("localhost", port, family=socket.AF_INET)
    with closing(writer):
        writer.write(b"hello\n")
        assert await reader.readline() == b"hello\n"


async def by_event(port: int, _: Any) -> None:
    """As httpx and psycopg wait."""
    loop, readable = asyncio.get_running_loop(), asyncio.Event()
    with socket.create_connection(("127.0.0.1", port)) as connection:
        connection.sendall(b"hello\n")
        loop.add_reader(connection, readable.set)
        await asyncio.create_task(readable.wait())
        loop.remove_reader(connection)
        connection.recv(100)


async def by_thread(*_: Any) -> None:
    await asyncio.to_thread(time.sleep, MOMENT)


async def by_older_pool(_: int, pool: ThreadPoolExecutor) -> None:
    await asyncio.wait([asyncio.wrap_future(pool.submit(time.sleep, MOMENT))])


async def by_own_thread(*_: Any) -> None:
    answer = asyncio.Future[None]()
    threading.Timer(MOMENT, asyncio.get_running_loop().call_soon_threadsafe, (answer.set_result, None)).start()
    await asyncio.gather(answer)


async def by_process(*_: Any) -> None:
    process = await asyncio.create_subprocess_exec(sys.executable, "-S", "-c", "pass")
    assert await process.wait() == 0


@pytest.mark.parametrize("how", [{}, {"shards": 2}], ids=["one loop", "shards"])
@pytest.mark.parametrize("wait", [by_stream, by_event, by_thread, by_older_pool, by_own_thread, by_process])
def test_a_real_wait_does_not_time_out(wait: Any, how: Any, port: int) -> None:
    async def call(item: int) -> int:
        await asyncio.wait_for(wait(port, pool), 60)
        await asyncio.sleep(HOUR)
        return item

    with ThreadPoolExecutor(1) as pool:
        pool.submit(int).result()
        assert results(call, **how) == [1, 2]


def test_a_real_wait_that_never_ends_still_times_out() -> None:
    async def call(_: int) -> None:
        async with asyncio.timeout(MOMENT):
            await asyncio.get_running_loop().sock_recv(silent, 1)

    silent, other = socket.socketpair()
    silent.setblocking(False)
    with silent, other, pytest.raises(RunFailedError, match="TimeoutError"):
        results(call, [1])


def test_a_paced_source_jumps_between_the_requests_on_an_open_connection(port: int) -> None:
    connection: list[Any] = []

    async def call(hour: int) -> int:
        connection[:] = connection or await asyncio.open_connection("127.0.0.1", port)
        connection[1].write(b"hello\n")
        await asyncio.wait_for(connection[0].readline(), 60)
        if hour == 2:
            connection[1].close()
        return round(asyncio.get_running_loop().time() / HOUR)

    hours = sw.Replay("hours", range(3), time=lambda hour: hour * HOUR, speed=1)
    run = sw.Graph("g", hours >> sw.MapAsync("call", call, concurrency=2) >> sw.Collect("out")).run_to_end()
    assert run["out"].items == [0, 1, 2]


def test_sleeps_and_locks_take_no_real_time_beside_an_open_connection() -> None:
    one_at_a_time = asyncio.Semaphore()

    async def call(_: int) -> float:
        loop = asyncio.get_running_loop()
        loop.add_reader(idle, int)
        async with one_at_a_time:
            await asyncio.gather(asyncio.sleep(HOUR), asyncio.wait_for(asyncio.sleep(1), 2))
        return loop.time()

    idle, other = socket.socketpair()
    with idle, other:
        assert results(call) == [HOUR, 2 * HOUR]


@pytest.mark.parametrize("never", [lambda: asyncio.Event().wait(), lambda: asyncio.get_running_loop().create_future()])
def test_a_wait_that_nothing_can_end_times_out_at_once_also_after_a_call_in_a_thread(never: Any) -> None:
    async def call(_: int) -> None:
        await asyncio.to_thread(int)
        await asyncio.wait_for(never(), HOUR)

    with pytest.raises(RunFailedError, match="TimeoutError"):
        results(call)


def test_a_timer_of_the_engine_does_not_make_the_clock_go_at_its_real_speed() -> None:
    async def call(_: int) -> None:
        timer = clean_ups.call_in_real_time(asyncio.get_running_loop(), HOUR, int)
        try:
            await asyncio.wait_for(asyncio.Event().wait(), HOUR)
        finally:
            timer.cancel()

    with pytest.raises(RunFailedError, match="TimeoutError"):
        results(call)


# --- Thread and context ---


@everywhere
@every_way
def test_functions_run_in_the_callers_thread_and_context(where: Any, how: Any) -> None:
    shop = ContextVar("shop", default="none")

    def price(cents: int) -> str:
        return f"{shop.get()} {decimal.Decimal(db.execute('SELECT ?', (cents,)).fetchone()[0]) / 3}"

    async def twice(text: str) -> str:
        return f"{text}, {price(2)}"

    def cell() -> list[str]:
        shop.set("tea")
        with decimal.localcontext(prec=2):
            return results(twice, [1], before=price, **how)

    with closing(sqlite3.connect(":memory:")) as db:
        assert where(cell) == ["tea 0.33, tea 0.67"]


def test_a_turn_that_another_thread_causes_has_the_callers_context_too() -> None:
    shop, queue = ContextVar("shop", default="none"), sw.Queue("orders")

    async def order_later(name: str) -> str:
        if not ordered:
            ordered.append(threading.Timer(MOMENT, lambda: (queue.put_nowait(2), queue.close())))
            ordered[0].start()
        return name

    ordered: list[threading.Timer] = []
    shop.set("tea")
    queue.put_nowait(1)
    steps = queue >> sw.Map("shop", lambda _: shop.get()) >> sw.MapAsync("order", order_later, concurrency=1)
    assert sw.Graph("g", steps >> sw.Collect("out")).run_to_end(deterministic=False)["out"].items == ["tea", "tea"]


def test_the_callers_loop_runs_nothing_meanwhile_and_a_function_may_run_another_graph() -> None:
    async def inner(item: int) -> int:
        happened.append("function")
        return results(unchanged, [item])[0]

    def cell() -> list[int]:
        asyncio.get_running_loop().call_soon(happened.append, "callback")
        return results(inner, [7])

    happened: list[str] = []
    assert in_a_loop(cell) == [7]
    assert happened == ["function", "callback"]


@pytest.mark.parametrize("how", [{}, {"shards": 2}], ids=["one loop", "shards"])
def test_an_object_of_the_callers_loop_is_explained(how: Any) -> None:
    def cell() -> None:
        of_the_cell = asyncio.get_running_loop().create_future()

        async def call(_: int) -> None:
            await of_the_cell

        results(call, **how)

    with pytest.raises(RunFailedError) as caught:
        in_a_loop(cell)
    assert "run_to_end() has an event loop of its own" in caught.value.__notes__[-1]


# --- Interrupts ---


@contextmanager
def interrupted() -> Iterator[None]:
    before = signal.signal(signal.SIGINT, signal.default_int_handler)
    try:
        with pytest.raises(KeyboardInterrupt):
            yield
        assert signal.getsignal(signal.SIGINT) is signal.default_int_handler
    finally:
        signal.signal(signal.SIGINT, before)


def endless(_: Any) -> None:
    signal.raise_signal(signal.SIGINT)
    while True:
        pass


@everywhere
@every_way
def test_an_interrupt_ends_a_function_that_never_returns(where: Any, how: Any) -> None:
    with interrupted():
        where(lambda: results(unchanged, before=endless, **how))


def test_an_interrupt_that_a_function_swallows_still_ends_the_run() -> None:
    async def call(_: int) -> None:
        with suppress(KeyboardInterrupt):
            signal.raise_signal(signal.SIGINT)
        await asyncio.Event().wait()

    with interrupted():
        results(call, [1])


def test_an_interrupt_in_a_running_loop_also_ends_a_graph_that_needs_no_loop() -> None:
    with interrupted():
        in_a_loop(sw.Graph("g", sw.Replay("n", [1]) >> sw.ForEach("endless", endless)).run_to_end)


@every_way
def test_after_an_interrupt_the_other_calls_clean_up_and_none_goes_on(how: Any) -> None:
    cleaned: list[int] = []
    second_has_begun = asyncio.Event()

    async def spin(item: int) -> None:
        await second_has_begun.wait()
        await asyncio.sleep(0)
        endless(item)

    async def call(item: int) -> None:
        try:
            await asyncio.gather(spin(item)) if item == 1 else await later(item)
        finally:
            await asyncio.sleep(0)
            cleaned.append(item)

    async def later(item: int) -> None:
        second_has_begun.set()
        await asyncio.sleep(0)
        await spin(item)

    with interrupted():
        results(call, **how)
    assert 2 in cleaned


@pytest.mark.one_case_in(2)
@every_way
def test_an_interrupt_does_not_wait_for_a_thread(how: Any) -> None:
    def stuck() -> None:
        time.sleep(MOMENT)
        _thread.interrupt_main()  # as on Windows, this wakes no loop
        released.wait()

    async def call(_: int) -> None:
        await asyncio.to_thread(stuck)

    released = threading.Event()
    try:
        with interrupted():
            results(call, [1], **how)
    finally:
        released.set()


def test_an_interrupt_ends_a_call_that_ignores_cancellations(monkeypatch: pytest.MonkeyPatch) -> None:
    async def call(_: int) -> None:
        asyncio.get_running_loop().call_soon(signal.raise_signal, signal.SIGINT)
        asyncio.get_running_loop().set_exception_handler(lambda *_: None)  # asyncio reports the task that is left
        while True:
            with suppress(asyncio.CancelledError):
                await asyncio.Event().wait()

    monkeypatch.setattr(clean_ups, "CLEAN_UP_SECONDS", MOMENT)
    with interrupted():
        results(call, [1])
