"""Batches, Delay and Retry: items wait for the clock, and are neither lost nor made late."""

import asyncio
from collections import Counter

import pytest

import streamweave_lab as sw
from streamweave_lab.errors import GraphError
from streamweave_lab.operators import Batches, Delay, Retry
from streamweave_lab.testing import Drive, check_logic
from streamweave_lab.testing.loop import run_virtual
from tests.waiting import until

both = pytest.mark.parametrize("awaited", [False, True])


def flaky(awaited, failures, **options):
    """Return a Retry whose function fails that often for each even number."""
    calls = Counter()

    def call(n):
        calls[n] += 1
        if n % 2 == 0 and calls[n] <= failures:
            raise OSError(calls[n])
        return n

    async def call_later(n):
        await asyncio.sleep(0)
        return call(n)

    return Retry("n", call_later if awaited else call, **options)


class Numbers(sw.Source[int]):
    """Sends `count` numbers, which are their own event times, and then stays silent for a while."""

    time = staticmethod(float)

    def __init__(self, count, silence=3600.0):
        super().__init__("numbers")
        self.count, self.silence = count, silence

    def opened(self):
        self.until = self.clock.now() + self.silence

    def seek(self, position):
        self.position = position

    def poll(self, limit):
        if self.position >= self.count:
            return sw.Wait(1.0) if self.clock.now() < self.until else sw.END
        self.position += 1
        return [self.position - 1]


def test_a_list_is_sent_when_it_is_full_or_old_or_the_node_is_full():
    drive = Drive(Batches("n", 2, 5, key=lambda text: text[0], hold=3)).batch(["a1", "b1", "a2", 7], [3, 1, 2, 4])
    assert (drive.sleep(4.9).out["out"], drive.advance(9).promised) == ([["a1", "a2"]], 1)
    assert drive.sleep(0.1).times["out"] == [3, 1]
    assert drive.batch(["c", "d", "e"]).out["out"][1:] == [["b1"], ["c"]]
    assert [failure.item for failure in drive.failures] == [7]


def test_waits_grow_up_to_their_limit():
    drive = Drive(flaky(False, 4, attempts=5, max_delay=5)).batch([0, 1])
    assert drive.sleep(1 + 2 + 4 + 4.5).out["out"] == [1]
    assert drive.sleep(0.5).out["out"] == [1, 0]
    assert [event[0] for event in drive.events] == ["node.retrying"]


@both
@pytest.mark.parametrize(("errors", "calls"), [(OSError, 3), ((KeyError,), 1)])
def test_the_last_failure_leaves_by_error(awaited, errors, calls):
    node = flaky(awaited, 9, errors=errors)
    run = sw.Graph("g", Numbers(2, 0) >> node >> sw.Count("out"), node.error >> sw.Collect("bad")).run_to_end()
    assert [(each.item, each.error.args, each.time) for each in run["bad"].items] == [(0, (calls,), 0)]


@both
@pytest.mark.parametrize("policy", ["skip", "restart", "stop"])
def test_a_supervised_retry_that_fails_after_the_end_of_its_input_ends(awaited, policy):
    graph = sw.Graph("g", Numbers(4, 0) >> flaky(awaited, 9) >> sw.Collect("out"), supervise={"n": policy})
    assert graph.run_to_end()["out"].items == [1, 3]


def test_a_full_delay_makes_its_sender_wait_and_the_end_waits_too():
    class Now(sw.Step):
        def on_item(self, item):
            self.emit(self.out, self.clock.now())

    path = sw.Replay("in", range(50_000)) >> Delay("n", 10, hold=1) >> Now("now") >> sw.Collect("out")
    sent = Counter(sw.Graph("g", path).run_to_end()["out"].items)
    assert (min(sent), sent.total()) == (10, 50_000)
    assert max(sent.values()) < 5000


WAITING = [
    lambda wait: Delay("n", wait),
    lambda wait: flaky(False, 1, delay=wait, max_delay=wait),
    lambda wait: flaky(True, 1, delay=wait, max_delay=wait),
]


@pytest.mark.parametrize("make", [*WAITING, lambda wait: Batches("n", seconds=wait, key=int)])
def test_nothing_is_late_while_the_source_is_idle_and_another_goes_on(make):
    quiet, window = Numbers(20, 100), sw.Window("w", sw.count(), sw.Tumbling(seconds=2))
    quiet.idle_after = 2
    other = Numbers(50, 100)
    other.name = "other"
    run = sw.Graph("g", quiet >> make(30) >> window >> sw.Collect("out"), other >> window).run_to_end()
    assert sum(result.value for result in run["out"].items) == 70


@pytest.mark.parametrize("make", WAITING)
def test_waiting_items_hold_up_no_checkpoint_and_are_sent_after_a_resume(make, tmp_path):
    async def main():
        run = sw.Graph("g", Numbers(40) >> make(3600) >> sw.Collect("out")).start(store=sw.FolderStore(tmp_path))
        await until(lambda: run.status().state == "running" and run["n"].holds + len(run["out"].items) == 40)
        await run.checkpoint()
        assert run["n"].holds >= 20
        await run.stop()
        run = sw.Graph("g", Numbers(40) >> make(0.05) >> sw.Collect("out")).start(
            store=sw.FolderStore(tmp_path), resume=True
        )
        await until(lambda: run.status().state == "running")
        await run.drain()
        assert sorted(run["out"].items) == list(range(40))

    asyncio.run(main())


@pytest.mark.parametrize(
    "node", [Delay("n", 5), Batches("n", 3, 5, key=lambda n: n % 4, hold=6), Retry("n", lambda n: 1 / (n % 3))]
)
def test_the_node_checks_pass(node):
    assert check_logic(node, range(30), [float(n - n % 4 * 2) for n in range(30)], lag=3).out["out"]


@pytest.mark.parametrize(
    ("draw", "argument"),
    [
        (lambda: Batches("n"), "items"),
        (lambda: Batches("n", 5, hold=4), "hold"),
        (lambda: Delay("n", "5"), "seconds"),
        (lambda: Retry("n", int, backoff=0.5), "backoff"),
        (lambda: Retry("n", int, errors=OSError()), "errors"),
        (lambda: Retry("n", int, concurrency=2), "concurrency"),
    ],
)
def test_a_wrong_argument_is_named(draw, argument):
    with pytest.raises(GraphError, match=argument):
        draw()


@pytest.mark.parametrize("make", WAITING)
def test_a_drain_that_runs_out_of_time_counts_the_waiting_items(make):
    async def main():
        run = sw.Graph("g", Numbers(40) >> make(3600) >> sw.Collect("out")).start()
        await until(lambda: run.status().state == "running" and run["n"].holds + len(run["out"].items) == 40)
        drained = await run.drain(0.1)
        assert (drained.dropped, drained.held_by[0]) == ({"n": 40 - len(run["out"].items)}, "n")

    asyncio.run(main())


def test_a_drain_is_expected_to_wait_for_the_last_item_of_a_delay_also_after_others_have_left():
    async def each_second():
        for n in range(20):
            yield n
            await asyncio.sleep(1)
        await asyncio.sleep(3600)

    async def main():
        run = sw.Graph("g", sw.Replay("in", each_second()) >> Delay("later", 30) >> sw.Count("out")).start()
        await asyncio.sleep(25.5)
        for now in range(25, 45):  # the last item came at second 19, and the first leaves at second 30
            assert run.status().to_drain.seconds == pytest.approx(49 - now - 0.5, abs=0.2)
            await asyncio.sleep(1)
        await run.stop()

    run_virtual(main())
