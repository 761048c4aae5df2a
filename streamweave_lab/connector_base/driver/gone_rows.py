"""Refuse a resume whose output lacks rows that the checkpoint counts, as after a table was dropped.

The destination only looks, in its method `rows_gone`. The resume is then refused before anything is changed. With
`allow_changed=True` it goes on, and counts the rows as lost.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING, Any

from streamweave_lab.connector_base.destination import Destination, Gone, Pending, optional_method
from streamweave_lab.errors import StateError
from streamweave_lab.helpers.showing import how_many

if TYPE_CHECKING:
    from streamweave_lab.connector_base.undoable import Undoable

WRITTEN = "written"
"""The key under which a driver adds the number of rows to a mark. The marks of earlier releases lack it."""


def look_for_rows(destination: Destination, undoable: Undoable | None, state: Mapping[str, Any]) -> Gone | None:
    """Return what is gone of the rows that a writer had written when it saved `state`. This may wait.

    In the result, `rows` is 0 if their number is not known.
    """
    gone: object
    if "first" not in state:  # a mark
        gone = None if undoable is None else undoable.rows_gone(dict(state))
        counted = state.get(WRITTEN, 0)
    else:
        look = optional_method(destination, "rows_gone")
        gone = None if look is None else look(Pending(**state))
        counted = state["first"]
    if gone is None:
        return None
    if not isinstance(gone, Gone):
        name = type(destination).__name__
        raise TypeError(f"{name}.rows_gone must return None or sw.Gone(why), not a {type(gone).__name__}")
    return gone._replace(rows=counted) if gone.rows is None else gone


def together(findings: Sequence[Gone | None]) -> Gone | None:
    """Return one finding for those of several writers or files, with the first reason."""
    found = [gone for gone in findings if gone is not None]
    return Gone(found[0].why, sum(gone.rows or 0 for gone in found)) if found else None


def refusal(sink: object, gone: Gone) -> StateError:
    """Return the error for a resume that has not been told to accept the loss."""
    return StateError(
        f"{sink!r}: {gone.why}, so the output lacks {_rows(gone)} that the checkpoint counts; restore it, or start "
        f"without resume= to write all rows again, or pass allow_changed=True to go on and count them as lost"
    )


def loss_message(sink: str, gone: Gone) -> str:
    """Return the warning of a resume that accepts the loss."""
    return f"{sink} has lost {_rows(gone)} of earlier runs, because {gone.why}; the run goes on without them"


def place_in_words(output: Mapping[str, Any]) -> str:
    """Return the place in a sink's `_place_of_rows`, such as "prices of shop.db"."""
    return " of ".join(reversed(output["given"]))


def _rows(gone: Gone) -> str:
    return how_many(gone.rows, "row") if gone.rows else "rows"
