"""Deep copies that do not block the event loop: of snapshots, and of values that a node both sends and keeps.

A snapshot is encoded later, in a thread, and kept for restarts, while its node and those after it go on changing their
values. So the engine copies every snapshot, whatever the node has copied already. Immutable values are shared.

Unlike `deepcopy`, the copier works within a budget of `PIECE` entries. It first tries to copy a value at once, and
raises OverBudgetError when the budget runs out. A snapshot is then copied in pieces, by a generator that yields between
them so that the run can go on. For a value that is sent, `sent_copies.py` sets the budget.

A `ValueShape` says how to copy a type: `parts` takes a value apart, `build` makes one of other parts, and `shallow`
copies it with the same parts. `shallow` is None for immutable types. `is_data` is False for objects of ordinary
classes, which may stand for something such as a connection. Types without a shape are "opaque", and go through
`deepcopy`.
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
from typing import Any, Literal, TypeVar, cast

from streamweave_lab.graph.copying.imprints import Imprint, is_handle
from streamweave_lab.graph.copying.value_shapes import DICTS, SCALARS, ValueShape, opaque_size, shape_of
from streamweave_lab.graph.node import Node
from streamweave_lab.operators.keyed.table import HasTables, StateTable

T = TypeVar("T")
N = TypeVar("N", bound=Node)

PIECE = 1000
"""The budget, in entries: of the work between two pauses in a snapshot, and of the whole copy by `copy_data`."""
_NESTED_COST = 10
"""A container or object itself takes as long as this many entries."""
_CELLS_PER_ENTRY = 100
"""This many cells of an array take as long as one entry."""
_WORK_PER_ENTRY = 100
"""This much work of an Imprint takes as long as one entry."""
_CHUNK = 128
"""How many entries of a large container are taken at a time."""

only_scalars = SCALARS.issuperset
_only_tuples_and_scalars = (SCALARS | {tuple}).issuperset


class OverBudgetError(Exception):
    """A value cannot be copied within the budget."""


def copying_state(
    state: T, tables: Iterable[StateTable] = (), marks: dict[int, Any] | None = None
) -> Generator[None, None, T]:
    """Return a copy of `state`, and yield after each piece of the work. A small state needs no pause.

    `tables` are the StateTable objects (a node's data by key) inside `state`. The copy has their entries as plain data.
    `marks` maps the id of an object to what the copy has in its place. The engine uses this for a table that it has
    stored separately, and puts a reference there.
    """
    copier = Copier("snapshot", PIECE)
    entries_by_id: dict[int, Any] = {}
    copier.copies.update(marks or {})
    for table in tables:
        entries_by_id[id(table)] = yield from table.as_snapshot()
    try:
        for table_id, entries in entries_by_id.items():
            copier.copies[table_id] = yield from copier.in_pieces(entries)
            yield
        copied: T = yield from copier.in_pieces(state)
    except RecursionError:  # the state contains itself, which is allowed if it is stored by pickle
        copies = {table_id: _deepcopy_or_pickle(entries, {}) for table_id, entries in entries_by_id.items()}
        copied = _deepcopy_or_pickle(state, copies | (marks or {}))
    yield from copier.freeing()
    return copied


def copy_state(state: T) -> T:
    """Return a copy of `state` at once."""
    return at_once(copying_state(state))


def at_once(work: Generator[None, None, T]) -> T:
    """Run a generator to its end, without pausing where it yields, and return its result."""
    while True:
        try:
            next(work)
        except StopIteration as done:
            return cast("T", done.value)


def copy_data(value: Any) -> Any:
    """Return a copy of the data in `value`, without objects of ordinary classes; a large value itself."""
    with suppress(OverBudgetError):
        return Copier("data", PIECE).at_once(value)
    return value


_UNDECORATED: dict[object, Callable[[Any], Any]] = {}
"""For each method that `returns_copy` has made: the original, which does not copy."""


def returns_copy(snapshot: Callable[[N], Any]) -> Callable[[N], Any]:
    """Decorate a `snapshot` method, so that it returns a copy. The engine calls the original, and copies in pieces."""

    @wraps(snapshot)
    def copied(self: N) -> Any:
        return at_once(copying_state(snapshot(self), _tables_of(self)))

    _UNDECORATED[copied] = snapshot
    return copied


def copying_snapshot(node: Node, marks: dict[int, Any] | None = None) -> Generator[None, None, Any]:
    """Return a copy of the snapshot of `node`, as `copying_state` does. `marks` replace its tables, by their ids."""
    if (original := _UNDECORATED.get(getattr(node.snapshot, "__func__", None))) is None:
        return (yield from copying_state(node.snapshot()))
    state = original(node)
    tables = _tables_of(node) if marks is None else ()
    return (yield from copying_state(state, tables, marks))


def _tables_of(node: Node) -> Iterable[StateTable]:
    return node._state_tables() if isinstance(node, HasTables) else ()


class Copier:
    """Makes one copy. A value that occurs twice in the original is one value in the copy too.

    For a "snapshot" it copies everything that can change. For a value that is "sent" it leaves out dict keys, and
    handles such as connections. For "data" it also leaves out objects of ordinary classes.
    """

    __slots__ = ("_in_progress", "_originals", "_purpose", "_shares", "budget", "copies", "uncopied")

    def __init__(
        self, purpose: Literal["snapshot", "sent", "data"], budget: int, shares: Callable[[Any], bool] | None = None
    ) -> None:
        self._shares = shares
        """Says whether the copy shall have this very object of an ordinary class."""
        self._purpose = purpose
        self.uncopied: list[Any] = []
        """The handles in a sent value, and what else could not be copied."""
        self.budget = budget
        """How many more entries may be copied before the next pause."""
        self.copies: dict[int, Any] = {}
        """By the id of the original, as in the memo of `deepcopy`."""
        self._originals: list[Any] = []
        """Kept so that no other value gets one of their ids."""
        self._in_progress: set[int] = set()
        """The ids of the values that `in_pieces` has begun, to notice one that contains itself."""

    def at_once(self, value: Any) -> Any:
        """Return a copy without a pause. Raises: OverBudgetError if the remaining budget is too small."""
        if (copied := self.copies.get(id(value))) is not None:
            return copied
        kind: Any = type(value)
        shape = shape_of(kind)
        if shape is None:
            return self._copy_opaque(value)
        if not shape.is_data and self._purpose != "snapshot" and (self._purpose == "data" or is_handle(kind)):
            return self._copy_opaque(value)
        if not shape.is_data and self._shares and self._shares(value):
            return value
        parts = shape.parts(value)
        self.budget -= _NESTED_COST + len(parts)
        if self.budget < 0:
            raise OverBudgetError
        # The closer check for nested tuples pays off only if there are many parts.
        if only_scalars(map(type, parts)) or (len(parts) > _NESTED_COST and self._are_immutable(parts)):
            copied = shape.shallow(value) if shape.shallow else value
        else:
            copies = [part if type(part) in SCALARS else self.at_once(part) for part in parts]
            copied = _rebuilt(shape, value, parts, copies)
        # The parts of a dict are only its values, so its keys are still to be copied.
        if kind in DICTS and self._purpose == "snapshot" and not only_scalars(map(type, value)):
            _replace_keys(copied, [self.at_once(key) for key in value])
        return copied if copied is value else self._remember(value, copied)

    def with_cycles(self, value: Any) -> Any:
        """Do what `at_once` does, also for a value that contains itself."""
        budget = self.budget
        with suppress(RecursionError):
            return self.at_once(value)
        self.budget = budget
        return self._copy_by_imprint(value)

    def in_pieces(self, value: Any) -> Generator[None, None, Any]:
        """Return a copy of a value of any size. Raises: RecursionError if it contains itself."""
        self.budget = PIECE
        with suppress(OverBudgetError):
            return self.at_once(value)
        if id(value) in self._in_progress:
            raise RecursionError
        self._in_progress.add(id(value))
        kind: Any = type(value)
        shape = shape_of(kind)
        assert shape is not None  # noqa: S101 - values without one are copied at once
        # Work on a shallow copy: another branch of the graph may have the same item, and resize it during a pause.
        copied = shape.shallow(value) if shape.shallow else value
        if kind in DICTS:
            yield from self._fill_dict(copied)
        elif kind is list:
            yield from self._fill_list(copied)
        else:
            parts = [*shape.parts(copied)]
            if (yield from self._fill_list(parts)):
                copied = shape.build(copied, parts)
        return self._remember(value, copied)

    def freeing(self) -> Generator[None, None, None]:
        """Forget the originals piece by piece, because freeing a million ids at once would block the loop."""
        while len(self.copies) > PIECE:
            deque(islice(iter(self.copies.popitem, None), PIECE), maxlen=0)  # pops PIECE entries, at the speed of C
            del self._originals[-PIECE:]
            yield

    def _fill_list(self, copied: list[Any]) -> Generator[None, None, bool]:
        """Replace the entries by copies, and return whether any needed one."""
        has_copies = False
        for start in range(0, len(copied), _CHUNK):
            if copies := (yield from self._copy_chunk(copied[start : start + _CHUNK])):
                copied[start : start + _CHUNK] = copies
                has_copies = True
        return has_copies

    def _fill_dict(self, copied: dict[Any, Any]) -> Generator[None, None, None]:
        """Replace the values of a shallow copy by copies, and its keys too if any of them needs one."""
        all_keys = iter(copied)
        all_values = iter(copied.values())
        has_new_keys = False
        while keys := [*islice(all_keys, _CHUNK)]:
            if copies := (yield from self._copy_chunk([*islice(all_values, _CHUNK)])):
                dict.update(copied, zip(keys, copies, strict=True))  # the `update` of a Counter would add
            if (yield from self._copy_chunk(keys)):
                has_new_keys = True
        if has_new_keys:  # their copies are in `self.copies` now
            _replace_keys(copied, [self.copies.get(id(key), key) for key in copied])

    def _copy_chunk(self, values: list[Any]) -> Generator[None, None, list[Any] | None]:
        """Return copies of a few values; None if none of them needs one."""
        yield
        self.budget = 2 * PIECE  # checking is cheaper than copying
        if self._are_immutable(values):
            return None
        self.budget = PIECE
        copies = []
        for value in values:
            if self.budget > 0:
                try:
                    copies.append(self.at_once(value))
                    continue
                except OverBudgetError:
                    pass
            yield
            copies.append((yield from self.in_pieces(value)))
        return None if all(map(is_, copies, values)) else copies

    def _are_immutable(self, values: Collection[Any]) -> bool:
        """Return whether these are only scalars, or nested tuples of scalars.

        Return False if the check exceeds the budget.
        """
        budget = self.budget
        while not only_scalars(kinds := set(map(type, values))):
            if not _only_tuples_and_scalars(kinds):
                return False
            tuples = values if len(kinds) == 1 else [value for value in values if type(value) is tuple]
            budget -= sum(map(len, tuples))
            if budget < 0:
                return False
            values = [*chain.from_iterable(tuples)]
        self.budget = budget
        return True

    def _copy_opaque(self, value: Any) -> Any:
        """Copy a value without a shape, in one step."""
        size = opaque_size(value)
        cells_per_entry = 1 if isinstance(value, list | dict | set | deque) else _CELLS_PER_ENTRY
        self.budget -= _NESTED_COST + (size or 0) // cells_per_entry
        if self._purpose == "snapshot":
            return _deepcopy_or_pickle(value, self.copies)
        if size is None:  # it is not known to be plain data
            return self._copy_by_imprint(value) if self._purpose == "sent" else value
        if self.budget < 0:
            raise OverBudgetError
        copied = _deepcopy_or_pickle(value, self.copies)
        return self._copy_by_imprint(value) if copied is value else copied

    def _copy_by_imprint(self, value: Any) -> Any:
        """Copy an object of unknown size. Unlike `deepcopy`, this ends with the budget, and leaves handles alone."""
        imprint = Imprint(value, max_work=self.budget * _WORK_PER_ENTRY, for_copies=True)
        self.budget -= imprint.work // _WORK_PER_ENTRY
        if not imprint.is_complete:
            raise OverBudgetError
        copied = imprint.copy(otherwise=imprint)
        if copied is imprint:
            self.uncopied.append(value)
            return value
        self.uncopied += imprint.handles.values()
        return self._remember(value, copied)

    def _remember(self, value: Any, copied: Any) -> Any:
        self.copies[id(value)] = copied
        self._originals.append(value)
        return copied


def _rebuilt(shape: ValueShape, value: Any, parts: Iterable[Any], copies: list[Any]) -> Any:
    """Return `value` with `copies` as its parts; the value itself if it is immutable and no part needed a copy."""
    if shape.shallow is None and all(map(is_, copies, parts)):
        return value
    return shape.build(value, copies)


def _replace_keys(copied: dict[Any, Any], keys: list[Any]) -> None:
    """Give a dict these copies of its keys. They differ from the originals only for hashable, mutable objects."""
    if not all(map(is_, keys, copied)):
        entries = dict(zip(keys, copied.values(), strict=True))
        copied.clear()
        copied.update(entries)


def _deepcopy_or_pickle(value: T, copies: dict[int, Any]) -> T:
    """Return a deep copy, with `copies` as the memo.

    If none can be made, return `value` itself. It then cannot be stored either, and its checkpoint says why.
    """
    count_before = len(copies)
    with suppress(Exception):
        return deepcopy(value, copies)
    while len(copies) > count_before:  # half-made copies
        copies.popitem()
    with suppress(Exception):  # pickle manages deeper nesting
        value = pickle.loads(pickle.dumps(value, protocol=5))  # noqa: S301 - these bytes were made here
    return value
