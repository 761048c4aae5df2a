"""An aggregate whose name means something else elsewhere keeps its meaning, and names the explicit form."""

import numpy as np
import pandas as pd
import pytest

import streamweave_lab as sw
from streamweave_lab.errors import RunFailedError

ROWS = [{"at": n, "x": n % 10, "odd": n % 2 == 1} for n in range(3000)]


def result(fold, rows=ROWS):
    window = sw.Window("w", {"y": fold}, sw.Tumbling("1h"))
    run = sw.Graph("g", sw.Replay("rows", rows, time="at") >> window >> sw.Collect("out")).run_to_end()
    return run["out"].items[0]["y"]


@pytest.mark.parametrize(("make", "expected"), [(sw.max_by, 9), (sw.min_by, 0)])
def test_two_arguments_without_names_warn_at_the_users_line(make, expected):
    with pytest.warns(UserWarning, match=r"_by\(by='x', pick='at'\)") as caught:
        fold = make("x", "at")
    assert caught[0].filename == __file__
    assert result(fold) == result(make(by="x", pick="at")) == result(make("x", pick="at")) == expected


@pytest.mark.parametrize("rows", [ROWS, pd.DataFrame(ROWS)], ids=["rows", "columns"])
@pytest.mark.parametrize("condition", [sw.col("x") > 6, lambda row: row["x"] > 6])
def test_the_count_of_a_condition_warns_once_that_it_counts_false(rows, condition):
    with pytest.warns(RuntimeWarning, match=r"write sw\.sum") as caught:
        assert result(sw.count(condition), rows) == 3000
    assert len(caught) == 1
    assert result(sw.sum(condition), rows) == 900


@pytest.mark.parametrize("rows", [ROWS, pd.DataFrame(ROWS)], ids=["rows", "columns"])
@pytest.mark.parametrize("counted", ["odd", sw.col("x") >= 0, lambda row: row["x"]])
def test_a_field_a_number_and_a_condition_that_always_holds_are_counted_silently(rows, counted):
    assert result(sw.count(counted), rows) == 3000


@pytest.mark.parametrize("size", [sw.Tumbling("100s"), sw.Sliding("100s", every="2s")], ids=["one pane", "slices"])
def test_of_items_with_equal_by_the_first_is_the_earliest_and_the_last_the_latest(size):
    window = sw.Window("w", {"first": sw.first("at", by="odd"), "last": sw.last("at", by="odd")}, size)
    run = sw.Graph("g", sw.Replay("rows", ROWS[:100], time="at") >> window >> sw.Collect("out")).run_to_end()
    assert (0, 99) in [(row["first"], row["last"]) for row in run["out"].items]


@pytest.mark.parametrize("text", ["1.5", np.str_("1.5")], ids=["Python's", "NumPy's"])
def test_a_deviation_refuses_a_text_that_looks_like_a_number(text):
    with pytest.raises(RunFailedError, match="number"):
        result(sw.std(lambda _: text))
