"""`sw.first` warns of disorder also in columns that its window has to take as rows."""

import pandas as pd
import pytest

import streamweave_lab as sw


@pytest.mark.filterwarnings("ignore:.*goes by arrival")
@pytest.mark.parametrize("size", [sw.Tumbling(seconds=10**5), sw.Sliding(seconds=10**5, every=50_000)], ids=repr)
@pytest.mark.parametrize("is_sorted", [True, False])
def test_disorder_is_found_under_keys_of_mixed_types(size, is_sorted):
    table = pd.DataFrame({"at": [float(n) for n in range(6000)], "flag": [True, False, None] * 2000})
    if not is_sorted:
        table.loc[3000, "at"] = 5.0
    window = sw.Window("window", {"first": sw.first("at")}, size, key="flag")
    run = sw.Graph("g", sw.Replay("rows", table, time="at", lag=10**4) >> window >> sw.Count("out")).run_to_end()
    assert [event.event for event in run.events].count("data.arrival_order") == (0 if is_sorted else 1)
