"""A job that runs every day, and resumes from the end of the day before."""

import pytest

import streamweave_lab as sw

DAY = 86_400


def second_day(tmp_path, size, **options):
    store = sw.FolderStore(tmp_path)
    for days in (1, 2):
        sales = sw.Replay("sales", [{"at": day * DAY + 100} for day in range(days)], time="at")
        graph = sw.Graph("daily", sales >> sw.Window("sums", {"n": sw.count()}, size) >> sw.Collect("out"))
        run = graph.run_to_end(store=store, resume=True, **options)
    return [event.event for event in run.events if event.level == "warning"]


@pytest.mark.parametrize("size", [sw.Calendar("month"), sw.Sliding("2d", every="1d")], ids=str)
def test_a_window_that_was_sent_unfinished_and_gets_more_items_warns(tmp_path, size):
    with pytest.warns(RuntimeWarning, match='sums: .* sent unfinished.*at_end="suspend"'):
        assert second_day(tmp_path, size) == ["data.result_split"]


@pytest.mark.parametrize(("unit", "options"), [("day", {}), ("month", {"at_end": "suspend"})])
def test_windows_that_were_complete_or_stayed_open_do_not_warn(tmp_path, unit, options):
    assert second_day(tmp_path, sw.Calendar(unit), **options) == []
