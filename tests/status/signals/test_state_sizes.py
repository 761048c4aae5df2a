"""The Status has the exact entries of each state, and about the bytes that the process has gained for them."""

import asyncio
import gc
import sys
import tracemalloc

import pytest

import streamweave_lab as sw
from streamweave_lab.cluster.virtual import run_shards_to_end
from streamweave_lab.engine.core.watchers import state_size
from streamweave_lab.operators.contents.layouts import Layout
from streamweave_lab.operators.contents.memory import memory_of
from streamweave_lab.testing.loop import run_virtual
from tests.sketches import needs_sketches
from tests.status.signals.filled_nodes import KINDS, Own, Rows, Totals, estimated_and_real, filled, row


def after(name, rows, look=lambda run: run.status().node("it")):
    async def main():
        run = await filled(name, rows)
        try:
            return look(run)
        finally:
            await run.stop()

    return run_virtual(main())


@pytest.mark.parametrize("name", [name for name in KINDS if KINDS[name].keys is not None and "columns" not in name])
def test_each_node_counts_its_entries_and_says_whether_it_forgets_them(name):
    node, kind = after(name, 300), KINDS[name]
    assert node.state_keys == (300 if kind.keys == -1 else kind.keys)
    assert node.state_bytes > 300 * 50
    assert bool(node.keeps_for_ever) == kind.is_for_ever


@pytest.mark.long
@pytest.mark.parametrize(
    "name", [pytest.param(name, marks=needs_sketches if "quantiles" in name else ()) for name in KINDS]
)
def test_the_bytes_are_what_the_process_gains(name):
    estimated, real = estimated_and_real(name)
    assert estimated == pytest.approx(real, rel=0.3)


@pytest.mark.costly
@pytest.mark.parametrize("name", ["Session", "IntervalJoin", "KeyedStep, ten lists", "own lists, one hot"])
def test_the_bytes_are_what_python_has_allocated(name):
    after(name, 10)
    gc.collect()  # this empties Python's free lists, from which tracemalloc would not see tuples being taken
    tracemalloc.start()
    try:
        real, node = after(name, 4000, lambda run: (tracemalloc.get_traced_memory()[0], run.status().node("it")))
    finally:
        tracemalloc.stop()
    assert node.state_bytes == pytest.approx(real, rel=0.3)


def test_a_part_to_which_every_key_refers_counts_once():
    parts = [[*map(row, range(500))] for _ in range(3)]
    index = {n: parts[n // 2000] for n in range(6000)}
    apart = sum(memory_of([each]) for each in (*parts, dict.fromkeys(range(6000))))
    assert memory_of([index, [parts]]) == pytest.approx(apart, rel=0.3)


@pytest.mark.costly
@pytest.mark.parametrize("library", ["pandas", "polars", "pyarrow"])
def test_the_cells_of_a_table_count(library):
    module = pytest.importorskip(library)
    table = (module.table if library == "pyarrow" else module.DataFrame)({"x": [0.5] * 100_000})
    assert memory_of([table]) == pytest.approx(800_000, rel=0.1)


@pytest.mark.costly
def test_no_more_is_read_of_a_million_keys_than_of_a_thousand(monkeypatch):
    def objects_read(keys):
        read = []
        monkeypatch.setattr(Layout, "allocated", lambda _, value: read.append(1) or 16)
        memory_of([{n: (n + 0.5,) for n in range(keys)}])
        return len(read)

    assert objects_read(1_000_000) < 1.5 * objects_read(1000)


def test_no_code_of_the_users_runs():
    calls = []
    names = ("__sizeof__", "__len__", "__iter__", "__getitem__", "__getattribute__", "__bool__", "__eq__", "values")
    spies = {name: lambda *_, name=name: calls.append(name) for name in names}
    values = [type("Spy", (base,), spies)(dict.fromkeys(range(500))) for base in (dict, list, set, tuple)]
    assert memory_of([*values, type("Spy", (), spies)()]) > 10_000
    assert not calls


def test_nothing_is_measured_until_somebody_looks_nor_twice_without_a_change(monkeypatch):
    measures = []
    monkeypatch.setattr(state_size, "memory_of", lambda _: measures.append(1) or 1)
    run = sw.Graph("g", sw.Replay("rows", range(50)) >> sw.Collect("out")).run_to_end()
    assert not measures
    assert run.status().nodes == run.status().nodes
    assert len(measures) == 1


def test_the_states_of_a_wide_graph_take_turns():
    async def main():
        rows = Rows("rows", 3)
        run = sw.Graph("g", *(rows >> sw.Collect(f"out{n}") for n in range(30))).start()
        await asyncio.sleep(0.05)
        known = [sum(bool(node.state_bytes) for node in run.status().nodes) for _ in range(3)]
        await run.stop()
        return known

    assert run_virtual(main()) == [11, 23, 30]


@pytest.mark.costly
def test_another_thread_may_look_while_the_state_changes(monkeypatch):
    monkeypatch.setattr(state_size, "_FRESH_SECONDS", 0)
    monkeypatch.setattr(state_size, "_SECONDS_FOR_EACH", 0)

    async def main():
        rows = sw.Replay("rows", map(row, range(10**9)), time="at")
        windows = sw.Window("windows", sw.count(), sw.Sliding(seconds=0.05, every=0.005), key="id")
        own, out = Own("own", set, lambda ids, item: ids.add(item["id"])), sw.Count("out")
        once = sw.Deduplicate("once", "id", 0.1)
        run = sw.Graph("g", rows >> once >> windows >> out, rows >> own >> out).start()
        await asyncio.sleep(0.1)
        statuses = await asyncio.to_thread(lambda: [run.status() for _ in range(60)])
        await run.stop()
        return statuses

    interval = sys.getswitchinterval()
    sys.setswitchinterval(1e-5)
    try:
        statuses = asyncio.run(main())
    finally:
        sys.setswitchinterval(interval)
    judged = [each.node("once").judged for each in statuses]
    assert judged == sorted(judged)
    assert statuses[-1].node("own").state_bytes > 50 * statuses[-1].node("own").state_keys


def test_the_shards_add_up():
    graph = sw.Graph("g", sw.Replay("rows", [*map(row, range(90))]) >> Totals("it", key="id") >> sw.Count("out"))
    status = run_shards_to_end(graph, None, 3).status()
    assert (status.node("it").state_keys, status.node("it").state_unit) == (90, "key")
    assert status.node("out").state_keys is None


class Texts(sw.Step):
    def opened(self):
        self.texts = []

    def on_item(self, item):
        self.texts.append(str(item).ljust(1000))

    def snapshot(self):
        return self.texts


def test_the_copy_that_a_checkpoint_keeps_hides_no_bytes(tmp_path):
    async def main():
        numbers = sw.Replay("numbers", [0] * 2000 + [9999], time=float, speed=1)
        run = sw.Graph("kept", numbers >> Texts("it") >> sw.Count("out")).start(store=tmp_path, record=False)
        await asyncio.sleep(1)
        await run.checkpoint()
        assert run.status().node("it").state_bytes == pytest.approx(2e6, rel=0.3)
        await run.stop()

    run_virtual(main())
