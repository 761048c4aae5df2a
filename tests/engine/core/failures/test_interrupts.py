"""An interrupt of a kernel ends code of a run that blocks the loop, and leaves a healthy run alone.

The signals are real. The kernel is imitated by its handlers; tests/jupyter/test_failures.py has a real one.
"""

import asyncio
import signal
from collections.abc import AsyncIterator, Callable, Iterator
from contextlib import suppress
from typing import Any

import pytest

import streamweave_lab as sw
from streamweave_lab.engine.core.failures import interrupts
from streamweave_lab.engine.core.runners.fusion import Chain
from streamweave_lab.engine.event_loop import scheduler_of
from streamweave_lab.errors import RunFailedError


@pytest.fixture(autouse=True)
def between_cells(monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    monkeypatch.setattr(interrupts._InterruptState, "loop", None)
    before = signal.signal(signal.SIGINT, signal.SIG_IGN)
    yield
    signal.signal(signal.SIGINT, before)


@pytest.fixture
def blocked(monkeypatch: pytest.MonkeyPatch) -> None:
    """Every call counts as one that has blocked the loop."""
    monkeypatch.setattr(interrupts, "STALL_SECONDS", -1.0)


@pytest.fixture
def healthy(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(interrupts, "STALL_SECONDS", 3600.0)


def stuck(n: int) -> int:
    if n == 3:
        signal.raise_signal(signal.SIGINT)
    return n


async def stuck_without_awaiting(n: int) -> int:
    await asyncio.sleep(0)
    return stuck(n)


async def stuck_in_a_task(n: int) -> Any:
    return await asyncio.gather(stuck_without_awaiting(n), asyncio.sleep(0))


def catching_it(n: int) -> int:
    with suppress(KeyboardInterrupt):
        stuck(n)
    return n


def raising_another_error(n: int) -> int:
    try:
        return stuck(n)
    except KeyboardInterrupt:
        raise RuntimeError("query interrupted") from None


class Numbers(sw.AsyncSource[int]):
    def __init__(self, name: str, make: Callable[[int], int] = abs) -> None:
        super().__init__(name)
        self.make = make

    async def stream(self) -> AsyncIterator[list[int]]:
        for n in range(9):
            await asyncio.sleep(0)
            yield [self.make(n)]


def started_in_kernel(graph: sw.Graph) -> sw.LocalRun:
    loop = asyncio.get_running_loop()
    scheduler = scheduler_of(loop)
    scheduler.is_guarded = interrupts.let_interrupts_in(loop)
    return graph.start()


def failure_of(graph: sw.Graph, then: Callable[[sw.LocalRun], Any] = lambda _: asyncio.sleep(0)) -> RunFailedError:
    async def main() -> RunFailedError:
        run = started_in_kernel(graph)
        await then(run)
        with pytest.raises(RunFailedError) as failed:
            await asyncio.wait_for(run.done(), 60)
        assert signal.getsignal(signal.SIGINT) is signal.SIG_IGN
        return failed.value

    try:
        failure = asyncio.run(main())
    except KeyboardInterrupt:
        pytest.fail("the interrupt has ended the event loop")
    assert isinstance(failure.error, KeyboardInterrupt)
    assert "had blocked the kernel" in str(failure)
    assert "connect" not in str(failure)
    return failure


STEPS: dict[str, Callable[[], Any]] = {
    "a function": lambda: sw.Map("work", stuck),
    "an async function": lambda: sw.MapAsync("work", stuck_without_awaiting, concurrency=2),
    "a task that it starts": lambda: sw.MapAsync("work", stuck_in_a_task, concurrency=2),
    "a function that catches it": lambda: sw.Map("work", catching_it),
    "a library that raises its own error": lambda: sw.Map("work", raising_another_error),
}


@pytest.mark.usefixtures("blocked")
@pytest.mark.parametrize("step", STEPS)
def test_an_interrupt_fails_a_blocked_run_although_its_error_port_is_connected(step: str) -> None:
    work = STEPS[step]()
    graph = sw.Graph("g", sw.Replay("n", range(9)) >> work >> sw.Count("c"), work.error >> sw.Count("refused"))
    assert failure_of(graph).node == "work"


@pytest.mark.usefixtures("blocked")
@pytest.mark.parametrize("policy", ["skip", "restart", "stop"])
@pytest.mark.parametrize("step", ["a function", "an async function"])
def test_supervision_does_not_take_an_interrupt_for_a_failure_of_the_node(step: str, policy: Any) -> None:
    graph = sw.Graph("g", sw.Replay("n", range(9)) >> STEPS[step]() >> sw.Count("c"), supervise={"work": policy})
    assert failure_of(graph).node == "work"


SOURCES: dict[str, Callable[[], Any]] = {
    "a generator": lambda: sw.Replay("source", (stuck(n) for n in range(9))),
    "an async generator": lambda: Numbers("source", stuck),
}


@pytest.mark.usefixtures("blocked")
@pytest.mark.parametrize("source", SOURCES)
def test_an_interrupt_names_a_source_that_blocks(source: str) -> None:
    graph = sw.Graph("g", SOURCES[source]() >> sw.Count("c"), supervise={"source": "restart"})
    assert failure_of(graph).node == "source"


@pytest.mark.usefixtures("blocked")
def test_an_interrupt_names_the_node_and_not_the_source_whose_task_has_called_it() -> None:
    assert failure_of(sw.Graph("g", Numbers("source") >> sw.Map("work", stuck) >> sw.Count("c"))).node == "work"


@pytest.mark.usefixtures("blocked")
def test_an_interrupt_names_the_node_within_a_fused_chain(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(Chain, "_found_quick", lambda _: True)
    graph = sw.Graph("g", sw.Replay("n", range(9)) >> sw.Map("first", abs) >> sw.Map("work", stuck) >> sw.Count("c"))
    assert failure_of(graph).node == "work"


@pytest.mark.usefixtures("blocked")
def test_an_interrupt_ends_a_step_of_a_paused_run() -> None:
    async def step(run: sw.LocalRun) -> None:
        await run.pause()
        assert (await run.step(9)).ended_by == "the run is failed"

    graph = sw.Graph("g", sw.Replay("n", range(9)) >> sw.Map("work", stuck) >> sw.Count("c"))
    assert failure_of(graph, step).node == "work"


@pytest.mark.usefixtures("blocked")
def test_an_interrupt_ends_a_restart_that_blocks() -> None:
    class Fragile(sw.Sink[int]):
        has_failed = False

        def opened(self) -> None:
            stuck(3 if self.has_failed else 0)

        def on_item(self, item: int) -> None:
            self.has_failed = True
            raise OSError("gone")

    supervise = {"work": sw.Supervision(policy="restart", backoff=0.001)}
    assert failure_of(sw.Graph("g", sw.Replay("n", range(9)) >> Fragile("work"), supervise=supervise)).node == "work"


@pytest.mark.usefixtures("blocked")
def test_a_run_still_ends_if_a_node_blocks_while_it_is_closed() -> None:
    class Clinging(sw.Sink[int]):
        def on_item(self, item: int) -> None: ...

        def closed(self) -> None:
            stuck(3)

    graph = sw.Graph("g", sw.Replay("n", range(9)) >> sw.Map("work", stuck) >> Clinging("end"))
    assert failure_of(graph).node == "work"


@pytest.mark.usefixtures("healthy")
@pytest.mark.parametrize("step", ["a function", "an async function", "a task that it starts"])
def test_an_interrupt_of_a_healthy_run_goes_to_the_cell_that_awaits(step: str) -> None:
    heard: list[int] = []

    def cancel_cell(number: int, _: object) -> None:
        heard.append(number)

    async def main() -> int:
        signal.signal(signal.SIGINT, cancel_cell)
        run = started_in_kernel(sw.Graph("g", sw.Replay("n", range(9)) >> STEPS[step]() >> sw.Collect("out")))
        await run.done()
        assert signal.getsignal(signal.SIGINT) is cancel_cell
        return len(run["out"].items)

    assert asyncio.run(main()) == 9
    assert heard == [signal.SIGINT]


@pytest.mark.usefixtures("blocked")
def test_the_interrupt_of_a_blocked_run_also_ends_a_cell_that_awaits_something_else(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(interrupts, "_CELL_SECONDS", 0.0)

    async def main() -> str:
        cancelled = asyncio.Event()
        signal.signal(signal.SIGINT, lambda *_: cancelled.set())
        run = started_in_kernel(sw.Graph("g", sw.Replay("n", range(9)) >> sw.Map("work", stuck) >> sw.Count("c")))
        await asyncio.wait_for(cancelled.wait(), 60)
        return run.status().state

    assert asyncio.run(main()) == "failed"


def test_no_handler_is_borrowed_outside_a_kernel() -> None:
    async def handler(seen: Any) -> Any:
        return seen, signal.getsignal(signal.SIGINT)

    async def main() -> Any:
        look = sw.Map("look", lambda _: signal.getsignal(signal.SIGINT))
        again = sw.MapAsync("again", handler, concurrency=1)
        run = sw.Graph("g", sw.Replay("n", [1]) >> look >> again >> sw.Collect("out")).start()
        await run.done()
        return run["out"].items

    assert asyncio.run(main()) == [(signal.SIG_IGN, signal.SIG_IGN)]
