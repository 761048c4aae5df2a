"""Compare an answer with DuckDB's, and judge it together with its messages."""

from __future__ import annotations

import math
import re
from collections import Counter, defaultdict
from datetime import UTC, date, datetime, timedelta
from decimal import Decimal
from enum import Enum
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any, NamedTuple

import pandas as pd

from tests.judge.cases import Case
from tests.judge.troubles import Trouble
from tests.judge.ways import WAYS, Answer, Row, ask_duckdb, ask_graph, gets_no_row, gets_no_value, has_no_pairs

RELATIVE_ERROR = 1e-12
ABSOLUTE_ERROR = 1e-9
"""Sums of floats differ by so much with the order of their terms. Only values of the kind "rough" get this room."""


class Outcome(Enum):
    EQUAL = "equal, no message"
    NAMED = "a message names the planted cause"
    CAUTIOUS = "equal, and a message names the planted cause"
    ABSENT = "equal, and a message rightly says that no row had an optional field, or a partner"
    WRONG = "WRONG without a message"
    NEEDLESS = "equal, but with a NEEDLESS message"
    UNEXPLAINED = "no right answer, and the message is NOT ABOUT a planted cause"
    NOT_JUDGED = "NOT JUDGED, because the judge itself has failed"

    @property
    def passes(self) -> bool:
        return self in (Outcome.EQUAL, Outcome.NAMED, Outcome.CAUTIOUS, Outcome.ABSENT)


class Verdict(NamedTuple):
    outcome: Outcome
    reason: str
    """The messages, and the first rows that differ."""
    columns: str


def judge(case: Case, ways: tuple[str, ...] = WAYS) -> dict[str, Verdict]:
    """Return the verdict for each way."""
    expected = ask_duckdb(case.question) if case.trouble is None or case.trouble.has_answer else None
    with TemporaryDirectory() as folder:
        answers = ask_graph(case, Path(folder), ways)
    verdicts = {way: verdict_on(case, answer, expected) for way, answer in answers.items()}
    if case.trouble is None and {"rows", "columns"} <= answers.keys():
        # DuckDB has one type for a column, and NULL for all that is missing. Our own ways must agree in these too.
        on_rows, on_columns = _types_in(answers["rows"]), _types_in(answers["columns"])
        if on_rows != on_columns and verdicts["columns"].outcome.passes:
            reason = f"on rows, the types {on_rows - on_columns} stand for {on_columns - on_rows}"
            verdicts["columns"] = verdicts["columns"]._replace(outcome=Outcome.WRONG, reason=reason)
    return verdicts


def _types_in(answer: Answer) -> Counter[tuple[str, type]]:
    return Counter((name, type(value)) for row in answer.rows or () for name, value in row.items())


def verdict_on(case: Case, answer: Answer, expected: list[Row] | None) -> Verdict:
    if expected is None or answer.rows is None:
        differences = ["there is no answer" if answer.rows is None else "no answer is right"]
    else:
        differences = compare(answer.rows, expected, case.question.columns)
    if not answer.messages:
        outcome = Outcome.WRONG if differences else Outcome.EQUAL
    elif case.trouble and any(_names(case.trouble, each) for each in answer.messages):
        outcome = Outcome.NAMED if differences else Outcome.CAUTIOUS
    elif not differences and all(_is_truly_absent(case, each) for each in answer.messages):
        outcome = Outcome.ABSENT
    else:
        outcome = Outcome.UNEXPLAINED if differences else Outcome.NEEDLESS
    return Verdict(outcome, "\n".join([*answer.messages, *differences]), answer.columns)


def _names(trouble: Trouble, message: str) -> bool:
    """The item that an error shows does not count, because it has the names of all columns."""
    words = re.sub(r" on item \{.*?: (?=\w+Error\()", " ", message)
    return all(re.search(pattern, words, re.DOTALL) for pattern in (trouble.cause, trouble.place))


def _is_truly_absent(case: Case, message: str) -> bool:
    """Neither JSON nor the empty side of a join tells its columns, so the name may as well be misspelt."""
    if "has matched none of" in message:
        return has_no_pairs(case.question)
    if silent := re.search(r"(\w+) has had no item on left", message):
        is_undeclared = case.question.inputs[0].format.save.__name__.endswith(("json_lines", "dicts"))
        return is_undeclared and gets_no_row(case.question, silent[1])
    found = re.search(r"(\w+): the field '(\w+)' was found in no item", message)
    return bool(found) and case.mentions("as_sparse|flat=True") and gets_no_value(case.question, *found.groups())


def compare(ours: list[Row], theirs: list[Row], kinds: dict[str, str]) -> list[str]:
    """Return how two answers differ in the columns of `kinds`. The order of the rows does not count."""
    exact = {name: kind for name, kind in kinds.items() if kind != "rough"}
    rough = [name for name in kinds if name not in exact]

    def exact_part(row: Row) -> tuple[Any, ...]:
        return tuple([_meaning(row.get(name), kind) for name, kind in exact.items()])

    waiting: dict[tuple[Any, ...], list[Row]] = defaultdict(list)
    for row in theirs:
        waiting[exact_part(row)].append(row)
    extra = []
    for row in ours:
        alike = waiting[exact_part(row)]
        for position, other in enumerate(alike):
            if all(_is_close(row.get(name), other[name]) for name in rough):
                del alike[position]
                break
        else:
            extra.append({name: row.get(name) for name in kinds})
    lacking = [row for rows in waiting.values() for row in rows]
    return _described(extra, lacking, kinds)


def _described(extra: list[Row], lacking: list[Row], kinds: dict[str, str]) -> list[str]:
    """If both sides have rows of their own, show the columns in which the most similar two differ."""
    if extra and lacking:
        ours = {name: _meaning(extra[0][name], kind) for name, kind in kinds.items()}
        unlike = [[name for name in kinds if _meaning(row[name], kinds[name]) != ours[name]] for row in lacking]
        names, theirs = min(zip(unlike, lacking, strict=True), key=lambda pair: len(pair[0]))
        values = "; ".join(f"{name} is {extra[0][name]!r}, not {theirs[name]!r}" for name in names)
        return [f"{len(extra)} rows stand for {len(lacking)} of DuckDB. In one, {values}"]
    sides = {"only we have": extra, "only DuckDB has": lacking}
    return [f"{who} {len(rows)} of the rows, such as {rows[0]}" for who, rows in sides.items() if rows]


def _is_missing(value: Any) -> bool:
    return value is None or value is pd.NA or value != value


def _meaning(value: Any, kind: str) -> Any:
    """Return a value with its type, so that True is not 1, 7.0 is not 7, and times with a zone go by their instant."""
    if _is_missing(value):
        return None
    if isinstance(value, dict):
        return tuple((name, _meaning(part, "")) for name, part in sorted(value.items()))
    if isinstance(value, datetime):
        return ("instant", value.astimezone(UTC)) if value.tzinfo else ("reading", value)
    if kind in ("int", "big", "decimal") and value == 0 and not isinstance(value, bool):
        return 0  # on purpose: the sum of no values is 0, and no value tells it its type
    if kind in ("float", "float32", "float or int", "decimal") and type(value) is int:  # as from fill_null(0)
        return Decimal if kind == "decimal" else float, value
    known = (bool, int, float, Decimal, str, date, timedelta)
    return next((each for each in known if isinstance(value, each)), type(value)), value


def _is_close(ours: Any, theirs: Any) -> bool:
    if _is_missing(ours) or _is_missing(theirs):
        return _is_missing(ours) and _is_missing(theirs)
    is_number = isinstance(ours, int | float | Decimal) and not isinstance(ours, bool)
    return is_number and math.isclose(ours, theirs, rel_tol=RELATIVE_ERROR, abs_tol=ABSOLUTE_ERROR)
