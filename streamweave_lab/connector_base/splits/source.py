"""SplitSource: the base of a source whose input has several timelines, called splits, such as Kafka's partitions.

Users and the built-in live sources subclass it. The work is divided like this:

- The subclass lists the splits, and makes a `SplitReader`. `ReaderCalls` calls both in a thread, and returns futures.
- `_read_loop` is a generator that the engine advances on the event loop. It yields the seconds to wait, and never
  blocks. It asks the reader for chunks of items, and gives each to its split.
- A `SplitPlace` for each split keeps its position for checkpoints. `Splits` merges the items by event time.

The base class `InSplits` has `poll`, which advances the generator in `_steps`, and sends what `_splits` has merged.
`Committing` brings `committed`, and `_link`: the connection to the run, or None outside a run. While the server cannot
be reached ("is away"), `_link.outage` chooses the pauses between attempts, and shows the user why the source waits.
`Divisible` lets a run resume on another number of shards, which are the copies of the graph in a cluster.
A split's *backlog* is the number of its items that still wait on the server.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterable, Sequence
from concurrent.futures import Future, wait
from datetime import datetime
from math import inf
from threading import get_ident
from typing import Any, TypeVar

from streamweave_lab.connector_base.splits.in_splits import InSplits, part_of
from streamweave_lab.connector_base.splits.place import SplitPlace
from streamweave_lab.connector_base.splits.progress import ShardProgress
from streamweave_lab.connector_base.splits.quiet_warning import QuietSplitWatch
from streamweave_lab.connector_base.splits.reader import Chunk, SplitReader
from streamweave_lab.connector_base.splits.reader_calls import MAX_SPLITS, ReaderCalls
from streamweave_lab.connector_base.splits.split import Split, Steps
from streamweave_lab.connector_base.splits.splits import MAX_LEAD_SECONDS, Splits
from streamweave_lab.errors import GapError
from streamweave_lab.graph.facts import Facts
from streamweave_lab.graph.fields.picking import Names
from streamweave_lab.graph.fields.times import Zone, time_function
from streamweave_lab.graph.source import Since, lag_and_idle_after
from streamweave_lab.helpers.clock import SYSTEM_CLOCK, VirtualClock
from streamweave_lab.helpers.durations import Duration, Seconds, seconds_if_duration
from streamweave_lab.operators.keyed.dealing import Deal, Divisible
from streamweave_lab.state.committing import Committing

T = TypeVar("T")
R = TypeVar("R")

_READ_TIMEOUT = 0.05
"""Seconds for which a read may wait for items."""
_MAX_LISTENING_GAP = 1.0
"""At most this many seconds between two reads count towards `idle_after`. A longer gap was a pause or backpressure."""
_ASK_BACKLOGS_EVERY = 1.0
"""Seconds."""
_MIN_READ_ITEMS = 16
"""Each split is asked for at least this many items."""
_SPLITS_READ_IN_FULL = 8
"""Up to this many splits are each asked for `_most_read` items. More splits share that total."""


class SplitSource(InSplits[T], Committing, Divisible):
    """A source whose input has named splits, such as the partitions of a topic. Define `splits` and `reader`.

    The base class reads ahead in a thread, saves the position of each split in checkpoints, divides the splits among
    shards, and shows their backlogs in the console.

    - The watermark, the event time up to which the input counts as complete, is `lag` behind the slowest split.
      A split with nothing to read holds it back until it has been quiet for `idle_after` seconds; by default for ever.
    - A fast split waits once it is `max_lead` seconds of event time and 10,000 items ahead of the slowest, so that open
      windows stay bounded. It may be 250,000 items ahead of the splits of other shards.
    - New splits are found every `list_every` seconds, up to 10,000 in all. Their items are late if event time has
      passed them.
    - The source ends when all splits have ended, unless `follow` is set.
    """

    follow: bool = False
    """Whether to wait for new splits when all have ended."""
    list_every: Seconds = 1.0
    """After how many seconds `splits` is asked again."""
    max_lead: Seconds = MAX_LEAD_SECONDS
    """A split waits once it is more than this many seconds of event time, and 10,000 items, ahead of the slowest."""

    _calls: ReaderCalls | None = None
    _have_splits_ended = False
    """Whether all splits of this shard have ended, and their items were sent."""
    _has_answered = False
    """Whether a call of the reader has ever succeeded."""
    _lives_in_real_time = False
    """Whether a read may wait for its server also in virtual time, when the clock of the run skips all waits."""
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
        # A subclass may define these as methods or properties, so assign only what the conversion has changed.
        given_time = self.time
        converted_time = time_function(self, given_time, zone)
        if converted_time is not given_time:
            self.time = converted_time
        in_seconds = lag_and_idle_after(self, self.lag, self.idle_after)
        if in_seconds != (self.lag, self.idle_after):
            self.lag, self.idle_after = in_seconds

    def __streamweave_facts__(self) -> Facts:
        return Facts(is_live=True)

    def splits(self) -> Iterable[str]:
        """Return the names of all splits there are now. A name must always mean the same split, in every process.

        This is called again and again, in the reader's thread. A new split is read from its beginning.
        """
        raise NotImplementedError(f"{type(self).__name__} must define splits")

    def reader(self) -> SplitReader:
        """Return a new reader. This is called in its thread, after `configure`, so it may connect."""
        raise NotImplementedError(f"{type(self).__name__} must define reader")

    def shard_of(self, split: str, shards: int) -> int:
        """Return the index of the shard that reads a split. The answer must depend on nothing else."""
        return part_of(split, shards)

    # --- In a run ---

    @property
    def _list_seconds(self) -> float:
        return seconds_if_duration(self, "list_every", self.list_every)

    def opened(self) -> None:
        """Begin without a split. The reader is not made before the first `poll`."""
        self._stop_steps()
        if self._calls is not None:
            self._calls.close()
        splits = self._new_splits(seconds_if_duration(self, "max_lead", self.max_lead))
        self._places: dict[str, SplitPlace] = {}
        self._quiet_split_watch = QuietSplitWatch()
        self._listening_time = 0.0
        """The clock for `idle_after`: the seconds in which the source was reading, without pauses and outages."""
        self._is_away = False
        self._have_splits_ended = False
        self.position = 0  # the count of sent items, unlike the reader's position in a split
        self._totals_future: Future[dict[str, int]] | None = None
        """The pending request for each split's total: the items that were read, plus its backlog."""
        self._ask_totals_at = -inf
        self._totals_error: BaseException | None = None
        """A fatal error of such a request. `_read_loop` raises it."""
        self._retry_at = -inf
        """When to try again during an outage."""
        self._loop_thread = get_ident()
        self._events_from_reader: deque[tuple[str, str, str]] = deque()
        """The arguments of calls of `tell` in the reader's thread, until the event loop passes them on."""
        # In virtual time, the reader is called directly, without a thread.
        self._calls = ReaderCalls(self, is_direct=isinstance(self.clock, VirtualClock))
        self._steps = self._read_with_retries(splits, self._calls)

    def closed(self) -> None:
        """Close the reader. One that defines `acknowledge` stays open until the last checkpoint is acknowledged."""
        self._stop_steps()
        if (calls := self._calls) is None:
            return
        # The wait is long enough for a read that is under way. A reader that hangs is left behind.
        if calls.acknowledges and self._link is not None:
            self._link.at_end(lambda: wait([calls.close()], 2 * _READ_TIMEOUT))
        else:
            closing = calls.close()
            if wait([closing], 2 * _READ_TIMEOUT).done:
                closing.result()
        self._pass_on_events()

    def snapshot(self) -> dict[str, Any]:
        """Return the position of each split after the items that were sent."""
        if self._splits is not None:
            self._splits.settle()  # removes the items that were sent from the buffers
        places = {name: place.snapshot() for name, place in self._places.items()}
        return {"position": self.position, "splits": places}

    def restore(self, state: dict[str, Any]) -> None:
        """Continue at the positions of a `snapshot`."""
        self.position = state["position"]
        if self._splits is None:
            return
        # `skip` items after `position` were sent already. `is_over` says that the split will never have more.
        for name, (position, skip, is_over, marks) in state["splits"].items():
            self._add_place(self._splits, name, marks)
            place = self._places[name]
            place.position, place.skip, place.is_over = position, skip, is_over

    def tell(self, event: str, message: str, level: str = "info") -> None:
        """Report an event, as every node can. The reader may call this in its thread too."""
        if self._link is None or self._calls is None or get_ident() == self._loop_thread:
            super().tell(event, message, level)
        else:
            self._events_from_reader.append((event, message, level))
            self._link.wake()

    def _pass_on_events(self) -> None:
        while self._events_from_reader:
            super().tell(*self._events_from_reader.popleft())

    def _dealt(self, states: Sequence[Any], deal: Deal) -> dict[int, Any]:
        """Redistribute snapshots over other shards. Each split goes to the shard that will read it."""
        shards = deal.shards

        def shard_for(name: str) -> int:
            return shards[self._checked_shard_of(name, len(shards))] if len(shards) > 1 else shards[0]

        # The count of sent items belongs to no split: the first shard gets the sum, and the others get 0.
        positions = deal.to_first(sum(state["position"] for state in states), 0)
        # Merge the dicts of splits, and divide them again with `shard_for`.
        splits = Deal(shards, shard_for).dicts(state["splits"] for state in states)
        return {shard: {"position": positions[shard], "splits": splits[shard]} for shard in shards}

    def committed(self, state: dict[str, Any]) -> None:
        """Let the reader acknowledge the positions of a durable checkpoint."""
        positions = {name: position for name, (position, *_) in state["splits"].items() if position is not None}
        if self._calls is not None and self._calls.acknowledges and positions:
            acknowledged = self._calls.acknowledge(positions)
            if wait([acknowledged], self._longest_acknowledging).done:
                acknowledged.result()

    def _why_not_again(self, since: Since) -> str:
        """Ask the reader, before it reads. The source must be open."""
        assert self._calls is not None  # noqa: S101 - it is open
        return self._calls.why_not_again(since).result()

    def _has_backlog(self) -> bool:
        """Return whether items wait or may wait, so that the source must not count as idle."""
        return self._is_away or super()._has_backlog() or any(each.split.backlog for each in self._places.values())

    def _reach(self) -> ShardProgress:
        """Return how far this shard has come, for the other shards."""
        return super()._reach()._replace(has_ended=self._have_splits_ended)

    def _report(self) -> None:
        """Pass on the reader's events, and update `backlog`: the items on the server and in the buffers."""
        self._pass_on_events()
        splits = [each.split for each in self._places.values() if not each.split.has_ended or each.split.items]
        is_known = all(split.backlog is not None or split.has_ended for split in splits)
        if self._splits is None or not is_known or not self._splits.has_scanned:  # it scans after the first read
            self.backlog = None
        else:
            waiting = sum((split.backlog or 0) + len(split.items) for split in splits)
            self.backlog = waiting - self._splits.merge.sent  # those were sent, but are still in the buffers

    # --- Backlogs and outages ---

    @property
    def _is_watched(self) -> bool:
        """Whether the run calls `_watch`. With a simulated clock there is no thread to watch."""
        return not isinstance(self.clock, VirtualClock)

    def _watch(self) -> None:
        """Notice a reader that hangs, and ask for the backlogs. The run calls this also while it does not read."""
        if (calls := self._calls) is None or self._link is None or self._steps is None:
            return
        self._pass_on_events()
        now = self.clock.now()
        if SYSTEM_CLOCK.now() - calls.busy_since >= self._longest_silence:  # `busy_since` is inf between calls
            self._is_away = True
            self._link.outage.silent("its server", self._longest_silence, now)
        if self._totals_future is None:
            if calls.knows_backlogs and now >= max(self._ask_totals_at, self._retry_at):
                self._totals_future = calls.totals()
                self._ask_totals_at = now + _ASK_BACKLOGS_EVERY
        elif self._totals_future.done():
            answered = self._totals_future
            self._totals_future = None
            if (error := answered.exception()) is None:
                self._take_totals(answered.result())
            elif self._may_pass(error):  # it is temporary
                self._note_away(error)
            else:
                self._totals_error = error

    def _take_totals(self, totals: dict[str, int]) -> None:
        """Set the backlog of each split to its total, minus the items that were read."""
        self._note_back()
        for name, total in totals.items():
            if (place := self._places.get(name)) is not None:
                place.note_backlog(max(0, total - place.taken))
                if place.split.backlog or place.split.quiet_since == inf:  # it has a backlog, or had one until now
                    self._restart_idle_timer(place.split)
        self._report()

    def _note_away(self, error: BaseException) -> None:
        """Record a failed attempt to reach the server, and set the time of the next.

        Raises: `error` outside a run, or when a run in virtual time has waited long enough.
        """
        if self._link is None:
            raise error
        now = self.clock.now()
        self._is_away = True
        self._retry_at = now + self._link.outage.failed(error, now, is_virtual=isinstance(self.clock, VirtualClock))

    def _note_back(self) -> None:
        """Record that the server has answered, which ends an outage."""
        self._has_answered = True
        if self._is_away and self._link is not None:
            self._is_away = False
            self._link.outage.passed(self.clock.now())
            for place in self._places.values():
                self._restart_idle_timer(place.split)

    def _may_refuse(self) -> bool:
        """Return whether chunks may contain an `UndecodedInput`."""
        return False

    def _note_beginning(self) -> None:
        """React when the reader reports where a split begins, before its first item. Subclasses may override this."""

    def _note_gap(self, sentence: str) -> None:
        """React when the reader reports missing items. By default, raise GapError."""
        raise GapError(f"{self!r}: {sentence}")

    # --- Reading ---

    def _read_with_retries(self, splits: Splits, calls: ReaderCalls) -> Steps[None]:
        """Read until all splits have ended, and try again while the server is away."""
        while True:
            try:
                yield from self._read_loop(splits, calls)
            except Exception as error:
                if not self._may_pass(error):  # it is not temporary
                    raise
                self._note_away(error)
                while (seconds := self._retry_at - self.clock.now()) > 0:
                    yield seconds
            else:
                return

    def _read_loop(self, splits: Splits, calls: ReaderCalls) -> Steps[None]:
        """Repeat until the source ends: list the splits if it is time, read chunks, and send their items."""
        listed_at = -inf
        read_at = self.clock.now()
        peers = splits.peers  # the progress of the other shards
        prefetch: Future[list[Chunk]] | None = None  # the next read, which runs while items are sent
        while True:
            if self._totals_error is not None:
                raise self._totals_error
            round_began = self.clock.now()
            has_arrivals = False  # whether splits have appeared while the source runs
            if prefetch is None and round_began >= listed_at + self._list_seconds:
                peers = splits.read_peer_progress()
                listed_at = round_began
                names = yield from self._wait_for_future(calls.names())
                has_new_splits = self._update_split_list(splits, names)
                has_arrivals = has_new_splits and splits.has_scanned  # those of the first listing were there already

            chunks = yield from self._wait_for_future(prefetch or self._request_chunks(calls))
            now = self.clock.now()
            self._listening_time += min(now - read_at, _MAX_LISTENING_GAP)
            read_at = now
            got_items = self._buffer_chunks(splits, chunks)
            prefetch = self._request_chunks(calls) if got_items and now < listed_at + self._list_seconds else None

            # Work out which splits hold event time back. Then merge; `poll` sends the items between these steps.
            splits.update_watermarks(peers, self._listening_time, has_arrivals=has_arrivals)
            yield from splits.read_and_merge()
            self._warn_of_quiet_split(splits)

            places = self._places.values()
            self._have_splits_ended = not splits.has_items and all(place.split.has_ended for place in places)
            if self._have_splits_ended and not self.follow:
                if listed_at < round_began:  # list once more: the last splits may have made way for new ones
                    listed_at = -inf
                    prefetch = None
                    continue
                if splits.read_peer_progress().has_ended:  # the other shards have ended too
                    return
            # If the reader has returned nothing without waiting, wait here instead.
            yield 0 if got_items else max(0.001, _READ_TIMEOUT - (now - round_began))

    def _warn_of_quiet_split(self, splits: Splits) -> None:
        if self.idle_after is not None:
            return
        if warning := self._quiet_split_watch.warning(splits, self._listening_time, self.lag):
            self.tell("source.quiet_split", f"{self.name}: {warning}", "warning")

    def _request_chunks(self, calls: ReaderCalls) -> Future[list[Chunk]]:
        """Start a read of the unfinished splits whose buffers have room."""
        unfinished = {name: place for name, place in self._places.items() if not place.split.has_ended}
        for name in self._places.keys() - unfinished.keys():
            self._places[name].taken = 0  # `calls` also counts from 0 if such a split comes back
        limit = self._limit_for(max(1, len(unfinished)))
        # A split with two reads in its buffer is far ahead of the others, and must wait.
        wanted = [name for name, place in unfinished.items() if len(place.split.items) < 2 * limit]
        positions = {name: place.position for name, place in unfinished.items()}
        return calls.read(positions, wanted, limit, _READ_TIMEOUT)

    def _limit_for(self, split_count: int) -> int:
        """Return how many items to ask of each split in one read."""
        share = _SPLITS_READ_IN_FULL * self._most_read // split_count
        return min(self._most_read, max(_MIN_READ_ITEMS, share))

    def _wait_for_future(self, future: Future[R]) -> Steps[R]:
        """Yield until a call of the reader is done, and return its result."""
        if (link := self._link) is not None and not future.done():
            future.add_done_callback(lambda _: link.wake())
        while not future.done():
            yield _READ_TIMEOUT
        return future.result()

    def _add_place(self, splits: Splits, name: str, marks: list[Any] | None = None) -> None:
        """Begin a split. `marks` is its saved progress, if it comes from a checkpoint."""
        self._places[name] = SplitPlace(splits.add(name, rank=len(self._places), marks=marks))

    def _update_split_list(self, splits: Splits, names: list[str]) -> bool:
        """Begin this shard's new splits, and end those that are gone. Return whether any is new."""
        part, parts = self._part or (0, 1)  # this shard's index, and the number of shards
        own_names = dict.fromkeys(name for name in names if parts == 1 or self._checked_shard_of(name, parts) == part)
        new_names = [name for name in own_names if name not in self._places]
        for name in new_names:
            self._add_place(splits, name)
        for name, place in self._places.items():
            is_listed = name in own_names
            if is_listed and not place.is_listed:
                self._restart_idle_timer(place.split)
            elif not is_listed and _may_have_unread_items(place):
                problem = f"the split {name!r} is gone, and may have had items that were not read"
                self.tell("source.split_removed", f"{problem}; the run continues with the others", "warning")
            place.is_listed = is_listed
            place.split.has_ended = place.is_over or not is_listed
        # A split that is gone may come back, so its position is kept until there are too many.
        gone = [name for name, place in self._places.items() if not place.is_listed and not place.split.items]
        excess = max(0, len(self._places) - MAX_SPLITS)
        for name in gone[:excess]:
            splits.remove(self._places.pop(name).split)
        return bool(new_names)

    def _checked_shard_of(self, name: str, shards: int) -> int:
        if (shard := self.shard_of(name, shards)) not in range(shards):
            raise ValueError(f"{self.kind}.shard_of must return 0 to {shards - 1}, not {shard!r}, for {name!r}")
        return shard

    def _buffer_chunks(self, splits: Splits, chunks: list[Chunk]) -> bool:
        """Put the items of chunks into the buffers of their splits. Return whether there were any items."""
        self._note_back()
        for chunk in chunks:
            if chunk.gap is not None:
                self._note_gap(chunk.gap)
            place, backlog = self._places[chunk.split], chunk.backlog
            if place.position is None and chunk.position is not None and not chunk.items:
                self._note_beginning()
            place.add_chunk(chunk, may_refuse=self._may_refuse())
            split = place.split
            gets_totals = self._calls is not None and self._calls.knows_backlogs
            if backlog is None and split.backlog is not None and gets_totals:  # count down until the next total comes
                backlog = max(0, split.backlog - len(chunk.items))
            place.note_backlog(backlog)
            if chunk.items or backlog or split.quiet_since == inf:  # infinity: it had a backlog until now
                self._restart_idle_timer(split)
            if split.items:
                splits.wake(split)  # makes it take part in the next merge
        return any(chunk.items for chunk in chunks)

    def _restart_idle_timer(self, split: Split) -> None:
        """Let a split become idle `idle_after` seconds from now. While it has a backlog, it never does."""
        self._begin_quiet(split, inf if split.backlog else self._listening_time)


def _may_have_unread_items(place: SplitPlace) -> bool:
    """Return whether items may be lost with a split that is no longer listed. `place` has not been updated yet."""
    if place.split.has_ended:
        return False
    vanished_between_runs = not place.is_listed and not place.is_over
    return bool(place.split.backlog) or vanished_between_runs
