"""The sink MQTTTopic on a real Mosquitto."""

import json

import pytest

import streamweave_lab as sw
from streamweave_lab import connectors as c
from streamweave_lab.errors import GraphError, RunFailedError
from streamweave_lab.state import outages
from tests.systems.mqtt.runs import at, do, got, reading, running, wait_in
from tests.systems.servers.mosquitto import Mosquitto
from tests.waiting import wait_until


def writing(items, server, topic, **options):
    sink = c.MQTTTopic("out", server, topic, **options)
    return sw.Graph("writing", sw.Replay("items", items) >> sink, sink.error >> sw.Collect("bad"))


def values(heard, count):
    wait_until(lambda: len(heard) >= count, what="the last message has come")
    return [json.loads(each.payload) for each in heard]


@pytest.mark.parametrize(("version", "shards"), [("5", None), ("3.1.1", None), ("5", 3)])
def test_each_item_is_published_in_order(broker, topic, version, shards):
    items = [{"n": n} for n in range(500)]
    with broker.listening(topic) as heard:
        writing(items, at(broker, version), topic).run_to_end(shards=shards)
        assert values(heard, 500) == items


def test_a_function_chooses_the_topic_and_the_last_of_each_is_retained(broker, topic):
    graph = writing(["a1", "b2", "#3", "a4"], broker.address, lambda s: f"{topic}/{s[0]}", retain=True, format="text")
    [bad] = graph.run_to_end()["bad"].items
    assert (bad.item, "only for subscribing" in str(bad.error)) == ("#3", True)
    with running(reading(broker.address, f"{topic}/+", format="text")) as run:
        assert sorted(got(run, 2)) == ["a4", "b2"]


def test_a_message_that_is_not_authorized_leaves_by_error():
    with Mosquitto(acl="topic open\n") as broker, broker.listening("open") as heard:
        [bad] = writing(["open", "closed", "open"], broker.address, str).run_to_end()["bad"].items
        assert values(heard, 2) == ["open", "open"]
    assert bad.item == "closed"
    assert "does not take a message for 'closed': Not authorized" in str(bad.error)


@pytest.mark.parametrize(
    ("limit", "version", "said"),
    [
        ("max_packet_size", "5", "the limit is 1,000"),
        ("max_packet_size", "3.1.1", "may be too large"),
        ("message_size_limit", "5", "may be too large"),
    ],
)
def test_an_oversize_message_leaves_by_error_and_the_others_arrive(limit, version, said):
    with Mosquitto(f"{limit} 1000") as broker, broker.listening("t") as heard:
        [bad] = writing([*range(30), "x" * 2000, *range(30, 60)], at(broker, version), "t").run_to_end()["bad"].items
        wait_until(lambda: set(values(heard, 60)) == set(range(60)), what="the last message has come")
    assert bad.item == "x" * 2000
    assert said in str(bad.error)


def test_a_large_message_arrives_whole(broker, topic):
    with broker.listening(topic) as heard:
        writing(["x" * 8_000_000], broker.address, topic).run_to_end()
        assert values(heard, 1) == ["x" * 8_000_000]


def test_the_sink_waits_for_a_broker_that_is_away_and_loses_nothing(store, monkeypatch):
    monkeypatch.setattr(outages, "SAY_AFTER", 0.0)
    with Mosquitto() as broker, broker.listening("t") as heard:
        broker.stop()
        with running(sw.Graph("queue", sw.Queue("in") >> c.MQTTTopic("out", broker.address, "t")), store=store) as run:
            for number in range(2):
                run["in"].put_nowait(number)
                wait_in(run, lambda: "cannot be reached" in str(run.status().reasons))
                broker.start()
                wait_in(run, lambda number=number: number in values(heard, 0))
                assert do(run, "checkpoint").committed
                broker.stop()


@pytest.mark.parametrize(
    ("settings", "users", "said"),
    [
        ([], {"ada": "right-horse"}, "Not authorized; check the user, the password"),
        (["max_qos 0"], None, "allows only QoS 0"),
        (["retain_available false"], None, "leave out retain=True"),
    ],
)
def test_a_broker_that_can_never_take_the_messages_fails_the_start(settings, users, said):
    with Mosquitto(*settings, users=users) as broker, pytest.raises(RunFailedError, match=said) as raised:
        writing([], broker.address.replace("//", "//ada:wrong-horse@"), "t", retain=True).run_to_end()
    assert "horse" not in str(raised.value)


@pytest.mark.parametrize(
    ("topic", "options", "problem"),
    [("a/+", {}, "only for subscribing"), ("", {}, "must be text"), ("t", {"retain": "yes"}, "True or False")],
)
def test_wrong_arguments_are_refused_when_the_node_is_drawn(topic, options, problem):
    with pytest.raises(GraphError, match=problem):
        c.MQTTTopic("out", "127.0.0.1", topic, **options)
