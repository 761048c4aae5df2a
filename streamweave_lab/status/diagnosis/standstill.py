"""Word the messages for a standstill: a source whose event time does not advance, so that no window closes.

The engine detects the standstill, and calls the function for its cause; the result goes into the run's Status.

Event time is the timestamp in an item. A source's event time advances with the highest timestamp that it has sent,
which is `newest` below. Items far behind that are late. A source may have several splits, such as files or partitions,
and then the slowest one counts.

The messages name these arguments of a source: `time=` reads the timestamp, `lag=` allows for disorder, and `ahead=`
refuses timestamps that are too far in the future. The ports `error` and `late` take refused and late items.
"""

from __future__ import annotations

from collections.abc import Iterable

from streamweave_lab.helpers.clock import SYSTEM_CLOCK
from streamweave_lab.helpers.showing import duration, instant
from streamweave_lab.status.document import HoldingSplit, NodeStatus, Standstill

SILENT_SECONDS = 2.0
"""A source that has sent an item within this time is not silent."""

LOSING = ("time in the future", "old items")
"""The causes that make items late. The others only delay results."""
_CAUSES_BY_URGENCY = (*LOSING, "silent source", "same time")
"""All causes, the most urgent first."""


def makes_watermarks(node: NodeStatus) -> bool:
    """Return whether a node is a source or a SetTime. The messages here treat both alike."""
    return node.role == "source" or "sets time" in node.traits


def with_clock_remedy(silence: Standstill, waiting: str) -> Standstill:
    """Add to the standstill of a silent source how the node `waiting` can go on without a further item."""
    remedy = f'{waiting} waits for a later item, unless you give {silence.source} .advance_when_silent(after="10s")'
    return silence.model_copy(update={"sentence": f"{silence.sentence}; {remedy}"})


def silent_source(source: str, newest: float | None) -> Standstill:
    """Return the standstill of a source that sends nothing. `newest` is None if it never has."""
    text = "has not sent an item yet" if newest is None else f"has sent nothing since the item at {instant(newest)}"
    return Standstill(source=source, cause="silent source", sentence=f"{source} {text}")


def silent_splits(source: str) -> Standstill:
    """Return the standstill of a source that has no items in any of its splits."""
    return Standstill(source=source, cause="silent source", sentence=f"{source} has no items in any split now")


def source_away(source: str) -> Standstill:
    """Return the standstill of a source with splits that cannot be read now. The source keeps trying."""
    return Standstill(source=source, cause="silent source", sentence=f"{source} cannot reach the system that it reads")


def quiet_split(holder: HoldingSplit) -> Standstill:
    """Return the standstill of a source that has items, but none in the split that is furthest behind."""
    # It shares the cause "silent source", because older clients refuse a Status with a cause that they do not know.
    return Standstill(source=holder.source, cause="silent source", sentence=holder.sentence, split=holder.split)


def future_time(source: str, newest: float) -> Standstill:
    """Return the standstill of a source whose items are all far behind one that it sent earlier."""
    # `ahead=` compares with the wall clock, so it does not help against a wrong time that is in the past.
    remedy = f"give {source} ahead=" if newest > SYSTEM_CLOCK.wall() else "let its time= raise an error"
    text = (
        f"{source} sends items, but event time does not advance: one item had the time {instant(newest)}, which is in "
        f"the future of those after it, so these are late; {remedy} to send such items to its port error, and start "
        "from before that item"
    )
    return Standstill(source=source, cause="time in the future", sentence=text)


def clock_ahead(source: str, newest: float) -> Standstill:
    """Return the standstill of a source with one producer whose clock is ahead, which makes the others' items late."""
    text = (
        f"{source} sends items that are ahead of the clock, up to the time {instant(newest)}, so those with the "
        f"present time are late; set the clock of their producer, give {source} ahead= to send such items to its port "
        "error, and start from before the first of them"
    )
    return Standstill(source=source, cause="time in the future", sentence=text)


def old_items(source: str, newest: float, latest: float) -> Standstill:
    """Return the standstill of a source whose items have gone back in time. `latest` is the time of its last item."""
    text = (
        f"{source} sends only old items, so event time does not advance: the last is {duration(newest - latest)} "
        f"before {instant(newest)}, and they are late; find out whether a producer sends them again or its clock is "
        "behind; to keep them, connect the port late or raise lag="
    )
    return Standstill(source=source, cause="old items", sentence=text)


def same_time(source: str, newest: float) -> Standstill:
    """Return the standstill of a source whose items all have one event time."""
    text = f"{source} sends items, but event time does not advance: they all have the time {instant(newest)}"
    return Standstill(source=source, cause="same time", sentence=text)


def first_of(standstills: Iterable[Standstill]) -> Standstill | None:
    """Return the standstill to deal with first."""
    return min(standstills, key=lambda each: _CAUSES_BY_URGENCY.index(each.cause), default=None)
