"""Random aggregates and keys, for windows and for Reduce."""

from __future__ import annotations

from typing import NamedTuple

from tests.judge.questions.expressions import KEYS, ORDERED, any_column, exact_value, number, rough_number
from tests.judge.questions.question import Question, Term, quoted


class Key(NamedTuple):
    python: str
    """The value of `key=`; empty if there is none."""
    columns: dict[str, Term]

    @property
    def option(self) -> str:
        return self.python and f"key={self.python}"

    @property
    def selected(self) -> list[str]:
        return [f"{term.sql} AS {quoted(name)}" for name, term in self.columns.items()]

    @property
    def partition(self) -> str:
        return "PARTITION BY " + (", ".join(term.sql for term in self.columns.values()) or "NULL")

    @property
    def kinds(self) -> dict[str, str]:
        return {name: term.kind for name, term in self.columns.items()}


def draw_key(question: Question, *, may_be_none: bool = True) -> Key:
    dice = question.dice
    names = [name for name in question.named(*KEYS) if name not in ("start", "end")]
    names += ["k"] * 4 if "k" in names else []
    way = dice.choice(("name", "name", "name", "name", "names", "expression", "none"))
    if way == "expression" and (term := exact_value(question, 1)) and not term.python.startswith("col("):
        return Key(term.python, {"key": term})
    if not names or (way == "none" and may_be_none):
        return Key("", {})
    chosen = [*dict.fromkeys(dice.choices(names, k=2 if way == "names" else 1))]
    return Key(repr(chosen if way == "names" else chosen[0]), {name: question.column(name) for name in chosen})


def argument(term: Term) -> str:
    """Return the name in the place of `col(name)`, as users write it."""
    is_column = term.python == f"col({term.sql[1:-1]!r})"
    return term.python[4:-1] if is_column else term.python


def draw_aggregates(question: Question, *, are_running: bool = False) -> dict[str, Term]:
    """Return aggregates by name. In their SQL, `{over}` stands where a running one has its OVER clause."""
    makers = [_count, _sum, _sum, _mean, _extreme]
    if not are_running:
        makers += [_distinct, _spread, _picked, _picked]
    drawn = [question.dice.choice(makers)(question) or _count(question) for _ in range(question.dice.randint(1, 4))]
    return {f"{question.name('a')}_{n}": term for n, term in enumerate(drawn)}


def draw_rolling_aggregates(question: Question, *, is_in_order: bool) -> dict[str, Term]:
    """`is_in_order` says whether rows of equal times have a certain order. `{order}` is OVER without a frame."""
    makers = [_count, _sum, _mean, _extreme, _distinct, _spread, *[_previous, _previous] * is_in_order]
    drawn = [question.dice.choice(makers)(question) or _count(question) for _ in range(question.dice.randint(1, 4))]
    return {f"{question.name('a')}_{n}": term for n, term in enumerate(drawn)}


def _previous(question: Question) -> Term | None:
    of, n = exact_value(question, 1), question.dice.choice((1, 1, 3))
    return of and Term(f"sw.previous({argument(of)}, {n})", f"lag({of.sql}, {n}) {{order}}", of.kind)


def _count(question: Question) -> Term:
    if question.dice.random() < 0.5 or not (of := exact_value(question, 1)):
        return Term("sw.count()", "count(_n) {over}", "int")
    if of.kind == "bool" and argument(of) == of.python:  # on purpose: the count of a condition warns
        of = of._replace(python=f"({of.python}).cast(int)")
    return Term(f"sw.count({argument(of)})", f"count({of.sql}) {{over}}", "int")


def _distinct(question: Question) -> Term | None:
    of = exact_value(question, 1)
    return of and Term(f"sw.count_distinct({argument(of)})", f"count(DISTINCT {of.sql}) {{over}}", "int")


def _summand(question: Question) -> Term | None:
    if question.dice.random() < 0.15:
        return question.dice.choice((any_column(question, "rough", "bool"), rough_number(question)))
    return number(question, 1)


def _sum(question: Question) -> Term | None:
    of = any_column(question, "big") if question.dice.random() < 0.1 else _summand(question)
    if not of or (of.kind == "big" and question.is_behind_window):  # with an empty sum's 0.0, it would lose digits
        return None
    # On purpose: the sum of no values is 0, and a float until a value has shown the type.
    kinds = {"int": "float or int", "bool": "float or int", "big": "big", "decimal": "decimal"}
    return Term(f"sw.sum({argument(of)})", f"coalesce(sum({of.sql}) {{over}}, 0)", kinds.get(of.kind, "rough"))


def _mean(question: Question) -> Term | None:
    of = _summand(question)
    return of and Term(f"sw.mean({argument(of)})", f"avg({of.sql}::DOUBLE) {{over}}", "rough")


def _spread(question: Question) -> Term | None:
    if not (of := number(question, 1)):
        return None
    if (
        question.dice.random() < 0.6
        or max(len(each.table) for each in question.inputs) > 40
        or len(question.inputs) > 1
    ):
        value = f"{of.sql}::DOUBLE"  # DuckDB's stddev_samp loses digits if the values are large and near each other
        sql = f"list_stddev_samp([each_one - min({value}) {{over}} for each_one in list({value}) {{over}}])"
        return Term(f"sw.std({argument(of)})", sql, "rough")
    share = question.dice.choice((0, 0.5, 0.9))  # exact only up to 512 values
    return Term(f"sw.quantiles({argument(of)}, {share})", f"quantile_cont({of.sql}::DOUBLE, {share}) {{over}}", "rough")


def _extreme(question: Question) -> Term | None:
    of, name = exact_value(question, 1), question.dice.choice(("min", "max"))
    if not of or of.kind == "numeral":
        return None
    return Term(f"sw.{name}({argument(of)})", f"{name}({of.sql}) {{over}}", of.kind)


def _picked(question: Question) -> Term | None:
    """Return the value of one row. Ties go by arrival, so they are drawn only where that order is certain."""
    dice, of = question.dice, any_column(question, *KEYS)
    by = (
        any_column(question, *ORDERED) if question.is_in_order else question.unique and question.column(question.unique)
    )
    if not of or not by:
        return None
    name = dice.choice(("first", "last", "min_by", "max_by"))
    if name in ("min_by", "max_by"):
        order = f"{by.sql} {'DESC' if name == 'max_by' else 'ASC'}, _n"
        sql = f"first({of.sql} ORDER BY {order}) FILTER ({by.sql} IS NOT NULL)"
        return Term(f"sw.{name}({argument(by)}, pick={argument(of)})", sql, of.kind)
    # On purpose: these skip missing values, as all other aggregates do.
    if question.is_in_order and question.is_sorted and dice.random() < 0.5:
        sql = f"{name}({of.sql} ORDER BY _n) FILTER ({of.sql} IS NOT NULL)"
        return Term(f"sw.{name}({argument(of)})", sql, of.kind)
    if not question.is_sorted:  # windows that merge break such ties by time, and SQL leaves them open
        by = question.column(question.unique) if question.unique else None
    if not by:
        return None
    sql = f"{name}({of.sql} ORDER BY {by.sql}, _n) FILTER ({of.sql} IS NOT NULL AND {by.sql} IS NOT NULL)"
    return Term(f"sw.{name}({argument(of)}, by={argument(by)})", sql, of.kind)


def in_python(aggregates: dict[str, Term]) -> str:
    return "{" + ", ".join(f"{name!r}: {term.python}" for name, term in aggregates.items()) + "}"


def in_sql(aggregates: dict[str, Term], over: str = "") -> list[str]:
    return [f"{term.sql.replace('{over}', over)} AS {quoted(name)}" for name, term in aggregates.items()]


def kinds_in(aggregates: dict[str, Term]) -> dict[str, str]:
    return {name: term.kind for name, term in aggregates.items()}
