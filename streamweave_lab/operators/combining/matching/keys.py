"""How the keys of a join match: by their value, as in SQL, and a missing key matches nothing."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from datetime import date, datetime
from itertools import combinations, product
from types import NoneType
from typing import Any, NamedTuple

from streamweave_lab.graph.fields.picking import expression_of, names_of
from streamweave_lab.graph.node import Node
from streamweave_lab.graph.values.equality import join_key
from streamweave_lab.graph.values.kinds import INSTANT, kind_of_value, never_equal
from streamweave_lab.graph.values.missing import is_missing
from streamweave_lab.operators.function_base import NOT_VALUES, check_value
from streamweave_lab.showing import show

_PLAIN = frozenset((str, int, bool, bytes, date, NoneType))
"""Keys of these types are compared as they are."""
_MOST_SHAPES = 32
"""Tuples have any number of shapes, and each new one is compared with all before it."""
_MOST_KNOWN = 10_000


def comparable(key: Any) -> Any:
    """Return the one form of all keys that have this value. A missing key, or a missing part of one, becomes None."""
    if type(key) in _PLAIN:
        return key
    if (found := join_key(key)) is None and isinstance(key, tuple):
        return tuple(map(comparable, key))
    return found


def rekeyed(state: Any, convert: Callable[[Any], Any], merge: Callable[[Any, Any], Any]) -> Any:
    """Return the saved table of an ExpiringNode with its keys converted. `merge` makes one value of two."""
    saved, *ages = state if isinstance(state, tuple) else (state,)
    table: dict[Any, Any] = {}
    for key, value in zip(map(convert, saved), saved.values(), strict=True):
        table[key] = merge(table[key], value) if key in table else value
    if not ages:
        return table
    [(expired, used)] = ages
    return table, (expired, [(convert(key), at) for key, at in used])


class KeyArgument(NamedTuple):
    """What gives the keys of one input."""

    name: str
    """That of the argument, such as "left_key"."""
    read: Callable[[Any], Any]


class JoinKeys:
    """Gives each key the form in which a join keeps it, and warns of keys that do not match as their user may expect.

    A missing key gets a stand-in that no other input has. So its item is kept, and is unmatched like any other. But a
    None that a user's function returns is an ordinary key, because `lambda _: None` pairs everything.
    """

    def __init__(self, node: Node, arguments: Mapping[str, KeyArgument], *, warns: bool) -> None:
        self._node, self._arguments, self._warns = node, arguments, warns
        self.plain: dict[str, set[Any]] = {port: set() for port in arguments}
        """For each input: the types of keys that need not go through `settled` any more."""
        self.mismatch = ""
        """Why some keys can never match, and what to do; "" if no such keys have come."""
        self._examples: dict[str, dict[Any, Any]] = {port: {} for port in arguments}
        """For each input: a key of each shape."""
        self._known: dict[str, set[Any]] = {port: set() for port in arguments}
        """For each input: recent keys of other types, such as times, that are kept as they are."""
        self._stand_ins = {port: (None, f"missing on {port}") for port in arguments}
        self._by_name = {port for port, argument in arguments.items() if expression_of(argument.read) is not None}
        self._warned: set[str] = set()

    def of(self, port: str, item: Any) -> Any:
        """Return the settled key of an item. Raises: whatever the user's function raises."""
        key = self._arguments[port].read(item)
        return key if type(key) in self.plain[port] else self.settled(port, key)

    def settled(self, port: str, key: Any) -> Any:
        """Return a key as the join keeps it. Raises: TypeError or NotAwaitedError if it cannot be a key."""
        if type(key) is tuple and tuple(map(type, key)) in self.plain[port]:
            return key
        if type(key) is float and key == key and float in self._examples[port]:
            return key
        if type(key) in NOT_VALUES:
            check_value(self._node, self._arguments[port].name, key)
        if key in (known := self._known[port]):
            return key
        if (found := join_key(key)) is None:
            if port in self._by_name or any(part is not None and is_missing(part) for part in _parts(key)):
                return self._stand_ins[port]
            found = comparable(key)
        if len(known) >= _MOST_KNOWN:
            known.clear()
        if found is key:
            known.add(key)
        if (shape := _shape(key)) not in self._examples[port]:
            self._learn(port, shape, key)
        return found

    def restored(self, port: str, key: Any) -> Any:
        """Return the same for a saved key. Earlier versions saved keys as they came."""
        is_stand_in = type(key) is tuple and key in self._stand_ins.values()
        return key if is_stand_in else self.settled(port, key)

    def count(self, port: str) -> int:
        """Return how many shapes the keys of an input have had."""
        return len(self._examples[port])

    def _learn(self, port: str, shape: Any, key: Any) -> None:
        if self.count(port) >= _MOST_SHAPES:
            return
        self._examples[port][shape] = key
        if _PLAIN.issuperset(shape if type(key) is tuple else (shape,)):
            self.plain[port].add(shape)
        for first, second in combinations(self._examples, 2):
            self._check_kinds(first, second)
            self._check_none(self._examples[first], self._examples[second])

    def _check_kinds(self, first: str, second: str) -> None:
        for one, other in product(self._examples[first].values(), self._examples[second].values()):
            if not self.mismatch and (why := _why_never_equal(one, other)):
                # Their values stay out of the message, because the graph may redact them.
                self.mismatch = f"{self._described(first)} cannot match {self._described(second)}, because {why}"
                self._warn("data.keys_never_match", f"{self._node.name}: {self.mismatch}")

    def _check_none(self, own: dict[Any, Any], examples: dict[Any, Any]) -> None:
        """Warn if None matches None, unless the functions return nothing else."""
        shared = [own[shape] for shape in own.keys() & examples.keys()]
        if len(own.keys() | examples.keys()) > 1 and any(part is None for key in shared for part in _parts(key)):
            message = (
                f"{self._node.name}: its key functions return None for some items, and these items match each other; "
                f"give the name of the field instead of a function, and missing keys match nothing; to keep these "
                f'matches, return a value such as "none"'
            )
            self._warn("data.none_keys_match", message)

    def _described(self, port: str) -> str:
        names = names_of(self._arguments[port].read) or ()
        key = f"the key {', '.join(show(name, 40) for name in names)}" if names else "the key"
        return f"{key} of {self._node.name}.{port}"

    def _warn(self, event: str, message: str) -> None:
        if self._warns and event not in self._warned:
            self._warned.add(event)
            self._node.tell(event, message, "warning")


def _why_never_equal(one: Any, other: Any) -> str | None:
    """Return why two keys can never match, and the remedy; None if they can."""
    ones, others = [*map(kind_of_value, _parts(one))], [*map(kind_of_value, _parts(other))]
    is_other_form = len(ones) != len(others) or isinstance(one, tuple) != isinstance(other, tuple)
    if is_other_form and None not in (*ones, *others):
        return "they have different parts; give each side one name, or give both a list with as many names"
    if (why := never_equal(one, other)) is None:
        return None
    if INSTANT in why:
        return f"{why}; give both times a zone, for example in a key function, or compare them with .cast(date)"
    return f'{why}; give both one type, with types= of a file or with a key such as sw.col("id").cast(int)'


def _parts(key: Any) -> Iterator[Any]:
    if isinstance(key, tuple):
        for part in key:
            yield from _parts(part)
    else:
        yield key


def _shape(key: Any) -> Any:
    """Return what decides which keys can equal this one: its type, and for a time whether it has a zone."""
    if isinstance(key, tuple):
        return tuple(map(_shape, key))
    return "zoned" if isinstance(key, datetime) and key.tzinfo is not None else type(key)
