"""One job over a table of sensor readings, written in several ways.

It keeps the rows whose `temp` is above -50, and finds their mean, maximum and number for each sensor and five minutes.
Each way returns rows of sensor, start in seconds, mean, maximum and number.
"""

from __future__ import annotations

import asyncio
import csv
import os
from collections.abc import Callable
from dataclasses import dataclass
from datetime import datetime
from pathlib import Path
from typing import Any

import streamweave_lab as sw
from streamweave_lab.connectors import CSV, Parquet

SENSORS = 16
DISORDER = 60
FIVE_MINUTES, LAST_HOUR = sw.Tumbling("5min"), sw.Sliding("1h", every="1min")
_ROWS_AT_ONCE = 200_000
_EPOCH = datetime(1970, 1, 1)

Rows = list[tuple[Any, ...]]


@dataclass
class Reading:
    at: datetime
    sensor: str
    temp: float | None
    humidity: float | None
    pressure: float | None
    volts: float | None
    signal: int
    status: str


def write_tables(folder: Path, rows: int) -> tuple[Path, Path]:
    """Write readings as CSV and as Parquet.

    Each sensor reports once a second. A reading is delayed by up to `DISORDER` seconds, and 2 % of values are missing.
    """
    import numpy as np

    chance = np.random.default_rng(1)

    def readings(n: Any) -> dict[str, Any]:
        n = n[np.argsort(n // SENSORS + chance.uniform(0, DISORDER, len(n)))]
        columns = {"at": np.datetime64("2024-03-01", "us") + (n // SENSORS).astype("timedelta64[s]")}
        columns["sensor"] = np.array([f"sensor-{each:02}" for each in range(SENSORS)])[n % SENSORS]
        for name, spread in {"temp": (20, 30), "humidity": (50, 10), "pressure": (1e3, 20), "volts": (3, 1)}.items():
            columns[name] = np.where(chance.random(len(n)) < 0.02, np.nan, chance.normal(*spread, len(n)).round(2))
        columns["signal"] = chance.integers(1000, size=len(n))
        columns["status"] = chance.choice(["ok", "ok", "warn", "fail"], len(n))
        return columns

    return write_frames(folder / str(rows), rows, readings)


def write_frames(stem: Path, rows: int, columns_of: Callable[[Any], dict[str, Any]]) -> tuple[Path, Path]:
    """Write the same rows as CSV, with times without a zone, and as Parquet. `columns_of` gets some rows' numbers."""
    import numpy as np
    import pyarrow.parquet as pq

    pl, text, packed, writer = polars(), stem.with_suffix(".csv"), stem.with_suffix(".parquet"), None
    with text.open("wb") as file:
        for first in range(0, rows, _ROWS_AT_ONCE):
            frame = pl.DataFrame(columns_of(np.arange(first, min(rows, first + _ROWS_AT_ONCE))), nan_to_null=True)
            frame.write_csv(file, include_header=not first, datetime_format="%Y-%m-%dT%H:%M:%S", float_precision=2)
            table = frame.with_columns(pl.col("at").dt.replace_time_zone("UTC")).to_arrow()
            writer = writer or pq.ParquetWriter(packed, table.schema)
            writer.write_table(table)
    writer.close()
    return text, packed


def source_of(path: Path, *, as_rows: bool = False) -> sw.Source[Any]:
    """Return the source of a table. It gives columns unless `as_rows` says otherwise."""
    kind: Any = CSV if path.suffix == ".csv" else Parquet
    if as_rows:
        kind = type(kind.__name__, (kind,), {"_why_rows": lambda *_: "the benchmark wants them"})
    return kind("rows", path, time="at", zone="UTC", lag="2min")


def collected(job: Any) -> list[Any]:
    """Run a job with `start()`, and return its results."""

    async def live() -> list[Any]:
        run = sw.Graph("job", job >> sw.Collect("out")).start()
        await run.done()
        return run["out"].items

    return asyncio.run(live())


def _stats(source: sw.Source[Any], is_valid: Any, temp: Any, sensor: Any, size: Any = FIVE_MINUTES) -> Any:
    aggregates = {"mean": sw.mean(temp), "max": sw.max(temp), "n": sw.count()}
    return source >> sw.Filter("valid", is_valid) >> sw.Window("stats", aggregates, size, key=sensor)


def _collected(stats: Any, key: str = "key") -> Rows:
    return [(row[key], row["start"].timestamp(), row["mean"], row["max"], row["n"]) for row in collected(stats)]


def stats_by_names(path: Path, size: Any = FIVE_MINUTES, *, as_rows: bool = False) -> Any:
    """Return the job without a sink, written with names."""
    return _stats(source_of(path, as_rows=as_rows), sw.col("temp") > -50, "temp", "sensor", size)


def with_names(path: Path, size: Any = FIVE_MINUTES, *, as_rows: bool = False) -> Rows:
    """Run the graph that is written with names."""
    return _collected(stats_by_names(path, size, as_rows=as_rows), "sensor")


def with_lambdas(path: Path) -> Rows:
    """Run the graph that is written with functions of dicts."""
    source = CSV("rows", path, types="guess", time=lambda row: row["at"], zone="UTC", lag="2min")
    stats = _stats(
        source,
        lambda row: row["temp"] is not None and row["temp"] > -50,
        lambda row: row["temp"],
        lambda row: row["sensor"],
    )
    return _collected(stats)


def with_dataclass(path: Path) -> Rows:
    """Run the graph that is written with functions of a dataclass."""
    source = CSV("rows", path, types=Reading, time=lambda row: row.at, zone="UTC", lag="2min")
    stats = _stats(
        source, lambda row: row.temp is not None and row.temp > -50, lambda row: row.temp, lambda row: row.sensor
    )
    return _collected(stats)


def by_hand(path: Path) -> Rows:
    """Run a plain loop over `csv.DictReader`. It converts only the two cells that it needs, and knows no lateness."""
    panes: dict[tuple[str, float], list[Any]] = {}
    with path.open(newline="") as file:
        for row in csv.DictReader(file):
            if row["temp"] and (temp := float(row["temp"])) > -50:
                seconds = (datetime.fromisoformat(row["at"]) - _EPOCH).total_seconds()
                key = row["sensor"], seconds // 300 * 300
                if (pane := panes.get(key)) is None:
                    panes[key] = [temp, temp, 1]
                else:
                    pane[0] += temp
                    pane[2] += 1
                    if temp > pane[1]:
                        pane[1] = temp
    return [(*key, total / n, most, n) for key, (total, most, n) in panes.items()]


def by_hand_with_lists(path: Path) -> Rows:
    """Run the same loop over `csv.reader`, which makes no dicts."""
    panes: dict[tuple[str, float], list[Any]] = {}
    with path.open(newline="") as file:
        next(rows := csv.reader(file))
        for row in rows:
            if row[2] and (temp := float(row[2])) > -50:
                key = row[1], (datetime.fromisoformat(row[0]) - _EPOCH).total_seconds() // 300 * 300
                if (pane := panes.get(key)) is None:
                    panes[key] = [temp, temp, 1]
                else:
                    pane[0] += temp
                    pane[2] += 1
                    if temp > pane[1]:
                        pane[1] = temp
    return [(*key, total / n, most, n) for key, (total, most, n) in panes.items()]


def with_polars(path: Path, size: str = "5m") -> Rows:
    """Run a lazy query of Polars."""
    pl = polars()
    temp, start = pl.col("temp"), pl.col("at").dt.truncate(size)
    panes = scanned(path).filter(temp > -50).group_by("sensor", start).agg(mean=temp.mean(), max=temp.max(), n=pl.len())
    return panes.with_columns(pl.col("at").dt.epoch("s")).collect().rows()


def sliding_with_polars(path: Path) -> Rows:
    """Return the right rows for `LAST_HOUR`."""
    pl = polars()
    temp = pl.col("temp")
    valid = scanned(path).filter(temp > -50).sort("at")
    panes = valid.group_by_dynamic("at", every="1m", period="1h", offset="-1h", group_by="sensor")
    stats = panes.agg(mean=temp.mean(), max=temp.max(), n=pl.len())
    return stats.with_columns(pl.col("at").dt.epoch("s")).collect().rows()


def scanned(path: Path) -> Any:
    """Return a table as a lazy frame."""
    pl = polars()
    return pl.scan_csv(path, schema_overrides={"at": pl.Datetime}) if path.suffix == ".csv" else pl.scan_parquet(path)


def polars() -> Any:
    """Return Polars, with one thread."""
    os.environ["POLARS_MAX_THREADS"] = "1"  # it is read at the import
    import polars

    return polars
