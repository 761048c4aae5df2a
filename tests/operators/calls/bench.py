"""A Call in a bare core, where a test decides when items, watermarks and barriers come. Time is virtual."""

import asyncio

import pytest

import streamweave_lab as sw
from streamweave_lab.engine.core.interfaces import BarrierMet, Reported, RunFailed
from streamweave_lab.engine.core.opening import open_nodes
from streamweave_lab.engine.core.runners.calls import runner
from streamweave_lab.engine.core.turns import Core
from streamweave_lab.engine.starting.virtual_time import VirtualLoop
from streamweave_lab.graph.batch import Watermark

AHEAD, FOR_A_BARRIER = 5, 12
"""In the place of the 1,000 and the 100,000 items that a Call may take in beyond its calls."""
_MOMENT = 2**-12  # sums of it are exact


@pytest.fixture
def bench(monkeypatch):
    """Give a function that makes a `Bench`."""

    def make(*arguments, **options):
        made.append(Bench(*arguments, **options))
        return made[-1]

    made = []
    monkeypatch.setattr(runner, "_MOST_AHEAD", AHEAD)
    monkeypatch.setattr(runner, "_MOST_FOR_A_BARRIER", FOR_A_BARRIER)
    yield make
    for each in made:
        each.close()


class Silent(sw.Source):
    def poll(self, limit):
        return sw.Wait(1e6)


class Replayable(Silent):
    def seek(self, position):
        pass


class Bench:
    """Runs `sources >> call >> out`. Each method returns when nothing more happens without time passing.

    `script` has the outcomes of the first attempts of an item or batch, by its text: seconds, an error, or both. Any
    other call takes `seconds`, and returns its argument. `engine` sets attributes of the core.
    """

    occupied = 1

    def __init__(
        self, script=None, *, seconds=0, f=None, sources=(Silent,), engine=None, resume=None, later=None, **options
    ):
        self.script = {str(argument): [*outcomes] for argument, outcomes in (script or {}).items()}
        self.seconds, self.calls, self.times, self.facts, self.timers = seconds, [], [], [], []
        self.loop = VirtualLoop()
        self.do(self._open, f or self.ask, sources, engine or {}, resume, later, **options)

    def _open(self, f, sources, engine, resume, later, *, kind=sw.Call, supervise=None, settings=None, **options):
        has_error_port = options.pop("has_error_port", True)
        call = kind("call", f, **options)
        paths = [source(name) >> call for name, source in zip("abc", sources, strict=False)]
        paths += [call >> sw.Collect("out"), *[call.error >> sw.Collect("bad")] * has_error_port]
        graph = sw.Graph("job", *paths, supervise=supervise)
        graph.continues_counts = True  # as on a shard, so that snapshots say how many items were taken
        self.core = Core(graph, [*graph], self.loop.clock, self)
        vars(self.core).update({"needs_final_snapshots": True} | engine)
        self.runner = self.core.by_name["call"]
        if self.core.needs_final_snapshots:
            self.runner.let_stop()
        open_nodes(self.core, settings, resume and {"call": resume})
        if resume or later:
            self.runner.take_over_results(resume.marks if resume else {}, later)
        self.core.open_sources()

    async def ask(self, argument, *_):
        self.calls.append(argument)
        self.times.append(self.now)
        outcomes = self.script.get(str(argument))
        outcome = outcomes.pop(0) if outcomes else self.seconds
        for part in outcome if isinstance(outcome, tuple) else (outcome,):
            if isinstance(part, BaseException):
                raise part
            await asyncio.sleep(part)
        return argument

    # The host of the core

    def wake(self):
        self.loop.call_soon(self.take_turns)

    run_now = wake

    def call_at(self, when, callback):
        self.timers.append(self.loop.call_at(when, callback))
        return self.timers[-1]

    def take_turns(self):
        self.facts += self.core.take_turns(self.now, float("inf"))

    # What a test does

    def do(self, action, *arguments, then_wait=0, **options):
        async def act():
            action(*arguments, **options)
            await asyncio.sleep(then_wait + _MOMENT)

        self.loop.run_until_complete(act())
        return self

    def wait(self, seconds):
        return self.do(int, then_wait=seconds)

    def feed(self, items, source="a"):
        """Send items, and each float among them as a watermark."""

        def send():
            with self.core.between_turns():
                for item in items:
                    if isinstance(item, float):
                        sender.out_channels[0].put(Watermark(item))
                    else:
                        sender.send("out", [item], None)

        sender = self.core.by_name[source]
        return self.do(send)

    def end(self, source="a"):
        def send():
            with self.core.between_turns():
                self.core.by_name[source].inject(self.core.end_of_input())

        return self.do(send)

    def tune(self, **arguments):
        return self.do(self.runner.take_tuning, arguments)

    def checkpoint(self):
        """Begin a checkpoint. Return the snapshot of the Call if it passes at once, and else None."""
        self.do(self.core.send_barrier, snapshot=True)
        return self.saved()

    def suspend(self):
        """The same for a suspend."""
        self.do(self.core.end_sources, suspend=True)
        return self.core.final_snapshots.get("call")

    def close(self):
        self.do(self.core.halt)
        self.loop.close()

    # What it sees

    @property
    def now(self):
        return self.loop.time()

    @property
    def out(self):
        return self.core.by_name["out"].node.items

    @property
    def bad(self):
        return self.core.by_name["bad"].node.items

    @property
    def failures(self):
        return [fact.error for fact in self.facts if isinstance(fact, RunFailed)]

    def saved(self, node="call"):
        """Return a node's snapshot in the newest checkpoint; None while that is under way."""
        met = [fact for fact in self.facts if isinstance(fact, BarrierMet) and fact.epoch == self.core.awaited.epoch]
        return met[0].snapshots.get(node) if met else None

    def told(self, event):
        return [fact.message for fact in self.facts if isinstance(fact, Reported) and fact.event == event]


def unread(snapshot):
    """Return the items and watermarks that a snapshot has saved, by their source."""
    by_edge = snapshot.marks.get("unread", {})
    return {edge[0]: [each for entry in entries for each in _contents(entry)] for edge, entries in by_edge.items()}


def _contents(entry):
    if len(entry) > 1:
        return entry[0]
    return [] if entry == [None] else entry  # a source without event times says that it is idle


def numbers(results):
    """Return the numbers of the items to which kept results belong."""
    return [each[0] for each in results]
