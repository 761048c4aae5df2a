"""Tables in a node's state that know what has changed in them, so that a checkpoint can write only that."""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Callable, Collection, Generator, Iterable, Iterator, Sequence
from itertools import filterfalse, islice, takewhile
from typing import Any, Literal

from streamweave_lab.graph.table_form import Form, in_form

Change = tuple[Literal["append", "update", "remove"], Sequence[Any]]
"""What has happened to some keys. An appended key comes last in the table, also if it was there before."""

_Keys = set[Any]

_KEYS_AT_ONCE = 2048
SAVED_AT_ONCE = 16
_FEW_KEYS = 1000


class Table(ABC):
    """A part of a node's state that may be large. `save` turns a value into plain data."""

    __slots__ = ("form", "save", "stored_as")

    def __init__(self, form: Form, save: Callable[[Any], Any] | None) -> None:
        self.form: Form = form
        self.save = save
        self.stored_as: tuple[str, int] | None = None
        """For the engine: the log that has this table, and its number there."""

    @abstractmethod
    def __len__(self) -> int: ...

    @property
    @abstractmethod
    def notes_changes(self) -> bool:
        """Whether it has noted its changes since the last checkpoint."""

    @abstractmethod
    def parts(self) -> Sequence[Collection[Any]]:
        """Return all keys and values as they are, to judge their size."""

    @abstractmethod
    def everything(self) -> Iterator[Change]:
        """Yield the changes that make this table of an empty one, and note changes from now on."""

    @abstractmethod
    def changes(self) -> Iterator[Change] | None:
        """Return the changes since the last call of this or of `everything`; None if they are not known."""

    @abstractmethod
    def forget_changes(self) -> None:
        """Note no changes until `everything` is called."""

    @abstractmethod
    def values_of(self, keys: Sequence[Any]) -> list[Any]:
        """Return the values of some keys of a Change, as they are."""

    @abstractmethod
    def as_snapshot(self) -> Generator[None, None, Any]:
        """Return the table as a snapshot has it, and yield after each piece of the work. The caller copies it."""


class KeyedTable(Table):
    """A dictionary in a node's state. The node works on `values`, a plain dict, and says which keys it has used.

    Touch every key that is set, removed or moved to the end, and every key whose value may be changed in place. That
    costs nothing while checkpoints take the table whole, as they do while it is small.
    """

    __slots__ = ("touched", "values")

    def __init__(self, values: dict[Any, Any], form: Form = "dict", save: Callable[[Any], Any] | None = None) -> None:
        super().__init__(form, save)
        self.values = values
        self.touched: _Keys | None = None
        """The keys that were used since the last checkpoint; None if the next one takes the table whole."""

    def __len__(self) -> int:
        return len(self.values)

    @property
    def notes_changes(self) -> bool:
        """See `Table`."""
        return self._still_touched() is not None

    def touch(self, keys: Iterable[Any]) -> None:
        """Note that some keys were used."""
        if (touched := self._still_touched()) is not None:
            try:
                touched.update(keys)
            except TypeError:  # a key that cannot be hashed: the node rejects its item, and the others are not noted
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
        """Replace `values` by some of its entries, in their order, and return these."""
        if self.touched is not None:
            if 2 * len(kept) < len(self.values):
                self.touched = None
            elif len(kept) < len(self.values):
                self.touch(filterfalse(kept.__contains__, self.values))
        self.values = kept
        return kept

    def toucher(self) -> Callable[[Any], None] | None:
        """Return a quick function that touches one key; None if there is no need. It is valid for one batch."""
        touched = self._still_touched()
        return None if touched is None else touched.add

    def _still_touched(self) -> _Keys | None:
        # Once most keys have changed, noting more saves nothing. It would cost time, and memory for keys that are gone.
        if self.touched is not None and len(self.touched) > len(self.values) // 2 + _FEW_KEYS:
            self.touched = None
        return self.touched

    def parts(self) -> Sequence[Collection[Any]]:
        """See `Table`."""
        return self.values.keys(), self.values.values()

    def everything(self) -> Iterator[Change]:
        """See `Table`."""
        self.touched, rest = set(), iter(self.values)
        while keys := [*islice(rest, _KEYS_AT_ONCE)]:
            yield "append", keys

    def changes(self) -> Iterator[Change] | None:
        """See `Table`."""
        touched, self.touched = self.touched, set()
        return None if touched is None else self._changes(touched)

    def _changes(self, touched: _Keys) -> Iterator[Change]:
        # Every key after the first new one is new too. So the touched keys at the end include all that have moved.
        values, at_end = self.values, []
        backwards = takewhile(touched.__contains__, reversed(values))
        while keys := [*islice(backwards, _KEYS_AT_ONCE)]:
            touched.difference_update(keys)
            at_end.append(keys[::-1])
            yield "append", ()
        while at_end:
            yield "append", at_end.pop()
        while keys := [touched.pop() for _ in range(min(len(touched), _KEYS_AT_ONCE))]:
            yield "update", [key for key in keys if key in values]
            yield "remove", [key for key in keys if key not in values]

    def forget_changes(self) -> None:
        """See `Table`."""
        self.touched = None

    def values_of(self, keys: Sequence[Any]) -> list[Any]:
        """See `Table`."""
        return [*map(self.values.__getitem__, keys)]

    def as_snapshot(self) -> Generator[None, None, Any]:
        """See `Table`."""
        values = self.values
        if (save := self.save) is None:
            return in_form(self.form, values if type(values) is dict or self.form != "dict" else dict(values))
        saved: dict[Any, Any] = {}
        rest = iter(values.items())
        while few := [*islice(rest, SAVED_AT_ONCE)]:
            saved.update([(key, save(value)) for key, value in few])
            yield
        return in_form(self.form, saved)


class GrowingList(Table):
    """A list in a node's state to which items are only added. A snapshot has it as a list."""

    __slots__ = ("_known", "_last", "values")

    def __init__(self, values: list[Any]) -> None:
        super().__init__("values", None)
        self.values = values
        self._known: int | None = None
        self._last: list[Any] = []

    def __len__(self) -> int:
        return len(self.values)

    @property
    def notes_changes(self) -> bool:
        """See `Table`."""
        return self._known is not None

    def parts(self) -> Sequence[Collection[Any]]:
        """See `Table`."""
        return (self.values,)

    def everything(self) -> Iterator[Change]:
        """See `Table`."""
        return self._from(0)

    def changes(self) -> Iterator[Change] | None:
        """See `Table`. They are not known if somebody has cleared or shortened the list."""
        known = self._known
        if known is None or [*map(id, self.values[known - 1 : known])] != [*map(id, self._last)]:
            return None
        return self._from(known)

    def _from(self, first: int) -> Iterator[Change]:
        self._known, self._last = len(self.values), self.values[-1:]
        places = range(first, self._known)
        return (("append", places[start : start + _KEYS_AT_ONCE]) for start in range(0, len(places), _KEYS_AT_ONCE))

    def forget_changes(self) -> None:
        """See `Table`."""
        self._known, self._last = None, []

    def values_of(self, keys: Sequence[Any]) -> list[Any]:
        """See `Table`."""
        return [*map(self.values.__getitem__, keys)]

    def as_snapshot(self) -> Generator[None, None, Any]:
        """See `Table`."""
        yield from ()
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
    """A user's subclass with one of these could change a table unnoticed, so its checkpoints are whole."""

    def _state_tables(self) -> Sequence[Table]:
        """Return every Table that a snapshot would have now."""
        return (self._key_table,)
