"""One job over a table of sensor readings, written in several ways.

It keeps the rows whose `temp` is above -50, and finds their mean, maximum and number for each sensor and five minutes.
Each way returns rows of sensor, start in seconds, mean, maximum and number.
"""

from __future__ import annotations

import asyncio
import csv
import os
from dataclasses import dataclass
from datetime import datetime
from pathlib import Path
from typing import Any

import streamweave_lab as sw
from streamweave_lab.connectors import CSV, Parquet

SENSORS = 16
_ROWS_AT_ONCE = 200_000
_EPOCH = datetime(1970, 1, 1)

Rows = list[tuple[str, float, float, float, int]]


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
    """Write the same readings as CSV, with times without a zone, and as Parquet. Each sensor reports once a second."""
    import numpy as np
    import pyarrow.parquet as pq

    pl, chance = _polars(), np.random.default_rng(1)
    text, packed, writer = folder / f"{rows}.csv", folder / f"{rows}.parquet", None
    with text.open("wb") as file:
        for first in range(0, rows, _ROWS_AT_ONCE):
            n = np.arange(first, min(rows, first + _ROWS_AT_ONCE))
            columns = {"at": np.datetime64("2024-03-01", "us") + (n // SENSORS).astype("timedelta64[s]")}
            columns["sensor"] = np.array([f"sensor-{each:02}" for each in range(SENSORS)])[n % SENSORS]
            for name, spread in {
                "temp": (20, 30),
                "humidity": (50, 10),
                "pressure": (1e3, 20),
                "volts": (3, 1),
            }.items():
                columns[name] = np.where(chance.random(len(n)) < 0.01, np.nan, chance.normal(*spread, len(n)).round(2))
            columns["signal"] = chance.integers(1000, size=len(n))
            columns["status"] = chance.choice(["ok", "ok", "warn", "fail"], len(n))
            frame = pl.DataFrame(columns, nan_to_null=True)
            frame.write_csv(file, include_header=not first, datetime_format="%Y-%m-%dT%H:%M:%S", float_precision=2)
            table = frame.with_columns(pl.col("at").dt.replace_time_zone("UTC")).to_arrow()
            writer = writer or pq.ParquetWriter(packed, table.schema)
            writer.write_table(table)
    writer.close()
    return text, packed


def _stats(source: sw.Source[Any], is_valid: Any, temp: Any, sensor: Any, size: str = "5min") -> Any:
    aggregates = {"mean": sw.mean(temp), "max": sw.max(temp), "n": sw.count()}
    return source >> sw.Filter("valid", is_valid) >> sw.Window("stats", aggregates, sw.Tumbling(size), key=sensor)


def _collected(stats: Any, key: str = "key") -> Rows:
    async def live() -> list[Any]:
        run = sw.Graph("sensors", stats >> sw.Collect("out")).start()
        await run.done()
        return run["out"].items

    rows = asyncio.run(live())
    return [(row[key], row["start"].timestamp(), row["mean"], row["max"], row["n"]) for row in rows]


def stats_by_names(path: Path, size: str = "5min", *, as_rows: bool = False) -> Any:
    """Return the job without a sink, written with names. It runs on columns unless `as_rows` says otherwise."""
    kind: Any = CSV if path.suffix == ".csv" else Parquet
    if as_rows:
        kind = type(kind.__name__, (kind,), {"_why_rows": lambda *_: "the benchmark wants them"})
    source = kind("rows", path, time="at", zone="UTC", lag="2min")
    return _stats(source, sw.col("temp") > -50, "temp", "sensor", size)


def with_names(path: Path, size: str = "5min", *, as_rows: bool = False) -> Rows:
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


def with_polars(path: Path) -> Rows:
    """Run a lazy query of Polars."""
    pl = _polars()
    rows = pl.scan_csv(path, schema_overrides={"at": pl.Datetime}) if path.suffix == ".csv" else pl.scan_parquet(path)
    temp, start = pl.col("temp"), pl.col("at").dt.truncate("5m")
    panes = rows.filter(temp > -50).group_by("sensor", start).agg(mean=temp.mean(), max=temp.max(), n=pl.len())
    return panes.with_columns(pl.col("at").dt.epoch("s")).collect().rows()


def _polars() -> Any:
    os.environ["POLARS_MAX_THREADS"] = "1"  # it is read at the import
    import polars

    return polars
