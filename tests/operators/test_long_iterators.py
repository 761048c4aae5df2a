"""An endless iterator of the user's is refused at a limit, or streamed. It never fills the memory."""

import asyncio
from itertools import count, repeat

import pytest

import streamweave_lab as sw
from streamweave_lab.errors import RunFailedError
from streamweave_lab.testing.loop import run_virtual

TIMES = pytest.mark.parametrize("time", [None, float])


@pytest.fixture
def limit_of_100(monkeypatch):
    for module in ("graph.items.iterators", "operators.map", "connector_base.splits.reader_calls"):
        monkeypatch.setattr(f"streamweave_lab.{module}.MOST_COLLECTED", 100)


class Endless:
    def __init__(self):
        self.made = self.closed = 0

    def numbers(self, _item):
        try:
            for self.made in range(1_000_000):
                yield self.made
            pytest.fail("nothing has held the generator back")
        finally:
            self.closed += 1


def with_errors(source, flat, **options):
    return sw.Graph("g", source >> flat >> sw.Collect("out"), flat.error >> sw.Collect("bad"), **options)


def test_an_endless_result_fails_the_run_with_node_limit_and_remedy_also_under_redact():
    path = sw.Replay("n", [1]) >> sw.FlatMap("again", repeat) >> sw.Count("out")
    with pytest.raises(RunFailedError, match=r"of again has given more than 10,000,000 items.*stream=True"):
        sw.Graph("g", path, redact=lambda port, item: "***").run_to_end()


@TIMES
@pytest.mark.parametrize("shards", [None, 2])
def test_only_the_item_above_the_limit_is_refused(limit_of_100, time, shards):
    graph = with_errors(sw.Replay("n", [2, 101, 100], time=time), sw.FlatMap("flat", lambda n: repeat(n, n)))
    run = graph.run_to_end(shards=shards)
    assert sorted(run["out"].items) == [2] * 2 + [100] * 100
    assert [failure.item for failure in run["bad"].items] == [101]


@TIMES
@pytest.mark.parametrize("kind", [list, tuple])
def test_a_list_or_tuple_has_no_limit(limit_of_100, time, kind):
    run = with_errors(sw.Replay("n", [500], time=time), sw.FlatMap("flat", lambda n: kind(range(n)))).run_to_end()
    assert run["out"].items == [*range(500)]


def test_a_trace_names_the_remedy_too(limit_of_100):
    trace = sw.Graph("g", sw.Replay("n", [1]) >> sw.FlatMap("again", repeat) >> sw.Count("out")).trace()
    assert "stream=True" in str(trace)


def test_an_endless_table_is_refused(limit_of_100):
    with pytest.raises(ValueError, match=r"prices.*more than 100 items.*give a list"):
        sw.Lookup("prices", ({"id": n, "price": 1} for n in count()), on="id")


@pytest.mark.parametrize("items", [[], [1, 2]])
def test_a_reader_that_never_returns_is_refused(limit_of_100, items):
    class Reader(sw.SplitReader):
        def add(self, split, position):
            pass

        def read(self, splits, limit, timeout):
            return (sw.Chunk("a", items, n) for n in count())

    class Feed(sw.SplitSource[int]):
        def splits(self):
            return ["a"]

        def reader(self):
            return Reader()

    with pytest.raises(RunFailedError, match=r"Reader\.read of feed .*return after"):
        sw.Graph("g", Feed("feed") >> sw.Count("out")).run_to_end()


@pytest.mark.parametrize("options", [{}, {"deterministic": False}, {"shards": 2}])
def test_streamed_results_have_no_limit_and_come_before_their_watermark(limit_of_100, options):
    flat = sw.FlatMap("flat", lambda n: range(20_000 + n), stream=True)
    window = sw.Window("sums", sw.sum(int), sw.Tumbling(seconds=1))
    run = sw.Graph("g", sw.Replay("n", [1, 2, 3], time=float) >> flat >> window >> sw.Collect("out")).run_to_end(
        **options
    )
    assert [(each.start, each.value) for each in run["out"].items] == [(n, sum(range(20_000 + n))) for n in (1, 2, 3)]
    assert not run.status().losses


@TIMES
@pytest.mark.parametrize("error", [ValueError, GeneratorExit])
@pytest.mark.parametrize("stream", [False, True])
def test_results_before_an_error_are_sent_only_by_a_stream(time, error, stream):
    def numbers(n):
        yield from range(n)
        if n > 3:
            raise error

    run = with_errors(sw.Replay("n", [20_000, 3], time=time), sw.FlatMap("flat", numbers, stream=stream)).run_to_end()
    assert run["out"].items == [*range(20_000 if stream else 0), 0, 1, 2]
    assert [(each.item, each.time) for each in run["bad"].items] == [(20_000, time and 20_000)]


def test_a_stream_refuses_a_text_too():
    run = with_errors(sw.Replay("n", [12]), sw.FlatMap("flat", str, stream=True)).run_to_end()
    assert "returned a str" in str(run["bad"].items[0].error)


@pytest.mark.parametrize("deterministic", [True, False])
def test_a_take_closes_endless_generators(deterministic):
    endless = Endless()
    flat = sw.FlatMap("flat", lambda n: endless.numbers(n), stream=True)
    path = sw.Replay("n", [1, 2]) >> flat >> sw.Map("same", int) >> sw.Take("few", 10_000) >> sw.Collect("out")
    run = sw.Graph("g", path, flat.error >> sw.Collect("bad")).run_to_end(deterministic=deterministic)
    assert (run["out"].items, run["bad"].items) == ([*range(10_000)], [])
    assert (endless.closed, run.status().losses) == (2, ())


def test_a_stream_continues_while_another_branch_needs_it():
    flat = sw.FlatMap("flat", range, stream=True)
    few = sw.Replay("n", [30_000]) >> flat >> sw.Take("few", 3) >> sw.Count("out")
    assert sw.Graph("g", few, flat >> sw.Count("all")).run_to_end()["all"].count == 30_000


def test_a_trace_of_a_stream_ends_with_its_take():
    path = sw.Replay("n", [5]) >> sw.FlatMap("up", count, stream=True) >> sw.Take("few", 3) >> sw.Collect("out")
    assert sw.Graph("g", path).trace().results == {"out": [5, 6, 7]}


@pytest.mark.parametrize("verb", ["stop", "drain"])
def test_a_generator_waits_for_a_slow_node_also_after_a_restart_and_the_end_closes_it(verb):
    endless = Endless()

    async def slow(_item):
        await asyncio.sleep(1)

    async def main():
        flat = sw.FlatMap("flat", lambda n: endless.numbers(1 / n), stream=True)
        path = sw.Replay("n", [0, 1]) >> flat >> sw.ForEach("slow", slow)
        run = sw.Graph("g", path, supervise={"flat": "restart"}).start()
        await asyncio.sleep(20)
        await (run.stop() if verb == "stop" else run.drain(timeout=5))
        return run.status()

    status = run_virtual(main())
    assert 0 < endless.made < 20_000
    assert (status.state, endless.closed) == ("stopped", 1)
    assert status.node("flat").dropped == 2  # the refused item, and the unfinished one


def test_a_step_through_an_endless_generator_ends_at_a_full_take():
    async def main():
        path = (
            sw.Replay("starts", [5]) >> sw.FlatMap("up", count, stream=True) >> sw.Take("few", 3) >> sw.Collect("all")
        )
        run = sw.Graph("g", path).start()
        await run.pause()
        await run.step(1)
        await run.drain()
        return run

    run = run_virtual(main())
    assert (run.failure, run["all"].items) == (None, [5, 6, 7])
