"""Turn items into rows: the value, key and headers of a message. Refuse those that the topic would refuse."""

from __future__ import annotations

from collections.abc import Mapping
from itertools import repeat
from typing import TYPE_CHECKING, Any, NamedTuple

from streamweave_lab.connector_base.json_values import to_json_line
from streamweave_lab.connectors.messages.message import Message, headers_of, is_tombstone, pairs_of
from streamweave_lab.errors import user_failure
from streamweave_lab.graph.items.event_time import to_seconds
from streamweave_lab.showing import show

if TYPE_CHECKING:
    from streamweave_lab.connectors.kafka.writing.sink import KafkaTopic

Headers = tuple[tuple[str, bytes | None], ...]
Row = tuple[bytes | None, bytes | None, Headers | None, *tuple[int, ...]]
"""The value, the key, the headers, and of a Message with a time its milliseconds."""

_FRAMING = 100
"""At most so many bytes does Kafka put around a message that is alone in its batch."""
_HEADER_FRAMING = 10
_LATEST_SECONDS = 2**62 / 1000


class Rules(NamedTuple):
    """The limits of a topic. The defaults apply if its settings cannot be read."""

    max_bytes: int = 1_000_000
    needs_key: bool = False


class TopicRows:
    """The part of a destination that makes rows. A message that is refused here costs no request."""

    def __init__(self, sink: KafkaTopic) -> None:
        self._sink = sink
        self._rules = Rules()

    def row(self, item: Any) -> Row:
        """Return the row of an item. Raises: ValueError; TypeError; what the sink's functions raise."""
        sink, is_message = self._sink, isinstance(item, Message)
        key = _as_bytes(sink._key(item) if sink._key else item.key if is_message else None)
        headers = _as_headers(sink._headers(item) if sink._headers else item.headers if is_message else None)
        value = None if is_tombstone(item) else sink._payload(item)
        size = _FRAMING + len(value or b"") + len(key or b"")
        if headers:
            size += sum(_HEADER_FRAMING + len(name.encode()) + len(each or b"") for name, each in headers)
        if size > self._rules.max_bytes:
            raise ValueError(
                f"the message needs {size:,} bytes, but topic {sink.topic!r} takes {self._rules.max_bytes:,}; make it "
                f"smaller, or raise the topic's max.message.bytes and start the run again"
            )
        if key is None and self._rules.needs_key:
            raise ValueError(f"topic {sink.topic!r} is compacted, so each message needs a key; give one with key=")
        if is_message and item.time is not None:
            return value, key, headers, _milliseconds(item.time)
        return value, key, headers

    def rows(self, items: list[Any]) -> list[Row] | None:
        """Return the rows of a batch of plain items, or None if any needs `row`."""
        sink, room = self._sink, self._rules.max_bytes - _FRAMING
        if sink._headers or not (values := sink._payloads(items)):
            return None
        room -= max(map(len, values))
        if sink._key is None:
            return None if room < 0 or self._rules.needs_key else list(zip(values, repeat(None), repeat(None)))
        try:
            picked = list(map(sink._key, items))
            keys: list[Any] = list(map(str.encode if set(map(type, picked)) == {str} else _as_bytes, picked))
        except user_failure():
            return None
        if (self._rules.needs_key and None in keys) or max(map(len, filter(None, keys)), default=0) > room:
            return None
        return list(zip(values, keys, repeat(None)))

    def item(self, row: Row) -> Message:
        """Return what stands for a refused item that went with its process."""
        value, key, headers, *stamp = row
        time = stamp[0] / 1000 if stamp else None
        return Message(value, self._sink.topic, key=key, headers=headers_of(headers), time=time)

    def _refusal(self, why: str) -> ValueError:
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
    return bytes(value) if isinstance(value, bytes | bytearray | memoryview) else to_json_line(value).encode()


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
    return tuple((str(name), _as_bytes(value)) for name, value in pairs_of(headers)) or None
