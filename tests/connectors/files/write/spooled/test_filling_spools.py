"""On one loop, a table sink stages its rows, and makes a file of them at a limit, at the end or at a stop."""

import errno
import os
import shutil

import pyarrow as pa
import pytest

from streamweave_lab.connector_base.destination import Pending
from streamweave_lab.connectors.files.write.growing_file import GrowingFile
from streamweave_lab.connectors.files.write.ledger import Ledger
from streamweave_lab.connectors.files.write.spooled.joined_rows import JoinedRows
from streamweave_lab.connectors.files.write.spooled.spools import Limits, Part
from streamweave_lab.connectors.files.write.spooled.table_file import TableFile
from streamweave_lab.errors import StateError
from streamweave_lab.helpers.clock import VirtualClock
from tests.connectors.driven import kill
from tests.connectors.files.write.spooled.output import FOREIGN, journal_of
from tests.connectors.on_worker import numbered
from tests.messages import wording

# --- Which rows go into a file ---

ROWS = [b"a", b"bb", b"ccc"]


def joined(rows, split=None):
    return JoinedRows(b"".join(rows), len(rows), split or rows.copy)


@pytest.mark.parametrize("form", [list, joined])
@pytest.mark.parametrize(
    ("max_bytes", "max_rows", "start", "end", "is_full"),
    [
        (None, None, 0, 3, False),
        (None, None, 1, 3, False),
        (None, 6, 0, 3, False),
        (None, 5, 0, 3, True),
        (None, 4, 1, 3, True),
        (None, 3, 0, 1, True),
        (None, 1, 0, 1, True),  # a resume has lowered the limit
        (16, None, 0, 3, False),
        (15, None, 0, 2, True),
        (15, None, 1, 3, False),
        (10, None, 0, 0, True),
        (99, 6, 0, 3, False),
        (99, 4, 0, 2, True),
    ],
)
def test_a_file_of_two_rows_and_ten_bytes_takes_the_rows_that_fit(form, max_bytes, max_rows, start, end, is_full):
    part, data = Part(1, size=10, rows=2, since=5.0), b"".join(ROWS[start:end])
    assert part.fill(form(ROWS), start, Limits(max_bytes, max_rows, None), now=9.0) == (end, is_full, data)
    assert part == Part(1, size=10 + len(data), rows=2 + end - start, since=5.0)


@pytest.mark.parametrize("form", [list, joined])
@pytest.mark.parametrize(("max_bytes", "result"), [(None, (2, False, b"cccdd")), (1, (1, True, b"ccc"))])
def test_an_empty_file_takes_a_row_of_any_size_and_its_age_counts_from_then(form, max_bytes, result):
    part = Part(1)
    assert part.fill(form([b"ccc", b"dd"]), 0, Limits(max_bytes, None, None), now=9.0) == result
    assert part.since == 9.0


@pytest.mark.parametrize("limits", [{}, {"max_bytes": 6, "max_rows": 3}])
def test_joined_rows_that_all_fit_are_staged_without_being_split(out, limits):
    journal = journal_of(out.started(columns=["n"], **limits))
    journal.append(Pending("", True, 0, joined([b"0\r\n", b"1\r\n"], split=pytest.fail), None), lambda: True)
    journal.close()
    assert [*out.files().values()] == [[0, 1]]


def test_joined_rows_that_were_changed_count_as_they_are_now():
    rows = joined(ROWS)
    assert not hasattr(rows, "columns")
    del rows[0]
    assert (len(rows), [*rows], rows[1:]) == (2, [b"bb", b"ccc"], [b"ccc"])
    assert Part(1).fill(rows, 0, Limits(None, None, None), 0.0) == (2, False, b"bbccc")


def test_a_batch_fills_several_files_and_no_empty_one_follows_them(out):
    drive = out.started(max_rows=2).batch(numbered(5))
    assert out.files() == {1: [0, 1], 2: [2, 3]}
    drive.batch(numbered(5, 6)).finish()
    assert (out.files(), out.spools()) == ({1: [0, 1], 2: [2, 3], 3: [4, 5]}, {})
    assert not Ledger(out.path).numbers()  # without a store there is no rollback


@pytest.mark.parametrize("out", [".arrow"], indirect=True)
def test_a_file_gets_no_type_from_a_row_that_is_not_staged_yet(out):
    sink = out.opened(max_rows=1).node
    files = sink.destination()
    journal = sink._undoable(files)
    journal.begin()
    journal.append(Pending("", True, 0, [files.row({"n": None})], None), lambda: True)
    files.row({"n": 1})  # comes while the full spool waits for its chore
    journal.close()
    assert pa.ipc.open_file(out.file(1).read_bytes()).schema.types == [pa.null()]


# --- The age of a file ---


class SetClock(VirtualClock):
    """Has a wall time that somebody can set."""

    ahead = 0.0

    def wall(self):
        return self.now() + self.ahead


def test_each_file_is_finished_when_its_first_row_has_waited_for_max_seconds(out):
    drive = out.started(max_seconds=10, max_rows=3).sleep(20).batch(numbered(1)).sleep(5).batch(numbered(1, 4))
    journal_of(drive.sleep(9.5)).look()
    assert (out.files(), journal_of(drive).next_chore()) == ({1: [0, 1, 2]}, None)
    drive.sleep(0.5)
    assert out.files() == {1: [0, 1, 2], 2: [3]}
    journal_of(drive.sleep(100)).look()
    drive.finish()
    assert out.files() == {1: [0, 1, 2], 2: [3]}


def test_setting_the_wall_clock_does_not_move_the_end_of_a_file(out):
    drive = out.opened(max_seconds=10)
    drive.node.clock = clock = SetClock()
    drive.batch(numbered(1))
    clock.ahead = 7
    assert journal_of(drive.batch(numbered(1, 2))).due == 10


@pytest.mark.parametrize(("rows", "wall", "due"), [(1, 104, 6), (1, 500, 0), (1, 50, 10), (0, 104, None)])
def test_the_age_of_a_file_goes_on_by_the_wall_clock_after_a_resume(out, rows, wall, due):
    first = out.started(max_seconds=10).sleep(100).batch(numbered(rows))
    mark = first.node.snapshot()
    kill(first)
    drive = out.opened(max_seconds=10)
    drive.node.clock = SetClock()
    drive.node.clock.ahead = wall
    journal_of(drive).go_back(mark, keep=False)
    assert journal_of(drive).due == due


# --- The start ---


@pytest.mark.parametrize(
    ("before", "settings", "files"),
    [
        (None, {"mode": "append"}, {0: [7]}),
        ({}, {"mode": "append"}, {0: [0, 1], 1: [7]}),
        ({"max_rows": 1}, {"mode": "append"}, {1: [0], 2: [1], 3: [7]}),
        ({"max_rows": 1}, {"mode": "replace"}, {0: [7]}),
        ({}, {"mode": "replace", "max_rows": 5}, {1: [7]}),
    ],
)
def test_a_new_run_numbers_its_first_file_after_those_that_it_keeps(out, before, settings, files):
    if before is not None:
        out.started(**before).batch(numbered(2)).finish()
    out.started(**settings).batch(numbered(7, 8)).finish()
    assert out.files() == files


def test_the_staged_rows_of_a_killed_run_are_given_up_only_by_replace(out, disk):
    kill(out.started().batch(numbered(2)))
    (out.hidden / "other-1.spool").touch()
    journal = journal_of(out.opened(mode="append"))
    for step in (lambda: journal.check(None), journal.begin):
        with pytest.raises(FileExistsError, match=wording("rows are left in a spool")):
            step()
    journal.close()
    disk.before["remove schema"] = lambda: next(out.hidden.glob("*.schema")).unlink()  # another worker is quicker
    drive = out.started(mode="replace")
    assert (out.spools(), [*out.hidden.glob("*.schema")]) == ({}, [])
    drive.batch(numbered(7, 8)).finish()
    assert out.files() == {0: [7]}


def test_a_spool_without_rows_does_not_hinder_a_new_run(out):
    kill(out.started().batch(numbered(1)))
    os.truncate(out.spools()[0], 0)
    out.started().batch(numbered(7, 8)).finish()
    assert (out.files(), out.spools()) == ({0: [7]}, {})


def test_a_subclass_without_a_format_is_told_what_to_define(out):
    class Bare(TableFile):
        pass

    with pytest.raises(NotImplementedError, match="Bare must define _format"):
        Bare("rows", out.path, "new", None, None, None).destination()


def test_a_check_refuses_the_file_of_an_earlier_run(out):
    out.started().batch(numbered(1)).finish()
    with pytest.raises(FileExistsError, match="already holds"):
        journal_of(out.opened()).check(None)


@pytest.mark.parametrize("is_hidden", [False, True])
def test_a_check_finds_a_folder_that_cannot_be_written(out, monkeypatch, is_hidden):
    mark = out.started().finish().node.snapshot()
    closed = out.hidden if is_hidden else out.path.parent
    monkeypatch.setattr(os, "access", lambda folder, _: folder != closed)  # root may write everywhere
    for each in (None, mark):
        with pytest.raises(PermissionError, match=wording("cannot be written")):
            journal_of(out.opened(mode="replace")).check(each)


@pytest.mark.parametrize("is_resumed", [False, True])
def test_a_run_keeps_others_out_until_it_is_closed(out, is_resumed):
    drive = out.started()
    mark = drive.node.snapshot()
    if is_resumed:
        kill(drive)
        drive, _ = out.resumed(mark)
        journal_of(drive).go_back(mark, keep=False)  # the driver may repeat a call
    other = journal_of(out.opened(mode="replace"))
    for step in (lambda: other.check(mark), other.begin, lambda: other.go_back(mark, keep=False)):
        with pytest.raises(StateError, match="another sink"):
            step()
    drive.node.closed()
    other.begin()


def test_a_run_resumes_although_its_hidden_folder_was_deleted(out):
    mark = out.started(max_rows=2).batch(numbered(2)).finish().node.snapshot()
    shutil.rmtree(out.hidden)
    out.resumed(mark, max_rows=2)[0].batch(numbered(2, 3)).finish()
    assert out.files() == {1: [0, 1], 2: [2]}


# --- The end ---


@pytest.mark.parametrize(("limits", "files"), [({}, {0: []}), ({"max_rows": 2}, {})])
def test_without_rows_only_the_end_of_a_sink_without_limits_makes_a_file(out, limits, files):
    out.started(**limits).node.closed()
    assert out.files() == {}
    out.started(**limits).finish()
    assert out.files() == files


@pytest.mark.parametrize("is_resumed", [False, True])
def test_a_stop_makes_a_file_of_the_rows_so_far(out, is_resumed):
    drive = out.started().batch(numbered(1))
    if is_resumed:
        mark = drive.node.snapshot()
        kill(drive)
        drive, _ = out.resumed(mark)
    drive.node.closed()
    assert (out.files(), out.spools()) == ({0: [0]}, {})


def test_a_resume_after_the_end_continues_the_only_file(out):
    mark = out.started().batch(numbered(1)).finish().node.snapshot()
    out.resumed(mark)[0].batch(numbered(1, 2)).finish()
    assert out.files() == {0: [0, 1]}


def test_a_resume_after_the_end_does_not_miss_a_numbered_file_that_was_taken_away(out):
    mark = out.started(max_rows=5).batch(numbered(1)).finish().node.snapshot()
    out.file(1).unlink()
    drive = out.resumed(mark, max_rows=5)[0].batch(numbered(1, 2)).finish()
    assert (out.files(), drive.events) == ({2: [1]}, [])


def test_a_stop_does_the_chores_that_are_left(out):
    journal = journal_of(out.started(columns=["n"], max_rows=2))
    journal.append(Pending("", True, 0, [b"%d\r\n" % n for n in range(5)], None), lambda: True)
    assert out.files() == {}
    journal.close()
    assert out.files() == {1: [0, 1], 2: [2, 3], 3: [4]}


# --- The disk ---


def test_a_checkpoint_waits_for_the_rows_and_their_columns_are_saved_once_before_them(out, disk):
    drive = out.started()
    journal_of(drive).sync()
    disk.before["rename new"] = lambda: disk.steps.append(f"{len(out.spools())} spools")
    journal_of(drive.batch(numbered(1)).batch(numbered(1, 2))).sync()
    steps = ["0 spools", "rename new", "sync spool"]
    assert disk.among(*steps) == steps


def test_a_file_is_durable_and_counted_before_it_appears_and_its_spool_goes_last(out, disk):
    drive = out.started(max_rows=2).batch(numbered(1))
    disk.steps.clear()
    drive.batch(numbered(1, 2))
    steps = ["sync spool", "sync draft", "sync note", "sync commits", "rename draft", "sync folder", "remove spool"]
    assert disk.among(*steps) == steps


@pytest.mark.parametrize("step", ["sync spool", "sync draft", "rename draft", "sync folder"])
def test_a_chore_that_has_failed_is_completed_by_the_next_one(out, disk, step):
    journal = journal_of(out.started(columns=["n"], max_rows=2))
    journal.append(Pending("", True, 0, [b"%d\r\n" % n for n in range(5)], None), lambda: True)
    disk.before["remove spool"] = lambda: disk.fail_once(step)  # so the second file fails
    with pytest.raises(OSError, match="Input/output error"):
        journal.next_chore()()
    assert not [*out.hidden.glob("*.draft")]
    journal.next_chore()()
    journal.close()
    assert out.files() == {1: [0, 1], 2: [2, 3], 3: [4]}


def test_rows_that_could_not_be_staged_are_not_counted(out, monkeypatch):
    def fail(*_):
        raise OSError(errno.ENOSPC, "No space left on device")

    journal = journal_of(out.started().batch(numbered(1)))
    mark = journal.mark()
    monkeypatch.setattr(GrowingFile, "append", fail)
    with pytest.raises(OSError, match="No space"):
        journal.append(Pending("", True, 1, [b"1\r\n"], None), lambda: True)
    assert journal.mark() == mark


def test_a_stop_that_cannot_write_its_file_releases_the_rows_for_a_resume(out, disk):
    journal = journal_of(out.started().batch(numbered(2)))
    mark = journal.mark()
    disk.fail_once("sync draft")
    with pytest.raises(OSError, match=wording("the file cannot be written", path=out.path, remedy="Input/output")):
        journal.close()
    journal.close()
    assert out.files() == {}
    out.resumed(mark)[0].finish()
    assert out.files() == {0: [0, 1]}


def test_a_spool_that_was_deleted_is_an_error_and_gives_no_file(out):
    drive = out.started().batch(numbered(2))
    out.spools()[0].unlink()
    for step in (drive.node.finished, journal_of(drive).close):  # the failed run tries again when it closes
        with pytest.raises(FileNotFoundError, match=wording("cannot be written")):
            step()
    assert out.files() == {}


def test_a_file_whose_name_is_taken_gets_a_spare_one_and_no_resume_deletes_the_other(out):
    drive = out.started(max_rows=1)
    mark = drive.node.snapshot()
    out.put_foreign(1)
    drive.batch(numbered(1)).finish()
    assert out.files() == {1: FOREIGN, f"rows-000001-{mark['writer'][:8]}.csv": [0]}
    for later_rows in (1, 0):
        drive, rows = out.resumed(mark, max_rows=1)
        kill(drive)
        assert (rows, out.files()) == (later_rows, {1: FOREIGN})
