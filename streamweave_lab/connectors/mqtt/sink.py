"""MQTTTopic: the sink that publishes items to an MQTT broker.

This class only checks and keeps the arguments. For each run, the engine calls `destination()` and gets the `Publisher`
that connects and sends.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from streamweave_lab.config.model import Config
from streamweave_lab.connector_base.destination import Destination
from streamweave_lab.connector_base.server import ServerArgument
from streamweave_lab.connectors.messages.formats import Format
from streamweave_lab.connectors.messages.sink import MessageSink
from streamweave_lab.connectors.mqtt.server import MQTTServer, check_client_id, check_topic
from streamweave_lab.errors import GraphError
from streamweave_lab.graph.facts import Facts, Read
from streamweave_lab.graph.fields.picking import picker
from streamweave_lab.helpers.extras import needing
from streamweave_lab.helpers.showing import show


class MQTTTopic(MessageSink[MQTTServer]):
    """Publishes each item at least once, with QoS 1. `topic` is a topic, or a function that returns that of an item.

    With `retain=True` the broker keeps the last message of each topic for later subscribers. An item that the broker
    refuses, as too large or not authorized, leaves by the port `error`; with MQTT 3.1.1, the broker may drop an
    unauthorized one silently. With MQTT 5, the headers of a `Message` become user properties, if they are text.

    Give `client_id` only if the broker demands a certain one. Two runs must never share it.
    """

    _server_type = MQTTServer  # the base class turns an address into this
    # The parts of a `Message` that MQTT can carry. The base class warns that keys and tombstones are left out.
    _has_place_for = ("headers",)

    def __init__(
        self,
        name: str,
        server: ServerArgument,
        topic: str | Callable[[Any], str],
        *,
        retain: bool = False,
        client_id: str | None = None,
        config: type[Config] | None = None,
        format: Format = "json",  # noqa: A002 - the usual name for this argument
    ) -> None:
        with needing("MQTTTopic", "mqtt"):
            import paho.mqtt.client  # noqa: F401 - only to say early that it is missing
        super().__init__(name, server, config=config, format=format)
        try:
            self.topic = picker(self, "topic", topic) if callable(topic) else check_topic(topic)
        except ValueError as error:
            raise GraphError(f"{self!r}: {error}") from None
        if not isinstance(retain, bool):
            raise GraphError(f"{self!r}: retain must be True or False, not {show(retain)}")
        check_client_id(self, client_id)
        self.retain = retain
        self.client_id = client_id

    def __streamweave_facts__(self) -> Facts:
        return Facts(reads=(*super().__streamweave_facts__().reads, Read(self.topic if callable(self.topic) else None)))

    def destination(self) -> Destination:
        """Return a publisher that is not connected yet."""
        from streamweave_lab.connectors.mqtt.publisher import Publisher

        return Publisher(self)
