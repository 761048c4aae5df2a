"""SessionReader: reads the session of the source MQTT, and acknowledges each message after its checkpoint.

The engine calls it in one thread: `add` to connect, `read` again and again for chunks (batches of items), and
`acknowledge` when a checkpoint is durable. The broker sends unacknowledged messages again on the next connection, so it
keeps the real position. The position in a checkpoint is a dict of these:

- `client`: the client id. The source subscribes only after a checkpoint has it, so no session is ever forgotten.
- `kept`: whether the session belongs to a run with a store, and so outlasts the run. No other run may use it.
- `topics`: the filters that the broker has granted.
- `count`: how many messages were read.
- `packet`: the packet id of the last of them; None if it is not known. A jump in these ids shows a gap.

A message with QoS 0 has the packet id 0 here. It needs no acknowledgement, and is never sent again.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from functools import cached_property, partial
from itertools import pairwise
from math import ceil, inf
from secrets import token_hex
from typing import TYPE_CHECKING, Any

from paho.mqtt.subscribeoptions import SubscribeOptions

from streamweave_lab.connector_base.splits.reader import Chunk, SplitReader
from streamweave_lab.connectors.messages.message import Origin, headers_of
from streamweave_lab.connectors.mqtt.connection import (
    MAX_UNACKNOWLEDGED,
    OVER_QUOTA,
    Connection,
    connect,
    is_mosquitto,
    new_client_id,
)
from streamweave_lab.connectors.mqtt.inbox import Arrival, Inbox
from streamweave_lab.connectors.mqtt.server import is_shared_subscription
from streamweave_lab.errors import AwayError, ServerError
from streamweave_lab.helpers.clock import SYSTEM_CLOCK
from streamweave_lab.helpers.showing import how_many

if TYPE_CHECKING:
    from streamweave_lab.connectors.mqtt.source import MQTT

Position = dict[str, Any]

_TEMPORARY_SESSION_SECONDS = 600
"""For how long the session of a run without a store outlasts an outage, or a process that was killed."""

# A broker sends only so many messages before it gets an acknowledgement (its window), and those need a checkpoint. So
# the reader asks for one when the window may be full. Mosquitto's window for MQTT 3.1.1 is 20, and it queues nothing
# for a disconnected client that has 1,000 unacknowledged messages.
_SMALLEST_WINDOW = 10
_MAX_MESSAGES_PER_CHECKPOINT = 500
_MAX_CHECKPOINT_DELAY_SECONDS = 1.0


class SessionReader(SplitReader):
    """Each reader makes one connection. The next gets again what this one has not acknowledged.

    Whatever must outlast a connection is kept on the source: the client id that a checkpoint has saved, the positions
    of the last subscription and of an earlier run that was not resumed, and the detector of takeovers (another client
    with our id). So is `_is_session_new`, which says that the next subscription must ask for the retained messages.
    """

    def __init__(self, source: MQTT[Any]) -> None:
        self._source = source
        self._server = source.server
        link = source._link  # what the source knows of its run
        self._has_store = link is not None and link.has_store
        self._is_session_kept = link is not None and link.has_store and not link.is_temporary
        """Whether a later run can resume this one, so that the broker must keep the session."""

        # `add` sets these:
        self._split: str
        self._connection: Connection
        self._position: Position
        """Is replaced and never changed, because checkpoints refer to it."""
        self._reported_position: Position | None
        """The last position that the engine knows."""
        self._inbox: Inbox | None = None

        self._has_subscribed = False
        self._requested_topics: dict[int | None, str] | None = None
        """The filter of each SUBSCRIBE by its packet id, until all answers are checked."""
        self._subscribe_answers: dict[int | None, Any] = {}
        """The broker's reason code, by packet id."""
        self._has_seen_packet_id = False
        """Whether this connection has delivered a message with a packet id."""

        self._unacknowledged: deque[tuple[int, int]] = deque()
        """For each message that was read and needs an acknowledgement: the `count` before it, and its packet id."""
        self._window_estimate = _SMALLEST_WINDOW
        """The most unacknowledged messages that the broker has sent so far."""
        self._checkpoint_due_at = inf
        """When to ask for a checkpoint at the latest; inf if none is needed."""
        self._awaits_checkpoint = False

    # --- The session ---

    def add(self, split: str, position: Position | None) -> None:
        """Connect to the session of a position, or begin one. `split` is the engine's name for this session."""
        source = self._source
        self._split = split
        self._reported_position = position
        if position is None or position["kept"] != self._is_session_kept:
            position = source._subscribed_position or self._new_position(position["count"] if position else 0)
        session_seconds = ceil(source.keep_session) if self._is_session_kept else _TEMPORARY_SESSION_SECONDS
        self._connection = connect(
            source._takeovers,
            self._server,
            position["client"],
            session_seconds=session_seconds,
            must_expire=not self._is_session_kept,
        )
        self._position = position
        if not source._has_connected:
            source._has_connected = True
            self._report_other_readers()
        if not self._connection.has_session:
            self._position = position | {"topics": [], "packet": 0}  # a new session numbers its packets from 1
            source._is_session_new = True
            if position in (self._reported_position, source._subscribed_position):  # we meant to continue a session
                self._report_lost_session()
        self._inbox = Inbox(self._connection, self._report_full)
        self._advance_subscription()

    def why_not_replayable(self, positions: Mapping[str, Position]) -> str | None:
        """Say if the broker has lost the session, and with it the messages that were not acknowledged."""
        for position in positions.values():
            if position["kept"] and self._is_session_kept:
                seconds = ceil(self._source.keep_session)
                connection = Connection(self._server, position["client"], session_seconds=seconds)
                connection.close(ends_session=not connection.has_session)  # so that `add` finds none either
                if not connection.has_session:
                    return f"the broker {self._server} has lost the session {position['client']}"
        return None

    def _new_position(self, count: int) -> Position:
        """Return the position for a session that no checkpoint of this run has.

        The session of an earlier run must not stay in a shared subscription and take its share of the messages. So it
        is continued if it fits this run, and else ended.
        """
        source = self._source
        earlier = source._earlier_position
        client = source.client_id or new_client_id()
        if source.client_id and not self._is_session_kept:  # it must not take the session of a run with a store
            client += f"-{token_hex(4)}"
            source._warn_of_changed_id(client)
        if earlier is not None:
            can_adopt_session = source.client_id is None and set(earlier["topics"]) == set(source.topics)
            if can_adopt_session or earlier["client"] == client:
                source._is_session_new = True
                return earlier | {"count": count, "packet": None}
            # A connection without a session ends the earlier one. The broker may refuse the old client id.
            with suppress(ServerError):
                Connection(self._server, earlier["client"]).close()
            source._earlier_position = None
        return {"client": client, "kept": self._is_session_kept, "topics": [], "count": count, "packet": None}

    def _report_other_readers(self) -> None:
        """Warn if this run may take messages that are meant for another reader."""
        source = self._source
        shared = next(filter(is_shared_subscription, source.topics), None)
        if shared and not self._is_session_kept:
            source._warn(
                "source.shared_subscription",
                f"this run has no store, and takes its share of {shared!r} away from the other members of that group; "
                f'to only look, leave out "$share/NAME/"',
            )
        if self._connection.has_session and self._reported_position is None and source._earlier_position is None:
            source._warn(
                "source.client_id_shared",
                f"the broker has a session for the client id {self._position['client']!r} that the store does not "
                f"know; this run takes its messages, so if it is another reader's, give another client_id=, or none",
            )

    def _report_lost_session(self) -> None:
        if self._source.on_gap == "fail":  # end the new session; else the next start would find it, and not warn
            self._connection.close(ends_session=True)
        sentence = f"the broker {self._server} has lost the session {self._position['client']}, or let it expire"
        # This raises GapError, or with on_gap="continue" only warns.
        self._source._note_gap(f"{sentence}, so the messages since the last connection are missing")

    def _report_full(self) -> None:
        sentence = f"{self._source.name} holds as many messages as it can, because the graph is paused or too slow"
        self._source.tell("source.full", f"{sentence}; the broker queues some more, and drops the rest", "warning")

    def _advance_subscription(self) -> None:
        """Subscribe as soon as a checkpoint has the client id, and check the broker's answer when that has come."""
        source = self._source
        may_subscribe = not self._has_store or source._saved_client_id == self._position["client"]
        if may_subscribe and not self._has_subscribed:
            self._subscribe()
        if self._requested_topics is not None and len(self._subscribe_answers) == len(self._requested_topics):
            requested, self._requested_topics = self._requested_topics, None
            for packet_id, topic in requested.items():
                reason = self._subscribe_answers[packet_id]
                if reason.value == OVER_QUOTA:
                    raise AwayError(f"the broker {self._server} takes no more subscriptions now", backoff=True)
                if reason.value != 1:  # the QoS that is granted, or a code of failure
                    why = reason if reason.is_failure else "it grants only QoS 0, and would lose messages"
                    raise ServerError(f"the broker {self._server} refuses the subscription to {topic!r}: {why}")
            self._position = self._position | {"topics": list(source.topics)}
            source._is_session_new = False

    def _subscribe(self) -> None:
        """Subscribe to the source's topics, and unsubscribe from others that the session has."""
        source, connection = self._source, self._connection
        source._subscribed_position = self._position
        old_topics = self._position["topics"]
        # MQTT 3.1.1 would send the retained messages again for a topic that is subscribed to already.
        asks_for_all = connection.is_version_5 or source._is_session_new
        new_topics = [topic for topic in source.topics if asks_for_all or topic not in old_topics]
        options: Any
        if not connection.is_version_5:
            options = 1  # only the QoS
        elif source._is_session_new:
            options = SubscribeOptions(qos=1, retainHandling=SubscribeOptions.RETAIN_SEND_ON_SUBSCRIBE)
        else:
            options = SubscribeOptions(qos=1, retainHandling=SubscribeOptions.RETAIN_SEND_IF_NEW_SUB)
        dropped_topics = [topic for topic in old_topics if topic not in source.topics]
        with connection.lock:
            connection.client.on_subscribe = self._on_subscribed
            # Each filter has its own packet: brokers limit a packet's size, and AWS IoT Core takes only 8 in one.
            for topic in dropped_topics:
                connection.client.unsubscribe(topic)
            self._requested_topics = {connection.client.subscribe([(each, options)])[1]: each for each in new_topics}
        connection.flush()
        self._has_subscribed = True

    def _on_subscribed(self, _client: Any, _userdata: Any, packet_id: int, reasons: Any, _properties: Any) -> None:
        """Keep the broker's answer. paho calls this in the inbox's thread."""
        self._subscribe_answers[packet_id] = reasons[0]

    def close(self) -> None:
        """Disconnect. The session of a run without a store ends with that run."""
        if (inbox := self._inbox) is None:
            return
        inbox.close()
        if self._connection.was_closed_by_broker:
            self._source._takeovers.note_disconnect()
        # A source drops its `_steps` when it is closed. Otherwise the reader is only replaced, after an outage.
        has_run_ended = self._source._steps is None
        self._connection.close(ends_session=has_run_ended and not self._has_store)
        if has_run_ended:
            return
        if lost_count := sum(1 for each in inbox.waiting if not each.packet_id):
            count = how_many(lost_count, "message")
            sentence = f"{count} with QoS 0 had arrived and not been read when the connection ended"
            self._source.tell("source.gap", f"{self._source.name}: {sentence}", "warning")

    # --- Its messages ---

    def read(self, splits: Sequence[str], limit: int, timeout: float) -> Iterator[Chunk]:
        """Yield the messages that have arrived. A chunk ends before a gap."""
        assert self._inbox is not None  # noqa: S101 - the split was added
        self._ask_for_checkpoint_if_due(len(self._inbox.waiting))
        arrivals = self._inbox.take(limit, timeout)
        self._advance_subscription()
        # The session or its topics have changed, which must be saved soon.
        if self._position is not self._reported_position:
            yield Chunk(self._split, [], self._position)
            self._checkpoint_due_at = min(self._checkpoint_due_at, SYSTEM_CLOCK.now())
        gaps = dict(self._find_gaps(arrivals))
        for start, end in pairwise(sorted({0, *gaps, len(arrivals)})):  # each gap begins a new chunk
            if start in gaps:  # move the position past the missing ids, so that the gap is reported only once
                self._position = self._position | {"packet": arrivals[start].packet_id - 1}
                yield Chunk(self._split, [], self._position, gap=gaps[start])
            backlog = len(arrivals) - end + len(self._inbox.waiting)
            yield self._decode_chunk(arrivals[start:end], backlog)
        self._reported_position = self._position
        if not self._has_store:  # nothing could resume, so nothing is gained by waiting
            self.acknowledge({self._split: self._position})

    def _decode_chunk(self, arrivals: list[Arrival], backlog: int) -> Chunk:
        """Decode messages, and advance the position past them."""
        source = self._source
        before = self._position

        def origin(index: int) -> Origin:
            each = arrivals[index]
            return Origin(each.topic, headers=headers_of(each.headers), time=each.time)

        try:
            items = source._items([each.payload for each in arrivals], origin)  # by the user's format=
        except AwayError:
            # A function in format= has lost its own server. Put the messages back, so that `close` can report those
            # with QoS 0, which the broker does not send again.
            assert self._inbox is not None  # noqa: S101 - the split was added
            self._inbox.waiting.extendleft(reversed(arrivals))
            raise
        packet_ids = [each.packet_id for each in arrivals]
        numbered = enumerate(packet_ids, before["count"])
        self._unacknowledged.extend((count, packet_id) for count, packet_id in numbered if packet_id)
        if self._has_store and not all(packet_ids):
            source._warn_of_qos_0()
        position_after = partial(_position_after, before, packet_ids)
        self._position = position_after(len(packet_ids))
        times = (arrivals[0].time, arrivals[-1].time)
        return Chunk(
            self._split, items, self._position, backlog=backlog, written_at=times, position_after=position_after
        )

    def _find_gaps(self, arrivals: list[Arrival]) -> Iterator[tuple[int, str]]:
        """Yield each index before which messages are missing, with a sentence. Mosquitto also numbers dropped ones."""
        last_id = self._position["packet"]
        for index, each in enumerate(arrivals):
            if not each.packet_id:
                continue
            # Packet ids go from 1 to 65,535, and then begin again.
            missing = 0 if last_id is None else (each.packet_id - last_id - 1) % MAX_UNACKNOWLEDGED
            # A new connection begins with the unacknowledged messages. That step back looks like a huge step ahead.
            is_redelivery = not self._has_seen_packet_id and missing > MAX_UNACKNOWLEDGED // 2
            last_id = each.packet_id
            self._has_seen_packet_id = True
            if missing and not is_redelivery and self._ids_show_gaps:
                sentence = f"the broker {self._server} has left out at least {how_many(missing, 'message')}"
                causes = "its queue was full (max_queued_messages), they expired, or another run read them"
                yield index, f"{sentence}: {causes}"

    @cached_property
    def _ids_show_gaps(self) -> bool:
        """Whether a jump in the packet ids means lost messages. Only Mosquitto is known to number so.

        With MQTT 3.1.1, it also skips an id for a message that fits two filters.
        """
        numbers_each_once = self._connection.is_version_5 or len(self._source.topics) == 1
        return numbers_each_once and is_mosquitto(self._server, may_demand_id=bool(self._source.client_id))

    def backlogs(self) -> Mapping[str, int]:
        """Return how many messages have arrived and were not read. The broker does not say what it has queued."""
        if self._inbox is None:
            return {}
        self._inbox.raise_if_failed()
        self._advance_subscription()
        return {self._split: len(self._inbox.waiting)}

    # --- Acknowledging ---

    def _ask_for_checkpoint_if_due(self, waiting: int) -> None:
        """Ask the engine for a checkpoint if the broker's window may be full, or messages have waited for long.

        The broker does not say how wide its window is, so the most that it has sent at once is taken for that.
        """
        now = SYSTEM_CLOCK.now()
        count = len(self._unacknowledged)
        self._window_estimate = max(self._window_estimate, count + waiting)
        may_be_full = count >= min(self._window_estimate, _MAX_MESSAGES_PER_CHECKPOINT) and not self._awaits_checkpoint
        if self._has_store and (may_be_full or now >= self._checkpoint_due_at):
            self._source.ask_for_checkpoint()
            self._awaits_checkpoint = True
            self._checkpoint_due_at = inf
        if count or not self._has_subscribed:
            self._checkpoint_due_at = min(self._checkpoint_due_at, now + _MAX_CHECKPOINT_DELAY_SECONDS)

    def acknowledge(self, positions: Mapping[str, Position]) -> None:
        """Acknowledge the messages of this connection that a checkpoint has, in their order."""
        if self._inbox is None or (position := positions.get(self._split)) is None:
            return
        with self._connection.lock:
            while self._unacknowledged and self._unacknowledged[0][0] < position["count"]:
                _, packet_id = self._unacknowledged.popleft()
                self._connection.client.ack(packet_id, qos=1)
        self._connection.flush()
        self._awaits_checkpoint = False
        if not self._unacknowledged:
            self._checkpoint_due_at = inf
        self._advance_subscription()


def _position_after(before: Position, packet_ids: list[int], count: int) -> Position:
    """Return the position after the first `count` messages of a chunk, whose packet ids are given (0 for QoS 0)."""
    packet = next(filter(None, reversed(packet_ids[:count])), before["packet"])
    return before | {"count": before["count"] + count, "packet": packet}
