"""Runs that an earlier version has stored with settings and tuning resume, and their values are understood."""

from collections import defaultdict
from contextlib import closing
from pathlib import Path

import pytest

import streamweave_lab as sw
from streamweave_lab.testing.loop import run_virtual
from tests.promises.stored import unpack, versions_with
from tests.promises.write_pieces import PLACES
from tests.promises.write_sliding import TAKEN, row_of
from tests.promises.write_tuned import CHANGED, DRAWN, TUNED_LAG, graph_of

ALL = 2 * TAKEN
CARRIES_NO_VALUES = "616e775"
"""The checkpoints of this version do not say which values `configure` and `tune` have set."""


@pytest.fixture(params=versions_with("tuned.tar.xz"))
def store(request, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    unpack(request.param, "tuned")
    with closing(sw.SqliteStore("state.db")) as opened:
        yield opened


def windows_of(run):
    return sorted((row["start"].timestamp(), row["k"], row["n"], row["total"]) for row in run["all"].items)


def right_windows(least_after_resume):
    panes = defaultdict(list)
    for start in range(-16, ALL, 4):
        for second in range(max(0, start), min(ALL, start + 20)):
            row = row_of(second)
            least = DRAWN if second < TAKEN else least_after_resume
            if row["x"] >= least:
                panes[start, row["k"]].append(row["x"])
    return sorted((*pane, len(values), sum(values)) for pane, values in panes.items())


def differences(run):
    return [each.message for each in run.events if each.event == "config.differs"]


@pytest.mark.parametrize("name", PLACES)
def test_a_resume_with_the_stored_values_completes_the_windows_and_names_no_difference(store, name):
    Path("same.toml").write_text(f"least = {CHANGED}\n[tune.seconds]\nlag = {TUNED_LAG}\n")
    run = graph_of(name, ALL, ends=True).run_to_end("same.toml", store=store, resume=True)
    assert windows_of(run) == right_windows(CHANGED)
    assert differences(run) == []


@pytest.mark.parametrize("name", PLACES)
@pytest.mark.parametrize("store", sorted({*versions_with("tuned.tar.xz")} - {CARRIES_NO_VALUES}), indirect=True)
def test_a_resume_keeps_the_changed_setting_and_the_tuning(store, name):
    run = graph_of(name, ALL, ends=True).run_to_end(store=store, resume=True)
    assert windows_of(run) == right_windows(CHANGED)
    assert run.status().tunable["seconds"]["lag"] == TUNED_LAG


@pytest.mark.parametrize("name", PLACES)
@pytest.mark.parametrize("store", [CARRIES_NO_VALUES], indirect=True)
def test_a_resume_with_the_values_of_the_code_uses_them_and_names_the_stored_ones(store, name):
    run = graph_of(name, ALL, ends=True).run_to_end(store=store, resume=True)
    assert run.status().node("valid").items_in == {"in": ALL - TAKEN}
    assert windows_of(run) == right_windows(DRAWN)
    (message,) = differences(run)
    assert "least" in message
    assert "seconds.lag" in message


@pytest.mark.parametrize("name", PLACES)
def test_a_rollback_brings_back_the_setting_and_the_tuning_of_a_stored_history(store, name):
    async def roll_back():
        run = graph_of(name, TAKEN, ends=False).start(store=store, resume=True)
        run.keep_history(f"{name}.jsonl")
        await run.started()
        await run.rollback(3)
        values = run.config.least, run.status().tunable["seconds"]["lag"]
        await run.suspend()
        return values

    assert run_virtual(roll_back()) == (CHANGED, TUNED_LAG)
