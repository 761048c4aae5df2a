"""Find out whether the files of a source still have the items that it has sent since a saved state.

A file that was not finished in a state may have been read on, so it must be there and begin as it did. A later state
also shows which files were read in between, but forgets those that were deleted meanwhile. So the items are counted:
those that the intact files have sent in between must be all that the source has sent.
"""

from __future__ import annotations

from collections.abc import Sequence

from streamweave_lab.connectors.files.read.reader import KnownFile
from streamweave_lab.helpers.showing import how_many


def what_is_missing(saved: Sequence[KnownFile], later: Sequence[KnownFile], sent_between: int) -> str:
    """Return a clause on what is missing, or "". With `sent_between` 0, only unfinished files are looked at."""
    for file in (*saved, *later):
        if not file.is_finished and (problem := file.look()):
            return problem
    if sent_between <= 0:
        return ""
    untouched = {file.identity for file in saved} & {file.identity for file in later}
    before, _ = _intact(saved, untouched)
    after, problems = _intact(later, untouched)
    missing = sent_between - (after - before)
    if missing <= 0:
        return ""
    return problems[0] if problems else f"files with {how_many(missing, 'item')} are gone"


def _intact(files: Sequence[KnownFile], untouched: set[str]) -> tuple[int, list[str]]:
    """Return how many items the intact files had sent, and the problems of the others."""
    touched = [file for file in files if file.identity not in untouched and file.sent]
    problems = [file.look() if file.is_finished else "" for file in touched]  # the others were looked at before
    sent = sum(file.sent for file, problem in zip(touched, problems, strict=True) if not problem)
    return sent, [*filter(None, problems)]
