"""On one event loop: when partitions become files, when they are on the disk, and what a resume does to them."""

import errno
import os
from pathlib import Path

import pyarrow as pa
import pytest

import streamweave_lab as sw
from streamweave_lab.connector_base.destination import Pending
from streamweave_lab.connectors import ArrowFile, CSVFile
from streamweave_lab.connectors.files.write.partitioned import destination, journal, open_parts
from streamweave_lab.errors import StateError
from streamweave_lab.testing import Drive
from tests.connectors.driven import kill
from tests.connectors.files.write.partitioned.parts import (
    DAY,
    MARCH,
    by_k,
    checked,
    hidden,
    keyed,
    messages,
    on_day,
    resume,
    state_of,
    watch_syncs,
    written,
)
from tests.messages import mentions, wording


@pytest.fixture
def path(tmp_path):
    return tmp_path / "{k}.jsonl"


def fill_disk(*_, **__):
    raise OSError(errno.ENOSPC, "No space left on device")


# --- When a file is finished ---


def test_files_are_numbered_in_the_order_of_their_first_rows_and_finished_when_full(path):
    drive = Drive(by_k(path, max_bytes=32)).batch(keyed("aabab")).batch(keyed("cab", 5))  # two rows fit into a file
    assert written(path.parent) == {"a-000001.jsonl": [0, 1], "b-000002.jsonl": [2, 4]}
    drive.finish()
    last = {"a-000003.jsonl": [3, 6], "c-000004.jsonl": [5], "b-000005.jsonl": [7]}
    assert written(path.parent) == {"a-000001.jsonl": [0, 1], "b-000002.jsonl": [2, 4], **last}
    assert hidden(path.parent, "spool") == {}


def test_a_file_that_is_full_with_the_last_row_of_a_batch_gets_no_further_row(tmp_path):
    Drive(CSVFile("out", tmp_path / "{k}.csv", partition_by="k", max_rows=1)).batch(keyed("a")).batch(
        keyed("a", 1)
    ).finish()
    assert [file.read_text().split() for file in sorted(tmp_path.glob("*.csv"))] == [["n,k", "0,a"], ["n,k", "1,a"]]


def test_the_end_of_the_input_finishes_the_files_before_the_last_checkpoint(path):
    drive = Drive(by_k(path)).batch(keyed("a"))
    drive.node.finished()
    assert written(path.parent) == {"a.jsonl": [0]}
    state = state_of(drive)
    drive.node.closed()
    resume(by_k(path), state).batch(keyed("a", 1)).finish()
    assert written(path.parent) == {"a.jsonl": [0], "a-000002.jsonl": [1]}


@pytest.mark.parametrize("resumes", [False, True])
def test_a_file_is_finished_when_its_first_row_has_waited_for_max_seconds(path, resumes):
    sink = by_k(path, max_seconds=10)
    drive = Drive(sink).sleep(3).batch(keyed("a")).sleep(4).batch(keyed("ba", 1))
    if resumes:
        state = state_of(drive)
        kill(drive)
        drive = resume(sink, state).sleep(7)  # its clock begins at 0 again
    drive.sleep(5.5)
    assert written(path.parent) == {}
    drive.sleep(0.5)
    assert written(path.parent) == {"a-000001.jsonl": [0, 2]}
    drive.sleep(4)
    assert (len(written(path.parent)), drive.alarms) == (2, [])
    drive.finish()


def test_only_the_oldest_files_are_finished_if_too_many_are_open(path, monkeypatch):
    monkeypatch.setattr(open_parts, "MAX_OPEN", 2)
    drive = Drive(by_k(path)).batch(keyed("ba")).sleep(1000)
    assert written(path.parent) == {}
    drive.batch(keyed("bc", 2))
    assert written(path.parent) == {"b.jsonl": [0, 2]}
    drive.finish()


def test_many_open_files_get_one_warning(path, monkeypatch):
    monkeypatch.setattr(destination, "_MANY_PARTS", 2)
    drive = Drive(by_k(path)).batch(keyed("ab")).batch(keyed("c"))
    assert drive.events == []
    drive.batch(keyed("d")).batch(keyed("e")).finish()
    assert drive.events == [("data.many_partitions", wording("too many partitions at once"), "warning")]


def test_a_row_that_still_waits_when_its_day_ends_goes_into_the_file_of_that_day(path):
    drive = on_day(Drive(by_k(path)), 1, 0).advance(MARCH + DAY)
    on_day(drive, 1, 1)
    assert written(path.parent) == {"2024-03-01.jsonl": [0, 1]}
    drive.finish()


def test_a_resumed_run_finishes_a_day_for_which_it_gets_no_further_row(path):
    drive = on_day(Drive(by_k(path)), 1, 0)
    state = state_of(drive)
    kill(drive)
    drive = resume(by_k(path), state).sleep(0).advance(MARCH + DAY).sleep(0)
    assert written(path.parent) == {"2024-03-01.jsonl": [0]}
    drive.finish()


def test_a_file_gets_no_type_from_a_row_that_is_not_staged_yet(tmp_path):
    sink = Drive(ArrowFile("out", tmp_path / "{k}.arrow", partition_by="k", max_rows=1)).node
    files = sink.destination()
    undoable = sink._undoable(files)
    undoable.begin()
    undoable.append(Pending("", True, 0, [files.row({"n": None, "k": "a"})], None), lambda: True)
    files.row({"n": 1, "k": "b"})  # comes while the full spool waits for its chore
    undoable.close()
    assert pa.ipc.open_file((tmp_path / "a-000001.arrow").read_bytes()).schema.field("n").type == pa.null()


# --- The disk ---


def test_a_checkpoint_waits_for_new_rows_and_for_new_notes_and_for_nothing_else(path, monkeypatch):
    drive = Drive(by_k(path, max_bytes=48)).batch(keyed("c"))
    synced = watch_syncs(monkeypatch, path.parent)

    def waited_for():
        synced.clear()
        drive.node.snapshot()
        drive.node.make_durable()
        return synced

    drive.batch(keyed("a")).batch(keyed("a"))
    assert synced == []
    assert waited_for() == ["1.spool", "1.note", "2.spool", "2.note", "parts-1"]
    drive.batch(keyed("c"))
    assert waited_for() == ["1.spool", "parts-1"]
    assert waited_for() == []
    drive.batch(keyed("aa"))  # the first fills its file, which is on the disk then
    assert waited_for() == ["3.spool", "3.note", "parts-1"]
    drive.finish()


def test_a_sync_that_has_failed_names_its_file_and_is_repeated_in_full(path, monkeypatch):
    drive = Drive(by_k(path)).batch(keyed("ab"))
    drive.node.snapshot()
    monkeypatch.setattr(os, "fsync", fill_disk)
    with pytest.raises(OSError, match=r"-1\.spool cannot be written"):
        drive.node.make_durable()
    synced = watch_syncs(monkeypatch, path.parent)
    drive.node.make_durable()
    assert sorted(synced) == ["1.note", "1.spool", "2.note", "2.spool", "parts-1"]
    drive.finish()


def test_a_failed_write_leaves_no_row_in_a_file_and_keeps_the_earlier_ones(path, monkeypatch):
    drive = Drive(by_k(path)).batch(keyed("a"))
    with monkeypatch.context() as patch:
        patch.setattr(journal, "add_line", fill_disk)
        with pytest.raises(OSError, match="cannot be written: No space"):
            drive.batch(keyed("aab", 1))
    drive.finish()
    assert written(path.parent) == {"a.jsonl": [0]}


def test_a_file_that_could_not_be_finished_is_finished_when_the_run_ends(path, monkeypatch):
    drive = Drive(by_k(path)).batch(keyed("ab"))
    with monkeypatch.context() as patch:
        patch.setattr(Path, "replace", fill_disk)
        with pytest.raises(OSError, match="No space"):
            drive.node.finished()
    drive.node.closed()
    assert written(path.parent) == {"a.jsonl": [0], "b.jsonl": [1]}


@pytest.mark.parametrize("is_resumed", [False, True])
def test_a_run_keeps_others_out_and_leaves_files_when_it_is_stopped(path, is_resumed):
    drive = Drive(by_k(path)).batch(keyed("a"))
    if is_resumed:
        state = state_of(drive)
        kill(drive)
        drive = resume(by_k(path), state)
    with pytest.raises(StateError):
        Drive(by_k(path, mode="replace")).node._driver.check()
    drive.node.closed()
    assert written(path.parent) == {"a.jsonl": [0]}


# --- A resume ---


def crashed(sink, before, after, how=kill):
    """Return the state of a run after the keys `before`. It has ended after further rows."""
    drive = Drive(sink).batch(keyed(before)) if before else Drive(sink)
    state = state_of(drive)
    how(drive.batch(keyed(after, len(before))) if after else drive)
    return state


def stop(drive):
    drive.node.closed()


@pytest.mark.parametrize("how", [kill, stop])
def test_a_resume_removes_later_rows_with_their_files_and_folders_and_uses_their_numbers_again(tmp_path, how):
    sink = by_k(tmp_path / "{k}/a.jsonl", max_bytes=32)
    drive = resume(sink, crashed(sink, "aaab", "accc", how))
    assert mentions(messages(drive), "4 rows of partitions were removed")
    assert (sorted(hidden(tmp_path, "note")), (tmp_path / "c").exists()) == ([1, 2, 3], False)
    drive.batch(keyed("da", 4)).finish()
    second = {"a/a-000002.jsonl": [2, 5], "b/a-000003.jsonl": [3], "d/a-000004.jsonl": [4]}
    assert written(tmp_path) == {"a/a-000001.jsonl": [0, 1], **second}


@pytest.mark.parametrize("how", [kill, stop])
def test_a_resume_that_keeps_later_rows_finishes_their_files_and_continues_the_others(path, how):
    drive = resume(by_k(path), crashed(by_k(path), "ab", "acc", how), keep=True)
    assert mentions(messages(drive), "3 rows of partitions are kept")
    drive.batch(keyed("abc", 5)).finish()
    further = {"a-000004.jsonl": [5], "c-000005.jsonl": [7]}
    assert written(path.parent) == {"a.jsonl": [0, 2], "b.jsonl": [1, 6], "c.jsonl": [3, 4], **further}


def test_a_numbered_file_of_a_stopped_run_stays_as_its_readers_know_it(path):
    sink = by_k(path, max_bytes=100)
    resume(sink, crashed(sink, "a", "", stop)).batch(keyed("a", 1)).finish()
    assert written(path.parent) == {"a-000001.jsonl": [0], "a-000002.jsonl": [1]}


@pytest.mark.parametrize("keep", [False, True])
def test_rows_whose_key_a_power_failure_has_lost_are_given_up(path, keep):
    state = crashed(by_k(path), "a", "b")
    hidden(path.parent, "note")[2].unlink()
    resume(by_k(path), state, keep=keep).finish()
    assert (written(path.parent), hidden(path.parent, "spool")) == ({"a.jsonl": [0]}, {})


@pytest.mark.parametrize("left", ["the spool", "the spool and its file", "an empty spool and the file"])
def test_a_file_that_was_full_before_the_checkpoint_is_there_once_after_a_resume(path, left):
    drive = on_day(Drive(by_k(path)), 1, 0)
    spool = hidden(path.parent, "spool")[1]
    rows = spool.read_bytes()
    state = state_of(drive.advance(MARCH + DAY).sleep(0))
    stop(on_day(drive, 2, 1))
    spool.write_bytes(b"" if "empty" in left else rows)
    if "file" not in left:
        (path.parent / "2024-03-01.jsonl").unlink()
    on_day(resume(by_k(path), state), 2, 1).finish()
    assert written(path.parent) == {"2024-03-01.jsonl": [0], "2024-03-02.jsonl": [1]}
    assert hidden(path.parent, "spool") == {}


def test_a_file_that_was_moved_away_is_continued_in_another_one(path):
    state = crashed(by_k(path), "a", "", stop)
    (path.parent / "a.jsonl").unlink()
    drive = resume(by_k(path), state).batch(keyed("a", 1)).finish()
    assert [event for event, _, _ in drive.events] == ["sink.file_changed"]
    assert written(path.parent) == {"a-000002.jsonl": [1]}


@pytest.mark.parametrize("change", ["a file", "another run"])
def test_the_check_before_a_resume_finds_what_has_changed(path, change):
    state = crashed(by_k(path), "ab", "", stop)
    if change == "a file":
        (path.parent / "b.jsonl").write_text('{"n":7,"k":"b"}\n')
    else:
        Drive(by_k(path, mode="append")).finish()
    with pytest.raises(StateError, match="b.jsonl has changed" if change == "a file" else "another run has begun"):
        checked(by_k(path), state)


def test_a_resume_makes_the_hidden_folder_again_if_that_was_deleted_without_rows(path):
    state = crashed(by_k(path), "", "")
    next(path.parent.rglob("parts-1")).rmdir()
    resume(by_k(path), state).batch(keyed("a")).finish()
    assert written(path.parent) == {"a.jsonl": [0]}


@pytest.mark.parametrize(("before", "after"), [("a", ""), ("", "a")])
def test_a_table_has_its_columns_after_a_resume_whenever_they_were_learned(tmp_path, before, after):
    sink = CSVFile("out", tmp_path / "{k}.csv", partition_by="k")
    resume(sink, crashed(sink, before, after), keep=True).finish()
    assert (tmp_path / "a.csv").read_text().split() == ["n,k", "0,a"]


def test_the_check_before_a_resume_refuses_other_columns_even_if_no_file_is_open(tmp_path):
    state = crashed(CSVFile("out", tmp_path / "{k}.csv", partition_by="k", max_rows=1), "a", "")
    with pytest.raises(StateError, match="other columns"):
        checked(CSVFile("out", tmp_path / "{k}.csv", partition_by="k", max_rows=1, columns=["k", "other"]), state)


# --- Many open files ---


@pytest.fixture
def holding(path, monkeypatch):
    """A sink with too many open files, whose spools have the rows 0 and 1."""
    monkeypatch.setattr(journal, "_MANY_OPEN", 2)
    return Drive(by_k(path)).batch(keyed("ab")).batch(keyed("cab", 2)).batch(keyed("a", 5))


def spooled_rows(path):
    return sum(spool.read_bytes().count(b"\n") for spool in path.parent.rglob("*.spool"))


def test_the_rows_of_many_files_reach_their_spools_within_a_second(path, holding):
    holding.sleep(0.5).batch(keyed("b", 6)).sleep(0.25)
    assert spooled_rows(path) == 2
    holding.sleep(0.25)
    assert (spooled_rows(path), holding.alarms) == (7, [])
    holding.batch(keyed("c", 7)).finish()
    assert written(path.parent) == {"a.jsonl": [0, 3, 5], "b.jsonl": [1, 4, 6], "c.jsonl": [2, 7]}


def test_only_so_many_bytes_are_held(path, holding, monkeypatch):
    monkeypatch.setattr(journal, "_HOLD_BYTES", 1000)
    holding.batch(keyed("b", 6))
    assert spooled_rows(path) == 7
    holding.batch(keyed("b", 7))
    assert spooled_rows(path) == 7
    holding.finish()


def test_a_checkpoint_has_the_held_rows_even_if_their_first_write_has_failed(path, holding, monkeypatch):
    state = state_of(holding)
    with monkeypatch.context() as patch:
        patch.setattr(journal.PartitionJournal, "_note_unsynced", fill_disk)
        with pytest.raises(OSError, match="No space"):
            holding.node._driver.sync()
    holding.node._driver.sync()
    kill(holding.batch(keyed("a", 9)))
    resume(by_k(path), state).batch(keyed("c", 6)).finish()
    assert written(path.parent) == {"a.jsonl": [0, 3, 5], "b.jsonl": [1, 4], "c.jsonl": [2, 6]}


def test_a_stop_writes_the_held_rows(path, holding):
    holding.node.closed()
    assert written(path.parent) == {"a.jsonl": [0, 3, 5], "b.jsonl": [1, 4], "c.jsonl": [2]}


@pytest.mark.parametrize(("form", "holds"), [(list, True), (iter, False)])
def test_only_rows_that_their_source_can_send_again_are_held(form, holds, path, monkeypatch):
    held = []
    hold = journal.PartitionJournal._hold
    monkeypatch.setattr(journal, "_MANY_OPEN", 2)
    monkeypatch.setattr(journal.PartitionJournal, "_hold", lambda own, writes: held.append(1) or hold(own, writes))
    sw.Graph("g", sw.Replay("rows", form(keyed("abc"))) >> by_k(path)).run_to_end()
    assert (bool(held), written(path.parent)) == (holds, {"a.jsonl": [0], "b.jsonl": [1], "c.jsonl": [2]})
