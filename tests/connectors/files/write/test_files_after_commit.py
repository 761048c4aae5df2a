"""On a worker, JSONLinesFile writes the lines of committed checkpoints, and each of them once."""

import json
from pathlib import Path

import pytest

from streamweave_lab.connectors import JSONLinesFile
from streamweave_lab.connectors.files.write import piece_writer
from streamweave_lab.errors import StateError
from tests.connectors.on_worker import OnWorker, numbered, through_failures


@pytest.fixture
def path(tmp_path):
    return tmp_path / "rows.jsonl"


def numbers(path):
    files = path.parent.glob("rows*.jsonl")
    return sorted(json.loads(line)["n"] for file in files for line in file.read_text().splitlines())


@pytest.mark.one_case_in(7)
@pytest.mark.parametrize("seed", range(4))
@pytest.mark.parametrize("mode", ["append", "replace"])
@pytest.mark.parametrize("limit", [{}, {"max_bytes": 50}, {"max_seconds": 1}])
def test_each_item_is_one_line_whenever_workers_die_or_wake_up(path, seed, mode, limit):
    path.write_text('{"n":-1}')
    through_failures(JSONLinesFile("rows", path, mode=mode, **limit), seed, 100, lambda: numbers(path))
    assert numbers(path) == list(range(-(mode == "append"), 100))
    sizes = [file.stat().st_size for file in path.parent.glob("rows*")]
    assert (len(sizes) > 1) == bool(limit)
    assert max(sizes) <= limit.get("max_bytes", 1000)
    assert not list(path.parent.glob("*-line-*"))


@pytest.mark.parametrize(("owner", "step"), [(Path, "rename"), (piece_writer, "_open"), (piece_writer, "_write_at")])
def test_a_worker_that_wakes_up_in_the_middle_of_its_work_does_no_harm(path, monkeypatch, owner, step):
    path.write_text("old\n")
    sink, real = JSONLinesFile("rows", path, mode="replace"), getattr(owner, step)
    stale = OnWorker(sink)
    state = stale.saved(numbered(3))

    def hang(*arguments):
        monkeypatch.undo()
        OnWorker(sink, state).commit(numbered(3, 6))
        return real(*arguments)

    monkeypatch.setattr(owner, step, hang)
    stale.node.committed(state)
    assert numbers(path) == list(range(6))


def test_the_next_worker_completes_half_a_line(path):
    worker = OnWorker(JSONLinesFile("rows", path))
    worker.commit()
    state = worker.saved(numbered(3))
    path.write_text('{"n":0}\n{"n')
    OnWorker(JSONLinesFile("rows", path), state).commit()
    assert numbers(path) == [0, 1, 2]


def test_files_may_be_moved_between_runs_and_during_a_commit(path):
    state = OnWorker(JSONLinesFile("rows", path)).commit(numbered(3))
    path.rename(path.with_stem("rows.1"))
    worker = OnWorker(JSONLinesFile("rows", path), state)
    worker.commit(numbered(3, 5))
    state = worker.saved(numbered(5, 7))
    path.rename(path.with_stem("rows.2"))
    worker.node.committed(state)
    worker.commit(numbered(7, 8))
    assert numbers(path) == list(range(8))
    assert path.read_text() == '{"n":7}\n'
    assert [event for event, _, _ in worker.events] == ["sink.file_changed"]


@pytest.mark.parametrize("shards", [{1, 2}, {4}])
def test_the_mode_applies_to_the_files_of_a_run_with_other_shards(path, shards):
    def run(mode):
        sink = JSONLinesFile("rows", path, mode=mode).among_shards(frozenset(shards))
        for shard in sorted(shards, reverse=True):
            OnWorker(sink.on_shard(shard) if len(shards) > 1 else sink).commit([{"n": shard}])

    OnWorker(JSONLinesFile("rows", path).on_shard(12)).commit([{"n": 12}])
    path.with_stem("rows-20240101").write_text('{"n":99}\n')
    with pytest.raises(FileExistsError, match="shard-12"):
        run("new")
    run("replace")
    assert numbers(path) == [*sorted(shards), 99]


def test_a_worker_of_an_earlier_run_adds_no_lines(path):
    old = OnWorker(JSONLinesFile("rows", path))
    old.commit(numbered(2))
    OnWorker(JSONLinesFile("rows", path, mode="replace")).commit(numbered(5, 7))
    with pytest.raises(StateError, match="another run"):
        old.commit(numbered(2, 4))
    assert numbers(path) == [5, 6]
