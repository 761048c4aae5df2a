"""Wrappers for the large dicts and lists in a node's state. They track changes, so that a checkpoint writes only those.

The node works on the plain dict or list in `values`. For a dict (`KeyedTable`), it also "touches" each key that it has
used; a list (`GrowingList`) notices new items by its length. The engine uses a table in one of two ways:

- While the state is small, each checkpoint saves it whole, with `as_snapshot`. No changes are tracked.
- For a large state, the first checkpoint saves `everything()`, which starts the tracking, and later ones append
  `changes()` to a log in the store. Applying all of these in order rebuilds the table, with its order of keys.

Work is handed out in small groups of keys, so that the engine can let other nodes run in between.
"""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Callable, Collection, Generator, Iterable, Iterator, Sequence
from itertools import filterfalse, takewhile
from typing import Any, Literal

from streamweave_lab.graph.table_form import Form, in_form
from streamweave_lab.operators.contents.slices import chunks_of

Change = tuple[Literal["append", "update", "remove"], Sequence[Any]]
"""A kind of change, and the keys that it affects. An appended key comes last, also if it was there before."""

_Keys = set[Any]

_KEYS_AT_ONCE = 2048
"""The most keys in one Change."""
SAVED_AT_ONCE = 16
"""How many values go through a table's `save` function, which may be slow, between two pauses."""
_FEW_KEYS = 1000
"""Up to this many touched keys are always tracked, however small the table is."""


class StateTable(ABC):
    """A part of a node's state that may be large. `save` turns a value into plain data."""

    __slots__ = ("form", "noted_share", "save", "stored_as")

    values: Any
    """The plain dict or list on which the node works."""

    def __init__(self, form: Form, save: Callable[[Any], Any] | None) -> None:
        self.form: Form = form
        """How the table appears in a snapshot: as a dict, a list of pairs, a set of keys, and so on."""
        self.save = save
        self.stored_as: tuple[str, int] | None = None
        """Set by the engine: the name of the change log that has this table, and the table's number in it."""
        self.noted_share = 0.5
        """Set by the engine: if a larger share of the keys is touched, the next checkpoint takes the table whole."""

    def __len__(self) -> int:
        return len(self.values)

    @property
    @abstractmethod
    def notes_changes(self) -> bool:
        """Whether the changes since the last checkpoint are being tracked."""

    @abstractmethod
    def parts(self) -> Sequence[Collection[Any]]:
        """Return the keys and the values without copying them, so that the engine can estimate their size."""

    @abstractmethod
    def everything(self) -> Iterator[Change]:
        """Yield the changes that build this table from an empty one, and track changes from now on."""

    @abstractmethod
    def changes(self) -> Iterator[Change] | None:
        """Return the changes since the last call of this or of `everything`; None if they are not known."""

    @abstractmethod
    def forget_changes(self) -> None:
        """Stop tracking changes until `everything` is called."""

    def values_of(self, keys: Sequence[Any]) -> list[Any]:
        """Return the values for the keys of a Change, without copying them."""
        return [*map(self.values.__getitem__, keys)]

    @abstractmethod
    def as_snapshot(self) -> Generator[None, None, Any]:
        """Return the table as plain data in its `form`, and yield for pauses meanwhile.

        The caller copies the result.
        """


class KeyedTable(StateTable):
    """A dictionary in a node's state. The node works on `values`, a plain dict, and says which keys it has used.

    Touch every key that is set, removed or moved to the end, and every key whose value may be changed in place. That
    costs nothing while checkpoints take the table whole, as they do while it is small.
    """

    __slots__ = ("touched", "values")

    def __init__(self, values: dict[Any, Any], form: Form = "dict", save: Callable[[Any], Any] | None = None) -> None:
        super().__init__(form, save)
        self.values: dict[Any, Any] = values
        self.touched: _Keys | None = None
        """The keys that were used since the last checkpoint; None if the next one takes the table whole."""

    @property
    def notes_changes(self) -> bool:
        """Whether touched keys are being collected."""
        return self.still_touched() is not None

    def touch(self, keys: Iterable[Any]) -> None:
        """Note that some keys were used."""
        if (touched := self.still_touched()) is not None:
            try:
                touched.update(keys)
            except TypeError:  # an unhashable key, whose item the node rejects; the keys after it were missed
                self.touched = None

    def set(self, key: Any, value: Any) -> None:
        """Set the value of a key, and touch it."""
        self.values[key] = value
        if self.touched is not None:
            self.touched.add(key)

    def remove(self, key: Any) -> bool:
        """Remove a key and touch it. Return whether it was there."""
        if key not in self.values:
            return False
        del self.values[key]
        if self.touched is not None:
            self.touch((key,))
        return True

    def keep_only(self, kept: dict[Any, Any]) -> dict[Any, Any]:
        """Replace `values` by `kept`, which has some of its entries in the same order, and return `kept`."""
        if self.touched is not None:
            if 2 * len(kept) < len(self.values):  # most keys are gone, so saving the rest whole is less work
                self.touched = None
            elif len(kept) < len(self.values):
                removed_keys = filterfalse(kept.__contains__, self.values)
                self.touch(removed_keys)
        self.values = kept
        return kept

    def toucher(self) -> Callable[[Any], None] | None:
        """Return a quick function that touches one key; None if there is no need. It is valid for one batch."""
        touched = self.still_touched()
        return None if touched is None else touched.add

    def still_touched(self) -> _Keys | None:
        """Return `touched`, after giving up the tracking if too many keys have changed."""
        # Noting more would save little. It would cost time, and memory for a second object of each key.
        if self.touched is not None and len(self.touched) > len(self.values) * self.noted_share + _FEW_KEYS:
            self.touched = None
        return self.touched

    def parts(self) -> Sequence[Collection[Any]]:
        """Return the keys and the values."""
        return self.values.keys(), self.values.values()

    def everything(self) -> Iterator[Change]:
        """Yield all keys as appended, and start to collect touched keys."""
        self.touched = set()
        for keys in chunks_of(self.values, _KEYS_AT_ONCE):
            yield "append", keys

    def changes(self) -> Iterator[Change] | None:
        """Return the changes of the touched keys, and start a new collection; None if they were not collected."""
        touched = self.touched
        self.touched = set()
        return None if touched is None else self._changes(touched)

    def _changes(self, touched: _Keys) -> Iterator[Change]:
        """Sort the touched keys into appended, updated and removed ones. This empties `touched`."""
        values = self.values
        # A dict puts new and moved keys last. So they are all in the unbroken run of touched keys at its end. That run
        # is read backwards, and reported in the dict's order.
        groups_from_end = []
        backwards = takewhile(touched.__contains__, reversed(values))
        for keys in chunks_of(backwards, _KEYS_AT_ONCE):
            touched.difference_update(keys)
            groups_from_end.append(keys[::-1])
            yield "append", ()  # an empty change, only to allow a pause
        while groups_from_end:
            yield "append", groups_from_end.pop()
        while keys := [touched.pop() for _ in range(min(len(touched), _KEYS_AT_ONCE))]:
            yield "update", [key for key in keys if key in values]
            yield "remove", [key for key in keys if key not in values]

    def forget_changes(self) -> None:
        """Stop collecting touched keys."""
        self.touched = None

    def as_snapshot(self) -> Generator[None, None, Any]:
        """Return the entries in the table's `form`, with each value passed through `save` if there is one."""
        values = self.values
        if (save := self.save) is None:
            if self.form == "dict" and type(values) is not dict:  # a subclass, such as OrderedDict
                values = dict(values)
            return in_form(self.form, values)
        saved: dict[Any, Any] = {}
        for entries in chunks_of(values.items(), SAVED_AT_ONCE):
            saved.update([(key, save(value)) for key, value in entries])
            yield
        return in_form(self.form, saved)


class GrowingList(StateTable):
    """A list in a node's state to which items are only added. The "keys" of its changes are indexes."""

    __slots__ = ("_last_saved", "_saved_length", "values")

    def __init__(self, values: list[Any]) -> None:
        super().__init__(form="values", save=None)
        self.values: list[Any] = values
        self._saved_length: int | None = None
        """The length at the last checkpoint; None if changes are not tracked."""
        self._last_saved: list[Any] = []
        """The last item at that time, in a list of one; empty if there was none."""

    @property
    def notes_changes(self) -> bool:
        """Whether the length at the last checkpoint is known."""
        return self._saved_length is not None

    def parts(self) -> Sequence[Collection[Any]]:
        """Return the list."""
        return (self.values,)

    def everything(self) -> Iterator[Change]:
        """Return all indexes as appended, and remember the length."""
        return self._appended_from(0)

    def changes(self) -> Iterator[Change] | None:
        """Return the new indexes; None if changes are not tracked, or somebody has cleared or shortened the list."""
        length = self._saved_length
        if length is None:
            return None
        in_its_place = self.values[length - 1 : length]  # a slice, which is empty if there is no such item
        if [*map(id, in_its_place)] != [*map(id, self._last_saved)]:  # the last saved item has moved or is gone
            return None
        return self._appended_from(length)

    def _appended_from(self, first: int) -> Iterator[Change]:
        self._saved_length = len(self.values)
        self._last_saved = self.values[-1:]
        indexes = range(first, self._saved_length)
        return (("append", indexes[start : start + _KEYS_AT_ONCE]) for start in range(0, len(indexes), _KEYS_AT_ONCE))

    def forget_changes(self) -> None:
        """Forget the length."""
        self._saved_length = None
        self._last_saved = []

    def as_snapshot(self) -> Generator[None, None, Any]:
        """Return the list itself."""
        yield from ()  # a generator that needs no pause
        return self.values


class HasTables:
    """A node whose `snapshot`, marked with `returns_copy`, has Tables in it: directly, or in dicts, lists and tuples.

    Callers of `snapshot`, `restore` and `migrate` see plain data in their places.
    """

    _key_table: KeyedTable
    """The table of a node that has only one. Other nodes override `_state_tables`."""

    _hooks_that_touch: tuple[str, ...] = (
        "opened",
        "restore",
        "configure",
        "on_item",
        "on_batch",
        "advanced",
        "woken",
        "ended",
        "finished",
    )
    """A user's override of one of these methods may change a table without touching keys, so it is saved whole."""

    def _state_tables(self) -> Sequence[StateTable]:
        """Return every StateTable that a snapshot would have now."""
        return (self._key_table,)
