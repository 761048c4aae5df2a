"""Clients: makes the clients of one connection to Kafka, and says what their errors mean."""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping
from concurrent.futures import Future, wait
from math import inf
from typing import Any, TypeVar

from confluent_kafka import KafkaError, KafkaException

from streamweave_lab.clock import SYSTEM_CLOCK
from streamweave_lab.connectors.kafka.server import KafkaServer, settings_of
from streamweave_lab.errors import AwayError, ServerError

C = TypeVar("C")
R = TypeVar("R")

PATIENCE = 8.0
"""Seconds for which a request may go without an answer."""
_GRACE = 1.0
"""The same while all brokers are down. A host may have another address, which librdkafka tries next."""

_PASSING = {
    *("_ALL_BROKERS_DOWN", "_TRANSPORT", "_RESOLVE", "_SSL", "_AUTHENTICATION", "_DESTROY", "_DESTROY_BROKER"),
    *("_TIMED_OUT", "_TIMED_OUT_QUEUE", "_MSG_TIMED_OUT", "_WAIT_COORD", "_WAIT_CACHE", "_UNKNOWN_BROKER"),
    *("REQUEST_TIMED_OUT", "NETWORK_EXCEPTION", "BROKER_NOT_AVAILABLE", "KAFKA_STORAGE_ERROR", "NOT_CONTROLLER"),
    *("LEADER_NOT_AVAILABLE", "NOT_LEADER_FOR_PARTITION", "REPLICA_NOT_AVAILABLE", "OFFSET_NOT_AVAILABLE"),
    *("FENCED_LEADER_EPOCH", "UNKNOWN_LEADER_EPOCH", "NOT_ENOUGH_REPLICAS", "NOT_ENOUGH_REPLICAS_AFTER_APPEND"),
    *("COORDINATOR_NOT_AVAILABLE", "COORDINATOR_LOAD_IN_PROGRESS", "NOT_COORDINATOR"),
    "_NOENT",  # no partition has a leader yet
}
_NO_TOPIC = {"UNKNOWN_TOPIC_OR_PART", "UNKNOWN_TOPIC_ID", "_UNKNOWN_TOPIC", "_UNKNOWN_PARTITION", "TOPIC_EXCEPTION"}
# A broker that goes down during a handshake causes the same codes as one that refuses, so the words must decide.
_BROKEN_OFF = re.compile(r"Local: (Broker transport failure|Timed out|Broker handle destroyed)|Disconnected")
_BAD_CERTIFICATE = re.compile(r"certificate|unknown ca", re.IGNORECASE)
_DETAILS = re.compile(r"^\S+: |SASL authentication error: |error:\w+:SSL routines::|(: broker certif| \(after \d).*")


class Clients:
    """The clients of one reader or destination. Make a new one for each attempt, and use it in one thread.

    librdkafka tries for ever, and tells only a callback why it fails. That is called while a client is polled.
    """

    def __init__(self, server: KafkaServer) -> None:
        self.server = server
        self._refusal: ServerError | None = None
        self._reason = ""
        self._down_at = inf

    def make(self, kind: Callable[[dict[str, Any]], C], usual: Mapping[str, Any] = {}, **fixed: Any) -> C:
        """Return a client. The server's options replace `usual` settings, but not `fixed` ones ("_" stands for ".").

        Raises: ServerError.
        """
        if self.server.ca_file or self.server.cert_file:
            self.server.ssl_context()  # its error names the file
        named = {name.replace("_", "."): value for name, value in fixed.items()}
        try:
            return kind({**usual, **settings_of(self.server), **named, "error_cb": self._note})
        except KafkaException as error:
            raise ServerError(f"the settings for Kafka at {self.server} are wrong: {error.args[0].str()}") from None

    def check(self) -> None:
        """Raise ServerError if a broker has refused the login, or its certificate was refused."""
        if self._refusal is not None:
            raise self._refusal

    def result(self, client: Any, future: Future[R], topic: str | None = None) -> R:
        """Wait for the answer to a request of an AdminClient. Raises: AwayError; ServerError."""
        self._down_at = inf
        while not wait([future], 0.02).done:
            client.poll(0)
            self.check()
            if SYSTEM_CLOCK.now() >= self._down_at + _GRACE:
                raise self.away()
        client.poll(0)
        try:
            answer = future.result()
        except KafkaException as error:
            raise self.error(error.args[0], topic) from None
        self._reason = ""
        return answer

    def error(self, error: KafkaError, topic: str | None = None) -> AwayError | ServerError:
        """Return what to raise for an error. Poll the client first, so that the reason behind a timeout is known."""
        name = error.name()
        if self._refusal is not None:
            return self._refusal
        if name in _NO_TOPIC and topic is not None:
            return ServerError(f"Kafka at {self.server} has no topic {topic!r}; check the name, or make the topic")
        if name == "TOPIC_AUTHORIZATION_FAILED" and topic is not None:
            return ServerError(f"Kafka at {self.server} denies access to the topic {topic!r}; check the user's rights")
        if name in _PASSING or name in _NO_TOPIC or error.retriable():
            return self.away("" if name == "_TIMED_OUT" else error.str())
        about = "" if topic is None else f" for the topic {topic!r}"
        return ServerError(f"Kafka at {self.server} reports an error{about}: {error.str()}")

    def away(self, reason: str = "") -> AwayError:
        """Return the error for a cluster that does not serve, with the last reason that a client has given."""
        hangs_up = "it closes the connection; check whether it needs TLS or a login"
        reason = self._reason or reason or (hangs_up if self._down_at < inf else "it does not answer")
        return AwayError(f"Kafka at {self.server} is away: {reason}")

    def _note(self, error: KafkaError) -> None:
        name, said = error.name(), _DETAILS.sub("", error.str())
        if name == "_ALL_BROKERS_DOWN":
            self._down_at = min(self._down_at, SYSTEM_CLOCK.now())
        elif name == "_AUTHENTICATION" and not _BROKEN_OFF.search(said):
            remedy = "check user, password and mechanism"
            self._refusal = ServerError(f"Kafka at {self.server} refuses the login: {said}; {remedy}")
        elif name == "_SSL" and _BAD_CERTIFICATE.search(said):
            remedy = "check the host's name, ca_file and cert_file"
            self._refusal = ServerError(f"TLS to Kafka at {self.server} fails: {said}; {remedy}")
        else:
            self._reason = said
