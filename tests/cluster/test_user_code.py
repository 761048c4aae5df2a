"""A run has one version of the user's code, whatever happens to the files."""

import asyncio
import importlib
import os
import signal
import sys
from dataclasses import replace

import pytest

import streamweave_lab as sw
from streamweave_lab.cluster import worker
from streamweave_lab.cluster.local_workers import LocalWorkers
from streamweave_lab.cluster.messages import Job, pack_job
from streamweave_lab.cluster.user_code.gather import digest_of
from streamweave_lab.errors import GraphError
from tests.waiting import until

pytestmark = pytest.mark.systems

PRICES = """
from . import rates

def gross(net):
    import shop_fees
    return rates.tax(), shop_fees.FEE
"""


class Project:
    """A package `shop` whose function uses two other modules, one of them only when it is called."""

    def __init__(self, folder):
        self.folder = folder
        self.write({"shop/__init__.py": "", "shop/prices.py": PRICES})
        self.edit(1)

    def write(self, files):
        for name, text in files.items():
            (self.folder / name).parent.mkdir(parents=True, exist_ok=True)
            (self.folder / name).write_text(text)
        importlib.invalidate_caches()

    def edit(self, version):
        self.write({"shop/rates.py": f"def tax():\n    return {version}\n", "shop_fees.py": f"FEE = {version}\n"})

    def graph(self, name="shop", function=None):
        gross = sw.Map("gross", function or importlib.import_module("shop.prices").gross)
        return sw.Graph(name, sw.Replay("net", range(10_000), every=0.05) >> gross >> sw.Collect("all"))

    def packed(self, function=None):
        plan = self.graph(function=function).plan(workers=1)
        return pack_job(Job(plan, None, sw.SqliteStore(self.folder / "state.db"), 0.5))


@pytest.fixture
def project(tmp_path, monkeypatch):
    monkeypatch.syspath_prepend(tmp_path)
    monkeypatch.setattr(sys, "dont_write_bytecode", True)
    yield Project(tmp_path)
    for name in [name for name in sys.modules if name.startswith("shop")]:
        del sys.modules[name]
    digest_of.cache_clear()


async def results(run):
    """Return the different results of a run, once a further item is in a commit."""
    await run.started()
    before = len(run["all"].items)
    await until(lambda: len(run["all"].items) > before)
    return set(run["all"].items)


def test_each_start_on_the_same_workers_runs_the_files_as_they_are_then(project):
    workers = LocalWorkers(1)
    store = sw.SqliteStore(project.folder / "state.db")
    runs = []

    def start(name="shop", store=store):
        runs.append(project.graph(name).start(cluster=workers.address(), shards=1, store=store, checkpoint_every=0.1))
        return runs[-1]

    async def main():
        first = start()
        assert await results(first) == {(1, 1)}
        project.edit(2)
        with pytest.raises(
            GraphError, match=r"'shop' runs there with another version of the module shop\.rates, shop_f"
        ):
            await start("other", sw.SqliteStore(project.folder / "other.db")).started()
        assert await results(first) == {(1, 1)}
        second = start()
        assert await results(second) == {(2, 2)}
        assert first.settled
        (warning,) = (event.message for event in second.events if event.event == "run.code_edited")
        assert warning.startswith("shop.rates was edited after this process imported it")

    try:
        asyncio.run(main())
    finally:
        for run in runs:
            run.ask("stop").result(120)
        workers.close()


def test_a_worker_that_restarts_after_an_edit_runs_the_code_of_the_start(project):
    async def main():
        run = project.graph().start(workers=1, shards=1)
        try:
            await results(run)
            project.edit(2)
            (before,) = run.status().shards
            os.kill(int(before.worker.rpartition(":")[2]), signal.SIGKILL)
            await until(run.status, lambda status: status.shards[0].epoch > before.epoch)
            assert await results(run) == {(1, 1)}
        finally:
            await run.stop()

    asyncio.run(main())


def test_the_modules_that_a_graph_needs_are_sent_and_no_others(project):
    assert set(project.packed().code.modules) == {"shop", "shop.prices", "shop.rates", "shop_fees"}

    def in_a_cell(net):
        import json

        import pydantic
        from shop_tools.deep import round_up

        return round_up(net), json, pydantic, importlib.import_module("shop_fees")

    project.write({"shop_tools/deep/round_up.py": "from ..base import *", "shop_tools/base.py": "def broken("})
    sent = project.packed(in_a_cell).code.modules
    assert set(sent) == {"shop_tools", "shop_tools.deep", "shop_tools.deep.round_up", "shop_tools.base", "shop_fees"}
    assert "shop_tools" not in sys.modules


def test_the_order_of_operands_is_an_edit_of_a_module_and_a_docstring_is_not(project):
    project.write({"shop_sums.py": "def rest(a, b):\n    return a - b"})
    rest = importlib.import_module("shop_sums").rest
    for body, edited in (("'The rest.'\n    return a - b", []), ("return b - a", ["shop_sums"])):
        project.write({"shop_sums.py": f"def rest(a, b):\n    {body}"})
        assert project.packed(rest).code.edited() == edited


def test_a_module_counts_as_edited_until_it_is_reloaded(project):
    assert project.packed().code.edited() == []
    project.edit(2)
    assert project.packed().code.edited() == ["shop.rates"]
    importlib.reload(sys.modules["shop.rates"])
    assert project.packed().code.edited() == []


@pytest.fixture
def elsewhere(monkeypatch):
    """Return a function that admits a job here, as if it came from another process."""
    monkeypatch.setattr(sys, "meta_path", [*sys.meta_path])
    monkeypatch.setattr(worker, "_MODULES", type(worker._MODULES)())
    monkeypatch.setattr(worker, "_JOBS", {})

    def admit(packed, has_store=False, **coordinator):
        packed = replace(packed, coordinator=replace(packed.coordinator, process=0, **coordinator))
        return asyncio.run(worker.admit(packed, has_store))

    yield admit
    for job in tuple(worker._JOBS):
        worker.forget(job)


def gross_of(packed):
    gross = worker._JOBS[packed.id].job.plan.graph["gross"]
    return sw.Graph("once", sw.Replay("net", [100]) >> gross >> sw.Collect("all")).run_to_end()["all"].items[0]


def test_a_worker_that_joins_late_needs_none_of_the_files(project, elsewhere):
    packed = project.packed()
    (project.folder / "shop").rename(project.folder / "gone")
    project.write({"shop_fees.py": "FEE = 2"})
    assert elsewhere(packed).is_loaded
    assert gross_of(packed) == (1, 1)


def test_an_earlier_run_keeps_its_code_until_the_next_one_has_its_store(project, elsewhere):
    old = project.packed()
    project.edit(2)
    new = project.packed()
    elsewhere(old)
    assert elsewhere(new)[1:] == (None, False, False)
    assert gross_of(old) == (1, 1)
    assert "another version of the module" in elsewhere(replace(new, store="other.db"), has_store=True).refusal
    assert elsewhere(new, has_store=True).is_loaded
    assert gross_of(new) == (2, 2)
    worker.run_shard(old, 1, 0)  # Dask may try a shard of the earlier run again
    assert [*worker._JOBS] == [new.id]


def test_a_module_is_imported_again_only_if_the_code_has_changed(project, elsewhere):
    first, second = project.packed(), project.packed()
    elsewhere(first)
    module = sys.modules["shop.prices"]
    worker.forget(first.id)
    elsewhere(second)
    assert sys.modules["shop.prices"] is module


def test_a_worker_with_another_version_of_an_installed_package_is_refused_by_name(project, elsewhere):
    project.write({"shop-1.dist-info/RECORD": "shop/__init__.py,,\nshop/prices.py,,\nshop/rates.py,,\n"})
    packed = project.packed()
    assert (packed.code.modules, [*packed.code.installed]) == ({}, ["shop"])
    project.edit(2)
    digest_of.cache_clear()
    assert "another version of the package shop" in elsewhere(packed).refusal


def test_a_worker_with_another_version_of_this_package_is_refused(project, elsewhere):
    assert f"streamweave_lab {sw.__version__}, but" in elsewhere(project.packed(), package="0.0.1").refusal
