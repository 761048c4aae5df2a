"""Read a record: the runs of a graph in a store, how each ended, its events, and its moments."""

from __future__ import annotations

import os
import socket
from bisect import bisect_left
from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from contextlib import closing, suppress
from dataclasses import dataclass, replace
from functools import cached_property
from pathlib import Path

from streamweave_lab.errors import StateError
from streamweave_lab.recording.entries import (
    EVENT,
    MOMENT,
    ROUTINE,
    VERSION,
    Entry,
    Page,
    last_pulse,
    pages_in,
    unpacked,
)
from streamweave_lab.recording.recorder import IDLE_SECONDS, ROUTINE_EVENTS
from streamweave_lab.recording.starts import starts_in
from streamweave_lab.recording.writer import wait_for_last_writes
from streamweave_lab.showing import how_many, instant, show
from streamweave_lab.state.file_errors import error_text
from streamweave_lab.state.find_store import as_store
from streamweave_lab.state.lease import is_recent, process_identity
from streamweave_lab.state.record_storage import Shelf, shelf_of
from streamweave_lab.state.store import Store
from streamweave_lab.status.document import EventStatus, Status
from streamweave_lab.status.run_end import RunEnd

_EVENTS_IN_STATUS = 200
_TRIES = 3
_IMPORT_SECONDS = 10.0
"""For so long a process on another machine counts as alive after its start, although it has no lease."""
_NO_RECORD = "a run keeps one in its store, unless it was started with record=False or was of an earlier release"


class RecordedRun:
    """One run in a record. `end` says how it ended. Its events and moments are decoded when they are asked for."""

    def __init__(self, entries: Sequence[Entry], end: RunEnd) -> None:
        self.end = end
        self._entries = entries
        self._moments = [entry for entry in entries if entry.kind == MOMENT]

    def __repr__(self) -> str:
        started = "" if self.end.started_at is None else f" of {instant(int(self.end.started_at))}"
        return f"run {self.end.number}{started} {self.end.sentence}"

    @cached_property
    def events(self) -> tuple[EventStatus, ...]:
        """Its events, oldest first. Of those that may come every second, there is one for every few seconds."""
        found = (entry.value(EventStatus) for entry in self._entries if entry.kind in (EVENT, ROUTINE))
        return tuple(sorted(filter(None, found), key=lambda event: event.at))

    @property
    def times(self) -> list[float]:
        """The wall times of its moments, oldest first. Idle times have none, and old times have fewer."""
        return [entry.at for entry in self._moments]

    def moment(self, index: int) -> Status | None:
        """Return the Status at `times[index]` without its events; None if this release cannot read it."""
        return self._moments[index].value(Status)

    def moments(
        self, since: float | None = None, until: float | None = None, at_most: int | None = None
    ) -> Iterator[Status]:
        """Yield its Status over time, oldest first, between two wall times. `at_most` thins them evenly."""
        return self._with_events(_chosen(self.times, since, until, at_most))

    def last_status(self) -> Status | None:
        """Return its last Status that can be read, with the last events. That of a killed run still says "running"."""
        last = next(filter(None, map(self.moment, reversed(range(len(self._moments))))), None)
        return last and last.model_copy(update={"events": _newest(self.events)})

    def _with_events(self, indices: Iterable[int]) -> Iterator[Status]:
        for status in filter(None, map(self.moment, indices)):
            known = bisect_left(self.events, True, key=lambda event: event.at > status.taken_at)
            is_last = status.ended_at is not None
            yield status.model_copy(update={"events": _newest(self.events if is_last else self.events[:known])})


@dataclass(frozen=True, repr=False)
class Record:
    """The recorded runs of a graph, oldest first, as they were when `read_record` read them."""

    graph: str
    where: str
    runs: tuple[RecordedRun, ...]
    problems: tuple[str, ...] = ()
    """A sentence for each kind of damage. All that could be read is in `runs`."""
    starts: tuple[RunEnd, ...] = ()
    """The processes of `streamweave-lab run` since the last run, whose own runs have not begun. Oldest first."""

    def __repr__(self) -> str:
        head = f"{self.graph}: {how_many(len(self.runs), 'recorded run')}"
        starts = (f"a later start {start.sentence}" for start in self.starts)
        return "\n  ".join([head, *map(repr, self.runs), *starts, *self.problems])

    @property
    def ends(self) -> tuple[RunEnd, ...]:
        """How each run and each later start ended, oldest first."""
        return (*(run.end for run in self.runs), *self.starts)

    def moments(
        self, since: float | None = None, until: float | None = None, at_most: int | None = None
    ) -> Iterator[Status]:
        """Yield the Status of all runs over time; see `RecordedRun.moments`."""
        chosen, first = _chosen([at for run in self.runs for at in run.times], since, until, at_most), 0
        for run in self.runs:
            count = len(run.times)
            yield from run._with_events([i - first for i in chosen if first <= i < first + count])
            first += count


def _chosen(times: Sequence[float], since: float | None, until: float | None, at_most: int | None) -> list[int]:
    """Return the indices of the times in a span: at most so many, spread evenly, with the first and the last."""
    if at_most is not None and at_most < 1:
        raise ValueError(f"at_most={at_most}: ask for at least 1 moment")
    within = [i for i, at in enumerate(times) if (since is None or at >= since) and (until is None or at <= until)]
    if at_most is None or len(within) <= at_most:
        return within
    first, last = times[within[0]], times[within[-1]]
    wanted = (first + (last - first) * step / (at_most - 1) for step in range(at_most - 1))
    nearest = {within[min(bisect_left(within, at, key=times.__getitem__), len(within) - 1)] for at in wanted}
    return sorted(nearest | {within[-1]})


def _newest(events: Sequence[EventStatus]) -> tuple[EventStatus, ...]:
    """Return the events that a Status would have after these."""
    newest: list[EventStatus] = []
    counts: Counter[tuple[str, str | None]] = Counter()
    for event in reversed(events[-10 * _EVENTS_IN_STATUS :]):
        counts[event.event, event.node] += 1
        if counts[event.event, event.node] <= ROUTINE_EVENTS.get(event.event, _EVENTS_IN_STATUS):
            newest.append(event)
    return tuple(newest[:_EVENTS_IN_STATUS])


# --- From a store ---


def index_of_run(run: object, record: Record) -> int:
    """Return the index of a run, which is given by its number or counted back from -1. Raises: ValueError."""
    numbers = [each.end.number for each in record.runs]
    if run is None:
        return next((i for i in reversed(range(len(numbers))) if record.runs[i].last_status()), len(numbers) - 1)
    if type(run) is int and run in numbers:
        return numbers.index(run)
    if type(run) is int and -len(numbers) <= run < 0:
        return len(numbers) + run
    there = f"run {numbers[0]}" if len(numbers) == 1 else f"the runs {numbers[0]} to {numbers[-1]}"
    raise ValueError(f"run={show(run)}: the record has {there}; give a number, or count back from -1 for the newest")


def read_record(store: Store | str | os.PathLike[str], graph: str | None = None) -> Record:
    """Return what the runs of a graph have recorded in a store, which may also be given as its path or URL.

    `graph` is needed if several graphs use the store. This blocks. It takes no lease and changes nothing, so it also
    works while a run is alive. Of a damaged record it returns what can be read, and names the damage in `problems`.

    Raises: StateError if there is no record, or if it cannot be read now.
    """
    if isinstance(store, str | os.PathLike):
        with closing(_store_at(os.fspath(store))) as opened:
            return read_record(opened, graph)
    if not isinstance(store, Store):
        raise TypeError(f"a record is read from a store, or from its path or URL, not from {show(store)}")
    if (shelf := shelf_of(store)) is None:
        raise StateError(f"{show(store)} keeps no record; a SQLite file, a folder and PostgreSQL do")
    wait_for_last_writes()
    try:
        with closing(shelf):
            record = read_shelf(shelf, graph)
    except OSError as error:
        raise StateError(error_text(shelf, "read", error)) from error
    last = record.runs[-1]
    holder = holder_of(store, record.graph) if record.starts else None
    if record.starts and _still_starts(start := record.starts[-1], holder):
        record = replace(record, starts=(*record.starts[:-1], replace(start, how="running")))
        if _is_named(start, holder):
            return record
    if last.end.how == "killed" and _is_alive(store, record.graph, last.end):
        last.end = replace(last.end, how="running")
        return replace(record, starts=())  # those were second copies
    return record


def read_shelf(shelf: Shelf, graph: str | None) -> Record:
    """Return the record on a shelf. Runs that have not said how they ended count as killed. Raises: as the shelf."""
    pages = _read_pages(shelf, graph)
    entries: dict[int, dict[Entry, None]] = {}  # without those that are there twice
    damaged = 0
    for page, data in pages.items():
        intact, rest = unpacked(data)
        damaged += rest
        entries.setdefault(page.run, {}).update(dict.fromkeys(intact))
    runs = [_run_of(number, list(found)) for number, found in entries.items() if found]
    problems = [f"{how_many(damaged, 'byte')} of the record are torn or damaged"] if damaged else []
    if any(page.version != VERSION for page in pages):
        problems.append("a newer release of streamweave_lab has written a part of the record; read it with that")
    if not runs:
        raise StateError(f"the record in {shelf} cannot be read: {'; '.join(problems) or 'it is empty'}")
    name = graph or next((run.end.graph for run in runs if run.end.graph), next(iter(pages)).key)
    since = runs[-1].end.heard_at or 0.0
    starts = (_as_killed(start) for start in starts_in(shelf, name).values() if (start.started_at or 0.0) > since)
    return Record(name, str(shelf), tuple(runs), tuple(problems), tuple(starts))


def _read_pages(shelf: Shelf, graph: str | None) -> dict[Page, bytes]:
    """Return the pages of one graph, oldest first. Those of a newer format are empty. Raises: StateError."""
    read: dict[Page, bytes | None] = {}
    for _ in range(_TRIES):  # the writer may thin pages meanwhile, which gives them other names
        pages = _pages_of(shelf, graph)
        for page in pages:
            if read.get(page) is None:
                read[page] = shelf.read(page.name) if page.version == VERSION else b""
        if all(read[page] is not None for page in pages):
            break
    return {page: read[page] or b"" for page in pages}


def _pages_of(shelf: Shelf, graph: str | None) -> list[Page]:
    sizes = shelf.sizes()
    pages = list(pages_in(sizes, graph))
    if len({page.key for page in pages}) == 1:
        return pages
    newest = {page.key: page for page in pages_in(sizes)}
    ends = ((key, last_pulse(unpacked(shelf.read(page.name) or b"")[0])) for key, page in newest.items())
    names = ", ".join(repr(end.graph if end else key) for key, end in ends)
    if not names:
        raise StateError(f"there is no record in {shelf}: check the path of the store; {_NO_RECORD}")
    if graph is None:
        raise StateError(f"{shelf} has the records of several graphs; choose one of {names} with graph=")
    raise StateError(f"{shelf} has no record of graph {graph!r}; it has {names}")


def _run_of(number: int, entries: Sequence[Entry]) -> RecordedRun:
    end = last_pulse(entries) or RunEnd("unknown", number=number, heard_at=entries[-1].at)
    return RecordedRun(entries, _as_killed(end))


def _as_killed(end: RunEnd) -> RunEnd:
    return replace(end, how="killed") if end.how == "running" else end


def holder_of(store: Store, graph: str) -> str | None:
    """Return the sentence that names who has the lease; None if nobody has it, or the store cannot say."""
    with suppress(AttributeError, OSError, StateError):
        held = store.held(graph)  # type: ignore[attr-defined]  # only our stores have it
        return held and str(held)
    return None


def _is_named(end: RunEnd, holder: str | None) -> bool:
    host, _, pid = end.process.rpartition(":")
    return f"process {pid} on {host}," in (holder or "")


def _still_starts(start: RunEnd, holder: str | None) -> bool:
    """Return whether a process that has not said how its start ended is alive. At first it has no lease."""
    host, _, pid = start.process.rpartition(":")
    if start.how != "killed":
        return False
    if holder is not None:
        return True
    if host == socket.gethostname() and process_identity(os.getpid()):
        return bool(process_identity(int(pid)))
    return is_recent(start.heard_at or 0.0, _IMPORT_SECONDS)


def _is_alive(store: Store, graph: str, end: RunEnd) -> bool:
    """Return whether a run that has not said how it ended still works: it wrote lately, and has the lease."""
    if not is_recent(end.heard_at or 0.0, 3 * IDLE_SECONDS):
        return False
    with suppress(AttributeError, OSError, StateError):  # a user's own store cannot be asked
        return store.held(graph) is not None  # type: ignore[attr-defined]  # only our stores have it
    return is_recent(end.heard_at or 0.0, 2 * end.silent_seconds)


def _store_at(place: str) -> Store:
    """Return the store at a path or URL. The record of a SQLite file lies beside it, and may outlive it."""
    from streamweave_lab.state.stores.sqlite import SqliteStore

    if place and "://" not in place and not (path := Path(place).expanduser()).exists():
        gone = SqliteStore(path)
        if Path(str(gone.record_shelf())).is_dir():
            return gone
    return as_store(place, must_exist=True)
