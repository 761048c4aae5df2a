"""Neither a checkpoint nor a resume holds a second copy of the state. The benchmark `state_memory` has real sizes."""

import gc
import tracemalloc

import pytest

import streamweave_lab as sw
from streamweave_lab.testing.loop import run_virtual
from tests.benchmarks.state.state_memory import NODES, feed, graph_with
from tests.random_graphs.scales import changed

STATE_BYTES = 2_000_000
SMALL_BUFFERS = {
    "engine.core.snapshots.changed_keys": {"_FRAME_WEIGHT": 8000},
    "state.pieces": {"PIECE_BYTES": 80_000},
    "state.savepoints": {"_SMALL_BYTES": 10_000},
    "state.codec.delta_spool": {"IN_MEMORY_BYTES": 10_000, "_LONGEST_WAIT_SECONDS": 60},
    "state.spool": {"IN_MEMORY_BYTES": 10_000},
    "state.stores.piece_logs.stored_form": {"IN_MEMORY_BYTES": 10_000},
}


async def memory_of(name, store, keys):
    """Return the memory of the state, and the peaks of saving it and of resuming from it."""
    run = graph_with(name).start(store=store, record=False)
    tracemalloc.start()
    await feed(run, range(keys))
    state, _ = tracemalloc.get_traced_memory()
    tracemalloc.reset_peak()
    await run.checkpoint()
    await run.savepoint("kept")
    await run.suspend()
    _, saving = tracemalloc.get_traced_memory()
    graph = graph_with(name)  # not measured: `inspect` leaves copies of sys.modules, which is large in a whole suite
    gc.collect()  # it empties Python's lists of free objects
    tracemalloc.clear_traces()
    resumed = graph.start(store=store, resume=True, record=False)
    _, resuming = tracemalloc.get_traced_memory()
    tracemalloc.stop()
    assert [*map(len, resumed["n"]._state_tables())] == [*map(len, run["n"]._state_tables())]
    await resumed.stop()
    return state, saving, resuming


@pytest.mark.costly
@pytest.mark.one_case_in(7)
@pytest.mark.parametrize("name", NODES)
def test_a_checkpoint_and_a_resume_need_little_more_memory_than_the_state(tmp_path, request, name):
    request.addfinalizer(tracemalloc.stop)
    with changed(SMALL_BUFFERS):
        run_virtual(memory_of(name, sw.FolderStore(tmp_path / "for imports"), 10))
        keys = STATE_BYTES // NODES[name][1]
        state, saving, resuming = run_virtual(memory_of(name, sw.FolderStore(tmp_path / "large"), keys))
    assert saving / state < 1.3
    assert resuming / state < 1.3
