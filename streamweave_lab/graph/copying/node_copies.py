"""Make nodes that are like given ones, but share no state with them, for `Part.copy`.

`deepcopy` would share what a closure holds, and would fail at a lock or a connection. So the nodes are pickled and
loaded at once, with rules for both. The pickle never leaves this module. It refers to shared objects by their ids.
"""

from __future__ import annotations

import sys
from collections.abc import AsyncIterator, Iterable, Iterator, Mapping
from copy import deepcopy
from functools import WRAPPER_ASSIGNMENTS, lru_cache
from io import BytesIO
from itertools import count
from pickle import HIGHEST_PROTOCOL, Pickler, Unpickler
from types import (
    AsyncGeneratorType,
    BuiltinMethodType,
    CellType,
    FunctionType,
    GeneratorType,
    MappingProxyType,
    MethodType,
    ModuleType,
)
from typing import Any

from streamweave_lab.errors import GraphError
from streamweave_lab.graph.code.origins import MODULE_PREFIX
from streamweave_lab.graph.copying.first_values import with_first_values
from streamweave_lab.graph.copying.imprints import is_handle, recipe_of
from streamweave_lab.graph.copying.ownership import parts_of
from streamweave_lab.graph.copying.value_shapes import SCALARS
from streamweave_lab.graph.facts import declared_facts
from streamweave_lab.graph.fields.expressions import Expression
from streamweave_lab.graph.fields.picking import expression_of
from streamweave_lab.graph.graph import Graph
from streamweave_lab.graph.node import Node, Sink, role_of
from streamweave_lab.graph.source import Source

_MODULES_OF_NODES = tuple(MODULE_PREFIX + name for name in ("graph.", "operators.", "connector"))
"""Objects from here belong to their node. Other objects of this package, such as runs and stores, are handles."""
_FUNCTION_STATE = ("__defaults__", "__kwdefaults__", "__dict__")


def copy_nodes(
    owner: str, nodes: Iterable[Node], prefix: str, replaced: Mapping[Node, Node], share: Iterable[object]
) -> dict[Node, Node]:
    """Return for each node its replacement, or else a copy with `prefix` before its name.

    Raises: GraphError, which begins with `owner`, if a node cannot be copied.
    """
    originals = [node for node in nodes if node not in replaced]
    shared = [*share, *(value for node in originals if role_of(node) != "step" for value in _outside_of(node))]
    ready = {id(value): value for value in shared} | {id(old): new for old, new in replaced.items()}
    copier = _Copier(originals, ready)
    copies = dict(replaced)
    for node in originals:
        name = prefix + node.name
        remedy = f'give the copy its own with replace={{"{node.name}": {node.kind}("{name}", …)}}'
        if reason := _why_only_one(node):
            raise GraphError(f"{owner}: {node!r} cannot be copied, because {reason}; {remedy}, or keep it outside")
        try:
            copies[node] = copier.copy(node)
        except Exception as error:  # the hooks of a user's class may raise anything
            raise GraphError(
                f"{owner}: {node!r} holds a value that cannot be copied ({error}); list that in share=, or {remedy}"
            ) from error
        copies[node]._become_copy(name)
    return copies


def _why_only_one(node: Node) -> str | None:
    """Return why a node and its copy would disturb each other; None if they would not."""
    facts = declared_facts(node)
    if isinstance(node, Sink) and getattr(node, "_acts_on_commits", False):
        return "both would write to the same place"
    if facts.is_live:
        return "both would read the same live stream"
    if facts.reads_pipe() or (not node.inputs and isinstance(facts.contents(), Iterator | AsyncIterator)):
        return "its items can be read only once"
    return None


def _outside_of(node: Node) -> list[object]:
    """Return what a source or sink was given to read or to write, such as the list in `ForEach("x", rows.append)`."""
    positional, keywords = node._arguments
    given = [each for each in (*positional, *keywords.values()) if not isinstance(each, Iterator) or node.inputs]
    if not node.inputs:
        return [*given, declared_facts(node).contents()]
    # A step that reads what the sink writes must go on seeing it.
    cells = [cell for each in given if isinstance(each, FunctionType) for cell in each.__closure__ or ()]
    return [*given, *parts_of([*given, *cells]).values()]


class _Copier(Pickler):
    """Copies `nodes` one by one. What they share, their copies share. `ready` has substitutes for objects, by id."""

    def __init__(self, nodes: Iterable[Node], ready: dict[int, Any]) -> None:
        self._buffer = BytesIO()
        super().__init__(self._buffer, HIGHEST_PROTOCOL)
        self._loader = _CopyLoader(self._buffer)
        self._ready = self._loader.ready = ready
        self._node_ids = {*map(id, nodes)}
        self._originals: list[object] = []
        """Keeps the objects that have substitutes alive, so that no other object gets their ids."""

    def copy(self, node: Node) -> Any:
        start = self._buffer.tell()
        self.dump(node)
        self._buffer.seek(start)
        return self._loader.load()

    def persistent_id(self, value: Any) -> int | None:
        """Return the key of a value's substitute; None if pickle is to take the value apart."""
        if type(value) in SCALARS or id(value) in self._node_ids:
            return None
        if id(value) not in self._ready:
            if _is_shared(value):
                self._ready[id(value)] = value
            elif hasattr(type(value), "__deepcopy__"):
                self._ready[id(value)] = deepcopy(value)
                self._originals.append(value)
            else:
                return None
        return id(value)

    def reducer_override(self, value: Any) -> Any:
        """Return how to rebuild nodes, counters, and the kinds of code that can hold state."""
        if isinstance(value, Node):
            return with_first_values(value).__reduce_ex__(HIGHEST_PROTOCOL)
        if isinstance(value, MethodType):
            return MethodType, (value.__func__, value.__self__)
        if isinstance(value, FunctionType):
            original = [value]  # the function itself cannot be both copied and shared
            self._ready[id(original)] = original
            state = {name: getattr(value, name) for name in _FUNCTION_STATE}
            return _function_like, (original, value.__closure__), state, None, None, _set_attributes
        if isinstance(value, CellType):
            try:
                return CellType, (), {"cell_contents": value.cell_contents}, None, None, _set_attributes
            except ValueError:  # the variable gets its value later, and the copy must see that
                unset = [value]
                self._ready[id(unset)] = unset
                return list.pop, (unset,)
        return recipe_of(value) if type(value) is count else NotImplemented


class _CopyLoader(Unpickler):
    ready: dict[int, Any]

    def persistent_load(self, key: int) -> Any:
        return self.ready[key]


def _is_shared(value: Any) -> bool:
    """Return whether a copy of a node has this very value."""
    kind: Any = type(value)
    if kind not in (FunctionType, MethodType, BuiltinMethodType):
        return _is_shared_class(kind)
    holder = getattr(value, "__self__", None)
    module = sys.modules.get(getattr(value, "__module__", None) or type(holder).__module__)
    if getattr(module, "__dict__", {}).get(getattr(value, "__name__", "")) is value:  # a global, as `random.random` is
        return True
    if kind is FunctionType:
        can_hold_state = value.__closure__ or any(getattr(value, name) for name in _FUNCTION_STATE)
        return not can_hold_state or expression_of(value) is not None
    return holder is None or isinstance(holder, ModuleType)


@lru_cache(maxsize=1024)
def _is_shared_class(kind: Any) -> bool:
    if kind in (GeneratorType, AsyncGeneratorType):
        return False  # two nodes would each get some of its items, so pickle's refusal is right
    # The sources and sinks that come here are outside the part, as a Queue is to which a step puts items.
    if issubclass(kind, type | ModuleType | MappingProxyType | Expression | Graph | Source | Sink):
        return True
    belongs_to_node = any(str(base.__module__).startswith(_MODULES_OF_NODES) for base in kind.__mro__)
    return not belongs_to_node and is_handle(kind)


def _function_like(original: list[FunctionType], closure: tuple[CellType, ...] | None) -> FunctionType:
    (model,) = original
    function = FunctionType(model.__code__, model.__globals__, closure=closure)
    _set_attributes(function, {name: getattr(model, name) for name in WRAPPER_ASSIGNMENTS})
    return function


def _set_attributes(target: object, values: Mapping[str, object]) -> None:
    for name, value in values.items():
        setattr(target, name, value)
