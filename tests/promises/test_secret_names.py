"""Fingerprints leave out the same names as before, whichever names the views take for those of secrets."""

import pytest

from tests.promises.stored import unpack, versions_with
from tests.promises.write_secret_names import graph_of


@pytest.mark.parametrize("version", versions_with("secret_names.tar.xz"))
def test_state_resumes_whose_function_has_defaults_with_the_names_of_secrets(version, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    unpack(version, "secret_names")
    run = graph_of(10).run_to_end(store="state.db", resume=True)
    assert [*run["out"].items.values()] == [sum(range(10))]
    (resumed,) = (event.message for event in run.status().events if event.event == "run.changed")
    assert "new code" not in resumed  # only Python 3.11, which wrote the sample, can compare its fingerprints
