"""Today's code opens what an earlier version stored, and completes the runs that it left half-way."""

from __future__ import annotations

import asyncio
import json
import shutil
import sqlite3
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path
from pkgutil import resolve_name
from zipfile import ZipFile

import pytest

import streamweave_lab as sw
from streamweave_lab.state.class_names import today_name
from streamweave_lab.state.store import Checkpoint
from streamweave_lab.testing.loop import run_virtual
from tests.promises.stored import STORED
from tests.promises.stored_graphs import GRAPHS, write_inputs
from tests.promises.stored_history import Settings, configured
from tests.promises.stored_results import results

VERSIONS = sorted(results.parent for results in STORED.glob("*/results.json"))
RIGHT = {version.name: json.loads((version / "results.json").read_text()) for version in VERSIONS}
"""What uninterrupted runs of each version brought out, by graph and node."""

WAYS = [("killed", "sqlite"), ("suspended", "folder"), ("killed", "folder"), ("suspended", "sqlite")]
"""How the runs ended, and in which kind of store. Each version has left all its graphs in each way."""


def versions_of(name: str) -> list[str]:
    return [version for version in RIGHT if name in RIGHT[version]]


def resumes() -> Iterator[tuple[str, str, str, str]]:
    """Yield each graph of each version. A store does not look into the state of a node, so the ways take turns.

    A file or a table has more rows after a kill than after a suspend, so these go on after both ends.
    """
    for first, name in enumerate(GRAPHS):
        for turn, version in enumerate(versions_of(name), first):
            yield *WAYS[turn % 4], version, name
            if name.startswith(("file", "table")):
                yield *WAYS[(turn + 1) % 4], version, name


@pytest.fixture(scope="module", params=VERSIONS, ids=lambda version: version.name)
def version(request: pytest.FixtureRequest) -> Path:
    """The folder of what one earlier version stored."""
    return request.param


@pytest.fixture
def left(earlier: str, end: str, tmp_path_factory: pytest.TempPathFactory) -> Path:
    """A copy of what the runs left when they were killed, or suspended, with a folder for each kind of store."""
    folder = tmp_path_factory.getbasetemp() / f"{earlier}-{end}"
    if not folder.exists():  # the graphs share it
        with ZipFile(STORED / earlier / f"{end}.zip") as packed:
            packed.extractall(folder)
    return folder


def store_in(folder: Path) -> sw.SqliteStore | sw.FolderStore:
    return sw.SqliteStore(folder / "state.db") if folder.name == "sqlite" else sw.FolderStore(folder / "state")


def is_half_way(checkpoint: Checkpoint | None) -> bool:
    return checkpoint is not None and 0 < sum(checkpoint.positions.values()) < 100


@pytest.mark.parametrize(("end", "kind", "earlier", "name"), [*resumes()])
def test_a_run_goes_on_from_what_an_earlier_version_stored(left: Path, kind: str, earlier: str, name: str) -> None:
    folder = left / kind
    store = store_in(folder)
    assert is_half_way(store.latest(name))
    run = GRAPHS[name](name, folder).run_to_end(store=store, resume=True)
    store.close()
    assert results(run, folder) == RIGHT[earlier][name]


@pytest.mark.costly
@pytest.mark.parametrize("end", ["killed", "suspended"])
def test_each_checkpoint_that_an_earlier_version_stored_is_read(version: Path, end: str, tmp_path: Path) -> None:
    with ZipFile(version / f"{end}.zip") as packed:
        packed.extractall(tmp_path)
    assert RIGHT[version.name].keys() <= GRAPHS.keys()
    for kind in ("sqlite", "folder"):
        with closing(store_in(tmp_path / kind)) as store:
            assert [name for name in RIGHT[version.name] if not is_half_way(store.latest(name))] == []


@pytest.mark.parametrize("name", [name for name in GRAPHS if versions_of(name)])
def test_an_uninterrupted_run_brings_out_what_it_did_in_an_earlier_version(tmp_path: Path, name: str) -> None:
    write_inputs(tmp_path)
    found = results(GRAPHS[name](name, tmp_path).run_to_end(), tmp_path)
    for earlier in versions_of(name):
        assert found == RIGHT[earlier][name], earlier


def test_every_class_and_function_that_an_earlier_version_could_store_is_found(version: Path) -> None:
    for stored in (version / "names.txt").read_text().splitlines():
        first_module, name = stored.split(":")
        assert callable(resolve_name(":".join(today_name(first_module, name))))


def test_a_configuration_history_of_an_earlier_version_is_continued(version: Path, tmp_path: Path) -> None:
    path = tmp_path / "history.jsonl"
    shutil.copy(version / "history.jsonl", path)

    async def main() -> list[tuple[int | None, str, str]]:
        run = configured().start(Settings(factor=5))
        run.keep_history(path)
        await asyncio.sleep(1.5)
        assert (await run.rollback(2)).applied
        assert run.config is not None
        assert run.config.factor == 3
        await run.stop()
        return [(each.version, each.outcome, each.who) for each in run.history]

    assert run_virtual(main()) == [
        (6, "applied", "code"),
        (5, "started", "code"),
        (4, "applied", "code"),
        (3, "applied", "code"),
        (None, "refused", "code"),
        (2, "applied", "anna"),
        (1, "started", "code"),
    ]


def test_rows_of_others_stay_in_a_table_that_a_consumer_emptied_before_the_upgrade(
    version: Path, tmp_path: Path
) -> None:
    with ZipFile(version / "killed.zip") as packed:
        packed.extractall(tmp_path)
    folder, name = tmp_path / "sqlite", "table-by-batch"
    with closing(sqlite3.connect(folder / f"{name}.db", isolation_level=None)) as db:
        db.execute("DELETE FROM readings")
        db.executemany("INSERT INTO readings VALUES (-1, 'other', ?)", [(n,) for n in range(90)])
    GRAPHS[name](name, folder).run_to_end(store=sw.SqliteStore(folder / "state.db"), resume=True)
    with closing(sqlite3.connect(folder / f"{name}.db")) as db:
        query = "SELECT who = 'other', count(*) FROM readings GROUP BY 1"
        assert db.execute(query).fetchall() == [(0, 160 - 76), (1, 90)]
