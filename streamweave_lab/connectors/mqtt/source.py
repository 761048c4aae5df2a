"""MQTT: the source that subscribes to topics of a broker.

The broker keeps a session for each client id: its subscriptions, and the messages that it has not acknowledged. A run
with a store (for checkpoints) saves its client id, so that a resumed run continues the same session.

This class checks the arguments, and keeps what must outlast a connection. A `SessionReader` does the reading, and the
engine makes a new one after each outage. The position that a checkpoint keeps is a dict with the "client" id, the
subscribed "topics", and whether the session is "kept" after the run.
"""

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
from streamweave_lab.connectors.mqtt.server import MQTTServer, check_client_id, check_topic, is_shared_subscription
from streamweave_lab.connectors.mqtt.takeovers import TakeoverDetector
from streamweave_lab.errors import GraphError
from streamweave_lab.graph.fields.picking import Names
from streamweave_lab.graph.fields.times import Zone
from streamweave_lab.helpers.durations import Duration, seconds_from_zero
from streamweave_lab.helpers.extras import needing

T = TypeVar("T")

_SPLIT = "session"
"""The name under which the position is saved. It has no topic in it, so that a run with other topics can resume."""
_FOR_EVER = 2**32 - 1
"""The longest lifetime of a session in seconds, which MQTT takes as "never expires"."""


class MQTT(MessageSource[T, MQTTServer]):
    """The messages of MQTT topics, from the first start on. `topics` is one filter or a list, with `+` and `#`.

    With a store, a message is acknowledged after its checkpoint, and the broker keeps the session for `keep_session`
    after each end. So a resumed run gets each message with QoS 1 or 2 at least once, if the broker has queued it.
    A run without a store has a session of its own, which ends with it. By default `keep_session` is 7 days; with
    MQTT 3.1.1, the broker keeps a session for ever. Retained messages come once, with a new subscription.

    A shared subscription ("$share/NAME/…") divides the messages among its sessions, also those of runs that have ended.
    So a run that does not resume continues the last session in its store, or ends it if the topics or the client id
    differ. If you give up a store, its session takes a share until it expires. A run without a store takes a share too,
    and warns of that.

    Give `client_id` only if the broker demands a certain one. Two runs with a store must never share it: they would
    take each other's messages, and warn with `source.client_id_shared`. For that reason a run without a store adds
    random letters to it, and warns with `source.client_id_changed`.

    A payload such as `21.5` has no event time. With `envelope=True, time="time"` it gets the time of its arrival, and
    you can use `sw.mean("value")` with `key="topic"`. Messages that were queued during a restart then fall into the
    window of the restart.

    **Limits.**

    - While the graph is slow or paused, the source buffers up to 65,535 messages or 64 MiB, and then warns with
      `source.full`. The broker queues further messages up to its own limit, and drops the rest.
    - Messages that Mosquitto has dropped are reported as a gap if the source may read `$SYS/broker/version`. With MQTT
      3.1.1, the source must also have only one filter.
    - The source cannot detect what other brokers drop, or that a killed broker has restarted with older data.
    - Mosquitto accepts a filter that its ACL forbids, and then sends nothing.
    - Each filter is sent in a separate SUBSCRIBE, because hosted brokers limit the number of filters in one.
    """

    _server_type = MQTTServer  # the base class turns an address into this
    guarantee = "at least once"

    # What outlasts a connection and its SessionReader.
    _saved_client_id: str | None = None
    """The client id that the last durable checkpoint has."""
    _earlier_position: dict[str, Any] | None = None
    """The position of an earlier run that was not resumed, if its session matters to this one."""
    _is_session_new = False
    """Whether the next subscription must ask for the retained messages."""
    _has_connected = False
    _has_warned_of_qos_0 = _has_warned_of_changed_id = False

    def __init__(
        self,
        name: str,
        server: ServerArgument,
        topics: str | Iterable[str],
        *,
        client_id: str | None = None,
        keep_session: Duration = 7 * 86_400,
        config: type[Config] | None = None,
        format: Format = "json",  # noqa: A002 - the usual name for this argument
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
        is_list = isinstance(topics, Iterable) and not isinstance(topics, str | bytes)
        filters: Iterable[Any] = topics if is_list else [topics]
        try:
            self.topics = tuple(dict.fromkeys(check_topic(topic, is_filter=True) for topic in filters))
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
        """Return the name of the only split (a part of a source with its own position), the session."""
        return [_SPLIT]

    def reader(self) -> SplitReader:
        """Return a reader of the session."""
        from streamweave_lab.connectors.mqtt.reader import SessionReader

        return SessionReader(self)

    def opened(self) -> None:
        """Begin without a connection, and watch for another client that connects with our id."""
        self._takeovers = TakeoverDetector(partial(self._warn, "source.client_id_shared"))
        self._subscribed_position: dict[str, Any] | None = None
        """The position at the last subscription. The engine learns of a new session only if a read succeeds."""
        super().opened()

    def committed(self, state: dict[str, Any]) -> None:
        """Acknowledge the messages of a durable checkpoint."""
        if position := _position_in(state):
            self._saved_client_id = position["client"]
        super().committed(state)

    def _follow_earlier_runs(self, states: Iterator[Any]) -> None:
        """Find the session of an earlier run that this run, which does not resume it, must continue or end.

        A session matters if it has our client id, or would go on taking its share of a shared subscription. `states`
        are the source's snapshots from the store, the newest first.
        """
        own_shard, shard_count = self._part or (0, 1)  # `_part` is None unless the run is on workers
        if self.shard_of(_SPLIT, shard_count) != own_shard:  # only one copy of the source connects
            return
        earlier = next(filter(None, map(_position_in, states)), None)
        if earlier is None or not earlier["kept"]:
            return
        # The earlier run may have ended after it subscribed, and before it saved its topics.
        earlier_topics = earlier["topics"] or self.topics
        if earlier["client"] == self.client_id or any(map(is_shared_subscription, earlier_topics)):
            self._earlier_position = earlier

    def _warn(self, event: str, sentence: str) -> None:
        self.tell(event, f"{self.name}: {sentence}", "warning")

    def _why_no_hand_over(self) -> str:
        """Return why a new run cannot take over from a running one that has no store."""
        return "the broker ends the session of a run without a store; give both runs the same store="

    def _loses_unread(self) -> bool:
        """Return whether messages that have arrived and not entered the graph are lost if the run ends now."""
        # `_outbox` is the engine's runner of this source. Its `_is_needed` turns False when the later nodes, such as
        # a Take, have had enough.
        is_wanted = getattr(self._outbox, "_is_needed", True)
        link = self._link  # what the source knows of its run
        return is_wanted and link is not None and not link.has_store

    def _goes_far_back(self) -> bool:
        """Return whether an older checkpoint brings messages back. No: the broker forgets acknowledged ones."""
        return False

    def _warn_of_changed_id(self, client_id: str) -> None:
        """Warn once, before connecting: a broker whose rights go by the id may hang up or send nothing, silently."""
        if not self._has_warned_of_changed_id:
            self._has_warned_of_changed_id = True
            self._warn(
                "source.client_id_changed",
                f"this run has no store, so it connects with an id such as {client_id!r}, and leaves the session of a "
                f"deployed run alone; if the broker demands exactly {self.client_id!r}, give the run a store",
            )

    def _warn_of_qos_0(self) -> None:
        """Warn once that messages come with QoS 0. Their topic is a part of the item, and may be confidential."""
        if not self._has_warned_of_qos_0:
            self._has_warned_of_qos_0 = True
            sentence = f"{self.name} gets messages that were published with QoS 0"
            self.tell(
                "source.qos_0", f"{sentence}; those are lost in an outage or restart, so publish with 1", "warning"
            )


def _position_in(snapshot: dict[str, Any]) -> dict[str, Any] | None:
    """Return the position that a snapshot of the source has; None if it has none."""
    splits = snapshot.get("splits") or {}
    if _SPLIT not in splits:
        return None
    position: dict[str, Any] | None = splits[_SPLIT][0]  # the rest is the engine's own bookkeeping
    return position
