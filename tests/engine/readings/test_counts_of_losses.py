"""Laws 4 and 9: each item that is late, or lost with a node's state at a restart, is counted."""

from typing import Any

import pytest

from streamweave_lab import Collect, Graph, LocalRun, Replay, Step, Tumbling, Window
from streamweave_lab import sum as total
from streamweave_lab.errors import RunFailedError
from streamweave_lab.status.document import NodeStatus
from streamweave_lab.testing.loop import run_virtual
from tests.engine.ticking import ticks


def of(run: LocalRun, name: str) -> NodeStatus:
    return next(node for node in run.status().nodes if node.name == name)


class Hoard(Step[int, int]):
    """Keeps all until the end, but cannot take a 3."""

    def opened(self) -> None:
        self.kept: list[int] = []
        self.holds = 0

    def on_item(self, item: int) -> None:
        if item == 3:
            raise ValueError(item)
        self.kept.append(item)
        self.holds += 1

    def finished(self) -> None:
        for item in self.kept:
            self.emit(self.out, item)
        self.holds = 0

    def snapshot(self) -> Any:
        return self.kept[:]

    def restore(self, state: Any) -> None:
        self.kept, self.holds = state[:], len(state)


def test_a_node_that_has_kept_nothing_begins_again_empty_and_what_it_held_is_counted() -> None:
    async def main() -> None:
        graph = Graph("hoarding", ticks(6) >> Hoard("hoard") >> Collect("all"), supervise={"hoard": "restart"})
        run = graph.start()
        await run.done()
        hoard = of(run, "hoard")
        assert run["all"].items == [4, 5]
        assert (hoard.restarts, hoard.errors, hoard.dropped) == (1, 1, 1 + 3)

    run_virtual(main())


def test_of_a_batch_of_late_items_each_is_counted_whether_they_are_dropped_or_not() -> None:
    source = Replay("readings", [0.0, 50.0, 1.0, 2.0, 3.0], time=float)
    dropping, keeping = (Window(name, total(float), Tumbling(seconds=10)) for name in ("dropping", "keeping"))
    sums = Collect[object]("sums")
    late = Collect[float]("late")
    graph = Graph("late", source >> dropping >> sums, source >> keeping >> sums, keeping.late >> late)
    run = graph.run_to_end()
    assert run["late"].items == [1.0, 2.0, 3.0]
    assert [(of(run, name).late, of(run, name).dropped) for name in ("dropping", "keeping")] == [(3, 3), (3, 0)]


def test_items_of_which_one_has_no_event_time_are_kept_by_the_run_that_fails() -> None:
    async def main() -> None:
        run = Graph("g", Replay("readings", [0.0, 1.0, "?", 3.0], time=float) >> Collect("all")).start()
        with pytest.raises(RunFailedError):
            await run.done()
        readings = of(run, "readings")
        assert readings.position == readings.items_out["out"] + readings.held
        assert (readings.items_out["out"], run.status().losses) == (2, ())

    run_virtual(main())
