"""Message: an item with what its system says about it."""

from __future__ import annotations

from collections.abc import Mapping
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
    """

    value: Any
    """The decoded content; None if there is none, as in a tombstone of Kafka."""
    topic: str
    """The topic or stream; of a server-sent event, its type."""
    position: Any = None
    """The offset or id."""
    key: Any = None
    headers: Mapping[str, Any] | None = None
    time: float | None = None
    """When it was written, or else received, in seconds since 1970."""
    partition: int | None = None

    def _inner(self) -> Any:
        """Return where names look for the fields that a Message does not have."""
        return self.value


__all__ = ["Message", "Origin"]
