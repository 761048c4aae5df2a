"""For each kind of node, the rule that says of which items it has made what it sends.

A node's runner hands each item to `take`, gives the node what that returns, and asks `origin` about each item that the
node sends. There are three ways to know:

- A node without a memory makes everything of the item of its present turn.
- A node that keeps whole items, such as a join, gets each in a wrapper, a `Made`. Its functions see the bare item.
- A node that keeps something by key is watched as it reads keys.

If `users_code.py` finds that the user's code may keep something, a node's results are made of *at most* all items that
it has had. The rules change only the trace's own copies of the nodes. They use the private parts of built-in nodes;
tests on random graphs keep them right.
"""

from __future__ import annotations

from bisect import bisect_left, insort
from collections.abc import Callable, Collection
from contextlib import suppress
from dataclasses import dataclass, replace
from math import inf
from types import CoroutineType
from typing import Any

from streamweave_lab import operators as op
from streamweave_lab.engine.tracing.steps import TraceRecording, TraceStep, WindowSpan
from streamweave_lab.engine.tracing.users_code import (
    OwnAttributes,
    calls_function_with_memory,
)
from streamweave_lab.graph.changes.edges import changes_into
from streamweave_lab.graph.facts import HOOKS_WITHOUT_ITEMS, facts_of, has_own_code, overridden_hooks
from streamweave_lab.graph.fields.picking import expression_of
from streamweave_lab.graph.fields.uses import Use
from streamweave_lab.graph.node import Sink
from streamweave_lab.graph.source import Source
from streamweave_lab.operators.exact_time import last_instant, plus
from streamweave_lab.operators.reduce import no_key
from streamweave_lab.operators.windows.sizes import Counting, ProcessingTime, Session

_KEYED_HOOKS = {"on_item", "on_timer", "on_timeout", "on_key_expired", *HOOKS_WITHOUT_ITEMS}


@dataclass(eq=False, frozen=True, slots=True)
class Made:
    """An item, and the steps of which it is made. It is frozen, so that a Retry copies it with its item."""

    item: Any
    parents: tuple[TraceStep, ...]
    span: WindowSpan | None = None


class Lineage:
    """The rule of a node without a memory, and the base of the others. Create it before the node is opened."""

    def __init__(self, node: Any, recording: TraceRecording) -> None:
        self.node = node
        self.recording = recording
        self.present: tuple[TraceStep, ...] = ()
        """The step that the node is working on, if any. The runner clears it for marks and timers."""
        self.item: Any = None

    def opened(self) -> None:
        """Begin anew, because the node was opened."""

    def take(self, step: TraceStep, item: Any) -> Any:
        """Return what the node gets for an item."""
        self.present, self.item = (step,), item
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

    def key_of(self, late: Made) -> Any:
        """Return the key under which a window would have kept an item; if that is not known, one that none has."""
        return late.span.key if late.span else object()

    def _recall(self, memory: list[TraceStep], *, is_exact: bool) -> tuple[TraceStep, ...]:
        """Replace the steps in `memory` by one that stands for them, so that later results need few links."""
        if memory and memory[-1].port:
            memory[:] = [self.recording.add(TraceStep(self.node.name, "", None, None, tuple(memory), is_exact))]
        return tuple(memory)


class _Wrapped(Lineage):
    """A node that keeps whole items. The wrappers come out again, alone or in a tuple, list or Ranking."""

    def __init__(self, node: Any, recording: TraceRecording) -> None:
        super().__init__(node, recording)
        # The values are shared with the drawn node, so they are replaced and not changed.
        facts = facts_of(node)
        readers = {id(read.reader) for read in facts.reads if read.use is not Use.VALUE}  # the others make results
        _wrap(node, _reading, *(name for name, value in vars(node).items() if id(value) in readers))
        if facts.matches_keys:
            node._keys = {port: _reading(argument.read) for port, argument in node._key_arguments.items()}
            node._key_arguments = {
                port: argument._replace(read=node._keys[port]) for port, argument in node._key_arguments.items()
            }

    def opened(self) -> None:
        _wrap(self.node, _making, "_combine", "_otherwise", "_checked_logic")
        if rows := getattr(self.node, "_flat_rows", None):
            _wrap(rows, _reading, "learn")
            _wrap(rows, _making, "row")

    def take(self, step: TraceStep, item: Any) -> Any:
        return Made(item, (step,))

    def origin(self, value: Any) -> Made:
        if type(value) is Made:
            return value
        wrappers = value.items if isinstance(value, op.Ranking) else value
        self.recording.count_links(self.node.name, len(wrappers))
        items = type(wrappers)(each.item for each in wrappers)
        bare = value._replace(items=items) if isinstance(value, op.Ranking) else items
        return self.accepted(_made_of(bare, wrappers))  # an empty Ranking has no wrapper yet


class _JoinedInWindows(_Wrapped):
    """A WindowJoin. Its wrappers also have the window and the key of their item."""

    def take(self, step: TraceStep, item: Any) -> Any:
        node, wrapper = self.node, super().take(step, item)
        with suppress(Exception):  # the node refuses such an item
            start, end = node._every.bounds(step.time)
            wrapper = Made(item, (step,), WindowSpan(start, end, node._join_keys.of(node._outbox.reading.port, item)))
        return wrapper


def _wrap(owner: Any, wrap: Callable[[Any], Any], *names: str) -> None:
    """Wrap those of these functions that `owner` has."""
    for name in names:
        if function := getattr(owner, name, None):
            setattr(owner, name, wrap(function))


def _made_of(item: Any, values: Collection[Any]) -> Any:
    """Return `item` in a wrapper that stands for those among `values`; the bare item if there are none."""
    wrappers = [value for value in values if type(value) is Made]
    parents = dict.fromkeys(step for wrapper in wrappers for step in wrapper.parents)
    return Made(item, tuple(parents), wrappers[0].span) if wrappers else item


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
        is_refused = type(result) is CoroutineType  # the node has to see that
        return result if is_refused else _made_of(result, values)  # a restart puts `make` into a second `_making`

    return make


class _WindowLineage(Lineage):
    """A Window. Each item that it has accepted has a *place*, and a pane has the items of its key in a range of places.

    That is exact because the range is read when the result is made: an item that comes later is not there yet.
    """

    def __init__(self, node: Any, recording: TraceRecording) -> None:
        super().__init__(node, recording)
        self._key = node._options.key
        node._options = replace(node._options, key=self._read_key)
        self._is_new = False
        """Whether the present item has no place yet."""
        self._placed: tuple[list[Any], Any] | None = None
        """The list in which it has got one, and its entry there."""
        self._is_making = False
        """Whether the result of a pane is being made, or has just failed."""

    def opened(self) -> None:
        self._entries: dict[Any, list[tuple[float, int, TraceStep]]] = {}
        """By key, sorted: the place of each item, its index and its step."""
        self._lost: dict[tuple[Any, float], set[TraceStep]] = {}
        """By key and start: the steps of a pane whose slices could not be merged. It begins anew without them."""
        state = self.node._state
        self._make_result = state.make_result
        state.make_result = self._result

    def take(self, step: TraceStep, item: Any) -> Any:
        self._is_new = True
        self._placed = None
        return super().take(step, item)

    def left_out(self, value: Any) -> Made:
        if type(value) is op.Pane and value is not self.item:
            parents = self._steps_in(value.key, value.start, value.end)
            if not self._is_making:
                self._lost[value.key, value.start] = set(parents)
            self._is_making = False
            return Made(value, parents)
        self._is_new = False
        if self._placed is not None:
            entries, entry = self._placed
            entries.remove(entry)
            self._placed = None
        return self.accepted(value)

    def key_of(self, late: Made) -> Any:
        with suppress(Exception):  # the node has not read the key of a late item, so it has not failed on it
            return _hashable(self._key(late.item))
        return object()

    def _read_key(self, item: Any) -> Any:
        key = self._key(item)
        if self._is_new:
            self._is_new = False
            (step,) = self.present
            self.node._use_key(key, step.time)  # an idle pane closes before this item has a place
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

    def _steps_in(self, key: Any, start: float, end: float) -> tuple[TraceStep, ...]:
        entries = self._entries.get(key, [])
        if not isinstance(self.node._size, Counting):
            entries = entries[bisect_left(entries, (start,)) : bisect_left(entries, (end,))]
        self.recording.count_links(self.node.name, len(entries))
        lost = self._lost.get((key, start), ())
        return tuple([step for _, _, step in entries if step not in lost])

    def _result(self, key: Any, start: float, end: float, accumulator: Any) -> Any:
        self._is_making = True
        result = self._make_result(key, start, end, accumulator)
        if CoroutineType in (type(result), type(accumulator)):  # the node has to see that, and refuse it
            return result
        self._is_making = False
        span = WindowSpan(start, end, key) if self.node._late_rule else None  # only by event time
        return Made(result, self._steps_in(key, start, end), span)


class _Running(Lineage):
    """A Reduce: a value is made of all items of its key that were not refused, since the key last expired."""

    def __init__(self, node: Any, recording: TraceRecording) -> None:
        super().__init__(node, recording)
        self._key_function = node._key or no_key
        node._key = self._read_key
        self._memory: dict[Any, list[TraceStep]] = {}

    def origin(self, value: Any) -> Made:
        if type(value) is Made:
            return value
        self._memory[self._key] += self.present
        return Made(value, self._recall(self._memory[self._key], is_exact=True))

    def _read_key(self, item: Any) -> Any:
        self._key = self._key_function(item)
        self.node._use_key(self._key, self.present[0].time)  # this item may make the key expire
        if self._key not in self.node._values:
            self._memory[self._key] = []
        return self._key


class _RecentRows(Lineage):
    """A Rolling: a row is made of the rows in its frame, and of those that `sw.previous` has read."""

    def __init__(self, node: Any, recording: TraceRecording) -> None:
        super().__init__(node, recording)
        node._rows_at_once = 1  # so that each piece of its work is about one row
        self._roll_some, self._stops_for = node._roll_some, node._stops_for
        node._roll_some, node._stops_for = self._roll_one, self._refuse
        self._steps: dict[int, tuple[TraceStep, ...]] = {}
        """By arrival number: the step of a row, and once it is in a frame, those of its previous values."""
        self._by_key: dict[Any, list[TraceStep]] = {}

    def take(self, step: TraceStep, item: Any) -> Any:
        self._steps[self.node._arrived + 1] = (step,)
        return super().take(step, item)

    def _roll_one(self, until: float, done: list[Any]) -> Any:
        node = self.node
        first: Any = min((rows[0] for rows in (node._in_line, node._overtaken) if rows), default=(None,) * 5)
        _, number, key, _, _ = first
        frame_before = node._frames.get(key)
        seen_before = frame_before and frame_before.seen
        has_more = self._roll_some(until, done)
        frame = node._frames.get(key)
        if frame is not frame_before:  # the key is new, or has expired
            self._by_key[key] = []
        if frame and frame.newer and frame.seen is not seen_before:  # the first waiting row was added
            earlier = self._by_key[key]
            self._steps[number] += tuple(earlier[-n] for n in node._steps_back if 0 < n <= len(earlier))
            earlier.append(self._steps[number][0])
        for time, number, key, *_ in done:
            in_frame = () if all(node._steps_back) else self._by_key[key][-node._functions.size(node._frames[key]) :]
            if node._extent.omits_own_time:
                in_frame = [step for step in in_frame if step.time != time]
            self.recording.count_links(node.name, len(in_frame))
            self.present = tuple(dict.fromkeys((*in_frame, *self._steps[number])))
        return has_more

    def _refuse(self, entry: Any, error: BaseException) -> Any:
        self.present = self._steps[entry[1]][:1]
        return self._stops_for(entry, error)


class _Groups(Lineage):
    """A Reduce on changes: a result is made of the change that causes it, and of the rows that its group has now."""

    def opened(self) -> None:
        self._steps: dict[Any, dict[Any, TraceStep]] = {}
        """By the key of a group and the key of a row."""
        self._count_row = type(self.node)._count_row
        self.node._count_row = self._count

    def _count(self, row: Any, sign: int) -> Any:
        key = self._count_row(self.node, row, sign)
        steps = self._steps.setdefault(key, {})
        steps.pop(self.item.key, None)
        if sign > 0:
            steps[self.item.key] = self.present[0]
        return key

    def origin(self, value: Any) -> Made:
        steps = self._steps.get(value.key, {})
        self.recording.count_links(self.node.name, len(steps))
        return Made(value, tuple(dict.fromkeys((*steps.values(), *self.present))))


class _Pairs(Lineage):
    """A Join: a result is made of the change that causes it, and of the rows that its pair has now."""

    def opened(self) -> None:
        self._steps: dict[tuple[str, Any], TraceStep] = {}
        """By the input and the key of a row."""

    def take(self, step: TraceStep, item: Any) -> Any:
        self._steps[self.node._outbox.reading.port, item.key] = step
        return super().take(step, item)

    def origin(self, value: Any) -> Made:
        rows = (self._steps[row] for row in self.node._rows_in(value.key))
        return Made(value, tuple(dict.fromkeys((*rows, *self.present))))


class _AtMost(Lineage):
    """A user's node or function. It is exact only while its code and its attributes show that it has no memory."""

    def __init__(self, node: Any, recording: TraceRecording) -> None:
        super().__init__(node, recording)
        self._memory: list[TraceStep] = []
        self._has_memory = _RULES[facts_of(node).lineage] not in (Lineage, _AtMost, type(self))

    def opened(self) -> None:
        self._attributes = OwnAttributes(self.node)
        self._has_memory = self._has_memory or self._attributes.may_keep()

    def take(self, step: TraceStep, item: Any) -> Any:
        self._memory.append(step)
        self._notice_changes()
        return super().take(step, item)

    def origin(self, value: Any) -> Made:
        if type(value) is Made or (self.present and not self._has_memory):
            return self.accepted(value)
        return Made(value, self._recall(self._memory, is_exact=False))

    def left_out(self, value: Any) -> Made:
        return self.accepted(value) if self.present and value is self.item else self.origin(value)

    def _notice_changes(self) -> None:
        self._has_memory = self._has_memory or self._attributes.have_changed()


class _AtMostOfKey(_AtMost):
    """A KeyedStep. While it keeps only `PerKey` values: at most the items of the key, since that last had nothing."""

    def __init__(self, node: Any, recording: TraceRecording) -> None:
        super().__init__(node, recording)
        self._dispatch_item, self._call_hook = node._dispatch_item, node._call_hook
        node._dispatch_item, node._call_hook = self._dispatch, self._call
        self._memory_by_key: dict[Any, list[TraceStep]] = {}
        self._of_key: list[TraceStep] | None = None

    def take(self, step: TraceStep, item: Any) -> Any:
        self._memory.append(step)
        return Made(item, (step,))  # with `in_order` it may wait

    def origin(self, value: Any) -> Made:
        if type(value) is Made or self._has_memory or self._of_key is None:
            return super().origin(value)
        return Made(value, self._recall(self._of_key, is_exact=False))

    def _dispatch(self, wrapper: Made, time: float | None) -> None:
        self.present, self.item = wrapper.parents, wrapper.item
        self._dispatch_item(wrapper.item, time)
        self.present = ()

    def _call(self, *arguments: Any) -> None:
        node, key = self.node, _hashable(self.node._key)
        self._notice_changes()
        self._of_key = [*self._memory_by_key.pop(key, ()), *self.present]
        self._call_hook(*arguments)
        node.flush()  # while its key is known
        if any(key in table for table in (node._timers, node._timeouts, *node._values.values())):
            self._memory_by_key[key] = self._of_key
        self._of_key = None


def _hashable(key: Any) -> Any:
    """Return the key; if it cannot be one, a key that nothing else has."""
    with suppress(Exception):
        hash(key)
        return key
    return object()


_RULES: dict[str, type[Lineage]] = {
    "item": Lineage,  # if such a node remembers anything, then only to choose items
    "kept items": _Wrapped,
    "joined windows": _JoinedInWindows,
    "windows": _WindowLineage,
    "recent rows": _RecentRows,
    "running": _Running,
    "groups": _Groups,
    "pairs": _Pairs,
    "key": _AtMostOfKey,
    "unknown": _AtMost,
}
"""By the kind of lineage that a node declares."""


def lineage_of(node: Any, recording: TraceRecording) -> Lineage:
    """Return the rule for a node that is not open yet."""
    if isinstance(node, Source | Sink):  # neither makes results of items, so their code need not be read
        return Lineage(node, recording)
    rule = _RULES[facts_of(node).lineage]
    if rule is Lineage:  # the function of a subclass may be a method that keeps something
        is_in_doubt = has_own_code(node) or calls_function_with_memory(node)
    elif rule is _Wrapped and changes_into(node):  # a change cannot be wrapped, because the node keeps only its row
        is_in_doubt = True
    else:
        # A user's hook might get a wrapper, or break the rule.
        is_in_doubt = bool(overridden_hooks(node).difference(_KEYED_HOOKS if rule is _AtMostOfKey else ()))
    return _AtMost(node, recording) if is_in_doubt else rule(node, recording)


def unused_text(node: Any) -> tuple[str, str]:
    """Return the kind and the text of the end of an item of which a node has sent nothing."""
    unused = f"{node.name} sent nothing that was made of it"
    if {"stopped", "failure"} & node._outbox.dropped_by.keys():
        return "unused", f"{unused}, and has lost items in a failure"
    facts = facts_of(node)
    reason = "kept it back, because it breaks a rule" if facts.gate else facts.drops
    if not reason or node.holds or overridden_hooks(node):
        return "unused", unused
    return "dropped", f"{node.name} {reason}"
