"""ReaderCalls: makes the calls of a user's SplitReader in one thread, and checks its answers."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterable, Mapping
from concurrent.futures import Future
from contextlib import nullcontext, suppress
from functools import partial
from math import inf
from typing import TYPE_CHECKING, Any, TypeVar

from streamweave_lab.clock import SYSTEM_CLOCK
from streamweave_lab.connector_base.own_thread import OwnThread
from streamweave_lab.connector_base.splits.reader import Chunk, SplitReader
from streamweave_lab.errors import user_failure
from streamweave_lab.graph.items.gc_pacing import collecting_less_often
from streamweave_lab.showing import show
from streamweave_lab.threads import outcome_of

if TYPE_CHECKING:
    from streamweave_lab.connector_base.splits.source import SplitSource

T = TypeVar("T")

MOST_SPLITS = 10_000
"""How many splits a source may list. A checkpoint has the positions of all of them."""
_MANY_ITEMS = 256


class ReaderCalls:
    """The reader is made when it is first needed, and again after an error. `is_direct` makes the calls at once."""

    def __init__(self, source: SplitSource[Any], *, is_direct: bool) -> None:
        self._source = source
        self._thread = None if is_direct else OwnThread(f"splits of {source.name}")
        self._reader: SplitReader | None = None
        self._added: set[str] = set()
        self.acknowledges = False
        """Whether a reader was made, and defines `acknowledge`."""
        self.knows_backlogs = False
        """Whether a reader was made, and defines `backlogs`."""
        self.busy_since = inf
        """When the call that is under way began."""
        self._positions: dict[str, Any] = {}
        """Where each split continues after the chunks that were returned."""
        self._returned = Counter[str]()
        self._is_busy = False
        """Whether the last read has returned many items."""

    def names(self) -> Future[list[str]]:
        """Ask for the names of all splits."""
        return self._call(self._names)

    def read(self, positions: Mapping[str, Any], wanted: list[str], limit: int, timeout: float) -> Future[list[Chunk]]:
        """Read the `wanted` splits. `positions` has all that the reader should know."""
        may_wait = self._thread is not None or self._source._lives_in_real_time
        return self._call(partial(self._read, positions, wanted, limit, timeout if may_wait else 0.0))

    def totals(self) -> Future[dict[str, int]]:
        """Ask how many items each split has: those that were read through these calls, and its backlog."""
        return self._call(self._totals)

    def acknowledge(self, positions: Mapping[str, Any]) -> Future[None]:
        """Pass the positions of a durable checkpoint on."""
        return self._call(lambda: self.reader().acknowledge(positions))

    def close(self) -> Future[None]:
        """Close the reader after the calls that are under way, and end the thread."""
        self.acknowledges = False
        closing = self._call(self._close)
        if self._thread is not None:
            self._thread.release()
        return closing

    def _call(self, call: Callable[[], T]) -> Future[T]:
        def guarded() -> T:
            self.busy_since = SYSTEM_CLOCK.now()
            try:
                return call()
            except BaseException:  # nobody knows how far the reader has come
                with suppress(*user_failure()):
                    self._close()
                raise
            finally:
                self.busy_since = inf

        return outcome_of(guarded) if self._thread is None else self._thread.submit(guarded)

    def _names(self) -> list[str]:
        found, kind = self._source.splits(), self._source.kind
        if isinstance(found, str) or not isinstance(found, Iterable):
            raise TypeError(f"{kind}.splits must return a list of names, not {show(found)}")
        names: dict[str, None] = {}
        for name in found:
            if not isinstance(name, str):
                raise TypeError(f"{kind}.splits must return texts, not {show(name)}; use str(…) of it")
            if name in names:
                raise ValueError(f"{kind}.splits has returned {name!r} twice; give each split a name of its own")
            if len(names) == MOST_SPLITS:
                raise ValueError(f"{kind}.splits has returned more than {MOST_SPLITS:,} names; join small splits")
            names[name] = None
        return list(names)

    def reader(self) -> SplitReader:
        """Return the reader; a new one if there is none. Only in its thread."""
        if self._reader is None:
            reader = self._source.reader()
            if not isinstance(reader, SplitReader):
                raise TypeError(f"{self._source.kind}.reader must return a sw.SplitReader, not {show(reader)}")
            self._reader, self._added = reader, set()
            self.acknowledges = type(reader).acknowledge is not SplitReader.acknowledge
            self.knows_backlogs = type(reader).backlogs is not SplitReader.backlogs
        return self._reader

    def _reading(self) -> SplitReader:
        """Return the reader, once it knows the splits."""
        reader, positions = self.reader(), self._positions
        for name in sorted(self._added - positions.keys()):
            self._added.remove(name)
            reader.remove(name)
        for name, position in positions.items():
            if name not in self._added:
                self._added.add(name)
                reader.add(name, position)
        return reader

    def _totals(self) -> dict[str, int]:
        return {name: self._returned[name] + backlog for name, backlog in self._reading().backlogs().items()}

    def _read(self, positions: Mapping[str, Any], wanted: list[str], limit: int, timeout: float) -> list[Chunk]:
        for name in self._positions.keys() - positions.keys():
            del self._returned[name]
        self._positions = dict(positions)
        reader = self._reading()
        with collecting_less_often() if self._is_busy else nullcontext():
            chunks = self._chunks_of(reader.read(wanted, limit, timeout) if wanted else (), type(reader).__name__)
        self._is_busy = sum(len(chunk.items) for chunk in chunks) >= _MANY_ITEMS
        for chunk in chunks:
            self._returned[chunk.split] += len(chunk.items)
            if chunk.position is not None:
                self._positions[chunk.split] = chunk.position
        return chunks

    def _chunks_of(self, answer: Iterable[Chunk], kind: str) -> list[Chunk]:
        if isinstance(answer, Chunk) or not isinstance(answer, Iterable):
            raise TypeError(f"{kind}.read must yield chunks or return a list, not {show(answer)}")
        return [self._checked(chunk, kind) for chunk in answer]

    def _checked(self, chunk: Chunk, kind: str) -> Chunk:
        if not isinstance(chunk, Chunk) or not isinstance(chunk.items, list):
            raise TypeError(f"{kind}.read must give sw.Chunk(split, a list of items, position), not {show(chunk)}")
        if chunk.split not in self._added:
            raise ValueError(f"{kind}.read has given a chunk of {show(chunk.split)}, which is not one of its splits")
        if chunk.position is None and chunk.items:
            raise ValueError(f"{kind}.read has given items of {chunk.split!r} without the position after them")
        return chunk._replace(items=chunk.items[:])  # the reader may fill its list again

    def _close(self) -> None:
        reader, self._reader = self._reader, None
        if reader is not None:
            reader.close()
