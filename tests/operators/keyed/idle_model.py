"""The expected results of nodes with `expire_by="event_time"`, in plain Python."""

from __future__ import annotations

from math import inf
from random import Random

import streamweave_lab as sw

TTL, LAG = 6, 3
BY_EVENT_TIME = {"expire_after": TTL, "expire_by": "event_time"}


def random_rows(seed, *, disorder=LAG, many=120):
    dice, now, rows = Random(seed), 0, []
    for n in range(many):
        now += dice.choice([0, 0, 1, 1, 1, 2, 2, 3]) if dice.random() < 0.97 else 20
        rows.append({"n": n, "key": dice.choice("aaaabbcde"), "at": now - dice.randint(0, disorder)})
    return rows


def lives(rows, lag=LAG):
    """Return each life of a key: the numbers of its rows, and its deadline if that has passed at the end."""
    watermark, ended, living = -inf, [], {}
    for row in rows:
        now = max(row["at"], watermark)
        if row["key"] in living and living[row["key"]][1] <= now:
            ended.append(living.pop(row["key"]))
        numbers, deadline = living.get(row["key"], ((), -inf))
        living[row["key"]] = (*numbers, row["n"]), max(deadline, now + TTL)
        watermark = max(watermark, row["at"] - lag)
    last = max(row["at"] for row in rows)
    return ended + [(numbers, deadline if deadline <= last else None) for numbers, deadline in living.values()]


def in_time_order(rows):
    on_time = [row for n, row in enumerate(rows) if row["at"] >= max(each["at"] for each in rows[: n + 1]) - LAG]
    return sorted(on_time, key=lambda row: row["at"])


class Visits(sw.KeyedStep):
    numbers = sw.PerKey(())

    def on_item(self, row):
        self.numbers += (row["n"],)

    def on_key_expired(self):
        self.emit(self.out, (self.numbers, self.time))


class SortedVisits(Visits):
    in_order = True


def with_number(numbers, row):
    return (*numbers, row["n"])


def numbers_in(pane):
    return tuple(row["n"] for row in pane.items)


def firsts(rows):
    return [rows[numbers[0]] for numbers, _ in lives(rows)]


NODES = {
    "Reduce": (
        lambda **options: sw.Reduce("node", with_number, initial=(), key="key", **options),
        lambda rows: [numbers[: n + 1] for numbers, _ in lives(rows) for n in range(len(numbers))],
    ),
    "Deduplicate": (lambda **options: sw.Deduplicate("node", "key", inf, **options), firsts),
    "Counting": (
        lambda **options: sw.Window("node", numbers_in, sw.Counting(3), key="key", **options),
        lambda rows: [numbers[n : n + 3] for numbers, _ in lives(rows) for n in range(0, len(numbers), 3)],
    ),
    "KeyedStep": (
        lambda **options: Visits("node", key="key", **options),
        lambda rows: [(numbers, float(at)) for numbers, at in lives(rows) if at is not None],
    ),
    "in_order": (
        lambda **options: SortedVisits("node", key="key", **options),
        lambda rows: [(numbers, float(at)) for numbers, at in lives(in_time_order(rows)) if at is not None],
    ),
}
"""A function that makes the node, and one that gives its results in any order."""


def job(rows, node, **options):
    return sw.Graph("job", sw.Replay("rows", rows, time="at", lag=LAG, **options) >> node >> sw.Collect("out"))


def unordered(results):
    return sorted(results, key=repr)
