"""Random expressions of `sw.col`. Where the SQL is not the obvious one, a comment names the intended difference."""

from __future__ import annotations

from collections.abc import Callable
from datetime import datetime, timedelta

from tests.judge.questions import methods
from tests.judge.questions.question import Question, Term, quoted

NUMBERS = ("int", "float", "float32", "decimal", "float or int")
TIMES = ("date", "local", "zoned")
ORDERED = (*NUMBERS, *TIMES, "big", "text", "bool", "duration")
KEYS = (*ORDERED, "numeral")
"""Numbers that are stored as text have two orders, so only a trouble asks for one."""
_COMPARISONS = {"==": "=", "!=": "<>", "<": "<", "<=": "<=", ">": ">", ">=": ">="}
_CONSTANTS = {
    "int": ("0", "2", "7", "9", "-7", "2.0", "1.5"),
    "big": (str(2**53), str(2**53 + 1), "7"),
    "float": ("0", "2", "7", "0.1", "1.5", "19.99", "-2.5"),
    "text": ("'a'", "'b'", "'é'", "'B'"),
    "numeral": ("'7'", "'10'"),
    "bool": ("True", "False"),
}


def any_column(question: Question, *kinds: str) -> Term | None:
    """Return a column of one of these kinds, or a nested field."""
    terms = [question.column(name) for name in question.named(*kinds)]
    for name in question.named("struct"):
        for part, kind in (("size", "int"), ("tag", "text")):
            if kind in kinds:
                terms.append(Term(f"col({name!r})[{part!r}]", f"{quoted(name)}['{part}']", kind))
    return question.dice.choice(terms) if terms else None


def _one_of(question: Question, depth: int, *makers: Callable[[Question, int], Term | None]) -> Term | None:
    for make in question.dice.sample(makers, len(makers)):
        if term := make(question, depth):
            return term
    return None


# --- Constants ---


def constant_for(question: Question, kind: str) -> Term:
    """Return a constant as an analyst would write it beside a column of this kind."""
    dice = question.dice
    if kind in TIMES:
        return _time_constant(question, kind)
    if kind == "duration":
        minutes = dice.choice((0, 30, 60, 1440))
        return Term(f"timedelta(minutes={minutes})", f"INTERVAL {minutes} MINUTE", kind)
    text = dice.choice(_CONSTANTS.get(kind, _CONSTANTS["float"]))
    if kind in ("decimal", "float", "int") and dice.random() < 0.2:
        return Term(dice.choice((f"Decimal('{text}')", repr(text))), f"({text})", kind)
    return Term(f"({text})" if text.startswith("-") else text, f"({text})", kind)


def _time_constant(question: Question, kind: str) -> Term:
    dice, zone, change = question.dice, question.setting.zone, question.setting.change
    if kind == "zoned":
        instant = change + timedelta(minutes=dice.choice((-60, -30, 0, 30, 1440)))
        forms = [repr(instant.isoformat()), f"datetime.fromtimestamp({instant.timestamp():.0f}, ZoneInfo({zone!r}))"]
        forms.append(f"datetime.fromisoformat({instant.isoformat()!r})")
        if dice.random() < 0.25 and not question.is_behind_window:  # text without a zone has that of the column
            noon = f"{change.date()} 12:00"
            return Term(repr(noon), f"timezone('{zone}', TIMESTAMP '{noon}')", kind)
        return Term(dice.choice(forms), f"TIMESTAMPTZ '{instant}'", kind)
    day = change.date() + timedelta(days=dice.choice((-1, 0, 1)))
    night = datetime(day.year, day.month, day.day, 2, 30)
    return dice.choice(
        (
            Term(f"'{day}'", f"'{day}'", kind),
            Term(f"date({day.year}, {day.month}, {day.day})", f"DATE '{day}'", kind),
            Term(f"datetime({day.year}, {day.month}, {day.day})", f"TIMESTAMP '{day}'", kind),
            Term(f"datetime.fromisoformat('{night}')", f"TIMESTAMP '{night}'", kind),
        )
    )


# --- Numbers ---


def number(question: Question, depth: int = 2) -> Term | None:
    if not depth or question.dice.random() < 0.45:
        return any_column(question, *NUMBERS)
    makers = (_calculated, _calculated, _calculated, _divided, _whole, _signed, _filled, _rounded, _cast_to_number)
    return _one_of(question, depth - 1, *makers, _limited)


def _as_double(term: Term) -> str:
    """On purpose: float32 is calculated as float64."""
    return f"{term.sql}::DOUBLE"


def _in_float64(term: Term) -> Term:
    return term._replace(sql=_as_double(term), kind="float") if term.kind == "float32" else term


def _calculated(question: Question, depth: int) -> Term | None:
    dice, one, other = question.dice, number(question, depth), number(question, 0)
    if not one or not other:
        return None
    if dice.random() < 0.4:
        text = dice.choice(("2", "10", "0.5", "1.19"))
        is_decimal = "." in text and one.kind == "decimal"  # the constant takes the type of the column
        kind = "float" if "." in text else "int"
        other = Term(text, text, "decimal" if is_decimal else kind)
    one, other = dice.sample((one, other), 2)
    symbol, kinds = dice.choice("+-*"), {one.kind, other.kind}
    python = f"({one.python} {symbol} {other.python})"
    if kinds == {"int"}:
        return Term(python, f"({one.sql}::HUGEINT {symbol} {other.sql})", "int")
    if kinds <= {"int", "decimal"}:
        return Term(python, f"({_as_decimal(one)} {symbol} {_as_decimal(other)})", "decimal")
    if kinds == {"decimal", "float or int"}:  # the result is a decimal or a float, by the type of each value
        return None
    kind = "float or int" if "float or int" in kinds else "float"
    return Term(python, f"({_as_double(one)} {symbol} {_as_double(other)})", kind)


def _as_decimal(term: Term) -> str:
    """DuckDB makes a double of a HUGEINT with a decimal, and keeps short decimals short until they overflow."""
    return f"{term.sql}::DECIMAL(19, 0)" if term.kind == "int" else f"({term.sql} + 0::DECIMAL(19, 0))"


def _divisor(question: Question) -> Term:
    """On purpose: division by zero is refused. So no divisor is 0."""
    constants = [Term(text, text, "int") for text in ("2", "3", "(-4)")]
    return question.dice.choice([*constants, *(question.column(name) for name in question.named("int") if name == "m")])


def _divided(question: Question, depth: int) -> Term | None:
    one, other = number(question, depth), _divisor(question)
    if not one or one.kind == "decimal":  # see `rough_number`
        return None
    return Term(f"({one.python} / {other.python})", f"({_as_double(one)} / {other.sql})", "float")


def _whole(question: Question, depth: int) -> Term | None:
    if not (one := any_column(question, "int", "decimal")):
        return None
    symbols = ("//", "%", "&", "|") if one.kind == "int" else ("//", "%")
    symbol, other = question.dice.choice(symbols), _divisor(question)
    floor = f"floor({one.sql} / {other.sql})::BIGINT"  # on purpose: `//` and `%` round down, not towards zero
    sql = {"//": floor, "%": f"({one.sql} - {floor} * {other.sql})"}.get(symbol, f"({one.sql} {symbol} {other.sql})")
    if one.kind == "decimal":  # these go towards zero, as in DuckDB
        sql = f"trunc({one.sql} / {other.sql})::BIGINT" if symbol == "//" else f"({one.sql} % {other.sql})"
    if symbol in "&|" and other.python.startswith("col"):  # on purpose: two columns of 0 and 1 may be conditions
        decides = int(symbol == "|")
        sql = f"coalesce({sql}, if({decides} IN ({one.sql}, {other.sql}), {decides}, NULL))"
    return Term(f"({one.python} {symbol} {other.python})", sql, one.kind)


def _signed(question: Question, depth: int) -> Term | None:
    if not (one := number(question, depth)):
        return None
    _, sql, kind = _in_float64(one)
    sign = question.dice.choice(("-", "abs"))
    return Term(f"({sign}({one.python}))", f"({sign}({sql}))", kind)


def _filled(question: Question, depth: int) -> Term | None:
    if not (one := number(question, depth)):
        return None
    constant = question.dice.choice(("0", "2", "0" if one.kind in ("int", "float32") else "0.5"))
    python = f"Decimal('{constant}')" if one.kind == "decimal" else constant  # on purpose: it keeps its own type
    other = question.dice.choice((any_column(question, one.kind), None)) or Term(python, constant, one.kind)
    return Term(f"{one.python}.fill_null({other.python})", f"coalesce({one.sql}, {other.sql})", one.kind)


def _rounded(question: Question, depth: int) -> Term | None:
    if not (one := number(question, depth)):
        return None
    _, sql, kind = _in_float64(one)
    digits = question.dice.choice((0, 0, 1, 2, -1))
    return Term(f"{one.python}.round({digits or ''})", f"round({sql}, {digits})", kind)


def _limited(question: Question, depth: int) -> Term | None:
    if not (one := number(question, depth)):
        return None
    _, sql, kind = _in_float64(one)
    way = question.dice.choice(("floor", "ceil", "clip"))
    if way == "clip":  # `least` and `greatest` would pass over NULL
        return Term(
            f"{one.python}.clip(1, 7)", f"(CASE WHEN {sql} < 1 THEN 1 WHEN {sql} > 7 THEN 7 ELSE {sql} END)", kind
        )
    return Term(f"{one.python}.{way}()", sql if kind == "int" else f"{way}({sql})", kind)


def _cast_to_number(question: Question, depth: int) -> Term | None:
    if not (one := any_column(question, *NUMBERS, "numeral", "bool")):
        return None
    if one.kind in ("int", "float", "numeral") and question.dice.random() < 0.25:
        return Term(f"{one.python}.cast(Decimal)", f"{one.sql}::DECIMAL(18, 3)", "decimal")
    if question.dice.random() < 0.6:
        return Term(f"{one.python}.cast(int)", f"{one.sql}::BIGINT", "int")
    return Term(f"{one.python}.cast(float)", _as_double(one), "float")


def rough_number(question: Question, depth: int = 1) -> Term | None:
    """Return a number whose last digits may differ from DuckDB's."""
    if not (one := number(question, depth)):
        return None
    if question.dice.random() < 0.5:
        return methods.of_number(question, one)
    if one.kind == "decimal":  # on purpose: a quotient of decimals is a decimal
        other = _divisor(question)
        return Term(f"({one.python} / {other.python})", f"({one.sql} / {other.sql})", "rough")
    if question.dice.random() < 0.5:
        return Term(f"({one.python} ** 2)", f"pow({_as_double(one)}, 2)", "rough")
    root = f"if({one.sql} < 0, NULL, pow({_as_double(one)}, 0.5))"  # on purpose: NaN is missing
    return Term(f"({one.python} ** 0.5)", root, "rough")


# --- Texts and times ---


def _text(question: Question, depth: int) -> Term | None:
    dice, one = question.dice, any_column(question, "text")
    numbers = () if question.is_behind_window else ("big", "decimal")  # an empty sum would give "0.0"
    if dice.random() < 0.4 and (other := any_column(question, "int", "bool", "date", "local", *numbers)):
        kind = "numeral" if other.kind in ("int", "big", "decimal") else "text"
        sql = f"{other.sql}::VARCHAR"
        if other.kind == "local":  # on purpose: a fraction of a second has six digits
            sql = f"replace(strftime({other.sql}, '%Y-%m-%d %H:%M:%S.%f'), '.000000', '')"
        return Term(f"{other.python}.cast(str)", sql, kind)
    if not one:
        return None
    if dice.random() < 0.5:
        return Term(f"{one.python}.fill_null('none')", f"coalesce({one.sql}, 'none')", "text")
    other = dice.choice((any_column(question, "text"), Term("'-'", "'-'", "text")))
    return Term(f"({one.python} + {other.python})", f"({one.sql} || {other.sql})", "text")  # on purpose: + joins texts


def _time(question: Question, depth: int) -> Term | None:
    dice, one = question.dice, any_column(question, *TIMES)
    if not one:
        return None
    way = dice.choice(("difference", "later", "cast", "filled"))
    if way == "filled":
        other = any_column(question, one.kind)
        return Term(f"{one.python}.fill_null({other.python})", f"coalesce({one.sql}, {other.sql})", one.kind)
    if way == "difference":  # on purpose: that of two dates is a duration too, not a number of days
        other = any_column(question, one.kind)
        sql = f"to_microseconds(epoch_us({one.sql}) - epoch_us({other.sql}))"
        return Term(f"({one.python} - {other.python})", sql, "duration")
    if way == "later" and one.kind == "date":
        return Term(f"({one.python} + timedelta(days=1))", f"({one.sql} + 1)", "date")
    if way == "later":
        return Term(f"({one.python} + timedelta(hours=1))", f"({one.sql} + INTERVAL 1 HOUR)", one.kind)
    if one.kind == "date":
        return Term(f"{one.python}.cast(datetime)", f"{one.sql}::TIMESTAMP", "local")
    if one.kind == "local":
        return Term(f"{one.python}.cast(date)", f"{one.sql}::DATE", "date")
    if question.is_behind_window:  # the zone of `start` is that of the window
        return None
    return Term(f"{one.python}.cast(date)", f"timezone('{question.setting.zone}', {one.sql})::DATE", "date")


def _method(question: Question, depth: int) -> Term | None:
    if not (one := any_column(question, "text", "duration", *TIMES)):
        return None
    if one.kind == "duration":
        return Term(f"{one.python}.dt.total_seconds()", f"trunc(epoch({one.sql}))::BIGINT", "int")
    return (methods.of_text if one.kind == "text" else methods.of_time)(question, one)


# --- Choices ---


def _chosen(question: Question, depth: int) -> Term | None:
    dice, one = question.dice, any_column(question, "int", "float", "text", "bool", *TIMES)
    if not one or not depth:
        return None
    results = [one, any_column(question, one.kind)]
    if constant := {"int": "7", "float": "0.5", "text": "'é'", "bool": "True"}.get(one.kind):
        results.append(Term(f"sw.lit({constant})", constant + "::DOUBLE" * (one.kind == "float"), one.kind))
    if dice.random() < 0.3:
        python, sql, _ = map(", ".join, zip(*results, strict=True))
        return Term(f"sw.coalesce({python})", f"coalesce({sql})", one.kind)
    if one.kind == "int" and dice.random() < 0.3:  # the other rows would be refused
        return Term(f"sw.when({one.python} != 0).then(7 / {one.python})", f"(7 / nullif({one.sql}, 0))", "float")
    python, sql = "sw", "CASE"
    last, *others = dice.sample(results, len(results))
    for result in others:
        test = condition(question, 0)
        python += f".when({test.python}).then({result.python})"
        sql += f" WHEN {test.sql} THEN {result.sql}"
    if dice.random() < 0.7:
        python, sql = f"{python}.otherwise({last.python})", f"{sql} ELSE {last.sql}"
    return Term(python, f"({sql} END)", one.kind)


# --- Conditions ---


def condition(question: Question, depth: int = 2) -> Term:
    dice = question.dice
    if depth and dice.random() < 0.35:
        one, other = condition(question, depth - 1), condition(question, depth - 1)
        return dice.choice(
            (
                Term(f"({one.python} & {other.python})", f"({one.sql} AND {other.sql})", "bool"),
                Term(f"({one.python} | {other.python})", f"({one.sql} OR {other.sql})", "bool"),
                Term(f"({one.python} | {other.python})", f"({one.sql} OR {other.sql})", "bool"),
                Term(f"(~{one.python})", f"(NOT {one.sql})", "bool"),
            )
        )
    return _one_of(question, depth, _compared, _compared, _compared, _compared, _member, _between, _is_null, _flag)


def _compared(question: Question, depth: int) -> Term | None:
    dice = question.dice
    if not (one := exact_value(question, depth, may_be_condition=False)):
        return None
    other = constant_for(question, one.kind)
    if dice.random() < 0.35:
        comparable = next((kinds for kinds in (NUMBERS, ("date", "local")) if one.kind in kinds), (one.kind,))
        if column := any_column(question, *comparable):
            one, other = _in_float64(one), _in_float64(column)
    one, other = (one, other) if dice.random() < 0.85 else (other, one)
    python, sql = dice.choice([*_COMPARISONS.items()][: 2 if one.kind == "numeral" else None])
    return Term(f"({one.python} {python} {other.python})", f"({one.sql} {sql} {other.sql})", "bool")


def _member(question: Question, depth: int) -> Term | None:
    if not (one := any_column(question, *KEYS)):
        return None
    listed = [constant_for(question, one.kind) for _ in range(question.dice.randint(1, 3))]
    python, sql = ", ".join(each.python for each in listed), ", ".join(each.sql for each in listed)
    return Term(f"{one.python}.is_in([{python}])", f"({one.sql} IN ({sql}))", "bool")


def _between(question: Question, depth: int) -> Term | None:
    if not (one := any_column(question, "int", "float", "text", *TIMES)):
        return None
    low, high = constant_for(question, one.kind), constant_for(question, one.kind)
    closed, above, below = question.dice.choice((("both", ">=", "<="), ("left", ">=", "<"), ("right", ">", "<=")))
    sql = f"({one.sql} {above} {low.sql} AND {one.sql} {below} {high.sql})"
    return Term(f"{one.python}.is_between({low.python}, {high.python}, {closed!r})", sql, "bool")


def _is_null(question: Question, depth: int) -> Term:
    one = question.dice.choice((number(question, depth), None)) or question.column(
        question.dice.choice([*question.columns])
    )
    if question.dice.random() < 0.7:
        return Term(f"{one.python}.is_not_null()", f"({one.sql} IS NOT NULL)", "bool")
    return Term(f"{one.python}.is_null()", f"({one.sql} IS NULL)", "bool")


def _flag(question: Question, depth: int) -> Term | None:
    if question.dice.random() < 0.3 and (one := any_column(question, "int", "float")):
        return Term(f"{one.python}.cast(bool)", f"{one.sql}::BOOLEAN", "bool")
    return any_column(question, "bool")


# --- Any value ---


def exact_value(question: Question, depth: int = 2, *, may_be_condition: bool = True) -> Term | None:
    """Return a value that can be compared."""
    makers = [
        number,
        number,
        _text,
        _time,
        _method,
        _method,
        _chosen,
        *[lambda question, _: any_column(question, *KEYS)] * 4,
    ]
    if may_be_condition:
        makers.append(lambda question, _: condition(question, 1))
    return _one_of(question, depth, *makers)


def any_value(question: Question) -> Term:
    rough = rough_number(question) if question.dice.random() < 0.16 else None
    return rough or exact_value(question) or condition(question)
