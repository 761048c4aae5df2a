"""The workloads on bytewax. It cannot await items."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta
from math import inf
from pathlib import Path
from time import perf_counter, process_time
from typing import Any

import bytewax.operators as op
import msgspec
from bytewax.connectors.files import CSVSource
from bytewax.dataflow import Dataflow
from bytewax.operators import windowing
from bytewax.outputs import DynamicSink, StatelessSinkPartition
from bytewax.testing import TestingSource, run_main

from tests.benchmarks.throughput.tally import Tally
from tests.benchmarks.throughput.workloads import (
    DISORDER,
    add,
    affine,
    digits,
    half,
    is_even,
    itself,
    key_of,
    one_more,
    time_of,
    triple,
    words,
)

BATCH = 1024
EPOCH = datetime(2020, 1, 1, tzinfo=UTC)


class _TallySink(DynamicSink[Any], StatelessSinkPartition[Any]):
    def __init__(self, tally: Tally) -> None:
        self.tally = tally

    def build(self, step_id: str, worker_index: int, worker_count: int) -> _TallySink:
        return self

    def write_batch(self, items: list[Any]) -> None:
        if self.tally.kept is None:
            self.tally.count += len(items)
        else:
            self.tally.kept += items


def _run(flow: Dataflow, out: Any, keep: bool) -> Any:
    tally = Tally(keep)
    op.output("out", out, _TallySink(tally))
    run_main(flow)
    return tally.result()


def numbers(items: Any, keep: bool = False) -> Any:
    flow = Dataflow("numbers")
    s = op.input("in", flow, TestingSource(items, BATCH))
    s = op.map("digits", op.filter("even", op.map("affine", s, affine), is_even), digits)
    return _run(flow, s, keep)


def word_count(items: Any, keep: bool = False) -> Any:
    def count(value: int | None, word: str) -> tuple[int, int]:
        value = one_more(value or 0, word)
        return value, value

    flow = Dataflow("words")
    s = op.flat_map("words", op.input("in", flow, TestingSource(items, BATCH)), words)
    counted = op.stateful_map("count", op.key_on("key", s, itself), count)
    return _run(flow, op.map("value", counted, lambda pair: pair[1]), keep)


def window_sums(items: Any, keep: bool = False) -> Any:
    second = timedelta(seconds=1)
    flow = Dataflow("windows")
    s = op.key_on("key", op.input("in", flow, TestingSource(items, BATCH)), key_of)
    # Its watermark goes on with the machine's clock as well: on a busy machine items would be late. So that stands.
    clock = windowing.EventClock(time_of, timedelta(seconds=DISORDER), now_getter=lambda: EPOCH)
    windower = windowing.TumblingWindower(length=second, align_to=EPOCH)
    summed = windowing.fold_window("sum", s, clock, windower, int, add, lambda a, b: a + b, ordered=False)
    flat = op.map("flat", summed.down, lambda pair: (pair[0], float(pair[1][0]), pair[1][1]))
    return _run(flow, flat, keep)


def parity(items: Any, keep: bool = False) -> Any:
    flow = Dataflow("parity")
    split = op.branch("parity", op.input("in", flow, TestingSource(items, BATCH)), is_even)
    merged = op.merge("merge", op.map("half", split.trues, half), op.map("triple", split.falses, triple))
    return _run(flow, merged, keep)


def sensors(path: Path) -> Any:
    """The job of `table_jobs`."""

    def valid(row: dict[str, str]) -> tuple[str, tuple[datetime, float]] | None:
        if row["temp"] and (temp := float(row["temp"])) > -50:
            return row["sensor"], (datetime.fromisoformat(row["at"] + "Z"), temp)
        return None

    def step(seen: tuple[float, float, int], reading: tuple[datetime, float]) -> tuple[float, float, int]:
        return seen[0] + reading[1], max(seen[1], reading[1]), seen[2] + 1

    def merge(one: tuple[float, float, int], other: tuple[float, float, int]) -> tuple[float, float, int]:
        return one[0] + other[0], max(one[1], other[1]), one[2] + other[2]

    def flat(pair: Any) -> tuple[str, float, float, float, int]:
        sensor, (window, (total, most, n)) = pair
        return sensor, EPOCH.timestamp() + 300 * window, total / n, most, n

    flow = Dataflow("sensors")
    s = op.filter_map("valid", op.input("in", flow, CSVSource(path, batch_size=BATCH)), valid)
    clock = windowing.EventClock(lambda reading: reading[0], timedelta(minutes=2), now_getter=lambda: EPOCH)
    windower = windowing.TumblingWindower(length=timedelta(minutes=5), align_to=EPOCH)
    stats = windowing.fold_window("stats", s, clock, windower, lambda: (0.0, -inf, 0), step, merge, ordered=False)
    return _run(flow, op.map("flat", stats.down, flat), True)


def minutes(address: str, source: str, sink: str) -> dict[str, float]:
    """The job of `kafka_window`. Return the seconds since the first message."""
    from bytewax.connectors.kafka import KafkaSink, KafkaSinkMessage, KafkaSource

    began: list[float] = []
    decode = msgspec.json.Decoder().decode

    def keyed(messages: list[Any]) -> list[tuple[str, dict[str, Any]]]:
        if not began:
            began.extend((perf_counter(), process_time()))
        return [((reading := decode(message.value))["sensor"], reading) for message in messages]

    def step(seen: tuple[int, int], reading: dict[str, Any]) -> tuple[int, int]:
        return seen[0] + reading["value"], seen[1] + 1

    def merge(one: tuple[int, int], other: tuple[int, int]) -> tuple[int, int]:
        return one[0] + other[0], one[1] + other[1]

    def flat(pair: Any) -> Any:
        sensor, (window, (total, n)) = pair
        row = {"sensor": sensor, "start": EPOCH.timestamp() + 60 * window, "total": total, "n": n}
        return KafkaSinkMessage(sensor.encode(), msgspec.json.encode(row))

    flow = Dataflow("minutes")
    topic = KafkaSource([address], [source], tail=False, add_config={"fetch.queue.backoff.ms": "10"})
    s = op.flat_map_batch("keyed", op.input("in", flow, topic), keyed)
    clock = windowing.EventClock(lambda row: datetime.fromtimestamp(row["at"], UTC), timedelta(), lambda: EPOCH)
    windower = windowing.TumblingWindower(length=timedelta(minutes=1), align_to=EPOCH)
    sums = windowing.fold_window("sums", s, clock, windower, lambda: (0, 0), step, merge, ordered=False)
    op.output("out", op.map("flat", sums.down, flat), KafkaSink([address], sink))
    run_main(flow)
    return {"wall": perf_counter() - began[0], "processor": process_time() - began[1]}


def as_given(workload: str, items: Any) -> Any:
    """The times of W3 as the datetimes bytewax wants, made before the clock starts."""
    if workload == "W3":
        return [(key, EPOCH + timedelta(seconds=time), value) for key, time, value in items]
    return items


CAN = {"W1": numbers, "W2": word_count, "W3": window_sums, "W4": parity}
