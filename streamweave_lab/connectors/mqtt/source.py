"""MQTT: the source that subscribes to topics of a broker."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from datetime import datetime
from functools import partial
from typing import Any, TypeVar

from streamweave_lab.config.model import Config
from streamweave_lab.connector_base.server import ServerArgument
from streamweave_lab.connector_base.splits.reader import SplitReader
from streamweave_lab.connectors.messages.formats import Format
from streamweave_lab.connectors.messages.source import MAX_BYTES, MessageSource, OnGap
from streamweave_lab.connectors.mqtt.server import MQTTServer, check_client_id, check_topic, is_shared
from streamweave_lab.connectors.mqtt.takeovers import Takeovers
from streamweave_lab.durations import Duration, seconds_from_zero
from streamweave_lab.errors import GraphError
from streamweave_lab.extras import needing
from streamweave_lab.graph.fields.picking import Names
from streamweave_lab.graph.fields.times import Zone
from streamweave_lab.showing import show

T = TypeVar("T")

_SPLIT = "session"
"""The only split. Its name has no topic, so that a run with other topics can resume."""
_FOR_EVER = 2**32 - 1


class MQTT(MessageSource[T, MQTTServer]):
    """The messages of MQTT topics, from the first start on. `topics` is one filter or a list, with `+` and `#`.

    With a store, a message is acknowledged after its checkpoint, and the broker keeps the session for `keep_session`
    after each end. So a resumed run gets each message with QoS 1 or 2 at least once, if the broker has queued it.
    A run without a store has a session of its own, which ends with it.

    Give `client_id` only if the broker demands a certain one. Two runs with a store must never share it.
    """

    _server_type = MQTTServer
    guarantee = "at least once"

    _saved_client: str | None = None
    """The client id that the last durable checkpoint has."""
    _earlier: dict[str, Any] | None = None
    """The position of an earlier run that was not resumed, if its session matters to this one."""
    _is_session_new = _has_warned = _has_connected = False

    def __init__(
        self,
        name: str,
        server: ServerArgument,
        topics: str | Iterable[str],
        *,
        client_id: str | None = None,
        keep_session: Duration = 7 * 86_400,
        config: type[Config] | None = None,
        format: Format = "json",  # noqa: A002 - the field's word
        types: Any = None,
        envelope: bool = False,
        max_bytes: int = MAX_BYTES,
        on_gap: OnGap = "fail",
        time: Callable[[T], float | datetime] | Names | None = None,
        zone: Zone | None = None,
        lag: Duration | None = None,
        idle_after: Duration | None = None,
        ahead: Duration | None = None,
    ) -> None:
        with needing("MQTT", "mqtt"):
            import paho.mqtt.client  # noqa: F401 - only to say early that it is missing
        super().__init__(
            name,
            server,
            config=config,
            format=format,
            types=types,
            envelope=envelope,
            max_bytes=max_bytes,
            on_gap=on_gap,
            time=time,
            zone=zone,
            lag=lag,
            idle_after=idle_after,
            ahead=ahead,
        )
        given = [topics] if isinstance(topics, str | bytes) or not isinstance(topics, Iterable) else topics
        try:
            self.topics = tuple(dict.fromkeys(check_topic(topic, is_filter=True) for topic in given))
        except ValueError as error:
            raise GraphError(f"{self!r}: {error}") from None
        if not self.topics:
            raise GraphError(f'{self!r}: the list of topics is empty; "#" stands for all')
        check_client_id(self, client_id)
        self.client_id = client_id
        self.keep_session = min(seconds_from_zero(self, "keep_session", keep_session), _FOR_EVER)
        if not self.keep_session:
            raise GraphError(f"{self!r}: keep_session must be above 0, or each lost connection would lose messages")

    def splits(self) -> list[str]:
        """Return the one split: a session is read by one shard."""
        return [_SPLIT]

    def reader(self) -> SplitReader:
        """Return a reader of the session."""
        from streamweave_lab.connectors.mqtt.reader import SessionReader

        return SessionReader(self)

    def opened(self) -> None:
        """Begin without a connection."""
        self._takeovers = Takeovers(partial(self._warn, "source.client_id_shared"))
        super().opened()

    def committed(self, state: dict[str, Any]) -> None:
        """Acknowledge the messages of a durable checkpoint."""
        if (saved := state["splits"].get(_SPLIT)) and saved[0]:
            self._saved_client = saved[0]["client"]
        super().committed(state)

    def _follow_earlier_runs(self, states: Iterator[Any]) -> None:
        part, parts = self._part or (0, 1)
        if self.shard_of(_SPLIT, parts) != part:
            return
        places = (state["splits"][_SPLIT] for state in states if _SPLIT in (state.get("splits") or ()))
        last = next((place[0] for place in places if place[0]), None)
        if last is None or not last["kept"]:
            return
        # The earlier run may have ended after it subscribed, and before it saved its topics.
        if last["client"] == self.client_id or any(map(is_shared, last["topics"] or self.topics)):
            self._earlier = last

    def _warn(self, event: str, sentence: str) -> None:
        self.tell(event, f"{self.name}: {sentence}", "warning")

    def _why_no_hand_over(self) -> str:
        return "the broker ends the session of a run without a store; give both runs the same store="

    def _loses_unread(self) -> bool:
        is_wanted = getattr(self._outbox, "_is_needed", True)  # not after a Take has had enough
        return is_wanted and self._link is not None and not self._link.has_store

    def _goes_far_back(self) -> bool:
        return False

    def _warn_of_qos_0(self, topic: str) -> None:
        if not self._has_warned:
            self._has_warned = True
            said = f"{self.name} gets messages that were published with QoS 0, such as on {show(topic)}"
            self.tell("source.qos_0", f"{said}; those are lost in an outage or restart, so publish with 1", "warning")


__all__ = ["MQTT"]
