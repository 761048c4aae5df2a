"""Forget the state of keys that have had no item for a while: the option `expire_after` of keyed nodes."""

from __future__ import annotations

import math
from collections import OrderedDict
from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import Any

from streamweave_lab.durations import Duration, seconds_above_zero
from streamweave_lab.graph.node import Node
from streamweave_lab.operators.holding import do_in_turns
from streamweave_lab.operators.timers import Alarm

_TELL_EVERY = 60.0


class ExpiringNode(Node):
    """A node that can forget idle keys. Without `expire_after` its items take no extra work."""

    expired_keys: int = 0
    """How many idle keys were forgotten because of `expire_after`."""

    _idle_key_seconds: float | None = None
    _key_expiry: IdleKeys | None = None

    def opened(self) -> None:
        """Start without keys."""
        super().opened()
        if self._idle_key_seconds is not None:
            self._key_expiry = IdleKeys(self, self._idle_key_seconds)

    def woken(self, now: float) -> None:
        """Forget the keys that have been idle for too long."""
        if self._key_expiry:
            do_in_turns(self, self._key_expiry.expiring(now))

    def gathered(self, parts: Sequence[Any]) -> Any:
        """Return a node with the count of several shards."""
        whole = super().gathered(parts)
        if self._idle_key_seconds is not None:
            whole.expired_keys = sum(part.expired_keys for part in parts)
        return whole

    def _set_key_expiry(self, expire_after: Duration | None) -> None:
        if expire_after is not None:
            expire_after = seconds_above_zero(self, "expire_after", expire_after)
        self._idle_key_seconds = expire_after

    def _drop_idle_key(self, key: Any) -> bool:
        """Delete the state of a key, and return whether there was any."""
        raise NotImplementedError

    def _touching_keys(self, key_of: Callable[[Any], Any]) -> Callable[[Any], Any]:
        """Return the key function for one batch. It notes that each key is in use."""
        return self._key_expiry.touching(key_of) if self._key_expiry else key_of

    def _save_key_ages(self, by_key: dict[Any, Any]) -> Any:
        """Return a snapshot: the dictionary itself, or with `expire_after` a pair of it and the ages."""
        return (by_key, self._key_expiry.snapshot()) if self._key_expiry else by_key

    def _load_key_ages(self, state: Any) -> dict[Any, Any]:
        """Restore the ages from either kind of snapshot, and return its dictionary."""
        by_key: dict[Any, Any] = state[0] if isinstance(state, tuple) else state
        if self._key_expiry:
            self._key_expiry.restore(None if by_key is state else state[1], by_key)
        return by_key


class IdleKeys:
    """The time of day at which each key of a node was last used, the oldest first."""

    def __init__(self, node: ExpiringNode, seconds: float) -> None:
        self._node, self._seconds = node, seconds
        self.alarm = Alarm(node)
        self._used: OrderedDict[Any, float] = OrderedDict()
        self._tell_at = -math.inf
        self._told = node.expired_keys = 0

    def touch(self, key: Any, now: float | None = None) -> None:
        """Note that a key is in use."""
        now = self.alarm.now() if now is None else now
        if not self._used:
            self.alarm.set(now + self._seconds)
        self._used[key] = now
        self._used.move_to_end(key)

    def touching(self, key_of: Callable[[Any], Any]) -> Callable[[Any], Any]:
        """Return `key_of`, changed so that it touches each key with the present time."""
        now = self.alarm.now()

        def touched_key(item: Any) -> Any:
            key = key_of(item)
            self.touch(key, now)
            return key

        return touched_key

    def expiring(self, now: float) -> Iterator[None]:
        """Forget the idle keys one by one, and report their number."""
        node, until = self._node, self.alarm.woken(now)
        for _ in range(len(self._used)):
            key, used = next(iter(self._used.items()))
            if used + self._seconds > until:
                break
            del self._used[key]
            node.expired_keys += node._drop_idle_key(key)
            yield
        self._set_alarm()
        if node.expired_keys > self._told:
            if until < self._tell_at:
                self.alarm.set(self._tell_at)
                return
            self._told, self._tell_at = node.expired_keys, until + _TELL_EVERY
            said = f"{node.name} forgot keys that were idle for {self._seconds:g} s: {self._told:,} so far"
            node.tell("node.keys_expired", said)

    def snapshot(self) -> Any:
        """Return how many keys have expired, and when the others were last used."""
        return self._node.expired_keys, list(self._used.items())

    def restore(self, state: Any, keys: Iterable[Any]) -> None:
        """Continue from a snapshot. Without one, `keys` count as used now."""
        now = self.alarm.now()
        self._told, used = state or (0, [(key, now) for key in keys])
        self._node.expired_keys = self._told
        self._used = OrderedDict((key, min(at, now)) for key, at in used)  # the clock may have been set back
        self._set_alarm()

    def _set_alarm(self) -> None:
        if self._used:
            self.alarm.set(next(iter(self._used.values())) + self._seconds)


class TouchedValues(dict[Any, Any]):
    """Values by key. A key is touched when its value is set, or found by `get`."""

    def __init__(self, idle: IdleKeys) -> None:
        super().__init__()
        self._idle = idle

    def __setitem__(self, key: Any, value: Any) -> None:
        super().__setitem__(key, value)
        self._idle.touch(key)

    def get(self, key: Any, default: Any = None, /) -> Any:
        """Return the value of a key, or `default`."""
        if key in self:
            self._idle.touch(key)
        return super().get(key, default)
