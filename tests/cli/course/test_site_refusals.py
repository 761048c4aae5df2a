"""A site that cannot be built changes nothing. tests/browser/lite has the sites that can."""

import pytest
from click.testing import CliRunner

from streamweave_lab.cli.main import main


def site(*arguments):
    return CliRunner().invoke(main, ["course", "site", *map(str, arguments)])


def test_a_folder_with_other_files_is_refused(tmp_path):
    (tmp_path / "index.html").write_text("mine")
    result = site("--to", tmp_path)
    assert result.exit_code
    assert str(tmp_path) in result.stderr
    assert [path.read_text() for path in tmp_path.iterdir()] == ["mine"]


def test_a_site_inside_its_lessons_and_answers_for_own_lessons_are_refused(tmp_path):
    (lessons := tmp_path / "class").mkdir()
    assert site("--to", lessons / "site", "--lessons", lessons).exit_code == 2
    assert site("--to", tmp_path / "site", "--lessons", lessons, "--answers").exit_code == 2
    assert list(tmp_path.rglob("*")) == [lessons]


@pytest.mark.systems
def test_a_build_without_a_registry_names_the_package_and_keeps_the_earlier_site(tmp_path, monkeypatch):
    wheel = tmp_path / "wheels" / "streamweave_lab-0.1-py3-none-any.whl"
    wheel.parent.mkdir()
    wheel.touch()
    monkeypatch.setenv("PIP_NO_INDEX", "1")
    result = site("--to", tmp_path)
    assert result.exit_code == 1
    assert "jupyterlite-core" in result.stderr
    assert sorted(tmp_path.rglob("*")) == [wheel.parent, wheel]
