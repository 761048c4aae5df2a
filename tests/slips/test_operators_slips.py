"""Whatever an operator does, in whatever order, no row is lost or doubled unless a run says so."""

import subprocess
import sys
from pathlib import Path

import pytest

pytestmark = pytest.mark.systems

SINKS = ["lines", "csv", "parquet", "sqlite", "postgres", "own"]


def play(request, sink, shards, seeds):
    url = request.getfixturevalue("postgres") if sink == "postgres" else ""
    folder = request.getfixturevalue("tmp_path")
    command = [sys.executable, "-m", "tests.slips.machine", sink, str(shards), folder, url, *map(str, seeds)]
    ended = subprocess.run(command, cwd=Path(__file__).parents[2], capture_output=True, text=True, check=False)
    assert ended.returncode == 0, ended.stderr[-12_000:]


@pytest.mark.one_case_in(6)
@pytest.mark.parametrize("sink", SINKS)
def test_on_one_loop_with_each_source_and_mode(request, sink):
    turn = SINKS.index(sink)  # the sinks take turns in pairing them
    play(request, sink, 0, [3 * mode + (mode + turn) % 3 for mode in range(3)])


@pytest.mark.one_case_in(6)
@pytest.mark.parametrize("sink", SINKS)
def test_on_shards_with_each_source(request, sink):
    first = 2 * SINKS.index(sink)  # the sinks take turns with the modes
    play(request, sink, 2, (first, first + 1))


@pytest.mark.long
@pytest.mark.parametrize(("shards", "seeds"), [(0, range(100, 190)), (2, range(100, 118))], ids=["one loop", "shards"])
@pytest.mark.parametrize("sink", SINKS)
@pytest.mark.parametrize("fifth", range(5))
def test_in_many_more_sequences(request, sink, shards, seeds, fifth):
    play(request, sink, shards, seeds[fifth::5])
