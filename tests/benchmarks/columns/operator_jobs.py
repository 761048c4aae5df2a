"""Ordinary table jobs, each as a graph and in Polars. `operators.py` measures them."""

from __future__ import annotations

import math
import sqlite3
from collections.abc import Callable
from contextlib import closing
from typing import Any, NamedTuple

import numpy as np
import pandas as pd
import polars as pl

import streamweave_lab as sw
from streamweave_lab import connectors
from tests.benchmarks.columns.event_files import DAY_FIRST, LAG, Files

PRODUCTS = pl.DataFrame(
    {"sku": range(5000), "kind": [f"kind{n % 20}" for n in range(5000)], "price": [1 + n % 97 / 4 for n in range(5000)]}
)


class Job(NamedTuple):
    ours: Callable[[Files, Any], Any]
    """Returns the paths of the graph, given the sink for a job that has none of its own."""
    theirs: Callable[[Files], Any]
    scale: float = 1
    """For the mean it gets so many times the usual rows, so that fixed costs do not hide a quick job."""
    result: Any = "rows"
    """The word "rows" for items that end in a Count; "frame" for `to_pandas`; or a function that reads a file."""
    near: float = 1e-9
    needs: str | None = None
    """A library that cannot be installed on every Python."""


JOBS: dict[str, Job] = {}


def job(name: str, ours: Any, theirs: Any, **options: Any) -> None:
    JOBS[name] = Job(ours, theirs, **options)


def stats(size=None, key="sensor", **more):
    return sw.Window(
        "w",
        {"mean": sw.mean("temp"), "max": sw.max("temp"), "n": sw.count(), **more},
        size or sw.Tumbling("5min"),
        key=key,
    )


STATS = pl.col("temp").mean().alias("mean"), pl.col("temp").max().alias("max"), pl.len().alias("n")


def by(lazy, key="sensor", every="5m", *more):
    return lazy.group_by(key, pl.col("at").dt.truncate(every).alias("start")).agg(*STATS, *more)


def joined(files, node, out, right="fees", port="right"):
    return files.rows() >> getattr(node, "left", node), files.rows(right) >> getattr(node, port), node >> out


def fully_joined(files, node, out):
    return *joined(files, node, out), node.left_only >> out, node.right_only >> out


def interval_join():
    return sw.IntervalJoin("j", on="user", within=(0, 60), flat=True)


def window_join():
    return sw.WindowJoin("j", on="user", size=sw.Tumbling("1min"), flat=True)


def as_of(files, tolerance=None):
    events, rates = files.scan().sort("at"), files.scan("rates").sort("at")
    return events.join_asof(rates, on="at", by="sensor", tolerance=tolerance, check_sortedness=False)


def with_minute(lazy):
    return lazy.with_columns(m=pl.col("at").dt.truncate("1m"))


def in_the_same_minute(files, how="inner"):
    events, fees = with_minute(files.scan()), with_minute(files.scan("fees"))
    return events.join(fees, on=["user", "m"], how=how, coalesce=True).drop("m")


def within_a_minute(events, fees):
    return (
        with_minute(events)
        .with_columns(k=[0, 1])
        .explode("k")
        .with_columns(m=pl.col("m") + pl.duration(minutes=pl.col("k")))
        .join(with_minute(fees), on=["user", "m"])
        .filter(pl.col("at_right").is_between(pl.col("at"), pl.col("at") + pl.duration(seconds=60)))
        .drop("m", "k")
    )


def all_within_a_minute(files):
    """A full join of Polars takes no interval. So this adds the rows of each side that are in no pair."""
    events, fees = files.scan().with_row_index("left").collect(), files.scan("fees").with_row_index("right").collect()
    pairs = within_a_minute(events.lazy(), fees.lazy()).collect()
    left_only = events.lazy().join(pairs.lazy(), on="left", how="anti")
    right_only = fees.lazy().join(pairs.lazy(), on="right", how="anti").rename({"at": "at_right"})
    return pl.concat([pairs.lazy(), left_only, right_only], how="diagonal").drop("left", "right")


def sql_rows(path):
    with closing(sqlite3.connect(path)) as db:
        return pl.from_pandas(pd.read_sql("select * from t", db)).with_columns(
            pl.col("at").str.to_datetime(time_zone="UTC")
        )


def to_sqlite(files):  # Polars has no writer of its own for it
    frame = files.scan().with_columns(pl.col("at").dt.strftime("%Y-%m-%dT%H:%M:%S%.6f+00:00")).collect()
    with closing(sqlite3.connect(files.out / "theirs")) as db, db:
        db.execute(f"create table t ({', '.join(frame.columns)})")
        db.executemany(f"insert into t values ({', '.join('?' * frame.width)})", frame.iter_rows())


def routed(files, out):
    route, w = sw.Route("route", hot=sw.col("temp") > 20), stats()
    return files.rows() >> route, route["hot"] >> w, route.rest >> sw.Filter("big", sw.col("qty") > 2) >> w, w >> out


def merged(files, out):
    merge = sw.Merge("merge")
    return files.rows() >> merge, files.rows("others") >> merge, merge >> out


def score(frame):
    return frame.assign(score=np.log1p(frame["qty"]) * frame["temp"])


def iso(lazy):
    return lazy.with_columns(pl.col("at").str.to_datetime("%Y-%m-%dT%H:%M:%S%.fZ", time_zone="UTC"))


job(
    "window_few_keys",
    lambda files, out: files.rows() >> sw.Filter("f", sw.col("temp") > 0) >> stats() >> out,
    lambda files: by(files.scan().filter(pl.col("temp") > 0)),
    scale=8,
)
job(
    "lookup_assign_window",
    lambda files, out: (
        files.rows()
        >> sw.Lookup("l", PRODUCTS, on="sku")
        >> sw.Assign("x", total=sw.col("qty") * sw.col("price"))
        >> stats(key="kind", total=sw.sum("total"))
        >> out
    ),
    lambda files: by(
        files.scan().join(PRODUCTS.lazy(), on="sku", how="left"),
        "kind",
        "5m",
        (pl.col("qty") * pl.col("price")).sum().alias("total"),
    ),
    scale=8,
)
job(
    "sliding_few_keys",
    lambda files, out: files.rows() >> stats(sw.Sliding("10min", every="1min")) >> out,
    lambda files: (
        files.scan()
        .sort("at")
        .group_by_dynamic("at", every="1m", period="10m", offset="-9m", group_by="sensor")
        .agg(*STATS)
        .rename({"at": "start"})
    ),
    scale=8,
)
job(
    "count_distinct",
    lambda files, out: files.rows() >> stats(users=sw.count_distinct("user")) >> out,
    lambda files: by(files.scan(), "sensor", "5m", pl.col("user").n_unique().alias("users")),
    scale=2,
)
job(
    "quantiles",
    lambda files, out: files.rows() >> stats(median=sw.quantiles("temp", 0.5)) >> out,
    lambda files: by(files.scan(), "sensor", "5m", pl.col("temp").median().alias("median")),
    near=0.02,
    needs="datasketches",
)
job(
    "window_many_keys",
    lambda files, out: files.rows() >> stats(key="user") >> out,
    lambda files: by(files.scan(), "user"),
)
job(
    "sliding_many_keys",
    lambda files, out: files.rows() >> stats(sw.Sliding("10min", every="2min"), "user") >> out,
    lambda files: (
        files.scan()
        .with_columns(back=[0, 1, 2, 3, 4])
        .explode("back")
        .group_by("user", (pl.col("at").dt.truncate("2m") - pl.duration(minutes=2 * pl.col("back"))).alias("start"))
        .agg(*STATS)
    ),
    scale=0.5,
)
for name, key, gap in ("sessions_few_keys", "sensor", 1), ("sessions_many_keys", "user", 300):
    job(
        name,
        lambda files, out, key=key, gap=gap: files.rows() >> stats(sw.Session(gap=gap), key) >> out,
        lambda files, key=key, gap=gap: (
            files.scan()
            .sort(key, "at")
            .with_columns(
                s=((pl.col("at").diff() >= pl.duration(seconds=gap)) | (pl.col(key) != pl.col(key).shift()))
                .fill_null(True)
                .cum_sum()
            )
            .group_by("s")
            .agg(pl.col(key).first(), pl.col("at").min().alias("start"), *STATS)
            .drop("s")
        ),
    )
job(
    "filter",
    lambda files, out: files.rows() >> sw.Filter("f", sw.col("temp") > 20) >> out,
    lambda files: files.scan().filter(pl.col("temp") > 20),
    scale=2,
)
job(
    "assign",
    lambda files, out: files.rows() >> sw.Assign("x", f=sw.col("temp") * 1.8 + 32) >> out,
    lambda files: files.scan().with_columns(f=pl.col("temp") * 1.8 + 32),
)
job(
    "select",
    lambda files, out: files.rows() >> sw.Select("s", "id", "temp") >> out,
    lambda files: files.scan().select("id", "temp"),
)
job(
    "lookup",
    lambda files, out: files.rows() >> sw.Lookup("l", PRODUCTS, on="sku") >> out,
    lambda files: files.scan().join(PRODUCTS.lazy(), on="sku", how="left"),
)
job(
    "rolling",
    lambda files, out: (
        files.rows()
        >> sw.Rolling("r", {"mean": sw.mean("temp"), "before": sw.previous("temp")}, over=20, key="sensor")
        >> out
    ),
    lambda files: (
        files.scan()
        .sort("at")
        .with_columns(
            mean=pl.col("temp").rolling_mean(20, min_samples=1).over("sensor"),
            before=pl.col("temp").shift().over("sensor"),
        )
    ),
)
job(
    "deduplicate",
    lambda files, out: files.rows() >> sw.Deduplicate("u", "id", math.inf, hold=10**8) >> out,
    lambda files: files.scan().unique("id", keep="first", maintain_order=True),
)
job(
    "latest",
    lambda files, out: files.rows() >> sw.Latest("out", "user"),
    lambda files: files.scan().unique("user", keep="last"),
    result="frame",
)
job(
    "running_total",
    lambda files, out: files.rows() >> sw.Reduce("r", {"total": sw.sum("qty")}, key="user") >> out,
    lambda files: files.scan().select("user", total=pl.col("qty").cum_sum().over("user")),
)
job(
    "total_by_key",
    lambda files, out: (
        files.untimed()
        >> sw.Reduce("r", {"total": sw.sum("qty"), "mean": sw.mean("temp")}, key="sensor")
        >> sw.Latest("out", "sensor")
    ),
    lambda files: files.scan().group_by("sensor").agg(total=pl.col("qty").sum(), mean=pl.col("temp").mean()),
    result="frame",
)
job(
    "top_k",
    lambda files, out: files.rows() >> sw.TopK("out", 10, "temp", key="sensor") >> sw.Count("changes"),
    lambda files: files.scan().group_by("sensor").agg(pl.col("temp").top_k(10)).explode("temp"),
    result="frame",
)
job(
    "enrich_as_of",
    lambda files, out: joined(files, sw.Enrich("e", on="sensor", flat=True), out, "rates", "table"),
    as_of,
)
job(
    "interval_join",
    lambda files, out: joined(files, interval_join(), out),
    lambda files: within_a_minute(files.scan(), files.scan("fees")),
    scale=0.5,
)
job("window_join", lambda files, out: joined(files, window_join(), out), in_the_same_minute, scale=0.5)
job("in_order", lambda files, out: files.rows() >> sw.Merge("sorted") >> out, lambda files: files.scan().sort("at"))
job("merge_two", merged, lambda files: pl.concat([files.scan(), files.scan("others")]).sort("at"), scale=0.5)
job(
    "route_window",
    routed,
    lambda files: by(files.scan().filter((pl.col("temp") > 20).fill_null(False) | (pl.col("qty") > 2))),
)
job(
    "set_time_iso",
    lambda files, out: files.untimed("iso") >> sw.SetTime("t", "at", lag=LAG) >> stats() >> out,
    lambda files: by(iso(files.scan("iso"))),
)
job(
    "set_time_format",
    lambda files, out: (
        files.untimed("dmy") >> sw.SetTime("t", "at", date_format=DAY_FIRST, zone="UTC", lag=LAG) >> stats() >> out
    ),
    lambda files: by(files.scan("dmy").with_columns(pl.col("at").str.to_datetime(DAY_FIRST, time_zone="UTC"))),
)
job(
    "json_lines_window",
    lambda files, out: connectors.JSONLines("a", files.file("iso.ndjson"), time="at", lag=LAG) >> stats() >> out,
    lambda files: by(iso(pl.scan_ndjson(files.file("iso.ndjson")))),
)
job(
    "csv_window",
    lambda files, out: connectors.CSV("a", files.file("iso.csv"), time="at", lag=LAG) >> stats() >> out,
    lambda files: by(iso(pl.scan_csv(files.file("iso.csv")))),
    scale=2,
)
job(
    "lambda_text_window",
    lambda files, out: files.rows() >> sw.Filter("f", lambda r: r["page"].endswith("7")) >> stats() >> out,
    lambda files: by(files.scan().filter(pl.col("page").str.ends_with("7"))),
)
job(
    "lambda_if_window",
    lambda files, out: (
        files.rows() >> sw.Assign("x", size=lambda r: "big" if r["qty"] > 5 else "small") >> stats(key="size") >> out
    ),
    lambda files: by(
        files.scan().with_columns(size=pl.when(pl.col("qty") > 5).then(pl.lit("big")).otherwise(pl.lit("small"))),
        "size",
    ),
)
job(
    "square_window",
    lambda files, out: files.rows() >> sw.Assign("x", temp=sw.col("temp") ** 2) >> stats() >> out,
    lambda files: by(files.scan().with_columns(pl.col("temp") ** 2)),
)
job(
    "pandas_batches_window",
    lambda files, out: (
        files.rows()
        >> sw.Call("m", lambda rows: score(pd.DataFrame(rows)).to_dict("records"), batch=10_000)
        >> stats(score=sw.sum("score"))
        >> out
    ),
    lambda files: by(
        pl.concat(
            [pl.from_pandas(score(part.to_pandas())) for part in files.scan().collect().iter_slices(10_000)]
        ).lazy(),
        "sensor",
        "5m",
        pl.col("score").sum(),
    ),
    scale=0.5,
)
job(
    "write_parquet",
    lambda files, out: files.rows() >> connectors.ParquetFile("out", files.out / "ours"),
    lambda files: files.scan().sink_parquet(files.out / "theirs"),
    result=pl.read_parquet,
    scale=0.5,
)
job(
    "write_csv",
    lambda files, out: files.rows() >> connectors.CSVFile("out", files.out / "ours"),
    lambda files: files.scan().sink_csv(files.out / "theirs"),
    result=lambda path: pl.read_csv(path, try_parse_dates=True),
    scale=0.5,
)
job(
    "write_json_lines",
    lambda files, out: files.rows() >> connectors.JSONLinesFile("out", files.out / "ours"),
    lambda files: files.scan().sink_ndjson(files.out / "theirs"),
    result=lambda path: pl.read_ndjson(path).with_columns(
        pl.col("at").str.replace("Z", "+00:00").str.to_datetime("%Y-%m-%dT%H:%M:%S%.f%:z")
    ),
    scale=0.5,
)
job(
    "write_sqlite",
    lambda files, out: files.rows() >> connectors.SQLiteTable("out", files.out / "ours", "t"),
    to_sqlite,
    result=sql_rows,
    scale=0.5,
)
job(
    "collect_to_pandas",
    lambda files, out: files.rows() >> sw.Collect("out"),
    lambda files: files.scan(),
    result="frame",
)


IN_THE_MEAN = tuple(JOBS)
"""The later jobs do the work of those with functions of rows again, in the quick way, or add a join's outer rows."""

job(
    "text_window",
    lambda files, out: (
        files.rows() >> sw.Filter("f", sw.col("page").str.to_lowercase().str.ends_with("7")) >> stats() >> out
    ),
    lambda files: by(files.scan().filter(pl.col("page").str.to_lowercase().str.ends_with("7"))),
)
job(
    "if_else_window",
    lambda files, out: (
        files.rows()
        >> sw.Assign("x", size=sw.when(sw.col("qty") > 5).then("big").otherwise("small"))
        >> stats(key="size")
        >> out
    ),
    JOBS["lambda_if_window"].theirs,
)
job(
    "date_part_window",
    lambda files, out: files.rows() >> sw.Assign("x", hour=sw.col("at").dt.hour()) >> stats(key="hour") >> out,
    lambda files: by(files.scan().with_columns(hour=pl.col("at").dt.hour()), "hour"),
)
job(
    "map_batches_window",
    lambda files, out: files.rows() >> sw.MapBatches("m", score) >> stats(score=sw.sum("score")) >> out,
    JOBS["pandas_batches_window"].theirs,
)
job(
    "enrich_as_of_outer",  # about half of the events have no rate that is so new
    lambda files, out: joined(files, sw.Enrich("e", on="sensor", within=10, flat=True), out, "rates", "table"),
    lambda files: as_of(files, "10s"),
)
job("interval_join_outer", lambda files, out: fully_joined(files, interval_join(), out), all_within_a_minute)
job(
    "window_join_outer",
    lambda files, out: fully_joined(files, window_join(), out),
    lambda files: in_the_same_minute(files, "full"),
)
