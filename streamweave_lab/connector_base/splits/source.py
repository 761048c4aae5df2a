"""SplitSource: the base of a source of your own whose input has several timelines."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterable, Sequence
from concurrent.futures import Future, wait
from datetime import datetime
from math import inf
from threading import get_ident
from typing import Any, TypeVar

from streamweave_lab.clock import SYSTEM_CLOCK, VirtualClock
from streamweave_lab.connector_base.splits.in_splits import InSplits, part_of
from streamweave_lab.connector_base.splits.place import Place
from streamweave_lab.connector_base.splits.progress import Reach
from streamweave_lab.connector_base.splits.quiet_warning import HoldingWatch
from streamweave_lab.connector_base.splits.reader import Chunk, SplitReader
from streamweave_lab.connector_base.splits.reader_calls import MOST_SPLITS, ReaderCalls
from streamweave_lab.connector_base.splits.split import Split, Steps
from streamweave_lab.connector_base.splits.splits import LEAD, Splits
from streamweave_lab.durations import Duration, Seconds, seconds_if_duration
from streamweave_lab.errors import GapError
from streamweave_lab.graph.fields.picking import Names
from streamweave_lab.graph.fields.times import Zone, time_function
from streamweave_lab.graph.source import lag_and_idle_after
from streamweave_lab.operators.keyed.dealing import Deal, Divisible
from streamweave_lab.state.committing import Committing

T = TypeVar("T")
R = TypeVar("R")

_TIMEOUT = 0.05
"""Seconds for which a read may wait for items."""
_LONGEST_LISTENING = 1.0
"""At most so many seconds between two reads count towards `idle_after`. A longer gap was a pause or backpressure."""
_COUNT_EVERY = 1.0
"""Seconds between two questions for the backlogs."""
_FEWEST, _FULL_SPLITS = 16, 8
"""The fewest items to ask of a split; and up to how many splits each is asked for the most."""


class SplitSource(InSplits[T], Committing, Divisible):
    """A source whose input has named splits, such as the partitions of a topic. Define `splits` and `reader`.

    Each split has its own position, watermark and idleness, and the source promises only what all have reached. The
    base class reads ahead in a thread, saves the positions by name, and divides the splits among shards.

    The source ends when all splits have ended, unless `follow` is set.
    """

    follow: bool = False
    """Whether to wait for new splits when all have ended."""
    list_every: Seconds = 1.0
    """After how many seconds `splits` is asked again."""
    max_lead: Seconds = LEAD
    """A split waits once it is more than this many seconds of event time, and 10,000 items, ahead of the slowest."""

    _calls: ReaderCalls | None = None
    _is_done = _has_answered = False
    _lives_in_real_time = False
    """Whether a read may wait for its server in a run in virtual time too."""
    _most_read = 1024
    """The most items to ask of a split in one read."""
    _longest_silence = 30.0
    """After how many seconds a call of the reader that has not returned counts as an outage."""
    _longest_acknowledging: float | None = None
    """For how many seconds a commit waits for the reader to acknowledge; None: until it has."""

    def __init__(
        self,
        name: str,
        *,
        time: Callable[[T], float | datetime] | Names | None = None,
        zone: Zone | None = None,
        lag: Duration | None = None,
        idle_after: Duration | None = None,
    ) -> None:
        """Options that are left out keep the values of the class. `idle_after` counts for each split by itself."""
        super().__init__(name)
        for option, value in (("time", time), ("lag", lag), ("idle_after", idle_after)):
            if value is not None:
                setattr(self, option, value)
        if (function := time_function(self, own := self.time, zone)) is not own:  # it may be a method or a property
            self.time = function
        waits = lag_and_idle_after(self, self.lag, self.idle_after)
        if waits != (self.lag, self.idle_after):
            self.lag, self.idle_after = waits

    def splits(self) -> Iterable[str]:
        """Return the names of all splits there are now. A name must always mean the same split, in every process.

        This is called again and again, in the reader's thread. A new split is read from its beginning.
        """
        raise NotImplementedError(f"{type(self).__name__} must define splits")

    def reader(self) -> SplitReader:
        """Return a new reader. This is called in its thread, after `configure`, so it may connect."""
        raise NotImplementedError(f"{type(self).__name__} must define reader")

    def shard_of(self, split: str, shards: int) -> int:
        """Return which of so many shards reads a split. The answer must depend on nothing else."""
        return part_of(split, shards)

    # --- In a run ---

    @property
    def _list_seconds(self) -> float:
        return seconds_if_duration(self, "list_every", self.list_every)

    def opened(self) -> None:
        """Begin without a split. Nothing is asked before the first `poll`."""
        self._stop_steps()
        if self._calls is not None:
            self._calls.close()
        splits = self._new_splits(seconds_if_duration(self, "max_lead", self.max_lead))
        self._places: dict[str, Place] = {}
        self._holding = HoldingWatch(self.lag)
        self._listened, self._is_away, self._is_done, self.position = 0.0, False, False, 0
        self._counting: Future[dict[str, int]] | None = None
        self._count_at = self._retry_at = -inf
        self._failure: BaseException | None = None
        self._loop_thread, self._told = get_ident(), deque[tuple[str, str, str]]()
        self._calls = ReaderCalls(self, is_direct=isinstance(self.clock, VirtualClock))
        self._steps = self._read(splits, self._calls)

    def closed(self) -> None:
        """Close the reader; if it acknowledges, after the last checkpoint."""
        self._stop_steps()
        if (calls := self._calls) is None:
            return
        if calls.acknowledges and self._link is not None:
            self._link.at_end(lambda: wait([calls.close()], 2 * _TIMEOUT))
        elif (closing := calls.close()) in wait([closing], 2 * _TIMEOUT).done:
            closing.result()
        self._pass_on_events()

    def snapshot(self) -> dict[str, Any]:
        """Return the position of each split after the items that were sent."""
        if self._splits is not None:
            self._splits.settle()
        return {"position": self.position, "splits": {name: each.saved() for name, each in self._places.items()}}

    def restore(self, state: dict[str, Any]) -> None:
        """Continue at the positions of a `snapshot`."""
        self.position = state["position"]
        for name, (position, skip, is_over, marks) in state["splits"].items() if self._splits else ():
            self._add(name, marks)
            place = self._places[name]
            place.position, place.skip, place.is_over = position, skip, is_over

    def tell(self, event: str, message: str, level: str = "info") -> None:
        """Report an event, as every node can. The reader may call this in its thread too."""
        if self._link is None or self._calls is None or get_ident() == self._loop_thread:
            super().tell(event, message, level)
        else:
            self._told.append((event, message, level))
            self._link.wake()

    def _pass_on_events(self) -> None:
        while self._told:
            super().tell(*self._told.popleft())

    def _dealt(self, states: Sequence[Any], deal: Deal) -> dict[int, Any]:
        shards = deal.shards
        by_name = Deal(shards, lambda name: shards[self._shard_of(name, len(shards)) if shards[1:] else 0])
        positions = deal.to_first(sum(state["position"] for state in states), 0)
        splits = by_name.dicts(state["splits"] for state in states)
        return {shard: {"position": positions[shard], "splits": splits[shard]} for shard in shards}

    def committed(self, state: dict[str, Any]) -> None:
        """Let the reader acknowledge the positions of a durable checkpoint."""
        positions = {name: saved[0] for name, saved in state["splits"].items() if saved[0] is not None}
        if self._calls is not None and self._calls.acknowledges and positions:
            acknowledged = self._calls.acknowledge(positions)
            if wait([acknowledged], self._longest_acknowledging).done:
                acknowledged.result()

    def _has_backlog(self) -> bool:
        return self._is_away or super()._has_backlog() or any(each.split.backlog for each in self._places.values())

    def _reach(self) -> Reach:
        return super()._reach()._replace(has_ended=self._is_done)

    def _report(self) -> None:
        self._pass_on_events()
        splits = [each.split for each in self._places.values() if not each.split.has_ended or each.split.items]
        is_known = all(split.backlog is not None or split.has_ended for split in splits)
        if self._splits is None or not is_known or not self._splits.has_looked:
            self.backlog = None
        else:
            self.backlog = sum((split.backlog or 0) + len(split.items) for split in splits) - self._splits.merge.sent

    # --- Its system ---

    @property
    def _is_watched(self) -> bool:  # type: ignore[override]
        return not isinstance(self.clock, VirtualClock)

    def _watch(self) -> None:
        if (calls := self._calls) is None or self._link is None or self._steps is None:
            return
        self._pass_on_events()
        now = self.clock.now()
        if SYSTEM_CLOCK.now() - calls.busy_since >= self._longest_silence:
            self._is_away = True
            self._link.outage.silent("its server", self._longest_silence, now)
        if self._counting is None:
            if calls.knows_backlogs and now >= max(self._count_at, self._retry_at):
                self._counting, self._count_at = calls.totals(), now + _COUNT_EVERY
        elif self._counting.done():
            counted, self._counting = self._counting, None
            if (error := counted.exception()) is None:
                self._take_totals(counted.result())
            elif self._may_pass(error):
                self._note_away(error)
            else:
                self._failure = error

    def _take_totals(self, totals: dict[str, int]) -> None:
        self._note_back()
        for name, total in totals.items():
            if (place := self._places.get(name)) is not None:
                place.note_backlog(max(0, total - place.taken))
                if place.split.backlog or place.split.idle_at == inf:
                    self._renew(place.split)
        self._report()

    def _note_away(self, error: BaseException) -> None:
        """Raises: `error` outside a run, or when a run in virtual time has waited long enough."""
        if self._link is None:
            raise error
        self._is_away, now = True, self.clock.now()
        self._retry_at = now + self._link.outage.failed(error, now, is_virtual=isinstance(self.clock, VirtualClock))

    def _note_back(self) -> None:
        self._has_answered = True
        if self._is_away and self._link is not None:
            self._is_away = False
            self._link.outage.passed(self.clock.now())
            for place in self._places.values():
                self._renew(place.split)

    def _may_refuse(self) -> bool:
        """Return whether the chunks so far may have a `Refused` in the place of an item."""
        return False

    def _note_beginning(self) -> None:
        """Note that a reader has said where a split begins, before its first item."""

    def _note_gap(self, sentence: str) -> None:
        """Raises: GapError."""
        raise GapError(f"{self!r}: {sentence}")

    # --- Reading ---

    def _read(self, splits: Splits, calls: ReaderCalls) -> Steps[None]:
        """Read until all splits have ended, and try again while the system is away."""
        while True:
            try:
                yield from self._rounds(splits, calls)
            except Exception as error:
                if not self._may_pass(error):
                    raise
                self._note_away(error)
                while (seconds := self._retry_at - self.clock.now()) > 0:
                    yield seconds
            else:
                return

    def _rounds(self, splits: Splits, calls: ReaderCalls) -> Steps[None]:
        listed_at, read_at, heard = -inf, self.clock.now(), splits.others
        coming: Future[list[Chunk]] | None = None
        while True:
            if self._failure is not None:
                raise self._failure
            has_arrivals, began = False, self.clock.now()
            if coming is None and began >= listed_at + self._list_seconds:
                heard, listed_at = splits.hear(), began
                has_arrivals = self._take_names((yield from self._result_of(calls.names()))) and splits.has_looked
            chunks = yield from self._result_of(coming or self._ask(calls))
            now = self.clock.now()
            self._listened, read_at = self._listened + min(now - read_at, _LONGEST_LISTENING), now
            has_news = self._take_chunks(splits, chunks)
            coming = self._ask(calls) if has_news and now < listed_at + self._list_seconds else None
            splits.looked(heard, self._listened, has_arrivals=has_arrivals)
            yield from splits.merged()
            if self.idle_after is None and (said := self._holding.warning(splits, self._listened)):
                self.tell("source.quiet_split", f"{self.name}: {said}", "warning")
            self._is_done = not splits.has_items and all(each.split.has_ended for each in self._places.values())
            if self._is_done and not self.follow:
                if listed_at < began:  # the last splits may have made way for new ones
                    listed_at, coming = -inf, None
                    continue
                if splits.hear().has_ended:
                    return
            yield 0 if has_news else max(0.001, _TIMEOUT - (now - began))

    def _ask(self, calls: ReaderCalls) -> Future[list[Chunk]]:
        places = {name: each for name, each in self._places.items() if not each.split.has_ended}
        for name in self._places.keys() - places.keys():
            self._places[name].taken = 0
        limit = self._limit_for(max(1, len(places)))
        wanted = [name for name, each in places.items() if len(each.split.items) < 2 * limit]
        return calls.read({name: each.position for name, each in places.items()}, wanted, limit, _TIMEOUT)

    def _limit_for(self, splits: int) -> int:
        """Return how many items to ask of each of so many splits."""
        return min(self._most_read, max(_FEWEST, _FULL_SPLITS * self._most_read // splits))

    def _result_of(self, future: Future[R]) -> Steps[R]:
        if (link := self._link) is not None and not future.done():
            future.add_done_callback(lambda _: link.wake())
        while not future.done():
            yield _TIMEOUT
        return future.result()

    def _add(self, name: str, marks: list[Any] | None = None) -> None:
        assert self._splits is not None  # noqa: S101 - the source is open
        self._places[name] = Place(self._splits.add(name, len(self._places), marks))

    def _take_names(self, names: list[str]) -> bool:
        """Begin the splits that are new, and end those that are gone. Return whether some are new."""
        part, parts = self._part or (0, 1)
        mine = dict.fromkeys(name for name in names if parts == 1 or self._shard_of(name, parts) == part)
        new = [name for name in mine if name not in self._places]
        for name in new:
            self._add(name)
        for name, place in self._places.items():
            split = place.split
            if name in mine and not place.is_listed:
                self._renew(split)
            elif name not in mine and not split.has_ended and (split.backlog or not (place.is_listed or place.is_over)):
                said = f"the split {name!r} is gone, and may have had items that were not read"
                self.tell("source.split_removed", f"{said}; the run continues with the others", "warning")
            place.is_listed, split.has_ended = name in mine, place.is_over or name not in mine
        gone = [name for name, place in self._places.items() if not place.is_listed and not place.split.items]
        for name in gone[: max(0, len(self._places) - MOST_SPLITS)]:  # the others may come back
            if self._splits is not None:
                self._splits.remove(self._places.pop(name).split)
        return bool(new)

    def _shard_of(self, name: str, shards: int) -> int:
        if (shard := self.shard_of(name, shards)) not in range(shards):
            raise ValueError(f"{self.kind}.shard_of must return 0 to {shards - 1}, not {shard!r}, for {name!r}")
        return shard

    def _take_chunks(self, splits: Splits, chunks: list[Chunk]) -> bool:
        """Give the items to their splits. Return whether there were some."""
        self._note_back()
        for chunk in chunks:
            if chunk.gap is not None:
                self._note_gap(chunk.gap)
            place, backlog = self._places[chunk.split], chunk.backlog
            if place.position is None and chunk.position is not None and not chunk.items:
                self._note_beginning()
            place.take(chunk, may_refuse=self._may_refuse())
            split = place.split
            if backlog is None and split.backlog is not None and self._calls and self._calls.knows_backlogs:
                backlog = max(0, split.backlog - len(chunk.items))
            place.note_backlog(backlog)
            if chunk.items or backlog or split.idle_at == inf:
                self._renew(split)
            if split.items:
                splits.wake(split)
        return any(chunk.items for chunk in chunks)

    def _renew(self, split: Split) -> None:
        """Let a split hold event time back for `idle_after` from now on."""
        split.idle_at = inf if split.backlog else self._listened + self._quiet_seconds


__all__ = ["SplitSource"]
