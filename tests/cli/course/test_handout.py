"""The handout gives nothing away, its links work, and writing it again loses nothing."""

import re

import nbformat
import pytest
from click.testing import CliRunner

from streamweave_lab.cli.course.handout import has_tag, install_cell, lessons, write_handout
from streamweave_lab.cli.main import main
from streamweave_lab.helpers.installation import VERSION

SITE = "https://example.org/course"


def handout(folder, *options):
    return CliRunner().invoke(main, ["course", "handout", "--to", str(folder), *options])


def links(file):
    return re.findall(r"\]\(([^()\s#]+\.(?:md|ipynb|png))[#)]", file.read_text(encoding="utf-8"))


@pytest.mark.parametrize("answers", [False, True])
def test_no_notebook_has_outputs_and_answers_come_only_on_request(tmp_path, answers):
    assert write_handout(tmp_path, answers=answers) == sorted(tmp_path.glob("*.ipynb")) != []
    notebooks = [nbformat.read(path, 4) for path in tmp_path.rglob("*.ipynb")]
    cells = [cell for notebook in notebooks for cell in notebook.cells]
    assert not any(cell.get("outputs") for cell in cells)
    assert not any("widgets" in notebook.metadata for notebook in notebooks)
    assert any(has_tag(cell, "answer") for cell in cells) == answers


def test_links_lead_from_the_lessons_to_the_manual_and_back(tmp_path):
    files = [*write_handout(tmp_path), tmp_path / "glossary.md", tmp_path / "docs/learn/course.md"]
    targets = [file.parent / link for file in files for link in links(file) if "://" not in link]
    assert len(targets) > 100
    assert [target for target in targets if not target.exists()] == []


def test_a_second_run_keeps_and_names_edited_files_and_adds_missing_ones(tmp_path):
    first, second, *_ = write_handout(tmp_path)
    edited = [first, tmp_path / "glossary.md"]
    for file in edited:
        file.write_text("mine")
    second.unlink()
    assert f": {first.name}, glossary.md." in handout(tmp_path).stderr
    assert [file.read_text() for file in edited] == ["mine", "mine"]
    assert second.exists()


def test_lessons_for_colab_install_from_the_site_and_link_to_it(tmp_path):
    assert handout(tmp_path, "--colab", f"{SITE}/").exit_code == 0
    assert f"@ {SITE}/wheels/streamweave_lab-{VERSION}-py3-none-any.whl" in install_cell(SITE)["source"]
    for path in (tmp_path / lesson.name for lesson in lessons()):
        notebook = nbformat.read(path, 4)
        nbformat.validate(notebook)
        assert notebook.cells[0] == install_cell(SITE)
        for link in links(path):
            page, name = link.split("?path=")
            assert (page, (tmp_path / name).exists()) == (f"{SITE}/lab/index.html", True)


@pytest.mark.parametrize("site", ["", "example.org", f"{SITE}/lab/index.html", f"{SITE}?a=1", f'{SITE} "x'])
def test_a_bad_address_is_refused_before_anything_is_written(tmp_path, site):
    assert handout(tmp_path, "--colab", site).exit_code == 2
    assert list(tmp_path.iterdir()) == []
