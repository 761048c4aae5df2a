"""Notice state that outlives a run because it is outside its nodes, and warn the next run that begins with it.

Such state is in a callable object, a `partial`, a closure, a global or a class, or in the items of a replayed list. It
belongs to the program, so it is not reset as `first_values.py` resets a node's attributes. Each run and each *trial* (a
trace, a rehearsal, a check) takes a checksum of it at its start and its end. If the two differ, the process remembers
the second. A later run that finds this checksum begins with what the earlier one has left.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from contextlib import contextmanager, suppress
from functools import partial
from sys import getsizeof
from types import BuiltinMethodType, FunctionType, MethodType, MethodWrapperType, ModuleType
from typing import Any, NamedTuple
from weakref import WeakSet, finalize

from streamweave_lab.engine.events.event_log import warn
from streamweave_lab.graph.code.definitions import Definitions, names_assigned_by
from streamweave_lab.graph.code.instructions import closure_of, instructions_of
from streamweave_lab.graph.code.origins import is_package_module, origin_of
from streamweave_lab.graph.copying.imprints import Imprint, is_handle
from streamweave_lab.graph.copying.value_shapes import SCALARS
from streamweave_lab.graph.facts import declared_facts
from streamweave_lab.graph.node import Node, Sink
from streamweave_lab.graph.source import Source
from streamweave_lab.helpers.showing import some_of
from streamweave_lab.operators.deep_copies.originals import MAKE_A_NEW_ITEM

GLANCE = 1_000_000
"""The work of one checksum, which takes about a millisecond. Of a larger value it sees the length and the beginning."""
_WATCHED_ITEMS = 1000
_SMALL_BYTES = 1000
_REMEDY = "reset that before each run, or keep it in a sw.Reduce, or a sw.Step with snapshot(); a cache may stay"

Positions = Mapping[tuple[str, str], int]
"""How many items a node's sources have read. The key is the name of the run or shard, and that of the node."""
_Key = tuple[int, str]
"""The id of a value, or of what has it if the code replaces the value; and its name."""


class _Variable(NamedTuple):
    node: Node
    owner: Any
    """The object whose id is in the key."""
    imprint: Imprint


class _Left(NamedTuple):
    checksum: int
    positions: Positions | None
    """Where the run has ended; None for a trial."""
    owner: Any
    """Kept if it is small and has no weak references, so that no other object gets its id."""


_LEFT: dict[_Key, _Left] = {}
_OPEN: WeakSet[OuterState] = WeakSet()


class OuterState:
    """Watches what these nodes could change outside themselves. Sinks are left out, because that is their job."""

    def __init__(self, nodes: Iterable[Node], code: Definitions | None = None) -> None:
        self._nodes = [node for node in nodes if not isinstance(node, Sink)]
        steps = [node for node in self._nodes if node.inputs]
        self._used = (code or Definitions(steps)).used
        self._assigned = names_assigned_by(each for node in steps for each in self._used[node.name])
        self._at_start = self._look()
        _OPEN.add(self)

    @property
    def names(self) -> set[str]:
        """The nodes that have anything outside themselves that they could change."""
        return {variable.node.name for variable in self._at_start.values()}

    def inherited(self, positions: Positions | None = None) -> Iterator[tuple[str, str]]:
        """Yield the name and a warning for each node that begins with leftovers. A resume gives its `positions`."""
        found = []
        for key, variable in self._at_start.items():
            left = _LEFT.get(key)
            if left is None or left.checksum != variable.imprint.checksum:
                continue
            if positions is None or left.positions is None or _goes_back(variable.node, positions, left.positions):
                found.append(key)
        return self._warnings(found, "an earlier run or trace")

    def end(self, positions: Positions | None) -> None:
        """Remember what has changed. A run gives the `positions` of its nodes, and a trial None."""
        _OPEN.discard(self)
        now = {key: each for key, each in self._look().items() if key in self._at_start}
        changed = [key for key in now if now[key].imprint.checksum != self._at_start[key].imprint.checksum]
        for key in changed:
            _, owner, imprint = now[key]
            has_weak_references = type(owner).__weakrefoffset__ != 0
            if has_weak_references:
                finalize(owner, _LEFT.pop, key, None)
            is_small = imprint.is_complete and not imprint.handles and getsizeof(owner) < _SMALL_BYTES
            _LEFT[key] = _Left(imprint.checksum, positions, owner if is_small and not has_weak_references else None)
        if positions is None:  # a run that is under way has no start at which to warn
            in_use = [key for key in changed if any(key in other._at_start for other in _OPEN)]
            for _, message in self._warnings(in_use, "a trace or rehearsal"):
                warn(f"in a run that is under way, {message}")

    def _warnings(self, keys: list[_Key], by: str) -> Iterator[tuple[str, str]]:
        for node in self._nodes:
            if names := [key[1] for key in keys if self._at_start[key].node is node]:
                remedy = _REMEDY if node.inputs else f"make the list again, and {MAKE_A_NEW_ITEM}"
                yield node.name, f"{node.name} works with the state that {by} has left in {some_of(names)}; {remedy}"

    def _look(self) -> dict[_Key, _Variable]:
        variables = {}
        for node in self._nodes:
            with suppress(Exception):  # a proxy may fail at any access, which must not harm the run
                for owner, name, value in self._variables(node):
                    imprint = Imprint(value, max_work=GLANCE, is_opaque=_is_opaque)
                    variables[id(owner), name] = _Variable(node, owner, imprint)
        return variables

    def _variables(self, node: Node) -> Iterator[tuple[Any, str, Any]]:
        """Yield the owner, the name and the value of each variable that the node's code could change."""
        facts = declared_facts(node)
        if isinstance(node, Source) and type(items := facts.contents()) in (list, tuple):
            yield items, "its items", [item for item in items[:_WATCHED_ITEMS] if type(item) not in SCALARS]
        if not node.inputs:
            return
        positional, keywords = node._arguments
        functions = filter(callable, (*positional, *keywords.values(), *facts.functions))
        code = (definition.subject for definition in self._used[node.name][1:])
        for holder, name, value in (each for subject in (*functions, *code) for each in _held_by(subject)):
            is_replaced = name.rpartition(".")[2] in self._assigned
            if not name.endswith("__") and not _is_opaque(type(value)) and (is_replaced or type(value) not in SCALARS):
                yield holder if is_replaced else value, name, value


@contextmanager
def watching_trial(nodes: Iterable[Node]) -> Iterator[OuterState]:
    """Watch nodes while they work outside a run."""
    state = OuterState(nodes)
    try:
        yield state
    finally:
        state.end(None)


def _goes_back(node: Node, start: Positions, end: Positions) -> bool:
    """Return whether a resume from `start` gives a node items again that it had until `end`."""
    return any(name == node.name and items < end.get((run, name), 0) for (run, name), items in start.items())


def _held_by(subject: Any) -> list[tuple[Any, str, Any]]:
    """Return the variables of a function, a class or a callable object: what has each, its name and its value."""
    if isinstance(subject, MethodType | BuiltinMethodType | MethodWrapperType):
        subject = subject.__self__
    if isinstance(subject, partial):
        arguments = [*enumerate(subject.args, start=1), *subject.keywords.items()]
        return [*_held_by(subject.func), *((subject, f"the argument {name}", value) for name, value in arguments)]
    kind = subject if isinstance(subject, type | FunctionType) else type(subject)
    is_users = origin_of(kind.__module__) == "user" and not is_package_module(str(kind.__module__))
    if not is_users or not hasattr(subject, "__dict__"):
        return [(subject, f"its {kind.__name__}", subject)]
    held = [(subject, f"{kind.__name__}.{name}", value) for name, value in vars(subject).items()]
    if isinstance(subject, FunctionType):
        code, namespace = subject.__code__, subject.__globals__
        cells = dict(zip(code.co_freevars, subject.__closure__ or (), strict=True))
        defaults = (subject.__defaults__, subject.__kwdefaults__)
        held += [(cells[name], name, value) for name, value in closure_of(subject).items()]
        held += [(namespace, name, namespace[name]) for name in instructions_of(code).globals if name in namespace]
        held += [(subject, f"the defaults of {kind.__name__}", each) for each in defaults]
    return held


def _is_opaque(kind: Any) -> bool:
    """Return whether the objects of a class are not looked into. A library's may be huge, or have caches."""
    is_of_library = origin_of(kind.__module__) == "installed" and not kind.__module__.startswith("numpy")
    return is_of_library or kind in (FunctionType, ModuleType) or is_handle(kind)
