"""Message: an item together with its metadata, such as topic, key and headers, from a live system such as Kafka.

A source sends the bare decoded value, unless it is given `envelope=True`. Then it sends Messages, and a sink that gets
one writes as much of the metadata as its system has. A *tombstone* is a message without content, which deletes its key.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, NamedTuple


class Origin(NamedTuple):
    """Where a message comes from: the fields of a `Message` after `value`, in the same order."""

    topic: str
    position: Any = None
    key: Any = None
    headers: Mapping[str, Any] | None = None
    time: float | None = None
    partition: int | None = None

    def __str__(self) -> str:
        partition = "" if self.partition is None else f", partition {self.partition}"
        position = "" if self.position is None else f", position {self.position}"
        return f"{self.topic}{partition}{position}"


class Message(NamedTuple):
    """An item of a source with `envelope=True`. A field that its system does not have is None.

    A field name, as in `time="at"` or `sw.mean("temp")`, is looked up in `value`, unless Message itself has that field.
    If that hides a field of the value, the run warns; to reach it, write `sw.col("value")["time"]`. In a
    tombstone, all fields of the value are missing.

    If a header is repeated, `headers` gives its last value, and `headers.pairs` has all.
    """

    value: Any
    """The decoded content; None if there is none, as in a tombstone of Kafka."""
    topic: str
    """The topic or stream; of a server-sent event, its type."""
    position: Any = None
    """The offset or id."""
    key: Any = None
    headers: Mapping[str, Any] | None = None
    """If a name is repeated, this gives its last value, and `headers.pairs` has all."""
    time: float | None = None
    """When it was written, or else received, in seconds since 1970."""
    partition: int | None = None

    def _inner(self) -> Any:
        """Return the object in which field names are looked up that a Message does not have."""
        return self.value


class NullMessage(Message):
    """A Message whose content is JSON's null. A sink writes it as `null`, and not as a tombstone."""

    __slots__ = ()


@dataclass(frozen=True, eq=False)
class RepeatedHeaders(Mapping[str, Any]):
    """Headers in which some name comes more than once. As a mapping, it has the last value of each name."""

    pairs: tuple[tuple[str, Any], ...]

    def __getitem__(self, name: str) -> Any:
        return dict(self.pairs)[name]

    def __iter__(self) -> Iterator[str]:
        return iter(dict(self.pairs))

    def __len__(self) -> int:
        return len(dict(self.pairs))


def is_tombstone(item: Any) -> bool:
    """Return whether an item is a Message without content."""
    return type(item) is Message and item.value is None


def headers_of(pairs: Sequence[Any] | None) -> Mapping[str, Any]:
    """Return the headers for (name, value) pairs: a dict, or RepeatedHeaders if a name comes twice."""
    headers = dict(pairs or ())
    if pairs and len(headers) < len(pairs):
        return RepeatedHeaders(tuple(map(tuple, pairs)))
    return headers


def pairs_of(headers: Mapping[str, Any] | None) -> Iterable[tuple[str, Any]]:
    """Return all names and values of headers, in their order."""
    return headers.pairs if isinstance(headers, RepeatedHeaders) else (headers or {}).items()
