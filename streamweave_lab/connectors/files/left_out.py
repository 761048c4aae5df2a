"""Tell the user once which files of a folder are not read, and which may be read twice."""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence

from streamweave_lab.connectors.files.not_data import LeftOut, original_of
from streamweave_lab.graph.node import Node

PASSING = (LeftOut.UNFINISHED, LeftOut.LOCK)
"""Such files come and go in a followed folder."""
_WITHOUT_DOUBT = (*PASSING, LeftOut.OUTPUT)
_NAMES_SHOWN = 3


def described(left_out: Mapping[LeftOut, Sequence[str]]) -> str:
    """Return words such as "backups such as a.bak, a~"."""
    parts = []
    for why, names in left_out.items():
        more = f" and {len(names) - _NAMES_SHOWN:,} more" if names[_NAMES_SHOWN:] else ""
        parts.append(f"{why.value} such as {', '.join(sorted(names)[:_NAMES_SHOWN])}{more}")
    return "; ".join(parts)


class Notices:
    """What one run of a source has said. A source lists its files again when it resumes, and while it follows them."""

    def __init__(self, node: Node) -> None:
        self._node = node
        self._told: set[LeftOut | str] = set()

    def tell_of_left_out(self, place: object, left_out: Mapping[LeftOut, Sequence[str]]) -> None:
        """Name the files for each reason that is new."""
        if new := {why: names for why, names in left_out.items() if why not in self._told}:
            self._told.update(new)
            remedy = "To choose the files yourself, give a pattern that spells out their suffix, or a list of paths"
            level = "info" if all(why in _WITHOUT_DOUBT for why in new) else "warning"
            self._node.tell("source.file_left_out", f"{place} is read without {described(new)}. {remedy}", level)

    def tell_of_copies(self, place: object, names: Collection[str]) -> None:
        """Warn if a file is named like a copy of another one."""
        copy = next((name for name in names if name != (original := original_of(name)) and original in names), None)
        if copy is not None and "copy" not in self._told:
            self._told.add("copy")
            text = f"{place} has {copy} besides {original_of(copy)}, and both are read"
            remedy = "if it is a copy, move it away, or else rename it or give a list of the files"
            self._node.tell("source.file_copied", f"{text}; {remedy}", "warning")
