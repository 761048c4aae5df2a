"""Destinations in memory that note their calls and fail on request, and a run that a test moves step by step."""

from collections import defaultdict, deque
from concurrent.futures import Future

import pytest

import streamweave_lab as sw
from streamweave_lab.connector_base.destination import Pending
from streamweave_lab.connector_base.driver import common
from streamweave_lab.connector_base.undoable import Undoable
from streamweave_lab.helpers.threads import outcome_of
from streamweave_lab.state.committing import CommitLink
from streamweave_lab.state.outages import Outage
from streamweave_lab.testing import Drive

START = 100.0
"""The time at which each test begins."""


class ThreadByHand:
    """Stands for the sink's thread. It makes a call at `step`, or when somebody waits for that call."""

    is_inside = False

    def __init__(self, name):
        self.calls, self.is_released = deque(), False

    def submit(self, call):
        self.calls.append((call, future := _Awaited(self)))
        return future

    def step(self):
        if ThreadByHand.is_inside:
            pytest.fail("the sink's thread waits for itself")
        call, future = self.calls.popleft()
        ThreadByHand.is_inside = True
        try:
            outcome_of(call, future)
        finally:
            ThreadByHand.is_inside = False

    def release(self):
        self.is_released = True


class _Awaited(Future):
    def __init__(self, thread):
        super().__init__()
        self.thread = thread

    def exception(self):
        while not self.done():
            self.thread.step()
        return super().exception()

    def result(self):
        self.exception()
        return super().result()


class Noting:
    """What both kinds of destination have."""

    def __init__(self):
        self.calls = []
        """The name of each call; in capitals if the sink's thread has made it."""
        self.writes = []
        """The `Pending` of each write that has succeeded."""
        self.refuses, self.warnings, self.seconds_per_row = set(), [], 0.0
        self._next = defaultdict(deque)

    def at_next(self, call, *happenings):
        """Give each of the next calls with this name an error to raise, or a function to call."""
        self._next[call] += happenings
        return self

    @property
    def written(self):
        """The rows of each write that had some."""
        return [list(pending.rows) for pending in self.writes if pending.rows]

    def note(self, call):
        self.calls.append(call.upper() if ThreadByHand.is_inside else call)
        if self._next[call]:
            happening = self._next[call].popleft()
            if isinstance(happening, BaseException):
                raise happening
            happening()

    def store(self, pending):
        clock = common.SYSTEM_CLOCK
        clock.move_to(clock.now() + self.seconds_per_row * len(pending.rows))
        self.writes.append(pending._replace(rows=list(pending.rows)))
        refused = {number: ValueError(row) for number, row in reversed(pending.since(0)) if row in self.refuses}
        return sw.Written(refused, self.warnings)

    def close(self):
        self.note("close")


class Plain(Noting):
    """A destination whose rows are its items in capitals."""

    def __init__(self):
        super().__init__()
        self.bad_items = {}
        """The error that `row` raises, by item."""

    def row(self, item):
        if item in self.bad_items:
            raise self.bad_items[item]
        return item.upper()

    def check(self):
        self.note("check")

    def write(self, pending):
        self.note("write")
        return self.store(pending)


class Ending(Plain):
    """Wants to know of its last write, and places rows by their numbers."""

    def end(self):
        self.note("end")

    def layout(self, pending):
        return f"up to {pending.end}"


class Journal(Noting, Undoable):
    """An Undoable. Its mark is the number of its writes."""

    def __init__(self, *, is_quick=True, later_rows=0):
        super().__init__()
        self.is_quick, self.later_rows = is_quick, later_rows
        self.destination, self.chores = Ending(), 0

    def check(self, mark):
        self.checked = mark
        self.note("check")

    def begin(self):
        self.note("begin")

    def go_back(self, mark, *, keep):
        self.went_back = mark, keep
        self.note("go_back")
        return self.later_rows

    def take_back(self, given_up):
        raise NotImplementedError

    def append(self, pending, is_wanted):
        self.note("append")
        if not is_wanted():
            return sw.Written()
        if not self.is_quick:
            self.note("commit")
        return self.store(pending)

    def mark(self):
        return {"writes": len(self.writes)}

    def sync(self):
        self.note("sync")

    def finish(self):
        self.note("finish")

    def look(self):
        self.due = None
        self.note("look")

    def add_chore(self):
        self.chores += 1

    def next_chore(self):
        if not self.chores:
            return None
        self.chores -= 1
        return lambda: self.note("chore")

    def may_pass(self, error):
        return isinstance(error, BlockingIOError)


class BuiltIn(sw.DestinationSink):
    """The base of sinks that override private names, which only those of the package can."""

    __module__ = sw.DestinationSink.__module__


class SinkTo(BuiltIn):
    def __init__(self, target, *, is_real_time):
        super().__init__("sink")
        self.target, self.is_real_time = target, is_real_time

    def opened(self):
        self.clock.move_to(START)
        if self.is_real_time:
            self.clock = common.SYSTEM_CLOCK
        super().opened()

    def destination(self):
        return getattr(self.target, "destination", self.target)

    def _undoable(self, destination):
        return self.target if isinstance(self.target, Journal) else None


def standalone(target, *, on_shard=False):
    """Return a sink outside a run. On a shard, it writes after commits."""
    sink = SinkTo(target, is_real_time=True)
    return Drive(sink.on_epoch(0, 1) if on_shard else sink)


def numbered_rows(first, *rows, begun=True):
    """Return the state of the writer "w" with these unwritten rows."""
    return Pending("w", begun, first, list(rows), None)._asdict()


class Run(Drive):
    """A sink in a run that has not started. With a `store`, it writes after commits. `traits` are set on the sink."""

    def __init__(self, target, state=None, *, real_time=True, store=False, **traits):
        self.target, self.asked, self.is_woken = target, 0, False
        sink = SinkTo(target, is_real_time=real_time)
        vars(sink).update(traits)
        sink._link = CommitLink(
            self._ask, self._wake, Outage("sink", "sink", repr, self.tell), store, 1.0, lambda _: None
        )
        super().__init__(sink)
        if state is not None:
            self.node.restore(state)
        self.driver = self.node._driver
        self.thread = self.driver._thread

    def _ask(self):
        self.asked += 1

    def _wake(self):
        self.is_woken = True

    def start(self):
        """Start the sink as the engine does, and forget the calls that this has made."""
        self.driver.check()
        if self.driver.is_resumed:
            self.driver.go_back(())
        else:
            self.driver.begin()
        self.wait().target.calls.clear()
        return self

    def wait(self, seconds=0.0):
        """Let the thread work, and wake the sink when it has asked for that, until these seconds have passed."""
        clock = self.node.clock
        end = clock.now() + seconds
        for _ in range(500):
            if self.is_woken:
                self.is_woken = False
                self.node.woken(clock.now())
            elif self.thread.calls:
                self.thread.step()
            elif self.alarms and self.alarms[0] <= end:
                clock.move_to(self.alarms.pop(0))
                self.node.woken(clock.now())
            else:
                clock.move_to(end)
                return self
        pytest.fail("the sink does not come to rest")

    def commit(self):
        self.node.committed(self.node.snapshot())
        return self.wait()

    def restart(self):
        """Restart the sink as supervision does, which forgets its timers."""
        state = self.node.restart_from(None)
        self.node.closed()
        self.alarms.clear()
        self.node.opened()
        self.node.restore(state)
        return self

    @property
    def rejected(self):
        return [(failure.item, failure.time) for failure in self.failures]

    @property
    def told(self):
        return [event for event, _, _ in self.events]
