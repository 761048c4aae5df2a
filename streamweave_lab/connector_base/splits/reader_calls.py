"""ReaderCalls: makes all calls of a user's `SplitReader` in one thread, and checks its answers.

A `SplitSource` reads several splits, such as the partitions of a topic. It runs on the event loop, where nothing may
block. So it calls its reader through this class, and gets a future for each call. The reader is made when it is first
needed. After any error it is closed, and the next call makes a new one that continues at the same positions.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterable, Mapping, Sequence
from concurrent.futures import Future
from contextlib import nullcontext
from functools import partial
from math import inf
from typing import TYPE_CHECKING, Any, NamedTuple, TypeVar

from streamweave_lab.connector_base.own_thread import OwnThread
from streamweave_lab.connector_base.splits.in_splits import own_parts
from streamweave_lab.connector_base.splits.reader import Chunk, SplitReader
from streamweave_lab.errors import user_failure
from streamweave_lab.graph.items.gc_pacing import collecting_less_often
from streamweave_lab.graph.items.iterators import MOST_COLLECTED, too_many
from streamweave_lab.graph.source import ACKNOWLEDGED, Since
from streamweave_lab.helpers.clock import SYSTEM_CLOCK
from streamweave_lab.helpers.showing import show
from streamweave_lab.helpers.threads import outcome_of

if TYPE_CHECKING:
    from streamweave_lab.connector_base.splits.source import SplitSource

T = TypeVar("T")

MAX_SPLITS = 10_000
"""How many splits a source may list. A checkpoint has the positions of all of them."""
_LARGE_READ_ITEMS = 256
"""After a read of this many items, the garbage collector runs less often during the next, to save time."""


class _SavedPlace(NamedTuple):
    """A split in a checkpoint. `sent` counts its items."""

    position: Any
    is_over: bool
    sent: int


_BEGINNING = _SavedPlace(None, is_over=False, sent=0)


def _places_in(states: Sequence[Any]) -> dict[str, _SavedPlace]:
    splits = (each for state in own_parts(states, {"position", "splits"}) for each in state["splits"].items())
    return {name: _SavedPlace(position, is_over, marks[0]) for name, (position, _, is_over, marks) in splits}


def _open_positions(places: Mapping[str, _SavedPlace]) -> dict[str, Any]:
    """Return the positions of the splits that have begun and not ended."""
    return {name: each.position for name, each in places.items() if each.position is not None and not each.is_over}


class ReaderCalls:
    """The calls of one source. With `is_direct`, as in virtual time, there is no thread: each call is made at once."""

    def __init__(self, source: SplitSource[Any], *, is_direct: bool) -> None:
        self._source = source
        self._thread = None if is_direct else OwnThread(f"splits of {source.name}")
        self._reader: SplitReader | None = None
        self._known_to_reader: set[str] = set()
        """The splits that were added to the present reader."""
        self.acknowledges = False
        """Whether a reader was made, and defines `acknowledge`."""
        self.knows_backlogs = False
        """Whether a reader was made, and defines `backlogs`."""
        self.busy_since = inf
        """When the call that is under way began; infinity if there is none."""
        self._positions: dict[str, Any] = {}
        """Where each split continues after the chunks that were returned."""
        self._items_returned = Counter[str]()
        """How many items `read` has returned, by the name of the split."""
        self._was_last_read_large = False

    def names(self) -> Future[list[str]]:
        """Ask for the names of all splits."""
        return self._call(self._list_names)

    def read(self, positions: Mapping[str, Any], wanted: list[str], limit: int, timeout: float) -> Future[list[Chunk]]:
        """Read up to `limit` items of each `wanted` split. `positions` has all unfinished splits, wanted or not."""
        # A direct call blocks the event loop. So it may wait only if the source reads from a real server.
        may_wait = self._thread is not None or self._source._lives_in_real_time
        return self._call(partial(self._read, positions, wanted, limit, timeout if may_wait else 0.0))

    def totals(self) -> Future[dict[str, int]]:
        """Ask how many items each split has: those that were read through these calls, and its backlog."""
        return self._call(self._count_totals)

    def acknowledge(self, positions: Mapping[str, Any]) -> Future[None]:
        """Give the positions of a durable checkpoint to the reader."""
        return self._call(lambda: self.reader().acknowledge(positions))

    def why_not_again(self, since: Since) -> Future[str]:
        """Ask what is missing of the items since a saved state."""
        return self._call(partial(self._why_not_again, since))

    def close(self) -> Future[None]:
        """Close the reader after the calls that are under way, and end the thread."""
        self.acknowledges = False
        closing = self._call(self._close)
        if self._thread is not None:
            self._thread.release()
        return closing

    def _call(self, call: Callable[[], T]) -> Future[T]:
        """Make a call in the reader's thread. If it fails, close the reader."""

        def guarded() -> T:
            self.busy_since = SYSTEM_CLOCK.now()
            try:
                return call()
            except BaseException:  # nobody knows how far the reader has come
                try:
                    self._close()
                except user_failure():  # report the first error; `suppress` would ask before this one is raised
                    pass
                raise
            finally:
                self.busy_since = inf

        if self._thread is None:
            return outcome_of(guarded)  # calls it now, and returns a finished future
        return self._thread.submit(guarded)

    def _why_not_again(self, since: Since) -> str:
        reader = self.reader()
        can_answer = type(reader).why_not_replayable is not SplitReader.why_not_replayable
        if not can_answer and self.acknowledges and since.was_committed:
            return ACKNOWLEDGED
        saved, later = _places_in(since.states), _places_in(since.later_states)
        read_since = [name for name, place in later.items() if place.sent > saved.get(name, _BEGINNING).sent]
        if not (read_since or (can_answer and saved)):
            return ""
        listed = self._list_names()
        if gone := sorted(set(read_since).difference(listed)):
            return f"the split {gone[0]!r} is gone"
        # The later positions show a split that has been cut back.
        for positions in (dict.fromkeys(read_since) | _open_positions(saved), _open_positions(later)):
            positions = {name: positions[name] for name in listed if name in positions}
            why: object = reader.why_not_replayable(positions) if positions else None
            if why:
                if not isinstance(why, str):
                    kind = type(reader).__name__
                    raise TypeError(f"{kind}.why_not_replayable must return a text or None, not {show(why)}")
                return why
        return ""

    def _list_names(self) -> list[str]:
        """Return the answer of the source's `splits`, checked. `kind` in the errors is the name of its class."""
        answer, kind = self._source.splits(), self._source.kind
        if isinstance(answer, str) or not isinstance(answer, Iterable):
            raise TypeError(f"{kind}.splits must return a list of names, not {show(answer)}")
        names: dict[str, None] = {}  # an ordered set
        for name in answer:
            if not isinstance(name, str):
                raise TypeError(f"{kind}.splits must return texts, not {show(name)}; use str(…) of it")
            if name in names:
                raise ValueError(f"{kind}.splits has returned {name!r} twice; give each split a name of its own")
            if len(names) == MAX_SPLITS:
                raise ValueError(f"{kind}.splits has returned more than {MAX_SPLITS:,} names; join small splits")
            names[name] = None
        return list(names)

    def reader(self) -> SplitReader:
        """Return the reader; a new one if there is none. Call this only in the reader's thread."""
        if self._reader is None:
            reader = self._source.reader()
            if not isinstance(reader, SplitReader):
                raise TypeError(f"{self._source.kind}.reader must return a sw.SplitReader, not {show(reader)}")
            self._reader = reader
            self._known_to_reader = set()
            self.acknowledges = type(reader).acknowledge is not SplitReader.acknowledge
            self.knows_backlogs = type(reader).backlogs is not SplitReader.backlogs
        return self._reader

    def _reader_with_splits(self) -> SplitReader:
        """Return the reader, after adding and removing splits so that it has those of `_positions`."""
        reader, positions = self.reader(), self._positions
        for name in sorted(self._known_to_reader - positions.keys()):
            self._known_to_reader.remove(name)
            reader.remove(name)
        for name, position in positions.items():
            if name not in self._known_to_reader:
                self._known_to_reader.add(name)
                reader.add(name, position)
        return reader

    def _count_totals(self) -> dict[str, int]:
        backlogs = self._reader_with_splits().backlogs()
        return {name: self._items_returned[name] + backlog for name, backlog in backlogs.items()}

    def _read(self, positions: Mapping[str, Any], wanted: list[str], limit: int, timeout: float) -> list[Chunk]:
        for name in self._positions.keys() - positions.keys():  # the splits that have finished
            del self._items_returned[name]
        self._positions = dict(positions)
        reader = self._reader_with_splits()
        with collecting_less_often() if self._was_last_read_large else nullcontext():
            answer = reader.read(wanted, limit, timeout) if wanted else ()
            chunks = self._checked_chunks(answer, type(reader).__name__)
        self._was_last_read_large = sum(len(chunk.items) for chunk in chunks) >= _LARGE_READ_ITEMS
        for chunk in chunks:
            self._items_returned[chunk.split] += len(chunk.items)
            if chunk.position is not None:
                self._positions[chunk.split] = chunk.position
        return chunks

    def _checked_chunks(self, answer: Iterable[Chunk], kind: str) -> list[Chunk]:
        """Return the answer of the reader's `read` as a list. `kind` is the name of the reader's class."""
        if isinstance(answer, Chunk) or not isinstance(answer, Iterable):
            raise TypeError(f"{kind}.read must yield chunks or return a list, not {show(answer)}")
        chunks: list[Chunk] = []
        size = 0
        for chunk in answer:
            if size > MOST_COLLECTED and not isinstance(answer, list | tuple):
                raise too_many(f"{kind}.read of {self._source.name}", "return after about `limit` items of each split")
            chunks.append(self._checked_chunk(chunk, kind))
            size += len(chunk.items) or 1  # empty chunks need memory too
        return chunks

    def _checked_chunk(self, chunk: Chunk, kind: str) -> Chunk:
        if not isinstance(chunk, Chunk) or not isinstance(chunk.items, list):
            raise TypeError(f"{kind}.read must give sw.Chunk(split, a list of items, position), not {show(chunk)}")
        if chunk.split not in self._known_to_reader:
            raise ValueError(f"{kind}.read has given a chunk of {show(chunk.split)}, which is not one of its splits")
        if chunk.position is None and chunk.items:
            raise ValueError(f"{kind}.read has given items of {chunk.split!r} without the position after them")
        return chunk._replace(items=chunk.items[:])  # the reader may fill its list again

    def _close(self) -> None:
        reader, self._reader = self._reader, None
        if reader is not None:
            reader.close()
