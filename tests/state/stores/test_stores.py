"""All stores pass the checks of `streamweave_lab.testing.store_checks`."""

import os
import signal
import subprocess
import sys
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from pathlib import Path
from threading import RLock

import pytest
from fsspec.implementations.memory import MemoryFileSystem

from streamweave_lab import FolderStore, SqliteStore
from streamweave_lab.errors import StateError
from streamweave_lab.state import EncodedState, Store
from streamweave_lab.testing import check_store, damages_of
from streamweave_lab.testing.store_checks import example
from tests.messages import mentions, wording

Make = Callable[[Path, int], Store]


def sqlite(place: Path, keep: int = 10) -> Store:
    return SqliteStore(place / "kept.db", keep)


def folder(place: Path, keep: int = 10) -> Store:
    return FolderStore(place / "kept", keep)


def shard(place: Path, keep: int = 10) -> Store:
    return FolderStore(place / "kept", keep, shard=3)


def remote(place: Path, keep: int = 10) -> Store:
    return FolderStore(f"memory://{place}", keep)


@pytest.fixture(autouse=True)
def _locked_memory(monkeypatch: pytest.MonkeyPatch) -> None:
    """fsspec's memory filesystem stands in for a server, but fails if a thread adds a file while another lists them."""
    lock = RLock()

    def locked(method):
        def call(*arguments, **options):
            with lock:
                return method(*arguments, **options)

        return call

    for name in ("_open", "_rm", "cp_file", "find", "info", "ls"):
        monkeypatch.setattr(MemoryFileSystem, name, locked(getattr(MemoryFileSystem, name)))


LOCAL = pytest.mark.parametrize("make", [sqlite, folder])
ALL = pytest.mark.parametrize("make", [sqlite, folder, shard, remote])


@LOCAL
def test_local_stores_pass_all_checks_and_find_every_damage(make: Make, tmp_path: Path) -> None:
    check_store(lambda: make(tmp_path, 10), damages_of(make(tmp_path, 10)))


@pytest.mark.parametrize("make", [shard, remote])
def test_shards_and_remote_folders_pass_all_checks(make: Make, tmp_path: Path) -> None:
    check_store(lambda: make(tmp_path, 10))


@ALL
def test_a_write_prunes_the_oldest_checkpoints(make: Make, tmp_path: Path) -> None:
    store = make(tmp_path, 3)
    ids = [store.write(example("flights", epoch)).id for epoch in range(5)]
    assert [info.id for info in store.list("flights")] == ids[:1:-1]


@ALL
def test_a_store_that_would_keep_no_checkpoint_is_refused(make: Make, tmp_path: Path) -> None:
    with pytest.raises(ValueError, match=wording("keep=0: a store keeps at least 1")):
        make(tmp_path, 0)


@ALL
def test_one_store_serves_many_threads(make: Make, tmp_path: Path) -> None:
    store = make(tmp_path, 100)

    def work(n: int) -> int:
        number = store.write(example("flights", n)).id
        latest = store.latest("flights")
        assert latest is not None
        assert latest.id >= number
        return store.read("flights", number).epoch

    with ThreadPoolExecutor(6) as threads:
        assert list(threads.map(work, range(12))) == list(range(12))
    assert [info.problems for info in store.list("flights")] == [()] * 12


@LOCAL
def test_latest_raises_an_error_if_all_checkpoints_are_damaged(make: Make, tmp_path: Path) -> None:
    store = make(tmp_path, 10)
    ids = [store.write(example("flights")).id for _ in range(4)]
    damage = next(how for name, how in damages_of(store).items() if "flipped" in name)
    for number in ids:
        damage(number)
    with pytest.raises(StateError, match=wording("many checkpoints are damaged")):
        store.latest("flights")


WRITER = """
import sys
from pathlib import Path
from streamweave_lab.state import EncodedState
from streamweave_lab.testing.store_checks import example
from dataclasses import replace
from tests.state.stores.test_stores import {make} as make
store = make(Path(sys.argv[1]), 3)
big = EncodedState.of(bytes({size}))
{before}
for epoch in range({times}):
    print(store.write(replace(example("flights", epoch), nodes={{"big": big, "bigger": big}})).id, flush=True)
"""


def writer(make: Make, place: Path, **how: object) -> subprocess.Popen[str]:
    code = WRITER.format(make=make.__name__, **{"before": "", "size": 300_000, "times": 10_000} | how)
    command = [sys.executable, "-c", code, str(place)]
    return subprocess.Popen(
        command, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True, cwd=Path(__file__).parents[3]
    )


@LOCAL
def test_a_process_killed_while_writing_leaves_only_intact_checkpoints(make: Make, tmp_path: Path) -> None:
    process = writer(make, tmp_path)
    assert process.stdout is not None
    seen = [int(process.stdout.readline()) for _ in range(5)]
    os.kill(process.pid, signal.SIGKILL)
    process.communicate()
    store = make(tmp_path, 3)
    latest = store.latest("flights")
    assert latest is not None
    assert latest.id >= seen[-1]
    assert latest.passed_over == ()
    assert all(info.problems == () for info in store.list("flights"))
    assert store.write(example("flights")).id > latest.id
    store.close()


FULL_DISK = """
import resource
store.write(example("flights"))
resource.setrlimit(resource.RLIMIT_FSIZE, (400_000, 400_000))
"""


@LOCAL
@pytest.mark.systems
def test_a_full_disk_leaves_earlier_checkpoints(make: Make, tmp_path: Path) -> None:
    process = writer(make, tmp_path, before=FULL_DISK, size=1_000_000, times=1)
    _, told = process.communicate(timeout=120)
    assert "StateError" in told.splitlines()[-1]
    assert mentions(told.splitlines()[-1], "cannot be written")
    store = make(tmp_path, 3)
    assert [(info.id, info.problems) for info in store.list("flights")] == [(1, ())]
    assert store.write(example("flights")).id == 2
    if isinstance(store, FolderStore):
        assert {path.name for path in Path(store.base).iterdir()} == {"1", "2"}
    store.close()


@LOCAL
def test_a_state_of_many_megabytes_is_stored(make: Make, tmp_path: Path) -> None:
    store, big = make(tmp_path, 2), EncodedState.of(bytes(range(256)) * 40_000)
    for epoch in range(3):
        store.write(replace(example("flights", epoch), nodes={"big": big}))
    latest = store.latest("flights")
    assert latest is not None
    assert latest.nodes == {"big": big}
    store.close()
