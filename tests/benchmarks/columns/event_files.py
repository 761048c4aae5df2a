"""Seeded files for `operator_jobs.py`: 8 columns, 100 rows a second, up to 20 s out of order."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import numpy as np
import polars as pl
import pyarrow as pa
import pyarrow.parquet as pq

from streamweave_lab.connectors import Parquet

LAG = "30s"
ISO = "%Y-%m-%dT%H:%M:%S%.6fZ"
DAY_FIRST = "%d/%m/%Y %H:%M:%S"
_MARCH_2024 = 1_709_251_200_000_000


def events(rows: int, seed: int = 1, step: int = 10_000) -> Any:
    """All times differ, also between an odd and an even seed, so that orders and as-of matches are unique."""
    dice = np.random.default_rng(seed)
    at = _MARCH_2024 + np.arange(rows) * step + dice.integers(0, step // 2, rows) * 2 + seed % 2
    at = at[np.argsort(at + dice.integers(0, 20_000_000, rows), kind="stable")]

    def texts(form: str, distinct: int) -> Any:
        return pa.array([form % n for n in range(distinct)]).take(dice.integers(0, distinct, rows))

    return pa.table(
        {
            "at": pa.array(at, pa.timestamp("us", "UTC")),
            "id": dice.integers(0, rows, rows),
            "sensor": texts("s%02d", 16),
            "user": texts("user%06d", 20_000),
            "sku": dice.integers(0, 5000, rows),
            "qty": dice.integers(1, 10, rows),
            "temp": pa.array(dice.normal(20, 10, rows), mask=dice.random(rows) < 0.02),
            "page": texts("/Shop/Item-%d", 300),
        }
    )


class Files:
    """The files of one size. Each is made when a job first asks for it."""

    def __init__(self, folder: str, length: int) -> None:
        self.folder = Path(folder, str(length))
        self.length = length
        self.out = Path(folder, "out")
        self.folder.mkdir(exist_ok=True)

    def file(self, name: str) -> Path:
        path = self.folder / name
        if not path.exists():
            self._write(path)
        return path

    def _write(self, path: Path) -> None:
        match path.stem:
            case "events":
                pq.write_table(events(self.length), path)
            case "others":
                pq.write_table(events(self.length, 2), path)
            case "fees":
                fees = events(self.length, 2).select(["at", "user", "qty"])
                pq.write_table(fees.rename_columns(["at", "user", "fee"]), path)
            case "rates":
                rates = events(self.length // 100, 2, step=1_000_000).select(["at", "sensor", "qty"])
                pq.write_table(rates.rename_columns(["at", "sensor", "rate"]), path)
            case form:
                frame = (
                    self.scan().with_columns(pl.col("at").dt.strftime(ISO if form == "iso" else DAY_FIRST)).collect()
                )
                getattr(frame, f"write_{path.suffix[1:]}")(path)

    def rows(self, name: str = "events") -> Parquet:
        return Parquet(name, self.file(f"{name}.parquet"), time="at", lag=LAG)

    def untimed(self, name: str = "events") -> Parquet:
        return Parquet(name, self.file(f"{name}.parquet"))

    def scan(self, name: str = "events") -> Any:
        return pl.scan_parquet(self.file(f"{name}.parquet"))
