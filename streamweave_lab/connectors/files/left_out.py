"""Tell the user which files of a folder a source does not read, and which files look like copies.

A source lists its files again when it resumes, and many times while it follows them. So each run of a source has one
`Notices`, which gives each kind of notice only once.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence

from streamweave_lab.connectors.files.not_data import LeftOut, original_of
from streamweave_lab.graph.node import Node
from streamweave_lab.helpers.showing import some_of

TRANSIENT = (LeftOut.UNFINISHED, LeftOut.LOCK)
"""Such files come and go in a followed folder."""
_SURELY_NOT_INPUT = (*TRANSIENT, LeftOut.OUTPUT)
"""Such files are surely not input, so leaving them out needs no warning."""
_NAMES_SHOWN = 3


def describe_left_out(left_out: Mapping[LeftOut, Sequence[str]]) -> str:
    """Describe the file names that are left out for each reason (a `LeftOut`), as in "backups such as a.bak, a~"."""
    parts = (f"{why.value} such as {some_of(sorted(names), _NAMES_SHOWN)}" for why, names in left_out.items())
    return "; ".join(parts)


class Notices:
    """Reports events of the source `node`. In the methods, `place` is the folder or pattern that the source reads."""

    def __init__(self, node: Node) -> None:
        self._node = node
        self._reported_reasons: set[LeftOut] = set()
        self._has_reported_copy = False

    def report_left_out(self, place: object, left_out: Mapping[LeftOut, Sequence[str]]) -> None:
        """Name the files that are left out for a reason that has not been reported yet."""
        if unreported := {why: names for why, names in left_out.items() if why not in self._reported_reasons}:
            self._reported_reasons.update(unreported)
            remedy = "To choose the files yourself, give a pattern that spells out their suffix, or a list of paths"
            level = "info" if all(why in _SURELY_NOT_INPUT for why in unreported) else "warning"
            self._node.tell(
                "source.file_left_out", f"{place} is read without {describe_left_out(unreported)}. {remedy}", level
            )

    def report_copies(self, place: object, names: Collection[str]) -> None:
        """Warn if a file is named like a copy of another one, as "a (1).csv" is of "a.csv"."""
        if self._has_reported_copy:
            return
        copy = next((name for name in names if original_of(name) != name and original_of(name) in names), None)
        if copy is not None:
            self._has_reported_copy = True
            text = f"{place} has {copy} besides {original_of(copy)}, and both are read"
            remedy = "if it is a copy, move it away, or else rename it or give a list of the files"
            self._node.tell("source.file_copied", f"{text}; {remedy}", "warning")
