"""Keys that an earlier version has stored with their event times still expire when they should."""

import lzma

import pytest

import streamweave_lab as sw
from tests.promises.stored import STORED, versions_with
from tests.promises.write_event_ages import ROWS, graph_of


@pytest.mark.parametrize("version", versions_with("event_ages.db.xz"))
def test_stored_keys_keep_their_ages_in_event_time(tmp_path, version):
    (tmp_path / "state.db").write_bytes(lzma.decompress((STORED / version / "event_ages.db.xz").read_bytes()))
    store = sw.SqliteStore(tmp_path / "state.db")
    run = graph_of(ROWS).run_to_end(store=store, resume=True)
    store.close()
    assert run.status().node("so_far").items_in == {"in": 2}
    assert [row["n"] for row in run["counts"].items] == [1, 1, 1, 2]
    assert sorted((row["key"], row["n"]) for row in run["panes"].items) == [("a", 1), ("a", 1), ("b", 2)]
