"""Let timers follow their keys when the `migrate` of a KeyedStep renames, merges or drops keys.

A user writes `migrate` to convert a saved state to a new version of the node, and usually converts only its "values".
The other entries refer to keys too, and would keep the old ones:

    {"values": {attribute name: {key: value}}, "timers": [(due, key)], "timeouts": [(due, key)],
     "ages": (count of expired keys, [(key, last use)]), "waiting": [items that are not processed yet], …}

`KeyedStep.brought_up` therefore calls `migrate` through `migrated_with_timers`.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping
from contextlib import suppress
from functools import cache
from itertools import chain
from typing import Any

from streamweave_lab.operators.deep_copies.copies import copy_state

_TIMER_ENTRIES = ("timers", "timeouts")


def migrated_with_timers(state: dict[str, Any], migrate: Callable[[Any], Any]) -> Any:
    """Return `migrate(state)`, and move the timers to the new keys unless `migrate` has changed them itself.

    To learn what becomes of a key with a timer, `migrate` is called again with the values of only that key.
    """
    # `migrate` may change `state` in place, so everything that is needed later is copied first.
    old_keys = keys_in(state)
    old_timers = {name: list(state[name]) for name in _TIMER_ENTRIES}
    timed_keys = old_keys.intersection(key for _, key in chain(*old_timers.values()))
    timed_values = copy_state(_only_keys(state["values"], timed_keys))
    without_timers = {**state, "timers": [], "timeouts": [], "waiting": []}

    migrated = migrate(state)
    if not is_keyed_state(migrated) or keys_in(migrated) == old_keys:
        return migrated

    @cache
    def keys_after_migrating(*keys: Any) -> set[Any]:
        """Return the keys that `migrate` makes of a state that has only these keys."""
        return keys_in(migrate({**without_timers, "values": _only_keys(timed_values, keys)}))

    def successors_of(key: Any) -> set[Any]:
        """Return the keys that `key` has become; the key itself if that cannot be found out."""
        if key in timed_keys:  # otherwise it has no values, so `migrate` has never seen it
            with suppress(Exception):  # the user's `migrate` may fail without the other keys
                # Leave out the keys that `migrate` adds even to an empty state.
                return keys_after_migrating(key) - keys_after_migrating()
        return {key}

    for name, timers in old_timers.items():
        if list(migrated[name]) == timers:  # `migrate` has left them alone
            moved = [(due, new_key) for due, key in timers for new_key in successors_of(key)]
            migrated = migrated | {name: moved}
    if "ages" in migrated:
        # Forget all ages: keys without one count as used now. That is safe for a key that was merged from several.
        expired_count = migrated["ages"][0]
        migrated = migrated | {"ages": (expired_count, [])}
    return migrated


def _only_keys(values: Mapping[str, Any], keys: Collection[Any]) -> dict[str, dict[Any, Any]]:
    """Return the "values" of a state, reduced to these keys."""
    return {name: {key: by_key[key] for key in keys if key in by_key} for name, by_key in values.items()}


def is_keyed_state(state: Any) -> bool:
    """Return whether a state has the shape that a KeyedStep saves."""
    return isinstance(state, dict) and state.keys() >= {"values", *_TIMER_ENTRIES}


def keys_in(state: Mapping[str, Any]) -> set[Any]:
    """Return the keys that have a value in the state of a KeyedStep."""
    return set(chain(*state["values"].values()))
