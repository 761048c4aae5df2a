"""SessionReader: reads one session of a broker, and acknowledges its messages after their checkpoint.

The broker keeps the real position: the messages that are not acknowledged. A checkpoint keeps these:

- `client`: the client id. The source subscribes only after a checkpoint has it, so no session is ever forgotten.
- `kept`: whether the session belongs to a run with a store. No other run may use it.
- `topics`: the filters that the broker has granted.
- `count`: how many messages were read.
- `packet`: the packet id of the last of them; None if it is not known.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from functools import cached_property, partial
from math import ceil, inf
from secrets import token_hex
from typing import TYPE_CHECKING, Any

from paho.mqtt.subscribeoptions import SubscribeOptions

from streamweave_lab.clock import SYSTEM_CLOCK
from streamweave_lab.connector_base.splits.reader import Chunk, SplitReader
from streamweave_lab.connectors.messages.message import Origin, headers_of
from streamweave_lab.connectors.mqtt.connection import (
    OVER_QUOTA,
    WINDOW,
    Connection,
    connect,
    is_mosquitto,
    new_client_id,
)
from streamweave_lab.connectors.mqtt.inbox import Arrival, Inbox
from streamweave_lab.connectors.mqtt.server import is_shared
from streamweave_lab.errors import AwayError, ServerError
from streamweave_lab.showing import how_many

if TYPE_CHECKING:
    from streamweave_lab.connectors.mqtt.source import MQTT

Position = dict[str, Any]

_LOOK_SECONDS = 600
"""For how long the session of a run without a store outlasts an outage, or a process that was killed."""
_FEWEST, _MOST, _LONGEST = 10, 500, 1.0
"""For how many messages a checkpoint is asked, and after how many seconds. Mosquitto's window for MQTT 3.1.1 is 20, and
it queues nothing for a client that is away while 1,000 messages are not acknowledged."""


class SessionReader(SplitReader):
    """Each reader makes one connection. The next gets again what this one has not acknowledged."""

    def __init__(self, source: MQTT[Any]) -> None:
        self._source, self._server = source, source.server
        self._has_store = source._link is not None and source._link.has_store
        self._is_kept = source._link is not None and self._has_store and not source._link.is_temporary
        self._inbox: Inbox | None = None
        self._unacknowledged: deque[tuple[int, int]] = deque()
        """The count and the packet id of each message that was read."""
        self._widest, self._ask_at, self._has_asked = _FEWEST, inf, False
        self._has_subscribed = self._has_packet = False
        self._granted: list[Any] | None = None

    # --- The session ---

    def add(self, split: str, position: Position | None) -> None:
        """Connect to the session of a position, or begin one."""
        source, self._split, self._given = self._source, split, position
        if position is None or position["kept"] != self._is_kept:
            position = self._new_position(position["count"] if position else 0)
        keep_for = ceil(source.keep_session) if self._is_kept else _LOOK_SECONDS
        self._connection = connect(
            source._takeovers, self._server, position["client"], keep_for=keep_for, must_expire=not self._is_kept
        )
        self._position = position
        if not source._has_connected:
            source._has_connected = True
            self._report_other_readers()
        if not self._connection.has_session:
            self._position, source._is_session_new = position | {"topics": [], "packet": 0}, True
            if position is self._given:
                self._report_lost_session()
        self._inbox = Inbox(self._connection, self._report_full)
        self._keep_subscribed()

    def _new_position(self, count: int) -> Position:
        """Begin a session. That of an earlier run must not stay in a shared subscription, and take its share."""
        source, earlier = self._source, self._source._earlier
        client = source.client_id or new_client_id()
        if source.client_id and not self._is_kept:
            client += f"-{token_hex(4)}"
        if earlier is not None:
            is_alike = source.client_id is None and set(earlier["topics"]) == set(source.topics)
            if is_alike or earlier["client"] == client:
                source._is_session_new = True
                return earlier | {"count": count, "packet": None}
            with suppress(ServerError):  # the broker allows only the present client id
                Connection(self._server, earlier["client"]).close()
            source._earlier = None
        return {"client": client, "kept": self._is_kept, "topics": [], "count": count, "packet": None}

    def _report_other_readers(self) -> None:
        source = self._source
        if not self._is_kept and (shared := next(filter(is_shared, source.topics), None)):
            source._warn(
                "source.shared_subscription",
                f"this run has no store, and takes its share of {shared!r} away from the other members of that group; "
                f'to only look, leave out "$share/NAME/"',
            )
        if self._connection.has_session and self._given is None and source._earlier is None:
            source._warn(
                "source.client_id_shared",
                f"the broker has a session for the client id {self._position['client']!r} that the store does not "
                f"know; this run takes its messages, so if it is another reader's, give another client_id=, or none",
            )

    def _report_lost_session(self) -> None:
        if self._source.on_gap == "fail":  # or the next start would find this new session, and say nothing
            self._connection.close(ends_session=True)
        said = f"the broker {self._server} has lost the session {self._position['client']}, or let it expire"
        self._source._note_gap(f"{said}, so the messages since the last connection are missing")

    def _report_full(self) -> None:
        said = f"{self._source.name} holds as many messages as it can, because the graph is paused or too slow"
        self._source.tell("source.full", f"{said}; the broker queues some more, and drops the rest", "warning")

    def _keep_subscribed(self) -> None:
        """Subscribe once the client id is safe, and look at the broker's answer."""
        source = self._source
        if not self._has_subscribed and (not self._has_store or source._saved_client == self._position["client"]):
            self._subscribe()
        if self._granted is not None:
            granted, self._granted = self._granted, None
            for topic, reason in zip(self._asked_for, granted, strict=True):
                if reason.value == OVER_QUOTA:
                    raise AwayError(f"the broker {self._server} takes no more subscriptions now", backoff=True)
                if reason.value != 1:
                    why = reason if reason.is_failure else "it grants only QoS 0, and would lose messages"
                    raise ServerError(f"the broker {self._server} refuses the subscription to {topic!r}: {why}")
            self._position, source._is_session_new = self._position | {"topics": list(source.topics)}, False

    def _subscribe(self) -> None:
        source, connection, had = self._source, self._connection, self._position["topics"]
        # MQTT 3.1.1 sends the retained messages for each repeated subscription too.
        repeats = connection.is_version_5 or source._is_session_new
        self._asked_for = [topic for topic in source.topics if repeats or topic not in had]
        always, if_new = SubscribeOptions.RETAIN_SEND_ON_SUBSCRIBE, SubscribeOptions.RETAIN_SEND_IF_NEW_SUB
        retained = always if source._is_session_new else if_new
        options: Any = SubscribeOptions(1, retainHandling=retained) if connection.is_version_5 else 1
        with connection.lock:
            connection.client.on_subscribe = lambda _, __, ___, reasons, ____: setattr(self, "_granted", reasons)
            if dropped := [topic for topic in had if topic not in source.topics]:
                connection.client.unsubscribe(dropped)
            if self._asked_for:
                connection.client.subscribe([(topic, options) for topic in self._asked_for])
            else:
                self._granted = []
        connection.flush()
        self._has_subscribed = True

    def close(self) -> None:
        """Disconnect. The session of a run without a store ends with that run."""
        if (inbox := self._inbox) is None:
            return
        inbox.close()
        if self._connection.was_cut:
            self._source._takeovers.note_cut()
        is_last = self._source._steps is None
        self._connection.close(ends_session=is_last and not self._has_store)
        if not is_last and (lost := sum(not each.packet_id for each in inbox.waiting)):
            said = f"{how_many(lost, 'message')} with QoS 0 had arrived and not been read when the connection ended"
            self._source.tell("source.gap", f"{self._source.name}: {said}", "warning")

    # --- Its messages ---

    def read(self, splits: Sequence[str], limit: int, timeout: float) -> Iterator[Chunk]:
        """Yield the messages that have arrived. A chunk ends before a gap."""
        assert self._inbox is not None  # noqa: S101 - the split was added
        self._ask_if_due(len(self._inbox.waiting))
        arrivals = self._inbox.take(limit, timeout)
        self._keep_subscribed()
        if self._position is not self._given:
            yield Chunk(self._split, [], self._position)
            self._ask_at = min(self._ask_at, SYSTEM_CLOCK.now())
        gaps = dict(self._gaps(arrivals))
        starts = sorted({0, *gaps}) if arrivals else []
        for start, end in zip(starts, [*starts[1:], len(arrivals)], strict=False):
            if start in gaps:
                self._position = self._position | {"packet": arrivals[start].packet_id - 1}
                yield Chunk(self._split, [], self._position, gap=gaps[start])
            yield self._chunk(arrivals[start:end], len(arrivals) - end + len(self._inbox.waiting))
        self._given = self._position
        if not self._has_store:  # nothing could resume, so nothing is gained by waiting
            self.acknowledge({self._split: self._position})

    def _chunk(self, arrivals: list[Arrival], backlog: int) -> Chunk:
        source, before = self._source, self._position

        def origin(index: int) -> Origin:
            each = arrivals[index]
            return Origin(each.topic, headers=headers_of(each.headers), time=each.time)

        try:
            items = source._items([each.payload for each in arrivals], origin)
        except AwayError:  # the server of a function in format= is away; `close` reports those that do not come again
            assert self._inbox is not None  # noqa: S101 - the split was added
            self._inbox.waiting.extendleft(reversed(arrivals))
            raise
        packets = [each.packet_id for each in arrivals]
        self._unacknowledged.extend(pair for pair in enumerate(packets, before["count"]) if pair[1])
        if self._has_store and not all(packets):
            source._warn_of_qos_0(arrivals[packets.index(0)].topic)
        after = partial(_position_after, before, packets)
        self._position, times = after(len(packets)), (arrivals[0].time, arrivals[-1].time)
        return Chunk(self._split, items, self._position, backlog=backlog, written_at=times, position_after=after)

    def _gaps(self, arrivals: list[Arrival]) -> Iterator[tuple[int, str]]:
        """Yield each index before which messages are missing. Mosquitto numbers also those that it drops."""
        last = self._position["packet"]
        for index, each in enumerate(arrivals):
            if not each.packet_id:
                continue
            missing = 0 if last is None else (each.packet_id - last - 1) % WINDOW
            goes_back = not self._has_packet and missing > WINDOW // 2  # to what was not acknowledged
            last, self._has_packet = each.packet_id, True
            if missing and not goes_back and self._ids_show_gaps:
                said = f"the broker {self._server} has left out at least {how_many(missing, 'message')}"
                yield index, f"{said}: its queue was full (max_queued_messages), they expired, or another run read them"

    @cached_property
    def _ids_show_gaps(self) -> bool:
        """With MQTT 3.1.1, Mosquitto also skips an id for a message that fits two filters."""
        return (self._connection.is_version_5 or len(self._source.topics) == 1) and is_mosquitto(self._server)

    def backlogs(self) -> Mapping[str, int]:
        """Return how many messages have arrived and were not read. The broker does not say what it has queued."""
        if self._inbox is None:
            return {}
        self._inbox.check()
        self._keep_subscribed()
        return {self._split: len(self._inbox.waiting)}

    # --- Acknowledging ---

    def _ask_if_due(self, waiting: int) -> None:
        """The broker does not say how wide its window is. It may be full at the most that it has let out so far."""
        now, count = SYSTEM_CLOCK.now(), len(self._unacknowledged)
        self._widest = max(self._widest, count + waiting)
        is_many = count >= min(self._widest, _MOST) and not self._has_asked
        if self._has_store and (is_many or now >= self._ask_at):
            self._source.ask_for_checkpoint()
            self._has_asked, self._ask_at = True, inf
        if count or not self._has_subscribed:
            self._ask_at = min(self._ask_at, now + _LONGEST)

    def acknowledge(self, positions: Mapping[str, Position]) -> None:
        """Acknowledge the messages of this connection that a checkpoint has, in their order."""
        if self._inbox is None or (position := positions.get(self._split)) is None:
            return
        with self._connection.lock:
            while self._unacknowledged and self._unacknowledged[0][0] < position["count"]:
                self._connection.client.ack(self._unacknowledged.popleft()[1], 1)
        self._connection.flush()
        self._has_asked = False
        self._ask_at = self._ask_at if self._unacknowledged else inf
        self._keep_subscribed()


def _position_after(before: Position, packets: list[int], count: int) -> Position:
    packet = next(filter(None, reversed(packets[:count])), before["packet"])
    return before | {"count": before["count"] + count, "packet": packet}
