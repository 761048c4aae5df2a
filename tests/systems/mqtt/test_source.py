"""The source MQTT on a real Mosquitto: what it reads, and what it refuses."""

import logging
import time
from dataclasses import dataclass

import pytest
from paho.mqtt.packettypes import PacketTypes
from paho.mqtt.properties import Properties

import streamweave_lab as sw
from streamweave_lab import connectors as c
from streamweave_lab.connectors.mqtt import connection, inbox
from streamweave_lab.errors import GraphError
from tests.systems.mqtt.runs import at, do, events, failure, got, reading, running, wait_in
from tests.systems.servers.mosquitto import Mosquitto


def test_wildcards_choose_the_messages(broker, topic):
    with running(reading(broker.address, [f"{topic}/+/power", f"{topic}/alarms/#"])) as run:
        broker.wait_for_subscriber(f"{topic}/alarms/#")
        for number, name in enumerate(["7/power", "7/heat", "alarms/a/b", "8/power"]):
            broker.publish(f"{topic}/{name}", [{"n": number}])
        assert got(run, 3) == [{"n": 0}, {"n": 2}, {"n": 3}]


def test_an_envelope_has_the_topic_the_headers_and_the_time_of_arrival(broker, topic):
    @dataclass
    class Reading:
        kw: float

    properties, before = Properties(PacketTypes.PUBLISH), time.time()
    properties.UserProperty = ("unit", "kW")
    with running(reading(broker.address, f"{topic}/#", envelope=True, types=Reading)) as run:
        broker.wait_for_subscriber(f"{topic}/#")
        broker.publish(f"{topic}/é", [{"kw": 2}], properties=properties)
        [message] = got(run, 1)
    assert (message.value, message.topic, message.headers) == (Reading(2.0), f"{topic}/é", {"unit": "kW"})
    assert before <= message.time <= time.time()


def test_undecodable_and_oversize_messages_leave_by_error_and_do_not_come_again(broker, topic, store):
    graph = reading(broker.address, topic, max_bytes=100)
    with running(graph, store=store, ends_by="suspend") as run:
        broker.wait_for_subscriber(topic)
        broker.publish(topic, [1, b"{", b"", "x" * 300_000, 2])
        assert got(run, 2) == [1, 2]
    with running(graph, store=store, resume=True) as run:
        broker.publish(topic, [3])
        assert got(run, 3) == [1, 2, 3]
        broken, _, large = (str(each.error) for each in run["bad"].items)
    assert f"{topic}: it is not JSON" in broken
    assert "max_bytes" in large


@pytest.mark.parametrize("shards", [None, 3])
def test_a_run_in_virtual_time_reads_messages(broker, topic, store, shards):
    class One(c.MQTT):
        def poll(self, limit):
            return sw.END if self.position or not self.is_mine else super().poll(limit)

        @property
        def is_mine(self):
            return self._part is None or self.shard_of("session", self._part[1]) == self._part[0]

    broker.publish(topic, [7], retain=True)
    graph = sw.Graph("first", One("in", broker.address, topic) >> sw.Collect("got"))
    assert graph.run_to_end(**({"shards": shards} if shards else {"store": store}))["got"].items == [7]


def test_a_slow_step_loses_nothing(broker, topic, store):
    slow = sw.Map("slow", lambda n: time.sleep(0.0002) or n)
    with running(
        sw.Graph("slow", c.MQTT("in", broker.address, topic) >> slow >> sw.Collect("got")), store=store
    ) as run:
        broker.wait_for_subscriber(topic)
        broker.publish(topic, range(2500))
        assert got(run, 2500) == list(range(2500))


@pytest.mark.parametrize("limit", ["MAX_MESSAGES", "MAX_BYTES"])
def test_a_paused_run_holds_only_so_much_says_so_and_stays_connected(topic, monkeypatch, limit):
    monkeypatch.setattr(inbox, limit, {"MAX_MESSAGES": 20, "MAX_BYTES": 200_000}[limit])
    monkeypatch.setattr(connection, "_PING_SECONDS", 0.01)
    values = [f"{n:10000}" for n in range(200)]
    with Mosquitto("log_type debug") as broker, running(reading(broker.address, topic)) as run:
        broker.wait_for_subscriber(topic)
        do(run, "pause")
        broker.publish(topic, values)
        wait_in(run, lambda: events(run, "source.full"))
        pings = broker.log.count("Received PINGREQ")
        wait_in(run, lambda: broker.log.count("Received PINGREQ") > pings + 3)
        assert len(run["in"]._calls._reader._inbox.waiting) < 30
        do(run, "resume")
        assert got(run, 200) == values
        assert len(broker.subscribers(topic)) == 1


def test_messages_with_qos_0_arrive_with_one_warning(broker, topic, store):
    with running(reading(broker.address, topic), store=store) as run:
        broker.wait_for_subscriber(topic)
        for number in range(4):
            broker.publish(topic, [number], qos=number % 3)
        assert got(run, 4) == [0, 1, 2, 3]
        wait_in(run, lambda: events(run, "source.qos_0"))
        (warning,) = events(run, "source.qos_0")
        assert topic not in warning


def test_a_broker_that_knows_only_the_old_version_is_asked_in_that(broker, topic, monkeypatch):
    new_client = connection.Connection._new_client

    def of_an_unknown_version(self, keep_for):
        client = new_client(self, keep_for)
        self._buffers.unsent[:] = self._buffers.unsent.replace(b"MQTT\x05", b"MQTT\x06")
        return client

    monkeypatch.setattr(connection.Connection, "_new_client", of_an_unknown_version)
    broker.publish(topic, [1], retain=True)
    with running(reading(broker.address, topic)) as run:
        assert got(run, 1) == [1]
    assert f"as {broker.subscribers(topic)[0]} (p2, c1" in broker.log


@pytest.mark.parametrize("version", ["5", "3.1.1"])
def test_a_wrong_password_fails_at_once_and_no_password_shows(version, caplog):
    class Plant(sw.Config):
        broker: c.MQTTServer

    caplog.set_level(logging.DEBUG)
    with Mosquitto(users={"ada": "right-horse"}) as broker:
        broker.publish("t", [1], retain=True)
        wrong = reading(broker.address.replace("//", "//ada:wrong-horse@"), "t")
        with running(wrong) as refused:
            assert "refuses the connection: Not authorized; check the user, the password" in failure(refused)
        plant = Plant(broker={"address": broker.address, "user": "ada", "password": "right-horse", "version": version})
        with running(reading(lambda settings: settings.broker, "t", config=Plant), plant) as run:
            assert got(run, 1) == [1]
    shown = [refused.status(), refused.failure, run.status(), wrong["in"], plant, caplog.text]
    assert "horse" not in repr(shown)


def test_tls_checks_both_certificates():
    with Mosquitto(tls=True) as broker:
        broker.publish("t", ["x" * 200_000], retain=True)
        own = {"cert_file": broker.ca_file, "key_file": broker.key_file}
        with running(reading(c.MQTTServer(address=broker.secure_address, ca_file=broker.ca_file, **own), "t")) as run:
            assert got(run, 1) == ["x" * 200_000]
        for address, files, problem in [
            (broker.secure_address, own, "certificate verify failed"),
            (broker.secure_address, {"ca_file": broker.ca_file}, "certificate required"),
            (broker.address, own, "begin its address with mqtts://"),
        ]:
            with running(reading(c.MQTTServer(address=address, **files), "t")) as run:
                assert problem in failure(run)


def test_a_subscription_that_would_lose_messages_fails():
    with Mosquitto("max_qos 0") as broker, running(reading(at(broker, "5"), "t")) as run:
        assert "refuses the subscription to 't': it grants only QoS 0" in failure(run)


@pytest.mark.parametrize(
    ("server", "topics", "options", "problem"),
    [
        ("http://127.0.0.1", "t", {}, "mqtt://host:port"),
        ("mqtt://127.0.0.1/plant", "t", {}, "without a topic"),
        ("mqtt://127.0.0.1:port", "t", {}, "mqtt://host:port"),
        ("127.0.0.1", "a/#/b", {}, "# the last"),
        ("127.0.0.1", "a+", {}, "a whole level"),
        ("127.0.0.1", "a\n", {}, "control characters"),
        ("127.0.0.1", [], {}, "empty"),
        ("127.0.0.1", None, {}, "must be text"),
        ("127.0.0.1", "t", {"client_id": ""}, "client_id"),
        ("127.0.0.1", "t", {"keep_session": 0}, "keep_session"),
    ],
)
def test_wrong_arguments_are_refused_when_the_node_is_drawn(server, topics, options, problem):
    with pytest.raises(GraphError, match=problem):
        c.MQTT("in", server, topics, **options)


@pytest.mark.filterwarnings("ignore:.*(had arrived|may have lost input):RuntimeWarning")
def test_a_run_without_a_store_reports_the_messages_that_had_arrived_when_it_ended(broker, topic):
    with running(reading(broker.address, topic)) as run:
        broker.wait_for_subscriber(topic)
        broker.publish(topic, [0])
        got(run, 1)
        do(run, "pause")
        broker.publish(topic, range(5))
        wait_in(run, lambda: run.status().node("in").backlog == 5)
        do(run, "stop")
    assert "5 messages had arrived and not entered the graph" in events(run, "source.gap")[0]
