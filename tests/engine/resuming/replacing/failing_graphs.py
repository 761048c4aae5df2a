"""Random graphs whose nodes raise on random items, and what plain Python makes of the same rows."""

import asyncio
import json
import math
import sqlite3
from collections import Counter, defaultdict
from contextlib import closing
from itertools import accumulate
from random import Random

import pyarrow

import streamweave_lab as sw
from streamweave_lab import connectors as c

LAG = 3


class Mistakes:
    """Raises for some pairs of a node and an item, until that pair is mended. It counts the calls that succeed."""

    def __init__(self):
        self.left = set()
        self.calls = Counter()

    def check(self, node, number):
        if (node, number) in self.left:
            raise LookupError(node, number)
        self.calls[node, number] += 1


MISTAKES = Mistakes()


def checked(node, field=None):
    """Return a function that gives a row or one of its fields, unless the row is a mistake of this node."""

    def check(row):
        MISTAKES.check(node, row["id"])
        return row if field is None else row[field]

    return check


def rows_of(random, count):
    """Return rows in which some are too late for their windows."""
    return [
        {"id": n, "t": n // 2 - (random.randrange(25) if random.random() < 0.1 else 0) + 30, "k": random.choice("abc")}
        for n in range(count)
    ]


def with_watermarks(rows, kept):
    """Return the rows that are `kept`, each with the watermark before it."""
    newest = accumulate((row["t"] for row in rows), max, initial=-math.inf)
    return [(row, before - LAG) for row, before in zip(rows, newest, strict=False) if kept(row)]


# --- Steps that pass rows on. A Filter leaves out every seventh. ---


class Own(sw.Step):
    def on_item(self, row):
        self.emit(self.out, checked(self.name)(row))


def awaited(name):
    async def call(row):
        for _ in range(row["id"] % 3):
            await asyncio.sleep(0)
        return checked(name)(row)

    return call


def is_kept(row):
    return row["id"] % 7 != 0


STEPS = {
    "map": lambda name: sw.Map(name, checked(name)),
    "filter": lambda name: sw.Filter(name, lambda row: is_kept(checked(name)(row))),
    "columns": lambda name: sw.Filter(name, sw.col("id") >= 0),
    "flat": lambda name: sw.FlatMap(name, lambda row: [checked(name)(row)]),
    "stream": lambda name: sw.FlatMap(name, lambda row: [checked(name)(row)], stream=True),
    "assign": lambda name: sw.Assign(name, k=checked(name, "k")),
    "own": Own,
    "retry": lambda name: sw.Retry(name, checked(name), errors=OSError),
    "unique": lambda name: sw.Deduplicate(name, key=checked(name, "id"), within=math.inf),
    "async": lambda name: sw.MapAsync(name, awaited(name), concurrency=5),
    "threads": lambda name: sw.Map(name, checked(name), workers=2, on="threads"),
}
REPEATS_CALLS = ("async", "threads")


# --- Nodes with state. Each has a function that gives its results and its late rows from (row, watermark) pairs. ---


def running(pairs):
    ids = defaultdict(tuple)
    for row, _ in pairs:
        ids[row["k"]] = (*ids[row["k"]][-2:], row["id"])
        yield ids[row["k"]]


def running_number(pairs):
    return list(accumulate((row["id"] for row, _ in pairs), lambda total, n: (total * 3 + n) % 1009, initial=0))[1:]


class Recent(sw.KeyedStep):
    ids = sw.PerKey(())

    def on_item(self, row):
        checked(self.name)(row)
        self.ids = (*self.ids[-2:], row["id"])
        self.emit(self.out, self.ids)


class Reminder(sw.KeyedStep):
    """Sends the id of each row 5 s after it, in time order."""

    in_order = True

    def on_item(self, row):
        checked(self.name)(row)
        self.at(row["t"] + 5)

    def on_timer(self, time):
        MISTAKES.check(self.name, ~self.key)
        self.emit(self.out, self.key)


class EagerReminder(Reminder):
    in_order = False


def reminders(pairs):
    on_time = [row for row, watermark in pairs if row["t"] >= watermark]
    late = [row for row, watermark in pairs if row["t"] < watermark]
    return [row["id"] for row in sorted(on_time, key=lambda row: row["t"])], late


def eager_reminders(pairs):
    sent, timers = [], []
    for row, watermark in pairs:
        for new in ([], [(row["t"] + 5, row["id"])]):
            timers = sorted(timers + new)
            sent += [number for time, number in timers if time <= watermark]
            timers = [timer for timer in timers if timer[0] > watermark]
    return sent + [number for _, number in timers], []


def windows(seconds, every, result=tuple):
    def expected(pairs):
        panes, late = defaultdict(list), []
        for row, watermark in pairs:
            last = row["t"] // every * every
            starts = [start for start in range(last, row["t"] - seconds, -every) if start + seconds > watermark]
            late += [] if starts else [row]
            for start in starts:
                panes[start, row["k"]].append(row["id"])
        return [result(ids) for _, ids in sorted(panes.items(), key=lambda pane: pane[0][0])], late

    return expected


def threes(pairs):
    open_ids, sent = {}, []
    for row, _ in pairs:
        open_ids.setdefault(row["k"], []).append(row["id"])
        if len(open_ids[row["k"]]) == 3:
            sent.append(tuple(open_ids.pop(row["k"])))
    return sent + [tuple(ids) for ids in open_ids.values()], []


def ids_of_pane(name):
    def ids(pane):
        MISTAKES.check(name, ~pane.items[0]["id"])
        return tuple(row["id"] for row in pane.items)

    return ids


def folding(name):
    return sw.fold((), lambda ids, row: (*ids, checked(name, "id")(row)))


STATEFUL = {
    "reduce": (
        lambda name: sw.Reduce(name, lambda ids, row: (*ids[-2:], checked(name, "id")(row)), initial=(), key="k"),
        lambda pairs: (list(running(pairs)), []),
    ),
    "number": (
        lambda name: sw.Reduce(name, lambda total, row: (total * 3 + checked(name, "id")(row)) % 1009, initial=0),
        lambda pairs: (running_number(pairs), []),
    ),
    "keyed": (lambda name: Recent(name, key="k"), lambda pairs: (list(running(pairs)), [])),
    "in_order": (lambda name: Reminder(name, key="id"), reminders),
    "timers": (lambda name: EagerReminder(name, key="id"), eager_reminders),
    "tumbling": (lambda name: sw.Window(name, folding(name), sw.Tumbling(seconds=4), key="k"), windows(4, 4)),
    "grouped": (
        lambda name: sw.Window(name, sw.sum(checked(name, "id")), sw.Tumbling(seconds=20), key="k"),
        windows(20, 20, sum),
    ),
    "on_columns": (lambda name: sw.Window(name, sw.sum("id"), sw.Tumbling(seconds=4), key="k"), windows(4, 4, sum)),
    "panes": (
        lambda name: sw.Window(name, ids_of_pane(name), sw.Tumbling(seconds=4), key=checked(name, "k")),
        windows(4, 4),
    ),
    "sliding": (lambda name: sw.Window(name, folding(name), sw.Sliding(seconds=6, every=2), key="k"), windows(6, 2)),
    "sliced": (
        lambda name: sw.Window(name, sw.sum(checked(name, "id")), sw.Sliding(seconds=8, every=2), key="k"),
        windows(8, 2, sum),
    ),
    "counting": (lambda name: sw.Window(name, ids_of_pane(name), sw.Counting(3), key=checked(name, "k")), threes),
}


class Plan:
    """A source, a row of steps, and behind them some nodes with state and a sink of each kind."""

    def __init__(self, seed, folder):
        self.random = random = Random(seed)
        self.folder = folder
        self.rows = rows_of(random, random.choice((40, 300)))
        self.source = random.choice(("list", "table", "function", "file"))
        self.steps = {f"{kind}{n}": kind for n, kind in enumerate(random.choices(list(STEPS), k=random.randrange(4)))}
        self.stateful = random.sample(list(STATEFUL), 3)
        self.effects = []
        (folder / "rows.jsonl").write_text("".join(json.dumps(row) + "\n" for row in self.rows))
        MISTAKES.calls.clear()
        nodes = ["rows", *self.steps, *self.stateful, "effects"]
        # The number ~id stands for the timer of that row, or for the pane that begins with it.
        MISTAKES.left = {(random.choice(nodes), random.randrange(-len(self.rows), len(self.rows))) for _ in range(20)}

    def graph(self):
        """Draw the graph anew, with other capacities and so with other batches."""
        last = self._source()
        paths = []
        for name, kind in self.steps.items():
            paths.append(self._sized(last >> (last := STEPS[kind](name))))
        for name in self.stateful:
            node = STATEFUL[name][0](name)
            paths += [self._sized(last >> node), node >> sw.Collect(f"{name}_out")]
            paths += [node.late >> sw.Collect(f"{name}_late")] if "late" in node.outputs else []
        sinks = (
            sw.ForEach("effects", lambda row: self.effects.append(checked("effects", "id")(row))),
            c.JSONLinesFile("file", self.folder / "out.jsonl"),
            c.SQLiteTable("table", self.folder / "out.db", "rows"),
        )
        return sw.Graph("failing", *paths, *(self._sized(last >> sink) for sink in sinks))

    def _source(self):
        if self.source == "file":
            return c.JSONLines("rows", self.folder / "rows.jsonl", time=checked("rows", "t"), lag=LAG)
        rows = pyarrow.Table.from_pylist(self.rows) if self.source == "table" else self.rows
        return sw.Replay("rows", rows, time=checked("rows", "t") if self.source == "function" else "t", lag=LAG)

    def _sized(self, path):
        return path.capacity(self.random.choice((1, 3, 20))) if self.random.random() < 0.3 else path

    def expected(self):
        pairs = with_watermarks(self.rows, is_kept if "filter" in self.steps.values() else bool)
        ids = [row["id"] for row, _ in pairs]
        return {"effects": ids, "file": ids, "table": ids} | {name: STATEFUL[name][1](pairs) for name in self.stateful}

    def results(self, run):
        with closing(sqlite3.connect(self.folder / "out.db")) as db:
            table = [number for (number,) in db.execute("SELECT id FROM rows ORDER BY rowid")]
        lines = (self.folder / "out.jsonl").read_text().splitlines()
        found = {"effects": self.effects, "file": [json.loads(line)["id"] for line in lines], "table": table}
        for name in self.stateful:
            late = run[f"{name}_late"].items if f"{name}_late" in run.graph.nodes else []
            found[name] = [getattr(each, "value", each) for each in run[f"{name}_out"].items], late
        return found
