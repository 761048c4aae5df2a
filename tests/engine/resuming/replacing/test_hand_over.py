"""`start(resume=True)` without a store: the new run takes over the state of the earlier one of its name."""

import asyncio
import csv
import json
import sqlite3
import threading
from contextlib import closing
from itertools import accumulate
from random import Random

import pyarrow.parquet
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

import streamweave_lab as sw
from streamweave_lab import connectors as c
from streamweave_lab.engine import registry
from streamweave_lab.errors import ConfigError, RunFailedError, StateError
from streamweave_lab.status.ending import ended_text
from streamweave_lab.testing.interleave import run_interleaved
from streamweave_lab.testing.loop import run_virtual
from streamweave_lab.testing.random_nodes import NumberedConfig
from streamweave_lab.testing.strategies import sketches
from tests.engine.test_endings import hang
from tests.examples import examples


@pytest.fixture(autouse=True)
def no_earlier_runs(monkeypatch):
    monkeypatch.setattr(registry, "_RUNS", {})


def said(run, event):
    return [each.message for each in run.events if each.event == event]


def totals(f=lambda n: n, count=100, *more):
    path = sw.Replay("rows", range(count), every=1) >> sw.Map("gross", f)
    for node in more:
        path = path >> node
    return sw.Graph("g", path >> sw.Reduce("total", int.__add__, initial=0) >> sw.Collect("out"))


def windows(size="10s", aggregate=None, sink="out", rows=range(100)):
    ticks = sw.Replay("rows", rows, time=float, speed=1)
    return sw.Graph("g", ticks >> sw.Window("counts", aggregate or sw.count(), sw.Tumbling(size)) >> sw.Collect(sink))


# --- It continues ---


def test_an_edited_function_acts_from_the_item_that_the_event_names():
    async def main():
        old = totals().start(resume=True)
        await asyncio.sleep(10.5)
        new = totals(lambda n: -n).start(resume=True)
        assert new["out"].items == old["out"].items != []  # before it has begun
        await new.done()
        line = "continues at item 11 of rows; new code: gross; state kept: total, out"
        assert said(new, "run.changed") == [f"{line}; earlier results are from the old code"]
        assert new["out"].items == list(accumulate(n if n < 11 else -n for n in range(100)))
        assert (old.status().losses, old.execution.succession.successor) == ((), new)
        assert ended_text(old.status()) == "has handed its state over to a newer run"

    run_virtual(main())


def test_the_same_cell_works_the_first_time_and_the_tenth():
    async def main():
        for _ in range(10):
            run = windows().start(resume=True)
            await asyncio.sleep(6.5)
        await run.done()
        assert [result.value for result in run["out"].items] == [10] * 10

    run_virtual(main())


def test_starts_that_follow_each_other_at_once_all_continue():
    async def main():
        totals().start()
        await asyncio.sleep(10.5)
        runs = [totals().start(resume=True) for _ in range(3)]
        await runs[-1].done()
        assert [len(said(run, "run.changed")) for run in runs] == [1, 1, 1]
        assert runs[-1]["out"].items == list(accumulate(range(100)))

    run_virtual(main())


@settings(max_examples=examples(20), deadline=None)
@given(sketches(), st.integers())
def test_hand_overs_at_random_turns_change_no_result(sketch, seed):
    runs, dice = [], Random(seed)

    async def script(run, interleaver):
        runs.append(run)
        try:
            async with asyncio.timeout(3600):
                for _ in range(3):
                    await interleaver.turn(interleaver.turns + dice.randint(0, 40))
                    runs.append(sketch.graph().start(NumberedConfig(), resume=True))
                    await runs[-1].started()
                await runs[-1].done()
        except TimeoutError:
            raise AssertionError("\n".join(str(each.status()) for each in runs)) from interleaver.error

    registry._RUNS.clear()
    run_interleaved(sketch.graph(), dice, config=NumberedConfig(), script=script)
    assert sketch.found(runs[-1]) == sketch.expected()


def test_calls_in_progress_finish_with_the_old_code_however_long_they_take():
    calls = []

    def slow(seconds):
        async def call(n):
            await asyncio.sleep(seconds)
            calls.append(n)
            return n

        return totals(int, 20, sw.MapAsync("api", call, concurrency=2))

    async def main():
        slow(600).start()
        await asyncio.sleep(0.5)
        new = slow(0).start(resume=True)
        await new.done()
        assert (calls, new["out"].items[-1]) == (list(range(20)), 190)
        assert said(new, "run.waiting")[0].startswith("waits until api of the earlier run has finished")

    run_virtual(main())


def test_a_start_without_resume_ends_a_hand_over_that_hangs():
    async def main():
        old = totals(int, 5, sw.MapAsync("api", hang, concurrency=1)).start()
        await asyncio.sleep(0.5)
        waiting = totals(int, 5, sw.Map("api", int)).start(resume=True)
        await asyncio.sleep(100)
        new = totals(int, 5).start()
        await new.done()
        assert (new["out"].items[-1], waiting.status().state, old.dropped != {}) == (10, "stopped", True)

    run_virtual(main())


def test_a_paused_run_hands_over():
    async def main():
        old = totals().start()
        await asyncio.sleep(10.5)
        await old.pause()
        new = totals().start(resume=True)
        await new.done()
        assert new["out"].items == list(accumulate(range(100)))
        assert said(new, "run.changed")[0].startswith("continues at item 11 of rows")

    run_virtual(main())


def test_items_that_wait_in_a_queue_are_handed_over_in_order():
    queue = sw.Queue("rows")
    graph = sw.Graph("g", queue >> sw.Collect("out"))

    async def main():
        old = graph.start()
        await queue.put(0)
        await old.pause()
        queue.put_nowait(1)
        new = graph.start(resume=True)
        queue.put_nowait(2)
        queue.close()
        await new.done()
        assert (new["out"].items, old.dropped) == ([0, 1, 2], {})

    asyncio.run(main())


@pytest.mark.parametrize(("first", "second"), [("thread", "loop"), ("loop", "thread"), ("thread", "thread")])
def test_state_passes_between_event_loops(first, second):
    queue = sw.Queue("rows")
    arrived = threading.Event()
    total = sw.Reduce("total", int.__add__, initial=0)
    graph = sw.Graph("g", queue >> total >> sw.Collect("out"), total >> sw.ForEach("seen", lambda _: arrived.set()))

    async def main():
        graph.start(host=first)
        await queue.put(5)
        await asyncio.to_thread(arrived.wait)
        new = graph.start(host=second, resume=True)
        await queue.put(7)
        queue.close()
        await new.done()
        assert new["out"].items == [5, 12]

    asyncio.run(main())


class Summary(sw.Step):
    def opened(self):
        self.count = 0

    def on_item(self, item):
        self.count += 1

    def finished(self):
        self.emit(self.out, self.count)

    def snapshot(self):
        return self.count

    def restore(self, state):
        self.count = state


def test_a_branch_that_has_ended_neither_reads_nor_finishes_again(tmp_path):
    (tmp_path / "few.csv").write_text("n\n1\n2\n3\n")
    few = c.CSV("few", tmp_path / "few.csv") >> Summary("summary") >> sw.Collect("sums")
    graph = sw.Graph("g", few, sw.Replay("rows", range(30), every=1) >> sw.Count("all"))

    async def main():
        for _ in range(3):
            run = graph.start(resume=True)
            await asyncio.sleep(5.5)
        await run.done()
        assert (run["sums"].items, run["all"].count) == ([3], 30)

    run_virtual(main())


def test_state_that_no_store_could_hold_is_handed_over_as_it_is():
    class Local:
        def __init__(self, n):
            self.n = n

    graph = sw.Graph("g", sw.Replay("rows", range(10), every=1) >> sw.Map("wrap", Local) >> sw.Collect("out"))

    async def main():
        graph.start()
        await asyncio.sleep(4.5)
        new = graph.start(resume=True)
        await new.done()
        assert [each.n for each in new["out"].items] == list(range(10))

    run_virtual(main())


def numbers_in(path):
    if path.suffix == ".db":
        with closing(sqlite3.connect(path)) as db:
            return [n for (n,) in db.execute("select n from rows")]
    files = sorted(path.parent.glob(f"*{path.suffix}"), key=lambda file: file.stat().st_mtime_ns)
    if path.suffix == ".parquet":
        return sorted(n for file in files for n in pyarrow.parquet.read_table(file)["n"].to_pylist())
    lines = path.read_text().splitlines()
    return [int(row["n"]) for row in (csv.DictReader(lines) if path.suffix == ".csv" else map(json.loads, lines))]


SINKS = {
    "out.jsonl": lambda path, **more: c.JSONLinesFile("out", path, **more),
    "out.csv": lambda path, **more: c.CSVFile("out", path, **more),
    "out.parquet": lambda path, **more: c.ParquetFile("out", path, **more),
    "out.db": lambda path, **more: c.SQLiteTable("out", path, "rows", **more),
}


@pytest.mark.parametrize("mode", ["new", "replace"])
@pytest.mark.parametrize("file", SINKS)
def test_files_and_tables_have_each_row_once_and_nothing_warns(tmp_path, file, mode):
    async def main():
        for _ in range(4):
            rows = sw.Replay("rows", [{"n": n} for n in range(30)], every=1)
            run = sw.Graph("g", rows >> SINKS[file](tmp_path / file, mode=mode)).start(resume=True)
            await asyncio.sleep(5.5)
            assert [each.message for each in run.events if each.level != "info"] == []
        await run.done()

    run_virtual(main())
    assert numbers_in(tmp_path / file) == list(range(30))


# --- It begins anew ---


async def fail(run):
    await sw.Graph("g", sw.Replay("rows", (1 // n for n in (1, 0))) >> sw.Collect("out")).start().execution.over()


@pytest.mark.parametrize(
    ("end", "why"),
    [
        (lambda run: run.done(), "the earlier run has finished"),
        (lambda run: run.drain(), "the earlier run was drained"),
        (lambda run: run.stop(), "the earlier run was stopped"),
        (fail, "the earlier run has failed"),
    ],
)
def test_a_run_begins_anew_and_says_why_if_none_works(end, why):
    async def main():
        old = totals().start(resume=True)
        await asyncio.sleep(10.5)
        await end(old)
        new = totals().start(resume=True)
        await new.done()
        assert said(old, "run.began_anew") == ["begins anew, because no run of this name has been started"]
        assert said(new, "run.began_anew") == [f"begins anew, because {why}"]
        assert (new["out"].items, old.execution.succession.successor) == (list(accumulate(range(100))), None)

    run_virtual(main())


def test_a_run_continues_at_the_item_in_flight_on_which_the_earlier_one_fails():
    async def late_failure(n):
        await asyncio.sleep(5)
        raise LookupError(n)

    async def main():
        totals(int, 5, sw.MapAsync("api", late_failure, concurrency=1)).start()
        await asyncio.sleep(0.5)
        new = totals(int, 5, sw.Map("api", int)).start(resume=True)
        await new.done()
        assert said(new, "run.changed")[0].startswith("continues at the item that failed in api, with 1 waiting item;")
        assert new["out"].items == [0, 1, 3, 6, 10]

    run_virtual(main())


# --- It is refused ---

REFUSED = {
    "counts: .*window": lambda: windows("20s"),
    "counts: its state was made with": lambda: windows(aggregate=sw.sum(int)),
    "the earlier run of 'g' does not fit the graph: new: other; gone: out": lambda: windows(sink="other"),
    "rows: it has only 3 items": lambda: windows(rows=range(3)),
    "rows cannot continue .* a generator": lambda: windows(rows=(n for n in range(100))),
}


@pytest.mark.parametrize("with_store", [False, True])
@pytest.mark.parametrize("message", REFUSED)
def test_a_refused_start_raises_and_the_earlier_run_gives_its_whole_result(tmp_path, message, with_store):
    def store():
        return sw.FolderStore(tmp_path) if with_store else None

    async def main():
        old = windows().start(store=store(), resume=True)
        await asyncio.sleep(15.5)
        with pytest.raises(StateError, match="rows.*generator" if "generator" in message else message):
            REFUSED[message]().start(store=store(), resume=True)
        assert (sw.runs()["g"], len(said(old, "run.not_replaced"))) == (old, 1)
        await old.done()
        assert [result.value for result in old["out"].items] == [10] * 10

    run_virtual(main())


def test_other_nodes_are_accepted_on_request_and_named():
    async def main():
        windows().start()
        await asyncio.sleep(15.5)
        new = windows(sink="other").start(resume=True, allow_changed=True)
        await new.done()
        assert said(new, "run.changed") == [
            "continues at item 16 of rows; new nodes: other; removed: out; state kept: counts"
        ]
        assert [result.value for result in new["other"].items] == [10] * 9

    run_virtual(main())


def test_a_source_that_cannot_say_where_it_is_is_refused():
    class Sensor(sw.Source):
        def poll(self, limit):
            return sw.Wait(1)

    async def main():
        graph = sw.Graph("g", Sensor("sensor") >> sw.Count("all"))
        old = graph.start(resume=True)
        with pytest.raises(StateError, match=r"sensor cannot continue .* define seek"):
            graph.start(resume=True)
        await old.stop()

    run_virtual(main())


def test_a_snapshot_that_fails_refuses_the_start_and_spares_the_earlier_run():
    class Broken(Summary):
        def snapshot(self):
            return self.cuont

    async def main():
        graph = sw.Graph("g", sw.Replay("rows", range(9), every=1) >> Broken("summary") >> sw.Collect("out"))
        old = graph.start()
        with pytest.raises(StateError, match=r"summary: its snapshot\(\) fails .*cuont"):
            graph.start(resume=True)
        await old.done()
        assert old["out"].items == [9]

    run_virtual(main())


def test_the_state_waits_for_the_next_start_if_a_sink_cannot_be_opened():
    class Printer(sw.Sink):
        is_there = True

        def opened(self):
            if not Printer.is_there:
                raise LookupError("no printer")

        def on_item(self, item):
            pass

    total = sw.Reduce("total", int.__add__, initial=0)
    graph = sw.Graph("g", sw.Replay("rows", range(20), every=1) >> total >> sw.Collect("out"), total >> Printer("p"))

    async def main():
        old = graph.start()
        await asyncio.sleep(5.5)
        Printer.is_there = False
        with pytest.raises(RunFailedError, match="no printer"):
            await graph.start(resume=True).done()
        Printer.is_there = True
        new = graph.start(resume=True)
        await new.done()
        assert said(new, "run.changed")[0].startswith("continues at item 6 of rows")
        assert (new["out"].items, old.execution.succession.successor) == (list(accumulate(range(20))), new)

    run_virtual(main())


def test_options_that_cannot_hand_over_are_refused_with_the_way_out(tmp_path):
    async def main():
        old = totals().start(store=sw.FolderStore(tmp_path))
        with pytest.raises(StateError, match="pass the same store="):
            totals().start(resume=True)
        with pytest.raises(StateError, match="leave out one of the two"):
            totals().start(resume=True, replace="drain")
        with pytest.raises(StateError, match=r"needs a store=.* on workers"):
            totals().start(resume=True, workers=2)
        await old.stop()

    run_virtual(main())
    with pytest.raises(StateError, match=r"needs a store=.* in run_to_end\(\)"):
        totals().run_to_end(resume=True)


def test_a_resume_from_a_store_says_what_changed_too(tmp_path):
    store = sw.FolderStore(tmp_path)
    totals(count=3).run_to_end(store=store)
    run = totals(lambda n: -n, count=5).run_to_end(store=store, resume=True)
    assert said(run, "run.changed")[0].startswith("continues at item 3 of rows; new code: gross;")


def test_with_a_store_a_live_source_loses_nothing_to_a_slow_call_or_to_a_cell_that_runs_twice(tmp_path):
    async def slow(word):
        await asyncio.sleep(100)
        return word

    arriving = list("abcdef")

    class Live(sw.Source):
        def poll(self, limit):
            return [arriving.pop(0)] if arriving else sw.END

    def start():
        graph = sw.Graph("g", Live("words") >> sw.MapAsync("slow", slow, concurrency=1) >> sw.Collect("out"))
        return graph.start(store=sw.FolderStore(tmp_path), resume=True)

    async def main():
        runs = [start()]
        await asyncio.sleep(150)
        runs += [start(), start()]
        await runs[-1].done()
        assert (runs[-1]["out"].items, [run.dropped for run in runs]) == ([*"abcdef"], [{}] * 3)
        assert [len(said(run, "run.changed")) for run in runs] == [0, 1, 1]

    run_virtual(main())


def test_a_run_that_gets_a_store_warns_that_it_begins_anew(tmp_path):
    async def main():
        totals().start()
        await asyncio.sleep(5.5)
        new = totals().start(store=sw.FolderStore(tmp_path), resume=True)
        await new.done()
        assert "the earlier run did not save its state in this store" in said(new, "run.began_anew")[0]

    run_virtual(main())


@pytest.mark.parametrize(("rows", "warnings"), [(list(range(100)), 0), (list(range(5, 105)), 1)])
def test_a_list_that_was_changed_before_the_position_is_warned_of(rows, warnings):
    async def main():
        windows().start()
        await asyncio.sleep(15.5)
        new = windows(rows=rows).start(resume=True)
        await new.done()
        assert len(said(new, "source.other_items")) == warnings

    run_virtual(main())


@pytest.mark.parametrize("file", SINKS)
def test_a_sink_that_gets_another_path_begins_there_as_its_mode_says(tmp_path, file):
    def graph(folder):
        (tmp_path / folder).mkdir(exist_ok=True)
        rows = sw.Replay("rows", [{"n": n} for n in range(9)], every=1)
        return sw.Graph("g", rows >> SINKS[file](tmp_path / folder / file))

    async def main():
        graph("first").start()
        await asyncio.sleep(4.5)
        with pytest.raises((RunFailedError, StateError), match='mode="append"'):
            graph("taken").start(resume=True)
        await graph("second").start(resume=True).done()

    graph("taken").run_to_end()
    run_virtual(main())
    found = [numbers_in(tmp_path / folder / file) for folder in ("first", "second", "taken")]
    assert found == [[0, 1, 2, 3, 4], [5, 6, 7, 8], list(range(9))]


def rules_class():
    class Rules(sw.Config):
        factor: int = 2

    return Rules


@pytest.mark.parametrize(("config", "message"), [(None, "has no configuration"), (rules_class()(), "defined again")])
def test_a_configuration_that_does_not_fit_is_refused_while_the_earlier_run_works(config, message):
    rules = rules_class()
    scaled = sw.Map("scaled", lambda n, rules: n * rules.factor, config=rules)
    graph = sw.Graph("g", sw.Replay("rows", range(3), every=1) >> scaled >> sw.Collect("out"))

    async def main():
        old = graph.start(rules())
        with pytest.raises(ConfigError, match=message):
            graph.start(config, resume=True)
        await old.done()
        assert old["out"].items == [0, 2, 4]

    run_virtual(main())


@pytest.mark.systems
@pytest.mark.long
def test_a_resume_on_workers_names_new_code_once(tmp_path):
    async def changes(f, count):
        graph = sw.Graph("g", sw.Replay("rows", range(count)) >> sw.Map("gross", f) >> sw.Collect("out"))
        run = graph.start(workers=2, shards=4, store=tmp_path / "state.db", resume=True)
        await run.done()
        return said(run, "run.changed")

    assert asyncio.run(changes(lambda n: n * 2, 3)) == []
    assert asyncio.run(changes(lambda n: n * 2, 5)) == []
    assert asyncio.run(changes(lambda n: n * 3, 7)) == ["new code: gross; earlier results are from the old code"]


@pytest.mark.filterwarnings("ignore:run '.*:RuntimeWarning")
def test_a_run_that_fails_while_it_suspends_is_not_said_to_have_handed_over():
    class BreaksAtTheEnd(sw.Sink[int], sw.Committing):
        is_closed = False

        def on_item(self, item):
            pass

        def closed(self):
            self.is_closed = True

        def committed(self, state):
            if self.is_closed:
                raise ValueError("broken")

    async def main():
        old = sw.Graph("g", sw.Replay("rows", range(100), every=1) >> BreaksAtTheEnd("out")).start()
        await asyncio.sleep(5)
        new = sw.Graph("g", sw.Replay("rows", range(100), every=1) >> sw.Count("out")).start(resume=True)
        await new.done()
        return old, new

    old, new = run_virtual(main())
    assert old.failure is not None
    (replaced,) = said(new, "run.replaced")
    assert replaced.endswith("which has failed")
