"""The frames that an earlier version has stored for a Rolling with closed=, min_rows= and zone= resume whole."""

import pytest

from tests.promises.stored import unpack, versions_with
from tests.promises.write_rolling_days import ROWS, STORED, graph_of


@pytest.mark.parametrize("version", versions_with("rolling_days.tar.xz"))
def test_a_resume_gives_the_rows_of_plain_python(version, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    unpack(version, "rolling_days")
    run = graph_of(ROWS).run_to_end(store="state.db", resume=True)
    assert run.status().node("recent").items_in == {"in": len(ROWS) - STORED}
    frames = [[row["x"] for row in ROWS[: n // 2 * 2][-6:] if row["x"]] for n in range(len(ROWS))]
    expected = [(sum(xs), len({*xs})) if len(xs) >= 3 else (None, None) for xs in frames]
    assert [(row["sum"], row["kinds"]) for row in run["out"].items] == expected
