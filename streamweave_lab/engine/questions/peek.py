"""Follow the latest items of a port, as text. A reader asks again and again, and gets what has passed in between.

Unlike a tap, this misses nothing between two questions, and can search. A reader that stops asking is forgotten, and
without readers it costs nothing.
"""

from __future__ import annotations

import asyncio
import re
from collections import deque
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from gc import get_referents
from itertools import islice, repeat
from math import isfinite
from operator import length_hint
from typing import Any

from streamweave_lab.clock import Clock
from streamweave_lab.engine.core.turns import Core
from streamweave_lab.engine.events.event_log import Events
from streamweave_lab.engine.events.item_texts import ItemTexts
from streamweave_lab.errors import user_failure
from streamweave_lab.graph.batch import Batch
from streamweave_lab.graph.items.redaction import show_item
from streamweave_lab.status.document import EventStatus

MOST_ITEMS = 25
"""Items in one answer."""
LONGEST_ITEM = 1000
"""Characters of an item that are shown and searched."""
LONGEST_TEXT = 200
"""Characters of the text that is searched for."""
MOST_READERS = 16
FORGET_SECONDS = 3.0
SHARE = 0.25
"""The share of the time that all readers of a run may take together."""
_BURST_SECONDS = 0.025
_CHUNK_SECONDS = 0.0005
_LARGEST_CHUNK = 256
_HEAVY = 1_000_000
"""Items that have more characters and elements than this together are not written whole."""
_LONG_TIME = re.compile(r"datetime\.|Timestamp\(|Timedelta\(")
"""Finds a time in a `repr`. Its item is shown with other text."""


@dataclass(frozen=True)
class Peek:
    """The request of one reader."""

    reader: str
    port: str
    """Such as "parse.out"; empty if the reader wants nothing any more."""
    text: str = ""
    """Only items whose text contains this, in upper or lower case."""


@dataclass(frozen=True)
class PeekedItem:
    """An item as the graph's `redact` shows it, and its event time in seconds."""

    text: str
    time: float | None


@dataclass(frozen=True)
class Peeked:
    """The items that have passed a port since the reader last asked."""

    items: tuple[PeekedItem, ...] = ()
    """Oldest first."""
    passed: int = 0
    skipped: int = 0
    """How many of those that passed were not looked at, because there were too many."""


class Budget:
    """Lets work take `SHARE` of the time. Work that took too long is paid for by a longer wait."""

    def __init__(self, clock: Clock) -> None:
        self._clock, self._left, self._at = clock, _BURST_SECONDS, clock.now()

    def begin(self) -> bool:
        """Return whether there is time for a piece of work that begins now."""
        now = self._clock.now()
        self._left, self._at = min(_BURST_SECONDS, self._left + (now - self._at) * SHARE), now
        return self._left > 0

    def end(self) -> float:
        """Pay for the time since `begin`, and return it."""
        seconds = self._clock.now() - self._at
        self._left -= seconds
        return seconds


class _Latest:
    """Stands among the channels of an output port, and keeps the last items."""

    receiver_bit = 0

    def __init__(self) -> None:
        self.tails: deque[Batch] = deque(maxlen=MOST_ITEMS)
        """The ends of the last batches. Columns stay columns until somebody looks."""
        self.passed = 0

    def put(self, batch: Batch) -> None:
        self.passed += len(batch)
        if len(batch) >= MOST_ITEMS:
            self.tails.clear()
        self.tails.append(Batch(batch.items[-MOST_ITEMS:], batch.times[-MOST_ITEMS:] if batch.times else None))

    def newest_first(self) -> Iterator[tuple[Any, float | None]]:
        """Yield the last items with their event times."""
        tails = (zip(tail.items, tail.times or repeat(None), strict=False) for tail in reversed(self.tails))
        return islice((pair for tail in tails for pair in reversed([*tail])), MOST_ITEMS)


class Reader(_Latest):
    """Keeps the last items that one reader wants."""

    def __init__(self, peek: Peek, texts: ItemTexts, budget: Budget) -> None:
        super().__init__()
        self.peek, self._texts, self._budget, self._wanted = peek, texts, budget, peek.text.lower()
        words = re.split(r"[\s,:()\[\]{}]+", self._wanted)
        self._may_want_time = any(not word.strip("+-.0123456789days") for word in words)
        self._found: list[PeekedItem] = []
        self._searched = 0
        self._chunk = 1

    def put(self, batch: Batch) -> None:
        """Keep the last items of a batch, or search it for as long as there is time."""
        if not self._wanted:
            super().put(batch)
            return
        items, at = batch.items, 0
        self.passed += len(items)
        while at < len(items) and len(self._found) < MOST_ITEMS and self._budget.begin():
            chunk = [*items[at : at + self._chunk]]
            for place in self._candidates(chunk):
                self._look_at(chunk[place], batch.times[at + place] if batch.times else None)
                if len(self._found) == MOST_ITEMS:
                    chunk = chunk[: place + 1]
                    break
            at += len(chunk)
            is_quick = self._budget.end() < _CHUNK_SECONDS
            self._chunk = min(_LARGEST_CHUNK, self._chunk * 2) if is_quick else max(1, self._chunk // 2)
        self._searched += at

    def take(self) -> Peeked:
        """Return what has passed since the last call. Only now are items written that nobody searches."""
        searched, self._found = self._found, []
        for item, time in self.newest_first():
            if not self._budget.begin():
                break
            self._look_at(item, time)
            self._searched += 1
            self._budget.end()
        taken = Peeked((*reversed(self._found), *searched), self.passed, self.passed - self._searched)
        self.tails.clear()
        self._found, self.passed, self._searched = [], 0, 0
        return taken

    def _look_at(self, item: Any, time: float | None) -> None:
        text = self._texts.item(self.peek.port, item, LONGEST_ITEM)
        if self._wanted in text.lower():
            self._found.append(PeekedItem(text, float(time) if time is not None and isfinite(time) else None))

    def _candidates(self, items: list[Any]) -> Sequence[int]:
        """Return the places of items that may match. Python's own `repr` is many times faster than the careful one."""
        redact, hide = self._texts.redact, self._texts.secrets.hide
        try:
            shown = items if redact is show_item else [redact(self.peek.port, item) for item in items]
            if sum(map(length_hint, shown)) + sum(map(length_hint, get_referents(*shown))) > _HEAVY:
                return range(len(items))
            texts = list(map(repr if redact is show_item else str, shown))
        except user_failure():
            return range(len(items))
        whole = "\n".join(texts)
        if self._may_want_time and _LONG_TIME.search(whole):
            return range(len(items))
        if self._wanted not in hide(whole).lower():
            return ()
        return [place for place, text in enumerate(texts) if self._wanted in hide(text).lower()]


class Peeks:
    """The readers of one run. Use it on the run's own event loop."""

    def __init__(self, core: Core, events: Events) -> None:
        self._core, self._events = core, events
        self._budget = Budget(core.clock)
        self._readers: dict[str, tuple[Reader, Callable[[], None]]] = {}
        self._timers: dict[str, asyncio.TimerHandle] = {}
        self._stepped: dict[str, _Latest] = {}
        """By output port: the last items of the steps in this pause."""

    def take(self, peek: Peek) -> Peeked:
        """Return what has passed since this reader last asked the same. A new one gets the items of recent steps.

        Raises: ValueError if the run has too many readers.
        """
        name = peek.reader
        if name in self._readers and self._readers[name][0].peek != peek:
            self._forget(name)
        if name not in self._readers:
            edges = self._core.graph.edges
            ports = {repr(edge.source) for edge in edges if peek.port in (repr(edge.source), repr(edge.target))}
            if not ports:
                return Peeked()
            self._add(peek, sorted(ports))
        taken = self._readers[name][0].take()
        if self._core.halted:
            self._forget(name)
        else:
            if name in self._timers:
                self._timers[name].cancel()
            self._timers[name] = asyncio.get_running_loop().call_later(FORGET_SECONDS, self._forget, name)
        return taken

    def rest(self, peek: Peek) -> Peeked:
        """Return what a reader has not taken before the run ended. From any thread."""
        found = self._readers.get(peek.reader)
        return found[0].take() if found is not None and found[0].peek == peek else Peeked()

    @contextmanager
    def recording_step(self) -> Iterator[None]:
        """Keep the last items of every port during this block, for readers that come before the pause ends."""
        stepped = self._stepped
        if not stepped:
            stepped.update({repr(edge.source): _Latest() for edge in self._core.graph.edges})

            def forget(event: EventStatus) -> None:
                if self._core.halted or event.event in ("run.resumed", "run.draining"):
                    stepped.clear()
                    stop_observing()

            stop_observing = self._events.observe(forget)
        remove = self._attach(stepped)
        try:
            yield
        finally:
            remove()

    def _add(self, peek: Peek, ports: list[str]) -> None:
        if len(self._readers) >= MOST_READERS:
            raise ValueError(f"{MOST_READERS} readers already follow the items of this run; close one of them")
        reader = Reader(peek, self._events.texts, self._budget)
        for earlier in filter(None, map(self._stepped.get, ports)):
            reader.tails.extend(earlier.tails)
            reader.passed += earlier.passed
        self._readers[peek.reader] = reader, self._attach(dict.fromkeys(ports, reader))

    def _forget(self, name: str) -> None:
        self._readers.pop(name)[1]()
        if name in self._timers:
            self._timers.pop(name).cancel()

    def _attach(self, listeners: dict[str, _Latest]) -> Callable[[], None]:
        """Give each listener the batches of its output port. Return a function that ends this."""
        core = self._core
        places: list[tuple[list[Any], _Latest]] = []
        for port, listener in listeners.items():
            node, _, name = port.rpartition(".")
            places.append((core.by_name[node].outs[name], listener))
        core.observers += 1
        for outs, listener in places:
            outs.append(listener)

        def remove() -> None:
            core.observers -= 1
            for outs, listener in places:
                outs.remove(listener)

        return remove
