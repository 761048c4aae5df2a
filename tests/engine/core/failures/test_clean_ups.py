"""What an async node awaits in a `finally` finishes, however its run ends."""

import asyncio
import threading

import pytest

import streamweave_lab as sw
from streamweave_lab.engine.core.failures import clean_ups
from streamweave_lab.errors import RunFailedError
from streamweave_lab.testing.loop import run_virtual

CLEANED = ["cleaning", "cleaned"]


async def items(steps, *, busy=False, clean=lambda: asyncio.sleep(1)):
    try:
        yield [1]
        while busy:
            yield [1]
        await asyncio.Event().wait()
    finally:
        steps.append("cleaning")
        await clean()
        steps.append("cleaned")


class Feed(sw.AsyncSource[int]):
    def __init__(self, steps, **options):
        super().__init__("feed")
        self.steps, self.options = steps, options

    def stream(self):
        return items(self.steps, **self.options)

    def closed(self):
        self.steps.append("closed")


class Nested(sw.AsyncSource[int]):
    def __init__(self, steps, **options):
        super().__init__("feed")
        self.steps, self.options = steps, options

    async def stream(self):
        async for page in items(self.steps, **self.options):
            yield page


class Iterable:
    def __init__(self, steps, **options):
        self.steps, self.options = steps, options

    def __aiter__(self):
        return items(self.steps, **self.options)


SOURCES = {
    "stream": Feed,
    "nested": Nested,
    "replay": lambda steps, **options: sw.Replay("feed", items(steps, **options)),
    "iterable": lambda steps, **options: sw.Replay("feed", Iterable(steps, **options)),
    "paced": lambda steps, **options: sw.Replay("feed", Iterable(steps, **options), every=1),
}


async def slowly(item):
    await asyncio.sleep(0.001)


def close_failures(run):
    return [event.message for event in run.events if event.event == "node.close_failed"]


@pytest.mark.parametrize("busy", [False, True])
@pytest.mark.parametrize("verb", ["drain", "suspend", "stop"])
@pytest.mark.parametrize("kind", SOURCES)
def test_a_verb_returns_when_the_stream_has_cleaned_up(kind, verb, busy, tmp_path):
    steps = []

    async def main():
        graph = sw.Graph("g", SOURCES[kind](steps, busy=busy) >> sw.ForEach("slow", slowly))
        run = graph.start(store=sw.SqliteStore(tmp_path / "s.db") if verb == "suspend" else None)
        await asyncio.sleep(0.1)
        await getattr(run, verb)()
        assert steps[:2] == CLEANED
        assert not close_failures(run)

    run_virtual(main())
    assert steps[2:] == (["closed"] if kind == "stream" else [])


@pytest.mark.parametrize("deterministic", [False, True])
@pytest.mark.parametrize("kind", SOURCES)
def test_a_failed_run_to_end_waits_for_a_clean_up_that_needs_real_time(kind, deterministic):
    steps = []
    source = SOURCES[kind](steps, clean=lambda: asyncio.to_thread(sum, range(200_000)))
    with pytest.raises(RunFailedError, match="ZeroDivisionError"):
        sw.Graph("g", source >> sw.ForEach("bad", lambda _: 1 / 0)).run_to_end(deterministic=deterministic)
    assert steps[:2] == CLEANED


@pytest.mark.parametrize("kind", SOURCES)
def test_a_stream_that_is_not_needed_any_more_cleans_up(kind):
    steps = []
    sw.Graph("g", SOURCES[kind](steps, busy=True) >> sw.Take("some", 3) >> sw.Count("n")).run_to_end()
    assert steps[:2] == CLEANED


def test_streams_clean_up_when_their_loop_ends():
    first, second = [], []

    async def main():
        other = sw.Replay("other", items(second, clean=lambda: asyncio.sleep(0)))
        sw.Graph("g", Feed(first) >> sw.Count("n"), other >> sw.Count("m")).start()
        await asyncio.sleep(1)

    run_virtual(main())
    assert (first, second) == ([*CLEANED, "closed"], CLEANED)


def test_a_restart_begins_after_the_clean_up():
    steps = []

    def fail_once(item):
        if not steps:
            raise ValueError("once")

    async def main():
        group = sw.Supervision(policy="restart_group", group="both")
        source = Feed(steps, clean=lambda: asyncio.sleep(100))
        source.seek = lambda position: None
        run = sw.Graph("g", source >> sw.ForEach("end", fail_once), supervise={"feed": group, "end": group}).start()
        await asyncio.sleep(200)
        assert steps == [*CLEANED, "closed"]
        assert run.status().ready
        await run.drain()

    run_virtual(main())
    assert steps == [*CLEANED, "closed"] * 2


@pytest.mark.parametrize("fails", [False, True])
@pytest.mark.parametrize("verb", ["stop", "drain"])
def test_the_calls_of_an_async_step_clean_up(verb, fails):
    steps = []

    async def call(item):
        try:
            await asyncio.Event().wait()
        finally:
            await asyncio.sleep(1)
            steps.append(item)
            if fails:
                raise OSError("gone")

    async def main():
        run = sw.Graph("g", sw.Replay("n", [1, 2]) >> sw.MapAsync("m", call, concurrency=2) >> sw.Count("c")).start()
        await asyncio.sleep(1)
        await getattr(run, verb)()
        assert sorted(steps) == [1, 2]
        assert run.dropped == {"m": 2}
        assert bool(close_failures(run)) == fails

    run_virtual(main())


async def fail():
    raise OSError("gone")


@pytest.mark.parametrize("busy", [False, True])
@pytest.mark.parametrize("kind", SOURCES)
@pytest.mark.parametrize(("clean", "words"), [(fail, "gone"), (lambda: asyncio.Event().wait(), "was cut off")])
def test_a_clean_up_that_fails_or_hangs_is_reported_and_the_drain_succeeds(monkeypatch, kind, busy, clean, words):
    monkeypatch.setattr(clean_ups, "CLEAN_UP_SECONDS", 0.05)

    async def main():
        run = sw.Graph("g", SOURCES[kind]([], busy=busy, clean=clean) >> sw.ForEach("slow", slowly)).start()
        await asyncio.sleep(0.1)
        assert (await run.drain()).complete
        (said,) = close_failures(run)
        assert words in said

    run_virtual(main())


def test_a_verb_from_another_thread_waits_for_the_clean_up():
    steps, started = [], threading.Event()
    source = Feed(steps, clean=lambda: asyncio.sleep(0.05))
    run = sw.Graph("g", source >> sw.ForEach("end", lambda _: started.set())).start(host="thread")
    assert started.wait(30)
    run.ask("stop").result(30)
    assert steps == [*CLEANED, "closed"]
