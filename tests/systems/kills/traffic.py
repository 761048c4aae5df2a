"""For each system: its server, a producer that keeps writing, and a reader of the output. All use the bare clients."""

from __future__ import annotations

import json
import signal
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass
from random import Random
from threading import Event
from time import monotonic, sleep
from typing import Any

import redis
from confluent_kafka import OFFSET_BEGINNING, Consumer, Producer, TopicPartition
from paho.mqtt.client import CallbackAPIVersion, Client
from redis.backoff import NoBackoff
from redis.retry import Retry

from tests.systems.kills.damage import KEYS, Row, message
from tests.systems.kills.job import IN, OUT
from tests.systems.servers.kafka import KafkaBroker
from tests.systems.servers.mosquitto import Mosquitto
from tests.systems.servers.redis import RedisProcess
from tests.waiting import wait_until

RATE = 100
"""Messages a second, at most."""
PARTITIONS = 4


class Traffic:
    """The messages go on while the server is away, as far as the client can keep them."""

    server: Any

    def __init__(self) -> None:
        self.tried = 0
        self.acknowledged: set[int] = set()
        self.newest: dict[int, int] = {}
        """The highest number of each key that has been seen in the output."""
        self._rows: list[Row] = []
        self._enough, self._over = Event(), Event()

    def connect(self, undo: ExitStack) -> None:
        """Start the server and the clients."""
        raise NotImplementedError

    def write(self, n: int) -> None:
        """Send one message, never twice, and note it when the server acknowledges it."""
        raise NotImplementedError

    def read(self) -> list[Row]:
        """Wait briefly for more output."""
        raise NotImplementedError

    def stop_server(self, chance: Random) -> None:
        """End the server, in order or by SIGKILL."""
        raise NotImplementedError

    def until_subscribed(self) -> None:
        """Wait until a message that is written now will reach the job."""

    def output(self) -> list[Row]:
        """Return all rows, after the job has ended."""
        raise NotImplementedError

    @contextmanager
    def flowing(self) -> Iterator[Traffic]:
        with ExitStack() as undo:
            self.connect(undo)
            threads = undo.enter_context(ThreadPoolExecutor(2))
            undo.callback(self._over.set)
            undo.callback(self._enough.set)
            self._writing, self._reading = threads.submit(self._write_on), threads.submit(self._read_on)
            yield self

    def check(self) -> None:
        """Raise the error of a thread that has failed."""
        for thread in (self._writing, self._reading):
            if thread.done():
                thread.result()

    def stop_writing(self) -> None:
        self._enough.set()
        self._writing.result()

    def _write_on(self) -> None:
        self.until_subscribed()
        while not self._enough.wait(4 / RATE):
            for n in range(self.tried, self.tried + 4):
                self.tried += 1
                self.write(n)

    def _read_on(self) -> None:
        while not self._over.is_set():
            for row in self.read():
                self._rows.append(row)
                self.newest[row["key"]] = max(row["n"], self.newest.get(row["key"], -1))


class KafkaTraffic(Traffic):
    def connect(self, undo: ExitStack) -> None:
        self.server = undo.enter_context(KafkaBroker())
        for topic in (IN, OUT):
            self.server.create_topic(topic, PARTITIONS)
        self._begin_producing()
        self._offsets = dict.fromkeys(range(PARTITIONS), OFFSET_BEGINNING)
        self._watch()
        undo.callback(lambda: self._consumer.close())

    # A client can forget all brokers for good when the last one stops: confluentinc/librdkafka#5301.
    # So one that is silent for 20 s is replaced.

    def _begin_producing(self) -> None:
        self._producer = Producer(self.server.settings(enable_idempotence=True))
        self._acknowledged_at = monotonic()

    def _watch(self) -> None:
        self._consumer = Consumer(self.server.settings(group_id="watch", enable_auto_commit=False))
        self._consumer.assign([TopicPartition(OUT, *each) for each in self._offsets.items()])
        self._heard_at = monotonic()

    def write(self, n: int) -> None:
        def delivered(error: object, _: object) -> None:
            if error is None:
                self.acknowledged.add(n)
                self._acknowledged_at = monotonic()

        if monotonic() > self._acknowledged_at + 20:
            self._producer.purge()
            self._producer.poll(0)
            self._begin_producing()
        self._producer.produce(IN, json.dumps(message(n)), partition=n % KEYS % PARTITIONS, on_delivery=delivered)
        self._producer.poll(0)

    def read(self) -> list[Row]:
        if found := [each for each in self._consumer.consume(10_000, 0.05) if not each.error()]:
            self._offsets |= {each.partition(): each.offset() + 1 for each in found}
            self._heard_at = monotonic()
        elif monotonic() > self._heard_at + 20:
            self._consumer.close()
            self._watch()
        return [json.loads(each.value()) for each in found]

    def stop_server(self, chance: Random) -> None:
        self.server.stop(kill=chance.random() < 0.5)

    def output(self) -> list[Row]:
        assert self._producer.flush(60) == 0
        return self.server.read(OUT)


class RedisTraffic(Traffic):
    """The server syncs its log before each answer, so a SIGKILL loses nothing that it has acknowledged."""

    def connect(self, undo: ExitStack) -> None:
        self.server = undo.enter_context(RedisProcess())
        self._client = undo.enter_context(redis.Redis.from_url(self.server.address, retry=Retry(NoBackoff(), 0)))
        self._last = b"0"

    def write(self, n: int) -> None:
        with suppress(redis.ConnectionError, redis.TimeoutError):
            self._client.xadd(IN, message(n))
            self.acknowledged.add(n)

    def read(self) -> list[Row]:
        sleep(0.05)
        try:
            entries = self._client.xrange(OUT, b"(" + self._last)
        except (redis.ConnectionError, redis.TimeoutError):
            return []
        self._last = entries[-1][0] if entries else self._last
        return [_numbers(fields) for _, fields in entries]

    def stop_server(self, chance: Random) -> None:
        self.server.stop(chance.choice([signal.SIGKILL, signal.SIGTERM]))

    def output(self) -> list[Row]:
        return [_numbers(fields) for _, fields in self._client.xrange(OUT)]


def _numbers(fields: dict[bytes, bytes]) -> Row:
    return {name: int(fields[name.encode()]) for name in ("n", "key", "count", "distinct")}


class MQTTTraffic(Traffic):
    """The broker queues without a limit, and ends by SIGTERM: the promise holds only as far as it keeps messages."""

    def connect(self, undo: ExitStack) -> None:
        self.server = undo.enter_context(Mosquitto("max_queued_messages 0"))
        self._arrived: list[bytes] = []
        self._numbers: dict[int, int] = {}
        self._answered: list[int] = []
        subscribed = Event()
        self._client = client = Client(CallbackAPIVersion.VERSION2, "traffic", clean_session=False)
        client.on_message = lambda _, __, each: self._arrived.append(each.payload)
        client.on_subscribe = lambda *_: subscribed.set()
        client.on_publish = lambda _, __, mid, *___: self._answered.append(mid)
        client.reconnect_delay_set(1, 1)
        client.connect("127.0.0.1", self.server.port)
        client.loop_start()
        undo.callback(client.loop_stop)
        undo.callback(client.disconnect)
        client.subscribe(OUT, qos=1)
        assert subscribed.wait(60)

    def write(self, n: int) -> None:
        self._numbers[self._client.publish(IN, json.dumps(message(n)), qos=1).mid] = n
        self._note_answers()

    def read(self) -> list[Row]:
        sleep(0.05)
        return [json.loads(self._arrived.pop(0)) for _ in range(len(self._arrived))]

    def stop_server(self, chance: Random) -> None:
        self.server.stop()

    def until_subscribed(self) -> None:
        wait_until(lambda: self.server.subscribers(IN) or self._enough.is_set(), seconds=180, every=0.05)

    def output(self) -> list[Row]:
        self._note_answers()
        return self._rows

    def _note_answers(self) -> None:
        while self._answered:
            self.acknowledged.add(self._numbers.pop(self._answered.pop()))


@dataclass(frozen=True)
class System:
    traffic: Callable[[], Traffic]
    promise: str
    """See `Damage.breaks`."""


SYSTEMS = {
    "kafka": System(KafkaTraffic, "once"),
    "kafka-at-least-once": System(KafkaTraffic, "repeated output"),
    "redis": System(RedisTraffic, "once"),
    "mqtt": System(MQTTTraffic, "repeated input"),
}
