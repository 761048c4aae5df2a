"""Say on which clock the times of an expression are, if they have no zone of their own.

A source's `zone=` leaves its rows as they are. So the running copy of a node gets expressions whose fields know that
zone; `fields/source_zones.py` finds it. The functions for the column `clock` of the table carry it to the result.
"""

from __future__ import annotations

from datetime import UTC, tzinfo
from typing import TYPE_CHECKING, NamedTuple

from streamweave_lab.graph.items.date_formats import has_year

if TYPE_CHECKING:
    from streamweave_lab.graph.fields.expressions import Expression


class TimeFacts(NamedTuple):
    """The facts that the graph gives about the times of an expression."""

    zone: tzinfo | None = None
    """The zone of those that have none."""
    is_from_epoch: bool = False
    yearless_format: str | None = None
    """The format that has put them all into 1900."""


UNKNOWN = TimeFacts()


def unknown(_expression: Expression) -> TimeFacts:
    """Nothing is known of the result."""
    return UNKNOWN


def kept(expression: Expression) -> TimeFacts:
    """The result is on the clock of the operands, if all that read fields agree."""
    clocks = {each._clock for each in expression._inputs if each.fields}
    return clocks.pop() if len(clocks) == 1 else UNKNOWN


def moved(expression: Expression) -> TimeFacts:
    """The result is on that clock too, but may be in another year."""
    return kept(expression)._replace(yearless_format=None)


def rezoned(expression: Expression) -> TimeFacts:
    """The result has a zone of its own, or the user has taken it away."""
    return TimeFacts(yearless_format=kept(expression).yearless_format)


def parsed(expression: Expression) -> TimeFacts:
    """The result is read from text, in the format that the second operand gives."""
    date_format = expression.operands[1]
    lacks_year = isinstance(date_format, str) and not has_year(date_format)
    return kept(expression)._replace(yearless_format=date_format if lacks_year else None)


def from_epoch(_expression: Expression) -> TimeFacts:
    """The result is in UTC."""
    return TimeFacts(UTC, is_from_epoch=True)


def zone_of_step(expression: Expression) -> tzinfo | None:
    """Return the zone in which an operation moves its time, if that is known and its clocks change."""
    timed = [each._clock.zone for each in expression._inputs if each._clock.zone]
    is_step = expression._operation.clock is moved and len(set(timed)) == 1
    return timed[0] if is_step and timed[0].utcoffset(None) is None else None
