from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any

import pytest

from streamweave_lab import Count, ForEach, Graph, LocalRun, Map, Replay, SqliteStore
from streamweave_lab.cli.errors import code_of
from streamweave_lab.cli.exit_codes import Exit, exit_code, sentence
from streamweave_lab.errors import RunFailedError, StoreHeldError
from tests.messages import mentions, wording


def told(run: LocalRun) -> tuple[Exit, str]:
    return exit_code(run.status()), sentence(run.status())


def test_a_run_whose_sources_ended_is_a_success() -> None:
    run = Graph("numbers", Replay("source", range(3)) >> Count("counted")).run_to_end()
    assert told(run) == (0, wording("numbers has ended"))


@pytest.mark.parametrize("verb", ["drain", "suspend", "stop"])
def test_where_the_end_of_the_sources_is_asked_for_to_be_ended_before_is_no_success(verb: str, tmp_path: Path) -> None:
    async def asked() -> LocalRun:
        run = Graph("numbers", Replay("source", []) >> Count("counted")).start(store=SqliteStore(tmp_path / "s.db"))
        await getattr(run, verb)()
        return run

    run = asyncio.run(asked())
    assert exit_code(run.status(), to_end=True) == 75
    ended = Graph("numbers", Replay("source", range(3)) >> Count("counted")).run_to_end()
    assert exit_code(ended.status(), to_end=True) == 0


def held(begun: asyncio.Event) -> Graph:
    async def forever(_: int) -> None:
        begun.set()
        await asyncio.sleep(3600)

    return Graph("held", Replay("source", [1, 2]) >> ForEach("forever", forever))


def test_a_drained_run_is_a_success() -> None:
    async def drained() -> LocalRun:
        run = Graph("numbers", Replay("source", range(3)) >> Count("counted")).start()
        await run.drain()
        return run

    assert told(asyncio.run(drained())) == (0, wording("numbers was drained"))


@pytest.mark.parametrize("verb", ["drain", "stop"])
def test_a_run_that_dropped_items_says_how_many_and_where(verb: str) -> None:
    async def cut_off() -> LocalRun:
        begun = asyncio.Event()
        run = held(begun).start()
        await begun.wait()
        await (run.drain(timeout=0.01) if verb == "drain" else run.stop())
        return run

    code, said = told(asyncio.run(cut_off()))
    assert code == 3
    assert mentions(said, "held was ended early")
    assert "in forever" in said


def test_a_failed_run_names_the_node() -> None:
    async def failed() -> LocalRun:
        run = Graph("broken", Replay("source", [0]) >> Map("invert", lambda n: 1 / n) >> Count("counted")).start()
        with pytest.raises(RunFailedError):
            await run.done()
        return run

    code, said = told(asyncio.run(failed()))
    assert code == 70
    assert said.startswith("run broken has failed")
    assert "invert" in said


def test_a_stopped_run_that_dropped_nothing_and_a_suspended_one_say_so(tmp_path: Path) -> None:
    async def stopped() -> LocalRun:
        async def ticks() -> AsyncIterator[int]:
            while True:
                await asyncio.sleep(3600)
                yield 1

        run = Graph("quiet", Replay("source", ticks()) >> Count("counted")).start()
        await asyncio.sleep(0)
        await run.stop()
        return run

    async def suspended() -> LocalRun:
        graph = Graph("numbers", Replay("source", range(10**6)) >> Count("counted"))
        run = graph.start(store=SqliteStore(tmp_path / "state.db"))
        assert (await run.suspend()).committed
        return run

    assert told(asyncio.run(stopped())) == (0, wording("quiet was stopped"))
    run = asyncio.run(suspended())
    assert run.checkpoints is not None
    assert told(run) == (0, wording("numbers was suspended", last_id=run.checkpoints.last_id))


class Unkeepable(Count):
    """Its state can be written only while it is empty."""

    def snapshot(self) -> Any:
        return object() if self.count else super().snapshot()


def test_a_run_that_was_stopped_after_a_checkpoint_failed_says_so_beside_its_70(tmp_path: Path) -> None:
    async def main() -> LocalRun:
        brought = asyncio.Event()

        async def ticks() -> AsyncIterator[int]:
            yield 1
            brought.set()
            await asyncio.sleep(3600)

        graph = Graph("quiet", Replay("source", ticks()) >> Unkeepable("counted"))
        run = graph.start(store=SqliteStore(tmp_path / "state.db"))
        await brought.wait()
        assert not (await run.checkpoint()).committed
        await run.stop()
        return run

    run = asyncio.run(main())
    status = run.status()
    assert status.checkpoint is not None
    why = status.checkpoint.problem
    assert told(run) == (70, wording("quiet has no checkpoint of its end", why=why))
    dropped = status.edges[0].model_copy(update={"source": "source.out", "target": "counted.in", "dropped": 2})
    also = sentence(status.model_copy(update={"edges": (dropped,)}))
    assert mentions(also, "dropped, and no checkpoint of the end", why=why)


def suspended(run: Graph, folder: Path, timeout: float, begun: asyncio.Event) -> LocalRun:
    async def main() -> LocalRun:
        going = run.start(store=SqliteStore(folder / "kept.db"))
        await begun.wait()
        await going.suspend(timeout=timeout)
        return going

    return asyncio.run(main())


def test_a_suspend_that_was_not_in_time_is_not_said_to_be_kept(tmp_path: Path) -> None:
    begun = asyncio.Event()
    run = suspended(held(begun), tmp_path, 0.01, begun)
    assert told(run)[0] == 3
    events = tuple(event.model_copy(update={"dropped": None}) for event in run.status().events)
    status = run.status().model_copy(update={"events": events, "nodes": (), "edges": ()})
    assert exit_code(status) == 70, "as if nothing had been dropped"
    assert sentence(status) == wording("held has no checkpoint of its end")


@pytest.mark.parametrize("lasting", [FileExistsError, FileNotFoundError, NotADirectoryError, PermissionError])
def test_what_no_time_mends_is_not_to_be_tried_again(lasting: type[OSError]) -> None:
    assert code_of(RunFailedError("g", "sink", None, lasting("there"))) is Exit.BAD_CONFIG
    assert code_of(lasting("there")) is Exit.BAD_CONFIG
    assert code_of(RunFailedError("g", "sink", None, TimeoutError("far"))) is Exit.TRY_AGAIN


def test_a_store_that_is_held_is_to_be_tried_again_by_whatever_the_system_says_so() -> None:
    held = StoreHeldError("held")
    held.__cause__ = PermissionError("what Windows says of a file that is locked")
    assert code_of(held) is Exit.TRY_AGAIN
