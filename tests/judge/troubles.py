"""Troubles that users have. Each plants one in a question, whose SQL gives the answer that the user meant."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from random import Random
from typing import Any, NamedTuple

import pyarrow as pa

from tests.judge import saving
from tests.judge.questions import joins, steps, windows
from tests.judge.questions.aggregates import Key, draw_key
from tests.judge.questions.question import Question, Term
from tests.judge.questions.sources import begin
from tests.judge.saving import Format
from tests.judge.tables import (
    CLOCK_CHANGES,
    DAY,
    HOUR,
    MINUTE,
    STEPS,
    Column,
    Setting,
    Table,
    draw_table,
    time_column,
)

_COUNT = {"rows": Term("sw.count()", "count(*)", "int")}
_WINDOW_OR_JOIN = r"\b(window|windowjoin|intervaljoin|enrich)\d"
_NO_KEY = Key("", {})
_WITH_TYPES = (*saving.IN_MEMORY, *(each for each in saving.FILES if each.source in ("Parquet", "Arrow")))


class Trouble(NamedTuple):
    plant: Callable[[Random], Question]
    cause: str
    """A pattern that a message about this trouble matches."""
    place: str
    """A pattern for the very node, column or file in which it is planted. The message must name that too."""
    has_answer: bool
    """False if no answer is right, so that there must be a message."""

    @property
    def name(self) -> str:
        return self.plant.__name__.replace("_", " ")


TROUBLES: list[Trouble] = []


def _trouble(cause: str, place: str, *, has_answer: bool = True) -> Callable[[Any], Any]:
    return lambda plant: TROUBLES.append(Trouble(plant, cause, place, has_answer)) or plant


def _drawn(
    dice: Random, saved: Format | None = None, setting: Setting | None = None, **options: Any
) -> tuple[Question, Table, Format]:
    """Return an empty question, and a table with enough rows to show what its columns hold."""
    question, saved = (
        Question(dice, setting or Setting(*dice.choice(CLOCK_CHANGES), dice.choice(STEPS))),
        saved or dice.choice(_WITH_TYPES),
    )
    return question, draw_table(dice, "sales", question.setting, lacks=saved.lacks, length=25, **options), saved


def _begun(dice: Random, saved: Format | None = None, setting: Setting | None = None, **options: Any) -> Question:
    begin(*(drawn := _drawn(dice, saved, setting, **options)))
    return drawn[0]


def _compare_only(question: Question, *names: str) -> Question:
    question.columns = {name: question.columns[name] for name in names}
    return question


# --- Time ---


@_trouble(r"\blate\b.*lag|lag.*\blate\b", _WINDOW_OR_JOIN)
def too_small_a_lag(dice: Random) -> Question:
    question, table, saved = _drawn(dice, saving.draw_format(dice), disorder=dice.choice((3, 10)))
    begin(question, table, saved, lag=dice.choice((None, table.lag / 2)))
    dice.choice((windows.window, windows.window, windows.window, joins.join, joins.enrich))(question)
    return question


@_trouble(r"\blate\b.*lag|lag.*\blate\b", _WINDOW_OR_JOIN)
def late_rows_in_the_second_table(dice: Random) -> Question:
    question = _begun(dice)
    dice.choice((joins.join, joins.enrich, joins.enrich))(question, joins.draw_other(question, disorder=10), lag=None)
    return question


@_trouble(r"(allowed_lateness|early)=.*final|final.*(allowed_lateness|early)=", r"\bwindow1\b")
def replaced_results(dice: Random) -> Question:
    question, table, saved = _drawn(dice, disorder=10)
    begin(question, table, saved, lag=None)
    key = draw_key(question)
    windows.aggregate(question, windows.place_any(question, key), key, _COUNT, f"allowed_lateness={table.lag}")
    summed = {"all": Term("sw.sum('rows')", 'sum("rows")', "int")}
    if dice.random() < 0.5:
        steps.total(question, summed)
    else:
        windows.aggregate(question, windows.place(question, windows.tumbling_size(question)), _NO_KEY, summed)
    return question


@_trouble(r"zone=", r"\bwindow1\b")
def days_without_a_zone(dice: Random) -> Question:
    setting = Setting(*dice.choice([each for each in CLOCK_CHANGES if each[0] != "UTC"]), 6 * HOUR)
    question, table, saved = _drawn(dice, setting=setting, time_kind="zoned")
    begin(question, table, saved, zone=dice.choice((None, repr(setting.zone))))
    size = windows.calendar_size("day", setting.zone)._replace(python="sw.Tumbling('1d')")
    windows.aggregate(question, windows.place(question, size), _NO_KEY, _COUNT)
    return _compare_only(question, "rows")


@_trouble(r"Thursday", r"\bwindow1\b")
def weeks_from_thursday(dice: Random) -> Question:
    question = _begun(dice, setting=Setting(*CLOCK_CHANGES[-1], dice.choice((6 * HOUR, 5 * DAY))))
    python = dice.choice(("sw.Tumbling('1w')", "sw.Tumbling('1w', zone='UTC')"))
    size = windows.calendar_size("week", "UTC")._replace(python=python)
    windows.aggregate(question, windows.place(question, size), _NO_KEY, _COUNT)
    return _compare_only(question, "rows")


@_trouble(r"\bby=", r"\bwindow1\b")
def first_by_arrival(dice: Random) -> Question:
    question, name = _begun(dice, disorder=10, has_ties=False), dice.choice(("first", "last"))
    picked = {name: Term(f"sw.{name}('id')", f"{name}(id ORDER BY _t)", "int")}
    key = draw_key(question)
    windows.aggregate(question, windows.place_any(question, key), key, picked)
    return question


@_trouble(r"20\d{6}|1970", r"'ymd'")
def dates_as_numbers(dice: Random) -> Question:
    setting = Setting(*CLOCK_CHANGES[-1], 5 * DAY)
    question, table, saved = _drawn(
        dice, dice.choice((saving.CSV, *_WITH_TYPES)), setting, time_kind="date", disorder=0
    )
    numbers = [int(f"{day:%Y%m%d}") for day in table.columns["at"].values]
    begin(question, table.with_column("ymd", Column("int", numbers, pa.int64())), saved, time="'ymd'")
    windows.aggregate(question, windows.place(question, windows.calendar_size("month", "UTC")), _NO_KEY, _COUNT)
    return question


@_trouble(r"twice|repeat", r"\bsales: ")
def the_repeated_hour_without_a_zone(dice: Random) -> Question:
    setting = Setting(*dice.choice((CLOCK_CHANGES[0], CLOCK_CHANGES[2])), 10 * MINUTE)
    question, table, saved = _drawn(dice, dice.choice((saving.CSV, *_WITH_TYPES)), setting, time_kind="zoned")
    table = table.with_column("clock", time_column(table.columns["at"].values, "local", setting.zone))
    begin(question, table, saved, time="'clock'", zone=repr(setting.zone), lag=table.lag + 2 * HOUR)
    windows.aggregate(question, windows.place_sliding(question), _NO_KEY, _COUNT)
    return question


@_trouble(r"time is missing|no field 'at'", r"\bsales\b", has_answer=False)
def a_row_without_a_time(dice: Random) -> Question:
    question, table, saved = _drawn(dice, saving.draw_format(dice))
    begin(question, table.with_cell("at", dice.randrange(len(table)), None), saved)
    windows.window(question)
    return question


# --- Files ---


@_trouble(r"#DIV/0!", r"'n'")
def a_bad_cell(dice: Random) -> Question:
    question, table, saved = _drawn(dice, saving.EXCEL if dice.random() < 0.15 else saving.CSV)
    numbers = [dice.randrange(200) for _ in range(len(table))]
    numbers[dice.randrange(len(table))] = saving.BAD_CELL
    begin(question, table.with_column("n", Column("int", numbers, pa.int64())), saved)
    question.query(f"SELECT * REPLACE (nullif(n, {saving.BAD_CELL}) AS n) FROM {question.last}")
    if dice.random() < 0.5:
        steps.keep(question, Term("col('n') > 9", "n > 9", "bool"))
    name = dice.choice(("sum", "max", "min"))
    steps.total(question, {name: Term(f"sw.{name}('n')", f"{name}(n)", "int")})
    return question


@_trouble(r"'(n|m|y|flag)'.*types=|types=.*\b(n|m|y|flag)\b", r"'(n|m|flag)'")
def text_that_is_calculated(dice: Random) -> Question:
    question, table, saved = _drawn(dice, saving.CSV)
    for name, values in (("n", (2, 9, 10, 100)), ("m", (3, 20, 100)), ("flag", (True, False))):
        table = table.with_column(name, replace(table.columns[name], values=dice.choices(values, k=len(table))))
    begin(question, table, saved, has_times=False, types=None)
    if dice.random() < 0.3:
        question.step(*dice.choice((("Map", "lambda row: {**row}"), ("Select", "'n', 'm', 'flag', 'id'"))))
    way = dice.choice(("calculate", "keep", "extreme", "top"))
    if way == "calculate":
        python = dice.choice(("col('n') + col('m')", "col('n') * 2", "col('n') - col('m')"))
        steps.calculate(question, Term(python, python.replace("col('", "").replace("')", ""), "int"))
    elif way == "keep":
        conditions = {"col('n') > col('m')": "n > m", "col('flag')": "flag", "~col('flag')": "NOT flag"}
        conditions |= {"col('n') >= 10": "n >= 10", "col('flag') == True": "flag", "col('n').is_in([9])": "n = 9"}
        steps.keep(question, Term(*dice.choice([*conditions.items()]), "bool"))
        steps.total(question, _COUNT)
    elif way == "extreme":
        name = dice.choice(("max", "min", "sum"))
        steps.total(question, {name: Term(f"sw.{name}('n')", f"{name}(n)", "int")})
    else:
        question.columns = {"n": "int"}
        steps.top(question, question.column("n"))
    return question


@_trouble(r"numbers as text.*cast", r"'code'")
def numbers_that_are_stored_as_text(dice: Random) -> Question:
    question = _begun(dice)
    way = dice.choice(("keep", "extreme", "top"))
    if way == "keep":
        steps.keep(question, Term("col('code') > '9'", "code::INTEGER > 9", "bool"))
    elif way == "extreme":
        steps.total(question, {"max": Term("sw.max('code')", "arg_max(code, code::INTEGER)", "numeral")})
    else:
        steps.top(question, Term("'code'", "code::INTEGER", "numeral"))
    return question


@_trouble(r"rows\.csv~", r"sales")
def a_backup_in_the_folder(dice: Random) -> Question:
    question = _begun(dice, saving.CSV_WITH_BACKUP)
    windows.window(question)
    return question


# --- Names, keys and expressions ---


@_trouble(r"'amuont'", r"'amuont'", has_answer=False)
def a_misspelt_name(dice: Random) -> Question:
    question = _begun(dice, saving.draw_format(dice))
    size = f"sw.Tumbling(seconds={windows.draw_seconds(question)})"
    uses = (
        ("Filter", "col('amuont') > 2"),
        ("Filter", "col('amuont').is_null()"),
        ("Map", "col('amuont').fill_null(0)"),
        ("Assign", "twice=col('amuont') * 2"),
        ("Select", "'id', 'amuont'"),
        ("Window", f"{{'sum': sw.sum('amuont')}}, {size}"),
        ("Window", f"{{'rows': sw.count()}}, {size}, key='amuont'"),
        ("Reduce", "{'values': sw.count('amuont')}"),
        ("Deduplicate", "'amuont', within=float('inf')"),
        ("TopK", "3, 'amuont'"),
        ("Lookup", "[{'amuont': 1, 'name': 'one'}], on='amuont'"),
    )
    question.step(*dice.choice(uses))
    return question


@_trouble(r"number never equals text|text never equals a number", r"'n'")
def keys_of_two_types(dice: Random) -> Question:
    question = _begun(dice)
    add = dice.choice((joins.join, joins.enrich, joins.look_up))
    other = joins.draw_other(question, dice.choice(saving.IN_MEMORY), length=6)
    codes = Column("numeral", ["7", "9", "10", "100", "-7", "2"], pa.string())
    add(question, other._replace(table=other.table.with_column("other_code", codes), keys=[("n", "other_code")]))
    return question


@_trouble(r"'n_right'.*rename", r"'n_right'")
def a_name_on_both_sides_of_a_join(dice: Random) -> Question:
    question = _begun(dice, saving.draw_format(dice))
    other = joins.renamed(joins.draw_other(question), {"other_n": "n"})
    dice.choice((joins.join, joins.enrich))(question, other)
    return question


@_trouble(r"twice|repeat|more than once|several rows|2 rows", r"\blookup1\b", has_answer=False)
def repeated_keys_in_a_lookup(dice: Random) -> Question:
    question = _begun(dice)
    other = joins.draw_other(question, dice.choice(saving.IN_MEMORY), length=6)
    keys = Column("text", dice.sample("abcdea", 6), pa.string())
    joins.look_up(question, other._replace(table=other.table.with_column("other_k", keys), keys=[("k", "other_k")]))
    return question


@_trouble(r"'id'", r"\blookup1\b", has_answer=False)
def a_clash_in_a_lookup(dice: Random) -> Question:
    question = _begun(dice, saving.draw_format(dice))
    question.step("Lookup", "[{'k': 'a', 'id': 1}, {'k': 'b', 'id': 2}], on='k'")
    return question


@_trouble(r"ZeroDivisionError|by zero", r"\b(filter|assign|window)1\b", has_answer=False)
def division_by_zero(dice: Random) -> Question:
    question, table, saved = _drawn(dice, saving.draw_format(dice))
    position = dice.randrange(len(table))
    begin(question, table.with_cell("n", position, 0).with_cell("y", position, 1.5), saved)
    quotient = f"col({dice.choice(('id', 'y'))!r}) {dice.choice(('/', '//', '%'))} col('n')"
    size = f"sw.Tumbling(seconds={windows.draw_seconds(question)})"
    uses = (("Filter", f"{quotient} > 1"), ("Assign", f"q={quotient}"), ("Window", f"sw.sum({quotient}), {size}"))
    question.step(*dice.choice(uses))
    return question
