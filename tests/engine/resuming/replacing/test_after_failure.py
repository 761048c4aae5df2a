"""A run that fails keeps its work, and `start(resume=True)` continues at the item that failed."""

import asyncio
import json
import sqlite3
from contextlib import closing, suppress
from itertools import accumulate, count
from threading import Event

import pytest

import streamweave_lab as sw
from streamweave_lab import connectors as c
from streamweave_lab.engine import registry
from streamweave_lab.engine.resuming.replacing import after_failure
from streamweave_lab.errors import QueueClosedError, RunFailedError, StateError
from streamweave_lab.testing.loop import run_virtual
from tests.cluster.forked import forked_workers
from tests.engine.resuming.replacing.test_hand_over import said
from tests.waiting import until

TOTALS = list(accumulate(range(100)))


@pytest.fixture(autouse=True)
def no_earlier_runs(monkeypatch):
    monkeypatch.setattr(registry, "_RUNS", {})


@pytest.fixture(params=["in memory", "with a store"])
def store(request, tmp_path):
    return tmp_path / "state.db" if request.param == "with a store" else None


def fails_at_40(n):
    return n if n != 40 else 1 // 0


def totals(*steps, rows=range(100), sink=None, **options):
    path = sw.Replay("rows", rows, **options)
    for step in steps:
        path = path >> step
    return sw.Graph("g", path >> sw.Reduce("total", int.__add__, initial=0) >> (sink or sw.Collect("out")))


async def failed(graph, **options):
    run = graph.start(resume=True, **options)
    with pytest.raises(RunFailedError):
        await run.done()
    return run


async def finished(graph, **options):
    run = graph.start(resume=True, **options)
    await run.done()
    return run


def kept(run):
    (event,) = (each for each in run.events if each.event == "run.kept")
    return event.code, event.message


def one_after_the_other(*graphs, **options):
    """Run the graphs in turn, and return their runs. Each must fail, except the last."""

    async def main():
        return [*[await failed(graph, **options) for graph in graphs[:-1]], await finished(graphs[-1], **options)]

    return asyncio.run(main())


# --- It continues ---


def test_a_failed_run_says_what_it_keeps_and_the_next_one_where_it_continues(store):
    first, second = one_after_the_other(totals(sw.Map("m", fails_at_40)), totals(sw.Map("m", int)), store=store)
    code, message = kept(first)
    assert code == "item"
    assert message.startswith("kept in checkpoint 2: " if store else "kept in memory: ")
    assert message.endswith("and the state of total, out; resume=True continues at the item that failed")
    assert said(second, "run.changed")[0].startswith("continues at the item that failed in m, with ")
    assert (second["out"].items, first.status().losses, second.status().losses) == (TOTALS, (), ())
    assert first.execution.succession.successor is second


def test_run_to_end_with_a_store_continues_too(tmp_path):
    calls = []
    with pytest.raises(RunFailedError):
        totals(sw.Map("m", fails_at_40)).run_to_end(store=tmp_path / "state.db")
    run = totals(sw.Map("m", lambda n: calls.append(n) or n)).run_to_end(store=tmp_path / "state.db", resume=True)
    assert (run["out"].items, calls) == (TOTALS, list(range(40, 100)))


@pytest.mark.parametrize("place", ["time", "step"])
def test_a_rehearsal_tries_the_item_that_failed(tmp_path, place):
    def graph(f):
        return totals(sw.Map("m", f if place == "step" else int), time=f if place == "time" else float)

    with closing(sw.SQLiteStore(tmp_path / "state.db")) as store:
        asyncio.run(failed(graph(fails_at_40), store=store))
        assert not sw.rehearse(graph(fails_at_40), store=store, items=3).ready
        assert sw.rehearse(graph(int), store=store, items=3).ready


def test_a_stop_while_the_state_is_being_saved_waits_for_that(tmp_path):
    async def main():
        run = totals(sw.Map("m", fails_at_40)).start(store=tmp_path / "state.db")
        await until(lambda: run.core.halted, every=0)
        assert (await run.stop()).dropped == {}
        assert (run.status().state, kept(run)[0]) == ("failed", "item")

    asyncio.run(main())


def test_items_that_are_set_aside_need_no_option(store):
    step = sw.Map("m", fails_at_40)
    path = sw.Replay("rows", range(100)) >> step >> sw.Reduce("total", int.__add__, initial=0) >> sw.Collect("out")
    aside = sw.Graph("g", path, step.error >> sw.Collect("bad"))
    _, run = one_after_the_other(totals(sw.Map("m", fails_at_40)), aside, store=store)
    assert [failure.item for failure in run["bad"].items] == [40]
    assert run["out"].items == list(accumulate(n for n in range(100) if n != 40))


def test_the_lambda_of_the_node_that_failed_may_be_corrected_without_an_option(store):
    def graph(f):
        return sw.Graph("g", sw.Replay("rows", range(100)) >> sw.Reduce("total", f, initial=0) >> sw.Collect("out"))

    _, run = one_after_the_other(graph(lambda t, n: t + fails_at_40(n)), graph(lambda t, n: t + n), store=store)
    assert run["out"].items == TOTALS


def test_a_node_that_has_ended_does_not_send_its_last_result_again(store):
    class Last(sw.Step):
        def on_item(self, n):
            pass

        def finished(self):
            self.emit(self.out, 40)

    def graph(f):
        return sw.Graph("g", sw.Replay("rows", [1]) >> Last("last") >> sw.Map("m", f) >> sw.Collect("out"))

    assert one_after_the_other(graph(fails_at_40), graph(int), store=store)[1]["out"].items == [40]


def test_the_items_of_a_queue_are_all_there_after_a_failure_and_it_stays_closed():
    async def main():
        queue = sw.Queue("rows")
        run = sw.Graph("g", (queue >> sw.Map("m", fails_at_40)).capacity(5) >> sw.Collect("out")).start()
        for n in range(100):
            queue.put_nowait(n)
        queue.close()
        with pytest.raises(RunFailedError):
            await run.done()
        run = sw.Graph("g", queue >> sw.Map("m", int) >> sw.Collect("out")).start(resume=True)
        await asyncio.wait_for(run.done(), 30)
        assert run["out"].items == list(range(100))

    asyncio.run(main())


def test_a_source_that_cannot_go_back_warns_of_the_gap_between_the_failure_and_the_resume(store):
    def graph(function):
        readings = c.HostMetrics("host", every=0.01, limit=3)
        return sw.Graph("g", readings >> sw.Map("m", function) >> sw.Count("out"))

    first, second = one_after_the_other(graph(lambda _: 1 // 0), graph(str), store=store)
    assert kept(first)[0] == "item"
    assert ["host was not read between the failure" in text for text in said(second, "source.not_replayed")] == [True]


def test_a_queue_refuses_items_in_that_gap_and_needs_no_warning(store):
    async def main():
        queue = sw.Queue("rows")
        first = sw.Graph("g", queue >> sw.Map("m", fails_at_40) >> sw.Collect("out")).start(store=store)
        queue.put_nowait(40)
        await first.execution.over()
        with pytest.raises(QueueClosedError):
            queue.put_nowait(41)
        run = sw.Graph("g", queue >> sw.Map("m", int) >> sw.Collect("out")).start(store=store, resume=True)
        queue.close()
        await asyncio.wait_for(run.done(), 30)
        assert (run["out"].items, said(run, "source.not_replayed")) == ([40], [])

    asyncio.run(main())


def test_a_line_that_cannot_be_read_is_read_again_when_the_source_is_corrected(tmp_path, store):
    (tmp_path / "rows.csv").write_text("n\n" + "".join(f"{n if n != 40 else 40.5}\n" for n in range(100)))

    def graph(kind):
        return sw.Graph("g", c.CSV("rows", tmp_path / "rows.csv", types={"n": kind}) >> sw.Collect("out"))

    first, second = one_after_the_other(graph(int), graph(float), store=store)
    assert (kept(first)[0], second.status().node("rows").items_out["out"]) == ("item", 60)
    assert [row["n"] for row in second["out"].items] == [n if n != 40 else 40.5 for n in range(100)]


def test_a_row_that_a_table_refuses_is_written_after_the_table_was_changed(tmp_path, store):
    with closing(sqlite3.connect(tmp_path / "out.db")) as db:
        db.executescript("CREATE TABLE t (n INTEGER); CREATE UNIQUE INDEX once ON t (n)")

    def graph():
        rows = sw.Replay("rows", [{"n": n} for n in (1, 2, 2, 3)])
        return sw.Graph("g", rows >> c.SQLiteTable("out", tmp_path / "out.db", "t", mode="append"))

    async def main():
        assert kept(await failed(graph(), store=store))[0] == "item"
        with closing(sqlite3.connect(tmp_path / "out.db")) as db:
            db.execute("DROP INDEX once")
            await finished(graph(), store=store)
            assert db.execute("SELECT n FROM t ORDER BY n").fetchall() == [(1,), (2,), (2,), (3,)]

    asyncio.run(main())


@pytest.mark.parametrize("awaits", [False, True])
def test_an_item_whose_last_attempt_has_failed_is_tried_again_and_is_not_late(awaits):
    def graph(f):
        async def call(n):
            return f(n)

        tens = sw.Window("tens", sw.count(), sw.Tumbling(seconds=10))
        rows = sw.Replay("rows", range(100), time=float)
        return sw.Graph("g", rows >> sw.Retry("try", call if awaits else f) >> tens >> sw.Collect("out"))

    async def main():
        await failed(graph(fails_at_40))
        assert [result.value for result in (await finished(graph(int)))["out"].items] == [10] * 10

    run_virtual(main())


def test_an_enrich_continues_with_the_row_of_the_failed_items_time(store):
    def graph(f):
        both = sw.Enrich("both", lambda n, row: (f(n), row), on=lambda _: 0)
        table = sw.Replay("table", range(0, 100, 7), time=float)
        return sw.Graph(
            "g", sw.Replay("rows", range(100), time=float) >> both >> sw.Collect("out"), table >> both.table
        )

    _, run = one_after_the_other(graph(fails_at_40), graph(int), store=store)
    assert run["out"].items == [(n, n // 7 * 7) for n in range(100)]


def test_a_checkpoint_that_is_under_way_does_not_skip_the_failed_item(tmp_path):
    async def slow(n):
        await asyncio.sleep(1)
        return fails_at_40(n)

    async def main():
        run = totals(sw.MapAsync("m", slow, concurrency=4)).start(store=tmp_path / "state.db")
        with suppress(sw.errors.IllegalMoveError):
            # not a wait: it takes one checkpoint after another
            while (await run.checkpoint()).committed:  # noqa: ASYNC110 - the pause moves the next barrier
                await asyncio.sleep(0.3)
        assert kept(run)[0] == "item"
        assert (await finished(totals(sw.Map("m", int)), store=tmp_path / "state.db"))["out"].items == TOTALS

    run_virtual(main())


@pytest.mark.systems
@forked_workers()
def test_workers_continue_from_the_checkpoint_of_a_failure(tmp_path):
    def graph(f):
        tens = sw.Window("tens", lambda pane: f(sum(pane.items)), sw.Tumbling(seconds=10), key=lambda n: n % 2)
        return sw.Graph("g", sw.Replay("rows", range(100), time=float) >> tens >> sw.Collect("out"))

    async def main():
        await failed(graph(lambda total: total + 0 // (total - 20)), store=tmp_path / "state.db")
        return (await finished(graph(int), store=tmp_path / "state.db", workers=1, shards=2))["out"].items

    expected = [sum(range(start + key, start + 10, 2)) for start in range(0, 100, 10) for key in (0, 1)]
    assert sorted(asyncio.run(main())) == sorted(expected)


# --- The graph has changed ---


def test_waiting_items_pass_a_filter_that_is_put_before_the_failed_node(store):
    filtered = totals(sw.Filter("good", lambda n: n != 40), sw.Map("m", fails_at_40))
    _, run = one_after_the_other(totals(sw.Map("m", fails_at_40)), filtered, store=store)
    assert run["out"].items == list(accumulate(n for n in range(100) if n != 40))


def test_waiting_items_keep_their_order_if_the_failed_node_is_removed(store):
    assert one_after_the_other(totals(sw.Map("m", fails_at_40)), totals(), store=store)[1]["out"].items == TOTALS


def test_a_graph_without_the_branch_on_which_items_wait_is_refused_and_the_state_stays(store):
    def graph(*branch):
        rows = sw.Replay("rows", range(100))
        return sw.Graph("g", rows >> sw.Collect("out"), *(rows >> sink for sink in branch))

    async def main():
        await failed(graph(sw.ForEach("check", fails_at_40)), store=store)
        with pytest.raises(StateError, match=r"has kept \d+ items on rows.out -> check.in, but the graph has no such"):
            graph().start(resume=True, store=store)
        run = graph().start(resume=True, store=store, allow_changed=True)
        with pytest.warns(RuntimeWarning, match="discarded"):
            await run.done()
        assert run["out"].items == list(range(100))
        assert [(loss.place, loss.cause) for loss in run.status().losses] == [("rows.out -> check.in", "discarded")]

    asyncio.run(main())


def test_a_sink_with_another_file_gets_the_items_that_waited_for_it(tmp_path):
    def graph(name, bad):
        rows = sw.Replay("rows", [{"n": n} for n in range(5)])
        return sw.Graph("g", rows >> c.JSONLinesFile("out", tmp_path / name), rows >> sw.ForEach("check", bad))

    one_after_the_other(graph("a.jsonl", lambda row: 1 // (row["n"] - 2)), graph("b.jsonl", len))
    lines = [line for name in ("a.jsonl", "b.jsonl") for line in (tmp_path / name).read_text().splitlines()]
    assert [json.loads(line)["n"] for line in lines] == list(range(5))


def parsed(parse):
    return totals(sw.Map("parse", parse), sw.Map("m", int))


def spoils_40(n):
    return n if n != 40 else "?"


def test_with_a_store_a_correction_before_the_failed_node_goes_back_also_after_other_tries(tmp_path):
    graphs = [parsed(spoils_40), parsed(spoils_40), parsed(abs)]
    run = one_after_the_other(*graphs, store=tmp_path / "state.db")[-1]
    assert run["out"].items == TOTALS
    assert "the item that failed in m has not passed the new code of parse; that repeats" in said(run, "run.changed")[0]


def test_without_a_store_the_item_gets_a_second_try_before_all_work_is_repeated():
    _, second, run = one_after_the_other(parsed(spoils_40), parsed(abs), parsed(abs))
    assert second.status().node("rows").items_out["out"] == 0
    assert run["out"].items == TOTALS
    assert "has not passed the new code of parse; that repeats" in said(run, "run.began_anew")[0]


def test_a_typo_in_an_edit_that_makes_a_later_node_fail_costs_no_total():
    async def main():
        totals(sw.Map("parse", abs), sw.Map("m", int), every=1).start()
        await asyncio.sleep(10.5)
        await failed(totals(sw.Map("parse", lambda n: "?"), sw.Map("m", int)))
        run = await finished(totals(sw.Map("parse", abs), sw.Map("m", int)))
        assert (run["out"].items, run.status().node("m").items_in["in"]) == (TOTALS, 89)

    run_virtual(main())


def test_a_setting_lasts_when_a_resume_goes_back_to_the_beginning():
    def graph(parse):
        valid = sw.Filter("valid", sw.col("n") >= sw.setting("least", 1))
        return totals(valid, sw.Map("parse", parse), sw.Map("m", int), rows=[{"n": n} for n in range(100)], every=1)

    async def main():
        run = graph(lambda row: "?").start()
        await run.configure(least=5)
        await run.execution.over()
        run = await finished(graph("n"))
        assert run["out"].items == list(accumulate(range(5, 100)))
        assert said(run, "run.changed")[0].endswith("settings kept: least=5")

    run_virtual(main())


def test_with_a_store_a_line_that_was_corrected_in_its_file_is_read_again(tmp_path):
    def graph(cell):
        (tmp_path / "rows.csv").write_text(f"n\n1\n{cell}\n3\n")
        return sw.Graph("g", c.CSV("rows", tmp_path / "rows.csv", types={"n": int}) >> sw.Collect("out"))

    asyncio.run(failed(graph("unknown"), store=tmp_path / "state.db"))
    run = asyncio.run(finished(graph("2"), store=tmp_path / "state.db"))
    assert run["out"].items == [{"n": 1}, {"n": 2}, {"n": 3}]


def test_an_item_that_fails_again_is_said_to_be_from_the_earlier_run_and_fills_no_store(store):
    async def main():
        for _ in range(6):
            run = await failed(totals(sw.Map("m", fails_at_40)), store=store)
        assert kept(run)[1].endswith("before m, go back with resume=1" if store else "before m, start without resume=")
        assert run.failure.__notes__ == [kept(run)[1]]

    asyncio.run(main())
    if store:
        with closing(sw.SQLiteStore(store)) as opened:
            assert "start" in [info.reason for info in opened.list("g")]


# --- It cannot continue at the item ---


class Counting(sw.KeyedStep):
    seen = sw.PerKey(0)

    def on_item(self, n):
        self.seen += 1
        self.check(n)
        self.emit(self.out, self.seen)


def counting(check, **options):
    step = Counting("counting", key=lambda n: "all")
    step.check = check
    return sw.Graph("g", sw.Replay("rows", range(100)) >> step >> sw.Collect("out"), **options)


def test_state_that_was_changed_before_the_error_stays_with_a_warning_if_there_is_no_store():
    with pytest.warns(
        RuntimeWarning, match="counting may have changed the state of the key 'all' before it raised on 40"
    ):
        _, run = one_after_the_other(counting(fails_at_40), counting(int))
    assert run["out"].items[-1] == 101


def test_with_redact_that_warning_quotes_neither_the_item_nor_its_key():
    graph = counting(fails_at_40, redact=lambda port, item: item)
    with pytest.warns(RuntimeWarning, match="counting may have changed its state before it raised; "):
        asyncio.run(failed(graph))


def test_with_a_store_such_a_node_goes_back_to_the_last_checkpoint(tmp_path):
    first, run = one_after_the_other(counting(fails_at_40), counting(int), store=tmp_path / "state.db")
    read = first.status().node("rows").position
    assert kept(first)[0] == "earlier"
    assert kept(first)[1].endswith(f"resume=True goes back to checkpoint 1, and repeats {read} items of rows")
    assert run["out"].items == list(range(1, 101))


def test_so_does_an_async_node_with_state_whose_calls_the_failure_of_another_node_cuts_off(tmp_path):
    class Numbering(sw.Step):
        awaits, concurrency = True, 4

        def opened(self):
            self.seen = 0

        async def work(self, n):
            self.seen = number = self.seen + 1
            await asyncio.sleep(n)
            return number - 1

        def snapshot(self):
            return self.seen

        def restore(self, state):
            self.seen = state

    async def main():
        await failed(totals(Numbering("numbering"), sw.Map("m", fails_at_40)), store=tmp_path / "state.db")
        run = await finished(totals(Numbering("numbering"), sw.Map("m", int)), store=tmp_path / "state.db")
        assert run["out"].items == TOTALS

    run_virtual(main())


def test_items_that_the_store_cannot_encode_are_read_again(tmp_path):
    def graph(f):
        return totals(sw.Map("wrap", lambda n: lambda: n), sw.Map("m", lambda wrapped: f(wrapped())))

    first, run = one_after_the_other(graph(fails_at_40), graph(int), store=tmp_path / "state.db")
    assert kept(first)[0] == "earlier"
    assert "could not be saved" in kept(first)[1]
    assert run["out"].items == TOTALS


class WholeBatches(sw.Step):
    """Raises in the middle of a batch, where the engine cannot know how far it has come."""

    def __init__(self, name, f):
        super().__init__(name)
        self.f = f

    def on_batch(self, port, batch):
        self.send("out", [self.f(n) for n in batch.items])


async def replaced_by_one_that_fails(sink):
    totals(WholeBatches("m", int), every=1, sink=sink()).start()
    await asyncio.sleep(10.5)
    return await failed(totals(WholeBatches("m", fails_at_40), every=1, sink=sink()))


def test_a_failure_outside_an_item_goes_back_to_the_state_that_the_run_took_over():
    async def main():
        first = await replaced_by_one_that_fails(lambda: None)
        assert kept(first)[0] == "earlier"
        assert kept(first)[1].endswith("goes back to where this run began, and repeats 30 items of rows")
        await failed(totals(WholeBatches("m", fails_at_40)))
        run = await finished(totals(WholeBatches("m", int)))
        assert (run["out"].items, run.status().node("m").items_in["in"]) == (TOTALS, 89)

    run_virtual(main())


def test_going_back_is_refused_if_it_would_double_output():
    async def main():
        seen = []
        first = await replaced_by_one_that_fails(lambda: sw.ForEach("out", seen.append))
        corrected = totals(WholeBatches("m", int), sink=sw.ForEach("out", seen.append))
        with pytest.raises(StateError, match="out would get items a second time; pass allow_changed=True") as refusal:
            corrected.start(resume=True)
        assert kept(first)[0] == "nothing"
        assert "or start without resume=" in str(refusal.value)
        await finished(corrected, allow_changed=True)
        assert seen == TOTALS[:40] + TOTALS[11:]

    run_virtual(main())


def test_a_source_that_cannot_continue_keeps_nothing_and_its_items_count_as_dropped():
    first, run = one_after_the_other(totals(sw.Map("m", fails_at_40), rows=iter(range(100))), totals(sw.Map("m", int)))
    assert kept(first)[0] == "nothing"
    assert sum(first.dropped.values()) + len(first["out"].items) == first.status().node("rows").position
    assert run["out"].items == TOTALS


def test_an_endless_stream_of_results_does_not_hold_up_the_failure():
    async def main():
        run = await failed(totals(sw.FlatMap("all", lambda _: count(), stream=True), sw.Map("m", fails_at_40)))
        assert "because all is still sending the results of an item" in kept(run)[1]

    asyncio.run(main())


def test_a_sink_that_hangs_does_not_hold_up_the_failure(monkeypatch):
    monkeypatch.setattr(after_failure, "_PATIENCE_SECONDS", 0.05)
    is_writing, may_write = Event(), Event()

    class Hanging(sw.Destination):
        def row(self, item):
            return item

        def write(self, pending):
            is_writing.set()
            may_write.wait(30)
            return sw.Written()

    class Out(sw.DestinationSink):
        def destination(self):
            return Hanging()

    async def main():
        queue = sw.Queue("rows")
        run = sw.Graph("g", queue >> sw.Map("m", fails_at_40) >> Out("out")).start()
        queue.put_nowait(1)
        await asyncio.to_thread(is_writing.wait, 30)
        queue.put_nowait(40)
        await run.execution.over()
        may_write.set()
        assert "its sinks or its store have not answered" in kept(run)[1]
        assert sum(run.dropped.values()) == 2

    asyncio.run(main())


# --- A start without resume ---


def test_a_start_without_resume_discards_what_was_kept_and_says_so():
    async def main():
        first = await failed(totals(sw.Map("m", fails_at_40)))
        second = totals(sw.Map("m", int)).start()
        await second.done()
        assert "that the failed run had kept" in said(second, "run.discarded")[0]
        assert sum(first.dropped.values()) + len(first["out"].items) == first.status().node("rows").position
        third = await finished(totals(sw.Map("m", int)))
        assert (second["out"].items, third["out"].items) == (TOTALS, TOTALS)

    asyncio.run(main())


def test_a_start_that_a_sink_refuses_discards_nothing(tmp_path):
    def graph(f):
        return totals(sw.Map("m", f), sink=c.JSONLinesFile("out", tmp_path / "out.jsonl"))

    async def main():
        await failed(graph(fails_at_40))
        with pytest.raises(RunFailedError, match="FileExistsError"):
            await graph(int).start().done()
        await finished(graph(int))

    asyncio.run(main())
    assert [json.loads(line) for line in (tmp_path / "out.jsonl").read_text().splitlines()] == TOTALS
