"""A step that changes no value gives a function the same cells, or the run names the column and `types=`."""

import warnings

import pytest

import streamweave_lab as sw
from streamweave_lab import col
from streamweave_lab.connectors import CSV, Logfmt
from tests.connectors.formats.test_text_as_values import saved, through

__all__ = ["saved"]

pytestmark = pytest.mark.filterwarnings("error::RuntimeWarning")

REQUESTS = "path,status,ms,note\n/a,200,5,x\n/b,404,7,\n/c,404,9,y\n"
COLUMN, MISSING = "STATUS", {"404"}


class Missing(sw.Step):
    def on_item(self, row):
        if row["status"] in MISSING:
            self.emit(self.out, row)


STEPS = {
    "Select": sw.Select("step", "path", "status"),
    "Assign": sw.Assign("step", twice=col("ms") * 2),
    "Assign of a constant": sw.Assign("step", site="a"),
    "Lookup": sw.Lookup("step", [{"path": f"/{name}", "page": name} for name in "abc"], on="path"),
    "a test for missing values": sw.Filter("step", ~col("status").is_null()),
}
FUNCTIONS = {
    "lambda": sw.Filter("missing", lambda row: row["status"] == "404"),
    "hidden name": sw.Filter("missing", lambda row: row[COLUMN.lower()] == "40" + str(4)),
    "own node": Missing("missing"),
}


def outcome(source, *steps, **options):
    """Return how many items come out, and the warnings."""
    path = source
    for step in (*steps, sw.Count("out")):
        path = path >> step
    with warnings.catch_warnings(record=True, action="always") as caught:
        count = sw.Graph("g", path).run_to_end(**options)["out"].count
    return count, [str(each.message) for each in caught]


@pytest.mark.parametrize("function", FUNCTIONS.values(), ids=FUNCTIONS)
@pytest.mark.parametrize("step", STEPS.values(), ids=STEPS)
def test_a_step_before_a_function_keeps_its_rows_or_warns_of_the_column(saved, step, function):
    path = saved(REQUESTS)
    assert outcome(CSV("rows", path), function) == (2, [])
    count, said = outcome(CSV("rows", path), step, function)
    assert count == 2 or any("'status'" in each and "node step" in each and "types=" in each for each in said)
    assert outcome(CSV("rows", path, types={"status": str}), step, function) == (2, [])


@pytest.mark.parametrize("shards", [None, 4])
def test_the_warning_comes_once_for_a_folder_and_follows_a_renamed_column(saved, shards):
    [folder] = {saved(REQUESTS, f"{name}.csv").parent for name in "abc"}
    steps = sw.Select("step", code="status"), sw.Filter("missing", lambda row: row["code"] == "404")
    _, [said] = outcome(CSV("rows", folder), *steps, shards=shards)
    assert "missing gets the cells of 'status' in another type than it would without the node step" in said


@pytest.mark.parametrize(
    "between",
    [sw.Reduce("all", {"n": sw.count()}, key="status"), sw.Batches("all", 2), sw.TopK("all", 2, "path")],
    ids=lambda node: node.kind,
)
def test_a_function_further_down_is_warned_of_too(saved, between):
    _, [said] = outcome(CSV("rows", saved(REQUESTS)), STEPS["Select"], between, sw.Map("text", lambda item: f"{item}"))
    assert "'status'" in said


def test_a_column_that_differs_only_later_gets_its_own_warning(saved):
    path = saved("n,note\n" + "1,a long note\n" * 9000 + "2,\n")
    _, said = outcome(CSV("rows", path), sw.Select("step", "n", "note"), sw.Filter("all", bool))
    assert [("'n'" in each, "'note'" in each) for each in said] == [(True, False), (False, True)]


def test_an_empty_cell_that_a_test_makes_none_is_reported_unless_it_never_reaches_the_function(saved):
    source, unnoted = CSV("rows", saved(REQUESTS)), sw.Filter("unnoted", lambda row: row["note"] == "")
    _, [said] = outcome(source, sw.Filter("step", col("note").is_null() | (col("path") == "/a")), unnoted)
    assert "unnoted gets the cells of 'note'" in said
    assert outcome(source, sw.Filter("step", ~col("note").is_null() & (col("path") != "/a")), unnoted) == (0, [])
    source = CSV("rows", saved("path,note\n/a,\n"))
    assert outcome(source, sw.Assign("step", note=col("note").fill_null("")), unnoted) == (1, [])


@pytest.mark.parametrize("function", [FUNCTIONS["lambda"], FUNCTIONS["own node"]], ids=["lambda", "own node"])
def test_a_function_that_has_a_converted_cell_as_a_text_is_reported(saved, function):
    calculating = sw.Filter("step", col("status") > 0)
    for source, steps in (
        (CSV("rows", saved(REQUESTS)), [calculating]),
        (CSV("rows", saved(REQUESTS), time="ms"), []),
        (Logfmt("rows", saved("status=404\n", "site.log")), [calculating]),
    ):
        _, [said] = outcome(source, *steps, function)
        assert "the cells of 'status' are converted" in said
    assert outcome(CSV("rows", saved("status\n200\n")), calculating, function) == (0, [])


def test_there_is_no_warning_if_the_function_gets_no_other_cell(saved):
    source, first = CSV("rows", saved(REQUESTS)), sw.Filter("first", lambda row: row["path"] == "/a")
    assert outcome(source, sw.Select("step", "path"), first) == (1, [])
    assert outcome(source, sw.Filter("step", col("ms") > 1), sw.Select("brief", "path", "ms"), first) == (1, [])
    assert outcome(source, STEPS["Select"], sw.Reduce("all", {"n": sw.count()}), sw.Map("text", repr)) == (3, [])


def test_a_function_that_relies_on_a_select_keeps_its_numbers(saved):
    with pytest.warns(RuntimeWarning, match="twice gets the cells of 'ms'"):
        rows = through(
            CSV("rows", saved(REQUESTS)), sw.Select("step", "ms"), sw.Map("twice", lambda row: row["ms"] * 2)
        )
    assert rows == [10, 14, 18]
