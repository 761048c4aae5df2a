"""JoiningNode: the base of the nodes that match the items of several inputs by their keys."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from contextlib import suppress
from typing import Any

from streamweave_lab.errors import user_failure
from streamweave_lab.graph.node import Node
from streamweave_lab.operators.combining.matching.flat_rows import FlatRows
from streamweave_lab.operators.combining.matching.keys import JoinKeys, KeyArgument, comparable


class JoiningNode(Node):
    """Has the keys of a join and, with `flat=True`, its rows.

    Both depend on what all inputs are like, but a shard may get the items of only one. So the sender of an item with
    new fields, or with a new kind of key, shows it to every shard as an example.
    """

    def _set_inputs(self, keys: Mapping[str, KeyArgument], suffixes: Mapping[str, str], *, flat: bool) -> None:
        """Keep the arguments. Both mappings are by input; see `FlatRows` for the suffixes."""
        self._key_arguments, self._suffixes, self._flat = keys, suffixes, flat

    def opened(self) -> None:
        """Start without knowing the inputs."""
        super().opened()
        # Every shard sees the same examples, so one warning is enough.
        is_first = self._placement is None or self._placement.shard == min(self._placement.shards)
        self._join_keys = JoinKeys(self, self._key_arguments, warns=is_first)
        self._flat_rows = self._new_flat_rows()

    def _new_flat_rows(self) -> FlatRows | None:
        keys = {port: argument.read for port, argument in self._key_arguments.items()}
        return FlatRows(self, self._suffixes, keys) if self._flat else None

    def _learn_from_example(self, port: str, item: Any) -> None:
        """Learn from an item that one of the shards gets."""
        _learn(self._join_keys, self._flat_rows, port, item)

    def _example_finder(self, port: str) -> Callable[[list[Any]], list[Any]]:
        """Return a function that picks, from each batch for an input, the items that are unlike all before them."""
        keys, rows = JoinKeys(self, self._key_arguments, warns=False), self._new_flat_rows()
        read, plain = self._key_arguments[port].read, keys.plain[port]

        def find(items: list[Any]) -> list[Any]:
            with suppress(Exception):  # the node rejects an item on which the user's function fails
                if rows is None and plain.issuperset(map(type, map(read, items))):
                    return []
            return [item for item in items if _learn(keys, rows, port, item)]

        return find


def _learn(keys: JoinKeys, rows: FlatRows | None, port: str, item: Any) -> bool:
    """Learn from an item, and return whether anything about it was new."""
    known, has_new_fields = keys.count(port), False
    try:
        has_new_fields = rows is not None and rows.learn(port, item)
        keys.of(port, item)
    except user_failure():  # the shard that gets the item rejects it
        pass
    return has_new_fields or keys.count(port) > known


def shard_key(read: Callable[[Any], Any]) -> Callable[[Any], Any]:
    """Return the key by which to divide the items of a join among shards, so that all keys that match meet."""
    return lambda item: comparable(read(item))
