"""Backups, subfolders and the columns of folders: one rule for all formats and places, also after a resume."""

from dataclasses import dataclass
from datetime import date, datetime

import duckdb
import pandas as pd
import pytest

import streamweave_lab as sw
from streamweave_lab.connectors import CSV, CSVFile, JSONLines, Lines, Parquet
from tests.connectors.files.test_file_set import each_form, in_bucket, read, row, run_of, some_forms
from tests.connectors.folders import FORMATS, ids

pytestmark = pytest.mark.filterwarnings("ignore::RuntimeWarning")
JSONL, PARQUET = FORMATS["jsonl"], FORMATS["parquet"]
BACKUPS = ["{}.bak", "{}~", "{}.orig", "#{}#", "{}.~1~", "{}.BAK", "{}.bak-2024-03-01", "{}.bak.gz", "backup/{}"]
LOCKS = ["{}.swp", ".{}.swp", "~${}", ".~lock.{}#", "{}.lock"]


def warnings_of(run):
    return [each.message for each in run.events if each.level == "warning"]


def copy(file, names):
    for name in names:
        path = file.parent / name.format(file.name)
        path.parent.mkdir(exist_ok=True)
        path.write_bytes(file.read_bytes())


def resumed(polled, source, state):
    drive = polled(source)
    drive.node.restore(state)
    return drive


# --- Which files ---


@pytest.mark.one_case_in(5)
@each_form
@pytest.mark.parametrize("where", ["local", "bucket", "followed"])
def test_subfolders_are_read_and_backups_are_named_once(tmp_path, polled, form, where):
    copy(form.put(tmp_path, "march", row(1)), BACKUPS + LOCKS)
    form.put(tmp_path, "2023/q4/december", row(2))
    place = in_bucket(tmp_path) if where == "bucket" else tmp_path
    drive = polled(form.source("in", place, follow=where == "followed"))
    assert sorted(ids(drive.now() + drive.now() if where == "followed" else drive.to_end())) == [1, 2]
    [(event, message, level)] = drive.events
    assert (event, level) == ("source.file_left_out", "warning")
    assert f"backups such as #march{form.suffix}#, backup/" in message
    assert "and 6 more" in message


def test_shards_name_what_is_left_out_once(tmp_path):
    for number in range(4):
        copy(JSONL.put(tmp_path, number, row(number)), ["{}.bak"])
    run = run_of(JSONLines("in", tmp_path), shards=3)
    assert sorted(ids(run["all"].items)) == [0, 1, 2, 3]
    assert [each.event for each in run.status().events].count("source.file_left_out") == 1


def test_a_pattern_reads_the_backups_that_it_spells_out_and_all_rotated_logs(tmp_path):
    for name in ("app.log", "app.log.1", "app.log.old", "app.log-20240301", "app.log.bak", "app.log~"):
        (tmp_path / name).write_text(f"{name}\n")
    assert read(Lines("in", tmp_path / "app.log*")) == ["app.log", "app.log-20240301", "app.log.1", "app.log.old"]
    assert read(Lines("in", [tmp_path / "*.bak", tmp_path / "*~"])) == ["app.log.bak", "app.log~"]


@pytest.mark.one_case_in(3)
@pytest.mark.parametrize("name", ["a - Copy", "a (1)", "a copy 2", "Copy of a", "a_backup", "a (Jo's conflicted copy)"])
def test_a_file_that_is_named_like_a_copy_is_read_with_a_warning_if_its_original_is_there(tmp_path, name):
    JSONL.put(tmp_path, name, row(1))
    assert warnings_of(run_of(JSONLines("in", tmp_path))) == []
    JSONL.put(tmp_path, "a", row(1))
    [said] = warnings_of(run_of(JSONLines("in", tmp_path)))
    assert f"has {name}.jsonl besides a.jsonl, and both are read" in said


def test_subfolders_that_are_put_aside_other_formats_and_links_are_named(tmp_path):
    for number, name in enumerate(["a", "2023/b", "processed/c"]):
        JSONL.put(tmp_path, name, row(number))
    (tmp_path / "2023" / "chart.png").write_bytes(b"\x89PNG")
    (tmp_path / "latest").symlink_to(tmp_path / "2023")
    (tmp_path / "done").mkdir()
    run = run_of(JSONLines("in", tmp_path))
    [said] = warnings_of(run)
    assert ids(run["all"].items) == [1, 0]
    assert [name in said for name in ("processed/", "2023/chart.png", "latest/", "done/")] == [True, True, True, False]
    run = run_of(JSONLines("in", tmp_path / "*"))
    assert (ids(run["all"].items), warnings_of(run)) == ([0], [])


@pytest.mark.parametrize("folder", ["out", "sums"])
def test_a_graph_reads_neither_its_own_output_nor_its_store(tmp_path, folder):
    FORMATS["csv"].put(tmp_path, "a", row(1))
    (tmp_path / folder).mkdir()
    for _ in range(2):
        sink = CSVFile("file", tmp_path / folder / "rows.csv", mode="append", max_rows=10)
        graph = sw.Graph("copy", CSV("in", tmp_path) >> sink)
        run = graph.run_to_end(store=sw.FolderStore(tmp_path / "state"))
        assert "source.file_left_out" not in [each.event for each in run.events if each.level == "warning"]
    assert sum(len(pd.read_csv(file)) for file in (tmp_path / folder).glob("*.csv")) == 2


def test_a_followed_file_that_moves_into_a_subfolder_is_not_read_again(tmp_path, polled):
    file = JSONL.put(tmp_path, "a", row(1))
    drive = polled(JSONLines("in", tmp_path, follow=True))
    assert ids(drive.now()) == [1]
    (tmp_path / "march").mkdir()
    file.rename(tmp_path / "march" / file.name)
    JSONL.put(tmp_path, "b", row(2))
    assert ids(drive.now() + drive.now()) == [2]


@some_forms
def test_a_resume_warns_of_a_file_that_was_read_and_has_moved_into_a_subfolder(tmp_path, polled, form):
    file = form.put(tmp_path, "a", row(1))
    (before := polled(form.source("in", tmp_path))).to_end()
    (tmp_path / "march").mkdir()
    file.rename(tmp_path / "march" / file.name)
    (after := resumed(polled, form.source("in", tmp_path), before.node.snapshot())).to_end()
    assert [event for event, _, _ in after.events] == ["source.file_renamed"]


@some_forms
def test_a_checkpoint_with_backups_and_without_subfolders_loses_and_doubles_nothing(tmp_path, polled, form):
    copy(form.put(tmp_path, "a", row(1) + row(2)), ["{}.bak"])
    form.put(tmp_path, "last_year/b", row(3))
    source = form.source("in", tmp_path / "a*")
    source._places = (tmp_path / f"a{form.suffix}*", tmp_path / "*.bak")  # what earlier versions made of the folder
    before = polled(source)
    while not isinstance(first := before.node.poll(1), list) or not first:
        pass
    state = before.node.snapshot()
    assert ".bak" in str(state)
    after = resumed(polled, form.source("in", tmp_path), state)
    assert ids(first + after.to_end()) == [1, 2, 3]
    assert [event for event, _, _ in after.events] == ["source.file_left_out"]


# --- The columns of folders ---


def with_partitions(folder, texts, form=PARQUET):
    for number, text in enumerate(texts):
        form.put(folder, f"p={text}/a", row(number))


def values_of(rows):
    return [repr(each["p"]) for each in sorted(rows, key=lambda each: int(each["id"]))]


@pytest.mark.parametrize(
    "texts",
    [
        ["9", "10", "-1", "__HIVE_DEFAULT_PARTITION__"],
        ["2024-03-01", "2024-12-31"],
        ["007", "12"],
        ["9", "unknown"],
        ["1.1", "1.10"],
        ["2024-02-30", "2024-03-01"],
    ],
    ids=str,
)
def test_the_column_of_folders_has_the_type_that_duckdb_gives_it(tmp_path, texts):
    with_partitions(tmp_path, texts)
    found = duckdb.sql(f"SELECT p FROM '{tmp_path}/*/*.parquet' ORDER BY id").fetchall()
    expected = [repr(None if each == "__HIVE_DEFAULT_PARTITION__" else each) for (each,) in found]
    assert values_of(read(Parquet("in", tmp_path))) == expected


@pytest.mark.parametrize(
    "values", [[9, 10], [0.5, 10.0], [False, True], [date(2024, 3, 1)], [datetime(2024, 3, 1, 12)]], ids=str
)
def test_the_column_of_folders_comes_back_as_pandas_wrote_it_also_on_columns(tmp_path, values):
    pd.DataFrame({"p": values * 600, "t": 1}).to_parquet(tmp_path, partition_cols=["p"])
    counts = sw.Window("counts", {"n": sw.count()}, sw.Tumbling("1d"), key="p")
    rows = sw.Graph("counts", Parquet("in", tmp_path, time="t") >> counts >> sw.Collect("out")).run_to_end()["out"]
    assert sorted((repr(each["p"]), each["n"]) for each in rows.items) == sorted((repr(each), 600) for each in values)


@pytest.mark.one_case_in(3)
@pytest.mark.parametrize("name", ["jsonl", "csv"])
@pytest.mark.parametrize(("texts", "values"), [(["9", "10"], ["9", "10"]), (["1", "x"], ["'1'", "'x'"])])
def test_all_shards_give_the_column_one_type(tmp_path, name, texts, values):
    with_partitions(tmp_path, texts, FORMATS[name])
    assert values_of(read(FORMATS[name].source("in", tmp_path, types="guess"), shards=3)) == values


def test_a_class_still_gets_the_text(tmp_path):
    @dataclass
    class Row:
        p: str

    with_partitions(tmp_path, ["9"])
    assert read(Parquet("in", tmp_path, types=Row)) == [Row("9")]


@pytest.mark.parametrize("form", [JSONL, PARQUET], ids=["jsonl", "parquet"])
def test_a_later_folder_that_does_not_fit_the_type_is_text_with_a_warning(tmp_path, polled, form):
    with_partitions(tmp_path, ["9"], form)
    (before := polled(form.source("in", tmp_path, follow=True))).now()
    form.put(tmp_path, "p=10/a", row(1))
    form.put(tmp_path, "p=x/a", row(2))
    after = resumed(polled, form.source("in", tmp_path, follow=True), before.node.snapshot())
    assert values_of(after.now()) == ["10", "'x'"]
    assert [event for event, _, _ in after.events] == ["source.partition_type"]
    assert "'x'" not in str(after.events)


def test_a_checkpoint_of_an_earlier_version_keeps_the_text_that_its_keys_have(tmp_path, polled):
    with_partitions(tmp_path, ["9"])
    (drive := polled(Parquet("in", tmp_path))).to_end()
    state = drive.node.snapshot()
    del state["partitions"]
    for number in (1, 2):
        PARQUET.put(tmp_path, f"p=9/{number}", row(number))
        drive = resumed(polled, Parquet("in", tmp_path), state)
        assert values_of(drive.to_end()) == ["'9'"]
        state = drive.node.snapshot()


WANTED = {"9"}


@pytest.mark.parametrize("keep", [lambda row: row["p"] == "9", lambda row: row["p"] in WANTED])
def test_a_function_that_compares_the_column_with_text_keeps_its_result(tmp_path, keep):
    with_partitions(tmp_path, ["9", "10"])
    run = sw.Graph("some", Parquet("in", tmp_path) >> sw.Filter("keep", keep) >> sw.Collect("all")).run_to_end()
    [said] = warnings_of(run)
    assert ids(run["all"].items) == [0]
    assert "stays text, because a function of the graph has the text '9'; to get the type int, write 9 there" in said
