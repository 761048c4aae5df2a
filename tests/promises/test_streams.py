"""A run on Kafka and Redis resumes from the positions and counts of an earlier version."""

import asyncio
import json
import tarfile
from contextlib import closing

import pytest
from confluent_kafka import Consumer, TopicPartition

from streamweave_lab.connectors.kafka.cluster import Cluster, Topic
from tests.promises.stored import NEWEST, STORED, example, extract_all, versions_with
from tests.promises.write_streams import BEFORE, IN, OUT, copy, rows
from tests.systems.servers.kafka import KafkaBroker
from tests.systems.servers.redis import RedisProcess

AFTER = range(10, 15)


@pytest.mark.systems
@pytest.mark.parametrize("version", [example(each, long=each != NEWEST) for each in versions_with("streams.tar.xz")])
def test_a_suspended_run_on_kafka_and_redis_goes_on_with_each_message_once(version, tmp_path, monkeypatch):
    with tarfile.open(STORED / version / "streams.tar.xz") as packed:
        extract_all(packed, tmp_path)
    kept = json.loads((tmp_path / "servers.json").read_text())
    count = kept["kafka"]
    monkeypatch.setattr(Cluster, "topics", lambda *_: {IN: Topic(count["topic_id"], 1)})  # Kafka chooses a new id
    with KafkaBroker() as kafka, RedisProcess(durable=False) as redis:
        kafka.produce(kafka.create_topic(IN), rows([*BEFORE, *AFTER]))
        kafka.produce(kafka.create_topic(OUT), rows(BEFORE))
        with closing(Consumer(kafka.settings(group_id=count["group"]))) as group:
            group.committed([TopicPartition(OUT, 0)], 60)  # waits until there is a coordinator
            group.commit(offsets=[TopicPartition(OUT, 0, count["offset"], count["metadata"])], asynchronous=False)
        for key, value in kept["redis"].items():
            redis.client.restore(key, 0, bytes.fromhex(value))
        redis.add(IN, rows(AFTER))
        run = asyncio.run(copy(kafka, redis, tmp_path / "state.db", len(AFTER), resume=True))
        assert kafka.read(OUT) == redis.read(OUT) == rows([*BEFORE, *AFTER])
    assert [each.message for each in run.events if each.event in ("sink.count_changed", "source.gap")] == []
