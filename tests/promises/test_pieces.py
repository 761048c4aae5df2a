"""State in pieces and savepoints that an earlier version has stored, on one loop and on workers, still resume."""

import lzma

import pytest

import streamweave_lab as sw
from tests.promises.stored import STORED, versions_with
from tests.promises.write_pieces import KEYS, PLACES, graph_of


@pytest.mark.parametrize("version", versions_with("pieces.db.xz"))
@pytest.mark.parametrize("name", PLACES)
@pytest.mark.parametrize("resume", [True, "before"])
def test_stored_pieces_and_savepoints_resume(tmp_path, version, name, resume):
    (tmp_path / "state.db").write_bytes(lzma.decompress((STORED / version / "pieces.db.xz").read_bytes()))
    store = sw.SqliteStore(tmp_path / "state.db")
    assert (
        store.latest("loop").nodes["lists"].encoding
        == store.latest("workers.shard-1").nodes["lists"].encoding
        == "tables"
    )
    graph = graph_of(name, KEYS + 200, ends=True)
    run = graph.run_to_end(store=store, resume=resume)
    assert run.status().node("lists").items_in == {"in": 100}
    assert sorted(run["all"].items) == sorted(graph.run_to_end()["all"].items)
    store.close()
