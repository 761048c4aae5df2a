"""A start that takes long: systemd is asked for more time, also while the event loop is blocked."""

from __future__ import annotations

import asyncio
import threading
from collections.abc import Iterator

import pytest

import streamweave_lab as sw
from streamweave_lab.cluster import dask
from streamweave_lab.errors import ConfigError
from streamweave_lab.ops import systemd as module
from streamweave_lab.ops.systemd import notifying, starting
from tests.ops.systemd.notify_manager import Manager, managing
from tests.slips.operating import WorkerInThisProcess


@pytest.fixture
def manager(monkeypatch: pytest.MonkeyPatch) -> Iterator[Manager]:
    monkeypatch.setattr(module, "FIRST_EXTEND_SECONDS", 0.01)
    monkeypatch.setattr(module, "EXTEND_EVERY_SECONDS", 0.01)
    with managing() as manager:
        yield manager


def next_message(manager: Manager) -> list[str]:
    """Block this thread until there is one."""
    manager.socket.settimeout(60)
    try:
        return manager.socket.recv(10_000).decode().split("\n")
    finally:
        manager.socket.setblocking(False)


class Restoring(sw.Count):
    """Takes long to restore its state: until systemd was asked for more time twice."""

    def restore(self, state: object) -> None:
        self.heard = [next_message(self.manager) for _ in range(2)]
        super().restore(state)

    manager: Manager


def test_more_time_is_asked_for_while_state_is_restored(manager: Manager, tmp_path) -> None:
    def graph() -> sw.Graph:
        count = Restoring("count")
        count.manager = manager
        return sw.Graph("plant", sw.Replay("numbers", range(9)) >> count)

    store = sw.SqliteStore(tmp_path / "state.db")
    graph().run_to_end(store=store)

    async def main() -> list[list[str]]:
        with starting(manager.environ):
            run = graph().start(store=store, resume=True)
        manager.heard()
        with notifying(run, manager.environ):
            await run.done()
        heard: list[list[str]] = run["count"].heard
        return heard

    for message in asyncio.run(main()):
        assert message == ["EXTEND_TIMEOUT_USEC=60000000", "STATUS=starting for 0 s"]
    assert [message.get("READY") for message in manager.heard()].count("1") == 1
    store.close()


def test_no_more_time_is_asked_for_once_it_has_started(manager: Manager) -> None:
    with starting(manager.environ):
        next_message(manager)
    for thread in threading.enumerate():
        if thread.name == "long start":
            thread.join()
    manager.heard()
    assert manager.heard() == []


def test_a_start_that_hangs_is_left_to_systemd_after_an_hour(manager: Manager, monkeypatch) -> None:
    monkeypatch.setattr(module, "MAX_START_SECONDS", 0.0)
    with starting(manager.environ):
        for thread in threading.enumerate():
            if thread.name == "long start":
                thread.join()
    assert manager.heard() == []


def test_without_systemd_nothing_is_said_and_a_wrong_address_is_refused() -> None:
    with starting({}):
        assert "long start" not in [thread.name for thread in threading.enumerate()]
    with pytest.raises(ConfigError, match="NOTIFY_SOCKET"), starting({"NOTIFY_SOCKET": "nowhere"}):
        pass


def test_a_run_on_workers_is_reported_ready_at_once_and_not_at_the_next_regular_look(manager: Manager, monkeypatch):
    monkeypatch.setattr(dask, "OwnWorkers", WorkerInThisProcess)
    monkeypatch.setattr(module, "CHECK_SECONDS", 3600.0)

    def hold_up_the_coordinator(event) -> None:
        if event.event == "run.started":  # its Status still says "starting"
            threading.Event().wait(0.1)

    async def main() -> None:
        graph = sw.Graph("slow", sw.Replay("in", [0, 10**6], time=float, speed=1) >> sw.Count("n"))
        run = graph.start(workers=1, shards=1)
        with notifying(run, manager.environ):
            run.observe(hold_up_the_coordinator)
            try:
                async with asyncio.timeout(60):
                    while not any("READY" in message for message in await manager.hears()):
                        pass
            finally:
                await run.stop()

    asyncio.run(main())
