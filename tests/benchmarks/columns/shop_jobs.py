"""The job of a shop: look up the product of each sale, multiply, and sum by kind and by the months of Berlin.

Each way returns rows of kind, start in seconds and total. Sales of unknown products have no kind.
"""

from __future__ import annotations

from pathlib import Path
from typing import Any

import streamweave_lab as sw
from tests.benchmarks.columns.table_jobs import DISORDER, Rows, collected, polars, scanned, source_of, write_frames

PRODUCTS, UNKNOWN, KINDS = 5000, 25, 20
SECONDS = 2 * 365 * 86_400
ZONE = "Europe/Berlin"


def write_tables(folder: Path, rows: int) -> tuple[Path, Path]:
    """Write the products, and the sales of two years as CSV and as Parquet. Some products sell far more than others."""
    import numpy as np

    chance = np.random.default_rng(2)
    skus = np.array([f"SKU-{each:07}" for each in chance.choice(10**7, PRODUCTS + UNKNOWN, replace=False)])
    products = {
        "sku": skus[:PRODUCTS],
        "name": [f"product {each}" for each in range(PRODUCTS)],
        "kind": [f"kind-{each:02}" for each in chance.integers(KINDS, size=PRODUCTS)],
        "price": chance.lognormal(3, 1, PRODUCTS).round(2),
    }
    polars().DataFrame(products).write_parquet(folder / "products.parquet")
    popularity = 1 / (10 + chance.permutation(len(skus)))

    def sales(n: Any) -> dict[str, Any]:
        seconds = n * SECONDS // rows - chance.integers(DISORDER, size=len(n))
        return {
            "at": np.datetime64("2023-01-01", "us") + seconds.astype("timedelta64[s]"),
            "order": n + 1_000_000,
            "store": chance.choice(["Berlin", "Hamburg", "Munich", "online"], len(n)),
            "sku": chance.choice(skus, len(n), p=popularity / popularity.sum()),
            "qty": chance.geometric(0.6, len(n)),
        }

    return write_frames(folder / f"sales-{rows}", rows, sales)


def _products(sales: Path) -> Path:
    return sales.with_name("products.parquet")


def months_by_names(path: Path) -> Any:
    """Return the job without a sink."""
    named = sw.Lookup("named", polars().read_parquet(_products(path)), on="sku")
    worth = sw.Assign("worth", total=sw.col("qty") * sw.col("price"))
    months = sw.Window("months", {"total": sw.sum("total")}, sw.Calendar("month", zone=ZONE), key="kind")
    return source_of(path) >> named >> worth >> months


def with_names(path: Path) -> Rows:
    """Run the graph."""
    return [(row["kind"], row["start"].timestamp(), row["total"]) for row in collected(months_by_names(path))]


def with_polars(path: Path) -> Rows:
    """Run a lazy query of Polars."""
    pl = polars()
    named = scanned(path).join(pl.scan_parquet(_products(path)), on="sku", how="left")
    month = pl.col("at").dt.convert_time_zone(ZONE).dt.truncate("1mo")
    months = named.group_by("kind", month).agg(total=(pl.col("qty") * pl.col("price")).sum())
    return months.with_columns(pl.col("at").dt.epoch("s")).collect().rows()
