"""Tumbling windows, to which each item belongs once. Most streams use them, so this code is made for speed."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable
from functools import partial
from itertools import compress
from math import inf
from operator import itemgetter, length_hint
from typing import Any

from streamweave_lab.errors import user_failure
from streamweave_lab.graph.batch import Batch, BehindTime
from streamweave_lab.operators.function_base import NOT_VALUES, Failed, check_key
from streamweave_lab.operators.windows.folds.folds import AtOnce
from streamweave_lab.operators.windows.open_windows import EventTimeState, OpenWindow

# The loops below write `a <= time and time < b`, which CPython runs faster than `a <= time < b`.

_GROUP_FROM = 4
"""How many items of each key a batch must have, on average, for it to be faster to group them by key first."""

_Grouped = defaultdict[Any, list[Any]]
"""Values by key, in the order in which they arrived."""

_Behind = tuple[list[Any], list[float]]
"""Items whose windows are already due, and their event times."""

_Indexes = dict[Any, list[int]]
"""The indexes in a batch of the items of each key."""


class TumblingState(EventTimeState):
    """Puts each item into one pane."""

    _keys = 0
    """How many keys the last window had that was looked at."""

    def take(self, batch: Batch) -> None:
        """Put each item into its pane."""
        items, times = batch.items, batch.times
        if times is None:
            self.reject_timeless(items)
            return
        if self.node._outbox_for("take").rows_behind:
            items, times = self._without_late(items, times)
        at_once = self.fold.at_once
        if at_once is not None and len(items) >= _GROUP_FROM * self._keys:
            behind = self._take_grouped(items, times, at_once)
        else:
            behind = self._take_singly(items, times)
        if behind[0]:
            self.take_behind(*behind)

    def _without_late(self, items: list[Any], times: list[float]) -> tuple[list[Any], list[float]]:
        """Send the late items by `late`: those whose window has ended, or had when they left their source."""
        on_time, had_ended = self.windows.on_time, self.windows.had_ended
        rest, last = iter(times), len(times) - 1
        late = [
            last - length_hint(rest)
            for time in rest
            if time < on_time or (type(time) is BehindTime and had_ended(time))
        ]
        if not late:
            return items, times
        self.node._outbox_for("late").late([items[index] for index in late], [times[index] for index in late])
        kept = [True] * len(items)
        for index in late:
            kept[index] = False
        return list(compress(items, kept)), list(compress(times, kept))

    def _take_singly(self, items: list[Any], times: list[float]) -> _Behind:
        """Add each item to its pane, and return the items whose windows are already due.

        Two windows are at hand, because items go back and forth around the end of a window. An item of the first costs
        two comparisons, one of the second three or four and a count. How many items the first got follows from how many
        the iterator has left.
        """
        key, step, windows, keeps_items = self.options.key, self.fold.step, self.windows, self.keeps_items
        never, on_time = -inf, windows.on_time
        first = second = OpenWindow.nowhere()
        # With a subclass of dict, `ours[k]` looks up `__getitem__` each time, and `our_pane(k)` does not.
        start, end, ours, our_pane = other_start, other_end, others, other_pane = first.at_hand()
        behind: list[Any] = []
        behind_times: list[float] = []
        rest, since, in_second = iter(items), len(items), 0
        for item, time in zip(rest, times, strict=True):
            try:
                if not (start <= time and time < end):
                    if other_start <= time and time < other_end:
                        k = key(item)
                        if keeps_items:
                            other_pane(k).append(item)
                        else:
                            others[k] = step(other_pane(k), item)
                        in_second += 1
                        continue
                    if never < time and time < on_time:
                        behind.append(item)
                        behind_times.append(time)
                        since -= 1
                        continue
                    found = windows.at(time)
                    left = length_hint(rest) + 1
                    first.held += since - left - in_second
                    second.held += in_second
                    first, second, since, in_second = found, first, left, 0
                    other_start, other_end, others, other_pane = start, end, ours, our_pane
                    start, end, ours, our_pane = first.at_hand()
                k = key(item)
                if keeps_items:
                    our_pane(k).append(item)
                else:
                    ours[k] = step(our_pane(k), item)
            except user_failure() as error:
                since -= 1
                self.node.holds -= 1
                self.reject(item, error, time)
        first.held += since - in_second
        second.held += in_second
        self.node.holds += len(items) - len(behind)
        return behind, behind_times

    def take_behind(self, items: list[Any], times: list[float]) -> None:
        """Take items whose windows are already due. If a window still accepts them, it is sent again with each."""
        if not self.options.allowed_lateness:
            self.node._outbox_for("late").late(items, times)
            return
        behind = list(zip(items, times, strict=True))
        self.send_late([(item, time) for item, time in behind if self.windows.is_closed(time)])
        for item, time in behind:
            if not self.windows.is_closed(time):
                self._amend(self.windows.at(time), item, time)

    def _amend(self, window: OpenWindow, item: Any, time: float) -> None:
        try:
            key = self.options.key(item)
            window.touch((key,))
            window.panes[key] = self.fold.step(window.panes[key], item)
        except user_failure() as error:
            self.reject(item, error, time)
        else:
            self.resend(window, [key])

    # The same, grouped by key, for folds that can take many values at once.

    def _take_grouped(self, items: list[Any], times: list[float], at_once: AtOnce) -> _Behind:
        """Do the same as `_take_singly`, with one call of the fold for all values of a key."""
        parts, behind, failed = self._group(items, times, at_once.value)
        for window, grouped in parts:
            known = len(failed)
            indexes = partial(self._indexes, window, items, times, failed)
            window.touch(grouped)
            failed += fold_batch(at_once.take, window.panes, grouped, indexes)
            taken = sum(map(len, grouped.values())) - (len(failed) - known)
            window.held += taken
            self.node.holds += taken
            self._keys = len(window.panes)
        for index, error in sorted(failed, key=itemgetter(0)):
            self.reject(items[index], error, times[index])
        return behind

    def _group(
        self, items: list[Any], times: list[float], value: Callable[[Any], Any]
    ) -> tuple[list[tuple[OpenWindow, _Grouped]], _Behind, Failed]:
        """Return the values of the items by window and key; the items whose windows are already due; the failures."""
        key, on_time, never = self.options.key, self.windows.on_time, -inf
        parts: dict[float, tuple[OpenWindow, _Grouped]] = {}
        behind: list[Any] = []
        behind_times: list[float] = []
        failed: Failed = []
        ours = others = _Grouped(list)
        start, end = other_start, other_end = inf, never
        rest = iter(items)
        for item, time in zip(rest, times, strict=True):
            try:
                if start <= time and time < end:
                    k, v = key(item), value(item)
                    ours[k].append(v)
                elif other_start <= time and time < other_end:
                    k, v = key(item), value(item)
                    others[k].append(v)
                elif never < time < on_time:
                    behind.append(item)
                    behind_times.append(time)
                else:
                    window = self.windows.at(time)
                    others, other_start, other_end = ours, start, end
                    start, end = window.start, window.end
                    ours = parts.setdefault(start, (window, _Grouped(list)))[1]
                    k, v = key(item), value(item)
                    ours[k].append(v)
            except user_failure() as error:
                failed.append((len(items) - length_hint(rest) - 1, error))
        return list(parts.values()), (behind, behind_times), failed

    def _indexes(self, window: OpenWindow, items: list[Any], times: list[float], failed: Failed) -> _Indexes:
        """Return the indexes of the items in a window by key, without those that failed."""
        without, indexes = {index for index, _ in failed}, _Grouped(list)
        for index, (item, time) in enumerate(zip(items, times, strict=True)):
            if index not in without and window.start <= time < window.end:
                indexes[self.options.key(item)].append(index)
        return indexes


def fold_batch(
    take: Callable[[Any, list[Any]], Any], panes: dict[Any, Any], grouped: _Grouped, indexes_of: Callable[[], _Indexes]
) -> Failed:
    """Add grouped values to the accumulators in `panes`, with the same result as one by one in the order they arrived.

    `take(accumulator, values)` returns the new accumulator; if it raises, the old one must be as before. Return which
    items failed, by index, and why: each leaves its pane as it was. `indexes_of` is called only if one has failed.
    """
    known = len(panes)
    unfit: list[Any] = []
    for key, values in grouped.items():
        try:
            panes[key] = take(panes[key], values)
        except user_failure():
            unfit.append(key)
    failed: Failed = []
    if unfit:
        indexes = indexes_of()
        failed += _without_key(indexes)
        for key in unfit:
            if type(key) not in NOT_VALUES:
                failed += _fold_singly(take, panes, key, grouped[key], indexes[key])
        _reorder(panes, known, indexes, failed)
    return failed


def _fold_singly(
    take: Callable[[Any, list[Any]], Any], panes: dict[Any, Any], key: Any, values: list[Any], indexes: list[int]
) -> Failed:
    failed: Failed = []
    for index, value in zip(indexes, values, strict=True):
        try:
            panes[key] = take(panes[key], [value])
        except user_failure() as error:
            failed.append((index, error))
    return failed


def _without_key(indexes: _Indexes) -> Failed:
    """Return the items for which `key` returned a coroutine or a generator, which is another one at each call."""
    failed: Failed = []
    for key in [key for key in indexes if type(key) in NOT_VALUES]:
        try:
            check_key(key)
        except TypeError as error:
            failed += [(index, error) for index in indexes.pop(key)]
    return failed


def _reorder(panes: dict[Any, Any], known: int, indexes: _Indexes, failed: Failed) -> None:
    """Sort the keys after the first `known` by their first item that did not fail."""
    without = {index for index, _ in failed}
    first = {key: next(index for index in indexes[key] if index not in without) for key in list(panes)[known:]}
    for key in sorted(first, key=first.__getitem__):
        panes[key] = panes.pop(key)
