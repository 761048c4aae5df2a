"""A process may die before any statement: the resumed run still writes the table of an uninterrupted run."""

import sqlite3
from itertools import count
from pathlib import Path

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from streamweave_lab.connectors import SQLiteTable
from streamweave_lab.connectors.sql.sqlite import transactions
from streamweave_lab.testing import Drive
from tests.examples import examples

ITEMS = [{"key": n % 5, "n": n} for n in range(20)]
NAMES = count()
BEGIN = (None, 0)
"""The checkpoint of a new run: no state, and position 0 of the source."""


class Disk:
    """A database, and copies of its files before each statement, as a crash would leave them."""

    def __init__(self, folder):
        self.path = folder / f"{next(NAMES)}.db"
        self.checkpoint = BEGIN
        self.images = []

    def files(self):
        return [self.path, Path(f"{self.path}-wal")]

    def remember(self, *_):
        self.images.append(([file.read_bytes() if file.exists() else None for file in self.files()], self.checkpoint))

    def after_crash(self, image):
        """Return a new disk with the files of that moment."""
        contents, checkpoint = image
        disk = Disk(self.path.parent)
        disk.checkpoint = checkpoint
        for file, content in zip(disk.files(), contents, strict=True):
            if content is not None:
                file.write_bytes(content)
        return disk

    def rows(self, table="t"):
        db = sqlite3.connect(self.path)
        try:
            return db.execute(f"SELECT * FROM {table} ORDER BY rowid").fetchall()
        finally:
            db.close()


def run(disk, batch, every, *, traced=False, **options):
    """Call `write`. If it is `traced`, the disk remembers its files before each statement."""

    def connect(*arguments, **how):
        db = plain_connect(*arguments, **how)
        db.set_trace_callback(disk.remember if traced else None)
        return db

    plain_connect = transactions.connect
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(transactions, "connect", connect)
        return write(disk, batch, every, **options)


def write(disk, batch, every, *, slowly=False, **arguments):
    """Write the remaining items, `batch` at a time, with a checkpoint after `every` batches, and return all rows.

    With `slowly`, another batch arrives before a snapshot is durable.
    """
    state, position = disk.checkpoint
    # A run that died before its first checkpoint starts from the beginning.
    drive = Drive(SQLiteTable("t", disk.path, "t", mode="replace", **arguments))
    if state is not None:
        drive.node.restore(state)
    taken = None
    for number, place in enumerate(range(position, len(ITEMS), batch)):
        drive.batch(ITEMS[place : place + batch])
        if slowly and taken:
            checkpoint(disk, drive, taken)
            taken = None
        if number % every == 0:
            taken = drive.node.snapshot(), min(place + batch, len(ITEMS))
            if not slowly:
                checkpoint(disk, drive, taken)
    drive.finish()
    disk.remember()
    return disk.rows()


def checkpoint(disk, drive, taken):
    drive.node.make_durable()
    disk.remember()  # between the commit of the sink and that of the checkpoint
    disk.checkpoint = taken


@pytest.fixture(scope="module")
def folder(tmp_path_factory):
    return tmp_path_factory.mktemp("crashes")


@pytest.mark.one_case_in(3)
@pytest.mark.parametrize("commit", ["checkpoint", "batch"])
@pytest.mark.parametrize("key", [None, "key"])
@pytest.mark.parametrize("slowly", [False, True])
@pytest.mark.systems
def test_a_process_may_die_before_any_statement(folder, commit, key, slowly):
    disk = Disk(folder)
    whole = run(disk, 4, 2, traced=True, slowly=slowly, commit=commit, key=key)
    assert len(whole) == (20 if key is None else 5)
    assert len(disk.images) > 35
    for image in disk.images:
        assert run(disk.after_crash(image), 4, 2, slowly=slowly, commit=commit, key=key) == whole


@settings(max_examples=examples(5), deadline=None)
@given(
    commit=st.sampled_from(["checkpoint", "batch"]),
    batches=st.lists(st.integers(1, 7), min_size=3, max_size=5),
    every=st.integers(1, 4),
    slowly=st.booleans(),
    moments=st.lists(st.floats(0, 1), min_size=5, max_size=5),
)
def test_a_resumed_process_may_die_again(folder, commit, batches, every, slowly, moments):
    disk = Disk(folder)
    for batch, moment in zip(batches, moments, strict=False):
        run(disk, batch, every, traced=True, slowly=slowly, commit=commit)
        disk = disk.after_crash(disk.images[round(moment * (len(disk.images) - 1))])
    assert run(disk, 4, every, commit=commit) == [(n % 5, n) for n in range(20)]


def test_a_run_can_resume_from_an_older_checkpoint(folder):
    disk = Disk(folder)
    drive = Drive(SQLiteTable("t", disk.path, "t"))
    states = [drive.batch(ITEMS[place : place + 5]).node.snapshot() for place in range(0, 20, 5)]
    drive.finish()
    again = Drive(SQLiteTable("t", disk.path, "t"))
    again.node.restore(states[0])
    again.batch(ITEMS[5:]).finish()
    assert disk.rows() == [(n % 5, n) for n in range(20)]


def test_a_resumed_run_keeps_rows_of_other_runs(folder):
    disk = Disk(folder)
    drive = Drive(SQLiteTable("t", disk.path, "t", commit="batch"))
    drive.batch(ITEMS[:5])
    state = drive.node.snapshot()
    other = Drive(SQLiteTable("t", disk.path, "t", commit="batch", mode="append"))
    drive.batch(ITEMS[5:10])
    other.batch([{"key": -1, "n": -1}])
    drive.batch(ITEMS[10:15])
    other.batch([{"key": -2, "n": -2}]).finish()
    drive.node.closed()
    again = Drive(SQLiteTable("t", disk.path, "t", commit="batch"))
    again.node.restore(state)
    again.finish()
    assert [n for _, n in disk.rows()] == [0, 1, 2, 3, 4, -1, -2]
