"""Record what a graph does with each field of a source.

A CSV file has only text. If the user gives no types, its source decides by the graph which columns to convert: one that
is summed must become numbers, and one that is compared with "007" must stay text. The graph works out a `FieldUses` for
each such source when it is built, and the engine hands it to the source before a run.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field, replace
from enum import Flag, auto
from typing import TYPE_CHECKING

from streamweave_lab.graph.fields.times import named_time_of

if TYPE_CHECKING:
    from streamweave_lab.graph.node import Node


class Use(Flag):
    """The ways in which a graph uses one field."""

    NONE = 0
    VALUE = auto()
    """A node reads it by name, and takes any value."""
    KEY = auto()
    """It is a key, by which items are grouped or joined."""
    TEXT = auto()
    """It is compared or concatenated with a text."""
    IN_FUNCTION = auto()
    """A function of the user's may read it."""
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


_NEEDS_VALUES = Use.CALCULATED | Use.JOINED | Use.TIME
"""With these uses, text would be an error."""
_MISLED_BY_TEXT = Use.ORDERED | Use.TRUTH | Use.TESTS_MISSING
"""With these uses, text would work but give wrong results, as "9" > "10" does."""


@dataclass(frozen=True)
class FieldUses:
    """How a graph uses the fields of one source. By default nothing is known."""

    by_name: Mapping[str, Use] = field(default_factory=dict)
    pairs: tuple[tuple[str, str], ...] = ()
    """Fields that are compared with each other or added up, so that both must be text if one is."""
    is_table: bool = False
    """Whether the rows reach a node for tables, such as Lookup, which wants values in all columns."""
    shows_all: bool = True
    """Whether whole rows reach a function or a sink. If not, the fields that no node names make no difference."""
    function_texts: frozenset[str] = frozenset()
    """The texts in the code of the user's functions: names of the fields that they read, and cells that they expect."""

    def of(self, name: str) -> Use:
        """Return the uses of a field."""
        return self.by_name.get(name, Use.NONE)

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
        return bool(use & _MISLED_BY_TEXT) and not use & Use.IN_FUNCTION

    def needs_missing(self, name: str) -> bool:
        """Return whether an empty text in a field should be None."""
        return self.is_table or bool(self.of(name) & (Use.SKIPS_MISSING | Use.TESTS_MISSING))

    def with_time(self, time: object) -> FieldUses:
        """Return these uses, and those of a source's `time` if it is given by name."""
        if (named := named_time_of(time)) is None:
            return self
        expression = named.expression  # its `symbol` is "field" for one name, and "tuple" for several
        # One field, or a date and a time of day, hold times. Three or more are numbers: year, month, day and so on.
        is_plain = expression.symbol == "field" or (expression.symbol == "tuple" and len(expression.operands) < 3)
        use = Use.TIME if is_plain else Use.CALCULATED
        return replace(self, by_name={**self.by_name, **{name: self.of(name) | use for name in expression.fields}})


NO_USES = FieldUses()


class GivesTexts:
    """A base of sources whose fields are all texts in the file or message, as in CSV."""

    _uses: FieldUses = NO_USES
    """The engine sets this on the copy that runs, because a source may be in several graphs."""

    def _keeps_text(self, name: str) -> bool | None:
        """Return whether a field stays text whatever it holds; None if that depends on its uses."""
        return None


def tell_of_uses(nodes: Iterable[Node], uses: Mapping[str, FieldUses]) -> None:
    """Hand each source of texts among the nodes of a run its entry of `uses`, which is by the name of the source."""
    for node in nodes:
        if isinstance(node, GivesTexts):
            node._uses = uses.get(node.name, NO_USES)
