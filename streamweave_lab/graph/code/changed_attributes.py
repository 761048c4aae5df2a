"""Find out from the bytecode of a user's class which of its attributes change while it works.

The engine uses this for nodes that the user has written: to find state that `__init__` has set up and a run would
change, and state that no `snapshot` saves. It is a heuristic that goes by names. These count as changes of `seen`:
`self.seen = …`, `self.seen[key] = …`, `self.seen.add(…)` and `heappush(self.seen, …)`.
"""

from __future__ import annotations

import dis
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from types import CodeType
from typing import Generic
from weakref import WeakKeyDictionary

from streamweave_lab.graph.code.name_uses import NameUses
from streamweave_lab.graph.code.origins import is_package_module
from streamweave_lab.graph.own_names import as_defined

_CONSTRUCTORS = frozenset(("__init__", "__post_init__"))
_LIFECYCLE_HOOKS = frozenset(("opened", "configure", "restore", "finished", "closed"))
"""The methods that begin, configure and end a node. All others are taken to process items."""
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
    """The attributes that the methods which process items set, or change in place."""
    used: frozenset[str]
    """All names that the methods which process items mention. Any call on such an attribute might change it."""


_CACHE: WeakKeyDictionary[type, ChangedAttributes] = WeakKeyDictionary()


def user_classes(kind: type) -> list[type]:
    """Return a class and its bases, the nearest first, without those of this package and `Generic`."""
    return [base for base in kind.__mro__ if base is not Generic and not is_package_module(base.__module__)]


def changed_attributes(kind: type) -> ChangedAttributes:
    """Return what the user's own methods of a class change. Those of this package do not count."""
    if (cached := _CACHE.get(kind)) is not None:
        return cached
    # `as_defined` is `vars` of a class as its body has defined it, without what this package has added.
    members = [
        (name, member)
        for base in user_classes(kind)
        for name, member in as_defined(base).items()
        if name not in _CONSTRUCTORS
    ]
    all_methods = NameUses(member for _, member in members)  # their code, with inner functions and what decorators wrap
    item_methods = NameUses(member for name, member in members if name not in _LIFECYCLE_HOOKS)
    changed = _CACHE[kind] = ChangedAttributes(
        by_any_method=names_changed_by(all_methods),
        by_items=names_changed_by(item_methods),
        used=frozenset(item_methods.names()),
    )
    return changed


def names_changed_by(methods: NameUses) -> frozenset[str]:
    """Return the names of the attributes, of any object, that this code sets or changes in place."""
    return frozenset(name for code in methods.codes() for name in _names_changed_in(code))


def _names_changed_in(code: CodeType) -> Iterator[str]:
    """Yield the names of the attributes that this code sets, or changes in place."""
    instructions = [
        instruction
        for instruction in dis.get_instructions(code)
        if instruction.opname not in ("EXTENDED_ARG", "PUSH_NULL")  # these would shift the look back for `heappush`
    ]
    # Source positions link a change to the attribute that it changes: `self.seen.add` and `self.cards[name] = …` begin
    # at the same line and column as the `self.seen` and `self.cards` in them.
    changing_positions = {
        _source_position(instruction) for instruction in instructions if _changes_its_object(instruction)
    }
    for index, instruction in enumerate(instructions):
        is_changed_in_place = instruction.opname in _LOADS and (
            _source_position(instruction) in changing_positions or _is_passed_to_changing_function(instructions, index)
        )
        if is_changed_in_place or instruction.opname == "STORE_ATTR":
            yield instruction.argval


def _changes_its_object(instruction: dis.Instruction) -> bool:
    return instruction.opname in _STORES or (instruction.opname in _LOADS and instruction.argval in _CHANGING_METHODS)


def _is_passed_to_changing_function(instructions: Sequence[dis.Instruction], index: int) -> bool:
    """Return whether the attribute that is loaded at `index` is the first argument of a function like `heappush`."""
    # For `heappush(self.heap, …)`, the instructions load `heappush`, then `self`, and then `heap`.
    called = instructions[index - 2].argval if index >= 2 else None
    return isinstance(called, str) and called in _CHANGING_FUNCTIONS


def _source_position(instruction: dis.Instruction) -> tuple[int | None, int | None]:
    """Return the line and column at which the source text of an instruction begins."""
    positions = instruction.positions
    return (None, None) if positions is None else (positions.lineno, positions.col_offset)


__all__ = ["ChangedAttributes", "changed_attributes", "names_changed_by", "user_classes"]
