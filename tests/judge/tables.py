"""Random tables, with a column of each type. They are plain values, and nothing here uses the package."""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import dataclass, replace
from datetime import UTC, date, datetime, timedelta
from decimal import Decimal
from random import Random
from typing import Any
from zoneinfo import ZoneInfo

import pyarrow as pa

MINUTE, HOUR, DAY = 60, 3600, 86400
CLOCK_CHANGES = (
    ("Europe/Berlin", datetime(2024, 10, 27, 1, tzinfo=UTC)),
    ("Europe/Berlin", datetime(2024, 3, 31, 1, tzinfo=UTC)),
    ("America/New_York", datetime(2024, 11, 3, 6, tzinfo=UTC)),
    ("America/Sao_Paulo", datetime(2018, 11, 4, 3, tzinfo=UTC)),  # that day had no midnight
    ("America/Sao_Paulo", datetime(2019, 2, 17, 2, tzinfo=UTC)),  # the hour before midnight came twice
    ("Asia/Kolkata", datetime(2024, 2, 29, 18, 30, tzinfo=UTC)),  # no change, but half an hour from UTC
    ("America/New_York", datetime(1967, 10, 29, 6, tzinfo=UTC)),  # its event times are negative
    ("UTC", datetime(2025, 1, 1, tzinfo=UTC)),
)
STEPS = (0.25, 10, 10 * MINUTE, 6 * HOUR, 5 * DAY)
"""The seconds from one row to the next."""
_UNITS = ("ms", "us", "us", "ns")
LARGE = 600
"""So many rows are more than a batch, and enough for a file to be read as columns."""


@dataclass(frozen=True)
class Column:
    kind: str
    """One of: int, big, float, float32, decimal, text, numeral, bool, date, local, zoned, duration, struct."""
    values: list[Any]
    type: pa.DataType


@dataclass(frozen=True)
class Setting:
    """When the rows of a case happen: `step` seconds apart, around the instant at which the clocks of `zone` change."""

    zone: str
    change: datetime
    step: float
    left_out: tuple[str, ...] = ("big", "share", "price", "word", "local", "info")
    """The columns that its tables lack, because each column costs time."""


@dataclass(frozen=True)
class Table:
    """Columns in the order of arrival. The rows are at most `lag` seconds out of order by the column `time`."""

    name: str
    columns: dict[str, Column]
    time: str
    lag: float

    def __len__(self) -> int:
        return len(next(iter(self.columns.values())).values)

    def arrow(self) -> pa.Table:
        return pa.table({name: pa.array(column.values, column.type) for name, column in self.columns.items()})

    def take(self, positions: Collection[int]) -> Table:
        taken = {name: replace(each, values=[each.values[n] for n in positions]) for name, each in self.columns.items()}
        return replace(self, columns=taken)

    def with_column(self, name: str, column: Column) -> Table:
        return replace(self, columns={**self.columns, name: column})

    def with_cell(self, name: str, position: int, value: Any) -> Table:
        values = [*self.columns[name].values]
        values[position] = value
        return self.with_column(name, replace(self.columns[name], values=values))


def draw_setting(dice: Random) -> Setting:
    optional = ("big", "x", "y", "share", "price", "word", "code", "flag", "day", "local", "seen", "info")
    return Setting(*dice.choice(CLOCK_CHANGES), dice.choice(STEPS), tuple(dice.sample(optional, 7)))


def draw_length(dice: Random) -> int:
    return LARGE if dice.random() < 0.02 else dice.choice((1, 4, 12, 12, 25, 25, 25, 25, 40, 40))


def draw_instants(dice: Random, setting: Setting, length: int, *, has_ties: bool, disorder: int) -> list[datetime]:
    """Return times in UTC. Many are on the borders of windows, and some come up to `disorder` rows late."""
    ticks = [-length // 2]
    while len(ticks) < length:
        ticks.append(ticks[-1] + dice.choice((0 if has_ties else 1, 1, 1, 1, 1, 2, 7)))
    nudges = (0, 0, 0, 0.1, 0.2) if setting.step < 1 else (0, 0, 0, 1, setting.step - 1)
    instants = sorted(setting.change + timedelta(seconds=tick * setting.step + dice.choice(nudges)) for tick in ticks)
    order = sorted(range(length), key=lambda position: position + disorder * dice.random() * (dice.random() < 0.4))
    return [instants[position] for position in order]


def lag_of(instants: list[datetime]) -> float:
    """Return the least lag that covers the disorder."""
    newest, lag = instants[0], timedelta()
    for instant in instants:
        newest = max(newest, instant)
        lag = max(lag, newest - instant)
    return lag.total_seconds()


def time_column(instants: list[datetime], kind: str, zone: str, unit: str = "us") -> Column:
    if kind == "zoned":
        return Column(kind, instants, pa.timestamp(unit, zone))
    if kind == "local":
        return Column(kind, [reading(each, zone) for each in instants], pa.timestamp(unit))
    if kind == "date":
        return Column(kind, [reading(each, zone).date() for each in instants], pa.date32())
    if kind == "float":
        return Column(kind, [each.timestamp() for each in instants], pa.float64())
    return Column("big", [int(each.timestamp()) for each in instants], pa.int64())


def reading(instant: datetime, zone: str) -> datetime:
    """Return what the clocks of a zone show at an instant."""
    return instant.astimezone(ZoneInfo(zone)).replace(tzinfo=None, fold=0)


def is_read_twice(instant: datetime, zone: str) -> bool:
    local = instant.astimezone(ZoneInfo(zone))
    return local.replace(fold=0).utcoffset() != local.replace(fold=1).utcoffset()


def _pools(dice: Random, setting: Setting) -> dict[str, Column]:
    """Return the values from which each column is drawn. They are few, so that keys meet and comparisons have ties."""
    near = [setting.change + timedelta(minutes=minutes) for minutes in (-1440, -60, -30, 0, 30, 60, 1440)]
    first_day = setting.change.date()
    midnight = datetime.combine(first_day, datetime.min.time())
    prices = [Decimal(text) for text in ("19.99", "0.10", "7.00", "-2.50", "1234.05", "0.00", "2.00")]
    readings = [midnight + timedelta(hours=hours) for hours in (-24, 0, 2.5, 24)]
    parts = [{"size": size, "tag": tag} for size in (1, 7, None) for tag in ("a", "b", None)]
    return {
        "n": Column("int", [0, 1, 2, 7, -7, 9, 10, 100], dice.choice((pa.int64(), pa.int64(), pa.int32(), pa.int8()))),
        "m": Column("int", [1, 2, 3, 7, 12, 200], dice.choice((pa.int64(), pa.int64(), pa.uint8(), pa.int16()))),
        "big": Column("big", [2**53, 2**53 + 1, -(2**53) - 1, 7], pa.int64()),
        "x": Column("float", [0.0, -0.0, 0.5, 1.5, 2.5, -2.5, 2.0, 7.0, 0.1, 19.99, 0.125, 2.675, 1e6], pa.float64()),
        "y": Column("float", [round(dice.uniform(-50, 50), 2) for _ in range(20)], pa.float64()),
        "share": Column("float32", [0.1, 0.2, 0.5, 2.0, -1.25, 19.99], pa.float32()),
        "price": Column("decimal", prices, pa.decimal128(10, 2)),
        "k": Column("text", ["a", "b", "c"], pa.string()),
        "word": Column("text", ["a", "B", "é", "z", "a b", 'say "a", b', "it's", "日本", "Жук", ""], pa.string()),
        "code": Column("numeral", ["7", "9", "10", "100", "-7", "2"], pa.string()),
        "flag": Column("bool", [True, False], pa.bool_()),
        "day": Column("date", [first_day + timedelta(days=days) for days in (-40, -1, 0, 1)], pa.date32()),
        "local": Column("local", readings, pa.timestamp(dice.choice(_UNITS))),
        "seen": Column("zoned", near, pa.timestamp(dice.choice(_UNITS), setting.zone)),
        "info": Column("struct", parts, pa.struct({"size": pa.int64(), "tag": pa.string()})),
    }


def draw_table(
    dice: Random,
    name: str,
    setting: Setting,
    *,
    lacks: Collection[str] = (),
    prefix: str = "",
    length: int | None = None,
    disorder: int | None = None,
    has_ties: bool = True,
    time_kind: str | None = None,
) -> Table:
    """Return a table with the event time `at`, the unique `id`, and values of each kind that it `lacks` not.

    It may also lack "NaN" and "empty text". `m` is never 0, so that a question may divide by it.
    """
    length = length or draw_length(dice)
    disorder = dice.choice((0, 0, 3, 10)) if disorder is None else disorder
    instants = draw_instants(dice, setting, length, has_ties=has_ties, disorder=disorder)
    kinds = ["zoned", "zoned", "float", *(["big"] if setting.step >= 1 else [])]
    if not any(is_read_twice(each, setting.zone) for each in instants):
        kinds += ["local", "local", *(["date"] if setting.step > DAY and has_ties else [])]
    time_kind = time_kind or dice.choice([kind for kind in kinds if kind not in lacks] or ["float"])
    columns = {
        "at": time_column(instants, time_kind, setting.zone, dice.choice(_UNITS)),
        "id": Column("int", dice.sample(range(length), length), pa.int64()),
    }
    for each, pool in _pools(dice, setting).items():
        if pool.kind not in lacks and each not in setting.left_out:
            columns[each] = replace(pool, values=_draw_values(dice, pool, length, lacks))
    lag = lag_of(instants)
    if time_kind == "date" and lag:
        lag += DAY + HOUR
    return Table(name, {prefix + each: column for each, column in columns.items()}, f"{prefix}at", lag)


def _draw_values(dice: Random, pool: Column, length: int, lacks: Collection[str]) -> list[Any]:
    values = [each for each in pool.values if each != "" or "empty text" not in lacks]
    missing = (None, float("nan")) if pool.kind in ("float", "float32") and "NaN" not in lacks else (None,)
    gaps = dice.choice((0, 0, 0.15, 0.15, 0.7))
    return [dice.choice(missing if dice.random() < gaps else values) for _ in range(length)]


def plain(value: Any) -> Any:
    """Return a date or time as ISO text, and any other value as it is."""
    return value.isoformat() if isinstance(value, date) else value
