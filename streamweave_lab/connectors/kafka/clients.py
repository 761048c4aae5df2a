"""Clients: makes the consumers, producers and admin clients of confluent-kafka, and translates their errors.

librdkafka, the C library underneath, retries for ever, and tells only a callback why it fails. `Clients` installs that
callback and remembers what it reports. So a mere timeout can be raised with its real cause, as one of two errors:

- AwayError: the failure may be temporary. The run waits, and tries again with new clients.
- ServerError: another try would not help, as with a wrong password. The run fails.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping
from concurrent.futures import Future, wait
from math import inf
from typing import Any, TypeVar

from confluent_kafka import KafkaError, KafkaException

from streamweave_lab.connectors.kafka.server import KafkaServer, client_settings
from streamweave_lab.errors import AwayError, ServerError
from streamweave_lab.helpers.clock import SYSTEM_CLOCK
from streamweave_lab.state.logins import LoginFunction

C = TypeVar("C")
R = TypeVar("R")

REQUEST_TIMEOUT_SECONDS = 8.0
"""Seconds for which a request may go without an answer."""
_ALL_DOWN_GRACE_SECONDS = 1.0
"""How long to go on waiting once all brokers are down. A host may have another address, which librdkafka tries next."""
_FRESH_LOGIN_SECONDS = 3.0
"""A login that is refused within this time is wrong. An older one may have expired, so new clients try again.

librdkafka repeats a request that a token server answers with 503 or the like, and reports that only after this time.
"""

# Names of errors. Those with a leading underscore come from librdkafka itself, and the others from a broker.
_TEMPORARY_ERRORS = {
    *("_ALL_BROKERS_DOWN", "_TRANSPORT", "_RESOLVE", "_SSL", "_AUTHENTICATION", "_DESTROY", "_DESTROY_BROKER"),
    *("_TIMED_OUT", "_TIMED_OUT_QUEUE", "_MSG_TIMED_OUT", "_WAIT_COORD", "_WAIT_CACHE", "_UNKNOWN_BROKER"),
    *("REQUEST_TIMED_OUT", "NETWORK_EXCEPTION", "BROKER_NOT_AVAILABLE", "KAFKA_STORAGE_ERROR", "NOT_CONTROLLER"),
    *("LEADER_NOT_AVAILABLE", "NOT_LEADER_FOR_PARTITION", "REPLICA_NOT_AVAILABLE", "OFFSET_NOT_AVAILABLE"),
    *("FENCED_LEADER_EPOCH", "UNKNOWN_LEADER_EPOCH", "NOT_ENOUGH_REPLICAS", "NOT_ENOUGH_REPLICAS_AFTER_APPEND"),
    *("COORDINATOR_NOT_AVAILABLE", "COORDINATOR_LOAD_IN_PROGRESS", "NOT_COORDINATOR"),
    "_NOENT",  # no partition has a leader yet
}
_MISSING_TOPIC_ERRORS = {
    "UNKNOWN_TOPIC_OR_PART",
    "UNKNOWN_TOPIC_ID",
    "_UNKNOWN_TOPIC",
    "_UNKNOWN_PARTITION",
    "TOPIC_EXCEPTION",
}
# A broker that goes down during a handshake causes the same codes as one that refuses, so the words must decide.
_BROKEN_OFF = re.compile(r"Local: (Broker transport failure|Timed out|Broker handle destroyed)|Disconnected")
_NO_TOKEN = "Failed to acquire SASL OAUTHBEARER token"  # noqa: S105 - librdkafka's words
_TOKEN_SERVER_AWAY = re.compile(
    r"token: (?![{<]).*(onnect|resolve|imed out|Empty reply|(Recv|Send) failure|eof|callback)"
)
"""Matches the error text if curl gets no answer or `oauth_cb` raises. JSON or HTML means that a server has answered."""
_BAD_CERTIFICATE = re.compile(r"certificate|unknown ca", re.IGNORECASE)
_NOISE = re.compile(r"^\S+: |SASL authentication error: |error:\w+:SSL routines::|(: broker certif| \(after \d).*")
"""The parts of librdkafka's messages that are left out of ours, such as the broker's name and timings."""


class Clients:
    """The clients of one reader or writer. Make a new one after each outage, and use it in one thread."""

    def __init__(self, server: KafkaServer) -> None:
        self.server = server
        self._refusal_error: AwayError | ServerError | None = None
        """Set once the login or a certificate was refused."""
        self._last_problem = ""
        """The last problem that the callback was told; empty after a request has succeeded."""
        self._all_down_at = inf
        """When all brokers were reported to be down; inf if they were not."""
        self._made_at = inf
        """When the last client was made."""

    def make(self, client_type: Callable[[dict[str, Any]], C], defaults: Mapping[str, Any] = {}, **fixed: Any) -> C:
        """Return a new client, such as a Consumer. Raises: AwayError; ServerError.

        The server's `options` override `defaults`, but not the `fixed` settings, in whose names "_" stands for ".".
        """
        if self.server.ca_file or self.server.cert_file:
            self.server.ssl_context()  # only a check: unlike librdkafka, this names a file that cannot be used
        fixed_settings = {name.replace("_", "."): value for name, value in fixed.items()}
        try:
            return client_type(
                {**defaults, **client_settings(self.server), **fixed_settings, "error_cb": self._on_error}
            )
        except KafkaException as error:
            raise ServerError(f"the settings for Kafka at {self.server} are wrong: {error.args[0].str()}") from None
        finally:
            self._made_at = SYSTEM_CLOCK.now()

    def raise_if_refused(self) -> None:
        """Raise ServerError if the login or a certificate was refused; AwayError if the login may only have expired."""
        if self._refusal_error is not None:
            raise self._refusal_error

    def wait_for(self, client: Any, future: Future[R], topic: str | None = None) -> R:
        """Wait for the answer to a request of an AdminClient. Raises: AwayError; ServerError."""
        self._all_down_at = inf
        while not wait([future], timeout=0.02).done:
            client.poll(0)  # runs the callback
            self.raise_if_refused()
            if SYSTEM_CLOCK.now() >= self._all_down_at + _ALL_DOWN_GRACE_SECONDS:
                raise self.away_error()
        client.poll(0)
        try:
            answer = future.result()
        except KafkaException as error:
            raise self.translate_error(error.args[0], topic) from None
        self._last_problem = ""
        return answer

    def translate_error(self, error: KafkaError, topic: str | None = None) -> AwayError | ServerError:
        """Return what to raise for an error. Poll the client first, so that the reason behind a timeout is known."""
        name = error.name()
        if self._refusal_error is not None:
            return self._refusal_error
        if name in _MISSING_TOPIC_ERRORS and topic is not None:
            return ServerError(f"Kafka at {self.server} has no topic {topic!r}; check the name, or make the topic")
        if name == "TOPIC_AUTHORIZATION_FAILED" and topic is not None:
            return ServerError(f"Kafka at {self.server} denies access to the topic {topic!r}; check the user's rights")
        if name in _TEMPORARY_ERRORS or name in _MISSING_TOPIC_ERRORS or error.retriable():
            # A timeout explains nothing, so `away_error` chooses the reason for it.
            return self.away_error("" if name == "_TIMED_OUT" else error.str())
        about = "" if topic is None else f" for the topic {topic!r}"
        return ServerError(f"Kafka at {self.server} reports an error{about}: {error.str()}")

    def away_error(self, reason: str = "") -> AwayError:
        """Return the error for a cluster that does not serve, with the last reason that a client has given."""
        if self._all_down_at < inf:
            default_reason = "it closes the connection; check whether it needs TLS or a login"
        else:
            default_reason = "it does not answer"
        reason = self._last_problem or reason or default_reason
        return AwayError(f"Kafka at {self.server} is away: {reason}")

    def _on_error(self, error: KafkaError) -> None:
        """Remember an error. This is the clients' callback, which runs while one of them is polled."""
        name = error.name()
        sentence = _NOISE.sub("", error.str())
        if name == "_ALL_BROKERS_DOWN":
            self._all_down_at = min(self._all_down_at, SYSTEM_CLOCK.now())
        elif name == "_AUTHENTICATION" and not _BROKEN_OFF.search(sentence):
            self._on_failed_login(sentence)
        elif name == "_SSL" and _BAD_CERTIFICATE.search(sentence):
            remedy = "check the host's name, ca_file and cert_file"
            self._refusal_error = ServerError(f"TLS to Kafka at {self.server} fails: {sentence}; {remedy}")
        else:
            self._last_problem = sentence

    def _on_failed_login(self, sentence: str) -> None:
        """Remember that a client has got no token, or that a broker has refused its login."""
        server = self.server
        is_old = SYSTEM_CLOCK.now() > self._made_at + _FRESH_LOGIN_SECONDS or "re-authentication" in sentence
        has_oauth = "OAUTHBEARER" in server.options.values()
        if _NO_TOKEN in sentence and (is_old or _TOKEN_SERVER_AWAY.search(sentence)):
            self._last_problem = sentence  # the client goes on with the token that it has, and asks again
        elif is_old and (has_oauth or isinstance(server.password, LoginFunction)):
            self._refusal_error = AwayError(f"Kafka at {server} wants a new login: {sentence}")
        else:
            remedy = "check the options for OAuth" if has_oauth else "check user, password and mechanism"
            self._refusal_error = ServerError(f"Kafka at {server} refuses the login: {sentence}; {remedy}")
