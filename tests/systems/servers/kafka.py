"""Apache Kafka for the tests: one real node on loopback. `python -m tests.systems.servers.kafka` fetches its jars."""

from __future__ import annotations

import fcntl
import hashlib
import itertools
import json
import logging
import os
import shutil
import subprocess
import tempfile
import time
from collections.abc import Iterable, Mapping
from contextlib import closing, suppress
from pathlib import Path
from typing import Any, Self

from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, KafkaException, Message, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewPartitions, NewTopic, OffsetSpec
from ephemeral_port_reserve import reserve

from tests.waiting import wait_until

POM = Path(__file__).with_name("kafka.pom.xml")
PATIENCE = 120.0
"""Seconds to wait for the broker, which is slow on a busy machine."""
CHEAP_JVM = ["-Xmx384m", "-Xss512k", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-XX:-UsePerfData"]
FAST_JVM = ["-Xms1g", "-Xmx1g", "-XX:+UseParallelGC", "-XX:-UsePerfData"]
_NUMBERS = itertools.count(1)
_QUIET = logging.getLogger("tests.kafka")
_QUIET.disabled = True


def jars() -> Path:
    """The folder with the broker's jars, which Maven fetches once."""
    cache = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache") / "streamweave-lab-tests"
    folder = cache / f"kafka-{hashlib.sha256(POM.read_bytes()).hexdigest()[:12]}"
    cache.mkdir(parents=True, exist_ok=True)
    with (cache / "kafka.lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not folder.exists():
            partial = folder.with_suffix(".partial")
            fetch = ["mvn", "-q", "-B", "-f", str(POM), "dependency:copy-dependencies", f"-DoutputDirectory={partial}"]
            subprocess.run(fetch, check=True)
            partial.rename(folder)
    return folder


class KafkaBroker:
    """A broker that keeps its ports and its data over a restart.

    `address` needs no login. `secure_address` has TLS (`ca_file`) and SASL (`user`, `password`; PLAIN or SCRAM).
    `fast=True` is for benchmarks, and `properties` adds to the broker's own.
    """

    user = "alice"
    password = "kafka-pw-7391"

    def __init__(self, *, fast: bool = False, properties: Mapping[str, object] | None = None) -> None:
        self.folder = Path(tempfile.mkdtemp(prefix="kafka-"))
        self.port, self.secure_port, self._controller_port = reserve(), reserve(), reserve()
        self.address = f"127.0.0.1:{self.port}"
        self.secure_address = f"127.0.0.1:{self.secure_port}"
        self.ca_file = self.folder / "cert.pem"
        self.process: subprocess.Popen[bytes] | None = None
        self._fast = fast
        self._properties = {**self._usual_properties(), **(properties or {})}

    def __enter__(self) -> Self:
        try:
            self.start()
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *_: object) -> None:
        self.stop(kill=True)
        shutil.rmtree(self.folder, ignore_errors=True)

    def start(self) -> None:
        """Start the broker, and wait until all its partitions have a leader and it serves consumer groups."""
        if not (self.folder / "data").exists():
            self._format()
        with (self.folder / "log").open("ab") as log:
            command = self._java("kafka.Kafka", str(self.folder / "properties"))
            self.process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        self._wait_for()
        self._wait_for_groups()

    def stop(self, *, kill: bool = False) -> None:
        """End the broker by SIGTERM, or by SIGKILL."""
        if self.process is not None:
            self.process.kill() if kill else self.process.terminate()
            self.process.wait(PATIENCE)
            self.process = None

    def restart(self, *, kill: bool = False) -> None:
        self.stop(kill=kill)
        self.start()

    def settings(self, **more: object) -> dict[str, Any]:
        """Settings for a bare client. Write `linger_ms` for "linger.ms"."""
        usual = {"bootstrap.servers": self.address, "enable.metrics.push": False, "logger": _QUIET}
        soon = {"reconnect.backoff.max.ms": 200, "retry.backoff.ms": 20}
        return {**usual, **soon, **{name.replace("_", "."): value for name, value in more.items()}}

    def admin(self) -> AdminClient:
        """A new client. Keep it in a variable until its futures are done."""
        return AdminClient(self.settings())

    def create_topic(self, name: str | None = None, partitions: int = 1, config: Mapping[str, str] = {}) -> str:
        """Make a topic, by default with a new name, and return the name once the topic can be used."""
        name = name or f"topic-{next(_NUMBERS)}"
        admin = self.admin()
        admin.create_topics([NewTopic(name, partitions, 1, config=dict(config))])[name].result(PATIENCE)
        self._wait_for(name, partitions)
        return name

    def grow_topic(self, name: str, partitions: int) -> None:
        admin = self.admin()
        admin.create_partitions([NewPartitions(name, partitions)])[name].result(PATIENCE)
        self._wait_for(name, partitions)

    def delete_topic(self, name: str) -> None:
        admin = self.admin()
        admin.delete_topics([name])[name].result(PATIENCE)

    def delete_before(self, topic: str, offset: int, partition: int = 0) -> None:
        """Remove the oldest messages, as retention does."""
        admin = self.admin()
        for removed in admin.delete_records([TopicPartition(topic, partition, offset)]).values():
            removed.result(PATIENCE)

    def produce(self, topic: str, values: Iterable[object], **each: Any) -> None:
        """Write bytes and None as they are, and other values as JSON. `each` has `partition`, `key`, `timestamp`..."""
        failures: list[object] = []
        settings = self.settings(enable_idempotence=False, max_in_flight=1, delivery_report_only_error=True)
        producer = Producer({**settings, "on_delivery": lambda error, _: failures.append(error)})
        for value in values:
            payload = value if value is None or isinstance(value, bytes) else json.dumps(value).encode()
            while True:
                try:
                    producer.produce(topic, payload, **each)
                    break
                except BufferError:
                    producer.poll(0.02)
        assert producer.flush(PATIENCE) == 0
        assert not failures, failures[0]

    def messages(self, topic: str, *, isolation: str = "read_committed") -> list[Message]:
        """All committed messages of a topic, in order within each partition."""
        settings = self.settings(group_id="tests", enable_auto_commit=False, enable_partition_eof=True)
        consumer = Consumer({**settings, "isolation.level": isolation, "fetch.wait.max.ms": 10})
        try:
            unread = set(consumer.list_topics(topic, PATIENCE).topics[topic].partitions)
            consumer.assign([TopicPartition(topic, number, OFFSET_BEGINNING) for number in unread])
            found, deadline = [], time.monotonic() + PATIENCE
            while unread:
                assert time.monotonic() < deadline, f"partitions {unread} of {topic} did not end"
                for message in consumer.consume(10_000, 0.02):
                    if (error := message.error()) is None:
                        found.append(message)
                        deadline = time.monotonic() + PATIENCE
                    elif error.code() == KafkaError._PARTITION_EOF:
                        unread.discard(message.partition())
            return found
        finally:
            consumer.close()

    def read(self, topic: str) -> list[Any]:
        """The committed values of a topic, decoded as JSON."""
        return [json.loads(message.value() or b"null") for message in self.messages(topic)]

    def _wait_for(self, topic: str | None = None, partitions: int = 0) -> None:
        admin = self.admin()

        def is_ready() -> bool:
            with suppress(KafkaException):  # it does not listen yet
                cluster = admin.list_topics(topic, timeout=0.5)
                leaders = [each.leader for found in cluster.topics.values() for each in found.partitions.values()]
                if cluster.brokers and len(leaders) >= partitions and -1 not in leaders:
                    # The metadata names a leader before it takes writes, and a retry would change their order.
                    asked = {TopicPartition(topic, number): OffsetSpec.latest() for number in range(partitions)}
                    for answer in admin.list_offsets(asked).values() if asked else ():
                        answer.result(PATIENCE)
                    return True
            return False

        wait_until(is_ready, what="Kafka is ready", during=self.process, story=self._end_of_log)

    def _wait_for_groups(self) -> None:
        """Wait until the coordinator of consumer groups serves. All groups have the same one.

        Kafka makes the topic of offsets at the first request for a group, and names the coordinator before that has
        taken the topic over. A request in between gets NOT_COORDINATOR, and librdkafka soon gives up.
        """

        def serves() -> bool:
            try:
                consumer.committed([TopicPartition("any", 0)], PATIENCE)
            except KafkaException as error:
                if "COORDINATOR" not in error.args[0].name():
                    raise
                return False
            return True

        with closing(Consumer(self.settings(group_id="tests", enable_auto_commit=False))) as consumer:
            wait_until(serves, what="Kafka serves groups", during=self.process, story=self._end_of_log)

    def _end_of_log(self) -> str:
        return (self.folder / "log").read_text()[-4000:]

    def _java(self, *arguments: str) -> list[str]:
        flags = FAST_JVM if self._fast else CHEAP_JVM
        return ["java", *flags, "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn", "-cp", f"{jars()}/*", *arguments]

    def _format(self) -> None:
        key, properties = self.folder / "key.pem", self.folder / "properties"
        make = ["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes"]
        names = ["-subj", "/CN=127.0.0.1", "-addext", "subjectAltName=IP:127.0.0.1", "-days", "2"]
        subprocess.run([*make, *names, "-keyout", key, "-out", self.ca_file], check=True, capture_output=True)
        (self.folder / "keystore.pem").write_text(key.read_text() + self.ca_file.read_text())
        properties.write_text("".join(f"{name}={value}\n" for name, value in self._properties.items()))
        user = f"--add-scram=SCRAM-SHA-512=[name={self.user},password={self.password}]"
        command = self._java("kafka.tools.StorageTool", "format", "-t", "A" * 21 + "g", "-c", str(properties), user)
        done = subprocess.run(command, capture_output=True, text=True, check=False)
        assert done.returncode == 0, done.stdout + done.stderr

    def _usual_properties(self) -> dict[str, object]:
        controller = f"127.0.0.1:{self._controller_port}"
        modules = "org.apache.kafka.common.security"
        plain = f'{modules}.plain.PlainLoginModule required user_{self.user}="{self.password}";'
        return {
            "process.roles": "broker,controller",
            "node.id": 1,
            "log.dirs": self.folder / "data",
            "controller.quorum.voters": f"1@{controller}",
            "controller.listener.names": "CONTROLLER",
            "listeners": f"PLAINTEXT://{self.address},SASL_SSL://{self.secure_address},CONTROLLER://{controller}",
            "ssl.keystore.type": "PEM",
            "ssl.keystore.location": self.folder / "keystore.pem",
            "listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,SASL_SSL:SASL_SSL,CONTROLLER:PLAINTEXT",
            "sasl.enabled.mechanisms": "PLAIN,SCRAM-SHA-512",
            "listener.name.sasl_ssl.plain.sasl.jaas.config": plain,
            "listener.name.sasl_ssl.scram-sha-512.sasl.jaas.config": f"{modules}.scram.ScramLoginModule required;",
            "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
            "allow.everyone.if.no.acl.found": "true",
            "super.users": "User:ANONYMOUS",
            "offsets.topic.replication.factor": 1,
            "offsets.topic.num.partitions": 1,
            "transaction.state.log.replication.factor": 1,
            "transaction.state.log.min.isr": 1,
            "transaction.state.log.num.partitions": 1,
            "group.initial.rebalance.delay.ms": 0,
            "log.retention.ms": -1,  # Tests write messages with old times.
            "log.cleaner.dedupe.buffer.size": 2 << 20,
            "log.index.size.max.bytes": 1 << 20,
            "num.network.threads": 2 if self._fast else 1,
            "num.io.threads": 4 if self._fast else 2,
            "background.threads": 2,
            "group.coordinator.threads": 1,
            # A broker that was killed can register again only when its old session has ended.
            "broker.session.timeout.ms": 4000,
            "broker.heartbeat.interval.ms": 500,
        }


if __name__ == "__main__":
    jars()
