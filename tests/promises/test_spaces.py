"""A CSV treats the spaces after delimiters in new files as it did when an earlier version began its run."""

import pytest

from tests.promises.stored import unpack, versions_with
from tests.promises.write_spaces import add_file, graph_of

pytestmark = pytest.mark.filterwarnings("error::RuntimeWarning")


@pytest.fixture(autouse=True, params=versions_with("spaces.tar.xz"))
def with_a_new_file(request, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    unpack(request.param, "spaces")
    add_file("b.csv", "Harbour")


def resumed(name):
    return graph_of(name, dict).run_to_end(store="state.db", resume=True, record=False)["all"].items


def test_a_run_that_has_dropped_the_spaces_goes_on_dropping_them():
    assert resumed("dropped") == ["Mill", {"at": "1", "station": "Harbour"}]


def test_a_run_that_has_kept_the_spaces_keeps_them_although_its_graph_no_longer_names_one():
    with pytest.warns(RuntimeWarning, match="spaces after the delimiters"):
        assert resumed("kept") == [" Mill", {"at": "1", " station": " Harbour"}]
