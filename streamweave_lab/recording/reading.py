"""Read the record: the history that the runs of a graph have left in its store. `sw.read_record` is here.

For each run the record has moments (snapshots of its Status), events and heartbeats, as entries in append-only files
called segments. A heartbeat is a RunEnd, whose `how` is "running" until the run ends. So a run whose last heartbeat
says "running" was killed, or is still alive. `read_record` tells these apart by the lease, the lock on the graph that a
live run holds in the store.

The record also has start notes: heartbeats of processes that have started since the last run, but have not begun a run
of their own.
"""

from __future__ import annotations

import os
import socket
from bisect import bisect_left, bisect_right
from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from contextlib import closing, suppress
from dataclasses import dataclass, replace
from functools import cached_property
from math import inf
from pathlib import Path

from streamweave_lab.errors import StateError, StoreHeldError
from streamweave_lab.helpers.showing import how_many, instant, show
from streamweave_lab.recording.entries import (
    EVENT,
    MOMENT,
    ROUTINE,
    VERSION,
    RecordEntry,
    Segment,
    last_heartbeat,
    last_memory,
    read_entries,
    segments_in,
    unpack_entries,
)
from streamweave_lab.recording.moments import history_of, with_history
from streamweave_lab.recording.points import Point, points_in
from streamweave_lab.recording.recorder import IDLE_SECONDS
from streamweave_lab.recording.starts import starts_in
from streamweave_lab.recording.writer import wait_for_last_writes
from streamweave_lab.state.file_errors import store_error
from streamweave_lab.state.find_store import as_store
from streamweave_lab.state.lease import is_recent, process_identity
from streamweave_lab.state.record_storage import RecordStorage, record_storage_of
from streamweave_lab.state.store import Store
from streamweave_lab.status.document import MAX_EVENTS, ROUTINE_EVENTS, EventStatus, Status
from streamweave_lab.status.incidents.incident import IncidentStatus
from streamweave_lab.status.run_end import RunEnd, as_killed

_READ_ATTEMPTS = 3
_LATE_MOMENTS = 5
_IMPORT_SECONDS = 10.0
"""For so long after its start note, a process on another machine counts as alive without a lease. It is importing."""
_NO_RECORD = "a run keeps one in its store, unless it was started with record=False or was of an earlier release"


class SeveralGraphsError(StateError):
    """A store has the records of several graphs, and none was chosen. `names` lists them, for a message."""

    def __init__(self, storage: RecordStorage, names: str) -> None:
        self.names = names
        super().__init__(f"{storage} has the records of several graphs; choose one of {names} with graph=")


class RecordedRun:
    """One run in a record. `end` says how it ended. Its events and moments are decoded when they are asked for."""

    def __init__(self, entries: Sequence[RecordEntry], end: RunEnd) -> None:
        self.end = end
        self._entries = entries
        self._moments = [entry for entry in entries if entry.kind == MOMENT]

    def __repr__(self) -> str:
        started = "" if self.end.started_at is None else f" of {instant(int(self.end.started_at))}"
        return f"run {self.end.number}{started} {self.end.sentence}"

    @cached_property
    def events(self) -> tuple[EventStatus, ...]:
        """Its events, oldest first. Frequent ones, such as checkpoints, are thinned to one every few seconds."""
        # None for an entry that cannot be read.
        found = (entry.value(EventStatus) for entry in self._entries if entry.kind in (EVENT, ROUTINE))
        return tuple(sorted(filter(None, found), key=lambda event: event.at))

    @property
    def times(self) -> list[float]:
        """The wall times of its moments, oldest first. Idle times have none, and old times have fewer."""
        return [entry.at for entry in self._moments]

    def moment(self, index: int) -> Status | None:
        """Return the Status at `times[index]` without its events; None if this release cannot read it."""
        return self._moments[index].value(Status)

    def _mentions(self, index: int, word: str) -> bool:
        """Return whether a word of letters and digits stands anywhere in the moment at `times[index]`."""
        return word.encode(errors="replace") in self._moments[index].text()

    def _status_at(self, index: int) -> Status | None:
        """Return the Status at `times[index]` with its events and checkpoints; None if it cannot be read."""
        return next(map(self._with_checkpoints, self._with_events([index])), None)

    def _points(self) -> list[Point]:
        """Return its main figures over time, oldest first. A release before 0.6 has recorded none."""
        return sorted(points_in(self._entries))

    def _continued_by(self, recent: RecordedRun) -> RecordedRun:
        """Return it with the entries of the same run that are newer than its last moment."""
        last = self._moments[-1].at if self._moments else -inf
        newer = (entry for entry in recent._entries if entry.at > last)
        return RecordedRun([*dict.fromkeys([*self._entries, *newer])], recent.end)

    def moments(
        self, since: float | None = None, until: float | None = None, at_most: int | None = None
    ) -> Iterator[Status]:
        """Yield its Status over time, oldest first, between two wall times. `at_most` thins them evenly."""
        return self._with_events(_choose_indices(self.times, since, until, at_most))

    def last_status(self) -> Status | None:
        """Return its last Status that can be read, with the last events. That of a killed run still says "running"."""
        for index in reversed(range(len(self._moments))):
            if status := self.moment(index):
                return self._with_checkpoints(status).model_copy(update={"events": _events_for_status(self.events)})
        return None

    def _with_checkpoints(self, status: Status) -> Status:
        """Add the earlier checkpoints, from the first moment that has the newest."""
        newest = history_of(status)
        if len(newest) == 1:
            first = bisect_left(self.times, newest[0].at)
            # A Status takes time to make, and workers answer late.
            for entry in self._moments[max(0, first - 1) : first + _LATE_MOMENTS]:
                if (earlier := entry.value(Status)) and history_of(earlier)[:1] == newest:
                    return with_history(status, history_of(earlier))
        return status

    def _with_events(self, indices: Iterable[int]) -> Iterator[Status]:
        """Yield the moments at these indices, each with the events that had happened by then."""
        for status in filter(None, map(self.moment, indices)):
            events = self.events
            if status.ended_at is None:  # the final Status gets all events
                events = events[: bisect_right(events, status.taken_at, key=lambda event: event.at)]
            yield status.model_copy(update={"events": _events_for_status(events)})


@dataclass(frozen=True, repr=False)
class Record:
    """The recorded runs of a graph, oldest first, as they were when `read_record` read them."""

    graph: str
    where: str
    """The place of the record, for messages."""
    runs: tuple[RecordedRun, ...]
    problems: tuple[str, ...] = ()
    """A sentence for each kind of damage. All that could be read is in `runs`."""
    starts: tuple[RunEnd, ...] = ()
    """The processes of `streamweave-lab run` since the last run, whose own runs have not begun. Oldest first.

    The command logs `run.starting` and leaves such a note before it loads anything, if the store has a record. So a
    process that was killed while starting is here, and a start that was refused (`run.refused`). The notes go when a
    run begins. A program that calls `graph.start()` itself leaves none.
    """

    def __repr__(self) -> str:
        head = f"{self.graph}: {how_many(len(self.runs), 'recorded run')}"
        starts = (f"a later start {start.sentence}" for start in self.starts)
        return "\n  ".join([head, *map(repr, self.runs), *starts, *self.problems])

    @property
    def ends(self) -> tuple[RunEnd, ...]:
        """How each run and each later start ended, oldest first."""
        return (*(run.end for run in self.runs), *self.starts)

    @property
    def incidents(self) -> tuple[IncidentStatus, ...]:
        """The incidents of all runs, newest first. Only a run that is alive has open ones."""
        for run in reversed(self.runs):
            if memory := last_memory(run._entries):
                return memory.closed(None if run.end.how == "running" else run.end.heard_at).incidents
        return ()

    def moments(
        self, since: float | None = None, until: float | None = None, at_most: int | None = None
    ) -> Iterator[Status]:
        """Yield the Status of all runs over time, oldest first, between two wall times. `at_most` thins them evenly."""
        chosen = _choose_indices([at for run in self.runs for at in run.times], since, until, at_most)
        first = 0
        for run in self.runs:  # `chosen` counts through all runs, and this run's moments begin at `first`
            count = len(run.times)
            yield from run._with_events([i - first for i in chosen if first <= i < first + count])
            first += count


def _choose_indices(times: Sequence[float], since: float | None, until: float | None, at_most: int | None) -> list[int]:
    """Return the indices of the times in a span: at most so many, spread evenly, with the first and the last."""
    if at_most is not None and at_most < 1:
        raise ValueError(f"at_most={at_most}: ask for at least 1 moment")
    within = [i for i, at in enumerate(times) if (since is None or at >= since) and (until is None or at <= until)]
    if at_most is None or len(within) <= at_most:
        return within
    first = times[within[0]]
    last = times[within[-1]]
    # Take evenly spaced times, and for each the first index at or after it.
    wanted = (first + (last - first) * step / (at_most - 1) for step in range(at_most - 1))
    chosen = {within[min(bisect_left(within, at, key=times.__getitem__), len(within) - 1)] for at in wanted}
    return sorted(chosen | {within[-1]})


def _events_for_status(events: Sequence[EventStatus]) -> tuple[EventStatus, ...]:
    """Return the events that a live Status would list after these had happened, the newest first.

    A Status has a limited number of events, and only a few of each frequent sort for each node.
    """
    newest: list[EventStatus] = []
    counts: Counter[tuple[str, str | None]] = Counter()
    for event in reversed(events[-10 * MAX_EVENTS :]):  # look further back, because frequent ones are skipped
        counts[event.event, event.node] += 1
        if counts[event.event, event.node] <= ROUTINE_EVENTS.get(event.event, MAX_EVENTS):
            newest.append(event)
    return tuple(newest[:MAX_EVENTS])


# --- From a store ---


def index_of_run(run: object, record: Record) -> int:
    """Return the index in `record.runs` of a run, which is given by its number or counted back from -1.

    None stands for the newest run that has a readable Status. Raises: ValueError.
    """
    numbers = [each.end.number for each in record.runs]
    if run is None:
        readable = (i for i in reversed(range(len(numbers))) if record.runs[i].last_status())
        return next(readable, len(numbers) - 1)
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

    A record keeps the newest 200 runs, and of a crash loop the first 3 and the last 20. An idle run writes only a sign
    of life once a minute, and a graph with many hundreds of nodes may fall more than 5 s behind. If the machine fails,
    the record may lose what was not yet on the disk. Damage costs only the entries that it hits.

    `streamweave-lab run` leaves a note before it loads anything, so `starts` has the processes that were killed while
    starting, or refused. A program that calls `graph.start()` itself leaves none.

    On workers, the process that started the run keeps the record, so memory and signals are those of that process.
    `run_to_end()` records real times; to stay repeatable, it mentions the run before only if that ended badly.

    Each recorded moment has its latencies, data ages, state sizes, limits, memory and findings. Histograms keep only
    their median and 99th percentile. Most moments have only the newest checkpoint, but `last_status()` has the last 20.
    The record also contains failed items and samples. It stays when a run starts from scratch or from a savepoint.

    A full record is thinned. It keeps the first moment of each incident, the one after each edit, and the peaks.

    Recording has these limits:

    - A record that cannot be written never harms the run, which reports `record.failed` once and keeps trying. The last
      20 MB of a disk are left for checkpoints.
    - A store that hangs delays the first item by at most 1 s, and the end by 2 s.
    - A call that lets no other thread run, such as an endless regular expression, stops the recording. The run then
      seems to have been killed when that call began.
    - There is no record with `record=False`, `--record off`, `run_to_end(shards=…)` or `sw.testing`. Your own store
      keeps a record only if it has a method `record_shelf()`.

    Raises: StateError if there is no record, or if it cannot be read now.
    """
    if isinstance(store, str | os.PathLike):
        with closing(_store_at(os.fspath(store))) as opened:
            return read_record(opened, graph)
    if not isinstance(store, Store):
        raise TypeError(f"a record is read from a store, or from its path or URL, not from {show(store)}")
    if (storage := record_storage_of(store)) is None:
        raise StateError(f"{show(store)} keeps no record; a SQLite file, a folder and PostgreSQL do")
    wait_for_last_writes()  # of runs in this process that have just ended
    try:
        with closing(storage):
            record = read_from_storage(storage, graph)
    except OSError as error:
        raise store_error(storage, "read", error) from error
    return _mark_live_processes(record, store)


def _mark_live_processes(record: Record, store: Store) -> Record:
    """Change "killed" back to "running" for the newest start and the newest run, if their processes are alive."""
    last = record.runs[-1]
    held = holder_of(store, record.graph) if record.starts else None
    if record.starts and _is_still_starting(start := record.starts[-1], held):
        record = replace(record, starts=(*record.starts[:-1], replace(start, how="running")))
        if held is not None and held.holder == start.process:
            return record  # the lease is that start's, so the last run is over
    if last.end.how == "killed" and _is_alive(store, record.graph, last.end):
        last.end = replace(last.end, how="running")
        return replace(record, starts=())  # while it is alive, later starts were only second copies of the service
    return record


def read_from_storage(storage: RecordStorage, graph: str | None) -> Record:
    """Return the record in a record storage. Runs that have not said how they ended count as killed.

    Raises: StateError, and the errors of the storage.
    """
    segments = _read_segments(storage, graph)
    entries: dict[int, dict[RecordEntry, None]] = {}  # by run; ordered sets, because a crash may leave an entry twice
    damaged = 0
    for segment, data in segments.items():
        intact, damaged_here = unpack_entries(data)
        damaged += damaged_here
        entries.setdefault(segment.run, {}).update(dict.fromkeys(intact))
    runs = [_make_run(number, list(found)) for number, found in entries.items() if found]
    problems = [f"{how_many(damaged, 'byte')} of the record are torn or damaged"] if damaged else []
    if any(segment.version != VERSION for segment in segments):
        problems.append("a newer release of streamweave_lab has written a part of the record; read it with that")
    if not runs:
        raise StateError(f"the record in {storage} cannot be read: {'; '.join(problems) or 'it is empty'}")
    recorded_names = (run.end.graph for run in runs if run.end.graph)
    file_name = next(iter(segments)).key  # the graph's name as it is written in file names
    name = graph or next(recorded_names, file_name)
    since = runs[-1].end.heard_at or 0.0  # when the last run ended, or last wrote
    starts = (as_killed(start) for start in starts_in(storage, name).values() if (start.started_at or 0.0) > since)
    return Record(name, str(storage), tuple(runs), tuple(problems), tuple(starts))


def _read_segments(storage: RecordStorage, graph: str | None) -> dict[Segment, bytes]:
    """Return the segments of one graph, oldest first. Those of a newer format are empty. Raises: StateError."""
    read: dict[Segment, bytes | None] = {}
    for _ in range(_READ_ATTEMPTS):  # the writer may thin segments meanwhile, which gives them other names
        segments = _list_segments(storage, graph)
        for segment in segments:
            if read.get(segment) is None:  # not read yet, or it was gone at the last attempt
                read[segment] = storage.read(segment.name) if segment.version == VERSION else b""
        if all(read[segment] is not None for segment in segments):
            break
    return {segment: read[segment] or b"" for segment in segments}


def _list_segments(storage: RecordStorage, graph: str | None) -> list[Segment]:
    """Return the segments of `graph`, or of the only graph. Raises: StateError naming the graphs that there are."""
    sizes = storage.sizes()
    segments = list(segments_in(sizes, graph))
    if len({segment.key for segment in segments}) == 1:  # a segment's key names its graph
        return segments
    newest = {segment.key: segment for segment in segments_in(sizes)}
    names = ", ".join(repr(_read_graph_name(storage, segment)) for segment in newest.values())
    if not names:
        raise StateError(f"there is no record in {storage}: check the path of the store; {_NO_RECORD}")
    if graph is None:
        raise SeveralGraphsError(storage, names)
    raise StateError(f"{storage} has no record of graph {graph!r}; it has {names}")


def _read_graph_name(storage: RecordStorage, segment: Segment) -> str:
    """Return the graph's name from a heartbeat in the segment, or else its form in the file name."""
    end = last_heartbeat(read_entries(storage, segment.name))
    return end.graph if end else segment.key


def _make_run(number: int, entries: Sequence[RecordEntry]) -> RecordedRun:
    end = last_heartbeat(entries) or RunEnd("unknown", number=number, heard_at=entries[-1].at)
    return RecordedRun(entries, as_killed(end))


def holder_of(store: Store, graph: str) -> StoreHeldError | None:
    """Return the error that names who has the lease; None if nobody has it, or the store cannot say."""
    with suppress(AttributeError, OSError, StateError):
        held: StoreHeldError | None = store.held(graph)  # type: ignore[attr-defined]  # only our stores have it
        return held
    return None


def _is_still_starting(start: RunEnd, held: StoreHeldError | None) -> bool:
    """Return whether a process that has not said how its start ended is alive. At first it has no lease."""
    host, _, pid = start.process.rpartition(":")
    if start.how != "killed":  # it has said how it ended
        return False
    if held is not None:
        return True
    if host == socket.gethostname() and process_identity(os.getpid()):  # this system can look up processes
        return bool(process_identity(int(pid)))
    return is_recent(start.heard_at or 0.0, _IMPORT_SECONDS)


def _is_alive(store: Store, graph: str, end: RunEnd) -> bool:
    """Return whether a run that has not said how it ended is alive: it wrote lately, and the lease is held."""
    if not is_recent(end.heard_at or 0.0, 3 * IDLE_SECONDS):  # even an idle run has missed heartbeats then
        return False
    with suppress(AttributeError, OSError, StateError):  # a user's own store cannot be asked
        return store.held(graph) is not None  # type: ignore[attr-defined]  # only our stores have it
    # `silent_seconds` is how soon the run had promised its next heartbeat.
    return is_recent(end.heard_at or 0.0, 2 * end.silent_seconds)


def _store_at(place: str) -> Store:
    """Return the store at a path or URL. The record of a SQLite file lies beside it, and may outlive it."""
    from streamweave_lab.state.stores.sqlite import SqliteStore

    if place and "://" not in place and not (path := Path(place).expanduser()).exists():
        gone = SqliteStore(path)
        if Path(str(gone.record_shelf())).is_dir():  # the folder of its record
            return gone
    return as_store(place, must_exist=True)
