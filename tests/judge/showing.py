"""Show a case as a program that runs by itself, with its SQL and its verdicts."""

from __future__ import annotations

import re
from dataclasses import replace

import pyarrow as pa

from tests.judge.cases import Case
from tests.judge.questions.question import Input
from tests.judge.tables import Table
from tests.judge.verdicts import judge
from tests.judge.ways import IMPORTS

_BEGINNING = """\
from math import nan
from pathlib import Path
from tempfile import mkdtemp

import pyarrow as pa

from tests.judge import saving
"""


def shrunk(case: Case) -> Case:
    """Return a failing case with as few rows as give the same outcome. A planted trouble keeps all its rows."""
    failed = {way: verdict.outcome for way, verdict in judge(case).items() if not verdict.outcome.passes}
    if not failed or case.trouble:
        return case
    way, outcome = next(iter(failed.items()))
    for number in range(len(case.question.inputs)):
        size = len(case.question.inputs[number].table) // 2
        while size:
            for start in reversed(range(0, len(case.question.inputs[number].table), size)):
                smaller = _without_rows(case, number, range(start, start + size))
                if len(smaller.question.inputs[number].table) and judge(smaller, (way,))[way].outcome is outcome:
                    case = smaller
            size //= 2
    return case


def _without_rows(case: Case, number: int, rows: range) -> Case:
    inputs = [*case.question.inputs]
    table, saved = inputs[number]
    inputs[number] = Input(table.take([each for each in range(len(table)) if each not in rows]), saved)
    return replace(case, question=replace(case.question, inputs=inputs))


def as_program(case: Case, reasons: str = "") -> str:
    """Return the program. Its batches have the usual size, and its tables only the columns that matter."""
    question, said = case.question, case.question.program() + reasons
    lines = [f"# Seed {case.seed}: {case.kind}", IMPORTS + _BEGINNING]
    for table, saved in question.inputs:
        needed = ("id", "m", "other_m")  # folders are divided by m
        named = [name for name in table.columns if name in needed or re.search(f"'{name}'| {name} is ", said)]
        lines += ["table = pa.table({", *(f"    {name!r}: {_array(table, name)}," for name in named), "})"]
        lines.append(f"saved_{table.name} = saving.{saved.save.__name__}(table, Path(mkdtemp()))")
    lines += [question.program(), f'print(graph.run_to_end()["out"].items)  # or with shards={case.shards}', ""]
    return "\n".join([*lines, *_commented(question.sql())])


def with_verdicts(case: Case) -> str:
    verdicts = judge(case)
    lines = [as_program(case, " ".join(each.reason for each in verdicts.values() if " stand for " in each.reason)), ""]
    for way, verdict in verdicts.items():
        lines += _commented(f"On {way}: {verdict.outcome.value}\n{verdict.reason}".strip())
    return "\n".join(lines)


def _commented(text: str) -> list[str]:
    return [f"# {line}" for line in text.splitlines()]


def _array(table: Table, name: str) -> str:
    column = table.columns[name]
    values = re.sub(r"datetime\.timezone\.utc", "ZoneInfo('UTC')", repr(column.values)).replace("datetime.date", "date")
    return f"pa.array({values}, {_type(column.type)})"


def _type(of: pa.DataType) -> str:
    if pa.types.is_timestamp(of):
        return f"pa.timestamp({of.unit!r}, {of.tz!r})"
    if pa.types.is_decimal(of):
        return f"pa.decimal128({of.precision}, {of.scale})"
    if pa.types.is_struct(of):
        return f"pa.struct({ {each.name: str(each.type) for each in of} })"
    return repr(str(of))
