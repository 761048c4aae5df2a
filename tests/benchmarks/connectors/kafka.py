"""`Kafka` and `KafkaTopic` in whole runs, against bare loops on confluent-kafka. The broker is on the same machine.

The reading loop assigns all partitions, takes 500 messages a call, looks at the error of each, decodes its value
with msgspec, and counts. It has the short `fetch.queue.backoff.ms` without which it would pause for seconds.

The writing loop encodes with msgspec, gives each message a key, polls every 500 messages, and flushes at the end. Its
producer is idempotent and reports only failures. The transactional loop commits every 100,000 messages.

Both are also measured with the module `json` in the place of msgspec, as most programs are written.

Times include connecting, and for our nodes the start and the end of the run.
"""

from __future__ import annotations

import json
import sys
from functools import partial
from typing import Any

import msgspec
from confluent_kafka import OFFSET_BEGINNING, Consumer, Producer, TopicPartition

import streamweave_lab as sw
from streamweave_lab import connectors as c
from tests.benchmarks.connectors.streams import Seconds, compared, in_turns, ratios, readings, whole_run
from tests.benchmarks.report import Result, alone, answer, sized, told
from tests.systems.servers.kafka import KafkaBroker

MESSAGES = sized(1_000_000, quick=200_000)
PARTITIONS = 4
BATCH = 500
"""Of 500, 2,000 and 10,000 this reads fastest, because it never starts the garbage collector."""
TRANSACTION = 100_000
WITH_JSON = "a bare loop with json"
READS = {"Kafka": "a bare loop", "Kafka with a store": "a bare loop"}
WRITES = {
    "KafkaTopic": "a bare loop",
    "KafkaTopic with a store": "a bare loop",
    "KafkaTopic, effectively once": "a bare loop with transactions",
}

Items = list[dict[str, Any]]
_DECODE, _ENCODE = msgspec.json.Decoder().decode, msgspec.json.Encoder().encode


def _bare_read(broker: KafkaBroker, topic: str, decode: Any = _DECODE) -> int:
    consumer = Consumer(broker.settings(group_id="bare", enable_auto_commit=False, fetch_queue_backoff_ms=10))
    consumer.list_topics(topic, 60)  # or the client may wait a second for its timer
    consumer.assign([TopicPartition(topic, number, OFFSET_BEGINNING) for number in range(PARTITIONS)])
    count = 0
    while count < MESSAGES:
        for message in consumer.consume(min(BATCH, MESSAGES - count), 0.1):
            if message.error() is not None:
                raise RuntimeError(message.error())
            decode(message.value())
            count += 1
    consumer.close()
    return count


def _read(broker: KafkaBroker, topic: str, *, has_store: bool = False) -> int:
    path = c.Kafka("in", broker.address, topic, follow=False) >> sw.Count("all")
    return whole_run(path, has_store=has_store)["all"].count


def bare_write(
    broker: KafkaBroker, topic: str, items: Items, *, transactions: bool = False, encode: Any = _ENCODE
) -> None:
    failures: list[object] = []
    settings = broker.settings(enable_idempotence=True, partitioner="murmur2_random", delivery_report_only_error=True)
    settings["on_delivery"] = lambda error, _: failures.append(error)
    producer = Producer(settings | ({"transactional.id": "bare"} if transactions else {}))
    producer.list_topics(topic, 60)  # or the client may wait a second for its timer
    if transactions:
        producer.init_transactions(60)
        for first in range(0, len(items), TRANSACTION):
            producer.begin_transaction()
            _produce(producer, topic, items[first : first + TRANSACTION], encode)
            producer.commit_transaction(60)
    else:
        _produce(producer, topic, items, encode)
    assert producer.flush(60) == 0
    assert not failures, failures[0]


def _produce(producer: Producer, topic: str, items: Items, encode: Any) -> None:
    produce = producer.produce
    for first in range(0, len(items), BATCH):
        for item in items[first : first + BATCH]:
            while True:
                try:
                    produce(topic, encode(item), item["sensor"])
                    break
                except BufferError:
                    producer.poll(0.005)
        producer.poll(0)


def _write(broker: KafkaBroker, topic: str, items: Items, *, has_store: bool = False, **options: Any) -> None:
    sink = c.KafkaTopic("out", broker.address, topic, key="sensor", **options)
    whole_run(sw.Replay("items", items) >> sink, has_store=has_store)


def _reads(broker: KafkaBroker, rounds: int) -> Seconds:
    def check(count: int) -> None:
        assert count == MESSAGES

    topic = broker.create_topic(partitions=PARTITIONS)
    bare_write(broker, topic, list(readings(MESSAGES)))
    ways = {"a bare loop": _bare_read, "Kafka": _read, "Kafka with a store": partial(_read, has_store=True)}
    ways[WITH_JSON] = partial(_bare_read, decode=json.loads)
    return in_turns({name: partial(way, broker, topic) for name, way in ways.items()}, rounds, check)


def _writes(broker: KafkaBroker, rounds: int) -> Seconds:
    def check(_: None) -> None:
        assert len(broker.messages(topics[-1])) == MESSAGES
        broker.delete_topic(topics.pop())
        topics.append(broker.create_topic(partitions=PARTITIONS))

    topics, items = [broker.create_topic(partitions=PARTITIONS)], list(readings(MESSAGES))
    ways = {
        "a bare loop": bare_write,
        WITH_JSON: partial(bare_write, encode=json.dumps),
        "KafkaTopic": _write,
        "KafkaTopic with a store": partial(_write, has_store=True),
        "a bare loop with transactions": partial(bare_write, transactions=True),
        "KafkaTopic, effectively once": partial(_write, has_store=True, guarantee="effectively once"),
    }
    return in_turns({name: lambda way=way: way(broker, topics[-1], items) for name, way in ways.items()}, rounds, check)


def measure(rounds: int) -> list[Result]:
    """Measure reading and writing, each in a process of its own."""
    results = []
    for task, pairs in (("reading", READS), ("writing", WRITES)):
        told(f"kafka: {task}")
        group = f"Kafka: {task} {MESSAGES:,} JSON messages in {PARTITIONS} partitions"
        seconds = alone("kafka", task, rounds)
        results += compared(group, seconds, pairs, MESSAGES)
        results += ratios(group, seconds, dict.fromkeys(pairs, WITH_JSON), "the loop with json")
    return results


if __name__ == "__main__":
    with KafkaBroker(fast=True) as server:
        answer((_reads if sys.argv[1] == "reading" else _writes)(server, int(sys.argv[2])))
