"""KafkaTopic writes each item as a message, or sends it to the port error, with either guarantee."""

import asyncio
import threading
from contextlib import closing

import pytest
from confluent_kafka import Producer
from confluent_kafka.admin import AclBinding, AclOperation, AclPermissionType, ResourcePatternType, ResourceType
from ephemeral_port_reserve import reserve

import streamweave_lab as sw
from streamweave_lab import connectors as c
from streamweave_lab.connector_base.driver import common as driver
from streamweave_lab.connectors.kafka.writing import known_topic, producer
from streamweave_lab.connectors.kafka.writing.rows import TopicLimits
from streamweave_lab.errors import GraphError, RunFailedError, ServerError
from tests.ledger import numbered
from tests.systems.servers.kafka import KafkaBroker
from tests.systems.shared.handing_over import copy_with_hand_overs
from tests.waiting import until

GUARANTEES = ["at least once", "effectively once"]
both = pytest.mark.parametrize("guarantee", GUARANTEES)


class Shop(sw.Config):
    kafka: c.KafkaServer


@pytest.fixture
def store(tmp_path):
    with closing(sw.SqliteStore(tmp_path / "state.db")) as store:
        yield store


@pytest.fixture
def unknown_rules(monkeypatch):
    """The sink does not learn what the topic takes, so that the broker must refuse."""
    monkeypatch.setattr(known_topic, "fetch_topic", lambda _: ("id", TopicLimits()))


def graph_of(items, server, topic, **options):
    sink = c.KafkaTopic("out", server, topic, **options)
    return sw.Graph("g", sw.Replay("items", items) >> sink, sink.error >> sw.Collect("bad"))


def secure(kafka, **changes):
    login = {"address": kafka.secure_address, "user": kafka.user, "password": kafka.password, "ca_file": kafka.ca_file}
    return c.KafkaServer(**login | changes)


def allow(kafka, kind, prefix, *operations):
    """Let the user do only this with the resources whose names begin so."""
    user, pattern = f"User:{kafka.user}", ResourcePatternType.PREFIXED
    bindings = [AclBinding(kind, prefix, pattern, user, "*", each, AclPermissionType.ALLOW) for each in operations]
    admin = kafka.admin()
    for done in admin.create_acls(bindings).values():
        done.result(60)


KINDS = [{"store": True, "deterministic": False}, {"shards": 3}]


@both
@pytest.mark.parametrize("options", KINDS, ids=str)
def test_each_item_is_one_message_or_one_failure(kafka, store, guarantee, options):
    topic, items = kafka.create_topic(), [*numbered(1500), {"n": float("nan")}, *numbered(1500, 3000)]
    graph = graph_of(items, kafka.address, topic, guarantee=guarantee)
    run = graph.run_to_end(**options | ({"store": store} if "store" in options else {}))
    assert sorted(kafka.read(topic), key=lambda item: item["n"]) == numbered(3000)
    assert len(run["bad"].items) == 1


def test_keys_go_to_the_partitions_that_java_chooses(kafka):
    # These hashes are in the tests of Kafka's own murmur2.
    hashes = {"21": -973932308, "foobar": -790332482, "a-little-bit-long-string": -985981536, "abc": 479470107}
    topic = kafka.create_topic(partitions=7)
    graph_of([{"id": key} for key in hashes], kafka.address, topic, key="id").run_to_end()
    found = {message.key().decode(): message.partition() for message in kafka.messages(topic)}
    assert found == {key: (number & 0x7FFFFFFF) % 7 for key, number in hashes.items()}


def test_keys_and_headers_are_bytes_text_or_json(kafka):
    topic, keys = kafka.create_topic(), [b"\xff", "ä", 7, ("a", 1.5), None]
    items = [*({"n": n} for n in range(5)), {"n": 9}]
    run = graph_of(items, kafka.address, topic, key=lambda item: keys[item["n"]], headers={"v": 2}).run_to_end()
    messages = kafka.messages(topic)
    assert [each.key() for each in messages] == [b"\xff", "ä".encode(), b"7", b'["a",1.5]', None]
    assert [each.headers() for each in messages] == [[("v", b"2")]] * 5
    assert [failure.item for failure in run["bad"].items] == [{"n": 9}]


def test_headers_that_are_no_dict_of_names_leave_by_error(kafka):
    topic, items = kafka.create_topic(), [{"h": {"a": "b", "c": None}}, {"h": ["a"]}, {"h": {1: "b"}}]
    run = graph_of(items, kafka.address, topic, headers="h").run_to_end()
    assert [each.headers() for each in kafka.messages(topic)] == [[("a", b"b"), ("c", None)]]
    assert [str(failure.error) for failure in run["bad"].items] == [
        "headers= must give a dict of names and values, not a list",
        "the name of a header must be text, not 1",
    ]


@both
def test_a_message_keeps_its_key_and_headers_and_may_be_a_tombstone(kafka, store, guarantee):
    topic = kafka.create_topic()
    items = [c.Message({"n": 1}, "in", 5, "k", {"h": b"1"}), c.Message(None, "in", 6, b"k"), None]
    graph_of(items, kafka.address, topic, guarantee=guarantee).run_to_end(store=store)
    found = [(each.value(), each.key(), each.headers()) for each in kafka.messages(topic)]
    assert found == [(b'{"n":1}', b"k", [("h", b"1")]), (None, b"k", None), (b"null", None, None)]


@pytest.mark.one_case_in(2)
@both
def test_a_copy_keeps_times_repeated_headers_empty_keys_and_null(kafka, store, guarantee):
    topic, copies = kafka.create_topic(), kafka.create_topic()
    hops = [("via", b"edge"), ("id", b"\xff\0"), ("via", b"hub"), ("none", None)]
    kafka.produce(topic, [b'{"n":1}', b"null", None, b"null"], key=b"", timestamp=1_700_000_000_123, headers=hops)
    source = c.Kafka("in", kafka.address, topic, follow=False, envelope=True)
    sink = c.KafkaTopic("out", kafka.address, copies, guarantee=guarantee)
    sw.Graph("copy", source >> sink).run_to_end(store=store)
    wanted, found = (
        [(each.value(), each.key(), each.headers(), each.timestamp()) for each in kafka.messages(name)]
        for name in (topic, copies)
    )
    assert (found, found[0][2]) == (wanted, hops)


def test_a_message_whose_time_is_not_one_leaves_by_error(kafka):
    topic = kafka.create_topic()
    run = graph_of([c.Message(n, "in", time=at) for n, at in enumerate([-1, 0])], kafka.address, topic).run_to_end()
    assert ([each.timestamp()[1] for each in kafka.messages(topic)], len(run["bad"].items)) == ([1], 1)


def test_a_serializer_gets_the_context_that_a_schema_registry_needs(kafka):
    topic = kafka.create_topic()
    graph_of([1], kafka.address, topic, format=lambda n, ctx: f"{ctx.topic} {ctx.field.value} {n}").run_to_end()
    assert [each.value().decode() for each in kafka.messages(topic)] == [f"{topic} value 1"]


@both
def test_a_full_queue_of_the_producer_drops_nothing(kafka, guarantee):
    limits = {"queue.buffering.max.messages": 5, "queue.buffering.max.kbytes": 4, "linger.ms": 0}
    topic, items = kafka.create_topic(), [*numbered(15), {"n": "x" * 5000}, *numbered(15, 30)]
    run = graph_of(items, c.KafkaServer(address=kafka.address, options=limits), topic, guarantee=guarantee).run_to_end()
    assert kafka.read(topic) == numbered(30)
    assert [failure.item for failure in run["bad"].items] == [items[15]]


@both
def test_what_a_topic_would_refuse_leaves_by_error_and_its_neighbours_keep_their_order(kafka, guarantee):
    topic = kafka.create_topic(config={"max.message.bytes": "2000", "cleanup.policy": "compact"})
    items = [*numbered(300), {"n": 1, "text": "x" * 2000}, {"n": None}, {"n": 2, "text": "x" * 1880}, *numbered(300)]
    run = graph_of(items, kafka.address, topic, key="n", guarantee=guarantee).run_to_end()
    assert kafka.read(topic) == items[:300] + items[302:]
    large, keyless = (str(failure.error) for failure in run["bad"].items)
    assert large.startswith(f"the message needs 2,118 bytes, but topic {topic!r} takes 2,000")
    assert keyless == f"topic {topic!r} is compacted, so each message needs a key; give one with key="


def test_a_topic_that_takes_large_messages_gets_them(kafka):
    topic = kafka.create_topic(config={"max.message.bytes": "3000000"})
    graph_of([b"x" * 2_000_000], kafka.address, topic, format="bytes").run_to_end()
    assert [len(each) for each in kafka.messages(topic)] == [2_000_000]


@pytest.mark.one_case_in(2)
@both
@pytest.mark.usefixtures("unknown_rules")
def test_the_rows_that_the_broker_refuses_are_found(kafka, store, guarantee):
    topic = kafka.create_topic(config={"max.message.bytes": "2000", "cleanup.policy": "compact"})
    items = [{"k": "a", "n": n} for n in range(6)]
    items[1]["k"], items[4]["text"] = None, "x" * 2000
    run = graph_of(items, kafka.address, topic, key="k", guarantee=guarantee).run_to_end(store=store)
    found = [item["n"] for item in kafka.read(topic)]
    assert (found if guarantee == "effectively once" else [*dict.fromkeys(found[::-1])][::-1]) == [0, 2, 3, 5]
    refused = f"the broker has refused the message for topic {topic!r}: "
    assert [(failure.item["n"], str(failure.error)) for failure in run["bad"].items] == [
        (1, f"{refused}INVALID_RECORD"),
        (4, f"{refused}MSG_SIZE_TOO_LARGE"),
    ]


@both
def test_a_failed_delivery_fails_the_run_and_a_resume_writes_the_rows(kafka, store, guarantee):
    topic = kafka.create_topic(f"read-only-{guarantee[0]}")
    allow(kafka, ResourceType.TOPIC, topic, AclOperation.READ)
    with pytest.raises(RunFailedError, match="denies access to the topic"):
        graph_of(numbered(5), secure(kafka), topic, guarantee=guarantee).run_to_end(store=store)
    graph_of(numbered(5), kafka.address, topic, guarantee=guarantee).run_to_end(store=store, resume=True)
    assert kafka.read(topic) == numbered(5)


@both
def test_the_rights_in_the_manual_are_enough(kafka, guarantee):
    topic = kafka.create_topic(f"rights-{guarantee[0]}")
    allow(kafka, ResourceType.TOPIC, topic, AclOperation.WRITE, *[AclOperation.READ][: GUARANTEES.index(guarantee)])
    allow(kafka, ResourceType.TRANSACTIONAL_ID, topic, AclOperation.WRITE)
    allow(kafka, ResourceType.GROUP, topic, AclOperation.READ)
    options = {"config": Shop, "guarantee": guarantee, "prefix": topic}
    run = graph_of([1], lambda shop: shop.kafka, topic, **options).run_to_end(config=Shop(kafka=secure(kafka)))
    assert kafka.read(topic) == [1]
    assert kafka.password not in run.status().model_dump_json()


@pytest.mark.long
@pytest.mark.parametrize(
    ("kind", "operation", "said"),
    [
        (ResourceType.GROUP, AclOperation.DESCRIBE, "GROUP_AUTHORIZATION_FAILED.*the sink's prefix="),
        (ResourceType.TRANSACTIONAL_ID, AclOperation.DESCRIBE, "ID_AUTHORIZATION_FAILED.*the sink's prefix="),
        (ResourceType.TOPIC, AclOperation.WRITE, "denies access to the topic"),
    ],
)
def test_a_missing_right_for_transactions_is_named(kafka, kind, operation, said):
    topic = kafka.create_topic(f"denied-{kind.name}")
    allow(kafka, kind, topic, operation)
    with pytest.raises(RunFailedError, match=said):
        graph_of([1], secure(kafka), topic, guarantee="effectively once", prefix=topic).run_to_end()


@pytest.mark.long
@both
def test_a_topic_that_is_deleted_fails_the_run_and_is_not_made_again(kafka, guarantee):
    def items():
        yield from range(2)
        kafka.delete_topic(topic)
        yield from range(100)

    topic = kafka.create_topic()
    server = c.KafkaServer(address=kafka.address, options={"topic.metadata.propagation.max.ms": 100})
    graph = sw.Graph("g", sw.Replay("n", items(), every=1) >> c.KafkaTopic("out", server, topic, guarantee=guarantee))
    with pytest.raises(RunFailedError, match="has no topic"):
        graph.run_to_end()
    assert topic not in kafka.admin().list_topics(timeout=60).topics


@both
def test_a_missing_topic_fails_the_start_and_is_not_made(kafka, guarantee):
    with pytest.raises(RunFailedError, match="has no topic 'totlas'") as failed:
        graph_of([], kafka.address, "totlas", guarantee=guarantee).run_to_end()
    assert isinstance(failed.value.__cause__, ServerError)
    assert "totlas" not in kafka.admin().list_topics(timeout=60).topics


def test_a_wrong_password_fails_the_start_and_does_not_show(kafka, caplog):
    graph = graph_of([], secure(kafka, password="wrong-pw-4410"), kafka.create_topic())
    with pytest.raises(RunFailedError, match="refuses the login") as failed:
        graph.run_to_end()
    assert "wrong-pw-4410" not in f"{failed.value} {failed.value.__cause__!r} {graph!r} {caplog.text}"


@pytest.mark.parametrize(
    ("options", "said"),
    [
        ({"topic": "a b"}, "topic must be a name of letters"),
        ({"topic": ["a"]}, "topic must be a name of letters"),
        ({"prefix": ""}, "prefix must be a name of letters"),
        ({"guarantee": "exactly once"}, 'guarantee must be "at least once" or "effectively once"'),
        ({"on_doubt": "skip"}, 'on_doubt must be "fail" or "repeat"'),
        ({"key": 3}, "key= needs a function"),
    ],
)
def test_a_wrong_argument_is_named(options, said):
    with pytest.raises(GraphError, match=said):
        c.KafkaTopic("out", "127.0.0.1:1", **{"topic": "t"} | options)


def endless(kafka, guarantee):
    """Return a graph that counts for ever, and its topic."""
    topic = kafka.create_topic(partitions=2)
    sink = c.KafkaTopic("out", kafka.address, topic, guarantee=guarantee)
    return sw.Graph(topic, sw.Replay("n", range(10**9), every=0.002) >> sink), topic


def waits(run):
    return not run.status().ready and any("is away" in reason for reason in run.status().reasons)


async def more_in(kafka, topic):
    before = len(await asyncio.to_thread(kafka.read, topic))
    await until(lambda: asyncio.to_thread(kafka.read, topic), lambda rows: len(rows) != before)


def test_a_producer_that_has_lost_the_brokers_is_replaced(kafka, monkeypatch):
    def without_brokers(settings):
        monkeypatch.setattr(producer, "Producer", Producer)
        return Producer({name: value for name, value in settings.items() if name != "bootstrap.servers"})

    monkeypatch.setattr(producer, "Producer", without_brokers)
    monkeypatch.setattr(producer, "_DOUBT_SECONDS", 0)
    monkeypatch.setattr(producer, "REQUEST_TIMEOUT_SECONDS", 3)
    topic = kafka.create_topic()

    async def main():
        run = graph_of(numbered(5), kafka.address, topic).start()
        await until(lambda: run.settled)
        await run.done()

    asyncio.run(main())
    assert kafka.read(topic) == numbered(5)


def test_a_producer_is_kept_while_no_client_reaches_the_broker_and_once_it_does_itself(kafka, monkeypatch):
    monkeypatch.setattr(producer, "_DOUBT_SECONDS", 0)
    topic = kafka.create_topic()
    for address in (f"127.0.0.1:{reserve()}", kafka.address):
        sink = c.KafkaTopic("out", address, topic)
        with closing(producer.TopicProducer(sink, TopicLimits())) as waiting:
            waiting.send([(b"1", None, None)])
            assert not waiting.has_lost_the_brokers(sink)


def test_a_producer_that_has_not_waited_for_long_costs_no_request(kafka, monkeypatch):
    asked = []
    monkeypatch.setattr(producer, "fetch_topic", asked.append)
    sink = c.KafkaTopic("out", kafka.address, kafka.create_topic())
    with closing(producer.TopicProducer(sink, TopicLimits())) as sending:
        sending.send([(b"1", None, None)])
        assert not sending.has_lost_the_brokers(sink)
        sending.wait(60)
        monkeypatch.setattr(producer, "_DOUBT_SECONDS", 0)
        assert not sending.has_lost_the_brokers(sink)
    assert asked == []


def test_a_broker_that_is_away_makes_the_run_wait_and_nothing_is_lost_or_doubled(store):
    async def main(kafka):
        graphs = [endless(kafka, guarantee) for guarantee in GUARANTEES]
        kafka.stop()
        runs = {topic: graph.start(store=store) for graph, topic in graphs}
        for is_first in (True, False):
            await until(lambda: all(map(waits, runs.values())))
            await asyncio.to_thread(kafka.start)
            await until(lambda: all(run.status().ready for run in runs.values()))
            for topic in runs:
                await more_in(kafka, topic)
            if is_first:
                await asyncio.to_thread(kafka.stop, kill=True)
        for topic, run in runs.items():
            await run.drain()
            assert sorted(kafka.read(topic)) == list(range(run.status().node("n").items_out["out"]))

    with KafkaBroker() as kafka:
        asyncio.run(main(kafka))


@pytest.mark.long
def test_a_dead_broker_holds_up_senders_and_a_stop_does_not_wait_for_it(monkeypatch):
    async def main(kafka):
        graphs = [endless(kafka, guarantee) for guarantee in GUARANTEES]
        runs = [graph.start() for graph, _ in graphs]
        for _, topic in graphs:
            await more_in(kafka, topic)
        kafka.stop(kill=True)
        await until(lambda: all(map(waits, runs)))
        for run in runs:
            sent = run.status().node("out").items_in
            await asyncio.sleep(0.5)
            assert run.status().node("out").items_in == sent
            assert (await asyncio.wait_for(run.stop(), 60)).dropped["out"] > 0
        await until(lambda: "sink out" not in [thread.name for thread in threading.enumerate()])

    monkeypatch.setattr(driver, "MAX_WAITING_ROWS", 100)
    with KafkaBroker() as kafka:
        asyncio.run(main(kafka))


@pytest.mark.long
@both
def test_hand_overs_without_a_store_copy_each_message_once(kafka, guarantee):
    source, target, rows = kafka.create_topic(partitions=2), kafka.create_topic(), numbered(80)
    kafka.produce(source, rows)
    copy_with_hand_overs(
        source,
        lambda: c.Kafka("in", kafka.address, source, start="earliest"),
        lambda: c.KafkaTopic("out", kafka.address, target, guarantee=guarantee),
        len(rows),
    )
    assert sorted(kafka.read(target), key=lambda row: row["n"]) == rows
