"""Read the state of one running node in this process, and write it as redacted text, for `StateQuestion`.

A node may have millions of keys, and lives on the event loop that also runs the graph. So the methods of `StateReader`
are generators: each `yield` marks a moment at which the work may be interrupted, and the result is the generator's
return value. `state.py` drives them, and lets the run go on in between.

Built-in nodes with keys offer *state views*, through which their entries can be counted and looked up. For a class of
the user's, the attributes that are dicts take their place.
"""

from __future__ import annotations

from collections.abc import Generator, Iterable, Iterator
from dataclasses import replace
from math import inf, isfinite
from numbers import Number
from typing import TYPE_CHECKING, Any

from streamweave_lab.engine.core.runners.calls.runner import CallRunner
from streamweave_lab.engine.core.snapshots.own_state import own_state_of
from streamweave_lab.engine.core.watchers.state_size import state_bytes_of
from streamweave_lab.engine.questions.settings import setting_text
from streamweave_lab.helpers.clock import SYSTEM_CLOCK
from streamweave_lab.helpers.masking.undeclared_secrets import may_be_secret
from streamweave_lab.helpers.showing import cut_to, how_many, instant, show_briefly
from streamweave_lab.operators.combining.matching.keys import missing_key_on
from streamweave_lab.operators.contents.facts import Due, Held, Items, Shown
from streamweave_lab.operators.contents.key_texts import key_text, meanings_of
from streamweave_lab.operators.contents.state_views import NamedView, WithStateViews, state_views_of
from streamweave_lab.operators.contents.survey import Census, Found, look_up, search
from streamweave_lab.operators.contents.tabular import Tabular
from streamweave_lab.status.node_contents import KeyContents, KeyValue, NodeContents

if TYPE_CHECKING:
    from streamweave_lab.engine.execution import Execution

MAX_LISTED_KEYS = 30
_MAX_VALUE_LENGTH = 400
"""Characters of a value that are shown."""


class LookupRefusedError(Exception):
    """A key cannot be looked up. Unlike other errors, its text is ours and quotes no item, so it may be shown."""


class StateReader:
    """Reads one node for one question. It measures or searches the keys for at most `max_seconds`.

    It leaves the `summary` of its answers for `StateQuestion` to write, unless the node has nothing to show.
    """

    def __init__(self, run: Execution, name: str, max_seconds: float) -> None:
        runner = run.core.by_name[name]
        self._runner = runner
        self._name = name
        self._node = runner.node
        self._newest = runner.newest if runner.ins else -inf
        """The newest event time that a SetTime has given to an item."""
        self._max_seconds = max_seconds
        self._secrets = run.secrets
        self._redaction = Shown(name, run.graph.redact)
        """Passes keys and values through the graph's `redact`. It returns the same object if that may be shown."""
        self._attributes = own_state_of(runner).attributes()
        """The attributes that the user's own class has set on the running node, by name."""
        self._items_by_stage = runner.items_by_stage() if isinstance(runner, CallRunner) else {}
        self._keyed_node = runner.node if isinstance(runner.node, WithStateViews) else None
        own_dicts = {
            attribute: value
            for attribute, value in self._attributes.items()
            if isinstance(value, dict) and not may_be_secret(attribute, value)
        }
        self._has_keys = self._keyed_node is not None or bool(own_dicts)
        self._state_views = [NamedView(own_dicts)] if self._keyed_node is None else [*state_views_of(self._keyed_node)]
        # A node that works in the order of event time keeps items that belong to no key's value yet.
        waiting = self._keyed_node._waits_without_key() if self._keyed_node and run.started_at is not None else 0
        # The event time before which the node expects no more items.
        frontier = runner.frontier if isfinite(runner.frontier) else None
        self._empty_answer = NodeContents(name, summary="", waiting=waiting, frontier=frontier)

    def overview(self) -> Generator[None, None, NodeContents]:
        """Return the number and size of the node's keys, the largest of them, and its other attributes."""
        attributes = tuple((name, self._attribute_text(name, value)) for name, value in self._attributes.items())
        attributes += tuple((stage, self._items_text(items)) for stage, items in self._items_by_stage.items())
        if not self._has_keys:
            summary = "" if attributes else self._summary_without_state()
            return replace(self._empty_answer, attributes=attributes, summary=summary)
        census = Census(self._state_views)  # counts and sizes the keys; it can be read even if `take` is cut short
        yield from self._within_time_limit(census.take())
        # Reading the largest keys needs a limit too, because a slow node of the graph may run at each `yield`.
        deadline = SYSTEM_CLOCK.now() + self._max_seconds / 2
        keys = []
        for key, size in census.largest(MAX_LISTED_KEYS):
            contents = yield from self._read_key(key)
            if contents is not None:
                keys.append(replace(contents, bytes=size))
            if SYSTEM_CLOCK.now() > deadline:
                break
        return replace(
            self._empty_answer,
            keys=largest_first(keys),
            key_count=census.keys,
            is_count_exact=census.has_counted_all,
            bytes=state_bytes_of(self._runner),
            measured=census.share,  # the fraction of the state that was read
            attributes=attributes,
        )

    def one_key(self, typed_key: str) -> Generator[None, None, NodeContents]:
        """Return what the node holds for a key as somebody has typed it. `7` may mean two keys: 7 and "7".

        Raises: LookupRefusedError.
        """
        name, possible_keys = self._name, meanings_of(typed_key)
        if not self._has_keys:
            raise LookupRefusedError(f"node {name!r} keeps nothing by key; ask without a key")
        # Whether this is refused must not depend on which keys the node has, or the refusal would betray them.
        allowed_keys = [key for key in possible_keys if self._redaction.reveals(key)]
        if not allowed_keys:
            raise LookupRefusedError(
                f"the graph's redact hides this key of node {name!r}, so it cannot be looked up; to allow that, "
                f"let redact return item.reveal() for the port {name + '.key'!r}"
            )
        if None in allowed_keys:  # a join keeps the missing keys of its inputs apart, so that they do not match
            allowed_keys += filter(self._redaction.reveals, map(missing_key_on, self._node.inputs))
        keys = yield from self._read_keys(allowed_keys)
        is_complete = True  # becomes None if the search runs out of time
        if not keys:  # the node's keys may be objects, such as dataclasses, which can only be found by their text
            object_keys: list[Any] = []  # `search` adds what it finds
            is_complete = yield from self._within_time_limit(search(typed_key, self._state_views, object_keys))
            keys = yield from self._read_keys(filter(self._redaction.reveals, object_keys))
        return replace(self._empty_answer, keys=tuple(keys), measured=1.0 if is_complete else 0.0)

    def _within_time_limit(self, work: Iterator[None]) -> Generator[None, None, Any]:
        """Advance a generator, and return its result; None if it takes more than `max_seconds`."""
        deadline = SYSTEM_CLOCK.now() + self._max_seconds
        try:
            while SYSTEM_CLOCK.now() < deadline:
                yield next(work)
        except StopIteration as end:
            return end.value
        return None

    def _summary_without_state(self) -> str:
        name = self._name
        if self._newest > -inf:
            return f"{name} keeps only its newest event time, {instant(self._newest)}, which its watermark follows."
        if isinstance(self._node, Tabular):
            return f"{name} keeps nothing by key. run[{name!r}] shows what it has gathered."
        return f"{name} keeps nothing by key. Windows, joins, Reduce and other nodes with a key do."

    def _read_keys(self, keys: Iterable[Any]) -> Generator[None, None, list[KeyContents]]:
        """Return the contents of those keys for which the node has something."""
        all_contents = []
        for key in keys:
            contents = yield from self._read_key(key)
            if contents is not None:
                all_contents.append(contents)
        return all_contents

    def _read_key(self, key: Any) -> Generator[None, None, KeyContents | None]:
        """Return what may be shown of a key; None if the node has nothing for it."""
        found: Found = yield from look_up(key, self._state_views, self._timers_of)
        if not found.values and not found.timers:
            return None
        values = []
        for held in sorted(found.values, key=lambda held: held.window or (-inf, -inf)):  # first those without a window
            values.append(self._key_value(key, held))
            yield
        timers = sorted(found.timers, key=lambda timer: (timer.by, timer.time))  # `by` names its clock
        shown_key = self._secrets.hide(key_text(self._redaction.key(key)))
        return KeyContents(shown_key, tuple(values), tuple(map(_timer_text, timers)), found.has_more)

    def _timers_of(self, key: Any) -> Iterable[Due]:
        return self._keyed_node._timers_of(key) if self._keyed_node else ()

    def _key_value(self, key: Any, held: Held) -> KeyValue:
        """Write one value that the node holds for a key, such as the result so far of one open window."""
        if self._keyed_node is None:
            # `held.value` has the key's entry in each of the user's dicts. A key such as "password" masks its entries,
            # unless these are only numbers, as when the word "cookies" is counted.
            has_only_numbers = all(isinstance(entry, Number) for entry in held.value.values())
            name = key if isinstance(key, str) and not has_only_numbers else ""
            return KeyValue(self._cautious_text(name, held.value))
        return self._held_value(held)

    def _items_text(self, items: list[Any]) -> str:
        return (
            f"{how_many(len(items), 'item')}: {self._held_value(Held(Items('in', items))).value}" if items else "none"
        )

    def _held_value(self, held: Held) -> KeyValue:
        value = self._redaction.value(held.value)
        is_unredacted = value is held.value
        # Mask a longer text than is shown, because a secret that is cut would not be found.
        text = self._secrets.hide(show_briefly(value, 5 * _MAX_VALUE_LENGTH))
        return KeyValue(
            value=cut_to(text, _MAX_VALUE_LENGTH),
            window=_window_text(*held.window) if held.window else "",
            items=held.items,
            basis=self._secrets.hide(held.basis) if is_unredacted else "",  # the calculation, such as "15 / 3"
        )

    def _attribute_text(self, name: str, value: Any) -> str:
        graph_redacts = not self._redaction.is_open
        if isinstance(value, dict) and graph_redacts:  # its keys are listed one by one, as far as redact allows
            return f"dict of {len(value):,}"
        return self._cautious_text(name, value)

    def _cautious_text(self, name: str, value: Any) -> str:
        """Write a value of the user's class, which may be a connection or a password.

        Of an unknown object only the class is shown. A `name` such as "password" masks the value.
        """
        redacted = self._redaction.value(value)
        if redacted is value:
            return setting_text(name, value, self._secrets, depth=3)
        return self._secrets.hide(show_briefly(redacted))


def largest_first(keys: list[KeyContents]) -> tuple[KeyContents, ...]:
    """Sort keys by size, and those of about the same size by name, so that a live list stays still."""

    def order(contents: KeyContents) -> tuple[float, int, str]:
        rounded_bytes = float(f"{contents.bytes or 0:.2g}")  # to two significant digits
        return -rounded_bytes, len(contents.key), contents.key

    return tuple(sorted(keys, key=order))


def _window_text(start: float, end: float) -> str:
    """Return a text such as "2024-03-01 11:00:00 to 13:00:00 UTC", or "0 s to 60 s" for times that are not dates."""
    start_text, end_text = instant(start), instant(end)
    if start_text.endswith(" UTC"):
        if end_text.endswith(" UTC") and (start % 1 or end % 1):
            start_text, end_text = _with_milliseconds(start), _with_milliseconds(end)
        start_date = start_text[: len("2024-03-01 ")]
        end_text = end_text.removeprefix(start_date)
        start_text = start_text.removesuffix(" UTC")
    return f"{start_text} to {end_text}"


def _with_milliseconds(time: float) -> str:
    seconds, milliseconds = divmod(round(time * 1000), 1000)
    return instant(seconds).replace(" UTC", f".{milliseconds:03} UTC")


def _timer_text(timer: Due) -> str:
    which_clock = " of event time" if timer.by == "event time" else ""
    return f"{timer.what} at {instant(timer.time)}{which_clock}"
