"""Random graphs of all built-in nodes, whose items say themselves which source items they were made of.

Each row has a frozenset of marks, and each function here passes on the marks of all that it uses. So plain Python can
read the origin of a result from its value, without asking the trace. Each port leads to a sink of its own, if at all.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from random import Random
from typing import Any, NamedTuple

import streamweave_lab as sw

Row = dict[str, Any]
NO_MARKS: frozenset[int] = frozenset()


def parts(value: Any) -> Iterator[Any]:
    """Yield the numbers, texts and sets of marks in a result."""
    if isinstance(value, sw.Failure):
        yield from parts(value.item)
    elif isinstance(value, dict):
        yield from parts([*value.values()])
    elif isinstance(value, list | tuple):
        for part in value:
            yield from parts(part)
    else:
        yield value


def marks_in(value: Any) -> frozenset[int]:
    return NO_MARKS.union(*(part for part in parts(value) if type(part) is frozenset))


def row_of(value: int, marks: frozenset[int]) -> Row:
    return {"k": None if value == 11 else value % 3, "v": value, "marks": marks}


def disordered(dice: Random, count: int) -> list[float]:
    """Return event times that rise by and large, with gaps, repeats and stragglers."""
    now, times = dice.choice([0.0, -7.0, 1000.0]), []
    for _ in range(count):
        now += dice.choice([0, 0.5, 1, 1, 2, 3, 9])
        times.append(now - dice.choice([0, 0, 0, 0.5, 1, 3, 6, 11]))
    return times


# Functions for the nodes


def picky(row: Row) -> Row:
    if row["v"] == 7:
        raise ValueError("no sevens")
    return row


def add(total: tuple[int, Any], row: Row) -> tuple[int, Any]:
    return merge(total, (1, row["marks"]))


def merge(one: tuple[int, Any], other: tuple[int, Any]) -> tuple[int, Any]:
    """An empty total is (0, 0), because sliding windows use slices only for totals that begin as numbers."""
    return one[0] + other[0], marks_in((one, other)) or 0


def append(rows: list[Row], row: Row) -> list[Row]:
    rows.append(picky(row))
    return rows


def no_pairs(pane: sw.Pane[Any, Row]) -> list[Row]:
    if len(pane.items) == 2:
        raise ValueError("no pairs")
    return pane.items


async def unchanged(item):
    return item


def failing_at_first() -> Callable[[Row], Row]:
    """Return a function that fails on each third call, and always on a seven."""
    calls = [0]

    def attempt(row: Row) -> Row:
        calls[0] += 1
        if calls[0] % 3 == 0:
            raise OSError("try again")
        return picky(row)

    return attempt


KEYS: list[Any] = ["k", "k", ["k", "v"], lambda row: row["v"] % 2, lambda row: picky(row)["k"]]
KEYS.append(lambda row: [] if row["v"] == 5 else row["k"])  # a list cannot be a key


def any_key(dice: Random) -> Any:
    return dice.choice([None, None, *KEYS])


def any_fold(dice: Random) -> Any:
    merging = sw.fold((0, 0), add, merge=merge)
    return dice.choice(
        [
            merging,
            sw.fold((0, 0), lambda total, row: add(total, picky(row)), merge=merge),
            sw.fold([], append),
            {"n": sw.count(), "top": sw.max(sw.col("v") * sw.setting("factor", 2)), "total": merging},
            {"sum": sw.sum(lambda row: picky(row)["v"]), "rows": sw.fold([], append)},
        ]
    )


# Nodes of users


class Doubling(sw.Step[Row, Row]):
    def on_item(self, item: Row) -> None:
        self.emit(self.out, picky(item))
        self.emit(self.out, item)


class Previous(sw.Step[Row, Any]):
    def opened(self) -> None:
        self.last: Row | None = None

    def on_item(self, item: Row) -> None:
        last, self.last = self.last, item
        self.emit(self.out, (last, picky(item)))

    def finished(self) -> None:
        self.emit(self.out, [self.last])


class Bursts(sw.KeyedStep[Any, Row, Any]):
    rows = sw.PerKey[list[Row]]([])

    def on_item(self, item: Row) -> None:
        self.rows.append(picky(item))
        if len(self.rows) == 3:
            self.on_timer(0)
        else:
            self.at(self.time + 4)

    def on_timer(self, time: float) -> None:
        self.emit(self.out, self.rows)
        self.forget()


class OrderedBursts(Bursts):
    in_order = True


# Drawing one node


def window(name: str, dice: Random) -> sw.Node:
    sizes = [
        sw.Tumbling(seconds=4),
        sw.Tumbling(seconds=2.5),
        sw.Sliding(seconds=6, every=2),
        sw.Sliding(seconds=5, every=2),
        sw.Session(gap=2),
    ]
    size = dice.choice([*sizes, sw.Session(gap=4), sw.Calendar("day"), sw.Counting(items=dice.randint(1, 3))])
    options: dict[str, Any] = {"key": any_key(dice)}
    if not isinstance(size, sw.Counting):
        options |= {"allowed_lateness": dice.choice([0, 0, 2, 7]), "final": dice.random() < 0.3}
    if isinstance(size, sw.Tumbling | sw.Sliding) and dice.random() < 0.3:
        options["empty_for"] = 6
    # The items of a refused pane are not a copy, so in a run they would go on changing with its corrections.
    has_corrections = options.get("allowed_lateness") and not options["final"]
    how = any_fold(dice) if has_corrections else dice.choice([any_fold(dice), no_pairs])
    return sw.Window(name, how, size, **options)


def clock_window(name: str, dice: Random) -> sw.Node:
    size = dice.choice(
        [
            sw.ProcessingTime(seconds=3),
            sw.Tumbling(seconds=6),
            sw.Sliding(seconds=6, every=2),
            sw.Session(gap=3),
            sw.Counting(items=4),
        ]
    )
    lateness = 0 if isinstance(size, sw.ProcessingTime | sw.Counting) else dice.choice([0, 3])
    how = dice.choice([any_fold(dice), no_pairs])
    return sw.Window(name, how, size, key=any_key(dice), early=1.5, allowed_lateness=lateness)


def reduce(name: str, dice: Random, **options: Any) -> sw.Node:
    if dice.random() < 0.5:
        return sw.Reduce(name, any_fold(dice), key=any_key(dice), **options)
    f, initial = dice.choice([(add, (0, 0)), (append, [])])
    return sw.Reduce(name, f, initial=initial, key=any_key(dice), **options)


def rolling(name: str, dice: Random, **options: Any) -> sw.Node:
    how = any_fold(dice)
    folds = how if isinstance(how, dict) else {"recent": how, "before": sw.previous("marks", 2)}
    return sw.Rolling(name, folds, dice.choice([1, 3, "4s"]), key=any_key(dice), **options)


def enrich(name: str, dice: Random) -> sw.Node:
    options: dict[str, Any] = dice.choice([{"flat": True}, {"how": lambda item, row: [picky(item), row]}])
    options |= dice.choice([{}, {"otherwise": picky}])
    options |= dice.choice([{}, {"within": 3}, {"as_of": False}, {"every": 4}, {"expire_after": 2.5}])
    return sw.Enrich(name, key=dice.choice(KEYS), table_key=dice.choice(KEYS), **options)


def join_options(dice: Random) -> dict[str, Any]:
    keys = {"left_key": dice.choice(KEYS), "right_key": dice.choice(KEYS)}
    return keys | {"flat": dice.random() < 0.5, "hold": dice.choice([6, 1000, 1000])}


def combine_latest(name: str, dice: Random) -> sw.Node:
    flat, in_order = dice.random() < 0.5, dice.random() < 0.5
    return sw.CombineLatest(name, "one", "other", key=any_key(dice), flat=flat, in_order=in_order)


Draw = Callable[[str, Random], sw.Node]
REPEATABLE: list[Draw] = [
    *[window] * 8,
    reduce,
    reduce,
    rolling,
    lambda name, dice: sw.Map(name, picky),
    lambda name, dice: sw.Filter(name, dice.choice([sw.col("v") > 2, lambda row: picky(row)["v"] % 4])),
    lambda name, dice: sw.Expect(name, large=sw.col("v") > 2, at_least=0),
    lambda name, dice: sw.FlatMap(name, lambda row: [picky(row)] * (row["v"] % 3)),
    lambda name, dice: sw.Route(name, small=sw.col("v") < 4, odd=lambda row: picky(row)["v"] % 2),
    lambda name, dice: sw.Iterate(name, lambda row: picky(row) | {"v": row["v"] // 2}, limit=3),
    lambda name, dice: sw.Assign(name, twice=sw.col("v") * sw.setting("factor", 2)),
    lambda name, dice: sw.Select(name, "v", "marks"),
    lambda name, dice: sw.Lookup(name, [{"k": 0, "price": 3}, {"k": 1, "price": 4}], on="k"),
    lambda name, dice: sw.TopK(name, 2, dice.choice(["v", "k", lambda row: row["k"]]), key=any_key(dice)),
    lambda name, dice: sw.Batches(name, items=dice.randint(1, 4), key=any_key(dice)),
    lambda name, dice: sw.Merge(name, every=dice.choice([1, 5]), hold=dice.choice([3, 1000])),
    lambda name, dice: sw.Deduplicate(name, dice.choice(KEYS), within=dice.choice([3, float("inf")])),
    lambda name, dice: sw.Sample(name, 0.6, key=any_key(dice)),
    lambda name, dice: Doubling(name),
    lambda name, dice: Previous(name),
    lambda name, dice: OrderedBursts(name, key=dice.choice(KEYS)),
]
"""These nodes send the same results whatever the clock and the sizes of batches are."""
OTHERS: list[Draw] = [
    *[clock_window] * 4,
    *[enrich] * 3,
    *[lambda name, dice: sw.IntervalJoin(name, within=(1, 3), **join_options(dice))] * 2,
    *[lambda name, dice: sw.WindowJoin(name, size=sw.Tumbling(seconds=5), **join_options(dice))] * 2,
    *[combine_latest] * 2,
    lambda name, dice: sw.Zip(name, flat=dice.random() < 0.5),
    lambda name, dice: rolling(name, dice, expire_after=2.5),
    lambda name, dice: reduce(name, dice, expire_after=2.5),
    lambda name, dice: sw.Batches(name, items=4, seconds=2.5, key=any_key(dice), hold=dice.choice([4, 1000])),
    lambda name, dice: sw.Delay(name, 2.5, hold=dice.choice([2, 1000])),
    lambda name, dice: sw.Debounce(name, 1.5, key=any_key(dice)),
    lambda name, dice: sw.Retry(name, failing_at_first(), attempts=2, delay=1.5),
    lambda name, dice: sw.Call(name, unchanged),
    lambda name, dice: sw.MapBatches(name, lambda table: table, format="arrow"),
    lambda name, dice: sw.Throttle(name, 2, seconds=3, key=any_key(dice)),
    lambda name, dice: sw.Take(name, dice.randint(1, 12)),
    lambda name, dice: sw.SetTime(name, lambda row: picky(row)["v"], lag=dice.choice([0, 4])),
    lambda name, dice: Bursts(name, key=dice.choice(KEYS), expire_after=dice.choice([None, 2.5])),
]


class Drawn(NamedTuple):
    graph: sw.Graph
    exact_sinks: set[str]
    """The sinks before which no node of a user keeps anything."""


def draw_graph(seed: int, *, is_repeatable: bool = False, has_marks: bool = True) -> Drawn:
    """A repeatable graph is a tree with one source. Without marks, equal rows are the very same object."""
    dice = Random(seed)
    shared_rows = [row_of(value, NO_MARKS) for value in range(12)]

    def tidy(result: Any) -> Row:
        value = sum(part for part in parts(result) if type(part) is int) % 12
        return row_of(value, marks_in(result)) if has_marks else shared_rows[value]

    paths: list[Any] = []
    streams: list[tuple[Any, bool]] = []  # each port that leads on, and whether it is exact
    supervise: dict[str, Any] = {}
    exact_sinks = set()

    def connect(port: Any, target: Any) -> None:
        paths.append((port >> target).capacity(dice.choice([1, 1, 2, 1000])))

    def lead_on(port: Any, is_exact: bool) -> None:
        name = repr(port).replace(".", "_")
        connect(port, sw.Collect(name).in_)
        streams.append((port, is_exact))
        if is_exact:
            exact_sinks.add(name)

    for number in range(1 if is_repeatable else dice.randint(1, 2)):
        scale = dice.choice([1, 1, 0.7])  # tenths are not exact as floats
        times = [time * scale for time in disordered(dice, dice.choice([1, 8, 14, 20]))]
        items = [(time, dice.randrange(12), frozenset([100 * number + n])) for n, time in enumerate(times)]
        pace = None if is_repeatable else dice.choice([None, 1, 1])
        source = sw.Replay(f"source{number}", items, time=lambda item: item[0], lag=dice.choice([0, 1, 4]), every=pace)
        lead_on(source.out, True)
    for number in range(dice.randint(1, 4)):
        node = dice.choice(REPEATABLE + ([] if is_repeatable else OTHERS))(f"node{number}", dice)
        is_exact = not isinstance(node, Previous | Bursts)
        for port in node.inputs.values():
            count = 1 if is_repeatable else min(len(streams), dice.choice([1, 1, 1, 2]))
            for stream, is_stream_exact in dice.sample(streams[-4:], count):
                rows = sw.Map(f"rows{len(paths)}", tidy)
                connect(stream, rows.in_)
                connect(rows.out, port)
                is_exact &= is_stream_exact
        for name, port in sorted(node.outputs.items(), key=lambda entry: entry[0] != "out"):
            if name not in ("error", "late") or dice.random() < 0.6:
                lead_on(port, is_exact)
            elif name == "error":
                restart = sw.Supervision(policy="restart", max_restarts=1000, backoff=0.01, quiet=0.02)
                supervise[node.name] = "skip" if is_repeatable else dice.choice(["skip", restart, restart, "stop"])
    return Drawn(sw.Graph("marked", *paths, supervise=supervise), exact_sinks)
