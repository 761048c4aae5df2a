"""State views: read-only access to what a node holds by key, while the node goes on running.

A node that derives from `WithStateViews` returns one `StateView` for each of its dictionaries, such as one for each
open window. Three kinds of readers use them:

- The table of the node in a notebook has a row for each pair of a key and its stored value: `count`, `slices`.
- The estimate of the state's size measures as many pairs as it can: `parts`, `sample`, `least_keys`.
- The look-up of one key returns its values (`Held`) and timers (`Due`): `look_up`.

Pairs come in short lists, so that a reader can pause between them and never blocks the run for long.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from itertools import islice
from typing import TYPE_CHECKING, Any

from streamweave_lab.operators.contents.facts import Due, Held
from streamweave_lab.operators.contents.slices import ABSENT, SLICE, Pairs, chunks_of, sample_of, slices_of

# Tabular shows a node as a table. Type checkers do not see it, or its methods would clash with the attributes of users'
# subclasses.
if TYPE_CHECKING:
    _Tabular = object
else:
    from streamweave_lab.operators.contents.tabular import Tabular as _Tabular


class StateView:
    """A dictionary by key in a node's state, such as that of one open window. It only reads, from any thread.

    `describe` turns what is stored for a key into a `Held`.
    """

    has_rows = True
    """Whether its pairs appear as rows in the node's table."""

    def __init__(self, by_key: dict[Any, Any], describe: Callable[[Any], Held] = Held) -> None:
        self.by_key = by_key
        self.describe = describe

    def is_empty(self) -> bool:
        """Return whether the view has no entries."""
        return not self.by_key

    def count(self) -> int:
        """Return how many pairs `slices` yields. In subclasses this may take long."""
        return len(self.by_key)

    def slices(self, *, backwards: bool = False) -> Iterator[Pairs]:
        """Yield `(key, stored value)` for each row, in short lists."""
        return slices_of(self.by_key, backwards=backwards)

    def parts(self) -> Iterable[StateView]:
        """Return simple views that together have the same contents, and whose `count` and `sample` are quick."""
        return (self,)

    def sample(self) -> Iterator[Pairs]:
        """Yield pairs in short lists, and stop early if the node adds or removes a key meanwhile."""
        return sample_of(self.by_key)

    def least_keys(self) -> int:
        """Return a lower bound for the number of different keys."""
        return len(self.by_key)

    def look_up(self, key: Any) -> Iterator[Held | Due | None]:
        """Yield the values and timers of a key. A view that has to search also yields None, to allow a pause."""
        if (stored := dict.get(self.by_key, key, ABSENT)) is not ABSENT:  # a plain look-up, even in a subclass of dict
            yield self.describe(stored)


class SeveralView(StateView):
    """A dictionary in which each key has a collection of entries, such as sessions. Each entry is a row."""

    def parts(self) -> Iterable[StateView]:
        """Return a plain view, in which a key's whole collection is one value."""
        return (StateView(self.by_key),)

    def count(self) -> int:
        """Return the number of entries of all keys."""
        return sum(len(entries) for pairs in slices_of(self.by_key) for _, entries in pairs)

    def slices(self, *, backwards: bool = False) -> Iterator[Pairs]:
        """Yield `(key, entry)` for each entry, in short lists."""
        return chunks_of(self._rows(backwards), SLICE)

    def _rows(self, backwards: bool) -> Iterator[tuple[Any, Any]]:
        for pairs in slices_of(self.by_key, backwards=backwards):
            for key, entries in pairs:
                in_order = [*entries][::-1] if backwards else entries
                for entry in in_order:
                    yield key, entry

    def look_up(self, key: Any) -> Iterator[Held]:
        """Return the entries of a key, at most `SLICE` of them."""
        return map(self.describe, [*islice(self.by_key.get(key, ()), SLICE)])


class NamedView(StateView):
    """Several dictionaries by name, such as those of `PerKey` attributes, shown with one row for each key.

    `{"clicks": {"ann": 3}, "page": {"ann": "/"}}` has the row `("ann", {"clicks": 3, "page": "/"})`.
    """

    def __init__(self, named: dict[str, dict[Any, Any]]) -> None:
        super().__init__({})
        self._named = {name: by_key for name, by_key in named.items() if by_key}

    def is_empty(self) -> bool:
        """Return whether all dictionaries are empty."""
        return not self._named

    def parts(self) -> Iterable[StateView]:
        """Return a plain view of each dictionary."""
        return map(StateView, self._named.values())

    def count(self) -> int:
        """Return the number of different keys in all dictionaries."""
        total = len(next(iter(self._named.values()), ()))
        for index in range(1, len(self._named)):
            total += sum(map(len, self._new_keys(index, backwards=False)))
        return total

    def slices(self, *, backwards: bool = False) -> Iterator[Pairs]:
        """Yield each key once, with its values by name, in short lists."""
        indexes = list(range(len(self._named)))
        if backwards:
            indexes.reverse()
        for index in indexes:
            for keys in self._new_keys(index, backwards):
                yield [(key, self._values_of(key)) for key in keys]

    def look_up(self, key: Any) -> Iterator[Held]:
        """Yield the values of a key by name, if it has any."""
        if values := self._values_of(key):
            yield Held(values)

    def _new_keys(self, index: int, backwards: bool) -> Iterator[list[Any]]:
        """Yield, in short lists, the keys of dictionary number `index` that are in no earlier one."""
        *earlier, current = islice(self._named.values(), index + 1)
        for pairs in slices_of(current, backwards=backwards):
            keys = [key for key, _ in pairs]
            for other in earlier:
                keys = [key for key in keys if key not in other]
            yield keys

    def _values_of(self, key: Any) -> dict[str, Any]:
        return {name: value for name, by_key in self._named.items() if (value := by_key.get(key, ABSENT)) is not ABSENT}


class TimerView(StateView):
    """The timers of a node. `timers` turns what is stored for a key into its `Due` entries."""

    has_rows = False

    def __init__(self, by_key: dict[Any, Any], timers: Callable[[Any], Iterable[Due]]) -> None:
        super().__init__(by_key)
        self._timers = timers

    def look_up(self, key: Any) -> Iterator[Due]:
        """Yield the timers of a key, at most `SLICE` of them."""
        if (stored := dict.get(self.by_key, key, ABSENT)) is not ABSENT:
            yield from [*islice(self._timers(stored), SLICE)]  # copied first: the node runs between two yields


class WithStateViews(_Tabular):
    """A node that holds state by key. A notebook shows it as a table."""

    def _state_views(self) -> Iterable[StateView]:
        """Return all that the node holds by key. This must change nothing, and be quick."""
        raise NotImplementedError

    def _timers_of(self, key: Any) -> Iterable[Due]:
        """Return the timers of a key that are in none of the node's views."""
        return ()

    def _waits_without_key(self) -> int:
        """Return how many items wait to be processed in event-time order, and so are in no view yet."""
        return 0


def state_views_of(node: Any) -> Iterator[StateView]:
    """Yield the views of a node that are not empty.

    For a node that runs on several shards, yield those of all copies.
    """
    origin = node._table_origin  # its `parts` are the copies on the shards, if there are several
    copies = origin.parts if origin and origin.parts else (node,)
    for part in copies:
        try:
            views = part._state_views()
        except AttributeError:  # it has not been opened yet
            continue
        yield from (view for view in views if not view.is_empty())


def rows_of(node: Any, *, backwards: bool = False) -> Iterator[tuple[StateView, Any, Any]]:
    """Yield the view, the key and what is stored for each row of a node's table."""
    views = [view for view in state_views_of(node) if view.has_rows]
    if backwards:
        views.reverse()
    for view in views:
        for pairs in view.slices(backwards=backwards):
            for key, stored in pairs:
                yield view, key, stored


def count_rows(node: Any) -> int:
    """Return how many rows the table of a node has."""
    return sum(view.count() for view in state_views_of(node) if view.has_rows)
