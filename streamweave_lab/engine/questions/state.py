"""The question what a node holds."""

from __future__ import annotations

import asyncio
from collections.abc import Generator, Iterator, Mapping
from dataclasses import dataclass, replace
from math import inf, isfinite
from numbers import Number
from typing import TYPE_CHECKING, Any, TypeVar

from streamweave_lab.clock import SYSTEM_CLOCK
from streamweave_lab.engine.questions.base import NodeQuestion
from streamweave_lab.engine.questions.own_attributes import own_attributes
from streamweave_lab.engine.questions.settings import setting_text
from streamweave_lab.errors import user_failure
from streamweave_lab.graph.items.redaction import is_secret_name, redact_error
from streamweave_lab.operators.contents.facts import Due, Held, Shown
from streamweave_lab.operators.contents.key_texts import LONGEST_KEY, key_text
from streamweave_lab.operators.contents.state_views import NamedView, WithStateViews, state_views_of
from streamweave_lab.operators.contents.survey import Census, Found, keys_meant, look_up, search
from streamweave_lab.operators.values.tabular import Tabular
from streamweave_lab.showing import how_many, instant, show_briefly
from streamweave_lab.status.node_contents import KeyContents, KeyValue, NodeContents, bytes_text

if TYPE_CHECKING:
    from streamweave_lab.engine.execution import Execution
    from streamweave_lab.status.document import Status

T = TypeVar("T")

LARGEST = 30
"""How many keys an answer lists."""
MEASURE_SECONDS = 2.0
"""After this time, the rest of a large state is estimated."""
_WORK_SECONDS = 0.002
"""How long the loop is held at a time, and how long the run then has it."""
_LONGEST_VALUE = 400


@dataclass(frozen=True)
class StateQuestion(NodeQuestion[NodeContents]):
    """What a node holds: its largest keys, or the value, open windows and timers of `key`."""

    name = "state"
    answer_type = NodeContents

    key: str | None = None
    """As somebody types it: `7` means the number or the text, and `'7'` only the text."""

    def __post_init__(self) -> None:
        if self.key is not None and len(self.key) >= LONGEST_KEY:
            raise ValueError(f"a key must have fewer than {LONGEST_KEY:,} characters to be looked up")

    def duration(self) -> float:
        """See `Question`."""
        return 2 * MEASURE_SECONDS

    async def answer(self, run: Execution) -> NodeContents:
        """See `Question`."""
        try:
            look = _Look(run, self.node)
            found = await _paced(look.overview() if self.key is None else look.of_key(self.key))
        except _RefusedError as refusal:
            raise ValueError(str(refusal)) from None
        except user_failure() as error:  # such as from the `__eq__` of a key; its text may quote an item
            shown = run.secrets.hide(redact_error(run.graph.redact, error))
            raise ValueError(f"the state of node {self.node!r} cannot be read: {shown}") from None
        return found if found.summary else self._in_words(found)

    def combined(self, parts: Mapping[int, NodeContents]) -> NodeContents:
        """See `Question`."""
        there = {shard: part for shard, part in sorted(parts.items()) if not part.has_ended}
        if not there:
            return next(iter(parts.values()))
        each = [*there.values()]
        keys = [replace(key, shard=shard) for shard, part in there.items() for key in part.keys]
        counts = [part.key_count for part in each if part.key_count is not None]
        whole = NodeContents(
            self.node,
            "",
            keys=_in_order(keys)[:LARGEST],
            key_count=sum(counts) if counts else None,
            is_count_exact=all(part.is_count_exact for part in each),
            bytes=sum(part.bytes for part in each),
            measured=min(part.measured for part in each),
            attributes=tuple(
                (f"{name} (shard {shard})", text) for shard, part in there.items() for name, text in part.attributes
            ),
            waiting=sum(part.waiting for part in each),
            frontier=min((part.frontier for part in each if part.frontier is not None), default=None),
            missing_shards=tuple(sorted(parts.keys() - there.keys())),
        )
        if self.key is None and not counts and not whole.attributes:
            return replace(whole, summary=each[0].summary + _about_shards(whole))
        return self._in_words(whole)

    def without_nodes(self, status: Status) -> NodeContents:
        """See `Question`."""
        said = (
            f"The run has ended, so {self.node} cannot be asked any more. "
            f"Of a run on workers, run[{self.node!r}] still has what was last committed."
        )
        return NodeContents(self.node, said, has_ended=True)

    def _in_words(self, found: NodeContents) -> NodeContents:
        said = [_about_keys(found) if self.key is None else _about_key(found)]
        if found.waiting:
            said.append(f"Not in these values yet: {how_many(found.waiting, 'item')}, waiting for the frontier.")
        if found.frontier is not None and any(value.window for key in found.keys for value in key.values):
            said.append(f"The frontier is at {instant(found.frontier)}.")
        return replace(found, summary=" ".join(said) + _about_shards(found))


def _in_order(keys: list[KeyContents]) -> tuple[KeyContents, ...]:
    """Return the largest first, and those of about the same size by name, so that a live list stays still."""
    return tuple(sorted(keys, key=lambda each: (-float(f"{each.bytes or 0:.2g}"), len(each.key), each.key)))


def _about_keys(found: NodeContents) -> str:
    if found.key_count is None:
        return f"{found.node} keeps nothing by key. It has set these attributes."
    if not found.key_count:
        return f"{found.node} holds no keys now."
    count = f"{'' if found.is_count_exact else 'at least '}{how_many(found.key_count, 'key')}"
    said = f"{found.node} holds {count}, in about {bytes_text(found.bytes)}."
    if found.measured < 1:
        return (
            f"{said} The size is estimated from the oldest {_share(found)}, and these are the largest keys among them."
        )
    return f"{said} These are the {len(found.keys)} largest." if found.key_count > len(found.keys) else said


def _about_key(found: NodeContents) -> str:
    if found.keys:
        return f"{found.node} holds this key."
    if found.measured < 1:
        return f"This key was not found in {found.node}, but its keys are objects, and not all could be searched."
    return f"{found.node} holds nothing for this key now."


def _share(found: NodeContents) -> str:
    return f"{max(1, int(100 * found.measured))} %"


def _about_shards(found: NodeContents) -> str:
    if not found.missing_shards:
        return ""
    return (
        f" Shards that have ended are missing here: {', '.join(map(str, found.missing_shards))}. "
        f"run[{found.node!r}] has what all shards last committed."
    )


class _RefusedError(Exception):
    """Its text is ours, so it quotes no item."""


async def _paced(work: Generator[None, None, T]) -> T:
    """Do the work in short pieces. With `sleep(0)` between them, the scheduler would let them go first."""
    until = SYSTEM_CLOCK.now() + _WORK_SECONDS
    while True:
        try:
            next(work)
        except StopIteration as end:
            result: T = end.value
            return result
        if SYSTEM_CLOCK.now() > until:
            await asyncio.sleep(_WORK_SECONDS)
            until = SYSTEM_CLOCK.now() + _WORK_SECONDS


def _for_a_while(work: Iterator[None]) -> Generator[None, None, Any]:
    """Return the result of the work, or None if it takes too long."""
    until = SYSTEM_CLOCK.now() + MEASURE_SECONDS
    try:
        while SYSTEM_CLOCK.now() < until:
            yield next(work)
    except StopIteration as end:
        return end.value
    return None


class _Look:
    """One look at a node of this process. Its answers have a summary only if there is nothing else to say."""

    def __init__(self, run: Execution, name: str) -> None:
        runner = run.core.by_name[name]
        self._node, self._secrets, self._shown = runner.node, run.secrets, Shown(name, run.graph.redact)
        self._attributes = own_attributes(runner.node, run.graph[name])
        self._keyed = runner.node if isinstance(runner.node, WithStateViews) else None
        own = {
            key: each for key, each in self._attributes.items() if isinstance(each, dict) and not is_secret_name(key)
        }
        self._has_keys = self._keyed is not None or bool(own)
        self._state_views = [NamedView(own)] if self._keyed is None else [*state_views_of(self._keyed)]
        waiting = self._keyed._waits_without_key() if self._keyed and run.started_at is not None else 0
        frontier = runner.frontier if isfinite(runner.frontier) else None
        self._blank = NodeContents(name, "", waiting=waiting, frontier=frontier)

    def overview(self) -> Generator[None, None, NodeContents]:
        attributes = tuple((name, self._attribute_text(name, value)) for name, value in self._attributes.items())
        if not self._has_keys:
            return replace(self._blank, attributes=attributes, summary="" if attributes else self._without_state())
        census, keys = Census(self._state_views), []
        yield from _for_a_while(census.take())
        until = SYSTEM_CLOCK.now() + MEASURE_SECONDS / 2  # a slow step in the graph runs between all pieces
        for key, size in census.largest(LARGEST):
            contents = yield from self._contents(key)
            keys += [replace(contents, bytes=size)] if contents else []
            if SYSTEM_CLOCK.now() > until:
                break
        return replace(
            self._blank,
            keys=_in_order(keys),
            key_count=census.keys,
            is_count_exact=census.has_counted_all,
            bytes=census.bytes,
            measured=census.share,
            attributes=attributes,
        )

    def of_key(self, text: str) -> Generator[None, None, NodeContents]:
        name, meant = self._blank.node, keys_meant(text)
        if not self._has_keys:
            raise _RefusedError(f"node {name!r} keeps nothing by key; ask without a key")
        # This must not depend on which keys the node has.
        if not (shown := [key for key in meant if self._shown.reveals(key)]):
            raise _RefusedError(
                f"the graph's redact hides this key of node {name!r}, so it cannot be looked up; to allow that, "
                f"let redact return item.reveal() for the port {name + '.key'!r}"
            )
        keys, is_complete = list[KeyContents](), True
        for key in shown:
            keys += filter(None, [(yield from self._contents(key))])
        if not keys:
            objects: list[Any] = []
            is_complete = bool((yield from _for_a_while(search(text, self._state_views, objects))))
            for key in filter(self._shown.reveals, objects):
                keys += filter(None, [(yield from self._contents(key))])
        return replace(self._blank, keys=tuple(keys), measured=float(is_complete))

    def _without_state(self) -> str:
        name = self._blank.node
        if isinstance(self._node, Tabular):
            return f"{name} keeps nothing by key. run[{name!r}] shows what it has gathered."
        return f"{name} keeps nothing by key. Windows, joins, Reduce and other nodes with a key do."

    def _contents(self, key: Any) -> Generator[None, None, KeyContents | None]:
        """Return what may be shown of a key; None if the node has nothing for it."""
        found: Found = yield from look_up(
            key, self._state_views, self._keyed._timers_of if self._keyed else lambda _: ()
        )
        if not found.values and not found.timers:
            return None
        values = []
        for held in sorted(found.values, key=lambda held: held.window or (-inf, -inf)):
            values.append(self._value(key, held))
            yield
        timers = tuple(map(_timer_text, sorted(found.timers, key=lambda due: (due.by, due.time))))
        return KeyContents(self._secrets.hide(key_text(self._shown.key(key))), tuple(values), timers, found.has_more)

    def _value(self, key: Any, held: Held) -> KeyValue:
        if self._keyed is None:
            has_only_numbers = all(isinstance(each, Number) for each in held.value.values())  # as a count of "cookies"
            return KeyValue(self._own_text(key if isinstance(key, str) and not has_only_numbers else "", held.value))
        value = self._shown.value(held.value)
        text = self._secrets.hide(show_briefly(value, 5 * _LONGEST_VALUE))  # a secret that is cut would not be found
        return KeyValue(
            text if len(text) <= _LONGEST_VALUE else f"{text[: _LONGEST_VALUE - 1]}…",
            _window_text(*held.window) if held.window else "",
            held.items,
            self._secrets.hide(held.basis) if value is held.value else "",
        )

    def _attribute_text(self, name: str, value: Any) -> str:
        if isinstance(value, dict) and not self._shown.is_open:  # its keys are listed, as far as redact allows
            return f"dict of {len(value):,}"
        return self._own_text(name, value)

    def _own_text(self, name: str, value: Any) -> str:
        """Write an attribute as cautiously as an argument: it may be a connection or a password."""
        shown = self._shown.value(value)
        return (
            setting_text(name, shown, self._secrets, 3) if shown is value else self._secrets.hide(show_briefly(shown))
        )


def _window_text(start: float, end: float) -> str:
    """Return a text such as "2024-03-01 11:00:00 to 13:00:00 UTC"."""
    first, last = instant(start), instant(end)
    if first.endswith(" UTC"):
        if last.endswith(" UTC") and (start % 1 or end % 1):
            first, last = _with_milliseconds(start), _with_milliseconds(end)
        first, last = first.removesuffix(" UTC"), last.removeprefix(first[: len("2024-03-01 ")])
    return f"{first} to {last}"


def _with_milliseconds(time: float) -> str:
    seconds, milliseconds = divmod(round(time * 1000), 1000)
    return instant(seconds).replace(" UTC", f".{milliseconds:03} UTC")


def _timer_text(due: Due) -> str:
    return f"{due.what} at {instant(due.time)}{' of event time' * (due.by == 'event time')}"
