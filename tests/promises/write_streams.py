"""Writes `stored/VERSION/streams.tar.xz`: a suspended run on Kafka and Redis, and what it has left in the servers.

Run it with the code of that version, as `write_stored` says: `python -m tests.promises.write_streams VERSION`.
"""

from __future__ import annotations

import asyncio
import json
import shutil
import sys
from contextlib import closing
from pathlib import Path
from tempfile import TemporaryDirectory
from unittest.mock import patch

from confluent_kafka import Consumer, TopicCollection, TopicPartition

import streamweave_lab as sw
from streamweave_lab import connectors as c
from tests.promises.stored import STORED
from tests.systems.servers.kafka import KafkaBroker
from tests.systems.servers.redis import RedisProcess
from tests.systems.shared.board import until

IN, OUT = "stored-in", "stored-out"
BEFORE = range(10)


def rows(numbers):
    return [{"n": str(n)} for n in numbers]


async def copy(kafka, redis, file, count, *, resume):
    """Copy `count` more messages in each server, and suspend the run."""
    graph = sw.Graph(
        "streams",
        c.Kafka("topic", kafka.address, IN) >> c.KafkaTopic("out", kafka.address, OUT, guarantee="effectively once"),
        c.Redis("stream", redis.address, IN) >> c.RedisStream("copies", redis.address, OUT),
    )
    with closing(sw.SqliteStore(file)) as store:
        run = graph.start(store=store, resume=resume)
        await run.started()
        await until(run, lambda: all(run.status().node(sink).items_in["in"] >= count for sink in ("out", "copies")))
        await run.suspend()
    return run


def kept_by(kafka):
    admin = kafka.admin()
    (group,) = admin.list_consumer_groups().result(60).valid
    with closing(Consumer(kafka.settings(group_id=group.group_id))) as consumer:
        (count,) = consumer.committed([TopicPartition(OUT, 0)], 60)
    topic_id = str(admin.describe_topics(TopicCollection([IN]))[IN].result(60).topic_id)
    return {"topic_id": topic_id, "group": group.group_id, "offset": count.offset, "metadata": count.metadata}


if __name__ == "__main__":
    with TemporaryDirectory() as folder, KafkaBroker() as kafka, RedisProcess() as redis:
        kafka.create_topic(OUT)
        kafka.produce(kafka.create_topic(IN), rows(BEFORE))
        redis.add(IN, rows(BEFORE))
        with patch("socket.gethostname", lambda: "earlier-host"):
            asyncio.run(copy(kafka, redis, Path(folder, "state.db"), len(BEFORE), resume=False))
        keys = {key.decode(): redis.client.dump(key).hex() for key in redis.client.scan_iter()}
        Path(folder, "servers.json").write_text(json.dumps({"kafka": kept_by(kafka), "redis": keys}))
        (STORED / sys.argv[1]).mkdir(exist_ok=True)
        shutil.make_archive(str(STORED / sys.argv[1] / "streams"), "xztar", folder, owner="root", group="root")
