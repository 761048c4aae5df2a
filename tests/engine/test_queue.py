"""A Queue feeds a run, and accounts for every item that it has accepted."""

import asyncio
from contextlib import suppress
from functools import wraps
from itertools import count

import pytest

import streamweave_lab as sw
from streamweave_lab.errors import GraphError, QueueClosedError, QueueFullError, RunFailedError
from tests.waiting import until


def on_a_loop(test):
    @wraps(test)
    def run(**arguments):
        asyncio.run(asyncio.wait_for(test(**arguments), 60))

    return run


def fed(*items, **options):
    queue = sw.Queue("in", **options)
    for item in items:
        queue.put_nowait(item)
    return queue, sw.Graph("fed", queue >> sw.Collect("all"))


async def waiting_put(queue, item):
    task = asyncio.create_task(queue.put(item))
    await asyncio.sleep(0)
    assert not task.done()
    return task


class Unopenable(sw.Step):
    def opened(self):
        raise OSError("no")

    def on_item(self, item):
        self.emit(self.out, item)


def test_a_closed_queue_runs_to_its_end_and_an_open_one_is_refused():
    queue, graph = fed(1, 2, size=2)
    with pytest.raises(QueueFullError):
        queue.put_nowait(3)
    queue.close()
    assert graph.run_to_end()["all"].items == [1, 2]
    with pytest.raises(RunFailedError, match=r"close\(\)"):
        graph.run_to_end()


@pytest.mark.parametrize("options", [{"size": 0}, {"size": 1.5}, {"size": None}, {"lag": -1}, {"time": 5}])
def test_a_bad_option_is_named(options):
    with pytest.raises(GraphError, match=next(iter(options))):
        fed(**options)


@on_a_loop
async def test_workers_and_shards_are_refused():
    with pytest.raises(GraphError, match="workers="):
        fed()[1].start(workers=2)
    with pytest.raises(GraphError, match="shards="):
        fed()[1].run_to_end(shards=2)


@on_a_loop
async def test_waiting_puts_keep_their_order_and_a_cancelled_one_adds_nothing():
    queue, graph = fed(0, size=1)
    puts = [await waiting_put(queue, n) for n in range(1, 5)]
    puts[0].cancel()
    run = graph.start()
    await asyncio.wait(puts)
    queue.close()
    await run.done()
    assert run["all"].items == [0, 2, 3, 4]


@pytest.mark.parametrize(("verb", "items", "dropped"), [("drain", [1, 2], {}), ("stop", [], {"in": 2})])
@on_a_loop
async def test_the_end_accounts_for_accepted_items_and_refuses_waiting_puts(verb, items, dropped):
    queue, graph = fed(1, 2, size=2)
    run = graph.start()
    await run.pause()
    puts = [await waiting_put(queue, n) for n in (3, 4)]
    assert (await getattr(run, verb)()).dropped == dropped
    assert run["all"].items == items
    for put in (*puts, queue.put(5)):
        with pytest.raises(QueueClosedError):
            await put


@pytest.mark.parametrize("verb", ["suspend", "checkpoint"])
@pytest.mark.parametrize("item", [(1, 2), {1: 0, 2: 0}.keys()], ids=["storable", "not storable"])
@on_a_loop
async def test_a_resumed_run_has_each_item_from_before_the_checkpoint_once(tmp_path, verb, item):
    def started():
        queue = sw.Queue("in", size=20_000)
        graph = sw.Graph("fed", queue >> sw.Map("len", len) >> sw.Count("all"))
        return queue, graph.start(store=sw.FolderStore(tmp_path), resume=True)

    queue, run = started()
    for _ in range(20_000):
        queue.put_nowait(item)
    assert (await getattr(run, verb)()).committed
    await run.stop()
    queue, run = started()
    await queue.put(item)
    await run.drain()
    assert run["all"].count == run["in"].position == 20_001


@on_a_loop
async def test_a_cell_that_is_run_again_feeds_its_own_run():
    queue, graph = fed("old")
    runs = [graph.start()]
    for word in ("new", "newer"):
        runs.append(graph.start())
        await queue.put(word)
        queue.close()
        await runs[-1].done()
    assert [run["all"].items for run in runs] == [["old"], ["new"], ["newer"]]


@on_a_loop
async def test_a_run_that_cannot_start_hands_its_items_on():
    queue, graph = fed(1)
    broken = sw.Graph("fed", queue >> Unopenable("no") >> sw.Collect("all"))
    with pytest.raises(RunFailedError):
        broken.start()
    run = graph.start()
    with pytest.raises(RunFailedError):
        broken.start()
    await queue.put(2)
    with pytest.raises(GraphError, match="'fed'"):
        sw.Graph("other", queue >> sw.Collect("all")).start()
    await run.drain()
    assert run["all"].items == [1, 2]


@pytest.mark.parametrize("host", ["loop", "thread"])
@pytest.mark.parametrize("verb", ["drain", "stop"])
@on_a_loop
async def test_items_from_other_threads_and_loops_are_all_accounted_for(host, verb):
    queue, accepted, seen = sw.Queue("in", size=5), [], []
    run = sw.Graph("fed", queue >> sw.ForEach("all", seen.append)).start(host=host)

    async def feed(first):
        with suppress(QueueClosedError):
            for n in count(first, 3):
                await queue.put(n)
                accepted.append(n)

    feeding = asyncio.gather(*(asyncio.to_thread(asyncio.run, feed(n)) for n in range(3)))
    await until(lambda: len(seen) >= 200, every=0.001)
    dropped = sum((await getattr(run, verb)()).dropped.values())
    await feeding
    assert len(seen) == len(set(seen)) == len(accepted) - dropped
    assert verb == "stop" or not dropped
