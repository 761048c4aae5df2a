"""IndexedRows: changing rows that a node finds by a key of its own, which several rows may share.

Even a unique field is shared for a while, as two rows swap it, or until a duplicate is deleted. So the node keeps each
row under the key of its changes, and has an index for its own key.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from types import MappingProxyType
from typing import Any

from streamweave_lab.operators.contents.facts import Fact, Held, Items, Parts
from streamweave_lab.operators.contents.state_views import StateView
from streamweave_lab.operators.deep_copies.restoring import own_dict
from streamweave_lab.operators.keyed.dealing import Deal
from streamweave_lab.operators.keyed.table import KeyedTable

Entry = tuple[Any, Any]
"""The node's key of a row, and the row."""

MANY_ROWS_OF_A_KEY = 8
"""Swaps and shards make a few rows share a key for a moment. So many show that the key is not unique."""
_NO_ROWS: Mapping[Any, Any] = MappingProxyType({})


class IndexedRows:
    """The rows of one input. `saved` is a `snapshot`."""

    def __init__(self, port: str, saved: Mapping[str, Any] | None = None) -> None:
        self._port = port
        # One table of pairs would take three times as long to save.
        self.keys = KeyedTable(own_dict(saved["keys"]) if saved else {})
        """The node's key of each row, by the key of its changes."""
        self._rows = KeyedTable(own_dict(saved["rows"]) if saved else {})
        self.tables = self.keys, self._rows
        self._index: dict[Any, dict[Any, Any]] = {}
        for row_key, row in self._rows.values.items():
            self._index.setdefault(self.keys.values[row_key], {})[row_key] = row

    def snapshot(self) -> dict[str, KeyedTable]:
        """Return the state, with its `tables`."""
        return {"keys": self.keys, "rows": self._rows}

    def rows_with(self, key: Any) -> Mapping[Any, Any]:
        """Return the rows with a key of the node, by the keys of their changes."""
        return self._index.get(key, _NO_ROWS)

    def replace(self, row_key: Any, new: Entry | None) -> Entry | None:
        """Set or remove a row, and return what it was."""
        old = None
        if (old_row := self._rows.values.get(row_key)) is not None:
            old = self.keys.values[row_key], old_row
        stays = old is not None and new is not None and new[0] == old[0]
        if old is not None and not stays:
            rows = self._index[old[0]]
            del rows[row_key]
            if not rows:
                del self._index[old[0]]
        if new is None:
            self.keys.remove(row_key)
            self._rows.remove(row_key)
            return old
        if not stays:
            self.keys.set(row_key, new[0])
        self._rows.set(row_key, new[1])
        self._index.setdefault(new[0], {})[row_key] = new[1]
        return old

    def replace_and_show(self, row_key: Any, new: Entry | None, shown: KeyedTable) -> None:
        """Set or remove a row, and keep one row of each of the node's keys in `shown`."""
        if (old := self.replace(row_key, new)) is not None:
            if others := self._index.get(old[0]):
                shown.set(old[0], next(reversed(others.values())))
            else:
                shown.remove(old[0])
        if new is not None:
            shown.set(*new)

    def view(self) -> StateView:
        """Return the rows by the node's key, for users who inspect the state."""
        return StateView(self._index, self._describe)

    def _describe(self, rows: dict[Any, Any]) -> Held:
        return Held(Parts(side=Fact(self._port), rows=Items(self._port, rows.values())), items=len(rows))


def dealt_rows(
    saved: Iterable[Mapping[str, Any]], deal: Deal, key_of_row: Callable[[Any], Any] | None = None
) -> dict[int, dict[str, Any]]:
    """Redistribute snapshots among shards, by the node's key, or else by `key_of_row`."""
    dealt: dict[int, dict[str, Any]] = {shard: {"keys": {}, "rows": {}} for shard in deal.shards}
    for each in saved:
        for row_key, row in each["rows"].items():
            key = each["keys"][row_key]
            its_shard = dealt[deal.shard_of(key_of_row(row) if key_of_row else key)]
            its_shard["keys"][row_key], its_shard["rows"][row_key] = key, row
    return dealt
