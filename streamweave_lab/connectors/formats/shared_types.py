"""Warn when the type of a column makes a difference that the user has not asked for.

A source converts a column once, for all nodes, and programs rely on that. Most nodes cannot tell. But a function or a
sink may get a number only because a later node or another branch calculates with it, and a function also because a
Select stands before it. And a guess may make one number of the texts 1.1 and 1.10. The warnings come only when a cell
shows the difference.
"""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Callable, Collection, Iterable, Mapping
from functools import partial

from streamweave_lab.connectors.formats.cell_values import is_iso
from streamweave_lab.connectors.formats.findings import Findings, listed
from streamweave_lab.graph.fields.uses import ONLY_MISSING, FieldUses, OwnUses, Use

Test = Callable[[Collection[str]], bool]
"""Says whether some of these cells make a difference."""

_FRACTION = re.compile(r"^\d+\.\d*[1-9]0*$")
_MAX_FRACTIONS = 500
"""A column with more different numbers has measurements, and no labels such as versions."""


def merges_texts(texts: Iterable[str], seen: dict[str, str]) -> bool:
    """Return whether two texts differ only by zeros after a fraction, as 1.1 and 1.10. `seen` keeps earlier texts."""
    for text in filter(_FRACTION.search, texts):
        if len(seen) >= _MAX_FRACTIONS:
            break
        if seen.setdefault(text.rstrip("0"), text) != text:
            return True
    return False


class TypeWatch:
    """Looks at the cells of those columns that may deserve a warning.

    `absent` are the texts for a missing value. `remedy` ends a warning, and has the place `{name}` for a column.
    """

    def __init__(self, uses: FieldUses, findings: Findings, absent: frozenset[str], remedy: str) -> None:
        self._remedy = remedy
        self._uses = uses
        self._findings = findings
        self._absent = absent
        self._tests: dict[str, list[tuple[OwnUses, Test]]] = {}
        self.may_merge: set[str] = set()
        """The columns of numbers that no node is known to calculate with."""
        self._expected_texts: dict[str, frozenset[str]] = {}
        """By column: the texts in the user's code that equal none of its cells once those are converted."""
        self._would_accept: dict[str, OwnUses] = {}
        """By column: a node whose results would include a row that is refused for that column."""

    @property
    def names(self) -> set[str]:
        """The columns that `look` still wants to see."""
        return self.may_merge.union(self._tests, self._expected_texts)

    def expect_other_kind(self, name: str, view: OwnUses, *, empty_is_none: bool = False) -> None:
        """Watch a column that would have another type if the graph ended at this node.

        `empty_is_none` says that an empty cell is None with either type.
        """
        if view.needs_all_rows:
            self._would_accept.setdefault(name, view)
        if use := view.own.sees(name):
            self._tests.setdefault(name, []).append((view, partial(self._shows_kind, use, empty_is_none)))

    def expect_other_empty(self, name: str, view: OwnUses) -> None:
        """Watch a column of text whose empty cells would not be None if the graph ended at this node."""
        if view.own.sees(name) & (Use.KEY | Use.VALUE):  # an expression cannot tell
            self._tests.setdefault(name, []).append((view, lambda cells: "" in cells))

    def expect_compared_texts(self, name: str, is_converted: Callable[[str], bool]) -> None:
        """Watch a converted column that the user's code names, as it may compare the cells with texts such as "404"."""
        uses = self._uses
        is_named = name in uses.texts and any(view.feeds_code and view.own.sees(name) for view in uses.views)
        if is_named and (texts := frozenset(filter(is_converted, uses.texts - self._absent))):
            self._expected_texts[name] = texts

    def _shows_kind(self, use: Use, empty_is_none: bool, cells: Collection[str]) -> bool:
        """Return whether a node with this use can tell these cells from their values."""
        if Use.TESTS_MISSING in use and use in ONLY_MISSING:
            return any(self._absent.intersection(cells))
        if use is Use.BESIDE_TIME:
            return not all(map(is_iso, filter(None, cells)))
        return any(cells) if empty_is_none else bool(cells)

    def look(self, cells: Mapping[str, Collection[str]]) -> None:
        """Warn if these cells, by column, show a difference."""
        differing: dict[OwnUses, list[str]] = defaultdict(list)
        for name, texts in cells.items():
            if view := next((view for view, differs in self._tests.get(name, ()) if differs(texts)), None):
                differing[view].append(name)
                self._tests.pop(name, None)
                self._expected_texts.pop(name, None)
            if name in self._expected_texts and not self._expected_texts[name].isdisjoint(texts):
                self._warn_of_compared_text(name)
            if name in self.may_merge:
                self._look_for_merging(name, texts)
        for view, names in differing.items():
            # The remedy shows the first name, so those that the node's code mentions come first.
            self._warn(view, sorted(names, key=lambda name: (name not in self._uses.texts, name)))

    def note_cell(self, name: str, kind: str) -> None:
        """Warn if the cells of a column are guessed one by one, and differ in their kinds.

        Where the graph calculates with the column, a node refuses the odd cells and says why.
        """
        if not self._uses.of(name) & (Use.CALCULATED | Use.TIME) and (self._uses.of(name) or self._uses.shows_all):
            self._findings.note_cell(name, kind, self._remedy.format(name=name))

    def note_refusal(self, name: str) -> None:
        """Warn if a row is refused for a type that some node did not ask for."""
        if view := self._would_accept.pop(name, None):
            self._warn(view, [name])

    def _look_for_merging(self, name: str, texts: Collection[str]) -> None:
        seen = self._findings.fractions.setdefault(name, {})
        if merges_texts(dict.fromkeys(texts), seen):
            text = (
                f"the column {name!r} is read as numbers, which makes one value of texts such as 1.1 and 1.10; "
                f"give types={{{name!r}: str}} to keep them apart, or types={{{name!r}: float}} if they are equal"
            )
            self._findings.warn("data.texts_merged", text)
        if len(seen) >= _MAX_FRACTIONS:
            self.may_merge.discard(name)

    def note_labels(self, name: str) -> None:
        """Warn that a column stays text, because its texts may as well be prices such as 2.5 and 2.50."""
        text = (
            f"the column {name!r} stays text, because numbers would make one value of texts such as 1.1 and 1.10; "
            f"give types={{{name!r}: str}} to confirm that, or types={{{name!r}: float}} if they are equal"
        )
        self._findings.warn("data.texts_merged", text)

    def _warn_of_compared_text(self, name: str) -> None:
        del self._expected_texts[name]
        text = (
            f"the cells of {name!r} are converted, but a function has one of them as a text, and a text equals no "
            f"number, date or truth value; {self._remedy.format(name=name)}"
        )
        self._findings.warn("data.types_shared", text)

    def _warn(self, view: OwnUses, names: list[str]) -> None:
        if not (names := [name for name in names if name not in self._findings.shared_columns]):
            return
        self._findings.shared_columns.update(names)
        text = (
            f"the node {view.node} gets the cells of {listed(names, most=30)} in another type than it would without "
            f"the node {self._uses.other_user(view, names[0])}, because a source converts a column once for all; "
            f"{self._remedy.format(name=names[0])}"
        )
        self._findings.warn("data.types_shared", text)
