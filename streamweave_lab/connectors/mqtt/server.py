"""MQTTServer: where a broker is. The rules for topics and client ids."""

from __future__ import annotations

import re
from typing import Literal
from urllib.parse import urlsplit

from pydantic import field_validator

from streamweave_lab.connector_base.server import Server
from streamweave_lab.errors import GraphError
from streamweave_lab.showing import show

_PORTS = {"mqtt": 1883, "mqtts": 8883}
_FORBIDDEN = re.compile("[\x00-\x1f\x7f-\x9f\ud800-\udfff\ufdd0-\ufdef\ufffe\uffff]")
"""A broker may end the connection of a client that sends one of these in a topic."""
_FILTER = re.compile(r"((\+|[^/+#]*)/)*(\+|#|[^/+#]*)")


class MQTTServer(Server):
    """An MQTT broker at `mqtt://host:1883`, or with TLS at `mqtts://host:8883`."""

    version: Literal["5", "3.1.1"] = "5"
    """The version of MQTT. If the broker answers that it does not know 5, then 3.1.1 is used."""

    @field_validator("address")
    @classmethod
    def _check_address(cls, address: str) -> str:
        address = address if "://" in address else f"mqtt://{address}"
        try:
            parts = urlsplit(address)
            is_right = parts.scheme in _PORTS and parts.hostname and parts.port != 0
        except ValueError:
            is_right = False
        if not is_right or parts.path.strip("/") or parts.query or parts.fragment or parts.username:
            raise ValueError("its address must be mqtt://host:port, or mqtts://host:port for TLS, without a topic")
        return address

    @property
    def _has_tls(self) -> bool:
        return urlsplit(self.address).scheme == "mqtts"

    @property
    def _host_and_port(self) -> tuple[str, int]:
        parts = urlsplit(self.address)
        return parts.hostname or "", parts.port or _PORTS[parts.scheme]


def check_topic(topic: object, *, is_filter: bool = False) -> str:
    """Return the topic of a message, or a filter with wildcards. Raises: ValueError."""
    if not isinstance(topic, str) or not topic:
        raise ValueError(f'a topic must be text such as "plant/7/power", not {show(topic)}')
    if _FORBIDDEN.search(topic) or len(topic.encode()) > 65_535:
        raise ValueError(f"the topic {show(topic)} must have no control characters, and at most 65,535 bytes")
    if is_filter and not _FILTER.fullmatch(topic):
        raise ValueError(f'in {show(topic)}, + and # must each be a whole level, and # the last, as in "plant/+/x/#"')
    if not is_filter and ("+" in topic or "#" in topic):
        raise ValueError(f"a message cannot be published to {show(topic)}: + and # are only for subscribing")
    return topic


def is_shared(topic: str) -> bool:
    """Return whether a filter divides its messages among a group of sessions. "$queue/" is EMQX's own."""
    return topic.startswith(("$share/", "$queue/"))


def as_text(value: object) -> str | None:
    """Return the name or value of a header as MQTT can carry it; None if it cannot."""
    text = value.decode(errors="surrogateescape") if isinstance(value, bytes) else value
    if not isinstance(text, str) or _FORBIDDEN.search(text) or len(text.encode()) > 65_535:
        return None
    return text


def check_client_id(node: object, client_id: object) -> None:
    """Raise GraphError unless this is a client id, or None."""
    if client_id is not None and not (isinstance(client_id, str) and client_id and client_id.isprintable()):
        raise GraphError(f"{node!r}: client_id must be printable text, not {show(client_id)}")


__all__ = ["MQTTServer"]
