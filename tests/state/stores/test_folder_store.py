import json
import os
import subprocess
import sys
from dataclasses import replace
from hashlib import sha256
from pathlib import Path

import pytest

from streamweave_lab import FolderStore
from streamweave_lab.errors import StateError
from streamweave_lab.helpers.clock import SYSTEM_CLOCK
from streamweave_lab.state import EncodedState
from streamweave_lab.testing.store_checks import example
from tests.messages import mentions, wording


def test_a_checkpoint_is_a_folder_of_exactly_these_files(tmp_path: Path) -> None:
    FolderStore(tmp_path).write(example("flights"))
    names = {path.name for path in (tmp_path / "1").iterdir()}
    assert names == {"metadata.json", "manifest.json", "COMMITTED", "delays.bin", "x.y-z_1.bin", "empty.bin"}
    assert json.loads((tmp_path / "1" / "metadata.json").read_text()) == {"id": 1, "position": 4096}
    assert (tmp_path / "1" / "delays.bin").read_bytes() == example("flights").nodes["delays"].data
    assert [path.name for path in tmp_path.iterdir()] == ["1"]


def test_the_manifest_has_files_checksums_positions_and_the_fingerprint(tmp_path: Path) -> None:
    FolderStore(tmp_path).write(example("flights"))
    text = (tmp_path / "1" / "manifest.json").read_bytes()
    manifest = json.loads(text)
    data = example("flights").nodes["delays"].data
    assert manifest["format_version"] == 1
    assert manifest["graph"] == "flights"
    assert manifest["positions"] == {"departures": 4096}
    assert manifest["config_sha256"] == "ab" * 32
    assert manifest["nodes"]["delays"] == {
        "version": 3,
        "encoding": "msgpack",
        "bytes": len(data),
        "sha256": sha256(data).hexdigest(),
        "file": "delays.bin",
    }
    assert (tmp_path / "1" / "COMMITTED").read_text().strip() == sha256(text).hexdigest()


def test_the_position_is_null_if_there_are_several_sources(tmp_path: Path) -> None:
    FolderStore(tmp_path).write(replace(example("flights"), positions={"a": 1, "b": 2}))
    assert json.loads((tmp_path / "1" / "metadata.json").read_text()) == {"id": 1, "position": None}


def test_shards_write_next_to_each_other_under_one_id(tmp_path: Path) -> None:
    shards = [FolderStore(tmp_path, keep=2, shard=n) for n in range(2)]
    for epoch in range(3):
        assert [store.write(example("flights", epoch)).id for store in shards] == [epoch + 1] * 2
    assert sorted(path.as_posix() for path in (tmp_path / "3").glob("*")) == [
        f"{tmp_path}/3/shard_0", f"{tmp_path}/3/shard_1",
    ]  # fmt: skip
    assert sorted(path.name for path in tmp_path.iterdir()) == ["2", "3"]
    assert [store.read("flights", 3).epoch for store in shards] == [2, 2]


def test_a_temporary_folder_left_by_a_crash_is_ignored_and_deleted_later(tmp_path: Path) -> None:
    store = FolderStore(tmp_path)
    left = tmp_path / f".tmp-1-{32 * 'a'}"
    left.mkdir()
    (left / "metadata.json").write_text('{"id": 1')
    assert store.latest("flights") is None
    assert store.list("flights") == ()
    assert store.write(example("flights")).id == 1
    assert left.exists()  # it may be another writer's, at work now
    os.utime(left, (0, 0))
    store.write(example("flights"))
    assert sorted(path.name for path in tmp_path.iterdir()) == ["1", "2"]


def test_a_temporary_folder_from_the_future_is_deleted_after_an_hour(tmp_path: Path) -> None:
    store, now = FolderStore(tmp_path), SYSTEM_CLOCK.wall()
    left = tmp_path / f".tmp-9-{32 * 'a'}"
    left.mkdir()
    os.utime(left, (now + 9e5, now + 9e5))
    store.write(example("flights"))
    assert left.is_dir()
    assert abs(left.stat().st_mtime - now) < 600
    os.utime(left, (now - 3700, now - 3700))
    store.write(example("flights"))
    assert not left.exists()


def test_a_local_checkpoint_without_committed_is_damaged(tmp_path: Path) -> None:
    store = FolderStore(tmp_path)
    store.write(example("flights"))
    (tmp_path / "1" / "COMMITTED").unlink()
    said = f"checkpoint {tmp_path}/1 is damaged: its COMMITTED is missing"
    with pytest.raises(StateError, match=wording("all checkpoints are damaged", said=said)):
        store.latest("flights")
    assert store.verify("flights", 1) == (said,)
    assert [info.problems for info in store.list("flights")] == [(said,)]
    assert store.latest("weather") is None  # it is not of that graph
    assert store.write(example("flights")).id == 2
    latest = store.latest("flights")
    assert latest is not None
    assert latest.id == 2


def test_a_remote_checkpoint_without_committed_was_never_finished(tmp_path: Path) -> None:
    import fsspec

    store = FolderStore(f"memory://{tmp_path}")
    store.write(example("flights"))
    fsspec.filesystem("memory").rm(f"{tmp_path}/1/COMMITTED")
    assert store.latest("flights") is None
    said = f"checkpoint memory://{tmp_path}/1 was never finished: it has no COMMITTED"
    assert store.verify("flights", 1) == (said,)
    assert [info.problems for info in store.list("flights")] == [(said,)]
    assert store.write(example("flights")).id == 2


def test_a_checkpoint_in_the_folder_of_another_id_is_damaged(tmp_path: Path) -> None:
    store = FolderStore(tmp_path)
    store.write(example("flights"))
    (tmp_path / "1").rename(tmp_path / "5")
    assert mentions(store.list("flights")[0].problems[0], "its manifest belongs to checkpoint 1")


def test_every_node_has_a_file_of_its_own_inside_the_folder_whatever_its_name(
    tmp_path: Path,
) -> None:
    nodes = {name: EncodedState.of(name) for name in ("a", "A", "../a", "..", "é" * 300, "manifest.json")}
    store = FolderStore(tmp_path / "base")
    store.write(replace(example("flights"), nodes=nodes))
    latest = store.latest("flights")
    assert latest is not None
    assert latest.nodes == nodes
    assert sorted(path.name for path in tmp_path.iterdir()) == ["base"]


def test_other_files_in_the_folder_are_left_alone(tmp_path: Path) -> None:
    for name in ("notes.txt", "007b", "-3"):
        (tmp_path / name).write_text("mine")
    store = FolderStore(tmp_path, keep=1)
    assert [store.write(example("flights")).id for _ in range(2)] == [1, 2]
    assert sorted(path.name for path in tmp_path.iterdir()) == ["-3", "007b", "2", "notes.txt"]


def test_a_file_url_is_a_local_folder_and_a_path_needs_no_fsspec(tmp_path: Path) -> None:
    FolderStore(f"file://{tmp_path}").write(example("flights"))
    code = (
        "import sys; sys.modules['fsspec'] = None\n"
        "from streamweave_lab.state.stores.folder import FolderStore\n"
        f"print(FolderStore({str(tmp_path)!r}).latest('flights').id)\n"
        "try: FolderStore('s3://bucket/x')\n"
        "except ImportError as error: print(error)\n"
    )
    told = subprocess.run([sys.executable, "-c", code], capture_output=True, text=True, check=True).stdout
    assert told.splitlines() == [
        "1",
        wording("the extra folders for s3"),
    ]


def test_an_unfinished_remote_checkpoint_is_passed_over(tmp_path: Path) -> None:
    import fsspec

    store, files = FolderStore(f"memory://{tmp_path}"), fsspec.filesystem("memory")
    store.write(example("flights"))
    store.write(example("flights", 2))
    files.rm(f"{tmp_path}/2/COMMITTED")
    latest = FolderStore(f"memory://{tmp_path}").latest("flights")
    assert latest is not None
    assert latest.id == 1
    assert mentions(latest.passed_over[0], "2 was never finished")
    assert store.write(example("flights", 3)).id == 3


def test_a_base_that_is_a_file_is_named_in_the_error(tmp_path: Path) -> None:
    (tmp_path / "base").write_text("")
    with pytest.raises(StateError, match=wording("base cannot be written")):
        FolderStore(tmp_path / "base").write(example("flights"))


@pytest.mark.skipif(sys.platform != "linux", reason="only Linux has a file that always answers with EIO")
@pytest.mark.parametrize("file", ["COMMITTED", "manifest.json", "metadata.json", "parse.bin"])
def test_a_checkpoint_that_cannot_be_read_now_is_not_replaced_by_an_older_one(tmp_path: Path, file: str) -> None:
    store = FolderStore(tmp_path / "kept")
    for epoch in range(2):
        store.write(replace(example("flights", epoch), nodes={"parse": EncodedState.of([epoch])}))
    there = tmp_path / "kept" / "2" / file
    aside = there.rename(tmp_path / "aside")
    there.symlink_to("/proc/self/mem")
    with pytest.raises(StateError, match=wording("an input/output error while reading")):
        FolderStore(tmp_path / "kept").latest("flights")
    aside.replace(there)
    latest = FolderStore(tmp_path / "kept").latest("flights")
    assert latest is not None
    assert (latest.id, latest.passed_over) == (2, ())
