"""A restart that fails is counted as a failure, and tried again from the same state."""

import asyncio
from collections.abc import AsyncIterator
from dataclasses import dataclass, field
from itertools import pairwise
from pathlib import Path
from threading import Event
from typing import Any

import pytest

import streamweave_lab as sw
from streamweave_lab.errors import RunFailedError
from streamweave_lab.graph.source import Poll
from streamweave_lab.testing.loop import run_virtual
from tests.ledger import Ledger, To, numbered, numbers_in

RESTART = sw.Supervision(policy="restart", max_restarts=5)


class Settings(sw.Config):
    level: int = sw.live(1)


@dataclass
class Server:
    """Breaks once, and then refuses the calls in `refusals`, one after the other."""

    refusals: list[str]
    calls: list[str] = field(default_factory=list)
    has_broken: bool = False

    def __deepcopy__(self, _memo: object) -> "Server":
        return self

    def breaks(self) -> None:
        if not self.has_broken:
            self.has_broken = True
            raise ConnectionResetError("gone")

    def call(self, name: str) -> None:
        self.calls.append(name)
        if self.has_broken and self.refusals[:1] == [name]:
            raise ConnectionRefusedError(f"no {self.refusals.pop(0)}")

    def check(self) -> None:
        assert self.refusals == []
        assert ("closed", "closed") not in pairwise(self.calls)


class Connected:
    """A node that tells its server of each call."""

    def __init__(self, name: str, server: Server) -> None:
        super().__init__(name)
        self.server = server

    def opened(self) -> None:
        self.position, self.seen = 0, []
        self.server.call("opened")

    def configure(self, config: Settings) -> None:
        self.server.call("configure")
        self.level = config.level

    def closed(self) -> None:
        self.server.call("closed")


class Feed(Connected, sw.Source[int]):
    def poll(self, limit: int) -> Poll[int]:
        if self.position == 3:
            self.server.breaks()
        if self.position == 6:
            return sw.END
        self.position += 1
        return [self.position * self.level]

    def seek(self, position: int) -> None:
        self.server.call("seek")
        self.position = position


class Stream(Connected, sw.AsyncSource[int]):
    async def stream(self) -> AsyncIterator[list[int]]:
        while self.position < 6:
            if self.position == 3:
                self.server.breaks()
            self.position += 1
            yield [self.position * self.level]

    seek = Feed.seek


class Keep(Connected, sw.Sink[int]):
    def on_item(self, item: int) -> None:
        if item == 3:
            self.server.breaks()
        self.seen.append(item)

    def snapshot(self) -> list[int]:
        self.server.call("snapshot")
        return list(self.seen)

    def restore(self, state: list[int]) -> None:
        self.seen = state
        self.server.call("restore")

    def closed(self) -> None:
        if self.server.refusals:
            self.seen.clear()
        super().closed()


class Pass(Connected, sw.Step[int, int]):
    def on_item(self, item: int) -> None:
        if item == 3:
            self.server.breaks()
        self.emit(self.out, item)


def numbers() -> Any:
    return sw.Replay("n", range(1, 7), every=0.1)


def fed(source: Any, supervision: sw.Supervision = RESTART) -> sw.Graph:
    return sw.Graph("g", source >> sw.Collect("all"), supervise={"feed": supervision})


@pytest.mark.parametrize("kind", [Feed, Stream])
@pytest.mark.parametrize("refusals", ["opened opened", "seek opened seek", "configure", "closed opened"])
def test_a_source_continues_where_it_was_after_failed_restarts(kind: Any, refusals: str) -> None:
    server = Server(refusals.split())
    run = fed(kind("feed", server)).run_to_end(Settings())
    assert run["all"].items == [1, 2, 3, 4, 5, 6]
    assert [event.event for event in run.events].count("node.restarting") == 1 + len(refusals.split())
    server.check()


def test_a_sink_restarts_from_the_state_that_it_had_when_it_failed() -> None:
    server = Server(["opened", "restore", "configure", "opened"])
    run = sw.Graph("g", numbers() >> Keep("keep", server), supervise={"keep": RESTART}).run_to_end(Settings())
    assert run["keep"].seen == [1, 2, 4, 5, 6]
    assert server.calls.count("snapshot") == 1
    server.check()


def test_a_group_waits_again_together_and_counts_one_failure() -> None:
    first, second = Server(["opened", "opened"]), Server([], has_broken=True)
    group = sw.Supervision(policy="restart_group", group="both", max_restarts=3)
    line = numbers() >> Pass("a", first) >> Pass("b", second) >> sw.Collect("all")
    run = sw.Graph("g", line, supervise={"b": group, "a": group}).run_to_end(Settings())
    assert run["all"].items == [1, 2, 4, 5, 6]
    first.check()
    second.check()


def test_restarts_are_used_up_although_the_waits_are_longer_than_the_quiet_time() -> None:
    server = Server(["opened"] * 4)
    with pytest.raises(RunFailedError, match="already restarted 4 times"):
        fed(Feed("feed", server), sw.Supervision(policy="restart", max_restarts=4, quiet=0.1)).run_to_end(Settings())
    assert server.calls.count("closed") == 1
    server.check()


@pytest.mark.parametrize("kind", [Feed, Stream])
@pytest.mark.parametrize("verb", ["checkpoint", "suspend", "drain"])
def test_a_closed_source_is_saved_with_the_position_that_it_had(kind: Any, verb: str) -> None:
    store, server = sw.SqliteStore(":memory:"), Server(["opened"] * 5)

    async def main() -> None:
        run = fed(kind("feed", server)).start(Settings(), store=store)
        await asyncio.sleep(1.5)
        assert server.calls[-2:] == ["closed", "opened"]
        await getattr(run, verb)()
        await run.stop()
        assert run.failure is None

    run_virtual(main())
    assert server.calls.count("closed") == 1
    again = fed(kind("feed", Server([], has_broken=True))).run_to_end(Settings(), store=store, resume=True)
    assert again["all"].items == [1, 2, 3, 4, 5, 6]


@pytest.mark.parametrize("seconds", [0.5, 1.5])
def test_a_source_restarts_with_the_newest_configuration(seconds: float) -> None:
    async def main() -> list[int]:
        run = fed(Feed("feed", Server(["opened"]))).start(Settings())
        await asyncio.sleep(seconds)
        await run.configure(level=10)
        await run.done()
        return list(run["all"].items)

    assert run_virtual(main()) == [1, 2, 3, 40, 50, 60]


@pytest.mark.parametrize("verb", ["checkpoint", "suspend", "drain"])
def test_barriers_wait_until_a_closed_sink_is_open_again(verb: str) -> None:
    server = Server(["opened"] * 3)

    async def main() -> list[int]:
        graph = sw.Graph("g", numbers() >> Keep("keep", server), supervise={"keep": RESTART})
        run = graph.start(Settings(), store=sw.SqliteStore(":memory:"))
        await asyncio.sleep(2)
        await getattr(run, verb)()
        await run.done()
        return list(run["keep"].seen)

    assert run_virtual(main()) == [1, 2, 4, 5, 6]
    server.check()


def test_no_awaited_work_begins_while_its_node_is_closed() -> None:
    server = Server(["opened"] * 2)

    class Calls(sw.MapAsync[int, int]):
        def opened(self) -> None:
            server.call("opened")
            super().opened()

        def closed(self) -> None:
            server.call("closed")

    async def work(item: int) -> int:
        server.calls.append("work" if server.calls.count("opened") in (1, 4) else "work while closed")
        await asyncio.sleep(2)
        if item == 0:
            server.breaks()
        return item

    line = sw.Replay("n", range(9)) >> Calls("calls", work, concurrency=2) >> sw.Collect("all")
    assert sw.Graph("g", line, supervise={"calls": RESTART}).run_to_end()["all"].items == [*range(1, 9)]
    assert "work while closed" not in server.calls
    server.check()


@pytest.mark.parametrize("refusals", ["opened configure opened", "opened " * 5])
def test_a_destination_stays_open_in_restarts_and_is_closed_at_the_end(tmp_path: Path, refusals: str) -> None:
    server, path, has_closed = Server(refusals.split()), tmp_path / "rows.db", Event()

    class Told(Ledger):
        def close(self) -> None:
            has_closed.set()

    class Sink(To):
        def opened(self) -> None:
            assert not has_closed.is_set()
            super().opened()
            server.call("opened")

        def configure(self, config: Settings) -> None:
            server.call("configure")

        def on_batch(self, port: str, batch: Any) -> None:
            if batch.items == [{"n": 3}]:
                server.breaks()
            super().on_batch(port, batch)

    graph = sw.Graph("g", sw.Replay("n", numbered(6), every=0.1) >> Sink("t", Told, path), supervise={"t": RESTART})
    if len(server.refusals) < RESTART.max_restarts:
        graph.run_to_end(Settings())
        assert numbers_in(path) == [0, 1, 2, 4, 5]
    else:
        with pytest.raises(RunFailedError, match="no opened"):
            graph.run_to_end(Settings())
    assert has_closed.wait(60)
    server.check()
