"""What a node declares about itself, so that no other code has to know its class.

A class of nodes returns its `Facts` from the private method `__streamweave_facts__`. Other code asks `facts_of(node)`.
The method has such a name so that it cannot collide with an attribute of a user's subclass.

A subclass inherits the facts of its base. But if it overrides a hook that processes items, what happens to items and
their fields is unknown again.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping
from functools import lru_cache, partialmethod, singledispatchmethod
from types import MappingProxyType
from typing import TYPE_CHECKING, Any, Generic, Literal, NamedTuple

from streamweave_lab.graph.changes.row_change import of_newest_row
from streamweave_lab.graph.code.origins import MODULE_PREFIX, is_package_module
from streamweave_lab.graph.fields.picking import expression_of
from streamweave_lab.graph.fields.uses import Use
from streamweave_lab.graph.later_names import LOOKED_FOR
from streamweave_lab.graph.own_names import as_defined

if TYPE_CHECKING:
    from pathlib import Path

    from streamweave_lab.graph.changes.edges import ChangeFeed
    from streamweave_lab.graph.fields.expressions import Expression
    from streamweave_lab.graph.node import Node


class Read(NamedTuple):
    """One way in which a node looks at the items that it takes."""

    reader: object
    """An expression or the function made of one, or else a user's function. None reads nothing."""
    use: Use = Use.VALUE
    """What the node does with the reader's value."""
    port: str | None = None
    """The input whose items are read; None for all inputs."""

    @property
    def fields(self) -> frozenset[str] | None:
        """The fields that are read; None if the user's code sees the whole item."""
        if (expression := expression_of(self.reader)) is not None:
            return frozenset(expression.fields)
        return frozenset() if self.reader is None else None


ANY_FIELD = Read(...)
"""Stands for code of the user's of which nothing is known."""


class StateFacts(NamedTuple):
    """Describes the entries that a node keeps in memory."""

    entries: Callable[[], int]
    """Counts them, without reading them."""
    unit: str
    remedy: str | None = None
    """If the node never forgets an entry by itself: what its user can do about that."""
    keeps_for: float = 0.0
    """Otherwise: the seconds for which it is known to keep one; infinity if the user's code decides that."""


class Bound(NamedTuple):
    """A limit at which a node fails or refuses items, and its present use. The fields are those of a Status's Limit."""

    used: int
    most: int
    unit: str
    remedy: str
    name: str = "hold"


TallyRule = Callable[[int, int], tuple[int, int]]
"""Returns how many items a node has judged and passed, given how many it has processed and has sent by `out`."""


class Facts(NamedTuple):
    """What is known of a node. Each default promises nothing. The functions read a running node, from any thread."""

    # --- Items and their fields. A subclass that overrides a hook for items loses these. ---

    reads: tuple[Read, ...] = (ANY_FIELD,)
    sends: Literal["items", "rows", "groups", "values", "unknown"] = "unknown"
    """What leaves by the ports other than `error` and `late`.

    "items": the very items that it takes, or for a source its `contents`. "rows": new dicts with the fields of its
    items. "groups": collections of its items. "values": nothing but what it calculates from its `reads`.
    """
    adds: Collection[str] = ()
    """The fields of its rows that it makes itself."""
    formulas: Mapping[str, Expression | None] = MappingProxyType({})
    """Those of them that it calculates one after the other, each with its expression; None for a function."""
    picks: Mapping[str, str] | None = None
    """If its rows have only some fields of an item: for each, its name in the item."""
    columns: Collection[str] | None = None
    """The names of the columns, if it sends aggregates as rows."""
    multiplies: bool = True
    """Whether it may send more items than it takes."""
    depends_on_order: bool = True
    """Whether what it does with an item may depend on the items before it."""
    is_quick: bool = False
    """Whether it is known to take any number of items at once, so that its speed never limits the sources."""

    # --- Results. ---

    drops: str = ""
    """If it may leave an item out: the words that follow its name to say why, such as "filtered it out"."""
    optional_ports: Collection[str] = ()
    """The outputs that need no edge, besides those that need none in any node."""
    gate: str = ""
    """An optional output that gets only some of the items of `out`. If it has an edge, `out` needs none."""
    resends: bool = False
    """Whether a result may replace an earlier one of its key."""
    sends_versions: bool = False
    """Whether each result is the newest version of a value that is never final, such as a total so far."""
    result_key: tuple[str, ...] | None = None
    """If it sends such versions as rows: the columns that they share."""
    changes: ChangeFeed | None = None
    """Set if the items that leave by its ports, except `error` and `late`, are the changes of a table."""
    remedy_for_gap: str = ""
    """A source sets this if it fails when it cannot replay its items. The refusal of a rollback gives this advice."""
    aggregates: object = None
    """The fold or function with which it combines several items into a result, if it does."""
    converts_aggregates: bool = False
    """Whether it is a `HasAggregates`, whose saved state can be converted for other named aggregates."""
    unique: object = None
    """The reader of the value by which an item replaces an earlier one of its key, in a ranking."""
    matches_keys: bool = False
    """Whether keys of equal value are one key whatever their types. Such a node is a `MatchingNode`."""
    times_results: bool = False
    """Whether a result may have the event time of another item than the one whose fields come first in it."""
    refuses_own: tuple[type, ...] = ()
    """The classes of what it makes itself, and sends by `error` if it cannot finish it. These are not its input."""
    changes_in_place: bool = False
    """Whether the user's code can change the node's state before it raises, so that a second try would repeat that."""
    lineage: Literal[
        "item", "kept items", "joined windows", "windows", "recent rows", "running", "groups", "pairs", "key", "unknown"
    ] = "unknown"
    """Of which items a result is made. `engine/tracing/lineage.py` has the rule for each kind."""

    # --- The order of items. `cluster/plan/order.py` warns by these. ---

    by_arrival: bool | None = False
    """Whether another order of arrival is known to change its final results; None if the user's code decides that."""
    order_remedy: str = ""
    """How to make it go by event time, if it has an option for that."""
    sorts: bool = False
    """Whether it sends its results in the order of event time, however its items arrive."""
    sorts_columns: bool = False
    """Whether it can hold and sort whole batches of columns. Such a node is a `SortingNode`."""
    equal_times_matter: Collection[str] = ()
    """If it goes by time: the inputs on which the arrival of items with one key and time still changes its results."""
    ranks: bool = False
    """Whether it chooses items by a value, and among equal ones by arrival. It then calls `note_tie`."""

    # --- Items that it holds. ---

    waits_for: Literal["frontier", "clock", "partner"] | None = None
    """What releases the items that it `holds`."""
    postpones: bool = False
    """Whether the work on those items is still to come. The items in a window or a join have been processed."""
    sends_held: bool = False
    """Whether it sends one item for each of them when its input ends."""
    owed: Callable[[bool], int] | None = None
    """Otherwise: returns how many results it will send without taking an item, given whether its input ends."""
    seconds_left: Callable[[], float] | None = None
    """If all items wait equally long: returns the seconds until the last one leaves."""
    expires_by_event_time: bool = False
    """Whether the watermark makes it forget keys."""
    has_unzoned_days: bool = False
    """Whether it looks back by days, and was not told in which time zone."""
    limits_rate: bool = False
    """Whether it lets only so many items pass in a given time."""
    shared_limits: frozenset[bytes] = frozenset()
    """The identity of each such limit that other nodes may have too."""
    makes_calls: bool = False
    """Whether the engine calls its function for it, with its batches, rate and attempts. Such a node is a `Call`."""
    takes_tables: bool = False
    """Whether its function gets tables instead of items. Such a node is a `MapBatches`."""

    # --- Where items come from, and where they stay. ---

    keeps: Literal["all", "latest", "best", "count", "failures"] | None = None
    """What it keeps in memory as its result.

    Its `contents` then are a sequence; a dict of items by key; a dict of (scores, items) by key, worst first; a
    number; or a dict of Failures by number. A node with the last is a `DeadLetters`.
    """
    contents: Callable[[], Any] = lambda: None
    """Returns what it `keeps`, or the items that a source was given; None if there is no such thing yet."""
    field_names: Callable[[], Collection[Any]] = tuple
    """Returns the fields that a source's items have, as far as it knows them, also if it has no item."""
    is_live: bool = False
    """Whether it reads from a server or a broker."""
    inputs: Callable[[], Collection[Path]] = tuple
    """Returns the local files, folders and patterns that it reads, as the user has written them."""
    reads_pipe: Callable[[], bool] = bool
    """Returns whether it reads standard input or another pipe, whose content only one reader gets."""
    file: Path | None = None
    """The file that it writes. Such a sink has the method `in_the_way`."""
    variables: tuple[str, ...] = ()
    """The names of the environment variables through which it can get its credentials."""
    replaces_by: tuple[str, ...] = ()
    """The key columns, if a row that it writes replaces an earlier one with the same key."""
    deletes: object = None
    """The reader that says whether an item deletes the row of its key, if the user has given one."""

    initials: Callable[[], Mapping[str, object]] = dict
    """Returns the values or folds with which each key or window begins, by what messages call them."""

    # --- For the Status. ---

    counters: Mapping[str, Callable[[], int | None]] = MappingProxyType({})
    """Its own counters, by the name of their field in `NodeStatus`."""
    traits: tuple[str, ...] = ()
    """The words for `NodeStatus.traits`."""
    state: StateFacts | None = None
    limits: Callable[[], Collection[Bound]] | None = None
    tally: TallyRule | None = None
    rules: tuple[str, ...] = ()
    """The names of the rules that it checks. Such a node is an `Expect`."""

    @property
    def passes_fields(self) -> bool:
        """Whether the fields of its items are in what it sends, as far as `name_before` says."""
        return self.sends in ("items", "rows")

    @property
    def functions(self) -> list[object]:
        """The user's code that sees whole items."""
        return [read.reader for read in self.reads if read.fields is None]

    def name_before(self, name: str) -> str | None:
        """Return what a field that the node sends is called in its input; None if it does not come from there."""
        if not self.passes_fields or name in self.adds:
            return None
        return name if self.picks is None else self.picks.get(name)


_UNKNOWN_ITEMS = {
    name: Facts._field_defaults[name]
    for name in ("reads", "sends", "adds", "picks", "columns", "multiplies", "depends_on_order", "is_quick")
}
HOOKS_WITHOUT_ITEMS = frozenset(
    ("opened", "configure", "closed", "check_outside", "kind", "tell", "table", "plot", "to_pandas", "to_polars")
).union(("snapshot", "restore", "migrate", "restart_from", "make_durable", "committed", "gathered"), LOOKED_FOR)
"""The methods that process no items. Any other may."""


def facts_of(node: Node) -> Facts:
    """Return what is known of a node."""
    facts = declared_facts(node)
    return facts if overridden_hooks(node) <= HOOKS_WITHOUT_ITEMS else facts._replace(**_UNKNOWN_ITEMS)


def declared_facts(node: Node) -> Facts:
    """Return what a node's class declares, whatever a subclass has overridden."""
    try:
        return node.__streamweave_facts__()
    except AttributeError:
        if not has_own_code(node):
            raise
        return Facts()  # a user's subclass need not call the constructor of its base


def keys_by_input(node: Node) -> dict[str, Callable[[Any], Any]]:
    """Return the key function of each input that has one."""
    try:
        keys = {port: key for port in node.inputs if callable(key := node.key_for(port))}
    except Exception:  # a user's class that never runs on workers may have another method of that name
        return {}
    for port in getattr(node, "_incoming_changes", ()):  # `key_for` gives None if an update may change the key
        for reader, use, its_port in declared_facts(node).reads or ():
            if callable(reader) and use is Use.KEY and its_port in (None, port):
                keys.setdefault(port, of_newest_row(reader))
    return keys


def overridden_hooks(node: Node) -> set[str]:
    """Return the methods that a user has replaced, on a node itself or below the class that declares its facts."""
    subclasses = _users_subclasses(type(node).__mro__)
    bases = [kind for kind in type(node).__mro__ if kind not in subclasses]
    in_classes = {
        name
        for kind in subclasses
        for name, member in as_defined(kind).items()
        if _is_code(member) and not name.startswith("__")
        if name in LOOKED_FOR or any(name in vars(base) for base in bases)
    }
    return in_classes | {name for name in ("on_batch", "work", "poll") if callable(vars(node).get(name))}


def has_own_code(node: Node) -> bool:
    """Return whether a user's class has any method, even a constructor, below the class that declares the facts."""
    return any(
        _is_code(member) for kind in _users_subclasses(type(node).__mro__) for member in as_defined(kind).values()
    )


@lru_cache(maxsize=256)
def _users_subclasses(classes: tuple[type, ...]) -> list[type]:
    declaring = next(kind for kind in classes if "__streamweave_facts__" in vars(kind))
    known = (*declaring.__mro__, Generic)
    return [kind for kind in classes if kind not in known and not _is_built_in(kind.__module__)]


def _is_built_in(module: str) -> bool:
    """Return whether a module is the package's, and does not use it as a user's program would."""
    is_program = module.removeprefix(MODULE_PREFIX).startswith(("examples.", "runbooks.", "testing."))
    return is_package_module(module) and not is_program


def _is_code(member: object) -> bool:
    return callable(member) or isinstance(member, property | classmethod | partialmethod | singledispatchmethod)


def declared_traits(facts: Facts, node: Node) -> tuple[str, ...]:
    """Return the words for `NodeStatus.traits`."""
    derived = {"holds by clock": facts.waits_for == "clock", "has keys": keys_by_input(node)}
    derived["has changes"] = facts.changes or getattr(node, "_incoming_changes", None)
    return (*facts.traits, *(trait for trait, applies in derived.items() if applies))
