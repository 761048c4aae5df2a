"""For each kind of node, the rule that says of which items it has made what it sends.

A node's runner hands each item to `take`, gives the node what that returns, and asks `origin` about each item that the
node sends. There are three ways to know:

- A node without a memory makes everything of the item of its present turn.
- A node that keeps whole items, such as a join, gets each in a wrapper, a `Made`. Its functions see the bare item.
- A node that keeps something by key is watched as it reads keys.

What a user's node keeps is not known, so its results are made of *at most* all items that it has had. The rules change
only the trace's own copies of the nodes. They use the private parts of built-in nodes, whose tests keep them right.
"""

from __future__ import annotations

from bisect import bisect_left, insort
from collections.abc import Callable, Collection
from contextlib import suppress
from dataclasses import dataclass, replace
from math import inf
from types import CoroutineType, FunctionType
from typing import Any

from streamweave_lab import operators as op
from streamweave_lab.config.model import Config
from streamweave_lab.engine.tracing.steps import Recording, Span, Step
from streamweave_lab.graph import node as bases
from streamweave_lab.graph.code.changed_attributes import changed_attributes
from streamweave_lab.graph.code.origins import is_package_module
from streamweave_lab.graph.fields.picking import expression_of
from streamweave_lab.graph.items.copying import IMMUTABLE_TYPES
from streamweave_lab.graph.own_names import users_hook
from streamweave_lab.graph.port import In, Out
from streamweave_lab.operators.keyed.per_key import per_key_names
from streamweave_lab.operators.reduce import no_key
from streamweave_lab.operators.reshaping.base import RowStep
from streamweave_lab.operators.values.exact_time import last_instant, plus
from streamweave_lab.operators.windows.sizes import Counting, ProcessingTime, Session

_ONE_BY_ONE = (op.Map, op.FlatMap, op.Filter, op.Route, op.Iterate, RowStep)
_CHOOSING = (op.Take, op.Sample, op.Deduplicate, op.Throttle)
_JOINS = (op.IntervalJoin, op.WindowJoin, op.Enrich, op.Zip, op.CombineLatest)
_KEEPING_ITEMS = (*_JOINS, op.Merge, op.Batches, op.Delay, op.Debounce, op.Retry, op.TopK)
_HOOKS_WITHOUT_ITEM = ("advanced", "woken", "finished", "ended")
_HOOKS = ("on_batch", *_HOOKS_WITHOUT_ITEM)


@dataclass(eq=False, slots=True)
class Made:
    """An item, and the steps of which it is made."""

    item: Any
    parents: tuple[Step, ...]
    span: Span | None = None


class Lineage:
    """The rule of a node without a memory, and the base of the others. Create it before the node is opened."""

    def __init__(self, node: Any, recording: Recording) -> None:
        self.node = node
        self.recording = recording
        self.present: tuple[Step, ...] = ()
        """The step that the node is working on, if any."""

    def opened(self) -> None:
        """Begin anew, because the node was opened."""

    def take(self, step: Step, item: Any) -> Any:
        """Return what the node gets for an item."""
        self.present = (step,)
        return item

    def origin(self, value: Any) -> Made:
        """Return the origin of what the node sends."""
        return self.accepted(value)

    def left_out(self, value: Any) -> Made:
        """Return the origin of what the node refuses, or finds late."""
        return self.accepted(value)

    def accepted(self, value: Any) -> Made:
        """Return the origin of an item that the node has taken and kept."""
        return value if type(value) is Made else Made(value, self.present)

    def key_of(self, item: Any) -> Any:
        """Return the key under which a window would have kept an item; if that is not known, one that none has."""
        return object()

    def _remember(self, earlier: Step | None, *, is_exact: bool) -> Step:
        """Return a step that stands for the `earlier` memory of the node and the present item."""
        parents = self.present if earlier is None else (earlier, *self.present)
        return self.recording.add(Step(self.node.name, "", None, None, parents, is_exact))


class _Wrapped(Lineage):
    """A built-in node that keeps whole items. The wrappers come out again, alone or in a tuple, list or Ranking."""

    def __init__(self, node: Any, recording: Recording) -> None:
        super().__init__(node, recording)
        own = vars(node)  # its values are shared with the drawn node, so they are replaced and not changed
        own |= {name: _reading(own[name]) for name in ("_key", "_table_key", "_by") if own.get(name)}
        if "_keys" in own:
            own["_keys"] = {port: key and _reading(key) for port, key in own["_keys"].items()}
        if "_key_arguments" in own:
            own["_key_arguments"] = {
                port: argument._replace(read=_reading(argument.read))
                for port, argument in own["_key_arguments"].items()
            }

    def opened(self) -> None:
        own = vars(self.node)
        own |= {name: _making(own[name]) for name in ("_combine", "_otherwise", "_checked_logic") if own.get(name)}
        if rows := own.get("_flat_rows"):
            rows.learn = _reading(rows.learn)
            rows.row = _making(rows.row)

    def take(self, step: Step, item: Any) -> Any:
        return Made(item, (step,))

    def origin(self, value: Any) -> Made:
        if type(value) is Made:
            return value
        wrappers = value.items if isinstance(value, op.Ranking) else value
        self.recording.count_links(self.node.name, len(wrappers))
        items = type(wrappers)(each.item for each in wrappers)
        return Made(value._replace(items=items) if isinstance(value, op.Ranking) else items, _parents(wrappers))


def _parents(values: Collection[Any]) -> tuple[Step, ...]:
    return tuple(dict.fromkeys(step for value in values if type(value) is Made for step in value.parents))


def _reading(function: Callable[..., Any]) -> Callable[..., Any]:
    """Return `function` for items in wrappers."""

    def read(*values: Any) -> Any:
        return function(*[value.item if type(value) is Made else value for value in values])

    vars(read)["expression"] = expression_of(function)  # nodes treat a named field differently from a function
    return read


def _making(function: Callable[..., Any]) -> Callable[..., Any]:
    """Return `function` for items in wrappers, with its result in a wrapper."""
    read = _reading(function)

    def make(*values: Any) -> Any:
        result = read(*values)
        parents = _parents(values)  # none if a restart has put this function into a second `_making`
        is_refused = type(result) is CoroutineType  # the node has to see that
        return Made(result, parents) if parents and not is_refused else result

    return make


class _Windows(Lineage):
    """A Window. Each item that it has accepted has a *place*, and a pane has the items of its key in a range of places.

    That is exact because the range is read when the result is made: an item that comes later is not there yet.
    """

    def __init__(self, node: Any, recording: Recording) -> None:
        super().__init__(node, recording)
        self._key = node._options.key
        node._options = replace(node._options, key=self._read_key)
        self._is_new = False
        """Whether the present item has no place yet."""
        self._placed: tuple[list[Any], Any] | None = None
        """The list in which it has got one, and its entry there."""
        self._failed_pane: tuple[Step, ...] | None = None
        """The steps of a pane whose result could not be made, until the node refuses it."""

    def opened(self) -> None:
        self._entries: dict[Any, list[tuple[float, int, Step]]] = {}
        """By key, sorted: the place of each item, its index and its step."""
        state = self.node._state
        self._make_result = state.make_result
        state.make_result = self._result

    def take(self, step: Step, item: Any) -> Any:
        self._is_new = True
        self._placed = None
        return super().take(step, item)

    def left_out(self, value: Any) -> Made:
        if self._failed_pane is not None:
            parents, self._failed_pane = self._failed_pane, None
            return Made(value, parents)
        self._is_new = False
        if self._placed is not None:
            entries, entry = self._placed
            entries.remove(entry)
            self._placed = None
        return self.accepted(value)

    def key_of(self, item: Any) -> Any:
        with suppress(Exception):  # the node has not read the key of a late item, so it has not failed on it
            hash(key := self._key(item))
            return key
        return super().key_of(item)

    def _read_key(self, item: Any) -> Any:
        key = self._key(item)
        if self._is_new:
            self._is_new = False
            (step,) = self.present
            entries = self._entries.setdefault(key, [])
            entry = (self._place(key, step.time or 0.0, entries), step.index, step)
            insort(entries, entry)
            self._placed = (entries, entry)
        return key

    def _place(self, key: Any, time: float, entries: list[Any]) -> float:
        """Return the place of a new item. Remove the `entries` of closed panes that its range could include."""
        size, state = self.node._size, self.node._state
        if isinstance(size, Session):
            # A session can grow backwards over one that has closed.
            first_start = next((start for _, start, *_ in state._sessions.get(key, ())), inf)
            del entries[: bisect_left(entries, (first_start,))]
            return last_instant(plus(time, size.gap))  # a session's start may be rounded, but not its end
        if isinstance(size, Counting) and key not in state._panes:
            entries.clear()
        return state._start if isinstance(size, ProcessingTime) else time

    def _result(self, key: Any, start: float, end: float, accumulator: Any) -> Any:
        entries = self._entries.get(key, [])
        if not isinstance(self.node._size, Counting):
            entries = entries[bisect_left(entries, (start,)) : bisect_left(entries, (end,))]
        self.recording.count_links(self.node.name, len(entries))
        self._failed_pane = parents = tuple([step for _, _, step in entries])
        result = self._make_result(key, start, end, accumulator)
        if CoroutineType in (type(result), type(accumulator)):  # the node has to see that, and refuse it
            return result
        self._failed_pane = None
        return Made(result, parents, Span(start, end, key) if self.node._late_rule else None)  # only by event time


class _Running(Lineage):
    """A Reduce: a value is made of all items of its key that were not refused, since the key last expired."""

    def __init__(self, node: Any, recording: Recording) -> None:
        super().__init__(node, recording)
        self._key_function = node._key or no_key
        node._key = self._read_key
        self._memory: dict[Any, Step] = {}

    def origin(self, value: Any) -> Made:
        if type(value) is Made:
            return value
        self._memory[self._key] = self._remember(self._memory.get(self._key), is_exact=True)
        return Made(value, (self._memory[self._key],))

    def _read_key(self, item: Any) -> Any:
        self._key = self._key_function(item)
        if self._key not in self.node._values:
            self._memory.pop(self._key, None)
        return self._key


class _AtMost(Lineage):
    """A node of which nothing is known, unless it turns out to have no memory when it is opened."""

    _has_memory = True
    _memory: Step | None = None
    _item: Any = None

    def opened(self) -> None:
        base = next(kind for kind in type(self.node).__mro__ if is_package_module(kind.__module__))
        base_has_none = base in (bases.Node, bases.Step) or issubclass(base, _ONE_BY_ONE + _CHOOSING)
        self._has_memory = not base_has_none or _has_own_memory(self.node)

    def take(self, step: Step, item: Any) -> Any:
        self._item = super().take(step, item)
        if self._has_memory:
            self._memory = self._remember(self._memory, is_exact=False)
        return item

    def origin(self, value: Any) -> Made:
        if type(value) is Made or self._memory is None:
            return self.accepted(value)
        return Made(value, (self._memory,))

    def left_out(self, value: Any) -> Made:
        return self.accepted(value) if value is self._item else self.origin(value)


class _AtMostOfKey(Lineage):
    """A KeyedStep that keeps only `PerKey` values: at most the items of the key, since it last had nothing."""

    def __init__(self, node: Any, recording: Recording) -> None:
        super().__init__(node, recording)
        self._dispatch_item, node._dispatch_item = node._dispatch_item, self._dispatch
        self._call_hook, node._call_hook = node._call_hook, self._call

    def opened(self) -> None:
        self._memory: dict[Any, Step] = {}
        self._has_other_memory = _has_own_memory(self.node, besides=per_key_names(type(self.node)))

    def take(self, step: Step, item: Any) -> Any:
        return Made(item, (step,))  # with `in_order` it may wait

    def origin(self, value: Any) -> Made:
        memory = self._memory.get(self._key())
        return self.accepted(value) if type(value) is Made or memory is None else Made(value, (memory,))

    def _key(self) -> Any:
        return None if self._has_other_memory else self.node._key

    def _dispatch(self, wrapper: Made, time: float | None) -> None:
        self.present = wrapper.parents
        self._dispatch_item(wrapper.item, time)
        self.present = ()

    def _call(self, *arguments: Any) -> None:
        node, key = self.node, self._key()
        if self.present:
            self._memory[key] = self._remember(self._memory.get(key), is_exact=False)
        self._call_hook(*arguments)
        node.flush()  # while its key is known
        has_state = any(key in table for table in (node._timers, node._timeouts, *node._values.values()))
        if not has_state and not self._has_other_memory:
            self._memory.pop(key, None)


def _has_own_memory(node: Any, besides: Collection[str] = ()) -> bool:
    """Return whether the user's code of an open node may keep something in the node, other than in these attributes."""
    if users_hook(node, ("spread",)) and node.spread == "anywhere":  # the user says that it keeps nothing
        return False
    changed = changed_attributes(type(node))
    if users_hook(node, _HOOKS_WITHOUT_ITEM) or changed.by_items.difference(besides) or "kept" in changed.used:
        return True
    used_values = (value for name, value in vars(node).items() if name in changed.used - {"clock", "send"})
    return not all(
        type(value) in IMMUTABLE_TYPES or isinstance(value, In | Out | FunctionType | Config) for value in used_values
    )


def lineage_of(node: Any, recording: Recording) -> Lineage:
    """Return the rule for a node that is not open yet."""
    if users_hook(node, _HOOKS) is None:
        rules: dict[Any, type[Lineage]] = {
            op.Window: _Windows,
            op.Reduce: _Running,
            op.KeyedStep: _AtMostOfKey,
            _KEEPING_ITEMS: _Wrapped,
        }
        for kinds, rule in rules.items():
            if isinstance(node, kinds):
                return rule(node, recording)
    return _AtMost(node, recording)


def unused_text(node: Any) -> tuple[str, str]:
    """Return the kind and the text of the end of an item of which a node has sent nothing."""
    reasons: dict[type[bases.Node], str] = {
        op.Filter: "filtered it out",
        op.FlatMap: "made no item of it",
        op.Take: "had its items already",
        op.Sample: "did not choose it",
        op.Deduplicate: "dropped it as a duplicate",
        op.Debounce: "replaced it by a later item",
        op.TopK: "did not rank it among the best",
    }
    for kind, reason in reasons.items():
        if isinstance(node, kind):
            return "dropped", f"{node.name} {reason}"
    return "unused", f"{node.name} sent nothing that was made of it"
