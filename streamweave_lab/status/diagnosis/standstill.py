"""Say why the event time of a source does not advance."""

from __future__ import annotations

from collections.abc import Iterable

from streamweave_lab.clock import SYSTEM_CLOCK
from streamweave_lab.showing import duration, instant
from streamweave_lab.status.document import HoldingSplit, Standstill

SILENT_SECONDS = 2.0
"""A source that has sent an item within this time is not silent."""

LOSING = ("time in the future", "old items")
"""The causes that make items late. The others only delay results."""
_ORDER = (*LOSING, "silent source", "same time")


def silent_source(source: str, newest: float | None) -> Standstill:
    """Return the standstill of a source that sends nothing. `newest` is None if it never has."""
    said = "has not sent an item yet" if newest is None else f"has sent nothing since the item at {instant(newest)}"
    return Standstill(source=source, cause="silent source", sentence=f"{source} {said}")


def silent_splits(source: str) -> Standstill:
    """Return the standstill of a source whose splits all have nothing. Each has a last item of its own."""
    return Standstill(source=source, cause="silent source", sentence=f"{source} has no items in any split now")


def source_away(source: str) -> Standstill:
    """Return the standstill of a source in splits whose reader fails, and is tried again."""
    return Standstill(source=source, cause="silent source", sentence=f"{source} cannot reach the system that it reads")


def quiet_split(held: HoldingSplit) -> Standstill:
    """Return the standstill of a source that has items, but none in the split that is furthest behind."""
    # Older clients refuse a Status with a cause that they do not know.
    return Standstill(source=held.source, cause="silent source", sentence=held.sentence, split=held.split)


def future_time(source: str, newest: float) -> Standstill:
    """Return the standstill of a source whose items are all far behind one that it sent earlier."""
    remedy = "give the source ahead=" if newest > SYSTEM_CLOCK.wall() else "let its time= raise an error"
    said = (
        f"{source} sends items, but event time does not advance: one item had the time {instant(newest)}, which is in "
        f"the future of those after it, so these are late; {remedy} to send such items to its port error, and start "
        "from before that item"
    )
    return Standstill(source=source, cause="time in the future", sentence=said)


def clock_ahead(source: str, newest: float) -> Standstill:
    """Return the standstill of a source in which only the items of a clock that is ahead advance event time."""
    said = (
        f"{source} sends items that are ahead of the clock, up to the time {instant(newest)}, so those with the "
        "present time are late; set the clock of their producer, give the source ahead= to send such items to its port "
        "error, and start from before the first of them"
    )
    return Standstill(source=source, cause="time in the future", sentence=said)


def old_items(source: str, newest: float, latest: float) -> Standstill:
    """Return the standstill of a source whose items have gone back in time."""
    said = (
        f"{source} sends only old items, so event time does not advance: the last is {duration(newest - latest)} "
        f"before {instant(newest)}, and they are late; find out whether a producer sends them again or its clock is "
        "behind; to keep them, connect the port late or raise lag="
    )
    return Standstill(source=source, cause="old items", sentence=said)


def same_time(source: str, newest: float) -> Standstill:
    """Return the standstill of a source whose items all have one event time."""
    said = f"{source} sends items, but event time does not advance: they all have the time {instant(newest)}"
    return Standstill(source=source, cause="same time", sentence=said)


def first_of(found: Iterable[Standstill]) -> Standstill | None:
    """Return the standstill to deal with first."""
    return min(found, key=lambda each: _ORDER.index(each.cause), default=None)
