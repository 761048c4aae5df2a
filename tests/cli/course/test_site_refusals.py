"""A site that cannot be built changes nothing. tests/browser/lite has the sites that can."""

import pytest
from click.testing import CliRunner

from streamweave_lab.cli.course.handout import lessons
from streamweave_lab.cli.exit_codes import Exit
from streamweave_lab.cli.main import main


def site(*arguments):
    return CliRunner().invoke(main, ["course", "site", *map(str, arguments)])


def test_a_folder_with_other_files_is_refused(tmp_path):
    (tmp_path / "index.html").write_text("mine")
    result = site("--to", tmp_path)
    assert result.exit_code
    assert str(tmp_path) in result.stderr
    assert [path.read_text() for path in tmp_path.iterdir()] == ["mine"]


def test_a_site_inside_its_lessons_is_refused(tmp_path):
    assert site("--to", tmp_path / "site", "--lessons", tmp_path).exit_code == 2


@pytest.mark.costly
@pytest.mark.parametrize("content", [lessons()[0].read_bytes(), b"{"], ids=["answers", "broken"])
def test_a_teachers_notebook_that_has_answers_or_is_broken_is_named_and_not_published(tmp_path, content):
    notebook = tmp_path / "class" / "mine.ipynb"
    notebook.parent.mkdir()
    notebook.write_bytes(content)
    result = site("--to", tmp_path / "site", "--lessons", notebook.parent)
    assert str(notebook) in result.stderr
    assert not (tmp_path / "site").exists()


@pytest.mark.systems
def test_a_build_without_a_registry_names_the_package_and_keeps_the_earlier_site(tmp_path, monkeypatch):
    wheel = tmp_path / "wheels" / "streamweave_lab-0.1-py3-none-any.whl"
    wheel.parent.mkdir()
    wheel.touch()
    monkeypatch.setenv("PIP_NO_INDEX", "1")
    result = site("--to", tmp_path)
    assert result.exit_code == Exit.FAILED
    assert "jupyterlite-core" in result.stderr
    assert sorted(tmp_path.rglob("*")) == [wheel.parent, wheel]
