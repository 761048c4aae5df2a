"""Apply a node without state, such as a Filter or a Map, to both halves of each change.

The node says what becomes of one row: the port by which it leaves, and as what. If both halves leave by the same port,
they stay one update. Otherwise the old row is deleted behind its port, and the new one is inserted behind the other.

Nothing is remembered. That is right because the old row was a new row earlier, and has got the same answer then.
"""

from __future__ import annotations

from collections import defaultdict
from functools import partial
from typing import TYPE_CHECKING, Any

from streamweave_lab.errors import GraphError
from streamweave_lab.graph.batch import Batch
from streamweave_lab.graph.changes.edges import KeyFields, TakesChanges
from streamweave_lab.graph.changes.row_change import RowChange, is_same_row
from streamweave_lab.graph.facts import Facts
from streamweave_lab.graph.items.stopping import item_failure, stopper_of, with_times
from streamweave_lab.graph.node import Node

if TYPE_CHECKING:
    from collections.abc import Collection, Mapping

RowOutcome = tuple[str | None, Any]
"""The port by which a row leaves, and the row that it has become."""
LEFT_OUT: RowOutcome = None, None


class AppliesToHalves(Node, TakesChanges):
    """A node that handles each row by itself. On changes, its `on_batch` must call `_take_changes`."""

    def _outcome_of(self, row: Any) -> RowOutcome:
        """Return what becomes of a row."""
        raise NotImplementedError  # each subclass defines it

    def _outcome_of_old(self, row: Any) -> RowOutcome:
        """Return what has become of a row that the node has seen before."""
        return self._outcome_of(row)

    def _fixed_data(self) -> object:
        """Return a checksum of the data, other than its expressions, on which the answers depend."""
        return None

    def _for_changes(self) -> Node:
        if getattr(self, "config_type", None) is not None:
            raise GraphError(
                f"{self!r} cannot take config= on the changes of {self._incoming_changes['in'].origin}, because the "
                f"rows that it has passed would not follow a new configuration; give it a function of the row alone"
            )
        return self

    def _passing_changes(self, facts: Facts) -> Facts:
        """Return the facts of the node, with the changes that it sends if it gets some."""
        if (feed := self._incoming_changes.get("in")) is None:
            return facts
        if facts.passes_fields:
            return facts._replace(changes=feed.with_key(partial(_names_after, tuple(facts.adds), facts.picks)))
        return facts._replace(changes=feed._replace(key=None, ask_key=None, ask_types=dict))

    def _take_changes(self, batch: Batch) -> None:
        """Send what becomes of each change. If one half fails, reject the change, and send what the other gives."""
        sent: dict[str, tuple[list[Any], list[Any]]] = defaultdict(lambda: ([], []))
        for change, time in with_times(self, batch.items, batch.times):
            old = new = LEFT_OUT
            failure: BaseException | None = None
            try:
                if change.before is not None:
                    old = self._outcome_of_old(change.before)
            except item_failure() as error:
                failure, failed = error, failed_old_half(self, change, error)
            try:
                if change.after is not None and not (failure and stopper_of(self).is_fatal(failure)):
                    new = self._outcome_of(change.after)
            except item_failure() as error:
                failure, failed = error, change
            if failure is not None:
                self.reject(failed, failure, time)
                if stopper_of(self).has_stopped:  # the run that continues gets the whole change again
                    break
            for port, result in _changes_between(old, new, change):
                items, times = sent[port]
                items.append(result)
                times.append(time)
        for port, (items, times) in sent.items():
            self.send(port, items, batch.times and times)


def failed_old_half(node: Node, change: RowChange[Any], error: BaseException) -> RowChange[Any]:
    """Return what to reject if the old row has failed: its deletion, so that nobody suspects the new row.

    A failure that ends the run needs the whole change, which the run that continues gets again.
    """
    return change if stopper_of(node).is_fatal(error) else RowChange(change.before, None, change.key)


def _changes_between(old: RowOutcome, new: RowOutcome, change: RowChange[Any]) -> list[tuple[str, RowChange[Any]]]:
    (old_port, before), (port, after) = old, new
    if port != old_port:
        halves = (old_port, RowChange(before, None, change.key)), (port, RowChange(None, after, change.key))
        return [(each_port, half) for each_port, half in halves if each_port is not None]
    if port is None:
        return []
    if before is change.before and after is change.after:
        return [(port, change)]
    return [] if is_same_row(before, after) else [(port, RowChange(before, after, change.key))]


def _names_after(adds: Collection[str], picks: Mapping[str, str] | None, key: tuple[str, ...]) -> KeyFields:
    """Return what the key's fields are called in the rows that a node sends; None if one is replaced or left out."""
    names = {name: name for name in key if name not in adds}
    if picks is not None:
        names = {field: column for column, field in reversed([*picks.items()])}
    return tuple(names[name] for name in key) if all(name in names for name in key) else None
