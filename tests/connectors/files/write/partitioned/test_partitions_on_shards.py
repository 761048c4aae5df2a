"""A shard writes its partitions after each commit, and a rollback takes them back."""

from pathlib import Path

import pytest

from streamweave_lab.connector_base.destination import Pending
from streamweave_lab.connector_base.lineage import GivenUp, root_of
from streamweave_lab.connectors import CSVFile
from streamweave_lab.connectors.files.write.spooled.joined_rows import JoinedRows
from streamweave_lab.testing import Drive
from tests.connectors.driven import kill
from tests.connectors.files.write.partitioned.parts import (
    DAY,
    HOUR,
    MARCH,
    by_k,
    hidden,
    keyed,
    on_day,
    state_of,
    watch_syncs,
    written,
)
from tests.connectors.on_worker import OnWorker


@pytest.fixture
def path(tmp_path):
    return tmp_path / "{k}.jsonl"


def end(worker):
    worker.finish().node.committed(worker.saved())


# --- Commits ---


def test_a_commit_also_writes_the_rows_of_checkpoints_that_were_not_committed(path):
    worker = OnWorker(by_k(path, max_bytes=32))
    worker.saved(keyed("aba"))
    worker.saved(keyed("ab", 3))
    worker = OnWorker(by_k(path, max_bytes=32), worker.saved())
    worker.commit(keyed("ca", 5))
    assert written(path.parent) == {"a-000001.jsonl": [0, 2]}
    end(worker)
    rest = {"b-000002.jsonl": [1, 4], "a-000003.jsonl": [3, 6], "c-000004.jsonl": [5]}
    assert (written(path.parent), hidden(path.parent, "spool")) == ({"a-000001.jsonl": [0, 2], **rest}, {})


def test_a_checkpoint_does_not_keep_what_is_written_even_if_an_old_commit_is_repeated(path):
    worker = OnWorker(by_k(path))
    first = worker.commit(keyed("a"))
    worker.commit(keyed("a", 1))
    worker.node.committed(first)
    assert worker.saved()["layout"]["steps"] == []


def test_a_commit_that_is_repeated_does_not_bring_back_a_file_that_was_taken_away(path):
    worker = OnWorker(by_k(path, max_bytes=1))
    state = worker.commit(keyed("aa"))
    (path.parent / "a-000001.jsonl").unlink()
    OnWorker(by_k(path, max_bytes=1), state).node.committed(state)
    assert (written(path.parent), [*hidden(path.parent, "spool")]) == ({}, [2])


def test_an_old_commit_that_is_repeated_leaves_no_spool_for_a_finished_file(path):
    worker = OnWorker(by_k(path))
    first = worker.commit(keyed("a"))
    end(worker)
    OnWorker(by_k(path), first).node.committed(first)
    assert (written(path.parent), hidden(path.parent, "spool")) == ({"a.jsonl": [0]}, {})


def test_one_commit_may_fill_several_files_of_a_key(tmp_path):
    end(OnWorker(by_k(tmp_path / "sales", max_bytes=1)).batch(keyed("aaa")))
    assert written(tmp_path) == {f"sales/k=a/part-00000{n + 1}.jsonl": [n] for n in range(3)}


def test_the_next_worker_finishes_the_files_of_a_commit_that_was_broken_off(path, monkeypatch):
    worker, replace = OnWorker(by_k(path)).batch(keyed("ab")).finish(), Path.replace
    state = worker.saved()

    def die_at_the_second(draft, target):
        if target.name == "b.jsonl":
            raise InterruptedError
        replace(draft, target)

    with monkeypatch.context() as patch:
        patch.setattr(Path, "replace", die_at_the_second)
        with pytest.raises(InterruptedError):
            worker.node.committed(state)
    OnWorker(by_k(path), state).node.committed(state)
    assert written(path.parent) == {"a.jsonl": [0], "b.jsonl": [1]}


def test_the_key_of_a_spool_is_on_the_disk_before_its_first_row(path, monkeypatch):
    worker = OnWorker(by_k(path))
    worker.commit()
    synced = watch_syncs(monkeypatch, path.parent)
    worker.commit(keyed("a"))
    assert synced == ["1.note", "parts-1", "1.spool", "parts-1", ".commits"]
    synced.clear()
    worker.commit(keyed("a"))
    assert synced == ["1.spool", ".commits"]


def test_a_shard_that_appends_numbers_its_files_after_those_of_earlier_runs(path):
    for n in range(2):
        end(OnWorker(by_k(path, mode="append", max_bytes=100)).batch(keyed("a", n)))
    assert written(path.parent) == {"a-000001.jsonl": [0], "a-000002.jsonl": [1]}


def test_a_shard_needs_a_commit_when_a_file_is_old_enough(path):
    worker = OnWorker(by_k(path, max_seconds=10)).sleep(3)
    assert not worker.node._is_commit_due()
    worker.node.committed(worker.saved(keyed("a")))
    assert not worker.sleep(9.5).node._is_commit_due()
    assert worker.sleep(0.5).node._is_commit_due()
    worker.commit()
    assert written(path.parent) == {"a-000001.jsonl": [0]}


def test_the_next_worker_knows_the_days_and_the_columns(tmp_path):
    sink = CSVFile("out", tmp_path / "{k}.csv", partition_by="k")
    state = on_day(OnWorker(sink), 1, 0).commit()
    OnWorker(sink, state).advance(MARCH + DAY).commit()
    assert (tmp_path / "2024-03-01.csv").read_text().split() == ["n,k", "0,2024-03-01"]


def test_files_are_ahead_of_a_state_only_if_they_have_rows_of_a_later_one(path):
    worker = OnWorker(by_k(path))
    is_ahead_of = worker.node.destination().is_ahead_of
    assert not is_ahead_of(Pending(**worker.saved()))
    states = [worker.commit(), worker.commit(keyed("a")), worker.commit(keyed("a")), worker.commit()]
    assert [is_ahead_of(Pending(**state)) for state in states] == [True, True, False, False]


@pytest.mark.parametrize("form", ["rows", "columns", "columns that were split"])
def test_the_earliest_and_the_latest_row_of_a_batch_say_when_its_days_end(path, form):
    destination = Drive(by_k(path)).node.destination()
    rows = plain = [("2024-03-01", b"1"), ("2024-03-02", b"2"), ("2024-03-01", b"3"), ("2024-03-02", b"4")]
    if form != "rows":
        by_key = {"2024-03-01": ([0, 2], [b"1", b"3"]), "2024-03-02": ([1, 3], [b"2", b"4"])}
        rows = JoinedRows(by_key, 4, lambda: plain)
    if form == "columns that were split":
        assert [*rows] == plain
    destination._rows_taken(rows, [MARCH + hour * HOUR for hour in (30, 35, 8, 32)])
    periods = destination.parts.periods
    for hour, ended in ((31, []), (32, ["2024-03-01"])):
        periods.frontier = MARCH + hour * HOUR
        assert periods.take_ended(["2024-03-01", "2024-03-02"]) == ended


# --- A rollback ---


def roll_back(sink, state, *, keep=False):
    """Return how many rows a rollback to `state` removes."""
    given_up = GivenUp([(None, state)], [state["writer"]], f"{root_of(state['writer'])}_9", keeps_rows=keep)
    node = Drive(sink).node
    return node._undoable(node.destination()).take_back(given_up).rows


def successor(sink, state):
    """Return a worker whose writer continues the work of the one in `state`."""
    return OnWorker(sink, OnWorker(sink).saved() | {"writer": f"later_{root_of(state['writer'])}_1"})


@pytest.mark.parametrize("driver", [Drive, OnWorker])
@pytest.mark.parametrize("keep", [False, True])
def test_a_rollback_removes_or_keeps_the_later_rows_and_leaves_only_finished_files(path, driver, keep):
    drive = driver(by_k(path)).batch(keyed("ab"))
    state = drive.commit() if driver is OnWorker else state_of(drive)
    drive.batch(keyed("acc", 2))
    drive.commit() if driver is OnWorker else kill(drive)
    assert roll_back(by_k(path), state, keep=keep) == (0 if keep else 3)
    later = {"a.jsonl": [0, 2], "c.jsonl": [3, 4]} if keep else {}
    assert (written(path.parent), hidden(path.parent, "spool")) == ({"a.jsonl": [0], "b.jsonl": [1]} | later, {})


def test_a_rollback_writes_the_rows_of_its_state_if_a_crash_has_prevented_that(path):
    worker = OnWorker(by_k(path))
    worker.commit(keyed("a"))
    assert roll_back(by_k(path), worker.saved(keyed("ab", 1))) == 0
    assert written(path.parent) == {"a.jsonl": [0, 1], "b.jsonl": [2]}


def test_a_rollback_to_a_shard_that_has_never_written_has_nothing_to_do(path):
    assert (roll_back(by_k(path), OnWorker(by_k(path)).saved()), written(path.parent)) == (0, {})


def test_a_rollback_finishes_a_table_with_the_columns_of_its_state(tmp_path):
    sink = CSVFile("out", tmp_path / "sales", partition_by="k")
    roll_back(sink, OnWorker(sink).commit(keyed("a")))
    assert (tmp_path / "sales/k=a/part-000001.csv").read_text().split()[0].startswith("n")


def test_a_rollback_removes_all_files_of_a_later_writer(path):
    sink = by_k(path, mode="append")
    worker = OnWorker(sink)
    state = worker.commit(keyed("a"))
    end(worker.batch(keyed("a", 1)))
    end(successor(sink, state).batch(keyed("ab", 2)))
    assert roll_back(sink, state) == 3
    assert (written(path.parent), [*hidden(path.parent, "note")]) == ({"a.jsonl": [0]}, [1])
