"""While a store is locked or away, the event loop goes on, and the run waits, shows why, and continues."""

import asyncio
import os
import signal
import sqlite3
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, closing, contextmanager, suppress
from functools import partial, wraps
from pathlib import Path
from threading import Event, Thread
from typing import Any, NamedTuple

import fsspec
import psycopg
import pytest
from fsspec.implementations.memory import MemoryFileSystem

import streamweave_lab as sw
from streamweave_lab.cluster.coordinator import store_access
from streamweave_lab.engine.checkpoints import commit_calls as commits
from streamweave_lab.engine.checkpoints.scheduler import CheckpointScheduler
from streamweave_lab.errors import StateError, StoreHeldError
from streamweave_lab.state.outages import is_locked_or_away, without_waiting
from streamweave_lab.state.stores.postgres.connection import SilenceError
from tests.postgres import Server
from tests.waiting import until

SIGNS = "its store", "cannot be", "is in use"


class Place(NamedTuple):
    store: Any
    blocked: Callable[[], AbstractContextManager[None]]


@contextmanager
def locked_file(path: Path) -> Iterator[None]:
    with closing(sqlite3.connect(path, isolation_level=None)) as db:
        db.execute("BEGIN EXCLUSIVE")
        yield


@contextmanager
def locked_tables(url: str) -> Iterator[None]:
    with psycopg.connect(url) as db:
        db.execute("LOCK TABLE streamweave_about, streamweave_checkpoints, streamweave_leases")
        yield


@contextmanager
def stopped(server: Server) -> Iterator[None]:
    server.stop()
    try:
        yield
    finally:
        server.start()


@contextmanager
def silent(server: Server) -> Iterator[None]:
    with psycopg.connect(server.url) as db:
        others = "SELECT pid FROM pg_stat_activity WHERE backend_type = 'client backend' AND pid <> pg_backend_pid()"
        processes = [server.pid, *(pid for (pid,) in db.execute(others))]
    signal_all(processes, signal.SIGSTOP)
    try:
        yield
    finally:
        signal_all(processes, signal.SIGCONT)


def signal_all(processes: list[int], how: signal.Signals) -> None:
    for pid in processes:
        with suppress(ProcessLookupError):
            os.kill(pid, how)


OF_POSTGRES = ("locked tables", "stopped server", "silent server")


@pytest.fixture(params=["locked file", *(pytest.param(each, marks=pytest.mark.systems) for each in OF_POSTGRES)])
def place(request: pytest.FixtureRequest, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Place]:
    monkeypatch.setattr(commits, "SAY_AFTER", 0.1)
    if request.param == "locked file":
        path = tmp_path / "state.db"
        place = Place(sw.SqliteStore(path), lambda: locked_file(path))
    else:
        url, server = request.getfixturevalue("postgres"), request.getfixturevalue("postgres_server")
        ways = {"locked tables": (locked_tables, url), "stopped server": (stopped, server)}
        place = Place(sw.PostgresStore(url), partial(*ways.get(request.param, (silent, server))))
    graph().run_to_end(store=place.store, at_end="suspend")
    yield place
    place.store.close()


def on_a_loop(test: Any) -> Any:
    return wraps(test)(lambda **arguments: asyncio.run(test(**arguments)))


def graph(end: int = 3, every: float | None = None) -> sw.Graph:
    return sw.Graph("waits", sw.Replay("n", range(end), every=every) >> sw.Collect("all"))


async def shows_why(run: Any) -> None:
    """Return when the Status names the store. That takes turns of the event loop."""
    await until(
        run.status, lambda status: any(word in reason for reason in status.reasons for word in SIGNS), during=run
    )


@pytest.mark.parametrize("resume", [True, False])
@on_a_loop
async def test_a_start_waits_for_its_store(place: Place, resume: bool) -> None:
    with place.blocked():
        run = graph(5).start(store=place.store, resume=resume)
        if not (resume and isinstance(place.store, sw.SqliteStore)):  # readers of SQLite do not wait for a writer
            await shows_why(run)
            assert run["all"].items == []
    await run.done()
    assert run["all"].items == [0, 1, 2, 3, 4]
    assert place.store.latest("waits").positions == {"n": 5}


@pytest.mark.parametrize("verb", ["checkpoint", "suspend", "drain"])
@on_a_loop
async def test_a_checkpoint_waits_for_its_store(place: Place, verb: str) -> None:
    run = graph(1000, every=60).start(store=place.store, resume=True)
    await run.checkpoint()
    before = place.store.latest("waits").id
    with place.blocked():
        asked = asyncio.ensure_future(getattr(run, verb)())
        await shows_why(run)
        assert not asked.done()
    await asked
    assert place.store.latest("waits").id > before
    await run.stop()


@on_a_loop
async def test_a_run_that_waits_can_be_stopped_and_started_again(place: Place, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(CheckpointScheduler, "written_within", lambda *_: asyncio.sleep(0))  # a stop waits 5 s there
    run = graph(1000, every=60).start(store=place.store, resume=True)
    await run.checkpoint()
    with place.blocked():
        asked = asyncio.ensure_future(run.checkpoint())
        await shows_why(run)
        await run.stop()
        second = graph(1000, every=60).start(store=place.store, resume=True)
        await shows_why(second)
        await second.stop()
        third = graph(5).start(store=place.store, resume=True)
        await shows_why(third)
    await asyncio.gather(asked, third.done())
    assert third["all"].items == [0, 1, 2, 3, 4]


@pytest.mark.long
@on_a_loop
async def test_a_resume_on_workers_waits_for_its_store_and_takes_the_number_of_shards_from_it(
    postgres: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(store_access, "SAY_AFTER", 0.1)
    store = sw.PostgresStore(postgres)
    first = graph(5, every=60).start(workers=1, shards=3, store=store)
    await first.started()
    assert (await first.suspend()).committed
    with locked_tables(postgres):
        given_up = graph(5).start(workers=1, store=sw.PostgresStore(postgres), resume=True)
        await shows_why(given_up)
        await given_up.stop()
        assert given_up.status().state == "stopped"
        run = graph(5).start(workers=1, store=store, resume=True)
        await shows_why(run)
    await run.done()
    assert (run.spread.shards, run["all"].items) == (3, [0, 1, 2, 3, 4])
    assert [each.event for each in run.events if each.event.startswith("store.")] == [
        "store.continued",
        "store.waiting",
    ]


@on_a_loop
async def test_a_start_waits_for_a_silent_server_behind_a_url(tmp_path: Path) -> None:
    answers = Event()

    class Silent(MemoryFileSystem):
        protocol = "silent"

        def ls(self, *arguments: Any, **options: Any) -> Any:
            assert answers.wait(60)
            return super().ls(*arguments, **options)

    fsspec.register_implementation("silent", Silent, clobber=True)
    run = graph().start(store=sw.FolderStore(f"silent://{tmp_path.name}"), resume=True)
    try:
        await shows_why(run)
    finally:
        answers.set()
    await run.done()
    assert run["all"].items == [0, 1, 2]


@pytest.mark.parametrize("is_connected", [True, False])
def test_nobody_who_must_not_wait_waits_for_a_silent_server(
    postgres: str, postgres_server: Server, is_connected: bool
) -> None:
    store = sw.PostgresStore(postgres)
    if is_connected:
        store.graphs()
    with silent(postgres_server), without_waiting(), pytest.raises(StateError) as raised:
        store.graphs()
    assert isinstance(raised.value.__cause__, SilenceError)
    assert is_locked_or_away(raised.value)
    assert store.graphs() == ()


@contextmanager
def used_by_a_thread(store: Any) -> Iterator[None]:
    inside, may_end = Event(), Event()

    def write() -> None:
        with store.transaction():
            inside.set()
            may_end.wait()

    thread = Thread(target=write)
    thread.start()
    inside.wait()
    try:
        yield
    finally:
        may_end.set()
        thread.join()


def test_nobody_who_must_not_wait_waits_for_another_thread(tmp_path: Path) -> None:
    store = sw.SqliteStore(tmp_path / "state.db")
    with used_by_a_thread(store), without_waiting(), pytest.raises(StateError) as raised:
        store.latest("waits")
    assert is_locked_or_away(raised.value)


@on_a_loop
async def test_results_are_empty_while_a_start_waits_for_its_store_and_whole_afterwards(tmp_path: Path) -> None:
    def draw(end: int) -> sw.Graph:
        find = sw.Lookup("find", [{"n": 0, "name": "zero"}], on="n")
        sinks = sw.Collect("all"), sw.Count("count"), sw.Latest("last", "n")
        path = sw.Replay("n", [{"n": n} for n in range(end)]) >> find >> sw.TopK("top", 2, by="n") >> sw.Count("tops")
        return sw.Graph("waits", path, *(find >> sink for sink in sinks))

    def sizes(run: Any) -> list[int]:
        tables = run["all"].items, run["last"].items, run["top"].to_pandas()
        return [*map(len, tables), run["count"].count, run["find"].unmatched]

    store = sw.SqliteStore(tmp_path / "state.db")
    draw(3).run_to_end(store=store, at_end="suspend")
    with used_by_a_thread(store):
        run = draw(5).start(store=store, resume=True)
        assert (run.status().state, sizes(run)) == ("starting", [0, 0, 0, 0, 0])
    await run.done()
    assert sizes(run) == [5, 5, 2, 5, 4]


@pytest.mark.parametrize("replaces", [False, True])
@on_a_loop
async def test_a_list_that_was_taken_during_the_wait_gets_the_items(
    tmp_path: Path, replaces: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(commits, "SAY_AFTER", 0.01)
    store = sw.SqliteStore(tmp_path / "state.db")
    if replaces:
        graph(1000, every=60).start()
    with used_by_a_thread(store):
        run = graph().start(store=store)
        items = run["all"].items
        await shows_why(run)
    await run.done()
    assert items == [0, 1, 2]


@on_a_loop
async def test_a_start_is_refused_if_the_store_is_held_or_has_never_answered(
    postgres: str, postgres_server: Server, monkeypatch: pytest.MonkeyPatch
) -> None:
    # On a busy machine, `start` would return before the answer, and the run would fail later.
    monkeypatch.setattr("streamweave_lab.state.store_lock._CONNECT_SECONDS", 60)
    monkeypatch.setattr("streamweave_lab.state.stores.postgres.connection._SILENCE_SECONDS", 60)
    with sw.PostgresStore(postgres).hold("waits"), pytest.raises(StoreHeldError):
        graph().start(store=sw.PostgresStore(postgres))
    with stopped(postgres_server), pytest.raises(StateError, match="check that the server runs"):
        graph().start(store=sw.PostgresStore(postgres), resume=True)
