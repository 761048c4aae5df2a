"""Check that a step or sink of your own keeps the promises on which the engine relies.

`check_logic` feeds the items to copies of the node through a `Drive`, which calls the node's hooks and records its
output. The first pass, with all items in one batch, is the reference. Further passes cut the items into random batches,
or interrupt the node and restore a new one from its snapshot, and must give the same output.

A script is the input of one pass: batches, and between them watermarks. A watermark promises that no item with an
earlier event time will follow, and moves the node's frontier, the event time up to which its input is complete.
`cuts` are the indexes after which a batch ends. `drive.sleep(0.0)` fires the node's timers that are due, as the engine
would between batches. `node.holds` is the number of items that a node has taken and not yet passed on.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import suppress
from copy import deepcopy
from itertools import groupby, pairwise, zip_longest
from math import inf
from operator import attrgetter
from random import Random
from typing import Any, NamedTuple

from streamweave_lab.config.model import Config
from streamweave_lab.engine.core.event_time.item_watermarks import needs_each_watermark
from streamweave_lab.engine.core.event_time.watermarks import Watermarker
from streamweave_lab.engine.core.snapshots.outer_state import watching_trial
from streamweave_lab.errors import ConfigError
from streamweave_lab.graph.batch import Batch
from streamweave_lab.graph.copying.containers import IMMUTABLE_TYPES
from streamweave_lab.graph.copying.first_values import throwaway_copy
from streamweave_lab.graph.fields.settings import defaults_of, problems_with, settings_of
from streamweave_lab.graph.node import Node
from streamweave_lab.helpers.durations import Duration, seconds_if_duration
from streamweave_lab.helpers.showing import show
from streamweave_lab.state.codec import codec
from streamweave_lab.testing.drive import Drive
from streamweave_lab.testing.equality import are_equal


def check_logic(
    node: Node,
    items: Sequence[Any],
    times: Sequence[float] | None = None,
    *,
    ports: Sequence[str] | None = None,
    config: Config | None = None,
    lag: Duration = 0.0,
    rounds: int = 30,
    seed: int = 0,
    in_order: bool = True,
    all_leave: bool = False,
) -> Drive:
    """Drive `node` by hand over `items`, and check what the engine relies on.

    - However the items are batched, the node sends the same items with the same event times, in the same order on each
      port (with `in_order=False`: in any order). It also rejects the same items, and the same ones are late.
    - The node can be interrupted anywhere, and a new one restored from its encoded `snapshot` continues as if nothing
      had happened. What `snapshot` returned does not change later, whether `make_durable` is called or not.
    - `holds` counts the items that the node keeps back: never more than came, the same after a restore, 0 at the end.
    - The node changes neither the items it was given, which other branches of a graph get too, nor those it has sent.
      It leaves the lists of its batches as they are.
    - It sends no item before the frontier that it has promised, except those that came behind the frontier, which keep
      their event time. It only rejects, or finds late, items that came.
    - With `all_leave` every item leaves exactly once, on any port.

    `times` are event times in seconds; the watermark is `lag` behind the newest, and where the node's
    `window_granularity` needs it. `ports` names the input port of each item; the default is "in". The check tries
    `rounds` ways to batch and interrupt, chosen by `seed`. The node's clock does not move.

    Returns: the Drive of the run without interruption, with everything in one batch. Raises: AssertionError that says
    which promise the node breaks.
    """
    lag = seconds_if_duration("check_logic", "lag", lag)
    if config is None and (problems := tuple(problems_with(node, defaults_of(settings_of(node))))):
        raise ConfigError(node.name, problems)  # else the node would refuse every item, and so pass all checks
    check = _NodeCheck(throwaway_copy(node), _rows(items, times, ports), config, lag, in_order)
    with watching_trial([node]):
        check.check_items_unchanged()
        reference = check.run_uninterrupted(cuts=[])
        if all_leave:
            check.check_all_leave(reference)
        random = Random(seed)  # noqa: S311 - not used for secrets
        for number in range(rounds):
            cuts = [*range(len(items))] if number == 0 else check.random_cuts(random)  # first, each item comes alone
            check.run_uninterrupted(cuts, like=reference)
            check.run_interrupted(cuts, random, reference.outcome)
        check.run_interrupted([], random, reference.outcome)  # without cuts
    return reference.drive


class _Row(NamedTuple):
    """One input item."""

    item: Any
    time: float
    """The event time; -inf if the items have none."""
    port: str


class _PortEntry(NamedTuple):
    """A batch for a port; or a watermark, if `port` is None."""

    port: str | None
    items: list[Any]
    times: list[float] | None
    watermark: float


_Outcome = dict[str, list[Any]]
"""The items that left a node: sent by port, rejected, and late. Each key has the words that name them in an error."""


def _outcome_of(*drives: Drive) -> _Outcome:
    """Return the joint output of drives that ran one after another. Each item is in a tuple with its event time."""
    sent: _Outcome = {}
    for drive in drives:
        for port, items in drive.out.items():
            sent.setdefault(f"sent on {port!r}", []).extend(zip(items, drive.times[port], strict=True))
    rejected = [(f.item, type(f.error).__name__, str(f.error), f.time) for d in drives for f in d.failures]
    late = [pair for d in drives for pair in zip(d.late_items, d.late_times, strict=True)]
    return {**sent, "rejected": rejected, "late": late}


class _Played(NamedTuple):
    """The result of a pass without interruption."""

    drive: Drive
    held: int
    """How many items the node held when all had come and no input had ended."""
    outcome: _Outcome


class _NodeCheck:
    """The passes over one node's input, and the comparisons between them."""

    def __init__(self, node: Node, rows: list[_Row], config: Config | None, lag: float, in_order: bool) -> None:
        self.node = node
        self.rows = rows
        self.config = config
        self.lag = lag
        self.in_order = in_order
        pickled = node.pickled_state  # whether the node wants its state saved with pickle
        self._encode = codec.encode_pickled if pickled else codec.encode
        self._decode = codec.decode_pickled if pickled else codec.decode

    def random_cuts(self, random: Random) -> list[int]:
        share = random.choice([0.05, 0.2, 0.6])  # large, medium or small batches
        return [place for place in range(len(self.rows)) if random.random() < share]

    def check_items_unchanged(self) -> None:
        """Check that the node changes no item that it was given or has sent. Each item comes in a batch of its own."""
        drive = SharingDrive(self.node, self.config)
        drive.sleep(0.0)
        items_fed = 0
        for entry in self._script([*range(len(self.rows))]):
            drive.watch()
            self._play(drive, [entry], items_fed)
            items_fed += len(entry.items)
        drive.watch()
        self._end(drive)
        problem = drive.problem()
        self._require(not problem, problem)

    def run_uninterrupted(self, cuts: list[int], like: _Played | None = None) -> _Played:
        """Feed all items in these batches, and compare the result with the pass `like`, if there is one."""
        drive = self._new_drive()
        self._play(drive, self._script(cuts))
        held = drive.node.holds
        self._end(drive)
        self._require(drive.node.holds == 0, f"it still holds {drive.node.holds} items after all inputs have ended")
        played = _Played(drive, held, _outcome_of(drive))
        self._check_only_known_items(played.outcome)
        if like is not None:
            self._check_same(like.outcome, played.outcome, f"in {self._batches_text(cuts)} instead of one")
            self._require(
                held == like.held,
                f"it holds {held} items after {self._batches_text(cuts)}, but {like.held} after one batch",
            )
        return played

    def run_interrupted(self, cuts: list[int], random: Random, expected: _Outcome) -> None:
        """Interrupt the node at a random place, go on with a restored one, and compare their joint output."""
        script = list(self._script(cuts))
        at = random.randint(0, len(script))
        items_fed = sum(len(entry.items) for entry in script[:at])
        where = f"interrupted after {items_fed} of {len(self.rows)} items"
        # `first` stops at the interruption, and gives the output up to there. `lost` gives the snapshot and then goes
        # on, like a process before its crash; its output is discarded. `second` is restored from that snapshot.
        first = self._new_drive()
        lost = self._new_drive()
        for drive in (first, lost):
            self._play(drive, script[:at])
        state = lost.node.snapshot()
        encoded = self._encode(state)
        if random.random() < 0.5:  # the engine calls `make_durable` after a snapshot, but not always
            lost.node.make_durable()
        self._play(lost, script[at:], items_fed)
        self._require(self._encode(state) == encoded, f"{where}: what snapshot() returned has changed; return a copy")
        second = Drive(self.node)
        # Carry over the clock, and what a Drive knows of event time, to check the node's promises.
        second.node.clock.move_to(first.node.clock.now())
        second.frontier = first.frontier
        second.promised = first.promised
        second.behind = first.behind
        if state is not None:
            second.node.restore(self._decode(encoded))
        if self.config is not None:  # as in a run, a node gets its state before its configuration
            second.configure(self.config)
        second.sleep(0.0)
        held = first.node.holds
        held_after = second.node.holds
        self._require(held_after == held, f"{where}: it held {held} items before, and {held_after} after restore()")
        self._play(second, script[at:], items_fed)
        self._end(second)
        self._check_same(expected, _outcome_of(first, second), f"{where}, in {self._batches_text(cuts)}")

    def check_all_leave(self, played: _Played) -> None:
        """Check that as many items were sent, rejected or found late as came."""
        left = sum(map(len, played.outcome.values()))
        self._require(left == len(self.rows), f"{len(self.rows)} items came, but {left} left")

    def _new_drive(self) -> Drive:
        return Drive(self.node, self.config).sleep(0.0)

    def _play(self, drive: Drive, script: Iterable[_PortEntry], items_fed: int = 0) -> None:
        """Feed a script to the node. `items_fed` is how many items it has had before."""
        for entry in script:
            if entry.port is None:
                drive.advance(entry.watermark)
            else:
                items = list(entry.items)  # copies, to see whether the node changes them
                times = None if entry.times is None else list(entry.times)
                drive.batch(items, times, entry.port)
                self._require(items == entry.items and times == entry.times, "it changed the lists of its batch")
            items_fed += len(entry.items)
            drive.sleep(0.0)
            held = drive.node.holds
            self._require(0 <= held <= items_fed, f"its `holds` is {held} after {items_fed} items")

    def _end(self, drive: Drive) -> None:
        """End as in a run, where a source that ends promises everything up to its newest item."""
        drive.advance(max((row.time for row in self.rows), default=-inf))
        drive.finish()

    def _script(self, cuts: list[int]) -> Iterator[_PortEntry]:
        """Yield batches and watermarks as a source would send them, with a cut after each place in `cuts`."""
        timed = bool(self.rows) and self.rows[0].time > -inf
        granularity = self.node.window_granularity
        if timed and not granularity and needs_each_watermark(self.node):  # a run gives it the one before each item
            cuts = list(range(len(self.rows)))
        # The engine's own way to put watermarks between items.
        watermarker = Watermarker(attrgetter("time") if timed else None, self.lag, granularity)
        bounds = {0, *(cut + 1 for cut in cuts), len(self.rows)}
        for begin, end in pairwise(sorted(bounds)):
            for entry in watermarker.stamp(self.rows[begin:end]):
                if isinstance(entry, Batch):
                    for port, group in groupby(entry.items, attrgetter("port")):
                        rows: list[_Row] = [*group]
                        times = [row.time for row in rows] if timed else None
                        yield _PortEntry(port, [row.item for row in rows], times, watermark=-inf)
                elif entry.time is not None:
                    yield _PortEntry(port=None, items=[], times=None, watermark=entry.time)

    def _check_only_known_items(self, outcome: _Outcome) -> None:
        """Check that each rejected or late item was in the input."""
        known = [row.item for row in self.rows]
        for item, *_ in (*outcome["rejected"], *outcome["late"]):
            self._require(item in known, f"it rejected {item!r} or found it late more often than it came")
            known.remove(item)

    def _check_same(self, expected: _Outcome, found: _Outcome, how: str) -> None:
        """Check that two outcomes are equal. `how` describes the second pass in the error."""
        order: Callable[[list[Any]], list[Any]] = list if self.in_order else lambda pairs: sorted(pairs, key=repr)
        for what in {**expected, **found}:
            both = zip_longest(order(expected.get(what, [])), order(found.get(what, [])), fillvalue="missing")
            for place, (was, now) in enumerate(both):
                if not are_equal(was, now):
                    self._require(False, f"{how}, item {place} {what} is {now!r} instead of {was!r}")

    def _batches_text(self, cuts: list[int]) -> str:
        batch_ends = {*cuts, len(self.rows) - 1}
        return f"{len(batch_ends)} batches"

    def _require(self, condition: bool, message: str) -> None:
        if not condition:
            raise AssertionError(f"{self.node!r}: {message}")


def _rows(items: Sequence[Any], times: Sequence[float] | None, ports: Sequence[str] | None) -> list[_Row]:
    every_time = [-inf] * len(items) if times is None else times
    return [_Row(*row) for row in zip(items, every_time, ports or ["in"] * len(items), strict=True)]


# --- Finding nodes that change items which others have too ---


class SharingDrive(Drive):
    """A Drive that notices when the node changes an item that it was given or has sent."""

    def __init__(self, node: Node, config: Config | None = None) -> None:
        self._given = _Copies()
        self._sent = _Copies()
        super().__init__(node, config)

    def batch(self, items: list[Any], times: list[float] | None = None, port: str = "in") -> Drive:
        """Give the node one batch."""
        for item in items:
            self._given.add(item)
        return super().batch(items, times, port)

    def send(self, port: str, items: list[Any], times: list[float] | None) -> None:
        """Record items sent on `port`."""
        for item in items:
            self._sent.add(item)
        super().send(port, items, times)

    def watch(self) -> None:
        """Also copy the items that the node emits before its next `send`. It could change them in between."""
        self.node._emitted = _EmittedByPort(self._sent)

    def problem(self) -> str:
        """Return which item the node has changed, or "" if none."""
        if change := self._given.change():
            return f"it changed an item that it was given: {change}; other branches have it too, so change a copy"
        if change := self._sent.change():
            return f"it changed an item after it had sent it: {change}; send a copy"
        return ""


class _Copies:
    """Values, each with a copy of how it was when it was added."""

    def __init__(self) -> None:
        self._copied: list[tuple[Any, Any]] = []

    def add(self, value: Any) -> None:
        """Copy a value, unless it cannot be copied or does not equal its copy."""
        if type(value) in IMMUTABLE_TYPES:
            return
        with suppress(Exception):  # such as an open file, or an array, whose comparison has no single answer
            copy = deepcopy(value)
            if copy == value:
                self._copied.append((value, copy))

    def change(self) -> str:
        """Return how the first changed value has changed, or "" if none has."""
        return next((f"{show(was)} became {show(now)}" for now, was in self._copied if now != was), "")


class _EmittedByPort(dict[str, tuple[list[Any], list[Any]]]):
    """Replaces `node._emitted`, in which a node collects the items and times that it emits, until it sends them.

    The node gets the lists of a port by `setdefault`, which here hands out a list that copies each item.
    """

    def __init__(self, sent: _Copies) -> None:
        super().__init__()
        self._sent = sent

    def setdefault(self, port: str, _default: object = None) -> Any:
        return super().setdefault(port, (_EmittedItems(self._sent), []))


class _EmittedItems(list[Any]):
    """A list that notes a copy of each item at the moment when it is appended."""

    def __init__(self, sent: _Copies) -> None:
        super().__init__()
        self._sent = sent

    def append(self, item: Any) -> None:
        self._sent.add(item)
        super().append(item)
