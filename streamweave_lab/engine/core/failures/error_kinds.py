"""Tell kinds of errors apart, so that a node can count its refused items by their reason."""

from __future__ import annotations

from collections.abc import Collection

from streamweave_lab.helpers.tracebacks.own_line import own_place

ErrorKind = tuple[str, str, int]
"""The name of an error's class, and the file and line that led to it: "" and 0 if it has no traceback."""

MOST_KINDS = 10
OTHER_ERRORS: ErrorKind = ("other errors", "", 0)
"""The kind of all errors that are not of the first `MOST_KINDS` kinds of a node."""


def kind_of_error(error: BaseException, known: Collection[ErrorKind]) -> ErrorKind:
    """Return the kind under which a node counts an error. `known` has the kinds that the node has counted so far.

    The error's text plays no part, because it may quote the item.
    """
    kind = type(error).__name__, *own_place(error)
    return kind if len(known) < MOST_KINDS or kind in known else OTHER_ERRORS
