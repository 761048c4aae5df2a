"""Copies that share nothing mutable with their original: of snapshots, and of values that a node both sends and keeps.

A snapshot is encoded later, in a thread, and kept for restarts, while its node and those after it go on changing their
values. So the engine copies every snapshot, whatever the node has copied already. What cannot change is shared.
"""

from __future__ import annotations

import pickle
from collections import deque
from collections.abc import Callable, Collection, Generator, Iterable
from contextlib import suppress
from copy import deepcopy
from functools import wraps
from itertools import chain, islice
from operator import is_
from typing import Any, TypeVar

from streamweave_lab.graph.node import Node
from streamweave_lab.operators.keyed.table import HasTables, Table
from streamweave_lab.operators.values.value_shapes import DICTS, SCALARS, Shape, opaque_size, shape_of

T = TypeVar("T")
N = TypeVar("N", bound=Node)

PIECE = 1000
"""How many entries are copied in one go: between two pauses in a snapshot, and at most for an item that is sent."""
_NESTED = 10
"""A container or object inside another takes as long as this many entries."""
_CELLS = 100
"""This many cells of an array take as long as one entry."""
_CHUNK = 128

_only_scalars = SCALARS.issuperset
_only_tuples_and_scalars = (SCALARS | {tuple}).issuperset


class TooLargeError(Exception):
    """A value does not fit into one piece."""


def copying_state(
    state: T, tables: Iterable[Table] = (), marks: dict[int, Any] | None = None
) -> Generator[None, None, T]:
    """Return a copy of `state`, and yield after each piece of the work. A small state needs no pause.

    The copy has plain data in the places of `tables`, and `marks` in those of the objects with these ids.
    """
    copier, plain = _Copier(of_state=True), {}
    copier.copies.update(marks or {})
    for table in tables:
        plain[id(table)] = yield from table.as_snapshot()
    try:
        for place, entries in plain.items():
            copier.copies[place] = yield from copier.in_pieces(entries)
            yield
        made: T = yield from copier.in_pieces(state)
    except RecursionError:  # it contains itself, which pickled state may
        copies = {place: _by_its_own_rules(entries, {}) for place, entries in plain.items()}
        made = _by_its_own_rules(state, copies | (marks or {}))
    yield from copier.freeing()
    return made


def copy_state(state: T) -> T:
    """Return a copy of `state` at once."""
    return at_once(copying_state(state))


def at_once(work: Generator[None, None, T]) -> T:
    """Do work without its pauses, and return its result."""
    while True:
        try:
            next(work)
        except StopIteration as done:
            made: T = done.value
            return made


def copy_to_send(value: Any, unchanged: Any = None) -> Any:
    """Return a copy of the data in `value`. It shares `unchanged`, and objects of ordinary classes.

    Raises: TooLargeError if it has more than one piece: copying a growing value for each item takes quadratic time.
    """
    kind: Any = type(value)
    if value is unchanged:
        return value
    if (shape := shape_of(kind)) and shape.is_data:  # most values are flat, and need no _Copier
        parts = shape.parts(value)
        if len(parts) <= PIECE and _only_scalars(map(type, parts)):
            return shape.shallow(value) if shape.shallow else value
    copier = _Copier(of_state=False)
    copier.copies[id(unchanged)] = unchanged
    return copier.at_once(value)


def mutable_parts(value: Any) -> set[int]:
    """Return the ids of those among the first parts of `value` that can change."""
    kind: Any = type(value)
    shape = shape_of(kind)
    parts = [*islice(shape.parts(value), 16)] if shape else []
    return set() if _only_scalars(map(type, parts)) else {id(part) for part in parts if _can_change(type(part))}


def _can_change(kind: Any) -> bool:
    shape = shape_of(kind)
    return shape is None or shape.shallow is not None


def warn_of_shared_value(node: Node) -> None:
    """Report that `node` has sent a value of its own without a complete copy."""
    said = (
        f"{node.name} sends a value that is too large to copy for each item, so later nodes see what is changed in it "
        f"afterwards; make a new value instead of changing it in place, or send only what they need from a KeyedStep"
    )
    node.tell("node.value_shared", said, "warning")


_UNCOPIED: dict[object, Callable[[Any], Any]] = {}


def returns_copy(snapshot: Callable[[N], Any]) -> Callable[[N], Any]:
    """Make a `snapshot` method return a copy to all callers except the engine, which makes its own in pieces."""

    @wraps(snapshot)
    def copied(self: N) -> Any:
        return at_once(copying_state(snapshot(self), _tables_of(self)))

    _UNCOPIED[copied] = snapshot
    return copied


def copying_snapshot(node: Node, marks: dict[int, Any] | None = None) -> Generator[None, None, Any]:
    """Return a copy of the snapshot of `node`, as `copying_state` does. `marks` replace its tables, by their ids."""
    if (uncopied := _UNCOPIED.get(getattr(node.snapshot, "__func__", None))) is None:
        return (yield from copying_state(node.snapshot()))
    return (yield from copying_state(uncopied(node), _tables_of(node) if marks is None else (), marks))


def _tables_of(node: Node) -> Iterable[Table]:
    return node._state_tables() if isinstance(node, HasTables) else ()


class _Copier:
    """Makes one copy. A value that occurs twice in the original is one value in the copy too."""

    __slots__ = ("_left", "_of_state", "_open", "_originals", "copies")

    def __init__(self, *, of_state: bool) -> None:
        self._of_state = of_state
        self._left = PIECE
        self.copies: dict[int, Any] = {}
        """By the id of the original, as in the memo of `deepcopy`."""
        self._originals: list[Any] = []
        """Kept so that no other value gets one of their ids."""
        self._open: set[int] = set()

    def at_once(self, value: Any) -> Any:
        """Return a copy. Raises: TooLargeError if it does not fit into the rest of this piece."""
        if (made := self.copies.get(id(value))) is not None:
            return made
        kind: Any = type(value)
        shape = shape_of(kind)
        if shape is None:
            return self._opaque(value)
        if not (shape.is_data or self._of_state):
            return value
        parts = shape.parts(value)
        self._left -= len(parts)
        if self._left < 0:
            raise TooLargeError
        if _only_scalars(map(type, parts)) or (len(parts) > _NESTED and self._are_constant(parts)):
            made = shape.shallow(value) if shape.shallow else value
        else:
            self._left -= _NESTED * (len(parts) - sum(map(SCALARS.__contains__, map(type, parts))))
            made = _built(shape, value, parts, [p if type(p) in SCALARS else self.at_once(p) for p in parts])
        if kind in DICTS and self._of_state and not _only_scalars(map(type, value)):
            _replace_keys(made, [self.at_once(key) for key in value])
        return made if made is value else self._remember(value, made)

    def in_pieces(self, value: Any) -> Generator[None, None, Any]:
        """Return a copy of a value of any size. Raises: RecursionError if it contains itself."""
        self._left = PIECE
        with suppress(TooLargeError):
            return self.at_once(value)
        if id(value) in self._open:
            raise RecursionError
        self._open.add(id(value))
        kind: Any = type(value)
        shape = shape_of(kind)
        assert shape is not None  # noqa: S101 - values without one are copied at once
        # Another branch may have the same item, and change its size during a pause.
        made = shape.shallow(value) if shape.shallow else value
        if kind in DICTS:
            yield from self._fill_dict(made)
        elif kind is list:
            yield from self._fill_list(made)
        else:
            parts = [*shape.parts(made)]
            if (yield from self._fill_list(parts)):
                made = shape.build(made, parts)
        return self._remember(value, made)

    def freeing(self) -> Generator[None, None, None]:
        """Forget the originals piece by piece, because freeing a million ids at once would block the loop."""
        while len(self.copies) > PIECE:
            deque(islice(iter(self.copies.popitem, None), PIECE), maxlen=0)
            del self._originals[-PIECE:]
            yield

    def _fill_list(self, made: list[Any]) -> Generator[None, None, bool]:
        """Replace the entries by copies, and return whether any needed one."""
        has_copies = False
        for start in range(0, len(made), _CHUNK):
            if copies := (yield from self._chunk(made[start : start + _CHUNK])):
                made[start : start + _CHUNK], has_copies = copies, True
        return has_copies

    def _fill_dict(self, made: dict[Any, Any]) -> Generator[None, None, None]:
        all_keys, all_values, has_new_keys = iter(made), iter(made.values()), False
        while keys := [*islice(all_keys, _CHUNK)]:
            if copies := (yield from self._chunk([*islice(all_values, _CHUNK)])):
                dict.update(made, zip(keys, copies, strict=True))
            has_new_keys |= bool((yield from self._chunk(keys)))
        if has_new_keys:
            _replace_keys(made, [self.copies.get(id(key), key) for key in made])

    def _chunk(self, values: list[Any]) -> Generator[None, None, list[Any] | None]:
        """Return copies of a few values; None if none of them needs one."""
        yield
        self._left = 2 * PIECE
        if self._are_constant(values):
            return None
        self._left, copies = PIECE, []
        for value in values:
            self._left -= _NESTED
            if self._left > 0:
                try:
                    copies.append(self.at_once(value))
                    continue
                except TooLargeError:
                    pass
            yield
            copies.append((yield from self.in_pieces(value)))
        return None if all(map(is_, copies, values)) else copies

    def _are_constant(self, values: Collection[Any]) -> bool:
        """Return whether a quick look shows only scalars, and tuples of these at any depth."""
        left = self._left
        while not _only_scalars(kinds := set(map(type, values))):
            if not _only_tuples_and_scalars(kinds):
                return False
            tuples = values if len(kinds) == 1 else [value for value in values if type(value) is tuple]
            if (left := left - sum(map(len, tuples))) < 0:
                return False
            values = [*chain.from_iterable(tuples)]
        self._left = left
        return True

    def _opaque(self, value: Any) -> Any:
        size = opaque_size(value)
        self._left -= _NESTED + (size or 0) // (1 if isinstance(value, list | dict | set | deque) else _CELLS)
        if not self._of_state:
            if size is None:
                return value
            if self._left < 0:
                raise TooLargeError
        return _by_its_own_rules(value, self.copies)

    def _remember(self, value: Any, made: Any) -> Any:
        self.copies[id(value)] = made
        self._originals.append(value)
        return made


def _built(shape: Shape, value: Any, parts: Iterable[Any], copies: list[Any]) -> Any:
    return value if shape.shallow is None and all(map(is_, copies, parts)) else shape.build(value, copies)


def _replace_keys(made: dict[Any, Any], keys: list[Any]) -> None:
    """Give a dictionary the copies of its keys. Only objects that are hashed but can change have such copies."""
    if not all(map(is_, keys, made)):
        entries = dict(zip(keys, made.values(), strict=True))
        made.clear()
        made.update(entries)


def _by_its_own_rules(value: T, copies: dict[int, Any]) -> T:
    """Return a deep copy, or `value` if there is none. Then it cannot be stored either, and its checkpoint says why."""
    known = len(copies)
    with suppress(Exception):
        return deepcopy(value, copies)
    while len(copies) > known:  # half-made copies
        copies.popitem()
    with suppress(Exception):  # pickle manages deeper nesting
        value = pickle.loads(pickle.dumps(value, protocol=5))  # noqa: S301 - these bytes were made here
    return value
