"""The source logs in, fails at once where waiting does not help, and waits where it does."""

import asyncio
import logging
from contextlib import closing
from threading import Timer

import pytest
from confluent_kafka import KafkaError
from confluent_kafka.admin import AclBinding
from pydantic import ValidationError

import streamweave_lab as sw
from streamweave_lab import connectors as c
from streamweave_lab.connectors.kafka.clients import Clients
from streamweave_lab.connectors.kafka.cluster import Cluster
from streamweave_lab.errors import AwayError, RunFailedError, ServerError
from tests.processes import freeze
from tests.systems.kafka.reading import graph_of, read, said, spread
from tests.systems.servers.kafka import KafkaBroker
from tests.waiting import until


class Shop(sw.Config):
    kafka: c.KafkaServer


def secure(kafka, **changes):
    login = {"user": kafka.user, "password": kafka.password, "ca_file": kafka.ca_file}
    return c.KafkaServer(**{"address": kafka.secure_address, **login, **changes})


def bounded(server, topic, **options):
    return sw.Graph("g", c.Kafka("in", server, topic, follow=False, **options) >> sw.Collect("all"))


def deny(kafka, kind, name):
    admin = kafka.admin()
    rule = AclBinding(kind, name, "LITERAL", f"User:{kafka.user}", "*", "ALL", "DENY")
    admin.create_acls([rule])[rule].result(60)


@pytest.mark.parametrize("mechanism", ["PLAIN", "SCRAM-SHA-512"])
def test_it_logs_in_over_tls_with_settings_from_the_environment(kafka, mechanism):
    given = {"ADDRESS": kafka.secure_address, "USER": kafka.user, "PASSWORD": kafka.password}
    given |= {"CA_FILE": str(kafka.ca_file), "MECHANISM": mechanism}
    settings = Shop.load(environ={f"STREAMWEAVE_KAFKA__{name}": value for name, value in given.items()})
    deny(kafka, "GROUP", "streamweave")  # a reader needs no right to any group
    graph = bounded(lambda settings: settings.kafka, spread(kafka, [1, 2], 1), config=Shop)
    assert graph.run_to_end(settings)["all"].items == [1, 2]


@pytest.mark.parametrize(
    ("changes", "reason"),
    [
        ({"password": "wrong-s3cret"}, "refuses the login: .*Invalid username or password"),
        ({"mechanism": "SCRAM-SHA-256"}, "supported mechanisms: .*SCRAM-SHA-512"),
        ({"ca_file": None}, "TLS to Kafka at .* certificate verify failed.* ca_file"),
        ({"ca_file": "missing.pem"}, "missing.pem"),
        ({"options": {"no.such": 1, "ssl.key.password": "wrong-s3cret"}}, "No such configuration property.*no.such"),
    ],
)
def test_a_wrong_login_certificate_or_option_fails_at_once_and_shows_no_secret(kafka, changes, reason, caplog, capfd):
    caplog.set_level(logging.DEBUG)
    server = secure(kafka, **changes)

    async def main():
        graph = bounded(server, "orders")
        run = graph.start()
        with pytest.raises(RunFailedError, match=reason) as failure:
            await asyncio.wait_for(run.done(), 30)
        assert isinstance(failure.value.__cause__, ServerError)
        return f"{failure.value} {run.status().model_dump_json()} {run.explain()} {graph!r} {server!r}"

    shown = asyncio.run(main()) + caplog.text
    assert "wrong-s3cret" not in shown
    assert kafka.password not in shown
    assert capfd.readouterr() == ("", "")


def test_a_topic_that_is_missing_fails_at_once_and_is_not_made(kafka):
    with pytest.raises(RunFailedError, match="has no topic 'oders'"):
        read(kafka, [kafka.create_topic(), "oders"])
    assert "oders" not in kafka.admin().list_topics(timeout=60).topics


def test_a_topic_that_the_user_may_not_read_fails_at_once(kafka):
    deny(kafka, "TOPIC", topic := spread(kafka, [1], 1))
    with pytest.raises(RunFailedError, match=f"denies access to the topic '{topic}'"):
        bounded(secure(kafka), topic).run_to_end()


@pytest.mark.parametrize("option", ["group.id", "enable.auto.commit", "auto.offset.reset"])
def test_an_option_that_would_break_a_guarantee_is_refused_with_the_remedy(option):
    with pytest.raises(ValidationError, match=f"'{option}' cannot be set: "):
        c.KafkaServer(address="localhost:9092", options={option: "x"})


NO_LEADER = ["_NOENT", "LEADER_NOT_AVAILABLE", "NOT_LEADER_FOR_PARTITION", "_UNKNOWN_PARTITION"]
NO_COORDINATOR = ["NOT_COORDINATOR", "COORDINATOR_NOT_AVAILABLE", "COORDINATOR_LOAD_IN_PROGRESS"]


@pytest.mark.parametrize("name", [*NO_LEADER, *NO_COORDINATOR])
def test_a_broker_that_has_just_started_and_serves_no_partition_or_group_yet_is_only_away(name):
    clients = Clients(c.KafkaServer(address="localhost:9092"))
    assert isinstance(clients.translate_error(KafkaError(getattr(KafkaError, name))), AwayError)


def is_away(run):
    return any("is away" in reason or "has not answered" in reason for reason in run.status().reasons)


@pytest.mark.long
def test_a_client_without_tls_is_told_why_the_broker_may_hang_up(kafka):
    async def main():
        run = bounded(kafka.secure_address, "orders").start()
        await until(lambda: "TLS" in " ".join(run.status().reasons), during=run)
        await run.stop()

    asyncio.run(main())


@pytest.mark.long
def test_a_dead_broker_shows_holds_up_no_end_and_the_run_continues_when_it_is_back(tmp_path):
    async def main(kafka):
        topic = spread(kafka, range(4), 2)
        names = ("waits", "stopped", "drained", "suspended")
        lines = [c.Kafka("in", secure(kafka), topic, group=name) >> sw.Collect("all") for name in names]
        runs = [
            sw.Graph(n, line).start(store=sw.FolderStore(tmp_path / n)) for n, line in zip(names, lines, strict=True)
        ]
        for run in runs:
            await until(lambda run=run: len(run["all"].items) == 4, during=run)
        kafka.stop(kill=True)
        runs.append(graph_of(kafka, topic).start())
        for run in runs:
            await until(lambda run=run: is_away(run), during=run)
        waits, stopped, drained, suspended, late = runs
        assert "Connection refused" in " ".join(late.status().reasons)
        await asyncio.wait_for(asyncio.gather(stopped.stop(), drained.drain(), suspended.suspend()), 20)

        await asyncio.to_thread(kafka.start)
        kafka.produce(topic, [4])
        for run in (waits, late):
            await until(lambda run=run: len(run["all"].items) >= 5 and run.status().ready, during=run)
            await run.drain()
            assert sorted(run["all"].items) == list(range(5))
            assert said(run, "source.continued")

    with KafkaBroker() as kafka:
        asyncio.run(main(kafka))


@pytest.mark.long
def test_a_broker_that_dies_while_it_is_asked_for_offsets_is_away_and_no_partition_seems_empty():
    with KafkaBroker() as kafka, closing(Cluster(Clients(c.KafkaServer(address=kafka.address)))) as cluster:
        key = (spread(kafka, [1, 2, 3], 1), 0)
        assert cluster.offsets([key], "latest") == {key: 3}
        freeze(kafka.process)
        Timer(0.5, kafka.process.kill).start()
        with pytest.raises(AwayError):
            cluster.offsets([key], "latest")


@pytest.mark.long
def test_a_broker_that_is_frozen_shows_and_holds_up_no_end():
    async def main(kafka):
        run = graph_of(kafka, spread(kafka, [1], 1)).start()
        await until(lambda: run["all"].items, during=run)
        freeze(kafka.process)
        await until(lambda: is_away(run), during=run)
        assert (await asyncio.wait_for(run.drain(), 20)).complete

    with KafkaBroker() as kafka:
        asyncio.run(main(kafka))
