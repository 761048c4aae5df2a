"""The Status tells how near a run is to each limit that would end it."""

import asyncio
import mmap
import shutil
import subprocess
import sys
import threading
from contextlib import suppress
from math import inf

import pytest

import streamweave_lab as sw
from streamweave_lab.cluster.coordinator.heartbeats import Member
from streamweave_lab.cluster.coordinator.roster import KnownShard, Roster
from streamweave_lab.cluster.messages import ShardAnswer
from streamweave_lab.cluster.virtual import run_shards_to_end
from streamweave_lab.engine.readings import read_limits
from streamweave_lab.errors import RunFailedError
from streamweave_lab.status.signals import process
from streamweave_lab.status.signals.figures import Limit, ProcessStatus
from tests.waiting import until

MB = 1 << 20


def once(hold):
    return sw.Graph("g", sw.Replay("ids", range(60)) >> sw.Deduplicate("once", int, inf, hold=hold) >> sw.Count("out"))


def waiting():
    return sw.Graph("g", sw.Queue("ids") >> sw.Count("out"))


async def limit_of(run, name):
    found = await until(lambda: [each for each in run.status().limits if each.name == name], every=0.01)
    await run.stop()
    return found[0]


def test_a_hold_is_shown_with_the_remedy_that_its_error_gives():
    status = once(80).run_to_end(deterministic=True).status()
    [limit] = status.limits
    assert (limit.name, limit.node, limit.ratio, limit.unit, status.processes) == ("hold", "once", 0.75, "key", ())
    with pytest.raises(RunFailedError, match=f"its limit; {limit.remedy}"):
        once(59).run_to_end()


def test_on_shards_it_is_that_of_the_fullest():
    run = run_shards_to_end(once(80), None, 3)
    [limit] = run.status().limits
    assert 20 <= limit.used == max(each.used for shard in run.shards.values() for each in shard.status().limits) < 60


def test_followed_files_are_counted(tmp_path):
    async def main():
        source = sw.connectors.Lines("logs", tmp_path, follow=True)
        return await limit_of(sw.Graph("g", source >> sw.Count("out")).start(), "files")

    for name in "abc":
        (tmp_path / f"{name}.log").write_text(f"{name}\n")
    limit = asyncio.run(main())
    assert (limit.node, limit.used, limit.most) == ("logs", 3, 10_000)


@pytest.mark.parametrize("name", ["folder", "state.sqlite"])
def test_a_status_does_not_wait_for_a_hanging_disk_and_asks_it_once(name, tmp_path, monkeypatch):
    answers, asked, usage = threading.Event(), [], shutil.disk_usage(tmp_path)._replace(used=30, free=10)

    class Hanging:
        @staticmethod
        def disk_usage(folder):
            asked.append(folder)
            answers.wait(60)
            return usage

    async def main():
        run = waiting().start(store=tmp_path / name)
        assert {each.name for _ in range(3) for each in run.status().limits} == {"memory"}
        assert len(asked) <= 1
        answers.set()
        return await limit_of(run, "disk")

    monkeypatch.setattr(read_limits, "shutil", Hanging)
    monkeypatch.setattr(read_limits, "_DISK_FRESH_SECONDS", 0)
    assert asyncio.run(main()).ratio == 0.75


@pytest.fixture
def on_system(tmp_path, monkeypatch):
    """Return a function that reads the process on a system with these files."""

    def read(files, dask_limit=None):
        for name, text in files.items():
            (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
            (tmp_path / name).write_text(str(text))
        return process.this_process(dask_limit)

    for cached in ("_read_process", "_limited_cgroups"):
        monkeypatch.setattr(process, cached, getattr(process, cached).__wrapped__)
    monkeypatch.setattr(process, "_ROOT", tmp_path)
    with suppress(ImportError):  # the tests themselves may run under a limit
        import resource

        monkeypatch.setattr(resource, "getrlimit", lambda _: (resource.RLIM_INFINITY,) * 2)
    return read


LINUX = {"proc/self/statm": f"0 {100 * MB // mmap.PAGESIZE} 0 0 0 0 0", "proc/meminfo": "MemAvailable: 921600 kB"}
IN_A_SLICE = {
    "proc/self/cgroup": "0::/shop.slice/orders.service\n",
    "sys/fs/cgroup/shop.slice/orders.service/memory.max": "max",
    "sys/fs/cgroup/shop.slice/memory.max": 700 * MB,
    "sys/fs/cgroup/shop.slice/memory.current": 690 * MB,
    "sys/fs/cgroup/shop.slice/memory.stat": f"file 1\ninactive_file {400 * MB}\nactive_file {90 * MB}",
}
IN_AN_OLD_CONTAINER = {
    "proc/self/cgroup": "5:cpu,cpuacct:/docker/1f\n4:memory:/docker/1f\n0::/\n",
    "sys/fs/cgroup/memory/memory.limit_in_bytes": 500 * MB,
    "sys/fs/cgroup/memory/memory.usage_in_bytes": 450 * MB,
    "sys/fs/cgroup/memory/memory.stat": f"inactive_file 1\ntotal_inactive_file {300 * MB}",
}


@pytest.mark.parametrize(
    ("files", "dask_limit", "expected"),
    [
        ({}, None, ("machine", 100, 1000)),
        (IN_A_SLICE, None, ("cgroup", 200, 700)),
        (IN_A_SLICE, 300 * MB, ("dask", 100, 300)),
        (IN_AN_OLD_CONTAINER, None, ("cgroup", 150, 500)),
        (IN_AN_OLD_CONTAINER, 470 * MB, ("cgroup", 150, 500)),  # the larger limit has less room
        (IN_AN_OLD_CONTAINER | {"sys/fs/cgroup/memory/memory.usage_in_bytes": ""}, None, ("cgroup", 100, 500)),
        (IN_AN_OLD_CONTAINER | {"sys/fs/cgroup/memory/memory.usage_in_bytes": MB}, None, ("cgroup", 0, 500)),
        ({"proc/self/cgroup": "0::/a:b\n", "sys/fs/cgroup/a:b/memory.max": 300 * MB}, None, ("cgroup", 100, 300)),
    ],
)
def test_the_limit_of_memory_is_that_with_the_least_room(on_system, files, dask_limit, expected):
    found = on_system(LINUX | files, dask_limit)
    assert (found.limited_by, found.memory.used / MB, found.memory.most / MB) == expected


def test_a_reading_leaves_no_file_open(on_system):
    psutil = pytest.importorskip("psutil")
    on_system(LINUX | IN_A_SLICE)
    assert not [file for file in psutil.Process().open_files() if file.path.startswith(str(process._ROOT))]


def test_a_process_without_a_limit_still_tells_its_memory(on_system):
    unlimited = {"proc/meminfo": "", "sys/fs/cgroup/memory/memory.limit_in_bytes": 2**63 - 4096}
    found = on_system(LINUX | IN_AN_OLD_CONTAINER | unlimited)
    assert (found.memory_bytes, found.memory) == (100 * MB, None)


@pytest.mark.parametrize(("kind", "used"), [("RLIMIT_AS", 300), ("RLIMIT_DATA", 200)])
def test_each_rlimit_has_its_own_measure(on_system, monkeypatch, kind, used):
    resource = pytest.importorskip("resource")
    limits = {getattr(resource, kind): 400 * MB}
    monkeypatch.setattr(resource, "getrlimit", lambda asked: (limits.get(asked, resource.RLIM_INFINITY), 0))
    pages = " ".join(str(size * MB // mmap.PAGESIZE) for size in (300, 100, 1, 2, 0, 200, 0))
    found = on_system(LINUX | {"proc/self/statm": pages})
    assert (found.limited_by, found.memory.used / MB, found.memory.most / MB) == ("rlimit", used, 400)


def test_other_systems_allow_what_the_process_has_and_what_is_available(on_system, monkeypatch):
    psutil = pytest.importorskip("psutil")
    machine = psutil.virtual_memory()._replace(available=MB)
    monkeypatch.setattr(psutil, "virtual_memory", lambda: machine)
    found = on_system({})
    assert (found.memory.used, found.memory.most) == (found.memory_bytes, found.memory_bytes + MB)


def test_other_systems_need_psutil_only_for_the_memory(on_system, monkeypatch):
    assert on_system({}).limited_by == "machine"
    monkeypatch.setitem(sys.modules, "psutil", None)
    found = on_system({})
    assert (found.memory_bytes, found.memory, found.cpu_seconds > 0) == (None, None, True)


@pytest.mark.systems
@pytest.mark.skipif(sys.platform != "linux", reason="other systems do not enforce these limits")
@pytest.mark.parametrize("kind", ["RLIMIT_AS", "RLIMIT_DATA"])
def test_the_room_under_a_real_rlimit_is_what_can_be_allocated(kind):
    program = f"""
import resource
from streamweave_lab.status.signals.process import this_process
resource.setrlimit(resource.{kind}, (400 << 20, 400 << 20))
limit = this_process().memory
bytes(limit.most - limit.used - (2 << 20))
print("fits", flush=True)
bytes(limit.most - limit.used + (2 << 20))
"""
    ended = subprocess.run([sys.executable, "-c", program], capture_output=True, text=True, check=False)
    assert (ended.stdout, ended.stderr.split()[-1]) == ("fits\n", "MemoryError")


@pytest.mark.parametrize("used", [50, 99])
def test_the_loss_of_a_worker_names_its_largest_state_if_its_memory_was_nearly_full(used):
    ids = sw.Replay("ids", range(100), time=float)
    run = sw.Graph("g", ids >> sw.Deduplicate("once", str, float("inf")) >> sw.Count("out")).run_to_end()
    roster, worker = Roster(run.execution.events), Member("worker")
    worker.process = ProcessStatus("here:1", used, 0.0, Limit("memory", used, 100, "byte"), "dask")
    roster.shards[0] = KnownShard(0)
    roster.take(0, worker, ShardAnswer(1, run.status().model_copy(update={"state": "running"})))
    roster.lose(worker)
    assert ("once had the largest state" in run.events[0].message) == (used == 99)


@pytest.mark.systems
def test_a_worker_tells_its_memory_and_where_dask_would_kill_it(tmp_path):
    from distributed import LocalCluster

    async def main(address):
        ids = sw.Replay("ids", range(10**6), time=float, speed=10)
        run = sw.Graph("g", ids >> sw.Count("out")).start(cluster=address, shards=1, store=tmp_path / "state.sqlite")
        await until(lambda: len(run.status().processes) >= 2, every=0.1)
        await limit_of(run, "disk")
        return run.status()

    with LocalCluster(n_workers=1, memory_limit=10**9, host="127.0.0.1", dashboard_address=None) as cluster:
        status = asyncio.run(main(cluster.scheduler_address))
    coordinator, worker = status.processes
    assert (coordinator.is_worker, worker.is_worker) == (False, True)
    assert (worker.limited_by, worker.memory.used, worker.memory.most) == ("dask", worker.memory_bytes, 950_000_000)
