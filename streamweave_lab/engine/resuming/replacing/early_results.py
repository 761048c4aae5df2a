"""A new run may have to wait for its store or for an earlier run. This module makes its results readable meanwhile.

A sink such as Collect creates its list of results in its hook `opened`, and gets saved ones in its hook `restore`. A
cell may ask for them right after `start()`, so these hooks are called early. But the earlier run may still be writing,
so a hook must be *harmless*: it may change nothing but the node itself, and open no file, for example.

The hooks of the built-in in-memory sinks are harmless. For a user's class, the bytecode of the hook decides.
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
from streamweave_lab.operators.sinks import Collect, Count, Latest
from streamweave_lab.operators.top_k import TopK

_HARMLESS_CLASSES = frozenset(base for cls in (Collect, Count, Latest, TopK) for base in cls.__mro__)
_PLAIN_TYPES = (bool, int, float, str, bytes, type(None))
_HARMLESS_CALLABLES = (
    *_PLAIN_TYPES,
    super,
    list,
    dict,
    set,
    tuple,
    collections.Counter,
    collections.OrderedDict,
    collections.defaultdict,
    collections.deque,
)
_UNKNOWN = object()
"""Stands for a value that is missing or cannot be known."""


class EarlyResults:
    """The results of a waiting run. Errors of hooks are ignored here: they come again when the run begins."""

    def __init__(self, runners: Iterable[NodeRunner]) -> None:
        """Give the sinks their empty results."""
        self._runners = tuple(runners)
        self._opened: list[NodeRunner] = []
        """The sinks whose whole hook `opened` has run, and need not run again."""
        self._restored: list[tuple[NodeRunner, dict[str, object]]] = []
        """The nodes that show a checkpoint, with the earlier values of the attributes that this has changed."""
        for runner in self._runners:
            node = runner.node
            if isinstance(node, Sink) and not runner.open:  # a run may wait for an earlier one, and then for its store
                with suppress(Exception):
                    _nearest_harmless_hook(node, "opened")(node)  # perhaps only that of a base class
                    if _is_harmless(node, "opened"):
                        self._opened.append(runner)

    def show(self, kept: Mapping[str, NodeSnapshot]) -> None:
        """Restore the snapshots in `kept`, by node name. This is only for show: the earlier run may save newer ones."""
        for runner in self._runners:
            node, saved = runner.node, kept.get(runner.node.name)
            if not saved or saved.state is None:
                continue
            if _is_harmless(node, "opened") and _is_harmless(node, "restore"):
                before = dict(vars(node))
                with suppress(Exception):
                    migrated = node.brought_up(saved.state, saved.version)  # to the node's present version of state
                    node.restore(migrated)
                changed = [name for name, value in vars(node).items() if before.get(name, _UNKNOWN) is not value]
                self._restored.append((runner, {name: before.get(name, _UNKNOWN) for name in changed}))

    def prepare_for_begin(self) -> None:
        """Undo `show`, so that those nodes are opened again when the run begins. The other opened sinks stay open."""
        for runner in self._opened:
            # Only now, because a node that counts as open is closed at a failure, and may then write its results.
            runner.count_as_open()
        for runner, before in self._restored:
            for name, value in before.items():  # `opened` does not reset what `__init__` has set
                if value is _UNKNOWN:
                    delattr(runner.node, name)
                else:
                    setattr(runner.node, name, value)
            runner.count_as_closed()  # so the run calls `opened`


def _is_harmless(node: Node, hook: str) -> bool:
    """Return whether the node's method with the name `hook` is harmless, together with those of its bases."""
    return _nearest_harmless_hook(node, hook) is getattr(type(node), hook)


def _nearest_harmless_hook(node: Node, hook: str) -> Callable[..., None]:
    """Go from the node's bases towards its own class, and return the last version of `hook` before a doubtful one."""
    harmless_hook: Callable[..., None] = getattr(Node, hook)
    for cls in reversed(type(node).__mro__):
        if hook in vars(cls):
            if cls not in _HARMLESS_CLASSES and not _only_assigns(node, vars(cls)[hook], hook):
                break
            harmless_hook = vars(cls)[hook]
    return harmless_hook


def _only_assigns(node: Node, method: object, hook: str) -> bool:
    """Return whether a method can reach nothing but plain values, new containers and the same hook of its base.

    So it may look like `super().opened(); self.seen = set()`. Every name in its bytecode is resolved and checked.
    """
    if not isinstance(method, FunctionType) or method.__defaults__ or method.__kwdefaults__:
        return False
    code = method.__code__
    uses_closure = bool(set(code.co_freevars) - {"__class__"})  # `super()` needs that one
    has_inner_function = any(isinstance(each, CodeType) for each in code.co_consts)
    if uses_closure or has_inner_function:
        return False
    value: object = _UNKNOWN  # what the name in the latest instruction stands for
    for instruction in dis.get_instructions(code):
        if instruction.opcode not in dis.hasname or instruction.argval == hook:
            value = _UNKNOWN  # the instruction has no name, or it is the hook's, as in `super().opened()`
            continue
        if instruction.opname == "STORE_ATTR":
            value = getattr(type(node), instruction.argval, None)  # refused below if it is a property, which runs code
        elif instruction.opname == "LOAD_GLOBAL":
            value = method.__globals__.get(instruction.argval, vars(builtins).get(instruction.argval, _UNKNOWN))
        elif instruction.opname in ("LOAD_ATTR", "LOAD_METHOD"):
            owner = value if isinstance(value, ModuleType) else node  # as in `collections.deque` or `self.limit`
            value = vars(owner).get(instruction.argval, _UNKNOWN)
        else:
            return False
        is_plain = type(value) in (*_PLAIN_TYPES, ModuleType)
        if not is_plain and not any(value is each for each in _HARMLESS_CALLABLES):
            return False
    return True
