"""KafkaServer: where a cluster of Kafka is, and how to log in. Users give one to the source and the sink.

`client_settings` translates it into the settings of librdkafka, the C library that makes the connections.
"""

from __future__ import annotations

import re
from typing import Any, Literal

from pydantic import Field, SecretStr, field_validator

from streamweave_lab.config.secrets import revealed
from streamweave_lab.connector_base.server import ServerSettings
from streamweave_lab.state.logins import LoginFunction, present_login

Option = bool | int | float | str | SecretStr

_SECRET_OPTION = re.compile(r"password|passphrase|secret|jaas|key\.pem|oauthbearer\.config")
KAFKA_NAME = re.compile(r"[A-Za-z0-9._-]{1,249}")
"""Matches a valid name of a topic."""
_BROKER_ADDRESS = re.compile(r"(\[[\w:.%]+\]|[\w.-]+)(:\d{1,5})?")
_RESERVED_OPTIONS = {
    "bootstrap.servers": "give address=",
    "metadata.broker.list": "give address=",
    "group.id": "give group= to the source",
    "auto.offset.reset": "give start= and on_gap= to the source",
    "enable.auto.commit": "checkpoints keep the offsets",
    "enable.partition.eof": "the source needs it",
    "isolation.level": "the source reads only what is committed",
    "allow.auto.create.topics": "make the topic first",
    "transactional.id": 'give guarantee="effectively once" to the sink',
}
"""The options that users may not set, because the guarantees depend on them, and what to do instead."""


class KafkaServer(ServerSettings):
    """Where a cluster of Kafka is, and how to log in. It can be a field of a configuration.

    `address` is "host:port", or several with commas. A `user` or a certificate turns TLS on. `options` passes
    further settings to librdkafka. For OAuth these may include `oauth_cb`, the function that confluent-kafka calls for
    a token and its time of expiry. `password` may be a function without arguments.

    The OIDC options of librdkafka work too. While the token server is unreachable, the run uses its current token, and
    then waits.

    A deployed configuration file may contain harmless `options` such as `client.rack`. Pass secret options with
    `--secret kafka.options`, as a JSON object such as `{"sasl.oauthbearer.client.secret": "…"}`. They are merged with
    the options in the file.
    """

    tls: bool | None = None
    """Whether to encrypt; by default, if there is a user or a certificate."""
    mechanism: Literal["PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512"] = "PLAIN"
    """How `user` and `password` are checked, by SASL."""
    options: dict[str, Option] = Field(default_factory=dict)
    """More settings for librdkafka, such as {"client.rack": "west"}. Passwords and keys among them become secrets."""

    @field_validator("address")
    @classmethod
    def _check_address(cls, address: str) -> str:
        brokers = [each.strip() for each in address.removeprefix("kafka://").split(",")]
        if not all(map(_BROKER_ADDRESS.fullmatch, brokers)):
            raise ValueError('the address must be "host:port", or several with commas; a KafkaServer has the login')
        return ",".join(brokers)

    @field_validator("options", mode="before")
    @classmethod
    def _take_token_function(cls, options: Any) -> Any:
        if isinstance(options, dict) and callable(options.get("oauth_cb")):
            return options | {"oauth_cb": LoginFunction("oauth_cb", options["oauth_cb"])}
        return options

    @field_validator("options")
    @classmethod
    def _check_options(cls, options: dict[str, Option]) -> dict[str, Option]:
        for name in options:
            if name in _RESERVED_OPTIONS:
                raise ValueError(f"the option {name!r} cannot be set: {_RESERVED_OPTIONS[name]}")
        return {
            name: SecretStr(str(value)) if _SECRET_OPTION.search(name) and not isinstance(value, SecretStr) else value
            for name, value in options.items()
        }


def client_settings(server: KafkaServer) -> dict[str, Any]:
    """Return the settings for one new client. They hold unmasked secrets, so never show them.

    Raises: AwayError or ServerError if a function for the login fails.
    """
    has_login = server.user is not None
    has_tls = server.tls
    if has_tls is None:
        has_tls = bool(has_login or server.ca_file or server.cert_file)
    transport = "ssl" if has_tls else "plaintext"
    key_file = server.key_file or server.cert_file
    settings: dict[str, Any] = {
        "bootstrap.servers": server.address,
        "client.id": "streamweave",
        "security.protocol": f"sasl_{transport}" if has_login else transport,
        "sasl.mechanisms": server.mechanism if has_login else None,
        "sasl.username": server.user,
        "sasl.password": present_login(server.password),
        "ssl.ca.location": str(server.ca_file) if server.ca_file else None,
        "ssl.certificate.location": str(server.cert_file) if server.cert_file else None,
        "ssl.key.location": str(key_file) if key_file else None,
        "allow.auto.create.topics": False,
        "enable.metrics.push": False,
        "socket.keepalive.enable": True,
        "reconnect.backoff.max.ms": 1000,
        "log_level": 0,  # librdkafka would write to stderr
        **server.options,
    }
    if isinstance(function := settings.get("oauth_cb"), LoginFunction):
        # The first token is fetched here. If that failed in the client, it would wait for 10 s, and not say why.
        first = [function.call(revealed(settings.get("sasl.oauthbearer.config")))]
        settings["oauth_cb"] = lambda config: first.pop() if first else function.call(config)
    return {name: revealed(value) for name, value in settings.items() if value is not None}
