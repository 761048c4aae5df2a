"""The checkpoint of a failure that an earlier version has stored continues, with its losses and its setting."""

from collections import defaultdict

import pytest

from tests.promises.stored import unpack, versions_with
from tests.promises.write_failed import CHANGED, PLACES, ROWS, graph_of


@pytest.mark.parametrize("place", PLACES)
@pytest.mark.parametrize("version", versions_with("failed.tar.xz"))
def test_a_stored_failure_continues_where_it_failed(version, place, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    unpack(version, "failed")
    with pytest.warns(RuntimeWarning, match="20 late in pairs"):
        run = graph_of().run_to_end(store=f"{place}.db", resume=True)
    panes = defaultdict(list)
    for row in ROWS[CHANGED:]:
        if row["t"] == row["n"]:
            panes[row["t"] // 2].append(row["n"])
    assert run["all"].items == list(panes.values())
    assert run.config.least == CHANGED
    assert run.status().node("rows").items_out["out"] == 0
