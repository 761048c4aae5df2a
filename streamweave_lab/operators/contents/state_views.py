"""State views: the one way in which nodes say what they hold by key, for look-ups, sizes and tables."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from itertools import islice
from typing import TYPE_CHECKING, Any

from streamweave_lab.operators.contents.facts import Due, Held
from streamweave_lab.operators.contents.slices import ABSENT, SLICE, Pairs, sample_of, slices_of

if TYPE_CHECKING:  # the methods of Tabular must not clash with the attributes of users' subclasses
    _Tabular = object
else:
    from streamweave_lab.operators.values.tabular import Tabular as _Tabular


class StateView:
    """A dictionary by key in a node's state, such as that of one open window. It only reads, from any thread.

    `describe` turns what is stored for a key into a `Held`.
    """

    has_rows = True
    """Whether it is part of the node's table."""

    def __init__(self, by_key: dict[Any, Any], describe: Callable[[Any], Held] = Held) -> None:
        self.by_key, self.describe = by_key, describe

    def is_empty(self) -> bool:
        """Return whether it has nothing."""
        return not self.by_key

    def count(self) -> int:
        """Return how many pairs `slices` has. This may take long."""
        return len(self.by_key)

    def slices(self, *, backwards: bool = False) -> Iterator[Pairs]:
        """Yield the key and what is stored for each row, a few at a time."""
        return slices_of(self.by_key, backwards=backwards)

    def parts(self) -> Iterable[StateView]:
        """Return views with the same contents, whose `count` is quick and which have a `sample`."""
        return (self,)

    def sample(self) -> Iterator[Pairs]:
        """Yield as many of the pairs as can be read in short steps."""
        return sample_of(self.by_key)

    def least_keys(self) -> int:
        """Return how many keys it has at least."""
        return len(self.by_key)

    def look_up(self, key: Any) -> Iterator[Held | Due | None]:
        """Yield what it has for a key, and None after other work."""
        if (stored := dict.get(self.by_key, key, ABSENT)) is not ABSENT:
            yield self.describe(stored)


class SeveralView(StateView):
    """A dictionary in which each key has several entries, such as sessions."""

    def parts(self) -> Iterable[StateView]:
        """See `StateView`."""
        return (StateView(self.by_key),)

    def count(self) -> int:
        """See `StateView`."""
        return sum(len(several) for pairs in slices_of(self.by_key) for _, several in pairs)

    def slices(self, *, backwards: bool = False) -> Iterator[Pairs]:
        """See `StateView`."""
        rest = (
            (key, each)
            for pairs in slices_of(self.by_key, backwards=backwards)
            for key, several in pairs
            for each in ([*several][::-1] if backwards else several)
        )
        return iter(lambda: [*islice(rest, SLICE)], [])

    def look_up(self, key: Any) -> Iterator[Held]:
        """See `StateView`."""
        return map(self.describe, [*islice(self.by_key.get(key, ()), SLICE)])


class NamedView(StateView):
    """Several dictionaries by name, such as those of `PerKey` values. A key's value has those names that it is in."""

    def __init__(self, named: dict[str, dict[Any, Any]]) -> None:
        super().__init__({})
        self._named = {name: of_name for name, of_name in named.items() if of_name}

    def is_empty(self) -> bool:
        """See `StateView`."""
        return not self._named

    def parts(self) -> Iterable[StateView]:
        """See `StateView`."""
        return map(StateView, self._named.values())

    def count(self) -> int:
        """See `StateView`."""
        first, *others = [*self._named.values()] or [{}]
        return len(first) + sum(len(keys) for place in range(len(others)) for keys in self._new_keys(place + 1, False))

    def slices(self, *, backwards: bool = False) -> Iterator[Pairs]:
        """See `StateView`."""
        places = range(len(self._named))
        for place in reversed(places) if backwards else places:
            for keys in self._new_keys(place, backwards):
                yield [(key, self._values_of(key)) for key in keys]

    def look_up(self, key: Any) -> Iterator[Held]:
        """See `StateView`."""
        if values := self._values_of(key):
            yield Held(values)

    def _new_keys(self, place: int, backwards: bool) -> Iterator[list[Any]]:
        """Yield the keys of one dictionary that are in none before it."""
        *before, own = islice(self._named.values(), place + 1)
        for pairs in slices_of(own, backwards=backwards):
            keys = [key for key, _ in pairs]
            for other in before:
                keys = [key for key in keys if key not in other]
            yield keys

    def _values_of(self, key: Any) -> dict[str, Any]:
        return {name: value for name, of in self._named.items() if (value := of.get(key, ABSENT)) is not ABSENT}


class TimerView(StateView):
    """A dictionary by key from which `timers` reads the timers of a key."""

    has_rows = False

    def __init__(self, by_key: dict[Any, Any], timers: Callable[[Any], Iterable[Due]]) -> None:
        super().__init__(by_key)
        self._timers = timers

    def look_up(self, key: Any) -> Iterator[Due]:
        """See `StateView`."""
        if (stored := dict.get(self.by_key, key, ABSENT)) is not ABSENT:
            yield from [*islice(self._timers(stored), SLICE)]  # the node goes on between two of them


class WithStateViews(_Tabular):
    """A node that holds state by key. A notebook shows it as a table."""

    def _state_views(self) -> Iterable[StateView]:
        """Return all that the node holds by key. This must change nothing, and be quick."""
        raise NotImplementedError

    def _timers_of(self, key: Any) -> Iterable[Due]:
        """Return the timers of a key that the node holds, other than those on views."""
        return ()

    def _waits_without_key(self) -> int:
        """Return how many items wait for the frontier, and are on no view yet."""
        return 0


def state_views_of(node: Any) -> Iterator[StateView]:
    """Yield the views of a node that are not empty; of a node that was gathered from shards, those of all."""
    origin = node._table_origin
    for part in (origin and origin.parts) or (node,):
        try:
            views = part._state_views()
        except AttributeError:  # it has not been opened yet
            continue
        yield from (view for view in views if not view.is_empty())


def rows_of(node: Any, *, backwards: bool = False) -> Iterator[tuple[StateView, Any, Any]]:
    """Yield the view, the key and what is stored for each row of a node's table."""
    views = [view for view in state_views_of(node) if view.has_rows]
    for view in reversed(views) if backwards else views:
        for pairs in view.slices(backwards=backwards):
            for key, stored in pairs:
                yield view, key, stored


def count_rows(node: Any) -> int:
    """Return how many rows the table of a node has."""
    return sum(view.count() for view in state_views_of(node) if view.has_rows)
