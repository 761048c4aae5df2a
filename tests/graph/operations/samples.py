"""A table with awkward values, expressions that Polars writes alike, and their values on rows and on columns."""

from __future__ import annotations

from datetime import UTC, date, datetime, timedelta
from random import Random
from typing import Any

import pyarrow as pa

import streamweave_lab as sw
from streamweave_lab.columns.arrays import array_of
from streamweave_lab.columns.batch import Block, Columns
from streamweave_lab.columns.evaluation import values_of
from streamweave_lab.columns.python_values import python_values
from streamweave_lab.graph.values.dates import PARTS

CHANGES = {
    "berlin": ("Europe/Berlin", datetime(2024, 10, 27, 1, tzinfo=UTC)),
    "spring": ("Europe/Berlin", datetime(2024, 3, 31, 1, tzinfo=UTC)),
    "brazil": ("America/Sao_Paulo", datetime(2018, 11, 4, 3, tzinfo=UTC)),  # that day had no midnight
    "early": ("America/New_York", datetime(1967, 10, 29, 6, tzinfo=UTC)),
    "nepal": ("Asia/Kathmandu", datetime(2021, 1, 1, tzinfo=UTC)),
    "utc": ("UTC", datetime(2024, 12, 30, tzinfo=UTC)),
}


def _table() -> pa.Table:
    dice = Random(1)

    def column(*values: Any) -> list[Any]:
        return dice.sample([*values, None, *dice.choices([*values, None], k=39 - len(values))], 40)

    def around(change: datetime) -> list[datetime | None]:
        seconds = (-4e6, -86400, -3600, -1800.25, -1e-6, 0, 1800, 3599.5, 3600, 9000, 40000, 3e5)
        return column(*(change + timedelta(seconds=each) for each in seconds))

    return pa.table({
        "n": column(0, 1, 2, -7, 9, 1000),
        "x": column(0.0, -0.5, 2.5, -2.5, 1000.0, *(dice.uniform(0, 50) for _ in range(20))),
        "plain": column("", " a b ", "Item-12", "item-7-b", "o'neil", "a.b", "aaa"),
        "script": column("", "Straße-1", "ΟΔΟΣ", "İstanbul", "\u3000日本-語\xa0", "a-٣٤", "e\u0301🙂 b", "\x1ca\tb"),
        "dmy": column("27/10/2024 02:30:00", "29/02/2024 23:59:59", "01/01/1900 00:00:00"),
        "loose": column("1/3/2024", "31/02/2024", "12/12/2024", "soon"),
        "iso": column("2024-03-01T12:00:00.250+02:00", "2024-10-27T00:30:00-03:30"),
        "day": column(date(2024, 2, 29), date(2021, 1, 3), date(1969, 12, 31)),
        "local": around(datetime(2024, 10, 27, 2)),
        "gap": around(datetime(2024, 3, 31, 2)),
        **{name: pa.array(around(change), pa.timestamp("us", zone)) for name, (zone, change) in CHANGES.items()},
    })  # fmt: skip


TABLE = _table()
_OF_TEXTS = (
    "to_lowercase()", "to_uppercase()", "strip_chars()", "strip_chars('a🙂 ')", "strip_chars('')",
    "strip_chars_start()",
    "strip_chars_end('b ')", "starts_with('a')", "starts_with('')", "ends_with('b')", "ends_with(plain)", "len_chars()",
    "contains('a.')", "contains('.', literal=True)", r"contains(r'\d$')", "contains('(?i)^item')", "slice(2)",
    "slice(1, 2)", "slice(-3)", "slice(-5, 3)", "slice(-2, 9)", "slice(50, 1)", "slice(n, 2)", "replace('a', 'xy')",
    "replace('a', '', n=2)", r"replace(r'(\d)(\d)', '${2}$$$1')", "replace_all('[a-e]+', '_')",
    "replace_all('.', '$1', literal=True)", r"extract(r'-(\d+)')", "extract('(a)|(b)', 2)", "extract('a.', 0)",
    "split('-').list.first()", "split('-').list.last()", "split('-').list.len()", "split('-').list.get(0)",
    "split('-').list.get(-2, null_on_oob=True)", "strip_chars().str.to_lowercase().str.slice(0, 3)",
)  # fmt: skip
_OF_NUMBERS = (
    "floor()", "ceil()", "sqrt()", "exp()", "log()", "log(2)", "log10()", "log1p()", "abs()", "pow(2)", "pow(1.7)",
    "clip(0, 5)", "clip(upper_bound=2)", "clip('n')", "is_between(0, 2)", "is_between(0, 9, closed='none')",
    "is_not_null()", "clip(3, 1)",
)  # fmt: skip
_OF_TIMES = (
    *(f"{name}()" for name in PARTS),
    *(f"truncate({every!r})" for every in ("15m", "1h", "2h", "1d", "3d", "1w", "2w", "1mo", "1q", "1y")),
    *(f"offset_by({by!r})" for by in ("1d", "-1d", "1mo", "-1y2mo", "1w90m", "-1500ns", "0d")),
    "date()", "strftime('%Y-%m')", "strftime('%a %-d %b, %H%%')", "strftime('%F %T%.f')", "strftime('%R:%S%.3f')",
    "convert_time_zone('Asia/Tokyo')", "convert_time_zone('Europe/London').dt.truncate('1d')",
    "replace_time_zone(None)", "replace_time_zone('Asia/Tokyo')",
)  # fmt: skip
AS_IN_POLARS = {
    **{f"str.{each}": [f"{name}.str.{each}" for name in ("plain", "script")] for each in _OF_TEXTS},
    **{each: [f"{name}.{each}" for name in ("n", "x")] for each in _OF_NUMBERS},
    **{f"dt.{each}": [f"{name}.dt.{each}" for name in ("local", *CHANGES)] for each in _OF_TIMES},
    "dates": ["day.dt.week()", "day.dt.truncate('1mo')", "day.dt.strftime('%d.%m.')", "local.cast(date)"],
    "epochs": [f"from_epoch({name} * 1001, {unit!r})" for name in "nx" for unit in ("d", "s", "ms", "us", "ns")],
    "days": ["day.dt.offset_by('1y')", "day.dt.offset_by('-1h')", "day.dt.offset_by(n.cast(str) + 'mo')"],
    "words": [f"script.str.{each}" for each in (r"extract(r'(\w+)')", r"replace_all(r'\W', '')", r"contains(r'e\b')")],
    "offsets": ["berlin.dt.strftime('%H %:z %Z')"],
    "operators": ["-n + 1 - x * 2 / 4", "n // 2 % 3", "n.is_in([1]) | (n == 2) | (n != 9)", "n.round(1).fill_null(3)"],
    "texts": ["plain + '-' + script", "plain.str.to_titlecase()"],
    "choices": [
        "when(n > 1).then(lit('big')).when(n < 0).then(script).otherwise(lit('small'))",
        "when(n > 0, x > 1).then(n)", "when(n=2).then(None).otherwise(day)", "when(n > 1).then(1).otherwise(0.5)",
        "when(n > 5000).then(x.sqrt()).otherwise(n)", "when(n > 1).then(berlin).otherwise(spring).dt.hour()",
        "coalesce('plain', 'script', lit('none'))", "coalesce(['n', 0.5])", "coalesce(berlin, spring)",
        "day.clip(date(2021, 1, 5))",
    ],
    "changes": [
        *(f"local.dt.replace_time_zone('Europe/Berlin', ambiguous={way!r})" for way in ("earliest", "latest", "null")),
        "gap.dt.replace_time_zone('Europe/Berlin', non_existent='null')",
    ],
    "parsing": [
        "dmy.str.to_datetime('%d/%m/%Y %T')", "dmy.str.slice(0, 10).str.to_date('%d/%m/%Y')",
        "dmy.str.to_datetime('%d/%m/%Y %T', time_zone='Europe/Berlin', ambiguous='latest')",
        "loose.str.to_date('%d/%m/%Y', strict=False)", "loose.str.to_datetime('%d/%m/%Y', strict=False)",
        "iso.str.to_datetime('%FT%T%.f%:z')", "iso.str.to_datetime(time_zone='Asia/Tokyo')",
    ],
}  # fmt: skip


def written_with(library: Any, text: str) -> Any:
    """Return an expression of ours or of Polars, in whose text the columns stand by their bare names."""
    names = {name: library.col(name) for name in TABLE.column_names}
    functions = {name: getattr(library, name) for name in ("when", "lit", "coalesce", "from_epoch")}
    return eval(text, names | functions | {"date": date})


def exactly(values: list[Any]) -> list[str]:
    """Return texts that show the type and each digit of a value, and the offset of a time."""
    return [each.isoformat() if isinstance(each, datetime) else repr(each) for each in values]


def on_columns(expression: sw.Expression, table: pa.Table, rows: slice = slice(None)) -> list[Any]:
    """Raises: NeedsRows."""
    columns = Columns(Block(len(table), table.column))[rows]
    return python_values(array_of("result", values_of(expression, columns)))


def run_of(source: Any, step: Any) -> Any:
    return sw.Graph("g", source >> step >> sw.Collect("out")).run_to_end()


def stayed_on_columns(run: Any, name: str) -> bool:
    return run.status().node(name).on_columns and run[name]._columns_problem is None
