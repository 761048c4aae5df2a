"""Tell kinds of errors apart, so that a node can count its refused items by their reason."""

from __future__ import annotations

from collections.abc import Collection

ErrorKind = tuple[str, str, int]
"""The name of an error's class, and the file and line that raised it: "" and 0 if it has no traceback."""

MOST_KINDS = 10
OTHER_ERRORS: ErrorKind = ("other errors", "", 0)
"""The kind of all errors that are not of the first `MOST_KINDS` kinds of a node."""


def kind_of_error(error: BaseException, known: Collection[ErrorKind]) -> ErrorKind:
    """Return the kind under which a node counts an error. Its text plays no part, because it may quote the item."""
    at = error.__traceback__
    if at is None:
        kind = type(error).__name__, "", 0
    else:
        depth = 100  # an error that is raised again for each item has an ever longer traceback
        while at.tb_next is not None and depth:
            at, depth = at.tb_next, depth - 1
        kind = type(error).__name__, at.tb_frame.f_code.co_filename, at.tb_lineno
    return kind if len(known) < MOST_KINDS or kind in known else OTHER_ERRORS
