"""Answer a question in DuckDB, and with its graph: on rows, on columns and on shards."""

from __future__ import annotations

import warnings
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, field
from datetime import timedelta
from functools import cache
from pathlib import Path
from typing import Any
from unittest.mock import patch

import duckdb
import pyarrow as pa

import streamweave_lab as sw
from streamweave_lab.engine.core.columns import plan
from streamweave_lab.graph.on_columns import InColumns
from streamweave_lab.operators import Ranking
from tests.judge.cases import Case
from tests.judge.questions.question import Question
from tests.judge.tables import LARGE
from tests.stored_blocks import blocks_through_bytes

Row = dict[str, Any]
WAYS = ("rows", "columns", "shards")
IMPORTS = """\
from datetime import date, datetime, timedelta
from decimal import Decimal
from zoneinfo import ZoneInfo

import streamweave_lab as sw
from streamweave_lab import col
"""
FEWEST_ROWS = (
    "connectors.formats.csv.blocks.FEWEST_ROWS",
    "connectors.files.read.columnar.blocks._FEWEST_ROWS",
    "operators.combining.matching.buffering.FEWEST_ROWS",
    "operators.combining.sorting._FEWEST_ROWS",
    "engine.core.columns.stamps._FEWEST_SORTED",
    "operators.windows.on_columns.few_rows.FEWEST_ROWS",
    "operators.windows.on_columns.few_rows.FEWEST_COPIES",
    "operators.windows.on_columns.sliding._ROWS_OF_A_PANE",
)
BATCH_SIZES = (
    "engine.starting.run_to_end._FIXED_BATCH",
    "cluster.virtual._BATCH",
    "engine.core.columns.runners.LARGEST_OF_COLUMNS",
)


@cache
def database() -> duckdb.DuckDBPyConnection:
    connection = duckdb.connect(config={"threads": 1})
    connection.execute("SET TimeZone = 'UTC'")
    return connection


def ask_duckdb(question: Question) -> list[Row]:
    """DuckDB gets the tables as they were drawn, not as the package has read them."""
    for table, _ in question.inputs:
        database().register(table.name, table.arrow().append_column("_n", pa.array(range(len(table)), pa.int64())))
    rows = database().sql(question.sql()).to_arrow_table().to_pylist()
    return [{name: _from_duckdb(value, question.columns[name]) for name, value in row.items()} for row in rows]


def gets_no_value(question: Question, node: str, name: str) -> bool:
    """Return whether a column is missing in all rows that a node gets. Call this after `ask_duckdb`."""
    rows = "other_rows" if name.startswith("other_") and "join" in node else question.taken.get(node, question.last)
    return database().sql(question.sql(f'SELECT count("{name}") FROM {rows}')).fetchall() == [(0,)]


def gets_no_row(question: Question, node: str) -> bool:
    """Return whether no row reaches a node, or the left input of a join. Call this after `ask_duckdb`."""
    return database().sql(question.sql(f"SELECT count(*) FROM {question.taken[node]}")).fetchall() == [(0,)]


def has_no_pairs(question: Question) -> bool:
    """Return whether no row has a partner in the second table. Call this after `ask_duckdb`."""
    return database().sql(question.sql(f"SELECT count(*) FROM {question.pairs}")).fetchall() == [(0,)]


def _from_duckdb(value: Any, kind: str) -> Any:
    if isinstance(value, pa.MonthDayNano):
        return timedelta(days=value.days, microseconds=value.nanoseconds // 1000)
    if value is not None and kind in ("int", "big"):  # Arrow has no HUGEINT, and gives decimals
        return int(value)
    if value is not None and kind == "float or int":
        return float(value)
    return value


@dataclass
class Answer:
    rows: list[Row] | None = None
    """None if the graph was refused or has failed."""
    messages: list[str] = field(default_factory=list)
    """The error and the warnings that the user of `run_to_end()` sees."""
    columns: str = "never"
    """Whether columns went from node to node: "never", "in part" if some batches became rows again, or "always"."""
    is_planned_on_rows: bool = False


def save_inputs(question: Question, folder: Path) -> dict[str, Any]:
    saved = {}
    for table, how in question.inputs:
        (folder / table.name).mkdir()
        saved[f"saved_{table.name}"] = how.save(table.arrow(), folder / table.name)
    return saved


def ask_graph(case: Case, folder: Path, ways: tuple[str, ...] = WAYS) -> dict[str, Answer]:
    """Return the answer of each way. All run the same graph, so no run may change it."""
    names, drawing = save_inputs(case.question, folder), Answer()
    with _listening(drawing):
        exec(IMPORTS + case.question.program(), names)
    answers = {way: Answer(messages=[*drawing.messages]) for way in ways}
    if "graph" in names:
        with _like_large_tables(case):
            for way in sorted(ways):
                if way == "rows" and "columns" in ways and answers["columns"].is_planned_on_rows:
                    answers[way] = answers["columns"]  # it would be the same run again
                    continue
                with _listening(answers[way]):
                    _run(names["graph"], way, case.shards, answers[way])
    return answers


@contextmanager
def _listening(answer: Answer) -> Iterator[None]:
    with warnings.catch_warnings(record=True) as caught:
        warnings.simplefilter("always")
        warnings.simplefilter("ignore", ResourceWarning)  # the garbage of other tests
        try:
            yield
        except Exception as error:
            answer.messages.append(f"{type(error).__name__}: {error}")
    answer.messages += [str(each.message) for each in caught]


@contextmanager
def _like_large_tables(case: Case) -> Iterator[None]:
    """Let a small table take the paths of a large one: several batches, and columns although rows would be quicker."""
    with ExitStack() as patches:
        if len(case.question.inputs[0].table) < LARGE:
            for name, size in (dict.fromkeys(FEWEST_ROWS, 1) | dict.fromkeys(BATCH_SIZES, case.batch)).items():
                patches.enter_context(patch(f"streamweave_lab.{name}", size))
        yield


def _run(graph: sw.Graph, way: str, shards: int, answer: Answer) -> None:
    if way == "rows":
        with patch.object(plan, "_missing_library", lambda: "the judge wants them"):
            run = graph.run_to_end()
    elif way == "shards":
        with blocks_through_bytes():
            run = graph.run_to_end(shards=shards)
    else:
        with _noting_columns(answer):
            run = graph.run_to_end()
        nodes = run.status().nodes
        answer.is_planned_on_rows = not any(each.on_columns for each in nodes)
        if answer.columns == "always" and any("were rows" in (each.columns_note or "") for each in nodes):
            answer.columns = "in part"
    answer.rows = _rows_in(run["out"].items)


def _noting_columns(answer: Answer) -> Any:
    """Look at what really travels, because a node that is planned on columns may still get rows."""
    put = plan.ColumnsChannel.put

    def noting(channel: Any, entry: Any) -> None:
        if isinstance(getattr(entry, "items", None), InColumns):
            answer.columns = "always"
        put(channel, entry)

    return patch.object(plan.ColumnsChannel, "put", noting)


def _rows_in(items: Any) -> list[Row]:
    rows: list[Row] = []
    for item in items.values() if isinstance(items, dict) else items:
        if isinstance(item, Ranking):
            rows += [{**row, "place": place} for place, row in enumerate(item.items, 1)]
        else:
            rows.append(item if isinstance(item, dict) else {"value": item})
    return rows
