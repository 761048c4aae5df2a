"""The results of calls that an earlier version has kept still find their items."""

import pytest

from tests.promises.stored import unpack, versions_with
from tests.promises.write_results import FAILED, ROWS, graph_of


@pytest.mark.parametrize("version", versions_with("results.tar.xz"))
def test_a_resume_calls_only_for_the_row_that_had_failed(version, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    unpack(version, "results")
    with pytest.warns(RuntimeWarning, match="14 of them from the old function"):
        run = graph_of(lambda _: "called").run_to_end(store="state.db", resume=True)
    assert run["out"].items == ["called" if n == FAILED else 1 / (n - FAILED) for n in range(len(ROWS))]
