"""Items and errors that cannot be written, compared or measured: a run fails on them as on any other."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from typing import Any

import pytest

from streamweave_lab import Collect, Filter, ForEach, Graph, LocalRun, Map, MapAsync, Replay, Sink, SqliteStore
from streamweave_lab.errors import RunFailedError
from streamweave_lab.testing.loop import run_virtual
from tests.messages import wording


class Hostile:
    """As a row of an ORM without its session, and worse."""

    def _fails(self, *_: Any) -> Any:
        raise LookupError("the session is closed")

    __repr__ = __str__ = __eq__ = __len__ = __bool__ = _fails  # type: ignore[assignment]
    __hash__ = object.__hash__


def refuse(row: Any) -> Any:
    raise KeyError(row)


async def refuse_later(row: Any) -> Any:
    raise KeyError(row)


NODES: list[Callable[[], Any]] = [
    lambda: Map("parse", refuse),
    lambda: Map("parse", refuse, workers=1, on="threads"),
    lambda: Filter("parse", refuse),
    lambda: MapAsync("parse", refuse_later, concurrency=2),
]


def ended(run: LocalRun) -> None:
    """The run is over, says so, and has every item in its account."""
    status = run.status()
    assert (status.state, status.ready) == ("failed", False)
    came = status.node("rows").items_out["out"]
    parse = status.node("parse")
    edge = status.edge("rows.out", "parse.in")
    assert came == parse.items_out["out"] + parse.held + edge.queued + parse.dropped + edge.dropped
    assert status.model_dump_json()


@pytest.mark.parametrize("node", NODES)
def test_an_item_that_cannot_be_written_fails_the_run_and_is_counted(node: Callable[[], Any]) -> None:
    async def main() -> None:
        run = Graph("g", Replay("rows", [Hostile() for _ in range(5)]) >> node() >> Collect[Any]("end")).start()
        with pytest.raises(RunFailedError, match="in node 'parse' on item <Hostile: its "):
            await asyncio.wait_for(run.done(), 20)
        ended(run)

    asyncio.run(main())


class UnreadableError(Exception):
    """As an error that asks a closed connection for whatever is read from it."""

    def __getattribute__(self, name: str) -> Any:
        raise LookupError(name)


def test_an_error_that_cannot_be_asked_for_anything_fails_the_run_too() -> None:
    async def refuse(_: int) -> None:
        raise UnreadableError

    async def main() -> None:
        rows, parse = Replay("rows", range(5)), MapAsync("parse", refuse, concurrency=2)
        run = Graph("g", rows >> parse >> Collect[Any]("end")).start()
        with pytest.raises(RunFailedError, match="in node 'parse'"):
            await asyncio.wait_for(run.done(), 20)
        ended(run)

    run_virtual(main())


def test_a_checkpoint_of_such_a_run_is_not_called_complete(tmp_path: Any) -> None:
    async def main() -> None:
        store = SqliteStore(tmp_path / "state.db")
        run = Graph("g", Replay("rows", [Hostile()]) >> Map("parse", refuse) >> Collect[Any]("end")).start(store=store)
        with pytest.raises(RunFailedError):
            await run.done()
        ended(run)
        latest = store.latest("g")
        assert latest is not None
        assert latest.reason == "start"
        store.close()

    run_virtual(main())


def test_such_items_pass_a_graph_in_which_nothing_fails() -> None:
    rows = [Hostile() for _ in range(5)]
    run = Graph("g", Replay("rows", rows) >> Map("same", lambda row: row) >> Collect[Any]("end")).run_to_end()
    assert all(one is other for one, other in zip(run["end"].items, rows, strict=True))


def test_such_items_leave_by_the_error_port() -> None:
    parse = Map("parse", refuse)
    refused = Collect[Any]("refused")
    rows = Replay("rows", [Hostile() for _ in range(5)])
    run = Graph("g", rows >> parse >> Collect[Any]("end"), parse.error >> refused).run_to_end()
    assert len(run["refused"].items) == 5
    assert any(event.item == "<Hostile: its repr() raised LookupError>" for event in run.status().events)


def test_what_redact_returns_may_be_hostile_too() -> None:
    rows = Replay("rows", [Hostile()])
    graph = Graph("g", rows >> Map("parse", refuse) >> Collect[Any]("end"), redact=lambda _port, row: row)
    with pytest.raises(RunFailedError, match=r"on item <Hostile: its str\(\) raised LookupError>"):
        graph.run_to_end()


def test_a_failing_item_that_is_none_is_named() -> None:
    graph = Graph("g", Replay("rows", [1, None]) >> Map("parse", lambda row: row + 1) >> Collect[Any]("end"))
    with pytest.raises(RunFailedError, match="in node 'parse' on item None: TypeError") as raised:
        graph.run_to_end()
    assert raised.value.item is None


def test_a_node_that_cannot_say_what_it_holds_does_not_keep_a_run_from_ending() -> None:
    class Silent(Sink[Any]):
        @property
        def holds(self) -> int:  # type: ignore[override]
            raise LookupError("nobody knows")

        def on_item(self, item: Any) -> None:
            refuse(item)

    with pytest.raises(RunFailedError, match="in node 'end' on item 1"):
        Graph("g", Replay("rows", [1]) >> Silent("end")).run_to_end()


def test_a_callback_that_fails_does_not_keep_a_run_from_ending() -> None:
    async def main() -> None:
        run = Graph("g", Replay("rows", [1]) >> ForEach("end", lambda _: None)).start()
        run.on_end(lambda: refuse(Hostile()))
        with pytest.warns(RuntimeWarning, match=wording("a callback of run.on_end raised KeyError")):
            await run.done()

    run_virtual(main())


def test_what_an_observer_raises_is_reported_once() -> None:
    def watch(_event: Any) -> None:
        raise SystemExit(2)

    async def main() -> None:
        run = Graph("g", Replay("rows", range(10)) >> Collect[Any]("end")).start()
        run.observe(watch)
        with pytest.warns(RuntimeWarning, match="the observer watch raised SystemExit") as warned:
            await run.done()
        assert len(warned) == 1
        assert "test_hostile_values.py" in str(warned[0].message)
        assert [event.event for event in run.events].count("run.observer_failed") == 1

    run_virtual(main())


def test_refused_items_can_be_looked_at() -> None:
    parse = Map("parse", refuse)
    rows = Replay("rows", [Hostile()])
    run = Graph("g", rows >> parse >> Collect[Any]("end"), parse.error >> Collect[Any]("refused")).run_to_end()
    assert repr(run["refused"].items).startswith("[Failure(node='parse', item=<Hostile: its repr() raised LookupError>")
