"""A running Call reports its items and its waits, and continues after a Retry-After."""

import asyncio
import threading
from collections import Counter

import pytest

import streamweave_lab as sw
from streamweave_lab.testing.loop import run_virtual
from tests.operators.calls.services import Service, busy, ended, job, told

pytestmark = pytest.mark.filterwarnings("ignore:.*makes no call for")


def seen_after(seconds, graph):
    """Return the status of the Call, and the text of its state."""

    async def main():
        run = graph.start()
        await asyncio.sleep(seconds)
        seen = run.status().node("call"), repr(await run.state_of("call"))
        await run.stop()
        assert run.status().node("call").limited_by is None
        return seen

    return run_virtual(main())


def test_each_item_is_listed_by_what_it_waits_for():
    service = Service(lambda: 100 if service.arguments[-1] == 2 else 0.1, lambda n, _: n == 0 and busy())
    node, state = seen_after(5, job(service.ask, range(4), attempts=2, delay=50))
    stages = ("waiting for another attempt", "done, and waiting to leave", "in a call", "waiting for a call")
    assert [f"{stage} = 1 item: [{n}]" in state for n, stage in enumerate(stages)] == [True] * 4
    assert (node.held, node.slots_used, node.limited_by) == (4, 1, None)


@pytest.mark.parametrize(
    ("error", "batch", "why"),
    [
        (busy(retry_after=40), None, "it waits 35 s for its server's Retry-After"),
        (busy(), None, "it waits to try failed calls again"),
        (busy(), 4, "it waits to try failed calls again"),
    ],
)
def test_a_node_that_waits_says_for_what(error, batch, why):
    node, _ = seen_after(5.5, job(Service(0, lambda *_: error).ask, range(8), attempts=2, delay=50, batch=batch))
    assert (node.limited_by, node.slots_used) == (why, 0)


def test_after_a_retry_after_the_calls_begin_with_one_and_double_each_round():
    service = Service(1, lambda n, attempt: n < 8 and attempt == 1 and busy(retry_after=3))
    ended(job(service.ask, range(23), attempts=2, concurrency=8))
    assert [*Counter(round(time - service.times[8]) for time in service.times[8:]).values()] == [1, 2, 4, 8, 8]


def test_a_shorter_retry_after_does_not_end_a_longer_one():
    service = Service(1, lambda n, attempt: attempt == 1 and busy(retry_after=n))
    ended(job(service.ask, [4, 2], attempts=2, concurrency=2))
    assert service.times[2] - service.times[0] == pytest.approx(5)


@pytest.mark.parametrize(("waits", "loud", "quiet"), [([5], 0, 0), ([6, 12], 1, 1), ([6, 13], 2, 0)])
def test_a_wait_over_5_s_is_announced_and_again_only_if_it_has_more_than_doubled(waits, loud, quiet):
    run = ended(job(Service(0, lambda n, _: busy(retry_after=n)).ask, waits))
    assert (len(told(run, "call.waiting")), len(told(run, "node.retrying"))) == (loud, quiet)


def test_calls_go_on_for_about_1000_items_behind_one_that_waits_for_a_retry():
    service = Service(0, lambda n, attempt: n == 0 and attempt == 1 and busy())
    assert ended(job(service.ask, range(1500), attempts=2, delay=3, batch=None))["out"].items == [*range(1500)]
    assert 1000 <= service.arguments.index(0, 1) <= 1100


def test_the_wait_for_a_full_batch_counts_from_its_first_item():
    service = Service(0)
    ended(job(service.ask, range(7), every=1, batch=5, wait=2.5))
    assert service.arguments == [[0, 1, 2], [3, 4, 5], [6]]


def test_the_last_batch_does_not_wait_for_more_items():
    service = Service(0)
    ended(job(service.ask, range(7), batch=5, wait=100))
    assert service.times[-1] < 1


def test_a_tuned_size_of_batches_applies_from_the_next_call():
    async def main():
        run = job(service.ask, range(16), batch=2).start()
        await asyncio.sleep(1.5)
        await run.tune("call", batch=4)
        await run.done()

    service = Service(1)
    run_virtual(main())
    assert [*map(len, service.arguments)] == [2, 2, 4, 4, 4]


def test_a_retry_that_comes_due_in_a_pause_waits_for_its_end():
    async def main():
        run = job(service.ask, [1], attempts=2, delay=2).start()
        await asyncio.sleep(1)
        await run.pause()
        await asyncio.sleep(9)
        await run.resume()
        await run.done()

    service = Service(0, lambda _, attempt: attempt == 1 and busy())
    run_virtual(main())
    assert service.times == pytest.approx([0, 10], abs=0.1)


def test_one_thread_makes_all_calls_that_follow_each_other_so_that_it_can_keep_a_session():
    assert len({*ended(job(lambda _: threading.current_thread(), range(5)))["out"].items}) == 1


def test_a_retry_after_replaces_a_longer_delay():
    service = Service(0, lambda _, attempt: attempt == 1 and busy(retry_after=3))
    ended(job(service.ask, [1], attempts=2, delay=50))
    assert service.times[1] - service.times[0] == pytest.approx(3)


@pytest.mark.parametrize(("delay", "seconds"), [(4, 3), (600, 0)])
def test_a_checkpoint_waits_for_a_near_retry_and_passes_a_far_one(delay, seconds, tmp_path):
    async def main():
        run = job(service.ask, range(3), attempts=2, delay=delay).start(store=tmp_path / "state.db")
        await asyncio.sleep(1)
        began = asyncio.get_running_loop().time()
        await run.checkpoint()
        took = asyncio.get_running_loop().time() - began
        await run.done()
        return took, run["out"].items

    service = Service(0, lambda n, attempt: n == 0 and attempt == 1 and busy())
    assert run_virtual(main()) == (pytest.approx(seconds, abs=0.6), [0, 1, 2])


class Prices(sw.Config):
    factor: int = 2


@pytest.mark.filterwarnings("ignore:.*has kept")
@pytest.mark.parametrize("factor", [2, 3])
def test_a_resume_says_if_kept_results_are_of_other_settings(factor, tmp_path):
    async def priced(n, config):
        return await service.ask(n) * config.factor

    async def main():
        graph = job(priced, [1, 10], attempts=2, delay=600, config=Prices)
        run = graph.start(config=Prices(), store=tmp_path / "state.db")
        await asyncio.sleep(2)
        await run.suspend()
        run = graph.start(config=Prices(factor=factor), store=tmp_path / "state.db", resume=True)
        await run.done()
        return run

    service = Service(0, lambda n, attempt: n == 1 and attempt == 1 and busy())
    run = run_virtual(main())
    assert (run["out"].items[0], service.attempts["1"]) == (factor, 2)
    assert ["its old settings" in text for text in told(run, "call.old_results")] == [True] * (factor != 2)
