"""Follow the latest items of a port, as text, for the console's table and for GET /items.

A *reader* is one viewer with a name of its own. It asks the same `Peek` again and again, and each answer has the items
that have passed since its last question. Its first question attaches a listener to the port. A reader that stops asking
is forgotten after `FORGET_SECONDS`, and without readers this costs nothing.

Unlike `run.tap`, which samples values once, a peek misses nothing between two questions, and can search for a text.
Writing items as text is slow, so all readers of a run share a time budget; items beyond it are counted as skipped.
"""

from __future__ import annotations

import asyncio
import re
from collections import deque
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from gc import get_referents
from itertools import islice, repeat, zip_longest
from math import isfinite
from operator import length_hint
from typing import TYPE_CHECKING, Any, NamedTuple, Self

from streamweave_lab.engine.events.item_cells import ItemCell
from streamweave_lab.engine.events.item_texts import ItemTexts
from streamweave_lab.engine.questions.base import Question
from streamweave_lab.engine.questions.budget import Budget
from streamweave_lab.engine.questions.port_listeners import PortListener, attach_listeners, outputs_by_port, why_no_port
from streamweave_lab.errors import user_failure
from streamweave_lab.graph.batch import Batch
from streamweave_lab.graph.changes.row_change import RowChange
from streamweave_lab.graph.items.redaction import redact_item, show_item
from streamweave_lab.helpers.threads import outcome_of

if TYPE_CHECKING:
    from concurrent.futures import Future

    from streamweave_lab.engine.core.turns import Core
    from streamweave_lab.engine.events.event_log import Events
    from streamweave_lab.engine.execution import Execution
    from streamweave_lab.graph.graph import Graph
    from streamweave_lab.graph.port import Out
    from streamweave_lab.status.document import EventStatus, Status

MAX_ITEMS = 25
"""Items in one answer."""
LONGEST_ITEM = 1000
"""Characters of an item that are shown and searched."""
LONGEST_TEXT = 200
"""Characters of the text that is searched for."""
MAX_READERS = 16
FORGET_SECONDS = 3.0
TIME_SHARE = 0.25
"""The share of the time that all readers of a run may take together."""
_CHUNK_SECONDS = 0.0005
"""A search takes items in chunks, whose size it doubles or halves so that one takes about this long."""
_MAX_CHUNK_SIZE = 256
_MAX_REPR_SIZE = 1_000_000
"""A chunk with more characters and elements than this is too large for the built-in `repr`, which cuts nothing."""
_TIME_IN_REPR = re.compile(r"datetime\.|Timestamp\(|Timedelta\(")
"""Finds a date or a duration in a `repr`. We show these in another form, such as "2024-03-01 11:00:00"."""


@dataclass(frozen=True)
class PeekedItem:
    """An item as the graph's `redact` shows it, and its event time in seconds."""

    text: str
    time: float | None
    cells: tuple[ItemCell, ...] = ()
    """Its first fields; empty if it has none."""
    earlier: tuple[ItemCell, ...] | None = None
    """Of a RowChange: the old values of the changed fields. Its first cell is its kind, and the last has these too."""


@dataclass(frozen=True)
class Peeked:
    """The items that have passed a port since the reader last asked."""

    items: tuple[PeekedItem, ...] = ()
    """Oldest first."""
    passed: int = 0
    skipped: int = 0
    """How many of those that passed were not looked at, because there were too many."""


@dataclass(frozen=True)
class Peek(Question[Peeked]):
    """The question of one reader for the items that have passed a port since it last asked."""

    name = "items"  # its route is GET /items
    answer_type = Peeked
    is_quick = True  # an HTTP client waits only briefly for it, and also asks a run that has ended

    reader: str
    port: str
    """Such as "parse.out"; empty if the reader wants nothing any more."""
    text: str = ""
    """Only items whose text or cells contain this, in upper or lower case."""

    @classmethod
    def read(cls, fields: Mapping[str, Any]) -> Self:
        """Make the question from a URL's query, in which any field may be missing. Raises: ValueError."""
        peek = cls(fields.get("reader", ""), fields.get("port", ""), fields.get("text", ""))
        if max(len(peek.reader), len(peek.text)) > LONGEST_TEXT:
            raise ValueError(f"reader and text may have at most {LONGEST_TEXT} characters each")
        return peek

    @classmethod
    def why_not_found(cls, graph: Graph, fields: Mapping[str, str]) -> str | None:
        """Return the text of an HTTP 404 if a port is given that no edge has; else None."""
        port = fields.get("port", "")
        return why_no_port(graph, port) if port else None

    def answer_at_once(self, run: Execution) -> Future[Peeked] | None:
        """Return a finished future if the caller is on the run's loop or the run has ended; else None, for `answer`."""
        if run.loop is not None and run.loop is asyncio._get_running_loop():
            return outcome_of(lambda: run.peeks.take(self))
        if run.loop is None or run.lifecycle.over:  # its loop may be gone
            return outcome_of(lambda: run.peeks.take_remaining(self))
        return None

    async def answer(self, run: Execution) -> Peeked:
        """Return the reader's new items. Raises: ValueError if the run has too many readers."""
        return run.peeks.take(self)

    def combined(self, parts: Mapping[int, Peeked]) -> Peeked:
        """Merge the answers of a cluster's shards."""
        return joined_peeks(parts.values())

    def without_nodes(self, status: Status) -> Peeked:
        """Answer for an ended run whose nodes are gone: no items pass any more."""
        return Peeked()


def joined_peeks(answers: Collection[Peeked]) -> Peeked:
    """Take the newest items of several answers in turn, so that each has a fair part."""
    rounds = zip_longest(*(reversed(answer.items) for answer in answers))
    newest_first = [item for one_of_each in rounds for item in one_of_each if item is not None]
    shown, left_out = newest_first[:MAX_ITEMS], newest_first[MAX_ITEMS:]
    return Peeked(
        items=tuple(reversed(shown)),
        passed=sum(answer.passed for answer in answers),
        skipped=sum(answer.skipped for answer in answers) + len(left_out),
    )


class _LatestItems(PortListener):
    """Counts the items of a port, and keeps the last of them."""

    def __init__(self) -> None:
        self.tails: deque[Batch] = deque(maxlen=MAX_ITEMS)
        """The ends of the last batches. A columnar batch is not converted to rows until somebody asks."""
        self.passed = 0

    def put(self, batch: Batch) -> None:
        self.passed += len(batch)
        if len(batch) >= MAX_ITEMS:
            self.tails.clear()
        self.tails.append(Batch(batch.items[-MAX_ITEMS:], batch.times[-MAX_ITEMS:] if batch.times else None))

    def newest_first(self) -> Iterator[tuple[Any, float | None]]:
        """Yield all items that are kept, each with its event time."""
        for tail in reversed(self.tails):
            times = tail.times or repeat(None)
            yield from reversed(list(zip(tail.items, times, strict=False)))


class PeekListener(_LatestItems):
    """The listener of one reader.

    Without a search text it keeps the last items, and writes them as text in `take`. With one, it must search each
    batch as it passes, and keeps the texts of the first matches.
    """

    def __init__(self, peek: Peek, texts: ItemTexts, budget: Budget) -> None:
        super().__init__()
        self.peek = peek
        self._texts = texts
        self._budget = budget
        self._search_text = peek.text.lower()
        words = re.split(r"[\s,:()\[\]{}]+", self._search_text)
        self._may_match_time = any(not word.strip("+-.0123456789days") for word in words)
        """Whether a word of the search text could be part of a date or a duration, such as "11" or "days"."""
        self._matches: list[PeekedItem] = []
        self._examined = 0
        """How many items have been searched or written since the last `take`."""
        self._chunk_size = 1

    def put(self, batch: Batch) -> None:
        """Keep the last items of a batch, or search it for as long as there is time."""
        if not self._search_text:
            super().put(batch)
            return
        items = batch.items
        self.passed += len(items)
        start = 0
        while start < len(items) and len(self._matches) < MAX_ITEMS and self._budget.begin():
            chunk = [*items[start : start + self._chunk_size]]
            for index in self._candidates(chunk):
                self._keep_if_matching(chunk[index], batch.times[start + index] if batch.times else None)
                if len(self._matches) == MAX_ITEMS:
                    chunk = chunk[: index + 1]
                    break
            start += len(chunk)
            if self._budget.end() < _CHUNK_SECONDS:
                self._chunk_size = min(_MAX_CHUNK_SIZE, self._chunk_size * 2)
            else:
                self._chunk_size = max(1, self._chunk_size // 2)
        self._examined += start

    def take(self) -> Peeked:
        """Return the items that have passed since the last call, and forget them."""
        found_by_search = self._matches
        self._matches = []
        # This fills `_matches` anew, newest first. A reader that searches has tails only from `run.step()` calls that
        # were made before it came, so they are older than what it has found.
        self._examine_tails()
        items = (*reversed(self._matches), *found_by_search)
        peeked = Peeked(items, self.passed, skipped=self.passed - self._examined)
        self.tails.clear()
        self._matches = []
        self.passed = 0
        self._examined = 0
        return peeked

    def _examine_tails(self) -> None:
        """Write the kept items as text, newest first, for as long as there is time."""
        for item, time in islice(self.newest_first(), MAX_ITEMS):
            if not self._budget.begin():
                break
            self._keep_if_matching(item, time)
            self._examined += 1
            self._budget.end()

    def _keep_if_matching(self, item: Any, time: float | None) -> None:
        text, cells, earlier = self._texts.row_with_earlier(self.peek.port, item, LONGEST_ITEM)
        if self._search_text in text.lower() or any(self._search_text in cell.text.lower() for cell in cells):
            finite_time = float(time) if time is not None and isfinite(time) else None
            self._matches.append(PeekedItem(text, finite_time, cells, earlier))

    def _candidates(self, items: list[Any]) -> Sequence[int]:
        """Return the indexes of the items that may match.

        This filter uses the built-in `repr`, which is many times faster than the text that is shown. Where it could
        miss a match, all indexes are returned.
        """
        redact, hide_secrets = self._texts.redact, self._texts.secrets.hide
        is_redacted = redact is not show_item  # the user has replaced the default
        all_indexes = range(len(items))
        if type(items[0]) is RowChange:  # its text has words that its `repr` lacks
            return all_indexes
        try:
            shown = [redact_item(redact, self.peek.port, item) for item in items] if is_redacted else items
            # A quick estimate: the lengths of the items, and of the objects directly inside them.
            size = sum(map(length_hint, shown)) + sum(map(length_hint, get_referents(*shown)))
            if size > _MAX_REPR_SIZE:
                return all_indexes
            texts = list(map(str if is_redacted else repr, shown))
        except user_failure():  # whatever the user's `__repr__` raises
            return all_indexes
        joined = "\n".join(texts)
        if self._may_match_time and _TIME_IN_REPR.search(joined):
            return all_indexes
        if self._search_text not in hide_secrets(joined).lower():
            return ()
        return [index for index, text in enumerate(texts) if self._search_text in hide_secrets(text).lower()]


class _Attached(NamedTuple):
    reader: PeekListener
    detach: Callable[[], None]


class Peeks:
    """The readers of one run. Use it on the run's own event loop."""

    def __init__(self, core: Core, events: Events) -> None:
        self._core = core
        self._events = events
        self._budget = Budget(core.clock, TIME_SHARE)
        self._readers: dict[str, _Attached] = {}
        """By the name of the reader."""
        self._forget_timers: dict[str, asyncio.TimerHandle] = {}
        self._stepped: dict[str, _LatestItems] = {}
        """By output port: the last items that `run.step()` has let through during the present pause."""

    def take(self, peek: Peek) -> Peeked:
        """Return what has passed since this reader last asked the same question.

        A new reader gets the items that `run.step()` has let through in the present pause.

        Raises: ValueError if the run has too many readers.
        """
        name = peek.reader
        if name in self._readers and self._readers[name].reader.peek != peek:
            self._forget(name)
        if name not in self._readers:
            # Items are seen where they are sent, so an input port stands for the outputs that lead to it.
            outputs = outputs_by_port(self._core.graph).get(peek.port)
            if outputs is None:
                return Peeked()
            self._add_reader(peek, sorted(outputs, key=repr))
        peeked = self._readers[name].reader.take()
        if self._core.halted:  # the run has failed or was stopped
            self._forget(name)
        else:
            if name in self._forget_timers:
                self._forget_timers[name].cancel()
            self._forget_timers[name] = asyncio.get_running_loop().call_later(FORGET_SECONDS, self._forget, name)
        return peeked

    def take_remaining(self, peek: Peek) -> Peeked:
        """Return the items that a reader had not taken when the run ended. May be called from any thread."""
        attached = self._readers.get(peek.reader)
        if attached is None or attached.reader.peek != peek:
            return Peeked()
        return attached.reader.take()

    @contextmanager
    def recording_step(self) -> Iterator[None]:
        """Keep the last items of every port during this block, for readers that come before the pause ends."""
        outputs = {repr(edge.source): edge.source for edge in self._core.graph.edges}
        stepped = self._stepped
        if not stepped:  # the first step of this pause
            stepped.update({name: _LatestItems() for name in outputs})

            def forget_after_pause(event: EventStatus) -> None:
                if self._core.halted or event.event in ("run.resumed", "run.draining"):
                    stepped.clear()
                    stop_observing()

            stop_observing = self._events.observe(forget_after_pause)
        detach = attach_listeners(self._core, [(outputs[name], listener) for name, listener in stepped.items()])
        try:
            yield
        finally:
            detach()

    def _add_reader(self, peek: Peek, outputs: list[Out[Any]]) -> None:
        if len(self._readers) >= MAX_READERS:
            raise ValueError(f"{MAX_READERS} readers already follow the items of this run; close one of them")
        reader = PeekListener(peek, self._events.texts, self._budget)
        for output in outputs:
            stepped = self._stepped.get(repr(output))
            if stepped is not None:
                reader.tails.extend(stepped.tails)
                reader.passed += stepped.passed
        detach = attach_listeners(self._core, [(output, reader) for output in outputs])
        self._readers[peek.reader] = _Attached(reader, detach)

    def _forget(self, name: str) -> None:
        self._readers.pop(name).detach()
        if name in self._forget_timers:
            self._forget_timers.pop(name).cancel()
