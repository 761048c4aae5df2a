"""When rows are committed and reach the disk, and what is left after a step has failed."""

import errno
import sqlite3
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from streamweave_lab.connectors.sql.sqlite import transactions
from streamweave_lab.errors import StateError
from tests.connectors.sql.sqlite.database import Database, disk_error
from tests.messages import wording

ROLLED_BACK = wording("rows.db was taken back")
FULL = wording("rows.db is on a full disk")
INSERT = 'INSERT INTO "t"'


def steps_of_a_checkpoint(writer, disk):
    """Return what a batch, a mark, a sync and a second sync do to the disk."""
    disk.steps()
    steps = []
    for call in (lambda: writer.append(1), writer.undoable.mark, writer.undoable.sync, writer.undoable.sync):
        call()
        steps.append(disk.steps())
    return steps


@pytest.mark.parametrize(
    ("commit", "start", "steps"),
    [
        ("checkpoint", ["durable commit"], [[], [], ["durable commit"], []]),
        ("batch", ["commit"], [["commit"], [], ["fsync"], []]),
    ],
)
def test_only_the_sync_of_a_checkpoint_waits_for_the_disk(file, disk, commit, start, steps):
    writer = file.begun(commit=commit)
    writer.undoable.sync()
    assert disk.steps() == start
    assert steps_of_a_checkpoint(writer, disk) == steps
    assert disk.waits == {0}, "the event loop waits for no lock"


def test_only_a_small_database_keeps_in_memory_what_undoes_a_batch(tmp_path, monkeypatch):
    monkeypatch.setattr(transactions, "_UNDO_IN_MEMORY_BYTES", 100_000)
    opened = transactions.Transactions(tmp_path / "rows.db", "t", every_batch=False, sink="out")
    places = []
    for statement in ("CREATE TABLE t AS SELECT zeroblob(100000)", "DROP TABLE t"):
        opened.begin()
        places += opened.db.execute("PRAGMA temp_store").fetchone()
        opened.db.execute(statement)
        opened.commit()
    opened.close()
    in_memory, default = 2, 0
    assert places == [in_memory, default]


def test_a_sink_in_the_file_of_the_store_commits_each_batch(file, disk):
    file.execute("CREATE TABLE streamweave_checkpoints (state)")
    assert steps_of_a_checkpoint(file.begun(), disk) == [["commit"], [], ["fsync"], []]


@pytest.mark.parametrize("is_link", [False, True])
def test_the_log_that_is_synced_is_that_of_the_real_file(file, disk, is_link):
    real = file.path.with_name("real.db") if is_link else file.path
    if is_link:
        file.path.symlink_to(real)
    file.begun(commit="batch").checkpoint(1)
    assert disk.steps()[-1] == "fsync"
    assert disk.synced_inode == Path(f"{real}-wal").stat().st_ino


def test_a_failed_fsync_names_the_log_and_is_repeated(file, disk):
    writer = file.begun(commit="batch").append(1)
    disk.fail("fsync", OSError(errno.ENOSPC, "No space left on device"))
    with pytest.raises(OSError, match=r"rows\.db-wal"):
        writer.checkpoint()
    disk.steps()
    writer.undoable.sync()
    assert disk.steps() == ["fsync"]


def test_a_mark_that_is_made_during_an_fsync_gets_its_own(file, disk):
    writer = file.begun(commit="batch")
    disk.at("fsync", lambda: writer.append(2).undoable.mark())
    writer.checkpoint(1)
    disk.steps()
    writer.undoable.sync()
    assert disk.steps() == ["fsync"]


def test_a_mark_that_is_made_during_the_commit_of_the_last_one_is_the_same(file, disk):
    writer, marks = file.begun(), []
    disk.at("committed", lambda: marks.append(writer.undoable.mark()))
    assert [writer.checkpoint(1)] == marks


def test_the_commit_of_a_mark_is_a_chore_for_another_thread(file):
    writer = file.writer()
    assert writer.undoable.next_chore() is None
    writer.undoable.begin()
    assert writer.append(1).undoable.next_chore() is None
    writer.undoable.mark()
    with ThreadPoolExecutor(1) as thread:
        thread.submit(writer.undoable.next_chore()).result()
    assert (file.numbers(), writer.undoable.next_chore()) == ([1], None)


def test_rows_after_a_mark_commit_those_before_it_first(file):
    writer = file.begun().append(1)
    mark = writer.undoable.mark()
    writer.append(2).append(3).undoable.sync()
    assert file.numbers() == [1]
    writer.close()
    assert (file.resumed(mark).later_rows, file.numbers()) == (2, [1])


def test_a_reader_does_not_block_a_commit(file):
    writer = file.begun()
    with file.held("BEGIN", "SELECT * FROM t"):
        writer.checkpoint(1)
    assert file.numbers() == [1]


@pytest.mark.parametrize("end", ["finish", "close"])
@pytest.mark.parametrize(("commit", "step"), [("checkpoint", "durable commit"), ("batch", "fsync")])
def test_the_last_rows_reach_the_disk_at_the_end(file, disk, end, commit, step):
    writer = file.begun(commit=commit).append(1)
    disk.steps()
    getattr(writer.undoable, end)()
    assert (disk.steps(), file.numbers()) == ([step], [1])
    assert len(disk.open) == (end == "finish")


def test_a_closed_sink_still_has_its_mark_and_touches_no_file(file, disk):
    writer = file.begun(commit="batch")
    mark = writer.checkpoint(1)
    with file.held("SELECT * FROM t"):  # this keeps the log
        writer.close()
        disk.steps()
        assert (writer.checkpoint(), disk.steps()) == (mark, [])
    file.path.unlink()
    assert writer.checkpoint() == mark
    assert not file.path.exists()


def test_a_sink_that_never_began_creates_no_file(file):
    undoable = file.writer().undoable
    for call in (undoable.look, undoable.sync, undoable.finish, undoable.close):
        call()
    assert not file.path.exists()


def test_a_failed_commit_may_be_repeated_and_records_its_rows_once(file, disk):
    writer = file.begun()
    start = writer.checkpoint()
    disk.fail("COMMIT")
    with pytest.raises(sqlite3.OperationalError, match=FULL) as caught:
        writer.checkpoint(1, 2)
    assert not writer.undoable.may_pass(caught.value)
    writer.undoable.sync()
    assert file.numbers() == [1, 2]
    writer.close()
    assert file.resumed(start).later_rows == 2


def test_a_commit_that_lost_its_rows_does_not_succeed_later(file, disk):
    writer = file.begun()
    disk.fail("COMMIT", rolls_back=True)
    with pytest.raises(sqlite3.OperationalError, match=FULL):
        writer.checkpoint(1)
    with pytest.raises(StateError, match=ROLLED_BACK):
        writer.undoable.sync()


def test_a_write_that_lost_earlier_rows_stops_its_sink_but_no_other(file, disk):
    writer = file.begun().append(1)
    disk.fail(INSERT, rolls_back=True)
    with pytest.raises(sqlite3.OperationalError, match=FULL):
        writer.append(2)
    for call in (lambda: writer.append(3), writer.undoable.mark):
        with pytest.raises(StateError, match=ROLLED_BACK):
            call()
    file.begun().checkpoint(4)
    writer.close()
    assert file.numbers() == [4]


def test_a_close_that_cannot_commit_releases_the_file_and_says_so_once(file, disk):
    writer = file.begun().append(1)
    disk.fail("COMMIT")
    with pytest.raises(sqlite3.OperationalError, match=FULL):
        writer.close()
    assert disk.open == []
    writer.close()
    with pytest.raises(StateError, match=ROLLED_BACK):
        writer.undoable.sync()
    file.begun().checkpoint(2)
    assert file.numbers() == [2]


def test_a_failed_batch_leaves_none_of_its_rows_and_all_earlier_ones(file, disk):
    writer = file.begun().append(1)
    disk.at(INSERT, lambda: disk.fail(INSERT))  # nine rows take two statements
    with pytest.raises(sqlite3.OperationalError, match=FULL):
        writer.append(*range(2, 11))
    writer.checkpoint(11)
    assert file.numbers() == [1, 11]


def test_a_failure_during_the_search_for_a_refused_row_undoes_the_whole_batch(file, disk):
    writer = file.begun({"n": "CHECK (n > 0)"}).append(1)
    disk.at("RELEASE", lambda: disk.fail(INSERT))  # after the first half was written
    with pytest.raises(sqlite3.OperationalError, match=FULL):
        writer.append(2, -3)
    writer.checkpoint()
    assert file.numbers() == [1]


def test_a_mark_releases_the_lock_of_a_failed_batch(file, disk):
    writer = file.begun(commit="batch")
    disk.fail(INSERT)
    with pytest.raises(sqlite3.OperationalError, match=FULL):
        writer.append(1)
    writer.undoable.mark()
    file.insert(2)


def test_a_start_that_fails_changes_nothing_and_may_be_repeated(file, disk):
    file.execute("CREATE TABLE t (n)", "INSERT INTO t VALUES (1)")
    writer = file.writer(mode="replace")
    disk.fail("CREATE TRIGGER")
    with pytest.raises(sqlite3.OperationalError, match=FULL):
        writer.undoable.begin()
    file.insert(2)
    assert (file.names(), file.numbers()) == (["t"], [1, 2])
    writer.undoable.begin()
    writer.checkpoint(3)
    assert file.numbers() == [3]


def test_a_file_that_is_no_database_is_not_kept_open(file, disk):
    file.path.write_text("no database " * 20)
    with pytest.raises(sqlite3.DatabaseError, match=wording("the file is not a database", path=file.path)):
        file.writer().undoable.begin()
    assert disk.open == []


def test_a_lock_may_pass_and_a_full_disk_may_not(file):
    writer = file.begun()
    with file.held("BEGIN IMMEDIATE"), pytest.raises(sqlite3.OperationalError) as caught:
        writer.append(1)
    assert writer.undoable.may_pass(caught.value)
    assert not writer.undoable.may_pass(disk_error())
    writer.checkpoint(1)
    assert file.numbers() == [1]


@pytest.mark.parametrize("options", [{}, {"store": False}, {"store": False, "commit": "batch"}])
def test_readers_see_the_old_rows_until_the_first_commit_of_new_ones(file, options):
    file.execute("CREATE TABLE t (n)", "INSERT INTO t VALUES (1)")
    writer = file.begun(mode="replace", **options)
    writer.checkpoint()
    assert file.numbers() == [1]
    writer.checkpoint(2)
    assert file.numbers() == [2]


@pytest.mark.parametrize("has_mark", [False, True])
def test_two_sinks_that_would_wait_for_each_other_commit_each_batch(file, has_mark):
    one, other = file.begun(), file.begun(table="u")
    one.append(1)
    if has_mark:
        one.undoable.mark()
    other.append(2)
    assert (file.numbers(), file.numbers("u")) == ([1], [2])
    one.append(3)
    assert file.numbers() == [1, 3]


def test_sinks_that_take_turns_or_have_their_own_files_keep_their_transactions(file):
    elsewhere = Database(file.path.with_name("other.db"), file.stack)
    file.begun(table="u").checkpoint(1)
    file.begun().append(2)
    elsewhere.begun().append(3)
    assert file.numbers() == elsewhere.numbers() == []


def test_a_shard_commits_rows_and_their_count_durably_in_one_step(file, disk):
    shard = file.writer()
    shard.write(0, [1])
    assert (disk.steps(), disk.open) == (["durable commit"], [])
    disk.fail("UPDATE _streamweave_commits SET written")
    with pytest.raises(sqlite3.OperationalError, match=FULL):
        shard.write(1, [2])
    assert (file.numbers(), disk.open) == ([1], [])
    shard.write(1, [2])
    assert file.numbers() == [1, 2]
