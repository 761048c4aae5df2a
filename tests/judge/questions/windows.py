"""Random windows. The SQL of a size gives each row the columns `_start` and `_end`, in microseconds."""

from __future__ import annotations

import re
from typing import NamedTuple

from tests.judge.questions.aggregates import Key, draw_aggregates, draw_key, in_python, in_sql, kinds_in
from tests.judge.questions.question import Question, Term, quoted
from tests.judge.tables import DAY, HOUR, MINUTE


class Size(NamedTuple):
    """Windows that follow each other. `start` and `end` are SQL, and depend only on `_t`."""

    python: str
    start: str
    end: str


def micros(seconds: float) -> int:
    return round(seconds * 1_000_000)


def _floor(value: str, length: float, offset: float = 0) -> str:
    return f"({value} - {_remainder(f'{value} - {micros(offset)}', length)})"


def _remainder(value: str, length: float) -> str:
    """It is never negative, not even before 1970."""
    return f"((({value}) % {micros(length)} + {micros(length)}) % {micros(length)})"


def draw_seconds(question: Question) -> float:
    """Return a length in which a few rows happen. It is no whole number of days, for which a zone would matter."""
    step = question.setting.step
    seconds = step * question.dice.choice((1, 2, 3, 6, 20))
    return seconds + HOUR if seconds % DAY == 0 else seconds


def _reading(zone: str) -> str:
    return f"timezone('{zone}', make_timestamptz(_t))"


def _local(python: str, zone: str, start: str, length: str) -> Size:
    return Size(python, f"epoch_us(timezone('{zone}', {start}))", f"epoch_us(timezone('{zone}', {start} + {length}))")


def calendar_size(unit: str, zone: str) -> Size:
    start = f"date_trunc('{unit}', {_reading(zone)})::TIMESTAMP"
    return _local(f"sw.Calendar({unit!r}, zone={zone!r})", zone, start, f"INTERVAL 1 {unit}")


def tumbling_size(question: Question) -> Size:
    dice, zone, step = question.dice, question.setting.zone, question.setting.step
    if step >= 10 * MINUTE and dice.random() < 0.4:
        hours, offset = dice.choice(((24, 0), (24, 6), (8, 6)) if step > HOUR else ((1, 0), (1, 0), (24, 0), (8, 6)))
        python = f"sw.Tumbling('{hours}h', offset='{offset}h', zone={zone!r})"
        if hours == 1:  # the hour that the clocks repeat is two windows
            start = f"(_t - {_remainder(f'epoch_us({_reading(zone)})', HOUR)})"
            return Size(python, start, f"{start} + {micros(HOUR)}")
        start = f"time_bucket(INTERVAL {hours} HOUR, {_reading(zone)}, INTERVAL {offset} HOUR)"
        return _local(python, zone, start, f"INTERVAL {hours} HOUR")
    seconds, offset = draw_seconds(question), dice.choice((0, 0, 0, step / 2))
    start = _floor("_t", seconds, offset)
    return Size(f"sw.Tumbling(seconds={seconds}, offset={offset})", start, f"{start} + {micros(seconds)}")


def consecutive_size(question: Question) -> Size:
    step = question.setting.step
    if step < 10 * MINUTE or question.dice.random() < 0.5:
        return tumbling_size(question)
    units = ("day", "week", "month", "quarter", "year") if step > HOUR else ("day", "month")
    return calendar_size(question.dice.choice(units), question.dice.choice((question.setting.zone, "UTC")))


def place(question: Question, size: Size) -> str:
    question.query(f"SELECT *, {size.start} AS _start, {size.end} AS _end FROM {question.last}")
    return size.python


def place_sliding(question: Question, every: float | None = None) -> str:
    dice, every = question.dice, every or draw_seconds(question)
    seconds, offset = every * dice.choice((1, 2, 2.5, 3, 7)), dice.choice((0, 0, every / 4))
    question.query(
        f"SELECT *, {_floor('_t', every, offset)} - _back * {micros(every)} AS _start, "
        f"_start + {micros(seconds)} AS _end FROM {question.last}, range(8) AS steps(_back) WHERE _t < _end"
    )
    return f"sw.Sliding(seconds={seconds}, every={every}, offset={offset})"


def place_sessions(question: Question, key: Key) -> str:
    gap = draw_seconds(question)
    if question.is_behind_window:  # a result counts as the end of its window
        question.query(f"SELECT * REPLACE (_t + 1 AS _t) FROM {question.last}")
    by_time = f"{key.partition} ORDER BY _t"
    question.query(f"SELECT *, _t - lag(_t) OVER ({by_time}) >= {micros(gap)} AS _is_new FROM {question.last}")
    question.query(f"SELECT *, count(*) FILTER (_is_new) OVER ({by_time}) AS _session FROM {question.last}")
    session = f"OVER ({key.partition}, _session)"
    question.query(
        f"SELECT *, min(_t) {session} AS _start, max(_t) {session} + {micros(gap)} AS _end FROM {question.last}"
    )
    return f"sw.Session(gap={gap})"


def place_any(question: Question, key: Key) -> str:
    way = question.dice.choice(("consecutive", "consecutive", "sliding", "sessions"))
    if way == "sliding":
        return place_sliding(question)
    if way == "sessions":
        return place_sessions(question, key)
    return place(question, consecutive_size(question))


def aggregate(question: Question, size: str, key: Key, aggregates: dict[str, Term], *options: str) -> None:
    """Add a Window for rows that have been placed."""
    question.step("Window", in_python(aggregates), size, key.option, *options)
    times = ['make_timestamptz(_start) AS "start"', 'make_timestamptz(_end) AS "end"', "_end - 1 AS _t", "0 AS _n"]
    groups = ", ".join(["_start", "_end", *(term.sql for term in key.columns.values())])
    selected = ", ".join([*key.selected, *times, *in_sql(aggregates)])
    question.query(f"SELECT {selected} FROM {question.last} GROUP BY {groups}")
    question.columns = key.kinds | {"start": "zoned", "end": "zoned"} | kinds_in(aggregates)
    question.unique, question.is_in_order, question.is_behind_window = None, False, True


def window_with_empty_panes(question: Question) -> None:
    """The rows so far must come from one source, whose newest time decides which panes are sent at the end."""
    dice, key, aggregates = question.dice, draw_key(question), draw_aggregates(question)
    if dice.random() < 0.3:
        every = draw_seconds(question)
        python, patience = place_sliding(question, every), every * dice.choice((1, 3))
        following = f"_start + {micros(every)}, _end + {micros(every)}"
    else:
        size, patience = consecutive_size(question), draw_seconds(question)
        python, following = place(question, size), re.sub(r"\b_t\b", "_end", f"{size.start}, {size.end}")
    aggregate(question, python, key, aggregates, f"empty_for={patience}")
    full, keys = question.last, "".join(f"{quoted(name)}, " for name in key.columns)
    newest = f"(SELECT max(_t) FROM {question.inputs[0].table.name}_rows)"
    last = f"greatest({newest}, max(_end) OVER (PARTITION BY {keys}NULL))"
    question.query(
        f'SELECT {keys}epoch_us("start") AS _start, epoch_us("end") AS _end, _end + {micros(patience)} AS _limit, '
        f"{last} AS _last FROM {full} UNION SELECT {keys}{following}, _limit, _last "
        f"FROM q{len(question.queries)} WHERE _end < _limit"
    )
    question.query(
        f'SELECT {keys}make_timestamptz(_start) AS "start", make_timestamptz(_end) AS "end" FROM {question.last} '
        f'WHERE _end <= _last EXCEPT SELECT {keys}"start", "end" FROM {full}'
    )
    zeros = [name for name, term in aggregates.items() if term.python.startswith(("sw.count", "sw.sum"))]
    added = "".join(f", 0 AS {name}" for name in ("_n", *zeros))
    question.query(f'FROM {full} UNION ALL BY NAME SELECT *, epoch_us("end") - 1 AS _t{added} FROM {question.last}')


def window(question: Question, *options: str) -> None:
    key = draw_key(question)
    aggregates = draw_aggregates(question)
    aggregate(question, place_any(question, key), key, aggregates, *options)
