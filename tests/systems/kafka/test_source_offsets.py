"""The source begins and continues at the right offsets, reports those that are gone, and moves nobody else's."""

import asyncio
import time
from datetime import UTC, datetime
from warnings import catch_warnings

import pytest
from confluent_kafka import Consumer, ConsumerGroupTopicPartitions, Producer, TopicPartition

import streamweave_lab as sw
from streamweave_lab import connectors as c
from streamweave_lab.connectors.kafka.reading import group
from streamweave_lab.errors import GapError, RunFailedError
from streamweave_lab.testing.loop import run_virtual
from tests.systems.kafka.reading import followed, graph_of, has_caught_up, read, said, source_of, spread
from tests.waiting import until, wait_until


@pytest.fixture
def store(tmp_path):
    return sw.SqliteStore(tmp_path / "state.db")


def offsets_of(kafka, group):
    admin = kafka.admin()
    answer = admin.list_consumer_group_offsets([ConsumerGroupTopicPartitions(group)])[group].result(60)
    return {each.partition: each.offset for each in answer.topic_partitions}


def slow_graph_of(kafka, topic, pause=0.1):
    async def slowly(item):
        await asyncio.sleep(pause)
        return item

    source = source_of(kafka, topic, follow=False)
    return sw.Graph("g", source >> sw.MapAsync("slow", slowly, concurrency=1) >> sw.Collect("all"))


def suspended_early(graph, **options):
    async def main():
        run = graph.start(**options)
        # In virtual time, the broker may take hours.
        await until(lambda: len(run["all"].items) >= 7, every=0.1, clock=time.monotonic)
        await run.suspend()
        return run["all"].items

    return run_virtual(main())


def test_a_time_starts_each_partition_at_its_first_message_since_then(kafka):
    topic = kafka.create_topic(partitions=2)
    for second in (10, 20, 30):
        kafka.produce(topic, [second], partition=0, timestamp=second * 1000)
    kafka.produce(topic, [5], partition=1, timestamp=5000)
    assert read(kafka, topic, start=datetime.fromtimestamp(20, UTC)) == [20, 30]
    assert read(kafka, topic, start="1970-01-01T00:00:21Z") == [30]
    assert read(kafka, topic, start=99) == read(kafka, topic, start="latest") == []


@pytest.mark.long
def test_a_bounded_source_keeps_its_end_over_a_resume_on_another_number_of_shards(kafka, store):
    topic = spread(kafka, range(300), 3)
    assert len(suspended_early(slow_graph_of(kafka, topic), store=store)) < 300
    kafka.grow_topic(topic, 4)
    for number in range(4):
        kafka.produce(topic, [-1], partition=number)

    async def main():
        run = slow_graph_of(kafka, topic, pause=0).start(store=store, resume=True, workers=2, shards=4)
        try:
            await asyncio.wait_for(run.done(), 120)
            assert sorted(run["all"].items) == list(range(300))
        finally:
            await run.stop()

    asyncio.run(main())


def test_a_resume_between_offsets_with_holes_repeats_and_skips_nothing(kafka, store):
    topic = kafka.create_topic()
    producer = Producer(kafka.settings(transactional_id=topic))
    producer.init_transactions(60)
    for first in (0, 2, 4, 6):
        producer.begin_transaction()
        for n in range(first, 200 if first == 6 else first + 2):
            producer.produce(topic, b"%d" % n)
        producer.commit_transaction(60)
    followed(graph_of(kafka, topic), 200)  # the broker writes the last marker a moment later
    sent = len(suspended_early(slow_graph_of(kafka, topic), store=store))
    assert 6 < sent < 200
    kafka.delete_before(topic, sent + 3)
    assert slow_graph_of(kafka, topic).run_to_end(store=store, resume=True)["all"].items == list(range(200))


def test_a_new_partition_is_read_from_its_beginning_although_the_start_is_the_latest(kafka, store):
    topic = spread(kafka, ["old"], 1)
    graph = graph_of(kafka, topic, start="latest")

    async def main():
        run = graph.start(store=store)
        await until(lambda: has_caught_up(run), during=run)
        kafka.grow_topic(topic, 2)
        kafka.produce(topic, ["while running"], partition=1)
        await until(lambda: run["all"].items, during=run)
        await run.suspend()

    asyncio.run(main())
    kafka.grow_topic(topic, 3)
    kafka.produce(topic, ["while suspended"], partition=2)
    assert followed(graph, 2, store=store, resume=True)["all"].items == ["while running", "while suspended"]


def test_with_the_latest_a_crash_before_the_first_item_loses_nothing(kafka, store):
    topic = spread(kafka, ["old", "old"], 2)
    graph = graph_of(kafka, topic, start="latest")

    async def main():
        run = graph.start(store=store, checkpoint_every="1h")
        await until(lambda: run.status().checkpoint.committed > 1, during=run)
        await run.stop()

    asyncio.run(main())
    kafka.produce(topic, ["meanwhile"], partition=1)
    assert followed(graph, 1, store=store, resume=True)["all"].items == ["meanwhile"]


def test_a_saved_offset_that_retention_has_removed_is_a_gap(kafka, store):
    topic = spread(kafka, range(3), 1)
    followed(graph_of(kafka, topic), 3, store=store)
    kafka.produce(topic, range(3, 10))
    kafka.delete_before(topic, 8)
    with pytest.raises(RunFailedError, match=f"offsets 3 to 7 of partition 0 of .*{topic}.*on_gap") as failure:
        graph_of(kafka, topic).run_to_end(store=store, resume=True)
    assert isinstance(failure.value.__cause__, GapError)

    run = followed(graph_of(kafka, topic, on_gap="continue"), 5, store=store, resume=True)
    assert run["all"].items == [0, 1, 2, 8, 9]
    assert len(said(run, "source.gap")) == 1


def test_a_partition_that_retention_has_emptied_ends_and_has_no_backlog(kafka):
    topic = spread(kafka, range(5), 1)
    kafka.delete_before(topic, 5)
    assert read(kafka, topic) == followed(graph_of(kafka, topic), 0)["all"].items == []


def test_a_topic_that_was_made_again_is_reported_although_it_has_the_saved_offset(kafka, store):
    topic = spread(kafka, ["a", "b"], 1)
    followed(graph_of(kafka, topic), 2, store=store)
    kafka.delete_topic(topic)
    kafka.produce(kafka.create_topic(topic), ["x", "y", "z"])
    with pytest.raises(RunFailedError, match="deleted and made again"):
        graph_of(kafka, topic).run_to_end(store=store, resume=True)
    run = followed(graph_of(kafka, topic, on_gap="continue"), 5, store=store, resume=True)
    assert run["all"].items == ["a", "b", "x", "y", "z"]


@pytest.mark.parametrize(("is_made_again", "reason"), [(True, "made again|has no topic"), (False, "has no topic")])
def test_a_topic_that_is_deleted_under_a_run_fails_it(kafka, is_made_again, reason):
    topic = spread(kafka, ["a"], 1)

    async def main():
        run = graph_of(kafka, topic).start()
        await until(lambda: run["all"].items, during=run)
        kafka.delete_topic(topic)
        if is_made_again:
            kafka.create_topic(topic)
        with pytest.raises(RunFailedError, match=reason):
            await asyncio.wait_for(run.done(), 30)

    asyncio.run(main())


def test_looking_at_a_topic_commits_nothing(kafka, store):
    followed(graph_of(kafka, spread(kafka, range(3), 1)), 3, store=store)
    assert offsets_of(kafka, "streamweave") == {}


def test_a_group_shows_the_offsets_of_checkpoints_and_never_decides_where_to_begin(kafka, store):
    topic = spread(kafka, range(5), 2)
    graph = graph_of(kafka, topic, group=topic)

    async def main():
        run = graph.start(store=store)
        await until(lambda: len(run["all"].items) == 5, during=run)
        await run.checkpoint()
        await until(lambda: offsets_of(kafka, topic) == {0: 3, 1: 2}, during=run)
        kafka.produce(topic, [5], partition=1)
        await until(lambda: len(run["all"].items) == 6, during=run)
        assert offsets_of(kafka, topic) == {0: 3, 1: 2}
        await run.suspend()

    asyncio.run(main())
    assert offsets_of(kafka, topic) == {0: 3, 1: 3}
    assert len(read(kafka, topic, group=topic)) == 6


def test_the_offsets_of_a_group_that_has_members_are_left_alone(kafka, store):
    topic = spread(kafka, range(3), 1)

    async def main():
        run = graph_of(kafka, topic, group=topic).start(store=store)
        await until(lambda: len(run["all"].items) == 3, during=run)
        await run.checkpoint()
        await until(lambda: said(run, "source.commit_failed"), during=run)
        await run.suspend()
        return run

    with Consumer(kafka.settings(group_id=topic, enable_auto_commit=False, auto_offset_reset="earliest")) as other:
        other.subscribe([topic])
        assert other.poll(60) is not None
        other.commit(offsets=[TopicPartition(topic, 0, 1)], asynchronous=False)
        run = asyncio.run(main())
        assert offsets_of(kafka, topic) == {0: 1}
    (warning,) = said(run, "source.commit_failed")
    assert "it has members" in warning


def commit_as_another(kafka, group, topic, offset, partition=0):
    with Consumer(kafka.settings(group_id=group, enable_auto_commit=False)) as other:
        other.committed([TopicPartition(topic, partition)], 60)  # makes this client find the coordinator
        other.commit(offsets=[TopicPartition(topic, partition, offset)], asynchronous=False)


def refusals(kafka, topic, **options):
    """Read the topic to its end, in a group of the same name."""
    graph = graph_of(kafka, topic, group=topic, follow=False)
    with catch_warnings(action="ignore"):
        return said(graph.run_to_end(**options), "source.commit_failed")


def test_the_offsets_of_a_reader_that_is_down_are_left_alone_in_all_partitions_also_by_a_resume(kafka, store):
    topic = spread(kafka, range(6), 2)
    commit_as_another(kafka, topic, topic, 1)
    for options in ({"store": store}, {"store": store, "resume": True}, {"store": store}, {"shards": 2}):
        assert f"group {topic!r}: another reader would continue" in refusals(kafka, topic, **options)[0]
        assert offsets_of(kafka, topic) == {0: 1}


def test_our_own_group_is_no_alarm_in_a_later_run_until_another_reader_uses_it(kafka, store):
    topic = spread(kafka, range(4), 2)
    commit_as_another(kafka, topic, other := kafka.create_topic(), 0)  # offsets of other topics do not matter
    for number, options in enumerate([{"store": store}, {"shards": 2}, {"store": store}], 3):
        kafka.produce(topic, [other], partition=1)
        assert (refusals(kafka, topic, **options), offsets_of(kafka, topic)[1]) == ([], number)
    commit_as_another(kafka, topic, topic, 1, partition=1)
    assert (len(refusals(kafka, topic, store=store, resume=True)), offsets_of(kafka, topic)[1]) == (1, 1)


@pytest.mark.parametrize("resume", [True, False])
def test_a_group_that_an_earlier_release_has_written_is_ours(kafka, store, monkeypatch, resume):
    topic, snapshot = spread(kafka, range(4), 2), c.Kafka.snapshot
    with monkeypatch.context() as earlier:
        earlier.setattr(group, "_OWN_METADATA", "")
        earlier.setattr(c.Kafka, "snapshot", lambda self: dict(list(snapshot(self).items())[:-1]))
        followed(graph_of(kafka, topic, group=topic), 4, store=store)
    kafka.produce(topic, [4], partition=1)
    with catch_warnings(action="ignore"):
        run = followed(graph_of(kafka, topic, group=topic), 5, store=store, resume=resume)
    assert (said(run, "source.commit_failed"), offsets_of(kafka, topic)) == ([], {0: 2, 1: 3})
    assert refusals(kafka, topic) == []


def test_a_log_that_has_lost_its_end_is_a_gap(kafka):
    """That needs a replica which has missed messages. Here the checkpoint is ahead instead."""
    topic = spread(kafka, range(3), 1)
    source = source_of(kafka, topic)
    source.opened()
    reader = source.reader()
    reader.add(*reader.fetch_split_names(), None)
    _, topic_id, _ = reader.read([], 10, 0)[0].position
    reader.remove(f"{topic}/0")
    reader.add(f"{topic}/0", [9, topic_id, None])
    gaps = wait_until(lambda: [chunk for chunk in reader.read([f"{topic}/0"], 10, 0.05) if chunk.gap])
    reader.close()
    source.closed()
    assert "cut back from offset 9 or later, and now ends at 3" in gaps[0].gap
    assert gaps[0].position == [3, topic_id, None]
