"""Check that a step or sink of your own keeps the promises on which the engine relies."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from copy import deepcopy
from dataclasses import dataclass
from itertools import groupby, zip_longest
from math import inf
from operator import attrgetter
from random import Random
from typing import TYPE_CHECKING, Any, NamedTuple

from streamweave_lab.durations import Duration, seconds_if_duration
from streamweave_lab.engine.core.event_time.watermarks import Watermarker
from streamweave_lab.graph.batch import Batch
from streamweave_lab.graph.items.copying import IMMUTABLE_TYPES
from streamweave_lab.showing import show
from streamweave_lab.state.codec import codec
from streamweave_lab.testing.drive import Drive
from streamweave_lab.testing.equality import are_equal

if TYPE_CHECKING:
    from streamweave_lab.config.model import Config
    from streamweave_lab.graph.node import Node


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
    check = _Check(node, _rows(items, times, ports), config, lag, in_order)
    check.shared_items()
    whole = check.uninterrupted([])
    if all_leave:
        check.all_leave(whole)
    dice = Random(seed)  # noqa: S311 - no secret
    for number in range(rounds):
        cuts = [*range(len(items))] if number == 0 else check.some_cuts(dice)
        check.uninterrupted(cuts, like=whole)
        check.interrupted(cuts, dice, whole.outcome)
    check.interrupted([], dice, whole.outcome)
    return whole.drive


class _Row(NamedTuple):
    item: Any
    time: float
    port: str


class _Entry(NamedTuple):
    """A batch for a port; or a watermark, if `port` is None."""

    port: str | None
    items: list[Any]
    times: list[float] | None
    watermark: float


@dataclass
class _Outcome:
    """The items that left a node: sent by port, rejected, and late."""

    sent: dict[str, list[Any]]
    rejected: list[Any]
    late: list[Any]

    @classmethod
    def of(cls, *drives: Drive) -> _Outcome:
        sent: dict[str, list[Any]] = {}
        for drive in drives:
            for port, items in drive.out.items():
                sent.setdefault(port, []).extend(zip(items, drive.times[port], strict=True))
        rejected = [(f.item, type(f.error).__name__, str(f.error), f.time) for d in drives for f in d.failures]
        late = [pair for d in drives for pair in zip(d.late_items, d.late_times, strict=True)]
        return cls({port: items for port, items in sent.items() if items}, rejected, late)

    def streams(self) -> dict[str, list[Any]]:
        sent = {f"sent on {port!r}": items for port, items in self.sent.items()}
        return {**sent, "rejected": self.rejected, "late": self.late}


class _Played(NamedTuple):
    drive: Drive
    held: int
    """How many items the node held when all had come and no input had ended."""
    outcome: _Outcome


class _Check:
    def __init__(self, node: Node, rows: list[_Row], config: Config | None, lag: float, in_order: bool) -> None:
        self.node, self.rows, self.config, self.lag, self.in_order = node, rows, config, lag, in_order
        pickled = getattr(node, "pickled_state", False)
        self._encode = codec.encode_pickled if pickled else codec.encode
        self._decode = codec.decode_pickled if pickled else codec.decode

    def some_cuts(self, dice: Random) -> list[int]:
        share = dice.choice([0.05, 0.2, 0.6])
        return [place for place in range(len(self.rows)) if dice.random() < share]

    def shared_items(self) -> None:
        """Check that the node changes no items that others have too. Each item comes alone, so turns are separate."""
        drive = SharingDrive(self.node, self.config)
        drive.sleep(0.0)
        came = 0
        for entry in self._script([*range(len(self.rows))]):
            drive.watch()
            self._play(drive, [entry], came)
            came += len(entry.items)
        drive.watch()
        self._end(drive)
        problem = drive.problem()
        self._must(not problem, problem)

    def uninterrupted(self, cuts: list[int], like: _Played | None = None) -> _Played:
        drive = self._opened()
        self._play(drive, self._script(cuts))
        held = drive.node.holds
        self._end(drive)
        self._must(drive.node.holds == 0, f"it still holds {drive.node.holds} items after all inputs have ended")
        played = _Played(drive, held, _Outcome.of(drive))
        self._only_known(played.outcome)
        if like is not None:
            self._same(like.outcome, played.outcome, f"in {self._batches(cuts)} instead of one")
            self._must(
                held == like.held, f"it holds {held} items after {self._batches(cuts)}, but {like.held} after one batch"
            )
        return played

    def interrupted(self, cuts: list[int], dice: Random, expected: _Outcome) -> None:
        script = list(self._script(cuts))
        at = dice.randint(0, len(script))
        came = sum(len(entry.items) for entry in script[:at])
        where = f"interrupted after {came} of {len(self.rows)} items"
        first, lost = self._opened(), self._opened()
        for drive in (first, lost):
            self._play(drive, script[:at])
        state = lost.node.snapshot()
        encoded = self._encode(state)
        if dice.random() < 0.5:  # the engine calls it later, or not at all
            lost.node.make_durable()
        self._play(lost, script[at:], came)
        self._must(self._encode(state) == encoded, f"{where}: what snapshot() returned has changed; return a copy")
        second = Drive(self.node)
        second.node.clock.move_to(first.node.clock.now())
        second.frontier, second.promised, second.behind = first.frontier, first.promised, first.behind
        if state is not None:
            second.node.restore(self._decode(encoded))
        if self.config is not None:  # as in a run, a node gets its state before its configuration
            second.configure(self.config)
        second.sleep(0.0)
        held, again = first.node.holds, second.node.holds
        self._must(again == held, f"{where}: it held {held} items before, and {again} after restore()")
        self._play(second, script[at:], came)
        self._end(second)
        self._same(expected, _Outcome.of(first, second), f"{where}, in {self._batches(cuts)}")

    def all_leave(self, played: _Played) -> None:
        left = sum(map(len, played.outcome.streams().values()))
        self._must(left == len(self.rows), f"{len(self.rows)} items came, but {left} left")

    def _opened(self) -> Drive:
        drive = Drive(self.node, self.config)
        drive.sleep(0.0)
        return drive

    def _play(self, drive: Drive, script: Iterable[_Entry], came: int = 0) -> None:
        for entry in script:
            if entry.port is None:
                drive.advance(entry.watermark)
            else:
                items, times = list(entry.items), None if entry.times is None else list(entry.times)
                drive.batch(items, times, entry.port)
                self._must(items == entry.items and times == entry.times, "it changed the lists of its batch")
            came += len(entry.items)
            drive.sleep(0.0)
            held = drive.node.holds
            self._must(0 <= held <= came, f"its `holds` is {held} after {came} items")

    def _end(self, drive: Drive) -> None:
        """End as in a run, where a source that ends promises everything up to its newest item."""
        drive.advance(max((row.time for row in self.rows), default=-inf))
        drive.finish()

    def _script(self, cuts: list[int]) -> Iterator[_Entry]:
        """Yield batches and watermarks as a source would send them, with a cut after each place in `cuts`."""
        timed = bool(self.rows) and self.rows[0].time > -inf
        granularity = self.node.window_granularity
        stamper = Watermarker(attrgetter("time") if timed else None, self.lag, granularity)
        ends = sorted({*(cut + 1 for cut in cuts), len(self.rows)})
        for begin, end in zip([0, *ends], ends, strict=False):
            for entry in stamper.stamp(self.rows[begin:end]) if end > begin else ():
                if isinstance(entry, Batch):
                    for port, group in groupby(entry.items, attrgetter("port")):
                        rows: list[_Row] = [*group]
                        yield _Entry(port, [r.item for r in rows], [r.time for r in rows] if timed else None, -inf)
                elif entry.time is not None:
                    yield _Entry(None, [], None, entry.time)

    def _only_known(self, outcome: _Outcome) -> None:
        known = [row.item for row in self.rows]
        for item, *_ in (*outcome.rejected, *outcome.late):
            self._must(item in known, f"it rejected {item!r} or found it late more often than it came")
            known.remove(item)

    def _same(self, expected: _Outcome, found: _Outcome, how: str) -> None:
        one, other = expected.streams(), found.streams()
        order: Callable[[list[Any]], list[Any]] = list if self.in_order else lambda pairs: sorted(pairs, key=repr)
        for what in {**one, **other}:
            both = zip_longest(order(one.get(what, [])), order(other.get(what, [])), fillvalue="missing")
            for place, (was, now) in enumerate(both):
                if not are_equal(was, now):
                    self._must(False, f"{how}, item {place} {what} is {now!r} instead of {was!r}")

    def _batches(self, cuts: list[int]) -> str:
        return f"{len({*cuts, len(self.rows) - 1})} batches"

    def _must(self, holds: bool, otherwise: str) -> None:
        if not holds:
            raise AssertionError(f"{self.node!r}: {otherwise}")


def _rows(items: Sequence[Any], times: Sequence[float] | None, ports: Sequence[str] | None) -> list[_Row]:
    every_time = [-inf] * len(items) if times is None else times
    return [_Row(*row) for row in zip(items, every_time, ports or ["in"] * len(items), strict=True)]


# --- Finding nodes that change items which others have too ---


class SharingDrive(Drive):
    """A Drive that notices when the node changes an item that it was given or has sent."""

    def __init__(self, node: Node, config: Config | None = None) -> None:
        self._given, self._sent = _Copies(), _Copies()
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
        """Also copy the items that the node emits in its next turn, before it can change them."""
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
        try:
            copy = deepcopy(value)
            if copy == value:
                self._copied.append((value, copy))
        except Exception:  # noqa: S110 - such as an open file, or an array, whose comparison has no single answer
            pass

    def change(self) -> str:
        """Return how the first changed value has changed, or "" if none has."""
        return next((f"{show(was)} became {show(now)}" for now, was in self._copied if now != was), "")


class _EmittedByPort(dict[str, tuple[list[Any], list[Any]]]):
    """Replaces the dict in which a node collects what it emits in a turn."""

    def __init__(self, sent: _Copies) -> None:
        super().__init__()
        self._sent = sent

    def setdefault(self, port: str, _default: object = None) -> Any:
        return super().setdefault(port, (_EmittedItems(self._sent), []))


class _EmittedItems(list[Any]):
    def __init__(self, sent: _Copies) -> None:
        super().__init__()
        self._sent = sent

    def append(self, item: Any) -> None:
        self._sent.add(item)
        super().append(item)


__all__ = ["SharingDrive", "check_logic"]
