"""A store, a source and a sink that write each call into one diary, and fail or act where a test has planned it."""

import asyncio
import errno
from collections import defaultdict, deque
from dataclasses import replace
from functools import wraps

import streamweave_lab as sw
from streamweave_lab.connector_base.destination import Written
from streamweave_lab.connector_base.undoable import Undoable
from streamweave_lab.engine.checkpoints.writer import CheckpointWriter
from streamweave_lab.engine.starting.start import open_shard
from streamweave_lab.errors import StateError, WentBackError
from streamweave_lab.state.file_errors import InUseError
from streamweave_lab.state.outages import NeverAnsweredError
from streamweave_lab.state.store import Info
from streamweave_lab.state.stores.database import PREDECESSORS
from streamweave_lab.testing.loop import run_virtual
from tests.engine.ticking import Ticking

BUILT_IN = "streamweave_lab.stand_in"
"""The `__module__` of a node that overrides private members. The package ignores those of a user's class."""


class Diary:
    """The calls so far, in their order."""

    def __init__(self):
        self.entries, self.plans, self.runs = [], defaultdict(deque), []

    def at(self, entry, *plans):
        """Plan the next calls of this name: an error is raised, a function is called, and None does nothing."""
        self.plans[entry] += plans

    def note(self, entry):
        self.entries.append(entry)
        plan = self.plans[entry].popleft() if self.plans[entry] else None
        if isinstance(plan, BaseException):
            raise plan
        if plan is not None:
            plan()

    def take(self, *words):
        """Return the new entries, or those that have one of the words, and forget all."""
        entries, self.entries = self.entries, []
        return [entry for entry in entries if not words or any(word in entry for word in words)]


diary = Diary()


def _with_diary(test, run):
    async def then_stop(**arguments):
        try:
            await test(**arguments)
        finally:
            for each in diary.runs:
                await each.stop()

    @wraps(test)
    def plain(**arguments):
        try:
            run(then_stop(**arguments))
        finally:
            diary.__init__()

    return plain


def in_virtual_time(test):
    """Run an async test with an empty diary, and stop its runs afterwards."""
    return _with_diary(test, run_virtual)


def in_real_time(test):
    return _with_diary(test, asyncio.run)


def locked():
    return InUseError("it is locked")


def full():
    error = StateError("it is full")
    error.__cause__ = OSError(errno.ENOSPC, "No space left on device")
    return error


def unknown():
    """Return the error of a server that has never answered."""
    error = NeverAnsweredError("it has never answered")
    error.__cause__ = locked()
    return error


def broken():
    return StateError("it is broken")


def info_of(checkpoint):
    return Info(checkpoint.id, checkpoint.taken_at, checkpoint.bytes, checkpoint.reason, checkpoint.epoch)


class Memory:
    """A store, and its lease. Like a database, it notices if it has lost what a checkpoint builds on."""

    is_lost = is_held = False

    def __init__(self):
        self.saved = []

    def write(self, checkpoint):
        diary.note(f"save {checkpoint.reason}" if checkpoint.graph == "g" else "keep")
        if PREDECESSORS.get() and not any(each.taken_at in PREDECESSORS.get() for each in self.saved):
            raise WentBackError("it went back")
        self.saved.append(replace(checkpoint, id=1 + max((each.id for each in self.saved), default=0)))
        return info_of(self.saved[-1])

    def latest(self, graph):
        return next((each for each in reversed(self.saved) if each.graph == graph), None)

    def read(self, graph, number):
        return next(each for each in self.saved if each.id == number)

    def list(self, graph):
        return tuple(info_of(each) for each in reversed(self.saved) if each.graph == graph)

    def hold(self, graph, alive=None):
        diary.note("lease")
        self.is_held = True
        return self

    def leave(self, *_):
        self.is_held = False

    def __enter__(self):
        return self

    __exit__ = leave

    def verify(self, *_):
        return ()

    prune = close = verify


class Log(CheckpointWriter):
    """A writer without a store, as a shard has."""

    lost = False
    predecessors = property(lambda _: {})
    cuts = ()

    def write(self, cut):
        diary.note(f"save {cut.reason}")
        self.cuts += (cut,)
        return Info(len(self.cuts), 0.0, 0, cut.reason)


class Feed(Ticking, sw.Committing):
    """A source of one item a second, which needs commits."""

    def __init__(self, end=1000):
        super().__init__("feed", range(end), time=float)

    def make_durable(self):
        diary.note("feed durable")

    def committed(self, state):
        diary.note("feed told")


class Journal(Undoable):
    """The destination of a `Table`."""

    def __init__(self, name, is_quick):
        self.name, self.is_quick = name, is_quick

    def check(self, mark=None):
        diary.note(f"{self.name} checks")

    def begin(self):
        diary.note(f"{self.name} begins")

    def go_back(self, mark, *, keep):
        diary.note(f"{self.name} goes back")
        return 0

    def sync(self):
        diary.note(f"{self.name} durable")

    def mark(self):
        return {"writer": "w"}

    def may_pass(self, error):
        return isinstance(error, InUseError)

    def row(self, item):
        return item

    def append(self, *_):
        return Written()

    write = take_back = close = append


class Table(sw.DestinationSink):
    """A sink that writes at once and can take rows back, so that it needs no commits."""

    __module__ = BUILT_IN
    _can_undo = True
    is_quick = True

    def destination(self):
        return Journal(self.name, self.is_quick)

    def _undoable(self, destination):
        return destination


def graph_of(source, *sinks, **options):
    return sw.Graph("g", *(source >> sink for sink in sinks or [sw.Count("n")]), **options)


def start(source, *sinks, redact=None, **options):
    diary.runs.append(graph_of(source, *sinks, **({"redact": redact} if redact else {})).start(**options))
    return diary.runs[-1]


def start_with(writer, graph, resume=None, *, gate=None, is_shard=False):
    """Start a run as a worker does, which chooses the writer and the state itself."""
    graph.cluster_run = 1 if is_shard else None
    diary.runs.append(open_shard(graph, None, writer, lambda: resume, gate=gate))
    return diary.runs[-1]


def events(run, prefix):
    """Return the events whose names begin so, the oldest first."""
    return [event for event in reversed(run.events) if event.event.startswith(prefix)]


def taking(seconds):
    """Return a plan by which a call takes so many virtual seconds."""
    clock = asyncio.get_running_loop().clock
    return lambda: clock.move_to(clock.now() + seconds)
