"""The word count of `ordinary_jobs` on two processes of Bytewax. They exchange words over TCP, and save no state."""

from __future__ import annotations

import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from time import perf_counter

import bytewax.operators as op
from bytewax.connectors.files import DirSource
from bytewax.dataflow import Dataflow
from bytewax.testing import cluster_main
from ephemeral_port_reserve import reserve

from tests.benchmarks.report import alone, answer
from tests.benchmarks.throughput.peer_bytewax import _TallySink
from tests.benchmarks.throughput.tally import Tally
from tests.benchmarks.throughput.workloads import itself, one_more, words


def count_words(folder: Path, expected: int) -> float:
    """Return the seconds that two processes take, with their start."""
    addresses = [f"127.0.0.1:{reserve('127.0.0.1')}" for _ in range(2)]
    began = perf_counter()
    with ThreadPoolExecutor() as pool:
        found = list(pool.map(lambda number: alone("peer_bytewax_cluster", folder, number, *addresses), range(2)))
    assert sum(each["words"] for each in found) == expected
    return perf_counter() - began


def _count(value: int | None, word: str) -> tuple[int, int]:
    value = one_more(value or 0, word)
    return value, value


def _work(folder: str, number: str, *addresses: str) -> int:
    flow, tally = Dataflow("words"), Tally(False)
    split = op.flat_map("words", op.input("in", flow, DirSource(Path(folder))), words)
    op.output("out", op.stateful_map("count", op.key_on("key", split, itself), _count), _TallySink(tally))
    cluster_main(flow, list(addresses), int(number))
    return tally.count


if __name__ == "__main__":
    answer({"words": _work(*sys.argv[1:])})
