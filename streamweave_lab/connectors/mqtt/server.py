"""MQTTServer: where an MQTT broker is. Also the checks of topics, headers and client ids that source and sink share.

A broker may answer a bad topic by ending the connection, which would look like an outage. So these are checked first.
"""

from __future__ import annotations

import re
from typing import Literal
from urllib.parse import SplitResult, urlsplit

from pydantic import field_validator

from streamweave_lab.connector_base.server import ServerSettings
from streamweave_lab.errors import GraphError
from streamweave_lab.helpers.showing import show

_DEFAULT_PORTS = {"mqtt": 1883, "mqtts": 8883}
_FORBIDDEN_CHARACTER = re.compile("[\x00-\x1f\x7f-\x9f\ud800-\udfff\ufdd0-\ufdef\ufffe\uffff]")
"""A broker may end the connection of a client that sends one of these in a topic."""
_TOPIC_FILTER = re.compile(r"((\+|[^/+#]*)/)*(\+|#|[^/+#]*)")
"""Levels with "/" between them. A wildcard must be a whole level, and "#" the last one."""
_MAX_TEXT_BYTES = 65_535


class MQTTServer(ServerSettings):
    """An MQTT broker at `mqtt://host:1883`, or with TLS at `mqtts://host:8883`."""

    version: Literal["5", "3.1.1"] = "5"
    """The version of MQTT. If the broker answers that it does not know 5, then 3.1.1 is used."""

    @field_validator("address")
    @classmethod
    def _check_address(cls, address: str) -> str:
        address = address if "://" in address else f"mqtt://{address}"
        try:
            parts = urlsplit(address)
            has_host = parts.scheme in _DEFAULT_PORTS and parts.hostname and parts.port != 0
        except ValueError:
            has_host = False
        if not has_host or _has_more_than_host(parts):
            raise ValueError("its address must be mqtt://host:port, or mqtts://host:port for TLS, without a topic")
        return address

    @property
    def _has_tls(self) -> bool:
        return urlsplit(self.address).scheme == "mqtts"

    @property
    def _host_and_port(self) -> tuple[str, int]:
        parts = urlsplit(self.address)
        return parts.hostname or "", parts.port or _DEFAULT_PORTS[parts.scheme]


def _has_more_than_host(parts: SplitResult) -> bool:
    return any((parts.path.strip("/"), parts.query, parts.fragment, parts.username))


def check_topic(topic: object, *, is_filter: bool = False) -> str:
    """Return `topic` if it is valid. Only a filter, which is subscribed to, may have wildcards. Raises: ValueError."""
    if not isinstance(topic, str) or not topic:
        raise ValueError(f'a topic must be text such as "plant/7/power", not {show(topic)}')
    if _FORBIDDEN_CHARACTER.search(topic) or len(topic.encode()) > _MAX_TEXT_BYTES:
        raise ValueError(f"the topic {show(topic)} must have no control characters, and at most 65,535 bytes")
    if is_filter and not _TOPIC_FILTER.fullmatch(topic):
        raise ValueError(f'in {show(topic)}, + and # must each be a whole level, and # the last, as in "plant/+/x/#"')
    if not is_filter and ("+" in topic or "#" in topic):
        raise ValueError(f"a message cannot be published to {show(topic)}: + and # are only for subscribing")
    return topic


def is_shared_subscription(topic: str) -> bool:
    """Return whether a filter divides its messages among a group of sessions. "$queue/" is EMQX's own."""
    return topic.startswith(("$share/", "$queue/"))


def header_text(value: object) -> str | None:
    """Return the name or value of a header as MQTT can carry it; None if it cannot."""
    text = value.decode(errors="surrogateescape") if isinstance(value, bytes) else value
    if not isinstance(text, str) or _FORBIDDEN_CHARACTER.search(text) or len(text.encode()) > _MAX_TEXT_BYTES:
        return None
    return text


def check_client_id(node: object, client_id: object) -> None:
    """Raise GraphError unless this is a client id, or None."""
    if client_id is None:
        return
    if not isinstance(client_id, str) or not client_id or not client_id.isprintable():
        raise GraphError(f"{node!r}: client_id must be printable text, not {show(client_id)}")
