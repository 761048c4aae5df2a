"""A sink that is only a Destination gets each row once in every kind of run, and never holds the event loop."""

import asyncio
import socket
import sqlite3
import threading
import urllib.request
from contextlib import closing
from functools import partial

import httpx
import pytest

import streamweave_lab as sw
from streamweave_lab.connector_base.driver import common as driver
from streamweave_lab.errors import RunFailedError
from streamweave_lab.state import outages
from streamweave_lab.testing.loop import run_virtual
from tests.ledger import Ledger, To, numbered, numbers_in
from tests.waiting import until


@pytest.fixture
def path(tmp_path):
    return tmp_path / "rows.db"


@pytest.fixture
def store(tmp_path):
    with closing(sw.SqliteStore(tmp_path / "state.db")) as store:
        yield store


def events(run):
    return [event.event for event in reversed(run.status().events)]


class Noting(Ledger):
    """Notes its calls, and raises what is in `errors`."""

    def __init__(self, path, calls, errors=()):
        super().__init__(path)
        self.calls, self.errors = calls, errors

    def write(self, pending):
        self.calls.append(("write", threading.current_thread(), len(pending.rows)))
        if self.errors:
            raise self.errors[0]
        return super().write(pending)

    def close(self):
        self.calls.append(("close", threading.current_thread(), 0))


KINDS = [{}, {"deterministic": False}, {"store": True}, {"store": True, "deterministic": False}, {"shards": 3}]


@pytest.mark.parametrize("options", KINDS, ids=str)
def test_each_item_is_one_row_or_one_failure_and_the_last_ones_too(path, store, options):
    sink = To("sink", Ledger, path, {3, 2999})
    items = sw.Replay("n", [*numbered(1500), {"m": 1}, *numbered(1500, 3000)], time=lambda item: item.get("n", 1500))
    graph = sw.Graph("g", items >> sink, sink.error >> sw.Collect("refused"))
    run = graph.run_to_end(**options | ({"store": store} if "store" in options else {}))
    assert numbers_in(path) == [n for n in range(2999) if n != 3]
    refused = sorted((failure.time, failure.item) for failure in run["refused"].items)
    assert refused == [(3, {"n": 3}), (1500, {"m": 1}), (2999, {"n": 2999})]


def test_one_sink_takes_the_last_refused_rows_of_another(tmp_path, store):
    first, second = To("first", Ledger, tmp_path / "a.db", {8, 9}), To("second", Ledger, tmp_path / "b.db", {9})
    paths = sw.Replay("n", numbered(10)) >> first, first.error >> sw.Map("item", lambda failure: failure.item) >> second
    run = sw.Graph("g", *paths, second.error >> sw.Count("left")).run_to_end(store=store)
    assert (numbers_in(tmp_path / "a.db"), numbers_in(tmp_path / "b.db"), run["left"].count) == ([*range(8)], [8], 1)


def test_rows_are_seen_after_a_checkpoint_that_the_sink_asks_for_within_a_second(path, store):
    async def main():
        run = sw.Graph("g", sw.Replay("n", numbered(100), every=0.3) >> To("sink", Ledger, path)).start(store=store)
        await asyncio.sleep(0.95)
        assert (numbers_in(path), run.status().node("sink").held) == ([], 4)
        await asyncio.sleep(0.1)
        assert (numbers_in(path), run.status().node("sink").held) == ([0, 1, 2, 3], 0)
        await asyncio.sleep(0.2)
        assert (await run.stop()).dropped == {"sink": 1}

    run_virtual(main())


def test_a_full_sink_asks_for_checkpoints_and_so_never_stalls(path, store, monkeypatch):
    monkeypatch.setattr(driver, "MAX_WAITING_ROWS", 600)
    calls = []
    run = sw.Graph("g", sw.Replay("n", numbered(30_000)) >> To("sink", Noting, path, calls)).run_to_end(store=store)
    assert numbers_in(path) == list(range(30_000))
    assert max(rows for _, _, rows in calls) < 10_000
    assert run.status().uptime < 1


@pytest.mark.parametrize("has_store", [False, True])
def test_in_real_time_the_destination_is_used_in_one_other_thread_and_closed_at_the_end(path, store, has_store):
    async def main():
        run = sw.Graph("g", sw.Replay("n", numbered(50)) >> To("sink", Noting, path, calls))
        await run.start(store=store if has_store else None).done()

    calls = []
    asyncio.run(main())
    assert len({thread for what, thread, _ in calls if what == "write"} - {threading.current_thread()}) == 1
    assert calls[-1][0] == "close"


@pytest.mark.parametrize("has_store", [False, True])
def test_while_the_database_is_locked_the_loop_goes_on_the_run_says_why_and_it_continues(
    path, store, has_store, monkeypatch
):
    async def main():
        source = sw.Replay("n", ({"n": n} for n in range(10**9)))
        run = sw.Graph("g", source >> To("sink", Ledger, path)).start(store=store if has_store else None)
        await until(lambda: run["n"].position)
        with closing(sqlite3.connect(path, check_same_thread=False)) as other:
            await asyncio.to_thread(other.execute, "BEGIN IMMEDIATE")
            await until(lambda: "outage" in run.status().causes)
            assert "sink waits" in run.status().reasons[0]
            assert "locked" in str(run.explain())
            assert run.status().node("sink").held <= driver.MAX_WAITING_ROWS + 8192
        await until(lambda: run.status().ready)
        assert (await run.drain()).complete
        assert numbers_in(path) == list(range(run["n"].position))
        assert [name for name in events(run) if name.startswith("sink.")] == ["sink.waiting", "sink.continued"]

    monkeypatch.setattr(outages, "SAY_AFTER", 0.0)
    asyncio.run(main())


def test_no_barrier_is_sent_while_a_commit_is_tried_again_and_the_checkpoint_stays(path, store):
    async def main():
        run = sw.Graph("g", sw.Replay("n", numbered(100), every=0.1) >> To("sink", Noting, path, [], errors))
        run = run.start(store=store, checkpoint_every=0.5)
        errors.append(ConnectionRefusedError("away"))
        await asyncio.sleep(5)
        assert (run.status().checkpoint.committed, run.core.epoch, numbers_in(path)) == (2, 1, [])
        errors.clear()
        await run.done()

    errors = []
    run_virtual(main())
    assert numbers_in(path) == list(range(100))


def test_another_error_fails_the_run_and_a_resume_writes_the_rows_of_its_checkpoint(path, store):
    async def main():
        run = graph.start(store=store)
        errors.append(KeyError("a bug"))
        with pytest.raises(RunFailedError, match="a bug") as caught:
            await run.done()
        assert caught.value.node == "sink"

    errors = []
    graph = sw.Graph("g", sw.Replay("n", numbered(30), every=0.1) >> To("sink", Noting, path, [], errors))
    run_virtual(main())
    errors.clear()
    graph.run_to_end(store=store, resume=True)
    assert numbers_in(path) == list(range(30))


def test_a_run_in_virtual_time_gives_up_on_a_database_that_stays_away(path, monkeypatch):
    monkeypatch.setattr(outages, "VIRTUAL_PATIENCE", 0.0)
    sink = To("sink", Noting, path, [], [ConnectionRefusedError("away")])
    with pytest.raises(RunFailedError, match="away"):
        sw.Graph("g", sw.Replay("n", numbered(3)) >> sink).run_to_end()


def test_a_drain_that_ends_during_an_outage_counts_the_rows_and_names_the_sink(path):
    async def main():
        run = sw.Graph("g", sw.Replay("n", numbered(5), every=0.1) >> To("sink", Noting, path, [], errors)).start()
        await asyncio.sleep(0.15)
        errors.append(TimeoutError())
        await asyncio.sleep(0.2)
        report = await run.drain(3)
        assert (report.dropped, report.held_by, numbers_in(path)) == ({"sink": 2}, ("sink",), [0, 1])

    errors = []
    run_virtual(main())


def test_a_restart_by_supervision_keeps_the_rows_that_wait_for_a_commit(path, store):
    items = sw.Replay("n", [*numbered(5), {"m": 1}, *numbered(5, 9)], every=0.1)
    run = sw.Graph("g", items >> To("sink", Ledger, path), supervise={"sink": "restart"}).run_to_end(store=store)
    assert (numbers_in(path), run.status().node("sink").restarts) == (list(range(9)), 1)


def test_a_subclass_may_add_to_the_state_and_write_rows_at_its_end(path, store):
    class Counting(To):
        seen = 0

        def on_batch(self, port, batch):
            self.seen += len(batch.items)
            super().on_batch(port, batch)

        def finished(self):
            super().on_batch("in", sw.Batch([{"n": -self.seen}], None))
            super().finished()

        def snapshot(self):
            return {"seen": self.seen, "rows": super().snapshot()}

    sw.Graph("g", sw.Replay("n", numbered(3)) >> Counting("sink", Ledger, path)).run_to_end(store=store)
    assert numbers_in(path) == [-3, 0, 1, 2]


def test_a_slow_destination_has_few_rows_in_flight_and_is_the_bottleneck(path):
    class Slow(Ledger):
        def write(self, pending):
            threading.Event().wait(0.01 * len(pending.rows))
            return super().write(pending)

    async def main():
        run = sw.Graph("g", sw.Replay("n", numbered(50_000)) >> sw.Map("copy", dict) >> To("sink", Slow, path)).start()
        await until(lambda: run["n"].position > 100 and run.status().bottleneck_node == "sink")
        assert run["n"].position - len(numbers_in(path)) < 200
        assert (await run.drain()).complete

    asyncio.run(main())


def test_a_resume_from_an_older_checkpoint_says_that_rows_are_skipped_by_their_numbers(path, store):
    graph = sw.Graph("g", sw.Replay("n", numbered(5)) >> To("sink", Ledger, path))
    graph.run_to_end(store=store)
    assert "sink.rows_skipped" not in events(graph.run_to_end(store=store, resume=store.latest("g").id))
    assert "sink.rows_skipped" in events(graph.run_to_end(store=store, resume=1))
    assert numbers_in(path) == list(range(5))


async def _awaited(self, pending):
    pass


@pytest.mark.parametrize(
    ("write", "said"),
    [
        (sw.Destination.write, "must define write"),
        (_awaited, "must not be async"),
        (lambda self, pending: {0: ValueError()}, "must return None or sw.Written"),
        (lambda self, pending: sw.Written({0: "too large"}), "with an exception"),
        (lambda self, pending: sw.Written({7: ValueError()}), "was not given"),
    ],
)
def test_a_mistake_in_a_destination_is_named(path, write, said):
    sink = To("sink", type("Mistaken", (Ledger,), {"write": write}), path)
    with pytest.raises(RunFailedError, match=said):
        sw.Graph("g", sw.Replay("n", numbered(3)) >> sink).run_to_end()


@pytest.mark.parametrize("get", [urllib.request.build_opener(urllib.request.ProxyHandler({})).open, "httpx"])
def test_the_errors_of_http_clients_for_a_server_that_is_away_may_pass(get):
    with socket.socket() as own, pytest.raises((OSError, httpx.HTTPError)) as caught:  # noqa: PT012 - it needs the port
        own.bind(("127.0.0.1", 0))  # it does not listen, so it refuses
        (partial(httpx.get, trust_env=False) if get == "httpx" else get)(f"http://127.0.0.1:{own.getsockname()[1]}")
    assert outages.may_pass(caught.value)
    assert not outages.may_pass(ValueError("a bug"))


@pytest.mark.parametrize("has_store", [False, True])
def test_a_write_that_gets_no_answer_is_reported_and_its_end_too(path, store, has_store, monkeypatch):
    class Hanging(Ledger):
        def write(self, pending):
            if pending.rows:
                answers.wait(60)
            return super().write(pending)

    async def main():
        graph = sw.Graph("g", sw.Replay("n", numbered(3)) >> To("sink", Hanging, path))
        run = graph.start(store=store if has_store else None)
        await until(lambda: "sink.waiting" in events(run))
        assert "has not answered" in run.status().reasons[0]
        answers.set()
        await run.done()
        assert "sink.continued" in events(run)

    answers = threading.Event()
    for module in ("connector_base.driver.at_once", "engine.checkpoints.commit_calls"):
        monkeypatch.setattr(f"streamweave_lab.{module}.SILENT_SECONDS", 0.3)
    asyncio.run(main())
