"""A run leaves no session that takes its messages, and says when it takes those of another reader."""

import asyncio

import pytest

import streamweave_lab as sw
from streamweave_lab import connectors as c
from streamweave_lab.connectors.messages.message import headers_of, pairs_of
from tests.systems.mqtt.runs import at, events, got, reading, running, wait_in
from tests.waiting import until
from tests.warned import warnings_among


def warnings_of(run):
    return [each.message for each in warnings_among(run.status().events)]


@pytest.mark.parametrize("version", ["5", "3.1.1"])
@pytest.mark.parametrize("changes", [{}, {"client_id": "another"}])
def test_a_second_start_gets_all_messages_of_a_shared_subscription(broker, topic, store, version, changes):
    shared = f"$share/plant/{topic}"
    with running(reading(at(broker, version), shared), store=store, ends_by="drain") as run:
        broker.wait_for_subscriber(shared)
        if version == "5":  # else it may end before it has saved its topics
            broker.publish(topic, [-1])
            got(run, 1)
    options = {name: value + topic for name, value in changes.items()}
    with running(reading(at(broker, version), shared, **options), store=store) as run:
        broker.wait_for_subscriber(shared, 2)
        broker.publish(topic, range(10))
        assert (got(run, 10), warnings_of(run)) == (list(range(10)), [])


@pytest.mark.long
def test_a_second_start_on_workers_gets_all_messages_of_a_shared_subscription(broker, topic, store):
    shared = f"$share/plant/{topic}"

    async def main():
        for turn, shards in enumerate([2, 3], 1):
            run = reading(broker.address, shared).start(workers=1, shards=shards, store=store)
            try:
                await run.started()
                await asyncio.to_thread(broker.wait_for_subscriber, shared, turn)
                await asyncio.to_thread(broker.publish, topic, range(10))
                await until(run.status, lambda status: status.node("got").items_in.get("in", 0) >= 10, during=run)
            finally:
                await run.drain()

    asyncio.run(main())
    assert len(set(broker.subscribers(shared))) == 1


def test_a_look_at_a_shared_subscription_says_that_it_takes_a_share(broker, topic):
    with running(reading(broker.address, f"$share/plant/{topic}")) as run:
        wait_in(run, lambda: events(run, "source.shared_subscription"))
        assert "away from the other members" in warnings_of(run)[0]


def test_the_session_of_another_reader_is_reported_and_our_own_is_not(broker, topic, store):
    with broker.client(topic, clean_start=False, SessionExpiryInterval=600):
        pass
    broker.publish(topic, [1], retain=True)
    for count in (1, 0):
        with running(reading(broker.address, topic, client_id=topic), store=store, ends_by="drain") as run:
            assert got(run, 1) == [1]
            assert len(events(run, "source.client_id_shared")) == count


def test_two_runs_with_one_client_id_say_so(broker, topic, tmp_path):
    one, two = (
        sw.Graph(name, c.MQTT("in", broker.address, topic, client_id=topic) >> sw.Collect("got")) for name in "ab"
    )
    with running(one, store=sw.FolderStore(tmp_path / "a")) as run:
        broker.wait_for_subscriber(topic)
        with running(two, store=sw.FolderStore(tmp_path / "b")):
            wait_in(run, lambda: events(run, "source.client_id_shared"))
    (said,) = events(run, "source.client_id_shared")
    assert f"client id {topic!r} too" in said


@pytest.mark.filterwarnings("ignore:.*headers:RuntimeWarning")
@pytest.mark.parametrize("version", ["5", "3.1.1"])
def test_a_copy_keeps_the_headers_that_mqtt_can_carry_and_reports_the_others(broker, topic, version):
    headers = headers_of([("via", b"edge"), ("id", b"\xff"), ("via", "hub")])
    sink = c.MQTTTopic("out", at(broker, version), topic)
    with running(reading(broker.address, topic, envelope=True)) as run:
        broker.wait_for_subscriber(topic)
        copy = sw.Graph("copy", sw.Replay("in", [c.Message(1, "t", headers=headers)] * 2) >> sink).run_to_end()
        kept = list(pairs_of(got(run, 2)[0].headers))
    wanted = ([("via", "edge"), ("via", "hub")], 1) if version == "5" else ([], 2)
    assert (kept, len(events(copy, "sink.left_out"))) == wanted
