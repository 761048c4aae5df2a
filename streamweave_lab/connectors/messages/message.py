"""Message: an item with what its system says about it."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, NamedTuple


class Origin(NamedTuple):
    """All of a `Message` except its value."""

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

    A name such as that of `time="at"` or `sw.mean("temp")` means a field of `value`, unless it is one of these.
    Then `sw.col("value")["time"]` means the field of the value.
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
        """Return where names look for the fields that a Message does not have."""
        return self.value


class NullMessage(Message):
    """A Message whose content is JSON's null. Unlike a tombstone, a copy of it deletes nothing."""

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
    """Return the headers for names and values: a dict, unless that would lose some."""
    headers = dict(pairs or ())
    return RepeatedHeaders(tuple(map(tuple, pairs))) if pairs and len(headers) < len(pairs) else headers


def pairs_of(headers: Mapping[str, Any] | None) -> Iterable[tuple[str, Any]]:
    """Return all names and values of headers, in their order."""
    return headers.pairs if isinstance(headers, RepeatedHeaders) else (headers or {}).items()


__all__ = ["Message", "NullMessage", "Origin", "RepeatedHeaders", "headers_of", "is_tombstone", "pairs_of"]
