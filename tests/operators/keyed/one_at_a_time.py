"""Nodes with timers, and what they must send, worked out in plain Python for one item and its watermark at a time.

A stream is a list of rows `{"key": …, "at": …, "n": …}` and of watermarks, which are numbers.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable
from math import inf, nextafter
from random import Random
from typing import Any

import streamweave_lab as sw

Row = dict[str, Any]
Stream = list[Any]
ALARM = -1


def row(key: str, at: float, n: int) -> Row:
    return {"key": key, "at": at, "n": n}


def random_rows(seed: int, many: int = 80, disorder: int = 9) -> list[Row]:
    dice, now, rows = Random(seed), 100, []
    for n in range(many):
        now += dice.choice([0, 1, 1, 2, 3, 17])
        rows.append(row(dice.choice("abcd"), now - dice.choice([0, 0, dice.randint(0, disorder)]), n))
    return rows


def patience(n: int) -> int:
    """Some timers are set for an instant that has passed."""
    return (6, 12, 0, 25, -3)[n % 5]


class Watchdog(sw.KeyedStep):
    """Sends its items too, so that their order with the timers shows."""

    def on_item(self, item: Row) -> None:
        if item["n"] % 3:
            self.cancel()
        self.at(self.time + patience(item["n"]))
        self.emit(self.out, row(self.key, self.time, item["n"]))

    def on_timer(self, time: float) -> None:
        self.emit(self.out, row(self.key, self.time, ALARM))


class InOrder(Watchdog):
    in_order = True
    every = 2


def from_source(rows: list[Row], lag: float) -> Stream:
    stream, newest = [], -inf
    for each in rows:
        newest = max(newest, each["at"])
        stream += [each, newest - lag]
    return [*stream, newest]


def flat_mapped(stream: Stream, f: Callable[[Row], list[Row]]) -> Stream:
    return [made for entry in stream for made in (f(entry) if isinstance(entry, dict) else [entry])]


def watched(stream: Stream) -> Stream:
    """What a Watchdog sends. Its event time comes up to each timer before that goes off."""
    out: Stream = []
    timers: set[tuple[float, str]] = set()
    frontier = -inf
    for entry in stream:
        before = frontier
        if isinstance(entry, dict):
            if entry["n"] % 3:
                timers = {timer for timer in timers if timer[1] != entry["key"]}
            timers.add((entry["at"] + patience(entry["n"]), entry["key"]))
            out.append(entry)
        else:
            frontier = max(frontier, entry)
        for at, key in sorted(timer for timer in timers if timer[0] <= frontier):
            timers.remove((at, key))
            out += [nextafter(at, -inf), row(key, max(at, before), ALARM)]
        out.append(frontier)
    return out + [row(key, at, ALARM) for at, key in sorted(timers)]


def late_and_on_time(stream: Stream, seconds: int) -> tuple[Stream, list[Row]]:
    """The late rows with all watermarks, and the other rows, for a node that advances in steps of `seconds`."""
    late, on_time, reached = [], [], -inf
    for entry in stream:
        if not isinstance(entry, dict):
            reached = max(reached, entry // seconds * seconds)
        (on_time if isinstance(entry, dict) and entry["at"] >= reached else late).append(entry)
    return late, on_time


def watched_in_order(stream: Stream) -> Stream:
    _, rows = late_and_on_time(stream, InOrder.every)
    return watched([entry for each in sorted(rows, key=lambda each: each["at"]) for entry in (each["at"], each)])


def counted(stream: Stream, seconds: int) -> Stream:
    """What a tumbling window sends. Its event time comes up to each result, but not beyond the last watermark."""
    _, rows = late_and_on_time(stream, seconds)
    out: Stream = []
    for (number, key), n in sorted(Counter((each["at"] // seconds, each["key"]) for each in rows).items()):
        at = nextafter((number + 1) * seconds, -inf)
        out += [min(nextafter(at, -inf), stream[-1]), row(key, at, n)]
    return [*out, stream[-1]]


def by_key(stream: Stream) -> list[Row]:
    """The rows of each key, in their order."""
    return sorted((entry for entry in stream if isinstance(entry, dict)), key=lambda each: each["key"])
