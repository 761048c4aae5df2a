"""Hosted brokers limit a SUBSCRIBE, and give rights by the client id."""

import pytest

from tests.systems.mqtt.runs import at, events, got, reading, running, wait_in
from tests.systems.servers.mosquitto import Mosquitto


@pytest.mark.parametrize("version", ["5", "3.1.1"])
def test_more_filters_than_fit_into_one_packet_are_all_subscribed_to(version):
    topics = [f"plant/{number}/power" for number in range(30)]
    with Mosquitto("max_packet_size 100") as broker, running(reading(at(broker, version), topics)) as run:
        for topic in topics:
            broker.wait_for_subscriber(topic)
        broker.publish(topics[-1], [1])
        assert got(run, 1) == [1]


@pytest.mark.filterwarnings("ignore:.*has no store:RuntimeWarning")
def test_a_changed_client_id_is_reported_with_a_remedy_that_works(store):
    with Mosquitto(acl="topic write devices/#\npattern read devices/%c\n") as broker:
        broker.publish("devices/press7", [1], retain=True)
        graph = reading(broker.address, "devices/press7", client_id="press7")
        with running(graph) as run:
            wait_in(run, lambda: events(run, "source.client_id_changed"))
        assert "give the run a store" in events(run, "source.client_id_changed")[0]
        with running(graph, store=store) as run:
            assert (got(run, 1), events(run, "source.client_id_changed")) == ([1], [])
