"""The rows that an earlier release has staged reach their Delta tables once, and its `Delta` reads on."""

import asyncio
import shutil
import tarfile
from contextlib import closing

import polars as pl
import pytest

import streamweave_lab as sw
from streamweave_lab.errors import StateError
from tests.promises.stored import STORED, extract_all, versions_with
from tests.promises.write_lakes import (
    FIRST_VERSION,
    ORDERS,
    PUBLISHED,
    READ,
    SALES,
    SAVED,
    reading,
    with_relative_places,
    writing,
)
from tests.waiting import until


def store_of(version, file, folder, monkeypatch):
    monkeypatch.chdir(folder)
    with tarfile.open(STORED / version / file) as packed:
        extract_all(packed)
    return closing(sw.FolderStore("state"))


@pytest.fixture(params=versions_with("staged.tar.xz"))
def of_sinks(tmp_path, monkeypatch, request):
    with store_of(request.param, "staged.tar.xz", tmp_path, monkeypatch) as store, with_relative_places():
        yield store


@pytest.fixture(params=versions_with("delta.tar.xz"))
def of_source(tmp_path, monkeypatch, request):
    with store_of(request.param, "delta.tar.xz", tmp_path, monkeypatch) as store:
        yield store


def rows_of(table, key):
    return pl.read_delta(table).sort(key).to_dicts()


def current(changes):
    newest = {row["id"]: row for row in changes}
    return [row for _, row in sorted(newest.items()) if not row["gone"]]


def test_staged_rows_and_changes_are_published_once(of_sinks, tmp_path):
    assert (rows_of("sales", "n"), rows_of("orders", "id")) == (SALES[:PUBLISHED], current(ORDERS[:PUBLISHED]))
    run = writing().run_to_end(store=of_sinks, resume=True)
    assert run.status().node("sales").items_in == {"in": len(SALES) - SAVED}
    assert (rows_of("sales", "n"), rows_of("orders", "id")) == (SALES, current(ORDERS))
    assert [*tmp_path.glob("*/_streamweave/staged/*/*")] == []


def test_staged_changes_are_merged_without_new_ones(of_sinks):
    writing(SAVED).run_to_end(store=of_sinks, resume=True)
    assert rows_of("orders", "id") == current(ORDERS[:SAVED])


def test_the_notes_counters_and_names_of_files_let_a_sink_go_back(of_sinks):
    oldest = min(each.id for each in of_sinks.list("writing"))
    writing().run_to_end(store=of_sinks, resume=oldest)
    assert rows_of("sales", "n") == SALES


@pytest.mark.parametrize("table", ["sales", "orders"])
def test_a_resume_misses_a_stored_chunk(of_sinks, table):
    shutil.rmtree(f"{table}/_streamweave/staged")
    with pytest.raises(StateError, match="unfinished files"):
        writing().run_to_end(store=of_sinks, resume=True)


def test_a_source_reads_the_rest_of_its_version(of_source):
    run = reading().run_to_end(store=of_source, resume=True)
    assert run.status().node("rows").items_out["out"] == FIRST_VERSION - READ
    assert run["out"].items == SALES[:FIRST_VERSION]


def test_a_source_follows_the_commits_after_its_version(of_source):
    async def follow():
        run = reading(follow=True).start(store=of_source, resume=True)
        await until(lambda: len(run["out"].items) >= len(SALES), during=run)
        await run.drain()
        return run["out"].items

    assert asyncio.run(follow()) == SALES
