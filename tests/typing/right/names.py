"""What checkers must accept of names and durations, and what they still infer from functions beside them."""

from datetime import timedelta
from typing import Any, assert_type

import streamweave_lab as sw

rows = sw.Replay("rows", [{"at": 1.0}], time="at", zone="UTC", lag="2min", idle_after=timedelta(hours=1))
assert_type(rows, sw.Replay[dict[str, float]])
warm = sw.Filter("warm", (sw.col("temp") > 20) & ~sw.col("site").is_null())
live = sw.Filter(
    "live", (sw.col("temp") > sw.setting("least", -50, ge=-100)) & sw.col("a").is_in(sw.setting("b", ["c"]))
)
size = sw.when(sw.col("qty") > 5).then("big").when("rare").then(None).otherwise(sw.coalesce("size", sw.lit("small")))
assert_type(size.str.split("-").list.first().str.to_datetime().dt.hour().clip(8, 18).log(), sw.Expression)
new = sw.Deduplicate("new", ["sensor", "at"], "1h")
best = sw.TopK("best", 3, "temp", key="sensor", expire_after="1d")
path = rows >> warm >> new >> sw.Map("temps", "temp") >> sw.Delay("later", "5s") >> sw.Latest("last", "sensor")
join = sw.IntervalJoin("join", "id", "order", within=("0s", timedelta(hours=1)))
route = sw.Route("route", good="ok", hot=sw.col("temp") > 30)
sizes = [sw.Tumbling("5min"), sw.Sliding("1h", every="1min"), sw.Session(timedelta(minutes=5)), sw.ProcessingTime("1s")]
assert_type(sw.Tumbling("5min").seconds, float)
assert_type(sw.Supervision(backoff="5s").backoff, float)


class Own(sw.Source[Any]):
    time = "at"
    lag = "2min"


class Older(sw.Source[int]):
    lag: float = 2.0

    def twice(self) -> float:
        return 2 * self.lag


async def end(run: sw.Run) -> None:
    await run.drain("2min")
