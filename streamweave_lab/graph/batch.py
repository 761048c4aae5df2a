"""The things that travel on an edge: batches of items and, between them, two kinds of marks.

A `Watermark` says how far event time (when things happened) has come. A `Barrier` carries a change, such as a
checkpoint, through the whole graph; the stretch between two barriers is an epoch. `Failure` is an item that a node
refused, and `BehindTime` is an event time that carries the watermark before its item.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from math import inf
from typing import Any, Generic, TypeVar

from streamweave_lab.helpers.masking.hiding import hide_undeclared
from streamweave_lab.helpers.showing import LONGEST_ERROR, show, show_text

T = TypeVar("T")


class Batch:
    """A list of items that travel together, with their event times.

    `times` has the event time of each item in seconds, or is None if the items have none. Several receivers may get the
    same batch, so nobody may change its lists after it was sent.
    """

    __slots__ = ("items", "read_at", "sent_at", "times")

    def __init__(self, items: list[Any], times: list[float] | None = None) -> None:
        self.items = items
        self.times = times
        self.read_at: tuple[float, ...] = ()
        """For the engine: when the items were read, as `items/moments.py` describes."""
        self.sent_at = 0.0
        """For the engine: when the batch was sent. It holds only with a `read_at`."""

    def __len__(self) -> int:
        return len(self.items)

    def __repr__(self) -> str:
        return f"Batch({self.items!r}, {self.times!r})"

    def split(self, n: int) -> tuple[Batch, Batch]:
        """Return two batches: the first `n` items, and the rest."""
        items, times = self.items, self.times
        if times is None:
            return Batch(items[:n]), Batch(items[n:])
        return Batch(items[:n], times[:n]), Batch(items[n:], times[n:])


@dataclass(frozen=True, slots=True)
class Failure(Generic[T]):
    """An item that a node refused.

    `node` is the name of the node, `error` the exception, and `time` the item's event time in seconds, if it has one.
    If a window cannot compute its result, `item` is a `Pane` with the window's items or its fold's value at that time.

    The table and the `to_pandas()` of a `Collect` show failures with their node, event time, error and `error_type`,
    and a column for each field of the item. A field named `node`, `time`, `error`, `error_type` or `item` gets an
    underscore, as in `time_`.
    """

    node: str
    item: T
    error: BaseException
    time: float | None = None

    def __repr__(self) -> str:
        """Write all fields, also if the item or the error cannot be written or is very long."""
        item, error = show(self.item, LONGEST_ERROR), show(self.error, LONGEST_ERROR)
        return hide_undeclared(f"Failure(node={self.node!r}, item={item}, error={error}, time={self.time!r})")


class ErrorText(str):
    """The text that stands for an error in a redacted item. It begins with the error's class, and has no quotes."""

    __slots__ = ()

    def __repr__(self) -> str:
        return str.__str__(self)


def details_of(failure: Failure[Any], fields: Mapping[Any, Any]) -> dict[str, Any]:
    """Return the columns that a table adds to those of a failure: `error_type`, and the `fields` of its item.

    A field with the name of one of the failure's columns gets an underscore at its end. So does that new name, if a
    field has it. Thus a column means the same in every row, whatever the other fields of its item are.
    """
    renamed = {_column_name(name): value for name, value in fields.items()}
    error: object = failure.error  # the graph's `redact` may have replaced it by anything
    if isinstance(error, ErrorText):
        return {"error_type": error.partition("(")[0].partition(":")[0], **renamed}
    return {"error_type": type(error).__name__ if isinstance(error, BaseException) else None, **renamed}


def _column_name(field: object) -> str:
    name = show_text(field) if isinstance(field, str) else show(field)  # a bad item may have any keys
    return f"{name}_" if name.rstrip("_") in ("node", "item", "error", "time", "error_type") else name


class Watermark:
    """A promise: no item with an event time earlier than `time` (seconds) follows on this edge.

    If `time` is None, the sender is idle. Until its next item, receivers do not wait for its watermark.
    """

    __slots__ = ("read_at", "time")

    def __init__(self, time: float | None) -> None:
        self.time = time
        self.read_at: tuple[float, ...] = ()
        """For the engine: when the item was read that has moved event time so far."""

    def __repr__(self) -> str:
        return f"Watermark({self.time!r})"


class BehindTime(float):
    """An event time that carries the watermark behind which its item would travel if each item came alone.

    It is a float, so it can stand in `Batch.times` among ordinary times. `watermark` is the watermark just before this
    item, in seconds. The item is late for a window that had ended by then, and comes after the timers that were due by
    then, even if the Watermark is only sent after this batch. `plain` is the time as it was, which may be an int.
    """

    __slots__ = ("plain", "watermark")

    plain: float
    watermark: float


def behind(time: float, watermark: float) -> float:
    """Return an event time that carries `watermark`."""
    marked = BehindTime(time)
    marked.plain = getattr(time, "plain", time)
    marked.watermark = watermark
    return marked


def all_behind(times: list[float], watermarks: Iterable[float]) -> list[float]:
    """Return plain event times, each with its watermark. This is `behind` without the cost of a call for each."""
    marked: list[Any] = list(map(BehindTime, times))
    for each, time, watermark in zip(marked, times, watermarks, strict=False):
        each.plain = time
        each.watermark = watermark
    return marked


def watermarks_of(times: Iterable[float | None]) -> list[float]:
    """Return the watermark that each time carries; minus infinity where it has none."""
    return [getattr(time, "watermark", -inf) for time in times]


def plain_times(times: Iterable[float]) -> list[float]:
    """Return event times without the watermarks that they carry."""
    return [getattr(time, "plain", time) for time in times]


@dataclass(frozen=True, slots=True)
class Barrier:
    """A mark between two epochs that carries a change to every node.

    - `config`: the configuration from here on; None if it does not change.
    - `snapshot`: every node saves its state as it is at this mark.
    - `last`: nothing follows on this edge.
    - `suspend`: a later run will continue, so nodes keep what they hold back instead of sending it. Only with `last`.
    """

    epoch: int
    config: Any = None
    snapshot: bool = False
    last: bool = False
    suspend: bool = False
