"""Let timers and ages follow their keys, if the `migrate` of a KeyedStep changes, merges or drops keys."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from contextlib import suppress
from functools import cache
from itertools import chain
from typing import Any

from streamweave_lab.operators.values.copies import copy_state

_TIMERS = ("timers", "timeouts")


def migrated_with_timers(state: dict[str, Any], migrate: Callable[[Any], Any]) -> Any:
    """Return `migrate(state)`, with the timers that it has left alone moved to the new keys.

    To learn what becomes of a key with a timer, `migrate` is called again with the values of only that key.
    """
    keys, timers = keys_in(state), {name: list(state[name]) for name in _TIMERS}
    timed = keys.intersection(key for _, key in chain(*timers.values()))
    values = copy_state({name: {key: of[key] for key in timed if key in of} for name, of in state["values"].items()})
    blank = {**state, "timers": [], "timeouts": [], "waiting": []}
    new = migrate(state)
    if not is_keyed_state(new) or keys_in(new) == keys:
        return new

    @cache
    def keys_made_of(*some: Any) -> set[Any]:
        alone = {name: {key: of[key] for key in some if key in of} for name, of in values.items()}
        return keys_in(migrate({**blank, "values": alone}))

    def new_keys(key: Any) -> set[Any]:
        if key in timed:  # else it has no values, so `migrate` has never seen it
            with suppress(Exception):  # it may count on other keys
                return keys_made_of(key) - keys_made_of()
        return {key}

    for name, entries in timers.items():
        if list(new[name]) == entries:
            new = new | {name: [(due, each) for due, key in entries for each in new_keys(key)]}
    if "ages" in new:  # all keys count as used now, because a merged one is as young as its youngest part
        new = new | {"ages": (new["ages"][0], [])}
    return new


def is_keyed_state(state: Any) -> bool:
    """Return whether a state has the shape that a KeyedStep saves."""
    return isinstance(state, dict) and state.keys() >= {"values", *_TIMERS}


def keys_in(state: Mapping[str, Any]) -> set[Any]:
    """Return the keys that have a value in the state of a KeyedStep."""
    return set(chain(*state["values"].values()))
