"""Draw the program of a seed. No node of it uses the clock for its results."""

from __future__ import annotations

import re
from functools import partial
from pathlib import Path
from random import Random
from typing import Any

import pyarrow as pa

from tests.judge import saving
from tests.judge.cases import draw_case
from tests.judge.harmless.program import Program
from tests.judge.questions.question import Input
from tests.judge.ways import save_inputs

_MOST_ROWS = 60
"""Larger tables cost too much when each row travels alone."""
_CSV_TYPES = ("", ", types={}", ", types='guess'")
_WITHOUT_STATE = (
    ("sw.Filter", "lambda row: row.get('code') != '404'"),
    ("sw.Filter", "lambda row: int(row['v']) % 5"),
    ("sw.Map", "lambda row: {**row, 'twice': row['v'] * 2}"),
    ("sw.FlatMap", "lambda row: [row] * (int(row['v']) % 3)"),
    ("sw.Filter", "col('v') > 2"),
    ("sw.Assign", "more=col('v') + col('v')"),
    ("sw.Select", "'t', 'k', 'v'"),
    ("sw.MapAsync", "own.soon, concurrency=4"),
)
_LAST_STEPS = (
    ("sw.Assign", "total=col('t') + col('v')"),
    ("sw.Map", "col('v') * 2"),
    ("sw.Reduce", "{'most': sw.max('v'), 'total': sw.sum('v')}, key='k'"),
    ("sw.TopK", "2, 'v'"),
    ("sw.Deduplicate", "'v', within=float('inf')"),
)
_MODELS = ("[]", "own.deque()", "own.Model()", "own.SlottedModel()", "own.DataModel()", "{'inner': own.Model()}")
_WINDOWS = ("sw.Tumbling(seconds=10)", "sw.Sliding(seconds=10, every=5)", "sw.Session(gap=4)")


def draw_program(seed: int) -> Program:
    dice = Random(f"program {seed}")
    weights = {partial(_question, seed=seed): 35, _with_own_code: 43, _csv_without_times: 12, _service_in_trouble: 10}
    program = dice.choices([*weights], [*weights.values()])[0](dice)
    program.has_small_columns = dice.random() < 0.6
    return program


def _question(dice: Random, seed: int) -> Program:
    """Return the graph that `python -m tests.judge --show SEED` has, perhaps with other `types=`."""
    case = draw_case(seed)
    question = case.question
    question.inputs = [Input(table.take([*range(len(table))][:_MOST_ROWS]), how) for table, how in question.inputs]
    program = Program(f"question, {case.kind}", partial(save_inputs, question))
    for line in [*question.lines, f"out = {question.sink}"]:
        variable, kind, arguments = re.fullmatch(r'(\w+) = ([\w.]+)\("\w+"(?:, )?(.*)\)', line).groups()
        if kind.endswith(".CSV") and not case.trouble and dice.random() < 0.75:
            arguments = re.sub(r", types=\{.*?\}", "", arguments) + dice.choice(_CSV_TYPES)
        program.add(variable, kind, arguments)
        sends_interim_results = kind in ("sw.Reduce", "sw.TopK") or "allowed_lateness" in arguments
        if sends_interim_results and "final=True" not in arguments and not question.is_in_order:
            program.uses_order.add(variable)
        has_late_rows = "late rows" in case.kind or "too small a lag" in case.kind
        if has_late_rows and re.search("Join|Enrich", kind):  # the other input decides which rows are late
            program.uses_order.add(variable)
    program.link(*question.path, "out")
    for path in question.side_paths:
        program.link(*path.split(" >> "))
    return program


def _rows(dice: Random, disorder: int) -> list[dict[str, Any]]:
    rows, time = [], 1000
    for _ in range(dice.choice((8, 20, 20, 40))):
        time += dice.choice((0, 1, 1, 2, 3, 9))
        row = {"t": time - dice.randint(0, disorder), "k": dice.choice("abc"), "v": dice.randint(1, 12)}
        rows.append(row | {"code": dice.choice(("200", "404", None)), "version": dice.choice(("1.1", "1.10", "2.5"))})
    return rows


def _save(how: Any, rows: list[dict[str, Any]], folder: Path) -> dict[str, Any]:
    return {"saved_rows": how(pa.Table.from_pylist(rows), folder)}


class _Chain:
    """A program while it is drawn: a source, and steps in a row."""

    def __init__(self, dice: Random, family: str, disorder: int = 0, lag: int | None = 0, how: Any = None) -> None:
        """With the lag None, rows have no event times. `how` saves them."""
        self.dice = dice
        how = how or dice.choice((saving.as_dicts, saving.as_dicts, saving.as_arrow, saving.as_csv, saving.as_csv))
        self.program = Program(family, partial(_save, how, _rows(dice, disorder)))
        arguments = f"saved_rows, time='t', lag={lag}" if lag is not None else "saved_rows"
        if how is saving.as_csv:
            self.last = self.program.add("rows", "sw.connectors.CSV", arguments + dice.choice(("", *_CSV_TYPES)))
        else:
            self.last = self.program.add("rows", "sw.Replay", arguments)
        self.is_divided = False
        """Whether the rows are divided by key if the graph runs on shards."""

    def then(self, kind: str, arguments: str = "") -> str:
        variable = f"{kind.rpartition('.')[2].lower()}{len(self.program.nodes)}"
        self.program.link(self.last, self.program.add(variable, kind, arguments))
        self.last = variable
        self.is_divided |= "key=" in arguments
        return variable

    def without_state(self) -> None:
        self.then(*self.dice.choice(_WITHOUT_STATE))

    def with_state(self) -> None:
        spelling = self.dice.choice(("", "ByLocal"))
        self.then("own." + self.dice.choice((f"Visits{spelling}", f"Recent{spelling}", f"Novel{spelling}", "Numbered")))
        self._needs_order_of_all_keys()

    def keyed(self) -> None:
        self.then(self.dice.choice(("own.History", "own.HistoryByLocal")), self._key())

    def timers(self) -> None:
        kind = self.dice.choice(("", "Ordered")) + self.dice.choice(("Watchdog", "Bursts", "Buckets"))
        self.then(f"own.{kind}", self._key())

    def reduce(self) -> None:
        arguments = f"own.learn, initial={self.dice.choice(_MODELS)}"
        if self.dice.random() < 0.5:
            self.then("sw.Reduce", f"{arguments}, key=lambda row: row['k']")
        else:
            self.then("sw.Reduce", arguments)
            self._needs_order_of_all_keys()
        self.then("sw.Map", "own.summary")

    def window(self) -> None:
        total = self.dice.choice(("sw.sum('v')", "sw.sum(lambda row: int(row['v']))", "sw.count()"))
        self.then("sw.Window", f"{{'v': {total}}}, {self.dice.choice(_WINDOWS)}, key='k'")
        self.then("sw.Select", "'k', 'v', t='end'")

    def refusing(self) -> None:
        node = self.then("sw.Map", "own.picky")
        policy = self.dice.choice(("skip", "skip", "port", "fail"))
        if policy == "port":
            self.program.link(f"{node}.error", self.program.add(f"refused_by_{node}", "sw.Collect"))
        elif policy == "skip":
            self.program.supervise[node] = policy

    def _key(self) -> str:
        return self.dice.choice(("key='k'", "key=lambda row: row['k']"))

    def _needs_order_of_all_keys(self) -> None:
        if self.is_divided:
            self.program.uses_order.add(self.last)


def _with_own_code(dice: Random) -> Program:
    has_times = dice.random() < 0.8
    disorder, lag = dice.choice(((0, 0), (0, 0), (0, 4), (4, 4), (12, 1))) if has_times else (0, 0)
    family = "own code, late rows" if disorder > lag else "own code"
    chain = _Chain(dice, family, disorder, lag if has_times else None)
    weights = {chain.without_state: 6, chain.with_state: 3, chain.keyed: 1, chain.reduce: 2}
    if has_times:
        weights |= {chain.timers: 7, chain.window: 2}
    steps = dice.choices([*weights], [*weights.values()], k=dice.choice((1, 2, 2, 3)))
    if dice.random() < 0.15:
        steps.insert(dice.randint(0, len(steps)), chain.refusing)
    for step in steps:
        step()
    chain.then("sw.Collect")
    return chain.program


def _csv_without_times(dice: Random) -> Program:
    """Without `time=` and `types=`, the nodes decide which cells become numbers."""
    chain = _Chain(dice, "own code, CSV without times", lag=None, how=saving.as_csv)
    for _ in range(dice.choice((0, 1, 1, 2))):
        chain.without_state()
    if dice.random() < 0.6:
        chain.then(*dice.choice(_LAST_STEPS))
    chain.then("sw.Collect")
    return chain.program


def _service_in_trouble(dice: Random) -> Program:
    trouble = dice.choice(("unsaveable state", "forgotten state", "a hanging call", "a silent source", "skipped rows"))
    chain = _Chain(dice, f"service, {trouble}")
    program = chain.program
    program.run = "serve(graph)"
    if trouble == "forgotten state":
        chain.with_state()
        program.before.append("graph.run_to_end(store=store, at_end='suspend')")
        program.run = "graph.run_to_end(store=store, resume=True)"
    elif trouble == "a hanging call":
        chain.then("sw.MapAsync", "own.hang, concurrency=1")
    else:
        if trouble == "unsaveable state":
            chain.then("own.Unsaveable")
            program.run = "serve(graph, store=store)"
        elif trouble == "skipped rows":
            program.supervise[chain.then("sw.Map", "own.picky")] = "skip"
        else:
            chain.then("sw.Window", "sw.count(), sw.Tumbling(seconds=10)")
        program.link(program.add("silent", "own.Silent"), chain.last)
    chain.then("sw.Collect")
    return program
