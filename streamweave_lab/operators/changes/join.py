"""Join, which keeps the join of two changing tables by equal keys.

The node keeps the rows of both sides, each under its own key, and finds them by their *join key*. A change on one side
is compared with the row that was kept, and not with the change's `before`. So a pair is always taken back as it was
sent. A snapshot has that of `IndexedRows` for each side, and for the held rows.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable, Iterable, Sequence
from functools import cached_property, partial
from math import inf
from typing import Any, Literal

from streamweave_lab.errors import GraphError
from streamweave_lab.graph.batch import Batch, Failure
from streamweave_lab.graph.changes.edges import ChangeFeed, KeyFields, TakesChanges
from streamweave_lab.graph.changes.row_change import RowChange
from streamweave_lab.graph.facts import Facts, Read, StateFacts
from streamweave_lab.graph.fields.picking import Names, names_of
from streamweave_lab.graph.fields.uses import Use
from streamweave_lab.graph.items.stopping import item_failure, stopper_of, with_times
from streamweave_lab.graph.node import Node
from streamweave_lab.graph.port import In, Out, Outlet
from streamweave_lab.helpers.showing import show
from streamweave_lab.operators.changes.indexed_rows import Entry, IndexedRows, dealt_rows
from streamweave_lab.operators.changes.placing import key_of_changes
from streamweave_lab.operators.changes.sending import Timed, send_in_turns
from streamweave_lab.operators.combining.matching.flat_rows import FlatRows, fields_of_all, saved_fields
from streamweave_lab.operators.combining.matching.node import MatchingNode, shard_key
from streamweave_lab.operators.contents.state_views import StateView, WithStateViews
from streamweave_lab.operators.deep_copies.copies import returns_copy
from streamweave_lab.operators.keyed.dealing import Deal, Divisible
from streamweave_lab.operators.keyed.table import HasTables, StateTable

_PORTS = {"left": "left", "right": "right", "held": "left"}
"""The input of the rows in each part of the state."""
_ASKS_EVERY = 0.25
"""While rows are held: the seconds between two checks of whether the right side's fields are known."""
_PATIENCE = 40
"""After so many checks, the node warns that it holds rows."""

_Update = tuple[Any, Entry | None, float | None]
"""The key of a row, what it is now, and the event time of the change."""


class Join(MatchingNode, Outlet[dict[str, Any]], TakesChanges, HasTables, Divisible, WithStateViews):
    """Joins two changing tables by equal keys, and sends each change of the result: SQL's JOIN or LEFT JOIN.

        sw.Join("placed", left_key="customer", right_key="id", how="left")

    Draw a `Table`, or nodes behind one, to each of the ports `left` and `right`. Give `on` if both have the same key.
    Keys match as in an `IntervalJoin`, so a missing key matches nothing. With `how="left"`, a left row without a match
    has None in the right's columns.

    A row has the fields of both sides. A right field with the name of a left one gets the suffix `_right`, except for a
    key of the same name. If the right's join key includes the key of its table, each left row has at most one match,
    and the result has the left's key. Otherwise its key is the pair of both rows' keys, and an SQL table needs `key=`.

    The two sides change independently, so the result may briefly show one of two changes that were made together. A
    left join holds its rows until it knows the right's fields: from its first row, its source, or a `Select`. A result
    has the event time of the change that causes it; if only the other side has times, it has the latest of those.

    All rows of both sides are in memory. A change whose key cannot be read leaves by `error`, and its row counts as
    deleted.

    Raises: GraphError without a key or for another `how`; when the graph is drawn, unless both sides get changes.
    """

    left: In[Any]
    right: In[Any]
    out: Out[dict[str, Any]]
    error: Out[Failure[Any]]

    _flat_rows: FlatRows

    def __init__(
        self,
        name: str,
        *,
        on: Callable[[Any], Hashable] | Names | None = None,
        left_key: Callable[[Any], Hashable] | Names | None = None,
        right_key: Callable[[Any], Hashable] | Names | None = None,
        how: Literal["inner", "left"] = "inner",
    ) -> None:
        super().__init__(name)
        if not isinstance(how, str) or how not in ("inner", "left"):
            raise GraphError(f'{self!r}: how must be "inner" or "left", not {show(how)}; for "right", swap the sides')
        keys = {
            "left": self._key_argument("left_key", left_key, on),
            "right": self._key_argument("right_key", right_key, on),
        }
        self._set_inputs(keys, suffixes={"left": "", "right": "_right"}, flat=True)
        self._how = how
        self._sides: dict[str, IndexedRows] = {}

    def __streamweave_facts__(self) -> Facts:
        return Facts(
            reads=tuple(Read(argument.read, Use.KEY, port) for port, argument in self._key_arguments.items()),
            sends="rows",
            drops="found no match for it",
            changes=self._changes_sent(),
            matches_keys=True,
            lineage="pairs",
            state=StateFacts(lambda: sum(len(side.keys) for side in list(self._sides.values())), "row", keeps_for=inf),
        )

    def _changes_sent(self) -> ChangeFeed:
        if len(feeds := self._incoming_changes) < len(self.inputs):
            return ChangeFeed(self.name)
        key_fields = partial(_key_fields, feeds["left"], feeds["right"], self._key_arguments["right"].read)
        if feeds["left"].ask_key or feeds["right"].ask_key:
            return ChangeFeed(self.name, ask_key=key_fields)
        return ChangeFeed(self.name, key_fields())

    def _for_plain_items(self, senders: Sequence[Node]) -> Node:
        return self._for_changes()

    def _for_changes(self) -> Node:
        if plain := [f"{self.name}.{port}" for port in self.inputs if port not in self._incoming_changes]:
            raise GraphError(
                f'{self!r} joins changing tables; draw a sw.Table("now", key=…) before {" and ".join(plain)}. For '
                f"streams use sw.IntervalJoin, sw.WindowJoin or sw.Enrich, and for a fixed table sw.Lookup"
            )
        return self

    def key_for(self, port: str) -> Callable[[Any], Any] | None:
        """Return the function that gives the join key of a change; None if a row may get another."""
        feed = self._incoming_changes.get(port)
        return feed and key_of_changes(feed, self._key_arguments[port].read)

    @cached_property
    def _has_one_match(self) -> bool:
        return _is_unique(self._incoming_changes["right"], self._key_arguments["right"].read)

    # --- Changes ---

    def opened(self) -> None:
        """Start without rows."""
        super().opened()
        self._for_changes()  # outside a graph, nothing has checked that
        self._sides = {part: IndexedRows(port) for part, port in _PORTS.items()}
        self._latest_time: float | None = None
        """The changes of a side without event times get this one of the other side."""
        self._checks = 0

    def on_batch(self, port: str, batch: Batch) -> None:
        """Apply each change to its side, and send the changes of the pairs."""
        updates: list[_Update] = []
        for change, time in with_times(self, batch.items, batch.times):
            entry = None
            try:
                if (row := change.after) is not None:
                    self._flat_rows.learn(port, row)
                    entry = self._join_keys.of(port, row), row
            except item_failure() as error:
                self.reject(change, error, time)
                if stopper_of(self).has_stopped:  # the run that continues gets the whole change again
                    break
            if time is not None and (self._latest_time is None or time > self._latest_time):
                self._latest_time = float(time)
            updates.append((change.key, entry, self._latest_time if time is None else time))
        send_in_turns(self, self._applying(port, updates))

    def _applying(self, port: str, updates: list[_Update]) -> Timed:
        left, held = self._sides["left"], self._sides["held"]
        must_hold = self._how == "left" and not self._flat_rows.knows_fields_of("right")
        if not must_hold:
            yield from self._releasing(updates[0][2] if updates else None)
        elif not held.keys.values:
            self.wake_at(self.clock.now() + _ASKS_EVERY)
        for key, entry, time in updates:
            if port == "right":
                changes = self._right_changed(key, entry)
            elif must_hold and key not in left.keys.values:
                held.replace(key, entry)
                continue
            else:
                changes = self._left_changed(key, entry)
            for change in changes:
                yield change, time

    def _left_changed(self, key: Any, new: Entry | None) -> Iterable[RowChange[Any]]:
        old = self._sides["left"].replace(key, new)
        before, after = self._matches_of(key, old), self._matches_of(key, new)
        row, old_row, new_row = self._flat_rows.row, old and old[1], new and new[1]
        for pair, right in before.items():
            if pair not in after:
                yield RowChange(row(old_row, right), None, pair)
        for pair, right in after.items():
            yield RowChange(row(old_row, before[pair]) if pair in before else None, row(new_row, right), pair)

    def _matches_of(self, key: Any, left: Entry | None) -> dict[Any, Any]:
        """Return the right row of each result of a left row, by the result's key."""
        if left is None:
            return {}
        rights = self._sides["right"].rows_with(left[0])
        if not rights and self._how == "left":
            return {self._pair_key(key): None}
        return {self._pair_key(key, right_key): row for right_key, row in rights.items()}

    def _right_changed(self, key: Any, new: Entry | None) -> Iterable[RowChange[Any]]:
        old = self._sides["right"].replace(key, new)
        if old and new and old[0] == new[0]:
            yield from self._match_changed(key, new[0], old[1], new[1])
            return
        if old:
            yield from self._match_changed(key, old[0], old[1], None)
        if new:
            yield from self._match_changed(key, new[0], None, new[1])

    def _match_changed(self, key: Any, join_key: Any, old: Any, new: Any) -> Iterable[RowChange[Any]]:
        """Yield the changes for each left row with a join key, whose right row has come, changed or gone."""
        row = self._flat_rows.row
        others = len(self._sides["right"].rows_with(join_key)) - (new is not None)
        swaps_padding = self._how == "left" and not others and (old is None or new is None)
        for left_key, left in self._sides["left"].rows_with(join_key).items():
            pair = self._pair_key(left_key, key)
            if swaps_padding and self._has_one_match:
                yield RowChange(row(left, old), row(left, new), pair)
                continue
            if swaps_padding and old is None:
                yield RowChange(row(left, None), None, self._pair_key(left_key))
            yield RowChange(None if old is None else row(left, old), None if new is None else row(left, new), pair)
            if swaps_padding and new is None:
                yield RowChange(None, row(left, None), self._pair_key(left_key))

    def _pair_key(self, left: Any, *right: Any) -> Any:
        return left if self._has_one_match else (left, *right)

    def _rows_in(self, pair: Any) -> list[tuple[str, Any]]:
        """Return the input and the key of each row that a result has now, for traces."""
        left, *rights = (pair,) if self._has_one_match else pair
        if self._has_one_match and left in (join_keys := self._sides["left"].keys.values):
            rights = [*self._sides["right"].rows_with(join_keys[left])]
        return [("left", left), *(("right", key) for key in rights)]

    # --- Left rows that wait for the right's fields ---

    def _releasing(self, time: float | None) -> Timed:
        held = self._sides["held"]
        for key in list(held.keys.values):
            for change in self._left_changed(key, held.replace(key, None)):
                yield change, time

    def woken(self, now: float) -> None:
        """Send the held rows if the right's fields have become known."""
        if not self._sides["held"].keys.values:
            return
        if self._flat_rows.knows_fields_of("right"):
            send_in_turns(self, self._releasing(self._item_time))
            return
        self._checks += 1
        if self._checks == _PATIENCE:
            self._warn_of_unknown_fields("holds its left rows back")
        self.wake_at(now + _ASKS_EVERY)

    def finished(self) -> None:
        """Send the held rows, because no right row can come any more."""
        if self._sides["held"].keys.values and not self._flat_rows.knows_fields_of("right"):
            self._warn_of_unknown_fields("sends its left rows without those columns")
        send_in_turns(self, self._releasing(self._item_time))

    def _warn_of_unknown_fields(self, consequence: str) -> None:
        message = (
            f"{self.name} has had no row on right, and cannot know its fields. So it {consequence}; name the fields "
            f"with a sw.Select before {self.name}.right"
        )
        self.tell("data.fields_unknown", message, "warning")

    # --- Checkpoints, shards and views of the state ---

    def made_with(self) -> dict[str, object]:
        """Return the arguments that give the saved state its meaning."""
        return {"how": self._how, **{f"{port}_key": each.read for port, each in self._key_arguments.items()}}

    @returns_copy
    def snapshot(self) -> Any:
        """Return the rows of both sides, and their fields."""
        tables = {part: side.snapshot() for part, side in self._sides.items()}
        return {**tables, **saved_fields(self._flat_rows), "time": self._latest_time}

    def _state_tables(self) -> Sequence[StateTable]:
        return [table for side in self._sides.values() for table in side.tables]

    def restore(self, state: Any) -> None:
        """Continue with these rows."""
        self._sides = {part: IndexedRows(port, state[part]) for part, port in _PORTS.items()}
        self._flat_rows.restore(state, ())
        self._latest_time = state["time"]
        if self._sides["held"].keys.values and self._outbox is not None:
            self.wake_at(self.clock.now() + _ASKS_EVERY)

    def _dealt(self, states: Sequence[Any], deal: Deal) -> dict[int, Any]:
        times = (state["time"] for state in states if state["time"] is not None)
        common = {**fields_of_all(states), "time": max(times, default=None)}
        sides = {
            part: dealt_rows((state[part] for state in states), deal, shard_key(self._key_arguments[port].read))
            for part, port in _PORTS.items()
        }
        return {shard: common | {part: dealt[shard] for part, dealt in sides.items()} for shard in deal.shards}

    def _state_views(self) -> Iterable[StateView]:
        return [side.view() for side in self._sides.values()]


def _is_unique(rows: ChangeFeed, join_key: Callable[[Any], Any]) -> bool:
    """Return whether no two rows can have the same join key."""
    key = rows.key_fields()
    return key is not None and set(key) <= set(names_of(join_key) or ())


def _key_fields(left: ChangeFeed, right: ChangeFeed, right_key: Callable[[Any], Any]) -> KeyFields:
    return left.key_fields() if _is_unique(right, right_key) else None
