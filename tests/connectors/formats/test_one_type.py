"""A column has one type, wherever its first value is. Where a stream cannot know that in time, a warning says so."""

import gzip
from datetime import date

import pytest

import streamweave_lab as sw
from streamweave_lab.connectors import CSV, XLSX, JSONLines, Logfmt
from streamweave_lab.connectors.files.read import sheet_rows, text_reader
from streamweave_lab.connectors.formats.findings import Findings
from streamweave_lab.connectors.redis.entries import EntryValues
from streamweave_lab.testing import Drive
from tests.connectors.following import Following, append
from tests.connectors.formats.test_text_as_values import saved, through

__all__ = ["saved"]

pytestmark = pytest.mark.filterwarnings("error::RuntimeWarning")

CODES = ["10115", "01067", "80331"]
MIXED = "column 'zip' has both numbers and texts"


def lines(cells, empty=0):
    return "".join(f"{n},{cell}\n" for n, cell in enumerate([""] * empty + cells))


def table(cells, empty=1100):
    return "at,zip\n" + lines(cells, empty)


def zips(source, *steps):
    return [row["zip"] for row in through(source, *steps) if row["zip"]]


def mixed(events):
    return [message for code, message, _ in events if code == "data.types_mixed"]


@pytest.mark.parametrize(
    ("cells", "expected"),
    [
        (CODES, CODES),
        (["7", "NA", "many"], ["7", "NA", "many"]),
        (["7", "2.5"], [7.0, 2.5]),
        (['"1,250"', '"2,5"'], [1.25, 2.5]),
        (["01/02/2026", "13/02/2026"], [date(2026, 2, 1), date(2026, 2, 13)]),
    ],
)
def test_a_column_that_begins_empty_is_read_as_if_it_began_with_its_values(saved, cells, expected):
    assert repr(zips(CSV("rows", saved(table(cells)), types="guess"))) == repr(expected)


@pytest.mark.parametrize("odd_row", ["", '0,""\n\n', '"0\n0",\n'])
def test_the_values_may_be_many_blocks_apart_in_a_packed_file_without_a_last_line_end(tmp_path, odd_row):
    text = table(["10115"], empty=12_000) + odd_row + lines(["01067"], empty=12_000)
    (tmp_path / "a.csv.gz").write_bytes(gzip.compress(text.strip().encode()))
    assert zips(CSV("rows", tmp_path / "a.csv.gz", types={"at": str})) == CODES[:2]


def test_such_a_column_can_be_read_as_a_column(saved):
    rows = CSV("rows", saved(table(CODES * 100, empty=3000)), types={})
    run = sw.Graph("g", rows >> sw.Filter("f", sw.col("zip").is_in(CODES[:2])) >> sw.Count("out")).run_to_end()
    assert run["out"].count == 200


@pytest.mark.parametrize("shards", [{}, {"shards": 2}])
@pytest.mark.filterwarnings("ignore:.*from now on")
def test_late_values_of_one_file_count_for_the_others(saved, shards):
    saved(table(["10115"], empty=0), "a.csv")
    rows = CSV("rows", saved(table(["01067"]), "b.csv").parent, types={})
    run = sw.Graph("g", rows >> sw.Collect("out")).run_to_end(**shards)
    assert {row["zip"] for row in run["out"].items} == {None, "10115", "01067"}


def test_a_followed_file_keeps_the_type_of_the_values_that_it_had_at_first_over_a_resume(saved):
    path = saved(table(["01067"]) + "5,")
    following = Following(CSV("rows", path, types={}, follow=True))
    assert following.read()[-1]["zip"] == "01067"
    following.suspend()
    append(path, "10115\n")
    following.resume()
    assert following.read()[-1] == {"at": 5, "zip": "10115"}
    following.close()


def test_a_run_that_is_interrupted_while_it_looks_ahead_does_so_again(saved):
    following = Following(CSV("rows", saved(table(CODES)), types={}, follow=True))
    state = following.drive.node.snapshot() | {"findings": {"kinds": {"at": "int"}, text_reader._UNFINISHED: True}}
    following.close()
    following.drive = Drive(following.source)
    following.drive.node.restore(state)
    assert [row["zip"] for row in following.read()[-3:]] == CODES
    assert text_reader._UNFINISHED not in following.drive.node.snapshot()["findings"]
    following.close()


def test_a_followed_file_warns_once_if_later_cells_differ_even_after_a_resume(saved):
    path = saved(table([], empty=3))
    following = Following(CSV("rows", path, types={}, follow=True))
    following.read()
    append(path, lines(["10115", "2.5"]))
    following.read()
    assert not mixed(following.drive.events)
    following.suspend()
    append(path, lines(["01067", "04109", "true"]))
    following.resume()
    following.read()
    [warning] = mixed(following.drive.events)
    assert MIXED in warning
    assert "types={'zip': str}" in warning
    following.close()


@pytest.mark.parametrize("late_first", [True, False])
def test_files_beyond_the_sample_warn_if_they_differ_from_cells_that_were_guessed_alone(saved, monkeypatch, late_first):
    monkeypatch.setattr(text_reader, "SAMPLED_FILES", 0)
    saved(table(["10115"]), "a.csv" if late_first else "c.csv")
    rows = CSV("rows", saved(table(["01067"], empty=0), "b.csv").parent, types={})
    if late_first:
        with pytest.warns(RuntimeWarning, match=MIXED):
            zips(rows)
    else:
        assert zips(rows) == ["01067", "10115"]


@pytest.mark.parametrize(
    ("sampled", "shards", "cells", "warns"),
    [
        (0, 2, ["01067", "", "NA", "10115"], True),
        (16, 2, ["01067"], False),
        (0, 1, ["01067"], False),
        (0, 2, ["01067", "W1A"], False),
        (0, 2, ["0", "10115"], False),
    ],
)
def test_a_shard_warns_of_leading_zeros_that_only_it_has_seen(
    saved, monkeypatch, recwarn, sampled, shards, cells, warns
):
    monkeypatch.setattr(text_reader, "SAMPLED_FILES", sampled)
    rows = CSV("rows", saved(table(cells, empty=0), "a.csv").parent, types={})
    run = sw.Graph("g", rows >> sw.Collect("out")).run_to_end(shards=shards)
    said = [each.message for each in run.status().events if each.event == "data.types_mixed"]
    assert ["types={'zip': str}" in each for each in said] == [True] * warns


@pytest.mark.parametrize(("codes", "warns"), [(["01067", "10115"], True), (["9", "10115"], False)])
def test_a_shard_warns_of_leading_zeros_in_an_ordered_field_of_json(saved, recwarn, codes, warns):
    folder = saved("".join(f'{{"zip": "{code}"}}\n' for code in codes), "a.jsonl").parent
    path = JSONLines("rows", folder) >> sw.Reduce("top", {"zip": sw.max("zip")}) >> sw.Count("out")
    events = sw.Graph("g", path).run_to_end(shards=2).status().events
    assert any(each.event == "data.types_mixed" for each in events) == warns


def test_a_column_that_no_node_sees_causes_no_warning(saved, monkeypatch):
    monkeypatch.setattr(text_reader, "_BYTES_AHEAD", 0)
    assert len(through(CSV("rows", saved(table(CODES)), types={}), sw.Select("s", "at"))) == 1103


def test_a_sheet_looks_ahead_as_far_as_it_can(saved, monkeypatch):
    path = saved([["at", "zip"], *([n, None] for n in range(450)), [1, 10115], [2, "01067"]], "a.xlsx")
    rows = through(XLSX("rows", path, types={}))
    assert [row["zip"] for row in rows] == [None] * 450 + CODES[:2]
    monkeypatch.setattr(sheet_rows, "_CELLS_AHEAD", 400)
    with pytest.warns(RuntimeWarning, match=MIXED):
        zips(XLSX("rows", path, types={}))


def test_a_sheet_that_stores_codes_as_numbers_and_as_texts_warns_without_types(saved):
    path = saved([["note", "zip"], [1, 10115], ["none", "01067"]], "a.xlsx")
    with pytest.warns(RuntimeWarning, match=MIXED) as caught:
        assert zips(XLSX("rows", path)) == [10115, "01067"]
    assert len(caught) == 1
    assert zips(XLSX("rows", path, types={"zip": str, "note": str})) == CODES[:2]


@pytest.mark.parametrize(
    ("kind", "files"),
    [(Logfmt, ["zip=10115\nzip=01067\n"]), (JSONLines, ['{"zip": "9"}\n{"zip": "10115"}', '{"zip": "01067"}'])],
)
def test_logs_and_json_warn_if_an_ordered_field_gets_two_types(saved, kind, files):
    paths = [saved(text, f"{n}.log") for n, text in enumerate(files)]
    top = sw.Reduce("top", {"zip": sw.max("zip")})
    graph = sw.Graph("g", kind("rows", paths) >> top >> sw.Count("out"), top.error >> sw.Count("bad"))
    with pytest.warns(RuntimeWarning, match=MIXED):
        graph.run_to_end()


def test_the_entries_of_a_stream_warn_too():
    findings = Findings()
    EntryValues("guess", {}, findings=findings).convert([[b"zip", code.encode()] for code in CODES])
    [(_, warning)] = findings.take_warnings()
    assert MIXED in warning
