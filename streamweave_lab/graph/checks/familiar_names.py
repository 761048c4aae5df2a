"""Lead users from the names that they know from other tools to ours.

One table serves unknown arguments of nodes, and unknown attributes of the package, of nodes and of expressions.
"""

from __future__ import annotations

from collections.abc import Iterable
from inspect import CO_VARKEYWORDS
from typing import Any

from streamweave_lab.helpers.showing import did_you_mean

IF_ELSE = 'sw.when(sw.col("qty") > 5).then("big").otherwise("small")'
_OURS = (
    ("retries maxretries retry tries attempts maxattempts backoff", 'sw.Call("name", f, attempts=3)'),
    ("concurrency parallelism parallel threads workers maxworkers asyncmap", 'sw.Call("name", f, concurrency=16)'),
    ("rate ratelimit ratelimiter rps qps rpm", 'sw.Call("name", f, rate="300/min")'),
    ("mapbatches", 'sw.MapBatches("name", f, format="pandas")'),
    ("batch batchsize", 'sw.Call("name", f, batch=64), or sw.Batches for lists'),
    ("ordered", 'sw.MapAsync("name", f, concurrency=16, ordered=False)'),
    (
        "onerror errors ignoreerrors deadletter",
        'node.error >> sw.DeadLetters("dead"), or Graph(…, supervise={"name": "skip"})',
    ),
    (
        "join on how lefton righton innerjoin leftjoin",
        (
            "sw.Lookup for a fixed table, sw.Join behind two sw.Table for changing ones, or sw.IntervalJoin, "
            "sw.WindowJoin or sw.Enrich for streams"
        ),
    ),
    ("joinasof mergeasof asofjoin", "sw.Enrich"),
    ("tail follow", 'sw.connectors.Lines("name", path, follow=True), or CSV or JSONLines with follow=True'),
    ("rolling rollingmean rollingsum movingaverage over", 'sw.Rolling("name", {"mean": sw.mean("temp")}, over=20)'),
    ("shift lag diff pctchange previous", 'sw.Rolling("name", {"before": sw.previous("temp")}, over=2)'),
    ("time timestamp lag= watermark withwatermark assigntimestamps", 'sw.SetTime("name", time="at", lag="5min")'),
    ("groupby keyby", "key= in a Window, Reduce or Rolling"),
    (
        "partitionby partitioncols partitionon",
        'partition_by=["day"] in a file sink such as ParquetFile for a folder for each value, or key= to group rows',
    ),
    ("ifelse iif case casewhen", IF_ELSE),
    ("where", f"{IF_ELSE} to choose a value, or sw.Filter to keep rows"),
    ("ifnull nvl", 'sw.coalesce("mobile", "phone")'),
    ("literal", 'sw.lit("text")'),
    ("todatetime strptime", 'sw.col("at").str.to_datetime("%d/%m/%Y %H:%M")'),
    ("concatstr", 'sw.col("a") + "-" + sw.col("b")'),
    ("sqrt exp floor ceil clip", 'it as a method, as in sw.col("qty").sqrt()'),
    ("cumsum scan aggregate agg", 'sw.Reduce("name", {"total": sw.sum("price")}), or a Window'),
    ("resample hopping", 'sw.Window with sw.Tumbling("5min") or sw.Sliding("1h", every="5min")'),
    ("explode unnest flatten", 'sw.FlatMap("name", "readings")'),
    ("distinct unique dropduplicates", "sw.Deduplicate to keep the first item of each key, or sw.Table for the newest"),
    (
        "unique= delete= newest= cdc upsert materialize materializedview retract",
        'sw.Table("now", key="id") first, so that later nodes work on the newest row of each key',
    ),
    ("having", 'sw.Table("now") between the Reduce and a sw.Filter, so that a group that stops matching is deleted'),
    ("topn topk nlargest rank", 'sw.top(3, by="points") in a Window, or sw.TopK("name", 3, "points") for all items'),
    ("bottomn bottomk nsmallest", 'sw.bottom(3, by="points") in a Window or Reduce'),
    ("median", 'sw.quantiles("temp", 0.5)'),
    ("nunique", "sw.count_distinct"),
    ("idxmax", "sw.max_by"),
    ("idxmin", "sw.min_by"),
)
"""Names without capitals and underscores, and what to write. With "=", a name counts only as an argument."""


def hint_for(name: str) -> str:
    """Return what to write in the place of a familiar name; "" for any other name."""
    plain = name.lower().replace("_", "")
    return next((f"write {ours}" for names, ours in _OURS if plain in names.split()), "")


def check_keywords(node_class: Any, given: Iterable[str]) -> None:
    """Raise TypeError, with what to write instead, for an argument that a built-in node does not take."""
    code = node_class.__init__.__code__
    known = code.co_varnames[1 : code.co_argcount + code.co_kwonlyargcount]
    for name in given:
        if name not in known and not code.co_flags & CO_VARKEYWORDS:
            hint = hint_for(f"{name}=") or hint_for(name) or did_you_mean(name, known, "")
            problem = f"{node_class.__name__}() got an unexpected keyword argument {name!r}"
            raise TypeError(f"{problem}; it takes {', '.join(known)}" + (hint and f"; {hint}"))
