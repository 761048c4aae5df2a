"""Tell kinds of errors apart, so that a node can count its refused items by their reason."""

from __future__ import annotations

from collections.abc import Collection

ErrorKind = tuple[str, str, int]
"""The name of an error's class, and the file and line that raised it: "" and 0 if it has no traceback."""

MOST_KINDS = 10
OTHER_ERRORS: ErrorKind = ("other errors", "", 0)
"""The kind of all errors that are not of the first `MOST_KINDS` kinds of a node."""


def kind_of_error(error: BaseException, known: Collection[ErrorKind]) -> ErrorKind:
    """Return the kind under which a node counts an error. `known` has the kinds that the node has counted so far.

    The error's text plays no part, because it may quote the item.
    """
    traceback = error.__traceback__
    if traceback is None:
        kind = type(error).__name__, "", 0
    else:
        steps_left = 100  # an error that is raised again for each item has an ever longer traceback
        while traceback.tb_next is not None and steps_left:
            traceback, steps_left = traceback.tb_next, steps_left - 1
        kind = type(error).__name__, traceback.tb_frame.f_code.co_filename, traceback.tb_lineno
    return kind if len(known) < MOST_KINDS or kind in known else OTHER_ERRORS
