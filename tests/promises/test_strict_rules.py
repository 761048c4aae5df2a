"""A strict Expect resumes from the counts in an earlier version's checkpoint."""

import pytest

from streamweave_lab.errors import RunFailedError
from tests.promises.stored import unpack, versions_with
from tests.promises.write_rules import graph_of


@pytest.mark.parametrize("version", versions_with("rules.tar.xz"))
def test_a_resume_fails_at_the_101st_broken_item_of_both_runs(version, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    unpack(version, "rules")
    with pytest.raises(RunFailedError, match="'n': 201"):
        graph_of(400).run_to_end(store="state.db", resume=True)
