"""RetractingReduce, which takes the place of a `Reduce` that gets changes: SQL's GROUP BY.

For each change it takes the old row out of its group, and puts the new row into its own. It then sends a change for
each group whose aggregates differ. A snapshot is `{"groups": {key: Group}, "values": [(entry, count), …]}`.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import replace
from math import inf
from typing import Any

from streamweave_lab.graph.batch import Batch
from streamweave_lab.graph.changes.edges import ChangeFeed, TakesChanges
from streamweave_lab.graph.changes.row_change import RowChange, is_same_row
from streamweave_lab.graph.facts import Facts, Read, StateFacts
from streamweave_lab.graph.fields.uses import Use
from streamweave_lab.graph.items.stopping import item_failure, stopper_of, with_times
from streamweave_lab.graph.node import Step
from streamweave_lab.graph.walks import time_origins
from streamweave_lab.operators.changes.exact_sums import NeverAddedError
from streamweave_lab.operators.changes.halves import failed_old_half
from streamweave_lab.operators.changes.inverses import CountedValues, check_invertible, inverse_of
from streamweave_lab.operators.changes.placing import key_of_changes
from streamweave_lab.operators.contents.facts import Held
from streamweave_lab.operators.contents.state_views import StateView, WithStateViews
from streamweave_lab.operators.deep_copies.copies import returns_copy
from streamweave_lab.operators.deep_copies.restoring import own_dict, used_up
from streamweave_lab.operators.function_base import check_key
from streamweave_lab.operators.keyed.dealing import Deal, Divisible
from streamweave_lab.operators.keyed.table import HasTables, KeyedTable, StateTable
from streamweave_lab.operators.newest.order_watch import graph_of
from streamweave_lab.operators.windows.folds.folds import Fold
from streamweave_lab.operators.windows.folds.reads import reads_of
from streamweave_lab.operators.windows.folds.result_rows import RowLayout

Group = tuple[int, tuple[Any, ...], dict[str, Any] | None]
"""How many rows the group has, the accumulator of each aggregate, and the row that was sent last."""

_FIRST_ROW_SECONDS = 5.0
"""Without a key, the node waits so long for a change before it sends the aggregates of no rows."""


class RetractingReduce(Step[Any, Any], TakesChanges, HasTables, Divisible, WithStateViews):
    """Keeps the aggregates of each group of a changing table. Raises: GraphError for one without an inverse."""

    keeps_times = True  # each result leaves at once, with the event time of its change

    def __init__(self, name: str, fold: Fold[Any, Any], key: Callable[[Any], Any] | None) -> None:
        super().__init__(name)
        self._fold = fold
        self._key = key
        self._parts: Mapping[str, Fold[Any, Any]] = fold.parts or {}
        for column, part in self._parts.items():
            check_invertible(self, column, part)
        results = {column: replace(part, result=None) for column, part in self._parts.items()}  # `_row_of` has them
        self._layout = RowLayout(self, results, key, timed=False)
        self._key_table = KeyedTable({})

    @property
    def kind(self) -> str:
        """The class that the user has drawn."""
        return "Reduce"

    def __streamweave_facts__(self) -> Facts:
        return Facts(
            reads=(Read(self._key, Use.KEY), *reads_of(self._fold)),
            sends="values",
            columns=self._layout.names,
            drops="did not change the aggregates of its group",
            changes=ChangeFeed(self.name, self._layout.keys),
            aggregates=self._fold,
            lineage="groups",
            state=StateFacts(lambda: len(self._key_table), "group", keeps_for=inf),
        )

    def key_for(self, port: str) -> Callable[[Any], Any] | None:
        """Return the function that gives the group of a change; None if a row may move to another group."""
        return key_of_changes(self._incoming_changes[port], self._key)

    def opened(self) -> None:
        """Start without groups."""
        self._inverses = [*map(inverse_of, self._parts.values())]
        self._empty: Group = 0, tuple(each.initial for each in self._inverses), None
        self._key_table = KeyedTable({})
        self._counted = CountedValues(self._inverses)
        self._row_maker = self._layout.maker(copy=None)
        if self._key is None:
            self.wake_at(self.clock.now() + _FIRST_ROW_SECONDS)

    def woken(self, now: float) -> None:
        """Send the one row of a node without a key, if no change has done that, and it can have an event time."""
        graph = graph_of(self)
        if self._item_time is None and graph and any(origin.time for origin in time_origins(graph, self.name)):
            self.wake_at(now + _FIRST_ROW_SECONDS)
        else:
            self.finished()

    def finished(self) -> None:
        """Send the one row of a node without a key, which SQL also has for an empty table."""
        if self._key is None and not self._key_table.values:
            self._key_table.set(None, self._empty)
            self.emit(self.out, self._change_of(None))

    def on_batch(self, port: str, batch: Batch) -> None:
        """Update the groups of each change. If one half fails, reject the change, and apply the other half."""
        stopper = stopper_of(self)
        if batch.items:
            self._row_maker.learn([batch.items[0].after])
        out: list[RowChange[Any]] = []
        times: list[Any] = []
        for change, time in with_times(self, batch.items, batch.times):
            keys = []
            failure = None
            for row, sign in ((change.before, -1), (change.after, 1)):
                try:
                    if row is not None and not (failure and stopper.is_fatal(failure)):
                        keys.append(self._count_row(row, sign))
                except item_failure() as error:
                    failure = self._explained(error) if type(error) is NeverAddedError else error
                    failed = change if sign > 0 else failed_old_half(self, change, failure)
            if failure is not None:
                if keys and stopper.is_fatal(failure):  # the run that continues gets the whole change again
                    self._count_row(change.before, 1)
                self.reject(failed, failure, time)
            for key in dict.fromkeys(keys):
                if (result := self._change_of(key)) is not None:
                    out.append(result)
                    times.append(time)
        self.send("out", out, batch.times and times)

    def _count_row(self, row: Any, sign: int) -> Any:
        """Put a row into its group or take it out, and return the key. If this raises, nothing has changed."""
        key = self._key(row) if self._key else None
        size, before, sent = self._key_table.values.get(key, self._empty)
        if not size:
            check_key(key)
            if sign < 0:
                raise NeverAddedError
        accumulators = [*before]
        to_count = []
        for index, (read, _, step, _, counts) in enumerate(self._inverses):
            if (value := read(row)) is not None:
                accumulators[index] = step(accumulators[index], value, sign)
                if counts:
                    to_count.append((index, value))
        done = 0
        try:
            for index, value in to_count:
                accumulators[index] = self._counted.step((key, index), accumulators[index], value, sign)
                done += 1
        except item_failure():
            for index, value in to_count[:done]:
                self._counted.step((key, index), accumulators[index], value, -sign)
            raise
        self._key_table.set(key, (size + sign, tuple(accumulators), sent))
        return key

    def _change_of(self, key: Any) -> RowChange[Any] | None:
        """Return how the row of a group differs from the one that was sent, and forget an empty group."""
        size, accumulators, sent = self._key_table.values[key]
        if not size and self._key is not None:
            self._key_table.remove(key)
            return RowChange(sent, None, key)
        pairs = zip(self._inverses, accumulators, strict=True)
        row = self._row_maker.make(key, [each.result(value) if each.result else value for each, value in pairs])
        if is_same_row(sent, row):
            return None
        self._key_table.set(key, (size, accumulators, row))
        return RowChange(sent, row, key)

    def _explained(self, error: BaseException) -> ValueError:
        explained = ValueError(
            f"the old row of this change was never counted in {self.name}. Either {self.name} has refused it earlier, "
            f"or a function since {self._incoming_changes['in'].origin} gives other answers for the same row; move "
            f"such a function before the Table, and start without resume="
        )
        return explained.with_traceback(error.__traceback__)

    # --- Checkpoints, shards and views of the state ---

    def made_with(self) -> dict[str, object]:
        """Return the arguments that give the saved state its meaning."""
        return {"f": self._fold, "key": self._key}

    @returns_copy
    def snapshot(self) -> Any:
        """Return the groups, and how often each value occurs in them."""
        return {"groups": self._key_table, "values": self._counted.table}

    def _state_tables(self) -> Sequence[StateTable]:
        return self._key_table, self._counted.table

    def restore(self, state: Any) -> None:
        """Continue with these groups."""
        self._key_table = KeyedTable(own_dict(state["groups"]))
        self._counted = CountedValues(self._inverses, used_up(state["values"]))

    def _dealt(self, states: Sequence[Any], deal: Deal) -> dict[int, Any]:
        groups = deal.dicts(state["groups"] for state in states)
        values = deal.lists((state["values"] for state in states), lambda pair: pair[0][0])
        return {shard: {"groups": groups[shard], "values": values[shard]} for shard in deal.shards}

    def _state_views(self) -> Iterable[StateView]:
        return (StateView(self._key_table.values, self._describe_group),)

    def _describe_group(self, group: Group) -> Held:
        size, _, sent = group
        return Held({column: (sent or {}).get(column) for column in self._parts}, items=size)
