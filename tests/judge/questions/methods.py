"""Random methods of texts, times and numbers. Each table has our call, the SQL with {} for the value, and the kind."""

from __future__ import annotations

from tests.judge.questions.question import Question, Term

_OF_TEXTS = (
    ("to_lowercase()", "lower({})", "text"),
    ("to_uppercase()", "upper({})", "text"),
    ("slice(0, 1).str.to_titlecase()", "upper({}[:1])", "text"),
    ("strip_chars()", "trim({})", "text"),
    ("strip_chars_start('a日')", "ltrim({}, 'a日')", "text"),
    ("strip_chars_end('bé')", "rtrim({}, 'bé')", "text"),
    ("starts_with('a')", "starts_with({}, 'a')", "bool"),
    ("ends_with('本')", "ends_with({}, '本')", "bool"),
    ("contains('(?i)^[a-bÉж]')", "regexp_matches({}, '(?i)^[a-bÉж]')", "bool"),
    ("contains('^.$')", "regexp_matches({}, '^.$')", "bool"),
    ("contains(' ', literal=True)", "contains({}, ' ')", "bool"),
    ("len_chars()", "length({})", "int"),
    ("slice(1, 2)", "{}[2:3]", "text"),
    ("slice(-2)", "right({}, 2)", "text"),
    ("replace('([ab])', '<$1>')", r"regexp_replace({}, '([ab])', '<\1>')", "text"),
    ("replace_all('[^a]', 'ю')", "regexp_replace({}, '[^a]', 'ю', 'g')", "text"),
    ("extract('([^a ]+)')", "nullif(regexp_extract({}, '([^a ]+)', 1), '')", "text"),  # on purpose: no match is missing
    ("split(' ').list.last()", "string_split({}, ' ')[-1]", "text"),
    ("split('a').list.get(1, null_on_oob=True)", "string_split({}, 'a')[2]", "text"),
    ("split(' ').list.len()", "len(string_split({}, ' '))", "int"),
)
_OF_READINGS = (
    *((f"{name}()", name + "({})", "int") for name in ("year", "quarter", "month", "week", "day", "hour", "minute")),
    ("second()", "second({})", "int"),
    ("microsecond()", "(microsecond({}) % 1000000)", "int"),
    ("iso_year()", "isoyear({})", "int"),
    ("weekday()", "isodow({})", "int"),
    ("ordinal_day()", "dayofyear({})", "int"),
    ("date()", "{}::DATE", "date"),
    ("replace_time_zone(None)", "{}", "local"),
    ("strftime('%a %-d %b, %H:%M')", "strftime({}, '%a %-d %b, %H:%M')", "text"),
    ("strftime('%d.%m.%Y').str.to_date('%d.%m.%Y')", "{}::DATE", "date"),
    ("strftime('%d/%m/%Y %T.%f').str.to_datetime('%d/%m/%Y %T%.f')", "{}", "local"),
)
_PERIODS = {"1h": "hour", "1d": "day", "1w": "week", "1mo": "month", "1q": "quarter", "1y": "year"}
_OF_NUMBERS = (  # on purpose: a negative number has a missing root
    ("sqrt()", "sqrt(if({0} < 0, NULL, {0}))"),
    ("clip(-5, 5).exp()", "exp(CASE WHEN {0} < -5 THEN -5 WHEN {0} > 5 THEN 5 ELSE {0} END)"),
    ("abs().log1p()", "ln(1 + abs({0}))"),
    ("clip(1).log()", "ln(if({0} < 1, 1, {0}))"),
    ("clip(1).log(2)", "log2(if({0} < 1, 1, {0}))"),
    ("clip(1).log10()", "log10(if({0} < 1, 1, {0}))"),
)


def of_text(question: Question, text: Term) -> Term:
    call, sql, kind = question.dice.choice(_OF_TEXTS)
    term = Term(f"{text.python}.str.{call}", sql.format(f"({text.sql})"), kind)
    return of_text(question, term) if kind == "text" and question.dice.random() < 0.25 else term


def of_number(question: Question, number: Term) -> Term:
    call, sql = question.dice.choice(_OF_NUMBERS)
    return Term(f"{number.python}.{call}", sql.format(f"{number.sql}::DOUBLE"), "rough")


def of_time(question: Question, time: Term) -> Term:
    dice, zone, python = question.dice, question.setting.zone, time.python
    way = dice.choice(("read", "read", "read", "truncated", "truncated", "moved"))
    # The times of a text file have only offsets, and those of a window have its zone.
    has_only_offsets = way == "truncated" and any(each.format.source == "CSV" for each in question.inputs)
    if time.kind == "zoned" and (has_only_offsets or question.is_behind_window or dice.random() < 0.4):
        zone = dice.choice((zone, "Asia/Kathmandu", "Europe/London")) if way == "read" else zone
        python += f".dt.convert_time_zone({zone!r})"
    reading = f"timezone('{zone}', {time.sql})" if time.kind == "zoned" else f"{time.sql}::TIMESTAMP"
    if way == "read":
        call, sql, kind = dice.choice(_OF_READINGS)
        return Term(f"{python}.dt.{call}", sql.format(reading), kind)
    if way == "moved":
        python += f".dt.replace_time_zone('Asia/Tokyo').dt.convert_time_zone({zone!r})"
        return Term(python, f"timezone('Asia/Tokyo', {reading})", "zoned")
    every = dice.choice([*_PERIODS])
    sql = f"date_trunc('{_PERIODS[every]}', {reading})::{'DATE' if time.kind == 'date' else 'TIMESTAMP'}"
    if time.kind == "zoned":  # an hour that the clocks repeat is two periods
        sql = f"({time.sql} - ({reading} - {sql}))" if every == "1h" else f"timezone('{zone}', {sql})"
    return Term(f"{python}.dt.truncate({every!r})", sql, time.kind)
