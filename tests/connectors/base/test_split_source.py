"""A source of one's own in named splits."""

import asyncio
import threading

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

import streamweave_lab as sw
from streamweave_lab.errors import GraphError, RunFailedError
from streamweave_lab.state.codec import codec
from streamweave_lab.testing import check_source
from streamweave_lab.testing.loop import run_virtual
from tests.connectors.conftest import Polled
from tests.connectors.files.read.test_folders_by_time import closed_until, started
from tests.examples import examples
from tests.waiting import until


class Broker:
    """Partitions that a test can fill, slow down and take away."""

    def __init__(self, *, ends=False, **partitions):
        self.partitions = {name: list(items) for name, items in partitions.items()}
        self.ends, self.is_away, self.most, self.calls, self.threads = ends, False, {}, [], set()

    def __deepcopy__(self, _):
        return self

    def answer(self):
        self.threads.add(threading.current_thread())
        if self.is_away:
            raise ConnectionRefusedError("the broker is away")


class Reader(sw.SplitReader):
    def __init__(self, broker):
        self.broker, self.at = broker, {}

    def add(self, split, position):
        self.at[split] = position or 0

    def read(self, splits, limit, timeout):
        self.broker.answer()
        for split in filter(self.broker.partitions.__contains__, splits):
            there, at = self.broker.partitions[split], self.at[split]
            items = there[at : at + self.broker.most.get(split, limit)]
            self.at[split] = at = at + len(items)
            yield sw.Chunk(split, items, at, self.broker.ends and at == len(there), max(0, len(there) - at))

    def remove(self, split):
        self.broker.calls.append(("remove", split))

    def close(self):
        self.broker.calls.append("close")


class Acknowledging(Reader):
    def acknowledge(self, positions):
        self.broker.answer()
        self.broker.calls.append(dict(positions))


class Topic(sw.SplitSource):
    def __init__(self, broker, reader=Reader, **options):
        super().__init__("topic", **{"time": float} | options)
        self.broker, self.make_reader = broker, reader

    def splits(self):
        self.broker.answer()
        return list(self.broker.partitions)

    def reader(self):
        return self.make_reader(self.broker)


def windowed(source, **options):
    window = sw.Window("tens", sw.count(), sw.Tumbling(seconds=10), key=lambda number: number % 2)
    ends = window.late >> sw.Collect("late"), source >> sw.Collect("rows")
    return sw.Graph("topic", source >> window >> sw.Collect("windows"), *ends, **options)


@pytest.mark.one_case_in(3)
@pytest.mark.parametrize("shards", [{}, {"shards": 2}, {"shards": 9}])
def test_a_backlog_in_partitions_of_different_speed_gives_no_late_item(shards):
    broker = Broker(ends=True, **{f"p{n}": range(n, 4000, 4) for n in range(4)}, empty=[])
    broker.most = {"p0": 7, "p1": 100}
    run = windowed(Topic(broker)).run_to_end(**shards)
    assert (run["late"].items, sorted(run["rows"].items)) == ([], list(range(4000)))
    assert [each.value for each in run["windows"].items] == [5] * 800


@settings(max_examples=examples(25), deadline=None)
@given(cuts=st.lists(st.integers(1, 30), max_size=6), most=st.integers(1, 20), time=st.sampled_from([None, float]))
def test_positions_are_kept_by_name_also_inside_a_chunk(cuts, most, time):
    broker, sent = Broker(ends=True, b=range(100, 200), c=range(200, 300)), []
    drive = Polled(Topic(broker, time=time))
    for cut in cuts:
        sent += answer if isinstance(answer := drive.node.poll(cut), list) else []
        state = codec.decode(codec.encode(drive.node.snapshot()))
        broker.partitions = {"a": list(range(100)), **broker.partitions}
        broker.most = {"b": (most := 21 - most)}
        (drive := Polled(Topic(broker, time=time))).node.restore(state)
    assert sorted(sent + drive.to_end()) == list(range(0 if cuts else 100, 300))
    assert drive.node.position == (300 if cuts else 200)


@pytest.mark.parametrize("shards", [None, 5])
def test_a_partition_that_never_had_an_item_holds_windows_until_it_is_idle(shards):
    async def main():
        now, stop = await started(windowed(Topic(Broker(full=range(100), empty=[]), idle_after=10)), shards)
        await asyncio.sleep(8)
        assert (len(now()["rows"].items), closed_until(now())) == (100, 0)
        await asyncio.sleep(6)
        assert closed_until(now()) == 90
        await stop()

    run_virtual(main())


def test_a_partition_with_a_backlog_is_not_idle_and_one_far_ahead_waits_for_it():
    async def main():
        broker = Broker(fast=range(40_000), stuck=range(40_000))
        broker.most["stuck"] = 0
        run = windowed(Topic(broker, idle_after=1)).start()
        await asyncio.sleep(30)
        node = run.status().node("topic")
        assert 10_000 <= node.position < 13_000
        assert (node.backlog, closed_until(run)) == (80_000 - node.position, 0)
        assert "stuck" in str(run.explain())
        broker.most.clear()
        await asyncio.sleep(5)
        assert (run.status().node("topic").position, run["late"].items) == (80_000, [])
        await run.stop()

    run_virtual(main())


@pytest.mark.parametrize("shards", [None, 5])
def test_partitions_come_and_go_during_a_run(shards):
    async def main():
        broker = Broker(a=range(55), b=range(25))
        now, stop = await started(windowed(Topic(broker)), shards)
        await asyncio.sleep(5)
        assert closed_until(now()) == 20
        broker.partitions["c"] = list(range(25, 45))
        del broker.partitions["b"]
        await asyncio.sleep(5)
        assert (len(now()["rows"].items), closed_until(now()), now()["late"].items) == (100, 40, [])
        assert ("remove", "b") in broker.calls
        await stop()

    run_virtual(main())


def test_a_partition_that_goes_with_a_backlog_is_reported():
    async def main():
        broker = Broker(a=range(5), b=range(5))
        broker.most["b"] = 0
        run = windowed(Topic(broker)).start()
        await asyncio.sleep(2)
        del broker.partitions["b"]
        await asyncio.sleep(3)
        await run.stop()
        return [each.message for each in run.events if each.event == "source.split_removed"]

    (message,) = run_virtual(main())
    assert "'b'" in message


def test_an_outage_is_shown_is_not_idleness_and_loses_nothing(tmp_path):
    async def main():
        broker = Broker(a=range(5), b=range(5))
        window = sw.Window("tens", sw.count(), sw.Tumbling(seconds=10))
        other = sw.Replay("other", range(1000), time=float, every=1)
        graph = sw.Graph("two", Topic(broker, idle_after=3) >> window >> sw.Collect("windows"), other >> window)
        run = graph.start(store=sw.FolderStore(tmp_path))
        await asyncio.sleep(6)  # idle by now
        broker.is_away = True
        await asyncio.sleep(30)
        assert (await run.checkpoint()).committed
        assert (run.status().ready, closed_until(run)) == (False, 0)
        assert "the broker is away" in " ".join(run.status().reasons)
        for items in broker.partitions.values():
            items += range(5, 35)
        broker.is_away = False
        await asyncio.sleep(10)
        assert (run.status().ready, run.status().node("tens").late) == (True, 0)
        assert [each.value for each in run["windows"].items][:3] == [30] * 3
        await run.stop()

    run_virtual(main())


def test_the_reader_has_one_thread_and_acknowledges_the_last_checkpoint_before_it_is_closed(tmp_path):
    broker = Broker(a=range(10), b=range(20))

    async def read(total, **options):
        run = windowed(Topic(broker, Acknowledging)).start(store=sw.FolderStore(tmp_path), **options)
        await until(lambda: len(run["rows"].items) == total, during=run)
        await run.suspend()
        return sorted(run["rows"].items)

    asyncio.run(read(30))
    assert broker.calls[-2:] == [{"a": 10, "b": 20}, "close"]
    (thread,) = broker.threads
    thread.join(5)
    assert not thread.is_alive()
    broker.partitions["a"].append(10)
    assert asyncio.run(read(31, resume=True)) == sorted([*range(11), *range(20)])


def test_a_source_that_is_restarted_continues_where_it_was():
    failures = [ValueError("once")]

    class Failing(Reader):
        def read(self, splits, limit, timeout):
            if self.at.get("a", 0) >= 30 and failures:
                raise failures.pop()
            return super().read(splits, 10, timeout)

    source = Topic(Broker(ends=True, a=range(0, 200, 2), b=range(1, 200, 2)), Failing)
    run = windowed(source, supervise={"topic": sw.Supervision(policy="restart")}).run_to_end()
    assert (sorted(run["rows"].items), run["late"].items, failures) == (list(range(200)), [], [])


def reader_with(**methods):
    return type("Odd", (Reader,), methods)


@pytest.mark.parametrize(
    ("answer", "words"),
    [
        (None, "must yield chunks"),
        ([[1, 2]], r"must give sw\.Chunk"),
        ([sw.Chunk("z", [1], 1)], "'z', which is not one of its splits"),
        ([sw.Chunk("a", [1], None)], "without the position"),
    ],
)
def test_a_wrong_answer_of_a_reader_is_named(answer, words):
    with pytest.raises(RunFailedError, match=words):
        windowed(Topic(Broker(a=[1]), reader_with(read=lambda *_: answer))).run_to_end()


@pytest.mark.parametrize(
    ("names", "words"),
    [([0], "must return texts"), ("ab", "list of names"), ("aa", "twice"), (map(str, range(10**9)), "than 10,000")],
)
def test_wrong_names_are_refused(names, words):
    source = type("Odd", (Topic,), {"splits": lambda _: list(names) if names == "aa" else names})(Broker())
    with pytest.raises(RunFailedError, match=words):
        windowed(source).run_to_end()


def test_wrong_options_are_refused_when_the_source_is_drawn():
    for options in ({"lag": -1}, {"lag": float("nan")}, {"time": 5}):
        with pytest.raises(GraphError, match=next(iter(options))):
            Topic(Broker(), **options)


@pytest.mark.parametrize("ends", [True, False])
def test_check_source_passes_a_right_source(ends):
    assert sorted(check_source(lambda: Topic(Broker(ends=ends, a=range(40), b=range(40, 70))))) == list(range(70))


@pytest.mark.parametrize(
    ("methods", "words"),
    [
        ({"add": lambda self, split, position: self.at.update({split: 0})}, "of the split 'b' is 40 instead"),
        ({"add": lambda self, split, position: self.at.update({split: position + 1 if position else 0})}, "instead of"),
        ({"read": lambda self, _, limit, timeout: Reader.read(self, list(self.at), limit, timeout)}, "cannot wait"),
    ],
)
def test_check_source_finds_a_reader_that_breaks_a_promise(methods, words):
    with pytest.raises(AssertionError, match=words):
        check_source(lambda: Topic(Broker(ends=True, a=range(40), b=range(40, 70)), reader_with(**methods)))


def test_the_error_of_a_reader_is_reported_although_its_close_raises_another():
    class Broken(Reader):
        def read(self, splits, limit, timeout):
            raise KeyError("first")

        def close(self):
            raise ValueError("second")

    with pytest.raises(RunFailedError, match=r"KeyError.*first"):
        sw.Graph("topic", Topic(Broker(ends=True, a=[1]), Broken) >> sw.Collect("rows")).run_to_end()
