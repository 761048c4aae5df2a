"""Each partition has its own event time, on one loop, on shards and on workers."""

import asyncio

import pytest

import streamweave_lab as sw
from streamweave_lab import connectors as c
from tests.systems.kafka.reading import source_of, spread
from tests.waiting import until


def windows_of(source):
    return sw.Graph("g", source >> sw.Window("sums", sw.count(), sw.Tumbling(seconds=1000)) >> sw.Collect("all"))


def counts(run):
    return [each.value for each in run["all"].items]


@pytest.mark.parametrize("shards", [None, 3])
def test_a_backlog_in_four_ordered_partitions_gives_no_late_item(kafka, shards):
    topic = spread(kafka, range(60_000), 4)
    graph = windows_of(source_of(kafka, topic, follow=False, time=float, idle_after=0.01))
    run = graph.run_to_end() if shards is None else graph.run_to_end(shards=shards)
    assert counts(run) == [1000] * 60
    assert run.status().node("sums").late == 0


def test_windows_close_on_workers_that_have_more_shards_than_there_are_partitions(kafka):
    topic = spread(kafka, range(3500), 2)

    async def main():
        run = windows_of(source_of(kafka, topic, time=float)).start(workers=2, shards=4)
        try:
            await run.started()
            await until(lambda: sum(run.status().node("all").items_in.values()) == 3, during=run)
            assert (await run.drain()).complete
            assert sorted(counts(run)) == [500, 1000, 1000, 1000]
        finally:
            await run.stop()

    asyncio.run(main())


def test_a_partition_that_never_had_a_message_becomes_idle(kafka):
    topic = kafka.create_topic(partitions=2)
    kafka.produce(topic, range(2500), partition=0)

    async def main():
        run = windows_of(source_of(kafka, topic, time=float, idle_after=0.2)).start()
        await until(lambda: counts(run) == [1000, 1000], during=run)
        await run.stop()

    asyncio.run(main())


def test_the_partitions_of_a_topic_are_dealt_evenly_and_by_their_names_alone():
    source = c.Kafka("in", "localhost:9092", "orders")
    assert [source.shard_of(f"orders/{number}", 3) for number in range(6)] == [1, 2, 0, 1, 2, 0]
