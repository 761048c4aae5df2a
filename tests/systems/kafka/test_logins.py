"""Passwords and tokens that expire, against a broker that demands a new login every two seconds."""

import json
import time
from base64 import urlsafe_b64encode

import pytest
from confluent_kafka.admin import ScramCredentialInfo, ScramMechanism, UserScramCredentialUpsertion

import streamweave_lab as sw
from streamweave_lab import connectors as c
from streamweave_lab.errors import RunFailedError
from tests.systems.mqtt.runs import running, wait_in
from tests.systems.servers.kafka import PATIENCE, KafkaBroker
from tests.systems.servers.web import HANG_UP, Reply, WebSite, in_turn

pytestmark = pytest.mark.filterwarnings("ignore:.*(waits|continues):RuntimeWarning")
OAUTH = {"security.protocol": "sasl_ssl", "sasl.mechanisms": "OAUTHBEARER"}
each_guarantee = pytest.mark.parametrize("guarantee", ["at least once", "effectively once"])


@pytest.fixture(scope="module")
def strict():
    module = "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule"
    properties = {
        "sasl.enabled.mechanisms": "SCRAM-SHA-512,OAUTHBEARER",
        "listener.name.sasl_ssl.oauthbearer.sasl.jaas.config": f'{module} required unsecuredLoginStringClaim_sub="k";',
        "connections.max.reauth.ms": 2000,
    }
    with KafkaBroker(properties=properties) as broker:
        yield broker


def at(kafka, **login):
    return c.KafkaServer(address=kafka.secure_address, ca_file=kafka.ca_file, **login)


def copy_around(trouble, kafka, server, guarantee, folder):
    """Copy one message before `trouble(run)`, and one after it."""
    one, other = kafka.create_topic(), kafka.create_topic()
    graph = sw.Graph(one, c.Kafka("in", server, one) >> c.KafkaTopic("out", server, other, guarantee=guarantee))
    with running(graph, store=sw.FolderStore(folder), checkpoint_every=0.5) as run:
        kafka.produce(one, [1])
        wait_in(run, lambda: kafka.read(other) == [1])
        trouble(run)
        kafka.produce(one, [2])
        wait_in(run, lambda: set(kafka.read(other)) == {1, 2})
    assert guarantee == "at least once" or kafka.read(other) == [1, 2]


@pytest.mark.long
@each_guarantee
def test_a_run_outlasts_its_tokens_and_an_outage_of_their_server(strict, guarantee, tmp_path):
    def token(_config):
        if outage:
            raise ConnectionRefusedError
        expires = time.time() + 6
        parts = {"alg": "none"}, {"sub": "alice", "exp": expires}
        return "".join(
            urlsafe_b64encode(json.dumps(each).encode()).decode().strip("=") + "." for each in parts
        ), expires

    def trouble(run):
        outage.append(True)
        wait_in(run, lambda: "the function for oauth_cb" in str(run.status().reasons))
        outage.clear()

    outage = []
    copy_around(trouble, strict, at(strict, options=OAUTH | {"oauth_cb": token}), guarantee, tmp_path)


@pytest.mark.long
@each_guarantee
def test_new_clients_get_the_new_password(strict, guarantee, tmp_path):
    def set_password(text):
        admin, scram = strict.admin(), ScramCredentialInfo(ScramMechanism.SCRAM_SHA_512, 4096)
        passwords.append(text)
        change = UserScramCredentialUpsertion("bob", scram, text.encode())
        admin.alter_user_scram_credentials([change])["bob"].result(PATIENCE)

    def password():
        given.append(passwords[-1])
        return given[-1]

    def trouble(run):
        set_password("second")
        wait_in(run, lambda: "second" in given)

    passwords, given = [], []
    set_password("first")
    copy_around(
        trouble, strict, at(strict, user="bob", password=password, mechanism="SCRAM-SHA-512"), guarantee, tmp_path
    )


def test_a_function_gives_the_password_and_a_wrong_one_fails_the_run(kafka):
    def read(password):
        source = c.Kafka("in", at(kafka, user=kafka.user, password=lambda: password), topic, follow=False)
        return sw.Graph("g", source >> sw.Collect("all")).run_to_end()["all"].items

    kafka.produce(topic := kafka.create_topic(), [1])
    assert read(kafka.password) == [1]
    with pytest.raises(RunFailedError, match="refuses the login"):
        read("wrong")


@pytest.mark.parametrize("outages", [[], pytest.param([HANG_UP] * 2 + [Reply(status=503)] * 2, marks=pytest.mark.long)])
def test_a_token_server_is_waited_for_until_it_refuses_the_client(kafka, outages):
    with WebSite(in_turn(*outages, Reply({"error": "invalid_client"}, 401))) as site:
        oidc = {"method": "oidc", "client.id": "shop", "client.secret": "made-up", "token.endpoint.url": site.address}
        server = at(kafka, options=OAUTH | {f"sasl.oauthbearer.{name}": value for name, value in oidc.items()})
        with pytest.raises(RunFailedError, match=r"invalid_client.*check the options for OAuth"):
            sw.Graph("g", c.Kafka("in", server, "orders", follow=False) >> sw.Count("n")).run_to_end()
