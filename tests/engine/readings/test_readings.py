"""What a user's source says of itself may fail: the status of the run does not."""

from __future__ import annotations

import asyncio
from typing import Any

import pytest

from streamweave_lab import Count, Graph, Replay, Source, Take, Wait
from streamweave_lab.testing.loop import run_virtual
from tests.messages import wording


class Away(Source[int]):
    """Asks a queue that does not answer."""

    def poll(self, limit: int) -> Any:
        return Wait(1)

    @property
    def backlog(self) -> int:  # type: ignore[override]
        raise OSError("the queue is away")

    @property
    def total(self) -> Any:  # type: ignore[override]
        return "many"


def test_a_number_that_cannot_be_read_is_unknown_and_a_warning_names_it_once() -> None:
    async def main() -> None:
        run = Graph("g", Away("rows") >> Count("end")).start()
        await asyncio.sleep(1)
        with pytest.warns(RuntimeWarning) as warned:
            nodes = [run.status().node("rows") for _ in range(3)]
        assert {(node.backlog, node.total, node.position) for node in nodes} == {(None, None, 0)}
        assert sorted(str(each.message).splitlines()[0] for each in warned) == [
            wording("rows.backlog raised an error"),
            wording("rows.total raised an error"),
        ]
        await run.pause()
        assert run.status().pause is not None
        await run.stop()

    run_virtual(main())


def test_a_range_that_is_longer_than_python_can_count_is_replayed() -> None:
    run = Graph("g", Replay("rows", range(10**30)) >> Take("few", 5) >> Count("end")).run_to_end()
    assert (run["end"].count, run.status().node("rows").total) == (5, None)


def test_a_step_of_a_paused_replay_moves_its_clock_to_the_next_item() -> None:
    class Hourly(Replay[int]):
        pauses = True

        def poll(self, limit: int) -> Any:
            due = self.position * 3600.0
            now = self.clock.now() - self.began
            return super().poll(1) if now >= due else Wait(due - now)

        def opened(self) -> None:
            super().opened()
            self.began = self.clock.now()

    async def main() -> None:  # on a real loop, whose clock goes on during the step
        run = Graph("g", Hourly("rows", range(10)) >> Count("end")).start()
        await asyncio.sleep(0)
        await run.pause()
        steps = [(await run.step()).items for _ in range(3)]
        assert sum(steps[1:]) == 2
        await run.stop()

    asyncio.run(main())
