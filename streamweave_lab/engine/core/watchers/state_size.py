"""Tell how much state a node has. This works only when somebody asks for a Status.

A built-in node declares how to count its entries; of a user's own node, the collections in its attributes are counted.
The bytes are observed: they are those of the user's attributes, and of all that a built-in node has set in this run.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Iterator, Mapping
from contextlib import suppress
from itertools import cycle
from math import ceil, inf
from typing import TYPE_CHECKING, Any, NamedTuple

from streamweave_lab.engine.core.snapshots.changed_keys import LoggedState
from streamweave_lab.engine.core.watchers.watcher import Watcher
from streamweave_lab.graph.code.origins import is_package_module
from streamweave_lab.graph.copying.ownership import users_attributes
from streamweave_lab.graph.copying.value_shapes import SCALARS
from streamweave_lab.operators.contents.layouts import layout_of
from streamweave_lab.operators.contents.memory import memory_of

if TYPE_CHECKING:
    from streamweave_lab.engine.core.runners.base import RunnerBase
    from streamweave_lab.engine.core.turns import Core

_COLLECTIONS: tuple[Any, ...] = (dict, list, set, deque)
_SETTINGS = SCALARS | {tuple, frozenset, range}
_FRESH_SECONDS = 2.0
_SECONDS_FOR_EACH = 0.5
"""A measure takes a few milliseconds. With many states each is measured less often, so all take 1 % of the time."""
SHARDS_OF_A_WORKER = 8
_LEAP, _LEAP_ON_SHARDS = 0.25, 7.0
"""A state is measured early if its items or entries have grown by this share. A worker has many shards to measure."""
_AT_ONE_LOOK = 12
"""If more states are due, they take turns, so that no Status holds a running graph up for long."""


def watch_state_sizes(core: Core) -> None:
    """Attach a watcher to each node that declares a state, and to each of the user's own."""
    runners = core.runners if core.measures else []
    watched = [each for each in runners if each.facts.state or not is_package_module(type(each.node).__module__)]
    in_the_process = len(watched) * (1 if core.graph.cluster_run is None else SHARDS_OF_A_WORKER)
    fresh_seconds = max(_FRESH_SECONDS, in_the_process * _SECONDS_FOR_EACH)
    rounds = ceil(len(watched) / _AT_ONE_LOOK)
    for index, runner in enumerate(watched):
        turns = cycle([each == index // _AT_ONE_LOOK for each in range(rounds)])
        runner.attach(_StateSize(runner, fresh_seconds, turns))


def state_bytes_of(runner: RunnerBase) -> int:
    """Measure the state of a node now. Raises: RuntimeError if another thread changes it at a bad moment."""
    drawn = vars(runner.core.graph[runner.node.name])
    attributes = vars(runner.node).copy() if runner.facts.state else {}
    attributes.pop("_table_origin", None)  # only a look at the node sets this
    attributes.pop("_older_items", None)  # this watch is bounded, but looks like a leak for hours while it fills
    set_in_this_run = {name: value for name, value in attributes.items() if value is not drawn.get(name)}
    values = [*(set_in_this_run | users_attributes(runner.node)).values()]
    if kept := runner.core.newest_snapshots.get(runner.node.name):  # this copy bears a share of the same texts
        values.append(kept.state.snapshot if isinstance(kept.state, LoggedState) else kept.state)
    return memory_of(values)


class _Measured(NamedTuple):
    at: float = -inf
    items: int = -1
    """How many the node had taken and sent."""
    entries: int = 0
    bytes: int | None = None


class _StateSize(Watcher):
    """Counts the entries of one node at each look. A measure of their bytes serves for up to `fresh_seconds`."""

    def __init__(self, runner: RunnerBase, fresh_seconds: float, turns: Iterator[bool]) -> None:
        self._runner = runner
        self._fresh_seconds = fresh_seconds
        self._turns = turns
        self._leap = _LEAP if runner.core.graph.cluster_run is None else _LEAP_ON_SHARDS
        self._last = _Measured()

    def closed(self) -> None:
        """Expire the last measurement, so that the next Status has the final size."""
        self._last = self._last._replace(at=-inf)

    def signals(self, now: float) -> Mapping[str, Any]:
        """Return the size of the state; nothing if the node has none."""
        own = [*users_attributes(self._runner.node).values()]
        if state := self._runner.facts.state:
            entries = 0
            with suppress(AttributeError):  # it has not been opened yet
                entries = state.entries()
        elif any(kind not in _SETTINGS and layout_of(kind) for kind in map(type, own)):
            entries = sum(base.__len__(each) for each in own for base in _COLLECTIONS if issubclass(type(each), base))
        else:
            return {}
        return {
            "state_keys": entries,
            "state_unit": state.unit if state else "value",
            "state_bytes": self._bytes(now, entries, has_own=bool(own)),
            "keeps_for_ever": state.remedy if state else None,
        }

    def _bytes(self, now: float, entries: int, *, has_own: bool) -> int | None:
        runner, last = self._runner, self._last
        items = sum(runner.items_in.values()) + sum(runner.items_out.values())
        if not items and not entries:
            return 0
        may_have_changed = has_own or (items, entries) != (last.items, last.entries)
        has_leapt = items > (1 + self._leap) * last.items or entries > (1 + self._leap) * last.entries
        is_due = has_leapt or (may_have_changed and now - last.at >= self._fresh_seconds)
        if is_due and (runner.core.halted or next(self._turns)):
            with suppress(Exception):  # the node has changed a collection at that moment; a later look tries again
                last = self._last = _Measured(now, items, entries, state_bytes_of(runner))
        return last.bytes * entries // last.entries if last.bytes and last.entries else last.bytes
