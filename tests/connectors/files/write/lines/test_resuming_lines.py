"""A resumed JSONLinesFile removes or keeps its lines from after the checkpoint, wherever they are, and no others."""

import sys

import pytest

from streamweave_lab.connectors.files.write.growing_file import GrowingFile
from streamweave_lab.connectors.files.write.lines.record import Record
from tests.connectors.files.write.lines.output import ROWS, changed, part
from tests.messages import wording

MOVED = changed(wording("the file of a resumed run is elsewhere"))
GONE = changed(wording("the file of a resumed run is gone"))
TORN = changed(wording("half a line was removed"))

# --- Later lines are removed ---


def test_a_plain_resume_can_be_repeated_and_leaves_no_trace(out):
    run = out.start(store=False)
    state = run.saved([1])
    run.batch([2, 3])
    run = out.start(state)
    run.node._driver.go_back([])
    assert (out.files(), out.hidden(), run.later_rows(), run.changes()) == ({ROWS: "1;"}, [], 2, [])


@pytest.mark.parametrize("before", [[], [1]])
def test_a_resume_undoes_the_sinks_own_rotations(out, before):
    run = out.start(max_bytes=4)
    state = run.saved(before)
    entries = Record(out.path).entries
    run.batch([2, 3, 4, 5, 6])
    run = out.start(state, max_bytes=4)
    assert (run.later_rows(), run.changes(), len(Record(out.path).entries)) == (5, [], len(entries))
    run.batch([7])
    assert out.files() == {ROWS: "1;7;" if before else "7;"}


def test_a_checkpoint_between_two_files_spares_the_complete_one(out):
    run = out.start(max_seconds=1).batch([1]).sleep(1)
    state = run.saved()
    for _ in range(2):
        run.batch([2]).sleep(1).batch([3])
        run = out.start(state, max_seconds=1)
        assert (out.files(), run.later_rows(), run.changes()) == ({part(1): "1;", ROWS: ""}, 2, [])


def test_a_rotated_file_is_not_moved_back_over_the_lines_of_another_program(out):
    run = out.start(max_bytes=4)
    state = run.saved([1])
    run.batch([2, 3])
    out.delete(ROWS)
    out.put(ROWS, "7;8;9")
    for _ in range(2):
        run = out.start(state).batch([4])
        assert (out.files(), run.changes()) == ({part(1): "1;", ROWS: "7;8;9;4;"}, [MOVED])
        assert len(Record(out.path).entries) == 2


def test_a_resume_warns_if_the_rotated_file_of_its_checkpoint_is_gone(out):
    run = out.start(max_bytes=4)
    state = run.saved([1])
    run.batch([2, 3, 4, 5, 6, 7])
    out.delete(part(1))
    out.delete(part(2))
    run = out.start(state)
    assert (out.files(), run.later_rows(), run.changes()) == ({ROWS: ""}, 3, [GONE])


def test_nothing_is_said_of_a_file_that_is_gone_and_had_no_line_at_the_checkpoint(out):
    state = out.start().saved()
    out.delete(ROWS)
    assert out.start(state).events == []


@pytest.mark.parametrize("how", ["renamed", "renamed while it is down", "copied", "copied as it writes"])
def test_a_file_that_another_program_has_rotated_stays_where_it_is_in_each_resume(out, monkeypatch, how):
    def copy():
        out.put("rows.1", out.files()[ROWS])
        out.put(ROWS, "")

    def copy_and_append(file, data):
        monkeypatch.setattr(GrowingFile, "append", append)
        copy()
        return append(file, data)

    run, append = out.start(), GrowingFile.append
    state = run.saved([1])
    run.batch([2])
    if how == "copied as it writes":
        monkeypatch.setattr(GrowingFile, "append", copy_and_append)
    elif how == "copied":
        copy()
    else:
        out.move(ROWS, "rows.1")
        run = run.look() if how == "renamed" else out.start(state)
    for _ in range(2):
        run.batch([3, 4])
        run = out.start(state)
        assert (out.files(), run.changes()) == ({"rows.1": "1;", ROWS: ""}, [MOVED])


@pytest.mark.parametrize(
    "folder",
    ["../archive", pytest.param("a/b", marks=pytest.mark.skipif(sys.platform != "linux", reason="it needs /proc"))],
)
def test_the_run_remembers_the_folder_to_which_its_file_was_moved(out, folder):
    run = out.start()
    state = run.saved([1])
    run.batch([2])
    old = out.move(ROWS, f"{folder}/rows.1")
    run = run.look() if folder == "a/b" else out.start(state)
    run.batch([3])
    old.with_name("rows.2").write_bytes(old.read_bytes())  # a copy is not sought in other folders
    out.delete(old)
    assert out.start(state).changes() == [MOVED]
    assert old.with_name("rows.2").read_text() == "1\n"


@pytest.mark.parametrize(
    ("change", "left"),
    [
        (lambda out: out.add(ROWS, "8;"), {ROWS: "1;7;8;"}),
        (lambda out: out.move(ROWS, "old"), {"old": "1;7;", ROWS: ""}),
    ],
)
def test_lines_of_another_program_stay_if_a_second_change_follows_before_the_next_line(out, change, left):
    run = out.start()
    state = run.saved([1])
    run.batch([2])
    out.add(ROWS, "7;")
    run.look()
    change(out)
    run.look()
    for _ in range(3):
        run.batch([3])
        run = out.start(state)
        assert out.files() == left


def test_a_file_with_lines_of_another_program_is_not_moved_back_in_a_later_resume(out):
    run = out.start()
    state = run.saved([1])
    out.add(ROWS, "7;")
    run.batch([2])
    out.start(state).batch([2])
    out.move(ROWS, "old")
    out.start(state)
    assert out.files() == {"old": "1;7;", ROWS: ""}


@pytest.mark.parametrize(("others", "left"), [("", {}), ("7;", {"second": "7;"})])
def test_a_later_file_is_found_under_any_name_and_deleted_if_it_had_only_later_lines(out, others, left):
    run = out.start()
    state = run.saved([1])
    out.move(ROWS, "first")
    out.put(ROWS, others)
    run.batch([2])
    out.move(ROWS, "second")
    out.start(state)
    assert out.files() == {"first": "1;", ROWS: ""} | left


@pytest.mark.parametrize("lines", [[], [1, 2]])
def test_a_renamed_file_that_was_empty_at_the_checkpoint_is_known_by_its_first_line(out, lines):
    run = out.start()
    state = run.saved()
    for line in lines:
        run.batch([line])
    out.move(ROWS, "rows.1")
    assert out.start(state).changes() == [MOVED]
    assert out.files() == {"rows.1": "", ROWS: ""}


@pytest.mark.parametrize("known_by", ["its lines at the checkpoint", "its lines when the run left it"])
def test_a_renamed_file_needs_no_first_line_on_record_if_its_content_is_known(out, known_by):
    run, had_lines = out.start(store=False), known_by == "its lines at the checkpoint"
    state = run.saved([1] * had_lines)
    run.batch([2])
    out.move(ROWS, "rows.1")
    if not had_lines:
        run.look().batch([3])
    assert out.start(state).changes() == [MOVED]
    assert out.files() == {"rows.1": "1;" * had_lines, ROWS: ""}


def test_a_file_with_its_inode_and_another_first_line_stays_with_a_warning(out):
    run = out.start()
    state = run.saved()
    run.batch([1])
    out.move(ROWS, "rows.1")
    out.put("rows.1", "7;")
    assert out.start(state).events == [changed(wording("nothing proves that a file had the lines"))]
    assert out.files() == {"rows.1": "7;", ROWS: ""}


def test_the_file_at_the_path_needs_no_such_proof(out):
    run = out.start(store=False)
    state = run.saved()
    run.batch([1])
    assert (out.start(state).changes(), out.files()) == ([], {ROWS: ""})


# --- Later lines are kept ---


@pytest.mark.parametrize("is_between_files", [False, True])
@pytest.mark.parametrize(("later", "half"), [([], ""), ([2], "3"), ([2, 3, 4, 5, 6], ""), ([2, 3, 4, 5, 6], "7")])
def test_whole_lines_are_kept_and_counted_and_a_later_resume_can_still_remove_them(out, is_between_files, later, half):
    run = out.start(max_bytes=4, max_seconds=1)
    first = run.saved([0])
    state = run.batch([1]).sleep(is_between_files).saved()
    if later:
        run.batch(later)
    whole = out.files()
    out.add(ROWS, half)
    run = out.start(state, keep=True)
    assert (out.files(), run.later_rows()) == (whole, len(later))
    second = run.saved([8])
    assert run.changes() == ([TORN] if half else [])
    run.batch([9])
    assert out.start(second).later_rows() == 1
    assert out.files() == whole | {ROWS: f"{whole[ROWS]}8;"}
    assert out.start(first).later_rows() == len(later) + 2
    assert out.files() == {ROWS: "0;"}


def test_lines_are_kept_in_a_file_that_was_renamed_after_the_crash(out):
    run = out.start()
    state = run.saved([1])
    run.batch([2])
    out.add(ROWS, "3")
    out.move(ROWS, "old")
    run = out.start(state, keep=True).batch([4])
    assert (out.files(), run.later_rows(), run.changes()) == ({"old": "1;2;", ROWS: "4;"}, 1, [TORN, MOVED])
    out.start(state)
    assert out.files() == {"old": "1;", ROWS: ""}


def test_lines_of_a_file_that_is_gone_do_not_count_as_kept(out):
    run = out.start()
    state = run.saved([1])
    run.batch([2])
    out.delete(ROWS)
    run = out.start(state, keep=True)
    assert (run.later_rows(), run.changes()) == (0, [GONE])


# --- Other runs ---

OTHERS_STAY = changed(wording("the lines of another run stay"), "info")
BOTH_STAY = changed(wording("the lines of both runs stay"))


@pytest.mark.parametrize("later", [[], [2], [2, 3], [2, 3, 4, 5, 6, 7]])
def test_all_lines_before_those_of_another_run_stay_in_each_resume(out, later):
    run = out.start(max_bytes=4)
    state = run.saved([1])
    for line in later:
        run.batch([line])
    out.start(mode="append").batch([8])
    before = out.files()
    run = out.start(state)
    assert run.events == [BOTH_STAY if later else OTHERS_STAY]
    for _ in range(2):
        run.batch([9])
        run = out.start(state)
        assert (out.files(), run.later_rows()) == (before, 1)
    state = run.saved([9])
    run.batch([0])
    run = out.start(state)
    assert (out.files(), run.changes()) == (before | {ROWS: f"{before[ROWS]}9;"}, [])


def test_lines_of_an_earlier_resume_that_another_run_has_followed_are_said_to_be_there_twice(out):
    state = out.start().saved([1])
    out.start(mode="append").batch([7])
    out.start(state).batch([2])
    out.start(mode="append").batch([8])
    assert out.start(state).batch([2]).events == [BOTH_STAY]
    assert out.files() == {ROWS: "1;7;2;8;2;"}


def test_a_resume_says_that_its_lines_were_replaced_even_if_a_further_run_has_appended(out):
    state = out.start().saved([1])
    out.start(mode="replace").batch([7])
    out.start(mode="append").batch([8])
    assert out.start(state).batch([2]).events == [changed(wording("a later run has replaced the lines"))]
    assert out.files() == {ROWS: "7;8;2;"}


@pytest.mark.parametrize("trace", ["file", "record"])
def test_a_run_without_a_store_protects_its_lines_if_it_finds_a_trace_of_an_earlier_one(out, trace):
    state = out.start(store=trace == "record").saved([1])
    if trace == "record":
        out.delete(ROWS)
    out.start(mode="replace", store=False).batch([1, 7])
    out.start(state)
    assert out.files() == {ROWS: "1;7;"}


def test_a_resume_leaves_the_entries_of_other_runs_in_the_record(out):
    out.start(max_bytes=2).batch([1, 2])
    run = out.start(max_bytes=2, mode="append")
    state, entries = run.saved(), Record(out.path).entries
    run.batch([3])
    out.start(state)
    assert Record(out.path).entries == entries


def test_a_complete_file_stays_whole_if_another_run_has_begun_the_next(out):
    run = out.start(max_seconds=1)
    first = run.saved([1, 2, 3])
    between_files = run.sleep(1).saved()
    out.start(mode="append").batch([7])
    out.start(between_files).batch([4])
    out.start(first)
    assert out.files() == {part(1): "1;2;3;", ROWS: "7;"}


def test_the_parts_of_a_run_are_numbered_without_a_gap_which_would_look_like_forgotten_ones(out):
    run = out.start()
    state = run.saved([1])
    out.add(ROWS, "7;")
    run.batch([2])
    out.start(state, max_bytes=4).batch([2])
    out.start(mode="append")
    out.start(state)
    assert [entry["part"] for entry in Record(out.path).after(state["run"], 0)] == [1, 2, 3, 4]


# --- A checkpoint of the first release ---


@pytest.mark.parametrize(("keep", "left", "events"), [(False, "1;5;", []), (True, "1;2;3;5;", [TORN])])
def test_a_checkpoint_that_has_only_a_size_is_resumed(out, keep, left, events):
    out.put(ROWS, "1;2;3;4")
    run = out.start({"bytes": 2}, keep=keep)
    assert (run.later_rows(), run.changes()) == (2, events)
    state = run.saved([5])
    run.batch([6])
    out.start(state)
    assert out.files() == {ROWS: left}


def test_a_file_that_has_no_line_end_at_that_size_is_continued_with_a_warning(out):
    out.put(ROWS, "777")
    run = out.start({"bytes": 2}).batch([1])
    assert (out.files(), run.events) == ({ROWS: "777;1;"}, [changed(wording("a file of lines is not as it was"))])
