"""Find the functions and classes of a graph that a notebook has defined again with other code."""

from __future__ import annotations

import sys
import warnings
from collections.abc import Collection, Iterable, Sequence
from contextlib import suppress
from types import FunctionType
from typing import Any
from weakref import WeakKeyDictionary

from streamweave_lab.graph.code.definitions import Definition, Definitions, Lookup
from streamweave_lab.graph.code.instructions import instructions_of, with_inner
from streamweave_lab.graph.node import Node
from streamweave_lab.tracebacks.debugger import running_shell

STILL_OLD = "this run still uses the old code"

_NAMES_OF_LAMBDAS: WeakKeyDictionary[FunctionType, str] = WeakKeyDictionary()
"""The global name under which a lambda was first seen. Unlike other functions, it does not know its name."""


def warn_of_old_code(graph: str, nodes: Sequence[Node]) -> None:
    """Warn if a graph was drawn before a cell edited its code. Outside IPython this does nothing."""
    if running_shell() is None:
        return
    outdated = {node: names for node, names in _outdated(Definitions(nodes)).items() if names}
    if not outdated:
        return
    edited = _were_edited(name for names in outdated.values() for name in names)
    old = f"{_listed(outdated)} still {'uses' if len(outdated) == 1 else 'use'} the old code"
    remedy = "run the cells that make these nodes and draw the graph again"
    with suppress(RuntimeWarning):  # where warnings are errors, the graph still starts
        said = f"graph {graph!r}: {edited} after the graph was drawn, so {old}; {remedy}"
        warnings.warn_explicit(said, RuntimeWarning, "streamweave_lab", 0)  # without a registry, at each start


class Edits:
    """The code of a run as it is now, to compare it after each cell.

    The functions of the `copied` nodes work in other processes, which no edit reaches.
    """

    def __init__(self, nodes: Iterable[Node], copied: Collection[str]) -> None:
        self._nodes, self._copied = list(nodes), copied
        self._first = Definitions(self._nodes)
        self._before_the_start = _outdated(self._first)
        self._marks = {id(lookup): self._first.mark_of(lookup.value) for lookup in self._first.lookups()}
        self._replaced_classes: set[type] = set()
        self.sentences: dict[str, str] = {}
        """By node, as of the last `compare`. It is replaced as a whole, so any thread may read it."""

    def compare(self) -> None:
        """Bring `sentences` up to date."""
        now = Definitions(self._nodes)
        outdated = _outdated(now)
        replaced = {id(lookup) for lookup in self._first.lookups() if self._is_replaced(lookup, now)}
        sentences = {}
        for node, used in self._first.used.items():
            acting = [lookup.name for each in used for lookup in each.lookups if id(lookup) in replaced]
            acting += [each.subject.__name__ for each in used if _is_patched(each)]
            if said := self._sentence(node, outdated[node], acting):
                sentences[node] = said
        self.sentences = sentences

    def newly_replaced_classes(self) -> set[type]:
        """Return the classes that the code looks up by a name which has got another class since the last call."""
        replaced = set()
        for names, name, value in self._first.lookups():
            if isinstance(value, type) and names.get(name, value) is not value:
                replaced.add(value)
        replaced -= self._replaced_classes
        self._replaced_classes |= replaced
        return replaced

    def _is_replaced(self, lookup: Lookup, now: Definitions) -> bool:
        value = lookup.names.get(lookup.name, lookup.value)
        if value is lookup.value or not now.has_code(value):
            return False
        return now.mark_of(value) != self._marks[id(lookup)]

    def _sentence(self, node: str, outdated: list[str], acting: list[str]) -> str:
        if node in self._copied:
            outdated, acting = [*outdated, *acting], []
        parts = []
        if earlier := [name for name in outdated if name in self._before_the_start[node]]:
            parts.append(f"{_were_edited(earlier)} after the graph was drawn")
        if later := [name for name in outdated if name not in earlier]:
            parts.append(f"{_were_edited(later)} since the start")
        if parts:
            parts.append(STILL_OLD)
        if acting:
            parts.append(f"{_were_edited(acting)} since the start; that took effect at once, in the middle of this run")
        return "; ".join(parts)


def _is_patched(definition: Definition) -> bool:
    """Return whether a function itself has got other code, as IPython's autoreload gives it."""
    if definition.code is None:
        return False
    return instructions_of(definition.subject.__code__).digest != instructions_of(definition.code).digest


def _outdated(code: Definitions) -> dict[str, list[str]]:
    """Return for each node the global names that stand for other code than the node has."""
    everything = {each for used in code.used.values() for each in used}
    names = {each: home[1] for each in everything if (home := _home(each)) and _is_outdated(each, *home, code)}
    return {node: [*dict.fromkeys(names[each] for each in used if each in names)] for node, used in code.used.items()}


def _is_outdated(old: Definition, names: dict[str, Any], name: str, code: Definitions) -> bool:
    value = names.get(name)
    if value is old.subject or not code.has_code(value):
        return False
    today = [each for each in code.reached(value, by_name=False) if _is_defined_as(each, name)]
    if not today or old in code.reached(value):  # the name has another use now, or the new code builds on the old
        return False
    if _cell(old) is not None and _cell(old) in map(_cell, today):
        return False  # one cell has used the name for several nodes, as a loop does
    if old.code is not None and ".<locals>." in old.code.co_qualname:  # its closure comes from a call
        inner = (part for each in today if each.code is not None for part in with_inner(each.code))
        return instructions_of(old.code).digest not in {instructions_of(part).digest for part in inner}
    if old.code is None and ".<locals>." in old.subject.__qualname__:  # its methods are compared
        return False
    changing = code.changing.union(*(each.writes for each in today))
    return old.digest(changing) not in {each.digest(changing) for each in today}


def _home(definition: Definition) -> tuple[dict[str, Any], str] | None:
    """Return the global names among which a function or class was defined, and the one that it is part of."""
    subject = definition.subject
    if isinstance(subject, type):
        return getattr(sys.modules.get(subject.__module__), "__dict__", {}), subject.__qualname__.partition(".")[0]
    if definition.code is None:
        return None
    name = definition.code.co_qualname.partition(".")[0]
    return subject.__globals__, _name_of_lambda(subject) if name == "<lambda>" else name


def _name_of_lambda(function: FunctionType) -> str:
    if function not in _NAMES_OF_LAMBDAS:
        names = (name for name, value in list(function.__globals__.items()) if value is function)
        _NAMES_OF_LAMBDAS[function] = next((name for name in names if not name.startswith("_")), "")
    return _NAMES_OF_LAMBDAS[function]


def _is_defined_as(definition: Definition, name: str) -> bool:
    home = _home(definition)
    return home is not None and home[1] == name


def _cell(definition: Definition) -> str | None:
    """Return the file name of a function from a cell. IPython makes that name from the text of the cell."""
    if definition.code is None or definition.subject.__globals__.get("__name__") != "__main__":
        return None
    return definition.code.co_filename


def _were_edited(names: Iterable[str]) -> str:
    different = dict.fromkeys(names)
    return f"{_listed(different)} {'was' if len(different) == 1 else 'were'} edited"


def _listed(names: Iterable[str]) -> str:
    *others, last = names
    return f"{', '.join(others)} and {last}" if others else last
