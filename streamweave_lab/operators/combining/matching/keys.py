"""How the keys of a join match: by their value, as in SQL, and a missing key matches nothing.

Joins find partners in dicts, so keys that should match must be equal in Python. `JoinKeys.settled` converts each key to
a canonical form, in which, for example, a date equals its midnight. It runs for every item, so it remembers which types
and values need no conversion.

It also keeps one example key of each "shape" (its type, or for a tuple the types of its parts) for each input. By
comparing these, it warns of inputs that can never match, such as 7 and "7".
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from datetime import date, datetime
from itertools import combinations, product
from types import NoneType
from typing import Any, NamedTuple

from streamweave_lab.graph.fields.picking import expression_of, names_of
from streamweave_lab.graph.node import Node
from streamweave_lab.graph.values.equality import join_key
from streamweave_lab.graph.values.kinds import INSTANT, TEXT, kind_of_value, never_equal
from streamweave_lab.graph.values.missing import is_missing
from streamweave_lab.helpers.showing import show
from streamweave_lab.operators.deep_copies.restoring import own_dict, used_up
from streamweave_lab.operators.function_base import NOT_VALUES, check_value

_PLAIN_TYPES = frozenset((str, int, bool, bytes, date, NoneType))
"""Keys of these types are compared as they are."""
_MAX_SHAPES = 32
"""How many shapes are remembered for an input. Each new one is compared with all shapes of the other inputs."""
_MAX_CACHED_KEYS = 10_000


def comparable(key: Any) -> Any:
    """Return the canonical form of a key. A missing key, or a missing part of a tuple, becomes None."""
    if type(key) in _PLAIN_TYPES:
        return key
    canonical = join_key(key)  # None if the key or a part of it is missing
    if canonical is None and isinstance(key, tuple):
        return tuple(map(comparable, key))
    return canonical


def missing_key_on(port: str) -> tuple[None, str]:
    """Return the key under which a join keeps the items of an input whose key is missing."""
    return None, f"missing on {port}"


def rekeyed(state: Any, convert: Callable[[Any], Any], merge: Callable[[Any, Any], Any]) -> Any:
    """Return a node's saved table with its keys converted. If two keys become one, `merge` combines their values.

    `state` is a dict by key, or with `expire_after` the pair `(dict, (expired count, [(key, last use), …], …))`.
    """
    has_ages = isinstance(state, tuple)
    saved = state[0] if has_ages else state
    table: dict[Any, Any] = {}
    if all(convert(key) is key for key in saved):
        table = own_dict(saved)
    else:
        for saved_key, value in used_up(saved):
            key = convert(saved_key)
            table[key] = merge(table[key], value) if key in table else value
    if not has_ages:
        return table
    expired_count, ages, *rest = state[1]
    return table, (expired_count, [(convert(key), used_at) for key, used_at in used_up(ages)], *rest)


class KeyArgument(NamedTuple):
    """The argument of a join that gives the keys of one input."""

    name: str
    """The name of the argument, such as "left_key", for messages."""
    read: Callable[[Any], Any]
    """Returns the key of an item."""


class JoinKeys:
    """Gives each key the form in which a join keeps it, and warns of keys that do not match as their user may expect.

    A missing key gets a stand-in that no other input has. So its item is kept, and is unmatched like any other. But a
    None that a user's function returns is an ordinary key, because `lambda _: None` pairs everything.
    """

    def __init__(self, node: Node, arguments: Mapping[str, KeyArgument], *, warns: bool) -> None:
        self._node = node
        self._arguments = arguments
        """By input port."""
        self._warns = warns
        self.plain: dict[str, set[Any]] = {port: set() for port in arguments}
        """For each input: the types, and tuples of types, whose keys are known to be canonical.

        Callers may skip `settled` for a key of such a type.
        """
        self.mismatch = ""
        """Why some keys can never match, and what to do; "" if no such keys have come."""
        self._examples: dict[str, dict[Any, Any]] = {port: {} for port in arguments}
        """For each input: a key of each shape."""
        self._canonical_keys: dict[str, set[Any]] = {port: set() for port in arguments}
        """For each input: recent keys of other types, such as times, that turned out to be canonical."""
        self._stand_ins = {port: missing_key_on(port) for port in arguments}
        self._ports_keyed_by_name = {
            port for port, argument in arguments.items() if expression_of(argument.read) is not None
        }
        """The inputs whose key is a field name or an expression, and not a user's function."""
        self._names = {port: names_of(argument.read) or () for port, argument in arguments.items()}
        """For each input: the fields of which its key consists; none if the key is calculated."""
        self._warned: set[str] = set()

    def of(self, port: str, item: Any) -> Any:
        """Return the canonical key of an item. Raises: whatever the user's function raises."""
        key = self._arguments[port].read(item)
        return key if type(key) in self.plain[port] else self.settled(port, key)

    def settled(self, port: str, key: Any) -> Any:
        """Return the canonical form of a key. Raises: TypeError or NotAwaitedError if it cannot be a key."""
        if type(key) is tuple and tuple(map(type, key)) in self.plain[port]:
            return key
        # Once its shape is known, a float needs no work, except NaN, which does not equal itself.
        if type(key) is float and key == key and float in self._examples[port]:
            return key
        if type(key) in NOT_VALUES:  # a coroutine or a generator, for which `check_value` raises
            check_value(self._node, self._arguments[port].name, key)
        cached = self._canonical_keys[port]
        if key in cached:
            return key
        canonical = join_key(key)
        if canonical is None:  # the key or a part of it is missing
            if port in self._ports_keyed_by_name:
                return self._stand_ins[port]
            if any(part is not None and is_missing(part) for part in _leaves(key)):  # such as NaN
                return self._stand_ins[port]
            canonical = comparable(key)  # a None from the user's function stays an ordinary key
        if len(cached) >= _MAX_CACHED_KEYS:
            cached.clear()
        if canonical is key:
            cached.add(key)
        shape = _shape(key)
        if shape not in self._examples[port]:
            self._learn(port, shape, key)
        return canonical

    def restored(self, port: str, key: Any) -> Any:
        """Return the canonical form of a key from a snapshot. Earlier versions saved keys as they came."""
        is_stand_in = type(key) is tuple and key in self._stand_ins.values()
        return key if is_stand_in else self.settled(port, key)

    def count(self, port: str) -> int:
        """Return how many shapes the keys of an input have had."""
        return len(self._examples[port])

    def _learn(self, port: str, shape: Any, key: Any) -> None:
        """Keep `key` as the example of a new shape, and compare the examples of all inputs."""
        if self.count(port) >= _MAX_SHAPES:
            return
        self._examples[port][shape] = key
        types = shape if type(key) is tuple else (shape,)
        if _PLAIN_TYPES.issuperset(types):
            self.plain[port].add(shape)
        for first, second in combinations(self._examples, 2):
            self._check_kinds(first, second)
            self._check_none(self._examples[first], self._examples[second])

    def _check_kinds(self, first: str, second: str) -> None:
        """Warn if an example key of the input `first` can never match one of the input `second`."""
        for one, other in product(self._examples[first].values(), self._examples[second].values()):
            if not self.mismatch and (why := _why_never_equal(one, other, self._names[first], self._names[second])):
                # Their values stay out of the message, because the graph may redact them.
                self.mismatch = f"{self._describe_key(first)} cannot match {self._describe_key(second)}, because {why}"
                self._warn("data.keys_never_match", f"{self._node.name}: {self.mismatch}")

    def _check_none(self, examples: dict[Any, Any], other_examples: dict[Any, Any]) -> None:
        """Warn if None matches None on two inputs, unless their key functions return nothing else."""
        shared_keys = [examples[shape] for shape in examples.keys() & other_examples.keys()]
        has_several_shapes = len(examples.keys() | other_examples.keys()) > 1
        if has_several_shapes and any(part is None for key in shared_keys for part in _leaves(key)):
            message = (
                f"{self._node.name}: its key functions return None for some items, and these items match each other; "
                f"give the name of the field instead of a function, and missing keys match nothing; to keep these "
                f'matches, return a value such as "none"'
            )
            self._warn("data.none_keys_match", message)

    def _describe_key(self, port: str) -> str:
        names = ", ".join(show(name, 40) for name in self._names[port])
        key = f"the key {names}" if names else "the key"
        return f"{key} of {self._node.name}.{port}"

    def _warn(self, event: str, message: str) -> None:
        if self._warns and event not in self._warned:
            self._warned.add(event)
            self._node.tell(event, message, "warning")


def _why_never_equal(one: Any, other: Any, names: Sequence[str], other_names: Sequence[str]) -> str | None:
    """Return why two keys, of the fields with these names, can never match, and the remedy; None if they can."""
    kinds = [*map(kind_of_value, _leaves(one))]
    other_kinds = [*map(kind_of_value, _leaves(other))]
    is_other_form = len(kinds) != len(other_kinds) or isinstance(one, tuple) != isinstance(other, tuple)
    if is_other_form and None not in (*kinds, *other_kinds):  # None: the kind of a part is unknown
        return "they have different parts; give each side one name, or give both a list with as many names"
    if (why := never_equal(one, other)) is None:
        return None
    differing = (pair for pair in zip(_leaves(one), _leaves(other), strict=False) if never_equal(*pair))
    if INSTANT in map(kind_of_value, next(differing, ())):  # a time with a zone
        return f"{why}; give both times a zone, for example in a key function, or compare them with .cast(date)"
    # Text is the type that every value can take, and it keeps the zeros of a code such as "01067".
    fields = [*zip(names, kinds, other_kinds, strict=False), *zip(other_names, other_kinds, kinds, strict=False)]
    for name, kind, partner_kind in fields:
        if partner_kind == TEXT and kind not in (TEXT, None):
            as_text = f"types={{{name!r}: str}} of a file or with the key sw.col({name!r}).cast(str)"
            return f"{why}; give both one type, such as text with {as_text}"
    return f"{why}; give both one type, with types= of a file or in the key"


def _leaves(key: Any) -> Iterator[Any]:
    """Yield the parts of a tuple, also of nested ones; or the key itself if it is no tuple."""
    if isinstance(key, tuple):
        for part in key:
            yield from _leaves(part)
    else:
        yield key


def _shape(key: Any) -> Any:
    """Return what decides which keys can equal this one: its type, and for a time whether it has a zone."""
    if isinstance(key, tuple):
        return tuple(map(_shape, key))
    return "zoned" if isinstance(key, datetime) and key.tzinfo is not None else type(key)
