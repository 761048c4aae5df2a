"""Record what a graph does with each field of a source.

A CSV file has only text. If the user gives no types, its source decides by the graph which columns to convert: one that
is summed must become numbers, and one that is compared with "007" must stay text. The graph works out a `FieldUses` for
each such source when it is built, and the engine hands it to the source before a run.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import dataclass, field, replace
from enum import Flag, auto
from typing import TYPE_CHECKING, Any, NamedTuple

if TYPE_CHECKING:
    from streamweave_lab.graph.fields.expressions import Expression
    from streamweave_lab.graph.fields.hidden_cells import HiddenCells
    from streamweave_lab.graph.fields.times import NamedTime


class Use(Flag):
    """The ways in which a graph uses one field."""

    NONE = 0
    VALUE = auto()
    """A node reads it by name, and takes any value."""
    KEY = auto()
    """It is a key, by which items are grouped or joined."""
    TEXT = auto()
    """It is compared or concatenated with a text."""
    SKIPS_MISSING = auto()
    """It goes to an aggregate or a cast, which passes over missing values."""
    TESTS_MISSING = auto()
    """It is tested for missing values, as by `is_null`, `fill_null` or a count."""
    ORDERED = auto()
    """It is sorted by, or compared with another field."""
    TRUTH = auto()
    """It is taken as true or false."""
    JOINED = auto()
    """In a join, it must equal a key that may be a number or a date."""
    CALCULATED = auto()
    """It is calculated with, or compared with a constant that is not text."""
    TIME = auto()
    """It is the event time."""
    BESIDE_TIME = auto()
    """It is compared with the ISO text of a time, which fits both a time and other ISO text."""


_NEEDS_VALUES = Use.CALCULATED | Use.JOINED | Use.TIME
"""With these uses, text would be an error."""
_MISLED_BY_TEXT = Use.ORDERED | Use.TRUTH | Use.TESTS_MISSING
"""With these uses, text would work but give wrong results, as "9" > "10" does."""
ONLY_MISSING = Use.TESTS_MISSING | Use.SKIPS_MISSING
"""These uses only ask whether there is a value."""


@dataclass(frozen=True)
class FieldUses:
    """How a graph uses the fields of one source. By default it uses none."""

    by_name: Mapping[str, Use] = field(default_factory=dict)
    pairs: tuple[tuple[str, str], ...] = ()
    """Fields that are compared with each other or added up, so that both must be text if one is."""
    is_table: bool = False
    """Whether the rows reach a node for tables, such as Lookup, which wants values in all columns."""
    shows_all: bool = False
    """Whether whole rows reach a function or a sink. If not, the fields that no node names make no difference."""
    function_texts: frozenset[str] = frozenset()
    """The texts in the code of the user's functions: names of the fields that they read, and cells that they expect."""
    has_unknown_code: bool = False
    """Whether the items reach code of the user's that may read any field."""
    unfollowed: frozenset[str | None] = frozenset()
    """The fields that may be calculated with where names are not followed, as in a function. None stands for all."""
    seen: frozenset[str | None] = frozenset()
    """The fields that a function or a sink gets without naming them. None stands for all."""
    texts: frozenset[str] = frozenset()
    """The texts that the user's code can see anywhere in the graph, and the constants that begin with a space."""
    casts: frozenset[str] = frozenset()
    """The fields that a cast gets, which needs no conversion by the source."""
    behind_joins: frozenset[str] = frozenset()
    """The names that are read behind a join, where they may mean a field of the other side."""
    views: tuple[OwnUses, ...] = ()
    """One for each node that gets the items."""
    cells: Mapping[str, dict[str, CellOrigin]] = field(default_factory=dict)
    """By node: the fields of its expressions that are cells."""
    hidden: Mapping[str, HiddenCells] = field(default_factory=dict)
    """By node: the cells that it gets as text because of a function."""
    with_rules: FieldUses | None = None
    """The uses if the rules of each Expect counted too; None without one. They decide only how rules read cells."""
    gated: frozenset[str] = frozenset()
    """The fields in which a cell may stay text if it cannot be read, because an Expect keeps it from their users."""

    def of(self, name: str) -> Use:
        """Return the uses of a field."""
        return self.by_name.get(name, Use.NONE)

    def sees(self, name: str) -> Use:
        """Return how a field is looked at, by name or in a whole row."""
        return self.of(name) if self.seen.isdisjoint((None, name)) else Use.VALUE

    def needs_values(self, name: str) -> bool:
        """Return whether the texts of a field should become numbers, dates or bools, if they look like such."""
        use = self.of(name)
        if use & _NEEDS_VALUES:
            return True
        if use & Use.TEXT:
            return False
        if self.is_table:
            return True
        # A function of the user's may expect the text, so a field that it reads is left alone.
        return bool(use & _MISLED_BY_TEXT) and not (self.has_unknown_code or name in self.function_texts)

    def needs_missing(self, name: str) -> bool:
        """Return whether an empty text in a field should be None."""
        return self.is_table or bool(self.of(name) & ONLY_MISSING)

    def with_time(self, time: object) -> FieldUses:
        """Return these uses, and those of a source's `time` if it is given by name."""
        from streamweave_lab.graph.fields.times import named_time_of  # it needs expressions, which need `Use`

        if (named := named_time_of(time)) is None:
            return self
        by_name = dict.fromkeys(named.expression.fields, use_of_time(named))
        of_time = FieldUses(by_name | dict.fromkeys(_read_as_texts(named.expression), Use.TEXT))
        return self.changed(lambda uses: merged([uses, of_time]))

    def changed(self, change: Callable[[FieldUses], FieldUses]) -> FieldUses:
        """Return these uses after a change, which is also made in each view."""
        views = tuple(replace(view, uses=change(view.uses)) for view in self.views)
        with_rules = self.with_rules and self.with_rules.changed(change)
        return replace(change(self), views=views, with_rules=with_rules, gated=self.gated)

    def without_side_effects(self, settled: Collection[str]) -> FieldUses:
        """Return these uses without those that convert cells in passing, as a Select or a test for missing values does.

        `settled` has the fields of which no empty cell leaves the node.
        """
        by_name = {name: use & ~ONLY_MISSING for name, use in self.by_name.items()}
        by_name |= {name: by_name[name] | Use.SKIPS_MISSING for name in settled if self.of(name) & ONLY_MISSING}
        return replace(self, by_name=by_name, is_table=False)

    def bearing_on(self, name: str) -> object:
        """Return a value that is equal for two graphs if they give a column the same type, whatever its cells are."""
        use = self.of(name)
        words = self.function_texts if name in self.function_texts else None
        return use, self.needs_values(name), self.is_table, bool(use or self.shows_all), words

    def other_user(self, view: OwnUses, name: str) -> str:
        """Return the node because of which a column has another type than in this view."""

        def influence(other: OwnUses) -> tuple[bool, bool, bool]:
            alone, both = view.uses, merged([view.uses, other.own])
            return (
                both.needs_values(name) != alone.needs_values(name),
                both.needs_missing(name) != alone.needs_missing(name),
                both.bearing_on(name) != alone.bearing_on(name),
            )

        return max(self.views, key=influence).node


NO_USES = FieldUses(shows_all=True)
"""Stands for a graph of which nothing is known."""


def merged(parts: Sequence[FieldUses]) -> FieldUses:
    """Return the uses of several nodes together."""
    by_name: dict[str, Use] = {}
    for part in parts:
        by_name |= {name: use | by_name.get(name, Use.NONE) for name, use in part.by_name.items()}
    return FieldUses(
        by_name,
        pairs=tuple(dict.fromkeys(pair for part in parts for pair in part.pairs)),
        is_table=any(part.is_table for part in parts),
        shows_all=any(part.shows_all for part in parts),
        function_texts=frozenset(text for part in parts for text in part.function_texts),
        has_unknown_code=any(part.has_unknown_code for part in parts),
        unfollowed=frozenset(name for part in parts for name in part.unfollowed),
        seen=frozenset(name for part in parts for name in part.seen),
        texts=frozenset().union(*(part.texts for part in parts)),
        casts=frozenset().union(*(part.casts for part in parts)),
        behind_joins=frozenset().union(*(part.behind_joins for part in parts)),
    )


@dataclass(frozen=True, eq=False)
class OwnUses:
    """The uses that one node would have asked for, without later nodes and other branches."""

    node: str
    own: FieldUses
    """What the node itself does."""
    uses: FieldUses
    """What it does together with the nodes before it. If it `feeds_code`, only their needs for values count."""
    needs_all_rows: bool
    """Whether a row that the source refuses changes its results for other rows."""
    feeds_code: bool
    """Whether the user's code gets the cells that it sees, in this node or in its results."""


class CellOrigin(NamedTuple):
    """Where a field of a node's expressions comes from."""

    source: str
    has_empty_texts: bool
    """Whether rows have "" for an empty cell, instead of None."""
    aggregated: Use = Use.NONE
    """What the node's aggregates do with the bare field."""
    changed_by: str = ""
    """The node or merge behind which it is not sure that the field is still that cell."""


class GivesTexts:
    """A base of sources whose fields are all texts in the file or message, as in CSV."""

    _uses: FieldUses = NO_USES
    """The engine sets this on the copy that runs, because a source may be in several graphs."""

    def _keeps_text(self, name: str) -> bool | None:
        """Return whether a field stays text whatever it holds; None if that depends on its uses."""
        return None

    def _cell_origin(self, name: str, uses: FieldUses) -> CellOrigin | None:
        """Return how rows hold the cells of a column; None if expressions shall take them as they are."""
        return None

    def _cell_converter(self) -> Callable[[str, Use], Any] | None:
        """Return the function that gives a single cell its value, if the uses decide which columns stay text."""
        return None

    def _values_for_rules(self, name: str, use: Use, cells: Sequence[str]) -> Sequence[Any]:
        """Return what the cells of a column mean to a rule of an Expect. One that cannot be read stays as it is."""
        return cells


def use_of_time(named: NamedTime) -> Use:
    """Return how `time=` uses the fields that it names."""
    expression = named.expression
    # One field, or a date and a time of day, hold times. Three or more are numbers: year, month, day and so on.
    is_plain = expression._is_field or (expression._is_tuple and len(expression.operands) < 3)
    return Use.TIME if is_plain else Use.CALCULATED


def _read_as_texts(expression: Expression, *, is_in_method: bool = False) -> list[str]:
    """Return the fields that a method such as `.str.to_datetime` gets as texts, also after they were joined."""
    if expression._is_field:
        return [*expression.fields] if is_in_method else []
    subject = expression._operation.subject
    if subject is not None and subject.use is Use.TEXT:
        return _read_as_texts(expression.operands[0], is_in_method=True)
    is_in_method &= subject is None and expression._gives in ("str", "choice")
    return [name for each in expression._inputs for name in _read_as_texts(each, is_in_method=is_in_method)]
