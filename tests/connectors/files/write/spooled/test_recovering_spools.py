"""A resume takes back or keeps the later rows of a table sink, whatever a crash or another program has left."""

import gzip
import os

import pytest

from streamweave_lab.connectors import CSVFile
from streamweave_lab.connectors.files.write.spooled import csv_file, recovery
from streamweave_lab.errors import StateError
from streamweave_lab.testing import Drive
from tests.connectors.driven import kill
from tests.connectors.files.write.spooled.output import FOREIGN, journal_of, warnings_of
from tests.connectors.on_worker import numbered
from tests.messages import wording


def stop(drive):
    drive.node.closed()


def interrupted(out, saved, written, end=kill, **limits):
    """Return the mark after `saved` rows, of a run that has ended after `written` rows."""
    drive = out.started(**limits).batch(numbered(saved))
    mark = drive.node.snapshot()
    end(drive.batch(numbered(saved, written)))
    return mark


def go_on(drive):
    drive.batch([{"n": 99}]).finish()


# --- After a crash or a stop ---


@pytest.mark.parametrize(
    ("max_rows", "saved", "written", "end", "at_once", "at_last"),
    [
        (None, 0, 2, kill, {}, {0: [99]}),
        (None, 0, 2, stop, {}, {0: [99]}),
        (None, 1, 3, kill, {}, {0: [0, 99]}),
        (None, 1, 3, stop, {0: [0, 1, 2]}, {0: [0, 99]}),  # its readers keep the file until it is replaced
        (None, 2, 2, stop, {0: [0, 1]}, {0: [0, 1, 99]}),
        (3, 0, 7, kill, {}, {1: [99]}),
        (3, 1, 7, kill, {}, {1: [0, 99]}),
        (3, 3, 7, stop, {1: [0, 1, 2]}, {1: [0, 1, 2], 2: [99]}),
        (3, 4, 4, kill, {1: [0, 1, 2]}, {1: [0, 1, 2], 2: [3, 99]}),
        (3, 1, 1, stop, {1: [0]}, {1: [0], 2: [99]}),  # a numbered file without later rows stays as it is
    ],
)
def test_the_rows_after_the_checkpoint_are_removed_and_counted(out, max_rows, saved, written, end, at_once, at_last):
    drive, rows = out.resumed(interrupted(out, saved, written, end, max_rows=max_rows), max_rows=max_rows)
    assert (rows, out.files()) == (written - saved, at_once)
    go_on(drive)
    assert (out.files(), out.spools(), warnings_of(drive)) == (at_last, {}, [])


@pytest.mark.parametrize(
    ("max_rows", "saved", "written", "end", "at_last"),
    [
        (None, 0, 0, kill, {0: [99]}),
        (None, 0, 2, kill, {0: [0, 1, 99]}),
        (None, 1, 2, stop, {0: [0, 1, 99]}),
        (3, 0, 0, kill, {1: [99]}),
        (3, 0, 1, kill, {1: [0], 2: [99]}),
        (3, 1, 4, kill, {1: [0, 1, 2], 2: [3], 3: [99]}),
        (3, 1, 6, kill, {1: [0, 1, 2], 2: [3, 4, 5], 3: [99]}),
        (3, 4, 4, kill, {1: [0, 1, 2], 2: [3, 99]}),
    ],
)
def test_the_rows_after_the_checkpoint_are_kept_and_counted(out, max_rows, saved, written, end, at_last):
    mark = interrupted(out, saved, written, end, max_rows=max_rows)
    drive, rows = out.resumed(mark, keep=True, max_rows=max_rows)
    go_on(drive)
    assert (rows, out.files(), out.spools(), warnings_of(drive)) == (written - saved, at_last, {}, [])


@pytest.mark.parametrize("out", [".parquet", ".arrow"], indirect=True)
@pytest.mark.parametrize(("keep", "files"), [(False, {1: [0, 99]}), (True, {1: [0, 1, 2], 2: [3], 3: [99]})])
def test_files_with_typed_columns_are_recovered_too(out, keep, files):
    drive, rows = out.resumed(interrupted(out, 1, 4, max_rows=3), keep=keep, max_rows=3)
    go_on(drive)
    assert (rows, out.files()) == (3, files)


@pytest.mark.parametrize("end", [kill, stop])
@pytest.mark.parametrize("block", [1, 4])
def test_the_checkpoint_may_lie_in_any_block_of_a_file(out, monkeypatch, end, block):
    for module in (recovery, csv_file):
        monkeypatch.setattr(module, "BLOCK", block)
    drive = out.started().batch(numbered(1)).batch(numbered(1, 3))
    mark = drive.node.snapshot()
    end(drive.batch(numbered(3, 6)))
    go_on(out.resumed(mark)[0])
    assert out.files() == {0: [0, 1, 2, 99]}


@pytest.mark.parametrize(("max_rows", "files"), [(None, {0: [0, 1, 99]}), (9, {1: [0, 1], 2: [99]})])
def test_half_a_row_is_removed_with_a_warning_and_the_next_checkpoint_can_be_resumed(out, max_rows, files):
    mark = interrupted(out, 0, 3, max_rows=max_rows)
    [(number, spool)] = out.spools().items()
    os.truncate(spool, spool.stat().st_size - 1)
    drive, rows = out.resumed(mark, keep=True, max_rows=max_rows)
    assert (rows, warnings_of(drive)) == (2, [(wording("half a row was removed", file=out.file(number)), "warning")])
    mark = drive.node.snapshot()
    kill(drive.batch(numbered(50, 52)))
    drive, rows = out.resumed(mark, max_rows=max_rows)
    go_on(drive)
    assert (rows, out.files(), warnings_of(drive)) == (2, files, [])


def test_a_spool_with_only_half_a_row_gives_no_file_and_leaves_its_name_to_others(out):
    mark = interrupted(out, 0, 3, max_rows=2)
    os.truncate(out.spools()[2], 1)
    drive, _ = out.resumed(mark, keep=True, max_rows=2)
    go_on(drive)
    assert (out.files(), out.spools()) == ({1: [0, 1], 3: [99]}, {})
    out.put_foreign(2)
    out.resumed(mark, max_rows=2)
    assert out.files() == {2: FOREIGN}


def test_a_full_spool_from_before_the_checkpoint_becomes_its_file_and_its_draft_goes(out):
    mark = interrupted(out, 3, 3, max_rows=2)
    out.file(1).unlink()
    (out.hidden / f"{mark['writer']}-1.spool").write_bytes(b"0\r\n1\r\n")
    (out.hidden / "1-abc.draft").write_bytes(b"n\r\n0")
    go_on(out.resumed(mark, max_rows=2)[0])
    assert (out.files(), out.spools(), [*out.hidden.glob("*.draft")]) == ({1: [0, 1], 2: [2, 99]}, {}, [])


def test_numbered_files_go_when_a_run_returns_to_a_checkpoint_from_before_it_had_a_limit(out):
    mark = interrupted(out, 1, 1)
    out.resumed(mark, max_rows=2)[0].batch(numbered(1, 5)).finish()
    assert out.files() == {0: [0, 1], 1: [2, 3], 2: [4]}
    drive, rows = out.resumed(mark)
    go_on(drive)
    assert (rows, out.files()) == (4, {0: [0, 99]})


def test_a_partition_whose_file_the_user_has_named_is_continued_after_a_stop(tmp_path):
    sink = CSVFile("rows", tmp_path / "rows-{n}.csv", partition_by="n")
    first = Drive(sink).batch([{"n": 1}])
    mark = first.node.snapshot()
    stop(first)
    drive = Drive(sink)
    drive.node.restore(mark)
    drive.batch([{"n": 1}]).finish()
    assert {file.name: file.read_bytes() for file in tmp_path.glob("rows*")} == {"rows-1.csv": b"n\r\n1\r\n1\r\n"}


def test_a_cut_spool_is_on_the_disk_before_the_file_with_its_rows_is_deleted(out, disk):
    mark = interrupted(out, 1, 2, max_rows=2)
    disk.steps.clear()
    out.resumed(mark, max_rows=2)
    steps = ["sync new", "rename new", "sync spool", "remove csv"]
    assert disk.among(*steps) == steps


def test_kept_rows_are_on_the_disk_before_the_next_checkpoint_counts_them(out, disk):
    mark = interrupted(out, 0, 2)
    disk.steps.clear()  # a killed process has not synced its spool
    drive, _ = out.resumed(mark, keep=True)
    drive.node.snapshot()
    drive.node.make_durable()
    assert "sync spool" in disk.steps


# --- Rows whose columns an earlier release has not saved ---


@pytest.mark.parametrize(
    ("max_rows", "written", "end", "files", "aside"),
    [
        (None, 1, kill, {0: [99]}, [b"0\r\n"]),
        (None, 1, stop, {0: [0], 1: [99]}, []),
        (2, 1, kill, {2: [99]}, [b"0\r\n"]),
        (2, 3, kill, {1: [0, 1], 3: [99]}, [b"2\r\n"]),
        (2, 4, kill, {1: [0, 1], 2: [2, 3], 3: [99]}, []),
    ],
)
def test_kept_rows_without_known_columns_are_set_aside_with_a_warning(out, max_rows, written, end, files, aside):
    mark = interrupted(out, 0, written, end, max_rows=max_rows)
    (out.hidden / f"{mark['writer']}.schema").unlink()
    drive, rows = out.resumed(mark, keep=True, max_rows=max_rows)
    go_on(drive)
    places = [*out.hidden.glob("*.rows")]
    assert (rows, out.files(), [place.read_bytes() for place in places]) == (written, files, aside)
    assert warnings_of(drive) == [(wording("rows are set aside", place=place), "warning") for place in places]


def test_a_spool_without_a_whole_row_is_not_set_aside(out):
    mark = interrupted(out, 0, 3, max_rows=2)
    (out.hidden / f"{mark['writer']}.schema").unlink()
    out.file(1).unlink()
    os.truncate(out.spools()[2], 0)
    drive, _ = out.resumed(mark, keep=True, max_rows=2)
    assert ([*out.hidden.glob("*.rows")], out.spools(), drive.events) == ([], {}, [])


def test_kept_rows_have_the_columns_of_the_checkpoint_if_no_others_were_saved(out):
    mark = interrupted(out, 1, 2)
    (out.hidden / f"{mark['writer']}.schema").unlink()
    go_on(out.resumed(mark, keep=True)[0])
    assert out.files() == {0: [0, 1, 99]}


def test_columns_from_after_the_checkpoint_stay_with_the_kept_rows(out):
    drive, _ = out.resumed(interrupted(out, 0, 1), keep=True)
    drive.batch([{"other": 1}]).finish()
    assert (len(drive.failures), out.path.read_bytes()) == (1, b"n\r\n0\r\n")


# --- After other programs ---


@pytest.mark.parametrize("content", [b"n\r\n0\r\n7\r\n2\r\n", b"n\r\n0\r\n", b"\xff"])
def test_a_file_whose_saved_rows_have_changed_is_refused_and_stays(out, content):
    mark = interrupted(out, 2, 3, stop)
    out.path.write_bytes(content)
    journal = journal_of(out.opened())
    for step in (lambda: journal.check(mark), lambda: journal.go_back(mark, keep=False)):
        with pytest.raises(StateError, match=wording("a table file has changed")):
            step()
        assert (out.path.read_bytes(), out.spools()) == (content, {})


def test_a_changed_file_does_not_matter_while_the_spool_has_the_rows(out):
    mark = interrupted(out, 2, 3)
    out.put_foreign(0)
    go_on(out.resumed(mark)[0])
    assert out.files() == {0: [0, 1, 99]}


@pytest.mark.parametrize("content", [b"7\r\n", b""])
def test_a_damaged_spool_is_rebuilt_from_its_file(out, content):
    mark = interrupted(out, 1, 2, max_rows=2)
    (out.hidden / f"{mark['writer']}-1.spool").write_bytes(content)
    drive, rows = out.resumed(mark, max_rows=2)
    go_on(drive)
    assert (rows, out.files()) == (0, {1: [0, 99]})


@pytest.mark.parametrize(("max_rows", "number", "files"), [(None, 0, {0: [99]}), (2, 1, {2: [99]})])
def test_a_run_goes_on_with_a_warning_if_the_file_of_its_checkpoint_is_gone(out, max_rows, number, files):
    mark = interrupted(out, 1, 2, stop, max_rows=max_rows)
    out.file(number).unlink()
    drive, rows = out.resumed(mark, max_rows=max_rows)
    go_on(drive)
    warning = wording("the file of a checkpoint is not there", file=out.file(number), what="moved or deleted")
    assert (rows, out.files(), warnings_of(drive)) == (0, files, [(warning, "warning")])


def test_files_that_were_edited_after_the_saved_rows_stay_with_a_warning(out):
    mark = interrupted(out, 1, 6, max_rows=2)
    out.file(1).write_bytes(b"n\r\n0\r\n7\r\n")
    out.put_foreign(2)
    drive, rows = out.resumed(mark, max_rows=2)
    assert (rows, out.files()) == (2, {1: [0, 7], 2: FOREIGN})
    assert [text for text, _ in warnings_of(drive)] == [
        wording("the file of a checkpoint is not there", file=out.file(1), what="changed or replaced"),
        wording("a later file has changed", file=out.file(2)),
    ]


@pytest.mark.parametrize("has_counts", [True, False])
def test_a_file_that_only_has_the_next_name_is_neither_counted_nor_deleted(out, has_counts):
    mark = interrupted(out, 2, 2, max_rows=2)
    out.put_foreign(2)
    if not has_counts:
        next(out.hidden.glob("*.lines")).unlink()
    drive, rows = out.resumed(mark, max_rows=2)
    assert (rows, out.files(), warnings_of(drive)) == (0, {1: [0, 1], 2: FOREIGN}, [])


def test_a_later_file_may_be_taken_away_while_it_is_removed(out, disk):
    mark = interrupted(out, 0, 2, max_rows=2)
    disk.before["remove csv"] = out.file(1).unlink
    assert (out.resumed(mark, max_rows=2)[1], out.files()) == (2, {})


def test_the_number_of_a_kept_file_that_was_taken_away_is_not_used_again(out):
    mark = interrupted(out, 0, 2, max_rows=2)
    out.file(1).unlink()
    go_on(out.resumed(mark, keep=True, max_rows=2)[0])
    assert out.files() == {2: [99]}


@pytest.mark.parametrize(
    ("out", "content"),
    [(".csv", b"\xff"), (".csv.gz", gzip.compress(b"n\r\n0\r\n")[:-9]), (".csv.xz", b"x" * 99), (".parquet", b"x")],
    indirect=["out"],
    ids=["text", "gzip", "xz", "parquet"],
)
def test_a_later_file_that_cannot_be_read_is_removed_all_the_same(out, content):
    mark = interrupted(out, 0, 1, stop)
    out.path.write_bytes(content)
    assert (out.resumed(mark)[1], out.path.exists()) == (0, False)


def test_a_resume_is_refused_after_another_run_has_begun(out):
    mark = interrupted(out, 1, 1, stop)
    out.started(mode="append").batch(numbered(5, 6)).finish()
    with pytest.raises(StateError, match=wording("a later run has the table file")):
        out.resumed(mark)
    assert out.files() == {0: [0], 1: [5]}


# --- Files of a release that kept no proof ---


def test_the_name_of_a_removed_file_is_no_proof_for_the_next_resume(out):
    mark = interrupted(out, 0, 2, max_rows=2)
    out.forget_notes()
    kill(out.resumed(mark, max_rows=2)[0])
    assert out.files() == {}
    out.put_foreign(1)
    out.resumed(mark, max_rows=2)
    assert out.files() == {1: FOREIGN}


def test_the_file_of_the_checkpoint_counts_as_the_sinks_own_after_a_resume(out):
    mark = interrupted(out, 1, 1, stop, max_rows=2)
    out.forget_notes()
    out.resumed(mark, max_rows=2)[0].finish()
    go_on(out.started(mode="replace"))
    assert out.files() == {0: [99]}
