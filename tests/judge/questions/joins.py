"""Random steps with a second table. Its columns begin with `other_`, so that no names clash."""

from __future__ import annotations

import re
from typing import NamedTuple

from tests.judge.questions.question import Question, quoted
from tests.judge.questions.sources import add_source, add_table, kinds_of
from tests.judge.questions.windows import draw_seconds, micros, tumbling_size
from tests.judge.saving import IN_MEMORY, Format, draw_format
from tests.judge.tables import LARGE, Table, draw_table

_KEYS = (
    *[[("k", "k")]] * 4,
    *([(name, name)] for name in ("n", "x", "big", "price", "share", "word", "flag", "day", "local", "seen")),
    [("n", "m")],
    [("n", "x")],
    [("price", "n")],
    [("x", "price")],
    [("day", "local")],
    [("k", "k"), ("flag", "flag")],
    [("k", "k"), ("n", "x")],
)


class Other(NamedTuple):
    """A second table, and the pairs of columns that must be equal."""

    table: Table
    format: Format
    keys: list[tuple[str, str]]

    def names(self, side: int) -> str:
        names = [pair[side] for pair in self.keys]
        return repr(names if len(names) > 1 else names[0])

    @property
    def matches(self) -> str:
        return " AND ".join(f"a.{quoted(left)} = b.{quoted(right)}" for left, right in self.keys)


def draw_other(question: Question, saved: Format | None = None, **options: object) -> Other | None:
    """Return None if the rows so far have no column by which to join."""
    dice = question.dice
    saved = saved or draw_format(dice)
    length = 12 if len(question.inputs[0].table) == LARGE else dice.choice((1, 6, 12, 25))
    options = {"length": length, "has_ties": False, **options}
    table = draw_table(dice, "other", question.setting, lacks=saved.lacks, prefix="other_", **options)
    pairs = [[(left, f"other_{right}") for left, right in each] for each in _KEYS]
    kinds = kinds_of(table, saved)
    possible = [each for each in pairs if all(left in question.columns and right in kinds for left, right in each)]
    return Other(table, saved, dice.choice(possible)) if possible else None


def _joined(question: Question, other: Other, how: str, near: str, time: str) -> None:
    right = kinds_of(other.table, other.format)
    columns = [f"a.{quoted(name)}" for name in question.columns] + [f"b.{quoted(name)}" for name in right]
    tables = f"{question.last} a {how} other_rows b ON {other.matches} AND {near}"
    question.query(f"SELECT {', '.join(columns)}, {time} AS _t, 0 AS _n FROM {tables}")
    question.columns |= right
    question.is_in_order = False


def _of(side: str, sql: str) -> str:
    return re.sub(r"\b_t\b", f"{side}._t", sql)


def join(question: Question, other: Other | None = None, **options: object) -> None:
    """Add an IntervalJoin or a WindowJoin. `options` are those of the second source."""
    dice = question.dice
    if not (other := other or draw_other(question)):
        return
    source, is_flat = add_source(question, other.table, other.format, **options), dice.random() < 0.75
    flat = "flat=True" if is_flat else ""
    if dice.random() < 0.6:
        before, after = dice.choice((0, 1, -0.5)) * (seconds := draw_seconds(question)), seconds
        name = question.node("IntervalJoin", other.names(0), other.names(1), f"within=({before}, {after})", flat)
        near = f"b._t - a._t BETWEEN {-micros(before)} AND {micros(after)}"
        time = f"CASE WHEN b._t IS NULL THEN a._t + {micros(after)} ELSE greatest(a._t, b._t) END"
    else:
        size = tumbling_size(question)
        name = question.node("WindowJoin", other.names(0), other.names(1), size.python, flat)
        near = f"{_of('a', size.start)} = {_of('b', size.start)}"
        time = f"{_of('a', size.end)} - 1"
    question.side_paths += [" >> ".join([*question.path, f"{name}.left"]), f"{source} >> {name}.right"]
    question.path, question.unique = [name], None
    is_outer = is_flat and dice.random() < 0.3
    _joined(question, other, "LEFT JOIN" if is_outer else "JOIN", near, time)
    if is_outer:
        question.side_paths.append(f"{name}.left_only >> {question.step('Filter', 'lambda row: True')}")
    elif not is_flat:
        question.step("Map", "lambda pair: pair[0] | pair[1]")
    question.is_behind_window |= name.startswith("windowjoin")


def enrich(question: Question, other: Other | None = None, **options: object) -> None:
    if not (other := other or draw_other(question)):
        return
    source = add_source(question, other.table, other.format, **options)
    how = "flat=True"
    if question.dice.random() < 0.25:
        nothing = dict.fromkeys(other.table.columns)
        how = f"how=lambda item, row: item | row, otherwise=lambda item: item | {nothing}"
    name = question.step("Enrich", f"key={other.names(0)}", f"table_key={other.names(1)}", how)
    question.side_paths.append(f"{source} >> {name}.table")
    _joined(question, other, "ASOF LEFT JOIN", "a._t >= b._t", "a._t")


def draw_lookup(question: Question) -> Other | None:
    """Return a table in which no key comes twice."""
    if not (other := draw_other(question, question.dice.choice(IN_MEMORY))):
        return None
    columns = other.table.columns
    keys = zip(*(columns[right].values for _, right in other.keys), strict=True)
    positions = {key: position for position, key in enumerate(keys)}
    return other._replace(table=other.table.take(sorted(positions.values())))


def look_up(question: Question, other: Other | None = None) -> None:
    if not (other := other or draw_lookup(question)):
        return
    renamed = {right: left for left, right in other.keys} if question.dice.random() < 0.5 else {}
    keys = [(left, renamed.get(right, right)) for left, right in other.keys]
    columns = {renamed.get(name, name): column for name, column in other.table.columns.items()}
    table = Table("other", columns, other.table.time, 0)
    add_table(question, table, other.format)
    question.step("Lookup", "saved_other", f"on={other.names(0)}", f"table_on={other.names(1)}" * (not renamed))
    added = {name: column.kind for name, column in columns.items() if name not in {right for _, right in keys}}
    matches = other._replace(keys=keys).matches
    selected = ", ".join(f"b.{quoted(name)}" for name in added)
    question.query(f"SELECT a.*, {selected} FROM {question.last} a LEFT JOIN other_rows b ON {matches}")
    question.columns |= added
