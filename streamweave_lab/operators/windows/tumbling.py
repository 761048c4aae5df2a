"""TumblingState: puts the items of a Window node into tumbling windows, which follow each other without overlap.

With windows of 60 s, an item of key "a" and time 70 updates `panes["a"]` of the window from 60 to 120. A pane is the
accumulator of one key: `panes[key] = fold.step(panes[key], item)`, where a new key starts with the fold's initial
value. The base class keeps the windows in `self.windows`, and sends those that are due because event time has passed
their end. This file only takes items, in one of two ways with the same result:

- `_take_singly` calls the fold for each item.
- `_take_grouped` first groups a batch by window and key, and calls the fold once for each group.

An item is "behind" if its window is already due. It is late, unless `allowed_lateness` lets it correct the result. Most
streams use these windows, so the loops are dense on purpose: benchmarks measure them per item.

`node._outbox_for(…)` returns the engine's side of the node; its argument only names the action in an error message.
`reject` sends an item by the port `error`. `Failed` is a list of (index in the batch, error).
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from itertools import compress
from math import inf
from operator import itemgetter, length_hint
from typing import Any

from streamweave_lab.errors import user_failure
from streamweave_lab.graph.batch import Batch, BehindTime
from streamweave_lab.graph.items.stopping import each_item, item_failure, reject_each, stopper_of, with_times
from streamweave_lab.operators.function_base import NOT_VALUES, Failed, check_key
from streamweave_lab.operators.windows.folds.folds import AtOnce
from streamweave_lab.operators.windows.open_windows import EventTimeState, OpenWindow

# The loops below write `a <= time and time < b`, which CPython runs faster than `a <= time < b`.
# A time of minus infinity does not count as behind. It goes on to `windows.at`, which raises, so its item is rejected.

_MIN_ITEMS_PER_KEY = 4
"""How many items of each key a batch must have, on average, for it to be faster to group them by key first."""

_Grouped = defaultdict[Any, list[Any]]
"""Values by key, in the order in which they arrived."""

_Behind = tuple[list[Any], list[float]]
"""Items whose windows are already due, and their event times."""

_Indexes = dict[Any, list[int]]
"""The indexes in a batch of the items of each key."""


class TumblingState(EventTimeState):
    """Puts each item into one pane."""

    _expected_keys = 0
    """How many keys the window had that `_take_grouped` filled last. It estimates those of the next batch."""
    packed_until = -inf
    """The end of the last window that has packed panes."""

    def take(self, batch: Batch) -> None:
        """Put each item into its pane."""
        items, times = batch.items, batch.times
        if times is None:
            self.reject_timeless(items)
            return
        if self.node._outbox_for("take").rows_behind:  # the engine says that some times may be a BehindTime
            items, times = self._without_late(items, times)
        if self.packed_until > self.windows.frontier:
            self._unpack(items, times)
        at_once = self.fold.at_once  # how the fold takes many values in one call, if it can
        if at_once is not None and len(items) >= _MIN_ITEMS_PER_KEY * self._expected_keys:
            behind, behind_times = self._take_grouped(items, times, at_once)
        else:
            behind, behind_times = self._take_singly(items, times)
        if behind:
            self.needed_rows.make_whole()
            self.take_behind(behind, behind_times)

    def _unpack(self, items: list[Any], times: list[float]) -> None:
        """Give the panes of these items their usual accumulators."""
        keys_by_packed = _Grouped(list)
        for item, time in zip(items, times, strict=True):
            with suppress(Exception):  # the item will be refused
                if packed := self.windows.packed_at(time):
                    keys_by_packed[packed] += {self.options.key(item)}  # a set, to leave out unhashable keys
        for packed, keys in keys_by_packed.items():
            packed.unpack(keys)

    def _without_late(self, items: list[Any], times: list[float]) -> tuple[list[Any], list[float]]:
        """Send the late items by the port `late`, and return the others with their times.

        An item is late if its window has ended, or had ended by its source's watermark (the promise that no earlier
        time follows) when the item was sent. If the item was earlier than that watermark, its time is a `BehindTime`,
        a float that carries the watermark.
        """
        on_time, had_ended = self.windows.on_time, self.windows.had_ended
        # The index of a late item follows from how many the iterator has left, which is faster than `enumerate`.
        remaining = iter(times)
        last = len(times) - 1
        late_indexes = [
            last - length_hint(remaining)
            for time in remaining
            if time < on_time or (type(time) is BehindTime and time < time.watermark and had_ended(time))
        ]
        if not late_indexes:
            return items, times
        self.needed_rows.make_whole()
        self.node._outbox_for("late").late(
            [items[index] for index in late_indexes], [times[index] for index in late_indexes]
        )
        kept = [True] * len(items)
        for index in late_indexes:
            kept[index] = False
        return list(compress(items, kept)), list(compress(times, kept))

    def _take_singly(self, items: list[Any], times: list[float]) -> _Behind:
        """Add each item to its pane, and return the items whose windows are already due.

        The current and the previous window are kept in local variables, because items go back and forth around the end
        of a window. Each window must count its items. To save an addition per item, the count of the current window is
        worked out only when the window changes, from how many items the iterator has left.
        """
        key = self.options.key
        step = self.fold.step
        windows = self.windows
        keeps_items = self.keeps_items  # whether panes are plain lists of items
        minus_inf = -inf
        on_time = windows.on_time  # the start of the earliest window that is not due
        current = previous = OpenWindow.placeholder()  # no time is within its bounds
        # `get_pane(k)` is `panes[k]`, but faster with a subclass of dict.
        start, end, panes, get_pane = current.bounds_and_panes()
        previous_start, previous_end, previous_panes, get_previous_pane = start, end, panes, get_pane
        behind: list[Any] = []
        behind_times: list[float] = []
        remaining = each_item(self.node, items, times)
        uncounted = len(items)  # the items from the last change of windows to the end, less those behind or rejected
        in_previous = 0  # how many of them went into the previous window
        for item, time in zip(remaining, times, strict=False):
            try:
                if not (start <= time and time < end):
                    if previous_start <= time and time < previous_end:
                        k = key(item)
                        if keeps_items:
                            get_previous_pane(k).append(item)
                        else:
                            previous_panes[k] = step(get_previous_pane(k), item)
                        in_previous += 1
                        continue
                    if minus_inf < time and time < on_time:
                        behind.append(item)
                        behind_times.append(time)
                        uncounted -= 1
                        continue
                    # The item is in a third window, which becomes the current one. Settle the counts of the other two.
                    window = windows.at(time)
                    left = length_hint(remaining) + 1  # with this item
                    current.item_count += uncounted - left - in_previous
                    previous.item_count += in_previous
                    previous = current
                    current = window
                    uncounted = left
                    in_previous = 0
                    previous_start, previous_end, previous_panes, get_previous_pane = start, end, panes, get_pane
                    start, end, panes, get_pane = current.bounds_and_panes()
                k = key(item)
                if keeps_items:
                    get_pane(k).append(item)
                else:
                    panes[k] = step(get_pane(k), item)
            except item_failure() as error:
                left = length_hint(remaining)
                self.reject(item, error, time)
                not_taken = 1 + left - length_hint(remaining)  # with all later items, if the node has stopped
                uncounted -= not_taken
                self.node.holds -= not_taken  # the node's count of items in open panes; the whole batch is added below
        current.item_count += uncounted - in_previous
        previous.item_count += in_previous
        self.node.holds += len(items) - len(behind)
        return behind, behind_times

    def take_behind(self, items: list[Any], times: list[float]) -> None:
        """Take items whose windows are already due. If a window still accepts them, it is sent again with each."""
        if not self.options.allowed_lateness:
            self.node._outbox_for("late").late(items, times)
            return
        late = []
        for item, time in with_times(self.node, items, times):
            if self.windows.is_closed(time):
                late.append((item, time))
            else:
                self._correct(self.windows.at(time), item, time)
        self.send_late(late)

    def _correct(self, window: OpenWindow, item: Any, time: float) -> None:
        """Add an item to a window that was sent already, and send its pane again as a correction."""
        try:
            key = self.options.key(item)
            window.touch((key,))  # marks the key as changed for the next checkpoint
            window.panes[key] = self.fold.step(window.panes[key], item)
        except item_failure() as error:
            self.reject(item, error, time)
        else:
            self.resend(window, [key])

    # The same, grouped by key, for folds that can take many values at once.

    def _take_grouped(self, items: list[Any], times: list[float], at_once: AtOnce) -> _Behind:
        """Do the same as `_take_singly`, with one call of the fold for all values of a key."""
        parts, behind, failed, end = self._group(items, times, at_once.value)
        if end < len(items):  # the node has stopped at an item
            items, times = items[:end], times[:end]
        for window, grouped in parts:
            failed_before = len(failed)
            find_indexes = partial(self._indexes_by_key, window, items, times, failed)
            window.touch(grouped)  # marks these keys as changed for the next checkpoint
            failed += fold_batch(at_once.take, window.panes, grouped, find_indexes)
            taken = sum(map(len, grouped.values())) - (len(failed) - failed_before)
            window.item_count += taken
            self.node.holds += taken
            self._expected_keys = len(window.panes)
        if failed:
            self.needed_rows.make_whole()
            failed = [(index, self.error_of(error, times[index])) for index, error in failed]
            reject_each(self.node, Batch(items, times), sorted(failed, key=itemgetter(0)))
        return behind

    def _group(
        self, items: list[Any], times: list[float], value: Callable[[Any], Any]
    ) -> tuple[list[tuple[OpenWindow, _Grouped]], _Behind, Failed, int]:
        """Return the values by window and key; the items whose windows are due; the failures; how far it has come."""
        key = self.options.key
        on_time = self.windows.on_time
        minus_inf = -inf
        parts: dict[float, tuple[OpenWindow, _Grouped]] = {}  # by the start of the window
        behind: list[Any] = []
        behind_times: list[float] = []
        failed: Failed = []
        grouped = previous_grouped = _Grouped(list)
        # As in `_take_singly`, two windows are kept in local variables. At first no time is within their bounds.
        start = previous_start = inf
        end = previous_end = minus_inf
        remaining = each_item(self.node, items, times)
        for item, time in zip(remaining, times, strict=False):
            try:
                if start <= time and time < end:
                    k, v = key(item), value(item)
                    grouped[k].append(v)
                elif previous_start <= time and time < previous_end:
                    k, v = key(item), value(item)
                    previous_grouped[k].append(v)
                elif minus_inf < time < on_time:
                    behind.append(item)
                    behind_times.append(time)
                else:
                    window = self.windows.at(time)
                    previous_grouped, previous_start, previous_end = grouped, start, end
                    start, end = window.start, window.end
                    _, grouped = parts.setdefault(start, (window, _Grouped(list)))
                    k, v = key(item), value(item)
                    grouped[k].append(v)
            except item_failure() as error:
                self.needed_rows.make_whole()
                index = len(items) - length_hint(remaining) - 1
                if stopper_of(self.node).stops_at(item, self.error_of(error, time)):
                    return list(parts.values()), (behind, behind_times), failed, index
                failed.append((index, error))
        return list(parts.values()), (behind, behind_times), failed, len(items)

    def _indexes_by_key(self, window: OpenWindow, items: list[Any], times: list[float], failed: Failed) -> _Indexes:
        """Return the indexes of the items in a window by key, without those that failed."""
        failed_indexes = {index for index, _ in failed}
        indexes = _Grouped(list)
        for index, (item, time) in enumerate(zip(items, times, strict=True)):
            if index not in failed_indexes and window.start <= time < window.end:
                indexes[self.options.key(item)].append(index)
        return indexes


def fold_batch(
    take: Callable[[Any, list[Any]], Any], panes: dict[Any, Any], grouped: _Grouped, indexes_of: Callable[[], _Indexes]
) -> Failed:
    """Add grouped values to the accumulators in `panes`, with the same result as one by one in the order they arrived.

    `take(accumulator, values)` returns the new accumulator; if it raises, the old one must be as before. Return which
    items failed, by index, and why: each leaves its pane as it was. `indexes_of` is called only if one has failed.
    """
    old_key_count = len(panes)
    failed_keys: list[Any] = []
    for key, values in grouped.items():
        try:
            panes[key] = take(panes[key], values)
        except user_failure():
            failed_keys.append(key)
    failed: Failed = []
    if failed_keys:
        indexes = indexes_of()
        failed += _pop_invalid_keys(indexes)
        for key in failed_keys:
            if type(key) not in NOT_VALUES:  # coroutines and generators, which have failed above
                failed += _fold_singly(take, panes, key, grouped[key], indexes[key])
        _reorder(panes, old_key_count, indexes, failed)
    return failed


def _fold_singly(
    take: Callable[[Any, list[Any]], Any], panes: dict[Any, Any], key: Any, values: list[Any], indexes: list[int]
) -> Failed:
    """Add the values of one key one by one, and return the indexes and errors of those that fail."""
    failed: Failed = []
    for index, value in zip(indexes, values, strict=True):
        try:
            panes[key] = take(panes[key], [value])
        except user_failure() as error:
            failed.append((index, error))
    return failed


def _pop_invalid_keys(indexes: _Indexes) -> Failed:
    """Remove from `indexes`, and return as failed, the items whose key is a coroutine or a generator."""
    failed: Failed = []
    for key in [key for key in indexes if type(key) in NOT_VALUES]:
        try:
            check_key(key)
        except TypeError as error:
            failed += [(index, error) for index in indexes.pop(key)]
    return failed


def _reorder(panes: dict[Any, Any], old_key_count: int, indexes: _Indexes, failed: Failed) -> None:
    """Put the new keys, those after the first `old_key_count`, in the order of their first item that did not fail.

    Results are sent in the order of `panes`, which must be the same as if the items had been taken one by one.
    """
    failed_indexes = {index for index, _ in failed}
    first = {
        key: next(index for index in indexes[key] if index not in failed_indexes) for key in list(panes)[old_key_count:]
    }
    for key in sorted(first, key=first.__getitem__):
        panes[key] = panes.pop(key)  # moves it to the end
