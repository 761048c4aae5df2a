"""NewestRule: the arguments `newest`, `delete` and `keep_deletes`, and the decision whether an item counts.

By event time, an item counts unless its key has a later time. A deleted key keeps its time as a *mark*. Only the
`keep_deletes` latest marks must stay, and the *horizon* is the time of the latest that was forgotten. An item from
before the horizon may belong to a deleted key. So it is refused, unless its key is known.

Watermarks cannot say when a mark may go: late items and later backfills are behind them, and need the marks most.

By a *version*, which is a value in the item, all of this holds with versions in the place of times.
"""

from __future__ import annotations

from collections.abc import Callable
from math import inf
from typing import Any, Literal, NamedTuple

from streamweave_lab.errors import GraphError
from streamweave_lab.graph.facts import Facts, Read
from streamweave_lab.graph.fields.expressions import Expression
from streamweave_lab.graph.fields.picking import (
    Names,
    expression_of,
    is_named,
    may_be_mistaken_text,
    picker,
    predicate_of,
)
from streamweave_lab.graph.fields.uses import Use
from streamweave_lab.graph.node import Node
from streamweave_lab.graph.values.comparing import warn_if_texts_misordered
from streamweave_lab.graph.values.equality import disambiguate_time
from streamweave_lab.graph.values.ordering import check_order
from streamweave_lab.helpers.clock import SYSTEM_CLOCK
from streamweave_lab.helpers.showing import show
from streamweave_lab.operators.function_base import NOT_VALUES, check_value

Newest = Literal["arrival", "event_time"] | Names | Expression

UNKNOWN_TIME = (
    'a row that was stored without newest="event_time" has no known event time, so the first item of its key replaces '
    "it, however old. To prevent that, keep the field that time= names in the rows, or send the newest items again"
)
"""The warning for a stored row that cannot be compared."""
UNKNOWN_VERSION = (
    "a stored row has no version in the field that newest= names, so the first item of its key replaces it, however "
    "old. To prevent that, send the newest items again"
)
OTHER_NEWEST = (
    "it has forgotten which keys were deleted, because newest= has changed, so an old item can bring such a key back. "
    "To prevent that, send the deletions again"
)
FUTURE_TIME = "data.future_time"
_DAY = 86_400.0
_BLOCKED = (
    "an item was ignored because its key has an event time in the future, and so will be all items of that key until "
    "then; if that time is wrong, filter such items out, and go back to before it or delete its row from the table"
)


class NewestRule(NamedTuple):
    """How a node chooses the item of a key."""

    by_time: bool = False
    delete: Callable[[Any], Any] | None = None
    keep_deletes: int = 1
    version: Callable[[Any], Any] | None = None

    @classmethod
    def of(cls, node: Node, newest: Newest, delete: Callable[[Any], Any] | str | None, keep_deletes: int) -> NewestRule:
        """Return the rule for a node's arguments. Raises: GraphError."""
        word = newest if isinstance(newest, str) else None
        version = None if word in ("arrival", "event_time") else _version_picker(node, newest)
        if type(keep_deletes) is not int or keep_deletes < 1:
            raise GraphError(f"{node!r}: keep_deletes must be a number of keys, 1 or more, not {show(keep_deletes)}")
        picker(node, "delete", delete)  # it refuses settings, which these nodes do not bind
        deletes = None if delete is None else predicate_of(node, "delete", delete)
        return cls(word == "event_time", deletes, keep_deletes, version)

    @property
    def compares(self) -> bool:
        """Whether an item may be too old to count."""
        return self.by_time or self.version is not None

    @property
    def version_name(self) -> str:
        """What is compared, for messages and stored state; "" unless that is a version."""
        return "" if self.version is None else repr(expression_of(self.version))

    @property
    def is_plain(self) -> bool:
        """Whether each item simply replaces the one before it."""
        return not self.by_time and self.delete is None and self.version is None

    def added_to(self, facts: Facts, count_ignored: Callable[[], int]) -> Facts:
        """Return the facts of a node with this rule. `count_ignored` says how many items it has found too old."""
        if self.delete is not None:
            facts = facts._replace(reads=(*facts.reads, Read(self.delete, Use.TRUTH)), deletes=self.delete)
        if not self.compares:
            return facts
        facts = facts._replace(by_arrival=False, counters={**facts.counters, "ignored_older": count_ignored})
        if self.by_time:
            return facts._replace(equal_times_matter=("in",))
        return facts._replace(reads=(*facts.reads, Read(self.version, Use.ORDERED)))

    def version_of(self, item: Any) -> Any:
        """Return the version of an item. Raises: ValueError if it has none, or one that cannot be ordered."""
        version = self.version and self.version(item)
        if version is None or version == "":
            raise ValueError(
                f"the item has no version in {self.version_name}, which newest= names; give every item one, also "
                f"a deletion, or connect the port error"
            )
        return disambiguate_time(check_order(version))

    def is_older(self, version: Any, other: Any) -> bool:
        """Return whether a version comes before another. Raises: TypeError if the two have no order."""
        if type(version) is str and type(other) is str and may_be_mistaken_text(self.version):
            warn_if_texts_misordered(f"newest={self.version_name}", version, other)
        try:
            return bool(version < other)
        except TypeError:
            raise TypeError(
                f"the version {show(version, 80)} cannot be compared with the earlier {show(other, 80)}; give all "
                f"versions one type, as in newest={self.version_name}.cast(int)"
            ) from None

    def counts(self, time: Any, known: Any, horizon: Any, *, deletes: bool) -> bool:
        """Return whether an item changes a key whose time or version is `known`.

        Raises: ValueError if nobody can tell any more; TypeError as `is_older`.
        """
        other = horizon if known is None else known
        if other == -inf or not (time < other if self.by_time else self.is_older(time, other)):
            return True
        if known is None and not deletes:
            raise ValueError(
                "the item is older than deletions that were forgotten, so it might bring a deleted key back; connect "
                "the port error to set it aside, or send all changes to a new table or node with a greater "
                "keep_deletes="
            )
        return False


def _version_picker(node: Node, newest: Newest) -> Callable[[Any], Any]:
    """Return the function that reads a version. Raises: GraphError, also for a misspelt "event_time"."""
    letters = "".join(filter(str.isalnum, newest)).lower() if isinstance(newest, str) else None
    if letters in ("arrival", "eventtime", "") or not is_named(newest):
        remedy = f"; for a field of that name, write sw.col({newest!r})" if letters else ""
        raise GraphError(
            f'{node!r}: newest must be "arrival", "event_time" or the name of a version field, not {show(newest)}'
            f"{remedy}"
        )
    return picker(node, "newest", newest)


def is_deletion(node: Node, delete: Callable[[Any], Any] | None, item: Any) -> bool:
    """Return whether an item removes its key."""
    answer = delete is not None and delete(item)
    if type(answer) in NOT_VALUES:
        check_value(node, "delete", answer)
    return bool(answer)


def future_warning(time: float, known: float | None) -> str:
    """Return a warning if an item of the past or present is ignored for one of the future, and else ""."""
    return _BLOCKED if known is not None and time < SYSTEM_CLOCK.wall() + _DAY < known else ""
