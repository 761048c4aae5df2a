"""Open sliding windows that an earlier version has stored, whole or in slices, still resume."""

import lzma
from collections import defaultdict

import pytest

import streamweave_lab as sw
from tests.promises.stored import STORED, versions_with
from tests.promises.write_pieces import PLACES
from tests.promises.write_sliding import TAKEN, graph_of, row_of


@pytest.mark.parametrize("version", versions_with("sliding.db.xz"))
@pytest.mark.parametrize("name", PLACES)
def test_stored_sliding_windows_resume_with_all_their_items(tmp_path, version, name):
    (tmp_path / "state.db").write_bytes(lzma.decompress((STORED / version / "sliding.db.xz").read_bytes()))
    store = sw.SqliteStore(tmp_path / "state.db")
    run = graph_of(name, 2 * TAKEN, ends=True).run_to_end(store=store, resume=True)
    store.close()
    panes = defaultdict(list)
    for start in range(-20, 2 * TAKEN, 4):
        for row in map(row_of, range(max(0, start), min(2 * TAKEN, start + 22))):
            panes[start, row["k"]].append(row["x"])
    expected = [(*pane, len(xs), sum(xs) / len(xs), max(xs), len(set(xs))) for pane, xs in panes.items()]
    found = [(r["start"].timestamp(), r["k"], r["n"], r["mean"], r["most"], r["kinds"]) for r in run["all"].items]
    assert run.status().node("recent").items_in == {"in": TAKEN}
    assert sorted(found) == sorted(expected)
