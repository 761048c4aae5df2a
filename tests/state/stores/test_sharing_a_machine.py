"""A store leaves other people's files alone, and other people cannot read a new store."""

import os
from contextlib import closing
from pathlib import Path

import pytest

import streamweave_lab as sw
from streamweave_lab.connectors import CSVFile, JSONLinesFile
from streamweave_lab.testing.store_checks import example

STORES = [lambda folder: sw.FolderStore(folder / "new"), sw.FolderStore, lambda folder: sw.SqliteStore(folder / "s.db")]


@pytest.fixture(autouse=True)
def usual_umask():
    before = os.umask(0o022)
    yield
    os.umask(before)


def readable(folder: Path) -> set[str]:
    return {path.name for path in folder.rglob("*") if path.stat().st_mode & 0o077}


@pytest.mark.parametrize("scheme", ["", "local://"])
def test_a_folder_store_deletes_only_checkpoints(tmp_path, scheme):
    others = {"1/a.csv": "a", "3": "a file", "4/metadata.json": '{"id": 4}', "5/manifest.json": "{}", "2024/01/a": "b"}
    others |= {".tmp-notes/a": "c", ".gone-2024-01/a": "d"}
    for name, text in others.items():
        (file := tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        file.write_text(text)
        os.utime(file.parent, (0, 0))
    (tmp_path / "6").mkdir()
    store = sw.FolderStore(f"{scheme}{tmp_path}", keep=1)
    assert store.latest("flights") is None
    assert [store.write(example("flights")).id for _ in range(3)] == [2, 7, 8]
    store.prune("flights", 1)
    assert [info.id for info in store.list("flights")] == [8]
    assert {name: (tmp_path / name).read_text() for name in others} == others
    assert (tmp_path / "6").is_dir()


def test_a_checkpoint_whose_files_are_all_zeroed_still_counts_as_damaged(tmp_path):
    sw.FolderStore(tmp_path).write(example("flights"))
    for file in (tmp_path / "1").iterdir():
        file.write_bytes(bytes(file.stat().st_size))
    with pytest.raises(sw.errors.StateError, match="damaged"):
        sw.FolderStore(tmp_path).latest("flights")


@pytest.mark.parametrize("make", STORES)
def test_only_its_owner_can_read_a_new_store_and_its_record_but_all_can_read_the_results(tmp_path, make):
    (state := tmp_path / "state").mkdir()
    rows = sw.Replay("rows", [{"n": 1}])
    sinks = CSVFile("csv", tmp_path / "a.csv"), JSONLinesFile("lines", tmp_path / "a.jsonl")
    with closing(make(state)) as store:
        sw.Graph("g", *(rows >> sink for sink in sinks)).run_to_end(store=store)
        store.record_shelf().append("entries", b"an item")
        store.write(example("flights"))  # SQLite has its -wal and -shm now
        assert readable(state) == set()
    assert readable(tmp_path) >= {"a.csv", "a.jsonl"}


@pytest.mark.parametrize("make", STORES)
def test_a_store_that_others_could_read_stays_so(tmp_path, make):
    with closing(make(tmp_path)) as store:
        store.write(example("flights"))
    for path in tmp_path.rglob("*"):
        path.chmod(0o750 if path.is_dir() else 0o640)
    with closing(make(tmp_path)) as store:
        store.write(example("flights"))
        store.record_shelf().append("entries", b"an item")
        assert {path.stat().st_mode & 0o077 for path in tmp_path.rglob("*")} == {0o050, 0o040}


@pytest.mark.skipif(os.geteuid() != 0, reason="only root can write into the private folder of another user")
def test_a_service_can_read_what_root_adds_to_its_store(tmp_path):
    store = sw.FolderStore(base := tmp_path / "checkpoints")
    store.write(example("flights"))
    os.chown(base, 12345, 12345)
    store.write(example("flights"))
    assert "COMMITTED" in readable(base / "2")
    assert (readable(tmp_path) & {"checkpoints", "1", "2"}) == {"2"}
