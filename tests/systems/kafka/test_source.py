"""The source reads what a real broker has, in all formats, and in bounded memory."""

import asyncio
import json
from dataclasses import dataclass
from datetime import UTC, datetime

import pytest
from confluent_kafka import Producer
from confluent_kafka.schema_registry import SchemaRegistryClient
from confluent_kafka.schema_registry.json_schema import JSONDeserializer, JSONSerializer
from confluent_kafka.serialization import SerializationContext

import streamweave_lab as sw
from streamweave_lab import connectors as c
from streamweave_lab.connectors.kafka.reading import reader
from streamweave_lab.errors import GraphError
from tests.systems.kafka.reading import followed, graph_of, read, source_of, spread
from tests.waiting import until


@dataclass
class Order:
    id: int
    at: datetime


def test_one_line_follows_a_topic(kafka):
    topic = spread(kafka, [{"n": 1}], 1)

    async def main():
        run = sw.Graph("g", c.Kafka("in", kafka.address, topic) >> sw.Collect("all")).start()
        await until(lambda: run["all"].items, during=run)
        kafka.produce(topic, [{"n": 2}])
        await until(lambda: len(run["all"].items) == 2, during=run)
        assert (await run.drain()).complete
        assert run["all"].items == [{"n": 1}, {"n": 2}]

    asyncio.run(main())


@pytest.mark.long
def test_it_keeps_the_promises_of_a_source(kafka):
    topics = [spread(kafka, range(12), 2), spread(kafka, range(12, 15), 1)]
    assert sorted(sw.testing.check_source(lambda: source_of(kafka, topics, follow=False))) == list(range(15))


def test_types_and_the_name_of_the_time_work_as_for_files(kafka):
    topic = spread(kafka, [{"id": 7, "at": "2024-03-01T12:00:00Z"}], 1)
    assert read(kafka, topic, types=Order, time="at") == [Order(7, datetime(2024, 3, 1, 12, tzinfo=UTC))]


def test_an_envelope_has_all_that_kafka_knows_and_a_tombstone_has_no_value(kafka):
    topic = kafka.create_topic(partitions=2)
    kafka.produce(topic, ["é".encode(), None], partition=1, key=b"k", headers={"trace": b"1"}, timestamp=5500)
    assert read(kafka, topic, envelope=True, format="text") == [
        c.Message("é", topic, 0, b"k", {"trace": b"1"}, 5.5, 1),
        c.Message(None, topic, 1, b"k", {"trace": b"1"}, 5.5, 1),
    ]


def test_undecodable_oversize_and_empty_messages_leave_by_error_with_their_place(kafka):
    topic = spread(kafka, [1, b"{oops", "x" * 200, None, b"", 2], 1)
    source = source_of(kafka, topic, follow=False, max_bytes=100)
    run = sw.Graph("g", source >> sw.Collect("all"), source.error >> sw.Collect("bad")).run_to_end()
    assert run["all"].items == [1, 2]
    reasons = ["not JSON", "max_bytes", "envelope=True", "not JSON"]
    for offset, (bad, reason) in enumerate(zip(run["bad"].items, reasons, strict=True), 1):
        assert f"{topic}, partition 0, position {offset}" in str(bad.error)
        assert reason in str(bad.error)


def test_the_deserializer_of_a_schema_registry_is_a_format(kafka):
    topic, registry = kafka.create_topic(), SchemaRegistryClient.new_client({"url": "mock://"})
    schema = json.dumps({"title": "Order", "type": "object", "properties": {"id": {"type": "integer"}}})
    kafka.produce(topic, [JSONSerializer(schema, registry)({"id": 7}, SerializationContext(topic, "value"))])
    assert read(kafka, topic, format=JSONDeserializer(None, schema_registry_client=registry)) == [{"id": 7}]


def test_only_committed_messages_are_read_and_a_bounded_source_ends_before_an_open_transaction(kafka):
    topic = kafka.create_topic()
    producer = Producer(kafka.settings(transactional_id=topic))
    producer.init_transactions(60)
    for value, end in ((b"1", "commit"), (b"2", "abort"), (b"3", "commit"), (b"4", None)):
        producer.begin_transaction()
        producer.produce(topic, value)
        producer.flush()
        if end:
            getattr(producer, f"{end}_transaction")(60)
    assert read(kafka, topic) == [1, 3]
    producer.commit_transaction(60)
    # The log now ends in the marker of that transaction, which no message follows.
    assert followed(graph_of(kafka, topic), 3)["all"].items == [1, 3, 4]
    assert read(kafka, topic) == [1, 3, 4]


def test_partitions_that_wait_are_not_fetched_without_bound_and_lose_nothing(kafka, monkeypatch):
    monkeypatch.setattr(reader, "_MAX_BUFFER_BYTES", 200_000)
    topic = kafka.create_topic(partitions=2)
    kafka.produce(topic, range(30_000), partition=0)
    source = source_of(kafka, topic)
    source.opened()
    reading, got = source.reader(), []
    for name in reading.fetch_split_names():
        reading.add(name, None)
    waiting = None
    while waiting is None or not waiting.buffer or waiting.is_fetching:
        reading.read([f"{topic}/1"], 1000, 0.02)
        waiting = reading._partitions[topic, 0]
    assert len(waiting.buffer) < 10_000
    while len(got) < 30_000:
        got += [item for chunk in reading.read([f"{topic}/0"], 1000, 0.05) for item in chunk.items]
    assert got == list(range(30_000))
    reading.close()
    source.closed()


def test_a_full_queue_of_the_client_stops_the_fetching_only_for_a_moment(kafka):
    """With librdkafka's default, each of these sixty fetches would be followed by a second's pause."""
    topic = kafka.create_topic()
    producer = Producer(kafka.settings(batch_num_messages=10))
    for n in range(600):
        producer.produce(topic, b"%d" % n)
    producer.flush()
    server = c.KafkaServer(address=kafka.address, options={"queued.min.messages": 1, "max.partition.fetch.bytes": 1})
    graph = sw.Graph("g", c.Kafka("in", server, topic) >> sw.Collect("all"))
    assert followed(graph, 600)["all"].items == list(range(600))  # which gives up after 30 s


def test_behind_a_slow_step_the_lag_of_each_partition_shows_and_a_drain_leaves_the_rest(kafka):
    async def slowly(item):
        await asyncio.sleep(0.01)
        return item

    topic = kafka.create_topic(partitions=2)
    kafka.produce(topic, range(20_000), partition=0, timestamp=1000)
    slow = sw.MapAsync("slow", slowly, concurrency=1)

    async def main():
        run = sw.Graph("g", source_of(kafka, topic) >> slow >> sw.Collect("all")).start()
        await until(lambda: len(run["all"].items) > 5, during=run)
        splits = {each.name: each for each in run.status().node("in").splits.listed}
        assert splits[f"{topic}/0"].backlog + splits[f"{topic}/0"].items == 20_000
        assert splits[f"{topic}/1"].backlog == 0
        assert (await run.drain()).complete
        assert run["all"].items == list(range(len(run["all"].items)))
        assert len(run["all"].items) < 1000

    asyncio.run(main())


@pytest.mark.parametrize(
    ("arguments", "said"),
    [
        ({"topics": "a,b"}, "give one name, or a list"),
        ({"topics": "^orders.*"}, "letters, digits"),
        ({"topics": []}, "give one name, or a list"),
        ({"topics": None}, "not None"),
        ({"start": "newest"}, '"earliest", "latest", a time'),
        ({"start": "2024-03-01T12:00"}, "with a zone"),
        ({"group": ""}, "consumer group"),
        ({"server": "https://broker/path"}, '"host:port"'),
    ],
)
def test_a_wrong_argument_is_named_when_the_source_is_drawn(arguments, said):
    with pytest.raises(GraphError, match=said):
        c.Kafka("in", **{"server": "localhost:9092", "topics": "orders", **arguments})
