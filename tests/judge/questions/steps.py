"""Random steps that take one stream and need no windows."""

from __future__ import annotations

from tests.judge.questions.aggregates import (
    argument,
    draw_aggregates,
    draw_key,
    draw_rolling_aggregates,
    in_python,
    in_sql,
    kinds_in,
)
from tests.judge.questions.expressions import ORDERED, any_column, any_value, condition
from tests.judge.questions.question import Question, Term, quoted
from tests.judge.questions.windows import draw_seconds, micros


def keep(question: Question, wanted: Term | None = None) -> None:
    wanted = wanted or condition(question)
    question.step("Filter", wanted.python)
    question.query(f"SELECT * FROM {question.last} WHERE {wanted.sql}")


def assign(question: Question) -> None:
    dice = question.dice
    names = [f"{question.name('v')}_{n}" for n in range(dice.randint(1, 2))]
    if dice.random() < 0.2 and "y" in question.columns:
        names[-1] = "y"
    terms = {name: any_value(question) for name in names}
    question.step("Assign", *(f"{name}={term.python}" for name, term in terms.items()))
    kept = quoted(*(name for name in question.columns if name not in terms), "_t", "_n")
    added = ", ".join(f"{term.sql} AS {quoted(name)}" for name, term in terms.items())
    question.query(f"SELECT {kept}, {added} FROM {question.last}")
    question.columns |= kinds_in(terms)


def select(question: Question) -> None:
    dice, names = question.dice, [*question.columns]
    kept = dice.sample(names, dice.randint(1, len(names)))
    old, new = kept.pop(), question.name("renamed")
    question.step("Select", *map(repr, kept), f"{new}={old!r}")
    question.query(f"SELECT {quoted(*kept, '_t', '_n')}, {quoted(old)} AS {new} FROM {question.last}")
    question.columns = {name: question.columns[name] for name in kept} | {new: question.columns[old]}
    question.unique = question.unique if question.unique in kept else None


def deduplicate(question: Question) -> None:
    key = draw_key(question, may_be_none=False)
    if not question.is_in_order or not key.python:
        return
    rows = question.last
    if question.has_times and question.dice.random() < 0.4 and len(question.inputs[0].table) <= 25:
        within = draw_seconds(question)
        question.step("Deduplicate", key.python, f"within={within}")
        question.query(f"SELECT _t, _n, min(_n) OVER ({key.partition}) AS _first FROM {rows}")
        keyed, sent = question.last, f"q{len(question.queries)}"
        question.query(
            f"SELECT _first, _t, _n FROM {keyed} WHERE _n = _first UNION ALL "
            f"SELECT _first, arg_min(b._t, b._n), min(b._n) FROM {sent} a JOIN {keyed} b USING (_first) "
            f"WHERE b._n > a._n AND b._t >= a._t + {micros(within)} GROUP BY _first"
        )
        question.query(f"SELECT * FROM {rows} WHERE _n IN (SELECT _n FROM {sent})")
    else:
        question.step("Deduplicate", key.python, "within=float('inf')")
        question.query(f"SELECT * FROM {rows} QUALIFY row_number() OVER ({key.partition} ORDER BY _n) = 1")
    question.is_in_order = False  # the keys are on different shards now


def roll(question: Question) -> None:
    """Rows are counted only where their order is certain."""
    dice, is_in_order = question.dice, question.is_in_order
    if not is_in_order and not question.has_times:
        return
    key, aggregates = draw_key(question), draw_rolling_aggregates(question, is_in_order=is_in_order)
    order = f"{key.partition} ORDER BY {'_t, _n' if question.has_times else '_n'}"
    if is_in_order and (not question.has_times or dice.random() < 0.5):
        rows = dice.choice((1, 2, 5, 20))
        over, frame = f"over={rows}", f"{order} ROWS {rows - 1} PRECEDING"
    else:
        seconds = draw_seconds(question)
        over = f"over='{seconds}s', closed='both'"
        frame = f"{key.partition} ORDER BY _t RANGE {micros(seconds)} PRECEDING"
    question.step("Rolling", in_python(aggregates), over, key.option)
    added = ", ".join(in_sql(aggregates, f"OVER ({frame})")).replace("{order}", f"OVER ({order})")
    question.query(f"SELECT *, {added} FROM {question.last}")
    question.columns |= kinds_in(aggregates)
    question.is_in_order = False  # the keys are on different shards now


# --- Last steps ---


def calculate(question: Question, term: Term | None = None) -> None:
    term = term or any_value(question)
    question.step("Map", term.python)
    question.query(f"SELECT {term.sql} AS value FROM {question.last}")
    question.columns = {"value": term.kind}


def total(question: Question, aggregates: dict[str, Term] | None = None) -> None:
    """The last row that a Reduce sends for a key is that of GROUP BY."""
    key = draw_key(question)
    if aggregates:
        key = key._replace(python="", columns={})
    aggregates = aggregates or draw_aggregates(question)
    question.step("Reduce", in_python(aggregates), key.option)
    question.sink = f'sw.Latest("out", key={[*key.columns] or None})'
    groups = ", ".join(term.sql for term in key.columns.values()) or "()"
    selected = ", ".join([*key.selected, *in_sql(aggregates)])
    question.query(f"SELECT {selected} FROM {question.last} GROUP BY {groups} HAVING count(*) > 0")
    question.columns = key.kinds | kinds_in(aggregates)


def running_total(question: Question) -> None:
    if not question.is_in_order:
        return
    key, aggregates = draw_key(question), draw_aggregates(question, are_running=True)
    question.step("Reduce", in_python(aggregates), key.option)
    selected = ", ".join([*key.selected, *in_sql(aggregates, f"OVER ({key.partition} ORDER BY _n)")])
    question.query(f"SELECT {selected} FROM {question.last}")
    question.columns = key.kinds | kinds_in(aggregates)


def latest(question: Question) -> None:
    if not question.is_in_order:
        return
    key = draw_key(question)
    question.sink = f'sw.Latest("out", {key.option})'
    question.query(f"SELECT * FROM {question.last} QUALIFY row_number() OVER ({key.partition} ORDER BY _n DESC) = 1")


def top(question: Question, by: Term | None = None) -> None:
    """The last ranking of each key."""
    if question.is_in_order:
        by = by or any_column(question, *ORDERED)
    elif question.unique:
        by = question.column(question.unique)
    if not by:
        return
    key, most = draw_key(question), question.dice.choice((1, 3))
    question.step("TopK", str(most), argument(by), key.option)
    question.sink = 'sw.Latest("out", key="key")'
    question.query(
        f"SELECT *, row_number() OVER ({key.partition} ORDER BY {by.sql} DESC, _n) AS place "
        f"FROM {question.last} WHERE {by.sql} IS NOT NULL QUALIFY place <= {most}"
    )
    question.columns |= {"place": "int"}
