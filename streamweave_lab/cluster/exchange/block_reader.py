"""Read the blocks for all shards of this process in one thread, so that no event loop waits for the database.

A shard is a copy of the graph that handles some of the keys. A block is a numbered group of items that one shard has
committed to the store for another; it stays there until the receiver commits that it has read it.

The thread (`BlockReader`) lists the blocks in the store (`Listing`), fetches and decodes the new ones, and puts them
into the inbox of the receiving shard (`ShardBlocks`). That shard's `Receive` nodes take them from there, on its loop.
The listing also has the last commit of each shard, with the progress of its splits.

The thread polls, and less often while nothing changes. LISTEN would not work through a pooler, nor in SQLite.
"""

from __future__ import annotations

import asyncio
import json
import threading
from collections import deque
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from contextlib import contextmanager
from copy import copy
from functools import cached_property, lru_cache
from math import inf
from typing import NamedTuple

from streamweave_lab.cluster.exchange import ReceiverProgress, wake_receives
from streamweave_lab.cluster.exchange.blocks import ExchangeBlock, decode_entries
from streamweave_lab.cluster.exchange.flow import BACKLOG_ITEMS
from streamweave_lab.cluster.exchange.split_progress import SplitProgress
from streamweave_lab.cluster.shard.commit import Unread, readings_from
from streamweave_lab.cluster.shard.lineage import WENT_BACK, Lineage, lost_in, missing_from
from streamweave_lab.connector_base.splits.progress import ShardProgress
from streamweave_lab.engine.core.turns import Core
from streamweave_lab.errors import StateError, WentBackError, user_failure
from streamweave_lab.helpers.clock import SYSTEM_CLOCK
from streamweave_lab.helpers.grouping import grouped
from streamweave_lab.helpers.showing import show_error
from streamweave_lab.helpers.threads import soon_on
from streamweave_lab.state.outages import SAY_AFTER, SILENT_SECONDS, problem_code
from streamweave_lab.state.stores.database import Database, TransactionalStore
from streamweave_lab.state.stores.sqlite import SqliteStore

_POLL_SECONDS = 0.04
_MAX_POLL_SECONDS = 0.2
_QUIET_SHARE = 0.02
"""The wait between polls is this share of the time since the last change, within the two limits above."""
_RETRY_SECONDS = 0.5
_MAX_WAITING_ITEMS = 200_000
"""At most this many items wait in memory for one edge of a shard; the others stay in the database."""
_BLOCKS_AT_ONCE = 32

# This returns a single row of three texts, with a line for each block, stopped receiver and shard. With many rows,
# SQLite would hand the GIL to the busy event loop after each. `{0}` is the database's function that joins texts.
_LIST_BLOCKS = """SELECT (SELECT {0}(number || ' ' || receiver || ' ' || sender || ' ' || items || ' ' || edge, ?)
    FROM streamweave_blocks WHERE graph = ?),
    (SELECT {0}(receiver || ' ' || edge, ?) FROM streamweave_stopped WHERE graph = ?),
    (SELECT {0}(shard || ' ' || epoch || ' ' || name || ' ' || commits || ' ' || progress, ?)
    FROM streamweave_shards JOIN streamweave_copies USING (graph, shard, epoch) WHERE graph = ?)"""
# `{}` stands for rows of (index, number, receiver, sender, edge), which SQL names column1 to column5.
_FETCH_BLOCKS = """SELECT column1, data FROM (VALUES {}) AS wanted CROSS JOIN streamweave_blocks
    WHERE graph = ? AND number = column2 AND receiver = column3 AND sender = column4 AND edge = column5"""


class _ListedBlock(NamedTuple):
    number: int
    receiver: int
    sender: int
    items: int
    edge: str


# Most lines of a listing were in the one before.


@lru_cache(4096)
def _block_in(line: str) -> _ListedBlock:
    number, receiver, sender, items, edge = line.split(" ", 4)
    return _ListedBlock(int(number), int(receiver), int(sender), int(items), edge)


@lru_cache(256)
def _progress_in(text: str) -> SplitProgress:
    return {source: ShardProgress(*values) for source, values in json.loads(text).items()}


class Listing:
    """The blocks that were in the store at one moment, the receivers that needed no more, and the last commits."""

    def __init__(self, blocks: str | None, stopped: str | None, commits: str | None) -> None:
        """The arguments are the texts that `_LIST_BLOCKS` returns; each is None if it has no lines."""
        self.texts = blocks, stopped, commits
        self.blocks = sorted(map(_block_in, (blocks or "").splitlines()))
        self.has_backlog = sum(each.items for each in self.blocks) >= BACKLOG_ITEMS
        """Whether so many items are unread that a busy worker gains nothing by hearing of new ones at once."""
        pairs = (line.split(" ", 1) for line in (stopped or "").splitlines())
        self._stopped = {(edge, int(receiver)) for receiver, edge in pairs}
        last = [line.split(" ", 4) for line in (commits or "").splitlines()]
        self.epochs = {int(shard): int(epoch) for shard, epoch, *_ in last}
        self.commits = {name: int(number) for _, _, name, number, _ in last}
        self.progress = {int(shard): _progress_in(text) for shard, *_, text in last}

    def readings(self, shard: int, watched: Collection[str]) -> dict[str, ReceiverProgress]:
        """Return by edge how far this shard's blocks have been read; on `watched` edges, those of all senders."""
        unread = (each for each in self._unread if each.sender == shard or each.edge in watched)
        return readings_from(unread, self._stopped, shard)

    @cached_property
    def _unread(self) -> Collection[Unread]:
        """For each edge and sender, a summary of the blocks whose receivers still need items."""
        needed = (each for each in self.blocks if (each.edge, each.receiver) not in self._stopped)
        return [
            Unread(edge, sender, sum(each.items for each in own), oldest=own[0].number, newest=own[-1].number)
            for (edge, sender), own in grouped(((each.edge, each.sender), each) for each in needed).items()
        ]


class ShardBlocks:
    """The inbox of one shard: the blocks that it has not taken yet. Make it on the shard's event loop."""

    def __init__(self, shard: int) -> None:
        self.shard = shard
        self.waiting: dict[str, deque[tuple[int, ExchangeBlock, int]]] = {}
        """By edge: the sending shard, its block, and the number of items in that."""
        self.fetched: dict[tuple[str, int], int] = {}
        """By edge and sender: the number of the last block that was read from the database."""
        self.seen: Lineage = {}
        """The last commits in the newest listing. A store that has them has also had all blocks that were fetched."""
        self.progress: dict[int, SplitProgress] = {}
        """By shard: how far it has read its splits."""
        self.error: StateError | None = None
        """Why a block cannot be decoded, or that the store has lost commits. The shard must not continue."""
        self.core: Core | None = None
        """The engine that runs the shard's nodes; None while the reader does not serve this shard."""
        self.arrived = 0
        """How many items have come in all."""
        self.on_arrival: Callable[[], None] = lambda: None
        """Is called on the loop after blocks have come."""
        self._loop = asyncio.get_running_loop()
        self._is_wakeup_scheduled = False

    def new(self, edge: str, receiver: int, after: Mapping[int, int]) -> Sequence[tuple[int, ExchangeBlock]]:
        """Return the blocks that have come on an edge since the last call, in order, each with its sender.

        `after` has, by sender, the number of the last block that the shard has already. `receiver` is unused, because
        an inbox has only one.
        """
        waiting = self.waiting.get(edge)
        if waiting is None:  # the first call: from now on, the thread fetches blocks of this edge
            for sender, number in after.items():
                self.fetched.setdefault((edge, sender), number)
            self.waiting[edge] = deque()
            return ()
        return [waiting.popleft()[:2] for _ in range(len(waiting))]

    def put(self, listed: _ListedBlock, block: ExchangeBlock) -> None:
        """Add a block. From the thread that reads."""
        self.waiting[listed.edge].append((listed.sender, block, listed.items))
        self.fetched[listed.edge, listed.sender] = block.number
        self.arrived += listed.items
        if not self._is_wakeup_scheduled:
            self._is_wakeup_scheduled = True
            soon_on(self._loop, self._wake_receives)

    def _wake_receives(self) -> None:
        self._is_wakeup_scheduled = False
        if self.core is not None and not self.core.halted:
            wake_receives(self.core)
            self.on_arrival()


class BlockReader:
    """The thread that polls the store for new blocks of one graph."""

    def __init__(self, store: TransactionalStore, graph: str) -> None:
        is_sqlite = isinstance(store, SqliteStore)
        self._store = copy(store) if is_sqlite else store  # own connection, so as not to wait for a write
        self._graph = graph
        self._list = _LIST_BLOCKS.format("group_concat" if is_sqlite else "string_agg")
        self.epochs: dict[int, int] = {}
        """By shard: the highest epoch in any listing, even if the store has lost it since."""
        self._shards: tuple[ShardBlocks, ...] = ()
        self.listing = Listing(None, None, None)
        """The newest one."""
        self.have_sources_backlog = False
        """As the coordinator has last said."""
        self._changed_at = SYSTEM_CLOCK.now()
        self._query_began_at = inf
        """Infinity while no query is under way."""
        self._failure: tuple[float, str] | None = None
        """Since when every poll has failed, and the last reason; None if the last one succeeded."""
        self._closed = threading.Event()
        threading.Thread(target=self._poll_until_closed, name="streamweave blocks", daemon=True).start()

    def add(self, blocks: ShardBlocks, core: Core) -> None:
        """Read the blocks of a shard too."""
        blocks.core = core
        self._shards = (*self._shards, blocks)  # a new tuple, because the thread may iterate over the old one
        self.hurry()

    def remove(self, blocks: ShardBlocks) -> None:
        """Read no more for a shard."""
        blocks.core = None
        self._shards = tuple(each for each in self._shards if each is not blocks)

    def hurry(self) -> None:
        """Poll often for a while, because blocks are likely to come."""
        self._changed_at = SYSTEM_CLOCK.now()

    @property
    def has_backlog(self) -> bool:
        """Whether so many items wait in the store or in the sources that throughput counts, and not latency."""
        return self.have_sources_backlog or self.listing.has_backlog

    @property
    def problem(self) -> str | None:
        """Why no blocks could be read for some seconds; None if they could. From any thread."""
        now, failure = SYSTEM_CLOCK.now(), self._failure
        if failure is not None:
            since, reason = failure
            if now >= since + SAY_AFTER:  # a shorter outage is not worth a report
                return f"items from other shards cannot be read: {reason}"
        if now >= self._query_began_at + SILENT_SECONDS:
            return f"items from other shards cannot be read: the store has not answered within {SILENT_SECONDS:g} s"
        return None

    def close(self) -> None:
        """End the thread."""
        self._closed.set()

    def _poll_until_closed(self) -> None:
        wait = _POLL_SECONDS
        polled_at = -inf
        while not self._closed.wait(wait):
            if SYSTEM_CLOCK.now() < polled_at + _MAX_POLL_SECONDS and self._has_enough_work():
                continue
            polled_at = SYSTEM_CLOCK.now()
            try:
                self._poll()
            except user_failure() as error:  # whatever it is, this thread must not end unnoticed
                since = SYSTEM_CLOCK.now() if self._failure is None else self._failure[0]
                self._failure = since, str(error) if isinstance(error, StateError) else show_error(error)
                wait = _RETRY_SECONDS
            else:
                self._failure = None
                quiet_seconds = SYSTEM_CLOCK.now() - self._changed_at
                wait = min(max(_POLL_SECONDS, quiet_seconds * _QUIET_SHARE), _MAX_POLL_SECONDS)
        self._store.close()

    def _has_enough_work(self) -> bool:
        return self.has_backlog and any((core := each.core) and core.runnable for each in self._shards)

    def _poll(self) -> None:
        shards = {blocks.shard: blocks for blocks in self._shards}
        if not shards:
            return
        with self._timing_query(), self._store.reading() as db:
            listing = self._list_blocks(db)
            for blocks in shards.values():
                if blocks.seen is not listing.commits:
                    self._pass_on_commits(db, listing, blocks)
            wanted = list(_blocks_to_fetch(listing, shards))
            fetched = []
            for start in range(0, len(wanted), _BLOCKS_AT_ONCE):
                fetched += self._fetch(db, wanted[start : start + _BLOCKS_AT_ONCE])
        for listed, data in fetched:  # after the transaction, because commits may wait for its connection
            _deliver(shards[listed.receiver], listed, data)
            self.hurry()

    def _pass_on_commits(self, db: Database, listing: Listing, blocks: ShardBlocks) -> None:
        """Give a shard the listed commits, unless the store has lost one that the shard has seen."""
        if lost_in(db, missing_from(listing.commits, blocks.seen)):  # copies that were taken over are not listed
            blocks.error = WentBackError(WENT_BACK)
        else:
            blocks.seen = listing.commits
            blocks.progress = listing.progress

    @contextmanager
    def _timing_query(self) -> Iterator[None]:
        """Note since when the store is being asked, so that `problem` can report a store that hangs."""
        self._query_began_at = SYSTEM_CLOCK.now()
        try:
            yield
        finally:
            self._query_began_at = inf

    def _list_blocks(self, db: Database) -> Listing:
        listing = self.listing
        texts = tuple(db.execute(self._list, ("\n", self._graph) * 3).fetchone())
        if texts[:2] != listing.texts[:2]:  # a commit without blocks does not speed up the polling
            self.hurry()
        if texts != listing.texts:
            listing = Listing(*texts)
            self.epochs |= {
                shard: epoch for shard, epoch in listing.epochs.items() if epoch > self.epochs.get(shard, 0)
            }
        self.listing = listing
        return listing

    def _fetch(self, db: Database, chunk: Sequence[_ListedBlock]) -> list[tuple[_ListedBlock, bytes]]:
        """Return the data of these blocks."""
        self._query_began_at = SYSTEM_CLOCK.now()  # the store has answered so far, so `problem` counts from here
        rows = [(index, each.number, each.receiver, each.sender, each.edge) for index, each in enumerate(chunk)]
        query = _FETCH_BLOCKS.format(", ".join(["(?, ?, ?, ?, ?)"] * len(rows)))
        data = dict(db.execute(query, [*(value for row in rows for value in row), self._graph]).fetchall())
        return [(each, data[index]) for index, each in enumerate(chunk)]


def _blocks_to_fetch(listing: Listing, shards: Mapping[int, ShardBlocks]) -> Iterator[_ListedBlock]:
    """Yield the blocks that these shards do not have yet and have room for, oldest first."""
    room = {
        (shard, edge): _MAX_WAITING_ITEMS - sum(items for _, _, items in list(waiting))
        for shard, blocks in shards.items()
        for edge, waiting in blocks.waiting.copy().items()
        if blocks.error is None
    }
    for each in listing.blocks:
        inbox = each.receiver, each.edge
        if room.get(inbox, 0) <= 0:  # the inbox is full, or no shard here reads it
            continue
        last_fetched = shards[each.receiver].fetched.get((each.edge, each.sender), 0)
        if each.number > last_fetched:
            room[inbox] -= each.items
            yield each


def _deliver(blocks: ShardBlocks, listed: _ListedBlock, data: bytes) -> None:
    """Decode a block into the inbox. After one has failed, deliver no more, because the shard must not skip it."""
    if blocks.error is None:
        try:
            blocks.put(listed, ExchangeBlock(listed.number, decode_entries(data)))
        except user_failure() as error:
            why = error if isinstance(error, StateError) else f"they cause a {type(error).__name__}"
            blocks.error = StateError(
                f"the items from shard {listed.sender} on {listed.edge} cannot be read: {why}", code=problem_code(error)
            )
