"""Rolling values, unique rankings and waiting calls that an earlier version has stored resume whole."""

import pytest

from tests.promises.stored import unpack, versions_with
from tests.promises.write_recent import REFUSED, ROWS, graph_of


@pytest.mark.parametrize("version", versions_with("recent.tar.xz"))
def test_a_resume_gives_the_rows_and_the_ranking_of_plain_python(version, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    unpack(version, "recent")
    run = graph_of(is_busy=False).run_to_end(store="state.db", resume=True)
    assert run.status().node("ask").items_in == {"in": len(ROWS) - REFUSED}
    for row, found in zip(ROWS, run["all"].items, strict=True):
        last = [each["x"] for each in ROWS[row["k"] : row["at"] + 1 : 3]][-7:]
        before = last[-2] if len(last) > 1 else None
        assert found == row | {"mean": sum(last) / len(last), "max": max(last), "kinds": len({*last}), "before": before}
    newest = {row["player"]: row["x"] for row in ROWS}
    assert [*run["best"].to_pandas()["x"]] == sorted(newest.values(), reverse=True)[:5]
