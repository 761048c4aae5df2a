"""The notes for rollbacks are on the disk at once, are never half written, and do not pile up."""

import errno
import os
import random
from pathlib import Path

import pytest

from streamweave_lab.connectors.files.write import ledger
from streamweave_lab.connectors.files.write.ledger import Ledger
from tests.connectors.files.write import power_cut
from tests.connectors.files.write.power_cut import failing, just_before, names_in

FOLDER = ".rows.commits/ledger-1"

new_disk = power_cut.new_disk


@pytest.fixture
def path(tmp_path):
    return tmp_path / "rows"


def test_each_writer_has_its_numbers_in_order(path):
    notes = Ledger(path)
    assert notes.numbers() == {}
    for number in random.Random(0).sample(range(12), 12):
        notes.add("ab"[number % 2], number)
    assert notes.numbers() == {"a": [0, 2, 4, 6, 8, 10], "b": [1, 3, 5, 7, 9, 11]}


def test_a_note_is_added_replaced_and_removed_on_the_disk(path, new_disk):
    path.with_name(".rows.commits").mkdir()
    notes, disk = Ledger(path), new_disk()
    for note in (b"first", b"second", b""):
        notes.add("a", 1, note)
        assert (notes.read("a", 1), disk.files()) == (note, {f"{FOLDER}/a.1.note": note})
    notes.add("a", 2)
    notes.remove("a", 1)
    assert disk.files() == {f"{FOLDER}/a.2.note": b""}
    notes.remove("a", 1)  # a rollback may be repeated


def test_a_note_that_cannot_be_replaced_stays_as_it_was(path, monkeypatch):
    notes = Ledger(path)
    notes.add("a", 1, b"first")
    just_before(monkeypatch, os, "fsync", failing(errno.EIO))
    with pytest.raises(OSError, match=os.strerror(errno.EIO)):
        notes.add("a", 1, b"second")
    assert (notes.numbers(), notes.read("a", 1)) == ({"a": [1]}, b"first")


def test_two_workers_may_write_the_first_note_at_once(path, monkeypatch):
    just_before(monkeypatch, Path, "mkdir", lambda _: Ledger(path).add("a", 1, b"same"))
    Ledger(path).add("a", 1, b"same")
    assert names_in(path.parent / FOLDER) == ["a.1.note"]


def test_all_notes_can_be_cleared_also_if_there_are_none(path):
    notes = Ledger(path)
    notes.add("a", 1)
    for _ in range(2):
        notes.clear()
        assert notes.numbers() == {}


def add_in_turn(path, notes, numbers):
    for second, number in enumerate(numbers, 1):
        notes.add("a", number)
        os.utime(path.parent / FOLDER / f"a.{number}.note", (second, second))


@pytest.mark.parametrize(
    ("added", "left"),
    [([5, 1, 9], [1, 9]), ([5, 1, 9, 3], [1, 3, 9]), ([5, 1, 9, 3, 0], [0, 3])],
)
def test_only_the_newest_notes_stay_whenever_as_many_were_added(path, monkeypatch, added, left):
    monkeypatch.setattr(ledger, "_MAX_NOTES", 2)
    add_in_turn(path, Ledger(path), added)
    assert Ledger(path).numbers() == {"a": left}


def test_all_notes_stay_while_there_is_a_savepoint_and_the_next_run_without_one_deletes_the_old(path, monkeypatch):
    monkeypatch.setattr(ledger, "_MAX_NOTES", 3)
    add_in_turn(path, Ledger(path, keeps_all=lambda: True), range(7))
    assert Ledger(path).numbers() == {"a": [*range(7)]}
    Ledger(path).add("b", 0)
    assert Ledger(path).numbers() == {"a": [5, 6], "b": [0]}


def test_another_worker_may_delete_the_old_notes_at_the_same_time(path, monkeypatch):
    monkeypatch.setattr(ledger, "_MAX_NOTES", 3)
    just_before(monkeypatch, Path, "unlink", lambda note: note.unlink())
    add_in_turn(path, Ledger(path), range(4))
    assert Ledger(path).numbers() == {"a": [1, 2, 3]}
