"""Let `run["name"]` show results while the run still waits for the one that it replaces.

The earlier run may still be writing, so a sink must not be opened if that could change anything outside it.
"""

from __future__ import annotations

import builtins
import collections
import dis
from collections.abc import Callable, Iterable, Mapping
from contextlib import suppress
from types import CodeType, FunctionType, ModuleType

from streamweave_lab.engine.core.interfaces import NodeSnapshot
from streamweave_lab.engine.core.runners.node import NodeRunner
from streamweave_lab.graph.node import Node, Sink
from streamweave_lab.operators.reduce import TopK
from streamweave_lab.operators.sinks import Collect, Count, Latest

_IN_MEMORY = frozenset(base for kind in (Collect, Count, Latest, TopK) for base in kind.__mro__)
_VALUES = (bool, int, float, str, bytes, type(None))
_MAKERS = (
    *(*_VALUES, super, list, dict, set, tuple),
    *(collections.Counter, collections.OrderedDict, collections.defaultdict, collections.deque),
)
_UNKNOWN = object()


class EarlyResults:
    """The results of a waiting run. Errors of hooks are ignored here: they come again when the run begins."""

    def __init__(self, states: Iterable[NodeRunner]) -> None:
        """Give the sinks their empty results."""
        self._states = tuple(states)
        self._opened: list[NodeRunner] = []
        self._restored: list[tuple[NodeRunner, dict[str, object]]] = []
        """The nodes that show a checkpoint, with the earlier values of the attributes that this has changed."""
        for state in self._states:
            if isinstance(node := state.node, Sink):
                with suppress(Exception):
                    _harmless_part(node, "opened")(node)
                    if _is_harmless(node, "opened"):
                        self._opened.append(state)

    def show(self, kept: Mapping[str, NodeSnapshot]) -> None:
        """Show the results of a checkpoint. The earlier run may write a newer one when it ends."""
        for state in self._states:
            node, saved = state.node, kept.get(state.node.name)
            if saved and saved.state is not None and _is_harmless(node, "opened") and _is_harmless(node, "restore"):
                before = dict(vars(node))
                with suppress(Exception):
                    node.restore(node.brought_up(saved.state, saved.version))
                changed = [name for name, value in vars(node).items() if before.get(name, _UNKNOWN) is not value]
                self._restored.append((state, {name: before.get(name, _UNKNOWN) for name in changed}))

    def hand_over(self) -> None:
        """Prepare the nodes for the beginning of the run. Only those that show a checkpoint are opened again."""
        for state in self._opened:
            state.open = True  # not earlier, because `closed` may write the results somewhere
        for state, before in self._restored:
            for name, value in before.items():  # `opened` does not reset what `__init__` has set
                if value is _UNKNOWN:
                    delattr(state.node, name)
                else:
                    setattr(state.node, name, value)
            state.open = False


def _is_harmless(node: Node, hook: str) -> bool:
    return _harmless_part(node, hook) is getattr(type(node), hook)


def _harmless_part(node: Node, hook: str) -> Callable[..., None]:
    """Return the hook of the most derived class that is known to change nothing but the node, as do all its bases."""
    found: Callable[..., None] = getattr(Node, hook)
    for kind in reversed(type(node).__mro__):
        if hook in vars(kind):
            if kind not in _IN_MEMORY and not _only_assigns(node, vars(kind)[hook], hook):
                break
            found = vars(kind)[hook]
    return found


def _only_assigns(node: Node, method: object, hook: str) -> bool:
    """Return whether a method can reach nothing but plain values, new containers and the same hook of its base."""
    if not isinstance(method, FunctionType) or method.__defaults__ or method.__kwdefaults__:
        return False
    code = method.__code__
    if set(code.co_freevars) - {"__class__"} or any(isinstance(each, CodeType) for each in code.co_consts):
        return False
    value: object = _UNKNOWN
    for step in dis.get_instructions(code):
        if step.opcode not in dis.hasname or step.argval == hook:
            value = _UNKNOWN
            continue
        if step.opname == "STORE_ATTR":
            value = getattr(type(node), step.argval, None)  # a property would run code
        elif step.opname == "LOAD_GLOBAL":
            value = method.__globals__.get(step.argval, vars(builtins).get(step.argval, _UNKNOWN))
        elif step.opname in ("LOAD_ATTR", "LOAD_METHOD"):
            value = vars(value if isinstance(value, ModuleType) else node).get(step.argval, _UNKNOWN)
        else:
            return False
        if type(value) not in (*_VALUES, ModuleType) and not any(value is maker for maker in _MAKERS):
            return False
    return True
