"""The processes that `workers=` starts: they share their imports, replace a worker that dies, and end together."""

import sys
import threading
from contextlib import closing, suppress
from unittest.mock import Mock

import psutil
import pytest
from distributed import Client

import streamweave_lab as sw
from streamweave_lab.cluster import start
from streamweave_lab.cluster.local_workers import LocalWorkers, modules_for
from streamweave_lab.connectors import CSV
from streamweave_lab.errors import GraphError, StreamweaveError
from tests.cluster.forked import forked_workers
from tests.waiting import wait_until

on_linux = pytest.mark.skipif(sys.platform != "linux", reason="other systems do not fork")


def runs(process):
    with suppress(psutil.NoSuchProcess):
        return process.status() != psutil.STATUS_ZOMBIE
    return False


@pytest.fixture
def family():
    """Two workers, and their processes by role."""
    with forked_workers(), closing(LocalWorkers(2)) as workers:
        workers.address()
        scheduler = psutil.Process(workers._process.pid)
        (keeper,) = scheduler.children()
        yield workers, {"scheduler": scheduler, "keeper": keeper, **dict(enumerate(keeper.children()))}


@on_linux
@pytest.mark.systems
@pytest.mark.parametrize("victim", ["scheduler", "keeper", None])
def test_no_process_is_left_after_the_end_or_if_the_scheduler_or_the_keeper_is_killed(family, victim):
    workers, processes = family
    assert len(processes) == 4
    if victim is None:
        workers.close()
    else:
        processes[victim].kill()
    wait_until(lambda: not any(map(runs, processes.values())))


@on_linux
@pytest.mark.systems
def test_a_killed_worker_is_replaced_and_the_other_stays(family):
    workers, processes = family
    assert workers.kill(processes[0].pid)
    wait_until(processes["keeper"].children, lambda now: len(now) == 2 and processes[0] not in now)
    assert runs(processes[1])
    with Client(workers.address(), set_as_default=False) as client:
        wait_until(lambda: len(client.nthreads()) == 2)


@on_linux
@pytest.mark.systems
def test_workers_have_the_modules_already_and_draw_different_random_numbers():
    def look():
        return sys.modules["numpy.random"].random(), sys.modules["random"].random()

    with closing(LocalWorkers(2, ["is_missing", "numpy.random"])) as workers:
        with Client(workers.address(), set_as_default=False) as client:
            first, second = client.run(look).values()
        (keeper,) = psutil.Process(workers._process.pid).children()
        assert keeper.num_threads() == 1
    assert set(first).isdisjoint(second)


@pytest.mark.systems
@forked_workers()
@pytest.mark.parametrize("process", ["WORKER", "SCHEDULER"])
def test_a_process_that_cannot_start_fails_the_start(monkeypatch, process):
    monkeypatch.setenv(f"DASK_DISTRIBUTED__{process}__PRELOAD", '["is_missing"]')
    with closing(LocalWorkers(1)) as workers, pytest.raises(StreamweaveError, match="could not be started"):
        workers.address()


def test_only_modules_of_the_package_are_imported_ahead_and_those_for_columns_only_for_a_table():
    class Own(sw.Sink):
        def on_item(self, item):
            pass

    assert modules_for(sw.Graph("g", sw.Replay("n", [1]) >> Own("end"))) == [sw.Replay.__module__]
    for_table = modules_for(sw.Graph("g", CSV("rows", __file__) >> Own("end")))
    assert {CSV.__module__, "streamweave_lab.cluster.exchange.on_columns"} <= set(for_table)


def test_workers_that_were_started_ahead_end_if_the_graph_cannot_be_sent(monkeypatch):
    import streamweave_lab.cluster.dask  # noqa: F401 - before Dask is hidden

    lock, processes = threading.Lock(), Mock()
    monkeypatch.setattr(start, "LocalWorkers", processes)
    monkeypatch.delitem(sys.modules, "distributed")
    with pytest.raises(GraphError):
        sw.Graph("g", sw.Replay("n", [1]) >> sw.ForEach("end", lambda _: lock)).start(workers=2)
    processes.return_value.close.assert_called_once()


@pytest.mark.systems
def test_workers_import_from_the_working_directory_and_print_to_standard_error(tmp_path, monkeypatch, capfd):
    (tmp_path / "greeting.py").write_text("print('hello', flush=True)")
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(sys, "path", [*sys.path, ""])
    with closing(LocalWorkers(1)) as workers, Client(workers.address(), set_as_default=False) as client:
        client.run(exec, "import os; os.chdir(os.sep); import greeting", {})
    assert "hello" in capfd.readouterr().err
