"""Find the functions and classes of a graph that a notebook has defined again with other code.

An edit can have two effects, and the user is told which:

- A node holds the function object that it was given. If a cell defines that name again, the node is *outdated*: it
  still uses the old code.
- A function looks up its helpers by their global names at each call. If a cell defines a helper again, the edit is
  *effective* at once, in the middle of the run.

`warn_of_old_code` checks for the first before a start. `CodeEdits` checks a working run for both, after each cell. Both
use `Definitions`, which lists all code that each node uses; a `Definition` describes one function or class, its
`subject`. Its `code` is the code object that a function had when it was read, and None for a class. A `GlobalLookup` is
a global name that the code uses, with its namespace and the value that it had then.
"""

from __future__ import annotations

import sys
import warnings
from collections.abc import Collection, Iterable, Sequence
from contextlib import suppress
from types import FunctionType
from typing import Any, NamedTuple
from weakref import WeakKeyDictionary

from streamweave_lab.graph.code.definitions import Definitions, has_code
from streamweave_lab.graph.code.instructions import instructions_of, with_inner
from streamweave_lab.graph.code.read_definition import Definition, GlobalLookup
from streamweave_lab.graph.node import Node
from streamweave_lab.helpers.platforms.hosts import running_shell

STILL_OLD = "this run still uses the old code"

_NAMES_OF_LAMBDAS: WeakKeyDictionary[FunctionType, str] = WeakKeyDictionary()
"""The global name under which a lambda was first seen. Unlike other functions, it does not know its name."""


class _Home(NamedTuple):
    """Where a function or class was defined: the globals of its module, and its name there.

    For a method or an inner function, `name` is that of the outermost class or function around it.
    """

    namespace: dict[str, Any]
    name: str


def warn_of_old_code(graph: str, nodes: Sequence[Node]) -> None:
    """Warn if a graph was drawn before a cell edited its code. Outside IPython this does nothing."""
    if running_shell() is None:
        return
    outdated = {node: names for node, names in _outdated_names(Definitions(nodes)).items() if names}
    if not outdated:
        return
    edited = _edited_phrase(name for names in outdated.values() for name in names)
    old = f"{_join_with_and(outdated)} still {'uses' if len(outdated) == 1 else 'use'} the old code"
    remedy = "run the cells that make these nodes and draw the graph again"
    with suppress(RuntimeWarning):  # where warnings are errors, the graph still starts
        message = f"graph {graph!r}: {edited} after the graph was drawn, so {old}; {remedy}"
        # Unlike `warnings.warn`, this does not remember the warning, so it is shown at each start.
        warnings.warn_explicit(message, RuntimeWarning, "streamweave_lab", 0)


class CodeEdits:
    """The code of a run as it was at the start, to compare it after each cell.

    `copied` names the nodes whose functions work in other processes, which no edit reaches.
    """

    def __init__(self, nodes: Iterable[Node], copied: Collection[str]) -> None:
        self._nodes = list(nodes)
        self._nodes_elsewhere = copied
        self._code_at_start = Definitions(self._nodes)
        self._outdated_at_start = _outdated_names(self._code_at_start)
        self._fingerprints_at_start = {
            id(lookup): self._code_at_start.fingerprint_of(lookup.value)
            for lookup in self._code_at_start.global_lookups()
        }
        """By the `id` of a lookup: the fingerprint of the code that its name stood for at the start."""
        self._replaced_classes: set[type] = set()
        """The classes that `newly_replaced_classes` has returned already."""
        self.sentences: dict[str, str] = {}
        """The message for each affected node, as of the last `compare`.

        The dict is replaced as a whole, so any thread may read it.
        """
        self.with_old_code: tuple[str, ...] = ()
        """The nodes that still run the code from before an edit."""

    def compare(self) -> None:
        """Compare the present code with that at the start, and update `sentences`."""
        now = Definitions(self._nodes)
        outdated = _outdated_names(now)
        replaced = {id(lookup) for lookup in self._code_at_start.global_lookups() if self._is_replaced(lookup, now)}
        sentences = {}
        for node, used in self._code_at_start.used.items():
            effective = [lookup.name for each in used for lookup in each.global_lookups if id(lookup) in replaced]
            effective += [each.subject.__name__ for each in used if _is_patched(each)]
            if message := self._sentence(node, outdated[node], effective):
                sentences[node] = message
        self.sentences = sentences
        self.with_old_code = tuple(node for node in sentences if outdated[node] or node in self._nodes_elsewhere)

    def in_use(self, node: str) -> Definitions:
        """Return where to read the code that a node executes. Other processes still have that of the start."""
        return self._code_at_start if node in self._nodes_elsewhere else Definitions()

    def newly_replaced_classes(self) -> set[type]:
        """Return the old classes whose global names now stand for something else. Each is returned only once."""
        replaced = {
            value
            for namespace, name, value in self._code_at_start.global_lookups()
            if isinstance(value, type) and namespace.get(name, value) is not value
        }
        replaced -= self._replaced_classes
        self._replaced_classes |= replaced
        return replaced

    def _is_replaced(self, lookup: GlobalLookup, now: Definitions) -> bool:
        """Return whether a global name stands for other code now than at the start."""
        value = lookup.namespace.get(lookup.name, lookup.value)
        if value is lookup.value or not has_code(value):
            return False
        return now.fingerprint_of(value) != self._fingerprints_at_start[id(lookup)]

    def _sentence(self, node: str, outdated: list[str], effective: list[str]) -> str:
        """Return the message about a node, given the names of its edited code; "" if there are none."""
        if node in self._nodes_elsewhere:
            outdated, effective = [*outdated, *effective], []
        parts = []
        if earlier := [name for name in outdated if name in self._outdated_at_start[node]]:
            parts.append(f"{_edited_phrase(earlier)} after the graph was drawn")
        if later := [name for name in outdated if name not in earlier]:
            parts.append(f"{_edited_phrase(later)} since the start")
        if parts:
            parts.append(STILL_OLD)
        if effective:
            parts.append(
                f"{_edited_phrase(effective)} since the start; that took effect at once, in the middle of this run"
            )
        return "; ".join(parts)


def _is_patched(definition: Definition) -> bool:
    """Return whether a function itself has got other code, as IPython's autoreload gives it."""
    if definition.code is None:
        return False
    return instructions_of(definition.subject.__code__).digest != instructions_of(definition.code).digest


def _outdated_names(code: Definitions) -> dict[str, list[str]]:
    """Return for each node the global names that now stand for other code than the node has."""
    name_by_outdated: dict[Definition, str] = {}
    for definition in {each for used in code.used.values() for each in used}:
        home = _home_of(definition)
        if home is not None and _is_outdated(definition, home, code):
            name_by_outdated[definition] = home.name
    return {
        node: list(dict.fromkeys(name_by_outdated[each] for each in used if each in name_by_outdated))
        for node, used in code.used.items()
    }


def _is_outdated(old: Definition, home: _Home, code: Definitions) -> bool:
    """Return whether the name under which `old` was defined now stands for an edited version of it."""
    value = home.namespace.get(home.name)
    if value is old.subject or not has_code(value):
        return False
    # The present versions: what the name stands for now, with its methods and inner functions.
    current = [each for each in code.reachable_from(value, follow_globals=False) if _is_defined_as(each, home.name)]
    if not current:
        return False  # the name has another use now
    if old in code.reachable_from(value):
        return False  # the new code builds on the old, as a wrapper does
    if _cell_file(old) is not None and _cell_file(old) in map(_cell_file, current):
        return False  # one cell has used the name for several nodes, as a loop does
    if old.code is not None and ".<locals>." in old.code.co_qualname:
        # An inner function gets its closure from a call, so only its bytecode can be compared with the new version.
        inner_codes = (part for each in current if each.code is not None for part in with_inner(each.code))
        return instructions_of(old.code).digest not in {instructions_of(part).digest for part in inner_codes}
    if old.code is None and ".<locals>." in old.subject.__qualname__:
        return False  # a class inside a function; its methods are compared one by one, as inner functions
    # The values of variables that the code assigns to are state, so a change in them is no edit.
    state_names = code.assigned_names.union(*(each.assigned_names for each in current))
    return old.digest(state_names) not in {each.digest(state_names) for each in current}


def _home_of(definition: Definition) -> _Home | None:
    """Return where a function or class was defined; None for other subjects, such as a node."""
    subject = definition.subject
    if isinstance(subject, type):
        namespace = getattr(sys.modules.get(subject.__module__), "__dict__", {})
        return _Home(namespace, subject.__qualname__.partition(".")[0])
    if definition.code is None:
        return None
    name = definition.code.co_qualname.partition(".")[0]
    if name == "<lambda>":
        name = _name_of_lambda(subject)
    return _Home(subject.__globals__, name)


def _name_of_lambda(function: FunctionType) -> str:
    """Return the first public global name that a lambda had when it was first seen; "" if it had none."""
    if function not in _NAMES_OF_LAMBDAS:
        names = (name for name, value in function.__globals__.copy().items() if value is function)
        _NAMES_OF_LAMBDAS[function] = next((name for name in names if not name.startswith("_")), "")
    return _NAMES_OF_LAMBDAS[function]


def _is_defined_as(definition: Definition, name: str) -> bool:
    """Return whether a function or class was defined under this global name, or inside what has that name."""
    home = _home_of(definition)
    return home is not None and home.name == name


def _cell_file(definition: Definition) -> str | None:
    """Return the file name of a function from a cell. IPython makes that name from the text of the cell."""
    if definition.code is None or definition.subject.__globals__.get("__name__") != "__main__":
        return None
    return definition.code.co_filename


def _edited_phrase(names: Iterable[str]) -> str:
    distinct = dict.fromkeys(names)
    return f"{_join_with_and(distinct)} {'was' if len(distinct) == 1 else 'were'} edited"


def _join_with_and(names: Iterable[str]) -> str:
    *others, last = names
    return f"{', '.join(others)} and {last}" if others else last
