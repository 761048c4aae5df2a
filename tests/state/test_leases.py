"""Only one run at a time may write the checkpoints of a graph to a store."""

import errno
import os
import signal
import subprocess
import sys
import threading
from collections.abc import Callable, Iterator
from contextlib import suppress
from pathlib import Path
from uuid import uuid4

import pytest

from streamweave_lab import FolderStore, SqliteStore
from streamweave_lab.errors import StateError, StoreHeldError
from streamweave_lab.state.lease import LeaseOwner, LocalLease, always, process_identity
from streamweave_lab.state.store import Checkpoint, Info, Store
from streamweave_lab.state.stores import url_lease as remote
from streamweave_lab.state.stores.folder_files import RemoteFiles
from streamweave_lab.testing.store_checks import example
from tests.messages import mentions, wording
from tests.waiting import wait_until

OWNER = """
import sys, time
from streamweave_lab.state.stores.folder import FolderStore
from streamweave_lab.state.stores.sqlite import SqliteStore
from streamweave_lab.testing.store_checks import example
store = SqliteStore(sys.argv[1]) if sys.argv[1].endswith(".db") else FolderStore(sys.argv[1])
lease = store.hold("flights")
lease.write(example("flights"))
print("held", flush=True)
time.sleep(60)
"""


@pytest.fixture(params=["kept.db", "kept", "file://kept"])
def where(request: pytest.FixtureRequest, tmp_path: Path) -> str:
    kind: str = request.param
    return f"file://{tmp_path}/kept" if "://" in kind else str(tmp_path / kind)


def store_at(where: str) -> Store:
    return SqliteStore(where) if where.endswith(".db") else FolderStore(where)


@pytest.fixture
def holding() -> Iterator[Callable[[str], subprocess.Popen[str]]]:
    """Return a function that starts another process with the lease."""
    started: list[subprocess.Popen[str]] = []

    def start(where: str) -> subprocess.Popen[str]:
        process = subprocess.Popen([sys.executable, "-c", OWNER, where], stdout=subprocess.PIPE, text=True)
        started.append(process)
        assert process.stdout is not None
        assert process.stdout.readline() == "held\n"
        return process

    yield start
    for process in started:
        process.kill()
        process.communicate()


def test_a_second_process_is_refused_with_the_name_of_the_first_until_that_is_killed(
    where: str, holding: Callable[[str], subprocess.Popen[str]]
) -> None:
    process, store = holding(where), store_at(where)
    with pytest.raises(StoreHeldError) as refused:
        store.hold("flights")
    assert mentions(str(refused.value), "the lease of flights is taken")
    assert f"process {process.pid} on " in str(refused.value)
    assert mentions(str(refused.value), "end the run that holds the store")
    assert isinstance(refused.value.__cause__, BlockingIOError)
    store.hold("weather").leave()
    process.send_signal(signal.SIGKILL)
    process.wait()
    with store.hold("flights") as lease:
        assert lease.write(example("flights", 2)).id == 2
    store.close()


@pytest.mark.one_case_in(3)
def test_a_stopped_process_keeps_its_lease(where: str, holding: Callable[[str], subprocess.Popen[str]]) -> None:
    process = holding(where)
    process.send_signal(signal.SIGSTOP)
    with pytest.raises(StoreHeldError, match=f"process {process.pid} on"):
        store_at(where).hold("flights")


def test_another_run_in_the_same_process_is_named(where: str) -> None:
    store = store_at(where)
    with store.hold("flights"), pytest.raises(StoreHeldError, match=wording("another run in this process")):
        store_at(where).hold("flights")
    store.close()


def test_a_released_lease_leaves_no_file(where: str, tmp_path: Path) -> None:
    store = store_at(where)
    with store.hold("Flüge/nach Oslo") as lease:
        lease.write(example("Flüge/nach Oslo"))
    store.close()
    assert not [path for path in tmp_path.rglob("*") if "held" in path.name]


def test_a_lease_whose_file_was_deleted_is_lost(tmp_path: Path) -> None:
    store = SqliteStore(tmp_path / "kept.db")
    lease = store.hold("flights")
    (tmp_path / "kept.db-flights.held").unlink()
    other = store.hold("flights")
    with pytest.raises(StoreHeldError, match=wording("the lease's file is gone")):
        lease.write(example("flights"))
    lease.leave()
    assert other.write(example("flights")).id == 1
    other.leave()
    store.close()


def test_the_error_about_a_full_disk_has_a_remedy(tmp_path: Path) -> None:
    def write(_: Checkpoint) -> Info:
        raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))

    with (
        LocalLease(tmp_path / "lock", "plant", "the store", write, always).take() as lease,
        pytest.raises(StateError, match=wording("no room for the store")),
    ):
        lease.write(example("plant"))


def test_graphs_with_similar_names_have_different_leases(where: str) -> None:
    store = store_at(where)
    leases = [store.hold(graph) for graph in ("a b", "a_b", "A_b", "a/b")]
    for lease in leases:
        lease.leave()
    store.close()


@pytest.mark.skipif(sys.platform == "win32", reason="there is one kind of lock")
def test_a_lease_can_be_taken_while_another_process_checks_whether_it_is_free(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    import fcntl

    store = SqliteStore(tmp_path / "kept.db")
    lock = tmp_path / "kept.db-flights.held"
    lock.touch()  # as a killed run leaves it
    checker, flock = os.open(lock, os.O_RDONLY), fcntl.flock
    fcntl.flock(checker, fcntl.LOCK_SH)

    def share_the_first_lock(handle: int, how: int) -> None:
        try:
            flock(handle, how)
        finally:
            if how & fcntl.LOCK_SH:  # the lock was found shared
                flock(checker, fcntl.LOCK_UN)

    monkeypatch.setattr(fcntl, "flock", share_the_first_lock)
    with store.hold("flights") as lease:
        lease.write(example("flights"))
    os.close(checker)


def test_a_store_and_a_link_to_it_have_the_same_lease(tmp_path: Path) -> None:
    (tmp_path / "link.db").symlink_to(tmp_path / "kept.db")
    store = SqliteStore(tmp_path / "kept.db")
    store.write(example("flights"))
    with store.hold("flights"), pytest.raises(StoreHeldError):
        SqliteStore(tmp_path / "link.db").hold("flights")
    store.close()


class Waiting(FolderStore):
    """A store whose writes wait for `may`."""

    def __init__(self, base: str) -> None:
        super().__init__(base)
        self.begun, self.may = threading.Event(), threading.Event()

    def write(self, checkpoint: Checkpoint) -> Info:
        self.begun.set()
        assert self.may.wait(60)
        return super().write(checkpoint)


def test_the_next_run_waits_for_the_last_write_of_the_previous_one(tmp_path: Path) -> None:
    store = Waiting(f"{tmp_path}/kept")
    lease = store.hold("flights")
    writing = threading.Thread(target=lease.write, args=(example("flights", 1),))
    writing.start()
    assert store.begun.wait(60)
    lease.leave()
    threading.Timer(0.05, store.may.set).start()
    after = FolderStore(store.base).hold("flights")
    assert [info.epoch for info in FolderStore(store.base).list("flights")] == [1]
    writing.join()
    after.leave()


@pytest.mark.skipif(not hasattr(os, "fork"), reason="there are no forks here")
def test_a_forked_child_does_not_keep_the_lease_of_its_parent(tmp_path: Path) -> None:
    code = """
import os, sys, time
from streamweave_lab.state.stores.sqlite import SqliteStore
lease = SqliteStore(sys.argv[1]).hold("flights")
if os.fork():
    os._exit(1)
print(os.getpid(), flush=True)
time.sleep(30)
"""
    path = tmp_path / "kept.db"
    parent = subprocess.Popen([sys.executable, "-c", code, path], stdout=subprocess.PIPE, text=True)
    assert parent.stdout is not None
    child = int(parent.stdout.readline())
    parent.wait()
    try:
        SqliteStore(path).hold("flights").leave()
    finally:
        with suppress(ProcessLookupError):
            os.kill(child, signal.SIGKILL)
        parent.stdout.close()


# --- Leases on stores behind a URL ---


def folder() -> tuple[FolderStore, str]:
    where = f"memory://{uuid4().hex}"
    return FolderStore(where), where


def write_lease(where: str, **changes: object) -> None:
    """Write that a process on another machine has the lease."""
    there = LeaseOwner("elsewhere", 7, "", 1_700_000_000.0, remote.SYSTEM_CLOCK.wall(), "theirs")
    content = {**{name: getattr(there, name) for name in LeaseOwner.__slots__}, **changes}
    RemoteFiles(where, {}).write(".held-flights", LeaseOwner(**content).to_json())  # type: ignore[arg-type]


def test_a_remote_lease_is_free_a_minute_after_the_last_sign_of_life() -> None:
    store, where = folder()
    write_lease(where)
    told = r"process 7 on elsewhere, since 2023-11-14T22:13:20\+00:00; .* the store is free 60 s after its last sign"
    with pytest.raises(StoreHeldError, match=told):
        store.hold("flights")
    write_lease(where, seen=remote.SYSTEM_CLOCK.wall() - 61)
    with store.hold("flights") as lease:
        assert lease.write(example("flights")).id == 1


DAYS = 3 * 24 * 3600.0


def test_a_remote_lease_ignores_signs_of_life_from_the_future() -> None:
    """Such a machine has crashed while its clock was days ahead."""
    store, where = folder()
    for seen in (remote.SYSTEM_CLOCK.wall() + DAYS, 1e15, float("inf")):
        write_lease(where, seen=seen, since=seen)
        assert store.held("flights") is None
        store.hold("flights").leave()
        wait_until(lambda: sign_of_life(where) is None)
    write_lease(where, seen=remote.SYSTEM_CLOCK.wall() + 30, since=1e15)  # clocks differ a little
    with pytest.raises(StoreHeldError, match=wording("process 7 holds the lease")):
        store.hold("flights")


def test_a_process_of_this_machine_keeps_its_remote_lease_when_the_clock_is_set_back() -> None:
    store, where = folder()
    ahead = remote.SYSTEM_CLOCK.wall() + DAYS
    with subprocess.Popen([sys.executable, "-c", "input()"], stdin=subprocess.PIPE) as other:
        write_lease(
            where, host=LeaseOwner.this_process().host, pid=other.pid, process=process_identity(other.pid), seen=ahead
        )
        with pytest.raises(StoreHeldError, match=f"process {other.pid} on"):
            store.hold("flights")
        other.communicate(b"\n")
    store.hold("flights").leave()


def test_the_remote_lease_of_a_dead_process_of_this_machine_is_free_at_once() -> None:
    store, where = folder()
    me = LeaseOwner.this_process()
    write_lease(where, host=me.host, pid=me.pid, process=f"{me.process.split()[0]} 1")
    store.hold("flights").leave()
    write_lease(where, host=me.host, pid=me.pid, process=me.process)  # this process, but none of its runs
    store.hold("flights").leave()


def test_a_run_that_has_lost_its_remote_lease_writes_nothing() -> None:
    store, where = folder()
    lease = store.hold("flights")
    lease.write(example("flights"))
    write_lease(where)
    with pytest.raises(StoreHeldError, match=wording("the lease went to process 7")):
        lease.write(example("flights", 2))
    assert [info.epoch for info in store.list("flights")] == [1]
    lease.leave()
    with pytest.raises(StoreHeldError, match="elsewhere"):
        store.hold("flights")


class Overtaken(FolderStore):
    """A store that loses its lease during each write."""

    def write(self, checkpoint: Checkpoint) -> Info:
        info = super().write(checkpoint)
        write_lease(self.base)
        return info


def test_a_checkpoint_written_while_the_remote_lease_was_lost_is_withdrawn() -> None:
    store = Overtaken(folder()[1])
    lease = store.hold("flights")
    with pytest.raises(StoreHeldError, match=wording("has lost its lease")):
        lease.write(example("flights"))
    assert store.list("flights") == ()


def sign_of_life(where: str) -> float | None:
    """Return when the owner last renewed the lease; None if nobody has it."""
    owner = LeaseOwner.from_json(RemoteFiles(where, {}).read(".held-flights"))
    return None if owner is None else owner.seen


@pytest.fixture
def renew_often(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(remote, "RENEW_SECONDS", 0.01)


@pytest.mark.usefixtures("renew_often")
def test_a_remote_lease_is_renewed_while_its_run_is_alive() -> None:
    store, where = folder()
    alive = [True]
    lease = store.hold("flights", lambda: bool(alive))
    first = sign_of_life(where) or 0.0
    wait_until(lambda: (sign_of_life(where) or 0.0) > first)
    alive.clear()
    wait_until(lambda: sign_of_life(where) is None)
    with pytest.raises(StoreHeldError):
        lease.write(example("flights"))


@pytest.mark.usefixtures("renew_often")
def test_a_remote_lease_is_renewed_during_a_long_write_even_after_its_run_has_left() -> None:
    store = Waiting(folder()[1])
    lease = store.hold("flights")
    writing = threading.Thread(target=lease.write, args=(example("flights"),))
    writing.start()
    assert store.begun.wait(60)
    for leave in (lambda: None, lease.leave):
        leave()
        before = sign_of_life(store.base) or 0.0
        wait_until(lambda before=before: (sign_of_life(store.base) or 0.0) > before)
    store.may.set()
    writing.join()
    wait_until(lambda: sign_of_life(store.base) is None)
    assert [info.epoch for info in store.list("flights")] == [1]


def test_releasing_a_remote_lease_does_not_wait_for_the_network(monkeypatch: pytest.MonkeyPatch) -> None:
    store, where = folder()
    lease, may = store.hold("flights"), threading.Event()
    release = lease._release
    monkeypatch.setattr(lease, "_release", lambda: may.wait(60) and release())
    lease.leave()
    assert sign_of_life(where) is not None
    may.set()
    wait_until(lambda: sign_of_life(where) is None)


@pytest.mark.usefixtures("renew_often")
def test_the_loss_of_a_remote_lease_is_known_before_the_next_write() -> None:
    store, where = folder()
    lease = store.hold("flights")
    assert not lease.is_lost
    write_lease(where)
    wait_until(lambda: lease.is_lost)
    lease.leave()
    assert sign_of_life(where) is not None


def test_stores_in_memory_share_no_lease_and_write_nothing_into_the_working_directory(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    one, other = SqliteStore(":memory:"), SqliteStore(":memory:")
    with one.hold("flights"), other.hold("flights"):
        assert list(tmp_path.iterdir()) == []
        with pytest.raises(StoreHeldError):
            one.hold("flights")
