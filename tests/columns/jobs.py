"""Random tables, and random graphs over them that are written with names."""

from __future__ import annotations

import operator
from datetime import UTC, date, datetime, timedelta
from random import Random
from typing import Any
from zoneinfo import ZoneInfo

import pandas as pd
import polars as pl
import pyarrow as pa

import streamweave_lab as sw

BEGIN = datetime(2024, 10, 26, 23, 40)
"""Shortly before the clocks of Berlin go back."""
NUMBERS = ("x", "y", "n", "flag")
COMPARISONS = (operator.lt, operator.le, operator.gt, operator.ge, operator.eq, operator.ne)
ARITHMETIC = (operator.add, operator.sub, operator.mul, operator.truediv, operator.floordiv, operator.mod)


def random_table(dice: Random) -> Any:
    """Return a table of pandas, Polars or Arrow. Some have values that only rows can take."""
    length, is_odd = dice.choice((1, 40, 300, 700)), dice.random() < 0.3
    step, disorder = dice.choice((0.25, 7, 100)), dice.choice((0, 0, 30, 900))
    seconds = [round(n * step + dice.random() * disorder * (dice.random() < 0.3), 2) for n in range(length)]

    def column(*usual: Any, odd: tuple[Any, ...] = ()) -> list[Any]:
        gaps = dice.choice((0, 0.1, 0.8))
        values = [dice.choice(odd if is_odd and odd and dice.random() < 0.01 else usual) for _ in seconds]
        return [None if dice.random() < gaps else value for value in values]

    floats = [dice.uniform(-50, 50) for _ in range(30)]
    local = [BEGIN + timedelta(seconds=each) for each in seconds]
    times: list[Any] = dice.choice((
        seconds, [int(each) for each in seconds], local, [each.isoformat() for each in local],
        [each.replace(tzinfo=UTC).astimezone(ZoneInfo("Europe/Berlin")) for each in local],
    ))  # fmt: skip
    table = pa.table({
        "at": [None if is_odd and n and dice.random() < 0.005 else each for n, each in enumerate(times)],
        "when": local,
        "day": column(date(2024, 1, 1), date(2024, 1, 2)),
        "sensor": column("a", "b", "c", "", "é"),
        "x": column(*floats, float("nan"), odd=(float("inf"), -float("inf"), 0.0, -0.0, 1e308)),
        "y": pa.array(column(0.5, 1.25, -3.0, odd=(0.0,)), pa.float32()),
        "n": column(1, 2, 3, -7, odd=(0, 2**62, -(2**53) - 1)),
        "flag": column(True, False),
    })  # fmt: skip
    return dice.choice((
        lambda: table, lambda: pl.from_arrow(table), table.to_pandas,
        lambda: table.to_pandas(types_mapper={pa.int64(): pd.Int64Dtype(), pa.bool_(): pd.BooleanDtype()}.get),
        lambda: table.to_pandas(strings_to_categorical=True).set_index("when"),
    ))()  # fmt: skip


def random_number(dice: Random, depth: int = 2) -> Any:
    if not depth or dice.random() < 0.6:
        return sw.col(dice.choice(NUMBERS))
    one, other = random_number(dice, depth - 1), dice.choice((random_number(dice, depth - 1), 2, -0.5))
    if dice.random() < 0.2:
        return dice.choice((operator.neg, abs, lambda value: value**2))(one)
    return dice.choice(ARITHMETIC)(*dice.sample((one, other), 2))


def random_condition(dice: Random, depth: int = 2) -> Any:
    compare = dice.choice(COMPARISONS)
    if depth and dice.random() < 0.5:
        one, other = random_condition(dice, depth - 1), random_condition(dice, depth - 1)
        return dice.choice((one & other, one | other, one | other, ~one))
    return dice.choice((
        compare(random_number(dice), dice.choice((0, 1.5, -20, random_number(dice)))),
        compare(sw.col("sensor"), dice.choice(("b", "b", "b", 1, sw.col("sensor")))),
        compare(sw.col("when"), BEGIN + timedelta(seconds=70)),
        compare(sw.col("day"), dice.choice((date(2024, 1, 2), "2024-01-02"))),
        compare(sw.col(dice.choice(("when", "at"))), dice.choice(("2024-10-26 23:41", "2024-10-26T23:41Z"))),
        sw.col("sensor").is_in(["a", "é"]), random_number(dice).is_in([1, 2, 0.5]),
        ~sw.col(dice.choice(("x", "sensor", "when"))).is_null(), sw.col(dice.choice(("flag", "n", "sensor"))),
    ))  # fmt: skip


def random_aggregate(dice: Random) -> Any:
    number = dice.choice((*NUMBERS, random_number(dice)))
    anything = dice.choice((number, "sensor", "when", "day"))
    return dice.choice((
        sw.count(), sw.count(anything), sw.sum(number), sw.mean(number), sw.std(number), sw.min(anything),
        sw.max(anything), sw.first(anything), sw.last(anything), sw.count_distinct(anything), sw.max_by(anything),
        sw.min_by(number, pick="sensor"), sw.sum(dice.choice((number, number, number, "sensor", "misspelt"))),
        dice.choice((sw.first, sw.last))(anything, by=dice.choice(("x", "n", "when", "sensor"))),
    ))  # fmt: skip


def random_window(dice: Random, name: str) -> Any:
    size = dice.choice((
        sw.Tumbling("5min"), sw.Tumbling("20s"), sw.Tumbling(seconds=7.5, offset=1),
        sw.Tumbling("1h", zone="Europe/Berlin"), sw.Sliding(seconds=90, every=30), sw.Sliding(seconds=50, every=20),
    ))  # fmt: skip
    several = {f"a{n}": random_aggregate(dice) for n in range(dice.randint(1, 4))}
    key = dice.choice((None, "sensor", "sensor", ["sensor", "n"], "x", "flag", ["day"], sw.col("n") % 2, "when"))
    how = several if dice.random() < 0.8 else random_aggregate(dice)
    return sw.Window(name, how, size, key=key, allowed_lateness=dice.choice((0, 0, 0, 60)))


def random_graph(seed: int) -> sw.Graph:
    """Return a table before filters and windows, with a Collect on most ports."""
    dice = Random(seed)
    zone, lag = dice.choice(("UTC", "Europe/Berlin")), dice.choice((0, 10, "2min"))
    last: Any = sw.Replay("rows", random_table(dice), time="at", zone=zone, lag=lag)
    nodes, paths = [last], []
    for n in range(dice.randint(0, 2)):
        nodes.append(step := sw.Filter(f"filter{n}", random_condition(dice)))
        paths.append(last >> step)
        last = step
    for n in range(dice.randint(1, 2)):
        nodes.append(window := random_window(dice, f"window{n}"))
        paths += [last >> window >> sw.Collect(f"out{n}")]
        paths += [window.late >> sw.Collect(f"late{n}")] if dice.random() < 0.7 else []
    if dice.random() < 0.3:  # a window on rows must judge late items as it does behind a source of rows
        on_rows = sw.Window("on_rows", lambda pane: (pane.start, len(pane.items)), sw.Tumbling("20s"))
        paths += [last >> on_rows >> sw.Collect("sizes"), last >> sw.Collect("kept")]
    paths += [node.error >> sw.Collect(f"{node.name}_errors") for node in nodes]
    return sw.Graph("random", *paths)
