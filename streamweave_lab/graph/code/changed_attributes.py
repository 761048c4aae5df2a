"""Find out from the code of a user's class which of its attributes change while it works."""

from __future__ import annotations

import dis
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from types import CodeType
from weakref import WeakKeyDictionary

from streamweave_lab.graph.code.name_uses import NameUses
from streamweave_lab.graph.own_names import as_defined

_PACKAGE = __name__.partition(".")[0] + "."
_MAKING = frozenset(("__init__", "__post_init__"))
_BESIDE_THE_ITEMS = frozenset(("opened", "configure", "restore", "finished", "closed"))
_ADDING = frozenset(("add", "append", "appendleft", "extend", "extendleft", "insert", "setdefault", "update"))
_REMOVING = frozenset(("clear", "difference_update", "discard", "pop", "popitem", "popleft", "remove", "subtract"))
_CHANGING_METHODS = _ADDING | _REMOVING | {"intersection_update", "move_to_end", "reverse", "rotate", "sort"}
_CHANGING_FUNCTIONS = frozenset(("heappush", "heappop", "heappushpop", "heapreplace", "insort", "insort_left"))
_STORES = frozenset(("STORE_SUBSCR", "DELETE_SUBSCR", "STORE_SLICE", "STORE_ATTR"))
_LOADS = frozenset(("LOAD_ATTR", "LOAD_METHOD"))


@dataclass(frozen=True)
class ChangedAttributes:
    """What the methods of a class do with the attributes of its objects."""

    by_any_method: frozenset[str]
    """The attributes that a method other than `__init__` sets, or changes in place."""
    by_items: frozenset[str]
    """The same, without the methods that begin, configure and end a node."""
    used: frozenset[str]
    """The attributes that the methods for items read, and whose own methods they may call."""


_FOUND: WeakKeyDictionary[type, ChangedAttributes] = WeakKeyDictionary()


def changed_attributes(kind: type) -> ChangedAttributes:
    """Return what the user's own methods of a class change. Those of this package do not count."""
    if (found := _FOUND.get(kind)) is None:
        theirs = [base for base in kind.__mro__ if not base.__module__.startswith(_PACKAGE)]
        members = [each for base in theirs for each in as_defined(base).items() if each[0] not in _MAKING]
        all_methods = NameUses(member for _, member in members)
        for_items = NameUses(member for name, member in members if name not in _BESIDE_THE_ITEMS)
        found = ChangedAttributes(_changed_by(all_methods), _changed_by(for_items), frozenset(for_items.names()))
        _FOUND[kind] = found
    return found


def _changed_by(methods: NameUses) -> frozenset[str]:
    return frozenset(name for code in methods.codes() for name in _changed_in(code))


def _changed_in(code: CodeType) -> Iterator[str]:
    steps = [step for step in dis.get_instructions(code) if step.opname not in ("EXTENDED_ARG", "PUSH_NULL")]
    # `self.seen.add` and `self.cards[name] = …` begin at the same column as the `self.seen` and `self.cards` in them.
    changing = {_beginning(step) for step in steps if _changes_its_object(step)}
    for at, step in enumerate(steps):
        is_changed_in_place = step.opname in _LOADS and (_beginning(step) in changing or _is_handed_on(steps, at))
        if is_changed_in_place or step.opname == "STORE_ATTR":
            yield step.argval


def _changes_its_object(step: dis.Instruction) -> bool:
    return step.opname in _STORES or (step.opname in _LOADS and step.argval in _CHANGING_METHODS)


def _is_handed_on(steps: Sequence[dis.Instruction], at: int) -> bool:
    """Return whether the value that is loaded `at` a step goes to a function such as `heappush`."""
    called = steps[at - 2].argval if at >= 2 else None
    return isinstance(called, str) and called in _CHANGING_FUNCTIONS


def _beginning(step: dis.Instruction) -> tuple[int | None, int | None]:
    place = step.positions
    return (None, None) if place is None else (place.lineno, place.col_offset)


__all__ = ["ChangedAttributes", "changed_attributes"]
