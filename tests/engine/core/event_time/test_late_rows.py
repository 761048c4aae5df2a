"""A source either cuts a batch for tumbling windows or marks its rows. The results are the same."""

from collections import Counter
from math import inf
from random import Random

import pytest

import streamweave_lab as sw
from streamweave_lab.engine.core.event_time.watermarks import Watermarker
from streamweave_lab.graph.batch import BehindTime

LAG = 0.5


def readings(seed: int) -> list[float]:
    """Return times out of order, in dense and sparse stretches with gaps. Many are exactly at the end of a window."""
    chance, now, times = Random(seed), -20.0, []
    for step in chance.sample([0.001, 0.002, 0.004, 0.02, 0.7], 5):
        now += chance.choice([0, 500])
        for _ in range(200 if step > 0.1 else 1500):
            now += step
            times.append(round(8 * (now - chance.expovariate(1.5))) / 8)
    return times


def by_hand(times: list[float], seconds: int) -> tuple[Counter[float], list[float]]:
    counts, late, newest = Counter[float](), [], -inf
    for time in times:
        start, newest = time // seconds * seconds, max(newest, time)
        if start + seconds <= newest - LAG:
            late.append(time)
        else:
            counts[start] += 1
    return counts, late


@pytest.mark.one_case_in(3)
@pytest.mark.parametrize("beside_sliding", [False, True])
@pytest.mark.parametrize("capacity", [7, 100, 300, 1000, 4096])
def test_results_and_late_rows_are_those_of_a_plain_loop(capacity: int, beside_sliding: bool) -> None:
    times = readings(capacity + beside_sliding)
    source, same = sw.Replay("times", times, time=float, lag=LAG), sw.Map("same", float)
    paths = [(source >> same).capacity(capacity)]
    folds = {2: sw.count(), 3: sw.fold(0, lambda count, _: count + 1)}
    for seconds, fold in folds.items():
        window = sw.Window(f"window{seconds}", fold, sw.Tumbling(seconds=seconds))
        paths += [same >> window >> sw.Collect(f"out{seconds}"), window.late >> sw.Collect(f"late{seconds}")]
    if beside_sliding:
        paths += [same >> sw.Window("sliding", sw.count(), sw.Sliding(seconds=15, every=7.5)) >> sw.Count("end")]
    run = sw.Graph("readings", *paths).run_to_end()
    for seconds in folds:
        counts, late = by_hand(times, seconds)
        assert [(result.start, result.value) for result in run[f"out{seconds}"].items] == sorted(counts.items())
        assert run[f"late{seconds}"].items == late != []


def batches_and_marked_rows(times: list[float]) -> tuple[int, int]:
    stamper = Watermarker(float, 0.0, None, row_granularity=1.0)
    list(stamper.stamp([0.0]))
    batches = [entry for entry in stamper.stamp(times) if isinstance(entry, sw.Batch)]
    return len(batches), sum(type(time) is BehindTime for batch in batches for time in batch.times)


def test_dense_rows_are_cut_and_not_marked_even_with_a_long_gap() -> None:
    assert batches_and_marked_rows([0.5] * 300 + [1.5, 0.5] * 300 + [900.5, 0.5] * 300) == (3, 0)


def test_sparse_rows_are_marked_and_not_cut() -> None:
    assert batches_and_marked_rows([1.5, 0.5, 2.5, 3.5, 1.5, 4.5]) == (1, 2)
