"""Turn the items of the sink KafkaTopic into rows: the value, key, headers and time of a Kafka message.

`TopicRows` is the base of both destinations, `AtLeastOnce` and `EffectivelyOnce`. Rows are plain tuples, because
checkpoints save them. An item that the topic would refuse is refused here already, which costs no request: `row` raises
an error, and the sink sends the item to its port `error`.
"""

from __future__ import annotations

from collections.abc import Mapping
from itertools import repeat
from typing import TYPE_CHECKING, Any, NamedTuple

from streamweave_lab.connector_base.json_values import to_json_line
from streamweave_lab.connectors.messages.message import Message, headers_of, is_tombstone, pairs_of
from streamweave_lab.errors import user_failure
from streamweave_lab.graph.items.event_time import to_seconds
from streamweave_lab.helpers.showing import show

if TYPE_CHECKING:
    from streamweave_lab.connectors.kafka.writing.sink import KafkaTopic

Headers = tuple[tuple[str, bytes | None], ...]
Row = tuple[bytes | None, bytes | None, Headers | None, *tuple[int, ...]]
"""(value, key, headers), and for a Message that has a time also its timestamp in milliseconds."""

_FRAMING_BYTES = 100
"""The most bytes that Kafka adds to a message that is alone in its batch."""
_HEADER_FRAMING_BYTES = 10
_LATEST_SECONDS = 2**62 / 1000
"""Kafka keeps a time as milliseconds in a signed 64-bit number."""


class TopicLimits(NamedTuple):
    """The limits of a topic. The defaults apply if its settings cannot be read."""

    max_bytes: int = 1_000_000
    needs_key: bool = False
    """True for a compacted topic."""


class TopicRows:
    """The part of a destination that makes rows. Subclasses set `_limits` when they have asked the broker."""

    def __init__(self, sink: KafkaTopic) -> None:
        self._sink = sink
        self._limits = TopicLimits()

    def row(self, item: Any) -> Row:
        """Return the row of an item. Raises: ValueError; TypeError; what the sink's functions raise."""
        sink = self._sink
        is_message = isinstance(item, Message)
        key = headers = None
        # `_key` and `_headers` are the user's key= and headers= as functions of an item, or None.
        if sink._key:
            key = _as_bytes(sink._key(item))
        elif is_message:
            key = _as_bytes(item.key)
        if sink._headers:
            headers = _as_headers(sink._headers(item))
        elif is_message:
            headers = _as_headers(item.headers)
        # A tombstone is a message without a value, which deletes its key.
        value = None if is_tombstone(item) else sink._payload(item)  # encoded by the user's format=
        size = _FRAMING_BYTES + len(value or b"") + len(key or b"")
        if headers:
            size += sum(_HEADER_FRAMING_BYTES + len(name.encode()) + len(each or b"") for name, each in headers)
        if size > self._limits.max_bytes:
            raise ValueError(
                f"the message needs {size:,} bytes, but topic {sink.topic!r} takes {self._limits.max_bytes:,}; make "
                f"it smaller, or raise the topic's max.message.bytes and start the run again"
            )
        if key is None and self._limits.needs_key:
            raise ValueError(f"topic {sink.topic!r} is compacted, so each message needs a key; give one with key=")
        if is_message and item.time is not None:
            return value, key, headers, _milliseconds(item.time)
        return value, key, headers

    def rows(self, items: list[Any]) -> list[Row] | None:
        """Return the rows of a whole batch of plain items, which is faster than `row`; None if any item needs `row`."""
        sink = self._sink
        if sink._headers:
            return None
        values = sink._payloads(items)  # None unless the batch can be encoded at once
        if not values:
            return None
        room_for_key = self._limits.max_bytes - _FRAMING_BYTES - max(map(len, values))
        if sink._key is None:
            if room_for_key < 0 or self._limits.needs_key:
                return None
            return list(zip(values, repeat(None), repeat(None)))
        try:
            raw_keys = list(map(sink._key, items))
            are_all_text = set(map(type, raw_keys)) == {str}
            keys: list[Any] = list(map(str.encode if are_all_text else _as_bytes, raw_keys))
        except user_failure():  # whatever the user's key function raises; `row` then finds the item
            return None
        if self._limits.needs_key and None in keys:
            return None
        longest_key = max(map(len, filter(None, keys)), default=0)
        if longest_key > room_for_key:
            return None
        return list(zip(values, keys, repeat(None)))

    def item(self, row: Row) -> Message:
        """Return a Message for the port `error`, if the broker refuses a row whose item was lost in a restart."""
        value, key, headers, *timestamp = row
        time = timestamp[0] / 1000 if timestamp else None
        return Message(value, self._sink.topic, key=key, headers=headers_of(headers), time=time)

    def _refusal_error(self, why: str) -> ValueError:
        """Return the error for a row that the broker has refused. `why` is Kafka's name for the reason."""
        return ValueError(f"the broker has refused the message for topic {self._sink.topic!r}: {why}")


def _as_bytes(value: Any) -> bytes | None:
    """Return a key or a header's value: bytes as they are, text as UTF-8, and anything else as JSON."""
    if value is None or type(value) is bytes:
        return value
    if isinstance(value, str):
        return value.encode()
    if type(value) is int:
        return b"%d" % value
    if isinstance(value, bytes | bytearray | memoryview):
        return bytes(value)
    return to_json_line(value).encode()


def _milliseconds(time: Any) -> int:
    seconds = to_seconds(time)
    if not 0 <= seconds < _LATEST_SECONDS:
        raise ValueError(f"the time of a Message must be in seconds since 1970, or None, not {show(time)}")
    return max(1, round(seconds * 1000))  # librdkafka takes 0 for the present


def _as_headers(headers: Any) -> Headers | None:
    if headers is None:
        return None
    if not isinstance(headers, Mapping):
        raise TypeError(f"headers= must give a dict of names and values, not a {type(headers).__name__}")
    for name in headers:
        if not isinstance(name, str):
            raise TypeError(f"the name of a header must be text, not {show(name)}")
    pairs = tuple((str(name), _as_bytes(value)) for name, value in pairs_of(headers))
    return pairs or None
