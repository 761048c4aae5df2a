"""Runs that an earlier version has suspended with a branch that had ended, or with an item in a Retry, resume whole."""

import json
from pathlib import Path

import pytest

import streamweave_lab as sw
from tests.promises.stored import unpack, versions_with
from tests.promises.write_unfinished import ALL, ATTEMPTS, RETRIES, SHORT, STUCK, TAKEN, branches, retrying


@pytest.fixture(params=versions_with("unfinished.tar.xz"))
def store(request, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    unpack(request.param, "unfinished")
    return sw.FolderStore("state")


def sums_in(sink):
    return [(each.start, each.value) for each in sink.items]


def right_sums(numbers):
    return [(start, sum(n for n in numbers if start <= n < start + 10)) for start in range(0, max(numbers) + 1, 10)]


def numbers_in_the_file():
    return [json.loads(line)["n"] for line in Path("short.jsonl").read_text().splitlines()]


def test_a_branch_that_had_ended_keeps_its_results_while_the_live_one_continues(store):
    run = branches().run_to_end(store=store, resume=True)
    assert run.status().node("both").items_in == {"in": ALL - TAKEN}
    assert sorted(run["both"].items) == sorted([*range(SHORT), *range(ALL)])
    assert sums_in(run["short-sums"]) == right_sums(range(SHORT))
    assert sums_in(run["live-sums"]) == right_sums(range(ALL))
    assert numbers_in_the_file() == [*range(SHORT)]
    assert set(run["totals"].items) == {sum(range(SHORT))}  # a resume from 0.3.0 may call `finished` again
    assert not run.status().losses


def test_a_branch_that_had_ended_continues_from_its_state_if_its_source_has_grown(store):
    run = branches(SHORT + 3).run_to_end(store=store, resume=True)
    assert run["totals"].items == [sum(range(SHORT)), sum(range(SHORT + 3))]
    assert numbers_in_the_file() == [*range(SHORT + 3)]


@pytest.mark.parametrize("name", RETRIES)
def test_an_item_that_waited_in_a_retry_is_sent_once_and_reaches_its_window(store, name):
    calls = []
    run = retrying(name, calls, fails=False).run_to_end(store=store, resume=True)
    assert sorted(calls) == [STUCK, *range(TAKEN, ALL)]
    assert sums_in(run["live-sums"]) == right_sums(range(ALL))
    assert run["failed"].items == []
    assert not run.status().losses


@pytest.mark.parametrize("name", RETRIES)
def test_an_item_that_waited_in_a_retry_gets_only_the_attempts_that_it_had_left(store, name):
    calls = []
    run = retrying(name, calls, fails=True).run_to_end(store=store, resume=True)
    assert calls.count(STUCK) == ATTEMPTS - 2
    assert [each.item for each in run["failed"].items] == [STUCK]
    assert sums_in(run["live-sums"]) == right_sums({*range(ALL)} - {STUCK})
