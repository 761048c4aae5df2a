"""The source MQTT keeps its session over ends, kills and outages, and says when messages are missing."""

import asyncio
import signal
import subprocess
import sys
import threading

import pytest

import streamweave_lab as sw
from streamweave_lab import connectors as c
from streamweave_lab.connectors.mqtt import connection, reader
from streamweave_lab.connectors.mqtt.inbox import Inbox
from streamweave_lab.state import outages
from tests.systems.mqtt.runs import at, do, events, failure, got, reading, running, wait_in
from tests.systems.servers.mosquitto import Mosquitto
from tests.waiting import wait_until

each_version = pytest.mark.parametrize("version", ["5", "3.1.1"])

KILLED = """
import os, sys, threading
import streamweave_lab as sw
from streamweave_lab import connectors as c

address, topic, path = sys.argv[1:]
source = c.MQTT("in", address, topic)
kill = sw.Map("kill", lambda n: n if n < 5 else os.kill(os.getpid(), 9))
sw.Graph("meters", source >> kill >> sw.Collect("got")).start(host="thread", store=sw.SqliteStore(path))
threading.Event().wait(60)
"""


@pytest.fixture(autouse=True)
def _outages_show_at_once(monkeypatch):
    monkeypatch.setattr(outages, "SAY_AFTER", 0.0)


def suspended_after_one(broker, topic, graph, store):
    with running(graph, store=store, ends_by="suspend") as run:
        broker.wait_for_subscriber(topic)
        broker.publish(topic, [0])
        got(run, 1)


def is_waiting(run):
    return any("in waits" in reason for reason in run.status().reasons)


def test_a_kill_before_the_commit_loses_no_message(broker, topic, store, tmp_path):
    with subprocess.Popen([sys.executable, "-c", KILLED, broker.address, topic, tmp_path / "state.db"]) as process:
        broker.wait_for_subscriber(topic)
        broker.publish(topic, range(8))
    assert process.returncode == -signal.SIGKILL
    broker.publish(topic, [8])
    graph = sw.Graph("meters", c.MQTT("in", broker.address, topic) >> sw.Map("kill", int) >> sw.Collect("got"))
    with running(graph, store=store, resume=True) as run:
        wait_in(run, lambda: 8 in run["got"].items)
        assert sorted(set(run["got"].items)) == list(range(9))


def test_3000_messages_between_two_checkpoints_all_arrive(broker, topic, store, monkeypatch):
    with running(reading(broker.address, topic), store=store) as run:
        broker.wait_for_subscriber(topic)
        monkeypatch.setattr(c.MQTT, "ask_for_checkpoint", lambda _: None)
        broker.publish(topic, range(3000))
        assert got(run, 3000) == list(range(3000))


def test_a_small_window_is_emptied_by_checkpoints_that_the_source_asks_for(broker, topic, store, monkeypatch):
    monkeypatch.setattr(reader, "_MAX_CHECKPOINT_DELAY_SECONDS", 3600)
    with running(reading(at(broker, "3.1.1"), topic), store=store, checkpoint_every=3600) as run:
        broker.wait_for_subscriber(topic)
        broker.publish(topic, range(100))
        assert got(run, 100) == list(range(100))


@each_version
@pytest.mark.parametrize("end", ["suspend", "drain"])
def test_a_resume_gets_what_came_meanwhile_and_no_retained_message_again(broker, topic, store, version, end):
    graph = reading(at(broker, version), topic)
    broker.publish(topic, [0], retain=True)
    with running(graph, store=store, ends_by=end) as run:
        assert got(run, 1) == [0]
    broker.publish(topic, [1, 2])
    with running(graph, store=store, resume=True) as run:
        got(run, 3)
        broker.publish(topic, [3])
        assert got(run, 4) == [0, 1, 2, 3]


@each_version
def test_a_resume_with_other_topics_changes_the_subscriptions(broker, topic, store, version):
    suspended_after_one(broker, topic, reading(at(broker, version), topic), store)
    with running(reading(at(broker, version), f"{topic}/new"), store=store, resume=True) as run:
        broker.wait_for_subscriber(f"{topic}/new")
        broker.publish(topic, [1])
        broker.publish(f"{topic}/new", [2])
        assert got(run, 2) == [0, 2]


@each_version
def test_after_the_broker_lost_the_session_the_source_subscribes_again_and_reports_it(store, version):
    with Mosquitto() as broker, running(reading(at(broker, version), "t", on_gap="continue"), store=store) as run:
        broker.wait_for_subscriber("t")
        broker.publish("t", [0])
        got(run, 1)
        broker.restart(forget=True)
        broker.wait_for_subscriber("t", 2)
        broker.publish("t", [1])
        assert got(run, 2) == [0, 1]
        wait_in(run, lambda: events(run, "source.gap"))  # another thread can see the items of a slice before its events
        [said] = events(run, "source.gap")
        assert "has lost the session" in said


@each_version
def test_a_lost_session_fails_each_resume_also_if_it_never_had_a_message(broker, topic, store, version):
    graph = reading(at(broker, version), topic)
    with running(graph, store=store):  # a stop saves nothing
        broker.wait_for_subscriber(topic)
    assert broker.has_session(broker.subscribers(topic)[0])
    for _ in range(2):
        with running(graph, store=store, resume=True) as run:
            assert "has lost the session" in failure(run)
            assert 'on_gap="continue"' in failure(run)


def test_messages_that_a_full_queue_has_dropped_are_a_gap(broker, topic, store):
    suspended_after_one(broker, topic, reading(broker.address, topic), store)
    broker.publish(topic, range(1, 1101))
    with running(reading(broker.address, topic), store=store, resume=True) as run:
        got(run, 1001)
        do(run, "checkpoint")
        broker.publish(topic, [1101])
        assert "has left out at least 100 messages" in failure(run)
    with running(reading(broker.address, topic, on_gap="continue"), store=store, resume=True) as run:
        wait_in(run, lambda: 1101 in run["got"].items)
        assert sorted(set(run["got"].items)) == [*range(1001), 1101]
        wait_in(run, lambda: events(run, "source.gap"))  # another thread can see the items of a slice before its events
        assert len(events(run, "source.gap")) == 1


@each_version
def test_overlapping_filters_and_forbidden_topics_are_no_gap(version):
    acl = "topic t/open\ntopic write t/closed\ntopic read $SYS/#\n"
    with Mosquitto(acl=acl) as broker, running(reading(at(broker, version), ["t/+", "t/#"])) as run:
        broker.wait_for_subscriber("t/#")
        for number, name in enumerate(["t/open", "t/closed", "t/open", "t/open"]):
            broker.publish(name, [number])
        wait_in(run, lambda: 3 in run["got"].items)
        assert set(run["got"].items) == {0, 2, 3}


@pytest.mark.long
def test_packet_ids_that_begin_again_are_no_gap(broker, topic, store):
    with running(reading(broker.address, topic), store=store) as run:
        broker.wait_for_subscriber(topic)
        broker.publish(topic, range(70_000))
        assert got(run, 70_000) == list(range(70_000))


def test_the_packet_ids_of_an_unknown_broker_mean_nothing(store):
    with Mosquitto("max_queued_messages 2", acl="topic t\n") as broker:
        suspended_after_one(broker, "t", reading(broker.address, "t"), store)
        broker.publish("t", [1, 2, 3])
        with running(reading(broker.address, "t"), store=store, resume=True) as run:
            got(run, 3)
            broker.publish("t", [4])
            assert got(run, 4) == [0, 1, 2, 4]


@pytest.mark.parametrize("has_store", [True, False])
def test_the_run_waits_for_a_broker_that_is_away_at_the_start_or_later(store, has_store):
    with Mosquitto() as broker:
        broker.stop()
        with running(reading(broker.address, "t"), store=store if has_store else None) as run:
            for number in range(2):
                wait_in(run, lambda: is_waiting(run))
                assert f"the broker {broker.address} cannot be reached" in str(run.status().reasons)
                broker.start()
                broker.wait_for_subscriber("t")
                broker.publish("t", [number])
                wait_in(run, lambda number=number: number in run["got"].items and not is_waiting(run))
                broker.stop()
            wait_in(run, lambda: is_waiting(run))
            do(run, "suspend" if has_store else "drain")
            assert run.failure is None


@pytest.mark.parametrize("forget", [False, True])
def test_an_outage_during_the_first_read_neither_loses_the_session_nor_hides_its_loss(monkeypatch, forget):
    is_back, take = threading.Event(), Inbox.take

    def take_after_the_outage(inbox, limit, timeout):
        wait_until(is_back.is_set)
        return take(inbox, limit, timeout)

    monkeypatch.setattr(Inbox, "take", take_after_the_outage)
    with Mosquitto() as broker, running(reading(broker.address, "t")) as run:
        broker.wait_for_subscriber("t")
        broker.restart(forget=forget)
        broker.publish("t", [1])
        is_back.set()
        if forget:
            assert "has lost the session" in failure(run)
        else:
            assert got(run, 1) == [1]
            assert len(set(broker.subscribers("t"))) == 1


def test_a_frozen_broker_counts_as_away(monkeypatch):
    monkeypatch.setattr(connection, "_PING_SECONDS", 0.05)
    monkeypatch.setattr(connection, "ANSWER_TIMEOUT_SECONDS", 0.2)
    with Mosquitto() as broker, running(reading(broker.address, "t", on_gap="continue")) as run:
        broker.wait_for_subscriber("t")
        broker.process.send_signal(signal.SIGSTOP)
        wait_in(run, lambda: "has not answered" in str(run.status().reasons))
        broker.process.send_signal(signal.SIGCONT)
        wait_in(run, lambda: not is_waiting(run))


@each_version
def test_a_look_and_a_rehearsal_leave_the_deployed_session_alone_and_none_of_their_own(broker, topic, store, version):
    graph = reading(at(broker, version), topic, client_id=topic)
    suspended_after_one(broker, topic, graph, store)
    broker.publish(topic, [1])
    assert "in" in sw.rehearse(graph, store.latest("meters"), items=10).shadow.not_run
    for number, resume in enumerate([False, store.latest("meters")], 2):
        with running(graph, resume=resume, ends_by="drain") as look:
            broker.wait_for_subscriber(topic, number)
            broker.publish(topic, [number])
            wait_in(look, lambda number=number: number in look["got"].items)
            assert 1 not in look["got"].items
        client = broker.subscribers(topic)[-1]
        wait_until(lambda client=client: f"Client {client} disconnected" in broker.log)
        assert not broker.has_session(client)
    with running(graph, store=store, resume=True) as run:
        assert got(run, 4) == [0, 1, 2, 3]


@pytest.mark.long
@each_version
def test_the_session_moves_from_one_loop_to_workers_and_to_other_shards(broker, topic, tmp_path, version):
    store, source = sw.SqliteStore(tmp_path / "state.db"), c.MQTT("in", at(broker, version), topic)
    graph = sw.Graph("moving", source >> c.MQTTTopic("out", broker.address, f"{topic}/out"))

    async def main(heard):
        for turn, where in enumerate([{"workers": 2, "shards": 2}, {}, {"workers": 2, "shards": 5}]):
            run = graph.start(store=store, resume=True, **where)
            try:
                await run.started()
                await asyncio.to_thread(broker.wait_for_subscriber, topic)
                await asyncio.to_thread(broker.publish, topic, range(200 * turn, 200 * turn + 100))
                await asyncio.to_thread(wait_in, run, lambda turn=turn: len(heard) >= 200 * turn + 100)
            finally:
                await run.suspend()
            broker.publish(topic, range(200 * turn + 100, 200 * turn + 200))

    with broker.listening(f"{topic}/out") as heard:
        asyncio.run(main(heard))
    assert [int(each.payload) for each in heard] == list(range(500))
    assert len(set(broker.subscribers(topic))) == 1


@pytest.mark.long
def test_a_look_on_workers_has_a_session_of_its_own(broker, topic):
    broker.publish(topic, [1], retain=True)

    async def main():
        run = reading(broker.address, topic, client_id=topic).start(workers=1, shards=2)
        try:
            await run.started()
            await asyncio.to_thread(broker.wait_for_subscriber, topic)
        finally:
            await run.drain()

    asyncio.run(main())
    assert broker.subscribers(topic) != [topic]


def test_a_hand_over_without_a_store_is_refused_because_the_session_would_end(broker, topic):
    graph = sw.Graph(topic, c.MQTT("in", broker.address, topic) >> sw.Collect("got"))
    with running(graph) as run:
        with pytest.raises(sw.errors.StateError, match="give both runs the same store="):
            graph.start(host="thread", resume=True)
        assert run.status().state == "running"
